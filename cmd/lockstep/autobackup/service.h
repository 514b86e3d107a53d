/* The state of `lockstep autobackup` (docs/internals/BACKUPS.md). One loop polls the cluster, keeps a tail running for
 * each log, takes restore points, runs one backup or audit at a time, and rehearses restores. All that must survive is
 * in the repository. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_SERVICE_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_SERVICE_H

#include "cmd/lockstep/autobackup/rehearsal.h"
#include "cmd/lockstep/autobackup/stream.h"
#include "cmd/lockstep/storage/claim.h"

#define SERVICE_STREAMS_MAX (2 * CLUSTER_LOGS_LOGS_MAX)
/* With --once, problems that last for so many timeouts end the command. */
#define SERVICE_ONCE_TIMEOUTS 6u
#define KEEPER_REPORT_MAX ((size_t)64 << 20)

struct service_options {
    const char *repository;
    struct seeds seeds;
    uint64_t every_ms, offset_ms, point_ms, upload_ms;
    uint64_t rehearse_ms; /* the interval between rehearsals; 0: there are none */
    uint32_t keep;        /* how many backups to keep; 0: use the repository's setting */
    uint32_t pause_percent, timeout_ms;
    bool once, json, adopts, verifies, begins_anew;
};

enum service_problem {
    PROBLEM_CLUSTER,
    PROBLEM_UNREADABLE,
    PROBLEM_REHEARSAL,
    PROBLEM_SETTINGS,
    PROBLEM_POINTS,
    PROBLEM_RECORD,
    PROBLEM_STATUS,
    SERVICE_PROBLEMS
};

/* Audits and prunes the repository in a worker. */
struct keeper {
    struct worker worker;
    uint64_t due_ms, begun_ms; /* when the next audit is due, and when the last one began (now_ms) */
    bool has_audited, prunes;
    bool is_auditing;
    struct note *notes; /* changes to the repository since the audit began */
    size_t n_notes;
    char loss[STORAGE_ERROR_MAX]; /* the last lost file that an audit found */
    /* The worker sets this, and deletes nothing until the service has published the report and cleared this field. */
    _Atomic size_t report_bytes;
    char report[KEEPER_REPORT_MAX];
};

struct rehearsals {
    struct rehearsal current;
    uint64_t stored_ms;               /* equals current.point_ms once that point is stored */
    uint64_t good_ms;                 /* restore point of the last good rehearsal, since 1970; 0: none */
    uint64_t deadline_ms;             /* after this time, the next good rehearsal is overdue; 0: never */
    uint64_t not_before_ms, until_ms; /* the earliest next start, and the running rehearsal's deadline (now_ms) */
    uint64_t interrupted;             /* consecutive rehearsals that the service's death cut short */
    bool has_doubted;                 /* the files were marked for re-reading since the last good rehearsal */
    bool has_warned;                  /* a warning about a leader that reports no digests was logged */
};

/* The service's state lies in memory that is shared with the workers. */
struct service {
    struct service_options options;
    struct storage repository;
    struct repository_settings settings;
    bool has_settings;  /* the repository's marker or status had settings at the start */
    bool takes_remains; /* --new has found REPOSITORY_REMAINS, and the marker is not written yet */
    struct claim lease;
    struct catalog catalog;
    struct cluster_logs cluster_logs;
    bool is_confirmed; /* the cluster has been found to be the repository's, so the service may set its retention */
    bool is_whole;     /* the last poll found all logs, and nothing has contradicted it since */
    struct stream streams[SERVICE_STREAMS_MAX];
    unsigned n_streams;
    bool backs_up;     /* backups run on schedule; with `once`, only until the first one */
    bool awaits_point; /* a backup displaces older ones when there is a restore point after it */
    struct worker notifier;
    unsigned failed_instants; /* consecutive failures of instant_take */
    json_t *batch;            /* the open batch, to which restore points are added; NULL: none */
    json_t *waiting;          /* closed batches whose entries are not stored yet, the oldest first */
    /* These times are in ms since 1970, or 0 if there is none. */
    uint64_t backup_ms;
    uint64_t taken_point_ms, newest_point_ms; /* the newest point that was taken, and the newest stored one */
    uint64_t notified_point_ms;
    /* When each periodic task is due, on the clock of now_ms */
    uint64_t poll_at_ms, point_at_ms, upload_at_ms, write_at_ms, status_at_ms, notice_at_ms;
    char problems[SERVICE_PROBLEMS][STORAGE_ERROR_MAX];
    json_t *reported; /* the problems in the last status */
    struct keeper keeper;
    struct rehearsals rehearsals;
};

/* Runs until SIGINT or SIGTERM, or with `once` until the work is done. Returns the exit code. */
int service_run(const struct service_options *options);

/* --- startup.c --- */

/* Occupies the repository, and reads its catalog. On failure, service->repository has the error. */
bool startup_run(struct service *service);

/* --- streams.c --- */

/* Returns the stream of the log in this folder, or NULL if there is none. */
struct stream *streams_find(struct service *service, const char *folder);
/* Polls the cluster for its logs and leaders, and updates the streams to match. */
void streams_poll(struct service *service);
/* Reaps the tails, and with `restarts` starts those that are missing. Returns how many run. */
unsigned streams_supervise(struct service *service, bool restarts);
struct stream_task streams_task(const struct service *service, struct stream *stream);
/* Processes the notes that the stream's workers have sent. */
void streams_receive(struct service *service, struct stream *stream);
/* True if the stream is current, and a base backup leads to the end of its archived log. */
bool streams_can_restore(const struct service *service, const struct stream *stream);

/* --- keeper.c --- */

/* Enters a change into the catalog. Takes note->span.needs. */
void keeper_note(struct service *service, const struct note *note);
/* Advances audits and pruning. Returns true if backups should wait. */
bool keeper_tick(struct service *service, bool may_start);
void keeper_stop(struct service *service);

/* --- schedule.c --- */

/* Advances backups, audits and rehearsals. Returns true if one of them runs. */
bool schedule_tick(struct service *service);
bool schedule_is_due(const struct service *service);

/* --- rehearsal_schedule.c --- */

/* Continues from the last service's status, which may be NULL. */
void rehearsal_schedule_resume(struct service *service, const json_t *status);
/* True if the next restore point is to be rehearsed. */
bool rehearsal_schedule_wants_point(struct service *service);
/* Advances the rehearsals. Returns true if one is planned or running. */
bool rehearsal_schedule_tick(struct service *service);

/* --- batches.c --- */

/* Takes a restore point, if all logs can be restored. */
void batches_add_point(struct service *service);
/* Closes the open batch, and asks the tails to store the entries that its points need. */
void batches_close(struct service *service);
/* Stores the batches whose entries are stored. */
void batches_write(struct service *service);

/* --- report.c --- */

/* Prints a line of the service's log. */
void report_event(const struct service *service, const char *event, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Logs new problems, and updates the status in the repository. Returns true if there are no problems. */
bool report_update(struct service *service, bool runs_on);
/* Periodically reports the newest restore point to the cluster. With `is_last`, does so at once and waits. */
void report_notify(struct service *service, bool is_last);

#endif
