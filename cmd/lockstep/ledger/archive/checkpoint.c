#include "cmd/lockstep/ledger/archive/checkpoint.h"

#include <stdlib.h>

#define PART_BYTES ((size_t)1 << 20)

struct writer {
    struct segments *segments;
    uint64_t number, bytes;
    const char *type;
    struct iovec last; /* name in the open part */
    struct lines part, *parts;
    bool ok;
};

static void flush(struct writer *w)
{
    char link[INDEX_LINK_MAX];
    struct record r = {0};
    if (w->ok && w->part.len > 0) {
        w->ok = index_file_write(w->segments, w->number, &w->part, link);
        record_append(&r, "type", request_arg(w->type));
        record_append(&r, "link", request_arg(link));
        record_append(&r, "last", w->last);
        record_to_json(w->parts, &r);
    }
    w->bytes += w->part.len;
    w->part.len = 0;
}

static void add(struct writer *w, const struct record *record, struct iovec name)
{
    w->last = name;
    record_to_json(&w->part, record);
    if (w->part.len >= PART_BYTES) {
        flush(w);
    }
}

static void account_cb(void *ctx, void *item)
{
    const struct balance *balance = item;
    char amount[MONEY_TEXT_MAX];
    struct record r = {0};
    record_append(&r, "type", request_arg("account"));
    record_append(&r, "name", balance->key.name);
    record_append(&r, "balance", request_arg(money_format(amount, balance->amount)));
    add(ctx, &r, balance->key.name);
}

static void hold_cb(void *ctx, void *item)
{
    const struct hold *hold = item;
    char amount[MONEY_TEXT_MAX], left[RECORD_DIGITS_MAX];
    struct record r = {0};
    record_append(&r, "type", request_arg("hold"));
    record_append(&r, "id", hold->key.name);
    record_append(&r, "left", record_digits(left, hold->key.leg));
    record_append(&r, "from", hold->payer);
    record_append(&r, "amount", request_arg(money_format(amount, hold->amount)));
    record_append(&r, hold->is_inferred ? "inferred" : "data", hold->is_inferred ? request_arg("1") : hold->memo);
    add(ctx, &r, hold->key.name);
}

bool checkpoint_write(struct segments *segments, uint64_t number, const struct balances *balances, struct lines *parts,
                      uint64_t *bytes)
{
    struct writer w = {.segments = segments, .number = number, .type = "accounts", .parts = parts, .ok = true};
    named_each(balances->accounts, account_cb, &w);
    flush(&w);
    w.type = "holds";
    named_each(balances->holds, hold_cb, &w);
    flush(&w);
    free(w.part.data);
    *bytes = w.bytes;
    return w.ok;
}

static bool take_record(const struct record *r, struct balances *balances)
{
    const bool is_account = record_has(r, "type", "account");
    money_t amount;
    if (!money_parse(record_get(r, is_account ? "balance" : "amount"), &amount)) {
        return false;
    }
    if (is_account) {
        balances_set(balances, record_get(r, "name"), amount);
    } else {
        balances_hold(balances, &(struct hold){balances_hold_key(r), amount, record_get(r, "from"),
                                               record_get(r, "data"), record_has(r, "inferred", "1")});
    }
    return true;
}

static bool read_part(struct segments *s, struct iovec text, struct balances *balances)
{
    struct lines content = {0}, room = {0};
    char link[INDEX_LINK_MAX];
    struct record r;
    snprintf(link, sizeof link, "%.*s", RECORD_SHOWN(text));
    bool ok = index_file_read(s, link, &content);
    for (size_t at = 0; ok && at < content.len;) {
        ok = (record_from_lines(&r, &content, &at, &room) && take_record(&r, balances)) ||
             ledger_client_fail(s->client, "%s: the checkpoint %s is invalid", s->storage.name, link);
    }
    free(content.data);
    free(room.data);
    return ok;
}

/* Reads the part of this type that covers the name `near`, or all parts of this type if `near` is NULL. */
static bool read_parts(struct segments *s, const struct index_node *node, const char *type, const struct iovec *near,
                       struct balances *balances)
{
    struct lines room = {0};
    struct record r;
    bool ok = true, is_done = false;
    for (size_t at = 0; ok && !is_done && record_from_lines(&r, &node->content, &at, &room);) {
        if (record_has(&r, "type", type) && (near == NULL || record_compare(*near, record_get(&r, "last")) <= 0)) {
            ok = read_part(s, record_get(&r, "link"), balances);
            is_done = near != NULL;
        }
    }
    free(room.data);
    return ok;
}

bool checkpoint_read_accounts(struct segments *segments, const struct index_node *node, struct balances *balances)
{
    return read_parts(segments, node, "accounts", NULL, balances);
}

bool checkpoint_read_holds(struct segments *segments, const struct index_node *node, struct balances *balances)
{
    return read_parts(segments, node, "holds", NULL, balances);
}

bool checkpoint_read_near(struct segments *segments, const struct index_node *node, struct iovec account,
                          struct balances *balances)
{
    return read_parts(segments, node, "accounts", &account, balances);
}
