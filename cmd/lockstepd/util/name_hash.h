/* Hashes names that clients choose, for tables of this process. Each process has a seed of its own, and shows no hash.
 * So clients can't choose many names that all go into one bucket of a table. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_NAME_HASH_H
#define LOCKSTEP_LOCKSTEPD_UTIL_NAME_HASH_H

#include <stdint.h>
#include <sys/uio.h>

/* `kind` is any small number. Different kinds give different hashes for the same name. */
uint64_t name_hash(struct iovec name, uint64_t kind);

#endif
