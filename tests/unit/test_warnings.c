/* What an operator is told: a pure function of what a node knows. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/console/health_report.h"
#include "cmd/lockstepd/console/protection.h"
#include "tests/unit/golden.h"
#include "cmd/lockstepd/errors/error_counts.h"
#include "tests/unit/suite.h"

#define NOW_S 1700000000u
#define DAY_S 86400u

static struct cluster_state facts;
static uint64_t readings[STATE_NODES_MAX][NODE_METRICS_N];
static struct warnings found;

/* A cluster that is well: node 1 is this node and leads, and all nodes vote. */
static void make(unsigned n_nodes)
{
    memset(&facts, 0, sizeof facts);
    memset(readings, 0, sizeof readings);
    facts.now_s = NOW_S;
    facts.launcher = LAUNCHER_SYSTEMD;
    facts.next_id = n_nodes + 1;
    facts.n_nodes = n_nodes;
    facts.self = &facts.nodes[0];
    facts.n_groups = 1;
    facts.groups[0] = (struct state_group){.name = "", .leader = 1, .memory = 10, .memory_max = 100};
    for (unsigned i = 0; i < n_nodes; i++) {
        struct state_node *node = &facts.nodes[i];
        *node =
            (struct state_node){.id = i + 1, .port = 7379, .is_up = true, .has_metrics = true, .readings = readings[i]};
        node->name = cluster_state_name(node->id, "");
        (void)snprintf(node->host, sizeof node->host, "10.0.0.%u", i + 1);
        readings[i][NODE_METRIC_DISK_FREE] = (uint64_t)100 << 30;
        readings[i][NODE_METRIC_DISK_TOTAL] = (uint64_t)200 << 30;
        facts.groups[0].votes[i] = true;
    }
}

static void setup(void)
{
    make(3);
}

static void end_node(unsigned i, uint64_t silent_s)
{
    facts.nodes[i].is_up = facts.nodes[i].has_metrics = false;
    facts.nodes[i].silent_s = silent_s;
}

/* The warning with this code, among others. */
static const struct warning *find(const char *code)
{
    warnings_find(&facts, &found);
    for (unsigned i = 0; i < found.n; i++) {
        if (strcmp(found.at[i].code, code) == 0) {
            return &found.at[i];
        }
    }
    ck_abort_msg("there is no warning %s among %u", code, found.n);
}

static void expect_calm(void)
{
    warnings_find(&facts, &found);
    ck_assert_msg(found.n == 0, "%s", found.at[0].title);
}

/* The only warning. */
static const struct warning *expect(const char *code, enum warning_severity severity)
{
    const struct warning *w = find(code);

    ck_assert_uint_eq(found.n, 1);
    ck_assert_uint_eq(found.counts[severity], 1);
    ck_assert_int_eq(w->severity, severity);
    ck_assert_str_ne(w->title, "");
    ck_assert_uint_gt(w->n_steps, 0);
    return w;
}

START_TEST(a_healthy_cluster_has_no_warnings)
{
    expect_calm();
    make(1);
    expect_calm();
    make(5);
    expect_calm();
}
END_TEST

START_TEST(a_dead_node_is_named_with_the_way_to_replace_it)
{
    end_node(1, 2);
    expect_calm(); /* it may be a restart */
    end_node(1, 360);
    const struct warning *w = expect("node-down", WARNING_NORMAL);
    ck_assert_uint_eq(w->node, 2);
    ck_assert(!w->hurts);
    ck_assert_str_eq(w->title, "Node 2 does not answer.");
    ck_assert_str_eq(w->text, "No answer for 6 min. If another node fails, writes stop.");
    ck_assert_str_eq(w->steps[0].host, "10.0.0.2");
    ck_assert_str_eq(w->steps[0].command, "systemctl start lockstepd");
    ck_assert_str_eq(w->steps[1].command, "lockstep member --addr 10.0.0.1:7379 remove 2");
    ck_assert_str_eq(w->steps[2].command,
                     "printf '%s\\n' 'id 4' 'port 7379' 'dir /var/lib/lockstep' 'bind HOST' 'join 10.0.0.1:7379' "
                     ">/etc/lockstep.conf && systemctl enable --now lockstepd");
    ck_assert_str_eq(w->steps[4].command, "lockstep member --addr 10.0.0.1:7379 promote 4");
}
END_TEST

START_TEST(spares_replace_a_dead_node)
{
    facts.groups[0].level = LEVEL_REPLACEMENT;
    strcpy(facts.nodes[2].region, "eu");
    end_node(2, 10);
    facts.spares[facts.n_spares++] = (struct config_member){.region = "us"};
    ck_assert_str_eq(find("node-down")->steps[1].command,
                     "printf '%s\\n' 'spare HOST:7379 eu' 'dir /var/lib/lockstep' 'bind HOST' 'join 10.0.0.1:7379' "
                     ">/etc/lockstep.conf && systemctl enable --now lockstepd");
    facts.spares[facts.n_spares++] = (struct config_member){.region = "eu"};
    ck_assert_str_eq(find("node-down")->steps[1].command, "lockstep member --addr 10.0.0.1:7379 replace 3");
    facts.replaced_id = 3;
    facts.replacement_waits = "";
    ck_assert_str_eq(find("node-down")->steps[1].command, "");
    facts.n_nodes = 2; /* nobody is to add a third voter meanwhile */
    ck_assert_str_eq(expect("replacing", WARNING_NORMAL)->title, "Node 3 is being replaced.");
    facts.refused_spares[facts.n_refused_spares++] =
        (struct refused_spare){.node = {.host = "10.0.0.4", .port = 7379}, .why = "it has no credential"};
    ck_assert_str_eq(find("spare-refused")->text, "It can't replace a node, because it has no credential.");
}
END_TEST

