/* Gets requests executed in whichever group and shard owns their keys (docs/internals/ARCHITECTURE.md, section
 * Routing). This header is for the owner of a node's router. Knows nothing of sessions. Loop thread only.
 *
 *   destination  where keys belong
 *   reach        one shard, or the coordinator
 *   queue        the order of requests, their states and their retries
 *   operation    rounds of parallel subrequests, also without a client
 *   local        the transport to this node's executors
 *   upstream     the transport to remote sessions, over tunnel, wire and legacy
 *   fence        what became of the writes of a lost tunnel
 *   choice       which node of a shard gets the requests */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_ROUTER_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_ROUTER_H

#include "cmd/lockstepd/router/destination.h"
#include "cmd/lockstepd/router/tunnel.h"

#define ROUTER_SEVERAL_SHARDS STORE_SHARDS_MAX

struct router;

struct router_config {
    struct node *node;
    uv_loop_t *loop;
    struct steps *steps;
    struct timeouts *timeouts;
    bool (*accept)(void *ctx, struct tunnel *tunnel); /* as in tunnels_config */
    bool (*is_fit)(void *ctx, struct group *group);   /* may this node execute requests in that group now? */
    void *ctx;
};

/* Of this node's plain clients, while there are several shards. */
struct router_stats {
    uint64_t requests;
    uint64_t coordinated; /* of these, executed by the coordinator */
    uint64_t validated;   /* ... or answered by a validated read */
    uint64_t conflicts;   /* validated reads that have failed */
    /* Waits at a change of shard, which ROUTER_SLOT_ORDER would have spared. */
    uint64_t pipeline_waits, pipeline_wait_us;
};

/* The node's shards stop and free it. All queues are closed before it is freed. NULL: out of memory. */
struct router *router_attach(const struct router_config *config);
/* Read the owners of all slots. Without `is_sharded`, they are this node's. False: out of memory; call it again. */
bool router_follow_owners(struct router *router, bool is_sharded);
/* True if this node's shard owns the slot, as far as the router knows. */
bool router_owns(const struct router *router, const struct group *group, unsigned slot);
unsigned router_owner(const struct router *router, const struct group *group, unsigned slot);
unsigned router_owner_of_key(const struct router *router, const struct group *group, struct iovec key);
/* The shard of the keys that a request names, or ROUTER_SEVERAL_SHARDS. */
unsigned router_shard_of(const struct router *router, const struct destination *to, const struct store_request *in);
/* May requests use several slots? That depends on the feature levels of all shards. */
bool router_spans(const struct router *router, const struct group *group);
/* False if the first shard has no leader that this node knows of. */
bool router_has_coordinator(const struct router *router, const struct group *group);
/* The text, SHA-1 or name of the script that a command runs, also inside IDMP or CHECK. Empty: it runs none. */
struct iovec router_script_of(const struct store_request *command);
/* Sessions add to them. */
struct router_stats *router_stats(struct router *router);
/* A bit for each shard that has slots in the groups of this name. NULL: in any group. */
uint64_t router_shards_of(const struct router *router, const struct group *group);
/* For how long a request waits for a node of its shard. */
uint64_t router_timeout_ms(const struct router *router);

#endif
