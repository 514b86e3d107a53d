/* The option --data of `lockstep restore` and `lockstep recover`. All nodes of a new cluster must begin with the same
 * content. So the first command prints where its data end, and the commands for the other nodes check that. They also
 * check the version of Lockstep and its feature level: another version may build a different dataset from the same
 * data. It may divide the keys among the groups in another way, or choose other revisions. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_DATA_END_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_DATA_END_H

#include "cmd/files/dataset.h"
#include "cmd/files/point.h"
#include "cmd/lockstep/files/restore/new_cluster.h"

#define DATA_ENDS_VERSION_MAX 32u
#define DATA_ENDS_SUSPENDED "-suspended"
/* The value is "VERSION-levelLEVEL/", with DATA_ENDS_SUSPENDED before the slash after --suspend-ledgers, and
 * "INDEX:TERM:DIGEST" for each group, separated by commas. */
#define DATA_ENDS_TEXT_MAX (DATA_ENDS_VERSION_MAX + sizeof DATA_ENDS_SUSPENDED + (size_t)NEW_CLUSTER_GROUPS_MAX * 60u)

struct data_ends {
    struct point_end at[NEW_CLUSTER_GROUPS_MAX]; /* the first group first */
    unsigned n;                                  /* 0: the option was not given */
    char version[DATA_ENDS_VERSION_MAX];         /* version and feature level of the first command; "": unknown */
    bool suspends;                               /* the command had --suspend-ledgers */
};

/* Parses the option's value; `ctx` is the struct data_ends. On failure, prints a message. */
bool data_ends_take(void *ctx, char *text);
/* True if this version made the first node, or if there is no --data to compare with. Otherwise `error` says what to
 * do. Call it before loading. */
bool data_ends_same_version(const struct data_ends *wanted, char error[POINT_ERROR_MAX]);
struct point_end data_end_of(const struct dataset *dataset);
void data_ends_format(const struct data_ends *ends, char text[DATA_ENDS_TEXT_MAX]);
/* True if the data loaded from `source` end where --data says. On failure, `error` says what to do. */
bool data_ends_check(const struct data_ends *wanted, const struct data_ends *loaded, const char *source, bool recover,
                     char error[POINT_ERROR_MAX]);

#endif
