#include "store/value/ledger/ledger_journal.h"

#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/arg.h"
#include "store/value/ledger/ledger_hash.h"
#include "store/value/ledger/ledger_order.h"

/* The codes of entries, which are part of the format. Below CODE_REVERSAL they are the kinds, with one exception. */
enum code {
    CODE_ALONE = 5,                     /* LEDGER_TRANSFER without a record */
    CODE_REVERSAL = LEDGER_ENTRY_KINDS, /* the same with terms. All further codes have terms, too */
    CODE_PENDING,
    CODE_OPENED,
    CODE_FLOOR_SET
};
static_assert(CODE_REVERSAL == 10, "a new kind needs a new code");
static const uint8_t kinds[16] = {LEDGER_TRANSFER,  LEDGER_PENDING,   LEDGER_POST,        LEDGER_VOID,
                                  LEDGER_TIMEOUT,   LEDGER_TRANSFER,  LEDGER_OPENED,      LEDGER_FLOOR_SET,
                                  LEDGER_STATE_SET, LEDGER_LIMIT_SET, LEDGER_TRANSFER,    LEDGER_PENDING,
                                  LEDGER_OPENED,    LEDGER_FLOOR_SET, LEDGER_ENTRY_KINDS, LEDGER_ENTRY_KINDS};
/* Offset of an entry's kind and `left`. Its number follows; in a hash chain, after a zero byte and the hash. */
#define KIND_OFFSET (1 + STREAM_ID_BYTES)
#define HASH_OFFSET (KIND_OFFSET + 2)

/* --- Reading entries ---------------------------------------------------------------------------------------------- */

static inline bool has_hash(struct iovec element)
{
    return element.iov_len > HASH_OFFSET + sizeof(struct ledger_hash) &&
           ((const uint8_t *)element.iov_base)[KIND_OFFSET + 1] == 0;
}

bool ledger_entry_hash(struct iovec element, struct ledger_hash *hash)
{
    if (!has_hash(element)) {
        return false;
    }
    memcpy(hash, (const uint8_t *)element.iov_base + HASH_OFFSET, sizeof *hash);
    return true;
}

static inline struct reader take_heading(struct iovec element, struct ledger_entry *entry)
{
    struct reader r = read_from(element);
    entry->at = stream_id_read(r.at);
    r.at += STREAM_ID_BYTES;
    entry->alone = (*r.at & 15) == CODE_ALONE || (*r.at & 15) == CODE_REVERSAL;
    entry->kind = (enum ledger_entry_kind)kinds[*r.at & 15];
    entry->left = *r.at++ >> 4;
    r.at += has_hash(element) ? 1 + sizeof(struct ledger_hash) : 0;
    entry->n = take_number(&r);
    return r;
}

/* Reads what follows the names. */
static inline void take_tail(struct reader *r, struct iovec element, struct ledger_entry *entry)
{
    const bool has_terms = (((const uint8_t *)element.iov_base)[KIND_OFFSET] & 15) >= CODE_REVERSAL;
    entry->terms = has_terms ? take_text(r, LEDGER_DATA_BYTES_MAX) : (struct iovec){0};
    entry->data = take_rest(r);
}

struct iovec hold_terms_encode(uint8_t bytes[HOLD_TERMS_BYTES_MAX], struct hold_terms terms)
{
    return (struct iovec){bytes, (size_t)(put_number(put_number(bytes, terms.seconds), terms.deadline_ms) - bytes)};
}

bool hold_terms_decode(struct iovec bytes, struct hold_terms *terms)
{
    struct reader r = {bytes.iov_base, (const uint8_t *)bytes.iov_base + bytes.iov_len, true};
    terms->seconds = take_number(&r);
    terms->deadline_ms = take_number(&r);
    return r.ok && r.at == r.end;
}

