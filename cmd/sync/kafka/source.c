/* Kafka as a source. It reads all partitions itself, without a consumer group. A position is
 *
 *   kafka:CLUSTER;TOPIC=NEXT/LAST/HASH/TIME,NEXT/LAST/HASH/TIME...;TOPIC=...
 *
 * with, for each partition, the next offset, the offset and the hash of the last record, and `read_ms`. librdkafka 2.0
 * does not tell the id of a topic, so that record is read again at opening: another one in its place reveals another
 * log. Whatever changes while reading is SYNC_AGAIN, and the next opening finds out what it was. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/clock.h"
#include "cmd/sync/kafka/admin.h"
#include "cmd/sync/kafka/record.h"

#define PROBE_EVERY_MS 2000u
/* The limit for all topics together, since each batch carries the position of every partition. */
#define PARTITIONS_MAX 4096u
#define PARTITION_TEXT_BYTES 72u
#define TOMBSTONE_MS_MIN 60000u /* a shorter `tombstone_ms` could not be told from ordinary lag */
#define NAME_BYTES 256u
#define RESET_ADVICE "Delete the keys, which may be stale, then start once with --reset to read what Kafka has"

struct partition {
    int64_t next, last; /* the next offset, and that of the last record (-1 if there was none) */
    uint32_t hash;
    uint64_t read_ms; /* all unread records were written after this Unix time */
    int64_t end;      /* the end offset when the source was opened */
    int64_t mark;     /* the end offset at the source's `mark_ms` */
    bool is_started, is_verifying, is_at_end;
};

struct topic {
    const char *name;
    struct mapping *mapping;
    rd_kafka_topic_t *handle;
    struct partition *partitions;
    unsigned n;
    uint64_t tombstone_ms; /* how long compaction keeps tombstones, or 0 if the topic is not compacted */
    bool is_halted;        /* reading has stopped at a record that can't be used */
};

struct source {
    struct sync *sync;
    struct kafka_client client;
    rd_kafka_queue_t *queue;
    rd_kafka_message_t *held; /* a fetched record that begins the next batch */
    char cluster[NAME_BYTES];
    struct topic topics[SYNC_MAPS_MAX];
    unsigned n_topics, n_partitions;
    struct partition partitions[PARTITIONS_MAX];
    bool has_moved;
    bool has_skipped; /* --skip was applied, and that position is not stored yet */
    /* The error of the last halted topic, or "" if there is none. */
    char halt_error[sizeof((struct sync *)NULL)->error];
    uint64_t probed_ms;
    uint64_t mark_ms; /* the Unix time of the marks, or 0 once all partitions have reached them */
    struct record_reader reader;
    char position[(SYNC_MAPS_MAX + 2) * NAME_BYTES + PARTITIONS_MAX * PARTITION_TEXT_BYTES];
};

static void topic_stop(struct topic *topic)
{
    for (unsigned i = 0; i < topic->n && topic->partitions[i].is_started; i++) {
        (void)rd_kafka_consume_stop(topic->handle, (int32_t)i);
        topic->partitions[i].is_started = topic->partitions[i].is_at_end = false;
    }
}

static void source_close(void *opaque)
{
    struct source *source = opaque;

    if (source->held != NULL) {
        rd_kafka_message_destroy(source->held);
    }
    for (struct topic *topic = source->topics; topic < source->topics + source->n_topics; topic++) {
        topic_stop(topic);
        if (topic->handle != NULL) {
            rd_kafka_topic_destroy(topic->handle);
        }
        mapping_free(topic->mapping);
    }
    if (source->queue != NULL) {
        rd_kafka_queue_destroy(source->queue);
    }
    kafka_close(&source->client);
    record_reader_fini(&source->reader);
    free(source);
}

static struct topic *topic_named(struct source *source, const char *name)
{
    for (unsigned i = 0; i < source->n_topics; i++) {
        if (strcmp(source->topics[i].name, name) == 0) {
            return &source->topics[i];
        }
    }
    return NULL;
}