START_TEST(a_larger_cluster_survives_another_failure)
{
    make(5);
    end_node(4, 10);
    ck_assert_str_eq(expect("node-down", WARNING_NORMAL)->text,
                     "No answer for 10 s. Any one of the others may fail, too.");
    end_node(3, 10);
    ck_assert_str_eq(find("node-down")->text, "No answer for 10 s. If another node fails, writes stop.");
}
END_TEST

START_TEST(without_a_majority_clients_are_hurt)
{
    end_node(1, 10);
    end_node(2, 10);
    facts.groups[0].leader = 0;
    facts.groups[0].leaderless_s = 1; /* an election */
    ck_assert_str_ne(find("node-down")->title, "");
    ck_assert_uint_eq(found.counts[WARNING_CRITICAL], 0);
    facts.groups[0].leaderless_s = 10;
    const struct warning *w = expect("no-leader", WARNING_CRITICAL); /* which names the nodes */
    ck_assert(w->hurts);
    ck_assert_ptr_nonnull(strstr(w->text, "1 of 3 voting nodes, and a leader needs 2"));
    ck_assert_uint_eq(w->n_steps, 2);
    ck_assert_str_eq(w->steps[1].host, "10.0.0.3");
}
END_TEST

START_TEST(voters_that_elect_nobody_have_logs)
{
    facts.groups[0].leader = 0;
    facts.groups[0].leaderless_s = 10;
    ck_assert_ptr_nonnull(strstr(expect("no-leader", WARNING_CRITICAL)->steps[0].command, "journalctl"));
}
END_TEST

START_TEST(two_voters_are_one_too_few)
{
    make(2);
    expect("no-spare", WARNING_NORMAL);
}
END_TEST

START_TEST(advice_fits_the_cluster)
{
    facts.next_id = 9; /* nodes 4 to 8 were removed */
    facts.speaks_tls = true;
    (void)snprintf(facts.nodes[0].host, sizeof facts.nodes[0].host, "fd00::1");
    facts.launcher = LAUNCHER_DEV;
    end_node(2, 10);
    const struct warning *w = expect("node-down", WARNING_NORMAL);
    ck_assert_str_eq(w->steps[0].text, "To start node 3, type 3 and Enter where the demo runs.");
    ck_assert_str_eq(w->steps[0].command, "");
    ck_assert_str_eq(w->steps[2].command,
                     "lockstepd --id 9 --port 7379 --dir node-9 --bind HOST --join [fd00::1]:7379");
    ck_assert_str_eq(w->steps[3].command, "lockstep member --addr [fd00::1]:7379 --tls add 9 HOST:7379");
    facts.launcher = LAUNCHER_KUBERNETES;
    w = expect("node-down", WARNING_NORMAL);
    ck_assert_uint_eq(w->n_steps, 2);
    ck_assert_str_eq(w->steps[0].command, "");
    ck_assert_str_eq(w->steps[1].command, "");
}
END_TEST

START_TEST(memory_near_its_limit)
{
    facts.groups[0].memory = 89;
    expect_calm();
    facts.groups[0].memory = 91;
    ck_assert(!expect("memory", WARNING_NORMAL)->hurts);
    facts.groups[0].memory = 100;
    ck_assert(expect("memory", WARNING_CRITICAL)->hurts);
    facts.groups[0].evicts = true; /* then it is always full */
    expect_calm();
}
END_TEST

START_TEST(refusals_get_one_warning_and_no_unsafe_limit)
{
    readings[2][NODE_METRIC_TROUBLES] = (uint64_t)REFUSED_MAXMEMORY << TROUBLE_REFUSALS_SHIFT;
    ck_assert(!expect("memory", WARNING_NORMAL)->hurts);
    ck_assert_str_eq(find("memory")->steps[1].command, "");
    facts.maxmemory = facts.maxmemory_safe = facts.groups[0].memory = 100;
    ck_assert_ptr_nonnull(strstr(expect("memory", WARNING_CRITICAL)->steps[1].text, "more memory first"));
    ck_assert_uint_eq(found.n, 1);
}
END_TEST

START_TEST(disks_and_certificates_of_all_nodes)
{
    readings[2][NODE_METRIC_DISK_FREE] = 500u << 20;
    ck_assert_uint_eq(expect("disk", WARNING_NORMAL)->node, 3);
    readings[2][NODE_METRIC_TROUBLES] = TROUBLE_DISK_FULL;
    ck_assert_str_eq(expect("disk", WARNING_CRITICAL)->title, "The disk of node 3 is full.");
    setup();
    readings[1][NODE_METRIC_CERTIFICATE_END] = NOW_S + 15 * DAY_S;
    expect_calm();
    readings[1][NODE_METRIC_CERTIFICATE_END] = NOW_S + 13 * DAY_S;
    ck_assert_str_eq(expect("certificate", WARNING_NORMAL)->title, "The certificate of node 2 expires in 13 days.");
    readings[1][NODE_METRIC_CERTIFICATE_END] = NOW_S;
    expect("certificate", WARNING_CRITICAL);
}
END_TEST

