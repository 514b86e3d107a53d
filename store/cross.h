/* Cross-shard requests (docs/internals/TRANSACTIONS.md), as an extension of a speculation (store/script.h).
 *
 * The coordinator's speculation runs the requests. It collects operations on the keys of other shards in one *frame*
 * per shard, and has its host exchange the frames only when it needs a reply, or at the end. A participant runs the
 * frames in a speculation of its own. Nothing is ever undone: after a failure the hosts drop the speculations of all
 * shards. A coordinator that must not wait uses a transcript instead (store/transcript.h).
 *
 * Between store_speculation_begin and store_speculation_end, a coordinator calls store_speculation_coordinate, then
 * store_speculation_reach and store_speculation_run for each request, and then store_speculation_finish. A participant
 * calls store_speculation_serve for each frame.
 *
 * Knows nothing of Raft, sockets and the commit protocol. Loop thread only. */
#ifndef LOCKSTEP_STORE_CROSS_H
#define LOCKSTEP_STORE_CROSS_H

#include "store/lifespan.h"
#include "store/script.h"
#include "store/slots.h"

#define STORE_CROSS_COPY                                                                                               \
    "CROSSSLOT a value above max-entry-size can't be copied between shards: not executed, give the keys one hash tag"
#define STORE_CROSS_LARGE                                                                                              \
    "CROSSSLOT the request or its reply is too large to cross shards: not executed, send it in smaller parts"
#define STORE_CROSS_TOKENS                                                                                             \
    "CROSSSLOT LOCK, GETFILL and IFFILL can't be part of a request across shards: not executed, send them alone"
#define STORE_CROSS_SWAPDB                                                                                             \
    "CROSSSLOT SWAPDB needs a cluster with one shard: not executed, use MOVE or RENAME for each key"

/* Which keys a request may use. */
enum store_reach {
    STORE_REACH_SLOT,   /* the keys of one slot, as in Redis Cluster */
    STORE_REACH_SHARD,  /* the keys of this shard. A script that needs others fails with STORE_FAILURE_FOREIGN */
    STORE_REACH_CLUSTER /* all keys. Only at the coordinator; the request is never STORE_SPECULATION_LOGGED */
};
/* Sets which keys the following requests may use. A speculation begins with STORE_REACH_SLOT. */
void store_speculation_reach(struct store_scripts *scripts, enum store_reach reach);

/* Why a speculation failed. The values are part of the wire format of replies to frames. */
enum store_failure_kind {
    STORE_FAILURE_NONE,
    STORE_FAILURE_REFUSED, /* answer the request with `error` */
    STORE_FAILURE_FOREIGN, /* forward the request to the coordinator */
    STORE_FAILURE_BUSY,    /* `slot` is not open at `shard`. STORE_NO_SLOT: some slot is open at no shard */
    STORE_FAILURE_LATER,   /* end the batch before the request, which is not its first */
    STORE_FAILURE_AGAIN,   /* run the same batch again: the next speculation makes checks that this one has skipped */
    STORE_FAILURE_BROKEN,  /* the exchange has failed, or `shard` has given up or sent malformed bytes */
    STORE_FAILURE_BACKLOG  /* see store_script_host.has_backlog. A participant reports STORE_FAILURE_BUSY instead */
};

struct store_failure {
    enum store_failure_kind kind;
    unsigned request; /* counts calls of store_speculation_run from 0; may be an earlier one than the last */
    unsigned slot, shard;
    const char *error;     /* a constant text, or one that the host has supplied */
    uint64_t needed_bytes; /* unless 0, a measured request may pass if the host makes so much room for it */
};
/* Returns why store_speculation_run or store_speculation_finish failed. Borrowed until the next speculation begins. */
const struct store_failure *store_speculation_failure(const struct store_scripts *scripts);
/* Returns the span of time in which expiry changes none of the keys that the speculation has used so far. */
struct lifespan store_speculation_lifespan(const struct store_scripts *scripts);
/* From LEVEL_RELEASE on: true if the speculation has changed no key so far, nor sent another shard a write. */
bool store_speculation_only_reads(const struct store_scripts *scripts);
/* True unless the speculation called a Lua function with upvalues, which a second run would change again. */
bool store_speculation_is_repeatable(const struct store_scripts *scripts);
/* True if the speculation may have treated something as expired that a read of the store would still find. */
bool store_speculation_expired_early(const struct store_scripts *scripts);
/* Sets a later store_speculation.time_ms and a new store_speculation.origin_ms. The speculation must not have used a
 * key yet. */
