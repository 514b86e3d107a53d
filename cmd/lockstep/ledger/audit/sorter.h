/* Groups the items that have the same key, such as the entries of one id. A long history has more of them than memory
 * holds, so they are partitioned by hash into unnamed files in $TMPDIR, and each partition is sorted at the end. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_SORTER_H
#define LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_SORTER_H

#include <stdio.h>

#include "cmd/lockstep/ledger/ledger_client.h"

#define SORTER_PARTITIONS 256u
#define SORTER_BYTES_MAX UINT8_MAX /* the longest key or value; longer ones are truncated */

/* Zero-initialize this struct. */
struct sorter {
    /* private */
    struct sorter_partition {
        struct lines pending;
        FILE *spilled;
    } partitions[SORTER_PARTITIONS];
};

struct sorter_item {
    struct iovec key, value;
    uint64_t n; /* orders the items of a key */
};

/* Adds a copy of the item. */
bool sorter_add(struct sorter *sorter, struct ledger_client *client, const struct sorter_item *item);
/* Calls `each` once for each key, and forgets the items. */
bool sorter_drain(struct sorter *sorter, struct ledger_client *client,
                  void (*each)(void *ctx, const struct sorter_item *items, size_t n), void *ctx);
void sorter_fini(struct sorter *sorter);

#endif
