/* A key's position in SCAN order. Stores with the same hash seed agree on it, so one cursor serves them all. */
#ifndef LOCKSTEP_STORE_SCAN_POSITION_H
#define LOCKSTEP_STORE_SCAN_POSITION_H

#include "store/store.h"

#define STORE_SCAN_END (UINT64_C(1) << 48)

/* Returns the key's position, which is below STORE_SCAN_END. A SCAN with the cursor `from` that replies the cursor `to`
 * has visited all keys whose position is at least `from` and below `to`, and perhaps some before. The replied cursor 0
 * stands for STORE_SCAN_END. Replied cursors are multiples of 256. */
uint64_t store_scan_position(const struct store *store, struct iovec name);

#endif
