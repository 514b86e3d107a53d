/* A ledger's entries in order: those of its archive, then those of its journal. If the journal is trimmed ahead of the
 * reader, the reader returns to the archive. Holds one file or page in memory.
 *
 * A file in the sealed index is verified before its first entry is given. The entries of other files are *unproven*
 * until their hash chain has led to a sealed file, or to the ledger. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_LEDGER_READER_H
#define LOCKSTEP_LOCKSTEP_LEDGER_LEDGER_READER_H

#include "cmd/lockstep/ledger/archive/index.h"

struct ledger_reader {
    /* public, read only */
    struct record entry; /* the current entry, borrowed until the next call */
    uint64_t n, ms;      /* its number and time; 0: none was read yet */
    uint64_t known_ms;   /* after the first ledger_reader_next: no entry from this time on was skipped */
    struct chain chain;  /* the hash chain after the entry, unless chain.n is lower */
    struct chain before; /* the hash chain before the entry */
    const struct index_node *checkpoint; /* the checkpoint of the state before the entry; NULL: there is none */
    struct journal_info info;            /* the ledger's state when reading began */
    struct segments segments;
    struct segment segment; /* the last segment that was read */
    uint64_t journal_n;     /* the last entry that was read from the journal */
    bool is_sealed;         /* `segment` is in the sealed index */
    /* private */
    struct ledger_client *client;
    struct index index;
    bool is_strict, lacks_index, lacks_node;
    bool is_unproven, is_unprovable;
    bool knows_start; /* known_ms is from the index */
    uint64_t next_segment;
    struct journal_position position; /* the end of `lines` */
    const struct lines *lines;        /* the lines of `segment` or `page`; NULL: none */
    size_t at;
    struct lines page, room;
    bool is_broken; /* a fault was reported, which explains the next gap */
};

enum ledger_reader_status {
    LEDGER_READER_ENTRY,
    LEDGER_READER_END,
    LEDGER_READER_FAULT, /* entries are missing or damaged, as client->error says; reading can continue after them */
    LEDGER_READER_FAILED
};

/* Starts reading. `archive` may be NULL. Fails if the journal contradicts the archive. With `is_strict`, a damaged
 * index is a fault, and the seal proves no entry. Call ledger_reader_fini in any case. */
bool ledger_reader_init(struct ledger_reader *reader, struct ledger_client *client, const char *archive,
                        bool is_strict);
void ledger_reader_fini(struct ledger_reader *reader);

/* Call one seek function before the first entry. This one starts at or before `ms`, if entries reach back so far. */
bool ledger_reader_seek(struct ledger_reader *reader, uint64_t ms);
/* Seeks to the last checkpoint before `ms`. If there is none, sets `*found` to false and changes nothing. */
bool ledger_reader_seek_checkpoint(struct ledger_reader *reader, uint64_t ms, bool *found);
void ledger_reader_seek_segment(struct ledger_reader *reader, uint64_t number);

enum ledger_reader_status ledger_reader_next(struct ledger_reader *reader);
/* Like ledger_reader_next, but ends with the entry that was the newest at ledger_reader_init. */
enum ledger_reader_status ledger_reader_next_past(struct ledger_reader *reader);
/* Returns the field `late` of the sealed index node (archive/index.h). */
uint64_t ledger_reader_late_segment(const struct ledger_reader *reader);
/* True if files are left to read, or entries are still unproven. */
bool ledger_reader_has_more_files(const struct ledger_reader *reader);
/* Reads on until the entries so far are proven. Call it before anything is reported. */
bool ledger_reader_prove(struct ledger_reader *reader);

#endif
