#include "store/merge/cells/vector.h"

bool vector_covers(const struct vector *vector, const struct vector *other)
{
    for (unsigned i = 0; i < other->n; i++) {
        const bool is_aligned = i < vector->n && vector->at[i].origin == other->at[i].origin; /* as a rule */
        if (is_aligned ? vector->at[i].stamp < other->at[i].stamp : !vector_has_seen(vector, other->at[i])) {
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
        vector->at[i].stamp = dot.stamp > vector->at[i].stamp ? dot.stamp : vector->at[i].stamp;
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
        if (!vector_has_seen(vector, other->at[i])) {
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
            buffer_add_fixed(to, vector->at[i].stamp, STAMP_BYTES);
            to->data[count_at]++;
        }
    }
}

void vector_read(struct reader *r, struct vector *vector)
{
    const uint64_t n = take_fixed(r, 1);
    r->ok = r->ok && n <= STORE_MERGE_ORIGINS_MAX;
    for (vector->n = 0; r->ok && vector->n < n; vector->n++) {
        struct dot *dot = &vector->at[vector->n];
        dot->origin = take_origin(r);
        dot->stamp = take_fixed(r, STAMP_BYTES);
        r->ok = r->ok && dot->stamp > 0 && (vector->n == 0 || dot[-1].origin < dot->origin);
    }
}
