/* A list of strings in the order in which they were added. Owns them. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_ACL_STRING_LIST_H
#define LOCKSTEP_LOCKSTEPD_ACL_STRING_LIST_H

#include <stdbool.h>
#include <stddef.h>

/* A zeroed struct is an empty list. */
struct acl_strings {
    char **at;
    unsigned n;
};

/* Appends a copy of the text. If memory runs out, returns false and leaves the list unchanged. */
bool acl_strings_add(struct acl_strings *words, const char *text, size_t len);
/* Returns the index of an equal string, or `words->n` if there is none. */
unsigned acl_strings_find(const struct acl_strings *words, const char *text);
void acl_strings_remove(struct acl_strings *words, unsigned i);
/* Frees all strings. */
void acl_strings_clear(struct acl_strings *words);

#endif
