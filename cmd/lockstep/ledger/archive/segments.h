/* The files of a ledger's archive (docs/reference/ledger-archive.md, File formats): a label that names the ledger, and
 * numbered segments, each with the checksum of the one before. Writers need no lock: they compete for the next number.
 */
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
    char consumer[SEGMENTS_CONSUMER_MAX]; /* from the label; "": there is no label */
    uint64_t trimmed;                     /* from the label: so many entries were gone when the archive began */
    uint64_t first, last;                 /* as of segments_list; 0: there are none */
    bool has_newer_index; /* a newer version wrote a part of the index: that is no fault of the archive */
};

/* Starts as zeros; free content.data at the end. */
struct segment {
    uint64_t number;
    struct lines content; /* without the trailer */
    size_t entries_at;
    /* From its header, if the ledger had a chain */
    struct chain chain;           /* the hash chain before the segment's entries */
    char index[JOURNAL_SEAL_MAX]; /* the index seal (index.h) of the previous segment */
    uint64_t watermark_ms, added; /* no transfer after this entry has a timed id up to this time */
    /* The newest file of refusals (refusals.h) when it was written, or "none". Empty: its archiver stored no refusals.
     */
    char refusals[STORAGE_FILE_MAX];
    struct journal_position first, last;
    char previous[TRAILER_DIGEST_MAX], digest[TRAILER_DIGEST_MAX];
};

/* Call segments_fini in any case; all zero is fine for that. */
bool segments_init(struct segments *segments, struct ledger_client *client, const char *place);
void segments_fini(struct segments *segments);
/* Reads the label, if there is one. Fails if that is of another ledger. */
bool segments_read_label(struct segments *segments);
/* Makes the directory and writes the label, with `trimmed`, unless there is one, and then reads it. Fails if the
 * storage would let files be replaced. */
bool segments_write_label(struct segments *segments, const char *consumer);
bool segments_list(struct segments *segments);
/* Finds the lowest number from `from` on that has a file; 0: none has. */
bool segments_next(struct segments *segments, uint64_t from, uint64_t *number);
/* The last intact segment that begins before this time and this entry, or else the first. Reads O(log n) files, and
 * takes those in cold storage for older ones. */
bool segments_seek(struct segments *segments, uint64_t ms, uint64_t n, uint64_t *number);

/* Reads a file other than a segment into `content`. An error is transient unless the file is missing or damaged. */
bool segments_read_file(struct segments *segments, const char *name, struct lines *content);
/* The same for a file with a trailer, which is verified and left out. */
bool segments_read_checked(struct segments *segments, const char *name, struct lines *content);
/* Succeeds also if the file exists, so its name must determine its content. */
bool segments_add_file(struct segments *segments, const char *name, const struct lines *content);
bool segments_fail_storage(struct segments *segments);

const char *segment_name(uint64_t number, char name[SEGMENT_NAME_MAX]);
/* Reads a segment and verifies its checksum. If it is missing or damaged, the error is not transient. */
bool segment_read(struct segments *segments, uint64_t number, struct segment *segment);
/* Turns a segment into its successor, without entries. The caller appends them, and advances `last`. */
void segment_begin_next(struct segment *segment);
/* Writes header, entries and trailer. False with STORAGE_EXISTS: another archiver has been faster. */
bool segment_write(struct segments *segments, struct segment *segment);
/* Completes the creation of a segment that exists: its writer may have died before the name was durable. */
bool segment_make_durable(struct segments *segments, uint64_t number);

#endif
