/* Inside store/: tombstones, which answer the retries of trimmed transfers. They are ordered by time, and packed into
 * numbered blocks: one element and one change of the tree serve many. The map leads from a fingerprint to its block. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_TOMBSTONE_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_TOMBSTONE_H

#include "store/value/ledger/ledger_record.h"

#define FINGERPRINT_BYTES 12u
#define BLOCK_TOMBSTONES_MAX VALUE_MAP_ITEMS_MAX

/* Computes the fingerprint of an id. Part of the format. */
void tombstone_fingerprint(struct iovec id, uint8_t fingerprint[FINGERPRINT_BYTES]);

/* The entry by which a tombstone is ordered and expired: the one that made the transfer, or ended the hold. */
static inline struct stream_id tombstone_entry(const struct record *record)
{
    return record->state == STATE_DONE ? record->first : record->end;
}

/* Reads the tombstone of an id into `record`. Returns false if there is none, or if it is forgotten. */
bool tombstone_find(const struct value *ledger, struct iovec id, struct record *record);

struct tombstone_block {
    /* public */
    uint64_t number, oldest_ms, newest_ms;
    unsigned n;
    /* private */
    const uint8_t *fingerprints;
    struct reader rest;
};
bool tombstones_valid(struct iovec element);
void tombstones_open(struct tombstone_block *block, struct iovec element);
/* Reads the next of the block's `n` tombstones. Returns its fingerprint, borrowed from the element. */
const uint8_t *tombstones_next(struct tombstone_block *block, struct record *record);
/* Computes a block's map items, for the ledger's `struct value_type`. */
unsigned tombstones_map(struct iovec element, uint32_t seed, struct value_map_item items[VALUE_MAP_ITEMS_MAX]);

/* Collects tombstones to append after the existing ones. Only tombstones_end changes the ledger. */
struct tombstone_writer {
    /* public */
    struct tombstone_block block; /* the caller calls tombstones_end once this has BLOCK_TOMBSTONES_MAX */
    /* private */
    unsigned n_before;
    size_t rest_len;
    uint8_t fingerprints[BLOCK_TOMBSTONES_MAX * FINGERPRINT_BYTES];
    uint8_t rest[BLOCK_TOMBSTONES_MAX * (8 + 5 * NUMBER_BYTES_MAX)];
};
void tombstones_begin(struct tombstone_writer *writer, const struct value *ledger, const struct ledger_head *head);
void tombstones_add(struct tombstone_writer *writer, const uint8_t fingerprint[FINGERPRINT_BYTES],
                    const struct record *record);
/* Writes the collected tombstones to the ledger. Updates `head`, which the caller writes. */
void tombstones_end(struct tombstone_writer *writer, struct value_change *ledger, struct ledger_head *head);

#endif
