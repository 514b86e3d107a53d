/* For tests of sessions: a connection that keeps its bytes, and an executor, node and replica that do what the test
 * says. Only one source file per executable may include it, because its definitions replace those of the libraries. */
#ifndef LOCKSTEP_TESTS_UNIT_FAKE_NODE_H
#define LOCKSTEP_TESTS_UNIT_FAKE_NODE_H

#include <assert.h>
#include <check.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/control/regions/naming.h"
#include "cmd/lockstepd/executor/reads/lock_age.h"
#include "cmd/lockstepd/executor/work/pause.h"
#include "cmd/lockstepd/control/regions/renewal.h"
#include "cmd/lockstepd/node/limits/buffers.h"
#include "cmd/lockstepd/node/limits/memory_budget.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/merge/merging.h"
#include "cmd/lockstepd/node/tier/tiering.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/wiring.h"
#include "consensus/members/spares.h"
#include "consensus/health/health.h"
#include "consensus/health/stop.h"
#include "consensus/members/founding.h"
#include "consensus/members/replacement.h"
#include "consensus/entries/export.h"
#include "tests/unit/fake_conn.h"
#include "tests/unit/fake_damage.h"
#include "tests/unit/fake_progress.h"
#include "tests/unit/fake_feed.h"
#include "tests/unit/fake_group.h"
#include "tests/unit/fake_shards.h"
#include "tests/unit/fake_stall.h"

/* --- Groups ------------------------------------------------------------------------------------------------------- */

#define FAKE_GROUPS_MAX 3u

struct group {
    uint8_t uuid[16];
    const char *name;
    struct store *store; /* NULL: fake_store */
    bool lacks_content;
};
static struct group fake_groups[FAKE_GROUPS_MAX];
static unsigned fake_n_groups = 1;

static unsigned fake_group_of(const struct executor *executor)
{
    return (unsigned)((const struct group *)executor - fake_groups);
}

#include "tests/unit/fake_executor.h"

/* --- The node and its replica ------------------------------------------------------------------------------------- */

static struct config fake_config;
static uint64_t fake_leader;
static uint64_t fake_match[3];
static enum replica_status fake_transfer_status;
static uint64_t fake_transfer_to; /* under way */
static uint64_t fake_term;
static const char *fake_local_reads;
static unsigned fake_config_changes;
static uv_loop_t fake_loop;

struct group *node_first_group(struct node *node)
{
    return node_group(node, 0);
}
const char *node_region(const struct node *node)
{
    (void)node;
    return "";
}
struct member_groups_max node_groups_max(struct node *node)
{
    (void)node;
    return (struct member_groups_max){.n = CONFIG_GROUPS_MAX};
}
unsigned node_groups(const struct node *node)
{
    (void)node;
    return fake_n_groups;
}
struct group *node_group(struct node *node, unsigned i)
{
    (void)node;
    return &fake_groups[i];
}
/* Keys that begin with "2:" belong to the second group, and so on; all others to the first. When "m:" was given away,
 * its keys belong to the third group. */
static bool fake_m_is_given;
struct group *node_group_of_key(struct node *node, struct iovec key)
{
    const char *name = key.iov_base;
    const unsigned number = key.iov_len >= 2 && name[1] == ':' ? (unsigned)name[0] - '1' : 0;

