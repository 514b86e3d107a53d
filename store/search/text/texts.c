#include "store/search/text/texts.h"

#include <assert.h>
#include <stdlib.h>
#include <xxhash.h>

#define WORK_TOKEN 256u
#define WORK_POSTING 2048u
#define WORK_WORD 8192u /* to add a word to the dictionary, or to remove one */
#define SWEPT_PER_CALL 128u
#define WORD_CHARGE 72u /* bytes charged per dictionary word, besides twice its length */
#define KEPT_BYTES ((size_t)64 * 1024)

enum side { BEFORE, AFTER };

/* How often a word or stem occurs in the document that changes. */
struct tally {
    uint32_t number, counts[2];
    /* One tally *leads* all that have the same word in any field, and has their sums. */
    uint32_t leader;
    uint64_t fields[2], frequency;
};

static struct tally *tallies_begin(const struct texts *t)
{
    return (void *)t->tallies.data;
}

static size_t count_tallies(const struct texts *t)
{
    return t->tallies.len / sizeof(struct tally);
}

/* A word's position among the tallies counts only if that tally names the word, so it needs no reset. */
static void tally_word(struct texts *t, uint32_t number, enum side side)
{
    for (struct word *word; number != 0; number = word->stem) {
        word = dictionary_word(&t->dictionary, number);
        if (word->tally >= count_tallies(t) || tallies_begin(t)[word->tally].number != number) {
            word->tally = (uint32_t)count_tallies(t);
            buffer_add(&t->tallies, term_span(&(struct tally){.number = number}, sizeof(struct tally)));
        }
        tallies_begin(t)[word->tally].counts[side]++;
    }
}

/* Empties the scratch, and tallies the document as it is. Returns the work. */
static uint64_t begin_change(struct texts *t, uint32_t id)
{
    const struct text *text = &t->of[id];

    t->tallies.len = t->tokens.len = 0;
    for (const uint8_t *at = text->tokens; text->len > 0 && at < text->tokens + text->len;) {
        tally_word(t, word_take_varint(&at) / 2, BEFORE);
    }
    return (uint64_t)text->len * WORK_TOKEN / 2;
}

static uint32_t saturate(uint64_t number)
{
    return number < UINT32_MAX ? (uint32_t)number : UINT32_MAX;
}

static struct iovec term_of(const struct texts *t, const struct tally *tally)
{
    return word_term(dictionary_word(&t->dictionary, tally->number));
}

/* Finds the leaders with a hash table of positions plus 1. Most documents have one field, and need none. */
static void find_leaders(struct texts *t)
{
    struct tally *tallies = tallies_begin(t);
    const size_t n = count_tallies(t);
    bool is_mixed = false;

    for (uint32_t i = 0; i < n; i++) {
        tallies[i].leader = i;
        is_mixed = is_mixed || term_field(term_of(t, &tallies[i])) != term_field(term_of(t, tallies));
    }
    if (!is_mixed) {
        return;
    }
    const size_t size = (size_t)4 << (63 - __builtin_clzll(n));
    uint32_t *table = memset(buffer_tail_space(&t->table, size * sizeof *table), 0, size * sizeof *table);
    for (uint32_t i = 0; i < n; i++) {
        const struct iovec term = term_of(t, &tallies[i]), text = term_value(term);
        size_t at = XXH3_64bits_withSeed(text.iov_base, text.iov_len, t->seed) & (size - 1);
        for (; table[at] != 0; at = (at + 1) & (size - 1)) {
            const struct iovec other = term_of(t, &tallies[table[at] - 1]);
            if (term_kind_of(other) == term_kind_of(term) && arg_equal(term_value(other), text)) {
                break;
            }
        }
        table[at] = table[at] != 0 ? table[at] : i + 1;
        tallies[i].leader = table[at] - 1;
    }
}

