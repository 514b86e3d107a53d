/* A node of the pool while it is no member (docs/internals/POOL.md). It announces itself to the first shard's leader,
 * whose answer says whether it waits, becomes a spare of some shard, or founds one. Before there is a cluster, that
 * order comes from `lockstep init`. Blocking, and used before the loop runs. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SPARE_POOL_NODE_H
#define LOCKSTEP_LOCKSTEPD_NODE_SPARE_POOL_NODE_H

#include <stdatomic.h>
#include <uv.h>

#include "cmd/lockstepd/config/config.h"
#include "cmd/topology/pool_message.h"
#include "net/tls/tls.h"

struct pool_node {
    atomic_bool is_cancelled; /* pool_node_ask asks no further node */
    /* private */
    const struct config *config;
    const struct certificates *certificates;
    struct pool_notice notice;
    uint64_t problem_ms, pause_ms; /* when a shard last refused the node, and how long the notice says so */
    char stored[POOL_MEMBERS_BYTES];
    uv_mutex_t lock; /* protects the fields below */
    char first_shard[POOL_MEMBERS_BYTES];
    struct pool_order from_init;
};

/* Borrows `config`. */
void pool_node_init(struct pool_node *node, const struct config *config);
/* For a running member: pool_node_ask then writes no file, and may run on another thread, with these `certificates`. */
void pool_node_set_member(struct pool_node *node, const uint8_t uuid[16], uint64_t history, const char *first_shard,
                          const struct certificates *certificates);
void pool_node_fini(struct pool_node *node);
/* Asks for an order. `problem` is why a shard refuses the node, or "". If no leader has answered, the order is
 * POOL_REFER, and its `text` says why. */
struct pool_order pool_node_ask(struct pool_node *node, const char *problem);
/* Implements peers_config.query for a struct pool_node. Any thread. */
size_t pool_node_query(void *node, const void *frame, size_t len, const struct tls *tls, void *answer);

/* Returns the notice by which a node with these options describes itself. Any thread. */
struct pool_notice pool_node_describe(const struct config *config, enum pool_state state);
struct pool_address pool_address_of(const struct config_member *member);
/* Parses the next line of an order's members, and advances `*text`. Returns false at the end, or if it is malformed. */
bool pool_members_next(const char **text, struct config_member *member);
/* Stores the first shard's members, for the next time that the node waits. Returns false and sets errno on failure. */
bool pool_node_remember(const char *dir, const char *first_shard);

/* Until a new shard has data, the file `pool-founding` holds what its initial members would have in their
 * configuration. The first two functions return false and set errno on failure. */
bool pool_founding_store(const char *dir, const struct pool_order *order);
bool pool_founding_end(const char *dir);
bool pool_founding_exists(const char *dir);
/* Gives `config` the id, the member lines and shard-of. Returns false if the file is damaged. */
bool pool_founding_apply(struct config *config);

#endif
