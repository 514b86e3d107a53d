/* Where a follower of the change feed is in each shard, and the file that keeps this (docs/internals/FORMATS.md,
 * section Change feed). Decides when a move may be passed, so that the changes of a key stay in order. Knows nothing of
 * nodes.
 *
 * A cluster with one shard is shard 0 with all slots. A shard is followed while it has slots, or is about to get some:
 * so the follower learns of a new shard from the feed of the one that gives it slots. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_FEED_PLACES_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_FEED_PLACES_H

#include <stdio.h>

#include "store/slots.h"

#define FEED_POSITION_BYTES 48u
#define FEED_NOW "$"
#define FEED_SHARD_BEGIN "1" /* the position before all events of a further shard */

struct feed_place {
    char position[FEED_POSITION_BYTES];
    unsigned slots;    /* that the shard owns at that position */
    uint64_t since_ms; /* a shard of this number that has joined later is another one */
    uint64_t history;  /* the id of the group whose feed was read, or of the shard's first group; 0: unknown */
    /* The `give` of this shard that was passed, while its `open` was not. Epoch 0: there is none. */
    unsigned target;
    uint64_t epoch;
};

struct feed_places {
    struct feed_place at[STORE_SHARDS_MAX];
};

/* An event `give` or `open`. */
struct feed_move {
    bool is_open;
    unsigned source, target, slots;
    uint64_t epoch;
};

bool feed_is_position(const char *text);
/* Those of a cluster with one shard. */
void feed_places_init(struct feed_places *places, const char *position);
/* Can this shard have changes that are still to come? */
bool feed_places_need(const struct feed_places *places, unsigned shard);
/* False: the event must wait for one of another shard. Source and target are below STORE_SHARDS_MAX. */
bool feed_places_pass(struct feed_places *places, const struct feed_move *move);

/* The lines of the file. False: they are malformed, or can't be written. */
bool feed_places_read(struct feed_places *places, FILE *file);
bool feed_places_write(const struct feed_places *places, FILE *file);

enum feed_load { FEED_LOADED, FEED_NO_FILE, FEED_UNREADABLE /* see errno */, FEED_MALFORMED };
enum feed_load feed_places_load(struct feed_places *places, const char *path);
/* The file always holds the old places or the new ones, also after a crash. False: errno says why. */
bool feed_places_save(const struct feed_places *places, const char *path);

#endif
