/* What admission keeps in the settings of a shard's first group (store/settings.h): texts, of which the empty one
 * stands for none. Format: docs/internals/FORMATS.md, section Admission. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_ADMISSION_RECORDS_H
#define LOCKSTEP_LOCKSTEPD_NODE_ADMISSION_RECORDS_H

#include "cmd/lockstepd/node/groups/group.h"

/* Records that begin so are written in the first shard, and all others copy them (control/copies/). */
#define RECORD_SHARED "admission-"
#define RECORD_CLUSTER_NAME RECORD_SHARED "name"
/* The `requirepass` of the first shard's members (admission/protection.h), as config/password.h has it. */
#define RECORD_PASSWORD RECORD_SHARED "password"

#define RECORD_BYTES 128u /* of a name or a text, with its NUL */

/* False: there is none, and `text` is "". */
bool records_read(struct group *first, const char *name, char text[RECORD_BYTES]);
bool records_is(struct group *first, const char *name, const char *text);
/* Submits the change, on any node, unless the record has this text. It may be lost; records_is shows when it is made.
 */
void records_write(struct group *first, const char *name, const char *text);
/* Submits the removal of a record, which takes effect only if it still has this text. Does nothing below
 * STORE_LEVEL_SETTINGS_REMOVE. Not for shared records: other shards would keep their copies. */
void records_remove(struct group *first, const char *name, const char *text);

#endif
