/* Inside store/search/: derives from one key all that an index keeps of it: a record, words and vectors. Changes no
 * index, and never pauses. Ends the process when memory is exhausted. */
#ifndef LOCKSTEP_STORE_SEARCH_INDEX_DRAFT_H
#define LOCKSTEP_STORE_SEARCH_INDEX_DRAFT_H

#include "store/search/analyzer.h"
#include "store/search/index/record.h"
#include "store/search/source.h"

/* A key with more in its indexed fields is not indexed: these limits bound the time that a write takes. */
#define DRAFT_BYTES_MAX ((size_t)4 * 1024 * 1024)
#define DRAFT_TERMS_MAX 262144u /* the limit for words, and separately for other values */

/* Starts as zeros, except for the first three members. */
struct search_draft {
    const struct search_definition *definition;
    const struct analyzer *analyzer;
    uint64_t seed; /* secret, so that no client can make a changed text look unchanged */
    /* Results, until the next call */
    const struct search_record *record;
    bool has_new_words;
    struct buffer words; /* with `has_new_words`, the length-prefixed terms; an empty term ends a value */
    struct iovec vectors[SEARCH_FIELDS_MAX]; /* by field; prepared as in distance.h */
    struct search_error failure;             /* why the record has failed */
    uint64_t work;                           /* in the units of keyspace_should_continue */
    /* private */
    size_t read_bytes;
    uint64_t text_hash;
    uint32_t n_words, n_indexed_words;
    struct buffer terms, bytes, floats, word, block;
};

/* Derives the results from a key. `old` is the key's current record or NULL, and avoids splitting unchanged texts
 * again. Returns false if the key has expired, or has another type than the index. */
bool search_draft_make(struct search_draft *draft, const struct key *key, uint64_t time_ms,
                       const struct search_record *old);
/* Invalidates the results, and frees most of the draft's memory. */
void search_draft_trim(struct search_draft *draft);
void search_draft_fini(struct search_draft *draft);

#endif
