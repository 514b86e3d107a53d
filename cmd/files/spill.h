/* Lets the stores of datasets (dataset.h) be larger than the memory of the process. They keep all values in memory
 * until three quarters of that are used. Then they move most values to one scratch file (store/tier.h), which has no
 * name, and exists only while it holds values. If that file can't be written, they go on for as long as memory lasts.
 * One thread only. A forked child must not use the stores of its parent. */
#ifndef LOCKSTEP_FILES_SPILL_H
#define LOCKSTEP_FILES_SPILL_H

#include "store/store.h"

/* Borrows `dir` as the scratch file's directory; the default, NULL, means $TMPDIR or else /var/tmp. The process exits
 * with `exit_code` (default 1) if a value can't be read back, or if memory and the file fill up during a change. */
void spill_configure(const char *dir, int exit_code);
/* Lets the store spill its values. Call it before the store has keys. */
void spill_attach(struct store *store);
/* Adapts the store's limits to the memory that is left. Call it between changes; it is cheap. Returns NULL, or a static
 * message if neither memory nor the file has room for more. */
const char *spill_check(struct store *store);
/* Call it after a load. Returns NULL, or a static message if the memory that is left can't read the longest spilled
 * value back. A tool then fails before it has written anything. */
const char *spill_check_loaded(const struct store *store);

#endif
