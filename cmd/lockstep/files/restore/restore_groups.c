#include "cmd/lockstep/files/restore/restore_groups.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "base/levels.h"
#include "base/text.h"
#include "cmd/files/artifact.h"
#include "cmd/files/datadir.h"
#include "cmd/files/restored_dir.h"
#include "cmd/files/merge_uuid.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/files/restore/restore_merge.h"
#include "cmd/lockstep/files/restore/restore_password.h"
#include "cmd/lockstep/files/restore/shard_source.h"
#include "cmd/lockstep/files/sources/source.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"
#include "store/arg.h"
#include "store/prefixes.h"
#include "store/settings.h"
#include "store/succession.h"

/* A group that was added to the old cluster has a setting of this name. */
static const char added[] = "group-";

struct work {
    const struct restore_groups *r;
    struct new_cluster_group groups[NEW_CLUSTER_GROUPS_MAX];
    unsigned n;              /* the number of `groups` */
    struct data_ends loaded; /* where the data ended, before keys were divided or moved between groups */
    char error[POINT_ERROR_MAX];
};

bool restore_groups_wanted(const char *operand)
{
    const char *equals = strchr(operand, '=');
    char name[REGION_NAME_MAX + 1] = "";

    if (equals == NULL || equals - operand > (ptrdiff_t)REGION_NAME_MAX) {
        return false;
    }
    memcpy(name, operand, (size_t)(equals - operand));
    return region_group_name_is_valid(name) && access(operand, F_OK) != 0;
}

static bool has_group(const struct work *w, struct iovec name)
{
    for (unsigned i = 0; i < w->n; i++) {
        if (strlen(w->groups[i].name) == name.iov_len && memcmp(w->groups[i].name, name.iov_base, name.iov_len) == 0) {
            return true;
        }
    }
    return false;
}

/* Initializes the dataset of a group that was added, and has no data yet. Its index must be above 1, since a follower
 * with an empty log is not sent a snapshot that ends with entry 1. */
static void begin_empty(struct dataset *dataset)
{
    dataset->meta.index = 8;
    dataset->meta.term = 1;
}

/* --- Loading ------------------------------------------------------------------------------------------------------ */

static bool load_empty(struct work *w, unsigned i)
{
    struct dataset *dataset = &w->groups[i].dataset;

    if (!dataset_empty(dataset)) {
        return FAIL(w->error, "out of memory");
    }
    begin_empty(dataset);
    w->loaded.at[i] = data_end_of(dataset);
    return true;
}

/* Loads group `i` from `path`, which is a backup of that group in all shards. */
static bool load_set(struct work *w, unsigned i, const char *path)
{
    static struct backup_set set; /* too large for the stack */
    char error[S3_ERROR_MAX];
    const char *why = !backup_set_read(&set, path, error) ? error
                      : !set.is_sharded                   ? "it has several groups: give it alone, without GROUP="
                      : w->r->point->by_time              ? SHARD_SOURCE_ONE_INSTANT
                                                          : NULL;

    if (why != NULL) {
        return FAIL(w->error, "%.100s: %s", path, why);
    }
    return shard_source_load(w->r->shards, &set, &w->groups[i].dataset, &w->loaded.at[i], w->error);
}

static bool load_file(struct work *w, unsigned i, const char *path)
{
    struct dataset *dataset = &w->groups[i].dataset;
    struct point point = *w->r->point;

    point.salvage = w->r->old_dir != NULL ? POINT_SALVAGE_ALWAYS : POINT_SALVAGE_NEVER;
    point.end = i < w->r->data->n ? &w->r->data->at[i] : NULL;
    const bool ok = w->r->old_dir != NULL ? point_load(path, &point, dataset, w->error, progress_show)
                                          : source_load(path, &point, dataset, w->error);
    progress_clear();
    if (!ok) {
        return false;
    }
    if (dataset->meta.index == 0) { /* the node was to follow the group, and has got nothing yet */
        begin_empty(dataset);
    }
    w->loaded.at[i] = data_end_of(dataset);
    return (w->r->shards->n == 1 && !store_is_sharded(dataset->store)) ||
           shard_source_divide(w->r->shards, path, dataset, w->error);
}

static bool is_in_place(struct work *w, unsigned i)
{
    (void)snprintf(w->error, sizeof w->error, "%s is a merge group: name the first group first", w->groups[i].name);
    return !store_is_merge_group(w->groups[i].name) || i > 0;
}

