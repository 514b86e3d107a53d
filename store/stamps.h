/* Request ids identify the client writes in a log entry. Each process numbers the writes of its clients within a *node
 * session*, and the leader logs these numbers with the writes. So a node that has lost the reply to a write finds the
 * write in its own copy of the log.
 *
 * A write that another node has forwarded through a tunnel also has a *tag*, by which that node can ask for its
 * outcome. A *barrier* closes a tunnel: none of its writes may be logged afterwards.
 *
 * Request ids don't change what an entry does to keys. The store only keeps the highest applied number of each session,
 * for nodes that get a snapshot instead of the entries, and the closed tunnels. Format: docs/internals/FORMATS.md,
 * section Request ids. Any thread. */
#ifndef LOCKSTEP_STORE_STAMPS_H
#define LOCKSTEP_STORE_STAMPS_H

#include "store/store.h"

/* The feature level from which on entries may have request ids. */
#define STORE_LEVEL_STAMPS 8u
/* The request ids of one entry take at most this many bytes after its records. */
#define STORE_STAMPS_BYTES_MAX (1024u * 1024)
/* The number of records whose request ids fit in STORE_STAMPS_BYTES_MAX. A record with a tag counts twice. */
#define STORE_STAMPS_RECORDS_MAX 16384u

/* Part of the format. */
enum store_stamp_kind {
    STORE_STAMP_PLAIN,     /* executing the records gives the replies */
    STORE_STAMP_REPLY,     /* the record holds the effects of a script, and the request id has the reply */
    STORE_STAMP_REPLY_LOST /* as STORE_STAMP_REPLY, but the reply was too large to include */
};

/* Names a write by its tunnel. Part of the format, and of frames between nodes. */
struct store_tag {
    uint64_t tunnel;   /* random; 0: there is no tag */
    uint64_t opened;   /* identifies the tunnel in a barrier. Rises, and seldom repeats; safety needs neither */
    uint64_t number;   /* from 1. STORE_TAG_FENCE: no write of this tunnel may be logged after this one */
    uint64_t answered; /* the replies up to this number have arrived */
};
#define STORE_TAG_FENCE 0u

/* Consecutive records that hold writes with consecutive numbers. */
struct store_stamp {
    uint64_t session; /* not 0 */
    uint64_t number;  /* of the first write */
    uint32_t record;  /* the first one, from 0 */
    uint32_t count;   /* 1, unless the request id is plain */
    enum store_stamp_kind kind;
    uint8_t notes;        /* for the node of the session; the store does not look at them */
    struct iovec reply;   /* of STORE_STAMP_REPLY: a recorded reply (reply_record.h), borrowed */
    struct store_tag tag; /* of the first write; the others have the next numbers */
};

/* --- Writing ------------------------------------------------------------------------------------------------------ */

/* Collects the request ids of one entry. Starts as zeros. */
struct store_stamps {
    /* private */
    uint8_t *data;
    size_t len, capacity;
    size_t reply_bytes;
    struct store_stamp run; /* plain, and not in `data` yet; count 0: there is none */
    bool failed;
};
void store_stamps_fini(struct store_stamps *stamps);
/* Add a request id. Records must come in ascending order. A reply that does not fit is left out. */
void store_stamps_add(struct store_stamps *stamps, const struct store_stamp *stamp);
/* Append the request ids to the sealed, malloc'd entry `*data` of `len` bytes, and forget them. `*data` may move.
 * Returns the new length; 0: out of memory, and the entry is as it was. */
size_t store_entry_stamp(void **data, size_t len, struct store_stamps *stamps) __attribute__((warn_unused_result));
/* Undo store_entry_stamp: the entry has its former length again. */
void store_entry_unstamp(void *data);

/* --- Reading ------------------------------------------------------------------------------------------------------ */

struct store_stamp_reader {
    /* private */
    const uint8_t *at, *end;
};
/* Borrows a checked entry. */
void store_stamp_reader_init(struct store_stamp_reader *reader, const void *data, size_t len);
/* The next request id, in the order of the records. False: there is none. */
bool store_stamp_next(struct store_stamp_reader *reader, struct store_stamp *stamp);

/* False only if this write is certainly in no entry that the store has applied at `since_ms` or later. */
bool store_may_have_applied(const struct store *store, uint64_t session, uint64_t number, uint64_t since_ms);

/* --- Barriers ----------------------------------------------------------------------------------------------------- */

#define STORE_FENCES_MAX 512u /* part of the format */

/* The highest values of store_tag.opened that barriers have closed. When the set is full, all lower values count as
 * closed too, so a barrier lasts forever in bounded memory. Starts as zeros. */
struct store_fences {
    uint64_t opened[STORE_FENCES_MAX]; /* ascending */
    unsigned n;
};
void store_fences_add(struct store_fences *fences, uint64_t opened);
bool store_fences_have(const struct store_fences *fences, uint64_t opened);
/* The barriers of all entries that the store has applied, or is applying. */
const struct store_fences *store_fences(const struct store *store);

#endif
