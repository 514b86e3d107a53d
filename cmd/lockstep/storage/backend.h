/* Inside storage/: what differs between a directory and object storage. storage.h describes the operations. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_BACKEND_H
#define LOCKSTEP_LOCKSTEP_STORAGE_BACKEND_H

#include "cmd/lockstep/storage/storage.h"

struct storage_backend {
    bool (*list)(struct storage *storage, const char *folder, storage_each *each, void *ctx);
    bool (*has)(struct storage *storage, const char *file);
    bool (*remove)(struct storage *storage, const char *file);
    const char *(*get)(struct storage *storage, const char *file);
    bool (*put)(struct storage *storage, const char *file, const char *path);
    char *(*read)(struct storage *storage, const char *file, size_t *len); /* gives the content (free) */
    bool (*write)(struct storage *storage, const char *file, const void *data, size_t len);
};

extern const struct storage_backend storage_directory, storage_bucket;

/* The whole name of a file, in storage->path. */
char *storage_path(struct storage *storage, const char *file);

#endif
