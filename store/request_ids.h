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
#ifndef LOCKSTEP_STORE_REQUEST_IDS_H
#define LOCKSTEP_STORE_REQUEST_IDS_H

#include "store/store.h"

/* The request ids of one entry take at most this many bytes after its records. */
#define STORE_REQUEST_IDS_BYTES_MAX (1024u * 1024)
/* The number of records whose request ids fit in STORE_REQUEST_IDS_BYTES_MAX. A record with a tag counts twice. */
#define STORE_REQUEST_IDS_RECORDS_MAX 16384u

/* These values are part of the format. */
enum store_request_id_kind {
    STORE_REQUEST_ID_PLAIN,     /* executing the records gives the replies */
    STORE_REQUEST_ID_REPLY,     /* the record holds the effects of a script, and the request id has the reply */
    STORE_REQUEST_ID_REPLY_LOST /* as STORE_REQUEST_ID_REPLY, but the reply was too large to include */
};

/* Names a write by its tunnel. This struct is part of the format, and of frames between nodes. */
struct store_tag {
    uint64_t tunnel;   /* random; 0: there is no tag */
    uint64_t opened;   /* identifies the tunnel in a barrier. Rises, and seldom repeats; safety needs neither */
    uint64_t number;   /* counts from 1. After STORE_TAG_BARRIER, no write of this tunnel may be logged */
    uint64_t answered; /* the replies up to this number have arrived */
};
#define STORE_TAG_BARRIER 0u

/* Consecutive records that hold writes with consecutive numbers. */
struct store_request_id {
    uint64_t session; /* never 0 */
    uint64_t number;  /* the number of the first write */
    uint32_t record;  /* the index of the first record in the entry */
    uint32_t count;   /* 1, unless the request id is plain */
    enum store_request_id_kind kind;
    uint8_t notes;        /* for the node of the session; the store ignores them */
    struct iovec reply;   /* for STORE_REQUEST_ID_REPLY, a recorded reply (reply_record.h), borrowed */
    struct store_tag tag; /* the tag of the first write; the others have the next numbers */
};

/* --- Writing ------------------------------------------------------------------------------------------------------ */

/* Collects the request ids of one entry. The struct starts zeroed. */
struct store_request_ids {
    /* private */
    uint8_t *data;
    size_t len, capacity;
    size_t reply_bytes;
    struct store_request_id run; /* consecutive plain ids not yet encoded in `data`; count 0: none */
    bool failed;
};
void store_request_ids_fini(struct store_request_ids *ids);
/* Add a request id. Records must come in ascending order. A reply that does not fit is left out. */
void store_request_ids_add(struct store_request_ids *ids, const struct store_request_id *id);
/* Append the request ids to the sealed, malloc'd entry `*data` of `len` bytes, and forget them. `*data` may move.
 * Returns the new length; 0 means out of memory, and the entry is unchanged. */
size_t store_entry_add_request_ids(void **data, size_t len, struct store_request_ids *ids)
    __attribute__((warn_unused_result));
/* Undo store_entry_add_request_ids: the entry has its former length again. */
void store_entry_strip_request_ids(void *data);

/* --- Reading ------------------------------------------------------------------------------------------------------ */

struct store_request_id_reader {
    /* private */
    const uint8_t *at, *end;
};
/* Borrows a checked entry. */
void store_request_id_reader_init(struct store_request_id_reader *reader, const void *data, size_t len);
/* Reads the next request id, in the order of the records. Returns false if there is none. */
bool store_request_id_next(struct store_request_id_reader *reader, struct store_request_id *id);

/* True if this write may be in an entry that the store has applied at `since_ms` or later. False is always certain. */
bool store_may_have_applied(const struct store *store, uint64_t session, uint64_t number, uint64_t since_ms);

/* --- Barriers ----------------------------------------------------------------------------------------------------- */

#define STORE_BARRIERS_MAX 512u /* part of the format */

/* The highest values of store_tag.opened that barriers have closed. When the set is full, all lower values count as
 * closed too, so a barrier lasts forever in bounded memory. The struct starts zeroed. */
struct store_barriers {
    uint64_t opened[STORE_BARRIERS_MAX]; /* ascending */
    unsigned n;
};
void store_barriers_add(struct store_barriers *fences, uint64_t opened);
bool store_barriers_have(const struct store_barriers *fences, uint64_t opened);
/* Returns the barriers of all entries that the store has applied, or is applying. */
const struct store_barriers *store_barriers(const struct store *store);

#endif
