/* Decides which prefixes a replacement group must not claim. It starts from a replica of a lost group, which may
 * predate that group's last handovers. To keep any key from having two owners, the new group's order (renewal.h) has
 * two kinds of lines about prefixes:
 *
 *   away GROUP HEX    another group has opened the prefix: its keys are not the new group's, whatever the copy says
 *   owner GROUP HEX   the living groups say that this living group has the keys of the prefix, or else the new
 *                     one may have them */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_INHERITANCE_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_REGIONS_INHERITANCE_H

#include <stdio.h>

#include "cmd/lockstepd/node/node.h"

/* Write the lines for the group that takes the place of group `i`. Loop thread only. */
void inheritance_write(FILE *order, struct node *node, unsigned i);
/* Like inheritance_write, for an added group that starts without keys. It may replace a group that had a prefix and had
 * assigned a part of it to another group: such parts are `away`. */
void inheritance_write_parts(FILE *order, struct node *node, const char *name);
/* Reads the lines up to "end", and adapts the copy with which the new group of this name begins. Returns false if a
 * line is damaged, there are too many prefixes, or memory runs out. */
bool inheritance_take(FILE *order, const char *group, struct store *store);

#endif
