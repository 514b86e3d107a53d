/* Adds segments to an archive's index, with checkpoints. It recomputes the hash chain, so the ledger accepts a seal
 * only for files that have its entries. Keeps all balances and open holds in memory. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_INDEXER_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_INDEXER_H

#include "cmd/lockstep/ledger/archive/checkpoint.h"

/* Zero-initialize this struct. */
struct indexer {
    /* public, read only */
    struct segments *segments; /* NULL before indexer_begin */
    struct index_node node;    /* the last index node; without a link, it stands for what precedes the index */
    /* private */
    struct balances balances;
    bool has_balances;
};

/* Continues the index after the ledger's seal. Without a seal, begins a new index at the last segment. `from_first`
 * always begins one at the first segment. The segments must have been listed, and the ledger must have a chain. */
bool indexer_begin(struct indexer *indexer, struct segments *segments, const struct journal_info *info,
                   bool from_first);
/* Frees the indexer and zeroes it. Needed after any failure. */
void indexer_fini(struct indexer *indexer);
/* Adds the segment, after any earlier ones that the index lacks. If it is already the last one, only compares it. */
bool indexer_add(struct indexer *indexer, const struct segment *segment);

#endif
