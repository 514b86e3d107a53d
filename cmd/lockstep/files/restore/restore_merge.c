#include "cmd/lockstep/files/restore/restore_merge.h"

#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

#include "base/text.h"
#include "cmd/files/merge_uuid.h"
#include "cmd/lockstep/format.h"
#include "store/arg.h"
#include "store/merger.h"
#include "store/settings.h"

/* The time, the version and the variant of a uuid (RFC 9562) are in its first bytes. */
#define UUID_TIME_BYTES 9u
#define COMMAND_BYTES ((size_t)1 << 20)
/* The merger may wait a while before it compares. Its clock moves on by IDLE_MS each time it is idle, at most IDLE_MAX
 * times. */
#define IDLE_MS 100u
#define IDLE_MAX 100u

struct merge_work {
    const struct new_cluster *cluster;
    struct new_cluster_group *groups; /* the new cluster's groups; the merge groups come last, from `first` on */
    unsigned n, first, shard;
    struct new_cluster_group old[NEW_CLUSTER_GROUPS_MAX]; /* a dataset that was moved to `groups` has no store */
    unsigned n_old;
    uint32_t origins[NEW_CLUSTER_GROUPS_MAX]; /* the origin of each of `old`, or 0 if it never had data */
    unsigned base;                            /* the index in `old` of the newest backup */
    char *error;
};

/* The first group gets the cluster's uuid, as given to the command. If that contains a time, so do the others. */
void restore_uuid_of(const struct new_cluster *cluster, const char *name, uint8_t uuid[16])
{
    char text[2 * 16 + 1 + REGION_NAME_MAX + 1];
    XXH128_canonical_t hash;
    const size_t kept = new_group_made_ms(cluster->uuid) != 0 ? UUID_TIME_BYTES : 0;

    hex_format(text, cluster->uuid, sizeof cluster->uuid);
    const size_t len = strlen(text);
    (void)snprintf(text + len, sizeof text - len, " %s", name);
    XXH128_canonicalFromHash(&hash, XXH3_128bits(text, strlen(text)));
    memcpy(uuid, hash.digest, sizeof hash.digest);
    memcpy(uuid, cluster->uuid, kept);
}

static bool fail(struct merge_work *w, const char *name, const char *why)
{
    (void)snprintf(w->error, POINT_ERROR_MAX, "%s: %.600s", name, why);
    return false;
}

/* --- A group for each region -------------------------------------------------------------------------------------- */

static void take_old(struct merge_work *w, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const struct new_cluster_group group = w->groups[i];
        if (!store_is_merge_group(group.name)) {
            w->groups[w->n++] = group;
            continue;
        }
        w->old[w->n_old] = group;
        w->origins[w->n_old] = store_merge_origin(group.dataset.store);
        const bool is_newer = store_time_ms(group.dataset.store) > store_time_ms(w->old[w->base].dataset.store);
        if (w->origins[w->n_old] != 0 && (w->origins[w->base] == 0 || is_newer)) {
            w->base = w->n_old;
        }
        w->n_old++;
    }
    w->first = w->n;
}

/* Returns the index in `old` of this group's backup with data, or n_old if there is none. */
static unsigned find_old(const struct merge_work *w, const char *name)
{
    unsigned i = 0;

    while (i < w->n_old && (w->origins[i] == 0 || strcmp(w->old[i].name, name) != 0)) {
        i++;
    }
    return i;
}

static const struct new_cluster_group *find_new(const struct merge_work *w, const char *name)
{
    for (unsigned i = w->first; i < w->n; i++) {
        if (strcmp(w->groups[i].name, name) == 0) {
            return &w->groups[i];
        }
    }
    return NULL;
}

