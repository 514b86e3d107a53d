/* Changes of the membership. A configuration entry adds, promotes, demotes or removes one server, or changes its
 * address (thesis section 4.1). The others keep their order, since libraft keeps their progress by position. Ids are
 * never used again: the configuration remembers the lowest unused one. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/members/change.h"
#include "consensus/members/founding.h"
#include "consensus/replica/core_overrides.h"
#include "consensus/replica/internal.h"

/* A learner this close to the end of the log may become a voter. It also has to hold the entry that added it: a node
 * whose log does not name it can't vote. */
#define CAUGHT_UP_ENTRIES 1024u
/* An election timeout is at least this many round trips between two voters. */
#define TIMEOUT_TRIPS 4u

static struct replica_server *find(struct replica_server *servers, unsigned n, uint64_t id)
{
    for (unsigned i = 0; i < n; i++) {
        if (servers[i].id == id) {
            return &servers[i];
        }
    }
    return NULL;
}

bool replica_change_is_responsive(struct replica *r, uint64_t id)
{
    const struct replica_peer *peer = replica_peer_by_id(r, id);
    const uint64_t now_us = replica_now_us(r);

    return id == r->config.id || (peer != NULL && peer->connected && peer->heartbeat_ack.us != 0 &&
                                  now_us - peer->heartbeat_ack.us < replica_timeout_us(r));
}

/* True if the cluster could still commit after the change, given which servers respond now. */
static bool keeps_quorum(struct replica *r, const struct replica_server *servers, unsigned n)
{
    unsigned voters = 0, healthy = 0;

    for (unsigned i = 0; i < n; i++) {
        if (servers[i].voter) {
            voters++;
            healthy += replica_change_is_responsive(r, servers[i].id);
        }
    }
    return voters > 0 && healthy > voters / 2;
}

static enum replica_status refuse(const char **why, const char *text)
{
    *why = text;
    return REPLICA_CONFIG;
}

static enum replica_status add(struct replica *r, uint64_t id, const char *address, struct replica_server *servers,
                               unsigned *n, const char **why)
{
    if (*n == REPLICA_SERVERS_MAX) {
        return refuse(why, "the cluster already has the maximum number of members");
    }
    if (id < r->members.next_id) {
        return refuse(why, "the id is or was in use, and an id is never used again: choose a larger one");
    }
    if (strlen(address) > REPLICA_ADDRESS_MAX) {
        return refuse(why, "the address is too long");
    }
    servers[*n].id = id;
    servers[*n].voter = false;
    (void)snprintf(servers[*n].address, sizeof servers[*n].address, "%s", address);
    (*n)++;
    return REPLICA_OK;
}

uint64_t replica_change_timeout_us(struct replica *r, uint64_t id)
{
    const struct replica_peer *peer = replica_peer_by_id(r, id);

    return peer != NULL ? peer->heartbeat_ack.rtt_min_us * TIMEOUT_TRIPS : 0;
}

/* While T is being changed, the shorter value counts: it may be the new one. */
bool replica_change_is_far(struct replica *r, uint64_t id)
{
    return replica_change_timeout_us(r, id) > (uint64_t)r->timeouts.lease_ms * 1000;
}

bool replica_change_is_caught_up(struct replica *r, uint64_t id)
{
    uint64_t match;

    return replica_change_is_responsive(r, id) && replica_core_match(r, id, &match) &&
           match + CAUGHT_UP_ENTRIES >= wal_last(r->log.wal);
}

const char *replica_change_not_ready(struct replica *r, uint64_t id)
{
    const struct replica_peer *peer = replica_peer_by_id(r, id);
    uint64_t match;

    if (peer != NULL && peer->renewed_term == r->core.term) {
        return "it has a new copy of the data, which only another leader can complete: transfer leadership";
    }
    if (!replica_change_is_caught_up(r, id) || !replica_core_match(r, id, &match) ||
        match < replica_core_configuration(r)) {
        return "it has not caught up with the log yet: promote it when its lag is small";
    }
    if (peer != NULL && peer->comparison.differs) {
        return "its data differs from the others': see its log, and restart it";
    }
    return NULL;
}

static enum replica_status promote(struct replica *r, struct replica_server *server, const char **why)
{
    if (server->voter) {
        return refuse(why, "it is a voter already");
    }
    const char *text = replica_change_not_ready(r, server->id);
    if (text != NULL) {
        return refuse(why, text);
    }
    if (replica_change_is_far(r, server->id)) {
        return refuse(why, PLAN_FAR);
    }
    server->voter = true;
    return REPLICA_OK;
}

/* Apply the change to the list of servers. */
static enum replica_status edit(struct replica *r, enum replica_change_kind kind, uint64_t id, const char *address,
                                struct replica_server *servers, unsigned *n, const char **why)
{
    struct replica_server *server = find(servers, *n, id);

