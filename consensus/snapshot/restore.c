/* The log is opened after the snapshot is loaded, not before. If an installation was interrupted, the snapshot may be
 * ahead of the log. Then the log is reset to the snapshot, which must be known to be good by then.
 *
 * If the newest snapshot turns out to be damaged, the one before it is used, if the log still reaches back to it. If
 * not, the log counts as damaged (repair/floor_open.c). */
#include "consensus/snapshot/restore.h"

#include <string.h>

#include "consensus/replica/internal.h"
#include "consensus/replica/open.h"
#include "consensus/snapshot/load.h"

#define LOG_INTERVAL_US 2000000u
#define SMALL_SNAPSHOT_BYTES (4u << 20)

static enum replica_status begin(struct replica *r, const char **error);

static void log_progress(struct replica *r)
{
    struct replica_loading_info info;
    const uint64_t now_us = replica_now_us(r);

    if (now_us < r->restore.logged_us + LOG_INTERVAL_US) {
        return;
    }
    r->restore.logged_us = now_us;
    replica_load_progress(r->restore.load, &info);
    if (info.bytes == 0 || info.bytes_total == 0 || info.elapsed_us == 0) {
        return;
    }
    const uint64_t rate = info.bytes * 1000 / (info.elapsed_us / 1000 + 1); /* bytes per second */
    replica_print(r, 2, "loading the snapshot: %llu %% of %llu MB, %llu keys, %llu MB/s, %llu s left",
                  (unsigned long long)(info.bytes * 100 / info.bytes_total), (unsigned long long)info.bytes_total >> 20,
                  (unsigned long long)info.keys, (unsigned long long)rate >> 20,
                  (unsigned long long)((info.bytes_total - info.bytes) / (rate > 0 ? rate : 1)));
}

void replica_restore_iteration_end(struct replica *r)
{
    if (r->restore.loading) {
        log_progress(r);
    }
}

/* Check that the snapshot belongs to this cluster, and that this version supports it. */
static enum replica_status check_meta(const struct replica *r, const struct snapshot_meta *meta, const char **error)
{
    struct configuration_settings settings;

    if (memcmp(meta->cluster, r->votes.state.cluster, sizeof meta->cluster) != 0) {
        return replica_open_fail(error, REPLICA_FOREIGN,
                                 "the snapshot at entry %llu belongs to another cluster: check the data directory",
                                 (unsigned long long)meta->index);
    }
    if (meta->feature_level > r->features.max ||
        !replica_settings_decode(meta->configuration, meta->configuration_len, &settings)) {
        return replica_open_fail(
            error, REPLICA_CONFIG,
            "this version can't read the configuration in the snapshot at entry %llu: run the version that wrote it",
            (unsigned long long)meta->index);
    }
    return REPLICA_OK;
}

static enum replica_status take_over(struct replica *r, const struct replica_load_result *result, const char **error)
{
    const struct snapshot_meta *meta = result->meta;
    const enum replica_status status = check_meta(r, meta, error);

    if (status != REPLICA_OK) {
        r->config.fsm->snapshots->load_abort(result->load);
        return status;
    }
    r->config.fsm->snapshots->load_install(result->load, meta->index);
    if (!replica_snapshots_loaded(r, meta, result->end->file_bytes)) {
        return replica_open_no_memory(error);
    }
    replica_log_committed(r, meta->index);
    replica_apply_jump(r, meta->index, meta->term);
    replica_exposure_at_least(r, meta->index); /* a snapshot holds only exposed entries */
    replica_exposure_receive(r, meta->index);
    return REPLICA_OK;
}

/* Opens the log after the snapshot is loaded. replica_open has already returned, so an error goes to
 * replica_fail_start. */
static void open_log(struct replica *r, enum replica_status status, const char *error)
{
    if (status == REPLICA_OK && r->restore.load == NULL) {
        status = replica_open_log(r, &error);
        r->restore.loading = status != REPLICA_OK;
    }
    if (status != REPLICA_OK && !r->dead) {
        replica_fail_start(r, status, error != NULL ? error : replica_strerror(status));
    }
}