/* Adds the merge group of a region. It keeps the hash seed of the old groups, since contexts are ranges of hashes. */
static bool add_group(struct merge_work *w, const char *region)
{
    const struct new_cluster_group *base = &w->old[w->base];
    struct new_cluster_group g = {.settings = base->settings};
    uint8_t shared[16];

    region_merge_group(region, g.name);
    const struct new_cluster_group *known = find_new(w, g.name);
    if (known != NULL) {
        return strcmp(known->settings.placement.home, region) == 0 ||
               fail(w, region, "with merge prefixes, the names of regions must differ in their first 15 characters");
    }
    if (w->n == NEW_CLUSTER_GROUPS_MAX) {
        return fail(w, region,
                    "each region needs a merge group, and a cluster has at most 16 groups: use fewer regions");
    }
    restore_uuid_of(w->cluster, g.name, g.uuid);
    restore_uuid_of(w->cluster, "+", shared);
    memcpy(g.uuid, w->origins[w->base] != 0 ? base->dataset.meta.cluster : shared, MERGE_UUID_SHARED);
    g.uuid[MERGE_UUID_SHARED - 1] ^= (uint8_t)w->shard;
    const unsigned own = find_old(w, g.name);
    g.settings = own < w->n_old ? w->old[own].settings : g.settings;
    g.settings.placement = (struct placement){0};
    (void)snprintf(g.settings.placement.home, sizeof g.settings.placement.home, "%s", region);
    const bool ok = own < w->n_old || dataset_copy(&g.dataset, &base->dataset);
    w->groups[w->n++] = g;
    return ok || fail(w, g.name, "out of memory");
}

static bool add_groups(struct merge_work *w)
{
    for (unsigned i = 0; i < w->cluster->n_nodes; i++) {
        if (!add_group(w, region_of(w->cluster->nodes[i].address))) {
            return false;
        }
    }
    for (unsigned i = w->first; i < w->n; i++) {
        const unsigned own = find_old(w, w->groups[i].name);
        if (own < w->n_old) {
            w->groups[i].dataset = w->old[own].dataset;
            w->old[own].dataset = (struct dataset){.store = NULL};
        }
    }
    return true;
}

/* --- Their contents ----------------------------------------------------------------------------------------------- */

/* True if `copy` has writes that `own` lacks. False if `own` has retired the copy's origin: that group had ended. */
static bool lacks(const struct store *own, const struct store *copy)
{
    struct store_merge_info target, source;
    unsigned missing = 0;

    store_merge_info(own, &target);
    store_merge_info(copy, &source);
    for (unsigned i = 0; i < source.n_origins; i++) {
        const struct store_merge_origin *entry = &source.origins[i];
        bool is_covered = entry->timestamp == 0 || entry->timestamp == STORE_MERGE_SEALED;
        for (unsigned k = 0; k < target.n_origins; k++) {
            const struct store_merge_origin *known = &target.origins[k];
            if (known->origin == entry->origin && known->is_retired && entry->origin == source.origin) {
                return false;
            }
            is_covered = is_covered || (known->origin == entry->origin && known->timestamp >= entry->timestamp);
        }
        missing += !is_covered;
    }
    return missing > 0;
}

/* Does what the group's leader would do with a copy of the backup. The other new groups count as absent, so that
 * nothing is sealed or purged without them. */
static bool merge_backup(struct merge_work *w, struct new_cluster_group *g, const struct new_cluster_group *backup)
{
    struct store_merger_config config = {.own = g->dataset.store,
                                         .copies = {backup->dataset.store},
                                         .n_copies = 1,
                                         .command_bytes_max = COMMAND_BYTES,
                                         .queue_bytes_max = COMMAND_BYTES};
    struct store_merger_view view = {.leads = 1, .now_ms = store_time_ms(g->dataset.store)};
    struct store_merger_command command;
    bool ok = true;

    for (unsigned i = w->first; i < w->n; i++) {
        if (&w->groups[i] != g) {
            view.copies[config.n_copies] = STORE_COPY_ABSENT;
            config.copies[config.n_copies++] = w->groups[i].dataset.store;
        }
    }
    struct store_merger *merger = store_merger_new(&config);
    if (merger == NULL) {
        return fail(w, g->name, "out of memory");
    }
    for (unsigned idle = 0; ok && idle < IDLE_MAX && lacks(config.own, backup->dataset.store);) {
        const enum store_merger_next next = store_merger_next(merger, &view, &command);
        if (next == STORE_MERGER_PROPOSE) {
            ok = dataset_command(&g->dataset, command.argv, command.argc) || fail(w, g->name, g->dataset.error);
            store_merger_ended(merger, ok);
        } else if (next == STORE_MERGER_IDLE) {
            view.now_ms += IDLE_MS;
            idle++;
        }
    }
    store_merger_free(merger);
    return ok && (!lacks(config.own, backup->dataset.store) ||
                  fail(w, backup->name, "this backup can't be merged with those of the other merge groups"));
}

