/* Follows the change feed of all shards, also new ones, so that the changes of each key stay in order. Owns the
 * connections, and knows nothing of what becomes of the changes and the positions. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_FEED_READER_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_FEED_READER_H

#include "cmd/lockstep/cluster/feed_entry.h"
#include "cmd/lockstep/cluster/feed_source.h"

#define FEED_STREAM "__feed__:"

struct feed_shard {
    struct feed_source source;
    uint64_t connected_ms;
    bool is_adopting;             /* a stored position has got a history id, and no node has accepted it yet */
    uint64_t retry_ms;            /* the shard is not asked before this time */
    uint64_t asked, held, at_end; /* flags, each of which counts as set while it equals the reader's `round` */
    uint64_t end, end_ms;         /* the shard's revision, and the Unix time at which it was read */
    uint64_t current_ms;          /* the latest end_ms whose revision the reader has reached */
};

enum feed_failure {
    FEED_FAILURE_OTHER,
    FEED_FAILURE_DOWN,   /* for a long time no node has answered that may have the next change */
    FEED_FAILURE_OFF,    /* the nodes keep no changes */
    FEED_FAILURE_GAP,    /* changes are gone for good */
    FEED_FAILURE_FOREIGN /* the stored positions belong to another history */
};

/* Zero-initialize this struct, except for the public fields. Texts are borrowed. Set stored positions before
 * feed_reader_init; after that call the struct must not move. */
struct feed_reader {
    /* public */
    struct seeds seeds;
    const char *stream; /* FEED_STREAM and the prefix */
    const char *region; /* the region in which a merge prefix is read, or NULL */
    uint32_t timeout_ms;
    bool once;         /* read from the leaders, and don't wait for changes */
    bool is_connector; /* print nothing, and measure the lag */
    struct feed_positions positions;
    bool has_begun;                     /* the positions were loaded, or came from a node */
    const char *remedy;                 /* advice if the positions belong to another history (continuity.h) */
    void (*warns)(const char *message); /* called at most once, if stored positions have no history id */
    /* public, read only */
    unsigned shard;              /* the shard that sent the last reply */
    struct reply_cursor entries; /* the cursor before the next entry of that reply */
    int64_t n_entries;           /* entries left in that reply */
    struct feed_shard at[STORE_SHARDS_MAX];
    json_t *shards; /* the last reply to LOCKSTEP SHARD STATUS; NULL: there is one shard */
    enum feed_failure failure;
    char error[FEED_ERROR_MAX];
    /* private */
    char group[NODE_GROUP_NAME_MAX]; /* with regions: the prefix's owner, to which `shards` is narrowed */
    bool may_warn;
    uint64_t round;    /* incremented after each move, since any shard may then have changes again */
    uint64_t stuck_ms; /* since when a move has waited while no shard had changes; 0: no move is stuck */
};

void feed_reader_init(struct feed_reader *reader);
void feed_reader_fini(struct feed_reader *reader);

/* This optional call makes one attempt to ask the first shard's leader for the end of its feed. With FEED_SOME, no
 * position is FEED_NOW any more, and the first shard's source names the cluster. Other outcomes are as for
 * feed_reader_poll. */
enum feed_outcome feed_reader_begin(struct feed_reader *reader);
/* If no entries are left, waits up to about `wait_ms` for a reply. Returns FEED_SOME if there are entries, or only new
 * positions to store. After FEED_LOST or FEED_GONE, `error` says why the reader left a node; call again. After
 * FEED_FAILED, `failure` and `error` say why. */
enum feed_outcome feed_reader_poll(struct feed_reader *reader, unsigned wait_ms);
/* Advances the positions past the next entry, which ends at `after`. A move that has to wait ends the reply instead. */
void feed_reader_pass(struct feed_reader *reader, const struct feed_entry *entry, const struct reply_cursor *after);

/* True if every shard has reported that it has no further changes. */
bool feed_reader_is_at_end(const struct feed_reader *reader);
/* Returns the Unix time before which all changes were passed, or 0 if that is unknown. Sets `*backlog` to the number of
 * revisions that are known to follow. Needs `is_connector`. */
uint64_t feed_reader_current_ms(const struct feed_reader *reader, uint64_t *backlog);

#endif
