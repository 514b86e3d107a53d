#include "cmd/lockstepd/node/limits/start_order.h"

#include "base/number.h"
#include "cmd/lockstepd/executor/work/pause.h"
#include "cmd/lockstepd/node/limits/machine_memory.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"
#include "store/growth.h"

/* The groups that are ahead may together add this part of the memory. The default limit leaves more than that free.
 * With overcommit, the data of one group may leave little more than the second part. */
#define AHEAD_PART 8u
#define AHEAD_PART_OVERCOMMITTED 64u
/* Snapshots load at once if all data then takes this part of the memory. Loaded data may be twice as large. */
#define TOGETHER_PART 2u
/* A group that has applied nothing for this many election timeouts may have no majority, so the others go on. */
#define IDLE_TIMEOUTS 2u
/* A load that would leave less than this waits while other groups free memory, and for FREEING_US after that. */
#define MARGIN_BYTES ((uint64_t)4 * 1024 * 1024)
#define FREEING_US 5000000u

/* Where a group stands. */
struct position {
    struct group *group;
    struct replica_restoring restoring;
    uint64_t bytes;   /* its data in memory, without the snapshot that it loads */
    uint64_t time_ms; /* of its data, or of that snapshot. UINT64_MAX once it has caught up */
    bool is_moving;   /* it is on its way to catching up */
    bool is_blocked;  /* the rest of its snapshot does not fit now */
};

static uint64_t timeout_us(struct group *group)
{
    return (uint64_t)replica_election_timeout_ms(group_replica(group)) * 1000;
}

static struct position position_of(struct starting_group *s, struct group *group)
{
    const struct store *store = group_store(group);
    struct position p = {.group = group,
                         .bytes = saturating_sub(store_resident_memory(store, false), store_cold_memory(store)),
                         .time_ms = UINT64_MAX};
    const bool restores = replica_restoring(group_replica(group), &p.restoring);

    s->has_caught_up = s->has_caught_up || group_is_retired(group) || group_is_current(group);
    if (s->has_caught_up) {
        return p;
    }
    const uint64_t now_us = group_now_us(group), applied = replica_applied(group_replica(group));
    if (s->applied_us == 0 || s->applied != applied) {
        s->applied = applied;
        s->applied_us = now_us;
    }
    s->worked_us = restores || executor_applying(group_executor(group)) != 0 ? now_us : s->worked_us;
    p.time_ms = restores ? p.restoring.time_ms : store_time_ms(store);
    p.is_moving = now_us < max_u64(s->applied_us, s->worked_us) + IDLE_TIMEOUTS * timeout_us(group);
    return p;
}

/* Returns the earliest group that has not caught up, or NULL. */
static const struct position *find_earliest(const struct position *all, unsigned n, bool must_move)
{
    const struct position *earliest = NULL;

    for (const struct position *p = all; p < all + n; p++) {
        if (p->time_ms != UINT64_MAX && (!must_move || (p->is_moving && !p->is_blocked)) &&
            (earliest == NULL || p->time_ms < earliest->time_ms)) {
            earliest = p;
        }
    }
    return earliest;
}

/* True if the load must wait for memory. A load that would end the node waits even for a group without a majority, if
 * that is `earlier`. A tiered node spills while it loads. */
static bool lacks_memory(struct starting_group *s, const struct position *p, const struct position *earlier,
                         struct node_memory *memory)
{
    const uint64_t rest = p->restoring.bytes - p->restoring.fed_bytes;

    if (rest == 0 || memory->tiering.capacity_bytes != 0) {
        return false;
    }
    const uint64_t left = machine_memory_left(&memory->budget, memory->account.measure(memory->account.ctx), "");
    const bool is_short = left < rest + MARGIN_BYTES, is_hopeless = earlier != NULL && left < rest;
    if (!is_short || is_hopeless || s->freed_us == 0 || left > s->left_bytes + MARGIN_BYTES) {
        s->freed_us = group_now_us(p->group);
        s->left_bytes = left;
    }
    if (is_hopeless && !earlier->is_moving && !s->is_logged) {
        s->is_logged = true;
        node_log(memory->node, 1,
                 "%s: the snapshot does not fit until group %s has caught up: start a majority of that group, or give "
                 "this node more memory",
                 group_name(p->group), group_name(earlier->group));
    }
    return is_short && group_now_us(p->group) < s->freed_us + FREEING_US;
}

/* The clients of a waiting leader would wait, too. */
static void hand_over(const struct starting_group *s, struct group *group)
{
    struct replica *replica = group_replica(group);
    struct replica_info info;

    if (replica_leader(replica) == 0 || group_now_us(group) < s->applied_us + timeout_us(group)) {
        return;
    }
    replica_info(replica, &info);
    for (unsigned i = 0; i < info.n_servers && info.role == REPLICA_LEADER && info.transfer_to == 0; i++) {
        const struct replica_peer_info *peer = &info.peers[i];
        if (peer->connected && peer->voter && peer->applied > info.applied &&
            replica_transfer_unready(replica, peer->id) == REPLICA_OK) {
            return;
        }
    }
}

/* Lets a group that is ahead add `ahead_bytes` to its size from before. */
static void limit_entries(struct starting_group *s, const struct position *p, bool is_ahead, uint64_t ahead_bytes)
{
    s->base_bytes = is_ahead && !s->was_loading ? s->base_bytes : p->bytes;
    s->was_loading = p->restoring.bytes != 0;
    executor_limit_entries(group_executor(p->group),
                           is_ahead ? saturating_sub(s->base_bytes + ahead_bytes, p->bytes) : UINT64_MAX);
    if (is_ahead && executor_applying(group_executor(p->group)) != 0) {
        hand_over(s, p->group);
    }
}

void start_order_advance(struct start_order *order, struct node *node, struct node_memory *memory)
{
    const unsigned n = node_groups(node);
    struct position all[CONFIG_GROUPS_MAX];
    uint64_t bytes = 0;

    if (n == 1) {
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        all[i] = position_of(&order->groups[i], node_group(node, i));
        bytes += all[i].bytes + all[i].restoring.bytes;
    }
    const struct position *first = find_earliest(all, n, false);
    for (unsigned i = 0; i < n; i++) {
        all[i].is_blocked = lacks_memory(&order->groups[i], &all[i], first != &all[i] ? first : NULL, memory);
    }
    const struct position *earliest = find_earliest(all, n, true);
    const uint64_t part = node_memory_is_overcommitted(memory) ? AHEAD_PART_OVERCOMMITTED : AHEAD_PART;
    const uint64_t ahead_bytes = memory->budget.bytes / part / (n - 1);
    for (unsigned i = 0; i < n; i++) {
        const struct position *p = &all[i];
        const bool is_ahead = earliest != NULL && earliest != p && !order->groups[i].has_caught_up;
        const bool is_large = p->restoring.bytes > ahead_bytes && bytes > memory->budget.bytes / TOGETHER_PART;

        limit_entries(&order->groups[i], p, is_ahead, ahead_bytes);
        replica_restore_pause(group_replica(p->group), p->is_blocked || (is_ahead && is_large));
    }
}