START_TEST(what_a_node_tells_of_itself)
{
    static const struct {
        enum trouble trouble;
        const char *code;
        enum warning_severity severity;
    } rows[] = {{TROUBLE_QUARANTINED, "quarantine", WARNING_CRITICAL},
                {TROUBLE_MISMATCH, "effect-mismatch", WARNING_CRITICAL},
                {TROUBLE_CLOCK, "clock", WARNING_NORMAL},
                {TROUBLE_SNAPSHOTS, "snapshots", WARNING_NORMAL},
                {TROUBLE_INDEX, "search-index", WARNING_CRITICAL},
                {TROUBLE_DECLINES, "entry-memory", WARNING_CRITICAL},
                {TROUBLE_OUTGROWN, "node-memory", WARNING_NORMAL},
                {TROUBLE_AUDIT, "audit-log", WARNING_NORMAL}};

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        readings[1][NODE_METRIC_TROUBLES] = rows[i].trouble;
        ck_assert_uint_eq(expect(rows[i].code, rows[i].severity)->node, 2);
    }
    readings[1][NODE_METRIC_TROUBLES] = TROUBLE_LOADING;
    expect_calm();
}
END_TEST

START_TEST(a_node_that_lags)
{
    facts.nodes[1].health = (struct health_status){HEALTH_LAGGING, {.age_ms = 4999}};
    expect_calm();
    facts.nodes[1].health.metrics.age_ms = 12000;
    ck_assert_str_eq(expect("behind", WARNING_NORMAL)->title, "Node 2 lags by 12 s.");
}
END_TEST

START_TEST(a_half_broken_node_is_named)
{
    for (enum health health = HEALTH_SLOW_LINKS; health <= HEALTH_SLOW_CPU; health++) {
        facts.nodes[1].health.health = health;
        ck_assert_uint_eq(expect(health_name(health), WARNING_NORMAL)->node, 2);
    }
    facts.nodes[1].health = (struct health_status){HEALTH_LAGGING, {.write_us = 4000000}};
    ck_assert_uint_eq(expect("slow-disk", WARNING_NORMAL)->node, 2);
    facts.nodes[1].health = (struct health_status){.health = HEALTH_UNREACHABLE};
    expect_calm(); /* it has just started */
    readings[1][NODE_METRIC_UPTIME] = STATE_DOWN_S;
    ck_assert_uint_eq(expect("broken-link", WARNING_NORMAL)->node, 2);
    facts.nodes[1].health.health = HEALTH_HUNG_DISK;
    ck_assert_uint_eq(expect("hung-disk", WARNING_CRITICAL)->node, 2);
    ck_assert_int_eq(cluster_state_survival(&facts, &facts.groups[0]).next, SURVIVES_NOTHING);
}
END_TEST

START_TEST(a_bad_scratch_disk_is_not_taken_for_the_data_disk)
{
    uint64_t *of_node = readings[1];

    of_node[NODE_METRIC_TROUBLES] = TROUBLE_SCRATCH_FULL;
    ck_assert_str_eq(expect("scratch-disk", WARNING_NORMAL)->title, "The scratch disk of node 2 is full.");
    of_node[NODE_METRIC_TROUBLES] = TROUBLE_SCRATCH_FAILING;
    facts.nodes[1].health.health = HEALTH_HUNG_DISK;
    ck_assert_str_eq(expect("scratch-disk", WARNING_CRITICAL)->title, "The scratch disk of node 2 fails writes.");
    of_node[NODE_METRIC_TROUBLES] = 0;
    of_node[NODE_METRIC_TIER_READ_US] = 50000;
    of_node[NODE_METRIC_SYNC_US] = 1000;
    facts.nodes[1].health.health = HEALTH_SLOW_DISK;
    ck_assert_str_eq(expect("scratch-disk", WARNING_NORMAL)->title, "The scratch disk of node 2 is slow.");
    of_node[NODE_METRIC_SYNC_US] = 60000;
    ck_assert_uint_eq(expect("slow-disk", WARNING_NORMAL)->node, 2);
}
END_TEST

START_TEST(a_broken_link_is_no_node_to_start)
{
    end_node(2, 20);
    facts.nodes[0].links[2].health = facts.nodes[2].links[0].health = LINK_BROKEN;
    ck_assert_str_eq(expect("broken-link", WARNING_NORMAL)->title, "The link between the nodes 1 and 3 is broken.");
}
END_TEST

/* An older version does not tell all figures. */
START_TEST(unknown_figures_are_no_trouble)
{
    memset(readings[1], 0xff, sizeof readings[1]);
    expect_calm();
    facts.nodes[1].has_metrics = false;
    expect_calm();
}
END_TEST

START_TEST(requests_that_fail)
{
    facts.nodes[1].failed = 9;
    expect_calm();
    facts.nodes[0].requests = 10000;
    facts.nodes[1].failed = 99; /* less than one in a hundred: a new leader was elected */
    expect_calm();
    facts.nodes[1].failed = 101;
    const struct warning *w = expect("failures", WARNING_CRITICAL);
    ck_assert(w->hurts);
    ck_assert_str_eq(w->steps[0].command, "lockstep cli --addr 10.0.0.2:7379 INFO errorstats");
}
END_TEST

