/* Shared by the files of the router. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_INTERNAL_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_INTERNAL_H

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/router/legacy.h"
#include "cmd/lockstepd/router/queue.h"
#include "cmd/lockstepd/util/block_pool.h"
#include "consensus/plant.h"

#define ROUTER_TICK_MS 100u
#define ROUTER_TIMEOUT_MS_MIN 2000u

/* The health of one node in one group, as the probes of node_choice.c show it. */
struct node_health {
    uint64_t id;
    uint64_t progress; /* the value in its last answer to a probe */
    uint64_t avoid_until_ms;
    uint32_t stalled_ms;
    bool is_slow;      /* the node has called itself slow in its last probe */
    bool has_advanced; /* `progress` has changed since the last probe */
};

#define ROUTER_RECENT_SLOTS 64u

struct recent_slot {
    uint16_t slot;
    uint16_t credit; /* how many uses of other slots it takes to evict this one; 0 if the entry is free */
};

/* Slot owners and node health for the groups of one name. */
struct router_map {
    uint8_t owners[KEY_SLOTS];                      /* from shards_owner */
    uint64_t used;                                  /* a bit for each shard that has slots */
    struct recent_slot recent[ROUTER_RECENT_SLOTS]; /* the slots of recent coordinated requests, by their low bits */
    uint64_t awaited, probed; /* a bit for each shard that gets the next probe, and that got the last one */
    struct node_health health[STORE_SHARDS_MAX][REPLICA_SERVERS_MAX]; /* in the order of the members */
};

struct router {
    struct router_config config;
    struct shards *shards;
    struct router_module {
        struct shards_module module;
        struct router *router;
        struct group *group;
    } modules[CONFIG_GROUPS_MAX];
    struct tunnels *tunnels;
    struct list queues;
    struct router_map *maps;                /* indexed by node_number_of; NULL if shards were never on */
    uint64_t version;                       /* rises when any slot changes its owner; starts at 1 */
    uint64_t unlinked_ms[STORE_SHARDS_MAX]; /* for how long no node of the shard could be used */
    uint64_t last_closed;                   /* the highest store_tag.opened that a shard has reported as fenced */
    uint64_t ticks;
    uint64_t idle_ms_max;   /* idle_links_timeout_ms, at the last tick */
    uint64_t arrivals;      /* counts the requests */
    struct key_holds holds; /* the keys that writes of closed connections hold (closed.h) */
    struct router_stats stats;
    struct block_pool spare;
    struct routed *reserved;
    struct store_request_reader reader;
    bool is_sharded, is_leaving, has_left;
};

enum routed_state { ROUTED_QUEUED, ROUTED_SENT, ROUTED_IN_DOUBT, ROUTED_DONE };

/* What decides the coordinator of a request (coordinators.c). */
struct choice {
    bool is_made;
    bool is_bound; /* only the shard of `slot` may coordinate the request */
    uint16_t slot; /* the slot whose shard coordinates, or STORE_NO_SLOT if the request names none */
};

/* One request in a queue. */
struct routed {
    struct list link; /* in queue->requests */
    struct router_queue *queue;
    enum routed_state state;
    struct exec_request *request; /* the owner's request, or NULL for a barrier */
    /* `in` is set only while router_submit runs. With a slot, `to.shard` is the one that was tried last. */
    struct router_input input;
    uint8_t *body; /* the body of its wire message. NULL while this node's executor has the request */
    bool may_change;
    struct router_hold hold;
    uint64_t arrival;    /* router.arrivals when it was submitted */
    uint32_t script;     /* the script's hash, if crossings.h guessed the destination; 0: none */
    uint64_t expires_us; /* as exec_history.expires_us */
    uint64_t refused_ms; /* when it was first declined or found no node; 0: never */
    uint64_t at_ms;      /* queued: the end of its backoff. Sent: when it was sent */
    /* Sent */
    struct upstream *upstream; /* NULL: sent to this node's executor */
    struct list lane_link;
    uint64_t offset;  /* the request's position in the tunnel's byte stream */
    uint64_t sent_us; /* when a write was put into a tunnel */
    bool is_streamed; /* the executor gives the reply straight to the owner */
    /* In doubt */
    const struct routed *barrier;
    /* Done, or declined */
    enum exec_outcome outcome;
    const char *error; /* a static error text that replaces `reply` */
    struct resp_buffer reply;
    /* The command that argv[0] names, if a read-only variant runs instead (store_command_as_read); or NULL. */
    const struct store_command *named;
    struct choice choice;
    bool is_widened;             /* a shard has declined it, so the first shard coordinates it */
    bool is_resolved_by_barrier; /* resolved by a barrier, so no remote session tracks its reads */
    struct exec_request local;   /* must be last: router_submit does not zero it */
};

