/* The child processes of the service. A hung node, a slow upload or a lack of memory thus holds up only one task. Each
 * has a scratch directory, and dies with the service. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_WORKER_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_WORKER_H

#include <sys/types.h>

#include "cmd/lockstep/repository/catalog.h"

#define WORKER_NOTES_MAX 16u

/* A worker's message to the service about a change in the repository. */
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
    uint64_t since_ms; /* valid only for NOTE_NAME */
    struct span span;
};

/* Zero-initialize this struct, in memory that is shared with the children. */
struct worker {
    /* public */
    pid_t pid;                     /* 0 if the worker is not running */
    unsigned failures;             /* consecutive failures */
    char error[STORAGE_ERROR_MAX]; /* the reason for the last failure */
    bool captures; /* set by the owner, for a task that executes a program: its output is kept, not logged */
    /* private */
    int output, messages; /* in-memory files, while a task with `captures` runs */
    uint64_t retry_ms;
    char last_words[STORAGE_ERROR_MAX];
    struct note notes[WORKER_NOTES_MAX];
    _Atomic unsigned n_sent, n_received;
};

/* True if the worker is not running, and its back-off after a failure is over. */
bool worker_may_start(const struct worker *worker);
/* Forks a child that runs `task` with its own handle of the repository, in which the task leaves its error. */
void worker_start(struct worker *worker, const struct storage *repository,
                  bool (*task)(struct storage *repository, void *ctx), void *ctx);
/* True if the worker has just ended. The back-off after a failure doubles up to `retry_ms_max`. */
bool worker_reap(struct worker *worker, const struct storage *repository, unsigned retry_ms_max);
/* Checks the standard output and error of a worker with `captures` whose program has succeeded, and may turn the result
 * into a failure. If the program has failed, its last message is the error. */
typedef bool worker_check(void *ctx, const char *output, const char *messages, char error[STORAGE_ERROR_MAX]);
bool worker_reap_checked(struct worker *worker, const struct storage *repository, unsigned retry_ms_max,
                         worker_check *check, void *ctx);
void worker_kill(struct worker *worker, const struct storage *repository);
/* Counts a failure of a worker that does not run. */
void worker_fail(struct worker *worker, const char *why, unsigned retry_ms_max);

/* Sends a note from the worker. Blocks until the service has received the earlier notes. */
void worker_send(struct worker *worker, const struct note *note);
/* Receives a note in the service, also after the worker has ended. Returns false if no note is pending. */
bool worker_receive(struct worker *worker, struct note *note);

#endif
