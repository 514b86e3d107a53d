#include "consensus/messages/send.h"

#include <assert.h>
#include <string.h>

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/core_step.h"

static const uint8_t zeros[8];

struct held_frame {
    uint64_t to;
    size_t len;
};

static bool send_now(struct replica *r, uint64_t to, const struct iovec *pieces, unsigned n)
{
    if (!r->env->ops->send(r->env, to, pieces, n)) {
        r->send.dropped++;
        return false;
    }
    r->send.sent++;
    return true;
}

static bool hold(struct replica_send *s, uint64_t to, const struct iovec *pieces, unsigned n)
{
    struct held_frame frame = {.to = to};

    for (unsigned i = 0; i < n; i++) {
        frame.len += pieces[i].iov_len;
    }
    if (sizeof frame + frame.len > sizeof s->held - s->held_bytes) {
        s->dropped++;
        return false;
    }
    memcpy(s->held + s->held_bytes, &frame, sizeof frame);
    s->held_bytes += sizeof frame;
    for (unsigned i = 0; i < n; i++) {
        if (pieces[i].iov_len > 0) {
            memcpy(s->held + s->held_bytes, pieces[i].iov_base, pieces[i].iov_len);
            s->held_bytes += pieces[i].iov_len;
        }
    }
    return true;
}

void replica_send_release(struct replica *r)
{
    struct replica_send *s = &r->send;
    struct held_frame frame;

    for (size_t at = 0; at < s->held_bytes; at += sizeof frame + frame.len) {
        memcpy(&frame, s->held + at, sizeof frame);
        (void)send_now(r, frame.to, &(struct iovec){s->held + at + sizeof frame, frame.len}, 1);
    }
    s->held_bytes = 0;
}

static bool needs_durable_state(enum message_type type)
{
    switch (type) {
    case MESSAGE_HEARTBEAT_ACK: /* it says that this node has voted in no later term, which a crash can't make false */
    case MESSAGE_PULL:
    case MESSAGE_HEALTH:
        return false;
    case MESSAGE_APPEND:
    case MESSAGE_APPEND_RESULT:
    case MESSAGE_VOTE:
    case MESSAGE_VOTE_RESULT:
    case MESSAGE_TIMEOUT_NOW:
    case MESSAGE_PING:
    case MESSAGE_SNAPSHOT_OFFER:
    case MESSAGE_SNAPSHOT_ASK:
    case MESSAGE_SNAPSHOT_CHUNK:
    case MESSAGE_SNAPSHOT_DONE:
    case MESSAGE_SNAPSHOT_REFUSED:
    case MESSAGE_REMOVED:
    case MESSAGE_DIGEST_RESULT:
    case MESSAGE_TIME:
    case MESSAGE_INVENTORY:
    case MESSAGE_ENTRIES_ASK:
    case MESSAGE_ENTRIES:
    case MESSAGE_STALLED:
    case MESSAGE_FLOOR:
    case MESSAGE_TERM_START:
        break;
    }
    return true;
}

static bool send_chunks(struct replica *r, uint64_t to, const struct message *message, const struct iovec *pieces,
                        unsigned n)
{
    return replica_votes_are_saving(r) && needs_durable_state(message->type) ? hold(&r->send, to, pieces, n)
                                                                             : send_now(r, to, pieces, n);
}

bool replica_send(struct replica *r, uint64_t to, const struct message *message)
{
    uint8_t head[MESSAGE_HEAD_MAX];
    const struct iovec piece = {head, message_encode(message, head)};

    return send_chunks(r, to, message, &piece, 1);
}

bool replica_send_data(struct replica *r, uint64_t to, const struct message *message, const void *data, uint32_t len)
{
    uint8_t head[MESSAGE_HEAD_MAX];
    const struct iovec pieces[] = {{head, message_encode(message, head)},
                                   {(void *)(uintptr_t)data, len},
                                   {(void *)(uintptr_t)zeros, message_padded(len) - len}};

    return send_chunks(r, to, message, pieces, 3);
}

