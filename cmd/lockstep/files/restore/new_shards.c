#include "cmd/lockstep/files/restore/new_shards.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "base/text.h"
#include "cmd/lockstep/format.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/files/spill.h"
#include "store/division.h"
#include "store/merge.h"
#include "store/prefixes.h"
#include "store/settings.h"

/* The settings in which the shards of the old cluster have recorded facts about each other. */
static const char *const old_settings[] = {"balance-goal", "shared-version"};

/* --- --nodes ------------------------------------------------------------------------------------------------------ */

/* Returns the number of the shard with this name, or shards->n if there is none. */
static unsigned number_of(const struct new_shards *shards, const char *name)
{
    unsigned i = 0;

    while (i < shards->n && strcmp(shards->at[i].name, name) != 0) {
        i++;
    }
    return i;
}

/* Parses and adds one node. Overwrites `text`. */
static bool node_add(struct new_shards *shards, char *text)
{
    char name[SHARD_NAME_MAX + 1] = SHARD_FIRST_NAME;
    char *dot = text + strcspn(text, ".=");

    if (*dot == '.') {
        const size_t len = strcspn(dot + 1, "=");
        (void)snprintf(name, sizeof name, "%.*s", (int)len, dot + 1);
        if (strlen(name) != len || !shard_name_is_valid(name)) {
            fputs("lockstep: --nodes: " SHARD_NAME_RULE "\n", stderr);
            return false;
        }
        memmove(dot, dot + 1 + len, strlen(dot + 1 + len) + 1);
    }
    const unsigned number = number_of(shards, name);
    if (number == STORE_SHARDS_MAX) {
        fprintf(stderr, "lockstep: --nodes: a cluster has at most %u shards\n", STORE_SHARDS_MAX);
        return false;
    }
    shards->n += number == shards->n;
    memcpy(shards->at[number].name, name, sizeof name);
    return new_cluster_nodes(&shards->at[number].members, text);
}

static unsigned count_nodes_at(const struct new_shards *shards, const struct address *address)
{
    unsigned n = 0;

    for (unsigned i = 0; i < shards->n; i++) {
        for (unsigned k = 0; k < shards->at[i].members.n_nodes; k++) {
            const struct address *other = &shards->at[i].members.nodes[k].client;
            n += address_equal(other, address);
        }
    }
    return n;
}

/* True if `b` has nodes in all regions of `a`. */
static bool has_regions_of(const struct new_cluster *a, const struct new_cluster *b)
{
    bool has_all = true;

    for (unsigned i = 0; i < a->n_nodes && has_all; i++) {
        has_all = false;
        for (unsigned k = 0; k < b->n_nodes; k++) {
            has_all = has_all || strcmp(region_of(a->nodes[i].address), region_of(b->nodes[k].address)) == 0;
        }
    }
    return has_all;
}

/* Returns why these nodes can't form several shards, or NULL if they can. */
static const char *check_shards(const struct new_shards *shards)
{
    const struct new_cluster *first = &shards->at[0].members;

    if (first->n_nodes == 0) {
        return "the first shard has no node: write its nodes as ID=HOST:PORT";
    }
    for (unsigned i = 0; i < shards->n; i++) {
        const struct new_cluster *members = &shards->at[i].members;
        if (!has_regions_of(first, members) || !has_regions_of(members, first)) {
            return "all shards need nodes in the same regions";
        }
        for (unsigned k = 0; k < members->n_nodes; k++) {
            if (strlen(members->nodes[k].client.host) > SHARD_HOST_MAX) {
                return "the host name is too long";
            }
            if (count_nodes_at(shards, &members->nodes[k].client) > 1) {
                return "an address stands twice: a node belongs to one shard";
            }
        }
    }
    return NULL;
}

