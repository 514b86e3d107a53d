#include "store/speculation/ranges.h"

#include <string.h>

#include "store/arg.h"
#include "store/command.h"

/* Reports `n` bytes from `first` on as used, clipped to the string's length. */
static void use(const struct ranges *r, uint64_t first, uint64_t n)
{
    if (first < r->len && n > 0) {
        r->each(r->ctx, first, n < r->len - first ? first + n - 1 : r->len - 1);
    }
}

/* Converts an index in bytes (`parts` 1) or bits (`parts` 8) to a byte offset. A negative index counts from the end. */
static uint64_t byte_of(const struct ranges *r, int64_t index, unsigned parts)
{
    const int64_t all = (int64_t)(r->len * parts), at = index < 0 ? all + index : index;
    return (uint64_t)(at < 0 ? 0 : at < all ? at : all - 1) / parts;
}

/* Reports the range that the arguments START END [BYTE|BIT] select. */
static bool use_between(const struct ranges *r, const struct iovec *words, unsigned n)
{
    int64_t start, end;
    if (n < 2 || !arg_integer(words[0], &start) || !arg_integer(words[1], &end)) {
        return false;
    }
    const unsigned parts = n > 2 && arg_is(words[2], "BIT") ? 8 : 1;
    const uint64_t first = byte_of(r, start, parts), last = byte_of(r, end, parts);
    use(r, first, last > first ? last - first + 1 : 1);
    return true;
}

static bool use_nothing(const struct ranges *r, const struct iovec *argv, unsigned argc)
{
    (void)r, (void)argv, (void)argc;
    return true;
}

/* A comparison with a value of another length fails without reading the string. Otherwise all of it is needed. */
static bool use_if_equal(const struct ranges *r, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    return argv[2].iov_len != r->len;
}

static bool use_range(const struct ranges *r, const struct iovec *argv, unsigned argc)
{
    return use_between(r, argv + 2, argc - 2);
}

static bool use_bitpos(const struct ranges *r, const struct iovec *argv, unsigned argc)
{
    return use_between(r, argv + 3, argc - 3);
}

static bool use_setrange(const struct ranges *r, const struct iovec *argv, unsigned argc)
{
    int64_t offset;
    (void)argc;
    if (!arg_integer(argv[2], &offset)) {
        return false;
    }
    use(r, (uint64_t)offset, argv[3].iov_len);
    return true;
}

static bool use_bit(const struct ranges *r, const struct iovec *argv, unsigned argc)
{
    int64_t offset;
    (void)argc;
    if (!arg_integer(argv[2], &offset)) {
        return false;
    }
    use(r, (uint64_t)offset / 8, 1);
    return true;
}

static bool integer_behind_first(struct iovec word, int64_t *value)
{
    return word.iov_len > 1 && arg_integer((struct iovec){(char *)word.iov_base + 1, word.iov_len - 1}, value);
}

/* A BITFIELD field has at most 64 bits, so it spans at most 9 bytes. An offset such as #2 counts in fields. */
static bool use_field(const struct ranges *r, struct iovec type, struct iovec place)
{
    int64_t width = 1, offset;
    const bool in_fields = place.iov_len > 0 && *(const char *)place.iov_base == '#';
    if (in_fields ? !integer_behind_first(type, &width) || !integer_behind_first(place, &offset)
                  : !arg_integer(place, &offset)) {
        return false;
    }
    use(r, (uint64_t)offset * (uint64_t)width / 8, 9);
    return true;
}

static bool use_fields(const struct ranges *r, const struct iovec *argv, unsigned argc)
{
    for (unsigned at = 2; at < argc;) {
        if (arg_is(argv[at], "OVERFLOW")) {
            at += 2;
        } else if (at + 2 < argc && use_field(r, argv[at + 1], argv[at + 2])) {
            at += arg_is(argv[at], "GET") ? 3 : 4;
        } else {
            return false;
        }
    }
    return true;
}

bool ranges_of_command(const struct ranges *ranges, const struct store_command *command, const struct iovec *argv,
                       unsigned argc)
{
    static const struct {
        const char *name;
        bool (*uses)(const struct ranges *r, const struct iovec *argv, unsigned argc);
    } rows[] = {
        {"getbit", use_bit},          {"setbit", use_bit},        {"bitfield", use_fields},
        {"bitfield_ro", use_fields},  {"getrange", use_range},    {"substr", use_range},
        {"bitcount", use_range},      {"bitpos", use_bitpos},     {"setrange", use_setrange},
        {"append", use_nothing},      {"strlen", use_nothing},    {"exists", use_nothing},
        {"type", use_nothing},        {"touch", use_nothing},     {"object", use_nothing},
        {"memory", use_nothing},      {"del", use_nothing},       {"unlink", use_nothing},
        {"ttl", use_nothing},         {"pttl", use_nothing},      {"expiretime", use_nothing},
        {"pexpiretime", use_nothing}, {"expire", use_nothing},    {"pexpire", use_nothing},
        {"expireat", use_nothing},    {"pexpireat", use_nothing}, {"persist", use_nothing},
        {"setnx", use_nothing},       {"msetnx", use_nothing},    {"delifeq", use_if_equal},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (strcmp(rows[i].name, command->name) == 0) {
            return rows[i].uses(ranges, argv, argc);
        }
    }
    return false;
}
