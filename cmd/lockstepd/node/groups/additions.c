#include "cmd/lockstepd/node/groups/additions.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/files/merge_uuid.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/node/groups/lost/successors.h"
#include "cmd/lockstepd/node/groups/routing.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/util/uuid.h"
#include "consensus/members/region.h"
#include "consensus/repair/damage.h"
#include "store/arg.h"
#include "store/prefixes.h"
#include "store/settings.h"

#define TEXT_BYTES 96u

static const char prefix[] = ADDITION_SETTING_PREFIX;

/* Returns this node's copy of the group, or NULL if it has none. */
static struct group *find_group(struct node *node, const char *name)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        if (strcmp(group_name(node_group(node, i)), name) == 0) {
            return node_group(node, i);
        }
    }
    return NULL;
}

/* Parses a setting that records an added group. Returns false if the setting is about something else. */
static bool read_addition(struct group *first, const struct store_setting *setting, struct addition *a)
{
    const size_t len = sizeof prefix - 1;
    char name[TEXT_BYTES], value[TEXT_BYTES], uuid[UUID_TEXT_BYTES];

    if (setting->name.iov_len >= sizeof name || setting->value.iov_len >= sizeof value) {
        return false;
    }
    (void)snprintf(name, sizeof name, "%.*s", (int)setting->name.iov_len, (const char *)setting->name.iov_base);
    (void)snprintf(value, sizeof value, "%.*s", (int)setting->value.iov_len, (const char *)setting->value.iov_base);
    if (strncmp(name, prefix, len) != 0 || !region_group_name_is_valid(name + len) ||
        sscanf(value, "%32s %16s %" SCNu64, uuid, a->home, &a->source) != 3 || !uuid_parse(uuid, a->uuid)) {
        return false;
    }
    (void)snprintf(a->name, sizeof a->name, "%.16s", name + len);
    successor_follow(first, a->uuid, a->home, &a->source);
    a->runs = successor_is_followed(first, a->uuid);
    return true;
}

/* The groups that were added, in the order of the log. The groups with which the cluster began have no setting. */
struct additions {
    struct addition at[CONFIG_GROUPS_MAX];
    uint64_t revisions[CONFIG_GROUPS_MAX];
    unsigned n;
    unsigned room; /* how many added groups the cluster can have */
};

static void insert(struct additions *all, const struct addition *a, uint64_t revision)
{
    unsigned place = all->n;

    while (place > 0 && all->revisions[place - 1] > revision) {
        place--;
    }
    if (place == CONFIG_GROUPS_MAX) {
        return;
    }
    all->n -= all->n == CONFIG_GROUPS_MAX;
    memmove(all->at + place + 1, all->at + place, (all->n - place) * sizeof all->at[0]);
    memmove(all->revisions + place + 1, all->revisions + place, (all->n - place) * sizeof all->revisions[0]);
    all->at[place] = *a;
    all->revisions[place] = revision;
    all->n++;
}

static const struct addition *find_named(const struct additions *all, const char *name)
{
    for (unsigned i = 0; i < all->n; i++) {
        if (strcmp(all->at[i].name, name) == 0) {
            return &all->at[i];
        }
    }
    return NULL;
}

/* True for a merge group that never ran, and whose region has been removed since. */
static bool is_abandoned(struct group *first, const struct addition *a)
{
    struct replica_info info;
    bool is = store_is_merge_group(a->name) && !a->runs;

    replica_info(group_replica(first), &info);
    for (unsigned i = 0; i < info.n_servers && is; i++) {
        is = !region_has_merge_group(region_of(info.servers[i].address), a->name);
    }
    return is;
}

/* Two operators may add groups at the same moment, and each may see capacity for one more. So the log order decides:
 * groups that were recorded when the cluster was full don't exist, and all nodes agree on that. */
static void read_all(struct node *node, struct additions *all)
{
    struct group *first = node_first_group(node);
    struct store_setting setting;
    struct addition a;

    *all = (struct additions){.room = CONFIG_GROUPS_MAX};
    for (unsigned i = 0; store_setting_at(group_store(first), i, &setting); i++) {
        if (read_addition(first, &setting, &a) && !merge_uuid_is_tombstone(a.uuid) && !is_abandoned(first, &a)) {
            insert(all, &a, setting.revision);
        }
    }
    for (unsigned i = 0; i < node_groups(node); i++) {
        all->room -= all->room > 0 && find_named(all, group_name(node_group(node, i))) == NULL;
    }
    all->n = all->n < all->room ? all->n : all->room;
}