bool new_shards_parse(struct new_shards *shards, const char *list, const char *own, struct new_cluster *cluster)
{
    char *copy = strdup(list), *rest = NULL;
    bool ok = copy != NULL;

    memset(shards, 0, sizeof *shards);
    shards->n = 1;
    memcpy(shards->at[0].name, SHARD_FIRST_NAME, sizeof SHARD_FIRST_NAME);
    for (char *one = ok ? strtok_r(copy, ",", &rest) : NULL; ok && one != NULL; one = strtok_r(NULL, ",", &rest)) {
        ok = node_add(shards, one);
    }
    free(copy);
    shards->own = number_of(shards, own != NULL ? own : SHARD_FIRST_NAME);
    const char *why = shards->own == shards->n             ? "no node is of the shard that --shard names"
                      : shards->n > 1                      ? check_shards(shards)
                      : shards->at[0].members.n_nodes == 0 ? "no node, or an id or address stands twice"
                                                           : NULL;
    if (ok && why != NULL) {
        fprintf(stderr, "lockstep: --nodes: %s\n", why);
    }
    if (!ok || why != NULL) {
        return false;
    }
    memcpy(cluster->nodes, shards->at[shards->own].members.nodes, sizeof cluster->nodes);
    cluster->n_nodes = shards->at[shards->own].members.n_nodes;
    shards->has_regions = region_of(cluster->nodes[0].address)[0] != '\0';
    return true;
}

/* --- The owners of slots ------------------------------------------------------------------------------------------ */

/* The merge groups of a shard merge with each other, so they share one table: that of the first one that is loaded. */
static const char *table_name(const char *group)
{
    return store_is_merge_group(group) ? "+" : group;
}

/* Returns the index of the group's slot table, or shards->n_tables if there is none. */
static unsigned find_table(const struct new_shards *shards, const char *group)
{
    unsigned i = 0;

    while (i < shards->n_tables && strcmp(shards->tables[i].group, table_name(group)) != 0) {
        i++;
    }
    return i;
}

void new_shards_begin(struct new_shards *shards, const char *group)
{
    const unsigned i = find_table(shards, group);

    assert(i < NEW_CLUSTER_GROUPS_MAX);
    shards->table = &shards->tables[i];
    shards->is_table_new = i == shards->n_tables;
    shards->keeps_slots = false;
    if (shards->is_table_new) {
        shards->n_tables++;
        (void)snprintf(shards->table->group, sizeof shards->table->group, "%s", table_name(group));
        for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
            shards->table->shards[slot] = (uint8_t)store_division_owner(slot, shards->n);
        }
    }
}

void new_shards_name_old(struct new_shards *shards, unsigned number, const char *name)
{
    assert(number < STORE_SHARDS_MAX);
    (void)snprintf(shards->old_names[number], sizeof shards->old_names[number], "%s", name);
}

void new_shards_keep_slots(struct new_shards *shards, uint64_t numbers)
{
    uint64_t matched = 0;

    for (unsigned old = 0; old < STORE_SHARDS_MAX; old++) {
        const unsigned number = number_of(shards, shards->old_names[old]);
        matched |= (numbers >> old & 1) != 0 && number < shards->n ? UINT64_C(1) << number : 0;
    }
    shards->keeps_slots = shards->is_table_new && (unsigned)__builtin_popcountll(numbers) == shards->n &&
                          (unsigned)__builtin_popcountll(matched) == shards->n;
}

/* Finds which of the source's `slots` this node's shard gets. A source without a table of slots is the first shard. */
static void assign_slots(struct new_shards *shards, const struct store *source, const struct slot_set *slots,
                         struct slot_set *wanted)
{
    const unsigned recipient = number_of(shards, shards->old_names[store_is_sharded(source) ? store_shard(source) : 0]);

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (!slot_set_has(slots, slot)) {
            continue;
        }
        if (shards->keeps_slots && recipient < shards->n) {
            shards->table->shards[slot] = (uint8_t)recipient;
        }
        if (shards->table->shards[slot] == shards->own) {
            slot_set_add(wanted, slot);
        }
    }
}

/* --- The data ----------------------------------------------------------------------------------------------------- */

