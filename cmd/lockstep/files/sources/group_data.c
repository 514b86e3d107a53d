#include "cmd/lockstep/files/sources/group_data.h"

#include <stdio.h>
#include <unistd.h>

#include "cmd/files/dataset.h"
#include "cmd/lockstep/files/sources/source.h"
#include "cmd/lockstep/progress.h"
#include "store/division.h"

/* Sets d->error, and returns false. */
static bool refuse(struct group_data *d, const char *path, const char *what)
{
    snprintf(d->error, sizeof d->error, "%.4000s%s%s", path, path[0] != '\0' ? ": " : "", what);
    return false;
}

static bool is_wanted(const struct group_data *d, unsigned i)
{
    return !d->set.is_sharded || d->key.iov_base == NULL || slot_set_has(&d->set.shards[i].slots, d->slot);
}

/* Formats the path that snapshot `i` has while it is copied from the cluster. */
static void snapshot_path(const struct group_data *d, unsigned i, const char *ending, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s.snapshot-%u%s", d->beside, i, ending);
}

static bool fetch_one(struct group_data *d, unsigned i, const struct shard_snapshot *cut)
{
    char path[PATH_MAX], error[FILE_ENV_ERROR_MAX];
    struct fetch *fetch = &d->fetch;
    snapshot_path(d, i, "", path);
    struct env *env = file_env_new(&(struct file_env_config){.file = path, .mode = FILE_ENV_WRITE}, error);
    if (env == NULL) {
        return refuse(d, "", error);
    }
    if (cut != NULL) {
        fetch->address = cut->leader;
        fetch->index = d->set.shards[i].index;
        fetch->term = d->set.shards[i].term;
        fetch->bytes = cut->file_bytes;
    }
    const bool ok = (cut != NULL || fetch_take(fetch, &d->seeds, false)) && fetch_run(fetch, env);
    file_env_free(env);
    return ok || refuse(d, "", fetch->error);
}

/* All snapshots are copied before the first is loaded: the leaders keep them only for a while. */
static bool fetch_all(struct group_data *d)
{
    struct shard_snapshot cuts[STORE_SHARDS_MAX] = {0};
    struct backup_set *set = &d->set;
    set->is_sharded = backup_shards_exist(&d->seeds, d->fetch.timeout_ms);
    if (set->is_sharded && !backup_shards_snapshot(&d->fetch, &d->seeds, set, cuts)) {
        return refuse(d, "", d->fetch.error);
    }
    bool ok = true;
    for (unsigned i = 0; ok && i < set->n; i++) {
        ok = !is_wanted(d, i) || fetch_one(d, i, set->is_sharded ? &cuts[i] : NULL);
    }
    return ok;
}

static bool read_set(struct group_data *d)
{
    char error[S3_ERROR_MAX];
    if (!backup_set_read(&d->set, d->backup, error)) {
        return refuse(d, d->backup, error);
    }
    return d->set.is_sharded ||
           refuse(d, d->backup, "each group has keys of its own: give --backup the file or directory of one group");
}

static bool owns_all_slots(const struct store *store)
{
    bool all = true;
    for (unsigned slot = 0; store_is_sharded(store) && slot < KEY_SLOTS; slot++) {
        const enum store_slot_state state = store_slot_state(store, slot);
        all = all && (state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN);
    }
    return all;
}

/* Makes the store show the keys for which file `i` stands. */
static bool choose_keys(struct group_data *d, unsigned i, const char *path, struct dataset *dataset)
{
    const struct backup_set *set = &d->set;
    char error[S3_ERROR_MAX];
    if (!set->is_sharded) {
        d->is_of_one_shard = !owns_all_slots(dataset->store);
        return !d->is_of_one_shard || d->backup[0] != '\0' ||
               refuse(d, "", "the cluster has turned out to be sharded: run the command again");
    }
    if (!backup_set_names(set, i, &dataset->meta, error)) {
        return refuse(d, path, error);
    }
    if (!store_division_has(dataset->store, &set->shards[i].slots)) {
        return refuse(d, path, "it lacks slots that the list of the backup gives it");
    }
    store_prepared_resolve_all(dataset->store, &set->shards[i].commits);
    store_division_show(dataset->store, &set->shards[i].slots);
    return true;
}

static bool load_file(struct group_data *d, unsigned i, const char *path, bool (*use)(void *, struct store *),
                      void *ctx)
{
    char error[FILE_ENV_ERROR_MAX];
    struct dataset dataset;
    struct env *env = file_env_new(&(struct file_env_config){.file = path, .mode = FILE_ENV_FROZEN}, error);
    if (env == NULL) {
        return refuse(d, "", error);
    }
    bool ok = dataset_read(&dataset, env, "snapshot", DATASET_LOADED, d->fetch.quiet ? NULL : progress_show)
                  ? choose_keys(d, i, path, &dataset)
                  : refuse(d, "", dataset.error);
    progress_clear();
    if (ok && d->key.iov_base != NULL) {
        d->slot = store_key_slot(dataset.store, d->key);
    }
    ok = ok && (!is_wanted(d, i) || use(ctx, dataset.store));
    dataset_fini(&dataset);
    file_env_free(env);
    return ok;
}

static bool load_if_wanted(struct group_data *d, unsigned i, bool (*use)(void *, struct store *), void *ctx)
{
    char path[PATH_MAX];
    struct source source;
    if (!is_wanted(d, i)) {
        return true;
    }
    if (d->backup[0] == '\0') {
        snapshot_path(d, i, "", path);
        return load_file(d, i, path, use, ctx);
    }
    if (d->set.is_sharded) {
        backup_set_member(&d->set, i, path);
    } else {
        snprintf(path, sizeof path, "%s", d->backup);
    }
    const bool ok =
        source_init(&source, path) ? load_file(d, i, source.path, use, ctx) : refuse(d, path, source.storage.error);
    source_reword(&source, d->error, sizeof d->error);
    source_fini(&source);
    return ok;
}

static bool load_shard_of_key(struct group_data *d, bool (*use)(void *, struct store *), void *ctx)
{
    for (;;) {
        unsigned i = 0;
        while (i < d->set.n && !is_wanted(d, i)) {
            i++;
        }
        const unsigned guess = d->slot;
        if (i == d->set.n) {
            return refuse(d, d->backup, "no shard has the slot of the key");
        }
        if (!load_if_wanted(d, i, use, ctx)) {
            return false;
        }
        if (is_wanted(d, i)) {
            return true;
        }
        if (guess != key_slot(d->key.iov_base, d->key.iov_len)) {
            return refuse(d, d->backup, "the shards differ in the prefixes that stay together");
        }
        group_data_fini(d);
        if (d->backup[0] == '\0' && !fetch_all(d)) {
            return false;
        }
    }
}

bool group_data_load(struct group_data *d, unsigned i, bool (*use)(void *, struct store *), void *ctx)
{
    return d->key.iov_base == NULL ? load_if_wanted(d, i, use, ctx) : i > 0 || load_shard_of_key(d, use, ctx);
}

bool group_data_init(struct group_data *d)
{
    d->slot = key_slot(d->key.iov_base, d->key.iov_len);
    d->set.n = 1;
    return d->backup[0] == '\0' ? fetch_all(d) : !backup_set_is_named(d->backup) || read_set(d);
}

void group_data_fini(struct group_data *d)
{
    char path[PATH_MAX];
    for (unsigned i = 0; d->backup[0] == '\0' && i < d->set.n; i++) {
        snapshot_path(d, i, "", path);
        (void)unlink(path);
        snapshot_path(d, i, ".part", path);
        (void)unlink(path);
    }
}