void store_speculation_set_time(struct store_scripts *scripts, uint64_t time_ms, uint64_t origin_ms);

/* --- The coordinator ---------------------------------------------------------------------------------------------- */

struct store_frame {
    unsigned shard;
    struct iovec request; /* borrowed until the exchange returns; may be empty */
    struct iovec reply;   /* set by the exchange; borrowed until the next call of the host */
};

struct store_transcript;

struct store_cross_host {
    /* Returns the owner of a slot that is not open here; this shard or STORE_SHARDS_MAX if the owner is unknown. */
    unsigned (*owner)(void *ctx, unsigned slot);
    /* Returns the cluster's shards as a bitmap. */
    uint64_t (*shards)(void *ctx);
    /* Sends the frames in parallel, and waits for all replies; the host may switch stacks. The last exchange includes
     * every shard that got a frame before. If it returns false, the speculation fails with STORE_FAILURE_BROKEN. */
    bool (*exchange)(void *ctx, struct store_frame *frames, unsigned n, bool is_last);
    void *ctx;
    struct store_transcript *transcript; /* unless NULL, it stands in for `exchange` */
    size_t copy_bytes_max;               /* the size limit for a value that is copied between shards */
    const char *no_memory,
        *no_space; /* the errors for a participant whose store_speculation.no_memory is -OOM, and is any other */
};

/* Allows STORE_REACH_CLUSTER in this speculation. Copies `host`. */
void store_speculation_coordinate(struct store_scripts *scripts, const struct store_cross_host *host);
/* Makes `shards` participants, with an empty frame each; call it before the first request. Returns false on failure. */
bool store_speculation_invite(struct store_scripts *scripts, uint64_t shards);
/* Call after the last request to send the queued operations, so the last frames are empty. Returns false on failure. */
bool store_speculation_flush(struct store_scripts *scripts);
/* Makes the last exchange, if there are participants. `replies` is the record of all calls of store_speculation_run: it
 * has gaps until now, so offsets in it change. Returns false if the speculation has failed. */
bool store_speculation_finish(struct store_scripts *scripts, struct reply_record *replies);

/* --- A participant ------------------------------------------------------------------------------------------------ */

/* Runs a frame, whose bytes need not be valid, and fills the empty record `reply` for the coordinator, within its
 * `max`. `effects` is the same batch for all frames, and gets one record for each request that has changed something;
 * it is complete after the last frame. Returns false on failure. The caller then drops the speculation, and still sends
 * the reply, which has the reason and the replies to the operations before the failure. */
bool store_speculation_serve(struct store_scripts *scripts, struct iovec frame, bool is_last,
                             struct store_batch *effects, struct reply_record *reply);
/* Returns the slots that the frames have read or written. Borrowed until the next speculation begins. */
const struct slot_set *store_speculation_locks(const struct store_scripts *scripts);
/* Returns a checksum of the replies to the effects. Valid until the next speculation begins. */
uint32_t store_speculation_served_checksum(const struct store_scripts *scripts);
/* Call before the participant votes, once `prepare` is applied and while no speculation is open. Runs the prepared
 * effects on an overlay, as `finish` will on the store. Returns true if their replies match `checksum`. May pause. */
struct store_prepared;
bool store_speculation_verify(struct store_scripts *scripts, const struct store_prepared *batch, uint32_t checksum);

/* --- Splitting a command; needs no store -------------------------------------------------------------------------- */

struct store_split_part {
    unsigned shard;
    struct store_request request; /* borrows the bytes of the command's arguments */
};

struct store_split {
    /* public, read only */
    unsigned n_parts; /* one for each shard; for XREAD and XREADGROUP one for each key */
    struct store_split_part *parts;
    /* private */
    unsigned n_keys;
    unsigned *part_of_key;
};

/* Splits a command with CROSS_SPLIT that names at least one key. `shard_of` returns numbers below STORE_SHARDS_MAX.
 * Returns a split that the caller frees with free(), or NULL if out of memory. */
struct store_split *store_split_new(const struct store_request *command,
                                    unsigned (*shard_of)(void *ctx, struct iovec key), void *ctx);
/* Combines the parts' replies into the command's reply. Consumes `replies`, one validated reply per part. The command's
 * arguments may be freed by now. Returns false, and writes nothing, if the replies don't fit the command. */
bool store_split_merge(const struct store_split *split, struct reply_reader *replies, struct store_reply *to);

#endif
