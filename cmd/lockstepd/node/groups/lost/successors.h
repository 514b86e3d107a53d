/* Groups that were lost, and the new groups that replace them (docs/internals/PROOFS.md, Regions). An operator decides
 * that a group is lost. The decision is stored in the dataset of all other groups, as settings (store/settings.h), so
 * every node learns of it. Each step is recorded in all other groups before the next one begins:
 *
 *   successor-of-OLDUUID  "NEWUUID HOME"  the old group is closed: nodes retire their copies, and no group opens any
 *                                         more what the old one has given to it
 *   source-of-NEWUUID     "NODE"          the new group begins with the copy of this node
 *   followers-of-NEWUUID  "yes"           the new group runs: all other nodes follow it
 *
 * A merge group whose region is gone *ends*: its successor is a tombstone (cmd/files/merge_uuid.h), which never runs.
 * Nodes drop their copies (control/regions/endings.h). A group that is added under the same name follows the tombstone.
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_SUCCESSORS_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_SUCCESSORS_H

#include "cmd/lockstepd/node/node.h"

struct successor {
    uint8_t uuid[16];
    char home[CONFIG_REGION_MAX + 1];
    uint64_t source; /* the node whose copy starts the new group, or 0 if that is not decided */
    bool runs;
    bool has_ended;       /* `uuid` is a tombstone */
    bool is_agreed;       /* all groups that are not lost themselves have the records above */
    unsigned generations; /* how many new groups there were since this node's copy; from 1 */
};

/* Finds the group that replaces this node's group `i`, as far as this node knows. Returns false if it was not lost. */
bool successor_find(struct node *node, unsigned i, struct successor *successor);
/* True if the settings of `group` record that the group with this uuid was lost. */
bool successor_is_recorded(struct group *group, const uint8_t uuid[16]);
/* Returns the origin that gets the shares of the ended merge group `uuid`, by the settings of `group`, or 0 if none. */
uint32_t successor_share_recipient(struct group *group, const uint8_t uuid[16]);
/* True if the settings of `group` record that the group `uuid`, or one of its successors, has ended. */
bool successor_is_tombstone(struct group *group, const uint8_t uuid[16]);
/* Replace `uuid`, `home` and `source` by those of the newest successor that the settings of `group` record. They stay
 * as they are if there is no successor. */
void successor_follow(struct group *group, uint8_t uuid[16], char home[CONFIG_REGION_MAX + 1], uint64_t *source);
/* True if the settings of `group` record that nodes may follow the group with this uuid. */
bool successor_is_followed(struct group *group, const uint8_t uuid[16]);
/* True if both uuids are equal, or the group `late` is a direct or indirect successor of the group `early`. */
bool successor_comes_after(struct node *node, const uint8_t early[16], const uint8_t late[16]);
/* Retire this node's replicas of lost groups. Call it periodically, and before a group opens a prefix. */
void successors_tick(struct node *node);

enum successor_stage { SUCCESSOR_CLOSE, SUCCESSOR_SOURCE, SUCCESSOR_FOLLOW };
/* Records a step in `group`, which this node leads. `uuid` is that of the old group for SUCCESSOR_CLOSE, and of the new
 * one otherwise. A step that is recorded already stays as it is. If other groups have recorded another value, that one
 * is recorded here, too. Returns false if this node is stopping or memory runs out. */
bool successor_record(struct node *node, struct group *group, enum successor_stage step, const char *uuid,
                      const char *value);

#endif
