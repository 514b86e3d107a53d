/* Kafka as a sink. A batch is one transaction, which also writes the position into a compacted topic. That topic and
 * the transactional.id are both named lockstep-sync-NAME. A transaction that fails is left open: the next opening
 * aborts it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/sync/kafka/admin.h"
#include "cmd/sync/lockstep/feed_stream.h"
#include "cmd/sync/text.h"

#define POSITION_KEY "position"
#define OPENED_KEY "opened"
#define PEEKING INT64_MAX
#define LOOK_BACK_MIN 64
#define MESSAGE_BYTES_MIN 1000 /* the least value of librdkafka's message.max.bytes */
#define MESSAGE_BYTES_MAX 1000000000

struct sink {
    struct sync *sync;
    const char *topic;
    char own[256];
    long long record_bytes_max;
    bool is_archive;                        /* check_archive has run */
    struct kafka_client consumer, producer; /* the consumer is used only while the sink opens */
    int64_t opened_at;                      /* the offset of this copy's OPENED_KEY record, or PEEKING if it has none */
    rd_kafka_topic_t *handle;               /* the producer's handle for `topic` */
    struct resp_buffer text;                /* the text of the current record */
};

static void sink_init(struct sink *sink, struct sync *sync)
{
    *sink = (struct sink){.sync = sync, .topic = sync->settings->maps[0].name, .opened_at = PEEKING};
    (void)snprintf(sink->own, sizeof sink->own, "lockstep-sync-%s", sync->settings->name);
}

static void sink_close(void *opaque)
{
    struct sink *sink = opaque;

    if (sink->handle != NULL) {
        rd_kafka_topic_destroy(sink->handle);
    }
    kafka_close(&sink->consumer);
    kafka_close(&sink->producer);
    resp_buffer_fini(&sink->text);
    free(sink);
}

/* Checks that the position's topic is only compacted. If the position expired, everything would be sent again. */
static enum sync_status check_compacted(struct sink *sink)
{
    char policy[KAFKA_SETTING_BYTES] = "compact";
    const enum sync_status status = kafka_topic_setting(&sink->consumer, sink->own, "cleanup.policy", policy);

    if (status != SYNC_OK || strcmp(policy, "compact") == 0) {
        return status;
    }
    return sync_fail(sink->sync, SYNC_STOP,
                     "the topic %s has cleanup.policy=%s, so the position would expire. Run: kafka-configs.sh "
                     "--bootstrap-server %s --alter --topic %s --add-config cleanup.policy=compact",
                     sink->own, policy, sink->sync->settings->kafka, sink->own);
}

/* Checks the topic's replication and retention settings, which decide whether it can be a ledger's archive. */
static enum sync_status check_archive(struct sink *sink, struct kafka_client *client)
{
    char policy[KAFKA_SETTING_BYTES] = "delete", replicas[KAFKA_SETTING_BYTES] = "2";
    char ms[KAFKA_SETTING_BYTES] = "-1", bytes[KAFKA_SETTING_BYTES] = "-1";
    enum sync_status status = kafka_topic_setting(client, sink->topic, "cleanup.policy", policy);

    status = status != SYNC_OK ? status : kafka_topic_setting(client, sink->topic, "min.insync.replicas", replicas);
    status = status != SYNC_OK ? status : kafka_topic_setting(client, sink->topic, "retention.ms", ms);
    status = status != SYNC_OK ? status : kafka_topic_setting(client, sink->topic, "retention.bytes", bytes);
    sink->is_archive = true;
    if (strstr(policy, "compact") != NULL) {
        return sync_fail(sink->sync, SYNC_STOP,
                         "the topic %s is compacted, so it keeps only a ledger's last entry. Send the journal to a "
                         "topic with cleanup.policy=delete and retention.ms=-1, once with --reset",
                         sink->topic);
    }
    if (ms[0] != '-' || bytes[0] != '-') {
        sync_warn("the topic %s deletes old entries, and so does the ledger. To keep them, set retention.ms=-1 and "
                  "retention.bytes=-1",
                  sink->topic);
    }
    if (strcmp(replicas, "1") == 0) {
        sync_warn("the topic %s has min.insync.replicas=1: the failure of one broker can lose acknowledged entries",
                  sink->topic);
    }
    return status;
}

static enum sync_status prepare_topics(struct sink *sink, struct sync *sync, bool is_dry_run)
{
    char limit[KAFKA_SETTING_BYTES] = "1000000";
    unsigned n = 0, n_own = 0;

