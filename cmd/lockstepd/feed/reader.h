/* Searches the feed of one group incrementally. Events that are only in files are searched on another thread. Loop
 * thread only, except for the callbacks of `search`. */
#ifndef LOCKSTEP_LOCKSTEPD_FEED_READER_H
#define LOCKSTEP_LOCKSTEPD_FEED_READER_H

#include <uv.h>

#include "cmd/lockstepd/feed/feed.h"
#include "cmd/lockstepd/util/disk_work.h"

/* The owner embeds this struct, zeroes it, and sets the public fields. */
struct feed_reader {
    /* public: set before the first feed_reader_go */
    struct feed_search search;
    /* Called when the other thread is done. Call feed_reader_go again, or release the memory after feed_reader_stop. */
    void (*ready)(struct feed_reader *reader);
    /* private */
    struct disk_work work;
    bool is_busy;
    bool enough; /* the other thread has found what is wanted */
    char *dir;
    struct feed_location places[FEED_LOCATIONS];
    unsigned n_places, n_read;
};

/* Searches like feed_search. If it returns FEED_IN_FILES, another thread is searching, and `ready` will be called.
 * `dir` is the folder of the group. If memory runs out, search.entries is marked as failed. */
enum feed_outcome feed_reader_go(struct feed_reader *reader, uv_loop_t *loop, struct feed *feed, const char *dir);
bool feed_reader_is_busy(const struct feed_reader *reader);
/* Releases all that the reader holds except search.entries, and returns true. Returns false instead while the other
 * thread still uses the reader and all that `search` borrows, which lasts until `ready` is called. */
bool feed_reader_stop(struct feed_reader *reader);

#endif
