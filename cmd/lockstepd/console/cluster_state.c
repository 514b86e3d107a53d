#include "cmd/lockstepd/console/cluster_state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstepd/config/user_limits.h"
#include "cmd/lockstepd/console/health_poll.h"
#include "cmd/lockstepd/console/overview.h"
#include "cmd/lockstepd/control/jobs/runner.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/metrics/shards.h"
#include "cmd/lockstepd/metrics/users.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/backups/notices.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "cmd/lockstepd/node/links/handshake.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/node/place.h"
#include "cmd/lockstepd/node/shards/confirmation.h"
#include "cmd/lockstepd/node/shards/places.h"
#include "cmd/lockstepd/node/shards/rollback.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "store/recovery.h"
#include "store/search.h"

static uint64_t last_point(const struct state_node *node, enum node_metric figure)
{
    const uint64_t value = node->is_up ? time_series_last(node->history, figure) : NODE_METRIC_UNKNOWN;

    return value != NODE_METRIC_UNKNOWN ? value : 0;
}

static void measure_node(struct sessions *owner, const struct replica_info *info, const struct member *m,
                         struct state_node *node)
{
    const uint64_t now_ms = uv_now(owner->loop);
    const struct overview_node *known = overview_find(owner->services->overview, m->id);

    *node = (struct state_node){.id = m->id, .port = m->port, .is_self = m->self, .differs = m->differs};
    (void)snprintf(node->host, sizeof node->host, "%s", m->host);
    for (unsigned i = 0; i < info->n_servers; i++) {
        if (info->servers[i].id == m->id) {
            (void)snprintf(node->region, sizeof node->region, "%s", region_of(info->servers[i].address));
        }
    }
    node->place = place_of_id(owner->first_group, m->id, m->host);
    node->is_up = m->connected;
    node->health = overview_health(owner, m->id);
    node->lost_data = node_lost_data(owner->node, m->id);
    if (known != NULL) {
        node->silent_s = known->silent_ms != 0 ? (now_ms - known->silent_ms) / 1000 : 0;
        node->has_metrics = m->connected && known->received_ms != 0 && now_ms - known->received_ms < OVERVIEW_FRESH_MS;
        if (known->silent_ms == 0) {
            node->unreported_s =
                (now_ms - (known->received_ms > known->up_ms ? known->received_ms : known->up_ms)) / 1000;
        }
        node->weaker_s = known->weaker_ms != 0 ? (now_ms - known->weaker_ms) / 1000 : 0;
        node->readings = known->readings;
        node->history = &known->history;
        node->requests = last_point(node, NODE_METRIC_REQUESTS) * TIME_SERIES_POINT_S;
        node->failed = last_point(node, NODE_METRIC_FAILED);
        const char *user = users_name_of_code(owner, node->has_metrics ? node->readings[NODE_METRIC_DELAYING_USER] : 0);
        (void)snprintf(node->delaying_user, sizeof node->delaying_user, "%.95s",
                       user_label_of(user != NULL ? user : "").text);
    }
}

/* The log names no users, so only the nodes that had the client's request know who has sent it. */
static void measure_stall(struct sessions *owner, struct group *group, struct state_group *g)
{
    replica_stall_info(group_replica(group), &g->stall);
    for (unsigned i = 0; i < g->stall.n; i++) {
        const struct acl_user *user = acl_users_find_id(&owner->permissions->users, g->stall.reports[i].user);
        if (user != NULL && g->stall.reports[i].index == g->stall.index) {
            (void)snprintf(g->stall_user, sizeof g->stall_user, "%.63s", user_label_of(user->name).text);
        }
    }
}

