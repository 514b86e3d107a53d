/* Scenarios in which a shard is lost and recovered (docs/internals/SHARDS.md, section Recovery). Odd seeds lose the
 * second shard, and even ones the first. */
#include <string.h>

#include "cmd/lockstepd/node/shards/confirmation.h"
#include "store/settings.h"
#include "tests/sim/shards/steps.h"

#define DELAY_US (50 * MS)

static unsigned victim(const struct sharded *s)
{
    return (unsigned)(s->world.seed % 2);
}

/* The slots of "{m}" begin at the victim, or at the other shard. */
static struct sharded *begin(struct sim_cluster *first, bool victim_owns)
{
    struct sharded *s = shard_step_begin(first);

    losses_begin(s);
    shard_step_expect(s, SOURCE, "SET {m}key old", "OK");
    markers_await(s);
    if (victim_owns == (victim(s) == TARGET)) {
        shard_step_move(s, SOURCE);
    }
    return s;
}

static void recover(struct sharded *s, enum loss_copy copy, unsigned owner, const char *value)
{
    losses_inflict(s, victim(s), copy, DELAY_US);
    shard_step_cut(s, false);
    losses_await(s);
    shard_step_settle(s, owner);
    shard_step_expect(s, owner, "GET {m}key", value);
}

static bool is_admitted(struct sharded *s, void *unused)
{
    const struct process *leader = sharded_leader(s, victim(s));

    (void)unused;
    return leader != NULL && shards_are_on(leader->shards);
}

static bool is_led(struct sharded *s, void *unused)
{
    (void)unused;
    return sharded_leader(s, victim(s)) != NULL;
}

/* Users are those of the living shard, whatever the copy has. */
static void shards_recover_copies(struct sim_cluster *first)
{
    struct sharded *s = begin(first, true);
    const unsigned lost = victim(s);

    shard_step_expect(s, lost, "ACL SETUSER ann", "OK");
    losses_back_up(s, lost);
    shard_step_expect(s, lost, "SET {m}key new", "OK");
    shard_step_expect(s, lost, "ACL DELUSER ann", "1");
    shard_step_expect(s, lost, "ACL SETUSER bob", "OK");
    losses_inflict(s, lost, LOSS_BACKUP, DELAY_US);
    (void)sharded_until(s, is_admitted, NULL, "the new nodes are part of the cluster");
    shard_step_cut(s, true);
    shard_step_require(s, strcmp(shard_step_ask(s, lost, "ACL USERS"), "ann default") != 0, "old users are not shown");
    recover(s, LOSS_BACKUP, lost, "old");
    shard_step_expect(s, lost, "ACL USERS", "bob default");
    losses_inflict(s, lost, LOSS_EMPTY, DELAY_US);
    (void)sharded_until(s, is_led, NULL, "a new node leads");
    shard_step_require(s, strstr(shard_step_ask(s, lost, "LOCKSTEP SHARD SELF"), "ERR") == NULL,
                       "a shard that is being recovered is not called removed");
    recover(s, LOSS_EMPTY, lost, "nil");
    shard_step_expect(s, lost, "ACL USERS", "bob default");
}

static bool first_has_ann(struct sharded *s, void *unused)
{
    (void)unused;
    return store_setting_find(sharded_store(s, SOURCE), STORE_USER_PREFIX "ann", &(struct store_setting){0});
}

/* The first shard replies to the client's node, but the other shard can't fetch the change. The recovery then brings a
 * higher version without it. */
static void shards_recover_change(struct sim_cluster *first)
{
    struct sharded *s = begin(first, false);
    struct pipeline p;

    losses_back_up(s, SOURCE);
    pipeline_connect(&p, shard_step_leader(s, TARGET), false);
    pipeline_send(&p, "ACL SETUSER ann");
    (void)sharded_until(s, first_has_ann, NULL, "the first shard has the user");
    faults_cut(s, TARGET, SOURCE, true);
    shard_step_run(s, DELAY_US);
    losses_inflict(s, SOURCE, LOSS_BACKUP, DELAY_US);
    shard_step_cut(s, false);
    losses_await(s);
    pipeline_finish(&p);
    if (strcmp(shard_step_ask(s, TARGET, "ACL USERS"), "ann default") != 0) { /* a fetch may have been under way */
        pipeline_require(&p, 0, "UNKNOWN");
    }
}

static void shards_recover_moved(struct sim_cluster *first)
{
    struct sharded *s = begin(first, true);
    const unsigned lost = victim(s);

    losses_back_up(s, lost);
    shard_step_move(s, lost);
    shard_step_expect(s, 1 - lost, "SET {m}key new", "OK");
    recover(s, LOSS_BACKUP, 1 - lost, "new");
}

/* Only the target has the newest keys, and nobody tells it to open them. */
static void shards_recover_source(struct sim_cluster *first)
{
    struct sharded *s = begin(first, true);
    const unsigned lost = victim(s);

    losses_back_up(s, lost);
    shard_step_expect(s, lost, "SET {m}key new", "OK");
    (void)shard_step_begin_move(s, lost);
    shard_step_await(s, 1 - lost, STORE_MOVE_READY);
    shard_step_cut(s, true);
    recover(s, LOSS_BACKUP, 1 - lost, "new");
}

/* The target's copy is from the beginning of the move, so the source takes the slots back. */
static void shards_recover_target(struct sim_cluster *first)
{
    struct sharded *s = begin(first, false);
    const unsigned lost = victim(s);

    (void)shard_step_begin_move(s, 1 - lost);
    shard_step_await(s, lost, STORE_MOVE_EXPECTED);
    losses_back_up(s, lost);
    shard_step_await(s, 1 - lost, STORE_MOVE_GIVEN);
    recover(s, LOSS_BACKUP, 1 - lost, "old");
}

