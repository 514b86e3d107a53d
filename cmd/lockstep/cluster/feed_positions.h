/* A change feed consumer's position in each shard, and the file that stores the positions (docs/internals/FORMATS.md,
 * section Change feed). Decides when the consumer may advance past a slot migration, so that the changes of a key stay
 * in order. Knows nothing of nodes. A cluster with one shard is shard 0 with all slots. A shard is followed while it
 * has slots, or is about to get some: so the consumer learns of a new shard from the feed of the shard that gives it
 * slots. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_FEED_POSITIONS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_FEED_POSITIONS_H

#include <stdio.h>

#include "store/slots.h"

#define FEED_POSITION_BYTES 48u
#define FEED_NOW "$"
#define FEED_SHARD_BEGIN "1" /* the position before all events, in any shard but the first */

struct feed_shard_position {
    char position[FEED_POSITION_BYTES];
    unsigned slots;    /* how many slots the shard owns at that position */
    uint64_t since_ms; /* a shard with this number that joined after this time is a different shard */
    uint64_t history;  /* the id of the group whose feed was read, or of the shard's first group; 0: unknown */
    /* The consumer has passed this shard's `give` event, but not the target's `open` yet. Epoch 0: no such event. */
    unsigned target;
    uint64_t epoch;
};

struct feed_positions {
    struct feed_shard_position at[STORE_SHARDS_MAX];
};

/* A `give` or `open` event: slots leave one shard, or become usable in another. */
struct feed_move {
    bool is_open;
    unsigned source, target, slots;
    uint64_t epoch;
};

bool feed_is_position(const char *text);
/* Initializes the positions for a cluster with one shard. */
void feed_positions_init(struct feed_positions *positions, const char *position);
/* True if this shard's feed may still deliver changes. */
bool feed_positions_need(const struct feed_positions *positions, unsigned shard);
/* Advances past a move. Returns false if an event of another shard must come first. The move's source and target must
 * be below STORE_SHARDS_MAX. */
bool feed_positions_pass(struct feed_positions *positions, const struct feed_move *move);

/* These read and write the lines of the positions file. They return false for malformed lines or a failed write. */
bool feed_positions_read(struct feed_positions *positions, FILE *file);
bool feed_positions_write(const struct feed_positions *positions, FILE *file);

enum feed_load { FEED_LOADED, FEED_NO_FILE, FEED_UNREADABLE /* see errno */, FEED_MALFORMED };
enum feed_load feed_positions_load(struct feed_positions *positions, const char *path);
/* Replaces the file atomically and durably. On failure, errno says why. */
bool feed_positions_save(const struct feed_positions *positions, const char *path);

#endif
