/* A document's charge follows from its draft. A word's charge depends on the other documents: it is small while the
 * word is inlined in one of them, and larger once it needs a number (text/dictionary.h). So a table remembers the words
 * that earlier changes have brought. A word for which the table has no room counts in full, with its document. */
#include "store/search/measure.h"

#include <stdlib.h>
#include <xxhash.h>

#include "store/keyspace/state.h"
#include "store/search/catalog.h"

#define CAPACITY_MIN 256u
#define CAPACITY_MAX 131072u
#define WORK_WORD 1024u
#define NUMBERED UINT32_MAX

/* A row of a word or stem in one index. A row of a document's name says whether that document was removed. */
struct measured_word {
    uint64_t hash;  /* 0: the row is free */
    uint32_t owner; /* the document in which the word is inlined, or NUMBERED; 0: none. For a name, 1: it is removed */
    uint16_t pass, count; /* how often the word has occurred in that call */
};

struct document {
    struct search_measure *measure;
    const struct search_index *index;
    uint64_t seed; /* differs between indexes */
    uint32_t owner;
    bool may_spell;
    uint64_t bytes; /* its charge */
};

/* The row with this hash, or the free one that would get it. */
static struct measured_word *probe(const struct search_measure *m, uint64_t hash)
{
    uint32_t at = (uint32_t)(hash >> 1) & (m->capacity - 1);

    while (m->words[at].hash != 0 && m->words[at].hash != hash) {
        at = (at + 1) & (m->capacity - 1);
    }
    return &m->words[at];
}

static void grow(struct search_measure *m)
{
    struct search_measure larger = *m;

    larger.capacity = m->capacity > 0 ? 2 * m->capacity : CAPACITY_MIN;
    larger.words = calloc(larger.capacity, sizeof *larger.words);
    if (larger.words == NULL) {
        return;
    }
    for (uint32_t i = 0; i < m->capacity; i++) {
        if (m->words[i].hash != 0) {
            *probe(&larger, m->words[i].hash) = m->words[i];
        }
    }
    free(m->words);
    *m = larger;
}

/* Finds or adds a row, which is valid until the next call. NULL: the table is full. */
static struct measured_word *row_of(struct search_measure *m, uint64_t hash)
{
    if (m->n_words >= m->capacity / 2 && m->capacity < CAPACITY_MAX) {
        grow(m);
    }
    struct measured_word *row = m->capacity > 0 ? probe(m, hash | 1) : NULL;
    if (row != NULL && row->hash == 0 && m->n_words < m->capacity / 2) {
        row->hash = hash | 1;
        m->n_words++;
    }
    return row != NULL && row->hash != 0 ? row : NULL;
}

static uint32_t owner_of(const struct search_index *index, struct iovec name)
{
    return (uint32_t)(XXH3_64bits_withSeed(name.iov_base, name.iov_len, index->draft.seed) % (NUMBERED - 1)) + 1;
}

static uint64_t hash_of_name(uint32_t owner)
{
    return XXH3_64bits(&owner, sizeof owner) | 1;
}

/* The word's `owner` in the index as it is. */
static uint32_t present_owner(const struct search_index *index, struct iovec term)
{
    const struct dictionary *dictionary = &index->content.texts.dictionary;
    const uint32_t value = dictionary_find(dictionary, term);
    uint32_t id;

    if (dictionary_is_inlined(value, &id)) {
        const struct search_record *record = index->content.records[id];
        return record != NULL ? owner_of(index, search_record_name(record)) : 0;
    }
    return value != 0 && dictionary_word(dictionary, value)->n_documents > 0 ? NUMBERED : 0;
}

/* Counts one occurrence of a word or stem. True: its owner has changed, so that of its stem may change, too. */
static bool add_term(struct document *d, struct iovec term)
{
    struct search_measure *m = d->measure;
    struct measured_word *row = row_of(m, XXH3_64bits_withSeed(term.iov_base, term.iov_len, d->seed));
    const uint32_t before = row != NULL && row->owner != 0 ? row->owner : present_owner(d->index, term);
    const uint64_t inlined = texts_word_charge(term.iov_len, true), numbered = texts_word_charge(term.iov_len, false);

    if (row == NULL) {
        d->bytes += before == NUMBERED ? 0 : before == 0 ? numbered : numbered - inlined;
        return before != NUMBERED;
    }
    row->count = row->pass == m->pass && row->owner != NUMBERED ? row->count + 1 : 1;
    row->pass = m->pass;
    const bool is_alone =
        before != NUMBERED && (before == 0 || before == d->owner || probe(m, hash_of_name(before))->owner == 1);
    row->owner = is_alone && d->may_spell && row->count <= DICTIONARY_INLINED_COUNT_MAX ? d->owner : NUMBERED;
    m->dictionary_bytes += before == 0 ? inlined : 0;
    m->dictionary_bytes += before != NUMBERED && row->owner == NUMBERED ? numbered - inlined : 0;
    return row->owner != before;
}

static void add_words(struct document *d, struct iovec words)
{
    struct buffer stem = {0};

    for (struct reader r = reader_of(words); reader_has_more(&r); d->measure->work += WORK_WORD) {
        const struct iovec term = take_text(&r, SIZE_MAX);
        if (term.iov_len > 0 && add_term(d, term) && dictionary_stem_of(&d->index->analyzer, term, &stem)) {
            (void)add_term(d, buffer_bytes(&stem));
        }
    }
    buffer_fini(&stem);
}

static uint64_t measure_in(struct search_measure *m, struct search_index *index, struct iovec name,
                           const struct key *key, uint64_t time_ms)
{
    struct search_draft *draft = &index->draft;
    struct document d = {m, index, draft->seed + index->definition.about.version, owner_of(index, name), false, 0};
    struct measured_word *removed = key == NULL       ? row_of(m, hash_of_name(d.owner))
                                    : m->capacity > 0 ? probe(m, hash_of_name(d.owner))
                                                      : NULL;
    uint32_t id;

    if (removed != NULL) {
        removed->owner = key == NULL;
    }
    if (key == NULL || !search_draft_make(draft, key, time_ms,
                                          search_index_find(index, name, &id) ? index->content.records[id] : NULL)) {
        return 0;
    }
    d.bytes = search_index_draft_charge(index);
    d.may_spell = draft->n_words < TEXTS_SPELLING_TOKENS_MAX;
    add_words(&d, buffer_bytes(&draft->words));
    m->work += draft->work;
    search_draft_trim(draft);
    return d.bytes;
}

uint64_t search_measure_key(struct search_measure *m, struct store *store, struct iovec name, const struct key *key,
                            uint64_t time_ms)
{
    uint64_t bytes = 0;

    m->work = 0;
    m->pass++;
    for (unsigned i = 0; store->search != NULL && i < store->search->n; i++) {
        struct search_index *index = store->search->indexes[i];
        if ((index->state == SEARCH_BUILDING || index->state == SEARCH_READY) &&
            search_definition_covers(&index->definition, name)) {
            bytes += measure_in(m, index, name, key, time_ms);
        }
    }
    return bytes;
}

void search_measure_clear(struct search_measure *m)
{
    free(m->words);
    *m = (struct search_measure){0};
}
