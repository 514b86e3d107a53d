/* Prepares the store from which a lost shard is recovered (docs/internals/SHARDS.md, section Recovery). Pure. */
#ifndef LOCKSTEP_FILES_SHARD_SUCCESSION_H
#define LOCKSTEP_FILES_SHARD_SUCCESSION_H

#include "store/recovery.h"

struct shard_succession {
    unsigned number;
    const char *list; /* the text of the cluster's newest list of shards. NULL: this is not the shard's first group */
    const char *row;  /* the shard's row with its new uuid and members */
    uint64_t now_ms;  /* since 1970; only with a list */
};

/* `store` is as for store_recovery_begin. The first shard gets a shard list with its new row, which outranks any list
 * that its lost nodes can write. Any other shard waits for such a list. False: a text is malformed, or no memory. */
bool shard_succession_begin(struct store *store, const struct shard_succession *succession);

/* Line `i` of the text of a list: 0 is its head, and the rows follow. Empty if there is none. */
struct iovec shard_succession_line(const char *list, unsigned i);

#endif
