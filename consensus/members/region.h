/* Regions of servers, and the placement of a group's voters. A server's region is the word after its address in the
 * configuration entry: "peer-host:port,client-host:port eu". Pure functions. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_REGION_H
#define LOCKSTEP_CONSENSUS_MEMBERS_REGION_H

#include <stdbool.h>
#include <stddef.h>

#define REGION_NAME_MAX 16u /* bytes, without the NUL */

/* True if the name has 1 to 16 bytes of a-z, 0-9 and "-", and begins with a letter. */
bool region_name_is_valid(const char *name);
/* A group is named like a region, or is the merge group of one: the region's name, cut to 15 bytes, and "+". */
bool region_group_name_is_valid(const char *name);
void region_merge_group(const char *region, char name[REGION_NAME_MAX + 1]);
bool region_has_merge_group(const char *region, const char *name);
/* Returns the region in a server's address, or "" if it has none. The result points into `address`. */
const char *region_of(const char *address);

/* Settings of a group, which its configuration entry holds (from feature level 3 on). */
struct placement {
    char home[REGION_NAME_MAX + 1]; /* the region whose clients write here, or "" if the group has no regions */
    bool survives_region;           /* voters span several regions, so that one can be lost; else all are in `home` */
    bool reads_everywhere; /* nodes of all regions may hold read grants; else only those of the leader's region */
};

/* True if the server with this address is in the home region, or if the group has none. */
bool placement_is_home(const struct placement *placement, const char *address);
bool placement_equals(const struct placement *a, const struct placement *b);

#endif
