/* Reads what is left of a stopped node's damaged log, whether or not the node has begun to repair it. Changes
 * nothing. */
#ifndef LOCKSTEP_FILES_SALVAGE_H
#define LOCKSTEP_FILES_SALVAGE_H

#include "cmd/files/datadir.h"
#include "consensus/wal/damage/salvage.h"

#define SALVAGE_LOSS_BYTES 80u

struct salvage {
    /* public */
    struct log_position last; /* the last entry that continues the snapshot without a gap */
    /* The node may have acknowledged entries after `last`, up to this index. 0 means none, UINT64_MAX any number. */
    uint64_t lost_last;
    /* private */
    struct wal_salvage *files;
    struct log_position at;
    const struct wal_entry *entries;
    unsigned n_entries;
};

/* Finds the entries after the snapshot that ends at `base`, which is zero without a snapshot. Borrows `d`. Call
 * salvage_close in any case. */
enum wal_status salvage_open(struct salvage *salvage, struct datadir *d, struct log_position base);
/* Reads the next entry, which is valid until the next call. After `last`, the entry's index is 0. Returns false if the
 * entry can't be read. */
bool salvage_next(struct salvage *salvage, struct wal_entry *entry);
void salvage_close(struct salvage *salvage);

/* Describes the loss, as in "entries 5 to 9 are lost". */
void salvage_format_loss(char text[SALVAGE_LOSS_BYTES], uint64_t last_intact, uint64_t lost_last);

#endif
