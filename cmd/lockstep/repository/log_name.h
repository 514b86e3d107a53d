/* Which Raft log a folder of a repository holds: that of one group in one shard, during one history. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_LOG_NAME_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_LOG_NAME_H

#include "cmd/files/shard_text.h"
#include "cmd/topology/report/node_groups.h"
#include "cmd/lockstep/repository/repository.h"
#include "consensus/members/history_id.h"

#define LOG_NAME_FILE "log.json"
#define LOG_TITLE_MAX 80u
#define LOG_FOLDER_MAX (NODE_GROUP_UUID_BYTES + HISTORY_TEXT_BYTES)

struct log_name {
    char uuid[NODE_GROUP_UUID_BYTES];
    char folder[LOG_FOLDER_MAX]; /* UUID, or UUID-HISTORY if another history has had that uuid */
    char shard[SHARD_NAME_MAX + 1];
    unsigned number;                 /* the shard's number */
    char group[NODE_GROUP_NAME_MAX]; /* "": the cluster has no regions */
    uint64_t history;                /* the history id; 0: unknown */
};
/* Gives an object (json_decref). */
json_t *log_name_pack(const struct log_name *name);
/* Parses the result of log_name_pack. Returns false if the object is no name. */
bool log_name_unpack(const json_t *object, struct log_name *name);
/* True if the log belongs to this group. The first group had no name before its region got one. */
bool log_name_is_of(const struct log_name *name, const char *group, bool is_first);
void log_name_uuid(const struct log_name *name, uint8_t uuid[16]);
/* Formats the name for messages, as in "shard blue, group eu". Returns `title`. */
const char *log_name_title(const struct log_name *name, char title[LOG_TITLE_MAX]);

bool log_folder_is_valid(const char *folder);
/* Reads the name of the log in `folder`. Sets `*since_ms` to the time at which the repository got the log. */
bool log_name_read(struct storage *repository, const char *folder, struct log_name *name, uint64_t *since_ms);
/* Replaces the name, as when the log has got a history id. */
bool log_name_write(struct storage *repository, const struct log_name *name, uint64_t since_ms);

#endif
