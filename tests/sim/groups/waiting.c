/* Scenarios with clients that wait at all nodes of one group, for elements of several keys (queue.h). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/blocking.h"
#include "tests/sim/groups/groups.h"
#include "tests/sim/groups/queue.h"
#include "tests/sim/scenarios/steps.h"
#include "tests/sim/sim_fault.h"
#include "tests/sim/sim_regions.h"

/* In a quiet cluster each element is given so soon. After a lost message it takes at least 300 ms, when the client's
 * node or the leader asks again (cmd/lockstepd/session/waiting/remote_waiters.c). */
#define SOON_US (100 * MS)

struct hall {
    struct groups *groups;
    struct sim_cluster *cluster;
    struct sim_random random;
    struct queue queues[QUEUE_KINDS];
    /* Clients come at least at this distance. Who has just come tries to take something, and then stands in line. So
     * clients that come at once may stand in another order. */
    uint64_t gap_us;
    uint64_t lost[QUEUE_KINDS];  /* elements that were taken, and whose takers have got no reply */
    uint64_t since[QUEUE_KINDS]; /* who came later than this number is in the line of this round */
};

static uint64_t below(struct hall *h, uint64_t n)
{
    return sim_random_below(&h->random, n);
}

/* --- Steps -------------------------------------------------------------------------------------------------------- */

static bool is_idle(struct sim_cluster *cluster, void *clients)
{
    (void)cluster;
    return clients_are_idle(clients);
}

static bool is_answered(struct sim_cluster *cluster, void *queue)
{
    (void)cluster;
    return queue_is_answered(queue);
}

/* The integer in the reply. */
static uint64_t ask(struct hall *h, struct queue *q, const char *format)
{
    char line[80];

    if (!queue_is_answered(q)) {
        return 0; /* there is a violation */
    }
    (void)snprintf(line, sizeof line, format, q->key);
    queue_ask(q, line);
    sim_cluster_expect(h->cluster, is_answered, q, 10 * SECOND, "liveness", "a command is answered");
    return (uint64_t)q->bringer.number;
}

static struct hall *hall_open(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    struct hall *h = calloc(1, sizeof *h);

    if (h == NULL) {
        abort();
    }
    *h = (struct hall){
        .groups = g, .cluster = first, .gap_us = 2 * MS, .random = sim_random_fork(&g->world.random, 499)};
    clients_stop(&g->clients);
    sim_cluster_expect(first, is_idle, &g->clients, 5 * SECOND, "liveness", "all calls end");
    for (unsigned i = 0; i < g->n_groups; i++) {
        g->clusters[i].net.delay_max_us = 1 * MS;
        if (g->n_groups > 1) {
            sim_regions_lay(&g->clusters[i], "aaabbbccc", 1 * MS);
            h->gap_us = 10 * MS;
        }
    }
    for (unsigned i = 0; i < QUEUE_KINDS; i++) {
        queue_init(&h->queues[i], (enum queue_kind)i, g->processes, g->n_nodes);
    }
    (void)ask(h, &h->queues[QUEUE_STREAM], "XGROUP CREATE %s g $ MKSTREAM");
    (void)ask(h, &h->queues[QUEUE_LOCK], "SET %s taken");
    return h;
}

static void hall_close(struct hall *h)
{
    for (unsigned i = 0; i < QUEUE_KINDS; i++) {
        queue_fini(&h->queues[i]);
    }
    free(h);
}

/* --- The line ----------------------------------------------------------------------------------------------------- */

/* Whoever comes from now on stands in a new line. The order among the others does not count any more. */
static void begin_line(struct hall *h)
{
    for (unsigned i = 0; i < QUEUE_KINDS; i++) {
        h->since[i] = h->queues[i].last_came;
    }
}

