/* For the files sim_disk*.c: the files and handles of a simulated disk. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_FILE_H
#define LOCKSTEP_TESTS_SIM_SIM_FILE_H

#include "tests/sim/sim_disk.h"

#define SIM_FILE_NAME_BYTES 96u

struct sim_file {
    char name[SIM_FILE_NAME_BYTES];
    uint8_t *data;
    uint64_t size;
    uint8_t *stable; /* of a bulk file: the content as of the last sync; NULL: an ordinary file */
    uint64_t stable_size;
    bool is_deleted; /* it has no name any more, and goes with the process */
    bool is_cut;     /* by damage, so writes may lie beyond its end */
    unsigned handles;
    struct sim_disk_op *first; /* requests, oldest first; the first of each lane is running */
    struct sim_file *next;
};

/* A handle. After a crash its file is NULL, until the owner closes it. */
struct env_file {
    struct sim_disk *disk;
    struct sim_file *file;
    unsigned in_flight; /* requests */
    bool closing;
    struct env_file *next;
};

/* A violation, unless the user of the disk keeps this rule of consensus/env.h. `name` may be NULL. */
void sim_disk_contract(struct sim_disk *disk, bool holds, const char *rule, const char *name);
/* Draw whether a request fails. */
bool sim_disk_fails(struct sim_disk *disk, uint32_t ppm);

/* Is a write to this file in flight? */
bool sim_disk_is_written(const struct sim_file *file);

struct sim_file *sim_file_find(const struct sim_disk *disk, const char *name);
struct sim_file *sim_file_new(struct sim_disk *disk, const char *name, uint64_t size);
void sim_file_free(struct sim_disk *disk, struct sim_file *file);
/* Past the end of the file there are zeros. */
void sim_file_read(const struct sim_file *file, uint64_t offset, uint8_t *buf, size_t len);
/* What a crash or an error leaves of a write: any subset of its sectors. */
void sim_file_tear(struct sim_disk *disk, struct sim_file *file, uint64_t offset, const uint8_t *buf, size_t len);

/* Damage, also of a file that is open. */
void sim_file_cut(struct sim_disk *disk, struct sim_file *file, uint64_t size);
void sim_file_delete(struct sim_disk *disk, struct sim_file *file);
/* Before a write: let a file that was cut grow again, and remember a block that is overwritten. */
void sim_file_prepare(struct sim_disk *disk, struct sim_file *file, uint64_t offset, size_t len);

/* Of bulk files. */
void sim_file_sync(struct sim_file *file);
/* False: the disk is full. */
bool sim_file_grow(struct sim_disk *disk, struct sim_file *file, uint64_t size);
/* After a crash each sector that was not synced is on the disk or not, and so is the new size. */
void sim_file_crash(struct sim_disk *disk, struct sim_file *file);

struct env_file *sim_handle_open(struct sim_disk *disk, struct sim_file *file);
/* Free a closing handle once its last request has completed. */
void sim_handle_settle(struct sim_disk *disk, struct env_file *handle);
/* The process has crashed. Its objects still exist, and close their handles later: until then these have no file. */
void sim_handles_orphan(struct sim_disk *disk);

#endif
