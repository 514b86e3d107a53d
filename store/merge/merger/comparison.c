/* The leader's side of a comparison (docs/internals/MERGE.md). The source does not change, but its keys may move in
 * memory between two calls, and this group's store goes on changing. So the walk keeps only names, ranks and
 * positions. */
#include <stdlib.h>

#include "store/arg.h"
#include "store/keyspace/keys.h"
#include "store/merge/merger/state.h"
#include "store/plant.h"
#include "store/value/hash.h"

/* A key that differs. Its head's name is in `names`. */
struct difference {
    uint64_t position;
    size_t at, len;
};

bool comparison_is_possible(const struct merger_copy *copy)
{
    const struct merge *own = merger_own(copy->merger), *theirs = copy->store->merge;
    return merger_copy_is_source(copy) && copy->has_own_slots && copy->state != STORE_COPY_ABSENT && theirs != NULL &&
           copy->store->table.seed == own->store->table.seed &&
           vector_get(&theirs->vector, own->origin) <= vector_get(&own->vector, own->origin);
}

void comparison_fini(struct comparison *c)
{
    buffer_fini(&c->differences);
    buffer_fini(&c->names);
    buffer_fini(&c->heads);
    buffer_fini(&c->label);
    buffer_fini(&c->batch);
    for (size_t i = 0; i < sizeof c->cells / sizeof *c->cells; i++) {
        cell_fini(&c->cells[i]);
    }
    *c = (struct comparison){.stage = COMPARISON_NONE};
}

enum store_merger_next comparison_begin(struct merger_copy *source)
{
    struct comparison *c = &source->merger->comparison;
    c->stage = COMPARISON_BEGINNING;
    c->source = source;
    c->origin = source->origin;
    buffer_add_fixed(merger_payload(source->merger, PAYLOAD_BEGIN), c->origin, ORIGIN_BYTES);
    return STORE_MERGER_PROPOSE;
}

/* --- Which keys differ -------------------------------------------------------------------------------------------- */

/* Compares two hashes of cells by size and checksum. The replicas' digests rely on the same checksum. */
static bool elements_are_equal(const struct key *a, const struct key *b)
{
    if (a == NULL || b == NULL) {
        return a == b;
    }
    return key_value_bytes(a) == key_value_bytes(b) && value_sum(a) == value_sum(b);
}

/* Sets `their_seen` for the key whose head has this name and position. */
static void load_source_vector(struct comparison *c, struct iovec name, uint64_t position)
{
    const struct merge *source = c->source->store->merge;
    vector_copy(&c->their_seen, &source->vector);
    contexts_apply(&source->contexts, position, without_tag(name), &c->their_seen);
}

/* True if a join would change this group's cell. If not, no later write of this group can alter that. So whatever this
 * group has written while the source was partitioned stays out of the log. */
static bool cell_differs(struct comparison *c, struct iovec own, struct iovec theirs)
{
    if (arg_equal(own, theirs)) {
        return false;
    }
    (void)cell_decode(&c->cells[0], own);
    (void)cell_decode(&c->cells[1], theirs);
    return cell_join(&c->cells[2], (struct cell_side){&c->cells[0], &c->seen},
                     (struct cell_side){&c->cells[1], &c->their_seen}) != 0;
}

/* Compares the elements of two collections. Large ones are compared later, in slices. */
static bool elements_differ(struct comparison *c, const struct key *own_key, const struct key *their_key)
{
    struct value own, theirs;
    struct cursor cursor;
    struct hash_field field;
    if (elements_are_equal(own_key, their_key)) {
        return false;
    }
    value_open(&own, own_key, KEYSPACE_HASH);
    value_open(&theirs, their_key, KEYSPACE_HASH);
    bool differs = own.large != NULL || theirs.large != NULL;
    for (bool more = value_at(&theirs, 0, &cursor); more && !differs; more = cursor_next(&cursor), c->work++) {
        hash_field_read(&field, cursor.element);
        differs = cell_differs(c, elements_find(&own, field.name), field.value);
    }
    for (bool more = value_at(&own, 0, &cursor); more && !differs; more = cursor_next(&cursor), c->work++) {
        hash_field_read(&field, cursor.element);
        differs = cell_differs(c, field.value, elements_find(&theirs, field.name));
    }
    return differs;
}