/* All takers that do not wait come one after the other, each to some node. Some of them don't wait for long. */
static void line_up(struct hall *h, bool patient)
{
    const uint64_t first = below(h, QUEUE_KINDS * TAKERS_MAX);

    begin_line(h);
    for (unsigned i = 0; i < QUEUE_KINDS * TAKERS_MAX && !h->groups->world.violated; i++) {
        const uint64_t at = (first + i * UINT64_C(7)) % (QUEUE_KINDS * TAKERS_MAX);
        struct taker *t = &h->queues[at % QUEUE_KINDS].takers[at / QUEUE_KINDS];
        const uint32_t ms = patient || below(h, 4) != 0 ? 0 : (uint32_t)(20 + below(h, 200));
        if (t->state != TAKER_WAITS && taker_come(t, (unsigned)below(h, h->groups->n_nodes), ms)) {
            sim_cluster_run(h->cluster, h->gap_us + below(h, 4 * MS));
        }
    }
}

/* Is there nobody beside an element? */
static bool are_served(struct sim_cluster *cluster, void *hall)
{
    const struct hall *h = hall;

    (void)cluster;
    for (unsigned i = 0; i < QUEUE_KINDS; i++) {
        const struct queue *q = &h->queues[i];
        if (!queue_is_answered(q) || (q->n_given + h->lost[i] != q->brought && queue_waiting(q) > 0)) {
            return false;
        }
    }
    return true;
}

/* Nobody waits who came before somebody that was served. Of elements that come together, clients of one node get them
 * in the order in which they came. `same_node`: after a change of the leader, nothing is promised to clients of
 * different nodes. A client that has queued without a try makes one when its time is over, and may take what it finds.
 */
static void check_order(const struct hall *h, const struct queue *q, bool same_node)
{
    for (const struct taker *a = q->takers; a < q->takers + TAKERS_MAX; a++) {
        for (const struct taker *b = q->takers; b < q->takers + TAKERS_MAX; b++) {
            const bool counts = a->came > h->since[q->kind] && a->came < b->came && b->state == TAKER_GOT &&
                                !(b->came_behind && b->was_late);
            if (counts && ((a->state == TAKER_WAITS && (!same_node || a->node == b->node)) ||
                           (a->state == TAKER_GOT && a->node == b->node && a->got > b->got))) {
                sim_world_violation(&h->groups->world, "first come, first served",
                                    "%s: client %u at node %u came before client %u at node %u, and is served later",
                                    q->key, a->number, a->node + 1, b->number, b->node + 1);
            }
        }
    }
}

/* Bring some elements for each line, until nobody waits. */
static void serve(struct hall *h, bool same_node)
{
    unsigned n = 1;

    while (n > 0 && !h->groups->world.violated) {
        n = 0;
        for (unsigned i = 0; i < QUEUE_KINDS; i++) {
            const unsigned waiting = queue_waiting(&h->queues[i]);
            n += waiting;
            if (waiting > 0) {
                queue_bring(&h->queues[i], 1 + (unsigned)below(h, waiting < 3 ? waiting : 3));
            }
        }
        sim_cluster_expect(h->cluster, are_served, h, SOON_US, "waiting", "each element is given to who waits for it");
        for (unsigned i = 0; i < QUEUE_KINDS; i++) {
            check_order(h, &h->queues[i], same_node);
        }
    }
}

static void some_leave(struct hall *h)
{
    for (unsigned i = 0; i < QUEUE_KINDS; i++) {
        struct taker *t = &h->queues[i].takers[below(h, TAKERS_MAX)];
        if (t->state == TAKER_WAITS && below(h, 2) == 0) {
            taker_leave(t);
        }
    }
}

/* Nothing fails. Some clients leave the line, or their time ends, perhaps just when an element comes. */
static void waiting_line(struct sim_cluster *first)
{
    struct hall *h = hall_open(first);

    for (unsigned round = 0; round < 8 && !first->world->violated; round++) {
        line_up(h, false);
        for (unsigned i = 0; i < QUEUE_KINDS; i++) {
            h->queues[i].is_plain = below(h, 2) == 0;
        }
        some_leave(h);
        sim_cluster_run(first, (5 + below(h, 20)) * MS);
        serve(h, false);
    }
    hall_close(h);
}

