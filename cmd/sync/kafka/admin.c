#include "cmd/sync/kafka/admin.h"

#include <stdio.h>
#include <string.h>

#define SEGMENT_BYTES "16777216" /* small, since the newest segment is never compacted */

struct request {
    rd_kafka_AdminOptions_t *options;
    rd_kafka_queue_t *queue;
    rd_kafka_event_t *result;
};

static struct request request_begin(struct kafka_client *client, rd_kafka_admin_op_t operation)
{
    const struct request request = {.options = rd_kafka_AdminOptions_new(client->handle, operation),
                                    .queue = rd_kafka_queue_new(client->handle)};

    (void)rd_kafka_AdminOptions_set_request_timeout(request.options, client->timeout_ms, NULL, 0);
    return request;
}

/* Waits for the result, which arrives at the latest when the request times out. */
static rd_kafka_resp_err_t request_wait(struct request *request)
{
    request->result = rd_kafka_queue_poll(request->queue, -1);
    return request->result != NULL ? rd_kafka_event_error(request->result) : RD_KAFKA_RESP_ERR__INTR;
}

static void request_end(struct request *request)
{
    rd_kafka_event_destroy(request->result);
    rd_kafka_queue_destroy(request->queue);
    rd_kafka_AdminOptions_destroy(request->options);
}

enum sync_status kafka_topic_setting(struct kafka_client *client, const char *topic, const char *name,
                                     char value[KAFKA_SETTING_BYTES])
{
    struct request request = request_begin(client, RD_KAFKA_ADMIN_OP_DESCRIBECONFIGS);
    rd_kafka_ConfigResource_t *resource = rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topic);
    size_t n = 0;

    rd_kafka_DescribeConfigs(client->handle, &resource, 1, request.options, request.queue);
    rd_kafka_ConfigResource_destroy(resource);
    rd_kafka_resp_err_t error = request_wait(&request);
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR) {
        const rd_kafka_ConfigResource_t **found =
            rd_kafka_DescribeConfigs_result_resources(rd_kafka_event_DescribeConfigs_result(request.result), &n);
        error = n == 1 ? rd_kafka_ConfigResource_error(found[0]) : RD_KAFKA_RESP_ERR__BAD_MSG;
        const rd_kafka_ConfigEntry_t **entries = n == 1 ? rd_kafka_ConfigResource_configs(found[0], &n) : NULL;
        for (size_t i = 0; entries != NULL && i < n; i++) {
            const char *text = rd_kafka_ConfigEntry_value(entries[i]);
            if (text != NULL && strcmp(rd_kafka_ConfigEntry_name(entries[i]), name) == 0) {
                (void)snprintf(value, KAFKA_SETTING_BYTES, "%s", text);
            }
        }
    }
    request_end(&request);
    if (error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED) {
        sync_log("Kafka: no permission DescribeConfigs for %s: assuming %s=%s", topic, name, value);
    } else if (error != RD_KAFKA_RESP_ERR_NO_ERROR) {
        return kafka_fail(client, error, "reading the settings of", topic);
    }
    return SYNC_OK;
}

enum sync_status kafka_create_compacted(struct kafka_client *client, const char *topic, bool is_dry_run)
{
    struct request request = request_begin(client, RD_KAFKA_ADMIN_OP_CREATETOPICS);
    rd_kafka_NewTopic_t *wanted = rd_kafka_NewTopic_new(topic, 1, -1, NULL, 0);
    size_t n = 0;

    (void)rd_kafka_NewTopic_set_config(wanted, "cleanup.policy", "compact");
    (void)rd_kafka_NewTopic_set_config(wanted, "segment.bytes", SEGMENT_BYTES);
    (void)rd_kafka_AdminOptions_set_validate_only(request.options, is_dry_run, NULL, 0);
    rd_kafka_CreateTopics(client->handle, &wanted, 1, request.options, request.queue);
    rd_kafka_NewTopic_destroy(wanted);
    rd_kafka_resp_err_t error = request_wait(&request);
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR) {
        const rd_kafka_topic_result_t **results =
            rd_kafka_CreateTopics_result_topics(rd_kafka_event_CreateTopics_result(request.result), &n);
        error = n == 1 ? rd_kafka_topic_result_error(results[0]) : RD_KAFKA_RESP_ERR__BAD_MSG;
    }
    request_end(&request);
    switch (error) {
    case RD_KAFKA_RESP_ERR_NO_ERROR:
    case RD_KAFKA_RESP_ERR_TOPIC_ALREADY_EXISTS:
        return SYNC_OK;
    case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_POLICY_VIOLATION:
    case RD_KAFKA_RESP_ERR_INVALID_CONFIG:
    case RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE:
        return sync_fail(
            client->sync, SYNC_STOP,
            "Kafka: cannot create the topic for the position (%s). Run: kafka-topics.sh --bootstrap-server "
            "%s --create --topic %s --partitions 1 --config cleanup.policy=compact",
            rd_kafka_err2str(error), client->sync->settings->kafka, topic);
    default:
        return kafka_fail(client, error, "creating the topic", topic);
    }
}