static void measure_group(struct sessions *owner, unsigned i, struct cluster_state *facts)
{
    struct group *group = node_group(owner->node, i);
    struct state_group *g = &facts->groups[facts->n_groups++];
    const uint64_t leaderless_ms = owner->services->overview->groups[i].leaderless_ms;
    const struct shard_locks locks = shard_group_locks(owner, i);
    struct replica_damage_info damage;
    struct replica_info info;

    replica_info(group_replica(group), &info);
    replica_damage_info(group_replica(group), &damage);
    *g = (struct state_group){.name = group_name(group),
                              .survives_region = info.placement.survives_region,
                              .leader = info.leader,
                              .term = info.term,
                              .is_recovering = group_is_current(group) && store_is_recovering(group_store(group)),
                              .locked_slots = locks.slots,
                              .locked_s = locks.age_s,
                              .locked_by = locks.coordinator,
                              .level = info.feature_level,
                              .is_retired = group_is_retired(group),
                              .keys = store_keys(group_store(group)),
                              .memory = store_charged_memory(group_store(group)),
                              .memory_max = owner->config->maxmemory_of_group[i],
                              .evicts = owner->config->maxmemory_policy != STORE_NOEVICTION,
                              .is_disputed = info.disputed != 0,
                              .repair = {damage.state, damage.missing_first, damage.missing_last},
                              .owners = owner->services->overview->groups[i].ownership.faults,
                              .ledgers = owner->services->ledgers[i].report};
    (void)snprintf(g->home, sizeof g->home, "%s", info.placement.home);
    measure_stall(owner, group, g);
    g->is_copy =
        store_is_merge_group(g->name) && (facts->merge.name == NULL || strcmp(g->name, facts->merge.name) != 0);
    facts->database_rules = owner->config->database_rules;
    facts->maxmemory = owner->config->maxmemory;
    facts->maxmemory_safe =
        (owner->config->maxmemory_default + owner->config->maxmemory_cold) / node_groups(owner->node);
    facts->group_bytes_safe = owner->config->maxmemory_safe;
    facts->overcommits = owner->config->maxmemory_overcommit;
    facts->evicts_all_keys = owner->config->maxmemory_policy >= STORE_ALLKEYS_LRU;
    facts->difference = owner->config->difference;
    facts->dormant_option = cluster_options_dormant(owner->config, owner->first_group);
    for (unsigned k = 0; k < STORE_DATABASES; k++) {
        store_database(group_store(group), k, &g->databases[k]);
        g->protected_bytes += (facts->database_rules.protected_databases >> k & 1) != 0 ? g->databases[k].bytes : 0;
    }
    facts->next_id = info.next_id > facts->next_id ? info.next_id : facts->next_id;
    if (info.leader == 0 && leaderless_ms != 0) {
        g->leaderless_s = (uv_now(owner->loop) - leaderless_ms) / 1000;
    }
    for (unsigned k = 0; k < info.n_servers; k++) {
        for (unsigned n = 0; n < facts->n_nodes; n++) {
            g->votes[n] = g->votes[n] || (facts->nodes[n].id == info.servers[k].id && info.servers[k].voter);
        }
    }
}

static void measure_merge(struct sessions *owner, uint64_t uptime_ms, struct state_merge *merge)
{
    struct merging_status status;

    merging_status(node_merging(owner->node), &status);
    *merge = (struct state_merge){.name = status.own != NULL ? group_name(status.own) : NULL,
                                  .n_peers = status.n_peers,
                                  .hidden_keys = status.info.hidden_keys,
                                  .markers = status.info.markers,
                                  .cell_bytes = status.info.cell_bytes,
                                  .frozen_units = status.stats.frozen_units,
                                  .refused = status.info.sum_short + status.info.share_short};
    memcpy(merge->conflicts, status.info.conflicts, sizeof merge->conflicts);
    for (unsigned i = 0; i < status.n_peers; i++) {
        merge->peers[i] = (struct state_merge_peer){group_name(status.peers[i].group), status.peers[i]};
        merge->peers[i].state.lag_ms = status.peers[i].is_heard ? status.peers[i].lag_ms : uptime_ms;
    }
}

static enum launcher find_launcher(void)
{
    static const char *const names[] = {
        [LAUNCHER_SYSTEMD] = "systemd", [LAUNCHER_DEV] = "dev", [LAUNCHER_KUBERNETES] = "kubernetes"};
    const char *name = getenv("LOCKSTEP_LAUNCHER");

    for (unsigned i = LAUNCHER_SYSTEMD; name != NULL && i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) == 0) {
            return (enum launcher)i;
        }
    }
    return LAUNCHER_UNKNOWN;
}

static void measure_shards(struct sessions *owner, struct cluster_state *facts)
{
    const struct shard *own = shards_get(owner->shards, shards_own(owner->shards));

    if (own != NULL && memcmp(own->uuid, shards_uuid(owner->shards), sizeof own->uuid) == 0) {
        memcpy(facts->shard, own->name, sizeof facts->shard);
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        facts->n_shards += health_poll_get(owner->services->overview->poll, number, &facts->shards[facts->n_shards]);
    }
    facts->poll_round_s = health_poll_round_s(owner->services->overview->poll);
    facts->has_shards = shards_are_known_to_exist(owner->shards);
    facts->is_unconfirmed = confirmation_is_overdue(owner->shards);
    facts->is_outdated = rollback_is_proven(owner->shards);
}