/* The opener's end of a tunnel. A queue has at most one for each shard. */
struct upstream {
    struct router_lane lane;
    struct list link; /* in queue->upstreams */
    struct router_queue *queue;
    struct tunnel *tunnel;
    struct shard_peer peer;
    struct group *group;  /* the group of the last request */
    uint64_t identity;    /* shards_identity, when it was opened */
    struct store_tag tag; /* the tag of the last write */
    uint8_t protocol;
    struct resp_scan legacy;
    struct list traces;           /* traces that await FORWARD_PHASES */
    uint64_t n_timed;             /* counts the requests sent with FORWARD_TIMED */
    uint64_t received, silent_ms; /* tunnel.received at the last tick, and for how long a reply has been awaited */
    uint64_t idle_ms;             /* for how long it has had no request */
    bool tracks;                  /* the client relies on its invalidations */
    bool reports;                 /* requests are sent with FORWARD_REPORTS */
    bool knows_input_ended;       /* FORWARD_INPUT_ENDED has been sent */
    bool is_unfit;                /* the tunnel takes no new request, and closes when it has none left */
};

static inline uint64_t router_now_ms(const struct router *router)
{
    return uv_now(router->config.loop);
}

static inline uint64_t router_now_us(const struct router *router)
{
    return group_now_us(router->modules[0].group);
}

static inline struct router_map *router_map_of(const struct router *router, const struct group *group)
{
    return &router->maps[node_number_of(router->config.node, group)];
}

static inline struct shard_peer router_self(const struct router *router)
{
    return (struct shard_peer){shards_own(router->shards), node_config(router->config.node)->id};
}

static inline bool router_is_self(const struct router *router, struct shard_peer peer)
{
    return peer.shard == router_self(router).shard && peer.id == router_self(router).id;
}

static inline bool lane_is_empty(const struct router_lane *lane)
{
    return list_empty(&lane->sent) && list_empty(&lane->declined);
}

/* Returns the request's latency trace, or NULL if the request is not sampled. */
static inline struct trace *routed_trace(const struct routed *r)
{
    return r->request != NULL ? r->request->trace : NULL;
}

/* Returns the oldest request, or NULL if the queue is empty. */
static inline struct routed *routed_oldest(const struct router_queue *q)
{
    return list_empty(&q->requests) ? NULL : LIST_OWNER(q->requests.next, struct routed, link);
}

/* --- router.c ----------------------------------------------------------------------------------------------------- */

/* True if this node's shard is not in the list of shards any more. Then no node can be chosen. */
bool router_is_retired(const struct router *router);
/* Updates the owner of a slot from the TUNNEL_MOVED with which a remote session has closed its tunnel. */
void router_learn(struct router *router, struct group *group, const struct tunnel_end *end);

/* --- queue.c ------------------------------------------------------------------------------------------------------ */

/* Changes the request's state. No other function does. */
void routed_set_state(struct routed *r, enum routed_state state);
/* Completes the request with `error`, or if that is NULL, with its `reply`. */
void routed_finish(struct routed *r, enum exec_outcome outcome, const char *error);
/* Queues a request again that was not executed. If its deadline has passed, it fails with `error` instead. */
void routed_retry(struct routed *r, const char *error);
/* Takes the reply to a lane's oldest request. The reply is empty if the transport has stored or streamed it. */
void lane_reply(struct router_lane *lane, const struct forward_reply *reply);
/* Passes the replies of completed requests to the queue's owner, in request order. */
void router_deliver(struct router_queue *q);
/* Sends the requests that may be sent, and calls router_deliver. Don't call it from an executor's callback. */
void router_advance(struct router_queue *q);
/* Schedules router_advance for the next loop iteration. */
void router_wake(struct router_queue *q);

/* --- reach.c ------------------------------------------------------------------------------------------------------ */

/* Sets `to.shard` and `head.reach` from the current slot owners. Returns NULL, or an error. If a request with
 * ROUTER_ONE_SHARD spans shards, it also sets `outcome`. */