static bool has_reply(struct sim_cluster *cluster, void *caller)
{
    (void)cluster;
    return !((struct caller *)caller)->busy;
}

/* Two clients come to one follower. The first try of BLMOVE goes to the leader, which is far away. For BLPOP the
 * follower looks into its own copy. So the leader hears of the second client first. */
static void waiting_slow_try(struct sim_cluster *first)
{
    static const char *const lines[] = {"BLMOVE k to LEFT RIGHT 0", "BLPOP k 0"};
    struct hall *h = hall_open(first);
    const unsigned leader = step_leader(first), node = (leader + 1) % 3;
    struct caller callers[2];

    first->net.far_us[node][leader] = 20 * MS;
    sim_cluster_run(first, 1 * SECOND);
    for (unsigned i = 0; i < 2; i++) {
        caller_init(&callers[i], sim_random_fork(&h->random, i));
        caller_ask(&callers[i], &h->groups->processes[node], lines[i]);
        sim_cluster_run(first, 5 * MS);
    }
    sim_cluster_run(first, SOON_US);
    for (unsigned i = 0; i < 2; i++) {
        (void)ask(h, &h->queues[QUEUE_LIST], "RPUSH k %s");
        sim_cluster_expect(first, has_reply, &callers[i], SOON_US, "first come, first served",
                           "the client that came first gets the element");
    }
    first->net.far_us[node][leader] = 0;
    caller_give_up(&callers[0]);
    caller_give_up(&callers[1]);
    hall_close(h);
}

/* --- Faults ------------------------------------------------------------------------------------------------------- */

enum trouble { CRASH_LEADER, CRASH_FOLLOWER, TRANSFER, ISOLATE_LEADER, CUT_PAIR, PAUSE_LEADER, BREAK_LINKS, TROUBLES };

static void inflict(struct hall *h, enum trouble trouble)
{
    struct sim_cluster *cluster = h->cluster;
    const unsigned leader = step_leader(cluster), follower = (leader + 1 + (unsigned)below(h, 2)) % cluster->n_nodes;
    const unsigned dead = trouble == CRASH_LEADER ? leader : follower;

    switch (trouble) {
    case CRASH_LEADER:
    case CRASH_FOLLOWER:
        sim_node_crash(&cluster->nodes[dead]);
        sim_cluster_restart_later(cluster, dead, (20 + below(h, 600)) * MS);
        break;
    case TRANSFER:
        sim_node_transfer(&cluster->nodes[leader], follower + 1);
        break;
    case ISOLATE_LEADER:
        sim_cluster_isolate(cluster, leader, true, true);
        break;
    case CUT_PAIR:
        step_block_pair(cluster, leader, follower, true);
        break;
    case PAUSE_LEADER:
        sim_node_pause(&cluster->nodes[leader], (20 + below(h, 800)) * MS);
        break;
    default:
        sim_net_break(&cluster->net, follower, leader); /* the leader may notice nothing */
        if (below(h, 2) == 0) {
            sim_net_break(&cluster->net, leader, follower);
        }
    }
}

static bool are_linked(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        for (unsigned k = 0; k < cluster->n_nodes; k++) {
            if (cluster->nodes[i].state != SIM_NODE_UP || (i != k && !sim_net_connected(&cluster->net, i, k))) {
                return false;
            }
        }
    }
    return sim_cluster_leader(cluster) >= 0;
}

/* End the faults, and let the nodes hear of each other. */
static void recover(struct hall *h)
{
    sim_net_unblock_all(&h->cluster->net);
    sim_cluster_expect(h->cluster, are_linked, NULL, 10 * SECOND, "liveness", "all nodes are up and linked");
    sim_cluster_run(h->cluster, 1 * SECOND);
}