START_TEST(ledgers_that_grow)
{
    struct ledgers_report *r = &facts.groups[0].ledgers;

    *r = (struct ledgers_report){.count = 1, .bytes = 1, .room_bytes = 90, .full_s = 7200, .largest = {"books", 0}};
    expect_calm(); /* a burst */
    r->bytes = 10;
    ck_assert_str_eq(expect("ledger-memory", WARNING_NORMAL)->title,
                     "At their present growth, ledgers fill the memory in 2 h.");
    r->largest_keeps = true;
    expect_calm(); /* the load of the day */
    r->full_s = 600;
    ck_assert(!expect("ledger-memory", WARNING_CRITICAL)->hurts);
    *r = (struct ledgers_report){.count = 1, .bytes = 50, .room_bytes = 50, .full_s = 30 * DAY_S};
    expect_calm();
    facts.groups[0].evicts = true;
    expect("ledger-memory", WARNING_NORMAL);
    r->is_full = true;
    ck_assert(expect("ledger-full", WARNING_CRITICAL)->hurts);
}
END_TEST

START_TEST(a_consumer_lags_in_any_group)
{
    facts.groups[facts.n_groups++] = facts.groups[0];
    facts.groups[1].ledgers = (struct ledgers_report){
        .count = 1, .full_s = LEDGERS_NEVER, .lag_ms = 599000, .lagging = {"books", 2}, .consumer = "s3"};
    expect_calm();
    facts.groups[1].ledgers.lag_ms = 600000;
    ck_assert_str_eq(expect("ledger-lag", WARNING_NORMAL)->steps[1].command,
                     "lockstep cli --addr 10.0.0.1:7379 -n 2 LEDGER.CONSUMER DESTROY books s3");
}
END_TEST

START_TEST(an_old_backup)
{
    facts.backup_s = NOW_S - 6 * DAY_S;
    expect_calm();
    facts.backup_s = NOW_S - 8 * DAY_S;
    ck_assert_str_eq(expect("backup", WARNING_NORMAL)->title, "The last backup is 8 days old.");
    facts.groups[0].name = "eu";
    facts.groups[1] = facts.groups[0];
    facts.groups[1].name = "us";
    facts.n_groups = 2;
    const struct warning *w = expect("backup", WARNING_NORMAL);
    ck_assert_str_eq(w->steps[0].text, "Take one now.");
    ck_assert_str_eq(w->steps[0].command, "lockstep backup FILE --addr 10.0.0.1:7379");
}
END_TEST

START_TEST(a_node_that_the_others_do_not_want)
{
    facts.is_removed = true;
    ck_assert(expect("removed", WARNING_CRITICAL)->hurts);
    setup();
    facts.refused_by = 2;
    expect_calm(); /* an old link: it has a leader */
    facts.groups[0].leader = 0;
    (void)snprintf(facts.refused_why, sizeof facts.refused_why, "it lost its disk");
    ck_assert_str_eq(find("refused")->text, "They say: it lost its disk");
}
END_TEST

START_TEST(a_node_without_its_data_is_replaced)
{
    end_node(1, 10);
    facts.nodes[1].lost_data = LOST_DATA_THERE;
    const struct warning *w = expect("data-lost", WARNING_NORMAL);
    ck_assert_uint_eq(w->node, 2);
    ck_assert_str_eq(w->title, "Node 2 has come back without its data. Node 1 refuses it.");
    ck_assert_str_eq(w->steps[0].command, "lockstep member --addr 10.0.0.1:7379 remove 2");
}
END_TEST

/* Most nodes have lost their data: nobody is told to remove the one that has them. */
START_TEST(the_last_copy_is_not_given_up)
{
    end_node(2, 10);
    facts.nodes[2].lost_data = LOST_DATA_HERE;
    const struct warning *w = expect("data-lost", WARNING_CRITICAL);
    ck_assert_uint_eq(w->node, 1);
    ck_assert_ptr_nonnull(strstr(w->text, "node 3 may have the last copy: don't remove it"));
    ck_assert_ptr_nonnull(strstr(w->text, "begun a new, empty cluster")); /* there is a leader */
    ck_assert_str_eq(w->steps[0].command, "lockstep member --addr 10.0.0.3:7379 remove 1");
    ck_assert_str_eq(w->steps[1].host, "10.0.0.3");
    facts.nodes[2].lost_data = LOST_DATA_THERE;
    facts.groups[0].leader = 0;
    ck_assert_ptr_nonnull(strstr(find("data-lost")->text, "node 1 may have the last copy"));
}
END_TEST

START_TEST(a_group_that_survives_a_region)
{
    static const char *const regions[] = {"eu", "eu", "us", "us", "ap"};

    make(5);
    for (unsigned i = 0; i < 5; i++) {
        (void)snprintf(facts.nodes[i].region, sizeof facts.nodes[i].region, "%s", regions[i]);
    }
    ck_assert_int_eq(cluster_state_survival(&facts, &facts.groups[0]).next, SURVIVES_REGION);
    end_node(4, 1);
    ck_assert_int_eq(cluster_state_survival(&facts, &facts.groups[0]).next, SURVIVES_NODE);
    end_node(3, 1);
    ck_assert_int_eq(cluster_state_survival(&facts, &facts.groups[0]).next, SURVIVES_NOTHING);
}
END_TEST

