/* Gets requests executed in whichever group and shard owns their keys (docs/internals/ARCHITECTURE.md, section
 * Routing). This header is for the owner of a node's router. Knows nothing of sessions. Loop thread only.
 *
 *   destination  where keys belong
 *   reach        one shard, or a coordinator
 *   coordinators which shard coordinates
 *   queue        the order of requests, their states and their retries
 *   closed       the order of a closed connection's writes and later ones
 *   operation    rounds of parallel subrequests, also without a client
 *   local        the transport to this node's executors
 *   upstream     the transport to remote sessions, over tunnel, wire and legacy
 *   barrier      what became of the writes of a lost tunnel
 *   node_choice  which node of a shard gets the requests */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_ROUTER_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_ROUTER_H

#include "cmd/lockstepd/router/destination.h"
#include "cmd/lockstepd/router/tunnel.h"

#define ROUTER_SEVERAL_SHARDS STORE_SHARDS_MAX

struct router;

struct router_config {
    struct node *node;
    uv_loop_t *loop;
    struct deferred_queue *steps;
    struct timeouts *timeouts;
    bool (*accept)(void *ctx, struct tunnel *tunnel); /* as in tunnels_config */
    bool (*is_fit)(void *ctx, struct group *group);   /* true if this node can serve the group now */
    void *ctx;
};

/* Counts requests of this node's non-cluster clients, while there are several shards. */
struct router_stats {
    uint64_t requests;
    uint64_t coordinated; /* requests that the coordinator has executed */
    uint64_t validated;   /* requests that a validated read has answered */
    uint64_t conflicts;   /* validated reads that have failed */
    /* Waits for requests to another shard, which ROUTER_SLOT_ORDER would have avoided. */
    uint64_t pipeline_waits, pipeline_wait_us;
};

/* Creates the router, or returns NULL if out of memory. The node's shards stop and free it after all queues close. */
struct router *router_attach(const struct router_config *config);
/* Reloads the owners of all slots; without `is_sharded`, this node owns all. Returns false if out of memory: retry. */
bool router_follow_owners(struct router *router, bool is_sharded);
/* True if this node's shard owns the slot, as far as the router knows. */
bool router_owns(const struct router *router, const struct group *group, unsigned slot);
unsigned router_owner(const struct router *router, const struct group *group, unsigned slot);
unsigned router_owner_of_key(const struct router *router, const struct group *group, struct iovec key);
/* Returns the shard of the keys that a request names, or ROUTER_SEVERAL_SHARDS. */
unsigned router_shard_of(const struct router *router, const struct destination *to, const struct store_request *in);
/* True if a request may use several slots, which depends on the feature levels of all shards. */
bool router_spans(const struct router *router, const struct group *group);
/* True if this node knows a leader of the first shard, or if shards are off. */
bool router_has_coordinator(const struct router *router, const struct group *group);
/* Returns the text, SHA-1 or name of the script that a command runs, also in IDMP or CHECK, or else an empty text. */
struct iovec router_script_of(const struct store_request *command);
/* Returns the counters. They are writable, since sessions update them too. */
struct router_stats *router_stats(struct router *router);
/* Returns a bit for each shard that has slots in the groups of this name, or in any group if `group` is NULL. */
uint64_t router_shards_of(const struct router *router, const struct group *group);
/* Returns how long a request waits for a node of its shard. */
uint64_t router_timeout_ms(const struct router *router);

#endif
