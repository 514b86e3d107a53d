/* What this node knows of the shards of its cluster, and its messages to their nodes (docs/internals/SHARDS.md). Every
 * node has this object. In a cluster with one shard it is off, and has no links.
 *
 * The first shard's log holds the list of shards. Each shard's own log decides which slots it owns (store/slots.h).
 * Nodes gossip about both, and about their leaders and addresses. Leaders store what they have learned, so that a
 * shard restarts without the others. Knows nothing of sessions and sockets. Loop thread only.
 *
 * A node has one such object for each of its groups. It is about the groups of that name in all shards: their leaders,
 * their slots, and the frames between them. The list and the links are those of the first group's object. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_SHARDS_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_SHARDS_H

#include "cmd/lockstepd/node/members.h"
#include "store/slots.h"
#include "cmd/files/shard_text.h"

struct shards;

/* Returns the object of the node's first group. */
struct shards *node_shards(struct node *node);
/* Returns the object of the node's next group, in the order of node_group, or NULL after the last. */
struct shards *shards_next(const struct shards *shards);
/* Returns the object of another group of the same node. */
struct shards *shards_of(const struct shards *shards, const struct group *group);
struct group *shards_group(const struct shards *shards);
struct node *shards_node(const struct shards *shards);
/* True in a secondary shard. False in the first shard, and without shards. */
bool shards_is_further(const struct shards *shards);
/* Returns the 16-byte uuid of this node's shard: that of its first group, or of the lost group that it replaced. */
const uint8_t *shards_uuid(const struct shards *shards);

/* --- The directory ------------------------------------------------------------------------------------------------ */

struct shard_member {
    uint64_t id;
    char host[SHARD_HOST_MAX + 1];
    char region[CONFIG_REGION_MAX + 1]; /* its region, or "" if there are none or it is not known yet */
    unsigned port, peer_port;
    unsigned redirect_port; /* its redirect-port, or 0 if it has none or that is not known */
    bool is_linked;         /* it is linked to this node, or is this node */
};

struct shard {
    unsigned number; /* below STORE_SHARDS_MAX; 0: the first shard */
    char name[SHARD_NAME_MAX + 1];
    uint8_t uuid[16];
    bool is_draining; /* it is being removed */
    uint64_t term;
    uint64_t leader; /* the last known leader, maybe of an earlier term; 0: none ever was */
    bool is_led;     /* the leader is linked, and says that it leads */
    unsigned level;  /* the highest feature level that one of its leaders has reported; 0: none has */
    struct shard_member members[REPLICA_SERVERS_MAX];
    unsigned n_members;
};

/* True if the cluster is sharded, according to this node's replica. */
bool shards_are_on(const struct shards *shards);
/* True if shards are on, or if this node lacks the list but its uuid or another shard's node shows that one exists. */
bool shards_are_known_to_exist(const struct shards *shards);
/* True if this node refuses some keys for good: it lacks their group, or they are merge keys of a shard that has no
 * node in its region. `shards` must be the first group's object. */
bool shards_refuse_keys(const struct shards *shards);
/* True if requests may use several slots: no shard is known to be below the feature level of transactions. */
bool shards_have_transactions(const struct shards *shards);
/* True if the list of shards has no secondary shard below this feature level. */
bool shards_secondaries_have_level(const struct shards *shards, unsigned level);
/* True if this node's shard is not, or no longer, part of the cluster, or has lost data. It then serves no client. */
bool shards_is_outside(const struct shards *shards);
/* Like shards_is_outside, but false while a restarted node has yet to replay its shard's joining or to be confirmed
 * (confirmation.h). Only this function's result may be reported. */
bool shards_is_surely_outside(const struct shards *shards);
/* True if the store has changes that the directory and the modules only see at the end of this loop iteration. */
bool shards_are_behind(const struct shards *shards);
/* Returns the number of this node's shard, or 0 while shards are off. */
unsigned shards_own(const struct shards *shards);
/* Returns the shard with this number, borrowed until the loop iteration ends, or NULL if there is none. */
const struct shard *shards_get(const struct shards *shards, unsigned number);
/* Returns a value that distinguishes the shard from others that have had its number, or 0 if there is no such shard. */
uint64_t shards_since(const struct shards *shards, unsigned number);
/* Like shards_since, except that on the first shard's nodes it does not change when sharding is turned off or on. */
uint64_t shards_identity(const struct shards *shards, unsigned number);
/* Returns the slot's owner at the highest epoch that this node knows of, which is only a hint. `epoch` may be NULL. */
unsigned shards_owner(const struct shards *shards, unsigned slot, uint64_t *epoch);
/* Returns the exclusive end of a run of slots from `slot` on with the same owner, epoch and state in the store. */
unsigned shards_run_end(const struct shards *shards, unsigned slot);
/* Record the slot's owner that another node named when it refused a request. Ignored unless the epoch is higher. */
void shards_learn(struct shards *shards, unsigned slot, unsigned owner, uint64_t epoch);

