/* Scenarios with three regions of three nodes each, and a group at home in each region. */
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/control/prefixes/assignment.h"
#include "cmd/lockstepd/util/uuid.h"
#include "store/prefixes.h"
#include "tests/sim/groups/steps.h"
#include "tests/sim/scenarios/region_steps.h"

#define LAYOUT "aaabbbccc"

/* --- A prefix is given, and leaders crash ------------------------------------------------------------------------- */

/* The steps of a gift, from the point of view of the two leaders. */
enum gift_step {
    ASKED,
    FREEZE_PROPOSED,
    FROZEN,
    GIFT_PROPOSED,
    GIVEN,
    SEEN, /* the receiver's leader knows of it */
    OPEN_PROPOSED,
    OPENED,
    GIFT_STEPS
};

struct gift {
    char prefix[SIM_KEY_BYTES];
    unsigned from, to;               /* groups */
    unsigned from_leader, to_leader; /* nodes */
    uint64_t from_last, to_last;     /* newest entries before the next step */
    enum gift_step step;             /* the last one that was taken */
};

static bool has_taken(const struct groups *g, const struct gift *gift, enum gift_step step)
{
    switch (step) {
    case FREEZE_PROPOSED:
    case GIFT_PROPOSED:
        return groups_last_index(g, gift->from, gift->from_leader) > gift->from_last;
    case FROZEN:
        return groups_row_state(g, gift->from, gift->from_leader, gift->prefix) == STORE_PREFIX_FROZEN;
    case GIVEN:
        return groups_row_state(g, gift->from, gift->from_leader, gift->prefix) == STORE_PREFIX_AWAY;
    case SEEN:
        return groups_row_state(g, gift->from, gift->to_leader, gift->prefix) == STORE_PREFIX_AWAY;
    case OPEN_PROPOSED:
        return groups_last_index(g, gift->to, gift->to_leader) > gift->to_last;
    case OPENED:
        return groups_row_state(g, gift->to, gift->to_leader, gift->prefix) == STORE_PREFIX_OPEN;
    default:
        return true;
    }
}

static bool takes_next(struct groups *g, void *arg)
{
    struct gift *gift = arg;

    if (!has_taken(g, gift, gift->step + 1)) {
        return false;
    }
    gift->step++;
    if (gift->step != FROZEN) { /* the turn that applies the freeze may propose the gift, too */
        gift->from_last = groups_last_index(g, gift->from, gift->from_leader);
    }
    gift->to_last = groups_last_index(g, gift->to, gift->to_leader);
    return true;
}

/* Group `from` gives a prefix to `to`. After `step` the leader of the one, of the other, or of both crash. Then the
 * prefix belongs to one of them, and clients can use its keys. */
static void give_and_crash(struct groups *g, struct gift gift, enum gift_step step, unsigned who)
{
    char line[64];

    groups_stop_clients(g);
    gift.from_leader = step_leader(&g->clusters[gift.from]);
    gift.to_leader = step_leader(&g->clusters[gift.to]);
    gift.from_last = groups_last_index(g, gift.from, gift.from_leader);
    gift.to_last = groups_last_index(g, gift.to, gift.to_leader);
    (void)snprintf(line, sizeof line, "LOCKSTEP PREFIX GIVE %s %c", gift.prefix, 'a' + (int)gift.to);
    caller_ask(&g->caller, &g->processes[gift.from_leader], line);
    while (gift.step < step && groups_until(g, takes_next, &gift, "the next step of a gift")) {
    }
    sim_world_log(&g->world, "prefix %s: %s crashes after step %u", gift.prefix,
                  who == 0   ? "the giver"
                  : who == 1 ? "the receiver"
                             : "each of the leaders",
                  (unsigned)step);
    if (who != 1) {
        groups_crash(g, gift.from_leader);
    }
    if (who != 0) {
        groups_crash(g, gift.to_leader);
    }
    caller_give_up(&g->caller);
    clients_start(&g->clients);
    (void)snprintf(line, sizeof line, "SET %sgift %u", gift.prefix, (unsigned)step);
    groups_expect(g, line, "OK");
    sim_cluster_run(&g->clusters[0], 600 * MS);
}

