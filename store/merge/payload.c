#include "store/merge/payload.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/arg.h"
#include "store/entry/allocate.h"
#include "store/keyspace/state.h"
#include "store/merge/change.h"
#include "store/merge/hooks.h"
#include "store/merge/join.h"
#include "store/merge/slots/scope.h"
#include "store/plant.h"

#define MALFORMED "ERR the bytes of the merge command are malformed"
#define RETIRED "ERR the source of the merge command is retired"
#define GAP "ERR the group lacks changes that the merge command builds on"
#define CANCELLED "ERR the comparison has been cancelled"
#define CROWDED "ERR too many origins or unfinished comparisons"

#define DELTAS_AHEAD 16u

uint64_t payload_checksum(struct iovec payload)
{
    return XXH3_64bits(payload.iov_base, payload.iov_len);
}

/* --- Checks before anything changes ------------------------------------------------------------------------------- */

/* Collects the origins that the group knows and those that a payload names, to check that they fit into a vector. */
struct origin_set {
    struct vector origins;
    const char *error;
};

static void origin_set_init(struct origin_set *census, const struct merge *merge)
{
    census->error = NULL;
    census->origins.n = merge->n_origins;
    for (unsigned i = 0; i < merge->n_origins; i++) {
        census->origins.at[i] = (struct dot){merge->origins[i].origin, 1};
    }
}

static void origin_set_add(struct origin_set *census, const struct merge *merge, const struct vector *vector)
{
    if (!vector_join(&census->origins, vector)) {
        census->error = CROWDED;
    } else if (vector_get(vector, merge->origin) > vector_get(&merge->vector, merge->origin)) {
        census->error = GAP; /* the sender has sealed this group, or has seen writes that this group has lost */
    }
}

static void origin_set_add_records(struct origin_set *census, struct merge *merge, struct reader r,
                                   struct record_bounds bounds)
{
    struct record record;
    while (census->error == NULL && reader_has_more(&r)) {
        const uint8_t *begin = r.at;
        record_read(&r, &record);
        if (!r.ok || !record_is_valid(&record, bounds, &merge->cells[0])) {
            census->error = MALFORMED;
        } else if (record.context.n > 0) {
            origin_set_add(census, merge, &record.context);
        }
        (void)keyspace_should_continue(merge->store, KEYSPACE_WORK_ELEMENT + 4 * (uint64_t)(r.at - begin));
    }
}

static void join_all(struct merge *merge, struct reader r, const struct vector *sender)
{
    struct record record;
    while (reader_has_more(&r)) {
        record_read(&r, &record);
        if (scope_has(merge->store, record.name)) {
            join_record(merge, &record, sender);
        }
        (void)keyspace_should_continue(merge->store, 4 * KEYSPACE_WORK_KEY);
    }
    if (STORE_PLANT(STORE_PLANT_MERGE_CLEANUP_NO_TIMESTAMP)) {
        merge->has_timestamp = false;
    }
}

/* Reads and checks the payload's source origin. Returns an error, or NULL on success. */
static const char *take_source(const struct merge *merge, struct reader *r, uint32_t *source)
{
    *source = take_origin(r);
    return !r->ok || *source == merge->origin ? MALFORMED : merge_is_retired(merge, *source) ? RETIRED : NULL;
}

/* --- Deltas ------------------------------------------------------------------------------------------------------- */

static const char *apply_delta(struct merge *merge, struct iovec step)
{
    struct reader r = reader_of(step);
    struct crdt_delta_header header;
    struct origin_set census;
    crdt_delta_header_read(&r, &header);
    if (!r.ok) {
        return MALFORMED;
    }
    if (vector_covers(&merge->vector, &header.after)) {
        return NULL;
    }
    if (!crdt_delta_is_mergeable(&header, r, &merge->vector, &merge->contexts)) {
        return GAP;
    }
    origin_set_init(&census, merge);
    origin_set_add(&census, merge, &header.after);
    origin_set_add_records(&census, merge, r, (struct record_bounds){&header.before, &header.after});
    if (census.error != NULL) {
        return census.error;
    }
    if (!STORE_PLANT(STORE_PLANT_MERGE_DELTAS_IN_COMPARISON)) {
        merge->comparison = (struct merge_comparison){0};
    }
    if (STORE_PLANT(STORE_PLANT_MERGE_CONTEXT_SHARED)) {
        (void)vector_join(&header.after, &header.needs);
    }
    join_all(merge, r, &header.after);
    crdt_delta_relay(merge, r, &header.after);
    crdt_delta_end(merge, &header.after);
    merge->steps++;
    return NULL;
}

