/* The pool's planner, on a model of hosts that fail, drain and return. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/topology/planners/fleet.h"
#include "tests/unit/suite.h"

#define HOSTS 100u
#define ZONES 3u
#define NODES 6u /* of a host */
#define MEMBERS 3u
#define ROUNDS_MAX 200u
#define GB (1ull << 30)

static struct fleet fleet;
static struct {
    enum { IS_UP, IS_LOST, DRAINS } state;
    uint64_t bytes;
} hosts[HOSTS];
static uint64_t next_id;
static unsigned seed;

static unsigned count_members(unsigned host, int port)
{
    unsigned n = 0;

    for (const struct fleet_shard *s = fleet.shards; s < fleet.shards + STORE_SHARDS_MAX; s++) {
        for (const struct fleet_node *m = s->members; m < s->members + s->n; m++) {
            n += m->host == host && (port < 0 || m->port == (unsigned)port);
        }
    }
    return n;
}

/* What the next survey would show. */
static void survey(void)
{
    fleet.n_nodes = 0;
    for (unsigned host = 0; host < fleet.n_hosts; host++) {
        fleet.hosts[host].is_draining = hosts[host].state == DRAINS;
        for (unsigned port = 0; port < NODES && hosts[host].state != IS_LOST; port++) {
            if (count_members(host, (int)port) == 0) {
                fleet.nodes[fleet.n_nodes++] =
                    (struct fleet_node){.host = host, .port = port, .bytes = hosts[host].bytes};
            }
        }
    }
    for (struct fleet_shard *s = fleet.shards; s < fleet.shards + STORE_SHARDS_MAX; s++) {
        bool has_leader = false;
        for (struct fleet_node *m = s->members; m < s->members + s->n; m++) {
            m->id = m->id != 0 ? m->id : ++next_id;
            m->state = hosts[m->host].state == IS_LOST ? FLEET_DEAD : FLEET_UP;
            m->leads = !has_leader && m->state == FLEET_UP;
            has_leader = has_leader || m->leads;
        }
    }
}

static void found(unsigned n_hosts, unsigned n_shards)
{
    fleet = (struct fleet){0};
    for (unsigned i = 0; i < n_hosts; i++) {
        struct place place = {.pool_nodes = NODES};
        (void)snprintf(place.host, sizeof place.host, "host-%u", i);
        (void)snprintf(place.zone, sizeof place.zone, "zone-%u", i % ZONES);
        ck_assert_uint_eq(fleet_host(&fleet, &place), i);
        hosts[i].state = IS_UP;
        hosts[i].bytes = 10 * GB;
    }
    for (unsigned i = 0; i < n_shards; i++) {
        survey();
        fleet.shards[i] = (struct fleet_shard){.n = MEMBERS, .data_bytes = 2 * GB, .limit_bytes = 10 * GB};
        ck_assert_ptr_null(fleet_form(&fleet, &fleet.shards[i]));
    }
}

static void check_step(struct fleet_step step)
{
    const struct fleet_shard *s = &fleet.shards[step.shard];
    bool has_zone[ZONES] = {false};

    ck_assert_int_eq(hosts[step.node->host].state, IS_UP);
    for (const struct fleet_node *m = s->members; m < s->members + MEMBERS; m++) {
        ck_assert(m == step.member || m->host != step.node->host);
        has_zone[m->host % ZONES] |= m != step.member;
    }
    for (const struct fleet_node *other = fleet.nodes; other < fleet.nodes + fleet.n_nodes; other++) {
        if (has_zone[step.node->host % ZONES] && !has_zone[other->host % ZONES]) {
            ck_assert(other->is_taken || hosts[other->host].state != IS_UP);
        }
    }
}

/* Some of the replacements end. Returns how many go on. */
static unsigned end_some(void)
{
    unsigned n = 0;

    for (struct fleet_shard *s = fleet.shards; s < fleet.shards + STORE_SHARDS_MAX; s++) {
        s->is_stale = false;
        if (s->is_replacing && rand_r(&seed) % 2 == 0) {
            struct fleet_node *old = s->members;
            while (old->id != s->leaving) {
                old++;
            }
            *old = s->members[--s->n];
            s->is_replacing = false;
        }
        n += s->is_replacing;
    }
    return n;
}

