/* Scenarios in which greedy clients of every kind keep deep pipelines full, beside modest clients that send one request
 * at a time. Each request increments a counter of its connection, and replies with it. So the replies show that
 * requests are executed once and in order, and the leader's counters show how much work has been done. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/replica/write_times.h"
#include "tests/sim/groups/conn.h"
#include "tests/sim/groups/reply_parser.h"
#include "tests/sim/groups/steps.h"
#include "tests/sim/sim_command.h"
#include "tests/sim/sim_driver.h"
#include "tests/sim/sim_knobs.h"

#define TENANTS_MAX 40u
#define CLOSERS 4u
#define LARGE_BYTES 8000u
#define SET_MEMBERS 500u
#define LONGEST_US 400u
/* A modest request may be passed by so many windows of work: its trip to the leader and back takes several commits. */
#define WINDOWS_MAX 16u

#define SPIN "EVAL for`i=1,ARGV[1]do`redis.call('GET',KEYS[1])end`return`redis.call('INCR',KEYS[1]) 1 @ "

/* In the lines of a request, @ stands for the counter, and a last word # for a large value. The last reply ends with
 * its value. */
static const struct kind {
    const char *user, *lines[5];
    unsigned cost_us;     /* about what the leader counts for a request */
    unsigned connections; /* to nodes drawn at random */
    unsigned depth;       /* of each pipeline */
    bool is_modest, hangs_up;
} kinds[] = {
    {"scripts", {SPIN "200"}, 200, 2, 400, false, false},
    {"unions", {"MULTI", "SUNIONSTORE union a b", "INCR @", "EXEC"}, 10, 1, 1000, false, false},
    {"flood", {"INCR @"}, 1, 1, 2000, false, false},
    {"copies", {"COPY a copy REPLACE", SPIN "1"}, 5, 1, 400, false, false},
    {"large", {"SET large #", "INCR @"}, 10, 1, 100, false, false},
    {"crowd", {SPIN "400"}, 400, 20, 1, false, false},
    {"gone", {SPIN "200"}, 200, 1, 400, false, true},
    {"modest", {"INCR @"}, 1, 2, 1, true, false},
    {"modest", {SPIN "1"}, 4, 1, 1, true, false},
    /* These share their user with greedy connections. The second costs more than those do. */
    {"scripts", {"INCR @"}, 1, 1, 1, true, false},
    {"scripts", {SPIN "400"}, 400, 1, 1, true, false},
};

/* Sends one request, which has to wait among the crowd's, and closes. */
static const struct kind closer = {"crowd", {SPIN "400"}, 400, 1, 1, false, true};

struct tenant {
    struct neighbours *all;
    const struct kind *kind;
    struct conn *conn; /* NULL: not connected */
    unsigned node;
    char key[SIM_KEY_BYTES];
    unsigned n_lines, line;     /* of a request, and the line that the next reply answers */
    bool is_in;                 /* AUTH has been answered */
    uint64_t sent, answered;    /* requests */
    uint64_t counter, in_doubt; /* the last value, and the requests since then whose outcome is unknown */
    uint64_t others_us, probes; /* of a modest client: the work done when it sent its request; its requests so far */
};

struct neighbours {
    struct groups *g;
    struct sim_cluster *cluster;
    struct tenant tenants[TENANTS_MAX];
    unsigned n, n_keys;
    uint64_t check_us; /* when unanswered requests are checked next */
    bool has_faults, stops;
};

static uint64_t counter_of(const struct neighbours *all, const struct tenant *t)
{
    struct sim_reply reply;
    char line[2 * SIM_KEY_BYTES];

    (void)snprintf(line, sizeof line, "GET %s", t->key);
    sim_reply_init(&reply);
    apps_read(all->cluster->nodes[sim_cluster_leader(all->cluster)].store, line, &reply);
    const uint64_t value = reply.values[0].type == SIM_VALUE_BULK ? strtoull(sim_reply_bytes(&reply, 0), NULL, 10) : 0;
    sim_reply_fini(&reply);
    return value;
}

static uint64_t work_done_us(const struct neighbours *all)
{
    uint64_t us = 0;

    for (unsigned i = 0; i < all->n; i++) {
        us += counter_of(all, &all->tenants[i]) * all->tenants[i].kind->cost_us;
    }
    return us;
}

static void send_line(struct tenant *t, const char *pattern)
{
    const char *at = strchr(pattern, '@');
    struct iovec argv[SIM_ARGS_MAX];
    char line[200];

    (void)snprintf(line, sizeof line, "%.*s%s%s", at != NULL ? (int)(at - pattern) : (int)strlen(pattern), pattern,
                   at != NULL ? t->key : "", at != NULL ? at + 1 : "");
    const unsigned argc = sim_command_words(argv, line);
    for (char *quote = strchr(line, '`'); quote != NULL; quote = strchr(quote, '`')) {
        *quote = ' ';
    }
    if (pattern[strlen(pattern) - 1] == '#') {
        static char large[LARGE_BYTES];
        argv[argc - 1] = (struct iovec){large, sizeof large};
    }
    conn_send(t->conn, argv, argc);
}