    sink_init(sink, sync);
    if (strcmp(sink->topic, sink->own) == 0) {
        return sync_fail(sync, SYNC_STOP, "the topic %s is for the position: use another --topic or --name", sink->own);
    }
    enum sync_status status = kafka_open_consumer(&sink->consumer, sync);
    status = status != SYNC_OK ? status : kafka_find_topic(&sink->consumer, sink->topic, &n);
    status = status != SYNC_OK ? status : kafka_topic_setting(&sink->consumer, sink->topic, "max.message.bytes", limit);
    status = status != SYNC_OK ? status : kafka_count_partitions(&sink->consumer, sink->own, &n_own);
    if (status != SYNC_OK) {
        return status;
    }
    sink->record_bytes_max = strtoll(limit, NULL, 10);
    if (is_dry_run) {
        sync_print(sync, "Kafka: the topic %s has %u partitions, and takes records of up to %s bytes\n", sink->topic, n,
                   limit);
        sync_print(sync, "Kafka: the topic for the position, %s, %s\n", sink->own,
                   n_own > 0 ? "exists" : "has yet to be created");
    }
    return n_own > 0 ? check_compacted(sink) : kafka_create_compacted(&sink->consumer, sink->own, is_dry_run);
}

static enum sync_status open_producer(struct sink *sink)
{
    const long long most = sink->record_bytes_max < MESSAGE_BYTES_MAX ? sink->record_bytes_max : MESSAGE_BYTES_MAX;
    char bytes[24];
    const struct kafka_option options[] = {
        {"transactional.id", sink->own, true},
        {"enable.idempotence", "true", true},
        {"delivery.report.only.error", "false", true},
        {"queue.buffering.max.messages", "10000000", true}, /* the batch size already limits the queue */
        {"partitioner", "murmur2", false},
        {"message.max.bytes", bytes, false}, /* the broker's limit is for the records of a request together */
        {"linger.ms", "100", false},         /* fewer requests; a commit sends at once */
        {"retry.backoff.ms", "10", false},
        {0},
    };

    (void)snprintf(bytes, sizeof bytes, "%lld", most > MESSAGE_BYTES_MIN ? most : MESSAGE_BYTES_MIN);
    return kafka_open_producer(&sink->producer, sink->sync, options);
}

static enum sync_status sink_check(struct sync *sync)
{
    struct sink sink;
    enum sync_status status = prepare_topics(&sink, sync, true);

    if (status == SYNC_OK && sync->is_archive && !sync->is_standby) {
        status = check_archive(&sink, &sink.consumer);
    }
    /* Only validates the producer's options; it fences nobody. */
    status = status != SYNC_OK ? status : open_producer(&sink);
    kafka_close(&sink.consumer);
    kafka_close(&sink.producer);
    return status;
}

/* Converts the result of a call of the transactional API to a status, and frees `error`. */
static enum sync_status outcome(struct sink *sink, rd_kafka_error_t *error, const char *doing)
{
    if (error == NULL) {
        return SYNC_OK;
    }
    const rd_kafka_resp_err_t code = rd_kafka_error_code(error);
    rd_kafka_error_destroy(error);
    (void)rd_kafka_poll(sink->producer.handle, 0);
    const rd_kafka_resp_err_t cause = sink->producer.undelivered;
    return kafka_fail(&sink->producer, cause != RD_KAFKA_RESP_ERR_NO_ERROR ? cause : code, doing, sink->own);
}

static enum sync_status begin(struct sink *sink)
{
    return outcome(sink, rd_kafka_begin_transaction(sink->producer.handle), "beginning a transaction of");
}

/* Ends the transaction with a record in the connector's own topic. `offset` may be NULL. */
static enum sync_status commit(struct sink *sink, const char *key, const char *value, int64_t *offset)
{
    const rd_kafka_resp_err_t error = __extension__ rd_kafka_producev(
        sink->producer.handle, RD_KAFKA_V_TOPIC(sink->own), RD_KAFKA_V_PARTITION(0), RD_KAFKA_V_KEY(key, strlen(key)),
        RD_KAFKA_V_VALUE((void *)(uintptr_t)value, strlen(value)), RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY),
        RD_KAFKA_V_OPAQUE(offset), RD_KAFKA_V_END);

    if (error != RD_KAFKA_RESP_ERR_NO_ERROR) {
        return kafka_fail(&sink->producer, error, "writing to", sink->own);
    }
    return outcome(sink, rd_kafka_commit_transaction(sink->producer.handle, sink->producer.timeout_ms),
                   "committing a transaction of");
}

