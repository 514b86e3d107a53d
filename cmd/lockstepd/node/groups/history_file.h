/* The file `history` of a group's folder: a copy of the group's history (consensus/members/history_id.h), written once
 * that is committed. With it a node that has just started knows its history before it has loaded a snapshot, and
 * without a quorum. Blocking. Format: docs/internals/FORMATS.md, section Data directory. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_HISTORY_FILE_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_HISTORY_FILE_H

#include "consensus/members/history_id.h"

/* Returns the stored history. Its id is 0 if the file is missing or damaged. */
struct history_id history_file_read(const char *dir);
/* Stores the history. Returns false and sets errno on failure. */
bool history_file_write(const char *dir, const struct history_id *history);

#endif
