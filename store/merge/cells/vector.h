/* Inside store/merge/: version vectors (docs/internals/MERGE.md). Pure. */
#ifndef LOCKSTEP_STORE_MERGE_CELLS_VECTOR_H
#define LOCKSTEP_STORE_MERGE_CELLS_VECTOR_H

#include "store/merge.h"
#include "store/merge/buffer.h"

struct dot {
    uint32_t origin;
    uint64_t timestamp;
};

/* The highest timestamp that was seen of each origin, in the order of origins. No timestamp is 0. Only the first `n`
 * count, so use vector_copy instead of an assignment. */
struct vector {
    unsigned n;
    struct dot at[STORE_MERGE_ORIGINS_MAX];
};

/* Returns the highest timestamp seen from `origin`, or 0 if none. */
static inline uint64_t vector_get(const struct vector *vector, uint32_t origin)
{
    for (unsigned i = 0; i < vector->n; i++) {
        if (vector->at[i].origin == origin) {
            return vector->at[i].timestamp;
        }
    }
    return 0;
}

static inline bool vector_has_seen(const struct vector *vector, struct dot dot)
{
    return vector_get(vector, dot.origin) >= dot.timestamp;
}

static inline void vector_copy(struct vector *to, const struct vector *from)
{
    to->n = from->n;
    memcpy(to->at, from->at, from->n * sizeof *from->at);
}

/* True if `vector` has seen every dot that `other` has. */
bool vector_covers(const struct vector *vector, const struct vector *other);
/* Both raise `vector` to include the argument. They return false if a new origin did not fit, and was left out. */
bool vector_raise(struct vector *vector, struct dot dot);
bool vector_join(struct vector *vector, const struct vector *other);

/* Writes the entries that `base` has not seen. All are written if `base` is NULL. */
void vector_write(struct buffer *to, const struct vector *vector, const struct vector *base);
void vector_read(struct reader *r, struct vector *vector);

#endif
