#include "cmd/lockstep/autobackup/rehearsal.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "cmd/lockstep/files/restore/data_end.h"
#include "cmd/lockstep/files/restore/restore_point.h"
#include "cmd/topology/report/object.h"

#define NODES_TEXT_MAX (STORE_SHARDS_MAX * 64u)
#define MIB (UINT64_C(1) << 20)
#define RESERVE_BYTES_MAX (1024 * MIB)

void rehearsal_plan(struct rehearsal *r, const struct cluster_logs *s, const struct instant *instant)
{
    r->point_ms = instant->time_ms;
    r->n_shards = s->shards != 0 ? STORE_SHARDS_MAX : 1;
    for (r->n_groups = 0; r->n_groups < NODE_GROUPS_MAX && r->n_groups < s->n && s->logs[r->n_groups].name.number == 0;
         r->n_groups++) {
        const unsigned g = r->n_groups;
        memcpy(r->groups[g], s->logs[g].name.group, sizeof r->groups[g]);
        for (unsigned i = 0, position = 0; i < s->n; i++) {
            if (log_name_is_of(&s->logs[i].name, r->groups[g], g == 0)) {
                r->digests[g] = restore_point_digest(r->digests[g], position++, instant->digests[i]);
            }
        }
    }
}

/* Each new shard has one node. No node is started, so the addresses are never used. */
static void format_nodes(const struct rehearsal *r, char text[NODES_TEXT_MAX])
{
    const char *region = r->groups[0];
    size_t len = 0;

    for (unsigned i = 0; i < r->n_shards; i++) {
        char shard[16] = "";
        if (i > 0) {
            (void)snprintf(shard, sizeof shard, ".s%u", i);
        }
        len += (size_t)snprintf(text + len, NODES_TEXT_MAX - len, "%s%u%s=127.0.0.1:%u%s%s", i > 0 ? "," : "", i + 1,
                                shard, i + 1, region[0] != '\0' ? "/" : "", region);
    }
}

/* A write beyond the limit fails with EFBIG. The output, which is in memory, is subject to it too. */
static bool limit_file_size(uint64_t bytes)
{
    struct rlimit limit = {0};
    const bool ok = signal(SIGXFSZ, SIG_IGN) != SIG_ERR && getrlimit(RLIMIT_FSIZE, &limit) == 0;

    limit.rlim_cur = bytes < limit.rlim_cur ? bytes : limit.rlim_cur;
    return ok && setrlimit(RLIMIT_FSIZE, &limit) == 0;
}

/* The restore of any one node loads each old shard in turn, and keeps a copy of the keys of its new shard. With as many
 * new shards as possible, that copy adds little to the memory of one old node. Rehearsals vary the new shard. */
static bool restore_task(struct storage *own, void *ctx)
{
    const struct rehearsal *r = ctx;
    const unsigned shard = (unsigned)(r->point_ms % r->n_shards);
    char name[PATH_MAX], to[PATH_MAX], time[24], id[32], nodes[NODES_TEXT_MAX];

    (void)snprintf(name, sizeof name, "%s/", own->name);
    (void)snprintf(to, sizeof to, "%s/node", own->scratch);
    (void)snprintf(time, sizeof time, "%" PRIu64, r->point_ms);
    (void)snprintf(id, sizeof id, shard > 0 ? "%u.s%u" : "%u", shard + 1, shard);
    format_nodes(r, nodes);
    if (limit_file_size(r->space_bytes) && setenv("TMPDIR", own->scratch, 1) == 0) {
        (void)execl("/proc/self/exe", "lockstep", "restore", "--json", "--to-time", time, "--to", to, "--id", id,
                    "--nodes", nodes, "--", name, (char *)NULL);
    }
    return storage_fail(own, "can't run lockstep restore: %s", strerror(errno));
}

/* Returns the free disk space, or UINT64_MAX if the file system does not report it. */
static uint64_t free_bytes(const struct storage *repository)
{
    struct statvfs fs;

    return statvfs(repository->scratch, &fs) == 0 && fs.f_blocks != 0 ? (uint64_t)fs.f_bavail * fs.f_frsize
                                                                      : UINT64_MAX;
}

