/* `lockstep ledger list` and `accounts`: scan for names, sort them, and ask for the details of each. */
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/redis/names.h"
#include "store/store.h"

static const struct listing_column ledger_columns[] = {{"db", LISTING_COUNT},
                                                       {"ledger", LISTING_TEXT},
                                                       {"accounts", LISTING_COUNT},
                                                       {"entries", LISTING_COUNT},
                                                       {"added", LISTING_COUNT},
                                                       {"bytes", LISTING_COUNT},
                                                       {"keep", LISTING_COUNT},
                                                       {"consumers", LISTING_COUNT},
                                                       {"lag", LISTING_COUNT},
                                                       {"flags", LISTING_TEXT},
                                                       {0}};
static const struct listing_column account_columns[] = {
    {"account", LISTING_TEXT}, {"unit", LISTING_TEXT},  {"balance", LISTING_AMOUNT}, {"reserved", LISTING_AMOUNT},
    {"floor", LISTING_AMOUNT}, {"state", LISTING_TEXT}, {"metadata", LISTING_TEXT},  {0}};

struct ledger_scan {
    struct ledger_client *client;
    struct names names;
    char cursor[LEDGER_CLIENT_CURSOR_MAX];
    struct listing listing;
};

/* Collects the names from all pages of a scan. One of the `words` must be s->cursor. */
static bool scan(struct ledger_scan *s, const char *const *words)
{
    do {
        struct reply_cursor page;
        struct iovec reply, name;
        if (!ledger_client_call(s->client, words, &reply) || !ledger_client_page(s->client, reply, s->cursor, &page)) {
            return false;
        }
        while (record_take_value(&page, &name)) {
            if (!names_add(&s->names, s->client->database, name)) {
                return ledger_client_fail(s->client, "not enough memory");
            }
        }
    } while (strcmp(s->cursor, "0") != 0);
    return true;
}

static int compare_cb(const void *one, const void *other)
{
    const struct name *a = one, *b = other;
    return a->database != b->database ? (int)a->database - (int)b->database : record_compare(a->text, b->text);
}

static bool take_details(struct ledger_scan *s, const struct reply_item *reply, struct record *details)
{
    if (reply_is_error(reply)) {
        return ledger_client_refused(s->client, reply);
    }
    return record_append_reply(details, ledger_client_reply(s->client)) || ledger_client_malformed(s->client);
}

/* Adds a row to the listing, and fills the columns that it lacks from `details`. */
static void add_row(struct ledger_scan *s, struct record *row, const struct record *details)
{
    for (const struct listing_column *column = s->listing.columns; column->name != NULL; column++) {
        const struct iovec value = record_get(details, column->name);
        if (record_get(row, column->name).iov_base == NULL && value.iov_base != NULL) {
            record_append(row, column->name, value);
        }
    }
    record_to_json(&s->listing.rows, row);
}

static void ledger_cb(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct ledger_scan *s = ctx;
    const bool is_importing = reply_has_code(reply, "NOLEDGER");
    char digits[3][RECORD_DIGITS_MAX], flags[64] = "";
    struct record info = {0}, row = {0};
    uint64_t consumers = 0, lag = 0;
    struct iovec one;
    if (!is_importing && !take_details(s, reply, &info)) {
        return;
    }
    for (struct reply_cursor all = record_inside(record_get(&info, "consumers")); record_take_value(&all, &one);
         consumers++) {
        struct record consumer = {0};
        if (record_append_reply(&consumer, one) && record_number(&consumer, "lag") > lag) {
            lag = record_number(&consumer, "lag");
        }
    }
    snprintf(flags, sizeof flags, "%s%s%s%s", is_importing ? ",importing" : "",
             record_has(&info, "timedids", "1") ? ",timedids" : "", record_has(&info, "wide", "1") ? ",wide" : "",
             record_has(&info, "noarchive", "1") ? ",noarchive" : "");
    record_append(&row, "db", record_digits(digits[0], s->names.at[tag].database));
    record_append(&row, "ledger", s->names.at[tag].text);
    record_append(&row, "consumers", record_digits(digits[1], consumers));
    record_append(&row, "lag", record_digits(digits[2], lag));
    record_append(&row, "flags", request_arg(flags + 1));
    add_row(s, &row, &info);
}

static void account_cb(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct ledger_scan *s = ctx;
    struct record account = {0}, row = {0};
    if (take_details(s, reply, &account)) {
        record_append(&row, "account", s->names.at[tag].text);
        add_row(s, &row, &account);
    }
}

/* Sends a command for each name, which becomes its last argument. */
static bool describe(struct ledger_scan *s, struct iovec *argv, unsigned argc,
                     void (*answered)(void *, uint64_t, const struct reply_item *))
{
    struct target *target = s->client->target;
    bool ok = true;
    if (s->names.n > 0) {
        qsort(s->names.at, s->names.n, sizeof *s->names.at, compare_cb);
    }
    target->answered = answered;
    target->ctx = s;
    for (size_t i = 0; ok && i < s->names.n; i++) {
        argv[argc - 1] = s->names.at[i].text;
        ok = target_add(target, &(struct target_request){
                                    .database = s->names.at[i].database, .argv = argv, .argc = argc, .tag = i});
    }
    ok = ok && target_finish(target);
    target->ctx = NULL;
    return ok ? s->client->error[0] == '\0' : ledger_client_unreachable(s->client);
}

static int finish(struct ledger_scan *s, bool ok, enum listing_format format)
{
    const int code = ok ? listing_print(&s->listing, format, NULL) : EXIT_FAILED;
    names_clear(&s->names);
    free(s->listing.rows.data);
    return code;
}

int action_list(struct ledger_client *client, const struct ledger_options *options)
{
    struct ledger_scan s = {.client = client, .cursor = "0", .listing = {.name = "ledgers", .columns = ledger_columns}};
    const char *match = options->match != NULL ? options->match : "*";
    const unsigned end = options->database == UINT32_MAX ? STORE_DATABASES : options->database + 1;
    struct iovec argv[2] = {request_arg("LEDGER.INFO")};
    bool ok = target_find_shards(client->target) || ledger_client_unreachable(client);
    for (; ok && client->database < end; client->database++) {
        ok = scan(&s, LEDGER_ARGS("SCAN", s.cursor, "MATCH", match, "COUNT", "5000", "TYPE", "ledger"));
    }
    return finish(&s, ok && describe(&s, argv, 2, ledger_cb), options->format);
}

int action_accounts(struct ledger_client *client, const struct ledger_options *options)
{
    struct ledger_scan s = {
        .client = client, .cursor = "0", .listing = {.name = "accounts", .columns = account_columns}};
    const char *match = options->match != NULL ? options->match : "*";
    struct iovec argv[3] = {request_arg("LEDGER.ACCOUNT"), client->key};
    const bool ok = ledger_client_info(client, &(struct record){0}) &&
                    scan(&s, LEDGER_ARGS("LEDGER.SCAN", ledger_key_arg, s.cursor, "MATCH", match, "COUNT", "1000"));
    return finish(&s, ok && describe(&s, argv, 3, account_cb), options->format);
}
