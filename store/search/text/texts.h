/* Inside store/search/: the inverted index of TEXT fields. Beside the dictionary and its postings it keeps each
 * document's words in their order, as *tokens*. These give positions to phrases, and show which postings a change
 * affects. The postings of a deleted document stay until they are swept, and its id must not be used before. Never
 * pauses. Work is in the units of keyspace_should_continue. */
#ifndef LOCKSTEP_STORE_SEARCH_TEXT_TEXTS_H
#define LOCKSTEP_STORE_SEARCH_TEXT_TEXTS_H

#include "store/search/text/token.h"

/* A longer document spells no words (token.h), since each change of it would look them all up again in one step. */
#define TEXTS_SPELLING_TOKENS_MAX 8192u

/* A document's block begins with two varints: `len` and `top_frequency`. The tokens follow. */
struct text {
    /* The tokens (token.h). A deleted document instead has the numbers of its unswept words and stems, and then 0. */
    const uint8_t *tokens;
    uint32_t len;
    uint32_t top_frequency; /* the part of the document's length that its most frequent word has */
};

/* A zeroed struct is empty. */
struct texts {
    /* The owner sets these before the first change. It allocates the arrays, and zeroes new items. */
    const struct search_field *fields;
    const struct analyzer *analyzer;
    uint64_t seed;    /* secret */
    uint8_t **blocks; /* by id: the document's block, or NULL if it has no tokens */
    /* The documents' lengths, by id. Each word but a stop word adds its field's weight, rounded down but at least 1. */
    uint32_t *lengths;
    /* public, read only. The sums leave deleted documents out */
    struct dictionary dictionary;
    uint64_t n_words, length;
    uint64_t n_postings, n_unswept;
    uint64_t word_postings[SEARCH_FIELDS_MAX]; /* the postings of each field, without those of stems */
    /* private */
    uint64_t numbered_bytes; /* the charge for the dictionary, if no word were inlined */
    struct buffer deleted, tallies, numbers, tokens, table;
    uint32_t top_frequency; /* the top_frequency of the document that is being changed */
    uint32_t swept_len;     /* the swept bytes of the first deleted document's tokens */
};

/* Sets a document's `words`, given as in search_draft. Changes only the postings that differ, and returns the work. */
uint64_t texts_set(struct texts *texts, struct nodes *nodes, uint32_t id, struct iovec words);
/* Marks a document that has tokens as deleted, and removes the words that it spells. Returns the work. */
uint64_t texts_delete(struct texts *texts, struct nodes *nodes, uint32_t id);

/* These return the memory charge for the whole dictionary, and for one term of `len` bytes in it. */
uint64_t texts_charged_bytes(const struct texts *texts);
uint64_t texts_word_charge(size_t len, bool is_inlined);

static inline struct text texts_of(const struct texts *texts, uint32_t id)
{
    const uint8_t *at = texts->blocks[id];
    if (at == NULL) {
        return (struct text){.tokens = (const uint8_t *)""};
    }
    const uint32_t len = word_take_varint(&at), top_frequency = word_take_varint(&at);
    return (struct text){at, len, top_frequency};
}

/* Returns the block of a document, which must have tokens. */
static inline struct iovec texts_block(const struct texts *texts, uint32_t id)
{
    const struct text text = texts_of(texts, id);
    return arg_span(texts->blocks[id], (size_t)(text.tokens - texts->blocks[id]) + text.len);
}

static inline bool texts_need_sweep(const struct texts *texts)
{
    return texts->deleted.len > 0;
}
/* Removes some postings of one deleted document, and adds to `*work`. Returns true if that has freed the id `*id`. */
bool texts_sweep(struct texts *texts, struct nodes *nodes, uint32_t *id, uint64_t *work);

/* True if the document has these words and their postings. Also inlines words that no other document has any more. */
bool texts_agree(struct texts *texts, struct nodes *nodes, uint32_t id, struct iovec words);
/* Frees what is outside the memory of `nodes`. */
void texts_fini(struct texts *texts);

#endif
