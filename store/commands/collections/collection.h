/* Inside store/: the key lookups and argument parsing that all commands on collections share. */
#ifndef LOCKSTEP_STORE_COMMANDS_COLLECTIONS_COLLECTION_H
#define LOCKSTEP_STORE_COMMANDS_COLLECTIONS_COLLECTION_H

#include "store/commands/call.h"
#include "store/value/value.h"

/* Looks up the key `name` for a read, and counts a hit or a miss. A missing key gives an empty value. If the key holds
 * another type, replies the error and returns false. */
bool collection_read(struct store_call *call, struct iovec name, enum keyspace_type type, struct value *value);
/* As collection_read, for a write. Expired elements are removed first. On success, the caller must call
 * value_change_end, unless it has changed nothing. */
bool collection_change(struct store_call *call, struct iovec name, enum keyspace_type type,
                       struct value_change *change);

/* Parses the count of HRANDFIELD and similar commands. If it is negative, elements are repeated, at most
 * COLLECTION_REPEATS_MAX times. Without that bound, one short transaction would keep all replicas busy for years.
 * Returns false after an error reply. */
#define COLLECTION_REPEATS_MAX (1 << 24)
bool collection_count(struct store_call *call, struct iovec arg, int64_t *count);

/* The size limit for a value that is built only for a reply, by SUNION, SDIFF, ZUNION, ZINTER and ZDIFF. */
#define COLLECTION_RESULT_BYTES_MAX (256u * 1024 * 1024)
void collection_reply_too_large(struct store_call *call);

/* Implements HSCAN and SSCAN, for types whose large values are ordered by hash. A SCAN cursor is the upper 48 bits of
 * order.mark. */
struct collection_scan {
    enum keyspace_type type;
    struct iovec (*name)(struct iovec element); /* the name for MATCH */
    /* Replies one element, and returns the number of replies. */
    unsigned (*reply)(struct store_call *call, struct iovec element, bool name_only);
};
void collection_scan(struct store_call *call, const struct collection_scan *scan);

/* For LMPOP, ZMPOP and similar commands: opens the first non-empty collection among argv[`from`] to argv[`end` - 1]. If
 * all are empty, or there is an error, replies and returns false. */
bool collection_first(struct store_call *call, enum keyspace_type type, unsigned from, unsigned end,
                      struct value_change *change, struct iovec *name);
/* Parses the count of SPOP, ZPOPMIN and the like at argv[2]; the default is 1. Returns false after an error reply. */
bool collection_take_count(struct store_call *call, int64_t *count);
/* Parses a final "COUNT count" at argv[`at`]; the default is 1. Returns false after an error reply. */
bool collection_pop_count(struct store_call *call, unsigned at, int64_t *count);

#endif
