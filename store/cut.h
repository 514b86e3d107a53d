/* Finds the record of an entry that crashes the process, and cuts the entry before that record
 * (docs/internals/FORMATS.md, section Drops). */
#ifndef LOCKSTEP_STORE_CUT_H
#define LOCKSTEP_STORE_CUT_H

#include "store/store.h"

/* The command that DEBUG POISON logs. */
#define STORE_POISON_COMMAND "lockstep.poison"

/* As store_apply. After each record, `*applied` is set to the number of records so far. */
void store_apply_counted(struct store *store, const void *data, size_t len, const struct store_apply_hooks *hooks,
                         volatile uint32_t *applied);
/* Cut an entry in place to its first `kept` records and their request ids. Returns its new length. With UINT32_MAX, or
 * if the entry is malformed, nothing changes. */
size_t store_entry_cut(void *data, size_t len, uint32_t kept);
/* Returns the least `kept` above 0 that keeps this checked entry's atomic changes whole, or UINT32_MAX if none does. */
uint32_t store_entry_cut_min(const void *data);

#endif
