#include "consensus/messages/peers.h"

#include <assert.h>
#include <string.h>

#include "consensus/replica/internal.h"

struct replica_peer *replica_peer_by_id(struct replica *r, uint64_t id)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        if (id != 0 && r->peers.list[i].id == id) {
            return &r->peers.list[i];
        }
    }
    return NULL;
}

bool replica_is_linked(const struct replica *r, uint64_t id)
{
    for (unsigned i = 0; i < r->peers.n_linked; i++) {
        if (r->peers.linked[i] == id) {
            return true;
        }
    }
    return false;
}

uint64_t replica_linked_at(const struct replica *r, unsigned i)
{
    return i < r->peers.n_linked ? r->peers.linked[i] : 0;
}

struct replica_peer *replica_peer_add(struct replica *r, uint64_t id)
{
    struct replica_peers *p = &r->peers;
    struct replica_peer *peer = NULL;

    for (unsigned i = 0; i < p->n && peer == NULL; i++) {
        peer = p->list[i].id == 0 && !replica_replicate_is_reading(&p->list[i]) ? &p->list[i] : NULL;
    }
    if (peer == NULL) {
        if (p->n == REPLICA_PEERS_MAX) {
            return NULL;
        }
        peer = &p->list[p->n++];
    }
    *peer = (struct replica_peer){
        .replica = r, .id = id, .connected = replica_is_linked(r, id), .replicate = peer->replicate};
    replica_replicate_begin(peer);
    return peer;
}

/* True if the peer is a member or the leader. A leader that this log does not list yet needs answers too, even if it
 * was silent until now. */
static bool is_needed(const struct replica *r, const struct replica_peer *peer)
{
    return (peer->id != 0 && (peer->id == replica_current_leader(r) || peer->id == r->core.leader)) ||
           replica_members_find(r, peer->id) != NULL;
}

static void release_slot(struct replica_peer *peer)
{
    peer->id = 0;
    replica_exposure_forget_peer(peer);
    replica_replicate_forget(peer);
}

/* Remove the peers that are not in the configuration any more. */
static void drop_removed(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        struct replica_peer *peer = &r->peers.list[i];
        peer->voter = false;
        if (!is_needed(r, peer)) {
            replica_departed_add(r, peer->id);
            release_slot(peer);
        }
    }
}

void replica_peers_refresh(struct replica *r)
{
    drop_removed(r);
    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_server *server = &r->members.servers[i];
        replica_departed_returns(r, server->id);
        if (server->id == r->config.id) {
            continue;
        }
        struct replica_peer *peer = replica_peer_by_id(r, server->id);
        if (peer == NULL) {
            peer = replica_peer_add(r, server->id);
            assert(peer != NULL); /* there are twice as many slots as servers, and one change at a time */
        }
        peer->voter = server->voter;
        memcpy(peer->address, server->address, sizeof peer->address);
    }
}

bool replica_peer_note_contact(struct replica_peer *peer, uint64_t connection)
{
    if (connection < peer->connection) {
        return false;
    }
    if (connection > peer->connection) {
        replica_comparison_forget_peer(peer); /* the peer may have been restarted */
    }
    peer->connection = connection;
    peer->has_contact = true;
    peer->health.has_spoken = true;
    return true;
}

static void note_link(struct replica_peers *p, uint64_t id, bool connected)
{
    unsigned k = 0;

    while (k < p->n_linked && p->linked[k] != id) {
        k++;
    }
    if (k < p->n_linked && !connected) {
        p->linked[k] = p->linked[--p->n_linked];
    } else if (k == p->n_linked && connected && k < REPLICA_PEERS_MAX) {
        p->linked[p->n_linked++] = id;
    }
}

static void unlinked(struct replica *r, struct replica_peer *peer)
{
    peer->has_contact = false;
    replica_replicate_forget(peer);
    replica_loss_unlinked(peer);
    replica_schedule_unlinked(peer);
    replica_removed_unlinked(r, peer->id);
}

void replica_peer_renewed(struct replica *r, uint64_t id)
{
    struct replica_peer *peer = replica_peer_by_id(r, id);
    uint64_t match;

    if (peer != NULL && replica_leads(r) && replica_core_match(r, id, &match) && match > 0) {
        peer->renewed_term = r->core.term;
    }
}

void replica_frame_arriving(struct replica *r, uint64_t id)
{
    struct replica_peer *peer = replica_peer_by_id(r, id);
    const struct message nothing_new = {.type = MESSAGE_APPEND_RESULT, .term = r->core.term};

    if (peer == NULL || r->dead || !r->started) {
        return;
    }
    peer->health.has_spoken = true;
    if (replica_leads(r)) {
        replica_append_result_receive(r, peer, &nothing_new);
    } else if (replica_follows(r, id, r->core.term)) {
        replica_election_frame_arriving(r);
        (void)replica_send(r, id, &nothing_new);
    }
    if (!r->dead) {
        replica_advance(r);
    }
}

void replica_peer_state(struct replica *r, uint64_t id, bool connected)
{
    struct replica_peer *peer = replica_peer_by_id(r, id);

    note_link(&r->peers, id, connected);
    if (peer == NULL) {
        return;
    }
    const bool was_connected = peer->connected;
    peer->connected = connected;
    if (!connected) {
        unlinked(r, peer);
        const uint64_t leader = was_connected && !r->dead && r->started ? replica_current_leader(r) : 0;
        if (leader != 0 && !replica_is_linked(r, leader)) {
            replica_election_leader_lost(r, leader);
        }
        if (!is_needed(r, peer)) {
            release_slot(peer); /* otherwise non-members could fill the table */
        }
    } else if (r->started && !r->dead) {
        replica_fetch_connected(r, peer);
        replica_monitor_send(r, peer, false); /* so that the peer forgets a permit to stop from before a restart */
    }
}
