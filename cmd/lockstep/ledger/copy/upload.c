#include "cmd/lockstep/ledger/copy/upload.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <xxhash.h>

#define HEAD_ARGS 7u
#define TOKEN_BYTES 5u
/* This error prefix counts records within one command, which would mislead beside a line number. */
#define ONLY_RECORD "ERR record 1:"

/* Hashes a record without the chain's fields, which come last: an import starts a chain if the file has none. The units
 * of entries are left out too, since an export has them only on request. */
static uint64_t hash_of(const struct record *record)
{
    uint64_t hash = 0;
    for (unsigned i = 0; i < record->n; i++) {
        if (record_compare(record->names[i], request_arg("id")) == 0 && record_has(record, "type", "ledger")) {
            break;
        }
        if (record_compare(record->names[i], request_arg("unit")) == 0 && record_has(record, "type", "entry")) {
            continue;
        }
        hash = XXH3_64bits_withSeed(record->names[i].iov_base, record->names[i].iov_len, hash);
        hash = XXH3_64bits_withSeed(record->values[i].iov_base, record->values[i].iov_len, hash);
    }
    return hash;
}

static bool call(struct ledger_client *client, const char *token, const char *step)
{
    return ledger_client_call(client,
                              token[0] != '\0' ? LEDGER_ARGS("LEDGER.IMPORT", ledger_key_arg, "TOKEN", token, step)
                                               : LEDGER_ARGS("LEDGER.IMPORT", ledger_key_arg, step),
                              NULL);
}

static bool begin(struct upload *u)
{
    uint64_t token = 0;
    if (getrandom(&token, TOKEN_BYTES, 0) != TOKEN_BYTES) {
        return ledger_client_fail(u->client, "getrandom: %s", strerror(errno));
    }
    (void)record_digits(u->token, token + 1);
    if (call(u->client, u->token, "BEGIN")) {
        return true;
    }
    u->token[0] = '\0';
    return ledger_client_error_is(u->client, "ERR syntax") && call(u->client, "", "BEGIN");
}

bool upload_begin(struct upload *u, struct ledger_client *client)
{
    *u = (struct upload){.client = client, .existed = ledger_client_info(client, &(struct record){0})};
    if (ledger_client_error_is(client, "WRONGTYPE")) {
        return ledger_client_fail(client, "the key exists, and is no ledger: delete it, or choose another key");
    }
    return u->existed || (ledger_client_error_is(client, "NOLEDGER") && call(client, "", "ABORT") && begin(u));
}

static void added_cb(void *ctx, uint64_t line, const struct reply_item *reply)
{
    struct upload *u = ctx;
    if (reply_is_error(reply) && u->refused_line == 0) {
        u->refused_line = line;
        ledger_client_refused(u->client, reply);
        if (ledger_client_error_is(u->client, ONLY_RECORD)) {
            ledger_client_fail(u->client, "%s", u->client->error + sizeof ONLY_RECORD);
        }
    }
}

/* Sends each record in a command of its own, so that an error can name its line. */
bool upload_add(struct upload *u, const struct record *record, uint64_t line)
{
    struct ledger_client *client = u->client;
    char sequence[RECORD_DIGITS_MAX], fields[RECORD_DIGITS_MAX];
    struct iovec argv[HEAD_ARGS + 2 * RECORD_FIELDS_MAX] = {request_arg("LEDGER.IMPORT"), client->key,
                                                            request_arg("TOKEN"), request_arg(u->token)};
    struct target_request request = {
        .database = client->database, .argv = argv, .argc = u->token[0] != '\0' ? 4 : 2, .tag = line};
    argv[request.argc++] = request_arg("ADD");
    argv[request.argc++] = record_digits(sequence, ++u->records);
    argv[request.argc++] = record_digits(fields, record->n);
    if (u->existed) {
        u->sum += hash_of(record);
        return true;
    }
    for (unsigned i = 0; i < record->n; i++) {
        argv[request.argc++] = record->names[i];
        argv[request.argc++] = record->values[i];
    }
    client->target->answered = added_cb;
    client->target->ctx = u;
    return target_add(client->target, &request) ? u->refused_line == 0 : ledger_client_unreachable(client);
}

static bool is_equal(struct upload *u)
{
    char cursor[LEDGER_CLIENT_CURSOR_MAX] = "0";
    uint64_t sum = 0;
    do {
        struct reply_cursor page;
        struct iovec reply, fields;
        struct record record;
        if (!ledger_client_call(u->client, LEDGER_ARGS("LEDGER.EXPORT", ledger_key_arg, cursor, "COUNT", "1000"),
                                &reply) ||
            !ledger_client_page(u->client, reply, cursor, &page)) {
            return false;
        }
        for (record.n = 0; record_take_value(&page, &fields) && record_append_reply(&record, fields); record.n = 0) {
            sum += hash_of(&record);
        }
    } while (strcmp(cursor, "0") != 0);
    return sum == u->sum;
}

bool upload_commit(struct upload *u)
{
    struct ledger_client *client = u->client;
    if (u->existed) {
        return is_equal(u) ||
               ledger_client_fail(client,
                                  "the key has a ledger already, which differs or has changed since its import. It was "
                                  "left as it is: to replace it, remove it with LEDGER.DROP");
    }
    if ((target_finish(client->target) || ledger_client_unreachable(client)) && u->refused_line == 0 &&
        call(client, u->token, "COMMIT")) {
        return true;
    }
    upload_abort(u);
    return false;
}

void upload_abort(struct upload *u)
{
    struct ledger_client quiet = *u->client;
    if (!u->existed && (target_finish(quiet.target) || ledger_client_unreachable(&quiet))) {
        (void)call(&quiet, u->token, "ABORT");
    }
}
