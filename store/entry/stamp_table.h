/* Inside store/: the highest applied request id of each node session, and the barriers (store/stamps.h). The table is
 * the same on all replicas, and in snapshots. It is not in the dataset, so neither digest nor logical size covers
 * it. */
#ifndef LOCKSTEP_STORE_ENTRY_STAMP_TABLE_H
#define LOCKSTEP_STORE_ENTRY_STAMP_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/stamps.h"

/* A new session takes the row of the one that has been silent for longest. Part of the format. */
#define STAMP_TABLE_ROWS 64u
#define STAMP_ROW_BYTES 24u

struct stamp_table {
    struct stamp_row {
        uint64_t session, highest;
        uint64_t time_ms; /* of the session's last entry */
    } rows[STAMP_TABLE_ROWS];
    unsigned n;
    uint64_t forgotten_ms; /* time_ms of the last row that was taken over; 0: none was */
    struct store_fences fences;
};

/* Record the request ids of a checked entry that is applied at this cluster time. */
void stamp_table_note(struct stamp_table *table, const void *data, size_t len, uint64_t time_ms);

/* The table as snapshot records: stamp_table_bytes gives their size (0 if empty), stamp_table_encode their end. */
size_t stamp_table_bytes(const struct stamp_table *table);
uint8_t *stamp_table_encode(uint8_t *to, const struct stamp_table *table);
struct snapshot_record;
/* False: the record is not valid. */
bool stamp_table_decode(const struct snapshot_record *record, const uint8_t *payload, struct stamp_table *table);

#endif
