/* The ledger's row of `struct value_type`. */
#include "store/value/ledger/ledger.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/number.h"
#include "store/budgets.h"
#include "store/keyspace/key.h"
#include "store/value/ledger/ledger_import.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_refusal.h"
#include "store/value/ledger/ledger_retention.h"
#include "store/value/ledger/ledger_reversal.h"
#include "store/value/ledger/ledger_transfer.h"
#include "store/value/types.h"

/* --- Protection --------------------------------------------------------------------------------------------------- */

#define PROTECTING_FLAGS (LEDGER_KEEPS | LEDGER_IMPORTING | LEDGER_SUSPENDED)

__attribute__((noinline)) static bool has_money(struct iovec element)
{
    struct ledger_account account;
    account_take(element, &account);
    return account.balance != 0 || account.reserved != 0;
}

/* True for elements that protect a ledger from removal; the value counts them. Hot: called four times per transfer. */
static bool special(struct iovec element)
{
    const uint8_t *at = element.iov_base;
    if (at[0] == ELEMENT_ACCOUNT) {
        return stream_number_read(at + element.iov_len - ACCOUNT_TAIL_BYTES, 8) != 0 || has_money(element);
    }
    return at[0] == ELEMENT_CONSUMER || (element_flags(element) & PROTECTING_FLAGS) != 0;
}

bool ledger_has_money(const struct value *ledger)
{
    return value_special(ledger) >
           ledger_count(ledger, ELEMENT_CONSUMER) + ((ledger_flags(ledger) & PROTECTING_FLAGS) != 0);
}