/* For the leader of the first shard: add a shard to the list, change its row, or take it out. The first row turns
 * shards on, and taking out the last secondary shard turns them off. The change completes later, which shards_get
 * shows. A call may be repeated. Returns NULL, or a static text for an error. */
const char *shards_put(struct shards *shards, const struct shard *shard);
const char *shards_retire(struct shards *shards, unsigned number);
/* For the leader of the first group, before it proposes to record a further group. Refused while the list is changing.
 * Otherwise no shard is added or retired until this node has the group. Returns the same as shards_put. */
const char *shards_allow_group(struct shards *shards, const char *name);

/* Returns KEY_SLOTS counters, or NULL while shards are off. Each counts a slot's requests at this node since its start,
 * weighted by their cost. Sessions add to the counters, which wrap around. */
uint32_t *shards_load(struct shards *shards);

/* If this node could not open its redirect-port: set the port to which cluster clients are sent instead. */
void shards_set_redirect_port(struct shards *shards, unsigned port);

/* --- Modules and their frames ------------------------------------------------------------------------------------- */

/* The first byte of a frame between shards. */
enum shard_channel {
    SHARD_NO_CHANNEL,
    SHARD_CHANNEL_GOSSIP,
    SHARD_CHANNEL_CALLS,
    SHARD_CHANNEL_FORWARD,
    SHARD_CHANNEL_RELAY,
    SHARD_CHANNEL_COPIES,
    SHARD_CHANNEL_REPORTS,
    SHARD_CHANNEL_GROUP, /* wraps the frames of other groups than the first */
    SHARD_CHANNEL_HEALTH,
    SHARD_CHANNEL_TRANSACTIONS,
    SHARD_CHANNEL_JOBS,
    SHARD_CHANNELS
};

/* Identifies a node in the cluster. Its id alone does not, since ids repeat in different shards. */
struct shard_peer {
    unsigned shard;
    uint64_t id;
};

/* A part of the server that works with shards. Embedded by its owner. Any callback may be NULL. */
struct shards_module {
    /* public */
    void *ctx;
    enum shard_channel channel;
    /* Receives a frame of `channel`, with its first byte; borrowed until return. Returns false if it is malformed. */
    bool (*frame)(void *ctx, struct shard_peer from, const uint8_t *frame, size_t len);
    /* Frames in either direction may have been lost with a link, or the link is up again. */
    void (*linked)(void *ctx, struct shard_peer peer, bool connected);
    /* Shards were turned on or off, or the list, a leader, an owner, an own slot or a prefix has changed. */
    void (*changed)(void *ctx);
    void (*iteration_end)(void *ctx); /* before the group proposes; only while shards are on, or this one is listed */
    void (*any_iteration_end)(void *ctx); /* after that, also while shards are off */
    void (*tick)(void *ctx);              /* every 100 ms or so, also while shards are off */
    bool (*is_busy)(void *ctx);           /* the node is about to stop: should it wait for this module? */
    void (*stop)(void *ctx);              /* the node stops, and the group is still there. Only `free` follows */
    void (*free)(void *ctx);
    /* private */
    struct shards_module *next;
};
void shards_attach(struct shards *shards, struct shards_module *module);
/* Returns the `ctx` of the module with this `tick` callback. The module must be attached. */
void *shards_find(const struct shards *shards, void (*tick)(void *ctx));
/* Attach modules[0] to the first group. Fills in the others, so that the module sees the changes of all groups. */
void shards_attach_all(struct shards *shards, struct shards_module modules[CONFIG_GROUPS_MAX]);

/* Send one frame, concatenated from `pieces` (copied), to a node of any shard, also of this one, or to this node
 * itself. Frames to one node keep their order, and never arrive inside this call. Returns false, and drops the frame,
 * if there is no link. */
bool shards_send(struct shards *shards, struct shard_peer to, const struct iovec *pieces, unsigned n);
/* True if another node, which is linked, runs version 0.3.0. */
bool shards_is_legacy(const struct shards *shards, struct shard_peer peer);
/* Returns the bytes that are queued for that node and not sent yet. */
uint64_t shards_link_bytes(const struct shards *shards, struct shard_peer to);

/* --- For the node ------------------------------------------------------------------------------------------------- */

/* Creates the first group's object, or NULL if out of memory. The functions below take it, and act on all groups. */
struct shards *shards_new(struct node *node);
/* Call it for each further group, before any module is attached. Returns false if out of memory. */
bool shards_add_group(struct shards *shards, struct group *group);
/* Call it before groups_iteration_end. */
void shards_iteration_end(struct shards *shards);
/* Call it after groups_iteration_end. If that has changed something, this schedules another loop iteration. */
void shards_check(struct shards *shards);
/* Call it every 100 ms or so. */
void shards_tick(struct shards *shards);
/* True if a module needs a draining node to wait before it stops. */
bool shards_are_busy(const struct shards *shards);
/* Call it before the groups stop. */
void shards_stop(struct shards *shards);
void shards_free(struct shards *shards);

#endif
