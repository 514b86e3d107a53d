/* Inside store/search/: turns text into words, alike for documents and queries. Case folding and stemming come from
 * libraries whose versions may differ between replicas, so no write may depend on them. */
#ifndef LOCKSTEP_STORE_SEARCH_ANALYZER_H
#define LOCKSTEP_STORE_SEARCH_ANALYZER_H

#include "store/search/definition.h"

struct analyzer {
    struct sb_stemmer *stemmer;
    struct iovec *stop_words; /* folded and sorted */
    unsigned n_stop_words;
    uint64_t unstemmed_fields; /* a bit for each field that is not stemmed */
    struct arena arena;
};

void analyzer_init(struct analyzer *analyzer, const struct search_definition *definition);
void analyzer_fini(struct analyzer *analyzer);

/* The length of the word with which `text` begins: letters, digits, underscores, non-ASCII bytes, and any byte after a
 * backslash. */
size_t analyzer_word_bytes(struct iovec text);
/* Strips whitespace from both ends. */
struct iovec analyzer_trim(struct iovec text);

enum analyzer_steps {
    ANALYZER_FOLD = 1,
    ANALYZER_UNESCAPE = 2,
    ANALYZER_UNESCAPE_MARKS = 4 /* unescapes only ASCII punctuation and whitespace, as in PARAMS */
};
/* Normalizes `text` into `to`, replacing what was there, and returns the result. Invalid UTF-8 stays as it is. */
struct iovec analyzer_normalize(struct buffer *to, struct iovec text, unsigned steps);
/* Takes the next word from `text`, and normalizes it into `word`. Returns false if there is none. */
bool analyzer_next_any(struct iovec *text, struct buffer *word);
/* As analyzer_next_any, but skips stop words. */
bool analyzer_next(const struct analyzer *analyzer, struct iovec *text, struct buffer *word);
/* These two take a normalized word. The stem is never empty, and is borrowed until the next call. */
bool analyzer_is_stop_word(const struct analyzer *analyzer, struct iovec word);
struct iovec analyzer_stem(const struct analyzer *analyzer, struct iovec word);

#define ANALYZER_FUZZY_BYTES_MAX 128u
/* A hint for skipping words in byte order: the next near word is not before the word's first `kept` bytes followed by
 * `ending`. Without an ending, no later word that begins with these bytes is near. A zeroed hint skips nothing. */
struct analyzer_skip {
    size_t kept;
    struct iovec ending; /* borrows from the pattern */
};
/* True if the Levenshtein distance, in code points, is at most `edits`, which must be above 0. `pattern` must have at
 * most ANALYZER_FUZZY_BYTES_MAX bytes. */
bool analyzer_is_near(struct iovec pattern, struct iovec word, unsigned edits, struct analyzer_skip *skip);

#endif
