/* Copies the committed entries of one log from a node into files of entries, for archives and repositories. The caller
 * chooses the node, decides when entries must be durable, and bridges gaps with base backups. Blocks. Errors are those
 * of the storage. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_LOG_TAILER_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_LOG_TAILER_H

#include "cmd/files/archive_file.h"
#include "cmd/lockstep/continuity/log_end.h"
#include "cmd/lockstep/repository/log_files.h"

struct log_tailer {
    /* Set by the caller; the rest starts as zeros */
    const struct log_files *files;
    const char *group;
    unsigned timeout_ms;
    /* The last file grows in place, which only a plain directory allows. Otherwise each flush stores a file. */
    bool appends;
    /* Each callback may be NULL. One that returns false must have set the error. */
    bool (*confirm)(void *ctx); /* called after a reply with entries, before they are trusted; may use the connection */
    bool (*inspect)(void *ctx, const struct wal_entry *entry);
    void (*stored)(void *ctx, const struct listed *file, uint64_t last);
    void *ctx;
    /* Read only, but the caller moves `next` over a gap, after log_tailer_seal */
    struct archive_head next;      /* the header of a file that would begin now */
    struct connection *connection; /* NULL: none */
    bool has_more;                 /* the node had more entries at the last pull */
    uint64_t pending_ms;           /* when the oldest entry arrived that is not durable (now_ms); 0: all are */
    /* private */
    struct address node;
    struct archive_writer *writer;
    uint64_t first; /* the first entry of the writer's file */
};

enum log_tailer_result {
    LOG_TAILER_SOME,
    LOG_TAILER_NONE,
    LOG_TAILER_GONE,  /* the node has dropped the next entry */
    LOG_TAILER_LOST,  /* the node has failed; another one may do */
    LOG_TAILER_FAILED /* only log_tailer_fini may follow */
};

/* Resumes after the last file of entries, and moves `end` to its last entry. A bad file causes STORAGE_DAMAGED. */
bool log_tailer_resume(struct log_tailer *tailer, struct log_end *end);
bool log_tailer_connect(struct log_tailer *tailer, const struct address *node);
void log_tailer_disconnect(struct log_tailer *tailer);
/* Asks once for the next entries. */
enum log_tailer_result log_tailer_pull(struct log_tailer *tailer);
/* Makes all entries durable. */
bool log_tailer_flush(struct log_tailer *tailer);
/* Like log_tailer_flush, and seals the current file. */
bool log_tailer_seal(struct log_tailer *tailer);
/* Frees the tailer. Entries that are not durable may be lost. */
void log_tailer_fini(struct log_tailer *tailer);

#endif
