/* The replica's only way to the outside world: time, randomness, timers, disk and messages to peers.
 *
 * There are two implementations besides those of tests and tools. env/uv.c uses libuv and a real disk. tests/sim
 * simulates everything from a seed. An env knows nothing of Raft or of keys. The loop thread that owns it calls its
 * functions. Callbacks are called on the same thread, never from inside the call that started the operation. */
#ifndef LOCKSTEP_CONSENSUS_ENV_H
#define LOCKSTEP_CONSENSUS_ENV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* Offsets, lengths and buffer addresses of disk requests are multiples of this (O_DIRECT). */
#define ENV_BLOCK 4096u
/* Number of writes to one file that can run in parallel: see open_lanes. */
#define ENV_WRITE_LANES 4u

enum env_status {
    ENV_OK = 0,
    ENV_NOT_FOUND, /* no such file */
    ENV_EXISTS,    /* file exists already */
    ENV_NO_SPACE,  /* disk full or quota */
    ENV_IO,        /* a read, write or sync failed; the replica stops after a failed write */
    ENV_DENIED,    /* permission, read-only file system */
    ENV_NO_MEMORY,
    ENV_TOO_MANY_FILES, /* this process, or the system, has no descriptor left */
    ENV_CANCELED        /* the env is closing */
};
/* Translate a system call's errno; 0 is ENV_OK. For implementations. */
enum env_status env_status_of_errno(int error);

/* Why a replica stops for good. */
enum env_cause {
    ENV_CAUSE_GROUP,  /* damaged data, or a contradiction in them: after a restart the same may happen again */
    ENV_CAUSE_READ,   /* a file can't be read; if the disk has reported the error, it may be transient */
    ENV_CAUSE_DAMAGE, /* a file is damaged, and the next start repairs it */
    ENV_CAUSE_MACHINE /* a write failed, or too little space, memory or descriptors; or the program is too old */
};

struct env;
struct env_file; /* opaque, owned by the env implementation */

/* A one-shot timer, embedded by its owner. */
struct env_timer {
    /* public */
    void *data;
    void (*cb)(struct env_timer *timer);
    /* private */
    void *impl;
};

enum env_disk_op {
    ENV_DISK_WRITE,  /* file, offset, buf, len: durable when the callback fires with ENV_OK */
    ENV_DISK_READ,   /* file, offset, buf, len: short reads past the end are zero-filled */
    ENV_DISK_CREATE, /* name, len: a zero-filled durable file of len bytes; gives `file` */
    ENV_DISK_OPEN,   /* name: opens an existing file; gives `file`, and its size as `len` */
    ENV_DISK_RENAME, /* name -> name_to, durable (directory synced); an open file stays usable */
    ENV_DISK_REMOVE, /* name, durable; the file must be closed */
    /* Bulk files, for snapshots. They grow by writes that begin at or before their end, and their reads and writes run
     * alongside those of other files, and never delay them. Their writes are durable only after ENV_DISK_SYNC.
     */
    ENV_DISK_BULK_CREATE, /* name: a new, empty file; gives `file`. Until it is renamed, a power cut may remove it */
    ENV_DISK_BULK_OPEN,   /* name: opens an existing file; gives `file`, and its size as `len` */
    ENV_DISK_SYNC,        /* file: its size, and everything that was written before the submission, is durable */
    /* No disk access: calls `work` on another thread, one request at a time. `work` may only touch what the request's
     * owner set aside for it, and nothing of the env. */
    ENV_DISK_WORK
};

/* One asynchronous disk request, embedded by its owner, who keeps it and its buffer alive until `cb`.
 * Writes of one file and lane run in the order submitted, and a read sees every write that had completed when the read
 * was submitted. There is no other order between requests. Writes in different lanes must not share a block. */
struct env_disk_req {
    /* public */
    enum env_disk_op op;
    unsigned lane;      /* the lane of a write to a non-bulk file; 0 unless open_lanes has succeeded */
    bool is_background; /* the write runs outside the lanes, so that none of them waits for it */
    bool is_uncached;   /* ENV_DISK_BULK_OPEN opens the file read-only, and bypasses the page cache */
    struct env_file *file;
    uint64_t offset;
    void *buf;
    size_t len;
    const char *name;    /* borrowed until cb */
    const char *name_to; /* borrowed until cb */
    void (*work)(struct env_disk_req *req);
    void *data;
    void (*cb)(struct env_disk_req *req, enum env_status status);
    uint64_t ended_us; /* set by an env that has defer_writes: when the request ended, on the now_us scale */
    /* private */
    void *impl;
    int impl_status;
};

