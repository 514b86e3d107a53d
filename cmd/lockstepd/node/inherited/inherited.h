/* Settings that a node inherits from the cluster unless its own file or flags name them.
 *
 * Each member keeps a *record* in the replicated settings of its shard: what it names, what it has inherited, and what
 * it has named before. The leader derives the cluster's value of each option from the records of the voters:
 *
 * - If a majority names the same value, that is the cluster's.
 * - If no member names it, and a majority has dropped its line since the members last changed, the default returns.
 * - Otherwise the value stays. So it outlives the nodes that have named it.
 *
 * The first shard decides for all shards, except about ports. A node that has run below LEVEL_INHERITED keeps the
 * defaults that it had, so that no upgrade changes it. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_INHERITED_INHERITED_H
#define LOCKSTEP_LOCKSTEPD_NODE_INHERITED_INHERITED_H

#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/inherited/lines.h"

#define INHERITED_RECORD_PREFIX "options-of-node-"

/* The node embeds this struct. */
struct inherited {
    /* private */
    struct config *config;
    const char *folder;
    char named[LINES_BYTES];              /* the lines of the record that file and flags give */
    char cached[LINES_BYTES];             /* what cache.h holds */
    uint64_t fresh_us, keeps_up_until_ms; /* the latest replica_fresh_us, and for how long its advance counts */
    bool keeps_defaults, has_ticked;
    bool cache_is_stale;       /* the last write of the cache has failed */
    uint64_t next_cache_ms;    /* when that write is retried */
    unsigned n_rewrites;       /* how often the configuration had been rewritten when `named` was made */
    uint64_t digest;           /* the digest of the settings and members when there was last nothing to do */
    uint64_t next_ms;          /* no write is submitted again before this time */
    uint64_t differs_since_ms; /* since when a member differs, or 0 if none does */
    struct config_difference found;
};

/* `config` and `folder`, that of the first group, are borrowed. */
void inherited_init(struct inherited *inherited, struct config *config, const char *folder);
/* Call it every 100 ms or so. Returns true if the configuration has changed. */
bool inherited_tick(struct inherited *inherited, struct group *first, uint64_t now_ms);
/* True if the node's copy of the first group follows the leader's, so that a tick takes the cluster's settings. */
bool inherited_keeps_up(struct inherited *inherited, struct group *first, uint64_t now_ms);

#endif
