/* The frames between a coordinator and its participants: a head, and a body that only the store reads (store/cross.h).
 * Format: docs/internals/FORMATS.md, section Transaction frames. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_FRAMES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_TRANSACTIONS_FRAMES_H

#include "store/lifespan.h"
#include "store/prepared.h"

#define TXN_BODY_BYTES_MAX ((size_t)72 * 1024 * 1024)

/* These values are part of the wire format. */
enum txn_kind {
    /* The coordinator sends these. `id` is its horizon, which is also the id of the batch that runs. */
    TXN_RUN = 1, /* run the body, and reply */
    TXN_PREPARE, /* run the body, prepare, and vote */
    TXN_OUTCOME, /* reports the outcome; while the batch runs, it shows that the coordinator is alive */
    TXN_PROBE,   /* like TXN_OUTCOME, and asks for TXN_READY */
    /* A participant sends these. */
    TXN_REPLY,   /* the reply to TXN_RUN, or to TXN_PREPARE if the speculation has failed */
    TXN_VOTE,    /* the reply to TXN_PREPARE or TXN_RELEASE */
    TXN_DROPPED, /* the participant has no speculation of that batch */
    TXN_WORKING, /* the participant is still working, and will reply */
    TXN_ASK,     /* asks for TXN_OUTCOME */
    TXN_READY,   /* the participant could begin a speculation */
    /* The coordinator sends this in place of TXN_PREPARE, if all replies had TXN_ONLY_READS. */
    TXN_RELEASE, /* end the speculation, confirm leadership, and vote */
    /* Only one-shot batches use these. In TXN_CLAIM and TXN_PREPARE, `number` bytes of the body are the slots. */
    TXN_CLAIM,   /* from the coordinator: wait for the slots, and keep them */
    TXN_GRANTED, /* the reply to TXN_CLAIM */
    TXN_CONFLICT /* the slot `number` is not available. In TXN_WORKING, that is the slot for which the branch waits */
};

/* The `number` of an interactive batch's TXN_OUTCOME says what becomes of the slots that the receiver has reserved for
 * the next run (one_shot/claims.h). Older nodes send 0, and ignore it. */
enum txn_reservation { TXN_RESERVATION_UNCHANGED, TXN_RESERVATION_RENEWED, TXN_RESERVATION_ENDS };

/* These flags are part of the wire format. Older nodes send none, and ignore them. */
enum txn_flags {
    /* The coordinator sets these. */
    TXN_DOUBTED = 1u << 0,   /* store_commit_is_doubted of `committed` */
    TXN_LOGS_TIME = 1u << 1, /* an invited participant logs its time before it runs frame 1 */
    /* A participant sets these in its answers. */
    TXN_ONLY_READS = 1u << 2,  /* the speculation has written nothing (store_speculation_only_reads) */
    TXN_ANTICIPATES = 1u << 3, /* store_speculation_expired_early */
    TXN_BLOCKS_WORK = 1u << 4, /* writes or a move wait for the speculation */
    TXN_STUCK = 1u << 5,       /* in TXN_CONFLICT: the slot has been locked for long */
    TXN_TOO_OLD = 1u << 6      /* in TXN_DROPPED: the participant's feature level has no one-shot batches */
};

struct txn_head {
    uint8_t channel, kind;
    uint8_t has_times; /* 1: the body begins with a union txn_times */
    uint8_t flags;
    uint32_t number; /* the number of this frame in the receiver's speculation, from 0, or of the answered frame */
    struct store_batch_id id;
    struct store_batch_id committed; /* from the coordinator: the receiver's last committed batch */
};

/* Cluster times of the coordinator. */
struct txn_clock {
    uint64_t trial_ms, now_ms;
};

/* Frames carry these times from LEVEL_LIFESPANS on (common_time.h). */
union txn_times {
    struct txn_clock clock;   /* in frames 0 and 1 */
    struct lifespan lifespan; /* in a reply or vote */
};

static inline bool txn_is_from_coordinator(const struct txn_head *head)
{
    return head->kind <= TXN_PROBE || head->kind == TXN_RELEASE || head->kind == TXN_CLAIM;
}

/* Splits a frame into its head and its body, which borrows from the frame. Returns false if the frame is malformed. */
bool txn_frame_read(struct iovec frame, struct txn_head *head, struct iovec *body);
/* Takes the times off the body of a frame that was read. Returns false if the frame has none. */
bool txn_take_times(const struct txn_head *head, struct iovec *body, union txn_times *times);

#endif
