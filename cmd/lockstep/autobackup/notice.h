/* Reports the newest restore point to the nodes of a cluster, so that they notice if the backup service dies. The nodes
 * also remember the repository's location, which reveals a repository that has been emptied. Blocks. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_NOTICE_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_NOTICE_H

#include "cmd/lockstep/client/connection.h"

struct notice {
    const char *place;              /* the repository's absolute path, or s3://BUCKET/PREFIX */
    uint64_t history;               /* the history id of the first shard's first group at `point_ms`; 0: none */
    uint64_t point_ms;              /* the newest point that can be restored, since 1970; 0: none is left */
    uint64_t age_ms_max;            /* the age of that point at which the next one is overdue; 0: never */
    uint64_t rehearsal_ms;          /* the point of the last good rehearsal; 0: none */
    uint64_t rehearsal_deadline_ms; /* when the next is due, since 1970; 0: never; 1: the last rehearsal failed */
};

/* Sends the notice. Returns true if a node has accepted it, or if the nodes are too old to accept notices. */
bool notice_send(const struct seeds *seeds, unsigned timeout_ms, const struct notice *notice,
                 char error[CONNECTION_ERROR_MAX]);

enum notice_lookup_result { NOTICE_NONE, NOTICE_KNOWN, NOTICE_UNANSWERED /* `error` says why */ };
/* Asks the cluster whether it has had a repository at this location. Nodes that are too old for notices know of
 * none. */
enum notice_lookup_result notice_lookup(const struct seeds *seeds, unsigned timeout_ms, const char *place,
                                        char error[CONNECTION_ERROR_MAX]);

#endif