static enum sync_status read_retention(struct source *source, struct topic *topic)
{
    char policy[KAFKA_SETTING_BYTES] = "delete", retention[KAFKA_SETTING_BYTES] = "86400000";
    enum sync_status status = kafka_topic_setting(&source->client, topic->name, "cleanup.policy", policy);

    if (status == SYNC_OK && strstr(policy, "compact") != NULL) {
        status = kafka_topic_setting(&source->client, topic->name, "delete.retention.ms", retention);
        const uint64_t ms = strtoull(retention, NULL, 10);
        topic->tombstone_ms = ms > TOMBSTONE_MS_MIN ? ms : TOMBSTONE_MS_MIN;
    }
    return status;
}

static enum sync_status add_topic(struct source *source, const struct sync_map *map)
{
    struct topic *topic = &source->topics[source->n_topics];
    unsigned n;

    if (topic_named(source, map->name) != NULL) {
        return sync_fail(source->sync, SYNC_STOP, "--topic %s is given twice: use a connector for each template",
                         map->name);
    }
    *topic = (struct topic){.name = map->name, .mapping = mapping_new(source->sync, map)};
    if (topic->mapping == NULL) {
        return SYNC_STOP;
    }
    source->n_topics++;
    topic->handle = rd_kafka_topic_new(source->client.handle, topic->name, NULL);
    const enum sync_status status = kafka_find_topic(&source->client, topic->name, &n);
    if (status != SYNC_OK) {
        return status;
    }
    if (n > PARTITIONS_MAX - source->n_partitions) {
        return sync_fail(source->sync, SYNC_STOP,
                         "a connector reads at most %u partitions: divide the topics among several", PARTITIONS_MAX);
    }
    topic->partitions = &source->partitions[source->n_partitions];
    topic->n = n;
    source->n_partitions += n;
    return read_retention(source, topic);
}

static enum sync_status connect_to(struct source *source, struct sync *sync)
{
    source->sync = source->reader.sync = sync;
    enum sync_status status = kafka_open_consumer(&source->client, sync);
    for (unsigned i = 0; status == SYNC_OK && i < sync->settings->n_maps; i++) {
        status = add_topic(source, &sync->settings->maps[i]);
    }
    if (status != SYNC_OK) {
        return status;
    }
    char *id = rd_kafka_clusterid(source->client.handle, source->client.timeout_ms);
    if (id == NULL) {
        return kafka_fail(&source->client, RD_KAFKA_RESP_ERR__TIMED_OUT, "asking for the id of", "the cluster");
    }
    (void)snprintf(source->cluster, sizeof source->cluster, "kafka:%s", id);
    rd_kafka_mem_free(source->client.handle, id);
    return SYNC_OK;
}

static enum sync_status check_cluster(struct source *source, const char *position)
{
    const size_t len = position != NULL ? strcspn(position, ";") : 0;

    if (position != NULL && *position != '\0' &&
        (len != strlen(source->cluster) || memcmp(position, source->cluster, len) != 0)) {
        return sync_fail(
            source->sync, SYNC_STOP,
            "the stored position is of another cluster (%.*s, not %s): check --kafka and --name. If that is "
            "intended: " RESET_ADVICE,
            (int)(len < NAME_BYTES ? len : NAME_BYTES), position, source->cluster);
    }
    return SYNC_OK;
}

static enum sync_status source_check(struct sync *sync)
{
    struct source *source = allocated(calloc(1, sizeof *source));

    enum sync_status status = connect_to(source, sync);
    status = status == SYNC_OK ? check_cluster(source, sync->stored) : status;
    for (unsigned i = 0; status == SYNC_OK && i < source->n_topics; i++) {
        sync_print(sync, "Kafka: the topic %s has %u partitions\n", source->topics[i].name, source->topics[i].n);
    }
    source_close(source);
    return status;
}

