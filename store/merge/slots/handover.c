#include "store/merge/slots/handover.h"

#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/merge/hooks.h"
#include "store/merge/slots/scope.h"
#include "store/merge/crdt_delta.h"
#include "store/plant.h"
#include "store/value/hash.h"

#define CROWDED "TRYAGAIN the merge group has too many origins or unfinished comparisons"
#define OTHER_ORIGINS                                                                                                  \
    "ERR the merge groups of the two shards have different origins: if that lasts, run lockstep region recover"

struct handover {
    struct merge source;          /* the source group; only its state is filled in */
    struct slot_set kept, gained; /* the slots of the group, and of the source */
    const struct together *together;
    bool continues_origin; /* the source has written under the group's origin, and has stopped */
    struct contexts after;
};

/* Starts with a source that has seen nothing, and a group that keeps all other slots. */
static struct handover *handover_new(const struct slot_set *gained, const struct together *together)
{
    struct handover *h = must_calloc(1, sizeof *h);

    h->gained = *gained;
    h->together = together;
    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        h->kept.words[i] = ~gained->words[i];
    }
    return h;
}

/* --- Origins ------------------------------------------------------------------------------------------------------ */

/* True if both shards have the same origin, and agree on which origins are retired. An origin that is retired in one
 * shard but still writes in the other would be sealed too early. */
static bool origins_agree(const struct merge *merge, const struct merge *source)
{
    bool agree = merge->origin == source->origin;

    for (const struct store_merge_origin *o = source->origins; o < source->origins + source->n_origins; o++) {
        const struct store_merge_origin *known = merge_origin_find(merge, o->origin);
        agree = agree && (known == NULL || known->is_retired == o->is_retired);
    }
    return agree;
}

static bool origins_fit(const struct merge *merge, const struct merge *source)
{
    unsigned n = merge->n_origins;

    for (unsigned i = 0; i < source->n_origins; i++) {
        n += merge_origin_find(merge, source->origins[i].origin) == NULL;
    }
    return n <= STORE_MERGE_ORIGINS_MAX;
}

static void origins_take(struct merge *merge, const struct merge *source)
{
    for (const struct store_merge_origin *o = source->origins; o < source->origins + source->n_origins; o++) {
        struct store_merge_origin *known = merge_origin_add(merge, o->origin);
        known->is_retired = known->is_retired || (o->is_retired && o->origin != merge->origin);
        if (known->is_retired && !known->has_heir) {
            known->has_heir = o->has_heir;
            known->heir = o->heir;
        }
    }
}

/* --- Vectors ------------------------------------------------------------------------------------------------------ */

/* Computes the version vector that all slots have seen. */
static void find_common(const struct merge *merge, const struct handover *h, struct vector *common)
{
    const struct vector *mine = &merge->vector, *theirs = &h->source.vector;
    const bool keeps_some = slot_set_count(&h->kept) > 0;
    const struct dot own = {merge->origin, vector_get(mine, merge->origin)};

    common->n = 0;
    for (unsigned i = 0; i < theirs->n; i++) {
        struct dot dot = theirs->at[i];
        if (keeps_some && !(h->continues_origin && dot.origin == own.origin) && !vector_has_seen(mine, dot)) {
            dot.timestamp = vector_get(mine, dot.origin);
        }
        if (dot.timestamp != 0) {
            (void)vector_raise(common, dot);
        }
    }
    if (h->continues_origin && own.timestamp != 0) {
        (void)vector_raise(common, own);
    }
    if (STORE_PLANT(STORE_PLANT_MERGE_VECTOR_STAYS)) {
        (void)vector_join(common, mine);
    }
}

/* Adds to `h->after` what these slots have seen in the group `side`. Returns false if the list of contexts is full. */
static bool keep_seen(struct handover *h, const struct merge *side, const struct slot_set *slots,
                      const struct vector *common)
{
    struct context context = {.position = TABLE_CURSOR_END, .has_slots = true, .slots = *slots};

    vector_copy(&context.vector, &side->vector);
    bool fits = contexts_add(&h->after, &context, h->together, common);
    for (const struct context *old = side->contexts.at; old < side->contexts.at + side->contexts.n; old++) {
        context.position = old->position;
        vector_copy(&context.vector, &old->vector);
        for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
            context.slots.words[i] = slots->words[i] & (old->has_slots ? old->slots.words[i] : UINT64_MAX);
        }
        fits = fits && (!old->has_slots || together_equal(&side->contexts.together, h->together)) &&
               contexts_add(&h->after, &context, h->together, common);
    }
    return fits;
}

