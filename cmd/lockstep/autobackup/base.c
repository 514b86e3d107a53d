#include <inttypes.h>

#include "cmd/lockstep/autobackup/stream.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/files/backup/fetch.h"

#define TAIL_WAIT_MS 600000u
#define POLL_MS 20u

/* Fetches a snapshot into the scratch directory, and loads it. `head` receives its header and trailer. */
static bool fetch_and_load(struct storage *r, const struct stream_task *task, struct dataset *head)
{
    struct fetch fetch = {.group = task->name.group, .timeout_ms = task->timeout_ms};
    char error[FILE_ENV_ERROR_MAX], name[SNAPSHOT_NAME_BYTES];
    struct env *env = file_env_new(&(struct file_env_config){.dir = r->scratch, .mode = FILE_ENV_WRITE}, error);
    struct dataset dataset = {0};
    uint8_t uuid[16];

    if (env == NULL) {
        return storage_fail(r, "%s", error);
    }
    bool ok = (fetch_take(&fetch, &(struct seeds){{task->leader}, 1}, false) && fetch_run(&fetch, env)) ||
              storage_fail(r, "%s", fetch.error);
    snapshot_name_format(name, fetch.index, fetch.term, "");
    ok = ok && (dataset_read(&dataset, env, name, DATASET_LOADED, NULL) || storage_fail(r, "%s", dataset.error));
    const uint64_t history = dataset_history(&dataset).id;
    *head = (struct dataset){.meta = dataset.meta, .end = dataset.end};
    dataset_fini(&dataset);
    file_env_free(env);
    log_name_uuid(&task->name, uuid);
    return ok && ((memcmp(uuid, head->meta.cluster, sizeof uuid) == 0 &&
                   (task->name.history == 0 || history == task->name.history)) ||
                  storage_fail(r, "the node has another log now"));
}

/* Stores a base backup. If an idle log has one at this index already, that is verified, and replaced if damaged. */
static bool store(const struct log_files *f, const struct dataset *head, uint64_t *stamp)
{
    const size_t n = listing_up_to(&f->bases, head->meta.index);
    char name[SNAPSHOT_NAME_BYTES], file[STORAGE_FILE_MAX];
    struct dataset old;

    if (n > 0 && f->bases.at[n - 1].key == head->meta.index) {
        const bool is_good = log_files_read_base(f, n - 1, DATASET_BLOCKS, &old);
        dataset_fini(&old);
        *stamp = f->bases.at[n - 1].stamp;
        if (is_good || !log_files_is_loss(f->repository) ||
            !storage_remove(f->repository, log_files_file(f, LOG_FILE_BASE, n - 1, file))) {
            return is_good;
        }
    }
    snapshot_name_format(name, head->meta.index, head->meta.term, "");
    const bool ok = log_files_put(f, name);
    *stamp = f->repository->stamp;
    return ok;
}

/* Replays the archived log from the previous base backup, as a restore would, and compares the result with `head`.
 * After a failure, an audit finds the damaged file. */
static bool check_previous(struct storage *r, const struct stream_task *task, const struct dataset *head)
{
    const uint64_t index = head->meta.index, until_ms = now_ms() + TAIL_WAIT_MS;
    struct dataset dataset = {0};
    struct log_files f;

    task->stream->base_goal = index;
    while (task->stream->stored < index && now_ms() < until_ms) {
        pause_ms(POLL_MS);
    }
    bool ok = log_files_init(&f, r, task->name.folder);
    const size_t n = listing_up_to(&f.bases, task->base);
    ok =
        ok &&
        (n > 0 ? log_files_read_base(&f, n - 1, DATASET_LOADED, &dataset)
               : storage_fail(r, "the previous one is missing")) &&
        log_files_replay(&f, &dataset, index) &&
        (dataset.meta.index == index || storage_fail(r, "entry %" PRIu64 " is not archived", dataset.meta.index + 1)) &&
        log_files_compare(&f, &dataset, head);
    dataset_fini(&dataset);
    log_files_fini(&f);
    if (!ok) {
        worker_send(
            &task->stream->backup,
            &(struct note){.kind = NOTE_DOUBT, .name = task->name, .span = {.first = task->base, .end = index}});
    }
    return ok || storage_fail(r, "the new backup is good, but the time before it can't be restored: %s", r->error);
}

bool stream_back_up(struct storage *r, void *ctx)
{
    const struct stream_task *task = ctx;
    struct log_files f = {0};
    struct dataset head = {0};
    struct listed file = {0};
    const bool ok =
        log_files_init(&f, r, task->name.folder) && fetch_and_load(r, task, &head) && store(&f, &head, &file.stamp);

    log_files_fini(&f);
    if (!ok) {
        return false;
    }
    file.key = head.meta.index;
    worker_send(&task->stream->backup,
                &(struct note){.kind = NOTE_BASE, .name = task->name, .span = span_of_file(&file, file.key)});
    return task->base == 0 || task->base >= file.key || check_previous(r, task, &head);
}