static void set_position(struct source *source, struct batch *batch)
{
    char *at = stpcpy(source->position, source->cluster);

    for (const struct topic *topic = source->topics; topic < source->topics + source->n_topics; topic++) {
        at += snprintf(at, NAME_BYTES, ";%.249s", topic->name);
        for (const struct partition *p = topic->partitions; p < topic->partitions + topic->n; p++) {
            at += snprintf(at, PARTITION_TEXT_BYTES, "%c%" PRId64 "/%" PRId64 "/%" PRIx32 "/%" PRIu64,
                           p == topic->partitions ? '=' : ',', p->next, p->last, p->hash, p->read_ms);
        }
    }
    batch_set_position(batch, source->position);
    source->has_moved = false;
}

static enum sync_status replaced(struct source *source, const struct topic *topic, unsigned partition)
{
    return sync_fail(source->sync, SYNC_STOP,
                     "partition %u of the topic %s lacks records that were read from it: the topic was created again, "
                     "or truncated. " RESET_ADVICE,
                     partition, topic->name);
}

/* Parses the topic's part of the position. A topic that the position does not name begins at its oldest record, and a
 * newly added partition begins at offset 0. */
static enum sync_status parse_position(struct source *source, struct topic *topic, const char *position)
{
    char label[NAME_BYTES];
    (void)snprintf(label, sizeof label, ";%.249s=", topic->name);
    char *at = position != NULL ? strstr(position, label) : NULL;

    for (unsigned i = 0; i < topic->n; i++) {
        topic->partitions[i] = (struct partition){.next = at != NULL ? 0 : -1, .last = -1, .read_ms = wall_ms()};
    }
    if (at == NULL) {
        return SYNC_OK;
    }
    at += strlen(label) - 1;
    for (unsigned i = 0; *at == '=' || *at == ','; i++) {
        if (i == topic->n) {
            return replaced(source, topic, i);
        }
        struct partition *p = &topic->partitions[i];
        p->next = strtoll(at + 1, &at, 10);
        p->last = *at == '/' ? strtoll(at + 1, &at, 10) : p->next;
        if (*at != '/' || p->next < 0 || p->last >= p->next) {
            return sync_fail(source->sync, SYNC_STOP,
                             "this version can't read the stored position: if a newer version stored it, use that "
                             "version. Otherwise: " RESET_ADVICE);
        }
        p->hash = (uint32_t)strtoul(at + 1, &at, 16);
        p->read_ms = *at == '/' ? strtoull(at + 1, &at, 10) : 0;
    }
    return SYNC_OK;
}

static enum sync_status check_range(struct source *source, struct topic *topic, unsigned i)
{
    struct partition *p = &topic->partitions[i];
    int64_t first;
    const rd_kafka_resp_err_t error = rd_kafka_query_watermark_offsets(source->client.handle, topic->name, (int32_t)i,
                                                                       &first, &p->end, source->client.timeout_ms);

    if (error != RD_KAFKA_RESP_ERR_NO_ERROR) {
        return kafka_fail(&source->client, error, "asking for the offsets of", topic->name);
    }
    if (p->next < 0) {
        p->next = first;
        source->has_moved = true;
    }
    if (p->next < first) {
        return sync_fail(source->sync, SYNC_STOP,
                         "offsets %" PRId64 " to %" PRId64 " of partition %u of the topic %s expired before they were "
                         "read. " RESET_ADVICE,
                         p->next, first - 1, i, topic->name);
    }
    p->is_verifying = p->last >= first;
    return p->next > p->end ? replaced(source, topic, i) : SYNC_OK;
}

static enum sync_status start(struct source *source, const char *position)
{
    enum sync_status status = check_cluster(source, position);

    for (struct topic *topic = source->topics; status == SYNC_OK && topic < source->topics + source->n_topics;
         topic++) {
        status = parse_position(source, topic, position);
        for (unsigned i = 0; status == SYNC_OK && i < topic->n; i++) {
            status = check_range(source, topic, i);
        }
    }
    /* Fetching starts only now: the requests above would have queued behind the fetches. */
    source->queue = rd_kafka_queue_new(source->client.handle);
    for (struct topic *topic = source->topics; status == SYNC_OK && topic < source->topics + source->n_topics;
         topic++) {
        for (unsigned i = 0; i < topic->n; i++) {
            struct partition *p = &topic->partitions[i];
            if (rd_kafka_consume_start_queue(topic->handle, (int32_t)i, p->is_verifying ? p->last : p->next,
                                             source->queue) != 0) {
                return kafka_fail(&source->client, rd_kafka_last_error(), "reading", topic->name);
            }
            p->is_started = true;
        }
    }
    source->probed_ms = now_ms();
    return status;
}

