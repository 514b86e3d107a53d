#include "store/commands/ledger/import_record.h"

#include <stdio.h>

#include "store/commands/ledger/text.h"

/* Imported times and numbers may use half of the format's range, so that the ledger has room to continue. */
#define TIME_MS_MAX (LEDGER_NEVER_MS / 2)
#define NUMBER_MAX (LEDGER_NEVER_MS / 2)

/* --- Fields ------------------------------------------------------------------------------------------------------- */

/* Reading a field that is missing or invalid gives a harmless value, and notes the first such error. */
struct fields {
    struct ledger_import *import;
    const struct iovec *words;
    unsigned n;
    uint64_t taken; /* bit i: field i has been read */
    char *error;    /* the first error, or an empty string */
};

static void fail(struct fields *f, struct iovec name, const char *problem)
{
    if (f->error[0] == '\0') {
        (void)snprintf(f->error, IMPORT_ERROR_BYTES, "the field '%.*s' is %s",
                       name.iov_len < 32 ? (int)name.iov_len : 32, name.iov_len > 0 ? (const char *)name.iov_base : "",
                       problem);
    }
}

/* Returns the value of a field, or NULL if the record has no such field. */
static const struct iovec *find(struct fields *f, const char *name)
{
    const struct iovec wanted = arg_of(name);
    for (unsigned i = 0; i < f->n; i++) {
        if (arg_equal(f->words[2 * i], wanted)) {
            f->taken |= UINT64_C(1) << i;
            return &f->words[2 * i + 1];
        }
    }
    return NULL;
}

static struct iovec value_of(struct fields *f, const char *name)
{
    const struct iovec *value = find(f, name);
    if (value == NULL) {
        fail(f, arg_of(name), "missing");
    }
    return value != NULL ? *value : arg_of("");
}

static bool expect(struct fields *f, const char *name, bool is_valid)
{
    if (!is_valid) {
        fail(f, arg_of(name), "invalid or out of range");
    }
    return is_valid;
}

/* True if all fields were read, and were valid. */
static bool is_complete(struct fields *f)
{
    for (unsigned i = 0; i < f->n; i++) {
        if ((f->taken >> i & 1) == 0) {
            fail(f, f->words[2 * i], "unknown here, or repeated");
        }
    }
    return f->error[0] == '\0';
}

static struct iovec optional_text(struct fields *f, const char *name, size_t most)
{
    const struct iovec *value = find(f, name);
    return value != NULL && expect(f, name, value->iov_len <= most) ? *value : arg_of("");
}

static struct iovec name_of(struct fields *f, const char *name)
{
    const struct iovec value = value_of(f, name);
    (void)expect(f, name, value.iov_len > 0 && value.iov_len <= LEDGER_NAME_BYTES_MAX);
    return value;
}

static int128 integer_of(struct fields *f, const char *name, int128 least, int128 most)
{
    int128 value = 0;
    return expect(f, name, amount_parse(value_of(f, name), &value) && value >= least && value <= most) ? value : least;
}

static uint64_t number_of(struct fields *f, const char *name, uint64_t least, uint64_t most)
{
    return (uint64_t)integer_of(f, name, least, most);
}

static uint64_t optional_number(struct fields *f, const char *name, uint64_t most)
{
    return find(f, name) != NULL ? number_of(f, name, 0, most) : 0;
}

static int128 amount_of(struct fields *f, const char *name, int128 least)
{
    const int128 amount = integer_of(f, name, least, AMOUNT_MAX);
    (void)expect(f, name, ledger_in_range(f->import->head.flags, amount));
    return amount;
}

static int128 optional_amount(struct fields *f, const char *name, int128 least, int128 preset)
{
    return find(f, name) != NULL ? amount_of(f, name, least) : preset;
}

static struct stream_id id_of(struct fields *f, const char *name)
{
    struct stream_id id = {0};
    (void)expect(f, name,
                 stream_id_parse(value_of(f, name), 0, &id, NULL) && id.ms <= TIME_MS_MAX &&
                     id.seq <= (uint64_t)UINT32_MAX + LEDGER_LEGS_MAX);
    return id;
}

static unsigned keyword_of(struct fields *f, const char *name, const char *const *words, unsigned n)
{
    const unsigned i = ledger_keyword_find(value_of(f, name), words, n);
    return expect(f, name, i < n) ? i : 0;
}

