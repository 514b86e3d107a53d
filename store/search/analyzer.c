#include "store/search/analyzer.h"

#include <assert.h>
#include <libstemmer.h>
#include <stdlib.h>
#include <utf8proc.h>

#include "base/number.h"
#include "base/text.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/search/term.h"

#define STEMMED_BYTES_MAX 64u

static const char *const default_stop_words[] = {
    "a",   "an",    "and",  "are",   "as",    "at",   "be",   "but", "by",  "for",  "if",
    "in",  "into",  "is",   "it",    "no",    "not",  "of",   "on",  "or",  "such", "that",
    "the", "their", "then", "there", "these", "they", "this", "to",  "was", "will", "with"};

static int compare_words(const void *a, const void *b)
{
    return term_compare(*(const struct iovec *)a, *(const struct iovec *)b);
}

void analyzer_init(struct analyzer *a, const struct search_definition *d)
{
    const unsigned n = d->stop_words != NULL ? d->n_stop_words : sizeof default_stop_words / sizeof *default_stop_words;
    struct buffer folded = {0};

    *a = (struct analyzer){.stemmer = sb_stemmer_new(d->language, "UTF_8"), .n_stop_words = n};
    if (a->stemmer == NULL) {
        memory_exhausted(sizeof *a);
    }
    a->stop_words = arena_alloc(&a->arena, n * sizeof *a->stop_words);
    for (unsigned i = 0; i < n; i++) {
        const struct iovec word = d->stop_words != NULL ? d->stop_words[i] : arg_of(default_stop_words[i]);
        a->stop_words[i] = arena_copy(&a->arena, analyzer_normalize(&folded, word, ANALYZER_FOLD));
    }
    qsort(a->stop_words, n, sizeof *a->stop_words, compare_words);
    buffer_fini(&folded);
    for (unsigned i = 0; i < d->n_fields; i++) {
        a->unstemmed_fields |= (uint64_t)((d->fields[i].flags & SEARCH_NOSTEM) != 0) << i;
    }
}

void analyzer_fini(struct analyzer *a)
{
    sb_stemmer_delete(a->stemmer);
    arena_fini(&a->arena);
}

size_t analyzer_word_bytes(struct iovec text)
{
    const uint8_t *bytes = text.iov_base;
    size_t len = 0;
    for (; len < text.iov_len; len++) {
        const unsigned c = bytes[len];
        if (c == '\\' && len + 1 < text.iov_len) {
            len++;
        } else if ((c | 0x20) - 'a' >= 26 && c - '0' >= 10 && c != '_' && c < 0x80) {
            break;
        }
    }
    return len;
}

struct iovec analyzer_trim(struct iovec text)
{
    const char *at = text.iov_base;
    size_t len = text.iov_len;
    for (; len > 0 && char_is_space(*at); len--) {
        at++;
    }
    while (len > 0 && char_is_space(at[len - 1])) {
        len--;
    }
    return arg_span(at, len);
}

/* Decodes the code point at `*offset`, and advances that. An invalid byte is returned as its negative value. */
static int32_t next_code_point(struct iovec text, size_t *offset)
{
    const uint8_t *at = (const uint8_t *)text.iov_base + *offset;
    int32_t code = *at;
    const utf8proc_ssize_t len =
        code < 0x80 ? 1 : utf8proc_iterate(at, (utf8proc_ssize_t)(text.iov_len - *offset), &code);
    *offset += len > 0 ? (size_t)len : 1;
    return len > 0 ? code : -*at;
}