static enum sync_status source_open(struct sync *sync, const char *position, void **opened)
{
    struct source *source = allocated(calloc(1, sizeof *source));

    enum sync_status status = connect_to(source, sync);
    status = status != SYNC_OK ? status : start(source, position);
    if (status != SYNC_OK) {
        source_close(source);
        return status;
    }
    *opened = source;
    return SYNC_OK;
}

/* Asks the leaders for their end offsets, since those from fetches may be old. An end offset stops at the first record
 * of an open transaction, so the high watermark counts too. If a leader does not answer, there is no mark, and the lag
 * grows. */
static void set_marks(struct source *source)
{
    rd_kafka_topic_partition_list_t *ends = rd_kafka_topic_partition_list_new((int)source->n_partitions);
    const uint64_t asked_ms = wall_ms();

    for (const struct topic *topic = source->topics; topic < source->topics + source->n_topics; topic++) {
        for (unsigned i = 0; i < topic->n; i++) {
            rd_kafka_topic_partition_list_add(ends, topic->name, (int32_t)i)->offset = RD_KAFKA_OFFSET_END;
        }
    }
    bool is_known =
        rd_kafka_offsets_for_times(source->client.handle, ends, PROBE_EVERY_MS) == RD_KAFKA_RESP_ERR_NO_ERROR;
    for (const rd_kafka_topic_partition_t *end = ends->elems; is_known && end < ends->elems + ends->cnt; end++) {
        int64_t first, high = -1;
        (void)rd_kafka_get_watermark_offsets(source->client.handle, end->topic, end->partition, &first, &high);
        topic_named(source, end->topic)->partitions[end->partition].mark = high > end->offset ? high : end->offset;
        is_known = end->err == RD_KAFKA_RESP_ERR_NO_ERROR && end->offset >= 0 && high >= 0;
    }
    source->mark_ms = is_known ? asked_ms : 0;
    rd_kafka_topic_partition_list_destroy(ends);
}

/* Checks the partition counts. That also detects unreachable brokers, which librdkafka does not report. */
static enum sync_status probe(struct source *source)
{
    for (const struct topic *topic = source->topics; topic < source->topics + source->n_topics; topic++) {
        unsigned n;
        const enum sync_status status = kafka_count_partitions(&source->client, topic->name, &n);
        if (status != SYNC_OK) {
            return status;
        }
        if (n != topic->n) {
            return sync_fail(source->sync, SYNC_AGAIN, "the topic %s has %u partitions now, not %u", topic->name, n,
                             topic->n);
        }
    }
    if (source->mark_ms == 0 && !source->sync->settings->is_once) {
        set_marks(source);
    }
    source->probed_ms = now_ms();
    return SYNC_OK;
}

static uint32_t hash_of(const rd_kafka_message_t *record)
{
    return (uint32_t)XXH3_64bits_withSeed(record->key, record->key_len,
                                          (uint64_t)rd_kafka_message_timestamp(record, NULL));
}

static enum sync_status convert(struct source *source, const struct topic *topic, const rd_kafka_message_t *record,
                                struct batch *batch)
{
    struct sync *sync = source->sync;
    const size_t n = batch->n;
    char place[NAME_BYTES + 40] = "";
    enum sync_status status = record_read(&source->reader, topic->mapping, (struct iovec){record->key, record->key_len},
                                          (struct iovec){record->payload, record->len}, batch);