static void measure_founding(struct sessions *owner, struct cluster_state *facts)
{
    const enum bootstrap_stage stage = node_bootstrap_stage(owner->node, facts->founding_why);

    facts->awaits_init = stage == BOOTSTRAP_INCOMPLETE || stage == BOOTSTRAP_READY;
    facts->is_claimed = bootstrap_claim(node_bootstrap(owner->node)) != CLAIM_NONE;
}

static void measure_spares(struct sessions *owner, struct cluster_state *facts)
{
    struct replacement_status status;

    replacement_status(group_replica(owner->first_group), &status);
    for (unsigned i = 0; i < status.n_spares; i++) {
        facts->n_spares += address_parse(status.spares[i], &facts->spares[facts->n_spares]);
    }
    facts->n_refused_spares = offers_refused(owner->services->gate, facts->refused_spares);
    facts->replaced_id = status.last.stage == REPLACEMENT_RUNNING ? status.last.old_id : 0;
    facts->replacement_waits = status.waits;
}

static void find_unknown_user(const struct sessions *owner, struct cluster_state *facts)
{
    struct replica *replica = group_replica(owner->first_group);
    struct user_limits_entry entry;
    char name[STORE_USER_NAME_MAX + 1];

    if (replica_is_loading(replica) || replica_lacks_dataset(replica)) {
        return; /* this node does not know all users yet */
    }
    for (const char *rest = owner->config->user_limits; user_limits_next(&rest, &entry);) {
        (void)snprintf(name, sizeof name, "%.*s", (int)entry.user_len, entry.user);
        if (acl_users_find(&owner->permissions->users, arg_of(name)) == NULL) {
            (void)snprintf(facts->unknown_user, sizeof facts->unknown_user, "%.63s", user_label_of(name).text);
            return;
        }
    }
}

void cluster_state_measure(struct cluster_state *facts, struct sessions *owner)
{
    struct member members[REPLICA_SERVERS_MAX];
    struct replica_info info;
    struct node_stats stats;

    memset(facts, 0, sizeof *facts);
    facts->now_s = (uint64_t)time(NULL);
    facts->cluster = owner->config->cluster_name;
    facts->id = owner->config->id;
    measure_shards(owner, facts);
    measure_spares(owner, facts);
    measure_founding(owner, facts);
    find_unknown_user(owner, facts);
    facts->n_nodes = members_get(owner->node, &info, members);
    for (unsigned i = 0; i < facts->n_nodes; i++) {
        measure_node(owner, &info, &members[i], &facts->nodes[i]);
        facts->nodes[i].name = cluster_state_name(members[i].id, facts->shard);
        for (unsigned k = 0; k < facts->n_nodes; k++) {
            facts->nodes[i].links[k] =
                replica_link_health(group_replica(owner->first_group), members[i].id, members[k].id);
        }
        facts->self = members[i].self ? &facts->nodes[i] : facts->self;
    }
    node_stats(owner->node, &stats);
    measure_merge(owner, uv_now(owner->loop) - stats.start_ms, &facts->merge);
    for (unsigned i = 0; i < node_groups(owner->node) && i < STATE_GROUPS_MAX; i++) {
        measure_group(owner, i, facts);
    }
    facts->is_outside = shards_is_surely_outside(owner->shards);
    facts->launcher = find_launcher();
    facts->speaks_tls = facts->self != NULL && facts->self->port == owner->config->tls_port;
    facts->is_secured = owner->config->tls_cert_file != NULL || owner->config->password[0] != '\0';
    facts->is_removed = replica_is_removed(group_replica(owner->first_group));
    facts->refused_by = stats.refused_by;
    (void)snprintf(facts->refused_why, sizeof facts->refused_why, "%s", stats.refused_why);
    facts->has_met_other_history = strstr(stats.refused_why, HANDSHAKE_OTHER_HISTORY) != NULL;
    facts->protection_of_shard = owner->services->overview->protection_of_shard;
    facts->protection_of_any = owner->services->overview->protection_of_any;
    facts->jobs = &owner->services->control->jobs->table;
    facts->backup_s = owner->services->overview->backup_s;
    facts->restore_point_s = notices_point_s(owner->services->notices);
    facts->rehearsal_s = notices_rehearsal_s(owner->services->notices);
    facts->rehearsal_deadline_ms = repositories_rehearsal_deadline_ms(notices_list(owner->services->notices));
    facts->repository = repositories_newest(notices_list(owner->services->notices));
    facts->restore_point_age_ms_max = repositories_age_ms_max(notices_list(owner->services->notices));
}