unsigned additions_missing(struct node *node, struct addition missing[CONFIG_GROUPS_MAX])
{
    struct additions all;
    unsigned n = 0;

    read_all(node, &all);
    for (unsigned i = 0; i < all.n; i++) {
        if (find_group(node, all.at[i].name) == NULL) {
            missing[n++] = all.at[i];
        }
    }
    return n;
}

bool addition_find(struct node *node, struct addition *a)
{
    struct addition missing[CONFIG_GROUPS_MAX];
    const unsigned n = additions_missing(node, missing);
    unsigned i = 0;

    while (i < n && !missing[i].runs && missing[i].source != node_config(node)->id) {
        i++;
    }
    if (n > 0) {
        *a = missing[i < n ? i : 0];
    }
    return n > 0;
}

static void note_missing_cb(void *ctx, const struct routing_row *row)
{
    *(bool *)ctx |= row->state == ROUTING_MISSING;
}

/* After a restore, a prefix may name a group that the whole cluster lacks. Only a current replica can know that. */
bool additions_hide_keys(struct node *node)
{
    struct group *first = node_first_group(node);
    bool misses_keys = false;

    if (group_name(first)[0] != '\0' && (!group_is_current(first) || addition_find(node, &(struct addition){0}))) {
        routing_each(node, note_missing_cb, &misses_keys);
    }
    return misses_keys;
}

bool additions_exist(struct group *first)
{
    struct store_setting setting;
    struct addition a;
    bool exist = false;

    /* Ignore the settings in a cluster without regions: they may come from the backup of another cluster. */
    for (unsigned i = 0; group_name(first)[0] != '\0' && !exist && store_setting_at(group_store(first), i, &setting);
         i++) {
        exist = read_addition(first, &setting, &a);
    }
    return exist;
}

/* --- Recording ---------------------------------------------------------------------------------------------------- */

static bool is_silent(struct group *first, uint64_t id)
{
    struct replica_info info;

    replica_info(group_replica(first), &info);
    if (id == info.id) {
        return false;
    }
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (info.servers[i].id == id) {
            const struct replica_peer_info *peer = &info.peers[i];
            return !peer->connected &&
                   peer->ack_age_us > 2000 * (uint64_t)replica_election_timeout_ms(group_replica(first));
        }
    }
    return true; /* the group no longer belongs to the cluster */
}

/* Finds the recorded group of this name. */
static bool find_known(struct node *node, const char *name, struct addition *a)
{
    struct additions all;

    read_all(node, &all);
    const struct addition *found = find_named(&all, name);
    if (found != NULL) {
        *a = *found;
    }
    return found != NULL;
}

/* Like find_known, but also finds a group that has ended, or was recorded when the cluster was full. */
static bool find_setting(struct node *node, const char *name, struct addition *a)
{
    struct group *first = node_first_group(node);
    struct store_setting setting;
    char text[TEXT_BYTES];

    (void)snprintf(text, sizeof text, "%s%s", prefix, name);
    return store_setting_find(group_store(first), text, &setting) && read_addition(first, &setting, a);
}

/* Let the group begin on another node. */
static bool replace(struct node *node, const struct addition *known, const struct addition *a)
{
    struct group *first = node_first_group(node);
    char old[UUID_TEXT_BYTES], new[UUID_TEXT_BYTES], value[TEXT_BYTES];

    uuid_format(known->uuid, old);
    uuid_format(known->source == 0 ? known->uuid : a->uuid, new);
    (void)snprintf(value, sizeof value, "%s %s", new, a->home);
    if (known->source != 0 && !successor_record(node, first, SUCCESSOR_CLOSE, old, value)) {
        return false;
    }
    (void)snprintf(value, sizeof value, "%" PRIu64, a->source);
    return successor_record(node, first, SUCCESSOR_SOURCE, new, value);
}

/* True if the group has a leader, or enough voters to elect one. */
static bool is_served(struct node *node, const char *name)
{
    struct group *group = find_group(node, name);
    struct replica_info info;
    unsigned voters = 0, silent = 0;

    if (group == NULL || group_is_retired(group)) {
        return false;
    }
    replica_info(group_replica(group), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        voters += info.servers[i].voter;
        silent += info.servers[i].voter && info.servers[i].id != info.id &&
                  is_silent(node_first_group(node), info.servers[i].id);
    }
    return info.leader != 0 || 2 * (voters - silent) > voters;
}

