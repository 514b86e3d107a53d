#include "store/search/index/index.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/keyspace/state.h"

#define WORK_POSTING 4096u
#define STRIPPED_TERMS_MAX 8192u /* the most terms to remove at once, which takes some milliseconds */
#define WORD_CHARGE 5u           /* bytes charged per word: its token, and its share of the postings */
/* This time is later than all deadlines. A postponed record is due at this time plus the id of its move. */
#define POSTPONED_MS (UINT64_C(1) << 63)

struct search_index *search_index_new(struct iovec stored, uint64_t secret_seed, struct search_error *error)
{
    struct search_index *index = must_calloc(1, sizeof *index);
    if (!search_definition_init(&index->definition, stored, error)) {
        search_definition_fini(&index->definition);
        free(index);
        return NULL;
    }
    index->rates = search_rates_of(&index->definition);
    analyzer_init(&index->analyzer, &index->definition);
    index->draft =
        (struct search_draft){.definition = &index->definition, .analyzer = &index->analyzer, .seed = secret_seed};
    return index;
}

void search_index_clear(struct search_index *index, struct memory *heir)
{
    struct search_index_data *c = &index->content;
    if (c->nodes.memory != NULL) {
        memory_absorb(heir, c->nodes.memory);
    }
    for (unsigned i = 0; i < index->definition.n_fields; i++) {
        free(c->vectors[i]);
        graph_fini(&c->graphs[i]);
    }
    for (struct search_watch *watch = index->watches; watch != NULL; watch = watch->next) {
        watch->is_cleared = true;
    }
    texts_fini(&c->texts);
    id_set_fini(&c->live);
    free(c->records);
    free(c->slots);
    free(c->free_ids);
    *c = (struct search_index_data){0};
    index->state = SEARCH_UNBUILT;
    index->cursor = 0;
}

void search_index_free(struct search_index *index, struct memory *heir)
{
    search_index_clear(index, heir);
    search_draft_fini(&index->draft);
    analyzer_fini(&index->analyzer);
    search_definition_fini(&index->definition);
    free(index);
}

void search_index_watch(struct search_index *index, struct search_watch *watch)
{
    *watch = (struct search_watch){.next = index->watches};
    index->watches = watch;
}

void search_index_unwatch(struct search_index *index, struct search_watch *watch)
{
    struct search_watch **link = &index->watches;
    while (*link != watch) {
        link = &(*link)->next;
    }
    *link = watch->next;
    id_set_fini(&watch->changed);
}

void search_index_announce(struct search_index *index, struct iovec name, const struct key *key)
{
    uint32_t id = ID_NONE;

    for (struct search_watch *watch = index->watches; watch != NULL; watch = watch->next) {
        if (watch->will_change == NULL || watch->is_cleared) {
            continue;
        }
        if (id == ID_NONE &&
            !(search_definition_covers(&index->definition, name) && search_index_find(index, name, &id))) {
            return;
        }
        watch->will_change(watch, id, key);
    }
}

/* --- Ids ---------------------------------------------------------------------------------------------------------- */

static void grow_arrays(struct search_index *index)
{
    struct search_index_data *c = &index->content;
    assert(c->capacity < UINT32_MAX / 4);
    c->capacity += c->capacity / 4 + 16;
    c->records = must_realloc(c->records, c->capacity * sizeof *c->records);
    c->slots = must_realloc(c->slots, c->capacity * sizeof *c->slots);
    c->free_ids = must_realloc(c->free_ids, c->capacity * sizeof *c->free_ids);
    for (unsigned i = 0; i < index->definition.n_fields; i++) {
        if (index->definition.fields[i].type == SEARCH_VECTOR) {
            c->vectors[i] = must_realloc(c->vectors[i], c->capacity * sizeof *c->vectors[i]);
        } else if (index->definition.fields[i].type == SEARCH_TEXT) {
            c->texts.blocks = (uint8_t **)must_realloc((void *)c->texts.blocks, c->capacity * sizeof *c->texts.blocks);
            c->texts.lengths = must_realloc(c->texts.lengths, c->capacity * sizeof *c->texts.lengths);
            c->texts.fields = index->definition.fields;
            c->texts.analyzer = &index->analyzer;
            c->texts.seed = index->draft.seed;
        }
    }
    if (c->nodes.memory == NULL) {
        c->nodes.memory = memory_new();
    }
}

