/* Inside store/: the highest applied request id of each node session, and the barriers (store/request_ids.h). The table
 * is the same on all replicas, and in snapshots. It is not in the dataset, so the digest and logical size omit it. */
#ifndef LOCKSTEP_STORE_ENTRY_REQUEST_ID_TABLE_H
#define LOCKSTEP_STORE_ENTRY_REQUEST_ID_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/request_ids.h"

/* A new session takes the row of the one that has been silent for longest. The limits are part of the format. */
#define REQUEST_ID_TABLE_ROWS 64u
#define REQUEST_ID_ROW_BYTES 24u

struct request_id_table {
    struct request_id_row {
        uint64_t session, highest;
        uint64_t time_ms; /* the time of the session's last entry */
    } rows[REQUEST_ID_TABLE_ROWS];
    unsigned n;
    uint64_t forgotten_ms; /* time_ms of the last row that was taken over; 0: none was */
    struct store_barriers fences;
};

/* Record the request ids of a checked entry that is applied at this cluster time. */
void request_id_table_note(struct request_id_table *table, const void *data, size_t len, uint64_t time_ms);

/* These encode the table as snapshot records. The first returns their size (0 if empty), the second their end. */
size_t request_id_table_bytes(const struct request_id_table *table);
uint8_t *request_id_table_encode(uint8_t *to, const struct request_id_table *table);
struct snapshot_record;
/* Decodes a snapshot record into the table. Returns false if the record is not valid. */
bool request_id_table_decode(const struct snapshot_record *record, const uint8_t *payload,
                             struct request_id_table *table);

#endif
