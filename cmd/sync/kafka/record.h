/* Turns a Kafka record (JSON object, Debezium envelope or tombstone) into changes. Knows no broker. One thread. */
#ifndef LOCKSTEP_SYNC_KAFKA_RECORD_H
#define LOCKSTEP_SYNC_KAFKA_RECORD_H

#include "cmd/sync/kafka/json.h"

#define RECORD_DELETES_MAX 4096u

/* Starts as zeros, with `sync` set. */
struct record_reader {
    /* public */
    struct sync *sync;
    /* private */
    char *copy; /* a copy of the key, and then of the value */
    size_t capacity;
    struct members outer, key, before, after;
    uint64_t deleted[RECORD_DELETES_MAX]; /* hashes of the keys of recent deletes, whose tombstones may follow */
};

/* Adds the record's changes to the batch. A missing key or value has a NULL iov_base. Returns SYNC_STOP if the record
 * can't be used, and `sync->error` says why. */
enum sync_status record_read(struct record_reader *reader, struct mapping *mapping, struct iovec key,
                             struct iovec value, struct batch *batch);
void record_reader_fini(struct record_reader *reader);

#endif
