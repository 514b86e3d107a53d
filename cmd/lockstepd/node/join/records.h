/* The records about joining and removed nodes in the settings of a shard's first group (store/settings.h). Each is a
 * text; "" means none. Format: docs/internals/FORMATS.md, section Admission. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_JOIN_RECORDS_H
#define LOCKSTEP_LOCKSTEPD_NODE_JOIN_RECORDS_H

#include "cmd/lockstepd/node/groups/group.h"

/* Records with this prefix are written in the first shard, and all other shards copy them (control/copies/). */
#define RECORD_SHARED "admission-"
/* A shard has this setting once it has such a copy. */
#define RECORD_SHARED_VERSION "shared-version"
#define RECORD_CLUSTER_NAME RECORD_SHARED "name"
/* The `requirepass` of the first shard's members (join/protection.h), as config/password.h has it. */
#define RECORD_PASSWORD RECORD_SHARED "password"

#define RECORD_BYTES 128u /* the size of a name or a text, with its NUL */

/* Reads a record into `text`. If there is no such record, returns false and sets `text` to "". */
bool records_read(struct group *first, const char *name, char text[RECORD_BYTES]);
bool records_is(struct group *first, const char *name, const char *text);
/* Submit a write of the record unless it has this text. Any node may call it. The write may be lost: poll
 * records_is. */
void records_write(struct group *first, const char *name, const char *text);
/* Submits the removal of a record, which takes effect only if it still has this text. Does nothing below
 * STORE_LEVEL_SETTINGS_REMOVE. Not for shared records: other shards would keep their copies. */
void records_remove(struct group *first, const char *name, const char *text);

#endif
