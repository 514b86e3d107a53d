/* Finds the leader of a cluster, and gives it administrative commands. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_LEADER_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_LEADER_H

#include <string.h>

#include "cmd/lockstep/cluster/view/node_status.h"
#include "cmd/topology/answer.h"

#define LEADER_REPLY_MAX 300

/* Asks the seeds in turn who leads, then the leader itself for its status. If there is no leader, `error` says why. */
bool leader_find(const struct seeds *seeds, unsigned timeout_ms, struct node_status *leader, struct address *address,
                 char error[CONNECTION_ERROR_MAX]);

struct leader_search {
    const struct seeds *seeds;
    const char *shard; /* the shard whose leader is wanted; "": any */
    unsigned timeout_ms;
};
/* Like leader_find, for a caller that acts on the status: a deposed or replaying leader may show old members. */
bool leader_find_current(const struct leader_search *search, struct node_status *leader, struct address *address,
                         char error[CONNECTION_ERROR_MAX]);

/* Sends one command. `reply` gets the RESP type and the text of the reply, for example "-ERR ..."; or '!' and the
 * reason why there was no reply. Returns true if there is a reply that is no error. */
bool leader_ask(const struct address *address, unsigned timeout_ms, int argc, const char *const *argv,
                char reply[LEADER_REPLY_MAX]);
/* Returns the part of such a reply that is shown to the operator: without the type, and without the code ERR. */
static inline const char *leader_reason(const char *reply)
{
    return strncmp(reply, "-ERR ", 5) == 0 ? reply + 5 : reply + 1;
}

#endif