/* Updates what scores need, from the finished tallies. */
static void update_statistics(struct texts *t, uint32_t id)
{
    struct tally *tallies = tallies_begin(t);
    uint64_t length = 0, top = 0;

    find_leaders(t);
    for (size_t i = 0; i < count_tallies(t); i++) {
        const struct tally *tally = &tallies[i];
        const struct word *word = dictionary_word(&t->dictionary, tally->number);
        const struct search_field *field = &t->fields[term_field(word_term(word))];
        struct tally *leader = &tallies[tally->leader];
        leader->fields[BEFORE] |= (uint64_t)(tally->counts[BEFORE] > 0) << field->number;
        leader->fields[AFTER] |= (uint64_t)(tally->counts[AFTER] > 0) << field->number;
        if (!word->is_stop && term_kind_of(word_term(word)) == TERM_VALUE) {
            const uint64_t frequency = tally->counts[AFTER] * (field->weight > 1 ? (uint64_t)field->weight : 1);
            leader->frequency += frequency;
            top = leader->frequency > top ? leader->frequency : top;
            length += frequency;
            t->n_words += (uint64_t)tally->counts[AFTER] - tally->counts[BEFORE];
        }
    }
    for (size_t i = 0; i < count_tallies(t); i++) {
        struct word *word = dictionary_word(&t->dictionary, tallies[i].number);
        const uint64_t *fields = tallies[tallies[i].leader].fields, bit = UINT64_C(1) << term_field(word_term(word));
        word->n_first += (fields[AFTER] & -fields[AFTER]) == bit;
        word->n_first -= (fields[BEFORE] & -fields[BEFORE]) == bit;
    }
    t->length += (uint64_t)saturate(length) - t->of[id].length;
    t->of[id].length = saturate(length);
    t->lengths[id] = (uint8_t)(length < UINT8_MAX ? length : UINT8_MAX);
    t->top_frequencies[id] = saturate(top);
}

/* The document gets the tokens in the scratch. */
static void end_change(struct texts *t, struct memory *memory, uint32_t id)
{
    struct text *text = &t->of[id];

    if (text->len > 0) {
        memory_release(memory, MEMORY_FIXED, text->tokens, text->len);
    }
    *text = (struct text){.len = (uint32_t)t->tokens.len, .length = text->length};
    if (text->len > 0) {
        text->tokens = memcpy(memory_alloc(memory, MEMORY_FIXED, text->len), t->tokens.data, text->len);
    }
    if (t->tallies.capacity + t->tokens.capacity > KEPT_BYTES) {
        buffer_fini(&t->tallies);
        buffer_fini(&t->tokens);
        buffer_fini(&t->table);
    }
}

/* A document gets the word (`by` 1), or loses it (-1). */
static void count(struct texts *t, struct word *word, uint64_t by)
{
    const bool was_used = word->n_documents > 0;
    const unsigned field = term_field(word_term(word));

    word->n_documents += (uint32_t)by;
    if (was_used != (word->n_documents > 0)) {
        t->charged_bytes += by * (WORD_CHARGE + 2 * (uint64_t)word->len);
    }
    if (!word->is_stop) {
        t->n_postings += by;
        t->word_postings[field] += word->bytes[0] == term_head(field, TERM_VALUE) ? by : 0;
    }
}

static void change_posting(struct texts *t, struct nodes *nodes, uint32_t id, const struct tally *tally)
{
    struct word *word = dictionary_word(&t->dictionary, tally->number);

    if (!word->is_stop) {
        word_list_set(&word->list, nodes->memory, (struct word_posting){id, tally->counts[AFTER]});
    }
    if (tally->counts[BEFORE] == 0) {
        word->references++;
        count(t, word, 1);
    } else if (tally->counts[AFTER] == 0) {
        count(t, word, UINT64_MAX);
        dictionary_release(&t->dictionary, nodes, tally->number);
    }
}

uint64_t texts_set(struct texts *t, struct nodes *nodes, const struct analyzer *analyzer, uint32_t id,
                   struct iovec words)
{
    const uint64_t version = t->dictionary.version;
    uint64_t work = begin_change(t, id);

    for (struct reader r = reader_of(words); reader_has_more(&r); work += WORK_TOKEN) {
        const struct iovec term = take_text(&r, SIZE_MAX);
        const uint32_t number = term.iov_len > 0 ? dictionary_intern(&t->dictionary, nodes, analyzer, term) : 0;
        const bool is_stop = number != 0 && dictionary_word(&t->dictionary, number)->is_stop;
        buffer_add_number(&t->tokens, 2 * (uint64_t)number + is_stop);
        tally_word(t, number, AFTER);
    }
    update_statistics(t, id);
    for (size_t i = 0; i < count_tallies(t); i++) {
        const struct tally *tally = &tallies_begin(t)[i];
        if (tally->counts[BEFORE] != tally->counts[AFTER]) {
            change_posting(t, nodes, id, tally);
            work += WORK_POSTING;
        }
    }
    end_change(t, nodes->memory, id);
    return work + (t->dictionary.version - version) * WORK_WORD;
}