    if (batch->n > n && batch->changes[n].kind == CHANGE_CLEAR && topic->n > 1 &&
        sync->settings->form != FORM_INVALIDATE) {
        status = sync_fail(sync, SYNC_STOP,
                           "it truncates the table, and has no order with the records of the other partitions (that "
                           "needs a topic with one partition, or --as invalidate); delete the keys yourself");
    }
    if (status != SYNC_STOP) {
        return status;
    }
    batch_truncate(batch, n);
    (void)snprintf(place, sizeof place, "%s:%" PRId32 ":%" PRId64, topic->name, record->partition, record->offset);
    if (sync->settings->skip != NULL && strcmp(sync->settings->skip, place) == 0) {
        sync_log("skipping the record %s: %s", place, sync->error);
        source->has_skipped = true;
        return SYNC_OK;
    }
    return sync_fail(sync, SYNC_STOP,
                     "cannot use the record at offset %" PRId64 " of partition %" PRId32 " of the topic %s: %.500s. To "
                     "continue without it, start with --skip %s",
                     record->offset, record->partition, topic->name, sync->error, place);
}

/* Fails if offsets are missing before `offset`, and may be old enough to have been tombstones that compaction
 * removed. */
static enum sync_status check_gap(struct source *source, const struct topic *topic, int32_t partition, int64_t offset)
{
    const struct partition *p = &topic->partitions[partition];

    if (offset <= p->next || topic->tombstone_ms == 0 || wall_ms() <= p->read_ms + topic->tombstone_ms) {
        return SYNC_OK;
    }
    return sync_fail(
        source->sync, SYNC_STOP,
        "offsets %" PRId64 " to %" PRId64 " of partition %" PRId32 " of the topic %s are missing, and the "
        "connector lags by more than delete.retention.ms: compaction may have removed tombstones. " RESET_ADVICE,
        p->next, offset - 1, partition, topic->name);
}

/* Stops reading the topic before the held record, so its lag grows. librdkafka drops what it has fetched beyond
 * that. */
static void halt(struct source *source, struct topic *topic)
{
    rd_kafka_message_destroy(source->held);
    source->held = NULL;
    topic_stop(topic);
    topic->is_halted = true;
    memcpy(source->halt_error, source->sync->error, sizeof source->halt_error);
    if (source->n_topics > 1) {
        sync_log("warning: keys may be stale: %s", source->halt_error);
    }
}

/* Adds `source->held` to the batch and releases it, unless it must wait for a batch of its own. */
static enum sync_status take_held(struct source *source, struct batch *batch, size_t bytes_max)
{
    rd_kafka_message_t *record = source->held;
    struct topic *topic = record->rkt != NULL ? topic_named(source, rd_kafka_topic_name(record->rkt)) : NULL;
    const bool is_end = record->err == RD_KAFKA_RESP_ERR__PARTITION_EOF;
    const size_t n = batch->n;

    if ((record->err != RD_KAFKA_RESP_ERR_NO_ERROR && !is_end) || topic == NULL ||
        (unsigned)record->partition >= topic->n) {
        return kafka_fail(&source->client, record->err, "reading", topic != NULL ? topic->name : "a topic");
    }
    struct partition *p = &topic->partitions[record->partition];
    if (check_gap(source, topic, record->partition, record->offset) != SYNC_OK) {
        return SYNC_STOP;
    }
    if (is_end) { /* the end offset skips transaction markers, and aborted and compacted records */
        source->has_moved |= record->offset > p->next;
        p->next = record->offset > p->next ? record->offset : p->next;
    } else if (record->offset < p->next) {
        if (record->offset != p->last || hash_of(record) != p->hash) {
            return replaced(source, topic, (unsigned)record->partition);
        }
    } else {
        const enum sync_status status = convert(source, topic, record, batch);
        if (n > 0 &&
            (status != SYNC_OK || batch->bytes > bytes_max || batch->changes[batch->n - 1].kind == CHANGE_CLEAR)) {
            batch_truncate(batch, n);
            return SYNC_OK;
        }
        if (status != SYNC_OK) {
            halt(source, topic);
            return SYNC_OK;
        }
        const int64_t time_ms = rd_kafka_message_timestamp(record, NULL);
        batch->source_ms = time_ms > (int64_t)batch->source_ms ? (uint64_t)time_ms : batch->source_ms;
        p->read_ms = time_ms > (int64_t)p->read_ms && (uint64_t)time_ms <= wall_ms() ? (uint64_t)time_ms : p->read_ms;
        p->last = record->offset;
        p->next = record->offset + 1;
        p->hash = hash_of(record);
        source->has_moved = true;
    }
    p->is_verifying = false;
    p->is_at_end = is_end;
    rd_kafka_message_destroy(record);
    source->held = NULL;
    return SYNC_OK;
}

