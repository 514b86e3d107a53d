/* Inside store/search/: a record of the forward index. It is one block with the name of a key and its sorted terms,
 * except words. Holds no pointers. Pure. */
#ifndef LOCKSTEP_STORE_SEARCH_INDEX_RECORD_H
#define LOCKSTEP_STORE_SEARCH_INDEX_RECORD_H

#include "store/search/term.h"

struct search_record {
    uint64_t due_ms;    /* when expiry may change the record */
    uint64_t text_hash; /* a hash of all TEXT fields, to detect that they are unchanged */
    uint32_t bytes;     /* the size of the block, a multiple of 8 */
    uint32_t n_terms;
    uint32_t n_words; /* the words in all TEXT fields, including stop words */
    uint32_t name_len : 31;
    uint32_t has_failed : 1; /* the key can't be indexed: it has no terms, and no query finds it */
    /* Followed in memory by the name, n_terms of struct search_record_term, and the bytes of the terms. */
};

struct search_record_term {
    uint32_t end; /* offset in the bytes of the terms */
};

static inline struct iovec search_record_name(const struct search_record *record)
{
    return arg_span(record + 1, record->name_len);
}

static inline size_t search_record_head_bytes(size_t name_len)
{
    return sizeof(struct search_record) + (name_len + 3) / 4 * 4;
}

static inline const struct search_record_term *search_record_terms(const struct search_record *record)
{
    return (const void *)((const uint8_t *)record + search_record_head_bytes(record->name_len));
}

static inline struct iovec search_record_term(const struct search_record *record, uint32_t i)
{
    const struct search_record_term *terms = search_record_terms(record);
    const uint32_t begin = i > 0 ? terms[i - 1].end : 0;
    return arg_span((const uint8_t *)(terms + record->n_terms) + begin, terms[i].end - begin);
}

/* Returns the number of the record's terms that are below `term`. */
static inline uint32_t search_record_rank(const struct search_record *record, struct iovec term)
{
    uint32_t low = 0, high = record->n_terms;
    while (low < high) {
        const uint32_t middle = (low + high) / 2;
        if (term_compare(search_record_term(record, middle), term) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static inline bool search_record_has(const struct search_record *record, struct iovec term)
{
    const uint32_t i = search_record_rank(record, term);
    return i < record->n_terms && term_compare(search_record_term(record, i), term) == 0;
}

#endif
