/* Redis Cluster's hash slots. Pure. */
#ifndef LOCKSTEP_STORE_KEYSLOT_H
#define LOCKSTEP_STORE_KEYSLOT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define KEY_SLOTS 16384u

/* Returns the CRC16 (XMODEM: polynomial 0x1021, initial value 0) of the Redis Cluster specification, appendix A. */
uint16_t crc16(const void *data, size_t len);
/* Returns the slot of a key as cluster clients compute it: only the hash tag, between the first { and the next }, is
 * hashed if it is not empty. Nodes use store_key_slot. */
unsigned key_slot(const void *key, size_t len);
bool key_has_tag(const void *key, size_t len);

#endif
