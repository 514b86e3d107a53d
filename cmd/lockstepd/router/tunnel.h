/* Tunnels: many byte streams in both directions, multiplexed over the links between shards. One end opens a tunnel, and
 * either end closes it. What all tunnels to a node have to send in one loop iteration goes into one frame. Each
 * direction has a window, so a tunnel whose reader is slow holds up no other. Knows nothing of what the bytes mean.
 * Format: docs/internals/FORMATS.md, section Tunnels. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_TUNNEL_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_TUNNEL_H

#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/router/wire.h"
#include "cmd/lockstepd/util/buckets.h"
#include "cmd/lockstepd/util/deferred.h"
#include "cmd/lockstepd/util/timeout.h"
#include "net/resp.h"

struct tunnel;
struct tunnel_peer;
struct tunnels;

/* Begins each frame. Nodes exchange an empty one when their link comes up, and so learn `is_leaving`. */
struct tunnel_frame {
    uint8_t channel, version, is_leaving, protocol;
    uint8_t probe; /* unless it is 0, the frame is a health probe for node_choice.c */
    uint8_t unused[3];
};
#define TUNNEL_FRAME                                                                                                   \
    ((struct tunnel_frame){.channel = SHARD_CHANNEL_FORWARD, .version = 1, .protocol = FORWARD_PROTOCOL})

/* Why a tunnel ended; part of the wire format. From TUNNEL_CLOSED on, all of the other end's output has arrived. */
enum tunnel_reason {
    TUNNEL_LOST,     /* bytes may be missing in both directions */
    TUNNEL_OVERFLOW, /* as TUNNEL_LOST, because one end had too much to hold: a retry would fail, too */
    TUNNEL_CLOSED,
    TUNNEL_UNFIT, /* another node of the shard should be tried */
    TUNNEL_MOVED, /* in `group` (destination_position_of), `slot` belongs to `owner` since `epoch` */
    TUNNEL_REASONS
};

struct tunnel_end {
    uint64_t epoch;
    uint16_t slot;
    uint8_t owner, reason, group, unused[3];
};

/* No callback is called from inside tunnel_open, tunnel_wake or tunnel_close. */
struct tunnel_ops {
    /* Called after input, after much output was sent, or after tunnel_wake. Returns true to be called again soon. */
    bool (*work)(void *owner);
    /* The tunnel has ended, perhaps with unread input, and is freed on return. Not called after tunnel_close. */
    void (*ended)(void *owner, const struct tunnel_end *end);
};

struct tunnel {
    /* public */
    const struct tunnel_ops *ops;
    void *owner;
    struct resp_buffer out; /* append to it, then call tunnel_wake. If that fails, the tunnel overflows */
    bool is_stalled;        /* the other end gets no new window. Call tunnel_wake after clearing it */
    /* public, read only */
    uint64_t sent, received; /* byte counts since the tunnel was opened */
    /* private */
    struct tunnels *all;
    struct tunnel_peer *peer;
    struct hashed by_id;
    struct list link, woken, ready;
    uint64_t id;
    uint64_t may_send, may_receive; /* the stream offsets at which the two windows end */
    struct resp_buffer in;
    size_t in_at, out_at; /* bytes of `in` already consumed, and of `out` already sent */
    bool is_opener;
    struct tunnel_end end; /* how the tunnel ended; valid once `ops` is NULL */
};

struct tunnels_config {
    uv_loop_t *loop;
    struct deferred_queue *steps; /* its checkpoint follows each frame and `work` callback, and may close any tunnel */
    struct timeouts *timeouts;
    /* Called when a node has opened a tunnel. Sets `ops` and `owner`, or returns false to refuse with TUNNEL_UNFIT. */
    bool (*accept)(void *ctx, struct tunnel *tunnel);
    bool (*is_linked)(void *ctx, struct shard_peer peer);
    bool (*has_capacity)(void *ctx, struct shard_peer peer);
    bool (*send)(void *ctx, struct shard_peer to, struct iovec frame); /* as shards_send */
    void *ctx;
    void (*keep)(void *ctx, struct shard_peer peer); /* optional: called at each tick for each link in use */
};

/* Returns NULL if out of memory. */
struct tunnels *tunnels_new(const struct tunnels_config *config);
/* Ends all tunnels with TUNNEL_LOST, and refuses new ones. */
void tunnels_stop(struct tunnels *tunnels);
void tunnels_free(struct tunnels *tunnels);
/* The handlers for `frame`, `linked` and `tick` of struct shards_module. */
bool tunnels_receive(struct tunnels *tunnels, struct shard_peer from, const uint8_t *frame, size_t len);
void tunnels_unlinked(struct tunnels *tunnels, struct shard_peer peer);
void tunnels_tick(struct tunnels *tunnels);
/* Stops accepting tunnels; may be repeated. True once the accepted ones have closed and all output is sent. A frame
 * with `is_leaving` then proves to a peer that nothing was read from its other tunnels, even if the link fails. */
bool tunnels_leave(struct tunnels *tunnels);
/* Returns what the peer has announced about itself (`is_leaving`) since its link came up, or zeros if nothing. */
struct tunnel_frame tunnels_peer_state(const struct tunnels *tunnels, struct shard_peer peer);

/* Opens a tunnel, whose `ops` and `owner` the caller sets. No earlier process of this node may have used `id`. Returns
 * NULL if memory is exhausted or the node stops. */
struct tunnel *tunnel_open(struct tunnels *tunnels, struct shard_peer to, uint64_t id);
/* Closes the tunnel. The accepting end sends its output first, unless the reason says that bytes are missing. */
void tunnel_close(struct tunnel *tunnel, struct tunnel_end end);
void tunnel_wake(struct tunnel *tunnel);
/* Frees the unsent output. Only tunnel_close may follow, with a reason that says that bytes are missing. */
void tunnel_discard(struct tunnel *tunnel);

/* Returns the received bytes that have not been consumed, borrowed until the owner's callback returns. */
static inline struct iovec tunnel_input(const struct tunnel *tunnel)
{
    return (struct iovec){tunnel->in.len > 0 ? tunnel->in.data + tunnel->in_at : NULL, tunnel->in.len - tunnel->in_at};
}

static inline void tunnel_consume(struct tunnel *tunnel, size_t bytes)
{
    tunnel->in_at += bytes;
}

static inline size_t tunnel_unsent(const struct tunnel *tunnel)
{
    return tunnel->out.len - tunnel->out_at;
}

/* True if some output can't leave before the other end grants a new window. */
static inline bool tunnel_awaits_window(const struct tunnel *tunnel)
{
    return tunnel_unsent(tunnel) > tunnel->may_send - tunnel->sent;
}

/* Returns the memory that the tunnel uses, in bytes. */
static inline size_t tunnel_bytes(const struct tunnel *tunnel)
{
    return sizeof *tunnel + tunnel->in.capacity + tunnel->out.capacity;
}

#endif
