/* Reads and prints the entries of the change feed in a reply to XREAD. Borrows the reply. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_FEED_ENTRY_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_FEED_ENTRY_H

#include "cmd/lockstep/client/reply.h"
#include "cmd/lockstep/cluster/feed_positions.h"
#include "store/together.h"

enum feed_entry_kind { FEED_ENTRY_CHANGE, FEED_ENTRY_MARK, FEED_ENTRY_JOIN, FEED_ENTRY_MOVE };

struct feed_entry {
    /* public */
    char id[FEED_POSITION_BYTES];
    enum feed_entry_kind kind;
    uint64_t joined_ms;    /* valid only for FEED_ENTRY_JOIN */
    struct feed_move move; /* valid only for FEED_ENTRY_MOVE */
    /* private */
    struct reply_cursor fields;
    int64_t n_items;
};

/* Moves the cursor from the start of a reply to the first entry. Returns the number of entries, or -1 if the reply has
 * another shape. */
int64_t feed_entries_begin(struct reply_cursor *cursor);
/* Reads the next entry. Returns false if it is malformed. */
bool feed_entry_read(struct reply_cursor *cursor, struct feed_entry *entry);
/* Prints the entry on one line. `shard` is the name of its shard, or "" if the cluster has only one. */
void feed_entry_print(FILE *out, const struct feed_entry *entry, const char *shard, bool as_json);

/* The keys that the flush of one shard has removed. */
struct feed_flush {
    /* private */
    struct slot_set slots;
    struct together together;
};

/* Parses an entry's fields `slots` and `together`. Returns false if they are malformed. */
bool feed_flush_read(struct feed_flush *flush, struct iovec slots, struct iovec together);
bool feed_flush_has(const struct feed_flush *flush, struct iovec key);

#endif