    if (fake_m_is_given && key.iov_len >= 2 && name[0] == 'm') {
        return node_group(node, 2);
    }
    return node_group(node, number < fake_n_groups ? number : 0);
}
static bool fake_is_retired; /* for long enough */
bool group_is_retired(const struct group *group)
{
    (void)group;
    return fake_is_retired;
}
static bool fake_is_outdated; /* all copies are old */
bool group_is_current(struct group *group)
{
    (void)group;
    return !fake_is_outdated;
}
bool group_is_silent(const struct group *group)
{
    return group_is_retired(group);
}
void group_retire(struct group *group)
{
    (void)group;
}
void group_retire_for_good(struct group *group)
{
    (void)group;
}
/* The fake node has no folder and no members to name. */
void naming_tick(struct naming *naming, struct node *node)
{
    (void)naming, (void)node;
}
/* No group was lost. */
enum renewal_begun renewal_begin(struct node *node, const char **waits)
{
    (void)node;
    *waits = NULL;
    return RENEWAL_NOTHING;
}
bool renewal_begin_copy(struct node *node, unsigned i, unsigned copy)
{
    (void)node, (void)i, (void)copy;
    return false;
}
struct known_nodes *group_known_nodes(struct group *group)
{
    (void)group;
    return NULL;
}
uint32_t known_nodes_copy(const struct known_nodes *nodes, uint64_t id)
{
    (void)nodes, (void)id;
    return 1;
}
bool known_nodes_is_empty(const struct known_nodes *nodes)
{
    (void)nodes;
    return false;
}
bool replica_is_empty(const struct replica *replica)
{
    (void)replica;
    return false;
}
uint32_t replica_copy(const struct replica *replica)
{
    (void)replica;
    return 1;
}
bool renewal_needs_nobody(struct node *node)
{
    (void)node;
    return false;
}
static bool fake_has_regions; /* also with one group */
const char *group_name(const struct group *group)
{
    return fake_n_groups > 1 || fake_has_regions ? group->name : "";
}
static uint64_t fake_now_us = 1;
static uint64_t fake_step_us; /* by which the clock moves each time that it is read */

static uint64_t fake_env_now_us(struct env *env)
{
    (void)env;
    fake_now_us += fake_step_us;
    return fake_now_us;
}
static uint64_t fake_free_bytes(struct env *env)
{
    return env != NULL ? 1u << 30 : 0;
}

struct env *group_env(struct group *group)
{
    static const struct env_ops ops = {.now_us = fake_env_now_us, .free_bytes = fake_free_bytes};
    static struct env env = {.ops = &ops};
    (void)group;
    return &env;
}
struct store *group_store(struct group *group)
{
    return group->store != NULL ? group->store : fake_store;
}
const uint8_t *group_uuid(const struct group *group)
{
    return group->uuid;
}
struct server *node_server(struct node *node)
{
    (void)node;
    return NULL;
}
struct config *node_config(struct node *node)
{
    (void)node;
    return &fake_config;
}
void node_config_changed(struct node *node)
{
    (void)node;
    fake_config_changes++;
}
static uint64_t fake_last_leader;

uint64_t node_last_leader(struct node *node, const struct group *group)
{
    (void)node, (void)group;
    return fake_last_leader;
}
bool node_has_duplicate(struct node *node, uint64_t member)
{
    (void)node, (void)member;
    return false;
}
void replica_stop_flag(struct replica *replica, bool is_up)
{
    (void)replica, (void)is_up;
}
enum stop_result replica_stop_result(struct replica *replica)
{
    (void)replica;
    return STOP_CLEAR;
}
enum lost_data node_lost_data(struct node *node, uint64_t member)
{
    (void)node, (void)member;
    return (enum lost_data)0;
}
struct bootstrap_state *node_bootstrap(struct node *node)
{
    static struct bootstrap_state founded = {.has_data = true};

    (void)node;
    return &founded;
}
enum bootstrap_stage node_bootstrap_stage(struct node *node, char text[BOOTSTRAP_TEXT_BYTES])
{
    (void)node;
    text[0] = '\0';
    return BOOTSTRAP_OVER;
}
bool group_is_joined(const struct group *group)
{
    (void)group;
    return false;
}
const struct history_id *group_history_id(const struct group *group)
{
    static const struct history_id unknown;

    (void)group;
    return &unknown;
}
struct merging *node_merging(struct node *node)
{
    (void)node;
    return NULL;
}
void executor_await_origin(struct executor *executor, uint32_t origin)
{
    (void)executor, (void)origin;
}
void merging_status(struct merging *merging, struct merging_status *status)
{
    (void)merging;
    *status = (struct merging_status){0};
}
void node_stats(struct node *node, struct node_stats *stats)
{
    (void)node;
    *stats = (struct node_stats){0};
}
bool executor_usage(const struct executor *executor, unsigned i, struct executor_usage *usage)
{
    (void)executor, (void)i, (void)usage;
    return false;
}

