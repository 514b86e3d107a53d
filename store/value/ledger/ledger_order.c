#include "store/value/ledger/ledger_order.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/value/ledger/ledger_element.h"
#include "store/value/zset.h"

struct iovec ledger_label(struct iovec element)
{
    uint8_t *at = element.iov_base;
    struct iovec name;
    switch (at[0]) {
    case ACCOUNT:
    case TRANSFER:
        (void)packed_read(at + 1, &name);
        return name;
    case DUE:
        return (struct iovec){at + 1, element.iov_len - 1};
    case ENTRY:
        return (struct iovec){at + 1, STREAM_ID_BYTES};
    default:
        return (struct iovec){0};
    }
}

static bool is_named(uint64_t kind)
{
    return kind == ACCOUNT || kind == TRANSFER;
}

/* The kind, and the hash of a name or the time. Entries must have the same marks as in streams. */
static uint64_t mark_of(uint64_t kind, struct iovec label)
{
    const uint64_t most = (UINT64_C(1) << 60) - 1;
    uint64_t more = 0;
    if (is_named(kind)) {
        more = XXH3_64bits(label.iov_base, label.iov_len) >> 4;
    } else if (label.iov_len >= sizeof more) {
        more = stream_number_read(label.iov_base, sizeof more);
    }
    return stream_kind_rank((unsigned)kind) << 60 | (more < most ? more : most);
}

uint64_t ledger_mark(struct iovec element)
{
    return mark_of(*(const uint8_t *)element.iov_base, ledger_label(element));
}

uint64_t ledger_account_mark(struct iovec name)
{
    return mark_of(ACCOUNT, name);
}

/* wanted.number is the kind, wanted.bytes the label. */
static int compare(const struct wanted *wanted, struct iovec element)
{
    const uint64_t kind = *(const uint8_t *)element.iov_base;
    if (wanted->number != kind) {
        return wanted->number < kind ? -1 : 1;
    }
    if (!is_named(kind)) {
        return zset_compare_names(wanted->bytes, ledger_label(element));
    }
    struct iovec name;
    (void)packed_read((const uint8_t *)element.iov_base + 1, &name);
    const uint64_t other = mark_of(kind, name);
    return wanted->mark != other ? (wanted->mark < other ? -1 : 1) : zset_compare_names(wanted->bytes, name);
}

static struct wanted want_label(uint64_t kind, struct iovec label)
{
    return (struct wanted){.mark = mark_of(kind, label), .compare = compare, .bytes = label, .number = kind};
}

void ledger_want(struct wanted *wanted, struct iovec element)
{
    *wanted = want_label(*(const uint8_t *)element.iov_base, ledger_label(element));
}

/* Bytes with which only the element of this name begins. */
static struct iovec begin_of(uint8_t bytes[1 + TEXT_BYTES_MAX], uint64_t kind, struct iovec name)
{
    bytes[0] = (uint8_t)kind;
    return (struct iovec){bytes, (size_t)(put_text(bytes + 1, name) - bytes)};
}

static bool find_wanted(const struct value *ledger, const struct wanted *wanted, struct place *place)
{
    const bool found = value_find(ledger, wanted, place);
    place->wanted = NULL; /* it ends with the caller */
    return found;
}

bool ledger_find(const struct value *ledger, uint64_t kind, struct iovec label, struct place *place)
{
    struct wanted wanted = want_label(kind, label);
    uint8_t bytes[1 + TEXT_BYTES_MAX];
    if (is_named(kind)) {
        wanted.alone = true;
        wanted.begin = begin_of(bytes, kind, label);
    }
    return find_wanted(ledger, &wanted, place);
}

bool ledger_find_account(const struct value_change *ledger, struct iovec name, uint64_t *mark, struct place *place)
{
    struct wanted wanted = want_label(ACCOUNT, name);
    uint8_t bytes[1 + TEXT_BYTES_MAX];
    wanted.alone = true;
    wanted.begin = begin_of(bytes, ACCOUNT, name);
    *mark = wanted.mark;
    return value_recall(ledger, wanted.mark, wanted.begin, place) || find_wanted(&ledger->value, &wanted, place);
}

void ledger_put(struct value_change *ledger, struct iovec element)
{
    const struct pieces pieces = {.at = &element, .n = 1};
    struct place place;
    if (ledger_find(&ledger->value, *(const uint8_t *)element.iov_base, ledger_label(element), &place)) {
        value_replace(ledger, &place, pieces);
    } else {
        value_insert(ledger, &place, pieces);
    }
}
