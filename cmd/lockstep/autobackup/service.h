/* The state of `lockstep autobackup` (docs/internals/BACKUPS.md). One loop surveys the cluster, keeps a tail running
 * for each log, takes restore points, and runs one backup or pruning at a time. All that must survive is in the
 * repository. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_SERVICE_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_SERVICE_H

#include "cmd/lockstep/autobackup/instant.h"
#include "cmd/lockstep/autobackup/stream.h"

#define SERVICE_STREAMS_MAX (2 * SURVEY_LOGS_MAX)

struct service_options {
    const char *repository;
    struct seeds seeds;
    uint64_t every_ms, offset_ms, point_ms, upload_ms;
    uint32_t keep, pause_percent, timeout_ms;
    bool once, json, adopts;
};

enum service_problem { PROBLEM_CLUSTER, PROBLEM_POINTS, PROBLEM_RECORD, PROBLEM_STATUS, SERVICE_PROBLEMS };

/* In memory that is shared with the workers. */
struct service {
    struct service_options options;
    struct storage repository;
    struct survey survey;
    bool is_whole; /* the survey is, and nothing has contradicted it since */
    struct stream streams[SERVICE_STREAMS_MAX];
    unsigned n_streams;
    bool backs_up; /* on schedule; with `once` that ends with the first backup */
    struct worker pruner;
    unsigned failed_instants; /* in a row */
    json_t *batch;            /* gets the next restore point; NULL: none */
    json_t *waiting;          /* closed batches whose entries are not stored yet, the oldest first */
    /* Since 1970; 0: there is none */
    uint64_t backup_ms;
    uint64_t batch_ms, pruned_batch_ms;       /* first point of the newest stored batch; as of the last pruning */
    uint64_t taken_point_ms, newest_point_ms; /* the second one is stored */
    _Atomic uint64_t oldest_point_ms;
    /* When these are due (now_ms) */
    uint64_t survey_at_ms, point_at_ms, upload_at_ms, write_at_ms, status_at_ms;
    char problems[SERVICE_PROBLEMS][STORAGE_ERROR_MAX];
    json_t *reported; /* the problems in the last status */
};

/* Until SIGINT or SIGTERM, or with `once` until the work is done. Returns the exit code. */
int service_run(const struct service_options *options);

/* --- streams.c --- */

/* NULL: there is none. */
struct stream *streams_find(struct service *service, const char *uuid);
/* Takes a survey, and makes the streams follow it. */
void streams_survey(struct service *service);
/* Reaps the tails, and with `restarts` starts those that are missing. Returns how many run. */
unsigned streams_tend(struct service *service, bool restarts);
struct stream_task streams_task(const struct service *service, struct stream *stream);

/* --- schedule.c --- */

/* Advances backups and pruning. True: one of them runs. */
bool schedule_tend(struct service *service);
bool schedule_is_due(const struct service *service);

/* --- batches.c --- */

/* Takes a restore point, if all logs can be restored. */
void batches_add_point(struct service *service);
/* Asks the tails for the entries of the points that were taken. */
void batches_close(struct service *service);
/* Stores the batches whose entries are stored. */
void batches_write(struct service *service);

/* --- report.c --- */

/* Prints a line of the service's log. */
void report_event(const struct service *service, const char *event, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Logs new problems, and updates the status in the repository. True: there are no problems. */
bool report_update(struct service *service, bool runs_on);
/* For --status. Returns the exit code. */
int report_print(const char *repository, bool json);

#endif