static void prefix_give_crash(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);

    for (unsigned i = 0; i < GIFT_STEPS * 3 && !g->world.violated; i++) {
        struct gift gift = {.from = i % 2, .to = (i + 1) % 2 + (i % 3 == 0)};

        gift.to = gift.to == gift.from ? 2 : gift.to;
        (void)snprintf(gift.prefix, sizeof gift.prefix, "%sg%u:", gift.from == 1 ? "b:" : "", i);
        give_and_crash(g, gift, (enum gift_step)(i / 3), i % 3);
    }
}

/* --- Prefixes of prefixes ----------------------------------------------------------------------------------------- */

/* Each of the three prefixes is a part of the one before. They are given in every order, to the groups b, c and a. The
 * group of a key is always that of its longest prefix, and a prefix with a key stays where it is. */
static void nested_prefixes(struct sim_cluster *first)
{
    static const unsigned orders[][3] = {{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}};
    static const char *const parts[] = {"", "x:", "x:y:"};
    struct groups *g = groups_of(first);

    for (unsigned i = 0; i < 6 && !g->world.violated; i++) {
        char prefix[3][SIM_KEY_BYTES], line[128], value[8];
        for (unsigned k = 0; k < 3; k++) {
            (void)snprintf(prefix[k], sizeof prefix[k], "n%u:%s", i, parts[k]);
        }
        for (unsigned k = 0; k < 3 && !g->world.violated; k++) {
            const unsigned at = orders[i][k];
            step_require(first, groups_give(g, prefix[at], "bca"[at]), "a prefix is given");
        }
        for (unsigned k = 0; k < 3; k++) {
            (void)snprintf(line, sizeof line, "SET %skey %u", prefix[k], k);
            groups_expect(g, line, "OK");
        }
        for (unsigned k = 0; k < 3 && !g->world.violated; k++) {
            step_require(first, !groups_give(g, prefix[k], "cab"[k]), "a prefix with keys is not given");
        }
        for (unsigned k = 0; k < 9 && !g->world.violated; k++) {
            (void)snprintf(line, sizeof line, "%skey", prefix[k % 3]);
            (void)snprintf(value, sizeof value, "%u", k % 3);
            step_require(first, strcmp(groups_get(g, k, line), value) == 0, "each node finds the keys where they are");
        }
        groups_crash(g, step_leader(&g->clusters[i % 3]));
    }
}

/* --- A node that learns late of a gift ---------------------------------------------------------------------------- */

struct late {
    const char *prefix;
    unsigned leader, reader; /* nodes at home */
    uint64_t index;          /* of an entry */
};

static bool leader_has_frozen(struct groups *g, void *arg)
{
    const struct late *late = arg;

    return groups_row_state(g, 0, late->leader, late->prefix) == STORE_PREFIX_FROZEN;
}

static bool reader_has_gift(struct groups *g, void *arg)
{
    const struct late *late = arg;

    return groups_last_index(g, 0, late->leader) > late->index && groups_last_index(g, 0, late->reader) > late->index;
}

/* A node may read from its own memory. It has received the entry that gives a prefix away, and does not hear that the
 * entry is committed. Meanwhile the other group opens the prefix, and somebody writes a key. */
static void read_late(struct groups *g, struct late *late)
{
    struct sim_cluster *home = &g->clusters[0];
    const unsigned receiver = step_leader(&g->clusters[1]);
    char line[64];

    late->leader = step_leader(home);
    late->reader = (late->leader + 1) % 3;
    giver_give(&g->givers[0], late->prefix, 'b');
    (void)groups_until(g, leader_has_frozen, late, "the prefix is frozen");
    late->index = replica_applied(home->nodes[late->leader].replica); /* the gift may be proposed already */
    (void)groups_until(g, reader_has_gift, late, "the reader receives the gift");
    sim_net_block(&home->net, late->leader, late->reader, true);
    sim_net_block(&g->clusters[1].net, receiver, late->reader, true);
    (void)snprintf(line, sizeof line, "SET %skey 1", late->prefix);
    while (!g->world.violated && strcmp(groups_ask(g, receiver, line), "OK") != 0) {
    }
    (void)snprintf(line, sizeof line, "GET %skey", late->prefix);
    caller_ask(&g->caller, &g->processes[late->reader], line);
    sim_cluster_run(home, 5 * MS);
    sim_net_unblock_all(&home->net);
    sim_net_unblock_all(&g->clusters[1].net);
    (void)groups_until(g, groups_is_answered, &g->caller, "the read ends");
    step_require(home, strcmp(g->caller.reply, "1") == 0 || strncmp(g->caller.reply, "TRYAGAIN", 8) == 0,
                 "a node that learns late of a gift does not read in the old group");
}

