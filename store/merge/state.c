#include "store/merge/state.h"

#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/merge/rules.h"
#include "store/merge/crdt_delta.h"
#include "store/merge_slots.h"

enum { ORIGIN_RETIRED = 1, ORIGIN_HAS_RECIPIENT = 2 };

static const uint8_t state_tag = HIDDEN_TAG(HIDDEN_STATE, 0u);
static const struct iovec state_name = {.iov_base = (void *)&state_tag, .iov_len = 1};

struct merge *merge_new(struct store *store)
{
    struct merge *merge = must_calloc(1, sizeof *merge);
    merge->store = store;
    merge->prefixes = &store->prefixes;
    merge->touched.seed = merge->listed.seed = store->nodes.secret_seed;
    rules_index(merge->rules);
    store->merge = merge;
    return merge;
}

static void merge_free(struct merge *merge)
{
    if (merge == NULL) {
        return;
    }
    merged_fini(&merge->key);
    for (size_t i = 0; i < sizeof merge->cells / sizeof *merge->cells; i++) {
        cell_fini(&merge->cells[i]);
    }
    name_set_fini(&merge->touched);
    name_set_fini(&merge->listed);
    buffer_fini(&merge->encoded);
    buffer_fini(&merge->label);
    buffer_fini(&merge->noted);
    buffer_fini(&merge->edits);
    buffer_fini(&merge->step);
    buffer_fini(&merge->uses);
    free(merge);
}

void merge_replace(struct store *store, struct store *from)
{
    merge_free(store->merge);
    store->merge = from != NULL ? from->merge : NULL;
    if (store->merge != NULL) {
        from->merge = NULL;
        store->merge->store = store;
        store->merge->prefixes = &store->prefixes;
    }
}

void merge_overlay_begin(struct store *overlay, const struct store *beneath)
{
    const struct merge *from = beneath->merge;
    if (from == NULL) {
        merge_replace(overlay, NULL);
        return;
    }
    struct merge *merge = overlay->merge != NULL ? overlay->merge : merge_new(overlay);
    merge->prefixes = from->prefixes;
    merge->origin = from->origin;
    merge->n_origins = from->n_origins;
    memcpy(merge->origins, from->origins, from->n_origins * sizeof *from->origins);
    vector_copy(&merge->vector, &from->vector);
}

const struct key *merge_overlay_needs(struct store *overlay, const struct store *beneath, unsigned database,
                                      struct iovec name)
{
    struct merge *merge = overlay->merge;
    if ((merge_rules(merge, name) & STORE_MERGE_BOUNDED) == 0) {
        return NULL;
    }
    merged_open(&merge->key, beneath, database, name);
    return merge->key.head_key;
}

/* --- Origins ------------------------------------------------------------------------------------------------------ */

static unsigned origins_below(const struct merge *merge, uint32_t origin)
{
    unsigned i = 0;
    while (i < merge->n_origins && merge->origins[i].origin < origin) {
        i++;
    }
    return i;
}

const struct store_merge_origin *merge_origin_find(const struct merge *merge, uint32_t origin)
{
    const unsigned i = origins_below(merge, origin);
    return i < merge->n_origins && merge->origins[i].origin == origin ? &merge->origins[i] : NULL;
}

struct store_merge_origin *merge_origin_add(struct merge *merge, uint32_t origin)
{
    const unsigned i = origins_below(merge, origin);
    if (i == merge->n_origins || merge->origins[i].origin != origin) {
        if (merge->n_origins == STORE_MERGE_ORIGINS_MAX) {
            return NULL;
        }
        memmove(&merge->origins[i + 1], &merge->origins[i], (merge->n_origins++ - i) * sizeof *merge->origins);
        merge->origins[i] = (struct store_merge_origin){.origin = origin};
    }
    merge->is_dirty = true;
    return &merge->origins[i];
}

bool merge_is_retired(const struct merge *merge, uint32_t origin)
{
    const struct store_merge_origin *known = merge_origin_find(merge, origin);
    return known != NULL && known->is_retired;
}

void merge_raise(struct merge *merge, struct dot dot)
{
    if (vector_has_seen(&merge->vector, dot)) {
        return;
    }
    struct store_merge_origin *known = merge_origin_add(merge, dot.origin);
    (void)vector_raise(&merge->vector, dot);
    known->heard_ms = merge->store->time_ms;
    if (dot.timestamp == STORE_MERGE_SEALED) {
        known->is_retired = true;
        merge->sweep = merge->store->revision + 1;
    }
}

/* --- Bytes -------------------------------------------------------------------------------------------------------- */

static void state_write(const struct merge *merge, struct buffer *to)
{
    buffer_add_fixed(to, merge->origin, ORIGIN_BYTES);
    buffer_add_fixed(to, merge->n_origins, 1);
    for (unsigned i = 0; i < merge->n_origins; i++) {
        const struct store_merge_origin *o = &merge->origins[i];
        buffer_add_fixed(to, o->origin, ORIGIN_BYTES);
        buffer_add_fixed(to, (o->is_retired ? ORIGIN_RETIRED : 0u) | (o->has_heir ? ORIGIN_HAS_RECIPIENT : 0u), 1);
        buffer_add_number(to, o->heir);
        buffer_add_number(to, o->heard_ms);
    }
    vector_write(to, &merge->vector, NULL);
    contexts_write(to, &merge->contexts);
    buffer_add_number(to, merge->last_write);
    buffer_add_number(to, merge->markers);
    buffer_add_number(to, merge->sweep);
    buffer_add_number(to, merge->comparison.source);
    buffer_add_number(to, merge->comparison.id);
    buffer_add_number(to, merge->comparison.position);
}

