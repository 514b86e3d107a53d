/* Resolves the in-doubt writes of a lost tunnel (docs/internals/SHARDS.md, section A lost tunnel). Loop thread only.
 *
 * Such writes are logged with their tags (store/request_ids.h). Every replica keeps their replies while it applies
 * them, until a later tag says that they have arrived. These *outcomes* are bounded, and not replicated state. A
 * *barrier* is an empty transaction with the tunnel's tag. No leader logs a write of the tunnel after it, and its reply
 * is a *report* of the outcomes. Format: docs/internals/FORMATS.md, section Tunnels. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_IN_DOUBT_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_IN_DOUBT_H

#include "cmd/lockstepd/executor/request.h"
#include "cmd/lockstepd/util/buckets.h"
#include "store/reply_record.h"
#include "store/request_ids.h"

/* This limits all outcomes of a group, and so does account_cache_bytes. Above that, those of the tunnel that has been
 * idle longest are dropped. */
#define IN_DOUBT_BYTES_MAX ((size_t)32 * 1024 * 1024)
/* Replies up to this size are kept. For a longer reply, only the fact that the write was executed is kept. */
#define IN_DOUBT_REPLY_BYTES_MAX ((size_t)8 * 1024 * 1024)

static inline bool in_doubt_is_barrier(const struct exec_request *request)
{
    return request->tag != NULL && request->tag->tunnel != 0 && request->tag->number == STORE_TAG_BARRIER;
}

/* --- For the client's node ---------------------------------------------------------------------------------------- */

struct in_doubt_report {
    /* public, read only */
    struct in_doubt_head {
        uint64_t covers_us;   /* the report is complete for writes logged at most this long ago */
        uint64_t last_closed; /* the highest store_tag.opened that a barrier has closed */
    } head;
    /* private */
    const uint8_t *at, *end;
};

/* Parses and borrows the whole RESP reply to a barrier. Returns false if the reply is an error or malformed. */
bool in_doubt_report_read(struct in_doubt_report *report, struct iovec reply);
/* True if this write was executed. `*reply` is then its recorded reply, or empty if lost. Ask in ascending order. */
bool in_doubt_report_find(struct in_doubt_report *report, uint64_t number, struct iovec *reply);

/* --- Inside the executor ------------------------------------------------------------------------------------------ */

struct in_doubt {
    struct buckets by_tunnel;
    struct list by_age; /* outcomes by tunnel, longest idle first */
    size_t bytes;
    bool has_forgotten;
    uint64_t forgotten_us;           /* all forgotten outcomes were logged before this time */
    struct reply_tee tee;            /* captures the reply of the record that is being applied */
    struct store_barriers submitted; /* barriers submitted as leader; the store has them only once applied */
};

void in_doubt_init(struct executor *ex);
void in_doubt_fini(struct executor *ex);
/* Call after a snapshot was installed. */
void in_doubt_installed(struct executor *ex);
/* Call on the leader before a tagged write enters a batch. Returns true unless a barrier has closed its tunnel. */
bool in_doubt_admit(struct executor *ex, const struct store_tag *tag);

/* Follows the tags of an entry while it is applied. */
struct in_doubt_entry {
    struct executor *executor;
    struct store_request_id_reader reader;
    struct store_request_id stamp; /* the entry's next request id with a tag; `count` 0: there is none */
    uint64_t now_us;
};
/* Borrows the entry. Returns true if it has tags. */
bool in_doubt_entry_init(struct in_doubt_entry *entry, struct executor *ex, const void *data, size_t len);
/* Call before a record is executed. `to` is the sink of its request, if any. Returns the sink for the store. */
struct store_reply *in_doubt_record_begins(struct in_doubt_entry *entry, unsigned record, struct store_reply *to);
/* Call after the record was executed. With `has_mismatch`, a reply from speculation counts as lost. */
void in_doubt_record_ends(struct in_doubt_entry *entry, unsigned record, bool has_mismatch);

#endif