static void gift_seen_late(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);

    groups_stop_clients(g);
    for (unsigned i = 0; i < g->n_groups; i++) {
        sim_regions_lay(&g->clusters[i], LAYOUT, 1 * MS);
    }
    for (unsigned i = 0; i < 10 && !g->world.violated; i++) {
        char prefix[SIM_KEY_BYTES];
        struct late late = {.prefix = prefix};

        (void)snprintf(prefix, sizeof prefix, "l%u:", i);
        sim_cluster_run(first, 500 * MS); /* all nodes at home have grants */
        read_late(g, &late);
    }
}

/* --- A group that is missing -------------------------------------------------------------------------------------- */

struct lost {
    struct process *process;
    struct assignment *assignment;
};

static void lose_cb(void *ctx)
{
    const struct store_prefix row = {.prefix = {(void *)(uintptr_t) "q:", 2}};
    struct lost *lost = ctx;

    lost->assignment = assignment_start(node_group(lost->process->real, 0), NULL, &row, "mars", 1000);
}

static bool is_lost(struct groups *g, void *arg)
{
    const struct lost *lost = arg;
    const char *error;

    (void)g;
    return assignment_is_done(lost->assignment, &error);
}

/* A prefix belongs to a group that the cluster does not have, as in one that was made from a backup of a cluster with
 * other regions. Clients are told so, and the prefix can be given to a group that there is. */
static void group_missing(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    struct lost lost = {.process = &g->processes[step_leader(first)]};

    process_event(lost.process, lose_cb, &lost);
    (void)groups_until(g, is_lost, &lost, "the prefix is given to a missing group");
    assignment_release(lost.assignment);
    for (unsigned i = 0; i < g->n_nodes && !g->world.violated; i++) {
        const uint64_t since_us = g->world.now_us;
        while (strncmp(groups_ask(g, i, "SET q:key 1"), "CLUSTERDOWN the keys belong to a group that this", 47) != 0 &&
               g->world.now_us < since_us + SECOND && !g->world.violated) {
        }
        step_require(first, g->world.now_us < since_us + SECOND, "clients are told of the missing group");
    }
    step_require(first, groups_give(g, "q:", 'b'), "the prefix is given to another group");
    groups_expect(g, "SET q:key 1", "OK");
    for (unsigned i = 0; i < g->n_nodes && !g->world.violated; i++) {
        step_require(first, strcmp(groups_get(g, i, "q:key"), "1") == 0, "all nodes know who has the prefix");
    }
}

/* --- A region that was given up returns --------------------------------------------------------------------------- */

/* The group c is lost, and nodes 6 to 8 have its votes. */
#define LOST 2u

/* Have all nodes from `node` on, up to the next region, retired their copies of the lost group? */
static bool have_retired(struct groups *g, void *node)
{
    for (unsigned i = *(const unsigned *)node; i < *(const unsigned *)node + 3; i++) {
        if (!sim_node_is_retired(&g->clusters[LOST].nodes[i])) {
            return false;
        }
    }
    return true;
}

static bool has_retired(struct groups *g, void *node)
{
    return sim_node_is_retired(&g->clusters[LOST].nodes[*(const unsigned *)node]);
}

/* Let the living groups record that the lost one is closed, as `lockstep region recover` does. They refuse as long as
 * they hear from its leader. */
static void close_lost(struct groups *g)
{
    for (unsigned i = 0; i < LOST; i++) {
        char uuid[UUID_TEXT_BYTES], line[160];
        uuid_format(g->processes[0].groups[LOST].uuid, uuid);
        (void)snprintf(line, sizeof line, "LOCKSTEP RECOVER CLOSE %s 04040404040404040404040404040404 a GROUP %c", uuid,
                       'a' + (int)i);
        groups_expect(g, line, "OK");
    }
}

static void set_link(struct groups *g, unsigned node, bool blocked)
{
    for (unsigned i = 0; i < g->n_groups; i++) {
        for (unsigned other = 0; other < 6; other++) {
            step_block_pair(&g->clusters[i], node, other, blocked);
        }
    }
}

