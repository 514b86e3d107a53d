/* How a running node works on the files of its data directory that are not the replica's, so that a disk that hangs
 * stops neither the event loop nor libuv's thread pool. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_DISK_WORK_H
#define LOCKSTEP_LOCKSTEPD_UTIL_DISK_WORK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

/* Like uv_queue_work, but such work takes at most half of the pool's threads. The others stay free for the audit log,
 * name lookups and searches. */
struct disk_work {
    uv_work_t work; /* its `data` is the owner's */
    /* private */
    uv_work_cb run;
    uv_after_work_cb done;
    struct disk_work *next;
};
void disk_work_queue(uv_loop_t *loop, struct disk_work *work, uv_work_cb run, uv_after_work_cb done);

/* Writes a small file on another thread, by calling `write`, which sets errno if it returns false. Waits briefly
 * (io_thread.h). Returns 0, an errno, or EINPROGRESS if the write goes on in the background, before later ones. */
int disk_work_write(bool (*write)(const char *dir, const char *name, const void *bytes, size_t len), const char *dir,
                    const char *name, const void *bytes, size_t len);
/* Waits until no such write is left, or the oldest one is `wait_ms` old. Returns true if none is left. */
bool disk_work_drain(unsigned wait_ms);
/* Returns the number of writes that have failed after EINPROGRESS. `*error` is the errno of the last one. */
uint64_t disk_work_late_failures(int *error);

struct disk_space {
    uint64_t total_bytes, free_bytes;
};
/* Returns the space of the file system with the data directory `dir`. If that does not answer at once, it returns the
 * last answer, or zeros. Any thread. */
struct disk_space disk_work_space(const char *dir);

#endif