START_TEST(more_than_there_is_room_for)
{
    make(STATE_NODES_MAX);
    for (unsigned i = 0; i < STATE_NODES_MAX; i++) {
        readings[i][NODE_METRIC_TROUBLES] = TROUBLE_CLOCK | TROUBLE_SNAPSHOTS | TROUBLE_QUARANTINED;
    }
    warnings_find(&facts, &found);
    ck_assert_uint_eq(found.n, WARNINGS_MAX);
    ck_assert_int_eq(found.at[0].severity, WARNING_CRITICAL);
}
END_TEST

static struct shard blue;
static struct health_report report;

/* What was made so far becomes the shard blue, which reports to a healthy shard. */
static struct state_shard *view_from_another_shard(void)
{
    static char bytes[2 * HEALTH_REPORT_WARNING_BYTES];
    struct resp_buffer out = {0};

    blue = (struct shard){.name = "blue", .n_members = facts.n_nodes};
    strcpy(facts.shard, blue.name);
    for (unsigned i = 0; i < facts.n_nodes; i++) {
        facts.nodes[i].name = cluster_state_name(i + 1, blue.name);
        blue.members[i] = (struct shard_member){.id = i + 1, .host = "h", .is_linked = facts.nodes[i].is_up};
    }
    warnings_find_in_shard(&facts, &found);
    health_report_write(&out, &found, cluster_state_levels(&facts), facts.protection_of_shard, 0, 0);
    ck_assert_uint_le(out.len, sizeof bytes);
    memcpy(bytes, out.data, out.len);
    ck_assert(health_report_read(&report, (struct iovec){bytes, out.len}));
    resp_buffer_fini(&out);
    make(3);
    facts.shards[facts.n_shards++] = (struct state_shard){.listed = &blue, .report = &report};
    return facts.shards;
}

static const char *health(void)
{
    warnings_find(&facts, &found);
    return warnings_health(&found);
}

START_TEST(troubles_of_another_shard_are_seen_here)
{
    readings[0][NODE_METRIC_TROUBLES] = TROUBLE_DISK_FULL;
    readings[1][NODE_METRIC_TROUBLES] = TROUBLE_QUARANTINED;
    facts.groups[0].memory = 100;
    facts.groups[0].is_recovering = true;
    end_node(2, 10);
    view_from_another_shard()->silent_s[2] = 10;
    ck_assert_str_eq(find("disk")->title, "The disk of node 1.blue is full.");
    ck_assert_str_eq(find("quarantine")->title, "The data of node 2.blue differs from that of the majority.");
    ck_assert_str_eq(find("memory")->title, "The memory of shard blue is full: writes that add data fail.");
    ck_assert_str_eq(find("node-down")->shard, "blue");
    ck_assert_str_eq(find("node-down")->steps[1].command, "lockstep member --addr 10.0.0.1:7379 remove 3.blue");
    ck_assert_str_eq(find("shard-recovering")->title, "The recovery of shard blue is not finished.");
    ck_assert_uint_eq(found.n, 5);
    ck_assert_uint_eq(found.counts[WARNING_CRITICAL], 4);
    ck_assert_str_eq(health(), "fail");
    warnings_find_in_shard(&facts, &found);
    ck_assert_uint_eq(found.n, 0); /* they are not passed on */
}
END_TEST

START_TEST(all_is_well_only_if_all_was_checked)
{
    struct state_shard *shard = view_from_another_shard();

    ck_assert_str_eq(health(), "ok");
    shard->report = NULL;
    ck_assert_str_eq(health(), "unknown");
    shard->unreported_s = 6;
    expect("shard-unknown", WARNING_NORMAL);
    ck_assert_str_eq(health(), "unknown");
    shard->silent_s[1] = 3;
    ck_assert_str_eq(find("node-down")->title, "Node 2.blue does not answer.");
    ck_assert_str_eq(health(), "degraded");

    make(3);
    facts.nodes[1].has_metrics = false;
    facts.nodes[1].unreported_s = 10;
    view_from_another_shard();
    ck_assert_str_eq(expect("node-unknown", WARNING_NORMAL)->title, "The health of node 2.blue is not known.");
    ck_assert_str_eq(health(), "unknown");
}
END_TEST

static void use_level(unsigned level)
{
    facts.groups[0].level = level;
    for (unsigned i = 0; i < facts.n_nodes; i++) {
        readings[i][NODE_METRIC_LEVEL_MAX] = 9;
    }
}

START_TEST(a_forgotten_upgrade)
{
    use_level(8);
    ck_assert_str_eq(expect("upgrade", WARNING_NORMAL)->steps[0].command, "lockstep upgrade --addr 10.0.0.1:7379");
    readings[2][NODE_METRIC_LEVEL_MAX] = NODE_METRIC_UNKNOWN;
    expect_calm(); /* that node still runs the older version */
    view_from_another_shard();
    use_level(8);
    expect_calm();
    view_from_another_shard();
    use_level(9);
    expect("upgrade", WARNING_NORMAL); /* it has stopped after this shard */
    view_from_another_shard();
    use_level(9);
    expect_calm();
}
END_TEST

