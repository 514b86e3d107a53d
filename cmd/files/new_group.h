/* Writes loaded data as the first snapshot of a new Raft group, for the node that the group begins with. Does not know
 * where the data comes from. */
#ifndef LOCKSTEP_FILES_NEW_GROUP_H
#define LOCKSTEP_FILES_NEW_GROUP_H

#include "cmd/files/dataset.h"
#include "consensus/members/configuration.h"

#define NEW_GROUP_ERROR_MAX 800

struct new_group {
    uint8_t uuid[16];
    uint64_t made_ms; /* the creation time since 1970, equal on all nodes that begin with data; 0: unknown */
    uint64_t id;      /* this node's id */
    const struct configuration_server *servers;
    unsigned n_servers;
    const struct configuration_settings *settings;
};

/* Makes a uuid that contains its creation time, as all new groups should have. Fails without random bytes. */
bool new_group_uuid(uint8_t uuid[16]);
/* Returns the uuid's creation time in ms since 1970, or 0 if it contains none. */
uint64_t new_group_made_ms(const uint8_t uuid[16]);

/* If the dataset is a merge group's, sets its origin to that of this uuid, and retires the old origin. On failure,
 * dataset->error says why. new_group_write does this, too. */
bool new_group_take_origin(const uint8_t uuid[16], struct dataset *dataset);

/* True if the dataset can begin a group. It can't if a newer version wrote it, whose rules would be silently lost. */
bool new_group_check(const struct dataset *dataset, char error[NEW_GROUP_ERROR_MAX]);

/* Writes the snapshot, and then the file `state`, into the empty folder of `env`. Both are durable when this returns
 * true. There is no log: the node creates one that begins after the snapshot (docs/internals/FORMATS.md, section
 * Restored directory).
 *
 * Revisions are never reused, because clients keep them, for example as positions in the change feed. So the data gets
 * a higher revision than any earlier group with keys of the same history can have assigned. All nodes of a restored
 * cluster compute the same revision from made_ms and the data. dataset->meta.revision keeps the old one. */
bool new_group_write(const struct new_group *group, struct dataset *dataset, struct env *env,
                     char error[NEW_GROUP_ERROR_MAX]);
/* Writes only `state`, for which id and uuid are enough. A node without data has the term 0. */
bool new_group_write_state(const struct new_group *group, uint64_t term, struct env *env,
                           char error[NEW_GROUP_ERROR_MAX]);

#endif