/* True if the key differs between this group and the source. `name` is the name of the key's head. */
static bool key_differs(struct store_merger *merger, struct iovec name, uint64_t position)
{
    struct comparison *c = &merger->comparison;
    const struct store *own = merger->config.own, *source = c->source->store;
    const struct key *own_head = hidden_find(own, name), *their_head = hidden_find(source, name);
    struct buffer *elements = &merger->encoded;
    load_source_vector(c, name, position);
    if (cell_differs(c, own_head != NULL ? key_value(own_head) : (struct iovec){0},
                     their_head != NULL ? key_value(their_head) : (struct iovec){0})) {
        return true;
    }
    buffer_clear(elements);
    buffer_add(elements, name);
    elements->data[0] = HIDDEN_TAG(HIDDEN_ELEMENTS, hidden_database_of(name));
    return elements_differ(c, hidden_find(own, buffer_bytes(elements)), hidden_find(source, buffer_bytes(elements)));
}

static void note_head_cb(void *ctx, const struct key *head)
{
    buffer_add_fixed(ctx, (uintptr_t)head, sizeof(uintptr_t));
}

static int compare_positions(const void *a, const void *b)
{
    const struct difference *x = a, *y = b;
    return x->position < y->position ? -1 : x->position > y->position;
}

static size_t n_differences(const struct comparison *c)
{
    return c->differences.len / sizeof(struct difference);
}

static struct difference difference_at(const struct comparison *c, size_t i)
{
    struct difference difference;
    memcpy(&difference, c->differences.data + i * sizeof difference, sizeof difference);
    return difference;
}

/* Lists the differing keys among the next few hundred. */
static void list_differences(struct store_merger *merger)
{
    struct comparison *c = &merger->comparison;
    const struct store *own = merger->config.own, *source = c->source->store;
    buffer_clear(&c->heads);
    buffer_clear(&c->differences);
    buffer_clear(&c->names);
    const uint64_t their_end = hidden_walk(source, c->listed_to, note_head_cb, &c->heads);
    const size_t n_theirs = c->heads.len / sizeof(uintptr_t);
    const uint64_t own_end = hidden_walk(own, c->listed_to, note_head_cb, &c->heads);
    const size_t n = STORE_PLANT(STORE_PLANT_MERGE_ONE_SIDED) ? n_theirs : c->heads.len / sizeof(uintptr_t);
    c->listed_to = their_end < own_end ? their_end : own_end;
    c->next = 0;
    for (size_t i = 0; i < n; i++) {
        const struct key *head;
        memcpy(&head, c->heads.data + i * sizeof(uintptr_t), sizeof(uintptr_t));
        const struct iovec name = key_name(head);
        struct difference difference = {table_cursor(keyspace_hash(own, name)), c->names.len, name.iov_len};
        if (difference.position < c->listed_to && scope_has(own, without_tag(name)) &&
            (i < n_theirs || hidden_find(source, name) == NULL) && key_differs(merger, name, difference.position)) {
            buffer_add(&c->names, name);
            buffer_add(&c->differences, (struct iovec){&difference, sizeof difference});
        }
    }
    if (n_differences(c) > 1) {
        qsort(c->differences.data, n_differences(c), sizeof(struct difference), compare_positions);
    }
    c->work += 1 + n / 2;
}

/* --- Which cells differ ------------------------------------------------------------------------------------------- */

struct sides {
    struct value own, theirs; /* each side's hash of element cells (HIDDEN_ELEMENTS) */
};

/* Measures a differing cell of `their_key`, or adds it to the record. */
static void take_cell(struct comparison *c, struct iovec label, struct iovec theirs)
{
    struct store_merger *merger = c->source->merger;
    if (c->stage == COMPARISON_MEASURING) {
        const struct estimate_source source = {&c->their_seen, merged_body(&merger->their_key)};
        c->growth += estimate_cell(&merger->estimate, label, theirs, source);
        c->batch_bytes += merger->estimate.record_bytes;
        c->work++;
    } else {
        record_add(&c->writer, label, theirs);
    }
}