bool new_shards_were_there(const struct store *store)
{
    struct store_setting setting;

    return store_is_sharded(store) || store_setting_find(store, SHARD_LIST_SETTING, &setting);
}

/* Returns why the source can't provide the keys of these slots, or NULL if it can. */
static const char *check_source(const struct new_shards *shards, const struct dataset *dataset,
                                const struct dataset *source, const struct slot_set *slots)
{
    struct store_prefix prefix;

    if (shards->n > 1 && !shards->has_regions && store_prefix_at(source->store, 0, &prefix)) {
        return "the data are of one group of a cluster with regions: restore all groups, or this one into a single "
               "shard";
    }
    if (dataset->store != NULL && !shard_uuid_same_cluster(dataset->meta.cluster, source->meta.cluster)) {
        return "the files of the backup are of different clusters";
    }
    if (shards->n > 1 && shards->has_source && slot_set_count(slots) > 0 &&
        !together_equal(&shards->together, store_together(source->store))) {
        return "the backup was made while --together changed: restore it into a single shard";
    }
    return store_division_has(source->store, slots) ? NULL : "a file of the backup lacks slots that its list gives it";
}

bool new_shards_take(struct new_shards *shards, struct dataset *dataset, struct dataset *source,
                     const struct slot_set *slots, char error[POINT_ERROR_MAX])
{
    const bool is_first = dataset->store == NULL;
    const char *why = check_source(shards, dataset, source, slots);
    /* Use a different hash seed than the source: a table grows slowly if keys are inserted in its own hash order. */
    const uint8_t seed[16] = {(uint8_t)~source->meta.cluster[0]};
    const bool merges = store_merge_origin(source->store) != 0; /* merge state depends on the hash seed */
    struct store *store =
        is_first && why == NULL ? dataset_store_new(merges ? source->meta.cluster : seed) : dataset->store;
    struct slot_set wanted = {0};

    if (why != NULL || store == NULL) {
        (void)snprintf(error, POINT_ERROR_MAX, "%s", why != NULL ? why : "out of memory");
        dataset_fini(source);
        return false;
    }
    assign_slots(shards, source->store, slots, &wanted);
    if (slot_set_count(slots) > 0) {
        shards->has_source = true;
        shards->together = *store_together(source->store);
    }
    (void)spill_check(store); /* the source has taken memory since the last call */
    const bool fits = store_division_take(store, source->store, &wanted, is_first);
    if (is_first) {
        store_free(source->store);
        *dataset = *source;
        dataset->store = store;
        *source = (struct dataset){0};
    }
    dataset_fini(source);
    if (!fits) {
        (void)snprintf(error, POINT_ERROR_MAX,
                       "one shard can't take the merged keys of so many: restore into more shards");
    }
    return fits;
}

/* The uuids of the groups in the first shard begin alike, so the place of a group goes into the rest. */
static void uuid_of(const uint8_t first[16], unsigned number, unsigned place, uint8_t uuid[16])
{
    if (number == 0) {
        memmove(uuid, first, 16);
    } else {
        shard_uuid_make(first, number + STORE_SHARDS_MAX * place, uuid);
    }
}

/* Formats the row of shard `number` in the list of shards. It is "" if there is no such shard, or only one shard. */
static void row_format(const struct new_shards *shards, unsigned number, const uint8_t first[16],
                       char row[STORE_SETTING_VALUE_MAX])
{
    const struct new_cluster *members = &shards->at[number].members;
    uint8_t uuid[16];
    char text[33];

    row[0] = '\0';
    if (shards->n == 1 || number >= shards->n) {
        return;
    }
    uuid_of(first, number, 0, uuid);
    hex_format(text, uuid, sizeof uuid);
    size_t len = (size_t)snprintf(row, STORE_SETTING_VALUE_MAX, SHARD_ROW_FORMAT, text, shards->at[number].name,
                                  UINT64_C(1), false);
    for (unsigned i = 0; i < members->n_nodes; i++) {
        len += (size_t)snprintf(row + len, STORE_SETTING_VALUE_MAX - len, SHARD_MEMBER_FORMAT, members->nodes[i].id,
                                members->nodes[i].client.host, members->nodes[i].client.port,
                                members->nodes[i].peer_port, 0u);
    }
}