static uint32_t take_id(struct search_index *index)
{
    struct search_index_data *c = &index->content;
    if (c->n_free > 0) {
        return c->free_ids[--c->n_free];
    }
    if (c->n_ids == c->capacity) {
        grow_arrays(index);
    }
    for (unsigned i = 0; i < index->definition.n_fields; i++) {
        if (c->vectors[i] != NULL) {
            c->vectors[i][c->n_ids] = (struct iovec){0};
        }
    }
    if (c->texts.blocks != NULL) {
        c->texts.blocks[c->n_ids] = NULL;
        c->texts.lengths[c->n_ids] = 0;
    }
    c->records[c->n_ids] = NULL;
    return c->n_ids++;
}

/* The tree compares the first 8 bytes much faster than the rest, so it leaves out a prefix that all names have. */
static struct iovec name_term(const struct search_index *index, struct iovec name)
{
    const struct store_index *about = &index->definition.about;
    const size_t shared = about->n_prefixes == 1 ? about->prefixes[0].iov_len : 0;
    assert(name.iov_len >= shared);
    return arg_span((const char *)name.iov_base + shared, name.iov_len - shared);
}

bool search_index_find(const struct search_index *index, struct iovec name, uint32_t *id)
{
    struct cursor tree_cursor;
    const struct iovec term = name_term(index, name);
    if (!postings_seek(&index->content.names, term, 0, &tree_cursor) || !arg_equal(posting_term(&tree_cursor), term)) {
        return false;
    }
    *id = posting_id(&tree_cursor);
    return true;
}

const struct search_record *search_index_first_due(const struct search_index *index, uint64_t time_ms)
{
    struct cursor tree_cursor;
    const bool is_due =
        tree_at(&index->content.deadlines, 0, &tree_cursor) && term_load(tree_cursor.element.iov_base) <= time_ms;
    return is_due ? index->content.records[posting_id(&tree_cursor)] : NULL;
}

const struct search_record *search_index_postponed(const struct search_index *index, uint64_t move)
{
    const uint64_t from_ms[] = {POSTPONED_MS, POSTPONED_MS + move + 1};
    uint8_t bytes[TERM_NUMBER_BYTES];
    struct cursor tree_cursor;

    for (unsigned i = 0; i < 2; i++) {
        term_store(bytes, from_ms[i]);
        if (!postings_seek(&index->content.deadlines, arg_span(bytes, sizeof bytes), 0, &tree_cursor)) {
            break;
        }
        if (term_load(tree_cursor.element.iov_base) != POSTPONED_MS + move) {
            return index->content.records[posting_id(&tree_cursor)];
        }
    }
    return NULL;
}

/* --- Sizes -------------------------------------------------------------------------------------------------------- */

/* The postings of a record take about as much memory as the record. */
static uint64_t charge_of(const struct search_record *record)
{
    return 2 * (uint64_t)record->bytes + WORD_CHARGE * (uint64_t)record->n_words;
}

uint64_t search_index_charge(const struct search_index *index, uint32_t id)
{
    const struct search_index_data *c = &index->content;
    uint64_t bytes = charge_of(c->records[id]);
    for (unsigned i = 0; i < index->definition.n_fields; i++) {
        bytes += c->vectors[i] != NULL ? sizeof(struct iovec) + c->vectors[i][id].iov_len : 0;
    }
    return bytes;
}

uint64_t search_index_draft_charge(const struct search_index *index)
{
    uint64_t bytes = charge_of(index->draft.record);
    for (unsigned i = 0; i < index->definition.n_fields; i++) {
        const bool is_vector = index->definition.fields[i].type == SEARCH_VECTOR;
        bytes += is_vector ? sizeof(struct iovec) + index->draft.vectors[i].iov_len : 0;
    }
    return bytes;
}

uint64_t search_index_array_bytes(const struct search_index *index)
{
    const struct search_index_data *c = &index->content;
    uint64_t each = sizeof *c->records + sizeof *c->slots + sizeof *c->free_ids +
                    (c->texts.blocks != NULL ? sizeof *c->texts.blocks + sizeof *c->texts.lengths : 0);
    for (unsigned i = 0; i < index->definition.n_fields; i++) {
        each += c->vectors[i] != NULL ? sizeof(struct iovec) : 0;
    }
    return each * c->capacity + c->live.bytes + dictionary_array_bytes(&c->texts.dictionary);
}