static size_t work_of(size_t bytes)
{
    return 1 + bytes / 512;
}

/* Adds the source's differing cells to the record. Returns false if the next call has to continue. */
static bool write_their_cells(struct comparison *c, struct sides *sides)
{
    struct cursor cursor;
    bool more = value_at(&sides->theirs, c->rank, &cursor);
    for (; more && c->work < MERGER_WORK_MAX; more = cursor_next(&cursor), c->rank++) {
        struct hash_field field;
        const size_t len = c->batch.len;
        hash_field_read(&field, cursor.element);
        if (cell_differs(c, elements_find(&sides->own, field.name), field.value)) {
            take_cell(c, field.name, field.value);
        }
        c->work += work_of(c->batch.len - len);
    }
    return !more;
}

/* Adds the cells that the source lacks. Only a large hash has an order to resume by; a small one is done at once. */
static bool write_own_cells(struct comparison *c, struct sides *sides)
{
    const bool is_large = sides->own.large != NULL;
    struct wanted wanted;
    struct cursor cursor;
    if (is_large && c->label.len > 0) {
        (void)hash_find(&sides->own, buffer_bytes(&c->label), &wanted, &cursor);
    } else {
        (void)value_at(&sides->own, 0, &cursor);
    }
    for (bool more = cursor.element.iov_base != NULL; more; more = cursor_next(&cursor), c->work++) {
        struct hash_field field;
        hash_field_read(&field, cursor.element);
        if (is_large && c->work >= MERGER_WORK_MAX) {
            buffer_clear(&c->label);
            buffer_add(&c->label, field.name);
            return false;
        }
        if (elements_find(&sides->theirs, field.name).iov_len == 0 && cell_differs(c, field.value, (struct iovec){0})) {
            take_cell(c, field.name, (struct iovec){0});
        }
    }
    return true;
}

/* Opens the next key that differs. Returns true if it is newly begun, and its elements are equal on both sides. */
static bool open_key(struct store_merger *merger, struct sides *sides)
{
    struct comparison *c = &merger->comparison;
    const struct difference difference = difference_at(c, c->next);
    const struct iovec name = {.iov_base = c->names.data + difference.at, .iov_len = difference.len};
    merged_open(&merger->their_key, c->source->store, hidden_database_of(name), without_tag(name));
    const struct key *theirs = merged_find(&merger->their_key, HIDDEN_ELEMENTS);
    const struct key *own = hidden_find(merger->config.own, merged_name(&merger->their_key, HIDDEN_ELEMENTS));
    value_open(&sides->theirs, theirs, KEYSPACE_HASH);
    value_open(&sides->own, own, KEYSPACE_HASH);
    load_source_vector(c, name, difference.position);
    if (c->key_stage != KEY_UNBEGUN) {
        return false;
    }
    c->rank = 0;
    buffer_clear(&c->label);
    return elements_are_equal(own, theirs);
}

/* Writes the open key's remaining cells, and advances to the next key. Returns false if the next call has to
 * continue. */
static bool finish_key(struct comparison *c, struct sides *sides)
{
    if (c->key_stage == KEY_THEIR_CELLS && write_their_cells(c, sides)) {
        c->key_stage = KEY_OWN_CELLS;
    }
    if (c->key_stage == KEY_THEIR_CELLS || (c->key_stage == KEY_OWN_CELLS && !write_own_cells(c, sides))) {
        return false;
    }
    c->key_stage = KEY_UNBEGUN;
    c->next++;
    return true;
}