void executor_stats(const struct executor *executor, struct executor_stats *stats)
{
    (void)executor;
    *stats = (struct executor_stats){.batches = 3,
                                     .reads_local = 11,
                                     .reads_waited = 12,
                                     .reads_session = 13,
                                     .reads_stale = 14,
                                     .reads_too_stale = 15};
}
void node_stats_reset(struct node *node)
{
    (void)node;
}
void node_log(struct node *node, int level, const char *format, ...)
{
    (void)node, (void)level, (void)format;
}
/* NULL: no other node is connected. */
static bool (*fake_send_waiter)(uint64_t peer, struct iovec frame);
bool node_send_optional(struct node *node, const struct group *group, uint64_t peer, struct iovec frame)
{
    (void)node, (void)group;
    return fake_send_waiter != NULL && fake_send_waiter(peer, frame);
}

const struct memory_budget *node_budget(const struct node *node)
{
    static const struct memory_budget none;

    (void)node;
    return &none;
}

const struct node_buffers *node_buffers(const struct node *node)
{
    static const struct node_buffers none;

    (void)node;
    return &none;
}

const struct tiering *node_tiering(const struct node *node)
{
    static const struct tiering off;

    (void)node;
    return &off;
}

void node_broadcast(struct node *node, const void *frame, size_t len)
{
    (void)node, (void)frame, (void)len;
}
/* What leaves a node: nothing here but a digest at entry 7. */
void replica_log_bounds(const struct replica *replica, uint64_t *first, uint64_t *last)
{
    (void)replica;
    *first = 3;
    *last = 7;
}
enum replica_status replica_log_read_start(struct replica *replica, struct replica_log_read *read, uint64_t index,
                                           size_t bytes_max)
{
    (void)replica, (void)read, (void)index, (void)bytes_max;
    return REPLICA_IO;
}
void replica_log_read_cancel(struct replica_log_read *read)
{
    (void)read;
}
bool replica_digest_watch(struct replica *replica, struct replica_digest_watch *watch, uint64_t index)
{
    (void)replica;
    *watch = (struct replica_digest_watch){.index = index, .digest = 0xabcdef, .done = index == 7};
    return index >= 7;
}
void replica_digest_unwatch(struct replica *replica, struct replica_digest_watch *watch)
{
    (void)replica, (void)watch;
}
struct snapshot_dir *replica_snapshots(struct replica *replica)
{
    (void)replica;
    return NULL;
}
uint64_t replica_leader(const struct replica *replica)
{
    (void)replica;
    return fake_leader;
}
bool replica_is_voter(const struct replica *replica)
{
    (void)replica;
    return true;
}

bool replica_is_removed(const struct replica *replica)
{
    (void)replica;
    return false;
}
uint64_t replica_cluster_time(struct replica *replica)
{
    (void)replica;
    return 1000;
}
uint64_t replica_time_left_from(struct replica *replica)
{
    return replica_cluster_time(replica);
}
uint64_t replica_term(const struct replica *replica)
{
    (void)replica;
    return fake_term;
}
static uint32_t fake_feature_level = STORE_LEVEL_MAX;
uint32_t replica_feature_level(const struct replica *replica)
{
    return replica_is_loading(replica) ? 1 : fake_feature_level;
}
uint32_t replica_feature_level_newest(const struct replica *replica)
{
    return replica_feature_level(replica);
}
static bool fake_joins;
bool replica_feature_level_may_be(const struct replica *replica, uint32_t level)
{
    return fake_joins || replica_is_loading(replica) || level <= replica_feature_level(replica);
}
bool replica_is_leader(const struct replica *replica)
{
    (void)replica;
    return fake_leader == 1;
}
uint64_t group_term(const struct group *group)
{
    (void)group;
    return fake_term;
}
bool executor_command(struct executor *executor, const struct iovec *argv, unsigned argc,
                      enum executor_if_moved if_moved)
{
    (void)executor, (void)argv, (void)argc, (void)if_moved;
    return false;
}
static bool fake_loading, fake_replaying;
static struct replica_snapshot_request *fake_snapshot_request;
static enum replica_status fake_snapshot_status;
static unsigned fake_loading_group = UINT_MAX; /* this one is loading, too */
uint64_t replica_declined_index(const struct replica *replica)
{
    (void)replica;
    return 0;
}

