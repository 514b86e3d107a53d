#include "cmd/lockstepd/acl/string_list.h"

#include <stdlib.h>
#include <string.h>

bool acl_strings_add(struct acl_strings *words, const char *text, size_t len)
{
    char **at = realloc(words->at, (words->n + 1) * sizeof *at);
    char *copy = at != NULL ? strndup(text, len) : NULL;

    words->at = at != NULL ? at : words->at;
    if (copy != NULL) {
        words->at[words->n++] = copy;
    }
    return copy != NULL;
}

unsigned acl_strings_find(const struct acl_strings *words, const char *text)
{
    unsigned i = 0;

    while (i < words->n && strcmp(words->at[i], text) != 0) {
        i++;
    }
    return i;
}

void acl_strings_remove(struct acl_strings *words, unsigned i)
{
    free(words->at[i]);
    words->n--;
    memmove(words->at + i, words->at + i + 1, (words->n - i) * sizeof *words->at);
}

void acl_strings_clear(struct acl_strings *words)
{
    for (unsigned i = 0; i < words->n; i++) {
        free(words->at[i]);
    }
    free(words->at);
    *words = (struct acl_strings){0};
}
