/* A document's charge follows from its draft. A word's charge depends on the other documents: it is small while the
 * word is inlined in one of them, and larger once it needs a number (text/dictionary.h). So a table remembers what the
 * earlier changes have made of each word. A word for which the table has no memory counts in full. */
#include "store/search/measure.h"

#include <stdlib.h>
#include <xxhash.h>

#include "store/keyspace/state.h"
#include "store/search/catalog.h"

#define CAPACITY_MIN 256u
#define WORK_WORD 1024u
#define ABSENT (UINT32_MAX - 1)
#define NUMBERED UINT32_MAX
#define NO_TEXT 1u

/* What is known about a word or stem in one index, or about a document. A row of zeros means that nothing is known. */
struct measured_row {
    uint32_t hash, check; /* `check` is 0 if the row is free */
    union {
        struct {
            uint32_t owner;       /* the document in which it is inlined, or ABSENT, or NUMBERED */
            uint16_t pass, count; /* a call's number, and how often the word occurred in that call */
        } word;
        uint64_t text_hash; /* the hash of the document's words that were counted last, or NO_TEXT */
        uint32_t n_words;   /* the number of those words, kept in a second row of the document */
    };
};

struct document {
    struct search_measure *measure;
    const struct store *store;
    const struct search_index *index;
    uint64_t seed; /* differs between indexes */
    uint32_t owner;
    bool may_spell;
};

/* --- The table ---------------------------------------------------------------------------------------------------- */

/* The row with this hash, or the free one that would get it. */
static struct measured_row *probe(const struct search_measure *m, uint32_t hash, uint32_t check)
{
    uint32_t at = hash & (m->capacity - 1);

    while (m->rows[at].check != 0 && (m->rows[at].hash != hash || m->rows[at].check != check)) {
        at = (at + 1) & (m->capacity - 1);
    }
    return &m->rows[at];
}

static void grow(struct search_measure *m, const struct store *store)
{
    struct search_measure larger = *m;

    larger.capacity = m->capacity > 0 ? 2 * m->capacity : CAPACITY_MIN;
    const bool is_granted =
        m->capacity <= UINT32_MAX / 4 &&
        (store->local.search_reserve == NULL ||
         store->local.search_reserve(store->local.search_reserve_ctx, 0, larger.capacity * sizeof *m->rows));
    larger.rows = is_granted ? calloc(larger.capacity, sizeof *m->rows) : NULL;
    if (larger.rows == NULL) {
        m->is_full = true;
        return;
    }
    for (uint32_t i = 0; i < m->capacity; i++) {
        if (m->rows[i].check != 0) {
            *probe(&larger, m->rows[i].hash, m->rows[i].check) = m->rows[i];
        }
    }
    free(m->rows);
    *m = larger;
}

/* Finds or adds a row, which is valid until the next call. Returns NULL if the table is full. */
static struct measured_row *row_of(const struct document *d, struct iovec name, uint64_t kind)
{
    struct search_measure *m = d->measure;
    const uint64_t both = XXH3_64bits_withSeed(name.iov_base, name.iov_len, d->seed + kind);
    const uint32_t hash = (uint32_t)both, check = (uint32_t)(both >> 32) | 1;

    if (m->n_rows >= m->capacity / 4 * 3 && !m->is_full) {
        grow(m, d->store);
    }
    struct measured_row *row = m->capacity > 0 ? probe(m, hash, check) : NULL;
    if (row != NULL && row->check == 0 && !m->is_full) {
        *row = (struct measured_row){.hash = hash, .check = check};
        m->n_rows++;
    }
    return row != NULL && row->check != 0 ? row : NULL;
}

static struct measured_row *word_row(const struct document *d, struct iovec term)
{
    return row_of(d, term, 0);
}

static struct measured_row *text_row(const struct document *d, uint32_t owner)
{
    return row_of(d, arg_span(&owner, sizeof owner), 1);
}

static struct measured_row *length_row(const struct document *d)
{
    return row_of(d, arg_span(&d->owner, sizeof d->owner), 2);
}

/* --- Words -------------------------------------------------------------------------------------------------------- */

static uint32_t owner_of(const struct search_index *index, struct iovec name)
{
    return (uint32_t)(XXH3_64bits_withSeed(name.iov_base, name.iov_len, index->draft.seed) % (ABSENT - 1)) + 1;
}

/* Returns the word's `owner` in the real index, without the measured changes. */
static uint32_t present_owner(const struct search_index *index, struct iovec term, uint32_t *n_documents)
{
    const struct dictionary *dictionary = &index->content.texts.dictionary;
    const uint32_t value = dictionary_find(dictionary, term);
    uint32_t id;

    if (dictionary_is_inlined(value, &id) && index->content.records[id] != NULL) {
        *n_documents = 1;
        return owner_of(index, search_record_name(index->content.records[id]));
    }
    *n_documents =
        value != 0 && !dictionary_is_inlined(value, &id) ? dictionary_word(dictionary, value)->n_documents : 0;
    return *n_documents > 0 ? NUMBERED : ABSENT;
}

static int64_t charge_of(struct iovec term, uint32_t owner)
{
    return owner == ABSENT ? 0 : (int64_t)texts_word_charge(term.iov_len, owner != NUMBERED);
}

