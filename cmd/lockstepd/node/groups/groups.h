/* The groups of a node, each with its links to the other nodes. All groups use one peer port, and the first group's
 * links listen on it: a hello says which group a connection is for. Opens, drives and closes the groups. Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_GROUPS_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_GROUPS_H

#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/links/links.h"
#include "cmd/lockstepd/node/node_dir.h"

struct groups;

struct groups_config {
    uv_loop_t *loop;
    const struct config *config;
    struct log *log; /* all pointers are borrowed until the groups are closed */
    const struct node_dir *dir;
    struct group_settings settings; /* the settings of each group */
    void *ctx;
    /* Called when a group's role, term, leader, members or their addresses have changed. */
    void (*changed)(void *ctx);
    /* Called when settings of the whole cluster, which are those of the first group, have changed. */
    void (*settings_changed)(void *ctx);
    /* Returns where a key belongs, seen from this group. It is called only if there are several groups. */
    enum executor_key_location (*find_key)(void *ctx, const struct group *group, struct iovec key);
    const struct store_script_node *script_node; /* as in executor_config */
    struct meter *meter;                         /* as in group_hooks */
    /* Check whether this user (acl/user.h) may call the command from a script. Returns NULL, or the error text. */
    const char *(*check_user)(void *ctx, uint64_t user, const struct store_queued *call);
    /* Implements executor_config.compare_user. */
    enum executor_rules (*compare_user)(void *ctx, uint64_t user, uint16_t mark, uint64_t since_us);
    /* The next three are as in struct node_sessions. Node metrics travel on the links of the first group. */
    bool (*frame)(void *ctx, struct group *group, uint64_t peer, struct iovec frame);
    void (*linked)(void *ctx, struct group *group, uint64_t peer, bool connected);
    size_t (*query)(void *ctx, const void *frame, size_t len, const struct tls *tls, void *answer);
};

/* Open all groups of the data directory, and listen on the peer port. On failure the log says what to do, and `*groups`
 * (NULL only if memory is exhausted) must still be closed and freed. */
enum start_error groups_open(const struct groups_config *config, struct groups **groups);
/* End all outstanding requests with an error. */
void groups_stop(struct groups *groups);
/* Close links and groups. `closed` is called when nothing of them is left on the loop; that may be before this function
 * returns. Then call groups_free. */
void groups_close(struct groups *groups, void (*closed)(void *ctx), void *ctx);
void groups_free(struct groups *groups);

/* Call it at the end of a loop iteration, which took `busy_us` of CPU time. Proposes, confirms reads, writes logs,
 * sends frames and continues long-running commands. Groups in which this node votes go first. */
void groups_iteration_end(struct groups *groups, uint64_t busy_us);
/* Call it every 100 ms or so. */
void groups_tidy(struct groups *groups);
void groups_configure(struct groups *groups, const struct group_settings *settings);
void groups_stats_reset(struct groups *groups);
/* Get the CPU time spent on groups in which this node has no vote: the total, and the most in one loop iteration. */
void groups_share(const struct groups *groups, uint64_t *us, uint64_t *turn_us_max);

unsigned groups_n(const struct groups *groups);
/* Number 0 is the first group. */
struct group *groups_at(struct groups *groups, unsigned i);
struct node_links *groups_links(struct groups *groups, unsigned i);
const struct restarts *groups_restarts(const struct groups *groups);
struct bootstrap_state *groups_bootstrap(struct groups *groups);
/* The bootstrap stage of the empty group that is furthest from an election. `text` is "" for BOOTSTRAP_OVER. */
enum bootstrap_stage groups_bootstrap_stage(struct groups *groups, char text[BOOTSTRAP_TEXT_BYTES]);
/* True if this node has found its cluster to be a twin (twin.h). Its groups are retired, and the process must end. */
bool groups_are_twin(const struct groups *groups);
/* True while a snapshot of some group is being taken. */
bool groups_take_snapshot(struct groups *groups);
/* Bytes that wait in the links to the members of all groups. */
uint64_t groups_link_bytes(struct groups *groups);

#endif
