/* Adds segments to an archive's index, with checkpoints. It recomputes the hash chain, so the ledger accepts a seal
 * only for files that have its entries. Keeps all balances and open holds in memory. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_INDEXER_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_INDEXER_H

#include "cmd/lockstep/ledger/archive/checkpoint.h"

/* Starts as zeros. */
struct indexer {
    /* public, read only */
    struct segments *segments; /* NULL: it has not begun */
    struct index_node node;    /* the last index node; without a link, it stands for what precedes the index */
    /* private */
    struct balances balances;
    bool has_balances;
};

/* Continues after the ledger's seal. Without one, a new index begins at the last segment, and `from_first` always
 * begins one at the first. `segments` are listed, and the ledger has a chain. */
bool indexer_begin(struct indexer *indexer, struct segments *segments, const struct journal_info *info,
                   bool from_first);
/* Frees the indexer and zeroes it. Needed after any failure. */
void indexer_fini(struct indexer *indexer);
/* Adds the segment, after those that the index still lacks before it. If it is the last one already, only compares it.
 */
bool indexer_add(struct indexer *indexer, const struct segment *segment);

#endif