/* Prefetches the first key of each of the next deltas into the CPU cache, if it is in database 0. */
static void fetch_ahead(const struct merge *merge, struct reader r)
{
    struct iovec names[DELTAS_AHEAD];
    unsigned n = 0;
    for (unsigned i = 0; i < DELTAS_AHEAD && reader_has_more(&r); i++) {
        struct reader step = reader_of(take_text(&r, UINT32_MAX));
        crdt_delta_header_skip(&step);
        n += reader_has_more(&step) && record_peek(step, &names[n]) == 0;
    }
    store_prefetch(merge->store, 0, names, n);
    merge_prefetch(merge->store, 0, names, n);
}

static const char *apply_deltas(struct merge *merge, struct reader *r)
{
    uint32_t source;
    const char *error = take_source(merge, r, &source);
    for (unsigned i = 0; error == NULL && reader_has_more(r); i++) {
        if (i % DELTAS_AHEAD == 0) {
            fetch_ahead(merge, *r);
        }
        const struct iovec step = take_text(r, UINT32_MAX);
        error = r->ok ? apply_delta(merge, step) : MALFORMED;
    }
    return error;
}

bool payload_command_keys(const struct iovec *argv, unsigned argc,
                          void (*each)(void *ctx, struct iovec key, unsigned use), void *ctx)
{
    struct reader r = reader_of(argc >= 3 && arg_is(argv[1], "apply") ? argv[2] : (struct iovec){0});
    const uint64_t kind = take_fixed(&r, 1);
    struct record record;
    if (kind != PAYLOAD_DELTAS) {
        return kind == PAYLOAD_HEARTBEAT;
    }
    (void)take_origin(&r);
    while (reader_has_more(&r)) {
        struct reader step = reader_of(take_text(&r, UINT32_MAX));
        crdt_delta_header_skip(&step);
        while (reader_has_more(&step)) {
            record_read(&step, &record);
            if (step.ok) {
                each(ctx, record.name, KEY_RW);
            }
        }
        r.ok = r.ok && step.ok;
    }
    return r.ok;
}

/* --- Comparisons -------------------------------------------------------------------------------------------------- */

static const char *apply_begin(struct merge *merge, struct reader *r)
{
    uint32_t source;
    const char *error = take_source(merge, r, &source);
    if (error != NULL || r->at != r->end) {
        return error != NULL ? error : MALFORMED;
    }
    merge->comparison = (struct merge_comparison){.source = source, .id = merge->store->revision};
    merge->is_dirty = true;
    return NULL;
}

struct batch {
    uint64_t from, to; /* the range of positions that the batch covers */
    struct vector seen, source;
    struct contexts inherited; /* the source's contexts */
    struct contexts after;     /* this group's contexts after the batch */
};

/* Reads the fields that precede a batch's records. Returns an error, or NULL on success. */
static const char *batch_read(const struct merge *merge, struct reader *r, struct batch *batch)
{
    uint32_t source;
    const char *error = take_source(merge, r, &source);
    const uint64_t id = take_number(r);
    batch->from = take_number(r);
    vector_read(r, &batch->seen);
    vector_read(r, &batch->source);
    contexts_read(r, &batch->inherited);
    batch->to = take_fixed(r, TIMESTAMP_BYTES);
    if (error != NULL || !r->ok || batch->to < batch->from || batch->to > TABLE_CURSOR_END) {
        return error != NULL ? error : MALFORMED;
    }
    if (merge->comparison.source != source || merge->comparison.id != id || merge->comparison.position != batch->from) {
        return CANCELLED;
    }
    return vector_covers(&merge->vector, &batch->seen) ? NULL : GAP;
}

/* Computes `batch->after`. */
static void batch_plan(const struct merge *merge, struct batch *batch, struct origin_set *census)
{
    const struct together *together = &batch->inherited.together;
    struct context compared = {.position = batch->to};
    contexts_copy(&batch->after, &merge->contexts);
    origin_set_add(census, merge, &batch->source);
    vector_copy(&compared.vector, &batch->source);
    bool fits = contexts_add(&batch->after, &compared, together, &merge->vector);
    for (unsigned i = 0; i < batch->inherited.n && !STORE_PLANT(STORE_PLANT_MERGE_CONTEXT_NOT_SENT); i++) {
        struct context *context = &batch->inherited.at[i];
        context->position = context->position < batch->to ? context->position : batch->to;
        origin_set_add(census, merge, &context->vector);
        fits = contexts_add(&batch->after, context, together, &merge->vector) && fits;
    }
    census->error = census->error == NULL && !fits ? CROWDED : census->error;
}

