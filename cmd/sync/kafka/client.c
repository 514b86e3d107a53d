#include "cmd/sync/kafka/client.h"

#include <stdio.h>
#include <string.h>

#define LEVEL_DEBUG 7
#define SCRAM_MENDED 0x02060100 /* earlier versions of librdkafka repeat their nonce, which newer brokers refuse */

static const struct kafka_option common_options[] = {
    {"client.id", "lockstep-sync", false},
    {"socket.nagle.disable", "true", false},
    {"socket.keepalive.enable", "true", false},
    {"allow.auto.create.topics", "false", true},
    {0},
};

static const struct kafka_option consumer_options[] = {
    {"isolation.level", "read_committed", true},
    {"auto.offset.reset", "error", true},
    {"enable.partition.eof", "true", true},
    {"enable.auto.commit", "false", true},
    {"enable.auto.offset.store", "false", true},
    {"check.crcs", "true", false},
    {"fetch.wait.max.ms", "100", false},
    {"queued.max.messages.kbytes", "32768", false}, /* the prefetch of all partitions together */
    {0},
};

/* Prints librdkafka's debug lines; errors also reach error_cb. It may be called from any thread. */
static void log_cb(const rd_kafka_t *handle, int level, const char *facility, const char *text)
{
    (void)handle;
    if (level == LEVEL_DEBUG) {
        (void)fprintf(stderr, "librdkafka: %s: %s\n", facility, text);
    }
}

static void error_cb(rd_kafka_t *handle, int error, const char *reason, void *opaque)
{
    struct kafka_client *client = opaque;

    (void)handle;
    if (error != RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN && !client->is_refused) {
        (void)snprintf(client->trouble, sizeof client->trouble, "%s", reason);
        /* librdkafka also calls it a failed authentication when the connection breaks during one. */
        client->is_refused = strstr(reason, "certificate verify failed") != NULL ||
                             (error == RD_KAFKA_RESP_ERR__AUTHENTICATION && strstr(reason, "Local: ") == NULL);
    }
}

static void delivery_cb(rd_kafka_t *handle, const rd_kafka_message_t *message, void *opaque)
{
    struct kafka_client *client = opaque;
    int64_t *offset = message->_private;

    (void)handle;
    if (client->undelivered == RD_KAFKA_RESP_ERR_NO_ERROR) {
        client->undelivered = message->err;
    }
    if (offset != NULL) {
        *offset = message->offset;
    }
}

static enum sync_status set(struct sync *sync, rd_kafka_conf_t *conf, const char *name, const char *value)
{
    char error[300];

    return rd_kafka_conf_set(conf, name, value, error, sizeof error) == RD_KAFKA_CONF_OK
               ? SYNC_OK
               : sync_fail(sync, SYNC_STOP, "--kafka-option %s: %s", name, error);
}

static enum sync_status set_all(struct sync *sync, rd_kafka_conf_t *conf, const struct kafka_option *options)
{
    enum sync_status status = SYNC_OK;

    for (; status == SYNC_OK && options->name != NULL; options++) {
        status = set(sync, conf, options->name, options->value);
    }
    return status;
}

static bool is_fixed(const struct kafka_option *options, const char *name)
{
    name += strncmp(name, "topic.", 6) == 0 ? 6 : 0; /* librdkafka also accepts topic properties with this prefix */
    while (options->name != NULL && strcmp(options->name, name) != 0) {
        options++;
    }
    return options->is_fixed;
}

static enum sync_status set_users(struct sync *sync, rd_kafka_conf_t *conf, const struct kafka_option *own)
{
    enum sync_status status = SYNC_OK;

    for (unsigned i = 0; status == SYNC_OK && i < sync->settings->n_kafka_options; i++) {
        const char *option = sync->settings->kafka_options[i], *equals = strchr(option, '=');
        char name[128];
        if (equals == NULL) {
            return sync_fail(sync, SYNC_STOP, "--kafka-option needs NAME=VALUE");
        }
        (void)snprintf(name, sizeof name, "%.*s", (int)(equals - option), option);
        status =
            is_fixed(common_options, name) || is_fixed(own, name)
                ? sync_fail(sync, SYNC_STOP, "remove --kafka-option %s: the connector depends on its own value", name)
                : set(sync, conf, name, equals + 1);
    }
    return status;
}

