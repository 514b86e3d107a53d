/* A backup, a log archive or one of its files, as plain local files for the readers of cmd/files. What is encrypted, or
 * in object storage, is copied to a spool. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_SOURCES_SOURCE_H
#define LOCKSTEP_LOCKSTEP_FILES_SOURCES_SOURCE_H

#include "cmd/files/point.h"
#include "cmd/lockstep/storage/storage.h"

struct source {
    /* public, read only */
    const char *name;       /* the name that the user gave; borrowed */
    const char *path;       /* equals `name`, or is the path of the local copy */
    struct storage storage; /* holds the error after a failure; the error does not repeat `name` */
    /* private */
    struct spool spool;
};

/* Makes the source available at `path`. Call source_fini in any case. */
bool source_init(struct source *source, const char *name);
/* Like source_init, but also accepts a node's data directory, or a file in it. Those are never encrypted. */
bool source_init_any(struct source *source, const char *name);
void source_fini(struct source *source);
/* Replaces the path of the copy in a message with the source's name. `source` may be NULL. */
void source_reword(const struct source *source, char *text, size_t size);

/* True if the name is a prefix in object storage, with its last slash, that has files of a log archive. */
bool source_is_remote_archive(const char *name);
/* Like point_load, for a source that may be encrypted or in object storage. */
bool source_load(const char *name, const struct point *point, struct dataset *dataset, char error[POINT_ERROR_MAX]);

#endif