static bool load_instant(struct work *w, unsigned i)
{
    struct new_cluster_group *group = &w->groups[i];
    struct restore_point *instant = w->r->instant;

    memcpy(group->name, instant->groups[i], sizeof group->name);
    if (!is_in_place(w, i) || !data_ends_same_version(w->r->data, w->error)) {
        return false;
    }
    new_shards_begin(w->r->shards, group->name);
    const bool ok = restore_point_load(instant, group->name, w->r->shards, &group->dataset, &w->loaded.at[i]);
    (void)snprintf(w->error, sizeof w->error, "%s", instant->repository.error);
    return ok;
}

static bool load(struct work *w, unsigned i)
{
    struct new_cluster_group *group = &w->groups[i];
    const char *operand = w->r->sources[i], *path = strchr(operand, '=') + 1;
    char name[REGION_NAME_MAX + 1] = "";

    if (!restore_groups_wanted(operand)) {
        return FAIL(w->error, "%.200s is not GROUP=FILE", operand);
    }
    memcpy(name, operand, (size_t)(path - 1 - operand));
    if (has_group(w, arg_of(name))) {
        return FAIL(w->error, "the group %s is named twice", name);
    }
    memcpy(group->name, name, sizeof name);
    if (!is_in_place(w, i)) {
        return false;
    }
    if (w->r->old_dir == NULL && artifact_of(path) == ARTIFACT_DATADIR) {
        return FAIL(w->error, "%.200s is the data directory of a node: give backups or archives", path);
    }
    if (path[0] == '\0' && i > 0) {
        return load_empty(w, i);
    }
    new_shards_begin(w->r->shards, group->name);
    return data_ends_same_version(w->r->data, w->error) &&
           (backup_set_is_named(path) ? load_set(w, i, path) : load_file(w, i, path));
}

/* Checks that the backup is of the right kind: a merge group can't use ordinary keys, and no other group can use a
 * merge group's cells. */
static bool is_of_its_kind(struct work *w, unsigned i)
{
    const struct new_cluster_group *group = &w->groups[i];
    const bool merges = store_merge_origin(group->dataset.store) != 0;

    (void)snprintf(w->error, sizeof w->error, "the data given for %s are %s: give each group its own backup",
                   group->name, merges ? "those of a merge group" : "not those of a merge group");
    return store_is_merge_group(group->name) ? merges || store_keys(group->dataset.store) == 0 : !merges;
}

/* --- Which keys belong to which group ----------------------------------------------------------------------------- */

/* Adds a group without keys, because it was still being added at the restore point, or when the other nodes were
 * lost. */
static bool add_empty(struct work *w, struct iovec name)
{
    struct new_cluster_group *group = &w->groups[w->n];

    if (!load_empty(w, w->n)) {
        return false;
    }
    (void)snprintf(group->name, sizeof group->name, "%.*s", (int)name.iov_len, (const char *)name.iov_base);
    w->n++;
    return true;
}

static bool miss(struct work *w, struct iovec name)
{
    const int len = (int)name.iov_len;
    const char *text = name.iov_base;

    if ((w->r->old_dir != NULL || w->r->instant != NULL) && w->n < NEW_CLUSTER_GROUPS_MAX) {
        return add_empty(w, name);
    }
    return FAIL(w->error,
                "the old cluster also has the group %.*s: add %.*s=FILE, a backup of it. If it never had keys, add "
                "%.*s=",
                len, text, len, text, len, text);
}

/* True if the store records that the merge group of a setting `group-NAME` has ended
 * (node/groups/lost/successors.h). */
static bool has_ended(const struct store *store, struct store_setting setting)
{
    char uuid[33] = "", name[64];

    for (unsigned n = 0; n <= STORE_MERGE_ORIGINS_MAX * 2 && setting.value.iov_len >= sizeof uuid - 1; n++) {
        memcpy(uuid, setting.value.iov_base, sizeof uuid - 1);
        (void)snprintf(name, sizeof name, "successor-of-%s", uuid);
        if (!store_setting_find(store, name, &setting)) {
            break;
        }
    }
    return merge_uuid_text_is_tombstone(uuid);
}

