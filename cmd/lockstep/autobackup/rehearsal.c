#include "cmd/lockstep/autobackup/rehearsal.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/files/data_end.h"
#include "cmd/lockstep/files/restore_point.h"

#define NODES_TEXT_MAX (STORE_SHARDS_MAX * 64u)

void rehearsal_plan(struct rehearsal *r, const struct survey *s, const struct instant *instant)
{
    r->point_ms = instant->time_ms;
    r->n_shards = s->shards != 0 ? (unsigned)__builtin_popcountll(s->shards) : 1;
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

/* The new cluster has as many shards as the old one, each with one node. No node is started, so the addresses are
 * never used. */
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

/* The restore of any one node loads all logs, but keeps only the keys of its shard. Rehearsals vary that shard. */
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
    if (setenv("TMPDIR", own->scratch, 1) == 0) {
        (void)execl("/proc/self/exe", "lockstep", "restore", "--json", "--to-time", time, "--to", to, "--id", id,
                    "--nodes", nodes, "--", name, (char *)NULL);
    }
    return storage_fail(own, "can't run lockstep restore: %s", strerror(errno));
}

void rehearsal_start(struct rehearsal *r, const struct storage *repository)
{
    r->worker.captures = true;
    worker_start(&r->worker, repository, restore_task, r);
    r->point_ms = r->worker.pid != 0 ? r->point_ms : 0;
}

/* The restore may add groups that were being made at the point. */
static bool compare_cb(void *ctx, const char *output, char error[STORAGE_ERROR_MAX])
{
    const struct rehearsal *r = ctx;
    json_t *result = json_loads(output, 0, NULL);
    char text[DATA_ENDS_TEXT_MAX];
    struct data_ends ends = {0};

    (void)snprintf(text, sizeof text, "%s", shard_text(result, "data"));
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

bool rehearsal_reap(struct rehearsal *r, const struct storage *repository, unsigned retry_ms_max)
{
    const bool has_ended = worker_reap_checked(&r->worker, repository, retry_ms_max, compare_cb, r);

    r->point_ms = has_ended ? 0 : r->point_ms;
    return has_ended;
}

void rehearsal_cancel(struct rehearsal *r, const struct storage *repository)
{
    worker_kill(&r->worker, repository);
    r->point_ms = 0;
}