static const char *take_over(struct merge *merge, struct handover *h)
{
    const bool forgets = STORE_PLANT(STORE_PLANT_MERGE_MOVES_NO_CONTEXT);
    struct vector common;

    find_common(merge, h, &common);
    if (!origins_fit(merge, &h->source) || !keep_seen(h, merge, &h->kept, &common) ||
        (!forgets && !keep_seen(h, &h->source, &h->gained, &common))) {
        return CROWDED;
    }
    origins_take(merge, &h->source);
    vector_copy(&merge->vector, &common);
    contexts_copy(&merge->contexts, &h->after);
    merge->last_write = h->source.last_write > merge->last_write ? h->source.last_write : merge->last_write;
    merge->comparison = (struct merge_comparison){0};
    merge->is_dirty = true;
    return NULL;
}

/* --- Moves, recoveries and restores ------------------------------------------------------------------------------- */

void handover_end_delta(struct store *store)
{
    if (store->merge != NULL) {
        crdt_delta_end(store->merge, NULL);
        crdt_delta_flush(store->merge);
    }
}

const char *handover_arrive(struct store *store, struct iovec state)
{
    if (store->merge == NULL || state.iov_len == 0) {
        return store->merge == NULL && state.iov_len == 0 ? NULL : OTHER_ORIGINS;
    }
    struct handover *h = handover_new(&store->slots->move.slots, store_together(store));
    h->kept = store->slots->served;
    h->continues_origin = true;
    const char *error = !merge_state_read(&h->source, state)       ? "ERR the state of the merge group is malformed"
                        : !origins_agree(store->merge, &h->source) ? OTHER_ORIGINS
                                                                   : take_over(store->merge, h);
    free(h);
    return error;
}

uint64_t handover_time_ms(const struct store *store)
{
    const struct merge *merge = STORE_PLANT(STORE_PLANT_MERGE_TIMESTAMPS_REPEAT) ? NULL : store->merge;
    const uint64_t next_ms =
        merge != NULL ? (vector_get(&merge->vector, merge->origin) >> STORE_MERGE_TIMESTAMP_SHIFT) + 1 : 0;

    return next_ms > store->time_ms ? next_ms : store->time_ms;
}

const char *handover_empty(struct store *store, const struct slot_set *slots)
{
    if (store->merge == NULL || slot_set_count(slots) == 0) {
        return NULL;
    }
    struct handover *h = handover_new(slots, store_together(store));
    h->continues_origin = true; /* the origin is new, and has not written to these slots */
    const char *error = take_over(store->merge, h);
    free(h);
    return error;
}

/* The old shards went on writing after their backups, each with its own timestamps. So no origin continues. */
const char *handover_divide(struct store *to, const struct store *from, const struct slot_set *slots, bool is_first)
{
    if ((to->merge == NULL && from->merge == NULL) || (!is_first && slot_set_count(slots) == 0)) {
        return NULL;
    }
    struct handover *h = handover_new(slots, store_together(from));
    if (is_first) {
        h->kept = (struct slot_set){{0}};
    }
    if (from->merge != NULL) {
        (void)merge_state_read(&h->source, store_merge_state(from));
    }
    struct merge *merge = to->merge != NULL ? to->merge : merge_new(to);
    merge->origin = merge->origin != 0 ? merge->origin : h->source.origin;
    const char *error = take_over(merge, h);
    free(h);
    return error;
}

bool store_merge_has_slot_contexts(const struct store *store)
{
    return store->merge != NULL && contexts_have_slots(&store->merge->contexts);
}

/* --- Reset markers ------------------------------------------------------------------------------------------------ */

static void count_cell(struct merge *merge, struct iovec bytes, uint64_t by)
{
    (void)cell_decode(&merge->cells[0], bytes);
    merge->markers += by * merge->cells[0].n_markers_read;
    merge->is_dirty = merge->is_dirty || merge->cells[0].n_markers_read > 0;
}

bool handover_names_elements(const struct store *store, struct iovec name)
{
    return store->selected == DATABASE_CELLS && hidden_kind_of(name) == HIDDEN_ELEMENTS;
}

void handover_count_field(struct store *store, struct iovec element, uint64_t by)
{
    struct hash_field field;

    hash_field_read(&field, element);
    count_cell(store->merge, field.value, by);
    (void)keyspace_should_continue(store, KEYSPACE_WORK_ELEMENT);
}

void handover_count_key(struct store *store, const struct key *key, uint64_t by)
{
    struct value elements;
    struct cursor cursor;

    if (key == NULL || store->selected != DATABASE_CELLS) {
        return;
    }
    if (hidden_kind_of(key_name(key)) == HIDDEN_HEAD && key_type(key) == KEYSPACE_STRING) {
        count_cell(store->merge, key_value(key), by);
    } else if (hidden_kind_of(key_name(key)) == HIDDEN_ELEMENTS && key_type(key) == KEYSPACE_HASH) {
        value_open(&elements, key, KEYSPACE_HASH);
        for (bool more = value_at(&elements, 0, &cursor); more; more = cursor_next(&cursor)) {
            handover_count_field(store, cursor.element, by);
        }
    }
}