/* Finds the last committed position between offset `from` and this copy's own record. */
static rd_kafka_resp_err_t scan(struct sink *sink, rd_kafka_topic_t *topic, int64_t from, char **position)
{
    uint64_t deadline = now_ms() + sink->sync->settings->timeout_ms;
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;

    if (rd_kafka_consume_start(topic, 0, from) != 0) {
        return rd_kafka_last_error();
    }
    for (int64_t at = -1; at < sink->opened_at && error == RD_KAFKA_RESP_ERR_NO_ERROR;) {
        rd_kafka_message_t *record = rd_kafka_consume(topic, 0, 100);
        if (record != NULL && record->err == RD_KAFKA_RESP_ERR_NO_ERROR) {
            at = record->offset;
            deadline = now_ms() + sink->sync->settings->timeout_ms;
            if (text_is((struct iovec){record->key, record->key_len}, POSITION_KEY)) {
                free(*position);
                *position = allocated(strndup(record->payload != NULL ? record->payload : "", record->len));
            }
        } else if (record != NULL && record->err != RD_KAFKA_RESP_ERR__PARTITION_EOF) {
            error = record->err;
        } else if (record != NULL && sink->opened_at == PEEKING) {
            at = PEEKING;
        } else if (now_ms() >= deadline || sync_is_stopping()) {
            error = RD_KAFKA_RESP_ERR__TIMED_OUT;
        }
        if (record != NULL) {
            rd_kafka_message_destroy(record);
        }
    }
    (void)rd_kafka_consume_stop(topic, 0);
    return error;
}

/* Reads the last position before the record that this copy has just committed, which certainly follows every earlier
 * position. The end offset that a broker reports can lag, during an open transaction or after a change of leaders. */
static enum sync_status read_position(struct sink *sink, char **position)
{
    rd_kafka_topic_t *topic = rd_kafka_topic_new(sink->consumer.handle, sink->own, NULL);
    int64_t first = 0, end = 0, from = sink->opened_at;

    if (topic == NULL) {
        return kafka_fail(&sink->consumer, rd_kafka_last_error(), "reading the position in", sink->own);
    }
    rd_kafka_resp_err_t error =
        rd_kafka_query_watermark_offsets(sink->consumer.handle, sink->own, 0, &first, &end, sink->consumer.timeout_ms);
    end = sink->opened_at == PEEKING ? end : sink->opened_at;
    for (int64_t back = LOOK_BACK_MIN; error == RD_KAFKA_RESP_ERR_NO_ERROR && *position == NULL && from > first;
         back *= 16) {
        from = end - back > first ? end - back : first;
        error = scan(sink, topic, from, position);
    }
    rd_kafka_topic_destroy(topic);
    if (error != RD_KAFKA_RESP_ERR_NO_ERROR) {
        return kafka_fail(&sink->consumer, error, "reading the position in", sink->own);
    }
    if (*position == NULL && first > 0 && !sink->sync->must_reset) {
        return sync_fail(sink->sync, SYNC_STOP,
                         "the position was deleted from the topic %s. To begin anew, which may repeat records, start "
                         "once with --reset",
                         sink->own);
    }
    return SYNC_OK;
}

static enum sync_status sink_peek(struct sync *sync, char **position)
{
    struct sink sink;
    unsigned n = 0;

    sink_init(&sink, sync);
    *position = NULL;
    enum sync_status status = kafka_open_consumer(&sink.consumer, sync);
    status = status != SYNC_OK ? status : kafka_count_partitions(&sink.consumer, sink.own, &n);
    status = status != SYNC_OK || n == 0 ? status : read_position(&sink, position);
    kafka_close(&sink.consumer);
    return status;
}

static enum sync_status fence(struct sink *sink)
{
    struct kafka_client *producer = &sink->producer;
    unsigned n;
    enum sync_status status = open_producer(sink);

    /* Without these, librdkafka looks for a topic only at the next full second. */
    status = status != SYNC_OK ? status : kafka_count_partitions(producer, sink->own, &n);
    status = status != SYNC_OK ? status : kafka_count_partitions(producer, sink->topic, &n);
    if (status == SYNC_OK) {
        status = outcome(sink, rd_kafka_init_transactions(producer->handle, producer->timeout_ms),
                         "taking the transactional.id");
    }
    status = status != SYNC_OK ? status : begin(sink);
    sink->opened_at = -1;
    status = status != SYNC_OK ? status : commit(sink, OPENED_KEY, "", &sink->opened_at);
    if (status == SYNC_OK && sink->opened_at < 0) {
        return sync_fail(sink->sync, SYNC_AGAIN, "Kafka has not told the offset of a record in %s", sink->own);
    }
    return status;
}

// NOLINTNEXTLINE(readability-non-const-parameter): the signature of sink_ops
static enum sync_status sink_open(struct sync *sync, void **opened, char **position, size_t *bytes_max)
{
    struct sink *sink = allocated(malloc(sizeof *sink));
    char *found = NULL;

    (void)bytes_max;
    enum sync_status status = prepare_topics(sink, sync, false);
    status = status != SYNC_OK ? status : fence(sink);
    status = status != SYNC_OK ? status : read_position(sink, &found);
    if (status == SYNC_OK && (sink->handle = rd_kafka_topic_new(sink->producer.handle, sink->topic, NULL)) == NULL) {
        status = kafka_fail(&sink->producer, rd_kafka_last_error(), "writing to", sink->topic);
    }
    if (status != SYNC_OK) {
        free(found);
        sink_close(sink);
        return status;
    }
    kafka_close(&sink->consumer);
    *opened = sink;
    *position = found;
    return SYNC_OK;
}

