/* Prints the keys of a store, for `lockstep dump --keys`. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_INSPECT_DUMP_KEYS_H
#define LOCKSTEP_LOCKSTEP_FILES_INSPECT_DUMP_KEYS_H

#include <stdbool.h>

#include "store/store.h"

/* Prints all keys in no particular order, without those that have expired. Returns false if memory runs out. */
bool dump_keys(struct store *store, bool json);

#endif
