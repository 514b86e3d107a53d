/* This node's links to the other nodes. Decides which nodes are dialled and when links are dropped, and gives each
 * frame to the replica or to the executor. Owns the peer port and the connections (net/peer.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_LINKS_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_LINKS_H

#include <uv.h>

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/bootstrap/bootstrap.h"
#include "cmd/lockstepd/node/bootstrap/twin.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/links/linked.h"
#include "cmd/lockstepd/node/links/restarts.h"
#include "net/peer.h"

struct node_links;

struct node_links_config {
    uv_loop_t *loop;
    const struct config *config;
    struct group *group; /* the group whose frames the links carry */
    struct group *first; /* the node's first group, which has the cluster's settings */
    bool is_placeholder; /* `group` is only a placeholder (groups/lost/placeholder.h): no node may link to it */
    bool is_in_further_shard;
    struct restarts *restarts;        /* borrowed until node_links_free */
    struct bootstrap_state *founding; /* borrowed until node_links_free; the links report claims to it */
    /* Links of several groups share the peer port. One of them listens, and passes a new connection on to the links of
     * the group that the connection is for; `links_of` returns NULL if this node has no such group. */
    bool shares_port;                                                  /* the links of another group listen */
    struct node_links *(*links_of)(void *ctx, const uint8_t uuid[16]); /* NULL if there is only one group */
    /* If the group with this uuid was lost and replaced, returns a group that has recorded the loss; otherwise NULL.
     * Must be set if links_of is. */
    struct group *(*find_witness)(void *ctx, const uint8_t uuid[16]);
    /* True if one of this node's groups has met `node`. */
    bool (*has_met)(void *ctx, const struct known_node *node);
    /* True if this node's other groups would know by now, or soon, that `group` was lost. */
    bool (*would_know)(void *ctx, struct group *group);
    /* Called when `group` turns out to be a twin of the witness's group. */
    void (*twin)(void *ctx, const struct twin_witness *witness);
    void *groups_ctx; /* passed to the five callbacks above */
    void *ctx;
    void (*log)(void *ctx, int level, const char *text);
    /* Called with a frame whose channel is not the group's own (deliver.h). Returns false if it is malformed. */
    bool (*frame)(void *ctx, uint64_t peer, struct iovec frame);
    /* As peers_config.query. Optional. */
    size_t (*query)(void *ctx, const void *frame, size_t len, const struct tls *tls, void *answer);
    /* Called when the link to a node has come up or gone down. */
    void (*linked)(void *ctx, uint64_t peer, bool connected);
};

/* Listen on the peer port and dial all members. On failure `*error` says why; what is returned, if it is not NULL, must
 * still be closed and freed. */
struct node_links *node_links_new(const struct node_links_config *config, const char **error);
/* A node that is alone accepts no link on its peer port, until it gets members or this is called. */
void node_links_listen(struct node_links *links);
/* Pass connections whose hello is not that of a group to the peers that `owner` returns, as in peers_config. */
void node_links_share_port(struct node_links *links, struct peers *(*owner)(void *ctx, const void *hello, size_t len),
                           void *ctx);
/* Call it at the end of a loop iteration. Dials nodes that have connected and are new here. If the replicated
 * configuration `changed`, adds and drops links, and dials members at their new addresses. */
void node_links_update(struct node_links *links, bool changed);
/* Sends a frame to `peer`. Returns false if the frame was dropped. */
bool node_links_send(struct node_links *links, uint64_t peer, const struct iovec *pieces, unsigned n);
/* Sends a frame to all members whose version knows its channel. */
void node_links_broadcast(struct node_links *links, const void *frame, size_t len);
/* As node_links_send, for a channel that older versions lack: drops the frame unless the member knows the channel. */
bool node_links_send_optional(struct node_links *links, uint64_t peer, struct iovec frame);
/* Notify the members at once that this node restarts, and also those that are linked later. */
void node_links_announce_restart(struct node_links *links);
/* These return the port in the member's last hello, or 0 if it has none or was not linked since this node started. */
unsigned node_links_sentinel_port(struct node_links *links, uint64_t peer);
unsigned node_links_redirect_port(struct node_links *links, uint64_t peer);
/* Bytes sent to `peer` that the network has not taken yet. */
uint64_t node_links_bytes(const struct node_links *links, uint64_t peer);
/* How many members refuse this node's hello. `*why` is what one of them says, "" if none does: valid until the next
 * event of the loop. */
unsigned node_links_refusals(const struct node_links *links, const char **why);
struct bootstrap_links node_links_bootstrap(const struct node_links *links);
/* Returns which end of the link to this member, if any, has lost its data. */
enum lost_data node_links_lost_data(const struct node_links *links, uint64_t member);
/* True if a second process runs with a copy of the member's data directory. */
bool node_links_has_duplicate(struct node_links *links, uint64_t member);
/* Send queued frames now, instead of later in this loop iteration. */
void node_links_flush(struct node_links *links);
/* `closed` is called when nothing of the links is left on the loop; then call node_links_free. */
void node_links_close(struct node_links *links, void (*closed)(void *ctx), void *ctx);
void node_links_free(struct node_links *links);

#endif
