/* Inside store/search/: finds and scores a query's matches in a *window* of consecutive ids, with a bitmap for each
 * clause. The second operand of an intersection sees only the matches of the first, and skips the blocks of postings
 * between them. No pointer into the index outlives a call. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_WINDOW_H
#define LOCKSTEP_STORE_SEARCH_QUERY_WINDOW_H

#include "store/search/query/query.h"

/* A range of ids that lies within one page of an id_set. */
struct window {
    uint32_t base; /* a multiple of 64 */
    uint32_t n_words;
};

/* An *offset* is an id minus the window's base. */
struct window_result {
    uint64_t bits[ID_PAGE_WORDS];
    /* If the clause `is_scored`: the offsets of the matches in any order, and their scores by offset. */
    uint32_t n;
    uint16_t offsets[ID_PAGE_IDS + 1];
    double scores[ID_PAGE_IDS];
    /* private: if set, `scores` still has the frequencies of this query term, since an intersection may drop most */
    const struct clause *term;
};

static inline uint32_t window_ids(struct window window)
{
    return 64 * window.n_words;
}

/* Loops over the offsets of the set bits. The loop's body must not `break`. */
#define WINDOW_EACH(at, window, bits)                                                                                  \
    for (uint64_t word_ = 0, left_; word_ < (window).n_words && (left_ = (bits)[word_], true); word_++)                \
        for (uint32_t(at); left_ != 0 && ((at) = (uint32_t)(64 * word_) + (uint32_t)__builtin_ctzll(left_), true);     \
             left_ &= left_ - 1)

/* Lists the offsets of the set bits, and returns their number. Looping over a list avoids mispredicted branches. */
static inline uint32_t window_list(struct window window, const uint64_t *bits, uint16_t offsets[ID_PAGE_IDS])
{
    uint32_t n = 0;
    WINDOW_EACH (at, window, bits) {
        offsets[n++] = (uint16_t)at;
    }
    return n;
}

/* Matches the documents whose bits are set in `wanted`. Returns NULL if the query has failed. The result is borrowed
 * until the next call, whose window must come later, unless the clauses' `next` are reset. */
struct window_result *window_match(struct query *query, struct window window, const uint64_t *wanted);

#endif
