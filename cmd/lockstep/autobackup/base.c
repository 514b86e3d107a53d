#include <inttypes.h>

#include "cmd/lockstep/autobackup/stream.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/files/fetch.h"

#define TAIL_WAIT_MS 600000u
#define POLL_MS 20u

/* Into the scratch directory. `head` gets the header and the trailer. */
static bool fetch_and_load(struct storage *r, const struct stream_task *task, struct content *head)
{
    struct fetch fetch = {.group = task->name.group, .timeout_ms = task->timeout_ms};
    char error[FILE_ENV_ERROR_MAX], name[SNAPSHOT_NAME_BYTES];
    struct env *env = file_env_new(&(struct file_env_config){.dir = r->scratch, .mode = FILE_ENV_WRITE}, error);
    struct content content = {0};
    uint8_t uuid[16];

    if (env == NULL) {
        return storage_fail(r, "%s", error);
    }
    bool ok = (fetch_take(&fetch, &(struct seeds){{task->leader}, 1}, false) && fetch_run(&fetch, env)) ||
              storage_fail(r, "%s", fetch.error);
    snapshot_name_format(name, fetch.index, fetch.term, "");
    ok = ok && (content_read(&content, env, name, CONTENT_LOADED, NULL) || storage_fail(r, "%s", content.error));
    const uint64_t history = content_history(&content).id;
    *head = (struct content){.meta = content.meta, .end = content.end};
    content_fini(&content);
    file_env_free(env);
    log_name_uuid(&task->name, uuid);
    return ok && ((memcmp(uuid, head->meta.cluster, sizeof uuid) == 0 &&
                   (task->name.history == 0 || history == task->name.history)) ||
                  storage_fail(r, "the node has another log now"));
}

/* An idle log has this base backup already. It is read back, and replaced if it has been damaged. */
static bool store(const struct log_files *f, const struct content *head)
{
    const size_t n = numbers_up_to(&f->bases, head->meta.index);
    char name[SNAPSHOT_NAME_BYTES], file[STORAGE_FILE_MAX];
    struct content old;

    if (n > 0 && f->bases.at[n - 1] == head->meta.index) {
        const bool is_good = log_files_read_base(f, n - 1, CONTENT_BLOCKS, &old),
                   is_damaged = old.status == SNAPSHOT_DAMAGED;
        content_fini(&old);
        if (!is_damaged || !storage_remove(f->repository, log_files_file(f, LOG_FILE_BASE, n - 1, file))) {
            return is_good;
        }
    }
    snapshot_name_format(name, head->meta.index, head->meta.term, "");
    return log_files_put(f, name);
}

/* Does what a restore of the points since the last base backup would do. */
static bool rehearse(struct storage *r, struct stream *stream, const struct content *head)
{
    const uint64_t index = head->meta.index, until_ms = now_ms() + TAIL_WAIT_MS;
    struct content content = {0};
    struct log_files f;

    stream->base_goal = index;
    while (stream->stored < index && now_ms() < until_ms) {
        pause_ms(POLL_MS);
    }
    bool ok = log_files_init(&f, r, stream->name.uuid);
    const size_t n = numbers_up_to(&f.bases, index - 1);
    if (ok && n > 0 && f.bases.at[n - 1] + 1 >= stream->run) {
        ok = log_files_read_base(&f, n - 1, CONTENT_LOADED, &content) && log_files_replay(&f, &content, index) &&
             (content.meta.index == index ||
              storage_fail(r, "entry %" PRIu64 " is not archived", content.meta.index + 1)) &&
             log_files_compare(&f, &content, head);
    }
    content_fini(&content);
    log_files_fini(&f);
    return ok || storage_fail(r, "the new backup is good, but the time before it can't be restored: %s", r->error);
}

bool stream_back_up(struct storage *r, void *task)
{
    struct stream *stream = ((struct stream_task *)task)->stream;
    const uint64_t begun_ms = wall_ms();
    struct log_files f = {0};
    struct content head = {0};
    const bool ok = log_files_init(&f, r, stream->name.uuid) && fetch_and_load(r, task, &head) && store(&f, &head);

    log_files_fini(&f);
    if (!ok) {
        return false;
    }
    stream->base_ms = begun_ms;
    if (stream_has_base(stream)) {
        return rehearse(r, stream, &head);
    }
    stream->base = head.meta.index;
    return true;
}
