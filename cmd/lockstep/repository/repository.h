/* A repository of `lockstep autobackup` (docs/internals/BACKUPS.md): how one is recognised, and its settings.
 *
 * A function that returns false or NULL has set the storage's `error`. That holds for all headers of this folder. One
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_REPOSITORY_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_REPOSITORY_H

#include "cmd/lockstep/repository/listing.h"

#define REPOSITORY_MARKER "lockstep-repository.json"
#define REPOSITORY_LOGS "logs"
#define REPOSITORY_POINTS "points"
#define REPOSITORY_BACKUPS "backups"
#define REPOSITORY_STATUS "status.json"
#define REPOSITORY_KEEP_DEFAULT 7u

struct repository_settings {
    uint32_t keep;      /* how many backups to keep; 0: not recorded */
    bool is_encrypted;  /* writers need a key */
    bool has_histories; /* release 0.4.0 would misread its files, and must refuse it */
};

enum repository_state {
    REPOSITORY_FAILED,
    REPOSITORY_EMPTY,
    REPOSITORY_OCCUPIED, /* it has files with a repository's names, but no base backup */
    REPOSITORY_REMAINS,  /* it has base backups, which may be read, but it may have been emptied under its writer */
    REPOSITORY_UNMARKED, /* the file with the settings is missing or damaged; they are those of the last status */
    REPOSITORY_INTACT
};

/* Examines the repository, and reads its settings. Every result but REPOSITORY_INTACT sets the error. */
enum repository_state repository_examine(struct storage *repository, struct repository_settings *settings);
bool repository_save(struct storage *repository, const struct repository_settings *settings);
/* Adds the settings to a status. */
void repository_describe(const struct repository_settings *settings, json_t *status);

/* True if `name` is a repository. In object storage, only a name that ends with a slash is looked up. */
bool repository_is_named(const char *name);
/* Like storage_init, for a repository that this version can read. Call storage_fini in any case. */
bool repository_open(struct storage *repository, const char *name);

/* Sets the member "checksum". Takes the object, and gives it back. Returns NULL if memory runs out. */
json_t *repository_seal(json_t *object);
/* Checks and removes the member "checksum". */
bool repository_unseal(json_t *object);

#endif