void merge_entry_end(struct store *store)
{
    struct merge *merge = store->merge;
    crdt_delta_flush(merge);
    merge->entry_bytes = 0;
    if (!merge->is_dirty) {
        return;
    }
    merge->is_dirty = false;
    buffer_clear(&merge->encoded);
    state_write(merge, &merge->encoded);
    database_select(store, DATABASE_CELLS);
    keyspace_set_string(store, state_name, buffer_bytes(&merge->encoded), KEYSPACE_NO_DEADLINE, STORE_EVENT_SET);
    database_select(store, 0);
}

static uint32_t take_origin_or_none(struct reader *r)
{
    const uint64_t origin = take_number(r);
    r->ok = r->ok && origin <= UINT32_MAX;
    return (uint32_t)origin;
}

static bool knows_all(const struct merge *merge, const struct vector *vector)
{
    bool knows = true;
    for (unsigned i = 0; i < vector->n; i++) {
        knows = knows && merge_origin_find(merge, vector->at[i].origin) != NULL;
    }
    return knows;
}

bool merge_state_read(struct merge *merge, struct iovec bytes)
{
    struct reader r = reader_of(bytes);
    merge->origin = take_origin(&r);
    const uint64_t n = take_fixed(&r, 1);
    r.ok = r.ok && n <= STORE_MERGE_ORIGINS_MAX;
    for (; r.ok && merge->n_origins < n; merge->n_origins++) {
        struct store_merge_origin *o = &merge->origins[merge->n_origins];
        o->origin = take_origin(&r);
        const uint64_t flags = take_fixed(&r, 1);
        o->is_retired = (flags & ORIGIN_RETIRED) != 0;
        o->has_heir = (flags & ORIGIN_HAS_RECIPIENT) != 0;
        o->heir = take_origin_or_none(&r);
        o->heard_ms = take_number(&r);
        r.ok = r.ok && flags <= (ORIGIN_RETIRED | ORIGIN_HAS_RECIPIENT) &&
               (o == merge->origins || o[-1].origin < o->origin);
    }
    vector_read(&r, &merge->vector);
    contexts_read(&r, &merge->contexts);
    merge->last_write = take_number(&r);
    merge->markers = take_number(&r);
    merge->sweep = take_number(&r);
    merge->comparison.source = take_origin_or_none(&r);
    merge->comparison.id = take_number(&r);
    merge->comparison.position = take_number(&r);
    for (unsigned i = 0; r.ok && i < merge->contexts.n; i++) {
        r.ok = knows_all(merge, &merge->contexts.at[i].vector);
    }
    return r.ok && r.at == r.end && knows_all(merge, &merge->vector) &&
           merge_origin_find(merge, merge->origin) != NULL && !merge_is_sealed(merge, merge->origin);
}

bool merge_load(struct store *store)
{
    const struct key *state = hidden_find(store, state_name);
    merge_replace(store, NULL);
    if (state == NULL) {
        return database_table(store, DATABASE_CELLS)->n_keys == 0;
    }
    return merge_state_read(merge_new(store), key_value(state));
}

/* --- What the owner may ask --------------------------------------------------------------------------------------- */

static unsigned rules_in(const struct prefixes *prefixes, struct iovec name)
{
    struct store_prefix row;
    return prefixes->n > 0 && prefixes_of_key(prefixes, name, &row) && row.state == STORE_PREFIX_OPEN
               ? store_merge_rules_of(row.group)
               : 0;
}

unsigned merge_rules(const struct merge *merge, struct iovec name)
{
    return rules_in(merge->prefixes, name) | STORE_MERGE_PREFIX;
}

struct iovec store_merge_state(const struct store *store)
{
    const struct key *state = hidden_find(store, state_name);
    return state != NULL ? key_value(state) : (struct iovec){0};
}

uint32_t store_merge_origin(const struct store *store)
{
    return store->merge != NULL ? store->merge->origin : 0;
}

void store_merge_info(const struct store *store, struct store_merge_info *info)
{
    const struct merge *merge = store->merge;
    *info = (struct store_merge_info){0};
    if (merge == NULL) {
        return;
    }
    info->origin = merge->origin;
    info->n_origins = merge->n_origins;
    for (unsigned i = 0; i < merge->n_origins; i++) {
        info->origins[i] = merge->origins[i];
        info->origins[i].timestamp = vector_get(&merge->vector, merge->origins[i].origin);
    }
    info->last_write = merge->last_write;
    info->n_contexts = merge->contexts.n;
    info->hidden_keys = database_deadlines(store, DATABASE_CELLS)->n;
    info->markers = merge->markers;
    info->cell_bytes = store->databases[DATABASE_CELLS].logical_bytes;
    info->steps = merge->steps;
    memcpy(info->conflicts, merge->conflicts, sizeof info->conflicts);
    info->sum_short = merge->sum_short;
    info->share_short = merge->share_short;
}
