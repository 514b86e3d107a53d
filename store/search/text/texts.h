/* Inside store/search/: the inverted index of TEXT fields. Beside the dictionary and its postings it keeps each
 * document's words in their order, as *tokens*. These give positions to phrases, and show which postings a change
 * affects. The postings of a deleted document stay until they are swept, and its id must not be used before. Never
 * pauses. Work is in the units of keyspace_should_continue. */
#ifndef LOCKSTEP_STORE_SEARCH_TEXT_TEXTS_H
#define LOCKSTEP_STORE_SEARCH_TEXT_TEXTS_H

#include "store/search/text/token.h"

struct text {
    /* See token.h. Of a deleted document: the numbers of the words and stems that are left to sweep, and 0. */
    uint8_t *tokens;
    uint32_t len;
    uint32_t length; /* its words without stop words, each counted with the whole weight of its field */
};

/* All zero: empty. */
struct texts {
    /* The owner sets these before the first change. It allocates the arrays, and zeroes new items. */
    const struct search_field *fields;
    const struct analyzer *analyzer;
    uint64_t seed;             /* secret */
    struct text *of;           /* by id */
    uint8_t *lengths;          /* by id: `length` capped at 255, to fit the CPU cache */
    uint32_t *top_frequencies; /* by id: the part of `length` that the most frequent word has */
    /* public, read only. The sums leave deleted documents out */
    struct dictionary dictionary;
    uint64_t n_words, length;
    uint64_t n_postings, n_unswept;
    uint64_t word_postings[SEARCH_FIELDS_MAX]; /* by field, without those of stems */
    uint64_t charged_bytes;                    /* for the dictionary */
    /* private */
    struct buffer deleted, tallies, numbers, tokens, table;
    uint32_t swept_len; /* of the tokens of the first deleted document */
};

/* `words` are as in search_draft. Changes only the postings that differ, and returns the work. */
uint64_t texts_set(struct texts *texts, struct nodes *nodes, uint32_t id, struct iovec words);
/* True if the document spells more than `n` words. */
bool texts_spell_more(const struct texts *texts, uint32_t id, uint32_t n);
/* Gives numbers to the first `n` words that the document spells, so that texts_delete leaves them to the sweep. Changes
 * no result of a query. Returns the work. */
uint64_t texts_number(struct texts *texts, struct nodes *nodes, uint32_t id, uint32_t n);
/* Marks a document that has tokens as deleted, and removes the words that it spells. Returns the work. */
uint64_t texts_delete(struct texts *texts, struct nodes *nodes, uint32_t id);

static inline uint32_t texts_length(const struct texts *texts, uint32_t id)
{
    return texts->lengths[id] < UINT8_MAX ? texts->lengths[id] : texts->of[id].length;
}

static inline bool texts_need_sweep(const struct texts *texts)
{
    return texts->deleted.len > 0;
}
/* Removes some postings of one deleted document, and adds to `*work`. True: it has none left, and `*id` is free. */
bool texts_sweep(struct texts *texts, struct nodes *nodes, uint32_t *id, uint64_t *work);

/* True if the document has these words, and their postings. Also inlines those that other documents have lost. */
bool texts_agree(struct texts *texts, struct nodes *nodes, uint32_t id, struct iovec words);
/* Frees what is outside the memory of `nodes`. */
void texts_fini(struct texts *texts);

#endif
