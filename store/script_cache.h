/* Queries about the scripts that EVAL and SCRIPT LOAD have cached in a store. */
#ifndef LOCKSTEP_STORE_SCRIPT_CACHE_H
#define LOCKSTEP_STORE_SCRIPT_CACHE_H

#include "store/store.h"

#define STORE_SHA_BYTES 40u

/* Computes the SHA-1 of a script, as lower-case hexadecimal digits without a NUL. */
void store_script_sha(struct iovec text, char sha[STORE_SHA_BYTES]);
bool store_has_script(const struct store *store, struct iovec sha);
/* Returns the cluster time of the last SCRIPT FLUSH that this replica applied since it loaded a snapshot, or 0. */
uint64_t store_scripts_flushed_ms(const struct store *store);

#endif