/* --- Records ------------------------------------------------------------------------------------------------------ */

static bool is_extended(const struct fields *f)
{
    return (f->import->head.flags & LEDGER_EXTENDED) != 0;
}

static void read_hex(struct fields *f, const char *name, struct iovec bytes)
{
    (void)expect(f, name, ledger_hex_parse(value_of(f, name), bytes));
}

static void read_extension(struct fields *f, struct ledger_head *head)
{
    head->refused_ms = optional_number(f, "refusals-watermark", TIME_MS_MAX);
    if ((head->flags & LEDGER_KEEPS) != 0 && find(f, "id") != NULL) {
        head->flags |= LEDGER_CHAINED;
        head->chain_start = number_of(f, "chain-start", 0, NUMBER_MAX);
        read_hex(f, "id", LEDGER_BYTES_OF(head->chain.identity));
        read_hex(f, "start-hash", LEDGER_BYTES_OF(head->chain.start));
        read_hex(f, "trimmed-hash", LEDGER_BYTES_OF(head->chain.trimmed));
    }
}

static const char *add_head(struct fields *f)
{
    struct ledger_head *head = &f->import->head;
    head->flags |= find(f, "keep") != NULL ? LEDGER_KEEPS : 0;
    head->flags |= optional_number(f, "timedids", 1) != 0 ? LEDGER_TIMED_IDS : 0;
    head->flags |= optional_number(f, "wide", 1) != 0 ? LEDGER_WIDE : 0;
    head->flags |= optional_number(f, "noarchive", 1) != 0 ? LEDGER_NO_ARCHIVE : 0;
    head->keep_s = optional_number(f, "keep", LEDGER_SECONDS_MAX);
    if (find(f, "dedup") != NULL) {
        head->dedup_s = number_of(f, "dedup", LEDGER_DEDUP_SECONDS_MIN, LEDGER_SECONDS_MAX);
    }
    if (find(f, "last-trimmed") != NULL) {
        head->journal.deleted = id_of(f, "last-trimmed");
    }
    head->journal.added = optional_number(f, "added", NUMBER_MAX);
    const uint64_t entries = optional_number(f, "entries", NUMBER_MAX);
    const uint64_t watermark_ms = optional_number(f, "watermark", TIME_MS_MAX);
    if (is_extended(f)) {
        read_extension(f, head);
    }
    return is_complete(f) ? import_head(f->import, entries, watermark_ms) : f->error;
}

static const char *add_account(struct fields *f)
{
    struct ledger_account account = {.name = name_of(f, "name")};
    const struct iovec *floor = find(f, "floor");
    account_set_unit(&account, optional_text(f, "unit", LEDGER_UNIT_BYTES_MAX));
    account.balance = optional_amount(f, "balance", AMOUNT_MIN, 0);
    account.reserved = optional_amount(f, "reserved", 0, 0);
    account.floor =
        floor != NULL && arg_is(*floor, "none") ? LEDGER_NO_FLOOR : optional_amount(f, "floor", AMOUNT_MIN, 0);
    account.last = optional_number(f, "archived", NUMBER_MAX);
    if (find(f, "state") != NULL) {
        account.state = (uint8_t)keyword_of(f, "state", ledger_account_states, ACCOUNT_CLOSED + 1);
    }
    const struct iovec metadata = optional_text(f, "metadata", LEDGER_DATA_BYTES_MAX);
    return is_complete(f) ? import_account(f->import, &account, metadata) : f->error;
}

static const char *add_limit(struct fields *f)
{
    const struct iovec account = name_of(f, "account");
    struct ledger_limit limit = {.seconds = number_of(f, "seconds", 1, LIMIT_SECONDS_MAX)};
    char name[LEDGER_FIELD_BYTES];
    limit.most.amount = optional_amount(f, "amount", 0, LIMIT_NONE);
    limit.most.count = find(f, "count") != NULL ? integer_of(f, "count", 0, INT64_MAX) : LIMIT_NONE;
    limit.bucket = optional_number(f, "bucket", TIME_MS_MAX);
    for (unsigned i = 0; i < LIMIT_BUCKETS; i++) {
        if (find(f, ledger_field_name(name, "amount", i)) != NULL) {
            limit.used[i].amount = integer_of(f, name, 0, AMOUNT_MAX);
        }
        limit.used[i].count = optional_number(f, ledger_field_name(name, "count", i), INT64_MAX);
    }
    return is_complete(f) ? import_limit(f->import, account, &limit) : f->error;
}

