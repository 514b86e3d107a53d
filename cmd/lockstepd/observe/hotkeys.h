/* The keys that cost most: HOTKEYS. Adds up a weight for each key in bounded memory, by the algorithm Space-Saving
 * (Metwally, Agrawal, El Abbadi 2005): a new key takes the place of the lightest one, and inherits its weight. So no
 * key is underestimated, and one with more than 1/HOTKEYS_TRACKED of the total is never missed. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_HOTKEYS_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_HOTKEYS_H

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define HOTKEYS_TRACKED 512u
#define HOTKEYS_NAME_BYTES_MAX 1024u /* of longer names only the beginning is kept */

struct hotkey {
    uint64_t weight;
    struct iovec name;
};

/* The table is empty if it is all zero. */
struct hotkeys {
    /* public, read only: in no order until hotkeys_sort */
    unsigned n;
    struct hotkey keys[HOTKEYS_TRACKED];
    /* private */
    uint64_t hashes[HOTKEYS_TRACKED];
};

/* Adds `weight` to a key. A new key is skipped if there is no memory for its name. */
void hotkeys_add(struct hotkeys *hotkeys, struct iovec name, uint64_t weight);
/* Sorts the keys by descending weight. */
void hotkeys_sort(struct hotkeys *hotkeys);
void hotkeys_clear(struct hotkeys *hotkeys);

#endif