/* Writes the record of the next key that differs, or a part of it. Returns false if the next call has to continue. */
static bool write_key(struct store_merger *merger)
{
    struct sides sides;
    struct comparison *c = &merger->comparison;
    const size_t len = c->batch.len;
    const bool are_equal = open_key(merger, &sides);
    if (c->key_stage == KEY_UNBEGUN) {
        const bool is_whole = sides.theirs.count == 0;
        record_begin(&c->writer, &merger->their_key, is_whole);
        c->work += work_of(c->batch.len - len);
        c->key_stage = is_whole || are_equal ? KEY_UNBEGUN : KEY_THEIR_CELLS;
    }
    record_resume(&c->writer, &merger->their_key);
    if (!finish_key(c, &sides)) {
        return false;
    }
    record_end(&c->writer);
    merger->stats.compared_keys++;
    return true;
}

/* The target size of a batch. After a move few writes differ, and one large batch keeps their transactions atomic. */
static size_t batch_bytes(const struct store_merger *merger)
{
    const bool follows_move =
        contexts_have_slots(&merger_own(merger)->contexts) || contexts_have_slots(merger->comparison.writer.contexts);
    return follows_move ? merger->config.queue_bytes_max : merger_payload_max(merger) / 2;
}

/* Memory is highest after a key is joined, or when the last chunk of a batch is staged. */
static void measure_peak(struct store_merger *merger)
{
    struct comparison *c = &merger->comparison;
    const int64_t staged =
        c->batch_growth + (int64_t)memory_budget_for_staging(merger, c->batch_bytes, c->growth - c->batch_growth);
    const int64_t peak = staged > c->growth ? staged : c->growth;
    c->peak_growth = peak > c->peak_growth ? peak : c->peak_growth;
    if (c->batch_bytes >= batch_bytes(merger)) {
        c->batch_growth = c->growth;
        c->batch_bytes = 0;
    }
}

static void measure_key(struct store_merger *merger)
{
    struct sides sides;
    struct comparison *c = &merger->comparison;
    const struct merged *theirs = &merger->their_key;
    const bool are_equal = open_key(merger, &sides);
    estimate_open(&merger->estimate, merger_own(merger), theirs->database, theirs->name);
    if (c->key_stage == KEY_UNBEGUN) {
        take_cell(c, (struct iovec){0}, theirs->head_key != NULL ? key_value(theirs->head_key) : (struct iovec){0});
        c->key_stage = are_equal ? KEY_UNBEGUN : KEY_THEIR_CELLS;
    }
    if (finish_key(c, &sides)) {
        measure_peak(merger);
    }
}

/* --- Batches ------------------------------------------------------------------------------------------------------ */

static void batch_begin(struct comparison *c)
{
    const struct merge *source = c->source->store->merge;
    buffer_add_fixed(&c->batch, PAYLOAD_BATCH, 1);
    buffer_add_fixed(&c->batch, c->origin, ORIGIN_BYTES);
    buffer_add_number(&c->batch, c->id);
    buffer_add_number(&c->batch, c->from);
    vector_write(&c->batch, &c->seen, NULL);
    vector_write(&c->batch, &source->vector, NULL);
    contexts_write(&c->batch, &source->contexts);
    buffer_add_fixed(&c->batch, 0, TIMESTAMP_BYTES); /* placeholder for the position at which the batch ends */
    c->records_at = c->batch.len;
}

static enum store_merger_next batch_end(struct store_merger *merger, uint64_t to)
{
    struct comparison *c = &merger->comparison;
    const struct buffer unused = merger->payload;
    memcpy(c->batch.data + c->records_at - TIMESTAMP_BYTES, &to, TIMESTAMP_BYTES);
    merger->payload = c->batch;
    c->batch = unused;
    buffer_clear(&c->batch);
    c->from = to;
    c->stage = to == TABLE_CURSOR_END ? COMPARISON_ENDING : COMPARISON_WALKING;
    return STORE_MERGER_PROPOSE;
}

static enum store_merger_next walk(struct store_merger *merger)
{
    struct comparison *c = &merger->comparison;
    c->work = 0;
    if (c->batch.len == 0) {
        batch_begin(c);
    }
    while (c->work < MERGER_WORK_MAX) {
        if (c->next == n_differences(c) && c->listed_to == TABLE_CURSOR_END) {
            return batch_end(merger, TABLE_CURSOR_END);
        }
        if (c->next == n_differences(c)) {
            list_differences(merger);
        } else if (write_key(merger) && c->batch.len - c->records_at >= batch_bytes(merger)) {
            const uint64_t to = c->next < n_differences(c) ? difference_at(c, c->next).position : c->listed_to;
            if (to > difference_at(c, c->next - 1).position) { /* never split the keys of one position */
                return batch_end(merger, to);
            }
        }
    }
    return STORE_MERGER_AGAIN;
}

