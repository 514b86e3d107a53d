/* Inside store/search/: an ordered set of pairs of a byte string and a document id, in a counted B+tree. Knows nothing
 * of what the strings mean. */
#ifndef LOCKSTEP_STORE_SEARCH_INDEX_POSTINGS_H
#define LOCKSTEP_STORE_SEARCH_INDEX_POSTINGS_H

#include "store/search/term.h"
#include "store/value/tree/tree.h"

static inline struct iovec posting_term(const struct cursor *cursor)
{
    return (struct iovec){cursor->element.iov_base, cursor->element.iov_len - sizeof(uint32_t)};
}

static inline uint32_t posting_id(const struct cursor *cursor)
{
    uint32_t id;
    memcpy(&id, (const uint8_t *)cursor->element.iov_base + cursor->element.iov_len - sizeof id, sizeof id);
    return id;
}

/* Adds or removes a pair. Does nothing if it is already present, or absent. */
void postings_set(struct nodes *nodes, struct tree *tree, struct iovec term, uint32_t id, bool is_member);
/* Changes the id of the only pair that has this string. */
void postings_replace(struct tree *tree, struct iovec term, uint32_t id);
bool postings_contain(const struct tree *tree, struct iovec term, uint32_t id);
/* Moves the cursor to the first pair that is not below this one. Returns false, at the end, if there is none. */
bool postings_seek(const struct tree *tree, struct iovec term, uint32_t id, struct cursor *cursor);
/* Returns the number of pairs whose string is below `term`. */
uint64_t postings_rank(const struct tree *tree, struct iovec term);

#endif
