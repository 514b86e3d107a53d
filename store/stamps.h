/* Stamps say whose writes the records of a log entry are. Each process numbers the writes of its clients within a *node
 * session*, and the leader logs these numbers with the writes. So a node that has lost the reply to a write finds the
 * write in its own copy of the log.
 *
 * A write that has come through a tunnel from another node also has a *tag*, by which that node can ask for its
 * outcome.
 *
 * Stamps don't change what an entry does to keys. The store only keeps the highest applied number of each session, for
 * nodes that get a snapshot in place of the entries, and the fenced tunnels. Format: docs/internals/FORMATS.md, section
 * Stamps. Any thread. */
#ifndef LOCKSTEP_STORE_STAMPS_H
#define LOCKSTEP_STORE_STAMPS_H

#include "store/store.h"

/* The feature level from which on entries may have stamps. */
#define STORE_LEVEL_STAMPS 8u
/* The stamps of one entry take at most this much beyond its records ... */
#define STORE_STAMPS_BYTES_MAX (1024u * 1024)
/* ... which is enough for so many records. One with a tag counts twice. */
#define STORE_STAMPS_RECORDS_MAX 16384u

/* Part of the format. */
enum store_stamp_kind {
    STORE_STAMP_PLAIN,     /* executing the records gives the replies */
    STORE_STAMP_REPLY,     /* the record holds the effects of a script, and the stamp has the reply */
    STORE_STAMP_REPLY_LOST /* the same, but the reply was too large */
};

/* Names a write by its tunnel. Part of the format, and of frames between nodes. */
struct store_tag {
    uint64_t tunnel;   /* random; 0: there is no tag */
    uint64_t opened;   /* what a fence names. Higher for later tunnels, and seldom equal; safety needs neither */
    uint64_t number;   /* from 1. STORE_TAG_FENCE: no write of this tunnel may be logged after this one */
    uint64_t answered; /* the replies up to this number have arrived */
};
#define STORE_TAG_FENCE 0u

/* Consecutive records that hold writes with consecutive numbers. */
struct store_stamp {
    uint64_t session; /* not 0 */
    uint64_t number;  /* of the first write */
    uint32_t record;  /* the first one, from 0 */
    uint32_t count;   /* 1, unless the stamp is plain */
    enum store_stamp_kind kind;
    uint8_t notes;        /* for the node of the session; the store does not look at them */
    struct iovec reply;   /* of STORE_STAMP_REPLY: a recorded reply (reply_record.h), borrowed */
    struct store_tag tag; /* of the first write; the others have the next numbers */
};

/* --- Writing ------------------------------------------------------------------------------------------------------ */

/* Collects the stamps of one entry. Starts as zeros. */
struct store_stamps {
    /* private */
    uint8_t *data;
    size_t len, capacity;
    size_t reply_bytes;
    struct store_stamp run; /* plain, and not in `data` yet; count 0: there is none */
    bool failed;
};
void store_stamps_fini(struct store_stamps *stamps);
/* Add a stamp of a later record than all before. A reply that does not fit is left out. */
void store_stamps_add(struct store_stamps *stamps, const struct store_stamp *stamp);
/* Append the stamps to the sealed, malloc'd entry `*data` of `len` bytes, and forget them. `*data` may move. Returns
 * the new length; 0: out of memory, and the entry is as it was. */
size_t store_entry_stamp(void **data, size_t len, struct store_stamps *stamps) __attribute__((warn_unused_result));
/* Undo that: the entry has its former length again. */
void store_entry_unstamp(void *data);

/* --- Reading ------------------------------------------------------------------------------------------------------ */

struct store_stamp_reader {
    /* private */
    const uint8_t *at, *end;
};
/* Borrows a checked entry. */
void store_stamp_reader_init(struct store_stamp_reader *reader, const void *data, size_t len);
/* The next stamp, in the order of the records. False: there is none. */
bool store_stamp_next(struct store_stamp_reader *reader, struct store_stamp *stamp);

/* May this write be in an entry that the store has applied at cluster time `since_ms` or later? False is certain. */
bool store_may_have_applied(const struct store *store, uint64_t session, uint64_t number, uint64_t since_ms);

/* --- Fences ------------------------------------------------------------------------------------------------------- */

#define STORE_FENCES_MAX 512u /* part of the format */

/* The highest values of store_tag.opened that were fenced. When it is full, all lower ones count as fenced too: so a
 * fence holds for ever in bounded memory. Starts as zeros. */
struct store_fences {
    uint64_t opened[STORE_FENCES_MAX]; /* ascending */
    unsigned n;
};
void store_fences_add(struct store_fences *fences, uint64_t opened);
bool store_fences_have(const struct store_fences *fences, uint64_t opened);
/* Those of all entries that the store has applied, or is applying. */
const struct store_fences *store_fences(const struct store *store);

#endif
