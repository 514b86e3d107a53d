/* Deletes what only old restore points need. Touches only files with the exact names of a repository's files, and
 * writes none, so it works on a full storage. It may be interrupted anywhere. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_PRUNE_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_PRUNE_H

#include "cmd/lockstep/repository/audit.h"

struct prune {
    /* Set by the caller; the rest starts as zeros */
    struct audit *audit; /* an audit that has run, and was not bounded */
    bool is_dry;
    void (*each)(void *ctx, const char *file); /* called after each deletion; may be NULL */
    void *ctx;
    /* Read only */
    bool is_pinned; /* a running restore keeps files that are due */
    /* private */
    struct listing backups;
    size_t n_backups, n_points; /* how many of the oldest are deleted */
    uint64_t *bases;            /* for each log, the oldest base backup that stays; 0: all stay */
    json_t *surplus;            /* names of newer base backups that are deleted */
    const struct log_files *forgotten;
};

/* Both planning functions remove what is to be deleted from audit->found, which the caller publishes before prune_run.
 * Call prune_fini in any case.
 *
 * prune_plan keeps the newest `keep` backups, and the restore points since the oldest of them. Also keeps what is
 * pinned, the newest point that can be restored, and the last backup of each history. */
bool prune_plan(struct prune *prune, unsigned keep);
/* Plans to delete one history, named by its id or folder, if it has ended and no restore point needs it. */
bool prune_plan_forget(struct prune *prune, const char *history);

bool prune_run(struct prune *prune);
void prune_fini(struct prune *prune);

#endif