static bool terms_valid(const struct ledger_entry *entry)
{
    if (entry->terms.iov_base == NULL || entry->kind >= LEDGER_OPENED) {
        return true;
    }
    return entry->kind == LEDGER_PENDING ? hold_terms_decode(entry->terms, &(struct hold_terms){0})
                                         : entry->terms.iov_len > 0 && entry->terms.iov_len <= LEDGER_NAME_BYTES_MAX;
}

/* Skips `n` numbers. The element must be valid. */
static inline const uint8_t *skip_numbers(const uint8_t *at, unsigned n)
{
#pragma GCC unroll 5
    for (unsigned i = 0; i < n; i++) {
        while (*at++ > 127) {
        }
    }
    return at;
}

static bool entry_parse(struct iovec element, struct ledger_entry *entry)
{
    struct reader r = take_heading(element, entry);
    entry->leg.amount = take_amount(&r);
    entry->from_balance = take_amount(&r);
    entry->to_balance = take_amount(&r);
    entry->from_before = take_number(&r);
    entry->to_before = take_number(&r);
    entry->id = take_text(&r, LEDGER_NAME_BYTES_MAX);
    entry->leg.from = take_text(&r, LEDGER_NAME_BYTES_MAX);
    entry->leg.to = take_text(&r, LEDGER_NAME_BYTES_MAX);
    take_tail(&r, element, entry);
    return r.ok;
}

bool entry_valid(struct iovec element)
{
    struct ledger_entry entry;
    return element.iov_len > KIND_OFFSET && entry_parse(element, &entry) && entry.kind < LEDGER_ENTRY_KINDS &&
           entry.data.iov_len <= LEDGER_DATA_BYTES_MAX && entry.from_before < entry.n && entry.to_before < entry.n &&
           terms_valid(&entry);
}

void ledger_entry_read(struct ledger_entry *entry, struct iovec element)
{
    const bool ok = entry_parse(element, entry);
    assert(ok);
    (void)ok;
}

void ledger_legs_read(struct cursor *cursor, struct ledger_entry *first, struct ledger_legs *legs)
{
    struct ledger_entry other, *entry = first;
    legs->n = 0;
    do {
        struct ledger_leg *leg = &legs->at[legs->n++];
        struct reader r = take_heading(cursor->element, entry);
        leg->amount = take_amount(&r);
        r.at = packed_read(packed_read(packed_read(skip_numbers(r.at, 4), &entry->id), &leg->from), &leg->to);
        take_tail(&r, cursor->element, entry);
        entry = &other;
    } while (cursor_next(cursor) && legs->n <= first->left);
    legs->data = first->data;
    legs->reverses = ledger_entry_reverses(first);
}

void ledger_journal_end(const struct value *ledger, struct stream_head *head, struct cursor *last)
{
    struct ledger_entry entry;
    if (!value_at(ledger, ledger->count - 1, last) || element_kind(last->element) != ELEMENT_ENTRY) {
        stream_head_read(ledger, head);
        return;
    }
    (void)take_heading(last->element, &entry);
    head->last = entry.at;
    head->added = entry.n;
}

bool ledger_entry_at(const struct value *ledger, const struct stream_head *head, uint64_t n, struct cursor *cursor)
{
    const uint64_t back = head->added - n;
    return n > 0 && n <= head->added && back < ledger->count && value_at(ledger, ledger->count - 1 - back, cursor) &&
           element_kind(cursor->element) == ELEMENT_ENTRY;
}

bool ledger_entry_id(const struct value *ledger, const struct stream_head *head, uint64_t n, struct stream_id *id)
{
    struct cursor cursor;
    const bool found = ledger_entry_at(ledger, head, n, &cursor);
    *id = found ? stream_id_read(ledger_label(cursor.element).iov_base) : head->deleted;
    return found || n == head->added - stream_length(ledger);
}

bool ledger_oldest_entry(const struct value *ledger, struct ledger_entry *entry)
{
    struct cursor cursor;
    return ledger_first(ledger, ELEMENT_ENTRY, &cursor) && entry_parse(cursor.element, entry);
}

