#include "store/merge/cells/vector.h"

bool vector_covers(const struct vector *vector, const struct vector *other)
{
    for (unsigned i = 0; i < other->n; i++) {
        const bool is_aligned = i < vector->n && vector->at[i].origin == other->at[i].origin; /* the common case */
        if (is_aligned ? vector->at[i].timestamp < other->at[i].timestamp : !vector_has_seen(vector, other->at[i])) {
            return false;
        }
    }
    return true;
}

bool vector_raise(struct vector *vector, struct dot dot)
{
    unsigned i = 0;
    while (i < vector->n && vector->at[i].origin < dot.origin) {
        i++;
    }
    if (i < vector->n && vector->at[i].origin == dot.origin) {
        vector->at[i].timestamp = dot.timestamp > vector->at[i].timestamp ? dot.timestamp : vector->at[i].timestamp;
        return true;
    }
    if (vector->n == STORE_MERGE_ORIGINS_MAX) {
        return false;
    }
    memmove(&vector->at[i + 1], &vector->at[i], (vector->n - i) * sizeof dot);
    vector->at[i] = dot;
    vector->n++;
    return true;
}

bool vector_join(struct vector *vector, const struct vector *other)
{
    bool fits = true;
    for (unsigned i = 0; i < other->n; i++) {
        if (i < vector->n && vector->at[i].origin == other->at[i].origin) { /* the common case */
            vector->at[i].timestamp =
                other->at[i].timestamp > vector->at[i].timestamp ? other->at[i].timestamp : vector->at[i].timestamp;
        } else if (other->at[i].timestamp != 0) {
            fits = vector_raise(vector, other->at[i]) && fits;
        }
    }
    return fits;
}

void vector_write(struct buffer *to, const struct vector *vector, const struct vector *base)
{
    const size_t count_at = to->len;
    buffer_add_fixed(to, 0, 1);
    for (unsigned i = 0; i < vector->n; i++) {
        if (base == NULL || !vector_has_seen(base, vector->at[i])) {
            buffer_add_fixed(to, vector->at[i].origin, ORIGIN_BYTES);
            buffer_add_fixed(to, vector->at[i].timestamp, TIMESTAMP_BYTES);
            to->data[count_at]++;
        }
    }
}

/* This works on a local copy of the reader, which can stay in registers. */
void vector_read(struct reader *r, struct vector *vector)
{
    struct reader from = *r;
    const uint64_t n = take_fixed(&from, 1);
    unsigned i = 0;
    from.ok = from.ok && n <= STORE_MERGE_ORIGINS_MAX;
    for (uint32_t previous = 0; from.ok && i < n; i++) {
        const uint32_t origin = (uint32_t)take_fixed(&from, ORIGIN_BYTES);
        const uint64_t timestamp = take_fixed(&from, TIMESTAMP_BYTES);
        from.ok = from.ok && timestamp > 0 && origin > previous;
        vector->at[i] = (struct dot){origin, timestamp};
        previous = origin;
    }
    vector->n = i;
    *r = from;
}
