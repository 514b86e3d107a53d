#include "cmd/lockstep/continuity/log_end.h"

#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

#include "cmd/lockstep/cluster/view/one_group.h"
#include "consensus/entries/log_chunk.h"
#include "store/store.h"

#define ANSWER_BYTES_MAX ((size_t)80 << 20) /* one entry of the largest size */
#define ANSWER_MS 30000u
#define STEPS_BACK_MAX 64u

uint64_t log_entry_digest(const struct wal_entry *entry)
{
    return XXH3_64bits_withSeed(entry->data, entry->len, entry->term) | 1;
}

struct log_end log_end_of_snapshot(const struct snapshot_meta *meta)
{
    struct log_end end = {.index = meta->index, .term = meta->term, .time_ms = meta->cluster_time_ms};

    memcpy(end.uuid, meta->cluster, sizeof end.uuid);
    return end;
}

void log_end_advance(struct log_end *end, const struct wal_entry *entry)
{
    if (entry->index >= end->index) {
        end->index = entry->index;
        end->term = entry->term;
        end->digest = log_entry_digest(entry);
    }
}

/* With LOG_END_FOUND, `entry` is borrowed from the connection. */
static enum log_end_match read_entry(struct connection *c, const char *group, uint64_t index, struct wal_entry *entry,
                                     char error[CONNECTION_ERROR_MAX])
{
    char number[24];
    const char *words[7] = {"LOCKSTEP", "LOG", "READ", number, "1"};
    struct reply_item reply;
    struct log_chunk piece;

    (void)snprintf(number, sizeof number, "%" PRIu64, index);
    if (!connection_call(c, group_append_args(words, 5, group), words, &reply)) {
        (void)snprintf(error, CONNECTION_ERROR_MAX, "%s", connection_error(c));
        return LOG_END_FAILED;
    }
    if (reply_is_error(&reply)) {
        (void)snprintf(error, CONNECTION_ERROR_MAX, "%.*s", (int)reply.len, reply.text);
        return reply_has_code(&reply, "LOGGONE") ? LOG_END_GONE : LOG_END_FAILED;
    }
    (void)snprintf(error, CONNECTION_ERROR_MAX, "it does not send entry %" PRIu64, index);
    return reply.type == '$' && log_chunk_open(&piece, reply.text, reply.len) && log_chunk_next(&piece, entry)
               ? LOG_END_FOUND
               : LOG_END_FAILED;
}

/* Checks whether the node's log contains the end of a snapshot, by comparing times: terms and indexes repeat in a
 * cluster that was set up anew. A snapshot has the time of its last command. */
static enum log_end_match find_snapshot(const struct log_end *end, struct connection *c, const char *group,
                                        char error[CONNECTION_ERROR_MAX])
{
    struct wal_entry entry;

    for (uint64_t index = end->index; index > 0 && end->index - index < STEPS_BACK_MAX; index--) {
        const enum log_end_match match = read_entry(c, group, index, &entry, error);
        if (match != LOG_END_FOUND) {
            return match;
        }
        if (index == end->index && entry.term != end->term) {
            return LOG_END_DIFFERS;
        }
        if (entry.type == WAL_COMMAND) {
            const uint64_t time_ms = store_entry_time_ms(entry.data, entry.len);
            return time_ms == end->time_ms ? LOG_END_FOUND : time_ms > end->time_ms ? LOG_END_DIFFERS : LOG_END_GONE;
        }
    }
    return end->time_ms == 0 ? LOG_END_FOUND : LOG_END_GONE;
}

enum log_end_match log_end_find(const struct log_end *end, struct connection *c, const char *group,
                                char error[CONNECTION_ERROR_MAX])
{
    struct wal_entry entry;

    connection_limit(c, ANSWER_MS, ANSWER_BYTES_MAX);
    if (end->digest == 0) {
        return find_snapshot(end, c, group, error);
    }
    const enum log_end_match match = read_entry(c, group, end->index, &entry, error);
    return match == LOG_END_FOUND && log_entry_digest(&entry) != end->digest ? LOG_END_DIFFERS : match;
}
