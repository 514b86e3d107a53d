/* How much data a node with several groups may hold: the voters of every group must have room for it. The groups, and
 * the settings in which the nodes store what they can hold, are fakes: these definitions stand in for those of the
 * libraries. */
#include "cmd/lockstepd/node/limits/memory.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/cluster_options.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/merge/merging.h"
#include "cmd/lockstepd/node/node.h"
#include "store/address_space.h"
#include "store/parts.h"
#include "store/search.h"
#include "store/settings.h"
#include "tests/unit/fake_group.h"
#include "cmd/lockstepd/node/limits/traffic.h"
#include "tests/unit/suite.h"

#define MB ((uint64_t)1024 * 1024)

struct group {
    uint64_t voter;
    uint64_t bytes, spillable, overhead, limit, peak;
    bool is_silent, lacks_content, merges;
};

static struct group groups[3];
static unsigned n_groups;
static struct config config;
static uint32_t feature_level;
static bool has_settings;
static uint64_t tier_bytes[4]; /* by the ID of the node */
static unsigned node_without_swap;
static struct merge_memory merge_memory;

unsigned node_groups(const struct node *node)
{
    (void)node;
    return n_groups;
}
struct group *node_group(struct node *node, unsigned i)
{
    (void)node;
    return &groups[i];
}
struct group *node_first_group(struct node *node)
{
    return node_group(node, 0);
}
struct config *node_config(struct node *node)
{
    (void)node;
    return &config;
}
void node_log(struct node *node, int level, const char *format, ...)
{
    (void)node, (void)level, (void)format;
}
struct store *group_store(struct group *group)
{
    return (struct store *)group;
}
void store_search_set_limit(struct store *store, uint64_t bytes)
{
    (void)store, (void)bytes;
}
void store_search_set_peak(struct store *store, uint64_t bytes, bool is_tiered)
{
    (void)store, (void)bytes, (void)is_tiered;
}
size_t store_interpreters_idle_bytes(const struct store_interpreters *all)
{
    return all->bytes;
}
bool store_interpreters_shrink(struct store_interpreters *all, bool is_urgent)
{
    (void)all;
    (void)is_urgent;
    return false;
}
uint64_t store_garbage_bytes(const struct store *store)
{
    (void)store;
    return 0;
}

uint64_t store_mapped_holes(const struct store *store)
{
    (void)store;
    return 0;
}
uint64_t store_charged_memory(const struct store *store)
{
    return store_memory(store);
}
uint64_t store_memory(const struct store *store)
{
    return ((const struct group *)store)->bytes;
}
uint64_t store_spillable_memory(const struct store *store)
{
    return ((const struct group *)store)->spillable;
}
uint64_t store_evictable_bytes(const struct store *store)
{
    return config.maxmemory_policy == STORE_ALLKEYS_LRU ? store_memory(store) : 0;
}
uint64_t store_cold_memory(const struct store *store)
{
    return store_spillable_memory(store);
}
void tiering_init(struct tiering *tiering, struct config *c, const struct memory_budget *budget, uint64_t data_bytes)
{
    (void)tiering, (void)c, (void)budget, (void)data_bytes;
}
void tiering_tick(struct tiering *tiering, struct node *node, uint64_t data_bytes, uint64_t used_bytes)
{
    (void)tiering, (void)node, (void)data_bytes, (void)used_bytes;
}
void store_footprint(const struct store *store, struct store_footprint *footprint)
{
    const struct group *group = (const struct group *)store;
    *footprint = (struct store_footprint){.bytes = group->bytes + group->overhead, .overhead_bytes = group->overhead};
}
void executor_set_maxmemory(struct executor *executor, uint64_t bytes, uint64_t grace_bytes, enum store_policy policy)
{
    (void)grace_bytes, (void)policy;
    ((struct group *)executor)->limit = bytes;
}
void executor_set_capacity(struct executor *executor, const struct executor_capacity *capacity)
{
    ((struct group *)executor)->peak = capacity->peak_bytes;
}
uint64_t executor_flying_bytes(const struct executor *executor)
{
    (void)executor;
    return 0;
}
uint64_t executor_awaited_bytes(const struct executor *executor)
{
    (void)executor;
    return 0;
}
uint64_t replica_windows_due_bytes(const struct replica_windows *windows)
{
    (void)windows;
    return 0;
}

