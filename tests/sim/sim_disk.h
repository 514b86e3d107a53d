/* The simulated disk of one node: a directory of files in memory, which survives crashes of the node. Owns the files,
 * and the requests in flight. Knows nothing of what the bytes mean.
 *
 * Requests on one file and lane run one after the other, all others in parallel. When a request completes, its
 * effect is durable. A crash ends all requests in flight:
 *
 * - Of each running write, each 512-byte sector is old or new, whatever becomes of the other writes.
 * - A create, rename or remove has happened or not. A created file may be too short.
 * - Requests that wait behind another one in their lane have no effect.
 * - Of unsynced data in a bulk file, each sector is on the disk or not.
 *
 * Faults: requests fail, space runs out, the disk is slow, bits of durable data flip. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_DISK_H
#define LOCKSTEP_TESTS_SIM_SIM_DISK_H

#include "consensus/env.h"
#include "tests/sim/sim_world.h"

#define SIM_SECTOR 512u

struct sim_file;
struct sim_disk_op;

#define SIM_OLD_BLOCKS 12u

/* What a block held before a write. */
struct sim_old_block {
    char name[96];
    uint64_t offset;
    uint8_t bytes[ENV_BLOCK];
};

struct sim_disk {
    /* public: may be changed at any time */
    uint64_t latency_us;      /* typical time of one request, 80 */
    uint64_t latency_max_us;  /* 20,000 */
    uint64_t bytes_per_us;    /* added to the latency, 500 */
    uint32_t slow_factor;     /* multiplies both, 1 */
    const char *fast_file;    /* slow_factor does not apply to writes to this file; NULL: none */
    uint64_t capacity_bytes;  /* of all files */
    uint32_t write_error_ppm; /* probability that a write, create, rename or remove fails; a part of such a write may
                               * reach the disk */
    uint32_t read_error_ppm;
    const char *unreadable; /* requests to read this file fail; NULL: none */
    /* A write to a file that is not a bulk file is held if this is true when it would end: it ends once this is false,
     * and a crash keeps nothing of it. May be NULL. */
    bool (*holds_write)(void *ctx, const struct env_disk_req *req);
    void *holds_ctx;
    /* public, read only */
    uint64_t used_bytes;
    uint64_t writes, bytes_written, torn, errors, no_space;
    uint64_t overlapped;              /* writes that were submitted while another one to their file was in flight */
    uint64_t overtaking;              /* ... and ended before it */
    uint64_t overlaps_cut;            /* crashes during a write that another had overlapped */
    struct sim_old_block *old_blocks; /* SIM_OLD_BLOCKS of them after sim_disk_remember, else NULL */
    /* private */
    uint64_t overwrites;
    struct sim_world *world;
    struct sim_random random;
    struct sim_file *files;
    struct env_file *handles;
    struct sim_disk_op *name_ops; /* creates, renames, removes in flight */
    struct sim_disk_op *lost;     /* requests that were in flight when the node crashed */
    const bool *holds_work;       /* ENV_DISK_WORK does not end while this is true; may be NULL */
    char stalled[96];             /* reads of this file don't end, "": no file */
    void (*completed)(void *ctx, struct env_disk_req *req, enum env_status status);
    void *ctx;
};

/* `completed` is called for each submitted request, once it has taken effect. */
void sim_disk_init(struct sim_disk *disk, struct sim_world *world, struct sim_random random, uint64_t capacity_bytes,
                   void (*completed)(void *ctx, struct env_disk_req *req, enum env_status status), void *ctx);
void sim_disk_fini(struct sim_disk *disk);

void sim_disk_submit(struct sim_disk *disk, struct env_disk_req *req);
/* The node crashes. Requests in flight end as the model says, and `completed` is not called for them. Call this before
 * the owners of buffers free them. Handles are invalid from now on, but their owners may still close them. */
void sim_disk_crash(struct sim_disk *disk);
/* A request of a node that has crashed already: it has no effect. */
void sim_disk_submit_dead(struct sim_disk *disk, struct env_disk_req *req);
/* After a crash: call the lost requests back with ENV_CANCELED, so that their owners can free what they keep. */
void sim_disk_cancel_lost(struct sim_disk *disk);
/* After a crash: free the handles that nobody closed. */
void sim_disk_reap(struct sim_disk *disk);

/* The synchronous calls of env.h. With `dying` a crash interrupts them: they take effect in part, or not at all. */
void sim_disk_list(struct sim_disk *disk, void (*each)(void *ctx, const char *name, uint64_t size), void *ctx);
enum env_status sim_disk_open(struct sim_disk *disk, const char *name, struct env_file **file, uint64_t *size);
enum env_status sim_disk_create(struct sim_disk *disk, const char *name, uint64_t size, struct env_file **file,
                                bool dying);
enum env_status sim_disk_read(struct sim_disk *disk, struct env_file *file, uint64_t offset, void *buf, size_t len);
enum env_status sim_disk_write(struct sim_disk *disk, struct env_file *file, uint64_t offset, const void *buf,
                               size_t len, bool dying);
enum env_status sim_disk_rename(struct sim_disk *disk, const char *from, const char *to, bool dying);
enum env_status sim_disk_remove(struct sim_disk *disk, const char *name, bool dying);
void sim_disk_close(struct sim_disk *disk, struct env_file *file);
uint64_t sim_disk_free_bytes(const struct sim_disk *disk);
/* How many handles are open. */
unsigned sim_disk_open_handles(const struct sim_disk *disk);
unsigned sim_disk_in_flight(const struct sim_disk *disk);

/* From now on keep some blocks that writes replace. */
void sim_disk_remember(struct sim_disk *disk);
/* Flip one random bit of durable, non-zero data in the last one, by name, of the files that begin with `prefix` and
 * have no suffix: the newest snapshot. Gives the file's name and the offset for the log; false if there is none. */
bool sim_disk_flip_newest(struct sim_disk *disk, const char *prefix, char *name, size_t name_bytes, uint64_t *offset);
/* From now on reads of this file don't end. NULL: all reads go on. */
void sim_disk_stall(struct sim_disk *disk, const char *name);
/* How many reads don't end. */
unsigned sim_disk_stalled(const struct sim_disk *disk);
bool sim_disk_has(const struct sim_disk *disk, const char *name);
/* All that was written so far is durable. So if the node stops now, only its process ends, and not the machine. */
void sim_disk_settle(struct sim_disk *disk);
/* The disk was replaced by an empty one. */
void sim_disk_wipe(struct sim_disk *disk);
/* `to` has the files of `from`, and no others. No node may be running on either. */
void sim_disk_copy(struct sim_disk *to, const struct sim_disk *from);

#endif