/* True if each group that group `i` knows of has a backup. The first group has all keys without a prefix. */
static bool is_complete(struct work *w, unsigned i)
{
    const struct store *store = w->groups[i].dataset.store;
    const struct iovec first = arg_of(w->groups[0].name);
    struct store_setting setting;
    struct store_prefix row;

    for (unsigned k = 0; store_prefix_at(store, k, &row); k++) {
        const bool away = row.state == STORE_PREFIX_AWAY && store_merge_rules_of(row.group) == 0;
        if (away && !has_group(w, row.group) && !miss(w, row.group)) {
            return false;
        }
        if (away && row.prefix.iov_len == 0 &&
            (row.group.iov_len != first.iov_len || memcmp(row.group.iov_base, first.iov_base, first.iov_len) != 0)) {
            return FAIL(w->error, "the first group of the old cluster was %.*s: name it first", (int)row.group.iov_len,
                        (const char *)row.group.iov_base);
        }
    }
    /* A group that was recorded when the cluster was full did not exist. */
    for (unsigned k = 0; w->n < NEW_CLUSTER_GROUPS_MAX && store_setting_at(store, k, &setting); k++) {
        const size_t len = sizeof added - 1;
        const struct iovec name = {(char *)setting.name.iov_base + len, setting.name.iov_len - len};
        if (setting.name.iov_len > len && memcmp(setting.name.iov_base, added, len) == 0 && !has_group(w, name) &&
            !has_ended(store, setting) && !miss(w, name)) {
            return false;
        }
    }
    return true;
}

/* True if the receiver of a prefix that was given away has data, but from before it opened the prefix. */
static bool predates_gift(const struct work *w, const struct store_prefix *gift)
{
    const bool merges = store_merge_rules_of(gift->group) != 0;
    bool predates = false;
    struct store_prefix row;

    for (unsigned g = 0; g < w->n; g++) {
        const struct new_cluster_group *to = &w->groups[g];
        if ((merges ? store_is_merge_group(to->name) : arg_equal(arg_of(to->name), gift->group)) &&
            store_prefix_of_key(to->dataset.store, gift->prefix, &row)) {
            if (row.state == STORE_PREFIX_OPEN && arg_equal(row.prefix, gift->prefix)) {
                return false;
            }
            predates = true;
        }
    }
    return predates;
}

/* Warns of prefixes whose receiver's backup predates the transfer. No error: the prefix may have had no keys. */
static void warn_of_later_gifts(const struct work *w, unsigned i)
{
    struct store_prefix row;

    for (unsigned k = 0; store_prefix_at(w->groups[i].dataset.store, k, &row); k++) {
        if (row.state == STORE_PREFIX_AWAY && row.prefix.iov_len > 0 && predates_gift(w, &row)) {
            const struct iovec to = store_merge_rules_of(row.group) != 0 ? arg_of("the merge groups") : row.group;
            fprintf(stderr,
                    "lockstep: warning: %s has given the prefix %.*s to %.*s, whose data is older than that. If the "
                    "prefix had keys, they may be missing: use backups that are all from before, or all from after\n",
                    w->groups[i].name, (int)row.prefix.iov_len, (const char *)row.prefix.iov_base, (int)to.iov_len,
                    (const char *)to.iov_base);
        }
    }
}

/* Reconciles which group owns which prefix, since the backups may be of different times. A group keeps a prefix that it
 * has opened, even if the giver's backup predates the transfer. If the receiver's backup is the older one, the receiver
 * opens the prefix when it runs. */
static bool share_keys(struct work *w, unsigned i)
{
    struct store *store = w->groups[i].dataset.store;
    struct store_prefix row;

    /* A group without any row would have all keys. */
    if (i > 0 && !store_prefix_at(store, 0, &row)) {
        (void)store_succession_away(store, arg_of(""), arg_of(w->groups[0].name));
    }
    if (store_is_merge_group(w->groups[i].name)) {
        return true; /* it shares its prefixes with the other merge groups, and never gives any away */
    }
    for (unsigned g = 0; g < w->n; g++) {
        const struct new_cluster_group *other = &w->groups[g];
        for (unsigned k = 0; g != i && store_prefix_at(other->dataset.store, k, &row); k++) {
            const struct iovec holder = store_merge_rules_of(row.group) != 0 ? row.group : arg_of(other->name);
            if (row.state == STORE_PREFIX_OPEN && !store_succession_away(store, row.prefix, holder)) {
                return FAIL(w->error, "%s: there are too many prefixes", w->groups[i].name);
            }
        }
    }
    (void)store_succession_drop(store);
    return true;
}

