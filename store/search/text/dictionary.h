/* Inside store/search/: the words and stems of an index's TEXT fields, as terms (term.h), and their postings. A tree
 * maps each term to a *value*. Mostly that is the word's local number, from 1 on, which leads to a struct word. But a
 * word that is in only one document may be *inlined*: then the value is its posting, and it takes no other memory.
 * Ends the process when memory is exhausted. */
#ifndef LOCKSTEP_STORE_SEARCH_TEXT_DICTIONARY_H
#define LOCKSTEP_STORE_SEARCH_TEXT_DICTIONARY_H

#include "store/search/analyzer.h"
#include "store/search/index/postings.h"
#include "store/search/text/word_list.h"

struct word {
    struct word_list list; /* the postings, with deleted documents until they are swept; empty for a stop word */
    uint32_t n_documents;  /* live documents that contain the word */
    uint32_t n_first;      /* the live documents that have the word in no earlier field */
    uint32_t references;   /* the references by documents, and by words with this stem */
    uint32_t stem;         /* the number of the word's stem, or 0 if the word is its own stem */
    uint32_t tally;        /* scratch of texts.c */
    uint32_t len : 31, is_stop : 1;
    uint8_t bytes[];
};

/* A zeroed dictionary is empty. */
struct dictionary {
    /* public, read only */
    struct tree terms; /* pairs of a term and its value */
    uint64_t version;  /* grows by 1 with each change of these pairs */
    uint64_t n_inlined;
    /* private */
    struct buffer words, free_numbers;
    struct buffer cache; /* word numbers by a hash of the term; a miss costs a search of the tree */
};

/* A word that occurs more often in its document is not inlined. */
#define DICTIONARY_INLINED_COUNT_MAX 7u

/* Returns a number above all word numbers. */
static inline uint32_t dictionary_end(const struct dictionary *d)
{
    return (uint32_t)(d->words.len / sizeof(struct word *)) + 1;
}

/* Returns the word with this number, or NULL if the number is free. */
static inline struct word *dictionary_word(const struct dictionary *d, uint32_t number)
{
    return ((struct word **)(void *)d->words.data)[number - 1];
}

static inline struct iovec word_term(const struct word *word)
{
    return arg_span(word->bytes, word->len);
}

/* What queries need of a word or stem. Valid until the dictionary changes. */
struct dictionary_entry {
    struct word_list list;
    uint32_t n_documents, n_first; /* as in struct word, but 0 for a stop word */
};

/* Returns the value of a term, or 0 if there is no such term. */
uint32_t dictionary_find(const struct dictionary *dictionary, struct iovec term);
/* True if the value is that of an inlined word. `*id` is then its document. */
bool dictionary_is_inlined(uint32_t value, uint32_t *id);
/* Replaces `stem` with the term of a word's stem. Returns false if the word is its own stem. */
bool dictionary_stem_of(const struct analyzer *analyzer, struct iovec term, struct buffer *stem);
/* Returns the entry for a term's value. The entry of the value 0 is empty. */
struct dictionary_entry dictionary_entry(const struct dictionary *dictionary, uint32_t value);
/* Returns the number of a word. A new word is added, and the caller must then give it its first reference. If the word
 * or its stem is inlined, it ceases to be. */
uint32_t dictionary_intern(struct dictionary *dictionary, struct nodes *nodes, const struct analyzer *analyzer,
                           struct iovec term);
/* True if a word that has this posting can be inlined. */
bool dictionary_can_inline(const struct word *word, struct word_posting posting);
/* Inlines a word of which dictionary_can_inline is true, and frees its number. */
void dictionary_inline(struct dictionary *dictionary, struct nodes *nodes, uint32_t number,
                       struct word_posting posting);
/* True if the tree has as many terms as it should. */
bool dictionary_is_sound(const struct dictionary *dictionary);
/* Drops a reference to a word, and removes the word if that was the last reference. */
void dictionary_release(struct dictionary *dictionary, struct nodes *nodes, uint32_t number);
/* As word_list_compact, for one number. */
unsigned dictionary_compact(struct dictionary *dictionary, struct memory *memory, uint32_t number, memory_move *move);
/* The dictionary's memory outside `nodes`. dictionary_fini frees only that. */
size_t dictionary_array_bytes(const struct dictionary *dictionary);
void dictionary_fini(struct dictionary *dictionary);

#endif
