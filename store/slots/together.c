/* This file must not depend on the rest of the store, since lockstep-sync links it alone. */
#include "store/together.h"

#include <assert.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/keyslot.h"

/* --- The list ----------------------------------------------------------------------------------------------------- */

static const char *prefix_problem(struct iovec prefix)
{
    static_assert(TOGETHER_PREFIX_MAX == 63, "as the text says");
    const unsigned char *text = prefix.iov_base;

    if (prefix.iov_len == 0) {
        return "an empty prefix would keep all keys in one shard: give their beginning, such as bull:";
    }
    if (prefix.iov_len > TOGETHER_PREFIX_MAX) {
        return "a prefix has at most 63 bytes: shorten it";
    }
    for (size_t i = 0; i < prefix.iov_len; i++) {
        if (text[i] <= ' ' || text[i] > '~' || text[i] == ',') {
            return "a prefix is printable ASCII without blanks and commas: shorten it";
        }
        if (text[i] == '*' || text[i] == '?') {
            return "a prefix is not a pattern: leave out * and ?, as in bull:";
        }
        if (text[i] == '{' || text[i] == '}') {
            return "keys with a hash tag keep the slot of their tag: give a prefix without braces";
        }
    }
    return NULL;
}

const char *together_add(struct together *list, struct iovec prefix)
{
    static_assert(TOGETHER_MAX == 16, "as the text says");
    const char *problem = prefix_problem(prefix);
    unsigned at = 0;

    if (problem != NULL) {
        return problem;
    }
    for (unsigned i = 0; i < list->n; i++) {
        const struct together_prefix *p = &list->prefixes[i];
        const int order = memcmp(p->text, prefix.iov_base, p->len < prefix.iov_len ? p->len : prefix.iov_len);
        if (order == 0) {
            return p->len == prefix.iov_len ? NULL : "one prefix begins with another: give only one of the two";
        }
        at += order < 0;
    }
    if (list->n == TOGETHER_MAX) {
        return "there can be at most 16 prefixes: give shorter ones that cover several";
    }
    struct together_prefix *p = &list->prefixes[at];
    memmove(p + 1, p, (list->n++ - at) * sizeof *p);
    *p = (struct together_prefix){.slot = (uint16_t)key_slot(prefix.iov_base, prefix.iov_len),
                                  .len = (uint8_t)prefix.iov_len};
    memcpy(p->text, prefix.iov_base, prefix.iov_len);
    return NULL;
}

const char *together_parse(struct together *list, struct iovec text)
{
    char *bytes = text.iov_base;
    const char *problem = NULL;

    for (size_t start = 0, at = 0; text.iov_len > 0 && at <= text.iov_len && problem == NULL; at++) {
        if (at == text.iov_len || bytes[at] == ',') {
            problem = together_add(list, (struct iovec){bytes + start, at - start});
            start = at + 1;
        }
    }
    return problem;
}

size_t together_format(const struct together *list, char text[TOGETHER_TEXT_BYTES])
{
    size_t len = 0;

    for (unsigned i = 0; i < list->n; i++) {
        if (i > 0) {
            text[len++] = ',';
        }
        memcpy(text + len, list->prefixes[i].text, list->prefixes[i].len);
        len += list->prefixes[i].len;
    }
    text[len] = '\0';
    return len;
}

bool together_equal(const struct together *a, const struct together *b)
{
    bool is_equal = a->n == b->n;

    for (unsigned i = 0; is_equal && i < a->n; i++) {
        is_equal = strcmp(a->prefixes[i].text, b->prefixes[i].text) == 0;
    }
    return is_equal;
}

uint64_t together_digest(const struct together *list)
{
    char text[TOGETHER_TEXT_BYTES];

    return list->n > 0 ? XXH3_64bits(text, together_format(list, text)) : 0;
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

const struct together_prefix *together_find(const struct together *list, struct iovec key)
{
    const char *name = key.iov_base;

    for (unsigned i = 0; i < list->n; i++) {
        const struct together_prefix *p = &list->prefixes[i];
        if (key.iov_len >= p->len && name[0] == p->text[0] && memcmp(name, p->text, p->len) == 0) {
            return key_has_tag(name, key.iov_len) ? NULL : p;
        }
    }
    return NULL;
}

unsigned together_slot(const struct together *list, struct iovec key)
{
    const struct together_prefix *p = together_find(list, key);

    return p != NULL ? p->slot : key_slot(key.iov_base, key.iov_len);
}