/* --- The new cluster ---------------------------------------------------------------------------------------------- */

/* Chooses a group's uuid, identically on all nodes. The first group gets the cluster's uuid, as given to the
 * command. */
static void choose_uuid(struct work *w, unsigned i)
{
    memcpy(w->groups[i].uuid, w->r->cluster->uuid, sizeof w->groups[i].uuid);
    if (i > 0) {
        restore_uuid_of(w->r->cluster, w->groups[i].name, w->groups[i].uuid);
    }
}

/* A group keeps its home, if the new cluster has nodes there. Else it gets that of the first node. */
static void choose_home(const struct new_cluster *c, const struct snapshot_meta *meta, struct placement *placement)
{
    struct configuration_settings old = {0};
    bool found = false;

    if (meta->configuration_len > 0) {
        (void)configuration_check(meta->configuration, meta->configuration_len, REPLICA_SERVERS_MAX,
                                  REPLICA_ADDRESS_MAX, &old);
    }
    *placement = old.placement;
    for (unsigned i = 0; i < c->n_nodes; i++) {
        found = found || strcmp(region_of(c->nodes[i].address), placement->home) == 0;
    }
    if (!found) {
        (void)snprintf(placement->home, sizeof placement->home, "%s", region_of(c->nodes[0].address));
    }
}

/* Each group keeps its timeouts. One without data gets those of the first group, and its home. The bound on the rates
 * of clocks is that of the first group: a node has only one. */
static void choose_settings(struct work *w, unsigned i)
{
    struct new_cluster *c = w->r->cluster;
    const bool is_empty = w->groups[i].dataset.meta.configuration_len == 0;
    const struct dataset *dataset = &w->groups[is_empty ? 0 : i].dataset;

    new_cluster_settings(c, dataset);
    w->groups[i].settings = c->settings;
    if (is_empty) {
        w->groups[i].settings.history = (struct history_id){0}; /* it has no parent */
    }
    choose_home(c, &dataset->meta, &w->groups[i].settings.placement);
    w->groups[i].settings.rho_ppm = w->groups[0].settings.rho_ppm;
}

/* For `lockstep recover`, prints what the node has, and returns false without --accept-data-loss. A restore always
 * passes. */
static bool accepts_loss(struct work *w)
{
    FILE *out = w->r->json ? stderr : stdout; /* with --json only the object goes to standard output */
    char when[40];

    for (unsigned i = 0; i < w->n && w->r->old_dir != NULL; i++) {
        const struct snapshot_meta *m = &w->groups[i].dataset.meta;
        point_format_time(when, m->cluster_time_ms);
        fprintf(out,
                "%s: entries up to index %" PRIu64 " of term %" PRIu64 ", cluster time %s. Every write after them is "
                "lost\n",
                w->groups[i].name, m->index, m->term, when);
        point_print_loss(out, &w->groups[i].dataset);
    }
    (void)snprintf(w->error, sizeof w->error,
                   "this was a dry run; nothing is written. To continue, add --accept-data-loss");
    return w->r->old_dir == NULL || w->r->accept;
}

static bool is_same_data(struct work *w)
{
    w->loaded.n = w->n;
    w->loaded.suspends = w->r->findings->ledgers.suspends;
    return data_ends_check(w->r->data, &w->loaded, w->r->old_dir != NULL ? w->r->old_dir : "what was given",
                           w->r->old_dir != NULL, w->error);
}

/* Adds a group's size and ledgers to the findings. A merge group has no ledgers. */
static bool examine(struct work *w, struct new_cluster_group *group)
{
    const struct restore_groups *r = w->r;
    struct store *store = group->dataset.store;

    restore_fit_add(&r->findings->fit, store, r->shards->at[r->shards->own].name, group->name);
    return store_is_merge_group(group->name) ||
           restore_ledgers_take(&r->findings->ledgers, store, group->settings.feature_level, w->error);
}