/* --- The index and the map ---------------------------------------------------------------------------------------- */

/* The index has one in 64 entries of each chain. The choice is pseudo-random, so that no rhythm of transfers leaves an
 * account without samples. */
enum sample { SAMPLE_FROM, SAMPLE_TO };

static inline uint64_t sample_of(uint64_t n)
{
    n *= UINT64_C(0x9e3779b97f4a7c15);
    return (n ^ n >> 32) * UINT64_C(0x9e3779b97f4a7c15) >> 58;
}

static void sample_write(uint8_t to[LEDGER_INDEX_BYTES], struct iovec account, uint64_t n, uint32_t seed)
{
    const uint64_t hash = XXH3_64bits_withSeed(account.iov_base, account.iov_len, seed);
    (void)stream_number_write(stream_number_write(to, hash | UINT64_C(1) << 63, 8), n, 8);
}

__attribute__((noinline)) static size_t index_sample(uint8_t to[LEDGER_INDEX_BYTES], struct iovec element,
                                                     uint32_t seed)
{
    struct ledger_entry entry;
    ledger_entry_read(&entry, element);
    sample_write(to, sample_of(entry.n) == SAMPLE_FROM ? entry.leg.from : entry.leg.to, entry.n, seed);
    return LEDGER_INDEX_BYTES;
}

size_t ledger_entry_index(uint8_t to[LEDGER_INDEX_BYTES], struct iovec element, uint32_t seed)
{
    struct ledger_entry heading;
    (void)take_heading(element, &heading);
    return sample_of(heading.n) <= SAMPLE_TO && heading.kind < LEDGER_OPENED ? index_sample(to, element, seed) : 0;
}

/* Returns the entry's item in the map. Only the last entry of a transfer without a record has one. */
static inline struct value_map_item map_item(const struct ledger_entry *entry, uint32_t seed)
{
    if (!entry->alone || entry->left > 0) {
        return (struct value_map_item){0};
    }
    return (struct value_map_item){ledger_id_hash(entry->id, seed), (uint32_t)entry->n | MAP_ENTRY};
}

