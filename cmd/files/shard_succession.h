/* Prepares the store from which a lost shard is recovered (docs/internals/SHARDS.md, section Recovery). Pure. */
#ifndef LOCKSTEP_FILES_SHARD_SUCCESSION_H
#define LOCKSTEP_FILES_SHARD_SUCCESSION_H

#include "store/recovery.h"

struct shard_succession {
    unsigned number;
    const char *list; /* the text of the cluster's newest list of shards. NULL: this is not the shard's first group */
    const char *row;  /* the shard's row with its new uuid and members */
    uint64_t now_ms;  /* the time since 1970; needed only with `list` */
};

/* Begins the recovery in `store`, as store_recovery_begin does. The first shard gets a shard list with its new row,
 * which outranks any list that its lost nodes can write. Any other shard waits for such a list. Returns false if a text
 * is malformed, or memory runs out. */
bool shard_succession_begin(struct store *store, const struct shard_succession *succession);

/* Returns line `i` of a list's text, or nothing if there is no such line. Line 0 is the head, and the rows follow. */
struct iovec shard_succession_line(const char *list, unsigned i);

#endif
