/* A backup, a log archive or one of its files, as plain local files for the readers of cmd/files. What is encrypted, or
 * in object storage, is copied to a spool. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_SOURCE_H
#define LOCKSTEP_LOCKSTEP_FILES_SOURCE_H

#include "cmd/files/point.h"
#include "cmd/lockstep/storage/storage.h"

struct source {
    /* public, read only */
    const char *name;       /* as the user gave it; borrowed */
    const char *path;       /* the same, or that of the copy */
    struct storage storage; /* has the error, which does not repeat `name` */
    /* private */
    struct spool spool;
};

/* Call source_fini in any case. */
bool source_init(struct source *source, const char *name);
/* Also takes a node's data directory, or a file in it. Those are never encrypted. */
bool source_init_any(struct source *source, const char *name);
void source_fini(struct source *source);
/* Replaces the path of the copy in a message with the source's name. `source` may be NULL. */
void source_reword(const struct source *source, char *text, size_t size);

/* True if the name is a prefix in object storage, with its last slash, that has files of a log archive. */
bool source_is_remote_archive(const char *name);
/* point_load for a source. */
bool source_load(const char *name, const struct point *point, struct dataset *dataset, char error[POINT_ERROR_MAX]);

#endif