static void done_cb(void *ctx, enum snapshot_status status, const char *error, const struct replica_load_result *result)
{
    struct replica *r = ctx;
    const struct snapshot_info *info = snapshot_dir_newest(r->snapshots.dir);
    const char *text = NULL;
    enum replica_status opened;

    if (status == SNAPSHOT_OK) {
        struct replica_loading_info progress;
        replica_load_progress(r->restore.load, &progress);
        replica_print(r, 2, "snapshot at entry %llu: %llu bytes loaded in %llu ms", (unsigned long long)info->index,
                      (unsigned long long)info->file_bytes, (unsigned long long)(progress.elapsed_us / 1000));
        opened = take_over(r, result, &text);
        replica_load_close(r->restore.load);
        r->restore.load = NULL;
        open_log(r, opened, text);
        return;
    }
    if (status == SNAPSHOT_CANCELED) {
        return;
    }
    if (status == SNAPSHOT_DAMAGED || (status == SNAPSHOT_IO && !r->config.is_alone)) {
        /* The disk has read header and trailer before. So if it fails twice, the file has a bad sector. */
        replica_print(r, 0, "%s", error);
        r->restore.has_failed = status == SNAPSHOT_IO && !r->restore.has_failed;
        if (!r->restore.has_failed) {
            snapshot_dir_mark_bad(r->snapshots.dir, info->index, info->term, SNAPSHOT_DAMAGED);
        }
        replica_load_close(r->restore.load);
        r->restore.load = NULL;
        opened = begin(r, &text);
        open_log(r, opened, text);
        return;
    }
    replica_fail_stop(r, status == SNAPSHOT_IO ? ENV_CAUSE_READ : ENV_CAUSE_MACHINE, error,
                      status == SNAPSHOT_NO_MEMORY ? REPLICA_MORE_MEMORY
                                                   : "check the disk, then start this node again");
}

/* Load the newest good snapshot, if there is any. */
static enum replica_status begin(struct replica *r, const char **error)
{
    const struct snapshot_info *info = snapshot_dir_newest(r->snapshots.dir), *bad;

    r->restore.loading = r->restore.loading || info != NULL;
    for (; (bad = snapshot_dir_at(r->snapshots.dir, r->restore.n_bad)) != info; r->restore.n_bad++) {
        const char *what = snapshot_dir_error(r->snapshots.dir, bad->index, bad->term);
        if (bad->status == SNAPSHOT_DAMAGED) {
            replica_damage_found(r, "%s", what);
        } else {
            replica_print(r, 0, "%s", what);
        }
    }
    if (r->restore.n_bad > 0 && info != NULL) {
        replica_print(r, 0, "falling back to the snapshot at entry %llu", (unsigned long long)info->index);
    }
    if (info == NULL) {
        return REPLICA_OK;
    }
    const struct replica_load_config config = {.env = r->env,
                                               .fsm = r->config.fsm->snapshots,
                                               .snapshots = r->snapshots.dir,
                                               .digest_formula = replica_digests_formula(r),
                                               .index = info->index,
                                               .term = info->term,
                                               .has_memory = replica_may_load,
                                               .done = done_cb,
                                               .ctx = r};
    replica_print(r, 2, "loading the snapshot at entry %llu, %llu bytes", (unsigned long long)info->index,
                  (unsigned long long)info->file_bytes);
    r->restore.logged_us = replica_now_us(r);
    const enum snapshot_status status = replica_load_open(&config, &r->restore.load);
    if (status == SNAPSHOT_NO_MEMORY) {
        r->restore.load = NULL;
        return replica_open_no_memory(error);
    }
    if (status != SNAPSHOT_OK) {
        r->restore.load = NULL;
        return replica_open_fail(error, REPLICA_IO, "the snapshot at entry %llu can't be opened: %s",
                                 (unsigned long long)info->index, snapshot_status_text(status));
    }
    return REPLICA_OK;
}

enum replica_status replica_restore(struct replica *r, const char **error)
{
    return r->snapshots.dir != NULL ? begin(r, error) : REPLICA_OK;
}

void replica_restore_fini(struct replica *r)
{
    replica_load_close(r->restore.load);
    r->restore.load = NULL;
}

bool replica_is_loading(const struct replica *r)
{
    return r->restore.loading || r->floor.is_copying || r->replay.running;
}

bool replica_restoring(const struct replica *r, struct replica_restoring *restoring)
{
    *restoring = r->restore.load != NULL ? replica_load_size(r->restore.load) : (struct replica_restoring){0};
    return r->restore.load != NULL;
}

void replica_restore_pause(struct replica *r, bool is_paused)
{
    if (r->restore.load != NULL) {
        replica_load_pause(r->restore.load, is_paused);
        r->restore.logged_us = is_paused ? replica_now_us(r) : r->restore.logged_us;
    }
}

bool replica_loads_small_snapshot(const struct replica *r)
{
    const struct snapshot_info *info = r->restore.load != NULL ? snapshot_dir_newest(r->snapshots.dir) : NULL;

    return info != NULL && info->file_bytes < SMALL_SNAPSHOT_BYTES;
}

void replica_loading_info(const struct replica *r, struct replica_loading_info *info)
{
    *info = (struct replica_loading_info){0};
    if (r->restore.load != NULL) {
        replica_load_progress(r->restore.load, info);
    } else {
        replica_replay_info(r, info);
    }
}
