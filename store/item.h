/* The commands behind the Memcached port. An item is a string key with 32 bits of flags, and its CAS value is the key's
 * revision. A key of another type is no item. The commands are hidden from COMMAND, and each needs the permission of
 * the Redis command that does the same (store/commands/strings/item.def).
 *
 *   memcached.get     key
 *   memcached.gat     key [EXPTIME time] [VIVIFY time] [RECACHE time]
 *   memcached.touch   key EXPTIME time
 *   memcached.set     key value [FLAGS n] [EXPTIME time] [CAS n] [NX|XX]
 *   memcached.append  key value [MAXLEN bytes] [PREPEND] [CAS n] [VIVIFY time] [FLAGS n]
 *   memcached.delete  key [CAS n | REFUSED error]
 *   memcached.incr    key delta [CAS n] [EXPTIME time] [VIVIFY time] [INITIAL n]; so does memcached.decr
 *
 * A time is Memcached's: 0 is never, up to ITEM_RELATIVE_S_MAX are seconds from now, more is a Unix time, and a
 * negative one has passed. VIVIFY creates a missing item; for memcached.gat it grants a fill lease instead, as GETFILL
 * does, whose token is the CAS value. RECACHE grants one if the item expires before that time.
 *
 * A command that fails replies an item_result. Otherwise it replies an array of the item_fields. */
#ifndef LOCKSTEP_STORE_ITEM_H
#define LOCKSTEP_STORE_ITEM_H

#include "store/store.h"

#define ITEM_RELATIVE_S_MAX (30 * 24 * 60 * 60)
/* The highest MAXLEN, which counts the value and its flags. A string with flags is copied and hashed whole at each
 * change. */
#define ITEM_VALUE_BYTES_MAX (64u * 1024 * 1024)

/* These numbers are sent between nodes. */
enum item_result {
    ITEM_OK,
    ITEM_LEASE_WON,  /* success, and this client shall load the value */
    ITEM_LEASE_HELD, /* success, and another client loads the value */
    ITEM_NOT_FOUND,
    ITEM_EXISTS, /* the item has another CAS value */
    ITEM_NOT_STORED,
    ITEM_NOT_NUMERIC,
    ITEM_RESULTS
};

enum item_field {
    ITEM_FIELD_RESULT,
    ITEM_FIELD_FLAGS,
    ITEM_FIELD_CAS,
    ITEM_FIELD_TTL,   /* in seconds, or -1 if the item never expires */
    ITEM_FIELD_SIZE,  /* the size of the value, in bytes */
    ITEM_FIELD_VALUE, /* empty, except for get, gat, incr and decr. All other fields are integers */
    ITEM_FIELDS
};

/* When Memcached has no memory for a `set`, it deletes the old value, so that clients don't mistake it for the new one.
 * So the leader logs a *removal* in place of such a write: memcached.delete with REFUSED, which replies the error. */
struct item_removal {
    struct store_request request; /* borrows from the refused one, from `error` and from this struct */
    /* private */
    struct iovec argv[4];
};
/* Builds a removal if `refused` is a memcached.set without a condition, `error` is -OOM, and the level allows it.
 * Otherwise returns false. */
bool item_removal_init(struct item_removal *removal, const struct store_request *refused, const char *error,
                       unsigned feature_level);

#endif