static bool has_balance(struct store *store, const struct value *ledger)
{
    struct ledger_account account = {.balance = 0};
    struct cursor cursor;
    for (bool more = ledger_first(ledger, ELEMENT_ACCOUNT, &cursor); more && account.balance == 0;
         more = cursor_next(&cursor) && cursor_is(&cursor, ELEMENT_ACCOUNT)) {
        account_take(cursor.element, &account);
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    return account.balance != 0;
}

/* Finds the first ELEMENT_DUE after this time, or what follows them. */
static void find_later(const struct value *ledger, uint64_t time_ms, struct cursor *later)
{
    uint8_t label[8];
    (void)stream_number_write(label, time_ms + 1, sizeof label);
    (void)ledger_find(ledger, ELEMENT_DUE, (struct iovec){label, sizeof label}, later);
}

static bool has_live_hold(struct store *store, const struct value *ledger)
{
    struct record record = {.state = STATE_REFUSED};
    struct cursor cursor;
    find_later(ledger, store_time_ms(store), &cursor);
    for (bool more = cursor_is(&cursor, ELEMENT_DUE); more && record.state != STATE_PENDING;
         more = cursor_next(&cursor) && cursor_is(&cursor, ELEMENT_DUE)) {
        record_of_due(ledger, cursor.element, &record);
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    return record.state == STATE_PENDING;
}

bool ledger_protection_is_over(struct store *store, const struct key *key)
{
    struct value ledger;
    if (!value_is_protected(key)) {
        return false;
    }
    value_open(&ledger, key, KEYSPACE_LEDGER);
    return (ledger_flags(&ledger) & PROTECTING_FLAGS) == 0 && ledger_count(&ledger, ELEMENT_CONSUMER) == 0 &&
           !has_balance(store, &ledger) && !has_live_hold(store, &ledger);
}

/* --- Time --------------------------------------------------------------------------------------------------------- */

/* While a ledger is imported or suspended, its head has this deadline. It sorts first in the index, and so hides all
 * other deadlines. */
#define SUSPENDED 0u

static bool timed(struct iovec element)
{
    return element_kind(element) == ELEMENT_DUE || element_flags(element) != 0;
}

static uint64_t deadline_of(struct iovec element)
{
    if (element_kind(element) == ELEMENT_DUE) {
        return due_ms_of(element);
    }
    return (element_flags(element) & (LEDGER_IMPORTING | LEDGER_SUSPENDED)) != 0 ? SUSPENDED
                                                                                 : head_number(element, HEAD_DUE);
}

static uint64_t index_mark(struct iovec element)
{
    return stream_number_read(element.iov_base, 8);
}

/* Returns when a suspended ledger trims next, or 0 if the element is not the head of a suspended ledger. */
static uint64_t suspended_due_ms(struct iovec element)
{
    return (element_flags(element) & LEDGER_SUSPENDED) != 0 ? max_u64(head_number(element, HEAD_DUE), 1) : 0;
}

/* For a large value this may read only the index, since the elements are about to change. */
static uint64_t next_deadline(const struct value *ledger)
{
    uint64_t next_ms = KEYSPACE_NO_DEADLINE, hidden_ms = 0;
    struct cursor cursor;
    if (ledger->large != NULL && ledger->large->index.count > 0) {
        const struct iovec first = tree_first(&ledger->large->index);
        next_ms = index_mark(first) <= INT64_MAX ? index_mark(first) : next_ms; /* higher marks are journal samples */
        hidden_ms = next_ms == SUSPENDED ? stream_number_read((const uint8_t *)first.iov_base + 8, 8) : 0;
    } else if (ledger->large == NULL && value_at(ledger, 0, &cursor)) {
        next_ms = timed(cursor.element) ? deadline_of(cursor.element) : next_ms;
        hidden_ms = suspended_due_ms(cursor.element);
        if (ledger_first(ledger, ELEMENT_DUE, &cursor) && deadline_of(cursor.element) < next_ms) {
            next_ms = deadline_of(cursor.element);
        }
    }
    return next_ms != SUSPENDED ? next_ms : hidden_ms != 0 ? hidden_ms : LEDGER_NEVER_MS;
}

struct store_backlog ledger_backlog(const struct key *key, uint64_t time_ms)
{
    struct ledger_head head;
    struct value ledger;
    struct cursor later;
    if (value_next_deadline(key) > time_ms) {
        return (struct store_backlog){0};
    }
    value_open(&ledger, key, KEYSPACE_LEDGER);
    ledger_head_read(&ledger, &head);
    find_later(&ledger, time_ms, &later);
    const uint64_t end = later.element.iov_base != NULL ? cursor_rank(&later) : ledger.count;
    return (struct store_backlog){
        .overdue = (head.flags & LEDGER_SUSPENDED) != 0 ? 0 : end - ledger_rank(&ledger, ELEMENT_DUE),
        .trims = head.flags != 0 && head.due_ms <= time_ms};
}

/* Work beyond the budget is left for the next mutation. */
static unsigned expire(struct value_change *ledger, uint64_t time_ms, unsigned budget)
{
    (void)time_ms; /* always the store's time */
    (void)budget;  /* a step has a fixed size, whoever calls */
    const unsigned n = ledger_end_overdue(ledger, store_budgets()->step_legs);
    return n + ledger_retain(ledger);
}

/* --- The index and the map ---------------------------------------------------------------------------------------- */

__attribute__((noinline)) static size_t index_deadline(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element,
                                                       uint32_t seed)
{
    const bool is_head = element_kind(element) == ELEMENT_HEAD; /* the head changes in place, so it isn't hashed */
    const uint64_t hash =
        is_head ? suspended_due_ms(element) : XXH3_64bits_withSeed(element.iov_base, element.iov_len, seed);
    (void)stream_number_write(stream_number_write(to, deadline_of(element), 8), hash, 8);
    return LEDGER_INDEX_BYTES;
}

static size_t index_element(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed)
{
    if (element_kind(element) == ELEMENT_ENTRY) {
        return ledger_entry_index(to, element, seed);
    }
    return timed(element) ? index_deadline(to, element, seed) : 0;
}

static int index_compare(const struct wanted *wanted, struct iovec element)
{
    return memcmp(wanted->bytes.iov_base, element.iov_base, LEDGER_INDEX_BYTES);
}

static void index_want(struct wanted *wanted, struct iovec element)
{
    *wanted = (struct wanted){.mark = index_mark(element), .compare = index_compare, .bytes = element};
}

static unsigned map_items(struct iovec element, uint32_t seed, struct value_map_item items[VALUE_MAP_ITEMS_MAX])
{
    switch (element_kind(element)) {
    case ELEMENT_ENTRY:
        return ledger_entry_map(element, seed, items);
    case ELEMENT_TOMBSTONES:
        return tombstones_map(element, seed, items);
    case ELEMENT_RECORD:
        items[0] = (struct value_map_item){ledger_id_hash(ledger_label(element), seed), MAP_RECORD};
        return 1;
    default:
        return 0;
    }
}

/* --- The type ----------------------------------------------------------------------------------------------------- */

static bool valid(struct iovec element)
{
    struct ledger_consumer consumer;
    struct record record;
    if (element.iov_len == 0) {
        return false;
    }
    switch (element_kind(element)) {
    case ELEMENT_HEAD:
        return element.iov_len == HEAD_BYTES || (element.iov_len == head_bytes(element_flags(element)) &&
                                                 (element_flags(element) & LEDGER_CONFIGURED) != 0);
    case ELEMENT_ACCOUNT:
        return account_valid(element);
    case ELEMENT_RECORD:
        return record_parse(element, &record);
    case ELEMENT_DUE:
        return element.iov_len > 9 && element.iov_len <= DUE_BYTES_MAX && due_ms_of(element) <= INT64_MAX;
    case ELEMENT_HELD:
        return held_valid(element);
    case ELEMENT_CONSUMER:
        return consumer_parse(element, &consumer);
    case ELEMENT_LIMITS:
        return limits_valid(element);
    case ELEMENT_METADATA:
        return metadata_valid(element);
    case ELEMENT_TALLY:
        return tally_valid(element);
    case ELEMENT_TOMBSTONES:
        return tombstones_valid(element);
    case ELEMENT_REFUSAL:
        return refusal_parse(element, &(struct timed_id){0}, &record);
    case ELEMENT_REVERSED:
        return reversed_parse(element, &(struct ledger_reversed){0});
    case ELEMENT_ENTRY:
        return entry_valid(element);
    default:
        return false;
    }
}

static const char *encoding(const struct value *ledger)
{
    (void)ledger;
    return "ledger";
}

const struct value_type value_ledger = {.type = KEYSPACE_LEDGER,
                                        .order = {.mark = ledger_mark},
                                        .valid = valid,
                                        .want = ledger_want,
                                        .encoding = encoding,
                                        .special = special,
                                        .map_items = map_items,
                                        .index_order = {.mark = index_mark},
                                        .index_want = index_want,
                                        .index_element = index_element,
                                        .timed = timed,
                                        .next_deadline = next_deadline,
                                        .expire = expire,
                                        .expired = STORE_EVENT_LEDGER};

bool value_is_protected(const struct key *key)
{
    struct value value;
    if (key_type(key) != KEYSPACE_LEDGER) {
        return false;
    }
    const struct large *large = key_large(key);
    if (large != NULL) {
        return large->n_special > 0;
    }
    value_open(&value, key, KEYSPACE_LEDGER);
    return value_special(&value) > 0;
}
