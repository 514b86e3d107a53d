/* Prints the replies of LOCKSTEP SHARD for people, in 80 columns. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_PRINT_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_PRINT_H

#include <jansson.h>

#define SHARD_PROGRESS_MAX 160u

/* Prints a reply to STATUS: the table of shards, what is wrong, and what the balancer does. */
void shard_print_status(const json_t *status);
/* Formats a STATUS reply as "1024 of 8192 slots moved, 1.2 GiB to go, about 3m10s left"; "" without a plan. */
void shard_format_progress(const json_t *status, char text[SHARD_PROGRESS_MAX]);
/* Prints the reply to a dry run. */
void shard_print_plan(const json_t *plan);

#endif