static void append_bytes(struct resp_buffer *to, struct iovec bytes, bool *is_binary)
{
    const bool is_utf8 = text_is_utf8(bytes);

    *is_binary = *is_binary || !is_utf8;
    text_append_json(to, bytes, is_utf8);
}

/* Appends a command, given in RESP, as a JSON array of its arguments. */
static void append_command(struct resp_buffer *to, struct iovec command, bool *is_binary)
{
    struct reply_cursor cursor;
    struct reply_item word;
    size_t n = 0;

    resp_buffer_append(to, "[", 1);
    reply_begin(&cursor, command.iov_base, command.iov_len);
    while (reply_read(&cursor, &word)) {
        if (!reply_is_aggregate(&word)) {
            resp_buffer_append(to, ",", n++ > 0);
            append_bytes(to, reply_item_bytes(&word), is_binary);
        }
    }
    resp_buffer_append(to, "]", 1);
}

/* Formats the object that `lockstep feed --json` prints. Building it with jansson would dominate the CPU time. */
static void event_format(struct resp_buffer *to, const struct change *event, bool is_transfer)
{
    const char *head = is_transfer ? "{\"entry\":" : "{\"id\":"; /* a transfer has an id of its own */
    bool is_binary = false;

    resp_buffer_clear(to);
    resp_buffer_append(to, head, strlen(head));
    append_bytes(to, event->value, &is_binary);
    for (unsigned i = 0; i < event->n_fields; i++) {
        const struct iovec name = event->fields[i].name, value = event->fields[i].value;
        resp_buffer_append(to, ",", 1);
        append_bytes(to, name, &is_binary);
        resp_buffer_append(to, ":", 1);
        if (text_is(name, "at") || text_is(name, "left") || text_is(name, "db")) {
            resp_buffer_append_number(to, stream_bytes_number(value));
        } else if (text_is(name, "cmd")) {
            append_command(to, value, &is_binary);
        } else {
            append_bytes(to, value, &is_binary);
        }
    }
    const char *tail = is_binary ? ",\"binary\":true}" : "}";
    resp_buffer_append(to, tail, strlen(tail));
}

static enum sync_status too_large(struct sink *sink, const struct change *event, size_t bytes)
{
    return sync_fail(
        sink->sync, SYNC_STOP,
        "entry %.*s makes a record of %zu bytes, which is too large for the topic %s. Raise its limit, and "
        "start again: kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config "
        "max.message.bytes=%zu",
        (int)event->value.iov_len, (const char *)event->value.iov_base, bytes, sink->topic, sink->sync->settings->kafka,
        sink->topic, 2 * bytes);
}

static enum sync_status sink_write(void *opaque, const struct batch *batch)
{
    struct sink *sink = opaque;
    const struct change *largest = NULL;
    size_t largest_bytes = 0;
    enum sync_status status =
        sink->sync->is_archive && !sink->is_archive ? check_archive(sink, &sink->producer) : SYNC_OK;
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;

    status = status != SYNC_OK ? status : begin(sink);
    for (size_t i = 0; status == SYNC_OK && i < batch->n; i++) {
        const struct change *event = &batch->changes[i];
        event_format(&sink->text, event, sink->sync->settings->ledger != NULL);
        if (sink->text.failed) {
            return sync_fail(sink->sync, SYNC_AGAIN, "out of memory");
        }
        const size_t len = sink->text.len;
        if (event->key.iov_len + len > largest_bytes) {
            largest = event;
            largest_bytes = event->key.iov_len + len;
        }
        /* A compacted topic refuses a record without a key. */
        error = __extension__ rd_kafka_producev(
            sink->producer.handle, RD_KAFKA_V_RKT(sink->handle),
            RD_KAFKA_V_KEY(event->key.iov_base != NULL ? event->key.iov_base : "", event->key.iov_len),
            RD_KAFKA_V_VALUE(sink->text.data, len), RD_KAFKA_V_MSGFLAGS(RD_KAFKA_MSG_F_COPY), RD_KAFKA_V_END);
        if (error != RD_KAFKA_RESP_ERR_NO_ERROR) {
            status = kafka_fail(&sink->producer, error, "writing to", sink->topic);
        }
    }
    status = status != SYNC_OK ? status : commit(sink, POSITION_KEY, batch->position, NULL);
    if (largest != NULL && (error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
                            sink->producer.undelivered == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE)) {
        return too_large(sink, largest, largest_bytes);
    }
    return status;
}

const struct sink_ops kafka_sink = {
    .check = sink_check, .open = sink_open, .write = sink_write, .close = sink_close, .peek = sink_peek};
