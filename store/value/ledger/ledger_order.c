#include "store/value/ledger/ledger_order.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/arg.h"
#include "store/value/zset.h"

struct iovec ledger_label(struct iovec element)
{
    uint8_t *at = element.iov_base;
    struct iovec name;
    switch (at[0]) {
    case ELEMENT_HEAD:
        return (struct iovec){0};
    case ELEMENT_TOMBSTONES:
        return (struct iovec){at + 1, 8};
    case ELEMENT_DUE:
        return (struct iovec){at + 1, element.iov_len - 1};
    case ELEMENT_REFUSAL:
    case ELEMENT_REVERSED:
    case ELEMENT_ENTRY:
        return (struct iovec){at + 1, STREAM_ID_BYTES};
    default:
        (void)packed_read(at + 1, &name);
        return name;
    }
}

static bool is_named(uint64_t kind)
{
    return kind != ELEMENT_HEAD && kind != ELEMENT_TOMBSTONES && kind != ELEMENT_DUE && kind != ELEMENT_REFUSAL &&
           kind != ELEMENT_REVERSED && kind != ELEMENT_ENTRY;
}

/* A mark consists of the kind, and the hash of a name or the time. Entries must have the same marks as in streams. */
static uint64_t mark_of(uint64_t kind, struct iovec label)
{
    const uint64_t most = (UINT64_C(1) << LEDGER_MARK_BITS) - 1;
    uint64_t more = 0;
    if (is_named(kind)) {
        more = XXH3_64bits(label.iov_base, label.iov_len) >> 4;
    } else if (label.iov_len >= sizeof more) {
        more = stream_number_read(label.iov_base, sizeof more) >> (kind == ELEMENT_REFUSAL ? 4 : 0);
    }
    return stream_kind_rank((unsigned)kind) << LEDGER_MARK_BITS | (more < most ? more : most);
}

uint64_t ledger_mark(struct iovec element)
{
    return mark_of(*(const uint8_t *)element.iov_base, ledger_label(element));
}

uint64_t ledger_account_mark(struct iovec name)
{
    return mark_of(ELEMENT_ACCOUNT, name);
}

/* wanted.number is the kind, wanted.bytes the label. */
static int compare(const struct wanted *wanted, struct iovec element)
{
    const uint64_t kind = *(const uint8_t *)element.iov_base;
    if (wanted->number != kind) {
        return stream_kind_rank((unsigned)wanted->number) < stream_kind_rank((unsigned)kind) ? -1 : 1;
    }
    if (!is_named(kind)) {
        return arg_compare(wanted->bytes, ledger_label(element));
    }
    struct iovec name;
    (void)packed_read((const uint8_t *)element.iov_base + 1, &name);
    const uint64_t other = mark_of(kind, name);
    return wanted->mark != other ? (wanted->mark < other ? -1 : 1) : arg_compare(wanted->bytes, name);
}

static struct wanted want_label(uint64_t kind, struct iovec label)
{
    return (struct wanted){.mark = mark_of(kind, label), .compare = compare, .bytes = label, .number = kind};
}

void ledger_want(struct wanted *wanted, struct iovec element)
{
    *wanted = want_label(*(const uint8_t *)element.iov_base, ledger_label(element));
}

/* Builds a prefix that only the element of this kind and name has. */
static struct iovec begin_of(uint8_t bytes[1 + TEXT_BYTES_MAX], uint64_t kind, struct iovec name)
{
    bytes[0] = (uint8_t)kind;
    return (struct iovec){bytes, (size_t)(put_text(bytes + 1, name) - bytes)};
}

static bool find_wanted(const struct value *ledger, const struct wanted *wanted, struct cursor *cursor)
{
    const bool found = value_find(ledger, wanted, cursor);
    cursor->wanted = NULL; /* don't keep a pointer into the caller's stack frame */
    return found;
}

bool ledger_find(const struct value *ledger, uint64_t kind, struct iovec label, struct cursor *cursor)
{
    struct wanted wanted = want_label(kind, label);
    uint8_t bytes[1 + TEXT_BYTES_MAX];
    if (is_named(kind) && label.iov_len <= LEDGER_NAME_BYTES_MAX) { /* a client may ask for a name of any length */
        wanted.alone = true;
        wanted.begin = begin_of(bytes, kind, label);
    }
    return find_wanted(ledger, &wanted, cursor);
}