static bool retire(struct merge_work *w, struct new_cluster_group *g, uint32_t origin)
{
    char text[16];

    (void)snprintf(text, sizeof text, "%" PRIu32, origin);
    const struct iovec argv[] = {arg_of(STORE_MERGE_COMMAND), arg_of("retire"), arg_of(text)};
    return origin == 0 || dataset_command(&g->dataset, argv, 3) || fail(w, g->name, g->dataset.error);
}

/* The origins that any backup knows. */
struct origins {
    uint32_t at[NEW_CLUSTER_GROUPS_MAX * STORE_MERGE_ORIGINS_MAX];
    unsigned n;
};

static void collect_origins(const struct new_cluster_group *groups, unsigned n, struct origins *all)
{
    struct store_merge_info info;

    all->n = 0;
    for (unsigned i = 0; i < n; i++) {
        store_merge_info(groups[i].dataset.store, &info);
        for (unsigned k = 0; k < info.n_origins; k++) {
            unsigned at = 0;
            while (at < all->n && all->at[at] != info.origins[k].origin) {
                at++;
            }
            all->at[at] = info.origins[k].origin;
            all->n += at == all->n;
        }
    }
}

static bool fill_group(struct merge_work *w, struct new_cluster_group *g, const struct origins *old)
{
    bool ok = new_group_take_origin(g->uuid, &g->dataset) || fail(w, g->name, g->dataset.error);

    for (unsigned i = 0; ok && i < w->n_old; i++) {
        ok = w->old[i].dataset.store == NULL || merge_backup(w, g, &w->old[i]);
    }
    for (unsigned i = 0; ok && i < old->n; i++) {
        ok = retire(w, g, old->at[i]);
    }
    return ok;
}

/* --- The first group's records (cmd/lockstepd/node/groups/additions.h) -------------------------------------------- */

static bool record(struct merge_work *w, const char *name, const uint8_t uuid[16])
{
    char hex[33], key[64], value[96], followers[64];
    const int region_len = (int)strlen(name) - 1;
    uint64_t source = w->cluster->nodes[0].id;

    for (unsigned i = 0; i < w->cluster->n_nodes; i++) {
        source =
            region_has_merge_group(region_of(w->cluster->nodes[i].address), name) ? w->cluster->nodes[i].id : source;
    }
    hex_format(hex, uuid, 16);
    (void)snprintf(key, sizeof key, "group-%.16s", name);
    (void)snprintf(value, sizeof value, "%s %.*s %" PRIu64, hex, region_len, name, source);
    (void)snprintf(followers, sizeof followers, "followers-of-%s", hex);
    const struct iovec argv[] = {arg_of(STORE_SETTINGS_COMMAND),
                                 arg_of("always"),
                                 arg_of(key),
                                 arg_of("text"),
                                 arg_of(value),
                                 arg_of(followers),
                                 arg_of("text"),
                                 arg_of("yes")};
    return dataset_command(&w->groups[0].dataset, argv, merge_uuid_is_tombstone(uuid) ? 5 : 8) ||
           fail(w, w->groups[0].name, w->groups[0].dataset.error);
}