/* The leader changes, or is cut off from some node, while clients stand in line. Then elements come. */
static void waiting_leaders(struct sim_cluster *first)
{
    struct hall *h = hall_open(first);

    for (unsigned round = 0; round < TROUBLES && !first->world->violated; round++) {
        line_up(h, true);
        inflict(h, (enum trouble)round);
        some_leave(h);
        sim_cluster_run(first, (10 + below(h, 900)) * MS);
        recover(h);
        serve(h, true);
    }
    hall_close(h);
}

/* --- Elements come while there are faults ------------------------------------------------------------------------- */

/* How many elements are left, and how many were ever taken? */
static void count(struct hall *h, struct queue *q, uint64_t *left, uint64_t *taken)
{
    switch (q->kind) {
    case QUEUE_LIST:
        *left = ask(h, q, "LLEN %s") + ask(h, q, "LLEN %s:b");
        break;
    case QUEUE_MOVE:
        *left = ask(h, q, "LLEN %s");
        *taken = ask(h, q, "LLEN %s:taken");
        return;
    case QUEUE_ZSET:
        *left = ask(h, q, "ZCARD %s");
        break;
    case QUEUE_STREAM:
        *taken = ask(h, q, "XPENDING %s g");
        *left = q->brought - *taken;
        return;
    default:
        *left = 1 - ask(h, q, "EXISTS %s");
    }
    *taken = q->brought - *left;
}

/* All faults have ended. After some time nobody waits beside an element, and nothing is lost. */
static void settle(struct hall *h, uint64_t after_us)
{
    struct sim_world *world = &h->groups->world;

    for (unsigned i = 0; i < QUEUE_KINDS; i++) {
        h->queues[i].comes_again = false;
        sim_cluster_expect(h->cluster, is_answered, &h->queues[i], 10 * SECOND, "liveness", "an element is brought");
    }
    sim_cluster_run(h->cluster, after_us);
    for (unsigned i = 0; i < QUEUE_KINDS && !world->violated; i++) {
        struct queue *q = &h->queues[i];
        uint64_t left = 0, taken = 0;
        count(h, q, &left, &taken);
        h->lost[i] = taken - q->n_given;
        sim_world_log(world, "%s: %u elements, %u left, %u taken, %u given, %u may be lost", q->key,
                      (unsigned)q->brought, (unsigned)left, (unsigned)taken, (unsigned)q->n_given,
                      (unsigned)q->n_unknown);
        if (left > 0 && queue_waiting(q) > 0) {
            sim_world_violation(world, "waiting", "%s: %u clients wait beside %u elements", q->key, queue_waiting(q),
                                (unsigned)left);
        }
        if (left + taken != q->brought || taken < q->n_given || h->lost[i] > q->n_unknown) {
            sim_world_violation(world, "taken once",
                                "%s: of %u elements %u are left and %u were taken, but clients got %u, and %u had an "
                                "error",
                                q->key, (unsigned)q->brought, (unsigned)left, (unsigned)taken, (unsigned)q->n_given,
                                (unsigned)q->n_unknown);
        }
    }
}

/* For so long clients take elements and come again, while others bring them. */
static void work(struct hall *h, uint64_t duration_us)
{
    const uint64_t until_us = h->groups->world.now_us + duration_us;

    while (h->groups->world.now_us < until_us && !h->groups->world.violated) {
        struct queue *q = &h->queues[below(h, QUEUE_KINDS)];
        if (queue_is_answered(q)) {
            queue_bring(q, 1 + (unsigned)below(h, 3));
        }
        sim_cluster_run(h->cluster, below(h, 30) * MS);
    }
}

static void begin_work(struct hall *h)
{
    line_up(h, false);
    for (unsigned i = 0; i < QUEUE_KINDS; i++) {
        h->queues[i].comes_again = true;
    }
}

