#include "cmd/lockstep/ledger/audit/matching.h"

#include <inttypes.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/format.h"
#include "cmd/lockstep/ledger/balances.h"
#include "cmd/lockstep/ledger/payoff.h"

/* What precedes the id in a sorter's key. */
struct pair {
    uint16_t ledgers[2]; /* the lower index first */
    uint32_t unit_hash;
};

/* A sorter's value. */
struct half {
    money_t amount; /* the amount by which the clearing account grows */
    uint64_t ms;
    unsigned side; /* an index into `pair.ledgers` */
};

/* The two clearing accounts of a pair. */
struct link {
    struct named key;   /* its name is the bytes of the struct pair */
    money_t paid[2];    /* the totals of whole payments, by payoff_is_forward */
    struct lines parts; /* a struct payoff_part for each other id; its owner is a struct finding */
};

/* What to report about an id whose halves differ. */
struct finding {
    bool is_certain;
    char text[];
};

bool matching_init(struct matching *m, struct ledger_client *client, const struct ledger_options *options)
{
    *m = (struct matching){
        .options = options, .client = client, .ledgers = record_allocated(calloc(options->n_keys, sizeof *m->ledgers))};
    for (unsigned i = 0; i < options->n_keys; i++) {
        struct record info;
        client->key = request_arg(options->keys[i]);
        if (!ledger_client_info(client, &info)) {
            return ledger_client_fail(client, "%s: %s", options->keys[i], client->error);
        }
        m->ledgers[i].added = record_number(&info, "added");
    }
    return true;
}

void matching_fini(struct matching *m)
{
    clearing_units_fini(&m->units);
    sorter_fini(&m->halves);
    free(m->ledgers);
}

static bool add_account(struct matching *m, const struct ledger_reader *h, struct iovec account, money_t amount)
{
    char text[TIMED_ID_TEXT_MAX], key[SORTER_BYTES_MAX];
    struct iovec partner;
    if (!clearing_partner(&m->units, m->client, account, &partner)) {
        return false;
    }
    const unsigned other = partner.iov_base != NULL ? clearing_key_index(m->options, partner) : m->current;
    if (other == m->current || other == m->options->n_keys) {
        return true;
    }
    const char *unit = (const char *)partner.iov_base + partner.iov_len;
    struct half half = {.amount = amount, .ms = h->ms, .side = m->current > other};
    struct pair pair = {.unit_hash = XXH32(unit, (size_t)((const char *)account.iov_base + account.iov_len - unit), 0)};
    pair.ledgers[half.side] = (uint16_t)m->current;
    pair.ledgers[1 - half.side] = (uint16_t)other;
    struct iovec id = journal_canonical_id(record_get(&h->entry, "id"), text);
    id.iov_len = id.iov_len < sizeof key - sizeof pair ? id.iov_len : sizeof key - sizeof pair;
    memcpy(mempcpy(key, &pair, sizeof pair), id.iov_len > 0 ? id.iov_base : "", id.iov_len);
    return sorter_add(&m->halves, m->client,
                      &(struct sorter_item){{key, sizeof pair + id.iov_len}, {&half, sizeof half}, h->n});
}

bool matching_add(struct matching *m, const struct ledger_reader *h, const struct journal_leg *leg)
{
    return !leg->moves || (add_account(m, h, leg->accounts[JOURNAL_FROM], -leg->amount) &&
                           add_account(m, h, leg->accounts[JOURNAL_TO], leg->amount));
}

void matching_end_ledger(struct matching *m, uint64_t known_ms)
{
    clearing_units_fini(&m->units);
    m->ledgers[m->current++].known_ms = known_ms;
}

/* True if the other half must lie within what was read of the partner's history, rather than before or after it. */
static bool was_partner_read(const struct matching *m, const struct pair *pair, const struct half *half, uint64_t n)
{
    const uint64_t known_ms = m->ledgers[pair->ledgers[1 - half->side]].known_ms;
    return n <= m->ledgers[pair->ledgers[half->side]].added &&
           (known_ms == 0 || (half->ms >= known_ms && half->ms - known_ms >= CLEARING_SKEW_MS));
}

/* A replay can append one half long after the other. So if the start of a ledger's history was not read, only the time
 * in the id shows that its half is not there. */
static bool is_after_known(const struct matching *m, unsigned ledger, struct iovec id)
{
    const uint64_t known_ms = m->ledgers[ledger].known_ms;
    struct timed_id timed;
    return known_ms == 0 || (timed_id_parse(id, &timed) && timed_id_ms(&timed) > known_ms &&
                             timed_id_ms(&timed) - known_ms >= CLEARING_SKEW_MS);
}

