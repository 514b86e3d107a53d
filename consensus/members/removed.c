#include "consensus/members/removed.h"

#include "consensus/replica/internal.h"

static uint64_t ends_us(const struct replica *r)
{
    return r->removed.since_us + (uint64_t)REPLICA_REMOVED_GRACE_MS * 1000;
}

/* --- Reports of this node's removal ------------------------------------------------------------------------------- */

static bool says_so(const struct replica *r, uint64_t id)
{
    for (unsigned i = 0; i < r->removed.n_told; i++) {
        if (r->removed.told_by[i] == id) {
            return true;
        }
    }
    return false;
}

/* Counts the other voters of a configuration, and how many of them report that this node was removed. */
struct tally {
    unsigned others, say_so;
};

static void count(const struct replica *r, struct tally *tally, uint64_t id, bool voter)
{
    if (voter && id != r->config.id) {
        tally->others++;
        tally->say_so += says_so(r, id);
    }
}

/* True if a majority of the other voters reports that this node was removed. The newest configuration in the log
 * counts, unless it is a change that may still be rolled back. Then the one before it does, if that was applied in this
 * run. */
static bool majority_says_so(const struct replica *r)
{
    const struct configuration_entry *applied = &r->snapshots.configuration;
    const uint64_t change = replica_core_change(r);
    struct configuration_server servers[REPLICA_SERVERS_MAX];
    struct tally tally = {0};

    if (change != 0 && r->apply.index + 1 >= change && applied->index != 0) {
        const unsigned n = configuration_servers(applied->data, servers, REPLICA_SERVERS_MAX);
        for (unsigned i = 0; i < n; i++) {
            count(r, &tally, servers[i].id, servers[i].voter);
        }
    } else {
        for (unsigned i = 0; i < r->members.n; i++) {
            count(r, &tally, r->members.servers[i].id, r->members.servers[i].voter);
        }
    }
    return tally.say_so > tally.others / 2;
}

/* --- Retiring ----------------------------------------------------------------------------------------------------- */

static void retire(struct replica *r)
{
    const uint64_t current = replica_current_leader(r);
    const uint64_t leader = current != 0 ? current : r->removed.told_leader;

    r->removed.is = true;
    r->removed.leader = leader != 0 && replica_is_linked(r, leader) ? leader : 0;
    r->removed.since_us = replica_now_us(r);
    grant_drop(&r->leases.grant);
    replica_print(r, 1, "this node was removed from the cluster: its id is not used again. Stop it%s",
                  r->removed.leader != 0 ? "; for a while it still passes commands on to the leader" : "");
    replica_election_end(r, ends_us(r));
}

static void note(struct replica *r, uint64_t id)
{
    if (r->removed.is || r->dead || !r->started || replica_leads(r) || says_so(r, id) ||
        r->removed.n_told == REPLICA_SERVERS_MAX) {
        return;
    }
    r->removed.told_by[r->removed.n_told++] = id;
    if (majority_says_so(r)) {
        retire(r);
    }
}

void replica_removed_receive(struct replica *r, const struct replica_peer *peer, const struct message *m)
{
    if (replica_follows(r, peer->id, m->term)) {
        r->removed.told_leader = peer->id;
    }
    note(r, peer->id);
}

void replica_report_removal(struct replica *r, uint64_t by)
{
    note(r, by);
    if (r->removed.is && !r->dead) {
        replica_advance(r);
    }
}

void replica_removed_disproved(struct replica *r)
{
    r->removed.n_told = 0;
    r->removed.told_leader = 0;
}

bool replica_is_removed(const struct replica *r)
{
    return r->removed.is;
}

/* --- End of the grace period -------------------------------------------------------------------------------------- */

static void leader_lost(struct replica *r)
{
    r->removed.leader = 0;
    replica_advance(r);
}

void replica_removed_timer(struct replica *r)
{
    if (replica_now_us(r) >= ends_us(r)) {
        leader_lost(r);
    }
}

void replica_removed_unlinked(struct replica *r, uint64_t id)
{
    if (r->removed.is && r->removed.leader == id && !r->dead) {
        leader_lost(r);
    }
}