/* --- Old nodes ---------------------------------------------------------------------------------------------------- */

/* All that tells a node from the one that has its place in another life of the shard. */
struct host {
    struct sim_disk disk;
    struct sim_node_config config;
    uint8_t uuid[16];
};

/* Stops the shard. Gives the hosts, for start_hosts. */
static void save_hosts(struct sim_cluster *cluster, struct host *hosts)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_node *node = &cluster->nodes[i];
        sim_node_crash(node);
        sim_disk_init(&hosts[i].disk, cluster->world, cluster->random, UINT64_MAX, NULL, NULL);
        sim_disk_copy(&hosts[i].disk, &node->disk);
        hosts[i].config = node->config;
        memcpy(hosts[i].uuid, node->group->uuid, sizeof hosts[i].uuid);
    }
}

/* `witness` may be NULL. */
static void start_hosts(struct sim_cluster *cluster, struct host *hosts, struct sim_check *check,
                        struct sim_witness *witness)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_node *node = &cluster->nodes[i];
        sim_node_crash(node);
        sim_disk_copy(&node->disk, &hosts[i].disk);
        sim_disk_fini(&hosts[i].disk);
        node->config = hosts[i].config;
        memcpy(node->group->uuid, hosts[i].uuid, sizeof hosts[i].uuid);
        node->check = check;
        node->witness = witness;
    }
    sim_cluster_start_all(cluster);
}

/* Until it has replayed its log, a node of a further shard is outside anyway. */
static bool have_left(struct sharded *s, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        const struct process *p = &s->processes[victim(s) * s->n_nodes + i];
        if (shards_get(p->shards, 0) == NULL || !store_is_sharded(p->groups[0].node->store) ||
            !shards_is_outside(p->shards) || confirmation_is_awaited(p->shards)) {
            return false;
        }
    }
    return true;
}

/* Those of the first shard serve their own clients until they reach another shard, so the markers rest meanwhile. */
static void shards_recover_old_nodes(struct sim_cluster *first)
{
    struct sharded *s = begin(first, true);
    const unsigned lost = victim(s);
    struct sim_cluster *cluster = &s->clusters[lost];
    struct host old[SIM_NODES_MAX], newest[SIM_NODES_MAX];
    struct sim_check check;

    save_hosts(cluster, old);
    sim_check_init(&check, &s->world);
    check.highest_applied = cluster->check.highest_applied;
    recover(s, LOSS_SURVIVOR, lost, "old");
    shard_step_expect(s, lost, "SET {m}key new", "OK");
    s->losses.markers_rest = true;
    save_hosts(cluster, newest);
    start_hosts(cluster, old, &check, NULL);
    (void)sharded_until(s, have_left, NULL, "the old nodes learn that they were replaced");
    shard_step_run(s, 10 * MS);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        pipeline_expect(&s->processes[lost * s->n_nodes + i], "GET {m}key", "CLUSTERDOWN");
    }
    start_hosts(cluster, newest, &cluster->check, &cluster->witness);
    sim_check_fini(&check);
    s->losses.markers_rest = false;
    shard_step_settle(s, lost);
    shard_step_expect(s, lost, "GET {m}key", "new");
}

static bool are_confirmed(struct sharded *s, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (confirmation_is_awaited(s->processes[TARGET * s->n_nodes + i].shards)) {
            return false;
        }
    }
    return true;
}

/* For all that it knows, it was recovered elsewhere. */
static void shards_recover_unconfirmed(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct sim_cluster *further = &s->clusters[TARGET];

    shard_step_move(s, SOURCE);
    shard_step_expect(s, TARGET, "SET {m}key new", "OK");
    shard_step_cut(s, true);
    for (unsigned i = 0; i < further->n_nodes; i++) {
        sim_node_crash(&further->nodes[i]);
    }
    sim_cluster_start_all(further);
    shard_step_run(s, 3 * SECOND);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        pipeline_expect(&s->processes[TARGET * s->n_nodes + i], "SET {m}key lost", "CLUSTERDOWN");
    }
    pipeline_expect(&s->processes[TARGET * s->n_nodes], "LOCKSTEP SHARD CONFIRM", "OK");
    pipeline_expect(&s->processes[TARGET * s->n_nodes], "GET {m}key", "new");
    (void)sharded_until(s, are_confirmed, NULL, "the other nodes learn of the confirmation");
    shard_step_expect(s, TARGET, "GET {m}key", "new");
    shard_step_cut(s, false);
}

const struct sim_scenario sim_scenarios_shard_recovery[] = {
    {"shards-recover-copies", "a shard begins again with an older backup, and then with nothing", 3, 3,
     shards_recover_copies},
    {"shards-recover-change", "the first shard is lost before the other has copied a new user", 3, 3,
     shards_recover_change},
    {"shards-recover-moved", "its backup has slots that it has given away since", 3, 3, shards_recover_moved},
    {"shards-recover-source", "the source of a move is lost when the target is ready", 3, 3, shards_recover_source},
    {"shards-recover-target", "the target of a move is lost when the slots are given", 3, 3, shards_recover_target},
    {"shards-recover-old-nodes", "a shard is recovered from a survivor, and all old nodes come back", 3, 3,
     shards_recover_old_nodes},
    {"shards-recover-unconfirmed", "a further shard restarts while it reaches no other", 3, 3,
     shards_recover_unconfirmed},
    {0},
};