/* The report names the revisions of the old cluster. */
static bool write_all(struct work *w)
{
    const struct restore_groups *r = w->r;
    const bool has_shards = r->shards->n > 1 || new_shards_were_there(w->groups[0].dataset.store);
    const bool needs_level = r->shards->n > 1 && store_is_merge_group(w->groups[w->n - 1].name); /* they come last */
    uint64_t revisions[NEW_CLUSTER_GROUPS_MAX] = {0};
    bool ok = true;

    for (unsigned i = 0; ok && i < w->n; i++) {
        revisions[i] = store_revision(w->groups[i].dataset.store);
        if (needs_level && w->groups[i].settings.feature_level < LEVEL_SHARDED_MERGE) {
            w->groups[i].settings.feature_level = LEVEL_SHARDED_MERGE;
        }
        ok = examine(w, &w->groups[i]) && (!has_shards || new_shards_finish(r->shards, &w->groups[i], i, w->error));
    }
    ok = ok && new_cluster_write_groups(r->cluster, w->groups, w->n, r->to, w->error);
    for (unsigned i = 0; i < w->n; i++) {
        w->groups[i].dataset.meta.revision = revisions[i];
    }
    return ok;
}

static bool make(struct work *w)
{
    const struct restore_groups *r = w->r;

    for (unsigned i = 0; i < r->cluster->n_nodes; i++) {
        if (region_of(r->cluster->nodes[i].address)[0] == '\0') {
            return FAIL(w->error, "node %" PRIu64 " has no region: write ID=HOST:PORT/REGION in --nodes",
                        r->cluster->nodes[i].id);
        }
    }
    for (unsigned i = 0; i < (r->instant != NULL ? r->instant->n_groups : r->n); i++) {
        w->n = i + 1; /* its dataset is released in any case */
        if (!(r->instant != NULL ? load_instant(w, i) : load(w, i)) || !is_of_its_kind(w, i)) {
            return false;
        }
    }
    for (unsigned i = 0; i < w->n; i++) {
        if (!is_complete(w, i)) {
            return false;
        }
        if (r->instant == NULL) {
            warn_of_later_gifts(w, i);
        }
    }
    if (!is_same_data(w) || !accepts_loss(w)) {
        return false;
    }
    for (unsigned i = 0; i < w->n; i++) {
        if (!share_keys(w, i)) {
            return false;
        }
        choose_uuid(w, i);
        choose_settings(w, i);
    }
    return restore_merge_groups(r->cluster, r->shards->own, w->groups, &w->n, w->error) && write_all(w);
}

/* --- The report --------------------------------------------------------------------------------------------------- */

static void print_json(const struct work *w, const char *uuid, const char *data)
{
    json_t *groups = json_array();

    for (unsigned i = 0; i < w->n; i++) {
        const struct dataset *dataset = &w->groups[i].dataset;
        const struct store *store = dataset->store;
        (void)json_array_append_new(
            groups, json_pack("{s:s, s:s, s:I, s:I, s:I, s:I}", "name", w->groups[i].name, "home",
                              w->groups[i].settings.placement.home, "revision", (json_int_t)dataset->meta.revision,
                              "new_revision", (json_int_t)store_revision(store), "time_ms",
                              (json_int_t)store_time_ms(store), "keys", (json_int_t)store_keys(store)));
    }
    json_t *report = json_pack("{s:s, s:I, s:s, s:s, s:o, s:b, s:o*}", "dir", w->r->to->path, "id",
                               (json_int_t)w->r->cluster->id, "uuid", uuid, "data", data, "groups", groups, "password",
                               restore_password_is_kept(w->groups[0].dataset.store), "point_ms",
                               w->r->instant != NULL ? json_integer((json_int_t)w->r->instant->time_ms) : NULL);
    json_print(restore_findings_add(w->r->findings, w->groups[0].dataset.store, report));
}

static bool has_bounded_prefix(const struct work *w)
{
    struct store_prefix row;
    bool has = false;

    for (unsigned i = 0; i < w->n; i++) {
        for (unsigned k = 0; store_prefix_at(w->groups[i].dataset.store, k, &row); k++) {
            has = has || (store_merge_rules_of(row.group) & STORE_MERGE_BOUNDED) != 0;
        }
    }
    return has;
}

