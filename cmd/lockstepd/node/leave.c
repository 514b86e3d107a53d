#include "cmd/lockstepd/node/leave.h"

#include "cmd/lockstepd/node/shards/shards.h"
#include "consensus/election/votes.h"

/* Commands under way get at least this long to end, also with a short election timeout. */
#define LEAVE_DRAIN_MS 1000u
/* A leaving node waits for a period without commands, which is at most this long. A client that sends a command
 * meanwhile gets a refusal, which it can retry elsewhere, instead of a broken connection. */
#define LEAVE_QUIET_MS_MAX 100u

/* The longest election timeout of all groups. */
static uint64_t timeout_ms(const struct leave *l)
{
    uint64_t longest_ms = 0;

    for (unsigned i = 0; i < node_groups(l->node); i++) {
        const uint64_t ms = replica_election_timeout_ms(group_replica(node_group(l->node, i)));
        longest_ms = ms > longest_ms ? ms : longest_ms;
    }
    return longest_ms;
}

/* True while the group's leadership transfer is not done, and can still succeed. */
static bool transfer_pending(const struct leave *l, unsigned group, uint64_t now_ms)
{
    struct replica_info info;

    replica_info(group_replica(node_group(l->node, group)), &info);
    if (now_ms >= l->deadline_ms || (info.leader != 0 && info.leader != info.id)) {
        return false;
    }
    if (info.role == REPLICA_LEADER && info.transfer_to == 0) {
        return false; /* the replica gave the transfer up */
    }
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (info.servers[i].id == l->to[group]) {
            return info.peers[i].connected; /* a node that is stopping as well can't take over */
        }
    }
    return false;
}

static bool transfers_pending(const struct leave *l, uint64_t now_ms)
{
    for (unsigned i = 0; i < node_groups(l->node); i++) {
        if (l->to[i] != 0 && transfer_pending(l, i, now_ms)) {
            return true;
        }
    }
    return false;
}

/* Transfer all leaderships. This is repeated, since a new leader may hand a group back to its home region. */
static void transfer_all(struct leave *l)
{
    struct replica_info info;

    for (unsigned i = 0; i < node_groups(l->node); i++) {
        struct replica *replica = group_replica(node_group(l->node, i));
        if (replica_transfer(replica, 0) == REPLICA_OK) {
            replica_info(replica, &info);
            l->to[i] = info.transfer_to;
        }
    }
}

/* When the node will count as quiet if no further command arrives. */
static uint64_t quiet_at_ms(const struct leave *l)
{
    const uint64_t heartbeat_ms = node_config(l->node)->heartbeat_ms;

    return l->quiet_since_ms + (heartbeat_ms < LEAVE_QUIET_MS_MAX ? heartbeat_ms : LEAVE_QUIET_MS_MAX);
}

/* True if no command is under way, and none has come from clients or other nodes for a while. */
static bool is_quiet(struct leave *l, uint64_t now_ms)
{
    uint64_t commands = 0, outstanding = 0;

    for (unsigned i = 0; i < node_groups(l->node); i++) {
        struct executor *executor = group_executor(node_group(l->node, i));
        struct executor_stats stats;
        executor_stats(executor, &stats);
        commands += stats.forwarded_in + stats.commands;
        outstanding += executor_outstanding(executor);
        /* While term and vote are being written, the stop could not be recorded, and would count as a crash. */
        outstanding += replica_votes_file_changes(group_replica(node_group(l->node, i)));
    }
    const bool was_busy = l->shards_are_busy; /* if so, replies may still be unwritten */
    l->shards_are_busy = shards_are_busy(node_shards(l->node));
    if (commands != l->seen || was_busy) {
        l->seen = commands;
        l->quiet_since_ms = now_ms;
    }
    return now_ms >= quiet_at_ms(l) && outstanding == 0 && !l->shards_are_busy;
}

/* Advances the node's departure. Returns true once both stages are over. */
static bool advance(struct leave *l, uint64_t now_ms)
{
    if (!l->draining) {
        if (transfers_pending(l, now_ms)) {
            return false;
        }
        l->draining = true;
        l->quiet_since_ms = now_ms;
        l->deadline_ms = now_ms + (timeout_ms(l) > LEAVE_DRAIN_MS ? timeout_ms(l) : LEAVE_DRAIN_MS);
        for (unsigned i = 0; i < node_groups(l->node); i++) {
            executor_drain(group_executor(node_group(l->node, i)));
        }
    }
    transfer_all(l);
    return (is_quiet(l, now_ms) || now_ms >= l->deadline_ms) && !transfers_pending(l, now_ms);
}

static void timer_cb(uv_timer_t *timer)
{
    (void)timer; /* only wakes the loop, so that prepare_cb runs */
}

static void prepare_cb(uv_prepare_t *turn)
{
    struct leave *l = turn->data;
    const uint64_t now_ms = uv_now(turn->loop);

    if (advance(l, now_ms)) {
        uv_close((uv_handle_t *)&l->turn, NULL);
        uv_close((uv_handle_t *)&l->timer, NULL);
        l->left(l->ctx);
        return;
    }
    const bool waits_for_quiet = l->draining && quiet_at_ms(l) > now_ms && quiet_at_ms(l) < l->deadline_ms;
    (void)uv_timer_start(&l->timer, timer_cb, (waits_for_quiet ? quiet_at_ms(l) : l->deadline_ms) - now_ms, 0);
}

void leave_begin(struct leave *l, uv_loop_t *loop, struct node *node, void (*left)(void *ctx), void *ctx)
{
    *l = (struct leave){.node = node, .left = left, .ctx = ctx};
    l->deadline_ms = uv_now(loop) + 2 * timeout_ms(l);
    transfer_all(l);
    (void)uv_timer_init(loop, &l->timer);
    (void)uv_prepare_init(loop, &l->turn);
    l->turn.data = l;
    (void)uv_prepare_start(&l->turn, prepare_cb);
}
