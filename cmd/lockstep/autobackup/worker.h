/* The child processes of the service. A hung node, a slow upload or a lack of memory thus holds up only one task. Each
 * has a scratch directory, and dies with the service. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_WORKER_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_WORKER_H

#include <sys/types.h>

#include "cmd/lockstep/repository/repository.h"

/* Starts as zeros, in memory that is shared with the children. */
struct worker {
    /* public */
    pid_t pid;                     /* 0: it does not run */
    unsigned failures;             /* in a row */
    char error[STORAGE_ERROR_MAX]; /* of the last failure */
    /* private */
    uint64_t retry_ms;
    char last_words[STORAGE_ERROR_MAX];
};

/* Makes and locks the service's scratch directory, and removes what a killed one has left there. The lock lasts until
 * the process ends. */
bool worker_prepare(struct storage *repository);
/* It does not run, and the wait after a failure is over. */
bool worker_may_start(const struct worker *worker);
/* `task` gets a repository of its own, and leaves its error there. */
void worker_start(struct worker *worker, const struct storage *repository,
                  bool (*task)(struct storage *repository, void *ctx), void *ctx);
/* True: it has ended just now. The wait after a failure doubles up to `retry_ms_max`. */
bool worker_reap(struct worker *worker, const struct storage *repository, unsigned retry_ms_max);
void worker_kill(struct worker *worker, const struct storage *repository);

#endif