static void fill_pipeline(struct tenant *t)
{
    for (; !t->all->stops && t->sent - t->answered < t->kind->depth; t->sent++) {
        t->others_us = t->kind->is_modest && !t->all->has_faults ? work_done_us(t->all) : 0;
        for (unsigned i = 0; i < t->n_lines; i++) {
            send_line(t, t->kind->lines[i]);
        }
    }
}

/* The fair share of a costly request comes when each user, and each connection of its own, has had as much. */
static void check_wait(struct tenant *t)
{
    const struct neighbours *all = t->all;
    const struct replica *leader = all->cluster->nodes[sim_cluster_leader(all->cluster)].replica;
    const uint64_t window_us = sim_knobs.server.shared_window_us + replica_commit_us_min(leader) + LONGEST_US;
    const uint64_t bound_us = WINDOWS_MAX * window_us + (uint64_t)all->n * t->kind->cost_us;
    const uint64_t passed_us = work_done_us(all) - t->others_us;

    if (passed_us > bound_us) {
        sim_world_violation(all->cluster->world, "fair share",
                            "%" PRIu64 " us of work passed a request of %s, and %" PRIu64 " us may", passed_us, t->key,
                            bound_us);
    }
}

static void take_outcome(struct tenant *t, const struct sim_reply *reply)
{
    const struct sim_value *last = &reply->values[reply->n - 1];
    const uint64_t value = (uint64_t)last->integer;

    t->answered++;
    if (last->type == SIM_VALUE_ERROR && t->all->has_faults) {
        t->in_doubt += sim_result_of(reply) == SIM_RESULT_UNKNOWN;
    } else if (last->type != SIM_VALUE_INTEGER) {
        sim_world_violation(t->all->cluster->world, "fair share", "a request of %s fails: %.80s", t->key,
                            sim_reply_bytes(reply, reply->n - 1));
    } else if (value <= t->counter || value > t->counter + 1 + t->in_doubt) {
        sim_world_violation(t->all->cluster->world, "once and in order", "%s goes from %" PRIu64 " to %" PRIu64, t->key,
                            t->counter, value);
    } else {
        t->in_doubt -= value - t->counter - 1;
        t->counter = value;
    }
    if (t->kind->is_modest && !t->all->has_faults) {
        check_wait(t);
        t->probes++;
    }
}

static size_t received_cb(void *ctx, const char *bytes, size_t len)
{
    struct tenant *t = ctx;
    struct sim_reply reply;
    size_t taken = 0;

    for (size_t n = 1; n > 0 && taken < len; taken += n) {
        sim_reply_init(&reply);
        n = reply_parse(bytes + taken, len - taken, &reply);
        if (n > 0 && !t->is_in) {
            t->is_in = true;
        } else if (n > 0 && ++t->line == t->n_lines) {
            t->line = 0;
            take_outcome(t, &reply);
        }
        sim_reply_fini(&reply);
    }
    if (!t->kind->hangs_up) {
        fill_pipeline(t);
    }
    return taken;
}

static void broken_cb(void *ctx)
{
    ((struct tenant *)ctx)->conn = NULL;
}

/* Each connection has a counter of its own. */
static void connect_tenant(struct neighbours *all, struct tenant *t, const struct kind *kind)
{
    const struct conn_client client = {t, received_cb, broken_cb, false};
    const unsigned node = (unsigned)sim_random_range(&all->cluster->random, 0, all->g->n_nodes - 1);
    char line[80];

    *t = (struct tenant){.all = all, .kind = kind, .node = node};
    while (kind->lines[t->n_lines] != NULL) {
        t->n_lines++;
    }
    (void)snprintf(t->key, sizeof t->key, "%s%u", kind->user, all->n_keys++);
    t->conn = conn_open(&all->g->processes[node], &client, sim_random_fork(&all->cluster->random, all->n_keys));
    if (t->conn == NULL) {
        return;
    }
    (void)snprintf(line, sizeof line, "AUTH %s secret", kind->user);
    conn_send_line(t->conn, line);
    fill_pipeline(t);
    if (kind->hangs_up) {
        conn_end_input(t->conn, false);
    }
}

static void begin(struct neighbours *all, struct sim_cluster *first, bool has_faults)
{
    char line[200];

    *all = (struct neighbours){.g = groups_of(first), .cluster = first, .has_faults = has_faults};
    groups_stop_clients(all->g);
    for (size_t k = 0; k < sizeof kinds / sizeof kinds[0]; k++) {
        (void)snprintf(line, sizeof line, "ACL SETUSER %s on >secret ~* +@all", kinds[k].user);
        groups_expect(all->g, line, "OK");
    }
    for (unsigned i = 0; i < SET_MEMBERS; i += 10) {
        (void)snprintf(line, sizeof line, "SADD %c a%u b%u c%u d%u e%u f%u g%u h%u i%u j%u", i % 20 == 0 ? 'a' : 'b', i,
                       i, i, i, i, i, i, i, i, i);
        (void)groups_ask(all->g, 0, line);
    }
    sim_cluster_expect(first, sim_cluster_is_converged, NULL, 10 * SECOND, "scenario", "all nodes know the users");
    for (size_t k = 0; k < sizeof kinds / sizeof kinds[0]; k++) {
        for (unsigned i = 0; i < kinds[k].connections; i++) {
            connect_tenant(all, &all->tenants[all->n++], &kinds[k]);
        }
    }
}

