/* Inside store/: streams. A stream is one ordered sequence of elements of several kinds: its head, which is the first
 * one, its consumer groups with what they are about to process, its idempotent producers, and its entries by id. Knows
 * nothing of commands. Groups, consumers and pending entries: stream_group.h. Producers: stream_producer.h. */
#ifndef LOCKSTEP_STORE_VALUE_STREAM_STREAM_H
#define LOCKSTEP_STORE_VALUE_STREAM_STREAM_H

#include "store/value/value.h"

struct stream_id {
    uint64_t ms, seq;
};
#define STREAM_ID_MAX ((struct stream_id){UINT64_MAX, UINT64_MAX})

/* Compares two ids, and returns as memcmp does. */
int stream_id_compare(struct stream_id a, struct stream_id b);
/* These step to the next or the previous id. They return false if there is none. */
bool stream_id_next(struct stream_id *id);
bool stream_id_previous(struct stream_id *id);

/* --- Elements ----------------------------------------------------------------------------------------------------- */

/* The kinds of elements, in their order, except that entries come last. The first byte of an element is its kind: part
 * of the format. A kind with sections has one for each group, consumer or producer, by its number. */
enum stream_kind {
    STREAM_HEAD,     /* exactly one */
    STREAM_GROUP,    /* by name */
    STREAM_CONSUMER, /* in a section for each group, by name */
    STREAM_NAME,     /* a consumer's name: the only element in its section */
    STREAM_PENDING,  /* delivered, and not acknowledged: in a section for each group, by id */
    STREAM_TAKEN,    /* pending entries again, in a section for each consumer */
    STREAM_ENTRY,    /* by id */
    /* From LEVEL_STREAMS on: */
    STREAM_ACTIVE, /* when a consumer last got an entry, if that is not when it was last seen: alone in its section */
    STREAM_PRODUCERS, /* settings and counters of all producers: at most one */
    STREAM_PRODUCER,  /* by name */
    STREAM_SENT,      /* idempotency records: in a section for each producer, by idempotent id */
    STREAM_SENT_AT    /* idempotency records again, the oldest first */
};

/* Counts the elements of this kind and section. `section` is 0 for kinds without sections. */
uint64_t stream_count(const struct value *stream, enum stream_kind kind, uint64_t section);
/* Counts the elements of the stream that come before this section. */
uint64_t stream_rank(const struct value *stream, enum stream_kind kind, uint64_t section);
/* Puts `cursor` on the section's first element, or returns false if it is empty. stream_next walks through the rest. */
bool stream_first(const struct value *stream, enum stream_kind kind, uint64_t section, struct cursor *cursor);
bool stream_next(struct cursor *cursor);

/* --- The head ----------------------------------------------------------------------------------------------------- */

/* What a stream remembers beside its entries. */
struct stream_head {
    struct stream_id last;    /* the highest id that was ever added or set */
    struct stream_id deleted; /* the highest id that XDEL has removed */
    uint64_t added;           /* entries that were ever added */
    uint64_t numbers;         /* groups and consumers that were ever made: each has one as its number */
};
/* Reads the head, which is all zeros if there is no such stream. */
void stream_head_read(const struct value *stream, struct stream_head *head);
/* Writes the head, and creates the stream if there is none. */
void stream_head_write(struct value_change *stream, const struct stream_head *head);

/* --- Entries ------------------------------------------------------------------------------------------------------ */

/* Returns the number of entries in the stream. */
uint64_t stream_length(const struct value *stream);
/* Puts `cursor` on the first entry whose id is not below this one. Returns true if it has exactly this id. */
bool stream_seek(const struct value *stream, struct stream_id id, struct cursor *cursor);
/* Gets the id of the newest entry. If there is none, gets 0-0 and returns false. */
bool stream_last_id(const struct value *stream, struct stream_id *id);
/* True if the stream has entries with higher ids. */
bool stream_has_after(const struct value *stream, struct stream_id id);
/* Gets the id of the entry in `element`, and returns its fields: alternating names and values, as a run
 * (store/value/tree/packed.h) up to `end`. */
const uint8_t *stream_entry_read(struct iovec element, struct stream_id *id, const uint8_t **end);
/* Appends an entry, whose `id` must be above all others. The fields must not point into the stream. */
void stream_append(struct value_change *stream, struct stream_id id, const struct iovec *fields, unsigned n);

#endif