static enum sync_status open_as(struct kafka_client *client, struct sync *sync, rd_kafka_type_t type,
                                const struct kafka_option *options)
{
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    char error[300];

    *client = (struct kafka_client){.sync = sync, .timeout_ms = (int)sync->settings->timeout_ms};
    rd_kafka_conf_set_opaque(conf, client);
    rd_kafka_conf_set_log_cb(conf, log_cb);
    rd_kafka_conf_set_error_cb(conf, error_cb);
    rd_kafka_conf_set_dr_msg_cb(conf, delivery_cb);
    if (set(sync, conf, "bootstrap.servers", sync->settings->kafka) == SYNC_OK &&
        set_all(sync, conf, common_options) == SYNC_OK && set_all(sync, conf, options) == SYNC_OK &&
        set_users(sync, conf, options) == SYNC_OK) {
        client->handle = rd_kafka_new(type, conf, error, sizeof error);
        if (client->handle != NULL) {
            return SYNC_OK;
        }
        (void)sync_fail(sync, SYNC_STOP, "Kafka: %s: check --kafka-option", error);
    }
    rd_kafka_conf_destroy(conf);
    return SYNC_STOP;
}

enum sync_status kafka_open_consumer(struct kafka_client *client, struct sync *sync)
{
    return open_as(client, sync, RD_KAFKA_CONSUMER, consumer_options);
}

enum sync_status kafka_open_producer(struct kafka_client *client, struct sync *sync, const struct kafka_option *options)
{
    return open_as(client, sync, RD_KAFKA_PRODUCER, options);
}

void kafka_close(struct kafka_client *client)
{
    if (client->handle != NULL) {
        rd_kafka_destroy(client->handle);
        client->handle = NULL;
    }
}

enum sync_status kafka_fail(struct kafka_client *client, rd_kafka_resp_err_t error, const char *doing,
                            const char *object)
{
    const char *advice = NULL;

    (void)rd_kafka_poll(client->handle, 0);
    if (client->is_refused && rd_kafka_version() < SCRAM_MENDED && strstr(client->trouble, "SCRAM") != NULL) {
        return sync_fail(client->sync, SYNC_STOP,
                         "Kafka: the SCRAM of librdkafka %s fails against Kafka 4, even with the right password: use "
                         "librdkafka 2.6.1 or later, as in the container image. With an older broker, check the sasl.* "
                         "values of --kafka-option (%s)",
                         rd_kafka_version_str(), client->trouble);
    }
    if (client->is_refused) {
        return sync_fail(client->sync, SYNC_STOP, "Kafka: %s. Check the sasl.* and ssl.* values of --kafka-option",
                         client->trouble);
    }
    if (error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ||
        error == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED ||
        error == RD_KAFKA_RESP_ERR_TRANSACTIONAL_ID_AUTHORIZATION_FAILED) {
        advice = "grant that to the connector's user with kafka-acls.sh";
    } else if (error == RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION) {
        advice = "check --topic";
    } else if (error == RD_KAFKA_RESP_ERR_INVALID_RECORD || error == RD_KAFKA_RESP_ERR_INVALID_TRANSACTION_TIMEOUT) {
        advice = "the broker's log says which of its settings forbids that";
    }
    const char *more = advice != NULL ? advice : client->trouble;
    return sync_fail(client->sync, advice != NULL ? SYNC_STOP : SYNC_AGAIN, "Kafka: %s %s: %s%s%s", doing, object,
                     rd_kafka_err2str(error), more[0] != '\0' ? "; " : "", more);
}

enum sync_status kafka_count_partitions(struct kafka_client *client, const char *topic, unsigned *n)
{
    rd_kafka_topic_t *handle = rd_kafka_topic_new(client->handle, topic, NULL);
    const struct rd_kafka_metadata *metadata = NULL;
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION;

    *n = 0;
    if (handle != NULL) {
        error = rd_kafka_metadata(client->handle, 0, handle, &metadata, client->timeout_ms);
        rd_kafka_topic_destroy(handle);
    }
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR) {
        error = metadata->topic_cnt == 1 ? metadata->topics[0].err : RD_KAFKA_RESP_ERR__BAD_MSG;
        *n = error == RD_KAFKA_RESP_ERR_NO_ERROR ? (unsigned)metadata->topics[0].partition_cnt : 0;
        rd_kafka_metadata_destroy(metadata);
    }
    if (error != RD_KAFKA_RESP_ERR_NO_ERROR && error != RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
        return kafka_fail(client, error, "describing the topic", topic);
    }
    (void)rd_kafka_poll(client->handle, 0); /* drain the errors from before this call */
    client->trouble[0] = '\0';
    client->is_refused = false;
    return SYNC_OK;
}

enum sync_status kafka_find_topic(struct kafka_client *client, const char *topic, unsigned *n)
{
    const enum sync_status status = kafka_count_partitions(client, topic, n);

    if (status != SYNC_OK || *n > 0) {
        return status;
    }
    return sync_fail(client->sync, SYNC_STOP,
                     "Kafka has no topic %s. Check --topic, or run: kafka-topics.sh --bootstrap-server %s --create "
                     "--topic %s",
                     topic, client->sync->settings->kafka, topic);
}
