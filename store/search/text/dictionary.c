#include "store/search/text/dictionary.h"

#include <assert.h>
#include <xxhash.h>

#define CACHE_BYTES_MIN ((size_t)256)
#define CACHE_BYTES_MAX ((size_t)4 * 1024 * 1024)
#define CACHE_BYTES_PER_WORD 8u
/* The value of an inlined word has, from its highest bit on: 1, `n_first`, the frequency, and the document's id. */
#define INLINED (UINT32_C(1) << 31)
#define FIRST_SHIFT 30u
#define COUNT_SHIFT 27u
#define ID_MAX ((UINT32_C(1) << COUNT_SHIFT) - 1)

static struct word **slot_of(struct dictionary *d, uint32_t number)
{
    return (struct word **)(void *)d->words.data + (number - 1);
}

static size_t word_bytes(size_t len)
{
    return (offsetof(struct word, bytes) + len + 7) / 8 * 8;
}

uint32_t dictionary_find(const struct dictionary *d, struct iovec term)
{
    struct cursor cursor;
    return postings_seek(&d->terms, term, 0, &cursor) && arg_equal(posting_term(&cursor), term) ? posting_id(&cursor)
                                                                                                : 0;
}

bool dictionary_is_inlined(uint32_t value, uint32_t *id)
{
    *id = value & ID_MAX;
    return value >= INLINED;
}

struct dictionary_entry dictionary_entry(const struct dictionary *d, uint32_t value)
{
    if (value >= INLINED) {
        const struct word_posting posting = {value & ID_MAX, value >> COUNT_SHIFT & DICTIONARY_INLINED_COUNT_MAX};
        return (struct dictionary_entry){word_list_of(posting), 1, value >> FIRST_SHIFT & 1};
    }
    const struct word *word = value != 0 ? dictionary_word(d, value) : NULL;
    return word != NULL && !word->is_stop ? (struct dictionary_entry){word->list, word->n_documents, word->n_first}
                                          : (struct dictionary_entry){0};
}

static uint64_t count_numbers(const struct dictionary *d)
{
    return dictionary_end(d) - 1 - d->free_numbers.len / sizeof(uint32_t);
}

bool dictionary_is_sound(const struct dictionary *d)
{
    return d->terms.count == count_numbers(d) + d->n_inlined;
}

/* Gives a term a number, and returns it. `value` is what the tree has for the term: 0, or an inlined posting. */
static uint32_t give_number(struct dictionary *d, struct nodes *nodes, struct iovec term, uint32_t value)
{
    const struct dictionary_entry entry = dictionary_entry(d, value);
    struct word *word = memory_alloc(nodes->memory, MEMORY_FIXED, word_bytes(term.iov_len));
    uint32_t number = dictionary_end(d);

    assert(number < INT32_MAX);
    *word = (struct word){.list = entry.list,
                          .n_documents = entry.n_documents,
                          .n_first = entry.n_first,
                          .references = entry.n_documents,
                          .len = term.iov_len & INT32_MAX};
    memcpy(word->bytes, term.iov_base, term.iov_len);
    if (d->free_numbers.len > 0) {
        d->free_numbers.len -= sizeof number;
        memcpy(&number, d->free_numbers.data + d->free_numbers.len, sizeof number);
    } else {
        buffer_add_fixed(&d->words, 0, sizeof(struct word *));
    }
    *slot_of(d, number) = word;
    if (value == 0) {
        postings_set(nodes, &d->terms, term, number, true);
    } else {
        postings_replace(&d->terms, term, number);
        d->n_inlined--;
    }
    d->version++;
    return number;
}

static bool is_number(uint32_t value)
{
    return value != 0 && value < INLINED;
}

bool dictionary_stem_of(const struct analyzer *analyzer, struct iovec term, struct buffer *stem)
{
    const struct iovec text = term_value(term);

    if ((analyzer->unstemmed_fields >> term_field(term) & 1) != 0) {
        return false;
    }
    const struct iovec stemmed = analyzer_stem(analyzer, text);
    if (arg_equal(stemmed, text)) {
        return false;
    }
    stem->len = 0;
    buffer_add_fixed(stem, term_head(term_field(term), TERM_STEM), 1);
    buffer_add(stem, stemmed);
    return true;
}

