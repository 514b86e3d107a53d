/* Reads log entries in order from any of these: the log of a data directory, one file of that log, an archive, or one
 * file of an archive. Dropped requests are left out, except when a single file of a log is read. */
#ifndef LOCKSTEP_FILES_ENTRIES_H
#define LOCKSTEP_FILES_ENTRIES_H

#include "cmd/files/archive_file.h"
#include "cmd/files/salvage.h"
#include "consensus/entries/drops.h"

#define ENTRIES_ERROR_MAX 1024

enum entries_state {
    ENTRIES_MORE, /* an entry was returned */
    ENTRIES_END,
    ENTRIES_GAP,   /* an archive lacks the entries that entries.error names; call again for the later ones */
    ENTRIES_TORN,  /* the log ends in a torn write; entries.error says where */
    ENTRIES_FAILED /* entries.error says what is wrong and what to do */
};

struct entries {
    /* public */
    char error[ENTRIES_ERROR_MAX];
    uint8_t cluster[16]; /* uuid of the archive's cluster */
    unsigned files;      /* files of the archive opened so far */
    bool no_memory;      /* after ENTRIES_FAILED: memory is exhausted, and the entries may be good */
    /* private */
    struct datadir *datadir;
    struct salvage *salvage;
    struct drops drops;
    enum wal_status drops_status;
    uint64_t next; /* index of the next entry; 0: any */
    uint64_t term;
    bool cluster_known;
    void *data;
    char dir[4096];
    uint64_t *firsts; /* first indexes of the archive's files, ascending */
    size_t n_firsts, at_file;
    struct archive_reader *reader;
    struct env *env; /* the env through which a single segment is read */
    uint8_t *segment;
    uint64_t segment_bytes;
    uint64_t offset, seq, chain;
    uint32_t generation, salt;
};

/* Reads from the log of an open data directory, which is borrowed. Begins with entry `from`, or with the first one
 * there. */
void entries_open_log(struct entries *entries, struct datadir *datadir, uint64_t from);
/* Reads what is left of a damaged log. Borrows `salvage`. */
void entries_open_salvage(struct entries *entries, struct salvage *salvage);
/* Reads from an archive. Begins with the file that holds entry `from`, or with the first file if `from` is 0. */
bool entries_open_archive(struct entries *entries, const char *dir, uint64_t from);
/* Reads the entries of an archive that follow a base backup, whose last entry is `from` - 1 of `term`. Refuses entries
 * of another cluster or another history. */
bool entries_open_archive_behind(struct entries *entries, const char *dir, uint64_t from, const uint8_t cluster[16],
                                 uint64_t term);
/* These read from one file of an archive, or of a log. At the end of a single log file, the reader can't know whether
 * later records are missing. */
bool entries_open_archive_file(struct entries *entries, const char *path);
bool entries_open_segment(struct entries *entries, const char *path);
/* Reads the next entry, which is valid until the next call. Entries below `from` may come first. A single log file
 * gives entries as they were written: an entry with a lower index replaces those before it. */
enum entries_state entries_next(struct entries *entries, struct wal_entry *entry);
/* For qsort: orders elements that begin with an index, a uint64_t. */
int index_compare(const void *a, const void *b);
void entries_close(struct entries *entries);

#endif