/* Counts one occurrence of a word or stem. Returns true if its owner has changed, as its stem's owner then may. */
static bool add_term(struct document *d, struct iovec term)
{
    struct search_measure *m = d->measure;
    struct measured_row *row = word_row(d, term);
    uint32_t n_documents, after = NUMBERED;
    const uint32_t before =
        row != NULL && row->word.owner != 0 ? row->word.owner : present_owner(d->index, term, &n_documents);
    bool is_alone = before == ABSENT || before == d->owner;

    if (row != NULL && !is_alone && before != NUMBERED) { /* the owner may have been removed, as by RENAME */
        const struct measured_row *text = text_row(d, before);
        is_alone = text != NULL && text->text_hash == NO_TEXT;
        row = word_row(d, term);
    }
    if (row != NULL) {
        row->word.count = row->word.pass == m->pass && before != NUMBERED ? (uint16_t)(row->word.count + 1) : 1;
        row->word.pass = m->pass;
        after = is_alone && d->may_spell && row->word.count <= DICTIONARY_INLINED_COUNT_MAX ? d->owner : NUMBERED;
        row->word.owner = after;
    }
    m->dictionary_bytes += charge_of(term, after) - charge_of(term, before);
    return after != before;
}

/* Removes an indexed word from the document. Returns true if no other document has the word, so that it is freed. */
static bool remove_term(struct document *d, struct iovec term)
{
    uint32_t n_documents;
    const uint32_t before = present_owner(d->index, term, &n_documents);
    struct measured_row *row = n_documents == 1 ? word_row(d, term) : NULL;

    if (row == NULL || row->word.owner != 0) {
        return false;
    }
    row->word.owner = ABSENT;
    d->measure->dictionary_bytes -= charge_of(term, before);
    return true;
}

static void change_word(struct document *d, struct iovec term, bool (*change)(struct document *, struct iovec),
                        struct buffer *stem)
{
    if (term.iov_len > 0 && change(d, term) && dictionary_stem_of(&d->index->analyzer, term, stem)) {
        (void)change(d, buffer_bytes(stem));
    }
    d->measure->work += WORK_WORD;
}

/* Replaces the document's words `old` by `words`, which have the format of search_draft. */
static void replace_words(struct document *d, struct text old, struct iovec words)
{
    struct buffer stem = {0};

    for (const uint8_t *at = old.tokens; old.len > 0 && at < old.tokens + old.len;) {
        change_word(d, token_term(&d->index->content.texts.dictionary, token_take(&at)), remove_term, &stem);
    }
    for (struct reader r = reader_of(words); reader_has_more(&r);) {
        change_word(d, take_text(&r, SIZE_MAX), add_term, &stem);
    }
    buffer_fini(&stem);
}

/* --- Documents ---------------------------------------------------------------------------------------------------- */

/* Returns true if an earlier measured change has replaced the document's words, and describes those words in `*last`.
 * Returns false if the document still has the words that it has in the index. */
static bool find_text(const struct document *d, struct search_record *last)
{
    const struct measured_row *row = text_row(d, d->owner);

    *last = (struct search_record){.text_hash = row != NULL ? row->text_hash : 0};
    row = last->text_hash != 0 ? length_row(d) : NULL;
    last->has_failed = row == NULL || last->text_hash == NO_TEXT; /* if set, no new text counts as unchanged */
    last->n_words = row != NULL ? row->n_words : 0;
    return last->text_hash != 0;
}

static void note_text(const struct document *d, const struct search_record *record)
{
    struct measured_row *row = text_row(d, d->owner);

    if (row != NULL) {
        row->text_hash = record != NULL && record->text_hash != 0 ? record->text_hash : NO_TEXT;
    }
    if (record != NULL && (row = length_row(d)) != NULL) {
        row->n_words = record->n_words;
    }
}

static uint64_t measure_in(struct document *d, struct search_index *index, struct iovec name, const struct key *key,
                           uint64_t time_ms)
{
    struct search_draft *draft = &index->draft;
    struct search_record last;
    uint32_t id;
    const bool has_new_text = find_text(d, &last), is_indexed = !has_new_text && search_index_find(index, name, &id);
    const struct search_record *old = has_new_text ? &last : is_indexed ? index->content.records[id] : NULL;
    const bool is_there = key != NULL && search_draft_make(draft, key, time_ms, old);

    if (!is_there || draft->has_new_words) {
        d->may_spell = draft->n_words < TEXTS_SPELLING_TOKENS_MAX;
        replace_words(d, is_indexed && old->n_words > 0 ? texts_of(&index->content.texts, id) : (struct text){0},
                      is_there ? buffer_bytes(&draft->words) : (struct iovec){0});
        note_text(d, is_there ? draft->record : NULL);
    }
    const uint64_t bytes = is_there ? search_index_draft_charge(index) : 0;
    d->measure->work += is_there ? draft->work : 0;
    search_draft_trim(draft);
    return bytes;
}

uint64_t search_measure_key(struct search_measure *m, struct store *store, struct iovec name, const struct key *key,
                            uint64_t time_ms)
{
    uint64_t bytes = 0;

    m->work = 0;
    m->pass++;
    for (unsigned i = 0; store->local.search != NULL && i < store->local.search->n; i++) {
        struct search_index *index = store->local.search->indexes[i];
        if ((index->state == SEARCH_BUILDING || index->state == SEARCH_READY) &&
            search_definition_covers(&index->definition, name)) {
            struct document d = {.measure = m,
                                 .store = store,
                                 .index = index,
                                 .seed = index->draft.seed + index->definition.about.version,
                                 .owner = owner_of(index, name)};
            bytes += measure_in(&d, index, name, key, time_ms);
        }
    }
    return bytes;
}

void search_measure_clear(struct search_measure *m)
{
    free(m->rows);
    *m = (struct search_measure){0};
}