bool replica_is_voter(const struct replica *replica)
{
    (void)replica;
    return true;
}

bool replica_is_leader(const struct replica *replica)
{
    (void)replica;
    return true;
}

uint64_t store_resident_memory(const struct store *store, bool is_tiered)
{
    return store_charged_memory(store) - (is_tiered ? store_spillable_memory(store) : 0);
}

const char *group_name(const struct group *group)
{
    return group->merges ? "eu+" : "eu";
}
bool merge_group_is_foreign(const struct node *node, struct group *group)
{
    (void)node;
    return group->merges && group != &groups[1];
}
struct merging *node_merging(struct node *node)
{
    (void)node;
    return NULL;
}
void merging_set_memory(struct merging *merging, const struct merge_memory *memory)
{
    (void)merging;
    merge_memory = *memory;
}
bool group_is_current(struct group *group)
{
    return !group->is_silent;
}
bool group_is_retired(const struct group *group)
{
    (void)group;
    return false;
}
void group_set_memory_short(struct group *group, bool is_short)
{
    (void)group, (void)is_short;
}
static struct server_stats clients;

struct server *node_server(struct node *node)
{
    (void)node;
    return (struct server *)&clients;
}
void server_stats(const struct server *server, struct server_stats *stats)
{
    (void)server;
    *stats = clients;
}
void server_set_memory_max(struct server *server, uint64_t bytes)
{
    (void)server, (void)bytes;
}
void server_limit_sockets(struct server *server, uint64_t bytes, uint64_t used_bytes)
{
    (void)server, (void)bytes, (void)used_bytes;
}
uint64_t server_probe_sockets(struct server *server)
{
    (void)server;
    return 0;
}

void server_check_memory(struct server *server)
{
    (void)server;
}
void node_config_changed(struct node *node)
{
    (void)node;
}
void replica_set_backlog_memory(struct replica *replica, uint64_t bytes)
{
    (void)replica, (void)bytes;
}

bool replica_lacks_dataset(const struct replica *replica)
{
    return ((const struct group *)replica)->lacks_content;
}
uint64_t replica_declined_index(const struct replica *replica)
{
    (void)replica;
    return 0;
}
bool replica_feature_level_may_be(const struct replica *replica, uint32_t level)
{
    (void)replica;
    return level <= feature_level;
}
bool executor_command(struct executor *executor, const struct iovec *argv, unsigned argc,
                      enum executor_if_moved if_moved)
{
    (void)executor, (void)argv, (void)argc, (void)if_moved;
    return false;
}
bool cluster_options_are_shared(struct group *group)
{
    (void)group;
    return false;
}
bool replica_is_loading(const struct replica *replica)
{
    (void)replica;
    return false;
}
/* Nodes 1, 2 and 3; one of them votes. */
void executor_stats(const struct executor *executor, struct executor_stats *stats)
{
    (void)executor;
    *stats = (struct executor_stats){0};
}

void replica_info(struct replica *replica, struct replica_info *info)
{
    *info = (struct replica_info){.n_servers = 3};
    for (unsigned i = 0; i < 3; i++) {
        info->servers[i].id = i + 1;
        info->servers[i].voter = ((struct group *)replica)->voter == i + 1;
    }
}
size_t store_join_bytes(const void *data, size_t len)
{
    (void)data, (void)len;
    return 0;
}
/* Node 1 can hold 100 MB, node 2 200 MB, and so on. Only the first group has settings. */
bool store_setting_find(const struct store *store, const char *name, struct store_setting *setting)
{
    static char value[24];
    unsigned id;
    ck_assert_ptr_eq(store, (struct store *)&groups[0]);
    if (strcmp(name, "maxmemory") == 0) {
        return has_settings;
    }
    if (sscanf(name, "no-swap-at-node-%u", &id) == 1) {
        *setting = (struct store_setting){.type = STORE_SETTING_NUMBER, .value = {strcpy(value, "1"), 1}};
        return id == node_without_swap;
    }
    const bool is_tier = sscanf(name, "tier-bound-of-node-%u", &id) == 1;
    ck_assert(is_tier || sscanf(name, "data-bound-of-node-%u", &id) == 1);
    const int len = snprintf(value, sizeof value, "%" PRIu64, is_tier ? tier_bytes[id] : 100 * id * MB);
    *setting = (struct store_setting){.type = STORE_SETTING_NUMBER, .value = {value, (size_t)len}};
    return true;
}

