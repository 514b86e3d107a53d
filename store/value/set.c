#include "store/value/set.h"

#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/arg.h"
#include "store/value/types.h"

/* Redis calls a set with more members, or with one that is no integer, a "hashtable". */
#define INTSET_MEMBERS 512u

/* A member's mark is its hash. A scan cursor is the upper 48 bits of a mark. */
uint64_t set_mark(struct iovec member)
{
    return XXH3_64bits(member.iov_base, member.iov_len);
}

static bool same(const struct wanted *wanted, struct iovec member)
{
    return arg_equal(wanted->bytes, member);
}

static int compare(const struct wanted *wanted, struct iovec member)
{
    const uint64_t hash = set_mark(member);
    if (hash != wanted->mark) {
        return wanted->mark < hash ? -1 : 1;
    }
    if (member.iov_len != wanted->bytes.iov_len) {
        return wanted->bytes.iov_len < member.iov_len ? -1 : 1;
    }
    return member.iov_len > 0 ? memcmp(wanted->bytes.iov_base, member.iov_base, member.iov_len) : 0;
}

static void want(struct wanted *wanted, struct iovec member)
{
    *wanted = (struct wanted){.mark = set_mark(member), .compare = compare, .bytes = member};
}

static bool special(struct iovec member)
{
    int64_t number;
    return !arg_integer(member, &number);
}

static const char *encoding(const struct value *set)
{
    return set->count > INTSET_MEMBERS || value_special(set) > 0 ? "hashtable" : "intset";
}

static bool valid(struct iovec member)
{
    (void)member;
    return true;
}

const struct value_type value_set = {.type = KEYSPACE_SET,
                                     .order = {.mark = set_mark},
                                     .valid = valid,
                                     .want = want,
                                     .same = same,
                                     .encoding = encoding,
                                     .special = special};

bool set_has(const struct value *set, struct iovec member)
{
    struct wanted wanted;
    struct cursor cursor;
    want(&wanted, member);
    return value_find(set, &wanted, &cursor);
}

bool set_add(struct value_change *set, struct iovec member)
{
    struct wanted wanted;
    struct cursor cursor;
    want(&wanted, member);
    if (value_find(&set->value, &wanted, &cursor)) {
        return false;
    }
    value_insert(set, &cursor, (struct chunks){.at = &member, .n = 1});
    return true;
}

bool set_remove(struct value_change *set, struct iovec member)
{
    struct wanted wanted;
    struct cursor cursor;
    want(&wanted, member);
    const bool found = value_find(&set->value, &wanted, &cursor);
    if (found) {
        value_remove(set, &cursor);
    }
    return found;
}
