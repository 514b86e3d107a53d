/* Every element of a pattern except `*` matches exactly one byte. So when a match fails, it is enough to give one more
 * byte to the latest `*`: any byte that an earlier `*` could take, the latest one can take as well. So this needs no
 * recursion, and at most pattern times text steps. */
#include "store/glob.h"

#include <stdint.h>

/* Bytes compare as signed numbers in ranges: that is what redis-server does on the platforms where char is signed, and
 * doing it explicitly gives the same answer on all. */
static bool range_has(int8_t low, int8_t high, int8_t byte)
{
    if (low > high) {
        int8_t other = low;
        low = high;
        high = other;
    }
    return byte >= low && byte <= high;
}

/* True if `byte` is in the set that begins at `[`. *end gets the position after the set. */
static bool set_has(const char *pattern, size_t len, size_t *end, char byte)
{
    size_t at = 1;
    bool inverted = at < len && pattern[at] == '^';
    if (inverted) {
        at++;
    }
    bool found = false;
    while (at < len) {
        size_t left = len - at;
        if (pattern[at] == '\\' && left >= 2) {
            found |= pattern[at + 1] == byte;
            at += 2;
        } else if (pattern[at] == ']') {
            at++;
            break;
        } else if (left >= 3 && pattern[at + 1] == '-') {
            found |= range_has((int8_t)pattern[at], (int8_t)pattern[at + 2], (int8_t)byte);
            at += 3;
        } else {
            found |= pattern[at] == byte;
            at++;
        }
    }
    *end = at;
    return found != inverted;
}

/* True if `byte` matches the pattern's first element, which is not `*`. *end gets the element's length. */
static bool element_matches(const char *pattern, size_t len, size_t *end, char byte)
{
    switch (pattern[0]) {
    case '?':
        *end = 1;
        return true;
    case '[':
        return set_has(pattern, len, end, byte);
    case '\\':
        if (len >= 2) {
            *end = 2;
            return pattern[1] == byte;
        }
        *end = 1;
        return byte == '\\';
    default:
        *end = 1;
        return pattern[0] == byte;
    }
}

size_t glob_element(const char *pattern, size_t len)
{
    size_t end;
    (void)element_matches(pattern, len, &end, 0);
    return end;
}

void glob_begin(struct glob *g, struct iovec pattern, struct iovec text)
{
    *g = (struct glob){.pattern = pattern, .text = text, .star = SIZE_MAX};
}

enum glob_result glob_continue(struct glob *g, size_t steps)
{
    const char *p = g->pattern.iov_base;
    const char *t = g->text.iov_base;
    const size_t p_len = g->pattern.iov_len, t_len = g->text.iov_len;
    size_t p_at = g->pattern_at, t_at = g->text_at, star = g->star, star_text = g->star_text, taken = 0;
    enum glob_result result = GLOB_MORE;

    if (t_len == 0) {
        result = p_len == 0 ? GLOB_YES : GLOB_NO; /* an empty text matches no star: as in Redis */
    }
    for (; result == GLOB_MORE && taken < steps; taken++) {
        size_t length = 0;
        if (p_at < p_len && p[p_at] == '*') {
            star = ++p_at;
            star_text = t_at;
            result = p_at == p_len ? GLOB_YES : GLOB_MORE;
        } else if (t_at == t_len) {
            result = p_at == p_len ? GLOB_YES : GLOB_NO; /* the text is used up */
        } else if (p_at < p_len && element_matches(p + p_at, p_len - p_at, &length, t[t_at])) {
            p_at += length;
            t_at++;
        } else if (star == SIZE_MAX) {
            result = GLOB_NO;
        } else {
            p_at = star;
            t_at = ++star_text;
        }
        taken += length; /* a set costs one step for each of its bytes */
    }
    *g = (struct glob){g->pattern, g->text, taken, p_at, t_at, star, star_text};
    return result;
}

bool glob_match(struct iovec pattern, struct iovec text)
{
    struct glob glob;
    glob_begin(&glob, pattern, text);
    return glob_continue(&glob, SIZE_MAX) == GLOB_YES;
}

enum glob_result glob_match_within(struct iovec pattern, struct iovec text, size_t *steps)
{
    struct glob glob;
    glob_begin(&glob, pattern, text);
    const enum glob_result result = glob_continue(&glob, *steps);
    *steps -= glob.taken < *steps ? glob.taken : *steps;
    return result;
}
