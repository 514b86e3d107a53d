#include "store/search/text/texts.h"

#include <assert.h>
#include <stdlib.h>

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

/* The document gets the tokens in the scratch. */
static void end_change(struct texts *t, struct memory *memory, uint32_t id, uint32_t n_words)
{
    struct text *text = &t->of[id];

    if (text->len > 0) {
        memory_release(memory, MEMORY_FIXED, text->tokens, text->len);
    }
    t->n_words += (uint64_t)n_words - text->n_words;
    *text = (struct text){.len = (uint32_t)t->tokens.len, .n_words = n_words};
    t->lengths[id] = (uint8_t)(n_words < UINT8_MAX ? n_words : UINT8_MAX);
    if (text->len > 0) {
        text->tokens = memcpy(memory_alloc(memory, MEMORY_FIXED, text->len), t->tokens.data, text->len);
    }
    if (t->tallies.capacity + t->tokens.capacity > KEPT_BYTES) {
        buffer_fini(&t->tallies);
        buffer_fini(&t->tokens);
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
    uint32_t n_words = 0;

    for (struct reader r = reader_of(words); reader_has_more(&r); work += WORK_TOKEN) {
        const struct iovec term = take_text(&r, SIZE_MAX);
        const uint32_t number = term.iov_len > 0 ? dictionary_intern(&t->dictionary, nodes, analyzer, term) : 0;
        const bool is_stop = number != 0 && dictionary_word(&t->dictionary, number)->is_stop;
        buffer_add_number(&t->tokens, 2 * (uint64_t)number + is_stop);
        tally_word(t, number, AFTER);
        n_words += number != 0 && !is_stop;
    }
    for (size_t i = 0; i < count_tallies(t); i++) {
        const struct tally *tally = &tallies_begin(t)[i];
        if (tally->counts[BEFORE] != tally->counts[AFTER]) {
            change_posting(t, nodes, id, tally);
            work += WORK_POSTING;
        }
    }
    end_change(t, nodes->memory, id, n_words);
    return work + (t->dictionary.version - version) * WORK_WORD;
}

/* The statistics change at once: scores must not depend on how far a replica has swept. */
uint64_t texts_delete(struct texts *t, struct nodes *nodes, uint32_t id)
{
    const uint64_t work = begin_change(t, id), n_postings = t->n_postings;

    assert(count_tallies(t) > 0);
    for (size_t i = 0; i < count_tallies(t); i++) {
        count(t, dictionary_word(&t->dictionary, tallies_begin(t)[i].number), UINT64_MAX);
        buffer_add_number(&t->tokens, tallies_begin(t)[i].number);
    }
    t->n_unswept += n_postings - t->n_postings;
    end_change(t, nodes->memory, id, 0);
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
    end_change(t, nodes->memory, *id, 0);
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
    buffer_fini(&t->deleted);
    buffer_fini(&t->tallies);
    buffer_fini(&t->tokens);
}
