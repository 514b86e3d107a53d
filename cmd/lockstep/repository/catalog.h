/* What the files of a repository hold, so that a listing is enough to know what can be restored. It is only a cache:
 * audit.h compares it with the files, and can rebuild it from them. Consecutive files share a span, which keeps it
 * small. No I/O. Running out of memory ends the process. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_CATALOG_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_CATALOG_H

#include "cmd/lockstep/repository/log_files.h"

#define SPAN_FILES_MAX 1024u

struct span {
    uint64_t first, last;           /* the keys (listing.h) of the span's first and last file */
    uint64_t end;                   /* its last entry, or the time of its last point */
    uint64_t count;                 /* the number of files; 0: the span has restore points whose files are missing */
    uint64_t names, stamps;         /* sums over the files, which a listing must reproduce */
    bool is_lost;                   /* a damaged file, or points that can't be restored */
    json_t *needs;                  /* for readable points: the lowest and highest index, by each log's folder */
    char key_id[KEY_ID_DIGITS + 1]; /* for entries: the key of all the files; "": they are plain, or it is unknown */
};

/* A list of spans, ascending and without overlaps. */
struct series {
    struct span *at;
    size_t n;
};

struct catalog_log {
    struct log_name name; /* only its `folder` and `uuid` are set if since_ms is 0 */
    uint64_t since_ms;
    struct series bases, entries;
    bool has_new_loss; /* the audit that made this catalog has missed a file that was good */
};

/* Zero-initialize this struct. */
struct catalog {
    struct catalog_log *logs;
    size_t n_logs;
    struct series points;
};

struct span span_of_file(const struct listed *file, uint64_t end);
/* Returns the span of one batch of points. The caller frees its `needs` with json_decref. */
struct span span_of_batch(const json_t *batch, uint64_t stamp);
/* True if the listing has exactly the span's files between its keys, all unchanged. */
bool span_matches(const struct span *span, const struct listing *listing);

void catalog_fini(struct catalog *catalog);
/* Returns the log in this folder, or NULL if there is none. Pointers to logs are valid until a log is added. */
struct catalog_log *catalog_find(const struct catalog *catalog, const char *folder);
/* Returns the log in this folder, and adds it if it is new. */
struct catalog_log *catalog_log(struct catalog *catalog, const char *folder);
void catalog_remove_log(struct catalog *catalog, struct catalog_log *log);

/* Adds base backups or entries. A file that is known already replaces only a span of its own. */
void catalog_add_files(struct catalog_log *log, enum log_file kind, struct span span);
/* Adds restore points, after the files that they need. Takes span.needs, and sets is_lost. */
void catalog_add_points(struct catalog *catalog, struct span span);
void catalog_remove_base(struct catalog_log *log, uint64_t index);
/* Makes the next audit read the log's files for these indexes again. */
void catalog_doubt(struct catalog_log *log, uint64_t from, uint64_t to);
/* Forgets everything before file `n` of the listing from which the series was made. */
void catalog_trim(struct series *series, const struct listing *listing, size_t n);

/* Returns the newest good base backup up to this index, or 0 if there is none, or `log` is NULL. */
uint64_t catalog_base(const struct catalog_log *log, uint64_t index);
/* Returns the last entry that can be reached from the base backup that catalog_base finds, or 0 without one. */
uint64_t catalog_reach(const struct catalog_log *log, uint64_t index);
bool catalog_can_restore(const struct catalog *catalog, json_t *needs);
/* Returns the log's lowest index that a span with a point from `from_ms` on needs, or UINT64_MAX if none does. */
uint64_t catalog_need(const struct catalog *catalog, const char *folder, uint64_t from_ms);
/* Returns the highest index of the log that any point has, even a lost one, or 0 if none has the log. */
uint64_t catalog_last_need(const struct catalog *catalog, const char *folder);
/* Returns the newest points that can be restored, or NULL if there are none. */
const struct span *catalog_newest(const struct catalog *catalog);
/* True if the log is older than the newest restore point, and that point does not include it. */
bool catalog_has_ended(const struct catalog *catalog, const struct catalog_log *log);

/* --- catalog_json.c --- */

/* Gives an object (json_decref). */
json_t *catalog_pack(const struct catalog *catalog);
/* Parses the result of catalog_pack. If the object is no catalog, returns false and leaves `catalog` empty. */
bool catalog_unpack(struct catalog *catalog, const json_t *object);
/* Sets the members of a status that say what can be restored. */
void catalog_describe(const struct catalog *catalog, json_t *status);

#endif