/* Reads the terms that this kind of entry can have. Any others stay unread, so is_complete reports an error. */
static struct iovec read_terms(struct fields *f, enum ledger_entry_kind kind, uint8_t bytes[HOLD_TERMS_BYTES_MAX])
{
    if (kind == LEDGER_TRANSFER && find(f, "reverses") != NULL) {
        return name_of(f, "reverses");
    }
    if (kind == LEDGER_PENDING && find(f, "deadline") != NULL) {
        const uint64_t seconds = number_of(f, "seconds", 1, UINT32_MAX);
        return hold_terms_encode(bytes, (struct hold_terms){seconds, number_of(f, "deadline", 1, TIME_MS_MAX)});
    }
    if ((kind == LEDGER_OPENED || kind == LEDGER_FLOOR_SET) && find(f, "metadata") != NULL) {
        const struct iovec text = optional_text(f, "metadata", LEDGER_DATA_BYTES_MAX);
        return text.iov_len > 0 ? text : arg_of("");
    }
    return (struct iovec){0};
}

static const char *add_entry(struct fields *f)
{
    uint8_t terms[HOLD_TERMS_BYTES_MAX];
    struct iovec unit = {0};
    struct ledger_entry entry = {.at = id_of(f, "entry")};
    entry.n = number_of(f, "n", 1, NUMBER_MAX);
    entry.kind = keyword_of(f, "kind", ledger_kind_names, LEDGER_ENTRY_KINDS);
    entry.id = optional_text(f, "id", LEDGER_NAME_BYTES_MAX);
    entry.leg.from = name_of(f, "from");
    entry.leg.to = name_of(f, "to");
    entry.leg.amount = amount_of(f, "amount", 0);
    entry.from_balance = amount_of(f, "from-balance", AMOUNT_MIN);
    entry.to_balance = amount_of(f, "to-balance", AMOUNT_MIN);
    entry.left = (unsigned)optional_number(f, "left", LEDGER_LEGS_MAX - 1);
    entry.data = optional_text(f, "data", LEDGER_DATA_BYTES_MAX);
    if (f->import->has_terms) {
        entry.terms = read_terms(f, entry.kind, terms);
        unit = optional_text(f, "unit", LEDGER_UNIT_BYTES_MAX);
    }
    return is_complete(f) ? import_entry(f->import, &entry, unit) : f->error;
}

static const char *add_reversed(struct fields *f)
{
    struct ledger_reversed reversed = {.payment = id_of(f, "entry")};
    char name[LEDGER_FIELD_BYTES];
    do {
        reversed.amounts[reversed.n] = amount_of(f, ledger_field_name(name, "amount", reversed.n), 0);
    } while (++reversed.n < LEDGER_LEGS_MAX && find(f, ledger_field_name(name, "amount", reversed.n)) != NULL);
    return is_complete(f) ? import_reversed(f->import, &reversed) : f->error;
}

/* Reads the fields that holds and tombstones have in common. The state is that of an ended hold, or `other`. */
static void read_result(struct fields *f, enum record_state other, struct record *record)
{
    record->state = keyword_of(f, "state", ledger_record_states, RECORD_STATES);
    record->arguments = number_of(f, "hash", 0, UINT64_MAX);
    record->first = id_of(f, "entry");
    (void)expect(f, "entry", record->first.ms > 0 || record->first.seq > 0);
    if (record->state == other || !expect(f, "state", record->state >= STATE_POSTED)) {
        return;
    }
    record->end = id_of(f, "end");
    (void)expect(f, "end", stream_id_compare(record->end, record->first) > 0);
    record->capture = optional_number(f, "capture", UINT64_MAX);
    if (record->state == STATE_POSTED && optional_number(f, "partial", 1) != 0) {
        record->state = STATE_POSTED_PART;
    }
}

