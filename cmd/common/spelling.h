/* Finds the name that a mistyped word probably means, for "did you mean". Owns nothing. Any thread. */
#ifndef LOCKSTEP_COMMON_SPELLING_H
#define LOCKSTEP_COMMON_SPELLING_H

#include <limits.h>
#include <stddef.h>
#include <string.h>

#define SPELLING_BYTES 64u /* a word or name of this length or more never matches */

struct spelling {
    /* public, read only */
    const char *nearest; /* the first of the most similar names so far; NULL: none is similar */
    /* private */
    const char *word;
    size_t len;
    unsigned distance; /* a name replaces `nearest` if its edit distance is below this */
};

/* Starts a search for `word`, which it borrows. A short word may have one mistake, a long one two. */
static inline struct spelling spelling_of(const char *word, size_t len)
{
    return (struct spelling){.word = word, .len = len, .distance = len < 8 ? 2 : 3};
}

/* Returns the edit distance: how many letters must be added, removed, replaced, or swapped with the next one. */
static inline unsigned spelling_distance(const char *a, size_t a_len, const char *b, size_t b_len)
{
    unsigned char steps[SPELLING_BYTES][SPELLING_BYTES]; /* [i][j]: from the first i letters of a to the first j of b */

    if (a_len >= SPELLING_BYTES || b_len >= SPELLING_BYTES) {
        return UINT_MAX;
    }
    for (size_t i = 0; i <= a_len; i++) {
        for (size_t j = 0; j <= b_len; j++) {
            if (i == 0 || j == 0) {
                steps[i][j] = (unsigned char)(i + j);
                continue;
            }
            unsigned least = steps[i - 1][j - 1] + (a[i - 1] != b[j - 1] ? 1u : 0u);
            least = steps[i - 1][j] + 1u < least ? steps[i - 1][j] + 1u : least;
            least = steps[i][j - 1] + 1u < least ? steps[i][j - 1] + 1u : least;
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] && steps[i - 2][j - 2] + 1u < least) {
                least = steps[i - 2][j - 2] + 1u;
            }
            steps[i][j] = (unsigned char)least;
        }
    }
    return steps[a_len][b_len];
}

/* Compares the word with one valid name, which it borrows. Call it for each such name. */
static inline void spelling_compare(struct spelling *spelling, const char *name)
{
    const unsigned distance = spelling_distance(spelling->word, spelling->len, name, strlen(name));

    if (distance < spelling->distance) {
        spelling->distance = distance;
        spelling->nearest = name;
    }
}

#endif
