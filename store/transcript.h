/* Lets a coordinator run cross-shard requests without waiting for its participants (docs/internals/TRANSACTIONS.md).
 *
 * A transcript holds one frame for each participant, and the replies to it. The requests run in *passes*, each of which
 * is a speculation of its own. An operation gets its reply from the transcript. If that has none, the reply is guessed:
 * for example, a check passes. A pass that makes exactly the transcript's frames has had only true replies, so it may
 * be committed. Any other pass leaves its own frames in the transcript, for the host to send.
 *
 * Knows nothing of the commit protocol. Loop thread only. */
#ifndef LOCKSTEP_STORE_TRANSCRIPT_H
#define LOCKSTEP_STORE_TRANSCRIPT_H

#include "store/cross.h"

struct store_transcript_part {
    /* public, read only */
    struct iovec frame; /* the shard's frame; empty if the shard is not a participant */
    /* private */
    struct iovec reply;
    size_t matched;            /* the bytes of `frame` that the pass has repeated or skipped */
    struct reply_reader found; /* the replies to the operations after the matched ones */
    size_t n_found;
    bool differs; /* the pass has made another frame */
};

/* Starts as zeros. */
struct store_transcript {
    /* public, read only */
    struct store_transcript_part parts[STORE_SHARDS_MAX];
    bool differs; /* the pass has made an operation that is not in the transcript, so it can't be committed */
    /* private */
    bool has_guessed;
    bool checks_first, engine_checks_first; /* cross.checks_first of these passes, and of other speculations */
};

/* Frees the frames and replies. */
void store_transcript_clear(struct store_transcript *transcript);
/* Copies a participant's reply to its frame, which need not be valid. Returns false if memory is exhausted. */
bool store_transcript_add_reply(struct store_transcript *transcript, unsigned shard, struct iovec reply);

enum store_transcript_result {
    STORE_TRANSCRIPT_AGREES, /* the effects and `replies` are complete */
    STORE_TRANSCRIPT_FAILS,  /* see store_speculation_failure. The transcript is cleared */
    STORE_TRANSCRIPT_DIFFERS /* send the new frames, and run another pass; ignore a failure of this pass */
};
/* Call in place of store_speculation_finish, also after a request has failed. */
enum store_transcript_result store_speculation_conclude(struct store_scripts *scripts, struct reply_record *replies);

enum store_shots {
    STORE_SHOTS_ONE,     /* the replies that the request's operations depend on can usually be guessed */
    STORE_SHOTS_SEVERAL, /* the request needs values of one shard in another, as RENAME does */
    STORE_SHOTS_UNKNOWN  /* the request has a script, or uses keys that it does not name; it must not run in passes */
};
/* Returns how many exchanges of frames a request needs. */
enum store_shots store_request_shots(const struct store_request *request);

#endif