bool ledger_find_account(const struct value_change *ledger, struct iovec name, uint64_t *mark, struct cursor *cursor)
{
    struct wanted wanted = want_label(ELEMENT_ACCOUNT, name);
    uint8_t bytes[1 + TEXT_BYTES_MAX];
    wanted.alone = true;
    wanted.begin = begin_of(bytes, ELEMENT_ACCOUNT, name);
    *mark = wanted.mark;
    return value_memo_find(ledger, wanted.mark, wanted.begin, cursor) || find_wanted(&ledger->value, &wanted, cursor);
}

/* A change in the leaf of one cached account clears the whole memo. In a ledger with deadlines, the elements next to
 * the accounts change all the time. So with more accounts than this, a leaf that has other elements is not cached. */
#define MANY_ACCOUNTS 128u

void ledger_note_account(struct value_change *ledger, uint64_t mark, const struct cursor *cursor)
{
    const bool is_choosy = ledger->value.timed && value_special(&ledger->value) > MANY_ACCOUNTS;
    for (const uint8_t *at = cursor->run; is_choosy && at < cursor->run + cursor->run_bytes;) {
        struct iovec element;
        at = packed_read(at, &element);
        if (element_kind(element) != ELEMENT_ACCOUNT) {
            return;
        }
    }
    value_memo_add(ledger, mark, cursor);
}

/* Inserts or replaces an element. Its first chunk must contain the kind and the label. */
static void put_chunks(struct value_change *ledger, struct chunks chunks)
{
    const struct iovec element = chunks.at[0];
    struct cursor cursor;
    if (ledger_find(&ledger->value, *(const uint8_t *)element.iov_base, ledger_label(element), &cursor)) {
        value_replace(ledger, &cursor, chunks);
    } else {
        value_insert(ledger, &cursor, chunks);
    }
}

void ledger_put(struct value_change *ledger, struct iovec element)
{
    put_chunks(ledger, (struct chunks){.at = &element, .n = 1});
}

void ledger_put_named(struct value_change *ledger, uint64_t kind, struct iovec name, struct iovec rest)
{
    uint8_t bytes[1 + TEXT_BYTES_MAX];
    const struct iovec chunks[] = {begin_of(bytes, kind, name), rest};
    put_chunks(ledger, (struct chunks){.at = chunks, .n = 2});
}

bool ledger_remove(struct value_change *ledger, uint64_t kind, struct iovec label)
{
    struct cursor cursor;
    const bool found = ledger_find(&ledger->value, kind, label, &cursor);
    if (found) {
        value_remove(ledger, &cursor);
    }
    return found;
}

static int compare_mark(const struct wanted *wanted, struct iovec element)
{
    const uint64_t least = stream_kind_rank(element_kind(element)) << LEDGER_MARK_BITS;
    const bool is_within = wanted->mark > least && (wanted->mark - least) >> LEDGER_MARK_BITS == 0;
    return wanted->mark <= (is_within ? ledger_mark(element) : least) ? -1 : 1;
}

/* Puts `cursor` on the first element whose mark is at least `mark`. Returns false if there is none. */
static bool seek_mark(const struct value *ledger, uint64_t mark, struct cursor *cursor)
{
    if (ledger->count == 0) {
        return false;
    }
    (void)find_wanted(ledger, &(struct wanted){.mark = mark, .compare = compare_mark}, cursor);
    return cursor->element.iov_base != NULL;
}

bool ledger_first(const struct value *ledger, enum ledger_element kind, struct cursor *cursor)
{
    return seek_mark(ledger, stream_kind_rank(kind) << LEDGER_MARK_BITS, cursor) && cursor_is(cursor, kind);
}

bool ledger_next(struct cursor *cursor)
{
    const enum ledger_element kind = element_kind(cursor->element);
    return cursor_next(cursor) && cursor_is(cursor, kind);
}

uint64_t ledger_rank_of_mark(const struct value *ledger, uint64_t mark)
{
    struct cursor cursor;
    return seek_mark(ledger, mark, &cursor) ? cursor_rank(&cursor) : ledger->count;
}

uint64_t ledger_rank(const struct value *ledger, enum ledger_element kind)
{
    return ledger_rank_of_mark(ledger, stream_kind_rank(kind) << LEDGER_MARK_BITS);
}

uint64_t ledger_count(const struct value *ledger, enum ledger_element kind)
{
    const uint64_t next_mark = (stream_kind_rank(kind) + 1) << LEDGER_MARK_BITS;
    return (kind == ELEMENT_ENTRY ? ledger->count : ledger_rank_of_mark(ledger, next_mark)) - ledger_rank(ledger, kind);
}

uint32_t ledger_id_hash(struct iovec id, uint32_t seed)
{
    return (uint32_t)(XXH3_64bits_withSeed(id.iov_base, id.iov_len, seed) >> 32);
}