/* Replaces the old cluster's list of shards. Returns false if the list does not fit into the settings. */
static bool list_write(const struct new_shards *shards, const uint8_t first[16], struct store *store)
{
    char name[24], text[STORE_SETTING_VALUE_MAX], uuid[33];
    bool ok = true;

    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        (void)snprintf(name, sizeof name, SHARD_ROW_SETTING_FORMAT, i);
        row_format(shards, i, first, text);
        ok = store_division_set(store, name, text) && ok;
    }
    hex_format(uuid, first, 16);
    (void)shard_head_format(text, 1, uuid, &shards->together);
    return store_division_set(store, SHARD_LIST_SETTING, shards->n > 1 ? text : "") && ok;
}

bool new_shards_finish(const struct new_shards *shards, struct new_cluster_group *group, unsigned place,
                       char error[NEW_CLUSTER_ERROR_MAX])
{
    struct store *store = group->dataset.store;

    for (size_t i = 0; i < sizeof old_settings / sizeof old_settings[0]; i++) {
        (void)store_division_set(store, old_settings[i], "");
    }
    if (place == 0 && !list_write(shards, group->uuid, store)) {
        (void)snprintf(error, NEW_CLUSTER_ERROR_MAX, "users and options leave no room for the list of shards");
        return false;
    }
    const unsigned table = find_table(shards, group->name);
    if (shards->n > 1 && table < shards->n_tables) {
        store_division_assign(store, shards->own, shards->tables[table].shards, &shards->together);
    } else if (shards->n > 1) { /* the group had no data */
        store_division_own(store, shards->own, shards->n, &shards->together);
    }
    const unsigned level = shards->together.n > 0 ? LEVEL_TOGETHER : LEVEL_SHARDS;
    if (shards->n > 1 && group->settings.feature_level < level) {
        group->settings.feature_level = level;
    }
    if (store_is_merge_group(group->name)) {
        return true; /* a merge group has its final uuid already */
    }
    uuid_of(group->uuid, shards->own, place, group->uuid);
    return true;
}

bool new_shards_write(const struct new_shards *shards, const struct new_cluster *cluster, struct dataset *dataset,
                      struct target_dir *to, char error[NEW_CLUSTER_ERROR_MAX])
{
    const uint64_t revision = store_revision(dataset->store);
    struct new_cluster_group group = {.settings = cluster->settings, .dataset = *dataset};

    memcpy(group.uuid, cluster->uuid, sizeof group.uuid);
    const bool ok =
        new_shards_finish(shards, &group, 0, error) && new_cluster_write_groups(cluster, &group, 1, to, error);
    *dataset = group.dataset;
    dataset->meta.revision = revision;
    return ok;
}

void new_shards_advice(const struct new_shards *shards, const struct new_cluster *cluster, const char *again,
                       const struct target_dir *to)
{
    struct new_cluster alone = {.id = cluster->id, .n_nodes = 1};

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (cluster->nodes[i].id == cluster->id) {
            alone.nodes[0] = cluster->nodes[i];
        }
    }
    printf("It is of the shard %s, one of %u\n", shards->at[shards->own].name, shards->n);
    new_cluster_advice(&alone, again, to, NULL);
    printf("Make the data directories of the other nodes, each on its host:\n");
    for (unsigned i = 0; i < shards->n; i++) {
        const struct new_cluster *members = &shards->at[i].members;
        for (unsigned k = 0; k < members->n_nodes; k++) {
            if (i != shards->own || members->nodes[k].id != cluster->id) {
                printf("  %s --shard %s --id %" PRIu64 " --to DATADIR%s\n", again, shards->at[i].name,
                       members->nodes[k].id, to->set_aside ? " --set-aside" : "");
            }
        }
    }
}
