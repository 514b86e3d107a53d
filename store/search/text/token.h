/* Inside store/search/: the words of a document in their order, as *tokens*. A token begins with a varint:
 *
 * - 0 ends a value.
 * - 1 *spells* a word that was inlined (dictionary.h) when the document was written, and may have a number by now.
 *   A varint follows: twice the length of the term, which comes next; or twice the distance from this varint back to
 *   such a length, plus 1.
 * - Any other is twice the number of a word, plus 1 for a stop word.
 *
 * Exists only in memory. Pure. */
#ifndef LOCKSTEP_STORE_SEARCH_TEXT_TOKEN_H
#define LOCKSTEP_STORE_SEARCH_TEXT_TOKEN_H

#include "store/search/text/dictionary.h"

#define TOKEN_SPELLED 1u

struct token {
    uint32_t number; /* the word's number, or 0 if the token is spelled or ends a value */
    bool is_stop;
    struct iovec spelling; /* the term, if it is spelled */
};

static inline struct token token_take(const uint8_t **at)
{
    const uint32_t code = word_take_varint(at);
    if (code != TOKEN_SPELLED) {
        return (struct token){.number = code / 2, .is_stop = (code & 1) != 0};
    }
    const uint8_t *earlier = *at;
    const uint32_t head = word_take_varint(at);
    if ((head & 1) == 0) {
        *at += head / 2;
        return (struct token){.spelling = arg_span(*at - head / 2, head / 2)};
    }
    earlier -= head / 2;
    const uint32_t len = word_take_varint(&earlier) / 2;
    return (struct token){.spelling = arg_span(earlier, len)};
}

/* Returns the token's term, which is empty at the end of a value. */
static inline struct iovec token_term(const struct dictionary *d, struct token token)
{
    return token.number != 0 ? word_term(dictionary_word(d, token.number)) : token.spelling;
}

static inline void token_put_number(struct buffer *to, const struct dictionary *d, uint32_t number)
{
    buffer_add_number(to, 2 * (uint64_t)number + (number != 0 && dictionary_word(d, number)->is_stop));
}

/* Appends a spelled term, and returns its position. `earlier` is 0, or the result for the same term and buffer. */
static inline uint32_t token_put_spelling(struct buffer *to, struct iovec term, uint32_t earlier)
{
    buffer_add_number(to, TOKEN_SPELLED);
    const uint32_t at = (uint32_t)to->len;
    if (earlier != 0) {
        buffer_add_number(to, 2 * (uint64_t)(at - earlier) + 1);
        return earlier;
    }
    buffer_add_number(to, 2 * (uint64_t)term.iov_len);
    buffer_add(to, term);
    return at;
}

#endif
