/* Inside store/: moves a huge value to another block without holding it twice. A committed APPEND or EXPIRE can't be
 * refused, and a full node has no room for a second copy of 512 MB. */
#ifndef LOCKSTEP_STORE_KEYSPACE_RELOCATE_H
#define LOCKSTEP_STORE_KEYSPACE_RELOCATE_H

#include <stddef.h>

struct store;

/* Only strings are this long. Shorter ones are not worth the system calls. */
#define RELOCATE_BYTES_MIN ((size_t)8 * 1024 * 1024)

/* As pause_copy, but gives the pages of `from` back to the system on the way: its bytes are undefined afterwards. */
void relocate(struct store *store, void *to, void *from, size_t len);

#endif