/* Adds the document to the index's counters (`by` is 1), or subtracts it (`by` is -1). */
static void count(struct search_index *index, uint32_t id, uint64_t by)
{
    struct search_index_data *c = &index->content;
    const struct search_record *record = c->records[id];
    if (record != NULL) {
        *(record->has_failed ? &c->n_failed : &c->n_documents) += by;
        c->charged_bytes += by * search_index_charge(index, id);
    }
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

/* Changes only the postings in which the records differ, and returns their number. */
static uint64_t update_terms(struct search_index_data *c, uint32_t id, const struct search_record *old,
                             const struct search_record *new)
{
    uint64_t n = 0;
    for (uint32_t i = 0, j = 0; i < old->n_terms || j < new->n_terms;) {
        const int order = i == old->n_terms   ? 1
                          : j == new->n_terms ? -1
                                              : term_compare(search_record_term(old, i), search_record_term(new, j));
        const struct iovec term = order < 0 ? search_record_term(old, i) : search_record_term(new, j);
        const bool is_stripped = id == c->stripped_id && i >= c->stripped_from && i < c->stripped_to;
        const bool was_there = order <= 0 && !is_stripped, is_there = order >= 0;
        if (was_there != is_there) {
            postings_set(&c->nodes, &c->terms, term, id, is_there);
            n++;
        }
        i += order <= 0;
        j += order >= 0;
    }
    if (id == c->stripped_id) {
        c->stripped_from = c->stripped_to = 0;
    }
    return n;
}

static void set_deadline(struct search_index_data *c, uint32_t id, uint64_t due_ms, bool is_member)
{
    uint8_t bytes[TERM_NUMBER_BYTES];
    if (due_ms != KEYSPACE_NO_DEADLINE) {
        term_store(bytes, due_ms);
        postings_set(&c->nodes, &c->deadlines, arg_span(bytes, sizeof bytes), id, is_member);
    }
}

static bool set_due(struct search_index *index, struct iovec name, uint64_t due_ms)
{
    struct search_index_data *c = &index->content;
    uint32_t id;

    if (!search_index_find(index, name, &id)) {
        return false;
    }
    set_deadline(c, id, c->records[id]->due_ms, false);
    c->records[id]->due_ms = due_ms;
    set_deadline(c, id, c->records[id]->due_ms, true);
    return true;
}

uint64_t search_index_outdate(struct search_index *index, struct iovec name)
{
    return set_due(index, name, 0) ? 3 * WORK_POSTING : WORK_POSTING;
}

bool search_index_postpone(struct search_index *index, struct iovec name, uint64_t move)
{
    return set_due(index, name, POSTPONED_MS + move);
}

/* Returns a copy of `new` that takes the place of the block `old`. Either may be empty. */
static struct iovec replace_block(struct memory *memory, struct iovec old, struct iovec new)
{
    void *block = old.iov_base;
    if (old.iov_len != new.iov_len && old.iov_len > 0) {
        memory_release(memory, MEMORY_FIXED, block, old.iov_len);
    }
    if (new.iov_len == 0) {
        return (struct iovec){0};
    }
    if (old.iov_len != new.iov_len) {
        block = memory_alloc(memory, MEMORY_FIXED, new.iov_len);
    }
    return (struct iovec){memcpy(block, new.iov_base, new.iov_len), new.iov_len};
}

/* Replaces the record and vectors of `id` by the draft's, or removes them if `draft` is NULL. Does not change the
 * document's words. Returns the work done. */
static uint64_t replace(struct search_index *index, uint32_t id, const struct search_draft *draft)
{
    static const struct search_record none = {.due_ms = KEYSPACE_NO_DEADLINE};
    struct search_index_data *c = &index->content;
    const struct search_record *old = c->records[id] != NULL ? c->records[id] : &none;
    const struct search_record *new = draft != NULL ? draft->record : &none;
    const uint64_t n = update_terms(c, id, old, new);

    if (old->due_ms != new->due_ms) {
        set_deadline(c, id, old->due_ms, false);
        set_deadline(c, id, new->due_ms, true);
    }
    count(index, id, UINT64_MAX);
    c->records[id] = replace_block(c->nodes.memory, arg_span(old, old->bytes), arg_span(new, new->bytes)).iov_base;
    for (unsigned i = 0; i < index->definition.n_fields; i++) {
        const struct iovec vectors = draft != NULL ? draft->vectors[i] : (struct iovec){0};
        if (c->vectors[i] != NULL && term_compare(c->vectors[i][id], vectors) != 0) {
            c->vectors[i][id] = replace_block(c->nodes.memory, c->vectors[i][id], vectors);
            if (index->definition.fields[i].is_hnsw) {
                graph_note(&c->graphs[i], id, vectors.iov_len > 0);
            }
        }
    }
    count(index, id, 1);
    (void)id_set_put(&c->live, id, draft != NULL && !new->has_failed);
    for (struct search_watch *watch = index->watches; watch != NULL; watch = watch->next) {
        watch->n_changes += !id_set_has(&watch->changed, id);
        (void)id_set_put(&watch->changed, id, true);
    }
    return n * WORK_POSTING;
}

uint64_t search_index_strip(struct search_index *index, struct iovec name, const struct key *key, uint64_t time_ms)
{
    struct search_index_data *c = &index->content;
    uint32_t id, n = 0;

    if (!search_index_find(index, name, &id) || c->records[id]->n_terms <= STRIPPED_TERMS_MAX ||
        (c->stripped_from < c->stripped_to && c->stripped_id != id)) {
        return 0;
    }
    const struct search_record *old = c->records[id];
    const bool stays = key != NULL && search_draft_make(&index->draft, key, time_ms, old);
    c->stripped_id = id;
    for (; c->stripped_to < old->n_terms && n < STRIPPED_TERMS_MAX; c->stripped_to++) {
        const struct iovec term = search_record_term(old, c->stripped_to);
        if (!stays || !search_record_has(index->draft.record, term)) {
            postings_set(&c->nodes, &c->terms, term, id, false);
            n++;
        } else if (c->stripped_from == c->stripped_to) {
            c->stripped_from++;
        } else {
            break;
        }
    }
    return (uint64_t)n * WORK_POSTING;
}

void search_index_sweep(struct search_index *index, uint64_t work)
{
    struct search_index_data *c = &index->content;
    uint32_t id;

    for (uint64_t done = 0; done < work && texts_need_sweep(&c->texts);) {
        if (texts_sweep(&c->texts, &c->nodes, &id, &done)) {
            c->free_ids[c->n_free++] = id;
        }
    }
    if (c->nodes.memory != NULL) {
        (void)nodes_free_dead(&c->nodes, STORE_GIVE_BACK_NODES);
        (void)memory_give_back(c->nodes.memory, STORE_GIVE_BACK_BYTES);
    }
}

static uint64_t remove_document(struct search_index *index, uint32_t id)
{
    struct search_index_data *c = &index->content;
    uint64_t work = WORK_POSTING;

    postings_set(&c->nodes, &c->names, name_term(index, search_record_name(c->records[id])), id, false);
    if (c->records[id]->n_words > 0) {
        work += texts_delete(&c->texts, &c->nodes, id);
    } else {
        c->free_ids[c->n_free++] = id;
    }
    return work + replace(index, id, NULL);
}

/* Stores the draft as document `id`, or as a new document if `id` is ID_NONE. */
static uint64_t put_draft(struct search_index *index, uint32_t id)
{
    struct search_index_data *c = &index->content;
    const struct search_draft *draft = &index->draft;
    const struct iovec name = search_record_name(draft->record);
    uint64_t work = WORK_POSTING + draft->work;

    if (id == ID_NONE) {
        id = take_id(index);
        c->slots[id] = 0;
        postings_set(&c->nodes, &c->names, name_term(index, name), id, true);
    }
    if (draft->record->has_failed) {
        index->last_failure = draft->failure;
        (void)snprintf(index->last_failed_key, sizeof index->last_failed_key, "%.*s", SEARCH_QUOTED(name));
    }
    if (draft->has_new_words && c->texts.blocks != NULL) {
        work += texts_set(&c->texts, &c->nodes, id, buffer_bytes(&draft->words));
    }
    return work + replace(index, id, draft);
}

/* A document that loses many words gets a new id, and the sweep removes the old postings. Each write sweeps for as long
 * as it has worked, so that writes can't outrun the sweep. */
uint64_t search_index_update(struct search_index *index, struct iovec name, const struct key *key, uint64_t time_ms)
{
    struct search_index_data *c = &index->content;
    uint32_t id = ID_NONE;
    const struct search_record *old = search_index_find(index, name, &id) ? c->records[id] : NULL;
    const bool is_there = key != NULL && search_draft_make(&index->draft, key, time_ms, old);
    uint64_t work = WORK_POSTING;

    if (old != NULL && (!is_there || old->n_words > index->draft.record->n_words + STRIPPED_TERMS_MAX)) {
        work += remove_document(index, id);
        id = ID_NONE;
    }
    const uint64_t written = is_there ? put_draft(index, id) : 0, swept = texts_need_sweep(&c->texts) ? written : 0;
    search_draft_trim(&index->draft);
    search_index_sweep(index, swept);
    index->n_updates++;
    return work + written + swept;
}
