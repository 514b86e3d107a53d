#include "store/value/json/names.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/keyspace/state.h"
#include "store/value/json/document.h"

/* Comparing all pairs of up to this many names is faster than hashing them. */
#define FEW_NAMES 12u
/* A flag in a hash slot: the member is already in the new text. */
#define WRITTEN (UINT32_C(1) << 31)

/* A hash table whose slots hold the number of the last member of each name, from 1. */
struct members {
    struct json_buffer *text;
    const struct json_name *names;
    size_t n;
    struct store *store;
    uint32_t *slots;
    size_t mask;
};

static inline bool is_same(const char *text, struct json_name a, struct json_name b)
{
    return a.len == b.len && text[a.at + 1] == text[b.at + 1] && text[a.at + a.len - 2] == text[b.at + a.len - 2] &&
           memcmp(text + a.at, text + b.at, a.len) == 0;
}

static bool all_differ(const char *text, const struct json_name *names, size_t n)
{
    for (size_t i = 1; i < n; i++) {
        for (size_t j = 0; j < i; j++) {
            if (is_same(text, names[i], names[j])) {
                return false;
            }
        }
    }
    return true;
}

/* The seed keeps clients from choosing names that collide. No result depends on it. */
static uint32_t *slot_of(const struct members *m, struct json_name name)
{
    const uint32_t seed = m->store != NULL ? m->store->nodes.secret_seed : 0;
    for (size_t at = XXH3_64bits_withSeed(m->text->data + name.at, name.len, seed);; at++) {
        uint32_t *slot = &m->slots[at & m->mask];
        if (*slot == 0 || is_same(m->text->data, m->names[(*slot & ~WRITTEN) - 1], name)) {
            return slot;
        }
    }
}

static bool goes_on(const struct members *m, size_t bytes)
{
    return json_goes_on(m->store, KEYSPACE_WORK_KEY + bytes);
}

static enum json_status keep_last_values(const struct members *m)
{
    struct json_buffer kept = {0};
    bool is_wanted = true;
    for (size_t i = 0; i < m->n && is_wanted; i++) {
        uint32_t *slot = slot_of(m, m->names[i]);
        size_t len = 0;
        if ((*slot & WRITTEN) == 0) {
            const size_t at = m->names[*slot - 1].at;
            len = (*slot < m->n ? m->names[*slot].at : m->text->len) - at;
            json_buffer_add(&kept, m->text->data + at, len);
            *slot |= WRITTEN;
        }
        is_wanted = goes_on(m, len);
    }
    const enum json_status status = is_wanted ? kept.status : JSON_GIVEN_UP;
    m->text->len = m->names[0].at;
    json_buffer_add(m->text, kept.data, kept.len);
    json_buffer_fini(&kept);
    return status;
}

enum json_status json_names_deduplicate(struct json_buffer *text, const struct json_name *names, size_t n,
                                        struct store *store)
{
    if (n <= FEW_NAMES && all_differ(text->data, names, n)) {
        return JSON_OK;
    }
    const size_t n_slots = (size_t)1 << (64 - __builtin_clzll(n + n / 2));
    const struct members m = {text, names, n, store, calloc(n_slots, sizeof *m.slots), n_slots - 1};
    enum json_status status = m.slots != NULL ? JSON_OK : JSON_NO_MEMORY;
    bool repeats = false;
    for (size_t i = 0; i < n && status == JSON_OK; i++) {
        uint32_t *slot = slot_of(&m, names[i]);
        repeats = repeats || *slot != 0;
        *slot = (uint32_t)i + 1;
        status = goes_on(&m, names[i].len) ? JSON_OK : JSON_GIVEN_UP;
    }
    status = status == JSON_OK && repeats ? keep_last_values(&m) : status;
    free(m.slots);
    return status;
}