static const char *add_hold(struct fields *f)
{
    struct record hold = {.id = name_of(f, "id")};
    char name[LEDGER_FIELD_BYTES];
    struct ledger_legs legs;
    read_result(f, STATE_PENDING, &hold);
    hold.legs = number_of(f, "legs", 1, LEDGER_LEGS_MAX);
    hold.due_ms = hold.state == STATE_PENDING ? number_of(f, "deadline", 1, TIME_MS_MAX) : 0;
    if (hold.state != STATE_PENDING || stream_id_compare(hold.first, f->import->head.journal.deleted) > 0) {
        return is_complete(f) ? import_record(f->import, &hold, NULL) : f->error;
    }
    for (legs.n = 0; legs.n < hold.legs; legs.n++) {
        legs.at[legs.n].from = name_of(f, ledger_field_name(name, "from", legs.n));
        legs.at[legs.n].to = name_of(f, ledger_field_name(name, "to", legs.n));
        legs.at[legs.n].amount = amount_of(f, ledger_field_name(name, "amount", legs.n), 1);
    }
    legs.data = optional_text(f, "data", LEDGER_DATA_BYTES_MAX);
    return is_complete(f) ? import_record(f->import, &hold, &legs) : f->error;
}

static const char *add_refusal(struct fields *f)
{
    struct record refusal = {.id = name_of(f, "id"), .state = STATE_REFUSED};
    refusal.arguments = number_of(f, "hash", 0, UINT64_MAX);
    if (find(f, "deadline") != NULL || !is_extended(f) || (f->import->head.flags & LEDGER_TIMED_IDS) == 0) {
        refusal.due_ms = number_of(f, "deadline", 1, TIME_MS_MAX);
    }
    refusal.outcome = number_of(f, "reason", LEDGER_NO_ACCOUNT, LEDGER_FINAL_MAX);
    refusal.leg = number_of(f, "leg", 0, LEDGER_LEGS_MAX - 1);
    if (!is_complete(f)) {
        return f->error;
    }
    return refusal.due_ms > 0 ? import_record(f->import, &refusal, NULL) : import_refusal(f->import, &refusal);
}

static const char *add_tombstone(struct fields *f)
{
    uint8_t fingerprint[FINGERPRINT_BYTES];
    struct record record = {0};
    read_hex(f, "fingerprint", (struct iovec){fingerprint, sizeof fingerprint});
    read_result(f, STATE_DONE, &record);
    return is_complete(f) ? import_tombstone(f->import, fingerprint, &record) : f->error;
}

static const char *add_consumer(struct fields *f)
{
    struct ledger_consumer consumer = {.name = name_of(f, "name")};
    consumer.n = number_of(f, "n", 0, NUMBER_MAX);
    consumer.entry = id_of(f, "entry");
    if (is_extended(f)) {
        consumer.seal = optional_text(f, "seal", LEDGER_SEAL_BYTES_MAX);
    }
    return is_complete(f) ? import_consumer(f->import, &consumer) : f->error;
}

const char *import_record_add(struct ledger_import *import, const struct iovec *words, unsigned n,
                              char text[IMPORT_ERROR_BYTES])
{
    static const struct type {
        const char *name;
        unsigned stage; /* records must come in ascending order of stage */
        const char *(*add)(struct fields *f);
    } types[] = {
        {"ledger", 1, add_head},       {"account", 2, add_account},     {"limit", 3, add_limit},
        {"entry", 4, add_entry},       {"hold", 5, add_hold},           {"refusal", 5, add_refusal},
        {"reversed", 5, add_reversed}, {"tombstone", 6, add_tombstone}, {"consumer", 7, add_consumer},
    };
    struct fields f = {.import = import, .words = words, .n = n, .error = text};
    text[0] = '\0';
    const struct iovec name = value_of(&f, "type");
    for (const struct type *type = types; type < types + sizeof types / sizeof types[0]; type++) {
        if (!arg_is(name, type->name) || (type->add == add_reversed && !import->has_terms)) {
            continue;
        }
        if (type->stage < import->head.stage || (type == types) != (import->head.stage == 0)) {
            return "the order of types must be: one ledger, account, limit, entry, hold or refusal, tombstone, "
                   "consumer";
        }
        import->head.stage = type->stage;
        return type->add(&f);
    }
    (void)expect(&f, "type", false);
    return text;
}