/* What fits if these nodes vote in the first and the second group; 0: there is none. */
static uint64_t safe_mb(uint64_t first_voter, uint64_t second_voter)
{
    struct node_memory memory = {.members.own = {.id = 3, .bytes = 300 * MB}};
    groups[0].voter = first_voter;
    groups[1].voter = second_voter;
    memory.budget.n_groups = n_groups = second_voter != 0 ? 2 : 1;
    node_memory_follow(&memory);
    return config.maxmemory_safe / MB;
}

START_TEST(the_smallest_voter_of_all_groups_counts)
{
    ck_assert_uint_eq(safe_mb(2, 0), 200);
    ck_assert_uint_eq(safe_mb(3, 0), 300);
    ck_assert_uint_eq(safe_mb(2, 1), 100);
    ck_assert_uint_eq(safe_mb(1, 2), 100);
    ck_assert_uint_eq(safe_mb(3, 2), 200);
}
END_TEST

START_TEST(only_a_voter_that_cannot_swap_bounds_writes)
{
    struct node_memory memory = {.members.own = {.id = 3, .bytes = 300 * MB}};

    groups[0].voter = 3;
    memory.budget.n_groups = n_groups = 1;
    node_without_swap = 2;
    node_memory_follow(&memory);
    ck_assert(!memory.least.lacks_swap);
    groups[0].voter = 2;
    node_memory_follow(&memory);
    ck_assert(memory.least.lacks_swap);
    node_without_swap = 0;
}
END_TEST

START_TEST(without_swap_a_write_fits_at_a_follower_of_the_same_size)
{
    struct account account = {0};
    struct replica_windows windows = {0};

    config = (struct config){.account = &account, .windows = &windows};
    n_groups = 1;
    traffic_limit(NULL, 120 * MB, INT64_MAX, false);
    ck_assert_uint_eq(account.write_max, 30 * MB);
    n_groups = 3; /* each node may come to lead one */
    traffic_limit(NULL, 120 * MB, INT64_MAX, false);
    ck_assert_uint_eq(account.write_max, 12 * MB);
    config = (struct config){0};
}
END_TEST

START_TEST(data_from_before_the_default_limit_raises_it)
{
    struct node_memory memory = {0};

    config = (struct config){.maxmemory_safe = 100 * MB};
    groups[0].bytes = 100 * MB;
    ck_assert(!node_memory_inherit(&memory));
    groups[0].bytes = 130 * MB;
    has_settings = true; /* the cluster has had the default */
    ck_assert(!node_memory_inherit(&memory));
    has_settings = false;
    ck_assert(node_memory_inherit(&memory));
    ck_assert_uint_eq(config_maxmemory(&config), 200 * MB);
    config.maxmemory = 120 * MB; /* the operator's */
    ck_assert(!node_memory_inherit(&memory));
}
END_TEST

/* Three groups whose voter, node 1, can hold 100 MB of each. */
static struct node_memory shared;

static void share_at(uint32_t level)
{
    config = (struct config){.id = 3};
    feature_level = level;
    n_groups = 3;
    for (unsigned i = 0; i < n_groups; i++) {
        groups[i] = (struct group){.voter = 1};
    }
    node_memory_init(&shared, NULL, n_groups);
    node_memory_iteration_end(&shared);
    node_memory_follow(&shared);
    node_memory_tick(&shared, 0);
}

START_TEST(a_passing_peak_leaves_memory_for_idle_clients)
{
    share_at(8);
    clients = (struct server_stats){.current = 6000, .memory = UINT64_C(6000) * 2800};
    config.client_output_bytes = 64 * MB;
    shared.budget.bytes = 128 * MB;
    shared.account.limit_bytes = 112 * MB;
    shared.account.used_bytes = 122 * MB;
    node_memory_enforce(&shared);
    ck_assert_uint_gt(config.maxmemory_clients_safe, clients.memory);
    clients = (struct server_stats){0};
}
END_TEST

START_TEST(clients_keep_no_more_than_stays_free_below_the_ceiling)
{
    share_at(8);
    clients = (struct server_stats){.current = 10, .memory = 6 * MB};
    config.client_output_bytes = 64 * MB;
    shared.budget.bytes = shared.account.fatal_bytes = 128 * MB;
    shared.account.limit_bytes = 112 * MB;
    shared.account.used_bytes = 122 * MB;
    node_memory_enforce(&shared);
    ck_assert_uint_eq(config.maxmemory_clients_safe / MB, 4);
    shared.account.used_bytes = 131 * MB;
    node_memory_enforce(&shared);
    ck_assert_uint_eq(config.maxmemory_clients_safe, MB / 2);
    clients = (struct server_stats){0};
}
END_TEST

