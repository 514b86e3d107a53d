/* Creates a new local replica: of the successor of a lost group (successors.h), of a group that was added
 * (additions.h), or of a group whose replica here is damaged. The running node writes an *order* to the file `renewal`,
 * and restarts. The next start creates the new folder before it opens any group, and is repeated if it is interrupted.
 * The old folder stays, for `lockstep dump`.
 *
 * One node, the source, makes the new group's first snapshot from its old replica. The other nodes start empty, and get
 * the dataset from the source. Format of the file: docs/internals/FORMATS.md, section Data directory. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_RENEWAL_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_RENEWAL_H

#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/node/node_dir.h"

enum renewal_begun {
    RENEWAL_NOTHING, /* there is nothing to do now: `*waits` is NULL, or says what a new group waits for */
    RENEWAL_RESTART, /* restart the node */
    RENEWAL_IO       /* errno says why */
};
/* Writes the order for the replica that is to be created next. */
enum renewal_begun renewal_begin(struct node *node, const char **waits);
/* Writes the order to replace the replica of group `i` by an empty one, numbered `copy`. This node must not be a voter
 * of the group, since it loses its Raft state. Restart the node afterwards. Returns false and sets errno on failure. */
bool renewal_begin_copy(struct node *node, unsigned i, unsigned copy);
/* True if this node may restart automatically to join a new group: it votes in no group that still exists, and it is
 * next among the nodes of its region. */
bool renewal_needs_nobody(struct node *node);

/* Call at startup. Executes the stored orders, if any. Blocks while it loads the group's dataset and writes a snapshot.
 * If the old replica can't be read, this is logged, and the node keeps that replica. */
enum start_error renewal_run(struct node_dir *dir, uint64_t id, struct log *log);

#endif