START_TEST(a_report_is_bounded_and_counts_the_rest)
{
    make(STATE_NODES_MAX);
    for (unsigned i = 0; i < STATE_NODES_MAX; i++) {
        readings[i][NODE_METRIC_TROUBLES] = TROUBLE_QUARANTINED | TROUBLE_CLOCK | TROUBLE_AUDIT;
    }
    view_from_another_shard();
    find("quarantine");
    ck_assert_uint_eq(found.counts[WARNING_CRITICAL], STATE_NODES_MAX);
    ck_assert_uint_eq(found.counts[WARNING_NORMAL], 2 * STATE_NODES_MAX);
}
END_TEST

START_TEST(the_format_of_a_report)
{
    uint8_t bytes[128];
    const size_t len = golden_read("health-report-v1.hex", bytes, sizeof bytes);
    struct warning w;

    for (size_t cut = 0; cut < len - strlen("{}"); cut++) {
        ck_assert(!health_report_read(&report, (struct iovec){bytes, cut}));
    }
    ck_assert(health_report_read(&report, (struct iovec){bytes, len}));
    ck_assert(report.is_checked && report.levels.used == 8 && report.levels.known == 9);
    ck_assert(report.counts[WARNING_CRITICAL] == 1 && report.counts[WARNING_NORMAL] == 2);
    ck_assert_mem_eq(report.view.iov_base, "{}", 2);
    ck_assert(health_report_next(&report.warnings, &w));
    ck_assert(w.node == 3 && w.severity == WARNING_CRITICAL && w.hurts);
    ck_assert_str_eq(w.code, "disk");
    ck_assert_str_eq(w.steps[0].command, "df");
}
END_TEST

START_TEST(another_shard_without_a_leader)
{
    struct state_shard *shard = view_from_another_shard();

    *shard = (struct state_shard){.listed = &blue, .leaderless_group = "", .slots = 5, .leaderless_s = 2};
    blue.members[1].is_linked = false;
    expect_calm();
    shard->leaderless_s = 3;
    ck_assert(expect("shard-down", WARNING_CRITICAL)->hurts);
    ck_assert_str_eq(found.at[0].steps[0].text, "Start node 2.blue, or repair its network.");
    shard->slots = 0;
    ck_assert(!expect("shard-down", WARNING_NORMAL)->hurts);
}
END_TEST

START_TEST(a_critical_warning_is_never_left_out)
{
    make(STATE_NODES_MAX);
    for (unsigned i = 0; i < STATE_NODES_MAX; i++) {
        readings[i][NODE_METRIC_TROUBLES] = TROUBLE_CLOCK | TROUBLE_SNAPSHOTS | TROUBLE_AUDIT;
    }
    for (unsigned i = STATE_NODES_MAX - 2; i < STATE_NODES_MAX; i++) {
        readings[i][NODE_METRIC_TROUBLES] |= TROUBLE_QUARANTINED;
    }
    warnings_find(&facts, &found);
    ck_assert_uint_eq(found.n, WARNINGS_MAX);
    ck_assert_uint_eq(found.counts[WARNING_CRITICAL], 2);
    ck_assert_uint_eq(found.counts[WARNING_NORMAL], 3 * STATE_NODES_MAX);
    ck_assert_str_eq(found.at[0].code, "quarantine");
    ck_assert_str_eq(found.at[1].code, "quarantine");
    ck_assert_str_eq(found.at[2].code, "clock");
}
END_TEST

START_TEST(regions_that_merge)
{
    struct merging_peer *us = &facts.merge.peers[0].state;

    facts.merge = (struct state_merge){.name = "eu+", .peers = {{.name = "us+"}}, .n_peers = 1};
    facts.groups[facts.n_groups++] =
        (struct state_group){.name = "us+", .is_copy = true, .leaderless_s = 60, .votes = {false, false, true}};
    *us = (struct merging_peer){.lag_ms = 9999, .skew_ms = -1000};
    ck_assert_str_eq(expect("no-leader", WARNING_CRITICAL)->title, "Writes of the group us+ fail: there is no leader.");
    end_node(2, 0);
    expect_calm(); /* that region may be cut off, and have a leader */
    strcpy(facts.nodes[1].region, "ap");
    readings[1][NODE_METRIC_TROUBLES] = TROUBLE_MERGE_LAG;
    ck_assert_str_eq(expect("merge-lag", WARNING_NORMAL)->title, "Region ap lacks recent writes of another region.");
    readings[1][NODE_METRIC_TROUBLES] = 0;
    us->lag_ms = 12000;
    ck_assert_str_eq(expect("merge-lag", WARNING_NORMAL)->title, "eu+ lacks the writes of us+ of the last 12 s.");
    us->missing_bytes = 1;
    ck_assert_str_eq(expect("merge-memory", WARNING_NORMAL)->title, "eu+ lacks the memory to merge the writes of us+.");
    *us = (struct merging_peer){.skew_ms = -3500};
    ck_assert_str_eq(expect("merge-clock", WARNING_NORMAL)->title,
                     "The clock of us+ is at least 3 s behind that of eu+.");
    us->skew_ms = 0;
    facts.merge.frozen_units = 7;
    ck_assert(!expect("frozen-shares", WARNING_NORMAL)->hurts);
}
END_TEST