bool replica_lacks_dataset(const struct replica *replica)
{
    return ((const struct group *)replica)->lacks_content;
}

bool replica_reads_refused(struct replica *replica)
{
    return replica_lacks_dataset(replica);
}
bool replica_is_loading(const struct replica *replica)
{
    return fake_loading || (const struct group *)replica - fake_groups == fake_loading_group;
}
void replica_loading_info(const struct replica *replica, struct replica_loading_info *info)
{
    (void)replica;
    *info = (struct replica_loading_info){.replaying = fake_replaying,
                                          .bytes = 500,
                                          .bytes_total = 2000,
                                          .keys = 7,
                                          .keys_total = 30,
                                          .elapsed_us = 1000000};
}
enum replica_status replica_snapshot_take(struct replica *replica, struct replica_snapshot_request *request)
{
    (void)replica;
    if (fake_snapshot_status == REPLICA_OK) {
        fake_snapshot_request = request;
    }
    return fake_snapshot_status;
}
void replica_snapshot_cancel(struct replica *replica, struct replica_snapshot_request *request)
{
    (void)replica;
    fake_snapshot_request = request == fake_snapshot_request ? NULL : fake_snapshot_request;
}
struct health_status replica_health(struct replica *replica, uint64_t id)
{
    (void)replica, (void)id;
    return (struct health_status){.health = HEALTH_GOOD};
}
struct link_report replica_link_health(const struct replica *replica, uint64_t a, uint64_t b)
{
    (void)replica, (void)a, (void)b;
    return (struct link_report){0};
}
enum replica_status replica_transfer_by_operator(struct replica *replica, uint64_t id)
{
    return replica_transfer(replica, id);
}
enum replica_status replica_transfer(struct replica *replica, uint64_t id)
{
    (void)replica;
    if (fake_transfer_to != 0) {
        return REPLICA_BUSY;
    }
    if (fake_transfer_status == REPLICA_OK) {
        fake_transfer_to = id != 0 ? id : 2;
    }
    return fake_transfer_status;
}
const struct replica_handover *replica_last_handover(const struct replica *replica)
{
    static const struct replica_handover none;
    (void)replica;
    return &none;
}
void replica_set_host_leaders(struct replica *replica, unsigned shard, uint64_t id, unsigned n)
{
    (void)replica, (void)shard, (void)id, (void)n;
}
void replica_withhold_vote(struct replica *replica, uint64_t id)
{
    (void)replica, (void)id;
}
enum replica_status replica_change(struct replica *replica, enum replica_change_kind kind, uint64_t id,
                                   const char *address, const char **why)
{
    (void)replica, (void)kind, (void)id, (void)address;
    *why = "";
    return REPLICA_NOT_LEADER;
}

const char replacement_no_spare[] = "no spare waits";
enum replica_status replacement_begin(struct replica *replica, uint64_t id, const char *address, const char **why)
{
    return replica_change(replica, REPLICA_REMOVE, id, address, why);
}

uint64_t replica_stored(const struct replica *replica)
{
    (void)replica;
    return 0;
}