static const char *batch_apply(struct merge *merge, struct reader *r, struct batch *batch)
{
    struct origin_set census;
    origin_set_init(&census, merge);
    census.error = batch_read(merge, r, batch);
    if (census.error == NULL) {
        batch_plan(merge, batch, &census);
        origin_set_add_records(&census, merge, *r, (struct record_bounds){&batch->seen, &batch->source});
    }
    if (census.error != NULL) {
        return census.error;
    }
    for (unsigned i = 0; i < census.origins.n; i++) {
        (void)merge_origin_add(merge, census.origins.at[i].origin);
    }
    crdt_delta_flush(merge);
    join_all(merge, *r, &batch->source);
    if (!STORE_PLANT(STORE_PLANT_MERGE_NO_CONTEXT)) {
        contexts_copy(&merge->contexts, &batch->after);
    }
    merge->comparison.position = batch->to;
    if (batch->to == TABLE_CURSOR_END) {
        merge->comparison = (struct merge_comparison){0};
        crdt_delta_jump(merge, &batch->source);
    }
    return NULL;
}

static const char *apply_batch(struct merge *merge, struct reader *r)
{
    struct batch *batch = must_malloc(sizeof *batch);
    const char *error = batch_apply(merge, r, batch);
    free(batch);
    return error;
}

/* --- Upkeep ------------------------------------------------------------------------------------------------------- */

static const char *apply_seal(struct merge *merge, struct reader *r)
{
    struct vector sealed = {.n = 0};
    while (reader_has_more(r)) {
        const uint32_t origin = take_origin(r);
        r->ok = r->ok && origin != merge->origin && merge_is_retired(merge, origin) &&
                vector_raise(&sealed, (struct dot){origin, STORE_MERGE_SEALED});
    }
    if (!r->ok) {
        return MALFORMED;
    }
    merge->comparison = (struct merge_comparison){0};
    merge->is_dirty = true;
    crdt_delta_jump(merge, &sealed);
    return NULL;
}

/* A key in the list of a purge or a sweep. */
struct listed {
    unsigned database;
    struct iovec name;
    uint64_t revision; /* the revision of the key's head */
};

static bool listed_next(struct reader *r, struct listed *key)
{
    if (!reader_has_more(r)) {
        return false;
    }
    key->database = (unsigned)take_fixed(r, 1);
    key->name = take_text(r, MERGED_NAME_BYTES_MAX);
    key->revision = take_number(r);
    r->ok = r->ok && key->database < STORE_DATABASES;
    return r->ok;
}

static bool list_is_valid(struct reader r)
{
    struct listed key;
    while (listed_next(&r, &key)) {
    }
    return r.ok;
}

static const char *apply_purge(struct merge *merge, struct reader *r)
{
    struct merged *key = &merge->key;
    struct listed listed;
    if (!list_is_valid(*r)) {
        return MALFORMED;
    }
    while (listed_next(r, &listed)) {
        merged_open(key, merge->store, listed.database, listed.name);
        if (scope_has(merge->store, listed.name) && merged_is_hidden(key) &&
            key_revision(key->head_key) == listed.revision) {
            change_delete(merge);
            change_head(merge);
        }
        (void)keyspace_should_continue(merge->store, 4 * KEYSPACE_WORK_KEY);
    }
    return NULL;
}

static const char *apply_tidy(struct merge *merge, struct reader *r)
{
    const uint64_t ended = take_fixed(r, TIMESTAMP_BYTES);
    struct listed listed;
    if (!list_is_valid(*r)) {
        return MALFORMED;
    }
    while (listed_next(r, &listed)) {
        if (scope_has(merge->store, listed.name)) {
            join_tidy(merge, listed.database, listed.name);
        }
        crdt_delta_end(merge, NULL);
        (void)keyspace_should_continue(merge->store, 4 * KEYSPACE_WORK_KEY);
    }
    if (ended != 0 && ended == merge->sweep) {
        merge->sweep = 0;
        merge->is_dirty = true;
    }
    return NULL;
}

const char *payload_apply(struct merge *merge, struct iovec payload)
{
    struct reader r = reader_of(payload);
    switch (take_fixed(&r, 1)) {
    case PAYLOAD_HEARTBEAT:
        merge->has_timestamp = r.at == r.end;
        return merge->has_timestamp ? NULL : MALFORMED;
    case PAYLOAD_DELTAS:
        return apply_deltas(merge, &r);
    case PAYLOAD_BEGIN:
        return apply_begin(merge, &r);
    case PAYLOAD_BATCH:
        return apply_batch(merge, &r);
    case PAYLOAD_SEAL:
        return apply_seal(merge, &r);
    case PAYLOAD_PURGE:
        return apply_purge(merge, &r);
    case PAYLOAD_TIDY:
        return apply_tidy(merge, &r);
    default:
        return MALFORMED;
    }
}