    if (kind == REPLICA_ADD_LEARNER) {
        return server != NULL ? refuse(why, "it is a member already") : add(r, id, address, servers, n, why);
    }
    if (server == NULL) {
        return refuse(why, "it is not a member of this cluster");
    }
    switch (kind) {
    case REPLICA_PROMOTE:
        return promote(r, server, why);
    case REPLICA_DEMOTE:
        if (!server->voter) {
            return refuse(why, "it is a learner already");
        }
        server->voter = false;
        return REPLICA_OK;
    case REPLICA_REMOVE:
        memmove(server, server + 1, (size_t)(servers + *n - (server + 1)) * sizeof *server);
        (*n)--;
        return REPLICA_OK;
    case REPLICA_READDRESS:
        if (strlen(address) > REPLICA_ADDRESS_MAX) {
            return refuse(why, "the address is too long");
        }
        (void)snprintf(server->address, sizeof server->address, "%s", address);
        return REPLICA_OK;
    default:
        return refuse(why, "unknown change");
    }
}

static bool is_busy(struct replica *r, const char **why)
{
    if (PLANT(PLANT_TWO_CHANGES)) {
        replica_core_forget_change(r);
    }
    if (replica_core_change(r) != 0 || replica_transfer_target(r) != 0) {
        *why = "another change, or a transfer of leadership, is in progress: try again";
        return true;
    }
    return false;
}

enum replica_status replica_change_submit(struct replica *r, const struct replica_server *servers, unsigned n,
                                          const struct configuration_settings *settings, const char **why)
{
    struct configuration_settings proposed = *settings;
    void *data;
    size_t len;

    if (is_busy(r, why)) {
        return REPLICA_BUSY;
    }
    replica_timeouts_proposed(r, &proposed);
    replica_history_id_proposed(r, &proposed);
    const enum replica_status encoded = replica_configuration_encode(servers, n, &proposed, &data, &len);
    if (encoded != REPLICA_OK) {
        *why = encoded == REPLICA_CONFIG ? "the address is in use by another member" : "out of memory";
        return encoded;
    }
    if (replica_core_submit(r, WAL_CHANGE, data, len) != CORE_SUBMITTED) {
        if (!r->dead) {
            free(data);
        }
        *why = "the core refused the change";
        return REPLICA_BUSY;
    }
    assert(proposed.promised_from == settings->promised_from || proposed.promised_from == wal_last(r->log.wal));
    replica_advance(r);
    return REPLICA_OK;
}

/* A removed node does not get the entries after its removal. If it still holds a grant, none of them can be exposed
 * until the grant has ended. So it gets no new grant, and the removal waits until the last one has ended. */
static bool holds_grant(struct replica *r, uint64_t id)
{
    const uint64_t now_us = replica_now_us(r);

    lease_withhold(&r->leases.lease, id, now_us + 2 * replica_timeout_us(r));
    return lease_grant_until(&r->leases.lease, id) > now_us && !PLANT(PLANT_REMOVE_GRANTEE);
}

enum replica_status replica_change(struct replica *r, enum replica_change_kind kind, uint64_t id, const char *address,
                                   const char **why)
{
    struct replica_server servers[REPLICA_SERVERS_MAX];
    unsigned n = r->members.n;
    struct configuration_settings settings = replica_own_settings(r);

    *why = "";
    if (r->dead || !replica_is_leader(r)) {
        return REPLICA_NOT_LEADER;
    }
    if (is_busy(r, why)) {
        return REPLICA_BUSY;
    }
    memcpy(servers, r->members.servers, n * sizeof servers[0]);
    const enum replica_status status = edit(r, kind, id, address, servers, &n, why);
    if (status != REPLICA_OK) {
        return status;
    }
    if (!keeps_quorum(r, servers, n)) {
        return refuse(why, "after this change, too few of the voters would answer, so the cluster would stop accepting "
                           "writes: start more of them, or add and promote other nodes, first");
    }
    if (replica_moves_concentrate(r, servers, n)) {
        return refuse(why, "one region would have a majority of the voters, and its loss could lose writes: add nodes "
                           "in other regions first");
    }
    if (id == r->config.id && (kind == REPLICA_DEMOTE || kind == REPLICA_REMOVE)) {
        /* This refusal comes last, so that nobody transfers leadership in vain. */
        return refuse(why, "it leads: transfer leadership to another node first");
    }
    if (kind == REPLICA_REMOVE && holds_grant(r, id)) {
        *why = "it may answer reads for a moment longer: try again";
        return REPLICA_BUSY;
    }
    settings.next_id = kind == REPLICA_ADD_LEARNER ? id + 1 : r->members.next_id;
    const enum replica_status submitted = replica_change_submit(r, servers, n, &settings, why);
    if (submitted == REPLICA_OK) {
        replica_print(r, 2, "changing the configuration: %s node %llu", replica_change_name(kind),
                      (unsigned long long)id);
    }
    return submitted;
}

const char *replica_change_name(enum replica_change_kind kind)
{
    static const char *const names[] = {
        [REPLICA_ADD_LEARNER] = "add", [REPLICA_PROMOTE] = "promote",          [REPLICA_DEMOTE] = "demote",
        [REPLICA_REMOVE] = "remove",   [REPLICA_READDRESS] = "new address of",
    };
    return names[kind];
}

bool replica_change_pending(const struct replica *r)
{
    return r->started && replica_core_change(r) != 0;
}
