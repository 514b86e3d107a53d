/* One running node. Owns what a node has only once: the ports for clients and for other nodes, the measurements of the
 * event loop, and the groups (node/group.h): one, or one for each region. An object, never a global. Loop thread only.
 */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_NODE_H
#define LOCKSTEP_LOCKSTEPD_NODE_NODE_H

#include <uv.h>

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/bootstrap/bootstrap.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/limits/member_memory.h"
#include "cmd/lockstepd/node/links/hello.h"
#include "cmd/lockstepd/node/links/linked.h"
#include "cmd/lockstepd/node/links/restarts.h"
#include "cmd/lockstepd/node/loop_watch.h"
#include "cmd/lockstepd/node/node_dir.h"
#include "cmd/lockstepd/node/start_error.h"
#include "cmd/lockstepd/observe/observer.h"
#include "net/server.h"
#include "store/arg.h"

struct memory_budget;
struct node;
struct tls;

/* What sessions provide to the node (session/session.c), so that node.c knows nothing of client commands. */
struct node_sessions {
    void *(*accepted)(void *ctx, struct conn *conn);
    bool (*request)(void *session, struct conn *conn, const struct iovec *argv, unsigned argc);
    void (*closed)(void *session, struct conn *conn, const char *why);
    bool (*eof)(void *session, struct conn *conn);                         /* as in server_config */
    bool (*outlives_socket)(void *session, struct conn *conn);             /* as in server_config */
    void (*malformed)(void *session, struct conn *conn, const char *text); /* as in server_config */
    void (*preview)(void *ctx, const struct server_preview *, unsigned n); /* as in server_config */
    void (*paused)(void *ctx, const char *why);                            /* as in server_config */
    void (*tls_failed)(void *ctx, const char *peer_name, const char *why); /* as in server_config */
    size_t (*memory)(const void *session);                                 /* as in server_config */
    void (*crowded)(void *ctx);                                            /* as in server_config */
    void (*checkpoint)(void *ctx, uint64_t transferred_bytes);             /* as in server_config */
    bool (*is_over_budget)(const void *session);                           /* as in server_config */
    const struct store_script_node *script_node;                           /* as in executor_config */
    struct observer *observer;                                             /* borrowed until node_free */
    /* Check whether this user (acl/user.h) may call the command from a script. Returns NULL, or the error text. */
    const char *(*check_user)(void *ctx, uint64_t user, const struct store_queued *call);
    /* Implements executor_config.compare_user. */
    enum executor_rules (*compare_user)(void *ctx, uint64_t user, uint16_t mark, uint64_t since_us);
    /* Receives a member's frame of a channel that the node does not handle itself (util/channels.h). Returns false if
     * the frame is malformed, or the channel is unknown. */
    bool (*frame)(void *ctx, struct group *group, uint64_t peer, struct iovec frame);
    /* The group's link to a node came up or went down. */
    void (*linked)(void *ctx, struct group *group, uint64_t peer, bool connected);
    /* Answers a query on the peer port, as peers_config.query does. Optional. */
    size_t (*query)(void *ctx, const void *frame, size_t len, const struct tls *tls, void *answer);
    /* The leader or the term of some group may have changed. */
    void (*leaders_changed)(void *ctx);
    /* Some option may have changed. */
    void (*config_changed)(void *ctx);
    /* A loop iteration ends. The groups merge and propose afterwards. */
    void (*iteration_end)(void *ctx);
    void *ctx;
};

/* Open everything and start serving. `dir` is borrowed until node_free. On failure the log says what to do, and `*node`
 * (NULL only if memory is exhausted) must be stopped and freed like a running one. */
enum start_error node_start(uv_loop_t *loop, struct config *config, const struct node_dir *dir,
                            const struct node_sessions *sessions, struct node **node);
/* Notify the members that the stop which follows is part of a restart. */
void node_announce_restart(struct node *node);
/* Stops gracefully: stops listening, finishes replies and closes the groups. The loop runs empty afterwards. */
void node_stop(struct node *node);
void node_free(struct node *node);

