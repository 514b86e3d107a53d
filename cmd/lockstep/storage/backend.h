/* Inside storage/: what differs between a directory and object storage. storage.h describes the operations. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_BACKEND_H
#define LOCKSTEP_LOCKSTEP_STORAGE_BACKEND_H

#include "cmd/lockstep/storage/storage.h"

struct storage_backend {
    bool (*list)(struct storage *storage, const char *folder, const char *stem, storage_each *each, void *ctx);
    bool (*has)(struct storage *storage, const char *file);
    bool (*remove)(struct storage *storage, const char *file);
    const char *(*get)(struct storage *storage, const char *file);
    bool (*peek)(struct storage *storage, const char *file, void *start, size_t *len); /* reads at most *len bytes */
    bool (*can_put)(struct storage *storage, const char *file);
    /* Creates a local file that `put` can take. */
    FILE *(*stage)(struct storage *storage, const char *file, enum storage_mode mode, char path[PATH_MAX]);
    bool (*put)(struct storage *storage, const char *file, const char *path, enum storage_mode mode);
    bool (*create)(struct storage *storage, const char *file, const void *data, size_t len);
    bool (*settle)(struct storage *storage, const char *file);             /* NULL: not needed */
    char *(*read)(struct storage *storage, const char *file, size_t *len); /* gives the content (free) */
    bool (*write)(struct storage *storage, const char *file, const void *data, size_t len);
};

extern const struct storage_backend storage_directory, storage_bucket;

/* Writes the full name of a file to storage->path, and returns it. */
char *storage_path(struct storage *storage, const char *file);
/* Makes the path of a local file `name`, which is needed for `file`, in the scratch directory or in a spool. */
bool storage_temporary(struct storage *storage, const char *file, const char *name, char path[PATH_MAX]);
/* Fails if the writer's lease has ended. */
bool storage_may_change(struct storage *storage);
/* Sets the storage's error and failure from errno. Returns false. */
bool storage_fail_errno(struct storage *storage, const char *file);
/* Gives a local file to storage->owner. On failure, errno says why. */
bool storage_hand_over(const struct storage *storage, const char *path);

#endif