static bool record_all(struct merge_work *w)
{
    bool ok = true;

    for (unsigned i = 0; ok && i < w->n_old; i++) {
        uint8_t tombstone[16] = MERGE_TOMBSTONE, unique[16];
        restore_uuid_of(w->cluster, w->old[i].name, unique);
        memcpy(tombstone + MERGE_UUID_SHARED, unique + MERGE_UUID_SHARED, sizeof unique - MERGE_UUID_SHARED);
        ok = find_new(w, w->old[i].name) != NULL || record(w, w->old[i].name, tombstone);
    }
    for (unsigned i = w->first; ok && i < w->n; i++) {
        ok = record(w, w->groups[i].name, w->groups[i].uuid);
    }
    return ok;
}

static bool is_one_cluster(struct merge_work *w)
{
    for (unsigned i = 0; i < w->n_old; i++) {
        if (w->origins[i] != 0 &&
            memcmp(w->old[i].dataset.meta.cluster, w->old[w->base].dataset.meta.cluster, MERGE_UUID_SHARED) != 0) {
            return fail(w, w->old[i].name, "the backups of the merge groups are of different clusters");
        }
    }
    return true;
}

static bool convert(struct merge_work *w)
{
    static struct origins old;

    collect_origins(w->old, w->n_old, &old);
    if (!is_one_cluster(w) || !add_groups(w)) {
        return false;
    }
    if (old.n + w->n - w->first > STORE_MERGE_ORIGINS_MAX) {
        return fail(w, w->old[w->base].name,
                    "merge groups were recovered or restored too often: a cluster has at most 64 in its life. Export "
                    "the keys of this backup, and import them into a new cluster");
    }
    for (unsigned i = w->first; i < w->n; i++) {
        if (!fill_group(w, &w->groups[i], &old)) {
            return false;
        }
    }
    return record_all(w);
}

bool restore_merge_groups(const struct new_cluster *cluster, unsigned shard, struct new_cluster_group *groups,
                          unsigned *n, char error[POINT_ERROR_MAX])
{
    static struct merge_work w; /* too large for the stack */

    w = (struct merge_work){.cluster = cluster, .shard = shard, .groups = groups};
    w.error = error;
    take_old(&w, *n);
    const bool ok = w.n_old == 0 || convert(&w);
    for (unsigned i = 0; i < w.n_old; i++) {
        dataset_fini(&w.old[i].dataset);
    }
    *n = w.n;
    return ok;
}

/* --- A recovered shard -------------------------------------------------------------------------------------------- */

/* Records the end of each merge group that the first group's backup names, but the new cluster lacks. */
static bool record_endings(struct merge_work *w)
{
    struct store_setting setting;
    char text[64], name[REGION_NAME_MAX + 1];
    bool ok = true;

    for (unsigned i = 0; ok && store_setting_at(w->groups[0].dataset.store, i, &setting); i++) {
        (void)snprintf(text, sizeof text, "%.*s", (int)setting.name.iov_len, (const char *)setting.name.iov_base);
        if (sscanf(text, "group-%16s", name) == 1 && store_is_merge_group(name) && find_new(w, name) == NULL) {
            uint8_t tombstone[16] = MERGE_TOMBSTONE;
            const uint32_t unique = (uint32_t)XXH3_64bits_withSeed(w->groups[0].uuid, sizeof tombstone, i);
            memcpy(tombstone + MERGE_UUID_SHARED, &unique, sizeof unique);
            ok = record(w, name, tombstone);
        }
    }
    return ok;
}

bool restore_merge_origins(const struct new_cluster *cluster, struct new_cluster_group *groups, unsigned n,
                           char error[POINT_ERROR_MAX])
{
    static struct merge_work w; /* too large for the stack */
    static struct origins old;

    w = (struct merge_work){.cluster = cluster, .groups = groups, .n = n};
    w.error = error;
    collect_origins(groups, n, &old);
    bool ok = record_endings(&w);
    for (struct new_cluster_group *g = groups; ok && g < groups + n; g++) {
        if (store_is_merge_group(g->name)) {
            ok = (store_merge_origin(g->dataset.store) == 0 || fill_group(&w, g, &old)) && record(&w, g->name, g->uuid);
        }
    }
    return ok;
}
