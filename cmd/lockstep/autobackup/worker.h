/* The child processes of the service. A hung node, a slow upload or a lack of memory thus holds up only one task. Each
 * has a scratch directory, and dies with the service. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_WORKER_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_WORKER_H

#include <sys/types.h>

#include "cmd/lockstep/repository/catalog.h"

#define WORKER_NOTES_MAX 16u

/* What has changed in the repository. */
struct note {
    enum note_kind {
        NOTE_NAME,    /* the cluster continues the log, which has this name */
        NOTE_RESUMED, /* its next file of entries begins after span.end */
        NOTE_ENTRIES,
        NOTE_BASE,
        NOTE_DOUBT, /* a file for the indexes of the span could not be used */
        NOTE_POINTS
    } kind;
    struct log_name name;
    uint64_t since_ms; /* belongs to NOTE_NAME */
    struct span span;
};

/* Starts as zeros, in memory that is shared with the children. */
struct worker {
    /* public */
    pid_t pid;                     /* 0: it does not run */
    unsigned failures;             /* in a row */
    char error[STORAGE_ERROR_MAX]; /* of the last failure */
    bool captures; /* set by the owner, for a task that executes a program: its output is kept, not logged */
    /* private */
    int output, messages; /* files in memory, while such a one runs */
    uint64_t retry_ms;
    char last_words[STORAGE_ERROR_MAX];
    struct note notes[WORKER_NOTES_MAX];
    _Atomic unsigned n_sent, n_received;
};

/* It does not run, and the wait after a failure is over. */
bool worker_may_start(const struct worker *worker);
/* `task` gets a repository of its own, and leaves its error there. */
void worker_start(struct worker *worker, const struct storage *repository,
                  bool (*task)(struct storage *repository, void *ctx), void *ctx);
/* True: it has ended just now. The wait after a failure doubles up to `retry_ms_max`. */
bool worker_reap(struct worker *worker, const struct storage *repository, unsigned retry_ms_max);
/* The same for a worker that captures. `check` gets the standard output and error of a program that has succeeded, and
 * may make that a failure. The error of one that has failed is its last message. */
typedef bool worker_check(void *ctx, const char *output, const char *messages, char error[STORAGE_ERROR_MAX]);
bool worker_reap_checked(struct worker *worker, const struct storage *repository, unsigned retry_ms_max,
                         worker_check *check, void *ctx);
void worker_kill(struct worker *worker, const struct storage *repository);
/* Counts a failure of a worker that does not run. */
void worker_fail(struct worker *worker, const char *why, unsigned retry_ms_max);

/* In the worker. Waits while the service has not received the earlier notes. */
void worker_send(struct worker *worker, const struct note *note);
/* In the service, also after the worker has ended. False: there is none. */
bool worker_receive(struct worker *worker, struct note *note);

#endif
