/* The change feed of one group on this node: every change of its dataset as an event, the last ones in a ring of files
 * (ring.h). Each node makes the events of what it applies, so all nodes have the same ones, and nothing of them is in
 * the log. Sessions search them for clients (session/waiting/follow.h). Loop thread only.
 *
 *   the store changes         the event goes into the open block, in memory
 *   the transaction ends      clients may see its events
 *   the block is full         it goes into the ring
 *   a snapshot is taken       the ring becomes durable up to there, before the log is compacted
 *   the node starts again     the log is applied again, and makes the events that the ring lacks
 *   a snapshot is installed   the events up to there are missing: the ring begins anew */
#ifndef LOCKSTEP_LOCKSTEPD_FEED_FEED_H
#define LOCKSTEP_LOCKSTEPD_FEED_FEED_H

#include "cmd/lockstepd/feed/event.h"
#include "cmd/lockstepd/feed/ring.h"
#include "net/list.h"

/* The setting of the cluster that turns the feed on: `yes` or `no`. */
#define FEED_SETTING "feed"

struct feed;

struct feed_config {
    uv_loop_t *loop;
    struct store *store; /* borrowed until feed_close */
    const char *dir;     /* the group's folder; copied */
    const uint8_t *group;
    uint64_t bytes_max; /* size limit of the files; 0: this node has no feed */
    struct log *log;    /* borrowed until `closed` of feed_close */
};

/* Returns a new feed, or NULL if memory runs out. */
struct feed *feed_new(const struct feed_config *config);
/* `closed` may be called before this function returns. */
void feed_close(struct feed *feed, void (*closed)(void *ctx), void *ctx);
void feed_resize(struct feed *feed, uint64_t bytes_max);

/* Start or stop recording changes if the cluster's setting has changed. Called before each entry is applied, so that
 * all nodes begin with the same change. */
void feed_follow(struct feed *feed);
/* Call after a drop. If the files have events of a request that will never be applied, the feed begins anew. */
void feed_forget_unapplied(struct feed *feed);

struct feed_status {
    bool is_on;
    uint64_t begin, end; /* the feed has all revisions above `begin`, up to `end` */
    uint64_t bytes;      /* the size of the feed's files */
    bool is_behind;      /* after a start, the node has not yet applied all changes that the feed had recorded */
};
/* `feed` may be NULL, for a group without a feed in tests. */
void feed_status(const struct feed *feed, struct feed_status *figures);

/* Start a sync, for a snapshot of the current dataset. Before the log is compacted, feed_is_durable must be true for
 * the snapshot's revision. */
void feed_sync(struct feed *feed);
bool feed_is_durable(const struct feed *feed, uint64_t revision);

/* Whoever waits for further events embeds this struct. `ready` is called once, while an entry is applied. */
struct feed_listener {
    void (*ready)(struct feed_listener *listener);
    struct list link; /* list_remove cancels the wait */
};
void feed_listen(struct feed *feed, struct feed_listener *listener);

enum feed_outcome {
    FEED_ENOUGH,   /* the search has found as much as it wanted */
    FEED_AT_END,   /* there are no further events yet */
    FEED_MORE,     /* not done: call it again later, so that others need not wait */
    FEED_IN_FILES, /* read these blocks on another thread (feed_ring_read), search them, and go on */
    FEED_GONE      /* the ring no longer has this position: see feed_status */
};
#define FEED_LOCATIONS 16u
/* Search in memory from search->position on. */
enum feed_outcome feed_search(struct feed *feed, struct feed_search *search,
                              struct feed_location places[FEED_LOCATIONS], unsigned *n);
/* Report that this block could not be read. Does nothing if the ring has dropped the block meanwhile. */
void feed_damaged(struct feed *feed, const struct feed_location *place);

#endif
