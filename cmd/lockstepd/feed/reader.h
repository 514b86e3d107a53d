/* Searches the feed of one group incrementally. Events that are only in files are searched on another thread. Loop
 * thread only, except for the callbacks of `search`. */
#ifndef LOCKSTEP_LOCKSTEPD_FEED_READER_H
#define LOCKSTEP_LOCKSTEPD_FEED_READER_H

#include <uv.h>

#include "cmd/lockstepd/feed/feed.h"
#include "cmd/lockstepd/util/disk_work.h"

/* Embedded by its owner. Begins with zeros, but for the public fields. */
struct feed_reader {
    /* public: set before the first feed_reader_go */
    struct feed_search search;
    /* The other thread is done. Call feed_reader_go again, or release the memory after feed_reader_stop. */
    void (*ready)(struct feed_reader *reader);
    /* private */
    struct disk_work work;
    bool is_busy;
    bool enough; /* the other thread has found what is wanted */
    char *dir;
    struct feed_location places[FEED_LOCATIONS];
    unsigned n_places, n_read;
};

/* As feed_search. FEED_IN_FILES: another thread searches, and `ready` will be called. `dir` is the folder of the group.
 * If memory is exhausted, search.entries has failed. */
enum feed_outcome feed_reader_go(struct feed_reader *reader, uv_loop_t *loop, struct feed *feed, const char *dir);
bool feed_reader_is_busy(const struct feed_reader *reader);
/* False: the other thread still uses the reader and all that `search` borrows, until `ready` is called. Otherwise the
 * reader holds nothing any more, but for search.entries. */
bool feed_reader_stop(struct feed_reader *reader);

#endif