static bool is_escapable(char c, unsigned steps)
{
    const bool is_alphanumeric = (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
    const bool is_mark = char_is_space(c) || (c > ' ' && c <= '~' && !is_alphanumeric);
    return (steps & ANALYZER_UNESCAPE) != 0 || ((steps & ANALYZER_UNESCAPE_MARKS) != 0 && is_mark);
}

struct iovec analyzer_normalize(struct buffer *to, struct iovec text, unsigned steps)
{
    const bool folds = (steps & ANALYZER_FOLD) != 0;
    to->len = 0;
    uint8_t *out = buffer_tail_space(to, 2 * text.iov_len); /* at worst, two bytes become four */
    for (size_t at = 0; at < text.iov_len;) {
        int32_t code = next_code_point(text, &at);
        if (code == '\\' && at < text.iov_len && is_escapable(((const char *)text.iov_base)[at], steps)) {
            code = next_code_point(text, &at);
        }
        if (code >= 0x80) {
            out += utf8proc_encode_char(folds ? utf8proc_tolower(code) : code, out);
        } else {
            *out++ = (uint8_t)(folds && code >= 'A' && code <= 'Z' ? code | 0x20 : abs(code));
        }
    }
    to->len = (size_t)(out - to->data);
    return buffer_bytes(to);
}

bool analyzer_is_stop_word(const struct analyzer *a, struct iovec word)
{
    return bsearch(&word, a->stop_words, a->n_stop_words, sizeof word, compare_words) != NULL;
}

bool analyzer_next_any(struct iovec *text, struct buffer *word)
{
    while (text->iov_len > 0) {
        const struct iovec raw = {text->iov_base, analyzer_word_bytes(*text)};
        const size_t taken = raw.iov_len > 0 ? raw.iov_len : 1;
        *text = arg_span((const char *)text->iov_base + taken, text->iov_len - taken);
        if (raw.iov_len > 0) {
            (void)analyzer_normalize(word, raw, ANALYZER_FOLD | ANALYZER_UNESCAPE);
            return true;
        }
    }
    return false;
}

bool analyzer_next(const struct analyzer *a, struct iovec *text, struct buffer *word)
{
    while (analyzer_next_any(text, word)) {
        if (!analyzer_is_stop_word(a, buffer_bytes(word))) {
            return true;
        }
    }
    return false;
}

/* libstemmer expects UTF-8. Identifiers with escaped punctuation or digits must match exactly. */
static bool is_stemmable(struct iovec word)
{
    bool is = word.iov_len <= STEMMED_BYTES_MAX;
    for (size_t at = 0; is && at < word.iov_len;) {
        const int32_t code = next_code_point(word, &at);
        is = code >= 0x80 || (code >= 'a' && code <= 'z');
    }
    return is;
}

struct iovec analyzer_stem(const struct analyzer *a, struct iovec word)
{
    if (!is_stemmable(word)) {
        return word;
    }
    const sb_symbol *stem = sb_stemmer_stem(a->stemmer, word.iov_base, (int)word.iov_len);
    if (stem == NULL) {
        memory_exhausted(word.iov_len);
    }
    const int len = sb_stemmer_length(a->stemmer);
    return len > 0 ? arg_span(stem, (size_t)len) : word;
}

/* Runs the Levenshtein automaton, whose state is a row of the matrix of distances, until all edits are used up. From
 * there on, a near word must continue with one of a few endings of the pattern. */
bool analyzer_is_near(struct iovec pattern, struct iovec word, unsigned edits, struct analyzer_skip *skip)
{
    int32_t codes[ANALYZER_FUZZY_BYTES_MAX];
    size_t starts[ANALYZER_FUZZY_BYTES_MAX + 1], at = 0;
    unsigned row[ANALYZER_FUZZY_BYTES_MAX + 1], n = 0, best = 0;
    bool is_utf8 = true; /* in invalid UTF-8, the same bytes may begin other code points */

    assert(pattern.iov_len <= ANALYZER_FUZZY_BYTES_MAX);
    for (starts[0] = row[0] = 0; starts[n] < pattern.iov_len; n++) {
        starts[n + 1] = starts[n];
        codes[n] = next_code_point(pattern, &starts[n + 1]);
        row[n + 1] = n + 1;
    }
    while (at < word.iov_len && best < edits) {
        const int32_t code = next_code_point(word, &at);
        is_utf8 = is_utf8 && code >= 0;
        unsigned diagonal = row[0]++;
        best = row[0];
        for (unsigned i = 0; i < n; i++) {
            const unsigned replaced = diagonal + (codes[i] != code);
            diagonal = row[i + 1];
            row[i + 1] = (unsigned)min_u64(replaced, min_u64(row[i], diagonal) + 1);
            best = (unsigned)min_u64(best, row[i + 1]);
        }
    }
    *skip = (struct analyzer_skip){.kept = best == edits && is_utf8 ? at : 0};
    const struct iovec rest = arg_span((const char *)word.iov_base + at, word.iov_len - at);
    bool is_near = false;
    for (unsigned i = 0; i <= n; i++) {
        const struct iovec ending = arg_span((const char *)pattern.iov_base + starts[i], pattern.iov_len - starts[i]);
        const int order = row[i] <= edits ? term_compare(ending, rest) : -1;
        is_near = is_near || order == 0;
        if (order > 0 && skip->kept > 0 && (skip->ending.iov_len == 0 || term_compare(ending, skip->ending) < 0)) {
            skip->ending = ending;
        }
    }
    return is_near;
}