static void walk_begin(struct store_merger *merger)
{
    struct comparison *c = &merger->comparison;
    c->stage = COMPARISON_MEASURING;
    c->began_ms = merger->now_ms;
    c->id = merger_own(merger)->comparison.id;
    c->source_revision = c->source->store->revision;
    c->n_retired = retirement_shared(c->source);
    vector_copy(&c->seen, &merger_own(merger)->vector);
    c->writer =
        (struct record_writer){.to = &c->batch, .seen = &c->seen, .cell = &merger->cell, .encoded = &merger->encoded};
}

/* Queued deltas come first after a comparison, whatever its outcome: they may close the other gaps. */
static enum store_merger_next finish(struct store_merger *merger)
{
    comparison_fini(&merger->comparison);
    for (unsigned i = 0; i < merger->config.n_copies; i++) {
        merger->copies[i].gap.is_open = false;
    }
    return STORE_MERGER_AGAIN;
}

/* Called when the measured comparison fits into memory: restarts the walk at the first key, now proposing batches. */
static enum store_merger_next walk_admitted(struct store_merger *merger)
{
    struct comparison *c = &merger->comparison;
    c->source->shortage = (struct shortage){0};
    for (unsigned i = 0; i < merger->config.n_copies; i++) {
        merger->copies[i].shortage.write_limit = 0; /* under the lower limit, merged keys would be evicted */
    }
    c->stage = COMPARISON_WALKING;
    c->key_stage = KEY_UNBEGUN;
    c->listed_to = c->next = 0;
    buffer_clear(&c->differences);
    return walk(merger);
}

static enum store_merger_next measure(struct store_merger *merger)
{
    struct comparison *c = &merger->comparison;
    if (memory_budget_is_ample(c->source)) {
        c->growth = (int64_t)store_memory(c->source->store);
        return walk_admitted(merger);
    }
    for (c->work = 0; c->work < MERGER_WORK_MAX;) {
        if (c->next < n_differences(c)) {
            measure_key(merger);
        } else if (c->listed_to < TABLE_CURSOR_END) {
            list_differences(merger);
        } else if (memory_budget_admit_comparison(merger)) {
            return walk_admitted(merger);
        } else {
            comparison_fini(c); /* the gaps stay open, so that the other copies are served too */
            break;
        }
    }
    return STORE_MERGER_AGAIN;
}

enum store_merger_next comparison_job(struct store_merger *merger)
{
    struct comparison *c = &merger->comparison;
    const struct merge_comparison *logged = &merger_own(merger)->comparison;
    if ((c->stage == COMPARISON_BEGINNING || c->stage == COMPARISON_ENDING) && merger->n_proposed > 0) {
        return STORE_MERGER_IDLE;
    }
    if (c->stage == COMPARISON_ENDING) {
        merger->stats.comparisons++;
        if (c->source->store->revision == c->source_revision) {
            /* The source's deltas are merged now. If a move has lowered its vector, they would block the copy. */
            delta_queue_fini(&c->source->queue);
        }
        c->source->compared_retired = c->source->origin == c->origin ? c->n_retired : 0;
        return finish(merger);
    }
    if (!comparison_is_possible(c->source) || c->source->origin != c->origin || logged->source != c->origin) {
        return finish(merger);
    }
    if (c->source->state == STORE_COPY_BUSY) {
        return STORE_MERGER_IDLE;
    }
    if (c->stage == COMPARISON_BEGINNING) {
        walk_begin(merger);
    }
    if (logged->id != c->id || c->source->store->revision != c->source_revision) {
        return finish(merger);
    }
    c->writer.contexts = &c->source->store->merge->contexts;
    return c->stage == COMPARISON_MEASURING ? measure(merger) : walk(merger);
}