unsigned ledger_entry_map(struct iovec element, uint32_t seed, struct value_map_item *item)
{
    struct ledger_entry entry;
    (void)packed_read(skip_numbers(take_heading(element, &entry).at, 5), &entry.id);
    *item = map_item(&entry, seed);
    return item->number != 0;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static inline unsigned code_of(const struct ledger_entry *entry)
{
    if (entry->terms.iov_base == NULL) {
        return entry->alone ? CODE_ALONE : (unsigned)entry->kind;
    }
    return entry->alone                    ? CODE_REVERSAL
           : entry->kind == LEDGER_PENDING ? CODE_PENDING
           : entry->kind == LEDGER_OPENED  ? CODE_OPENED
                                           : CODE_FLOOR_SET;
}

void ledger_entry_append(struct value_change *ledger, const struct cursor *last, const struct ledger_entry *entry,
                         struct ledger_hash *chain)
{
    uint8_t bytes[HASH_OFFSET + sizeof *chain + 3 * (size_t)(NUMBER_BYTES_MAX + AMOUNT_BYTES_MAX + TEXT_BYTES_MAX) +
                  NUMBER_BYTES_MAX + LEDGER_DATA_BYTES_MAX];
    bytes[0] = ELEMENT_ENTRY;
    uint8_t *to = stream_id_write(bytes + 1, entry->at);
    *to++ = (uint8_t)(code_of(entry) | entry->left << 4);
    if (chain != NULL) {
        ledger_hash_entry(chain, entry);
        *to++ = 0;
        to = mempcpy(to, chain, sizeof *chain);
    }
    to = put_amount(put_number(to, entry->n), entry->leg.amount);
    to = put_amount(put_amount(to, entry->from_balance), entry->to_balance);
    to = put_number(put_number(to, entry->from_before), entry->to_before);
    to = put_text(put_text(put_text(to, entry->id), entry->leg.from), entry->leg.to);
    to = entry->terms.iov_base != NULL ? put_text(to, entry->terms) : to;
    const struct iovec pieces[] = {{bytes, (size_t)(to - bytes)}, entry->data};
    const struct chunks element = {.at = pieces, .n = entry->data.iov_len > 0 ? 2 : 1};
    if (sample_of(entry->n) <= SAMPLE_TO) {
        struct cursor end;
        (void)value_at(&ledger->value, ledger->value.count, &end);
        value_insert(ledger, &end, element);
        return;
    }
    const struct value_map_item item = map_item(entry, value_seed(ledger));
    value_append(ledger, last, element, item.hash, item.number);
}

/* --- The history of an account ------------------------------------------------------------------------------------ */

/* Reads entry `n`, and continues the walk with it, if it is about the account. */
static bool walk_jump(struct ledger_walk *walk, uint64_t n)
{
    const struct ledger_entry *entry = &walk->entry;
    struct cursor cursor;
    if (!ledger_entry_at(walk->ledger, &walk->head, n, &cursor)) {
        return false;
    }
    ledger_entry_read(&walk->entry, cursor.element);
    const bool pays = arg_equal(entry->leg.from, walk->account);
    if (entry->n != n || entry->kind >= LEDGER_OPENED || (!pays && !arg_equal(entry->leg.to, walk->account))) {
        return false;
    }
    walk->n = n;
    walk->balance = pays ? entry->from_balance : entry->to_balance;
    return true;
}

bool ledger_walk_step(struct ledger_walk *walk)
{
    const struct ledger_entry *entry = &walk->entry;
    if (!walk_jump(walk, walk->n)) {
        return false;
    }
    const bool pays = arg_equal(entry->leg.from, walk->account);
    if (ledger_kind_moves(entry->kind)) {
        walk->balance += pays ? entry->leg.amount : -entry->leg.amount;
    }
    walk->n = pays ? entry->from_before : entry->to_before;
    return true;
}

/* Jumps to the account's first sample from the bound on, if there is one. */
static void walk_jump_to_sample(struct ledger_walk *walk)
{
    const struct large *large = walk->ledger->large;
    uint8_t bytes[LEDGER_INDEX_BYTES];
    struct wanted wanted;
    struct cursor cursor;
    sample_write(bytes, walk->account, walk->bound, large->seed);
    walk->ledger->type->index_want(&wanted, (struct iovec){bytes, sizeof bytes});
    (void)tree_seek(&large->index, &wanted, &cursor);
    if (cursor.element.iov_base != NULL && memcmp(cursor.element.iov_base, bytes, 8) == 0) {
        (void)walk_jump(walk, stream_number_read((const uint8_t *)cursor.element.iov_base + 8, 8));
    }
}

void ledger_walk_begin(struct ledger_walk *walk, const struct value *ledger, const struct ledger_account *account,
                       struct stream_id id)
{
    struct ledger_head head;
    struct cursor cursor;
    ledger_head_read(ledger, &head);
    *walk = (struct ledger_walk){.head = head.journal,
                                 .n = account->last,
                                 .balance = account->balance,
                                 .bound = head.journal.added + 1,
                                 .ledger = ledger,
                                 .account = account->name};
    const bool exists = stream_seek(ledger, id, &cursor);
    if (cursor.element.iov_base == NULL) {
        return;
    }
    (void)take_heading(cursor.element, &walk->entry);
    walk->bound = walk->entry.n + exists;
    /* First try the entries at the bound: a client that reads page by page passes the id of one of the account's
     * entries. */
    if (walk->n >= walk->bound && !walk_jump(walk, walk->bound - 1) && !walk_jump(walk, walk->bound) &&
        ledger->large != NULL) {
        walk_jump_to_sample(walk);
    }
    while (walk->n >= walk->bound && ledger_walk_step(walk)) {
    }
}
