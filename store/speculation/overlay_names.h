/* Inside store/speculation/: the hash table of the names that an overlay has touched. */
#ifndef LOCKSTEP_STORE_SPECULATION_OVERLAY_NAMES_H
#define LOCKSTEP_STORE_SPECULATION_OVERLAY_NAMES_H

#include "store/speculation/overlay.h"

/* A table with a larger capacity is freed when it is cleared. */
#define OVERLAY_NAMES_KEPT 4096u

/* Returns the table slot that has the name, or would get it. `hash` is the name's store_key_hash plus `database`. */
struct overlay_name *overlay_names_slot(const struct overlay *o, uint64_t hash, unsigned database, struct iovec name);
/* Finds or adds a name. Sets `*is_new` if the name had not been touched before. */
struct overlay_name *overlay_names_touch(struct overlay *o, unsigned database, struct iovec name, bool *is_new);
/* True if the running command may add a name. Otherwise the command is refused: a name takes far more memory here than
 * in its request. */
bool overlay_names_reserve(struct overlay *o);
void overlay_names_clear(struct overlay *o);

#endif