bool replica_send_entries(struct replica *r, uint64_t to, const struct message *message,
                          const struct message_entry *entries)
{
    struct replica_send *s = &r->send;
    const unsigned n = message->append.n_entries;
    uint8_t head[MESSAGE_HEAD_MAX];
    unsigned k = 0;

    assert(n <= MESSAGE_ENTRIES_MAX);
    s->pieces[k++] = (struct iovec){head, message_encode(message, head)};
    s->pieces[k++] = (struct iovec){s->table, n * MESSAGE_ENTRY_HEAD};
    for (unsigned i = 0; i < n; i++) {
        message_encode_entry(&entries[i], s->table + i * MESSAGE_ENTRY_HEAD);
        s->pieces[k++] = (struct iovec){(void *)(uintptr_t)entries[i].data, entries[i].len};
        const size_t pad = message_padded(entries[i].len) - entries[i].len;
        if (pad > 0) {
            s->pieces[k++] = (struct iovec){(void *)(uintptr_t)zeros, pad};
        }
    }
    return send_chunks(r, to, message, s->pieces, k);
}

static struct message append_result(const struct raft_append_entries_result *result)
{
    return (struct message){.type = MESSAGE_APPEND_RESULT,
                            .term = result->term,
                            .append_result = {.rejected = result->rejected,
                                              .last_index = result->last_log_index,
                                              .features = result->features,
                                              .capacity = result->capacity}};
}

static struct message vote(const struct replica *r, const struct raft_request_vote *request)
{
    return (struct message){
        .type = MESSAGE_VOTE,
        .term = request->term,
        .vote = {.candidate = request->candidate_id,
                 .last_index = request->last_log_index,
                 .last_term = request->last_log_term,
                 .disrupt_leader = request->disrupt_leader && replica_election_was_asked_for(r, request->term),
                 .pre_vote = request->pre_vote}};
}

static struct message vote_result(const struct replica *r, const struct raft_request_vote_result *result)
{
    struct message m = {.type = MESSAGE_VOTE_RESULT,
                        .term = result->term,
                        .vote_result = {.granted = result->vote_granted,
                                        .pre_vote = result->pre_vote,
                                        .features = result->features,
                                        .capacity = result->capacity}};

    /* If libraft refuses a pre-vote, it names the term of the request. If this node's term is later, the candidate
     * has to learn it: the candidate may have the better log, and then it must lead. */
    if (!result->vote_granted && !PLANT(PLANT_PRE_VOTE_TERM)) {
        m.term = r->core.term;
    }
    return m;
}

static struct message timeout_now(const struct raft_timeout_now *args)
{
    return (struct message){.type = MESSAGE_TIMEOUT_NOW,
                            .term = args->term,
                            .timeout_now = {.last_index = args->last_log_index, .last_term = args->last_log_term}};
}

void replica_send_core(struct replica *r, const struct raft_message *m)
{
    struct replica_peer *peer = replica_peer_by_id(r, m->server_id);
    struct message out;

    if (peer == NULL) {
        return; /* the peer was removed meanwhile */
    }
    switch (m->type) {
    case RAFT_APPEND_ENTRIES:
        replica_replicate(r, peer, m->append_entries.prev_log_index, m->append_entries.n_entries);
        return;
    case RAFT_INSTALL_SNAPSHOT:
        replica_replicate_forget(peer); /* or heartbeats would name an unsent range, and be rejected for ever */
        replica_ship_offer(r, peer);
        return;
    case RAFT_APPEND_ENTRIES_RESULT:
        out = append_result(&m->append_entries_result);
        break;
    case RAFT_REQUEST_VOTE:
        if (!replica_may_campaign(r)) {
            return;
        }
        if (m->request_vote.pre_vote) {
            replica_loss_introduce(r, peer);
        }
        out = vote(r, &m->request_vote);
        break;
    case RAFT_REQUEST_VOTE_RESULT:
        out = vote_result(r, &m->request_vote_result);
        if (out.vote_result.pre_vote && out.vote_result.granted) {
            replica_election_gives_way(r);
        }
        break;
    case RAFT_TIMEOUT_NOW:
        out = timeout_now(&m->timeout_now);
        break;
    default:
        return;
    }
    (void)replica_send(r, peer->id, &out);
}