/* Nothing is lost, and all who wait are served. */
static void end_work(struct hall *h)
{
    recover(h);
    settle(h, 1 * SECOND); /* all clients have got nil that don't wait for ever */
    line_up(h, true);
    serve(h, true);
}

static void waiting_faults(struct sim_cluster *first)
{
    struct hall *h = hall_open(first);

    begin_work(h);
    for (unsigned i = 0; i < 6 && !first->world->violated; i++) {
        inflict(h, (enum trouble)below(h, TROUBLES));
        work(h, 450 * MS);
        sim_net_unblock_all(&first->net);
        work(h, 300 * MS);
    }
    end_work(h);
    hall_close(h);
}

/* All kinds of faults that runs without a scenario have, also of disks and clocks. */
static void waiting_storm(struct sim_cluster *first)
{
    struct hall *h = hall_open(first);
    struct sim_faults faults;

    sim_faults_init(&faults, first);
    begin_work(h);
    sim_faults_start(&faults);
    work(h, 6 * SECOND);
    sim_faults_stop(&faults);
    sim_cluster_heal(first);
    h->gap_us = 40 * MS; /* the disks and the network are slow in some seeds */
    end_work(h);
    hall_close(h);
}

/* The leader dies while it takes elements for clients of the other nodes. They get them all the same. Only entries of a
 * stream may stay pending: XREADGROUP is not sent again. */
static void waiting_taken(struct sim_cluster *first)
{
    struct hall *h = hall_open(first);

    for (unsigned round = 0; round < 36 && !first->world->violated; round++) {
        const unsigned leader = step_leader(first);
        for (unsigned i = 0; i < QUEUE_KINDS * 3; i++) {
            struct taker *t = &h->queues[i % QUEUE_KINDS].takers[i / QUEUE_KINDS];
            (void)(t->state == TAKER_WAITS || taker_come(t, (leader + 1 + (unsigned)below(h, 2)) % 3, 0));
        }
        sim_cluster_run(first, 20 * MS);
        for (unsigned i = 0; i < QUEUE_KINDS; i++) {
            queue_bring(&h->queues[i], 3);
        }
        sim_cluster_run(first, below(h, 3 * MS));
        sim_node_crash(&first->nodes[leader]);
        sim_cluster_restart_later(first, leader, 400 * MS);
        recover(h);
        settle(h, 1 * SECOND);
        for (unsigned i = 0; i < QUEUE_KINDS; i++) {
            step_require(first, h->lost[i] == 0 || i == QUEUE_STREAM, "clients get what the dead leader has taken");
        }
        begin_line(h);
        serve(h, true);
    }
    hall_close(h);
}

/* Has the taker's node applied the release of the lock? */
static bool sees_release(struct sim_cluster *cluster, void *taker)
{
    const struct taker *t = taker;
    const struct iovec key = {t->queue->key, strlen(t->queue->key)};

    return store_elements_of(cluster->nodes[t->node].store, 0, key, "none") > 0;
}

static bool has_got(struct sim_cluster *cluster, void *taker)
{
    (void)cluster;
    return ((struct taker *)taker)->state == TAKER_GOT;
}

/* A lock is released. The leader calls a client that has left, at a node that is cut off, and then falls silent. The
 * node of the second client leads next. For that node the key does not change any more. */
static void waiting_silent(struct sim_cluster *first)
{
    struct hall *h = hall_open(first);
    struct queue *q = &h->queues[QUEUE_LOCK];
    const unsigned leader = step_leader(first);
    char line[16];

    for (unsigned i = 0; i < 2; i++) {
        (void)taker_come(&q->takers[i], (leader + 1 + i) % 3, 0);
        sim_cluster_run(first, 20 * MS);
    }
    step_block_pair(first, leader, q->takers[0].node, true);
    taker_leave(&q->takers[0]);
    (void)snprintf(line, sizeof line, "DEL %s", q->key);
    caller_ask(&h->groups->caller, &h->groups->processes[leader], line);
    sim_cluster_expect(first, sees_release, &q->takers[1], 2 * SECOND, "liveness", "the lock is released");
    sim_node_pause(&first->nodes[leader], 3 * SECOND);
    sim_cluster_expect(first, has_got, &q->takers[1], 2 * SECOND, "waiting", "the second client gets the lock");
    caller_give_up(&h->groups->caller);
    recover(h);
    hall_close(h);
}

