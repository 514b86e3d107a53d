/* Finds ids that have paid more than once. A long history has more ids than memory holds, so they are partitioned by
 * hash into unnamed files in $TMPDIR, and each partition is sorted at the end. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_PAYMENTS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_AUDIT_PAYMENTS_H

#include <stdio.h>

#include "cmd/lockstep/ledger/books.h"

#define PAYMENTS_PARTITIONS 256u

/* Starts as zeros. */
struct payments {
    /* private */
    struct payments_partition {
        struct lines pending;
        FILE *spilled;
    } partitions[PAYMENTS_PARTITIONS];
};

/* `n` is an entry of the payment. All spellings of a timed id are the same. */
bool payments_add(struct payments *payments, struct books *books, struct iovec id, uint64_t n);
/* Calls `found` for each repetition, which books->error describes. */
bool payments_compare(struct payments *payments, struct books *books, void (*found)(void *ctx), void *ctx);
void payments_fini(struct payments *payments);

#endif
