/* A handle of librdkafka with the user's options, and its errors as enum sync_status. One thread. */
#ifndef LOCKSTEP_SYNC_KAFKA_CLIENT_H
#define LOCKSTEP_SYNC_KAFKA_CLIENT_H

#include <librdkafka/rdkafka.h>

#include "cmd/sync/sync.h"

struct kafka_option {
    const char *name, *value; /* a NULL name ends the list */
    bool is_fixed;            /* --kafka-option may not change it */
};

/* Must not move while it is open. */
struct kafka_client {
    /* public, read only */
    struct sync *sync;
    rd_kafka_t *handle;
    int timeout_ms;
    rd_kafka_resp_err_t undelivered; /* why the first record was not delivered; 0: all were */
    /* private */
    bool is_refused;   /* the password or the broker's certificate was refused */
    char trouble[400]; /* the last connection error; librdkafka's calls report only a timeout */
};

/* A consumer belongs to no group, reads committed records only, and reports the end of a partition. */
enum sync_status kafka_open_consumer(struct kafka_client *client, struct sync *sync);
enum sync_status kafka_open_producer(struct kafka_client *client, struct sync *sync,
                                     const struct kafka_option *options);
/* Closes the client. It may also be called after a failed open, or if the client is all zero. */
void kafka_close(struct kafka_client *client);

/* Sets the message "Kafka: DOING OBJECT: the error". Returns SYNC_STOP if credentials or permissions are the cause. */
enum sync_status kafka_fail(struct kafka_client *client, rd_kafka_resp_err_t error, const char *doing,
                            const char *object);
/* Asks a broker for the number of partitions. Sets `*n` to 0 if there is no such topic. */
enum sync_status kafka_count_partitions(struct kafka_client *client, const char *topic, unsigned *n);
/* Like kafka_count_partitions, but returns SYNC_STOP if there is no such topic. */
enum sync_status kafka_find_topic(struct kafka_client *client, const char *topic, unsigned *n);

#endif