/* Limits the rate of writes of all logs in a process (consensus/wal/overlap.h). Initialize it with zeros. */
struct env_write_budget {
    uint64_t spent_until_us;
};

struct env_ops {
    /* Monotonic microseconds that continue counting in suspend (CLOCK_BOOTTIME), read afresh at each call. */
    uint64_t (*now_us)(struct env *env);
    /* Wall clock, milliseconds since 1970. May jump; only a sample for the cluster clock. */
    uint64_t (*wall_ms)(struct env *env);
    uint64_t (*random)(struct env *env); /* 64 random bits */

    enum env_status (*timer_init)(struct env *env, struct env_timer *timer);
    /* Fire at `at_us` on the now_us scale or as soon as possible after it; replaces an earlier setting. */
    void (*timer_set)(struct env *env, struct env_timer *timer, uint64_t at_us);
    void (*timer_stop)(struct env *env, struct env_timer *timer);
    void (*timer_fini)(struct env *env, struct env_timer *timer);

    /* Send one peer frame (consensus/messages/message.h) made of `n` chunks, which are copied. Best effort: a frame is
     * dropped when the peer is not connected or its send queue is at its bound; frames to one peer are never reordered
     * within a connection. Returns false if dropped. */
    bool (*send)(struct env *env, uint64_t peer_id, const struct iovec *pieces, unsigned n);

    /* Synchronous disk calls, for the start, the stop and repairs: they block the loop if the disk hangs. Names are
     * relative to the data directory. `list` calls `each` for every file, in any order. `write_sync` is durable on
     * return. */
    enum env_status (*list)(struct env *env, void (*each)(void *ctx, const char *name, uint64_t size), void *ctx);
    enum env_status (*open)(struct env *env, const char *name, struct env_file **file, uint64_t *size);
    enum env_status (*create)(struct env *env, const char *name, uint64_t size, struct env_file **file);
    enum env_status (*read_sync)(struct env *env, struct env_file *file, uint64_t offset, void *buf, size_t len);
    enum env_status (*write_sync)(struct env *env, struct env_file *file, uint64_t offset, const void *buf, size_t len);
    enum env_status (*rename_sync)(struct env *env, const char *from, const char *to);
    enum env_status (*remove_sync)(struct env *env, const char *name);
    /* Closes off the loop thread; requests in flight on the file complete first. Allowed while the env is closing. */
    void (*close)(struct env *env, struct env_file *file);
    /* Free bytes in the file system of the data directory. Cheap enough to call every second. */
    uint64_t (*free_bytes)(struct env *env);

    /* Start an asynchronous request. Always accepted; failures are reported through its callback. */
    void (*submit)(struct env *env, struct env_disk_req *req);
    /* While `defer` is set, a successful write to a file that is not a bulk file does not wake the loop. Its callback
     * fires when another event does, before the end of that loop iteration. Optional. */
    void (*defer_writes)(struct env *env, bool defer);
    /* Make all ENV_WRITE_LANES lanes usable, and return the budget, which is valid as long as the env. Returns NULL if
     * writes can't run in parallel here. Further calls are cheap, and return the same. Optional. */
    struct env_write_budget *(*open_lanes)(struct env *env);

    /* Log one line of text, which has no newline. The levels are 0 error, 1 warning, 2 info, 3 debug. */
    void (*log)(struct env *env, int level, const char *text);
    /* Stop the replica, because its memory or disk can't be trusted. In production this ends the process. The simulator
     * marks the replica as dead and returns, so callers must unwind without touching the disk or the network. `advice`
     * tells the operator what to do. */
    void (*fail_stop)(struct env *env, enum env_cause cause, const char *what, const char *advice);
};

/* Implementations embed this as their first member. */
struct env {
    const struct env_ops *ops;
};

#endif