/* True if any group has assigned a prefix to the group of this name, which may then have keys. */
static bool has_prefixes(struct node *node, const char *name)
{
    struct store_prefix row;

    for (unsigned i = 0; i < node_groups(node); i++) {
        for (unsigned k = 0; store_prefix_at(group_store(node_group(node, i)), k, &row); k++) {
            if (store_is_merge_group(name) ? store_merge_rules_of(row.group) != 0
                                           : row.state == STORE_PREFIX_AWAY && arg_equal(row.group, arg_of(name))) {
                return true;
            }
        }
    }
    return false;
}

/* Returns a lower bound on how long another node has been lost, as seen by the first group's leader. The node may have
 * run until its next heartbeat response was due, which is within half an election timeout of the last one. If it never
 * responded, an election has passed since then, or it was removed. */
static uint64_t silence_us(struct group *first, uint64_t id)
{
    const uint64_t timeout_us = 1000 * (uint64_t)replica_election_timeout_ms(group_replica(first));
    struct replica_info info;

    replica_info(group_replica(first), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (info.servers[i].id == id && info.peers[i].ack_age_us != UINT64_MAX) {
            return info.peers[i].ack_age_us > timeout_us / 2 ? info.peers[i].ack_age_us - timeout_us / 2 : 0;
        }
    }
    return timeout_us;
}

/* `group` may have assigned a prefix to the recorded group just before the recorded group's node was lost. True if this
 * node's replica lacks something that `group` had acknowledged by then. */
static bool is_behind(struct node *node, struct group *group, const struct addition *known)
{
    const uint64_t fresh_us = replica_fresh_us(group_replica(group)), now_us = group_now_us(group);

    return group != node_first_group(node) && !group_is_retired(group) && strcmp(group_name(group), known->name) != 0 &&
           (fresh_us == 0 || now_us > fresh_us + silence_us(node_first_group(node), known->source));
}

/* Whether a prefix has been assigned to the recorded group. */
enum prefixes_given { GIVEN_NONE, GIVEN_UNCLEAR, GIVEN_PERHAPS };

static enum prefixes_given prefixes_given(struct node *node, const struct addition *known)
{
    enum prefixes_given given = GIVEN_NONE;

    if (has_prefixes(node, known->name)) {
        return GIVEN_PERHAPS;
    }
    for (unsigned i = 0; i < node_groups(node) && given != GIVEN_UNCLEAR; i++) {
        struct group *group = node_group(node, i);
        if (is_behind(node, group, known)) {
            given = replica_leader(group_replica(group)) != 0 ? GIVEN_UNCLEAR : GIVEN_PERHAPS;
        }
    }
    return given;
}

/* Returns a node other than the source that has not responded lately to this node, the first group's leader. Returns 0
 * if there is none. */
static uint64_t find_suspect(struct group *first, const struct addition *known)
{
    /* The timeout is shorter than in is_silent, so that several partitioned nodes don't look like one lost node. */
    const uint64_t timeout_us = 1000 * (uint64_t)replica_election_timeout_ms(group_replica(first));
    struct replica_info info;

    replica_info(group_replica(first), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        const uint64_t id = info.servers[i].id;
        if (id != info.id && id != known->source && info.peers[i].ack_age_us > timeout_us) {
            return id;
        }
    }
    return 0;
}

/* The checks depend on the clock, so each is made only once: a node may count as silent a moment later. */
static enum addition_status replace_if_lost(struct node *node, const struct addition *known, const struct addition *a,
                                            uint64_t *obstacle)
{
    if ((known->source != 0 && !is_silent(node_first_group(node), known->source)) || is_served(node, known->name)) {
        return ADDITION_OK;
    }
    const enum prefixes_given given = prefixes_given(node, known);
    if (given == GIVEN_UNCLEAR) {
        return ADDITION_UNCLEAR;
    }
    if (given == GIVEN_PERHAPS && known->source != 0 && known->source != a->given_up) {
        *obstacle = known->source;
        return ADDITION_KEPT;
    }
    *obstacle = given == GIVEN_PERHAPS && known->runs ? find_suspect(node_first_group(node), known) : 0;
    if (*obstacle != 0) {
        return ADDITION_MAY_RUN;
    }
    return replace(node, known, a) ? ADDITION_OK : ADDITION_FAILED;
}

