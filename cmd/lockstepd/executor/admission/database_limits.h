/* Inside the executor: enforces `database-limits` (store/database_rules.h). The leader evicts from a database that is
 * above its limit. If it can't, it refuses the writes that add to that database.
 *
 * The limits are soft: writes may pass one by store_database_grace. Keys that arrive from another
 * shard or region are never refused. Only maxmemory protects the node (admission.h). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_DATABASE_LIMITS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_ADMISSION_DATABASE_LIMITS_H

#include "store/database_rules.h"

struct executor;

/* Sets of databases are bit masks. */
struct database_limits {
    /* public, read only */
    unsigned limited; /* the databases that have a limit */
    /* public, for eviction.c */
    unsigned exhausted; /* the databases above their limit in which the last search found no victim */
    uint64_t evicting_bytes[STORE_DATABASES]; /* size of the keys whose eviction is not applied yet */
};

/* Call when executor_config.settings has changed. */
void database_limits_configure(struct executor *ex);
/* Returns by how many bytes the database exceeds its limit after the evictions in flight. */
uint64_t database_limits_excess(const struct executor *ex, unsigned database);
/* The databases that are above their limit and can't be evicted from. */
unsigned database_limits_full(const struct executor *ex);
/* Evicts for a write of `bytes`, if it adds to a database above its limit. Returns the static text of the error if that
 * database is full, and otherwise NULL. What scripts write is checked while they run (store_speculation). */
const char *database_limits_check(struct executor *ex, const struct store_request *in, uint64_t bytes);
/* True if a write that adds at most `bytes` fits into its databases, even if all `in_flight` bytes go there first.
 * Otherwise it must be measured, as MOVE always is. A plain command fits if it begins within the grace. */
bool database_limits_admit(const struct executor *ex, const struct store_request *in, uint64_t bytes,
                           uint64_t in_flight);

#endif
