#include "store/search/query/wildcard.h"

#define STEP_NS 4u

size_t wildcard_prefix_bytes(struct iovec pattern)
{
    const char *bytes = pattern.iov_base;
    size_t n = 0;

    while (n < pattern.iov_len && bytes[n] != '*' && bytes[n] != '?' && bytes[n] != '\\') {
        n++;
    }
    return n;
}

static const uint8_t *skip_one(const struct clause *clause, const uint8_t *at, const uint8_t *end)
{
    do {
        at++;
    } while (clause->field->type == SEARCH_TEXT && at < end && (*at & 0xc0) == 0x80);
    return at;
}

/* After a mismatch it is enough to backtrack to the latest `*`, and let it match more. */
bool wildcard_matches(struct query *q, const struct clause *clause, struct iovec value)
{
    const uint8_t *pattern = clause->pattern.iov_base, *pattern_end = pattern + clause->pattern.iov_len;
    const uint8_t *at = value.iov_base, *end = at + value.iov_len, *after_star = NULL, *run_end = at;

    for (size_t steps = 1; (at < end || pattern < pattern_end) && query_spend(q, steps * STEP_NS);) {
        const bool has_both = at < end && pattern < pattern_end;
        const bool is_escaped = pattern_end - pattern > 1 && *pattern == '\\';
        const uint8_t *before = at;
        if (pattern < pattern_end && *pattern == '*') {
            after_star = ++pattern;
            run_end = at;
        } else if (has_both && (*pattern == '?' || pattern[is_escaped] == *at)) {
            at = *pattern == '?' ? skip_one(clause, at, end) : at + 1;
            pattern += 1 + is_escaped;
        } else if (after_star != NULL && at < end) {
            pattern = after_star;
            at = run_end = skip_one(clause, run_end, end);
        } else {
            return false;
        }
        steps = at > before ? (size_t)(at - before) : 1;
    }
    return true;
}
