/* Inside store/: sorted sets. An element is a score and the name of the member. Elements are in the order of their
 * scores, and those of one score in the order of their names, as bytes. Scores compare as numbers: -0 equals 0. A NaN
 * is never stored. Knows nothing of commands.
 *
 * A score is written in 1 to 9 bytes (docs/internals/FORMATS.md, section Collections). Large sorted sets have an index
 * of the names' hashes with the scores: it leads from a member to its element. */
#ifndef LOCKSTEP_STORE_VALUE_ZSET_H
#define LOCKSTEP_STORE_VALUE_ZSET_H

#include "store/value/value.h"

struct zset_member {
    double score;
    struct iovec name;
};
void zset_member_read(struct zset_member *member, struct iovec element);

/* These return marks for tree_prefetch: that of a score, and that of a name in the index of a large set. */
uint64_t zset_mark(double score);
uint64_t zset_large_hash(const struct large *zset, struct iovec name);
/* Gets the mark of a member's score, once a search has reached its name's leaf in the index. False if it is absent. */
bool zset_prefetch_mark(const struct tree_prefetch_item *search, uint64_t *mark);

/* Puts `cursor` on a member. Returns false if there is none of this name. */
bool zset_find(const struct value *zset, struct iovec name, struct cursor *cursor);

/* As zset_find. For a large set it also sets `index` for zset_move, valid until the next change. */
bool zset_find_to_move(const struct value *zset, struct iovec name, struct cursor *cursor, struct cursor *index);

/* Returns the score to store for a member that is added or changed. It differs from `score` only for -0, whose sign
 * Redis drops in sorted sets that it encodes as a listpack. */
double zset_stored_score(const struct value *zset, struct iovec name, double score);
/* Applies zset_stored_score to all members of a new sorted set, once it is complete. */
void zset_forget_signs(struct value_change *zset);

/* Adds a member that is not in the set. */
void zset_insert(struct value_change *zset, struct iovec name, double score);
/* Changes the score of the member at `cursor`. `index` comes from zset_find_to_move, or is NULL. */
void zset_move(struct value_change *zset, const struct cursor *cursor, const struct cursor *index, struct iovec name,
               double score);

/* A range bound: before the elements with this score, or `after` them. */
struct zset_border {
    double score;
    bool after;
};
/* Returns how many elements come before the border, and puts `cursor` on the first one after it. */
uint64_t zset_seek(const struct value *zset, const struct zset_border *border, struct cursor *cursor);

/* Large sets can be walked in the order of the names' hashes, which a member keeps when its score changes. `cursor` is
 * for these functions and cursor_next alone. */
uint64_t zset_hash(const struct value *zset, struct iovec name); /* 48 bits */
/* Puts `cursor` on the first member whose hash is not below `hash`. Returns false if there is none. */
bool zset_hashed_seek(const struct value *zset, uint64_t hash, struct cursor *cursor);
void zset_hashed_read(const struct cursor *cursor, uint64_t *hash, double *score);

#endif
