/* One log on its way into the repository, and the two tasks that work on it. It lies in memory that the service shares
 * with its workers. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_STREAM_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_STREAM_H

#include <stdatomic.h>

#include "cmd/lockstep/autobackup/survey.h"
#include "cmd/lockstep/autobackup/worker.h"

#define STREAM_REMEDY "Its backups stay as they are. A new or restored cluster needs a new repository"

enum stream_state {
    STREAM_FREE,
    STREAM_LED,
    STREAM_UNREACHABLE,
    STREAM_ENDED /* its shard or group was removed, or recovered with a new log */
};

struct stream {
    /* The service's */
    enum stream_state state;
    struct log_name name;
    struct address leader;
    struct worker tail, backup;
    _Atomic bool stops;          /* the tail is to store up to `point_goal`, and end */
    _Atomic uint64_t point_goal; /* restore points wait for this entry */
    /* The tail's */
    _Atomic uint64_t history; /* the id that the repository has for this log; 0: none, or not read yet */
    _Atomic bool is_flowing;  /* the running one has stored a file, or had nothing to store */
    _Atomic uint64_t run;     /* first entry of the newest run; 0: not known yet */
    _Atomic uint64_t stored;  /* last entry of that run; is set after `run` */
    /* The backup's */
    _Atomic uint64_t base;      /* an early base backup of the newest run that has one; a new tail looks it up */
    _Atomic uint64_t base_ms;   /* when the newest one began, since 1970 */
    _Atomic uint64_t base_goal; /* its check waits for this entry */
};

/* Can the newest run be restored, from `base` on? */
static inline bool stream_has_base(const struct stream *stream)
{
    return stream->run != 0 && stream->base != 0 && stream->base + 1 >= stream->run;
}

/* May it get base backups and restore points? Not while the repository and the leader name different histories. */
static inline bool stream_is_current(const struct stream *stream)
{
    return stream->run != 0 && stream->history == stream->name.history;
}

/* The context of both tasks. */
struct stream_task {
    struct stream *stream;
    struct log_name name; /* this and the leader may change in the stream meanwhile */
    struct address leader;
    unsigned timeout_ms;
    uint64_t upload_ms;
    bool adopts; /* --adopt */
};

/* Copies committed entries from the leader until it is told to stop. tail.c */
bool stream_tail(struct storage *repository, void *task);
/* Takes a base backup from a follower, loads it, and stores it. Then checks that the one before and the archived log
 * lead to the same data. base.c */
bool stream_back_up(struct storage *repository, void *task);

#endif
