#include "consensus/messages/receive.h"

#include "consensus/replica/internal.h"

static void receive_snapshot(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    switch (m->type) {
    case MESSAGE_SNAPSHOT_OFFER:
        replica_fetch_offered(r, peer, m);
        break;
    case MESSAGE_SNAPSHOT_ASK:
        replica_ship_asked(r, peer, &m->snapshot_ask);
        break;
    case MESSAGE_SNAPSHOT_CHUNK:
        replica_fetch_chunk(r, peer, &m->snapshot_chunk);
        break;
    case MESSAGE_SNAPSHOT_DONE:
        replica_ship_done(r, peer, &m->snapshot_done);
        break;
    case MESSAGE_SNAPSHOT_REFUSED:
        replica_fetch_refused(r, peer, &m->snapshot_refused);
        replica_ship_refused(r, peer, &m->snapshot_refused);
        break;
    default:
        break;
    }
}

static void dispatch(struct replica *r, struct replica_peer *peer, struct message *m)
{
    switch (m->type) {
    case MESSAGE_APPEND:
        replica_append_receive(r, peer, m, r->receive.entries);
        break;
    case MESSAGE_APPEND_RESULT:
        replica_append_result_receive(r, peer, m);
        break;
    case MESSAGE_VOTE:
        replica_vote_receive(r, peer, m);
        break;
    case MESSAGE_VOTE_RESULT:
        replica_vote_result_receive(r, peer, m);
        break;
    case MESSAGE_TIMEOUT_NOW:
        replica_timeout_now_receive(r, peer, m);
        break;
    case MESSAGE_PING:
        if (replica_follows(r, peer->id, m->term)) {
            replica_heartbeat_ack_send(r, peer, m->ping.send_time, false, false);
        }
        break;
    case MESSAGE_HEARTBEAT_ACK:
        replica_heartbeat_ack_receive(r, peer, m);
        break;
    case MESSAGE_HEALTH:
        replica_monitor_receive(r, peer, m);
        break;
    case MESSAGE_STALLED:
        replica_stall_receive(r, peer, &m->stalled);
        break;
    case MESSAGE_FLOOR:
        if (replica_follows(r, peer->id, m->term)) {
            replica_loss_receive(r, m->position);
        }
        break;
    case MESSAGE_TERM_START:
        replica_loss_receive_term_start(r, peer, m);
        break;
    case MESSAGE_TIME:
        if (replica_follows(r, peer->id, m->term)) {
            replica_time_receive(r, &m->time);
        }
        break;
    case MESSAGE_PULL:
        replica_exposure_pulled(r, peer, m);
        break;
    case MESSAGE_REMOVED:
        replica_removed_receive(r, peer, m);
        break;
    case MESSAGE_DIGEST_RESULT:
        if (replica_follows(r, peer->id, m->term)) {
            replica_quarantine_receive(r, &m->digest_result);
        }
        break;
    case MESSAGE_INVENTORY:
    case MESSAGE_ENTRIES_ASK:
    case MESSAGE_ENTRIES:
        replica_exchange_receive(r, peer->id, m, r->receive.entries);
        break;
    default:
        receive_snapshot(r, peer, m);
        break;
    }
}

/* A server that this node's newest configuration does not know may have been added since: this node may be joining, or
 * have been away. It accepts entries from such a server, which leads, and gives it its vote, which may be needed if
 * others are down. A removed server has an id below the next free one, and gets no vote. (Thesis 4.1 and 4.2.3.) */
static bool may_listen_to(const struct replica *r, uint64_t from, const struct message *m)
{
    const bool may_be_member = from >= r->members.next_id;
    /* A damaged node has raised its term and may have lost its member list. It accepts messages of older terms, so that
     * the senders learn its term from the refusal. */
    const bool is_of_use = m->term >= r->core.term || replica_is_repairing(r);

    if (from == r->config.id || from == 0) {
        return false;
    }
    return (is_of_use && (m->type == MESSAGE_APPEND || (m->type == MESSAGE_VOTE && may_be_member))) ||
           (m->type == MESSAGE_INVENTORY && may_be_member) ||
           (m->type == MESSAGE_TERM_START && (may_be_member || (is_of_use && m->term_start.leads)));
}

bool replica_receive(struct replica *r, uint64_t from, uint64_t connection, const void *frame, size_t len)
{
    struct message m;

    if (!message_decode(frame, len, &m, r->receive.entries)) {
        return false;
    }
    if (!r->started || from == r->receive.unintroduced) {
        /* If a leader's TERM_START is dropped, the append that follows it is dropped too (repair/loss.h). */
        const bool introduces = m.type == MESSAGE_TERM_START && m.term_start.leads;
        if (introduces || from == r->receive.unintroduced) {
            r->receive.unintroduced = introduces ? from : 0;
        }
        return true;
    }
    struct replica_peer *peer = replica_peer_by_id(r, from);
    if (peer == NULL && may_listen_to(r, from, &m)) {
        peer = replica_peer_add(r, from);
    }
    if (r->dead || peer == NULL || !replica_peer_note_contact(peer, connection)) {
        return true; /* the frame is dropped, as if the network had lost it */
    }
    r->receive.frames++;
    const bool takes_part = !replica_is_in_conflict(r) || m.type == MESSAGE_HEALTH || m.type == MESSAGE_REMOVED;
    if (takes_part && replica_terms_accept(r, peer, &m)) {
        dispatch(r, peer, &m);
    }
    if (!r->dead) {
        replica_advance(r);
    }
    return true;
}
