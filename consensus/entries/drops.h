/* The drops in a log. A *drop* is a barrier entry that cancels the requests from some earlier position up to itself,
 * because no member can apply them (integrity/stall.h). Their entries stay in the log, so whoever applies or exports an
 * entry first asks here how many of its records count. Format: docs/internals/FORMATS.md, section Drops. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_DROPS_H
#define LOCKSTEP_CONSENSUS_ENTRIES_DROPS_H

#include "consensus/wal/wal.h"

#define ALL_RECORDS UINT32_MAX

/* The data of the barrier. */
struct drop {
    uint64_t index; /* the index of the barrier itself */
    uint64_t first; /* the first entry that loses records; later ones lose all */
    uint32_t kept;  /* the number of records that entry `first` keeps */
    uint32_t reserved;
};

/* The list of drops, in log order. Initialize it with zeros. The owner frees `list`. */
struct drops {
    struct drop *list;
    size_t n;
};

/* Replace the list by the drops of this log. Blocks while it reads them. */
enum wal_status drops_load(struct drops *drops, struct wal *wal);
/* Call with each entry that is appended to the log. Returns false if out of memory. */
bool drops_append(struct drops *drops, const struct wal_entry *entry);
/* Forget the drops at `index` and later. */
void drops_truncate(struct drops *drops, uint64_t index);

/* Returns the drop after entry `index` that reaches back furthest. If there is none, `first` is UINT64_MAX. */
static inline struct drop drops_after(const struct drops *drops, uint64_t index)
{
    struct drop widest = {.first = UINT64_MAX};

    for (size_t i = drops->n; i > 0 && drops->list[i - 1].index > index; i--) {
        const struct drop *drop = &drops->list[i - 1];
        if (drop->first < widest.first || (drop->first == widest.first && drop->kept < widest.kept)) {
            widest = *drop;
        }
    }
    return widest;
}

/* The number of records that entry `index` keeps, or ALL_RECORDS. */
static inline uint32_t drops_kept(const struct drops *drops, uint64_t index)
{
    const struct drop drop = drops_after(drops, index);

    return index < drop.first ? ALL_RECORDS : index == drop.first ? drop.kept : 0;
}

#endif