static void expect_violation(const char *code)
{
    const struct warning_kind *kind = warning_kind_find(code);

    expect(code, WARNING_CRITICAL);
    ck_assert(kind->is_violation);
    ck_assert_uint_eq(found.kind_counts[kind - warning_kinds], 1);
}

START_TEST(violations_are_seen_from_every_shard)
{
    facts.has_met_other_history = true;
    view_from_another_shard();
    expect_violation("two-histories");
    make(3);
    facts.groups[0].owners.unowned = 8192;
    view_from_another_shard();
    expect_violation("slots-unowned");
    ck_assert_str_eq(found.at[0].title, "The data of shard blue is lost: 8192 of its slots have no owner.");
    make(3);
    facts.groups[0].owners.shared = 1;
    expect_violation("slots-shared");
    make(3);
    facts.is_outdated = facts.is_outside = true;
    expect_violation("shard-outdated");
}
END_TEST

START_TEST(a_node_with_less_protection)
{
    facts.protection_of_any = PROTECTION_PASSWORD | PROTECTION_CLIENT_TLS;
    readings[0][NODE_METRIC_PROTECTION] = facts.protection_of_any;
    readings[1][NODE_METRIC_PROTECTION] = NODE_METRIC_UNKNOWN;
    facts.poll_round_s = 2;
    facts.nodes[2].weaker_s = 4;
    expect_calm(); /* a change may be on its way */
    facts.nodes[2].weaker_s = 5;
    expect_violation("protection-differs");
    ck_assert_str_eq(found.at[0].title, "Node 3 asks for no password, unlike other nodes.");
    ck_assert_uint_eq(found.at[0].n_steps, 2);
    facts.protection_of_any |= PROTECTION_TLS_ROLLOUT;
    expect_violation("protection-differs"); /* that excuses no password */
    readings[2][NODE_METRIC_PROTECTION] = PROTECTION_PASSWORD;
    expect("tls-rollout", WARNING_NORMAL);
    ck_assert(!warning_kind_find("tls-rollout")->is_violation);
}
END_TEST

START_TEST(open_ports_make_one_warning)
{
    readings[0][NODE_METRIC_PROTECTION] = NODE_METRIC_UNKNOWN;
    expect_calm();
    readings[1][NODE_METRIC_PROTECTION] = readings[2][NODE_METRIC_PROTECTION] = PROTECTION_OPEN;
    ck_assert_str_eq(expect("open-port", WARNING_NORMAL)->title,
                     "Node 2 and 1 more are open to the network without a password.");
}
END_TEST

static bool report_has_text(const char *text)
{
    struct resp_buffer out = {0};

    health_report_write(&out, &found, cluster_state_levels(&facts), 0, 0, 0);
    const bool has = memmem(out.data, out.len, text, strlen(text)) != NULL;
    resp_buffer_fini(&out);
    return has;
}

START_TEST(names_of_ledgers_can_be_hidden)
{
    for (int is_full = 0; is_full <= 1; is_full++) {
        make(3);
        facts.groups[0].ledgers = (struct ledgers_report){.count = 1,
                                                          .bytes = 50,
                                                          .is_full = is_full,
                                                          .largest = {"secret", 0},
                                                          .n_unarchived = 1,
                                                          .unarchived = {"secret", 0},
                                                          .lag_ms = 600000,
                                                          .lagging = {"secret", 0},
                                                          .consumer = "secret"};
        view_from_another_shard();
        find(is_full ? "ledger-full" : "ledger-memory");
        ck_assert(report_has_text("secret"));
        warnings_hide_keys(&found);
        ck_assert_uint_eq(found.n, 3);
        ck_assert(!report_has_text("secret"));
    }
}
END_TEST

/* --- Damage ------------------------------------------------------------------------------------------------------- */

static void report_repair(unsigned i, enum replica_repair_state state, uint64_t first, uint64_t last)
{
    readings[i][NODE_METRIC_REPAIR] = state;
    readings[i][NODE_METRIC_REPAIR_GROUP] = node_metrics_group_code("");
    readings[i][NODE_METRIC_MISSING_FIRST] = first;
    readings[i][NODE_METRIC_MISSING_LAST] = last;
}

static void lose_leader(void)
{
    facts.groups[0].leader = 0;
    facts.groups[0].leaderless_s = 10;
}

static bool advises(const char *word)
{
    for (const struct warning *w = found.at; w < found.at + found.n; w++) {
        for (unsigned i = 0; i < w->n_steps; i++) {
            if (strstr(w->steps[i].command, word) != NULL) {
                return true;
            }
        }
    }
    return false;
}

START_TEST(damage_warns_during_its_repair_or_if_it_repeats)
{
    readings[1][NODE_METRIC_DAMAGED_FILES] = readings[1][NODE_METRIC_RECENT_REPAIRS] = 1;
    report_repair(1, REPAIR_HEALING, 0, 0);
    ck_assert_uint_eq(expect("repairing", WARNING_NORMAL)->node, 2);
    report_repair(1, REPAIR_NONE, 0, 0);
    expect_calm();
    readings[1][NODE_METRIC_RECENT_REPAIRS] = 2;
    ck_assert_uint_eq(expect("disk-failing", WARNING_NORMAL)->node, 2);
    ck_assert(advises("remove 2"));
}
END_TEST