struct state_name cluster_state_name(uint64_t id, const char *shard)
{
    struct state_name name;

    (void)snprintf(name.text, sizeof name.text, "%" PRIu64 "%s%s", id, shard[0] != '\0' ? "." : "", shard);
    return name;
}

struct state_node cluster_state_member(const struct state_shard *shard, unsigned i)
{
    const struct shard_member *m = &shard->listed->members[i];
    struct state_node node = {.id = m->id,
                              .name = cluster_state_name(m->id, shard->listed->name),
                              .port = m->port,
                              .is_up = m->is_linked,
                              .silent_s = shard->silent_s[i]};

    memcpy(node.host, m->host, sizeof node.host);
    memcpy(node.region, m->region, sizeof node.region);
    if (shard->places[i] != NULL) {
        node.place = *shard->places[i];
    }
    return node;
}

unsigned cluster_state_count_down(const struct cluster_state *facts)
{
    unsigned n = 0;

    for (unsigned i = 0; i < facts->n_nodes; i++) {
        n += !facts->nodes[i].is_up && facts->nodes[i].silent_s >= STATE_DOWN_S;
    }
    for (const struct state_shard *shard = facts->shards; shard < facts->shards + facts->n_shards; shard++) {
        for (unsigned i = 0; i < shard->listed->n_members; i++) {
            n += shard->silent_s[i] >= STATE_DOWN_S;
        }
    }
    return n;
}

unsigned cluster_state_count_unchecked(const struct cluster_state *facts)
{
    unsigned n = 0;

    for (unsigned i = 0; i < facts->n_shards; i++) {
        n += facts->shards[i].report == NULL;
    }
    return n;
}

struct state_levels cluster_state_levels(const struct cluster_state *facts)
{
    struct state_levels levels = {.used = facts->groups[0].level};

    for (const struct state_group *g = facts->groups; g < facts->groups + facts->n_groups; g++) {
        levels.used = !g->is_retired && g->level < levels.used ? g->level : levels.used;
    }
    for (unsigned i = 0; i < facts->n_nodes; i++) {
        const uint64_t said =
            facts->nodes[i].has_metrics ? facts->nodes[i].readings[NODE_METRIC_LEVEL_MAX] : NODE_METRIC_UNKNOWN;
        const unsigned known = said != NODE_METRIC_UNKNOWN ? (unsigned)said : 0;
        levels.known = i == 0 || known < levels.known ? known : levels.known;
    }
    return levels;
}

/* --- What a group survives ---------------------------------------------------------------------------------------- */

/* Counts the voters that are up and can write, except those in one region, which may be NULL. */
static unsigned count_up(const struct cluster_state *facts, const struct state_group *group, const char *but)
{
    unsigned up = 0;

    for (unsigned i = 0; i < facts->n_nodes; i++) {
        const struct state_node *node = &facts->nodes[i];
        up += group->votes[i] && node->is_up && node->health.health != HEALTH_HUNG_DISK &&
              (but == NULL || strcmp(node->region, but) != 0);
    }
    return up;
}

static bool survives_region(const struct cluster_state *facts, const struct state_group *group, unsigned needed)
{
    bool survives = facts->n_nodes > 0 && facts->nodes[0].region[0] != '\0';

    for (unsigned i = 0; i < facts->n_nodes && survives; i++) {
        survives = count_up(facts, group, facts->nodes[i].region) >= needed;
    }
    return survives;
}

struct survival_of cluster_state_survival(const struct cluster_state *facts, const struct state_group *group)
{
    struct survival_of s = {.up = count_up(facts, group, NULL)};

    for (unsigned i = 0; i < facts->n_nodes; i++) {
        s.voters += group->votes[i];
    }
    s.needed = s.voters / 2 + 1;
    s.next = s.up <= s.needed                          ? SURVIVES_NOTHING
             : survives_region(facts, group, s.needed) ? SURVIVES_REGION
             : s.up == s.needed + 1                    ? SURVIVES_NODE
                                                       : SURVIVES_NODES;
    return s;
}
