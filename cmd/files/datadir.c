#include "cmd/files/datadir.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/files/mirror_file.h"
#include "cmd/files/restored_dir.h"
#include "consensus/env/data_dir.h"
#include "consensus/wal/damage/evidence.h"
#include "consensus/wal/format.h"

/* Writes the error for a data directory that has no groups. */
static void explain_no_group(const char *path, char error[DATADIR_ERROR_MAX])
{
    char unfinished[DATADIR_PATH_MAX];
    snprintf(unfinished, sizeof unfinished, "%.4000s/group-1.new", path);
    snprintf(error, DATADIR_ERROR_MAX, "%s",
             access(unfinished, F_OK) == 0 ? "the node was interrupted while it moved its files to the folder group-1: "
                                             "start it again, and it finishes that"
                                           : "no node has run here yet");
}

/* Writes the error for a data directory with several groups, which asks the user to choose one. */
static void explain_groups(const unsigned *numbers, unsigned n, char error[DATADIR_ERROR_MAX])
{
    int len = snprintf(error, DATADIR_ERROR_MAX, "it has the groups");
    for (unsigned i = 0; i < n && len < DATADIR_ERROR_MAX - 100; i++) {
        len += snprintf(error + len, DATADIR_ERROR_MAX - (size_t)len, " %u", numbers[i]);
    }
    snprintf(error + len, DATADIR_ERROR_MAX - (size_t)len, ": choose one with --group N");
}

bool datadir_folder(const char *path, uint32_t group, char folder[DATADIR_PATH_MAX], char error[DATADIR_ERROR_MAX])
{
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    const unsigned n = data_dir_groups(path, numbers);
    snprintf(folder, DATADIR_PATH_MAX, "%.4000s", path);
    if (restored_dir_is_unfinished(path)) {
        snprintf(error, DATADIR_ERROR_MAX, RESTORED_UNFINISHED);
        return false;
    }
    if (n == 0 && data_dir_is_marked(path)) {
        explain_no_group(path, error);
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        if (numbers[i] == group || (group == 0 && n == 1)) {
            char name[DATA_DIR_NAME_BYTES];
            data_dir_group_name(numbers[i], name);
            snprintf(folder, DATADIR_PATH_MAX, "%.4000s/%s", path, name);
            return true;
        }
    }
    if (n > 0) {
        explain_groups(numbers, n, error);
    }
    return n == 0;
}

static void log_cb(void *ctx, int level, const char *text)
{
    struct datadir *d = ctx;
    const size_t used = strlen(d->notes);
    if (level <= 1 && used + strlen(text) + 2 < sizeof d->notes) {
        snprintf(d->notes + used, sizeof d->notes - used, "%s\n", text);
    }
}

static void count_cb(void *ctx, const char *name, uint64_t size)
{
    struct datadir *d = ctx;
    uint32_t generation;
    (void)size;
    d->wal_files += wal_name_parse(name, &generation);
    d->has_peers = d->has_peers || strcmp(name, "nodes") == 0 || strcmp(name, MIRROR_PREFIX "nodes") == 0;
}

static void persisted_cb(void *ctx, uint64_t index, uint64_t term)
{
    (void)ctx;
    (void)index;
    (void)term;
}

static void failed_cb(void *ctx, enum env_status status)
{
    (void)status;
    log_cb(ctx, 0, "a write failed");
}

static void inspect_slots(struct datadir *d)
{
    struct slots *slots = NULL;
    const char *error = "";
    d->slots_status = slots_open(d->env, &slots, &d->state, &error);
    if (d->slots_status == SLOTS_OK) {
        slots_close(slots);
        return;
    }
    d->state = (struct slots_state){0};
    if (d->slots_status == SLOTS_EMPTY) {
        snprintf(d->slots_error, sizeof d->slots_error,
                 "there is no file `state`: no node has run here, or it is lost");
    } else {
        snprintf(d->slots_error, sizeof d->slots_error, "%s", error != NULL ? error : "can't be read");
    }
}

static bool open_folder(struct datadir *d, const char *folder, bool lock, char error[DATADIR_ERROR_MAX])
{
    const struct file_env_config config = {
        .dir = folder, .mode = FILE_ENV_FROZEN, .lock = lock, .log = log_cb, .ctx = d};
    char why[FILE_ENV_ERROR_MAX];
    memset(d, 0, sizeof *d);
    d->env = file_env_new(&config, why);
    if (d->env == NULL) {
        d->in_use = errno == EBUSY;
        snprintf(error, DATADIR_ERROR_MAX, "%s", why);
        return false;
    }
    inspect_slots(d);
    if (d->env->ops->list(d->env, count_cb, d) != ENV_OK || snapshot_dir_open(d->env, &d->snapshots) != SNAPSHOT_OK) {
        datadir_close(d);
        snprintf(error, DATADIR_ERROR_MAX, "can't list the directory %s", folder);
        return false;
    }
    return true;
}

bool datadir_open(struct datadir *d, const char *folder, char error[DATADIR_ERROR_MAX])
{
    return open_folder(d, folder, true, error);
}

bool datadir_open_locked(struct datadir *d, const char *folder, char error[DATADIR_ERROR_MAX])
{
    return open_folder(d, folder, false, error);
}

enum wal_status datadir_collect_evidence(struct datadir *d, struct wal_config *config, bool *suffices)
{
    struct log_position damaged = {0};
    const struct snapshot_info *info;
    unsigned checkpoints;

    for (size_t i = 0; (info = snapshot_dir_at(d->snapshots, i)) != NULL; i++) {
        if (info->status == SNAPSHOT_DAMAGED) {
            damaged = log_position_max(damaged, (struct log_position){info->term, info->index});
        }
    }
    const enum wal_status status = wal_evidence_collect(d->env, &d->state, damaged, config, &checkpoints);
    *suffices = wal_evidence_suffices(&d->state, checkpoints, !d->has_peers);
    return status;
}

enum wal_status datadir_open_wal(struct datadir *d, uint64_t index, uint64_t term, char error[DATADIR_ERROR_MAX])
{
    struct wal_config config = {
        .start_index = index, .start_term = term, .persisted = persisted_cb, .failed = failed_cb, .ctx = d};
    const char *why = "the files checkpoint-* can't be read";
    bool suffices;

    enum wal_status status = datadir_collect_evidence(d, &config, &suffices);
    if (datadir_is_repairing(d)) {
        why = "the node has found its log damaged, and has not finished the repair";
        status = WAL_CORRUPT;
    } else if (d->wal_files == 0) {
        why = "there is no log (no file wal-*)";
        status = WAL_CORRUPT;
    } else if (status == WAL_OK && !suffices) {
        why = "both files checkpoint-* are damaged or gone, so the log may have lost its end unnoticed";
        status = WAL_CORRUPT;
    } else if (status == WAL_OK) {
        status = wal_open(d->env, &config, &d->wal, &why);
    }
    if (status != WAL_OK) {
        d->wal = NULL;
        snprintf(error, DATADIR_ERROR_MAX, "%s", why != NULL ? why : "it can't be read");
    }
    return status;
}

void datadir_close(struct datadir *d)
{
    wal_close(d->wal);
    snapshot_dir_close(d->snapshots);
    file_env_free(d->env);
    *d = (struct datadir){0};
}
