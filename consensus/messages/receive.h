/* Receives frames from peers. Each frame is decoded, and every bound checked, before libraft sees it. */
#ifndef LOCKSTEP_CONSENSUS_MESSAGES_RECEIVE_H
#define LOCKSTEP_CONSENSUS_MESSAGES_RECEIVE_H

#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_peer;

struct replica_receive {
    /* public */
    uint64_t frames;
    /* private */
    uint64_t unintroduced; /* the leader whose last frame was a MESSAGE_TERM_START that was dropped, or 0 */
    struct message_entry entries[MESSAGE_ENTRIES_MAX]; /* the entries of the frame being handled */
};

/* receive_append.c handles AppendEntries, with its entries, and the responses to them. */
void replica_append_receive(struct replica *r, struct replica_peer *peer, struct message *m,
                            const struct message_entry *entries);
/* Passes the first `n` entries of `m` to libraft. The caller has checked them. */
void replica_append_entries(struct replica *r, const struct replica_peer *peer, const struct message *m,
                            const struct message_entry *entries, unsigned n);
/* The next two functions are for repair without a leader: they make no promise and send no acknowledgement. */
/* Become a follower of nobody, in `term` if that is later than the present one. Its election timer begins again. */
void replica_append_nothing(struct replica *r, uint64_t term);
/* Append entries of one term, which follow `prev` in a more up-to-date log. Returns false if it can't do so now. */
bool replica_append_fetched(struct replica *r, struct log_position prev, const struct message_entry *entries,
                            unsigned n);
void replica_append_result_receive(struct replica *r, struct replica_peer *peer, const struct message *m);

#endif