/* The groups of the mask write as much as they may, and evict what is above their limit. */
static void fill(unsigned mask)
{
    for (unsigned round = 0; round < 300; round++) {
        for (unsigned i = 0; i < n_groups; i++) {
            groups[i].bytes = mask >> i & 1 ? groups[i].limit : groups[i].bytes;
        }
        ck_assert_uint_le(groups[0].bytes + groups[1].bytes + groups[2].bytes, 300 * MB);
        node_memory_tick(&shared, 0);
    }
}

static unsigned mb(unsigned group)
{
    return (unsigned)((groups[group].bytes + MB / 2) / MB);
}

/* The first group writes as much as it may, of which `spillable_mb` can be spilled. Returns what it holds then. */
static double filled_mb(uint64_t spillable_mb)
{
    groups[0].bytes = groups[0].spillable = spillable_mb * MB;
    for (unsigned round = 0; round < 300; round++) {
        node_memory_tick(&shared, 0);
        groups[0].bytes = groups[0].limit;
    }
    return (double)groups[0].bytes / MB;
}

START_TEST(a_scratch_disk_adds_room_only_for_values_that_every_voter_can_spill)
{
    const double warm_mb = 300.0 / MEMBER_WARM_PART;

    share_at(11);
    const double plain_mb = filled_mb(200);
    tier_bytes[1] = 1000 * MB;
    ck_assert_double_eq_tol(filled_mb(0), plain_mb, 1);
    ck_assert_double_eq_tol(filled_mb(800), plain_mb + 800 - warm_mb, 1);
    ck_assert_double_eq_tol(filled_mb(1100), plain_mb + 1000 - warm_mb, 1);
    groups[1].voter = 2; /* 600 MB of memory, and no scratch disk */
    ck_assert_double_le(filled_mb(500), 600);
    tier_bytes[1] = 0;
}
END_TEST

START_TEST(one_group_may_take_most_and_gives_way_to_others)
{
    share_at(8);
    ck_assert_uint_eq(config_maxmemory(&config), 300 * MB);
    fill(1);
    ck_assert_uint_eq(mb(0), 281);
    fill(7);
    for (unsigned i = 0; i < n_groups; i++) {
        ck_assert_uint_eq(mb(i), 100);
    }
}
END_TEST

START_TEST(both_sides_of_a_partition_together_stay_within_the_budget)
{
    unsigned sum = 0;

    for (unsigned side = 0; side < 2; side++) {
        share_at(8);
        groups[0].bytes = 150 * MB;
        node_memory_tick(&shared, 0);
        groups[0].is_silent = side != 0;
        groups[1].is_silent = groups[2].is_silent = side == 0;
        fill(side == 0 ? 1 : 6);
        sum += side == 0 ? mb(0) : mb(1) + mb(2);
        ck_assert_uint_gt(side == 0 ? mb(0) : mb(1), side == 0 ? 170 : 40);
    }
    ck_assert_uint_le(sum, 300);
}
END_TEST

START_TEST(merged_data_counts_once_per_region_before_it_arrives)
{
    share_at(8);
    groups[1].merges = groups[2].merges = true;
    fill(2);
    ck_assert_uint_eq(mb(1), 141);
    ck_assert_uint_le(groups[0].limit + 2 * groups[1].bytes, 300 * MB);
    ck_assert_uint_eq(merge_memory.merged_bytes_max / MB, 153);
}
END_TEST

START_TEST(idle_groups_evict_nothing_for_the_burst_of_another)
{
    share_at(8);
    config.maxmemory_policy = STORE_ALLKEYS_LRU;
    groups[0].bytes = groups[1].bytes = groups[2].bytes = 100 * MB;
    node_memory_tick(&shared, 0);
    groups[0].bytes += 12 * MB;
    node_memory_iteration_end(&shared);
    ck_assert_uint_eq(groups[0].limit, 100 * MB);
    ck_assert_uint_eq(groups[1].limit, 100 * MB);
    config.maxmemory_policy = STORE_VOLATILE_LRU; /* no key has a deadline, so the excess will stay */
    node_memory_iteration_end(&shared);
    ck_assert_uint_eq(groups[1].limit, 96 * MB);
}
END_TEST

