#include "store/speculation/overlay_names.h"

#include <stdlib.h>
#include <string.h>

#include "base/refusable.h"
#include "store/entry/allocate.h"

#define NAMES_FIRST 64u
#define BYTES_KEPT ((size_t)256 * 1024)

struct overlay_name *overlay_names_slot(const struct overlay *o, uint64_t hash, unsigned database, struct iovec name)
{
    size_t i = hash & (o->names_capacity - 1);
    for (;; i = (i + 1) & (o->names_capacity - 1)) {
        struct overlay_name *at = &o->names[i];
        if (at->at == 0 || (at->hash == hash && at->database == database && at->len == name.iov_len &&
                            memcmp(o->bytes + at->at - 1, name.iov_base, name.iov_len) == 0)) {
            return at;
        }
    }
}

static void names_grow(struct overlay *o)
{
    struct overlay_name *old = o->names;
    const size_t capacity = o->names_capacity;
    o->names_capacity = capacity == 0 ? NAMES_FIRST : capacity * 2;
    o->names = must_calloc(o->names_capacity, sizeof *o->names);
    for (size_t i = 0; i < capacity; i++) {
        if (old[i].at != 0) {
            size_t to = old[i].hash & (o->names_capacity - 1);
            while (o->names[to].at != 0) {
                to = (to + 1) & (o->names_capacity - 1);
            }
            o->names[to] = old[i];
        }
    }
    free(old);
}

static bool is_full(const struct overlay *o)
{
    return o->n_names >= o->names_capacity / 2;
}

bool overlay_names_reserve(struct overlay *o)
{
    const size_t bytes = is_full(o) ? 2 * o->names_capacity * sizeof *o->names : 0;
    if (!o->is_refused && !refusable_fits(0, bytes) && o->state.reserve_mapping != NULL) {
        o->is_refused = !o->state.reserve_mapping(o->view.speculation, bytes); /* which also aborts the request */
    }
    return !o->is_refused;
}

static size_t bytes_add(struct overlay *o, struct iovec name)
{
    const size_t at = o->bytes_len;
    if (o->bytes_capacity - at < name.iov_len) {
        o->bytes_capacity = 2 * (at + name.iov_len) + 1024;
        o->bytes = must_realloc(o->bytes, o->bytes_capacity);
    }
    if (name.iov_len > 0) {
        memcpy(o->bytes + at, name.iov_base, name.iov_len);
    }
    o->bytes_len += name.iov_len;
    return at + 1;
}

struct overlay_name *overlay_names_touch(struct overlay *o, unsigned database, struct iovec name, bool *is_new)
{
    const uint64_t hash = store_key_hash(o->beneath, name) + database;
    if (is_full(o)) {
        names_grow(o);
    }
    struct overlay_name *at = overlay_names_slot(o, hash, database, name);
    *is_new = at->at == 0;
    if (*is_new) {
        *at = (struct overlay_name){.hash = hash, .database = database, .len = name.iov_len, .at = bytes_add(o, name)};
        o->n_names++;
    }
    return at;
}

void overlay_names_clear(struct overlay *o)
{
    for (size_t i = 0; i < o->names_capacity && o->has_pages; i++) {
        free(o->names[i].pages);
    }
    o->has_pages = false;
    if (o->names_capacity > OVERLAY_NAMES_KEPT) {
        free(o->names);
        o->names = NULL;
        o->names_capacity = 0;
    } else if (o->n_names > 0) {
        memset(o->names, 0, o->names_capacity * sizeof *o->names);
    }
    if (o->bytes_capacity > BYTES_KEPT) {
        free(o->bytes);
        o->bytes = NULL;
        o->bytes_capacity = 0;
    }
    o->n_names = 0;
    o->bytes_len = 0;
}
