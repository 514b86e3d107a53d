/* Inside store/: the coordinator's traffic with the shards. Owns the frames that are not sent yet, the replies to
 * operations, and the gaps in clients' replies that wait for them. Knows nothing of particular commands.
 *
 * Each operation that is not quiet gets the next *ticket*, by which its reply is read. Once the request has ended
 * (store_scripts.ended), nothing is sent or executed, and exchange_wait returns false. */
#ifndef LOCKSTEP_STORE_CROSS_EXCHANGE_H
#define LOCKSTEP_STORE_CROSS_EXCHANGE_H

#include "store/cross/operation.h"

struct exchange_ticket {
    unsigned shard;
    bool is_guess;      /* the reply is only a guess (store/transcript.h) */
    struct iovec reply; /* malloc'd; NULL: the reply has not arrived */
};

struct exchange_gap {
    size_t at; /* offset in the recorded replies to clients */
    size_t ticket;
    struct store_split *split; /* owned; its parts have consecutive tickets. NULL: the ticket's reply fills the gap */
};

struct exchange {
    /* public */
    struct store_cross_host host;
    size_t n_tickets, n_gaps;
    bool is_spread;   /* the running request has used another shard */
    bool has_effects; /* the running request has changed another shard, as of the last exchange */
    /* private */
    uint64_t participants; /* a bit for each shard */
    struct {
        uint8_t *data;
        size_t len, capacity;
    } frames[STORE_SHARDS_MAX];
    struct exchange_ticket *tickets;
    size_t tickets_capacity;
    size_t n_answered; /* all tickets below have replies */
    size_t reply_bytes;
    struct exchange_gap *gaps;
    size_t gaps_capacity;
};

/* Frees everything, and zeroes the struct. */
void exchange_fini(struct exchange *x);

/* Adds the operation to the shard's frame, or executes it at once if that is this shard. */
void exchange_send(struct store_scripts *s, unsigned shard, const struct operation *operation);
/* Waits until all tickets have replies. Returns false if the request has ended. */
bool exchange_wait(struct store_scripts *s);
/* As exchange_wait, but also sends frames that have only quiet operations. If `is_last`, all participants get one. */
bool exchange_flush(struct store_scripts *s, bool is_last);
/* These read a ticket's validated reply, or its first element, after exchange_wait. Borrowed until its release. */
struct reply_reader exchange_reply(const struct store_scripts *s, size_t ticket);
struct reply_element exchange_first(const struct store_scripts *s, size_t ticket);
void exchange_play(const struct store_scripts *s, size_t ticket, struct store_reply *to);
/* Frees the tickets from `first` on. Call after exchange_wait. */
void exchange_release(struct store_scripts *s, size_t first);
/* Waits for the checks from ticket `first` on, and releases them. Returns false if the request was aborted, or if a
 * check failed; the reply of the first such check is then written to `to`. */
bool exchange_checks_pass(struct store_scripts *s, size_t first, struct store_reply *to);

/* A participant's reply to a frame. */
struct exchange_report {
    struct reply_reader replies;
    size_t n;
    unsigned kind, request, detail;
};
/* Parses a report. Returns false if it is malformed. */
bool exchange_read_report(struct iovec bytes, struct exchange_report *report);
/* Fails the speculation if the shard's report says so, or is malformed. */
void exchange_take_failure(struct store_scripts *s, unsigned shard, struct iovec report);

/* Leaves a gap at the end of `replies`. Takes `split` in any case. */
void exchange_defer(struct store_scripts *s, const struct reply_record *replies, size_t ticket,
                    struct store_split *split);
/* Waits, fills the gaps from the one numbered `first` on, and releases their tickets. */
void exchange_fill(struct store_scripts *s, size_t first, struct reply_record *replies);

/* --- transcript.c ------------------------------------------------------------------------------------------------- */

void transcript_begin(struct store_scripts *s);
/* Call with each operation for another shard, and its bytes in the frame. Unless the operation is quiet, writes its
 * reply to `to`, or fails the speculation as the participant has failed. Returns false if the reply is a guess. */
bool transcript_reply(struct store_scripts *s, unsigned shard, const struct operation *operation, struct iovec bytes,
                      struct reply_record *to);

#endif
