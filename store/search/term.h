/* Inside store/search/: terms, the byte strings under which documents are indexed. The first byte names the field and
 * the kind of the term. The rest is a value whose bytes sort as the values do. Terms exist only in memory. Pure. */
#ifndef LOCKSTEP_STORE_SEARCH_TERM_H
#define LOCKSTEP_STORE_SEARCH_TERM_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/uio.h>

#include "store/arg.h"

enum term_kind {
    TERM_VALUE, /* a tag, a word, a number, or a latitude and a longitude */
    TERM_STEM,  /* a word's stem, if it differs from the word. An empty stem marks a missing field */
    TERM_SORT,  /* the sort key of a SORTABLE field */
    TERM_KINDS
};
#define TERM_NUMBER_BYTES 8u

static inline uint8_t term_head(unsigned field, enum term_kind kind)
{
    return (uint8_t)(field << 2 | (unsigned)kind);
}

static inline uint8_t term_head_of(struct iovec term)
{
    return *(const uint8_t *)term.iov_base;
}

static inline unsigned term_field(struct iovec term)
{
    return term_head_of(term) >> 2;
}

static inline enum term_kind term_kind_of(struct iovec term)
{
    return (enum term_kind)(term_head_of(term) & 3);
}

static inline struct iovec term_value(struct iovec term)
{
    return arg_span((const uint8_t *)term.iov_base + 1, term.iov_len - 1);
}

/* Compares any two byte strings, and returns as memcmp does. */
static inline int term_compare(struct iovec a, struct iovec b)
{
    const size_t len = a.iov_len < b.iov_len ? a.iov_len : b.iov_len;
    int order = len > 0 ? term_head_of(a) - term_head_of(b) : 0;
    if (order == 0 && len > 1) {
        order = memcmp(a.iov_base, b.iov_base, len);
    }
    return order != 0 ? order : (a.iov_len > b.iov_len) - (a.iov_len < b.iov_len);
}

/* Changes a prefix, whose first byte is below 255, into the lowest string above all that begin with it. */
static inline struct iovec term_successor(struct iovec prefix)
{
    while (++((uint8_t *)prefix.iov_base)[prefix.iov_len - 1] == 0) {
        prefix.iov_len--;
    }
    return prefix;
}

/* Returns an integer that sorts as the number does. 0 and -0 have the same rank. */
static inline uint64_t term_rank(double number)
{
    uint64_t bits;
    number += 0.0;
    memcpy(&bits, &number, sizeof bits);
    return bits >> 63 != 0 ? ~bits : bits | UINT64_C(1) << 63;
}

static inline double term_unrank(uint64_t rank)
{
    const uint64_t bits = rank >> 63 != 0 ? rank ^ UINT64_C(1) << 63 : ~rank;
    double number;
    memcpy(&number, &bits, sizeof number);
    return number;
}

/* Stores a rank in big-endian order. */
static inline void term_store(uint8_t *to, uint64_t rank)
{
    rank = __builtin_bswap64(rank);
    memcpy(to, &rank, sizeof rank);
}

static inline uint64_t term_load(const void *from)
{
    uint64_t rank;
    memcpy(&rank, from, sizeof rank);
    return __builtin_bswap64(rank);
}

#endif
