/* Hashes names that clients choose, for tables of this process. Each process has a seed of its own, and shows no hash.
 * So clients can't choose many names that all go into one bucket of a table. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_NAME_HASH_H
#define LOCKSTEP_LOCKSTEPD_UTIL_NAME_HASH_H

#include <stdint.h>
#include <sys/uio.h>

/* `kind`: any small number; another one gives other hashes. */
uint64_t name_hash(struct iovec name, uint64_t kind);

#endif
