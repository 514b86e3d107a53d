/* Events of the change feed: their bytes in memory and in files (docs/internals/FORMATS.md, section Change feed), and
 * what clients get. Owns nothing. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_FEED_EVENT_H
#define LOCKSTEP_LOCKSTEPD_FEED_EVENT_H

#include <stdbool.h>

#include "net/resp.h"
#include "store/store.h"

/* Strings above this come as commands, and what is larger than the second bound does not come at all. */
#define FEED_VALUE_BYTES_MAX ((size_t)64 * 1024)
#define FEED_EVENT_BYTES_MAX ((size_t)1024 * 1024)

/* A place in the feed: the client knows all events up to this one. The two events of a RENAME have the same revision,
 * and are part 0 and 1 of it. */
struct feed_position {
    uint64_t revision;
    uint64_t part; /* FEED_ALL_PARTS: it knows all events of the revision */
};
#define FEED_ALL_PARTS UINT64_MAX

/* Append the event that tells of a change. If memory is exhausted, `to` has failed. Only inside of the observer's
 * function. Returns where the event begins in `to`. */
size_t feed_event_add(struct resp_buffer *to, const struct store_change *change, unsigned part);
/* The same for revisions up to this one that belong to no key of a client, as the receipts of IDMP. */
size_t feed_event_add_mark(struct resp_buffer *to, uint64_t revision);
/* The event at `at` ends a transaction. */
void feed_event_end(struct resp_buffer *events, size_t at);

/* Are these bytes from a file whole transactions? */
bool feed_events_are_valid(const void *events, size_t len);

/* Looks for events under some prefixes, and writes them as entries of a stream. Begins with zeros, but for the public
 * fields and an initialised buffer. */
struct feed_search {
    /* public */
    const struct iovec *prefixes; /* borrowed. An empty one: everything, also what changes no key of a client */
    unsigned n_prefixes;
    /* Gets the name of each changed key, instead of an entry. iov_base NULL: any key may have changed. On any thread.
     */
    void (*take)(struct feed_search *search, struct iovec name);
    struct feed_position position; /* everything up to here has been looked at. In the beginning: what the client has */
    uint64_t count_max;            /* events that are wanted. A transaction comes whole, or not at all, but for ... */
    size_t bytes_max;              /* ... the first one */
    struct resp_buffer entries;    /* each is an array of its id and its fields */
    /* public, read only */
    uint64_t count; /* of entries */
};
/* Go on with these events, which are whole transactions, in order. False: enough was found. */
bool feed_search_in(struct feed_search *search, const void *events, size_t len);

#endif
