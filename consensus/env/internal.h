/* Declares what the files of the production env share: uv.c (object, timers, clock), disk.c (threads and queues) and
 * file.c (system calls). Besides them, only their unit test includes it. */
#ifndef LOCKSTEP_CONSENSUS_ENV_INTERNAL_H
#define LOCKSTEP_CONSENSUS_ENV_INTERNAL_H

#include <assert.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "consensus/env/uv.h"

#define ENV_UV_NAME_BYTES 256u

/* An open file. The loop thread counts its requests; the disk threads work on it. */
struct env_file {
    int fd;
    bool bulk;
    unsigned pending; /* requests submitted and not called back; loop thread only */
    bool closing;
    uint64_t giving_back;          /* bytes of a removed file that are still to be freed */
    struct env_disk_req close_req; /* the request to close the file, recognised by its address */
};

struct disk_queue {
    pthread_mutex_t mutex;
    sem_t posted; /* posted once for each request, and once for `stop` */
    struct env_disk_req *head;
    struct env_disk_req *tail;
    bool stop;
};

/* Each class has its own thread. So neither a read nor the zero-filling of a new file delays a write, and bulk files
 * and pure computing delay nothing else. */
enum disk_class { DISK_WRITES, DISK_READS, DISK_NAMES, DISK_BULK, DISK_WORK, DISK_CLASSES };

/* The thread for DISK_WRITES is lane 0. Those of the other lanes follow the classes, and start with open_lanes. */
#define DISK_THREADS_MAX (DISK_CLASSES + ENV_WRITE_LANES - 1)

struct disk_thread {
    struct env_uv *env;
    enum disk_class class;
    pthread_t thread;
    bool started;
    struct disk_queue queue;
};

struct env_uv {
    struct env env;
    struct env_uv_config config;
    uv_loop_t *loop;
    int dir_fd;
    char *dir_path; /* absolute */
    bool direct;    /* O_DIRECT|O_DSYNC works here; if not, writes use pwrite and fdatasync */
    uint64_t random[4];
    uint8_t *zeros; /* ENV_UV_ZEROS_BYTES of zeros, aligned and read-only */

    struct disk_thread threads[DISK_THREADS_MAX];
    unsigned n_threads; /* the threads that have a queue; one that could not be started counts as exited */
    bool has_lanes;
    uv_poll_t done_poll;
    uv_check_t done_check; /* calls back the done list, whatever has woken the loop */
    int done_fd;           /* eventfd: something is in the done list, or a thread has ended */
    pthread_mutex_t done_mutex;
    struct env_disk_req *done_head;
    struct env_disk_req *done_tail;
    atomic_bool has_done; /* the done list is not empty; changed under done_mutex */
    bool woken;           /* done_fd was written for the present list; under done_mutex */
    bool defers;          /* defer_writes is on; changed by the loop thread, under done_mutex */
    unsigned exited;      /* disk threads that have ended; under done_mutex */

    struct env_disk_req space_req; /* the request for the free space, recognised by its address */
    bool space_pending;
    uint64_t space_bytes;
    uint64_t space_at_us;
    uint64_t space_fresh; /* written by the thread while space_pending */

    atomic_bool read_failed;

    /* For the DISK_NAMES thread: when the last file creation began; how long the last one with chunked syncs took. */
    uint64_t create_began_ns, gentle_create_ns;

    unsigned n_timers;
    bool closing;
    bool threads_joined;
    unsigned handles; /* how many of done_poll and done_check are not closed yet */
    void (*closed)(void *ctx);
    void *closed_ctx;
};

#define ENV_UV_ZEROS_BYTES (1u << 18)
#define ENV_UV_SPACE_FRESH_US 100000u

/* uv.c */
uint64_t env_uv_now_us(struct env *env);
void env_uv_finish_close(struct env_uv *env);

/* disk.c */
enum env_status env_uv_disk_start(struct env_uv *env);
/* Stop the threads; env_uv_finish_close is called on the loop when they are gone. */
void env_uv_disk_stop(struct env_uv *env);
void env_uv_disk_drain(struct env_uv *env);
void env_uv_submit(struct env *env, struct env_disk_req *req);
void env_uv_defer_writes(struct env *env, bool defer);
struct env_write_budget *env_uv_open_lanes(struct env *env);
void env_uv_close_file(struct env *env, struct env_file *file);
uint64_t env_uv_free_bytes(struct env *env);

/* file.c: any thread, synchronous */
enum env_status env_uv_dir_open(struct env_uv *env, const char *dir);
bool env_uv_probe_direct(struct env_uv *env);
void env_uv_dir_tidy(struct env_uv *env);
/* Create a zero-filled file. If `is_gentle` is set, each chunk of zeros is synced separately. */
enum env_status env_uv_file_create(struct env_uv *env, const char *name, uint64_t size, bool is_gentle,
                                   struct env_file **file);
enum env_status env_uv_file_open(struct env_uv *env, const char *name, struct env_file **file, uint64_t *size);
enum env_status env_uv_bulk_create(struct env_uv *env, const char *name, struct env_file **file);
enum env_status env_uv_bulk_open(struct env_uv *env, const char *name, bool is_uncached, struct env_file **file,
                                 size_t *size);
enum env_status env_uv_bulk_write(int fd, uint64_t offset, const void *buf, size_t len);
enum env_status env_uv_bulk_sync(int fd);
enum env_status env_uv_file_write(const struct env_uv *env, int fd, uint64_t offset, const void *buf, size_t len);
enum env_status env_uv_file_read(struct env_uv *env, int fd, uint64_t offset, void *buf, size_t len);
enum env_status env_uv_file_rename(struct env_uv *env, const char *from, const char *to);
/* Remove a file. If it is so large that its space has to be freed in steps, this gives *rest, which the caller shrinks
 * and closes. Otherwise *rest is NULL. If `rest` itself is NULL, all space is freed at once. */
enum env_status env_uv_file_remove(struct env_uv *env, const char *name, struct env_file **rest);
/* Free the next part of a removed file. Returns false if nothing is left. */
bool env_uv_file_shrink(struct env_file *file);
enum env_status env_uv_file_list(struct env_uv *env, void (*each)(void *ctx, const char *name, uint64_t size),
                                 void *ctx);
uint64_t env_uv_file_space(const struct env_uv *env);

#endif