/* Who waits longest hangs up just when an element comes. The next one gets the element, unless it was taken already. */
static void waiting_leave(struct sim_cluster *first)
{
    struct hall *h = hall_open(first);

    for (unsigned round = 0; round < 36 && !first->world->violated; round++) {
        line_up(h, true);
        for (unsigned i = 0; i < QUEUE_KINDS; i++) {
            queue_bring(&h->queues[i], 1);
        }
        sim_cluster_run(first, below(h, 2 * MS));
        for (unsigned i = 0; i < QUEUE_KINDS; i++) {
            struct taker *oldest = NULL;
            for (struct taker *t = h->queues[i].takers; t < h->queues[i].takers + TAKERS_MAX; t++) {
                oldest = t->state == TAKER_WAITS && (oldest == NULL || t->came < oldest->came) ? t : oldest;
            }
            if (oldest != NULL) {
                taker_leave(oldest);
            }
        }
        settle(h, SOON_US);
    }
    hall_close(h);
}

/* --- Keys move to another group ----------------------------------------------------------------------------------- */

static bool is_given(struct sim_cluster *cluster, void *giver)
{
    (void)cluster;
    return !((struct giver *)giver)->caller.busy;
}

static void give(struct hall *h, const char *prefix, char group)
{
    struct giver *giver = &h->groups->givers[0];

    do {
        giver_give(giver, prefix, group);
        sim_cluster_expect(h->cluster, is_given, giver, 15 * SECOND, "liveness", "a prefix is given, or not");
    } while (!h->groups->world.violated && strncmp(giver->caller.reply, "OK", 2) != 0);
}

/* Clients wait for keys that do not exist. Another group gets these keys, and then elements come. */
static void waiting_given(struct sim_cluster *first)
{
    struct hall *h = hall_open(first);

    for (unsigned round = 0; round < 4 && !first->world->violated; round++) {
        char prefix[8];

        (void)snprintf(prefix, sizeof prefix, "m%u:", round);
        for (unsigned i = QUEUE_LIST; i <= QUEUE_ZSET; i++) {
            (void)snprintf(h->queues[i].key, sizeof h->queues[i].key, "m%u:%u", round, i);
        }
        line_up(h, true);
        give(h, prefix, "bcb"[round % 3]);
        sim_cluster_run(first, below(h, 50 * MS));
        begin_line(h); /* in any order */
        serve(h, true);
    }
    hall_close(h);
}

const struct sim_scenario sim_scenarios_waiting[] = {
    {"waiting-line", "clients wait at all nodes, and are served in the order in which they came", 3, 0, waiting_line},
    {"waiting-regions", "the same in three regions", 9, 0, waiting_line},
    {"waiting-slow-try", "the leader hears of two clients of one node in the wrong order", 3, 0, waiting_slow_try},
    {"waiting-leaders", "the leader changes while clients wait at all nodes", 3, 0, waiting_leaders},
    {"waiting-faults", "clients wait for elements and take them, while there are faults", 3, 0, waiting_faults},
    {"waiting-storm", "the same with random faults of all kinds", 3, 0, waiting_storm},
    {"waiting-taken", "the leader dies while it takes elements for clients of other nodes", 3, 0, waiting_taken},
    {"waiting-silent", "the leader falls silent before it calls a client for a free lock", 3, 0, waiting_silent},
    {"waiting-leave", "clients hang up when it is their turn", 3, 0, waiting_leave},
    {"waiting-given", "another group gets the keys for which clients wait", 9, 0, waiting_given},
    {0},
};
