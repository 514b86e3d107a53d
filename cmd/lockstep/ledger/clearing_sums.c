/* Each transfer between two ledgers changes their clearing accounts by opposite amounts. Accounts that must cancel are
 * read in one transaction, so transfers may continue. */
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/format.h"
#include "cmd/lockstep/ledger/balances.h"
#include "cmd/lockstep/ledger/clearing.h"
#include "store/ledger.h"

#define ACCOUNT_MAX 160u

struct clearing {
    struct ledger_client *client;
    const struct ledger_options *options;
    void *compared; /* names of accounts, each with the number of its ledger */
    json_int_t n_compared;
    json_t *faults;
    bool with_partners, ok;
};

/* Sums the accounts' balances in one transaction. An account that does not exist counts as 0. */
static bool sum_of(struct ledger_client *client, const char *const *keys, const char *const *accounts, unsigned n,
                   money_t *sum)
{
    struct command {
        const char *words[4];
    } *commands = record_allocated(calloc(n, sizeof *commands));
    const char *const **list = (const char *const **)record_allocated(calloc(n, sizeof *list));
    struct iovec *replies = record_allocated(calloc(n, sizeof *replies)), value;
    for (unsigned i = 0; i < n; i++) {
        commands[i] = (struct command){{"LEDGER.BALANCE", keys[i], accounts[i], NULL}};
        list[i] = commands[i].words;
    }
    bool ok = ledger_client_transact(client, list, n, replies);
    *sum = 0;
    for (unsigned i = 0; ok && i < n; i++) {
        struct reply_cursor reply = record_inside(replies[i]);
        money_t balance = 0;
        ok = record_take_value(&reply, &value) || ledger_client_malformed(client);
        if (ok && value.iov_base != NULL) {
            reply = record_inside(value);
            ok = (record_take_value(&reply, &value) && money_parse(value, &balance)) || ledger_client_malformed(client);
        }
        *sum += balance;
    }
    free(commands);
    free((void *)list);
    free(replies);
    return ok;
}

/* After -CROSSSLOT, reads the accounts one by one. That is safe: no payment can span these ledgers either. */
static bool sum_apart(struct ledger_client *client, const char *const *keys, const char *const *accounts, unsigned n,
                      money_t *sum)
{
    bool ok = ledger_client_error_is(client, "CROSSSLOT");
    for (unsigned i = 0; ok && i < n; i++) {
        money_t balance;
        ok = sum_of(client, keys + i, accounts + i, 1, &balance);
        *sum += balance;
    }
    return ok;
}

static void compare(struct clearing *c, const char *const *keys, const char *const *accounts, unsigned n)
{
    char text[MONEY_TEXT_MAX];
    money_t sum = 0;
    c->ok = c->ok && (sum_of(c->client, keys, accounts, n, &sum) || sum_apart(c->client, keys, accounts, n, &sum));
    c->n_compared += n;
    if (c->ok && sum != 0) {
        ledger_client_fail(c->client, "\"%s\" of %s and \"%s\" of %s add up to %s instead of 0", accounts[0], keys[0],
                           accounts[1], n == 2 ? keys[1] : "the others", money_format(text, sum));
        (void)json_array_append_new(c->faults, json_from_text(c->client->error));
    }
}

/* Reads an account into `account`, which is left empty if the account does not exist. */
static bool read_account(struct ledger_client *client, const char *key, const char *name, struct record *account)
{
    struct iovec reply;
    account->n = 0;
    return ledger_client_call(client, LEDGER_ARGS("LEDGER.ACCOUNT", key, name), &reply) &&
           (record_append_reply(account, reply) || ledger_client_malformed(client));
}

/* True if `key` is a readable ledger. Users may name an account "clearing:visa" although no ledger has that key. */
static bool is_readable_ledger(struct clearing *c, const char *key)
{
    const bool is_read = ledger_client_call(c->client, LEDGER_ARGS("LEDGER.INFO", key), NULL);
    c->ok = is_read || !c->client->is_transient;
    return is_read;
}

