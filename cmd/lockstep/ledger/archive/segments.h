/* The files of a ledger's archive (docs/reference/ledger-archive.md, File formats): a label that names the ledger, and
 * numbered segments, each with the checksum of the one before. Writers don't lock, but compete for the next number. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_SEGMENTS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_SEGMENTS_H

#include "cmd/lockstep/ledger/ledger_client.h"
#include "cmd/lockstep/ledger/journal.h"
#include "cmd/lockstep/ledger/trailer.h"
#include "cmd/lockstep/storage/storage.h"

#define SEGMENT_NAME_MAX 64u
#define SEGMENTS_CONSUMER_MAX 129u

struct segments {
    struct ledger_client *client; /* gets the errors */
    struct storage storage;
    char consumer[SEGMENTS_CONSUMER_MAX]; /* the consumer that the label names; "": there is no label */
    uint64_t trimmed;     /* how many entries were gone when the archive began, according to the label */
    uint64_t first, last; /* the segment numbers that segments_list found; 0: there are none */
    bool has_newer_index; /* a newer version wrote a part of the index: that is no fault of the archive */
};

/* Zero-initialize this struct, and free content.data at the end. */
struct segment {
    uint64_t number;
    struct lines content; /* the file's lines, without the trailer */
    size_t entries_at;
    /* The segment's header has these fields if the ledger had a chain. */
    struct chain chain;           /* the hash chain before the segment's entries */
    char index[JOURNAL_SEAL_MAX]; /* the index seal (index.h) of the previous segment */
    uint64_t watermark_ms, added; /* no transfer after entry `added` has a timed id up to `watermark_ms` */
    /* The newest refusals file (refusals.h) at the time of writing, or "none". Empty if the archiver stored none. */
    char refusals[STORAGE_FILE_MAX];
    struct journal_position first, last;
    char previous[TRAILER_DIGEST_MAX], digest[TRAILER_DIGEST_MAX];
};

/* Opens the archive at `place`. Call segments_fini in any case; it also accepts a zeroed struct. */
bool segments_init(struct segments *segments, struct ledger_client *client, const char *place);
void segments_fini(struct segments *segments);
/* Reads the label, if there is one. Fails if that is of another ledger. */
bool segments_read_label(struct segments *segments);
/* Makes the directory and writes the label, with `trimmed`, unless there is one, and then reads it. Fails if the
 * storage would let files be replaced. */
bool segments_write_label(struct segments *segments, const char *consumer);
bool segments_list(struct segments *segments);
/* Finds the lowest number from `from` on that has a file, or 0 if none has. */
bool segments_next(struct segments *segments, uint64_t from, uint64_t *number);
/* Finds the last intact segment that begins before time `ms` and entry `n`, or else the first segment. Reads O(log n)
 * files, and assumes that files in cold storage are older. */
bool segments_seek(struct segments *segments, uint64_t ms, uint64_t n, uint64_t *number);

/* Reads a file other than a segment into `content`. An error is transient unless the file is missing or damaged. */
bool segments_read_file(struct segments *segments, const char *name, struct lines *content);
/* Like segments_read_file, for a file with a trailer, which is verified and left out. */
bool segments_read_checked(struct segments *segments, const char *name, struct lines *content);
/* Adds a file. This also succeeds if the file exists, so its name must determine its content. */
bool segments_add_file(struct segments *segments, const char *name, const struct lines *content);
bool segments_fail_storage(struct segments *segments);

const char *segment_name(uint64_t number, char name[SEGMENT_NAME_MAX]);
/* Reads a segment and verifies its checksum. If it is missing or damaged, the error is not transient. */
bool segment_read(struct segments *segments, uint64_t number, struct segment *segment);
/* Turns a segment into its successor, without entries. The caller appends them, and advances `last`. */
void segment_begin_next(struct segment *segment);
/* Writes header, entries and trailer. Fails with STORAGE_EXISTS if another archiver was faster. */
bool segment_write(struct segments *segments, struct segment *segment);
/* Completes the creation of a segment that exists: its writer may have died before the name was durable. */
bool segment_make_durable(struct segments *segments, uint64_t number);

#endif
