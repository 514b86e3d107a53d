/* Records replies as bytes that belong to no protocol. A recorded reply can be read element by element, or given to any
 * other sink. So it can be sent to another node, be kept, or be examined without parsing text. Format:
 * docs/internals/FORMATS.md, section Recorded reply. Any thread. */
#ifndef LOCKSTEP_STORE_REPLY_RECORD_H
#define LOCKSTEP_STORE_REPLY_RECORD_H

#include <stdbool.h>
#include <sys/uio.h>

#include "store/reply.h"

/* --- Recording ---------------------------------------------------------------------------------------------------- */

struct reply_record {
    struct store_reply reply; /* must be first: &record.reply is the sink */
    /* public, read only */
    uint8_t *data;
    size_t len;
    size_t max;        /* 0: no limit */
    bool failed;       /* the record is incomplete: above `max`, an element of 4 GiB or more, or out of memory */
    bool lacks_memory; /* out of memory: fatal if all replicas must store this reply */
    /* private */
    size_t capacity;
    unsigned n_open;
    size_t open[STORE_OPEN_MAX]; /* where open aggregates begin */
};

void reply_record_init(struct reply_record *record);
void reply_record_fini(struct reply_record *record);
/* Forget the reply, and record another one. Keeps a moderate amount of memory. */
void reply_record_clear(struct reply_record *record);
/* Returns the record that `sink` belongs to, or NULL if the sink is of another kind. */
struct reply_record *reply_record_of(struct store_reply *sink);

/* Records the reply of a command of the store on its way to another sink. */
struct reply_tee {
    struct store_reply reply; /* must be first: &tee.reply is the sink */
    struct store_reply *to;   /* the next sink; may be NULL */
    struct reply_record record;
};
/* `max` limits tee->record, which the caller frees. */
void reply_tee_init(struct reply_tee *tee, struct store_reply *to, size_t max);

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* These values are part of the format. */
enum reply_kind {
    REPLY_STATUS = 1,
    REPLY_ERROR,
    REPLY_INTEGER,
    REPLY_REAL,
    REPLY_BULK,
    REPLY_NULL,
    REPLY_NULL_ARRAY,
    REPLY_ARRAY,
    REPLY_MAP,
    REPLY_SET,
    REPLY_BOOLEAN, /* `integer` is 0 or 1 */
    REPLY_PAIRS,
    REPLY_PAIR,
    REPLY_TABLE,
    REPLY_ROW,
    REPLY_FORMS /* n is 2: the reply for RESP2, and the one for RESP3 */
};

struct reply_element {
    enum reply_kind kind;
    struct iovec text; /* the text of a status, an error or a bulk string */
    int64_t integer;
    double real;
    size_t n; /* for an aggregate: n elements follow, or n pairs for a map */
};

/* Whole replies, one after another. */
struct reply_reader {
    const uint8_t *at;
    size_t left;
};

/* True if the bytes are exactly one complete reply. Bytes from outside must pass this before they are read. */
bool reply_check(const void *data, size_t len);
/* Borrows a reply that is known to be whole. */
void reply_reader_init(struct reply_reader *reader, const void *data, size_t len);
/* Reads the next element, which must exist. The elements inside an aggregate follow in later calls. */
void reply_next(struct reply_reader *reader, struct reply_element *element);
/* As reply_next, for bytes that were not checked. Returns false if they have ended, or are malformed. */
bool reply_try_next(struct reply_reader *reader, struct reply_element *element);
/* Replays the next reply, which must exist, to a sink, with all elements inside it. */
void reply_play(struct reply_reader *reader, struct store_reply *to);
void reply_skip(struct reply_reader *reader);

/* Replays to a sink bytes that are known to be one whole reply. */
static inline void reply_play_bytes(const void *data, size_t len, struct store_reply *to)
{
    struct reply_reader reader;

    reply_reader_init(&reader, data, len);
    reply_play(&reader, to);
}

#endif