static void analyze(struct dictionary *d, struct nodes *nodes, const struct analyzer *analyzer, struct word *word)
{
    struct buffer stem = {0};

    word->is_stop = analyzer_is_stop_word(analyzer, term_value(word_term(word)));
    if (!word->is_stop && dictionary_stem_of(analyzer, word_term(word), &stem)) {
        const uint32_t value = dictionary_find(d, buffer_bytes(&stem));
        word->stem = is_number(value) ? value : give_number(d, nodes, buffer_bytes(&stem), value);
        dictionary_word(d, word->stem)->references++;
        buffer_fini(&stem);
    }
}

static uint32_t *cached(struct dictionary *d, struct iovec term)
{
    if (d->cache.len <= count_numbers(d) * CACHE_BYTES_PER_WORD && d->cache.len < CACHE_BYTES_MAX) {
        const size_t more = d->cache.len > 0 ? d->cache.len : CACHE_BYTES_MIN;
        memset(buffer_tail_space(&d->cache, more), 0, more);
        d->cache.len += more;
    }
    return (uint32_t *)(void *)d->cache.data +
           (XXH3_64bits(term.iov_base, term.iov_len) & (d->cache.len / sizeof(uint32_t) - 1));
}

uint32_t dictionary_intern(struct dictionary *d, struct nodes *nodes, const struct analyzer *analyzer,
                           struct iovec term)
{
    uint32_t *number = cached(d, term);
    const struct word *known = *number != 0 ? dictionary_word(d, *number) : NULL;

    if (known == NULL || !arg_equal(word_term(known), term)) {
        *number = dictionary_find(d, term);
    }
    if (!is_number(*number)) {
        *number = give_number(d, nodes, term, *number);
        analyze(d, nodes, analyzer, dictionary_word(d, *number));
    }
    return *number;
}

/* Frees a word and its number. Returns the number of the word's stem, which loses a reference. */
static uint32_t free_number(struct dictionary *d, struct memory *memory, uint32_t number)
{
    struct word *word = dictionary_word(d, number);
    const uint32_t stem = word->stem;

    buffer_add_fixed(&d->free_numbers, number, sizeof number);
    *slot_of(d, number) = NULL;
    d->version++;
    memory_release(memory, MEMORY_FIXED, word, word_bytes(word->len));
    return stem;
}

void dictionary_release(struct dictionary *d, struct nodes *nodes, uint32_t number)
{
    while (number != 0 && --dictionary_word(d, number)->references == 0) {
        postings_set(nodes, &d->terms, word_term(dictionary_word(d, number)), number, false);
        number = free_number(d, nodes->memory, number);
    }
}

bool dictionary_can_inline(const struct word *word, struct word_posting posting)
{
    return word->references == 1 && !word->is_stop && posting.count <= DICTIONARY_INLINED_COUNT_MAX &&
           posting.id <= ID_MAX;
}

void dictionary_inline(struct dictionary *d, struct nodes *nodes, uint32_t number, struct word_posting posting)
{
    struct word *word = dictionary_word(d, number);

    assert(dictionary_can_inline(word, posting));
    postings_replace(&d->terms, word_term(word),
                     INLINED | (word->n_first & 1) << FIRST_SHIFT | posting.count << COUNT_SHIFT | posting.id);
    d->n_inlined++;
    word_list_set(&word->list, nodes->memory, (struct word_posting){posting.id, 0});
    dictionary_release(d, nodes, free_number(d, nodes->memory, number));
}

unsigned dictionary_compact(struct dictionary *d, struct memory *memory, uint32_t number, memory_move *move)
{
    struct word **slot = slot_of(d, number);

    if (*slot == NULL) {
        return 1;
    }
    const unsigned cost = word_list_compact(&(*slot)->list, memory, move);
    return cost +
           memory_defrag_block(memory, MEMORY_FIXED, arg_span(*slot, word_bytes((*slot)->len)), move, (void *)slot);
}

size_t dictionary_array_bytes(const struct dictionary *d)
{
    return d->words.capacity + d->free_numbers.capacity + d->cache.capacity;
}

void dictionary_fini(struct dictionary *d)
{
    buffer_fini(&d->words);
    buffer_fini(&d->free_numbers);
    buffer_fini(&d->cache);
}