/* The statistics change at once: scores must not depend on how far a replica has swept. */
uint64_t texts_delete(struct texts *t, struct nodes *nodes, uint32_t id)
{
    const uint64_t work = begin_change(t, id), n_postings = t->n_postings;

    assert(count_tallies(t) > 0);
    update_statistics(t, id);
    for (size_t i = 0; i < count_tallies(t); i++) {
        count(t, dictionary_word(&t->dictionary, tallies_begin(t)[i].number), UINT64_MAX);
        buffer_add_number(&t->tokens, tallies_begin(t)[i].number);
    }
    t->n_unswept += n_postings - t->n_postings;
    end_change(t, nodes->memory, id);
    buffer_add_fixed(&t->deleted, id, sizeof id);
    return work;
}

bool texts_sweep(struct texts *t, struct nodes *nodes, uint32_t *id, uint64_t *work)
{
    assert(texts_need_sweep(t));
    memcpy(id, t->deleted.data, sizeof *id);
    const struct text *text = &t->of[*id];
    const uint8_t *at = text->tokens + t->swept_len;

    for (unsigned i = 0; i < SWEPT_PER_CALL && at < text->tokens + text->len; i++) {
        const uint32_t number = word_take_varint(&at);
        struct word *word = dictionary_word(&t->dictionary, number);
        t->n_unswept -= !word->is_stop;
        *work += word->references > 1 ? WORK_POSTING : WORK_WORD;
        word_list_set(&word->list, nodes->memory, (struct word_posting){*id, 0});
        dictionary_release(&t->dictionary, nodes, number);
    }
    t->swept_len = (uint32_t)(at - text->tokens);
    if (t->swept_len < text->len) {
        return false;
    }
    t->tokens.len = t->swept_len = 0;
    end_change(t, nodes->memory, *id);
    t->deleted.len -= sizeof *id;
    memmove(t->deleted.data, t->deleted.data + t->deleted.len, sizeof *id);
    if (t->deleted.len == 0) {
        buffer_clear(&t->deleted);
    }
    return true;
}

static bool has_posting(const struct word *word, struct word_posting posting)
{
    struct word_reader r;

    if (!word_list_seek(&word->list, posting.id, &r)) {
        return word->is_stop;
    }
    while (word_reader_next(&r) && r.posting.id < posting.id) {
    }
    return r.posting.id == posting.id && r.posting.count == posting.count;
}

bool texts_agree(struct texts *t, uint32_t id, struct iovec words)
{
    const struct dictionary *d = &t->dictionary;
    struct reader expected = reader_of(words), tokens = reader_of(term_span(t->of[id].tokens, t->of[id].len));
    bool agree = true;

    while (agree && reader_has_more(&expected)) {
        const struct iovec term = take_text(&expected, SIZE_MAX);
        const uint64_t number = take_number(&tokens) / 2;
        const struct word *word =
            number > 0 && number < dictionary_end(d) ? dictionary_word(d, (uint32_t)number) : NULL;
        agree = word != NULL ? arg_equal(word_term(word), term) : number == 0 && term.iov_len == 0;
    }
    if (!agree || !tokens.ok || reader_has_more(&tokens)) {
        return false;
    }
    (void)begin_change(t, id);
    for (size_t i = 0; i < count_tallies(t) && agree; i++) {
        const struct tally *tally = &tallies_begin(t)[i];
        agree = has_posting(dictionary_word(d, tally->number), (struct word_posting){id, tally->counts[BEFORE]});
    }
    return agree;
}

void texts_fini(struct texts *t)
{
    dictionary_fini(&t->dictionary);
    free(t->of);
    free(t->lengths);
    free(t->top_frequencies);
    buffer_fini(&t->table);
    buffer_fini(&t->deleted);
    buffer_fini(&t->tallies);
    buffer_fini(&t->tokens);
}
