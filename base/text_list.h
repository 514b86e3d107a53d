/* Lists in the values of options. Commas and blanks separate the items alike, so "a,b", "a b" and "a, b" are the same
 * list. Any thread.
 *
 *   for (struct text_item item = text_list_first(text); item.len > 0; item = text_list_next(item))
 */
#ifndef LOCKSTEP_BASE_TEXT_LIST_H
#define LOCKSTEP_BASE_TEXT_LIST_H

#include <stdbool.h>
#include <string.h>

#define TEXT_LIST_SEPARATORS ", "

/* Borrows the list. After the last item, `len` is 0 and `at` points to the list's NUL. */
struct text_item {
    const char *at;
    size_t len;
};

/* NULL is an empty list. */
static inline struct text_item text_list_first(const char *list)
{
    const char *at = list != NULL ? list + strspn(list, TEXT_LIST_SEPARATORS) : "";

    return (struct text_item){at, strcspn(at, TEXT_LIST_SEPARATORS)};
}

static inline struct text_item text_list_next(struct text_item item)
{
    return text_list_first(item.at + item.len);
}

/* True if there is a next item, and only `separator` stands before it. For entries that may contain that separator. */
static inline bool text_list_continues(struct text_item item, const char *separator)
{
    const struct text_item next = text_list_next(item);

    return next.len > 0 && item.at + item.len + strspn(item.at + item.len, separator) == next.at;
}

/* True if a comma lacks an item before or after it, as in "a," or "a,,b". Something was probably left out there. */
static inline bool text_list_has_gap(const char *list)
{
    char last = ',';

    for (const char *at = list; at != NULL && *at != '\0'; at++) {
        if (*at == ',' && (last == ',' || at[1 + strspn(at + 1, " ")] == '\0')) {
            return true;
        }
        if (*at != ' ') {
            last = *at;
        }
    }
    return false;
}

/* True if `name` is in the list. A name that contains commas matches the same items in a row. */
static inline bool text_list_has(const char *list, const char *name)
{
    const size_t len = strlen(name);

    for (const char *at = list; at != NULL && *at != '\0'; at++) {
        if ((at == list || strchr(TEXT_LIST_SEPARATORS, at[-1]) != NULL) && len > 0 && strncmp(at, name, len) == 0 &&
            strcspn(at + len, TEXT_LIST_SEPARATORS) == 0) {
            return true;
        }
    }
    return false;
}

#endif