/* Returns the number of moves. */
static unsigned run(void)
{
    unsigned n_moves = 0;

    for (unsigned round = 0, n_open = 0; round < ROUNDS_MAX; round++) {
        unsigned arriving[HOSTS] = {0};
        const unsigned before = n_moves;
        survey();
        for (struct fleet_step step = fleet_next(&fleet); step.node != NULL; step = fleet_next(&fleet)) {
            check_step(step);
            fleet.shards[step.shard].arriving = fleet.shards[step.shard].members[MEMBERS].id = ++next_id;
            n_moves++;
        }
        for (const struct fleet_shard *s = fleet.shards; s < fleet.shards + STORE_SHARDS_MAX; s++) {
            arriving[s->members[MEMBERS].host] += s->is_replacing;
            ck_assert_uint_le(arriving[s->members[MEMBERS].host], FLEET_TRANSFERS_MAX);
        }
        if (n_open == 0 && n_moves == before) {
            return n_moves;
        }
        n_open = end_some();
    }
    ck_abort_msg("the moves do not end");
    return 0;
}

/* Each zone must have one member of each shard, evenly on its hosts. This many moves are needed to get there. */
static unsigned count_least_moves(void)
{
    unsigned least = 0;

    for (unsigned zone = 0; zone < ZONES; zone++) {
        unsigned n_up = 0, surplus = 0, lack = 0;
        for (unsigned host = zone; host < HOSTS; host += ZONES) {
            n_up += hosts[host].state == IS_UP;
        }
        ck_assert_uint_gt(n_up, 0);
        for (unsigned host = zone; host < HOSTS && n_up > 0; host += ZONES) {
            const unsigned n = count_members(host, -1), is_up = hosts[host].state == IS_UP;
            const unsigned low = is_up * (STORE_SHARDS_MAX / n_up), high = is_up * ((STORE_SHARDS_MAX - 1) / n_up + 1);
            surplus += n > high ? n - high : 0;
            lack += n < low ? low - n : 0;
        }
        least += surplus > lack ? surplus : lack;
    }
    return least;
}

START_TEST(random_losses_cost_few_moves)
{
    seed = (unsigned)_i;
    found(HOSTS, STORE_SHARDS_MAX);
    ck_assert_uint_eq(run(), 0);
    for (unsigned turn = 0; turn < 12; turn++) {
        for (unsigned n = 1 + (unsigned)rand_r(&seed) % 8; n > 0; n--) {
            const unsigned host = (unsigned)rand_r(&seed) % HOSTS;
            hosts[host].state = hosts[host].state != IS_UP ? IS_UP : n % 4 == 0 ? DRAINS : IS_LOST;
        }
        const unsigned least = count_least_moves();
        ck_assert_uint_le(5 * run(), 6 * least);
        ck_assert_uint_eq(count_least_moves(), 0);
    }
}
END_TEST

START_TEST(a_zone_that_returns_gets_its_members_back)
{
    found(HOSTS, STORE_SHARDS_MAX);
    for (int is_lost = 1; is_lost >= 0; is_lost--) {
        for (unsigned host = 1; host < HOSTS; host += ZONES) {
            hosts[host].state = is_lost ? IS_LOST : IS_UP;
        }
        ck_assert_uint_le(5 * run(), 6 * STORE_SHARDS_MAX);
    }
    ck_assert_uint_eq(count_least_moves(), 0);
}
END_TEST

START_TEST(a_member_waits_rather_than_share_a_host_or_lack_memory)
{
    found(4, 1);
    hosts[0].state = IS_LOST;
    hosts[3].bytes = GB;
    ck_assert_uint_eq(run(), 0);
    ck_assert_uint_eq(fleet_next(&fleet).member->host, 0);
    hosts[3].bytes = 3 * GB; /* less than the limit, but enough for the data */
    ck_assert_uint_eq(run(), 1);
    ck_assert_ptr_null(fleet_next(&fleet).member);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fleet");
    TCase *tests = tcase_create("fleet");
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, random_losses_cost_few_moves, 0, 8);
    tcase_add_test(tests, a_zone_that_returns_gets_its_members_back);
    tcase_add_test(tests, a_member_waits_rather_than_share_a_host_or_lack_memory);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