static void account_cb(void *ctx, void *item)
{
    struct clearing *c = ctx;
    const struct named *own = item;
    const char *key = c->options->keys[own->leg];
    char name[ACCOUNT_MAX], other_key[ACCOUNT_MAX], other[2 * ACCOUNT_MAX];
    struct clearing_units units = {0};
    struct iovec partner = {0};
    c->client->key = request_arg(key);
    if (c->ok && named_find(&c->compared, *own) == NULL) {
        c->ok = clearing_partner(&units, c->client, own->name, &partner);
        clearing_units_fini(&units);
    }
    if (partner.iov_base == NULL) {
        return;
    }
    const unsigned i = clearing_key_index(c->options, partner);
    snprintf(name, sizeof name, "%.*s", RECORD_SHOWN(own->name));
    snprintf(other_key, sizeof other_key, "%.*s", RECORD_SHOWN(partner));
    snprintf(other, sizeof other, STORE_LEDGER_CLEARING "%s%s", key,
             name + strlen(STORE_LEDGER_CLEARING) + strlen(other_key));
    if (i != own->leg && (i < c->options->n_keys || (c->with_partners && is_readable_ledger(c, other_key)))) {
        (void)named_add(&c->compared, (struct named){request_arg(other), i}, sizeof *own);
        compare(c, LEDGER_ARGS(key, other_key), LEDGER_ARGS(name, other), 2);
    }
}

static bool find_accounts(struct clearing *c, unsigned i, void **accounts)
{
    static const char pattern[] = STORE_LEDGER_CLEARING "*";
    char cursor[LEDGER_CLIENT_CURSOR_MAX] = "0";
    do {
        struct reply_cursor page;
        struct iovec reply, name;
        if (!ledger_client_call(
                c->client, LEDGER_ARGS("LEDGER.SCAN", c->options->keys[i], cursor, "MATCH", pattern, "COUNT", "5000"),
                &reply) ||
            !ledger_client_page(c->client, reply, cursor, &page)) {
            return false;
        }
        while (record_take_value(&page, &name)) {
            (void)named_add(accounts, (struct named){name, i}, sizeof(struct named));
        }
    } while (strcmp(cursor, "0") != 0);
    return true;
}

/* Checks that the accounts named by --clearing sum to zero over all ledgers. */
static void compare_shared(struct clearing *c)
{
    const struct ledger_options *o = c->options;
    const char **accounts = (const char **)record_allocated(calloc(o->n_keys, sizeof *accounts));
    struct record account;
    for (unsigned i = 0; c->ok && i < o->n_keys; i++) {
        accounts[i] = o->clearing;
        c->ok = read_account(c->client, o->keys[i], o->clearing, &account) &&
                (account.n > 0 ||
                 ledger_client_fail(c->client, "%s has no account \"%s\": check --clearing", o->keys[i], o->clearing));
    }
    compare(c, (const char *const *)o->keys, accounts, o->n_keys);
    free((void *)accounts);
}

json_t *clearing_compare_sums(struct ledger_client *client, const struct ledger_options *options, bool with_partners)
{
    struct clearing c = {
        .client = client, .options = options, .faults = json_array(), .with_partners = with_partners, .ok = true};
    void *accounts = NULL;
    for (unsigned i = 0; c.ok && i < options->n_keys; i++) {
        c.ok = find_accounts(&c, i, &accounts);
    }
    named_each(accounts, account_cb, &c);
    if (options->clearing != NULL) {
        compare_shared(&c);
    }
    tdestroy(accounts, free);
    tdestroy(c.compared, free);
    const json_int_t n_faults = (json_int_t)json_array_size(c.faults);
    json_t *report = c.ok ? json_pack("{s:b, s:I, s:I, s:O}", "ok", n_faults == 0, "accounts", c.n_compared, "faults",
                                      n_faults, "messages", c.faults)
                          : NULL;
    json_decref(c.faults);
    return report;
}
