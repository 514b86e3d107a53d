/* Inside store/: the bytes of a compressed string, the same in entries, keys and snapshots: the plain length (4 bytes,
 * little-endian), then one LZ4 block. Only the leader compresses. Replicas keep its bytes, so their state does not
 * depend on their version of the library.
 *
 * Neither these bytes nor the plain ones are ever an integer or a HyperLogLog. Pure functions; any thread. */
#ifndef LOCKSTEP_STORE_VALUE_COMPRESSED_H
#define LOCKSTEP_STORE_VALUE_COMPRESSED_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

/* Bounds of the plain length. Each read expands the whole string, without a pause. */
#define COMPRESSED_PLAIN_MIN 256u
#define COMPRESSED_PLAIN_MAX (1024u * 1024)

/* Compresses into `to`, which is as large as `plain`. Returns the length, or 0 if the string is to stay plain. */
size_t compressed_write(uint8_t *to, struct iovec plain);
/* True if the block format obliges every decoder to accept the bytes. The functions below require that. */
bool compressed_is_valid(struct iovec bytes);
size_t compressed_plain_len(struct iovec bytes);
void compressed_expand(void *to, struct iovec bytes);

#endif
