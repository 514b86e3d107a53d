/* While a document changes, all its words have numbers. Afterwards, those that no other document has are inlined
 * again (dictionary.h), and the document's tokens spell them (token.h). If a second document gets such a word, the
 * first keeps its spelled token until it is written or verified. Deleting a document removes its spelled words at
 * once. A document of more than 8,192 tokens spells none, since each change looks all spelled words up again. */
#include "store/search/text/texts.h"

#include <assert.h>
#include <stdlib.h>
#include <xxhash.h>

#include "store/value/fields.h"

#define WORK_TOKEN 256u
#define WORK_POSTING 2048u
#define WORK_PAIR 4096u /* to change a pair in the dictionary's tree */
#define SWEPT_PER_CALL 128u
/* Bytes charged per word of the dictionary besides twice its length, if it has a number or is inlined. */
#define WORD_CHARGE 72u
#define INLINED_WORD_CHARGE 6u
#define KEPT_BYTES ((size_t)64 * 1024)

enum side { BEFORE, AFTER };

/* How often a word or stem occurs in the document that changes. */
struct tally {
    uint32_t number, counts[2];
    bool was_spelled;
    uint32_t spelled_at; /* where the word is spelled out in the new tokens */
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

/* Counts a word and its stem. `word->tally` is valid only if that tally names the word, so it needs no reset. */
static void tally_word(struct texts *t, uint32_t number, enum side side, bool is_spelled)
{
    for (struct word *word; number != 0; number = word->stem) {
        word = dictionary_word(&t->dictionary, number);
        if (word->tally >= count_tallies(t) || tallies_begin(t)[word->tally].number != number) {
            word->tally = (uint32_t)count_tallies(t);
            buffer_add(&t->tallies, arg_span(&(struct tally){.number = number}, sizeof(struct tally)));
        }
        tallies_begin(t)[word->tally].counts[side]++;
        tallies_begin(t)[word->tally].was_spelled |= is_spelled;
    }
}

static uint32_t number_of(struct texts *t, struct nodes *nodes, struct token token)
{
    return token.spelling.iov_len > 0 ? dictionary_intern(&t->dictionary, nodes, t->analyzer, token.spelling)
                                      : token.number;
}

/* Empties the scratch, and tallies the document as it is. All its words have numbers until the change ends. Returns
 * the work, without that of the dictionary. */
static uint64_t begin_change(struct texts *t, struct nodes *nodes, uint32_t id)
{
    const struct text text = texts_of(t, id);
    uint64_t work = 0;

    t->tallies.len = t->numbers.len = t->tokens.len = 0;
    for (const uint8_t *at = text.tokens; at < text.tokens + text.len; work += WORK_TOKEN) {
        const struct token token = token_take(&at);
        tally_word(t, number_of(t, nodes, token), BEFORE, token.spelling.iov_len > 0);
    }
    return work;
}

/* Tallies the document's new words. Returns the work, without that of the dictionary. */
static uint64_t tally_words(struct texts *t, struct nodes *nodes, struct iovec words)
{
    uint64_t work = 0;

    for (struct reader r = reader_of(words); reader_has_more(&r); work += WORK_TOKEN) {
        const uint32_t number = number_of(t, nodes, (struct token){.spelling = take_text(&r, SIZE_MAX)});
        buffer_add(&t->numbers, arg_span(&number, sizeof number));
        tally_word(t, number, AFTER, false);
    }
    return work;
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
    t->length += (uint64_t)saturate(length) - t->lengths[id];
    t->lengths[id] = saturate(length);
    t->top_frequency = saturate(top);
}

static bool may_spell(const struct texts *t)
{
    return t->numbers.len / sizeof(uint32_t) <= TEXTS_SPELLING_TOKENS_MAX;
}

/* Writes the tokens to the scratch, and inlines the words that no other document has. Stems come last, since their
 * words refer to them. */
static void write_tokens(struct texts *t, struct nodes *nodes, uint32_t id)
{
    struct dictionary *d = &t->dictionary;
    const uint32_t *numbers = (void *)t->numbers.data;
    const bool may_inline = may_spell(t);

    for (size_t i = 0; i < t->numbers.len / sizeof *numbers; i++) {
        const struct word *word = numbers[i] != 0 ? dictionary_word(d, numbers[i]) : NULL;
        struct tally *tally = word != NULL ? &tallies_begin(t)[word->tally] : NULL;
        if (may_inline && word != NULL &&
            dictionary_can_inline(word, (struct word_posting){id, tally->counts[AFTER]})) {
            tally->spelled_at = token_put_spelling(&t->tokens, word_term(word), tally->spelled_at);
        } else {
            token_put_number(&t->tokens, d, numbers[i]);
        }
    }
    for (enum term_kind kind = TERM_VALUE; may_inline && kind <= TERM_STEM; kind++) {
        for (size_t i = 0; i < count_tallies(t); i++) {
            const struct tally *tally = &tallies_begin(t)[i];
            const struct word_posting posting = {id, tally->counts[AFTER]};
            const struct word *word = posting.count > 0 ? dictionary_word(d, tally->number) : NULL;
            if (word != NULL && term_kind_of(word_term(word)) == kind && dictionary_can_inline(word, posting)) {
                dictionary_inline(d, nodes, tally->number, posting);
            }
        }
    }
}

static void trim_scratch(struct texts *t)
{
    if (t->tallies.capacity + t->numbers.capacity + t->tokens.capacity > KEPT_BYTES) {
        buffer_fini(&t->tallies);
        buffer_fini(&t->tokens);
        buffer_fini(&t->numbers);
        buffer_fini(&t->table);
    }
}

/* Replaces the document's tokens by those in the scratch. */
static void end_change(struct texts *t, struct memory *memory, uint32_t id)
{
    if (t->blocks[id] != NULL) {
        memory_release(memory, MEMORY_FIXED, t->blocks[id], texts_block(t, id).iov_len);
        t->blocks[id] = NULL;
    }
    if (t->tokens.len > 0) {
        uint8_t head[2 * 5];
        const size_t n = (size_t)(put_number(put_number(head, t->tokens.len), t->top_frequency) - head);
        t->blocks[id] = memcpy(memory_alloc(memory, MEMORY_FIXED, n + t->tokens.len), head, n);
        memcpy(t->blocks[id] + n, t->tokens.data, t->tokens.len);
    }
    trim_scratch(t);
}

uint64_t texts_word_charge(size_t len, bool is_inlined)
{
    return (is_inlined ? INLINED_WORD_CHARGE : WORD_CHARGE) + 2 * (uint64_t)len;
}

static uint64_t charge_of(const struct word *word)
{
    return word->n_documents == 0 ? 0 : texts_word_charge(word->len, false);
}

uint64_t texts_charged_bytes(const struct texts *t)
{
    return t->numbered_bytes - (WORD_CHARGE - INLINED_WORD_CHARGE) * t->dictionary.n_inlined;
}

/* Updates the counters when a document gains the word (`by` is 1), or loses it (`by` is -1). */
static void count(struct texts *t, struct word *word, uint64_t by)
{
    const unsigned field = term_field(word_term(word));

    t->numbered_bytes -= charge_of(word);
    word->n_documents += (uint32_t)by;
    t->numbered_bytes += charge_of(word);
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

uint64_t texts_set(struct texts *t, struct nodes *nodes, uint32_t id, struct iovec words)
{
    const uint64_t version = t->dictionary.version;
    uint64_t work = begin_change(t, nodes, id);

    work += tally_words(t, nodes, words);
    update_statistics(t, id);
    for (size_t i = 0; i < count_tallies(t); i++) {
        const struct tally *tally = &tallies_begin(t)[i];
        if (tally->counts[BEFORE] != tally->counts[AFTER]) {
            change_posting(t, nodes, id, tally);
            work += WORK_POSTING;
        }
    }
    write_tokens(t, nodes, id);
    end_change(t, nodes->memory, id);
    return work + (t->dictionary.version - version) * WORK_PAIR;
}

/* The statistics change at once: scores must not depend on how far a replica has swept. */
uint64_t texts_delete(struct texts *t, struct nodes *nodes, uint32_t id)
{
    const uint64_t version = t->dictionary.version, work = begin_change(t, nodes, id);

    assert(count_tallies(t) > 0);
    update_statistics(t, id);
    for (size_t i = 0; i < count_tallies(t); i++) {
        const struct tally *tally = &tallies_begin(t)[i];
        struct word *word = dictionary_word(&t->dictionary, tally->number);
        if (tally->was_spelled) {
            change_posting(t, nodes, id, tally);
        } else {
            count(t, word, UINT64_MAX);
            t->n_unswept += !word->is_stop;
            buffer_add_number(&t->tokens, tally->number);
        }
    }
    buffer_add_number(&t->tokens, 0);
    end_change(t, nodes->memory, id);
    buffer_add_fixed(&t->deleted, id, sizeof id);
    return work + (t->dictionary.version - version) * WORK_PAIR;
}

bool texts_sweep(struct texts *t, struct nodes *nodes, uint32_t *id, uint64_t *work)
{
    assert(texts_need_sweep(t));
    memcpy(id, t->deleted.data, sizeof *id);
    const struct text text = texts_of(t, *id);
    const uint8_t *at = text.tokens + t->swept_len;

    for (unsigned i = 0; i < SWEPT_PER_CALL && *at != 0; i++) {
        const uint32_t number = word_take_varint(&at);
        struct word *word = dictionary_word(&t->dictionary, number);
        t->n_unswept -= !word->is_stop;
        *work += word->references > 1 ? WORK_POSTING : 2 * WORK_PAIR;
        word_list_set(&word->list, nodes->memory, (struct word_posting){*id, 0});
        dictionary_release(&t->dictionary, nodes, number);
    }
    t->swept_len = (uint32_t)(at - text.tokens);
    *work += WORK_TOKEN;
    if (*at != 0) {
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

bool texts_agree(struct texts *t, struct nodes *nodes, uint32_t id, struct iovec words)
{
    const struct dictionary *d = &t->dictionary;
    const struct text text = texts_of(t, id);
    const uint8_t *at = text.tokens;
    bool agree = true;

    if (text.len == 0) {
        return words.iov_len == 0;
    }
    for (struct reader expected = reader_of(words); agree && reader_has_more(&expected);) {
        agree = at < text.tokens + text.len;
        const struct token token = agree ? token_take(&at) : (struct token){0};
        agree = agree && token.number < dictionary_end(d) &&
                (token.number == 0 || dictionary_word(d, token.number) != NULL) &&
                arg_equal(token_term(d, token), take_text(&expected, SIZE_MAX));
    }
    if (!agree || at != text.tokens + text.len) {
        return false;
    }
    t->tallies.len = t->numbers.len = t->tokens.len = 0;
    t->top_frequency = text.top_frequency;
    (void)tally_words(t, nodes, words);
    for (size_t i = 0; i < count_tallies(t); i++) {
        const struct tally *tally = &tallies_begin(t)[i];
        if (!has_posting(dictionary_word(d, tally->number), (struct word_posting){id, tally->counts[AFTER]})) {
            return false;
        }
    }
    if (may_spell(t)) {
        write_tokens(t, nodes, id);
        end_change(t, nodes->memory, id);
    }
    trim_scratch(t);
    return true;
}

void texts_fini(struct texts *t)
{
    dictionary_fini(&t->dictionary);
    free((void *)t->blocks);
    free(t->lengths);
    buffer_fini(&t->numbers);
    buffer_fini(&t->table);
    buffer_fini(&t->deleted);
    buffer_fini(&t->tallies);
    buffer_fini(&t->tokens);
}