START_TEST(the_node_with_the_only_copy_is_named_and_not_given_up)
{
    make(4);
    facts.groups[0].votes[3] = false;
    (void)snprintf(facts.groups[0].home, sizeof facts.groups[0].home, "eu");
    readings[1][NODE_METRIC_RECENT_REPAIRS] = 2;
    end_node(2, 60);
    end_node(3, 60);
    lose_leader();
    find("node-down");
    ck_assert(advises("remove 4"));
    for (enum replica_repair_state state = REPAIR_WAITING; state <= REPAIR_STUCK; state++) {
        report_repair(1, state, 5, 9);
        const struct warning *w = find("repair-waits");
        ck_assert_str_eq(w->title, "Start node 3: it may have the only intact copy of entries 5 to 9.");
        ck_assert_uint_eq(w->n_steps, 2);
        ck_assert_str_eq(w->steps[1].host, "10.0.0.4");
        ck_assert(!advises("remove") && !advises("replace") && !advises("recover"));
    }
    facts.groups[0].votes[3] = true; /* no majority answers */
    ck_assert_ptr_null(strstr(find("no-leader")->text, "Nothing is lost"));
    ck_assert(!advises("recover"));
}
END_TEST

START_TEST(entries_without_a_copy_are_named_with_the_longest_log)
{
    report_repair(1, REPAIR_STUCK, 5, 9);
    report_repair(2, REPAIR_STUCK, 7, 0);
    find("repairing");
    ck_assert(!advises("recover")); /* there is a leader */
    lose_leader();
    const struct warning *w = find("entries-lost");
    ck_assert_str_eq(w->title, "Nobody can tell whether the log went on after entry 6.");
    ck_assert_str_eq(w->steps[0].host, "10.0.0.3");
    ck_assert(advises("--accept-data-loss"));

    readings[1][NODE_METRIC_REPAIR_GROUP] = readings[2][NODE_METRIC_REPAIR_GROUP] = node_metrics_group_code("another");
    find("no-leader");
    ck_assert(!advises("recover"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("warnings");
    TCase *tcase = tcase_create("warnings");

    tcase_add_checked_fixture(tcase, setup, NULL);
    tcase_add_test(tcase, a_healthy_cluster_has_no_warnings);
    tcase_add_test(tcase, a_dead_node_is_named_with_the_way_to_replace_it);
    tcase_add_test(tcase, spares_replace_a_dead_node);
    tcase_add_test(tcase, a_larger_cluster_survives_another_failure);
    tcase_add_test(tcase, without_a_majority_clients_are_hurt);
    tcase_add_test(tcase, voters_that_elect_nobody_have_logs);
    tcase_add_test(tcase, two_voters_are_one_too_few);
    tcase_add_test(tcase, memory_near_its_limit);
    tcase_add_test(tcase, refusals_get_one_warning_and_no_unsafe_limit);
    tcase_add_test(tcase, disks_and_certificates_of_all_nodes);
    tcase_add_test(tcase, what_a_node_tells_of_itself);
    tcase_add_test(tcase, a_node_that_lags);
    tcase_add_test(tcase, a_half_broken_node_is_named);
    tcase_add_test(tcase, a_bad_scratch_disk_is_not_taken_for_the_data_disk);
    tcase_add_test(tcase, a_broken_link_is_no_node_to_start);
    tcase_add_test(tcase, unknown_figures_are_no_trouble);
    tcase_add_test(tcase, requests_that_fail);
    tcase_add_test(tcase, advice_fits_the_cluster);
    tcase_add_test(tcase, ledgers_that_grow);
    tcase_add_test(tcase, a_consumer_lags_in_any_group);
    tcase_add_test(tcase, an_old_backup);
    tcase_add_test(tcase, a_node_that_the_others_do_not_want);
    tcase_add_test(tcase, a_node_without_its_data_is_replaced);
    tcase_add_test(tcase, the_last_copy_is_not_given_up);
    tcase_add_test(tcase, a_group_that_survives_a_region);
    tcase_add_test(tcase, more_than_there_is_room_for);
    tcase_add_test(tcase, troubles_of_another_shard_are_seen_here);
    tcase_add_test(tcase, all_is_well_only_if_all_was_checked);
    tcase_add_test(tcase, a_forgotten_upgrade);
    tcase_add_test(tcase, a_report_is_bounded_and_counts_the_rest);
    tcase_add_test(tcase, the_format_of_a_report);
    tcase_add_test(tcase, another_shard_without_a_leader);
    tcase_add_test(tcase, a_critical_warning_is_never_left_out);
    tcase_add_test(tcase, regions_that_merge);
    tcase_add_test(tcase, violations_are_seen_from_every_shard);
    tcase_add_test(tcase, a_node_with_less_protection);
    tcase_add_test(tcase, open_ports_make_one_warning);
    tcase_add_test(tcase, names_of_ledgers_can_be_hidden);
    tcase_add_test(tcase, damage_warns_during_its_repair_or_if_it_repeats);
    tcase_add_test(tcase, the_node_with_the_only_copy_is_named_and_not_given_up);
    tcase_add_test(tcase, entries_without_a_copy_are_named_with_the_longest_log);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