static void report(const struct work *w)
{
    const struct restore_groups *r = w->r;
    char uuid[33], when[40], data[DATA_ENDS_TEXT_MAX], again[NEW_SHARDS_AGAIN_BYTES];
    const bool recover = r->old_dir != NULL;
    size_t len = (size_t)snprintf(again, sizeof again, "lockstep %s", recover ? "recover COPY" : "restore");

    hex_format(uuid, r->cluster->uuid, sizeof r->cluster->uuid);
    data_ends_format(&w->loaded, data);
    if (r->json) {
        print_json(w, uuid, data);
        return;
    }
    for (unsigned i = 0; i < w->n; i++) {
        const struct store *store = w->groups[i].dataset.store;
        point_format_time(when, store_time_ms(store));
        printf("%s: revision %" PRIu64 ", cluster time %s, %" PRIu64 " keys, home %s\n", w->groups[i].name,
               w->groups[i].dataset.meta.revision, when, store_keys(store), w->groups[i].settings.placement.home);
    }
    if (has_bounded_prefix(w)) {
        puts("Bounded counters refuse decrements until you run: lockstep region thaw all --to REGION");
    }
    for (unsigned i = 0; i < r->n && !recover; i++) {
        len += (size_t)snprintf(again + len, sizeof again - len, " %s", r->sources[i]);
        len = len < sizeof again ? len : sizeof again - 1;
    }
    printf("node %" PRIu64 " of the new cluster %s\n", r->cluster->id, uuid);
    len += (size_t)snprintf(again + len, sizeof again - len, " --nodes %s --uuid %s --data %s%s%s", r->node_list, uuid,
                            data, keys_given(), w->loaded.suspends ? " --suspend-ledgers" : "");
    if (r->cluster->election_timeout_ms > 0 && len < sizeof again) {
        len += (size_t)snprintf(again + len, sizeof again - len, " --election-timeout-ms %u",
                                r->cluster->election_timeout_ms);
    }
    if (r->point->by_time && len < sizeof again) {
        (void)snprintf(again + len, sizeof again - len, " --to-time %" PRIu64, r->point->time_ms);
    }
    if (recover && len < sizeof again) {
        (void)snprintf(again + len, sizeof again - len, " --accept-data-loss");
    }
    if (r->shards->n > 1) {
        new_shards_advice(r->shards, r->cluster, again, r->to);
    } else {
        new_cluster_advice(r->cluster, again, r->to, r->old_dir);
    }
    restore_findings_print(r->findings, w->groups[0].dataset.store, r->shards->n > 1);
    restore_password_warn(w->groups[0].dataset.store);
}

int restore_groups_run(const struct restore_groups *r)
{
    struct work *w = calloc(1, sizeof *w);

    if (w == NULL) {
        fprintf(stderr, "lockstep: out of memory\n");
        return EXIT_FAILED;
    }
    w->r = r;
    const bool ok = make(w);
    if (ok) {
        report(w);
    } else {
        fprintf(stderr, "lockstep: %s\n", w->error);
    }
    for (unsigned i = 0; i < w->n; i++) {
        dataset_fini(&w->groups[i].dataset);
    }
    free(w);
    return ok ? EXIT_OK : EXIT_FAILED;
}

/* The file `groups` names the groups of a node: docs/internals/FORMATS.md, section Data directory. */
int recover_groups_run(struct restore_groups *r)
{
    static char texts[NEW_CLUSTER_GROUPS_MAX][DATADIR_PATH_MAX + REGION_NAME_MAX + 2];
    char *sources[NEW_CLUSTER_GROUPS_MAX], path[DATADIR_PATH_MAX], name[REGION_NAME_MAX + 1];
    unsigned number;

    if (restored_dir_is_unfinished(r->old_dir)) {
        fprintf(stderr, "lockstep: %s: " RESTORED_UNFINISHED "\n", r->old_dir);
        return EXIT_FAILED;
    }
    (void)snprintf(path, sizeof path, "%.4000s/groups", r->old_dir);
    FILE *list = fopen(path, "re");
    if (list == NULL || fscanf(list, "lockstep-groups 1 ") != 0) {
        fprintf(stderr, "lockstep: %s has no regions: leave them out of --nodes\n", r->old_dir);
        if (list != NULL) {
            (void)fclose(list);
        }
        return EXIT_FAILED;
    }
    for (r->n = 0; r->n < NEW_CLUSTER_GROUPS_MAX && fscanf(list, "%9u %16s ", &number, name) == 2; r->n++) {
        (void)snprintf(texts[r->n], sizeof texts[0], "%s=%.4000s/group-%u", name, r->old_dir, number);
        sources[r->n] = texts[r->n];
    }
    (void)fclose(list);
    r->sources = sources;
    const int code = restore_groups_run(r);
    r->sources = NULL;
    return code;
}
