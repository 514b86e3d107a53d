/* The stages of replica_open. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_OPEN_H
#define LOCKSTEP_CONSENSUS_REPLICA_OPEN_H

#include "consensus/replica.h"

/* Fill in defaults and check every bound. */
enum replica_status replica_config_check(struct replica_config *config, const char **error);
/* The second half of opening, once the newest snapshot is loaded, or there is none: open the log and start libraft. */
enum replica_status replica_open_log(struct replica *r, const char **error);
/* The last stage of replica_open_log. If a damaged log was set aside, this waits until the salvaged entries are
 * copied. */
enum replica_status replica_open_core(struct replica *r, const char **error);
/* Set the error text, which is valid until the next call, and return `status`. */
enum replica_status replica_open_fail(const char **error, enum replica_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Like replica_open_fail for REPLICA_NO_MEMORY, with one text that names the remedies. */
enum replica_status replica_open_no_memory(const char **error);

/* What to do when the data needs more memory than the process may use. */
#define REPLICA_MORE_MEMORY "Give it more memory. Or remove this node from the cluster, and add one that has enough"

#endif
