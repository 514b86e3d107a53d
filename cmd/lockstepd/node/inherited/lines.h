/* The text in which inheritable settings are stored and sent: a line "KEY VALUE" for each, where the key is a mark and
 * the option's name. Pure. Format: docs/internals/FORMATS.md, section Inherited settings. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_INHERITED_LINES_H
#define LOCKSTEP_LOCKSTEPD_NODE_INHERITED_LINES_H

#include "cmd/lockstepd/config/config.h"
#include "store/settings.h"

/* All inheritable options fit, with their longest values. */
#define LINES_BYTES (STORE_SETTING_VALUE_MAX + 1)
#define LINES_VALUE_BYTES 2048u

enum lines_mark {
    LINES_NAMED = '=',     /* the node's file or flags have this value */
    LINES_INHERITED = '~', /* this value comes from the cluster */
    LINES_DROPPED = '-',   /* the node no longer names the option. The value identifies the members at that time */
    LINES_FLAG = '!'       /* with the name of a port: the node has had this port before */
};

/* The flag of a node that keeps its defaults, since it ran in a cluster in which nothing was inherited. */
#define LINES_KEEPS_DEFAULTS "keeps-defaults"

/* The flag that ties a record to a group's uuid: a restored cluster has the records of the old one, and its ids. */
#define LINES_GROUP "group"

/* The flag with the members' hosts and client ports, all separated by blanks. It comes with inherited ports. */
#define LINES_MEMBERS "members"

/* Finds the line with this mark and name, or returns false if there is none. `value` may be NULL. */
bool lines_find(struct iovec text, enum lines_mark mark, const char *name, char value[LINES_VALUE_BYTES]);
void lines_add(char text[LINES_BYTES], enum lines_mark mark, const char *name, const char *value);

/* Iterates over the inheritable options. Begin with NULL; NULL follows the last. */
const struct config_option *lines_next_option(const struct config_option *option);
/* The name of the replicated setting that has the cluster's value of the option. */
void lines_setting_name(const struct config_option *option, char name[STORE_SETTING_NAME_MAX]);
/* Gets the cluster's value of the option, or "" if the cluster has none or the default. */
void lines_stored_value(const struct store *store, const struct config_option *option, char value[LINES_VALUE_BYTES]);
/* Adds the line LINES_MEMBERS, which lists the host and client port of every member but `except`. */
void lines_add_members(char text[LINES_BYTES], const struct replica_info *info, uint64_t except);

#endif