const char *reach_resolve(struct routed *r);
/* Sends the request to the coordinator, because one of its scripts needs keys of other shards. */
void reach_widen(struct routed *r);

/* --- coordinators.c ----------------------------------------------------------------------------------------------- */

/* Call once for a request with several slots that is queued, so that the earlier ones may share its coordinator. */
void coordinators_note(struct routed *r, const struct store_request *in);
/* Sets the reach of a request that needs a coordinator, and returns that shard. */
unsigned coordinators_choose(struct routed *r);

/* --- body.c ------------------------------------------------------------------------------------------------------- */

/* Copy the request into `body`. Returns NULL, or an error. */
const char *routed_copy_body(struct routed *r, const struct store_request *in);
/* Call when a reply is complete. Makes its buffer fail if the node has no memory to keep it. */
void router_check_reply(const struct router_queue *q, struct resp_buffer *reply);
void routed_drop_body(struct routed *r);
/* Decodes the request into `*in`, valid until the next call. Gives `*words` (free). Returns false if out of memory. */
bool routed_read(const struct routed *r, struct store_request *in, struct iovec **words);

/* --- local.c, upstream.c, barrier.c ------------------------------------------------------------------------------- */

/* Both send a queued request, or return an error. An unfit upstream leaves it queued. */
const char *local_send(struct routed *r);
const char *upstream_send(struct upstream *u, struct routed *r);
/* Returns the queue's upstream to this shard, or NULL if there is none. */
struct upstream *upstream_find(const struct router_queue *q, unsigned shard);
/* Opens a tunnel, or returns NULL if out of memory. Set `is_first` if the client has just turned BCAST on, and so has
 * missed no change. */
struct upstream *upstream_open(struct router_queue *q, struct group *group, struct shard_peer peer, bool is_first);
/* Gives up the queue's tunnels to nodes that have stalled. */
void upstreams_tick(struct router_queue *q);
/* Takes back the requests of a tunnel that ended after `sent` bytes: each is retried, is in doubt, or fails. */
void barrier_take_back(struct upstream *u, uint64_t sent, enum tunnel_reason reason);
void barrier_replied(struct routed *barrier, struct iovec reply);
/* Returns the next request after `r` that waits for this barrier, or NULL if there is none. */
struct routed *barrier_next_in_doubt(const struct routed *barrier, const struct routed *r);

/* --- node_choice.c ------------------------------------------------------------------------------------------------ */

/* Chooses the best node of a shard: this one, else one in this region, else any, else a slow, avoided or stalled one.
 * Followers come before the leader, and `spread` breaks ties. Returns false if no node is linked. */
bool node_choice_make(struct router *router, const struct destination *to, uint64_t spread, struct shard_peer *peer);
/* True if a reply with this outcome suggests that another node of the shard would do better. */
bool node_choice_blames_node(enum exec_outcome outcome);
/* Prefer other nodes for a second. */
void node_choice_avoid(struct router *router, struct group *group, struct shard_peer peer);
/* Call at each tick while a request waits for `peer`. True if it has stalled and another node of its shard has not. */
bool node_choice_await(struct router *router, struct group *group, struct shard_peer peer);
/* Returns true if the link to the chosen node is open. Otherwise it begins to open the link, and the request stays
 * queued: in a tunnel, a write would be in doubt if the node turned out to be dead. */
bool node_choice_open_link(const struct routed *r, struct shard_peer peer);
/* True if `peer` is slow, and a better node of its shard is not. */
bool node_choice_is_slow(struct router *router, struct group *group, struct shard_peer peer);
void node_choice_tick(struct router *router, struct group *group);
/* Handles a health probe or its answer (tunnel_frame.probe). Returns false if the frame is malformed. */
bool node_choice_receive(struct router *router, struct group *group, struct shard_peer from, const uint8_t *frame,
                         size_t len);

/* --- closed.c ----------------------------------------------------------------------------------------------------- */
/* Call when the queue's input has ended. */
void router_hang_up(struct router_queue *queue);
/* Call for each request that is submitted after router_hang_up. */
void routed_hold(struct routed *r);
/* Returns until when the request must wait for a closed connection's write, unless its queue is woken earlier. Returns
 * 0 if it need not wait. */
uint64_t routed_awaits_closed(const struct routed *r);

#endif