static const char *describe_space(const struct rehearsal *r, const struct storage *repository,
                                  char why[STORAGE_ERROR_MAX])
{
    (void)snprintf(why, STORAGE_ERROR_MAX,
                   "it needs more than the %" PRIu64 " MiB that it may use in %.800s: make room there%s",
                   r->space_bytes / MIB, repository->scratch,
                   strcmp(repository->scratch, repository->staging) != 0 ? ", or set TMPDIR" : "");
    return why;
}

/* The uploads need the same volume, and only the restore finds out how large the dataset is. So no file may grow into
 * the reserve, and rehearsal_reap ends a restore whose files do so together. */
void rehearsal_start(struct rehearsal *r, const struct storage *repository, unsigned retry_ms_max)
{
    const uint64_t bytes = free_bytes(repository);
    char why[STORAGE_ERROR_MAX];

    r->reserve_bytes = bytes / 4 < RESERVE_BYTES_MAX ? bytes / 4 : RESERVE_BYTES_MAX;
    r->space_bytes = bytes != UINT64_MAX ? bytes - r->reserve_bytes : UINT64_MAX;
    r->lacks_space = r->space_bytes < MIB;
    r->worker.captures = true;
    if (r->lacks_space) {
        worker_fail(&r->worker, describe_space(r, repository, why), retry_ms_max);
    } else {
        worker_start(&r->worker, repository, restore_task, r);
    }
    r->point_ms = r->worker.pid != 0 ? r->point_ms : 0;
}

/* Compares the restored digests with the cluster's. The restore may have extra groups, which were just being added. */
static bool compare(struct rehearsal *r, const char *output, char error[STORAGE_ERROR_MAX])
{
    json_t *result = json_loads(output, 0, NULL);
    char text[DATA_ENDS_TEXT_MAX];
    struct data_ends ends = {0};

    (void)snprintf(text, sizeof text, "%s", object_text(result, "data"));
    const char *warning = json_string_value(json_array_get(json_object_get(result, "old_fit_warnings"), 0));
    (void)snprintf(r->fit_warning, sizeof r->fit_warning, "%s", warning != NULL ? warning : "");
    json_decref(result);
    if (text[0] == '\0' || !data_ends_take(&ends, text) || ends.n < r->n_groups) {
        (void)snprintf(error, STORAGE_ERROR_MAX, "lockstep restore has not printed the digests of all groups");
        return false;
    }
    for (unsigned g = 0; g < r->n_groups; g++) {
        if (ends.at[g].digest != r->digests[g]) {
            (void)snprintf(error, STORAGE_ERROR_MAX,
                           "the restored data%s%s has the digest %016" PRIx64 ", and the cluster had %016" PRIx64
                           ": run lockstep check, and lockstep verify on the repository",
                           r->groups[g][0] != '\0' ? " of group " : "", r->groups[g], ends.at[g].digest, r->digests[g]);
            return false;
        }
    }
    return true;
}

/* A rehearsal also fails if the restore fell back to an older base backup, since that one will be pruned. */
static bool check_cb(void *ctx, const char *output, const char *messages, char error[STORAGE_ERROR_MAX])
{
    const char *fallback = strstr(messages, LOG_FILES_FALLBACK);

    if (fallback != NULL) {
        (void)snprintf(error, STORAGE_ERROR_MAX, "it worked only by %.*s", (int)strcspn(fallback, "\n"), fallback);
    }
    return fallback == NULL && compare(ctx, output, error);
}

bool rehearsal_reap(struct rehearsal *r, const struct storage *repository, unsigned retry_ms_max)
{
    struct worker *w = &r->worker;
    char why[STORAGE_ERROR_MAX];
    bool has_ended = worker_reap_checked(w, repository, retry_ms_max, check_cb, r);

    if (has_ended && w->failures > 0 &&
        (strstr(w->error, strerror(EFBIG)) != NULL || strcasestr(w->error, "no space left") != NULL)) {
        r->lacks_space = true;
        (void)describe_space(r, repository, w->error);
    } else if (w->pid != 0 && free_bytes(repository) < r->reserve_bytes) {
        r->lacks_space = has_ended = true;
        worker_kill(w, repository);
        worker_fail(w, describe_space(r, repository, why), retry_ms_max);
    }
    r->point_ms = has_ended ? 0 : r->point_ms;
    return has_ended;
}

void rehearsal_cancel(struct rehearsal *r, const struct storage *repository)
{
    worker_kill(&r->worker, repository);
    r->point_ms = 0;
}