/* For a second, no node says that it has executed a write or a read of the lost group. */
static void expect_closed(struct groups *g, unsigned from, unsigned to)
{
    const uint64_t until_us = g->world.now_us + SECOND;

    for (unsigned i = from; g->world.now_us < until_us && !g->world.violated; i = i < to ? i + 1 : from) {
        step_require(&g->clusters[0], strcmp(groups_ask(g, i, "SET c:late 1"), "OK") != 0,
                     "no write to a closed group");
        step_require(&g->clusters[0], strcmp(groups_ask(g, i, "GET c:key"), "1") != 0, "no read in a closed group");
        sim_cluster_run(&g->clusters[0], 5 * MS);
    }
}

/* A region is cut off, and given up: the others close its group. It still serves its clients. Then one of its nodes
 * hears from the others for a moment. From then on it neither serves nor votes, also after a restart. So another node
 * can't go on with it. In the end all of them return. */
static void recover_returns(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    unsigned node = 6;

    groups_stop_clients(g);
    for (unsigned i = 6; i < 9; i++) {
        set_link(g, i, true);
    }
    while (!g->world.violated && strcmp(groups_ask(g, 6, "SET c:key 1"), "OK") != 0) {
    }
    close_lost(g);
    g->clients.lost = 'a' + LOST;
    for (unsigned i = 0; i < 6; i += 3) {
        (void)groups_until(g, have_retired, &i, "the other regions close the group");
    }
    expect_closed(g, 0, 5);
    step_require(first, strcmp(groups_get(g, 7, "c:key"), "1") == 0, "the region that is cut off goes on");
    set_link(g, 6, false);
    (void)groups_until(g, has_retired, &node, "a node that returns retires its copy");
    set_link(g, 6, true);
    sim_node_crash(&first->nodes[8]);
    groups_crash(g, 6);
    sim_cluster_run(first, 600 * MS);
    expect_closed(g, 6, 7);
    for (unsigned i = 6; i < 9; i++) {
        set_link(g, i, false);
    }
    sim_cluster_start_all(first);
    (void)groups_until(g, have_retired, &node, "all nodes of the region retire their copies");
    expect_closed(g, 0, 8);
}

/* --- Groups that are added ---------------------------------------------------------------------------------------- */

#define UUID "%032x"
#define SOURCE 8u /* the node of the lost region on which the added group has begun */

/* LOCKSTEP RECOVER ADD, by the leader of the first group. Returns the reply. */
static const char *add(struct groups *g, const char *name, unsigned uuid, unsigned source, const char *lost)
{
    char line[160];

    (void)snprintf(line, sizeof line, "LOCKSTEP RECOVER ADD %s " UUID " %s %u%s", name, uuid, source < 7 ? "a" : "c",
                   source, lost);
    do {
        (void)groups_ask(g, step_leader(&g->clusters[0]), line);
        sim_cluster_run(&g->clusters[0], 20 * MS);
    } while (!g->world.violated && strncmp(g->caller.reply, "TRYAGAIN", 8) == 0);
    return g->caller.reply;
}

static void give_to_added_cb(void *ctx)
{
    const struct store_prefix row = {.prefix = {(void *)(uintptr_t) "c:o:", 4}};
    struct lost *lost = ctx;

    lost->assignment = assignment_start(node_group(lost->process->real, LOST), NULL, &row, "orders", 1000);
}

/* A group has begun on one node of a region, and gets a prefix of the region's own group. At that moment the region is
 * lost: nobody else knows of the prefix. So the group may have keys, and does not begin again elsewhere until an
 * operator has given up that node. */
static void added_gift_lost(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);

    groups_stop_clients(g);
    struct lost lost = {.process = &g->processes[step_leader(&g->clusters[LOST])]};
    step_require(first, strcmp(add(g, "orders", 1, SOURCE, ""), "OK") == 0, "a group is added");
    for (unsigned i = 0; i < 6; i++) {
        for (unsigned node = 6; node < 9; node++) {
            step_block_pair(&g->clusters[LOST], node, i, true);
        }
    }
    process_event(lost.process, give_to_added_cb, &lost);
    (void)groups_until(g, is_lost, &lost, "the added group gets a prefix");
    assignment_release(lost.assignment);
    for (unsigned i = 6; i < 9; i++) {
        sim_node_crash(&first->nodes[i]);
    }
    sim_cluster_run(first, 2 * SECOND);
    step_require(first, strncmp(add(g, "orders", 2, 1, ""), "ERR orders may have keys", 24) == 0,
                 "a group that may have keys does not begin again");
    step_require(first, strcmp(add(g, "orders", 2, 1, " 8"), "OK") == 0, "an operator can give up its node");
    sim_net_unblock_all(&g->clusters[LOST].net);
    sim_cluster_start_all(first);
}