static bool are_answered(struct groups *g, void *arg)
{
    const struct neighbours *all = arg;
    bool are = true;

    (void)g;
    for (unsigned i = 0; i < all->n; i++) {
        are = are && (all->tenants[i].conn == NULL || all->tenants[i].answered == all->tenants[i].sent);
    }
    return are;
}

static void finish(struct neighbours *all)
{
    all->stops = true;
    (void)groups_until(all->g, are_answered, all, "all requests are answered");
    (void)step_leader(all->cluster);
    sim_cluster_expect(all->cluster, sim_cluster_is_converged, NULL, 10 * SECOND, "scenario", "all nodes are equal");
    for (unsigned i = 0; i < all->n; i++) {
        struct tenant *t = &all->tenants[i];
        const uint64_t value = all->cluster->world->violated ? t->counter : counter_of(all, t);
        step_require(all->cluster, value >= t->counter && value <= t->counter + t->in_doubt + t->sent - t->answered,
                     "each counter is what its replies say");
        step_require(all->cluster, all->has_faults || value == t->sent, "all that was sent is executed");
        if (t->conn != NULL) {
            conn_hang_up(t->conn);
        }
    }
}

static bool are_probed(struct groups *g, void *arg)
{
    const struct neighbours *all = arg;
    bool are = true;

    (void)g;
    for (unsigned i = 0; i < all->n; i++) {
        are = are && (!all->tenants[i].kind->is_modest || all->tenants[i].probes >= 5);
    }
    return are;
}

/* A request that is never answered must fail the check, too. */
static bool are_probed_or_starved(struct groups *g, void *arg)
{
    struct neighbours *all = arg;

    if (g->world.now_us >= all->check_us) {
        all->check_us = g->world.now_us + 20 * MS;
        for (unsigned i = 0; i < all->n; i++) {
            if (all->tenants[i].kind->is_modest) {
                check_wait(&all->tenants[i]);
            }
        }
    }
    return are_probed(g, arg);
}

static bool is_read(struct groups *g, void *arg)
{
    const struct tenant *t = arg;

    (void)g;
    return t->conn == NULL || conn_is_read(t->conn);
}

/* The later write is cheap and of another user, so it would pass if it had another key. */
static void check_order_after_close(struct neighbours *all)
{
    struct tenant *t = &all->tenants[all->n++];
    char line[2 * SIM_KEY_BYTES];

    connect_tenant(all, t, &closer);
    (void)groups_until(all->g, is_read, t, "the node reads what a closed connection has sent");
    (void)snprintf(line, sizeof line, "INCRBY %s 0", t->key);
    (void)groups_ask(all->g, t->node, line);
    if (all->g->caller.number != 1) {
        sim_world_violation(all->cluster->world, "order", "a later write overtakes that of the closed %s", t->key);
    }
}

static void neighbours_greedy(struct sim_cluster *first)
{
    struct neighbours all;

    begin(&all, first, false);
    (void)groups_until(all.g, are_probed_or_starved, &all, "the modest clients are served");
    for (unsigned i = 0; i < CLOSERS && !first->world->violated; i++) {
        check_order_after_close(&all);
    }
    finish(&all);
}

static void neighbours_failovers(struct sim_cluster *first)
{
    struct neighbours all;

    begin(&all, first, true);
    for (unsigned round = 0; round < 4 && !first->world->violated; round++) {
        const unsigned leader = step_leader(first), next = (leader + 1) % all.g->n_nodes;

        sim_cluster_run(first, sim_random_range(&first->random, 20 * MS, 80 * MS));
        if (round % 2 == 0) {
            groups_crash(all.g, leader);
        } else {
            step_block_pair(first, leader, next, true);
            step_block_pair(first, leader, (next + 1) % all.g->n_nodes, true);
        }
        sim_cluster_expect(first, step_other_leads, &(unsigned){leader}, 20 * SECOND, "liveness", "another node leads");
        sim_net_unblock_all(&first->net);
        for (unsigned i = 0; i < all.n; i++) {
            if (all.tenants[i].conn == NULL) {
                connect_tenant(&all, &all.tenants[i], all.tenants[i].kind);
            }
        }
    }
    finish(&all);
}

const struct sim_scenario sim_scenarios_neighbours[] = {
    {"neighbours-greedy", "modest clients wait for a bounded amount of the work of greedy ones", 3, 0,
     neighbours_greedy},
    {"neighbours-failovers", "the leader changes while writes wait for their turns", 3, 0, neighbours_failovers},
    {0},
};
