#include "cmd/lockstep/files/restore/shard_source.h"

#include <stdio.h>
#include <xxhash.h>

#include "cmd/files/artifact.h"
#include "cmd/lockstep/cluster/recovery/lost_shard.h"
#include "cmd/lockstep/files/restore/data_end.h"
#include "cmd/lockstep/files/sources/source.h"
#include "store/recovery.h"
#include "store/settings.h"

static bool find_row(const struct store *store, unsigned number, struct listed_shard *row)
{
    struct store_setting found;
    char setting[24];

    (void)snprintf(setting, sizeof setting, SHARD_ROW_SETTING_FORMAT, number);
    return store_setting_find(store, setting, &found) && listed_shard_parse(found.value, row, NULL);
}

/* Warns if the list of shards names other shards, whose keys will be missing. The slots can't show that, since a node
 * that lagged may have missed the first move. */
static void warn_of_other_shards(const char *name, const struct store *store)
{
    char own[SHARD_NAME_MAX + 1] = "NAME", others[STORE_SHARDS_MAX * (SHARD_NAME_MAX + 1) + 1] = "";
    struct listed_shard row;
    size_t len = 0;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        if (!find_row(store, number, &row)) {
            continue;
        }
        if (number == store_shard(store)) {
            (void)snprintf(own, sizeof own, "%s", row.name);
        } else {
            len += (size_t)snprintf(others + len, sizeof others - len, " %s", row.name);
        }
    }
    if (len > 0) {
        fprintf(stderr,
                "lockstep: warning: the cluster of %s has further shards, WHOSE KEYS THE NEW CLUSTER LACKS:%s. To "
                "keep them, run `lockstep shard recover %s` instead\n",
                name, others, own);
    }
}

bool shard_source_divide(struct new_shards *shards, const char *name, struct dataset *dataset,
                         char error[POINT_ERROR_MAX])
{
    const bool is_shard = store_is_sharded(dataset->store);
    struct dataset whole = *dataset;
    struct slot_set slots = {0};

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        const enum store_slot_state state = is_shard ? store_slot_state(whole.store, slot) : STORE_SLOT_OPEN;
        if (state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN ||
            (state == STORE_SLOT_READY && store_is_recovering(whole.store))) {
            slot_set_add(&slots, slot);
        }
    }
    if (slot_set_count(&slots) < KEY_SLOTS) {
        fprintf(
            stderr,
            "lockstep: warning: %s is of one shard, and has the keys of %u of the %u slots. The new cluster is one of "
            "its own: it has no other keys, and is not part of the old one\n",
            name, slot_set_count(&slots), KEY_SLOTS);
    }
    if (is_shard && artifact_of(name) == ARTIFACT_DATADIR) {
        warn_of_other_shards(name, whole.store);
    }
    *dataset = (struct dataset){0};
    return new_shards_take(shards, dataset, &whole, &slots, error);
}

/* Loads member `i` of a set. On failure, frees `shard`. */
static bool load_member(const struct backup_set *set, unsigned i, struct dataset *shard, char error[POINT_ERROR_MAX])
{
    char path[PATH_MAX], why[S3_ERROR_MAX];

    backup_set_member(set, i, path);
    const bool is_loaded = source_load(path, &(struct point){0}, shard, error);
    if (is_loaded && backup_set_names(set, i, &shard->meta, why)) {
        return true;
    }
    if (is_loaded) {
        snprintf(error, POINT_ERROR_MAX, "%.300s: %.800s", path, why);
    }
    dataset_fini(shard);
    return false;
}

/* A set names its files by the numbers of the shards. Their names are in the data of the first group, which is loaded
 * before the other groups. */
static void match_shards(struct new_shards *shards, const struct backup_set *set, const struct store *first_shard)
{
    struct listed_shard row;
    uint64_t numbers = 0;
    char file[24];

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        if (find_row(first_shard, number, &row)) {
            new_shards_name_old(shards, number, row.name);
        }
        (void)snprintf(file, sizeof file, "shard-%u", number);
        for (unsigned i = 0; i < set->n; i++) {
            numbers |= strcmp(set->groups[i], file) == 0 ? UINT64_C(1) << number : 0;
        }
    }
    new_shards_keep_slots(shards, numbers);
}

bool shard_source_load(struct new_shards *shards, const struct backup_set *set, struct dataset *dataset,
                       struct point_end *end, char error[POINT_ERROR_MAX])
{
    for (unsigned i = 0; i < set->n; i++) {
        struct dataset shard = {0};
        if (!load_member(set, i, &shard, error)) {
            return false;
        }
        const struct point_end own = data_end_of(&shard);
        if (i == 0) {
            *end = own;
            match_shards(shards, set, shard.store);
        } else {
            end->digest = XXH3_64bits_withSeed(&own.digest, sizeof own.digest, end->digest);
        }
        store_prepared_resolve_all(shard.store, &set->shards[i].commits);
        if (!new_shards_take(shards, dataset, &shard, &set->shards[i].slots, error)) {
            return false;
        }
    }
    return true;
}
