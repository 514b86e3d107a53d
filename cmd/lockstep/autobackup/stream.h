/* The state of one Raft log that is being copied into the repository. Two tasks work on it: the tail copies entries,
 * the backup takes base backups. The struct lies in memory that the service shares with its workers. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_STREAM_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_STREAM_H

#include <stdatomic.h>

#include "cmd/lockstep/autobackup/cluster_logs.h"
#include "cmd/lockstep/autobackup/worker.h"

#define STREAM_REMEDY "Its backups stay as they are. A new or restored cluster needs a new repository"

enum stream_state {
    STREAM_FREE,
    STREAM_LED,
    STREAM_UNREACHABLE,
    STREAM_ENDED /* its shard or group was removed, or recovered with a new log */
};

struct stream {
    /* Written by the service */
    enum stream_state state;
    struct log_name name;
    struct address leader;
    struct worker tail, backup;
    bool is_confirmed;           /* a tail has found that the leader continues the repository's log */
    bool has_loss;               /* a file was lost, and no base backup was taken since */
    uint64_t base_ms;            /* when the newest base backup began, since 1970 */
    uint64_t begun_ms;           /* when the running base backup began */
    _Atomic uint64_t stored;     /* the tail continues after this entry; 0: not known yet */
    _Atomic bool stops;          /* the tail is to store up to `point_goal`, and end */
    _Atomic uint64_t point_goal; /* restore points wait for this entry */
    /* Written by the tail */
    _Atomic bool is_flowing; /* the running tail has stored a file, or had nothing to store */
    /* Written by the backup task */
    _Atomic uint64_t base_goal; /* the base backup's check waits for this entry */
};

/* True if the stream may get base backups and restore points. */
static inline bool stream_is_current(const struct stream *stream)
{
    return stream->is_confirmed && stream->stored != 0;
}

/* The context of both tasks. */
struct stream_task {
    struct stream *stream;
    struct log_name name; /* a copy, since the stream's name and leader may change meanwhile */
    struct address leader;
    unsigned timeout_ms;
    uint64_t upload_ms;
    bool adopts; /* --adopt */
    /* From the catalog */
    uint64_t history, since_ms; /* 0: unknown */
    uint64_t base;              /* the base backup that leads to the end of the archived log; 0: none */
};

/* Copies committed entries from the leader until it is told to stop. tail.c */
bool stream_tail(struct storage *repository, void *task);
/* Takes a base backup from a follower, loads it, and stores it. Then checks that the previous base backup plus the
 * archived log yield the same data. base.c */
bool stream_back_up(struct storage *repository, void *task);

#endif
