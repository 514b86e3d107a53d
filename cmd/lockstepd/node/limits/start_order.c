#include "cmd/lockstepd/node/limits/start_order.h"

#include "base/number.h"
#include "cmd/lockstepd/executor/work/pause.h"
#include "cmd/lockstepd/node/limits/machine_memory.h"
#include "cmd/lockstepd/node/limits/memory.h"
#include "cmd/lockstepd/node/node.h"
#include "store/growth.h"

/* The groups that are ahead may together add this part of the memory. The default limit leaves more than that free. */
#define AHEAD_PART 8u
/* A group that has applied nothing for this many election timeouts may have no majority, so the others go on. */
#define IDLE_TIMEOUTS 2u

/* Where a group stands. */
struct position {
    struct group *group;
    struct replica_restoring restoring;
    uint64_t time_ms; /* of its data, or of the snapshot that it loads. UINT64_MAX once it has caught up */
    bool is_moving;   /* it is on its way to catching up */
    bool is_blocked;  /* its snapshot would end the node, unless an earlier group frees memory */
};

static uint64_t timeout_us(struct group *group)
{
    return (uint64_t)replica_election_timeout_ms(group_replica(group)) * 1000;
}

static struct position position_of(struct starting_group *s, struct group *group)
{
    struct position p = {.group = group, .time_ms = UINT64_MAX};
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
    p.time_ms = restores ? p.restoring.time_ms : store_time_ms(group_store(group));
    p.is_moving = now_us < max_u64(s->applied_us, s->worked_us) + IDLE_TIMEOUTS * timeout_us(group);
    return p;
}

/* Returns the number of the earliest group that has not caught up, or `n` if there is none. */
static unsigned find_earliest(const struct position *all, unsigned n, bool must_move)
{
    unsigned earliest = n;

    for (unsigned i = 0; i < n; i++) {
        if (all[i].time_ms != UINT64_MAX && (all[i].is_moving || !must_move) &&
            (earliest == n || all[i].time_ms < all[earliest].time_ms)) {
            earliest = i;
        }
    }
    return earliest;
}

/* A tiered node spills while it loads. */
static bool cannot_load(const struct position *p, struct node_memory *memory)
{
    const uint64_t rest = p->restoring.bytes - p->restoring.fed_bytes;

    return rest != 0 && memory->tiering.capacity_bytes == 0 &&
           rest > machine_memory_left(&memory->budget, memory->account.measure(memory->account.ctx), "");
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
            replica_transfer(replica, peer->id) == REPLICA_OK) {
            return;
        }
    }
}

/* Lets the group go on until it has added its part of the memory since it was last not ahead. A load also waits for
 * memory that an earlier group has deleted, but not freed yet. */
static void limit_group(struct starting_group *s, const struct position *p, bool is_ahead, struct node_memory *memory)
{
    const uint64_t ahead_bytes = memory->budget.bytes / AHEAD_PART / (node_groups(memory->node) - 1);
    const struct store *store = group_store(p->group);
    const uint64_t bytes = saturating_sub(store_resident_memory(store, false), store_cold_memory(store));

    s->base_bytes = is_ahead ? s->base_bytes : bytes;
    const uint64_t left = is_ahead ? saturating_sub(s->base_bytes + ahead_bytes, bytes) : UINT64_MAX;
    executor_limit_entries(group_executor(p->group), left);
    if (is_ahead && executor_applying(group_executor(p->group)) != 0) {
        hand_over(s, p->group);
    }
    if (p->restoring.bytes != 0) {
        replica_restore_pause(group_replica(p->group),
                              p->is_blocked || p->restoring.bytes > left || !account_lets_entry_grow(&memory->account));
    }
}

void start_order_advance(struct start_order *order, struct node *node, struct node_memory *memory)
{
    const unsigned n = node_groups(node);
    struct position all[CONFIG_GROUPS_MAX];

    if (n == 1) {
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        all[i] = position_of(&order->groups[i], node_group(node, i));
    }
    const unsigned first = find_earliest(all, n, false);
    for (unsigned i = 0; i < n && first != n; i++) {
        all[i].is_blocked = i != first && all[i].is_moving && cannot_load(&all[i], memory);
        all[i].is_moving = all[i].is_moving && !all[i].is_blocked;
        if (all[i].is_blocked && !all[first].is_moving && !order->groups[i].is_logged) {
            order->groups[i].is_logged = true;
            node_log(node, 1,
                     "%s: the snapshot does not fit until group %s has caught up: start a majority of that group, or "
                     "give this node more memory",
                     group_name(all[i].group), group_name(all[first].group));
        }
    }
    const unsigned earliest = find_earliest(all, n, true);
    for (unsigned i = 0; i < n; i++) {
        const bool is_ahead = earliest != n && i != earliest && !order->groups[i].has_caught_up;
        limit_group(&order->groups[i], &all[i], is_ahead, memory);
    }
}