START_TEST(a_silent_region_claims_one_share_for_all_copies_of_its_writes)
{
    share_at(8);
    groups[1].merges = groups[2].merges = true;
    groups[2].is_silent = true;
    node_memory_tick(&shared, 0);
    ck_assert_uint_eq(merge_memory.limit_bytes / MB, 140);
    ck_assert_uint_eq(merge_memory.claimed_bytes / MB, 40);
    fill(1);
    ck_assert_uint_eq(mb(0), 181);
    ck_assert_uint_le(groups[0].bytes + 2 * merge_memory.limit_bytes, 300 * MB);
    ck_assert_uint_eq(merge_memory.claimed_bytes / MB, 50);
}
END_TEST

/* As after a start: the own group may take writes before the next tick notices its leader. */
START_TEST(the_own_merge_group_may_use_its_claim_while_all_groups_are_silent)
{
    share_at(8);
    groups[1].merges = groups[2].merges = true;
    groups[0].is_silent = groups[1].is_silent = groups[2].is_silent = true;
    node_memory_tick(&shared, 0);
    ck_assert_uint_eq((merge_memory.limit_bytes - merge_memory.claimed_bytes) / MB, 50);
}
END_TEST

START_TEST(oversized_copies_wait_for_the_own_group_and_for_each_other)
{
    const struct merge_memory memory = {.safe_bytes = 60, .fatal_bytes = 80};
    struct merge_load loads[] = {{70, false, 0}, {8, true, 0}, {8, true, 0}};

    ck_assert(!merge_memory_overflows(&memory, false, loads, 3));
    loads[0].bytes = 130;
    ck_assert(merge_memory_overflows(&memory, false, loads, 3));
    ck_assert(loads[1].missing_bytes == 70 && loads[2].missing_bytes == 70);
    loads[0].bytes = 10;
    ck_assert(merge_memory_overflows(&memory, true, loads, 3));
    ck_assert(loads[1].missing_bytes == 0 && loads[2].missing_bytes > 0);
    loads[1].bytes = 170;
    ck_assert(merge_memory_overflows(&memory, true, loads, 3) && loads[1].missing_bytes > 0);
    loads[1] = (struct merge_load){.bytes = 10};
    ck_assert(merge_memory_overflows(&memory, true, loads, 3) && loads[2].missing_bytes == 0);
    loads[2].has_backlog = false;
    ck_assert(!merge_memory_overflows(&memory, true, loads, 3) && loads[1].missing_bytes == 0);
}
END_TEST

START_TEST(old_versions_and_an_explicit_limit_keep_fixed_parts)
{
    share_at(7);
    fill(1);
    ck_assert_uint_eq(mb(0), 100);
    share_at(8);
    config.maxmemory = 40 * MB;
    node_memory_enforce(&shared);
    fill(1);
    ck_assert_uint_eq(mb(0), 40);
}
END_TEST

START_TEST(overhead_lowers_the_default_limit)
{
    share_at(8);
    groups[0].bytes = 100 * MB;
    groups[1].overhead = 20 * MB;
    node_memory_tick(&shared, 0);
    ck_assert_uint_eq(config_maxmemory(&config), 300 * MB);
    groups[2].overhead = 101 * MB;
    node_memory_tick(&shared, 0);
    ck_assert_uint_eq(config_maxmemory(&config) / MB, 200);
}
END_TEST

/* A node with 10000 MB, whose data really takes `real_mb`, reaches level 8. Gives the limit before and after. */
static uint64_t raised_mb(uint64_t logical_mb, uint64_t real_mb, uint64_t *before_mb)
{
    config = (struct config){.id = 3};
    n_groups = 1;
    groups[0] = (struct group){.voter = 3, .bytes = logical_mb * MB, .overhead = (real_mb - logical_mb) * MB};
    node_memory_init(&shared, NULL, n_groups);
    shared.budget = (struct memory_budget){.bytes = 10000 * MB, .n_groups = 1};
    for (feature_level = 7; feature_level <= 8; feature_level++) {
        *before_mb = config_maxmemory(&config) / MB;
        node_memory_iteration_end(&shared);
        node_memory_tick(&shared, 0);
    }
    return (config_maxmemory(&config) + MB / 2) / MB;
}

