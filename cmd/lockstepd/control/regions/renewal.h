/* Gives this node a new copy of a group: of the group that takes the place of a lost one (successors.h), of a group
 * that was added (additions.h), or, if its copy is damaged, of the same group. The running node writes down what is to
 * be done, and restarts. The next start makes the new folder before it opens any group. If that start is interrupted,
 * the one after it begins again. The old folder stays, for `lockstep dump`.
 *
 * One node, the source, makes the new group's first snapshot of its old copy. The other nodes begin with empty folders,
 * and get the content from the source. Format of the file `renewal`: docs/internals/FORMATS.md, section Data directory.
 */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_RENEWAL_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_RENEWAL_H

#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/node/node_dir.h"

enum renewal_begun {
    RENEWAL_NOTHING, /* there is nothing to do now: `*waits` is NULL, or says what a new group waits for */
    RENEWAL_RESTART, /* restart the node */
    RENEWAL_IO       /* errno says why */
};
/* Write down which copy is to be made next. */
enum renewal_begun renewal_begin(struct node *node, const char **waits);
/* Write down that the copy of group `i` is to be replaced by an empty one with this number. This node must have no vote
 * in the group: it forgets all that it has promised. Then restart the node. False: errno says why. */
bool renewal_begin_copy(struct node *node, unsigned i, unsigned copy);
/* Can this node restart without an operator, to follow a new group? It votes in no group that still exists, and it is
 * its turn among the nodes of its region. */
bool renewal_needs_nobody(struct node *node);

/* At the start: do what was written down, if anything was. Blocks for as long as it takes to load the group's content
 * and to write a snapshot. If the old copy can't be read, the log says so, and the node keeps it. */
enum start_error renewal_run(struct node_dir *dir, uint64_t id, struct log *log);

#endif
