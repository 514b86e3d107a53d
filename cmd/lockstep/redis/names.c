#include "cmd/lockstep/redis/names.h"

#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define CAPACITY_FIRST 1024u

/* Returns the table cell that holds the name, or the free cell where it belongs. */
static size_t *find(const struct names *names, unsigned database, struct iovec text)
{
    const size_t mask = 2 * names->capacity - 1;
    size_t place = XXH3_64bits_withSeed(text.iov_base, text.iov_len, database) & mask;
    for (; names->table[place] != 0; place = (place + 1) & mask) {
        const struct name *name = &names->at[names->table[place] - 1];
        if (name->database == database && name->text.iov_len == text.iov_len &&
            (text.iov_len == 0 || memcmp(name->text.iov_base, text.iov_base, text.iov_len) == 0)) {
            break;
        }
    }
    return &names->table[place];
}

static bool grow(struct names *names)
{
    const size_t capacity = names->capacity > 0 ? 2 * names->capacity : CAPACITY_FIRST;
    struct name *at = realloc(names->at, capacity * sizeof *at);
    if (at == NULL) {
        return false;
    }
    names->at = at;
    size_t *table = calloc(2 * capacity, sizeof *table);
    if (table == NULL) {
        return false;
    }
    free(names->table);
    names->table = table;
    names->capacity = capacity;
    for (size_t i = 0; i < names->n; i++) {
        *find(names, at[i].database, at[i].text) = i + 1;
    }
    return true;
}

bool names_add(struct names *names, unsigned database, struct iovec text)
{
    if (names->n == names->capacity && !grow(names)) {
        return false;
    }
    size_t *place = find(names, database, text);
    if (*place != 0) {
        return true;
    }
    void *copy = malloc(text.iov_len + 1);
    if (copy == NULL) {
        return false;
    }
    if (text.iov_len > 0) {
        memcpy(copy, text.iov_base, text.iov_len);
    }
    names->at[names->n++] = (struct name){.text = {.iov_base = copy, .iov_len = text.iov_len}, .database = database};
    *place = names->n;
    return true;
}

bool names_has(const struct names *names, unsigned database, struct iovec text)
{
    return names->n > 0 && *find(names, database, text) != 0;
}

void names_clear(struct names *names)
{
    for (size_t i = 0; i < names->n; i++) {
        free(names->at[i].text.iov_base);
    }
    free(names->at);
    free(names->table);
    *names = (struct names){0};
}
