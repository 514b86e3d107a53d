/* Inside store/: the table of prefixes (store/prefixes.h). Owns the rows, and finds the longest prefix that matches a
 * key. Knows nothing of the store's keys or of commands. */
#ifndef LOCKSTEP_STORE_PREFIXES_TABLE_H
#define LOCKSTEP_STORE_PREFIXES_TABLE_H

#include "store/prefixes.h"

struct prefix_row;

struct prefixes {
    /* public, read only */
    unsigned n;
    uint64_t digests; /* sum of the digests of all rows; 0 without any */
    uint64_t thaw_ms; /* the earliest `until_ms` of a frozen row, UINT64_MAX without any */
    uint64_t gifts;   /* sum of the digests of the rows that say `away`, without revisions: equal in all shards */
    uint64_t oldest;  /* the lowest revision of a row that was not received, 0 without any */
    /* private */
    struct prefix_row *rows; /* sorted by prefix */
    unsigned capacity;
};

/* True if another group assigned the prefix to this one. The row's revision is then where its change feed begins. */
static inline bool prefix_was_received(const struct store_prefix *row)
{
    return row->state == STORE_PREFIX_OPEN && row->prefix.iov_len > 0;
}

void prefixes_init(struct prefixes *prefixes);
void prefixes_fini(struct prefixes *prefixes);
/* Takes the rows of `other`, which is left empty. */
void prefixes_replace(struct prefixes *prefixes, struct prefixes *other);

/* True if the row is well-formed: its lengths, its group name, and the fields that its state needs. */
bool prefix_is_valid(const struct store_prefix *row);
/* Adds a valid row, or replaces the one of the same prefix. A new one requires n < STORE_PREFIXES_MAX. Aborts when
 * memory is exhausted: a replica that skips an operation has diverged. */
void prefixes_put(struct prefixes *prefixes, const struct store_prefix *row);
/* Removes a row, which must exist. */
void prefixes_remove(struct prefixes *prefixes, struct iovec prefix);
/* Removes the frozen rows whose `until_ms` has been reached. */
void prefixes_thaw(struct prefixes *prefixes, uint64_t time_ms);

bool prefixes_at(const struct prefixes *prefixes, unsigned i, struct store_prefix *row);
/* Finds the row of exactly this prefix. */
bool prefixes_find(const struct prefixes *prefixes, struct iovec prefix, struct store_prefix *row);
/* Finds the row of the longest prefix of `key`. */
bool prefixes_of_key(const struct prefixes *prefixes, struct iovec key, struct store_prefix *row);

static inline bool prefixes_have_frozen(const struct prefixes *prefixes)
{
    return prefixes->n > 0 && prefixes->thaw_ms != UINT64_MAX;
}

static inline bool prefix_begins(struct iovec prefix, struct iovec key)
{
    return prefix.iov_len <= key.iov_len &&
           (prefix.iov_len == 0 || __builtin_memcmp(prefix.iov_base, key.iov_base, prefix.iov_len) == 0);
}

#endif
