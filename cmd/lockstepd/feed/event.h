/* Events of the change feed: their bytes in memory and in files (docs/internals/FORMATS.md, section Change feed), and
 * what clients get. Owns nothing. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_FEED_EVENT_H
#define LOCKSTEP_LOCKSTEPD_FEED_EVENT_H

#include <stdbool.h>

#include "net/resp.h"
#include "store/store.h"

/* A string above the first limit is sent as its command, not its value. An event above the second is not sent. */
#define FEED_VALUE_BYTES_MAX ((size_t)64 * 1024)
#define FEED_EVENT_BYTES_MAX ((size_t)1024 * 1024)

/* A position in the feed: the client has seen all events up to this one. The two events of a RENAME have the same
 * revision, and are its parts 0 and 1. */
struct feed_position {
    uint64_t revision;
    uint64_t part; /* the last part seen, or FEED_ALL_PARTS if the client has seen the whole revision */
};
#define FEED_ALL_PARTS UINT64_MAX

/* Append the event for a change, and return its offset in `to`. Call it only from the store's observer callback. If
 * memory is exhausted, `to` is marked as failed. */
size_t feed_event_add(struct resp_buffer *to, const struct store_change *change, unsigned part);
/* Append a marker for revisions up to this one that change no client's key, such as idempotency records. */
size_t feed_event_add_mark(struct resp_buffer *to, uint64_t revision);
/* Mark the event at offset `at` as the last one of its transaction. */
void feed_event_end(struct resp_buffer *events, size_t at);

/* True if these bytes, which were read from a file, are whole transactions. */
bool feed_events_are_valid(const void *events, size_t len);

/* Searches for events under some prefixes, and writes them as entries of a stream. The owner zeroes it, sets the public
 * fields and initialises the buffer. */
struct feed_search {
    /* public */
    /* The prefixes are borrowed. An empty prefix matches all events, even those that change no client's key. */
    const struct iovec *prefixes;
    unsigned n_prefixes;
    /* A bit for each database whose keys are left out. If any is set, events that change no key are left out, too. */
    uint32_t hidden_databases;
    /* If set, this gets each changed key's name instead of an entry, on any thread. iov_base is NULL if any key may
     * have changed. */
    void (*take)(struct feed_search *search, struct iovec name);
    struct feed_position position; /* how far the search has come; initially the client's position */
    uint64_t count_max;            /* events wanted. A transaction is returned whole or not at all */
    size_t bytes_max;              /* limit of `entries`. The first transaction may exceed both limits */
    struct resp_buffer entries;    /* each is an array of its id and its fields */
    /* public, read only */
    uint64_t count; /* the number of entries */
};
/* Continues the search in these events, which are whole transactions, in order. Returns true if more are wanted. */
bool feed_search_in(struct feed_search *search, const void *events, size_t len);

#endif