/* Periodically advances `read_ms` of idle partitions of compacted topics, so the stored position shows them current. */
static void note_idle(struct source *source)
{
    const uint64_t now = wall_ms();

    for (const struct topic *topic = source->topics; topic < source->topics + source->n_topics; topic++) {
        for (struct partition *p = topic->partitions; topic->tombstone_ms > 0 && p < topic->partitions + topic->n;
             p++) {
            if (p->is_at_end && now > p->read_ms + topic->tombstone_ms / 100) {
                p->read_ms = now;
                source->has_moved = true;
            }
        }
    }
}

static bool is_drained(const struct partition *p)
{
    return p->is_at_end || (p->next >= p->end && !p->is_verifying);
}

/* Stops when only halted topics are left. --skip names one record, so the position after it must be stored first. */
static enum sync_status check_halted(struct source *source)
{
    bool stops = source->halt_error[0] != '\0' && !source->has_skipped;

    for (const struct topic *topic = source->topics; stops && topic < source->topics + source->n_topics; topic++) {
        for (unsigned i = 0; !topic->is_halted && i < topic->n; i++) {
            stops = stops && source->sync->settings->is_once && is_drained(&topic->partitions[i]);
        }
    }
    return stops ? sync_fail(source->sync, SYNC_STOP, "%s", source->halt_error) : SYNC_OK;
}

static void report_progress(struct source *source)
{
    struct sync *sync = source->sync;
    bool is_at_marks = source->mark_ms != 0;

    sync->backlog = 0;
    sync->is_drained = true;
    for (const struct topic *topic = source->topics; topic < source->topics + source->n_topics; topic++) {
        for (unsigned i = 0; i < topic->n; i++) {
            const struct partition *p = &topic->partitions[i];
            int64_t first, end = 0;
            (void)rd_kafka_get_watermark_offsets(source->client.handle, topic->name, (int32_t)i, &first, &end);
            end = end > p->end ? end : p->end;
            sync->backlog += end > p->next ? (uint64_t)(end - p->next) : 0;
            sync->is_drained = sync->is_drained && !topic->is_halted && is_drained(p);
            is_at_marks = is_at_marks && p->next >= p->mark;
        }
    }
    if (is_at_marks) {
        sync->current_ms = source->mark_ms;
        source->mark_ms = 0;
    }
}

static enum sync_status source_read(void *opaque, struct batch *batch, size_t bytes_max, unsigned wait_ms)
{
    struct source *source = opaque;
    enum sync_status status = check_halted(source);

    status = status == SYNC_OK && now_ms() - source->probed_ms >= PROBE_EVERY_MS ? probe(source) : status;
    for (int wait = (int)wait_ms; status == SYNC_OK; wait = 0) {
        if (source->held == NULL && (source->held = rd_kafka_consume_queue(source->queue, wait)) == NULL) {
            break;
        }
        status = take_held(source, batch, bytes_max);
        if (source->held != NULL || (batch->n > 0 && batch->changes[0].kind == CHANGE_CLEAR)) {
            break;
        }
    }
    if (source->held == NULL) {
        note_idle(source);
    }
    if (status == SYNC_OK && source->has_moved) {
        set_position(source, batch);
    }
    report_progress(source);
    return status;
}

static enum sync_status source_confirm(void *opaque, const char *position)
{
    struct source *source = opaque;

    (void)position; /* it is always the newest position */
    source->has_skipped = false;
    return SYNC_OK;
}

const struct source_ops kafka_source = {
    .check = source_check, .open = source_open, .read = source_read, .confirm = source_confirm, .close = source_close};
