/* Digests don't cover postings, so each replica checks its own. Three cursors cycle, and check that every key has its
 * record and postings, every record has its key, and every posting has its record. */
#include "store/keyspace/pause.h"
#include "store/search/backfill.h"
#include "store/search/maintenance.h"

#define RECORDS_PER_STEP 64u
#define POSTINGS_PER_STEP 512u
#define WORD_POSTINGS_PER_STEP 65536u

struct check {
    struct search_index *index;
    uint64_t time_ms, work;
    bool is_sound;
};

static const struct search_record *record_at(const struct search_index_data *c, uint32_t id)
{
    return id < c->n_ids ? c->records[id] : NULL;
}

static bool agrees_with_draft(struct search_index *index, uint32_t id)
{
    struct search_index_data *c = &index->content;
    const struct search_record *record = record_at(c, id), *fresh = index->draft.record;
    uint8_t due[TERM_NUMBER_BYTES];

    term_store(due, fresh->due_ms);
    bool agrees =
        record != NULL && arg_equal(arg_span(record, record->bytes), arg_span(fresh, fresh->bytes)) &&
        (fresh->due_ms == KEYSPACE_NO_DEADLINE || postings_contain(&c->deadlines, arg_span(due, sizeof due), id));
    for (uint32_t i = 0; agrees && i < fresh->n_terms; i++) {
        const struct iovec term = search_record_term(fresh, i);
        agrees = postings_contain(&c->terms, term, id);
    }
    for (unsigned i = 0; agrees && i < index->definition.n_fields; i++) {
        agrees = c->vectors[i] == NULL || term_compare(c->vectors[i][id], index->draft.vectors[i]) == 0;
    }
    return agrees && id_set_has(&c->live, id) != fresh->has_failed &&
           (c->texts.blocks == NULL || texts_agree(&c->texts, &c->nodes, id, buffer_bytes(&index->draft.words)));
}

static bool check_key_cb(void *ctx, struct key *key)
{
    struct check *check = ctx;
    struct search_index *index = check->index;
    uint32_t id = 0;

    check->work += 4 * KEYSPACE_WORK_KEY;
    if (search_definition_covers(&index->definition, key_name(key)) && !key_is_cold(key)) {
        const bool is_there = search_index_find(index, key_name(key), &id);
        const bool belongs = search_draft_make(&index->draft, key, check->time_ms, NULL);
        check->is_sound = check->is_sound && is_there == belongs && (!belongs || agrees_with_draft(index, id));
        check->work += 4 * index->draft.work;
        search_draft_trim(&index->draft);
    }
    return check->work < PAUSE_EVERY;
}

static bool check_keys(const struct store *store, struct search_index *index)
{
    struct check check = {.index = index, .time_ms = store->time_ms, .is_sound = true};
    index->cursor = table_walk(database_table(store, 0), index->cursor % TABLE_CURSOR_END, check_key_cb, &check);
    store->local.search->idle_steps = check.work / (2 * PAUSE_EVERY);
    return check.is_sound;
}

static bool check_records(const struct store *store, struct search_index *index)
{
    const struct search_index_data *c = &index->content;
    for (unsigned i = 0; i < RECORDS_PER_STEP && i < c->n_ids; i++) {
        const uint32_t id = (uint32_t)(index->verified_id++ % c->n_ids);
        uint32_t found;
        if (c->records[id] == NULL) {
            continue;
        }
        const struct iovec name = search_record_name(c->records[id]);
        if (!search_definition_covers(&index->definition, name) || keyspace_find_header(store, 0, name) == NULL ||
            !search_index_find(index, name, &found) || found != id) {
            return false;
        }
    }
    return c->names.count == c->n_documents + c->n_failed;
}

static bool check_postings(struct search_index *index)
{
    struct cursor tree_cursor;
    bool more = tree_at(&index->content.terms, index->verified_rank, &tree_cursor);
    for (unsigned i = 0; more && i < POSTINGS_PER_STEP; i++, more = cursor_next(&tree_cursor)) {
        const struct search_record *record = record_at(&index->content, posting_id(&tree_cursor));
        if (record == NULL || !search_record_has(record, posting_term(&tree_cursor))) {
            return false;
        }
    }
    index->verified_rank = more ? index->verified_rank + POSTINGS_PER_STEP : 0;
    return true;
}

/* Checks some words' lists. Each document's postings are checked elsewhere, so a correct count rules out extra ones. */
static bool check_words(struct search_catalog *catalog, struct search_index *index)
{
    const struct dictionary *d = &index->content.texts.dictionary;
    bool is_sound = dictionary_is_sound(d);
    uint64_t n_read = 0;

    for (; n_read < POSTINGS_PER_STEP && d->terms.count > 0 && is_sound; n_read++) {
        const struct word *word = dictionary_word(d, (uint32_t)(index->verified_word++ % (dictionary_end(d) - 1)) + 1);
        struct word_reader r;
        uint32_t n = 0;
        for (uint32_t from = 0; word != NULL && word_list_seek(&word->list, from, &r); from = r.posting.id + 1) {
            for (; word_reader_next(&r); n_read++) {
                n += id_set_has(&index->content.live, r.posting.id);
            }
            if (r.posting.id < from) {
                return false;
            }
        }
        is_sound = word == NULL || word->is_stop || n == word->n_documents;
    }
    catalog->idle_steps += n_read / WORD_POSTINGS_PER_STEP;
    return is_sound;
}

void store_search_verify(struct store *store)
{
    struct search_catalog *catalog = store->local.search;
    if (catalog == NULL) {
        return;
    }
    search_maintenance(store);
    if (catalog->idle_steps > 0) {
        catalog->idle_steps--;
        return;
    }
    struct search_index *index = catalog->indexes[catalog->next_verified++ % catalog->n];
    if (index->state != SEARCH_READY || search_backfill_is_due(store, index) ||
        search_index_postponed(index, 0) != NULL) {
        return;
    }
    if (!check_keys(store, index) || !check_records(store, index) || !check_postings(index) ||
        !check_words(catalog, index)) {
        search_index_clear(index, store->memory);
        search_fail(&catalog->warning,
                    "the index %.*s disagreed with its keys, and is being rebuilt. Test this machine's memory, and "
                    "report a bug if it is sound",
                    SEARCH_QUOTED(search_index_name(index)));
    }
}
