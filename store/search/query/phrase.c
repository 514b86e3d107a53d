#include "store/search/query/phrase.h"

#include "store/search/query/match.h"

static bool is_affix(const struct phrase_word *part)
{
    return part->has_star_before || part->has_star_after;
}

static bool has_affix(const struct phrase_word *part, struct iovec term)
{
    const struct iovec word = term_value(term), affix = term_value(part->term);

    if (term_head_of(term) != term_head_of(part->term) || word.iov_len < affix.iov_len) {
        return false;
    }
    const size_t skipped = part->has_star_after ? 0 : word.iov_len - affix.iov_len;
    return memmem((const char *)word.iov_base + skipped, part->has_star_before ? word.iov_len - skipped : affix.iov_len,
                  affix.iov_base, affix.iov_len) != NULL;
}

static inline bool is_part(struct query *q, const struct phrase_word *part, struct token token)
{
    if (!is_affix(part)) {
        return token.number != 0 ? token.number == part->word.value : arg_equal(token.spelling, part->term);
    }
    const struct iovec term = token_term(&q->index->content.texts.dictionary, token);
    return term.iov_len > 0 && query_spend(q, 30 + part->term.iov_len) && has_affix(part, term);
}

/* True if the rest of the phrase follows its first word, at `at`. The 0 that ends a value never matches a word. */
static bool continues(struct query *q, const struct clause *phrase, const uint8_t *at)
{
    uint64_t n_tokens = 0;
    bool matches = true;

    for (unsigned i = 1; i < phrase->n_parts && matches; n_tokens++) {
        const struct token token = token_take(&at);
        matches = (token.is_stop && !phrase->has_stop_words) || is_part(q, &phrase->parts[i++], token);
    }
    return query_spend(q, 4 * n_tokens) && matches;
}

/* Skips tokens until one has this number or is spelled out. */
static const uint8_t *skip_others(const uint8_t *at, const uint8_t *end, uint32_t number)
{
    for (const uint8_t *next = at; at < end; at = next) {
        const uint32_t code = word_take_varint(&next);
        if (code / 2 == number || code == TOKEN_SPELLED) {
            break;
        }
    }
    return at;
}

/* Estimates the bytes that a scan reads. It skips the spellings of unique words, so the number of words bounds the
 * cost. That number is in the document's record, which is worth reading only for a long text. */
static uint64_t scanned_bytes(const struct query *q, struct text text, uint32_t id)
{
    enum { SHORT_BYTES = 64, TOKEN_BYTES = 3 };
    const uint64_t most =
        text.len > SHORT_BYTES ? TOKEN_BYTES * (uint64_t)q->index->content.records[id]->n_words : text.len;

    return text.len < most ? text.len : most;
}

bool phrase_matches(struct query *q, struct clause *phrase, uint32_t id)
{
    const struct text text = texts_of(&q->index->content.texts, id);

    if (!query_spend(q, QUERY_RECORD_NS + 2 * (scanned_bytes(q, text, id) + phrase->n_parts)) || text.len == 0) {
        return false;
    }
    for (struct phrase_word *part = phrase->parts; part < phrase->parts + phrase->n_parts; part++) {
        if (!is_affix(part) && match_resolve(q, &part->word, part->term) == 0) {
            return false;
        }
    }
    for (const uint8_t *at = text.tokens, *end = at + text.len; search_ok(&q->error);) {
        at = is_affix(phrase->parts) ? at : skip_others(at, end, phrase->parts->word.value);
        if (at == end) {
            break;
        }
        const struct token token = token_take(&at);
        if ((!token.is_stop || phrase->has_stop_words) && is_part(q, phrase->parts, token) &&
            continues(q, phrase, at)) {
            return true;
        }
    }
    return false;
}