bool replica_spares_is_up(struct replica *replica, uint64_t id)
{
    (void)replica, (void)id;
    return true;
}

struct member_health replica_spares_health(const struct replica *replica, uint64_t id)
{
    (void)replica;
    return (struct member_health){.id = id};
}

uint64_t replacement_offer(struct replica *replica, const struct spare_offer *offer, const char **why)
{
    (void)replica, (void)offer, (void)why;
    return 0;
}

void replacement_withdraw(struct replica *replica, const char *address)
{
    (void)replica, (void)address;
}

const struct replacement *replacement_newest(struct replica *replica)
{
    static const struct replacement none;

    (void)replica;
    return &none;
}

void replacement_status(struct replica *replica, struct replacement_status *status)
{
    (void)replica;
    *status = (struct replacement_status){.waits = ""};
}

enum replica_status replica_upgrade(struct replica *replica, uint32_t level, char why[REPLICA_WHY_MAX])
{
    (void)replica, (void)level;
    why[0] = '\0';
    return REPLICA_NOT_LEADER;
}

enum replica_status replica_set_home(struct replica *replica, const char *home, bool survives_region,
                                     bool reads_everywhere, const char **why)
{
    (void)replica, (void)home, (void)survives_region, (void)reads_everywhere;
    *why = "";
    return REPLICA_NOT_LEADER;
}

enum replica_status replica_set_election_timeout(struct replica *replica, uint32_t timeout_ms,
                                                 char why[REPLICA_WHY_MAX])
{
    (void)replica, (void)timeout_ms;
    why[0] = '\0';
    return REPLICA_NOT_LEADER;
}
uint32_t replica_election_timeout_ms(const struct replica *replica)
{
    (void)replica;
    return fake_config.election_timeout_ms;
}

static uint64_t fake_fresh_us = 1;           /* 0: the age of the copy is not known */
static unsigned fake_fresh_group = UINT_MAX; /* this one hears of all changes */

uint64_t replica_fresh_us(struct replica *replica)
{
    return (const struct group *)replica - fake_groups == fake_fresh_group ? fake_now_us : fake_fresh_us;
}

const char *replica_strerror(enum replica_status status)
{
    (void)status;
    return "fake";
}

const char *replica_role_name(enum replica_role role)
{
    return role == REPLICA_LEADER ? "leader" : "follower";
}
/* Three members, this one is 1; commit and last are 100. */
static uint64_t fake_last_entry = 100;
void replica_info(struct replica *replica, struct replica_info *info)
{
    (void)replica;
    *info = (struct replica_info){.id = 1,
                                  .term = fake_term,
                                  .transfer_to = fake_transfer_to,
                                  .local_reads = fake_local_reads,
                                  .rebuild = "none",
                                  .snapshot_fetch = "none",
                                  .move = "",
                                  .move_waits = "",
                                  .exposed = 98,
                                  .transfers = 2,
                                  .leader = fake_leader,
                                  .commit = 100,
                                  .last = fake_last_entry,
                                  .wal_ewma_us = 1234,
                                  .applied = 99,
                                  .election_timeout_ms = fake_config.election_timeout_ms,
                                  .election_timeout_next_ms = fake_config.election_timeout_ms,
                                  .n_servers = 3};
    info->role = fake_leader == 1 ? REPLICA_LEADER : REPLICA_FOLLOWER;
    for (unsigned i = 0; i < 3; i++) {
        info->servers[i] = (struct replica_server){.id = i + 1, .voter = true};
        (void)snprintf(info->servers[i].address, sizeof info->servers[i].address, "10.0.0.%u:1737%u,10.0.0.%u:737%u",
                       i + 1, i + 1, i + 1, i + 1);
        info->peers[i] = (struct replica_peer_info){
            .id = i + 1, .connected = true, .match = fake_match[i], .ack_age_us = 10, .grant_left_us = 500};
    }
}

#include "tests/unit/fake_client.h"

#endif