static bool both_answered(struct groups *g, void *unused)
{
    (void)unused;
    return !g->caller.busy && !g->givers[0].caller.busy;
}

/* There is room for one more group, and two operators add one at the same moment. The second one is refused. */
static void groups_full(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    char line[2][160];

    groups_stop_clients(g);
    for (unsigned i = g->n_groups + 1; i < CONFIG_GROUPS_MAX; i++) {
        char name[8];
        (void)snprintf(name, sizeof name, "g%u", i);
        step_require(first, strcmp(add(g, name, i, 1, ""), "OK") == 0, "a group is added");
    }
    for (unsigned i = 0; i < 2; i++) {
        (void)snprintf(line[i], sizeof line[i], "LOCKSTEP RECOVER ADD last%u " UUID " a 1", i, 100 + i);
    }
    const unsigned leader = step_leader(first);
    caller_ask(&g->caller, &g->processes[leader], line[0]);
    caller_ask(&g->givers[0].caller, &g->processes[leader], line[1]);
    (void)groups_until(g, both_answered, NULL, "both operators get answers");
    sim_cluster_run(first, SECOND);
    const bool has_first = strcmp(add(g, "last0", 100, 1, ""), "OK") == 0;
    const bool has_second = strcmp(add(g, "last1", 101, 1, ""), "OK") == 0;
    step_require(first, has_first != has_second, "the cluster has 16 groups, and one operator is refused");
    step_require(first, strncmp(g->caller.reply, "ERR a cluster has at most", 25) == 0 || has_second,
                 "the refusal says why");
}

/* --- Under load --------------------------------------------------------------------------------------------------- */

/* Nothing fails. Clients use keys of all groups, and prefixes are given. */
static void groups_quiet(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);

    for (unsigned i = 0; i < GIVERS; i++) {
        giver_start(&g->givers[i], 100 * MS);
    }
    sim_cluster_run(first, 5 * SECOND);
    step_require(first, g->givers[0].given + g->givers[1].given > 10, "prefixes are given");
}

/* Clients write to two homes at once, and others read what they wrote. The leaders of both homes crash in turns. */
static void two_homes_order(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);

    g->clients.relays_only = true;
    for (unsigned i = 0; i < 8 && !g->world.violated; i++) {
        const unsigned leader = step_leader(&g->clusters[i % g->n_groups]);

        sim_cluster_run(first, sim_random_range(&first->random, 300 * MS, 700 * MS));
        groups_crash(g, leader);
        sim_cluster_run(first, 800 * MS);
    }
    g->clients.relays_only = false;
}

/* All commands are sent as scripts, while leaders crash. */
static void scripts_crash(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);

    g->clients.scripts_only = true;
    for (unsigned i = 0; i < 6 && !g->world.violated; i++) {
        const unsigned leader = step_leader(&g->clusters[i % g->n_groups]);

        sim_cluster_run(first, sim_random_range(&first->random, 300 * MS, 700 * MS));
        groups_crash(g, leader);
        sim_cluster_run(first, 800 * MS);
    }
    g->clients.scripts_only = false;
}

const struct sim_scenario sim_scenarios_groups[] = {
    {"groups-quiet", "three groups, and prefixes that are given from one to another", 9, 0, groups_quiet},
    {"prefix-give-crash", "leaders of the giver and of the receiver crash at each step of a gift", 9, 0,
     prefix_give_crash},
    {"nested-prefixes", "prefixes of prefixes are given in every order", 9, 0, nested_prefixes},
    {"gift-seen-late", "a node with a grant learns late that a prefix was given away", 9, 0, gift_seen_late},
    {"group-missing", "a prefix belongs to a group that does not exist", 9, 0, group_missing},
    {"recover-returns", "a region returns whose group was closed: its nodes neither serve nor vote", 9, 0,
     recover_returns},
    {"added-gift-lost", "a region is lost when it has just given a prefix to an added group", 9, 0, added_gift_lost},
    {"groups-full", "two operators add the last group at the same moment", 9, 0, groups_full},
    {"two-homes-order", "connections write to two homes at once, and leaders crash", 9, 0, two_homes_order},
    {"scripts-crash", "all commands are sent as scripts, and leaders crash", 9, 0, scripts_crash},
    {0},
};