struct member_groups_max node_groups_max(struct node *node);
/* These return the number of groups, and group `i`. Group 0 is the first group. Groups stay until the node stops. */
unsigned node_groups(const struct node *node);
struct group *node_group(struct node *node, unsigned i);
static inline unsigned node_number_of(struct node *node, const struct group *group)
{
    unsigned i = 0;

    while (node_group(node, i) != group) {
        i++;
    }
    return i;
}
/* Find a group by a command's argument, ignoring letter case. Returns NULL if this node has no such group. */
static inline struct group *node_group_named(struct node *node, struct iovec name)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        if (arg_is(name, group_name(node_group(node, i)))) {
            return node_group(node, i);
        }
    }
    return NULL;
}
/* Count the groups for which the predicate is true. */
static inline unsigned node_count_groups(struct node *node, bool (*holds)(struct group *group))
{
    unsigned n = 0;

    for (unsigned i = 0; i < node_groups(node); i++) {
        n += holds(node_group(node, i));
    }
    return n;
}
/* Returns the group that a key belongs to, which executes clients' commands on that key. */
struct group *node_group_of_key(struct node *node, struct iovec key);
/* Returns the group that INFO, CLUSTER and LOCKSTEP commands are about. */
struct group *node_first_group(struct node *node);

/* Returns the group's last known leader, even during an election, or 0 if this node has known none since its start. */
uint64_t node_last_leader(struct node *node, const struct group *group);
/* Returns the Sentinel port of this node or another one, or 0 if it has none or the port is unknown. */
unsigned node_sentinel_port(struct node *node, uint64_t id);

/* As node_links_broadcast, on the links of the first group. */
void node_broadcast(struct node *node, const void *frame, size_t len);
/* As node_links_send_optional, on the links of this group. */
bool node_send_optional(struct node *node, const struct group *group, uint64_t peer, struct iovec frame);

const struct memory_budget *node_budget(const struct node *node);
/* Returns the state of tiering (tier/tiering.h), which is all zeros without `tier-dir`. */
const struct tiering *node_tiering(const struct node *node);
/* Returns what the node has declined for lack of memory (limits/buffers.h). */
const struct node_buffers *node_buffers(const struct node *node);
struct server *node_server(struct node *node);
struct config *node_config(struct node *node); /* CONFIG SET changes it in place; node_config_changed applies it */
void node_config_changed(struct node *node);
/* Adopts the cluster's settings now instead of within 100 ms. Returns false if the node still lags behind them. */
bool node_inherit(struct node *node);

/* Returns which end of this node's link to `member`, if any, has lost its data. */
enum lost_data node_lost_data(struct node *node, uint64_t member);
/* See node_links_has_duplicate. */
bool node_has_duplicate(struct node *node, uint64_t member);

struct bootstrap_state *node_bootstrap(struct node *node);
/* As groups_bootstrap_stage and groups_are_twin. */
enum bootstrap_stage node_bootstrap_stage(struct node *node, char text[BOOTSTRAP_TEXT_BYTES]);
bool node_is_twin(const struct node *node);

struct node_stats {
    uint64_t start_ms; /* uv_now scale */
    struct loop_metrics loop;
    struct loop_metrics snapshot_turns; /* loop iterations in which a snapshot was being taken */
    /* The loop's CPU time for groups in which this node has no vote: the total, and the most in one iteration. */
    uint64_t followed_us, followed_us_max;
    uint64_t refused_by; /* members that refuse this node's connections, and what one of them says */
    char refused_why[HELLO_REASON_BYTES];
    uint64_t link_bytes; /* groups_link_bytes */
    struct restarts restarts;
};
void node_stats(struct node *node, struct node_stats *stats);
/* Returns a number other than 0 that distinguishes this run of the node from others, even with the same pid. */
static inline uint64_t node_process(const struct node_stats *stats)
{
    return stats->start_ms + 1;
}
void node_stats_reset(struct node *node); /* resets the statistics of the groups, too */

/* Logs a line with the time, level, node id and first group's term. `level` ranges from 0 (error) to 3 (debug). */
void node_log(struct node *node, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));

#endif