static void add_message(struct matching *m, const struct finding *finding)
{
    json_t *faults = json_object_get(m->report, "faults");
    (void)json_array_append_new(json_object_get(m->report, finding->is_certain ? "messages" : "unmatched"),
                                json_from_text(finding->text));
    (void)json_object_set_new(m->report, "ok", json_false());
    if (finding->is_certain) {
        (void)json_integer_set(faults, json_integer_value(faults) + 1);
    } else {
        (void)json_object_set_new(m->report, "incomplete",
                                  json_string("the other halves may be among the entries that were not read"));
    }
}

/* How much money has crossed between the ledgers. */
static money_t size_of(const money_t sums[2])
{
    return payoff_is_forward(sums) ? sums[0] : -sums[0];
}

static void compare_cb(void *ctx, const struct sorter_item *items, size_t n)
{
    struct matching *m = ctx;
    char one[MONEY_TEXT_MAX], other[MONEY_TEXT_MAX];
    money_t sums[2] = {0};
    bool is_whole = true;
    struct pair pair;
    struct half half = {0};
    memcpy(&pair, items->key.iov_base, sizeof pair);
    for (size_t i = 0; i < n; i++) {
        memcpy(&half, items[i].value.iov_base, sizeof half);
        sums[half.side] += half.amount;
        is_whole = is_whole && was_partner_read(m, &pair, &half, items[i].n);
    }
    struct link *link = named_add(&m->links, (struct named){{&pair, sizeof pair}, 0}, sizeof *link);
    if (sums[0] + sums[1] == 0) {
        link->paid[payoff_is_forward(sums)] += size_of(sums);
    }
    if (!is_whole || sums[0] + sums[1] == 0) {
        return;
    }
    const struct iovec id = {(char *)items->key.iov_base + sizeof pair, items->key.iov_len - sizeof pair};
    const bool is_certain = (sums[0] != 0 && sums[1] != 0) || is_after_known(m, pair.ledgers[1 - half.side], id);
    ledger_client_fail(
        m->client,
        "the payment \"%.*s\" has changed the clearing account of %s by %s (entry %" PRIu64 "), but that of %s by %s",
        RECORD_SHOWN(id), m->options->keys[pair.ledgers[half.side]], money_format(one, sums[half.side]), items[n - 1].n,
        m->options->keys[pair.ledgers[1 - half.side]], money_format(other, sums[1 - half.side]));
    struct finding *finding = record_allocated(malloc(sizeof *finding + strlen(m->client->error) + 1));
    finding->is_certain = is_certain;
    memcpy(finding->text, m->client->error, strlen(m->client->error) + 1);
    lines_add(&link->parts, &(struct payoff_part){.sums = {sums[0], sums[1]}, .ms = half.ms, .owner = finding},
              sizeof(struct payoff_part));
}

/* A settlement pays off payments in the other direction, so it can't exceed them. If it does, its parts are rather
 * halves of different payments. Without the whole history, that can't be checked. */
static bool pay_off(const struct matching *m, struct link *link, const money_t sums[2])
{
    money_t *owed = &link->paid[!payoff_is_forward(sums)];
    struct pair pair;
    memcpy(&pair, link->key.name.iov_base, sizeof pair);
    if (size_of(sums) <= *owed) {
        *owed -= size_of(sums);
        return true;
    }
    return m->ledgers[pair.ledgers[0]].known_ms != 0 || m->ledgers[pair.ledgers[1]].known_ms != 0;
}

static void report_link_cb(void *ctx, void *item)
{
    struct matching *m = ctx;
    struct link *link = item;
    struct payoff_part *parts = (void *)link->parts.data;
    const size_t n = link->parts.len / sizeof *parts;
    payoff_find(parts, n);
    for (size_t i = 0, end = 0; i < n;) {
        money_t sums[2] = {0};
        for (; end < n && parts[end].payoff == parts[i].payoff; end++) {
            sums[0] += parts[end].sums[0];
        }
        const bool is_payoff = parts[i].payoff != 0 && pay_off(m, link, sums);
        for (; i < end; i++) {
            struct finding *finding = parts[i].owner;
            if (is_payoff) {
                (void)json_array_append_new(json_object_get(m->report, "settlements"), json_from_text(finding->text));
            } else {
                add_message(m, finding);
            }
            free(finding);
        }
    }
    free(parts);
}

bool matching_report(struct matching *m, json_t *report)
{
    m->report = report;
    (void)json_object_set_new(report, "unmatched", json_array());
    (void)json_object_set_new(report, "incomplete", json_null());
    (void)json_object_set_new(report, "settlements", json_array());
    const bool ok = sorter_drain(&m->halves, m->client, compare_cb, m);
    named_each(m->links, report_link_cb, m);
    tdestroy(m->links, free);
    m->links = NULL;
    return ok;
}