bool addition_is_first(struct node *node, const char *name)
{
    struct group *group = find_group(node, name);
    struct addition known;

    /* A secondary shard may have begun with a merge group that has ended since. */
    return group != NULL && !find_setting(node, name, &known) &&
           !successor_is_tombstone(node_first_group(node), group_uuid(group));
}

bool addition_fits(struct node *node, const char *name)
{
    struct additions all;

    read_all(node, &all);
    return find_named(&all, name) != NULL || all.n < all.room;
}

bool addition_is_new(struct node *node, const char *name)
{
    return find_group(node, name) == NULL && !find_known(node, name, &(struct addition){0});
}

unsigned additions_count_groups(struct node *node)
{
    struct additions all;

    read_all(node, &all);
    return CONFIG_GROUPS_MAX - all.room + all.n;
}

/* True if the replica knows no members, since it has received nothing from the group's leader yet. */
static bool is_empty(struct group *group)
{
    struct replica_info info;

    replica_info(group_replica(group), &info);
    return info.n_servers == 0 && !replica_is_loading(group_replica(group)) &&
           !replica_is_repairing(group_replica(group));
}

bool addition_is_awaited(struct node *node, unsigned i)
{
    struct group *group = node_group(node, i);
    struct addition known;

    return is_empty(group) && find_known(node, group_name(group), &known);
}

/* After a restart this node may not know the first group's records, since no leader reports the commit index. */
bool addition_is_orphaned(struct node *node, unsigned i)
{
    struct group *group = node_group(node, i);

    return group_is_retired(node_first_group(node)) && replica_leader(group_replica(group)) == 0 && is_empty(group);
}

void addition_share_seed(struct node *node, bool has_shards, uint8_t uuid[16])
{
    /* The seed is not random: if operators add the first merge groups concurrently, all must get the same seed. */
    const uint8_t *first = group_uuid(node_first_group(node));
    XXH128_hash_t drawn = XXH3_128bits(first, 16);
    const void *seed = &drawn;
    struct additions all;

    if (has_shards) {
        drawn.low64 = XXH3_64bits(first, SHARD_CLUSTER_BYTES);
    }
    read_all(node, &all);
    for (unsigned i = 0; i < all.n; i++) {
        seed = store_is_merge_group(all.at[i].name) ? all.at[i].uuid : seed;
    }
    for (unsigned i = 0; i < node_groups(node); i++) {
        seed = group_merges(node_group(node, i)) ? group_uuid(node_group(node, i)) : seed;
    }
    memcpy(uuid, seed, MERGE_UUID_SHARED);
}

void addition_avoid_used_origin(struct node *node, struct addition *a)
{
    struct addition known;
    const bool begins_again =
        node_is_in_further_shard(node) && find_known(node, a->name, &known) && known.source != a->source;

    while (successor_is_recorded(node_first_group(node), a->uuid) ||
           (begins_again && memcmp(known.uuid, a->uuid, sizeof known.uuid) == 0)) {
        const uint32_t other = (uint32_t)XXH3_64bits(a->uuid, sizeof a->uuid);
        memcpy(a->uuid + MERGE_UUID_SHARED, &other, sizeof other);
    }
}

enum addition_status addition_record(struct node *node, const struct addition *a, uint64_t *obstacle)
{
    struct group *first = node_first_group(node);
    char name[TEXT_BYTES], value[TEXT_BYTES], uuid[UUID_TEXT_BYTES];
    struct addition known;

    if (find_known(node, a->name, &known)) {
        /* The command line may repeat its request. A group that is already recorded must not replace itself. */
        const bool is_recorded = memcmp(known.uuid, a->uuid, sizeof known.uuid) == 0;
        return is_recorded ? ADDITION_OK : replace_if_lost(node, &known, a, obstacle);
    }
    if (find_setting(node, a->name, &known) && merge_uuid_is_tombstone(known.uuid)) {
        known.source = a->source; /* any id but 0 will do: the tombstone gets a successor */
        return replace(node, &known, a) ? ADDITION_OK : ADDITION_FAILED;
    }
    uuid_format(a->uuid, uuid);
    (void)snprintf(name, sizeof name, "%s%s", prefix, a->name);
    (void)snprintf(value, sizeof value, "%s %s %" PRIu64, uuid, a->home, a->source);
    return executor_set_text(group_executor(first), "absent", name, value, EXECUTOR_DROP) ? ADDITION_OK
                                                                                          : ADDITION_FAILED;
}
