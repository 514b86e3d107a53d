#include "store/search/text/dictionary.h"

#include <assert.h>
#include <xxhash.h>

#define CACHE_BYTES_MIN ((size_t)256)
#define CACHE_BYTES_MAX ((size_t)4 * 1024 * 1024)
#define CACHE_BYTES_PER_WORD 8u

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

static uint32_t add(struct dictionary *d, struct nodes *nodes, struct iovec term)
{
    struct word *word = memory_alloc(nodes->memory, MEMORY_FIXED, word_bytes(term.iov_len));
    uint32_t number = dictionary_end(d);

    assert(number < INT32_MAX);
    *word = (struct word){.len = term.iov_len & INT32_MAX};
    memcpy(word->bytes, term.iov_base, term.iov_len);
    if (d->free_numbers.len > 0) {
        d->free_numbers.len -= sizeof number;
        memcpy(&number, d->free_numbers.data + d->free_numbers.len, sizeof number);
    } else {
        buffer_add_fixed(&d->words, 0, sizeof(struct word *));
    }
    *slot_of(d, number) = word;
    postings_set(nodes, &d->terms, term, number, true);
    d->version++;
    return number;
}

static void analyze(struct dictionary *d, struct nodes *nodes, const struct analyzer *analyzer, struct word *word)
{
    const struct iovec text = term_value(word_term(word));
    const unsigned field = term_field(word_term(word));

    word->is_stop = analyzer_is_stop_word(analyzer, text);
    const struct iovec stem =
        word->is_stop || (analyzer->unstemmed_fields >> field & 1) != 0 ? text : analyzer_stem(analyzer, text);
    if (!arg_equal(stem, text)) {
        struct buffer term = {0};
        buffer_add_fixed(&term, term_head(field, TERM_STEM), 1);
        buffer_add(&term, stem);
        word->stem = dictionary_find(d, buffer_bytes(&term));
        word->stem = word->stem != 0 ? word->stem : add(d, nodes, buffer_bytes(&term));
        dictionary_word(d, word->stem)->references++;
        buffer_fini(&term);
    }
}

static uint32_t *cached(struct dictionary *d, struct iovec term)
{
    if (d->cache.len <= d->terms.count * CACHE_BYTES_PER_WORD && d->cache.len < CACHE_BYTES_MAX) {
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
    if (*number == 0) {
        *number = add(d, nodes, term);
        analyze(d, nodes, analyzer, dictionary_word(d, *number));
    }
    return *number;
}

void dictionary_release(struct dictionary *d, struct nodes *nodes, uint32_t number)
{
    while (number != 0 && --dictionary_word(d, number)->references == 0) {
        struct word *word = dictionary_word(d, number);
        postings_set(nodes, &d->terms, word_term(word), number, false);
        buffer_add_fixed(&d->free_numbers, number, sizeof number);
        *slot_of(d, number) = NULL;
        d->version++;
        number = word->stem;
        memory_release(nodes->memory, MEMORY_FIXED, word, word_bytes(word->len));
    }
}

unsigned dictionary_compact(struct dictionary *d, struct memory *memory, uint32_t number, memory_move *move)
{
    struct word **slot = slot_of(d, number);

    if (*slot == NULL) {
        return 1;
    }
    const unsigned cost = word_list_compact(&(*slot)->list, memory, move);
    return cost +
           memory_defrag_block(memory, MEMORY_FIXED, term_span(*slot, word_bytes((*slot)->len)), move, (void *)slot);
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
