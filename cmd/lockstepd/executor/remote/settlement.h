/* Resolves the in-doubt writes of a lost tunnel (docs/internals/SHARDS.md, section A lost tunnel). Loop thread only.
 *
 * Such writes are logged with their tags (store/stamps.h). Every replica keeps their replies while it applies them,
 * until a later tag says that they have arrived. These *outcomes* are bounded, and not replicated state. A *barrier* is
 * an empty transaction with the tunnel's tag. No leader logs a write of the tunnel after it, and its reply is a
 * *report* of the outcomes. Format: docs/internals/FORMATS.md, section Tunnels. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_SETTLEMENT_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_SETTLEMENT_H

#include "cmd/lockstepd/executor/request.h"
#include "cmd/lockstepd/util/buckets.h"
#include "store/reply_record.h"
#include "store/stamps.h"

/* Limit on all outcomes of a group. Above it, those of the tunnel that has been idle longest are dropped. */
#define SETTLEMENT_BYTES_MAX ((size_t)32 * 1024 * 1024)
/* For a longer reply, only the fact that the write was executed is kept. */
#define SETTLEMENT_REPLY_BYTES_MAX ((size_t)8 * 1024 * 1024)

static inline bool settlement_is_fence(const struct exec_request *request)
{
    return request->tag != NULL && request->tag->tunnel != 0 && request->tag->number == STORE_TAG_FENCE;
}

/* --- For the client's node ---------------------------------------------------------------------------------------- */

struct settlement_report {
    /* public, read only */
    struct settlement_head {
        uint64_t covers_us;   /* the report is complete for writes logged at most this long ago */
        uint64_t last_fenced; /* the highest store_tag.opened that a barrier has closed */
    } head;
    /* private */
    const uint8_t *at, *end;
};

/* Borrows the whole reply to a barrier, as RESP. False: it is an error, or malformed. */
bool settlement_report_read(struct settlement_report *report, struct iovec reply);
/* True if this write was executed. `*reply` is then its recorded reply, or empty if lost. Ask in ascending order. */
bool settlement_report_find(struct settlement_report *report, uint64_t number, struct iovec *reply);

/* --- Inside the executor ------------------------------------------------------------------------------------------ */

struct settlement {
    struct buckets by_tunnel;
    struct list by_age; /* longest silent first */
    size_t bytes;
    bool has_forgotten;
    uint64_t forgotten_us;         /* whatever is forgotten was logged before this */
    struct reply_tee tee;          /* of the record that is being applied */
    struct store_fences submitted; /* barriers submitted as leader; the store has them only once applied */
};

void settlement_init(struct executor *ex);
void settlement_fini(struct executor *ex);
/* Call after a snapshot was installed. */
void settlement_installed(struct executor *ex);
/* Call on the leader before a tagged write enters a batch. False: a barrier has closed its tunnel. */
bool settlement_admit(struct executor *ex, const struct store_tag *tag);

/* Follows the tags of an entry while it is applied. */
struct settlement_entry {
    struct executor *executor;
    struct store_stamp_reader reader;
    struct store_stamp stamp; /* the next one with a tag; `count` 0: there is none */
    uint64_t now_us;
};
/* Borrows the entry. False: it has no tags. */
bool settlement_entry_init(struct settlement_entry *entry, struct executor *ex, const void *data, size_t len);
/* Call before a record is executed. `to` is the sink of its request, if any. Returns the sink for the store. */
struct store_reply *settlement_record_begins(struct settlement_entry *entry, unsigned record, struct store_reply *to);
/* Call after the record was executed. With `has_mismatch`, a reply from speculation counts as lost. */
void settlement_record_ends(struct settlement_entry *entry, unsigned record, bool has_mismatch);

#endif
