/* A list of strings in the order in which they were added. Owns them. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_ACL_WORDS_H
#define LOCKSTEP_LOCKSTEPD_ACL_WORDS_H

#include <stdbool.h>
#include <stddef.h>

/* All zero: there are none. */
struct acl_words {
    char **at;
    unsigned n;
};

/* False: out of memory, and the list is as before. */
bool acl_words_add(struct acl_words *words, const char *text, size_t len);
/* Returns the index of an equal string, or `words->n` if there is none. */
unsigned acl_words_find(const struct acl_words *words, const char *text);
void acl_words_remove(struct acl_words *words, unsigned i);
/* Frees all strings. */
void acl_words_clear(struct acl_words *words);

#endif
