/* Creates topics, and reads their settings. One thread. */
#ifndef LOCKSTEP_SYNC_KAFKA_ADMIN_H
#define LOCKSTEP_SYNC_KAFKA_ADMIN_H

#include "cmd/sync/kafka/client.h"

#define KAFKA_SETTING_BYTES 32u

/* Reads a topic's setting. Leaves `value` as it is if the user may not read the topic's settings. */
enum sync_status kafka_topic_setting(struct kafka_client *client, const char *topic, const char *name,
                                     char value[KAFKA_SETTING_BYTES]);
/* Creates a compacted topic with one partition and the broker's default of replicas. Returns SYNC_STOP if that is not
 * allowed; the message then has the command. */
enum sync_status kafka_create_compacted(struct kafka_client *client, const char *topic, bool is_dry_run);

#endif
