/* Inside store/: the idempotent producers of a stream (XADD IDMP). For each producer the stream keeps a record of the
 * latest idempotent ids (iids), with the entry that each one has added. A record expires `duration_s` after the time in
 * the id of its entry. Expired records count as absent, and later additions remove them. Names must not point into the
 * stream. Knows nothing of commands. */
#ifndef LOCKSTEP_STORE_VALUE_STREAM_STREAM_PRODUCER_H
#define LOCKSTEP_STORE_VALUE_STREAM_STREAM_PRODUCER_H

#include "store/value/stream/stream.h"

#define STREAM_IDMP_DURATION_S 100u
#define STREAM_IDMP_DURATION_S_MAX 86400u
#define STREAM_IDMP_RECORDS 100u
#define STREAM_IDMP_RECORDS_MAX 10000u
/* What a record adds to a stream at most, beside the name of its producer, and twice its iid. */
#define STREAM_RECORD_BYTES_MAX 112u

/* The settings and counters that all producers of a stream share. */
struct stream_producers {
    uint32_t duration_s;
    uint32_t records_max; /* the most records for each producer */
    uint64_t added;       /* records that were ever added */
    uint64_t duplicates;  /* retries that were detected */
    uint64_t numbers;     /* producers that were ever made: each has one as its number */
};
/* Reads the shared settings. Gives the defaults and returns false if the stream never had producers or settings. */
bool stream_producers_read(const struct value *stream, struct stream_producers *producers);
void stream_producers_write(struct value_change *stream, const struct stream_producers *producers);
/* Removes all producers with their records. */
void stream_producers_clear(struct value_change *stream);
/* Returns the cutoff at `time_ms`: records whose ids have a lower time have expired. */
uint64_t stream_records_from_ms(const struct stream_producers *producers, uint64_t time_ms);

struct stream_producer {
    struct iovec name;
    uint64_t number;
};
/* Decodes an element of kind STREAM_PRODUCER. */
void stream_producer_read(struct iovec element, struct stream_producer *producer);
/* Counts a producer's records that have not expired, and puts `cursor` on the oldest one, for stream_record_at. */
uint64_t stream_producer_records(const struct value *stream, uint64_t number, uint64_t from_ms, struct cursor *cursor);

struct stream_record {
    struct iovec producer, iid;
    struct stream_id id;
};
/* Decodes an element of STREAM_SENT_AT into `id` and `iid`, which is borrowed until the stream changes. */
void stream_record_at(const struct value *stream, struct iovec element, struct stream_record *record);
/* Finds the record with `record`'s producer and iid, and sets its `id`. Returns false if it is absent or expired. */
bool stream_record_find(const struct value *stream, uint64_t from_ms, struct stream_record *record);
/* Adds a record, or replaces the one with this iid. Removes some expired records, and the producer's oldest if it has
 * too many. Updates the counters in `producers`, which the caller then writes. May pause. */
void stream_record_add(struct value_change *stream, struct stream_producers *producers,
                       const struct stream_record *record);

/* The iid of IDMPAUTO: the same for the same fields in any order, and the same as in Redis. May pause. */
#define STREAM_IID_BYTES 16u
void stream_iid_of(struct store *store, const struct iovec *fields, unsigned n, uint8_t iid[STREAM_IID_BYTES]);

#endif
