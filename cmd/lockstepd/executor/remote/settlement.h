/* What became of the writes of a lost tunnel (docs/internals/SHARDS.md, section A lost tunnel). Loop thread only.
 *
 * Such writes are logged with their tags (store/stamps.h). Every replica keeps their replies while it applies them,
 * until a later tag says that they have arrived. These *outcomes* are bounded, and not replicated state. A *fence* is
 * an empty transaction with the tunnel's tag. No leader logs a write of the tunnel after it, and its reply is a
 * *report* of the outcomes. Format: docs/internals/FORMATS.md, section Tunnels. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_SETTLEMENT_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_SETTLEMENT_H

#include "cmd/lockstepd/executor/request.h"
#include "cmd/lockstepd/util/buckets.h"
#include "store/reply_record.h"
#include "store/stamps.h"

/* Of all outcomes of a group. Above it, those of the tunnel that has been silent for longest are forgotten. */
#define SETTLEMENT_BYTES_MAX ((size_t)32 * 1024 * 1024)
/* Of a longer reply only the fact is kept that there was one. */
#define SETTLEMENT_REPLY_BYTES_MAX ((size_t)8 * 1024 * 1024)

static inline bool settlement_is_fence(const struct exec_request *request)
{
    return request->tag != NULL && request->tag->tunnel != 0 && request->tag->number == STORE_TAG_FENCE;
}

/* --- For the client's node ---------------------------------------------------------------------------------------- */

struct settlement_report {
    /* public, read only */
    struct settlement_head {
        uint64_t covers_us;   /* nothing is forgotten of writes that were logged at most so long ago */
        uint64_t last_fenced; /* the highest store_tag.opened that is fenced */
    } head;
    /* private */
    const uint8_t *at, *end;
};

/* Borrows the whole reply to a fence, as RESP. False: it is an error, or malformed. */
bool settlement_report_read(struct settlement_report *report, struct iovec reply);
/* Was this write executed? Then `*reply` is its recorded reply, or empty if that is lost. Ask in ascending order. */
bool settlement_report_find(struct settlement_report *report, uint64_t number, struct iovec *reply);

/* --- Inside the executor ------------------------------------------------------------------------------------------ */

struct settlement {
    struct buckets by_tunnel;
    struct list by_age; /* longest silent first */
    size_t bytes;
    bool has_forgotten;
    uint64_t forgotten_us;         /* whatever is forgotten was logged before this */
    struct reply_tee tee;          /* of the record that is being applied */
    struct store_fences submitted; /* while this node led; the store has them only when they are applied */
};

void settlement_init(struct executor *ex);
void settlement_fini(struct executor *ex);
/* A snapshot has taken the place of entries. */
void settlement_installed(struct executor *ex);
/* This node leads, and is about to add a write to its batch. False: the tunnel is fenced. */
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
/* Around the execution of a record, whose request, if any, takes its reply at `to`. Returns the sink for the store. */
struct store_reply *settlement_record_begins(struct settlement_entry *entry, unsigned record, struct store_reply *to);
/* `has_mismatch`: a reply that comes from the trial counts as lost. */
void settlement_record_ends(struct settlement_entry *entry, unsigned record, bool has_mismatch);

#endif
