#include "cmd/lockstep/files/backup/backup_replace.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "cmd/files/dataset.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/continuity/continuity.h"
#include "cmd/lockstep/files/encryption/data_files.h"
#include "cmd/lockstep/files/sources/source.h"
#include "cmd/topology/report/object.h"

#define REMEDY "Give the new backup another name"

struct replacing {
    const struct backup_set *set;
    const struct fetch *fetch;
    bool adopts;
};

static bool read_file(const char *path, struct continuity *stored)
{
    char error[FILE_ENV_ERROR_MAX];
    struct dataset head = {0};
    struct env *env = file_env_new(&(struct file_env_config){.file = path, .mode = FILE_ENV_FROZEN}, error);

    if (env == NULL) {
        return false;
    }
    const bool ok = dataset_read(&head, env, "snapshot", DATASET_HEADERS, NULL);
    stored->id = dataset_history(&head).id;
    stored->end = log_end_of_snapshot(&head.meta);
    dataset_fini(&head);
    file_env_free(env);
    return ok;
}

/* Fails if an existing file can't be read, unless it is absent or damaged. This also keeps an encrypted set from being
 * completed in plaintext. */
static bool key_cb(void *ctx, struct storage *storage, const char *file, bool is_readable)
{
    const bool ok = is_readable || storage->failure == STORAGE_ABSENT || storage->failure == STORAGE_DAMAGED;

    (void)ctx;
    if (!ok) {
        fprintf(stderr, "lockstep backup: %s: %s\n", file, storage->error);
    }
    return ok;
}

/* Reads the history of an existing member. Prints why and returns false if the file may be usable, but can't be
 * decrypted now. */
static bool read_member(const char *path, struct continuity *stored, bool *is_of_use)
{
    struct source source;
    const bool is_readable = source_init(&source, path), ok = key_cb(NULL, &source.storage, path, is_readable);

    *is_of_use = is_readable && read_file(source.path, stored);
    source_fini(&source);
    return ok;
}

/* Returns the node that has applied most of the group's log, or NULL if none answers. */
static const struct cluster_node *choose_node(const struct cluster_view *view, const char *group)
{
    const struct cluster_node *best = NULL;
    uint64_t applied = 0;

    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        struct node_status status = node->status;
        if (node->up && node_status_choose(&status, group) && (best == NULL || status.applied > applied)) {
            best = node;
            applied = status.applied;
        }
    }
    return best;
}

static bool refuse(const char *path, const char *why)
{
    fprintf(stderr, "lockstep backup: %s may be of another cluster, and is not replaced: %s. " REMEDY "\n", path, why);
    return false;
}

static bool check_group(const struct replacing *r, const struct cluster_status_shard *shard, const char *group)
{
    const unsigned number = (unsigned)object_number(shard->row, "number");
    const struct cluster_node *node = choose_node(&shard->view, group);
    struct continuity stored = {.what = "the file", .remedy = REMEDY, .adopts = r->adopts};
    char path[PATH_MAX];

    if (r->set->is_sharded || r->set->has_sets) {
        (void)snprintf(path, sizeof path, "%s/%s%sshard-%u.snap", r->set->name, r->set->has_sets ? group : "",
                       r->set->has_sets ? "/" : "", number);
    } else {
        (void)snprintf(path, sizeof path, "%s/%s.snap", r->set->name, group);
    }
    bool is_of_use;
    if (!read_member(path, &stored, &is_of_use)) {
        return false;
    }
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        return true;
    }
    if (node == NULL || !is_of_use) {
        return refuse(path, node == NULL ? "no node of its group answers" : "it can't be read");
    }
    const enum continuity_result verdict = continuity_ask(&stored, &node->member.address, group, r->fetch->timeout_ms);
    if (verdict == CONTINUITY_SAME || (verdict == CONTINUITY_FORKED && stored.end.index <= stored.live.index)) {
        return true;
    }
    fprintf(stderr, "lockstep backup: %s: %s\n", path, stored.message);
    return verdict == CONTINUITY_ADOPTED;
}

bool backup_replace_is_safe(const struct backup_set *set, const struct fetch *fetch, const struct seeds *seeds,
                            bool adopts)
{
    const struct replacing r = {set, fetch, adopts};
    struct cluster_status cluster_status;

    if (!backup_set_is_local(set->name)) {
        return true;
    }
    if (!data_files_visit(set->name, key_cb, NULL)) {
        return false;
    }
    bool ok = cluster_status_get(&cluster_status, seeds, fetch->timeout_ms);
    if (!ok) {
        fprintf(stderr, "lockstep backup: %s\n", cluster_status.error);
    } else if ((set->is_sharded || set->has_sets) && cluster_status.list == NULL) {
        ok = refuse(set->name, "no node lists the shards");
    }
    for (unsigned i = 0; ok && i < cluster_status.n; i++) {
        for (unsigned g = 0; ok && g < (set->is_sharded ? 1 : set->n); g++) {
            ok = check_group(&r, &cluster_status.shards[i], set->is_sharded ? fetch->group : set->groups[g]);
        }
    }
    cluster_status_free(&cluster_status);
    return ok;
}
