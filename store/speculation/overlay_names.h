/* Inside store/speculation/: the hash table of the names that an overlay has touched. */
#ifndef LOCKSTEP_STORE_SPECULATION_OVERLAY_NAMES_H
#define LOCKSTEP_STORE_SPECULATION_OVERLAY_NAMES_H

#include "store/speculation/overlay.h"

/* A table with a larger capacity is freed when it is cleared. */
#define OVERLAY_NAMES_KEPT 4096u

/* The slot that has the name, or that would get it. `hash` is its store_key_hash plus `database`. */
struct overlay_name *overlay_names_slot(const struct overlay *o, uint64_t hash, unsigned database, struct iovec name);
/* `*is_new`: the name had not been touched. */
struct overlay_name *overlay_names_touch(struct overlay *o, unsigned database, struct iovec name, bool *is_new);
void overlay_names_clear(struct overlay *o);

#endif
