/* The state of a recovery, shared by recover.c and scan.c. */
#ifndef LOCKSTEP_CONSENSUS_WAL_RECOVERY_H
#define LOCKSTEP_CONSENSUS_WAL_RECOVERY_H

#include "consensus/wal/internal.h"

/* A file of the log. */
struct wal_found {
    uint32_t generation;
    uint64_t size;
    struct env_file *file;
    bool blank; /* nothing was written into it since it was created or recycled */
    uint64_t index_max;
    bool dead;      /* the file is obsolete, since a reset record follows it */
    uint32_t *sums; /* as in struct wal_segment */
};

struct wal_recovery {
    struct wal *wal;
    char *error;
    struct wal_found *files;
    size_t n_files;
    size_t files_cap;
    size_t n_used; /* leading files that hold a part of the log */
    bool no_memory;
    bool salt_known;

    struct wal_image image; /* the file being scanned */
    uint64_t *block_seqs; /* for each of its blocks, the sequence number of the first record that begins there, or 0 */

    uint64_t seq; /* sequence number of the last record in the chain */
    uint64_t chain;
    uint64_t mark;
    bool ended;        /* a segment that does not continue the chain was met */
    bool began_late;   /* older segments were removed, and no reset has followed */
    bool contradicted; /* a later segment was begun although the chain had ended before it */
    uint32_t end_generation;
    uint64_t end_offset;
    uint64_t behind_index; /* highest index among the records after the end */
    bool has_remains;      /* something was written after the end */
    bool is_unexplained;   /* a power cut can't explain those remains */

    /* The tail: the blocks of the last used segment from the first unmarked record on, up to its last remains. */
    uint64_t tail_offset, tail_end;
    bool erases; /* there are remains in it, which are replaced by zeros */
};

/* scan.c: read all files, and follow the chain of records to its end. Refuses a log in which anything durable is
 * missing. */
enum wal_status wal_scan(struct wal_recovery *rec);

/* recover.c: set the error's text. */
void wal_explain(struct wal_recovery *rec, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* recover.c: report that a file can't be read. */
enum wal_status wal_explain_read(struct wal_recovery *rec, uint32_t generation, enum env_status status);

#endif