START_TEST(an_upgrade_keeps_the_default_limit_as_far_as_it_fits)
{
    uint64_t before;

    ck_assert_uint_eq(raised_mb(3400, 8160, &before), 3500);
    ck_assert_uint_eq(before, 3500);
    ck_assert_uint_eq(raised_mb(2800, 8400, &before), 3134); /* 3500 would take 10500; nothing is evicted */
    ck_assert_uint_eq(raised_mb(3000, 9000, &before), 2911);
}
END_TEST

START_TEST(data_that_is_too_large_gets_the_limit_at_which_it_fits)
{
    uint64_t before;

    ck_assert_uint_eq(raised_mb(6000, 9000, &before), 5000);
    ck_assert_uint_eq(raised_mb(5000, 7500, &before), 5000);
    ck_assert_uint_eq(raised_mb(1, 10, &before), 7000); /* nearly empty: its ratio says nothing */
}
END_TEST

START_TEST(working_memory_leaves_what_the_other_groups_may_add)
{
    share_at(8);
    shared.account.fatal_bytes = 400 * MB;
    shared.idle_bytes = 0;
    node_memory_iteration_end(&shared);
    ck_assert_uint_gt(groups[0].peak, groups[0].limit);
    ck_assert_uint_le(groups[0].peak + groups[1].limit + groups[2].limit, 400 * MB);
}
END_TEST

START_TEST(a_group_that_loads_a_snapshot_counts_as_before)
{
    share_at(8);
    groups[1].bytes = 120 * MB;
    groups[1].overhead = 100 * MB;
    node_memory_tick(&shared, 0);
    const uint64_t all = config_maxmemory(&config), limit = groups[0].limit, held = shared.held_bytes;
    groups[1] = (struct group){.voter = 1, .lacks_content = true};
    node_memory_iteration_end(&shared);
    ck_assert_uint_eq(groups[0].limit, limit);
    node_memory_tick(&shared, 0);
    ck_assert_uint_le(groups[0].limit, limit);
    ck_assert_uint_eq(config_maxmemory(&config), all);
    ck_assert_uint_eq(shared.held_bytes, held);
    groups[1].lacks_content = false;
    node_memory_tick(&shared, 0);
    ck_assert_uint_eq(config_maxmemory(&config), 300 * MB);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("member_memory");
    TCase *tests = tcase_create("member_memory");

    suite_add_tcase(suite, tests);
    tcase_add_test(tests, the_smallest_voter_of_all_groups_counts);
    tcase_add_test(tests, only_a_voter_that_cannot_swap_bounds_writes);
    tcase_add_test(tests, without_swap_a_write_fits_at_a_follower_of_the_same_size);
    tcase_add_test(tests, data_from_before_the_default_limit_raises_it);
    tcase_add_test(tests, a_scratch_disk_adds_room_only_for_values_that_every_voter_can_spill);
    tcase_add_test(tests, one_group_may_take_most_and_gives_way_to_others);
    tcase_add_test(tests, both_sides_of_a_partition_together_stay_within_the_budget);
    tcase_add_test(tests, merged_data_counts_once_per_region_before_it_arrives);
    tcase_add_test(tests, idle_groups_evict_nothing_for_the_burst_of_another);
    tcase_add_test(tests, a_silent_region_claims_one_share_for_all_copies_of_its_writes);
    tcase_add_test(tests, the_own_merge_group_may_use_its_claim_while_all_groups_are_silent);
    tcase_add_test(tests, oversized_copies_wait_for_the_own_group_and_for_each_other);
    tcase_add_test(tests, old_versions_and_an_explicit_limit_keep_fixed_parts);
    tcase_add_test(tests, a_passing_peak_leaves_memory_for_idle_clients);
    tcase_add_test(tests, clients_keep_no_more_than_stays_free_below_the_ceiling);
    tcase_add_test(tests, overhead_lowers_the_default_limit);
    tcase_add_test(tests, working_memory_leaves_what_the_other_groups_may_add);
    tcase_add_test(tests, a_group_that_loads_a_snapshot_counts_as_before);
    tcase_add_test(tests, an_upgrade_keeps_the_default_limit_as_far_as_it_fits);
    tcase_add_test(tests, data_that_is_too_large_gets_the_limit_at_which_it_fits);
    return suite_run(suite);
}
