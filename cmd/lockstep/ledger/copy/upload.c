#include "cmd/lockstep/ledger/copy/upload.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <xxhash.h>

#define HEAD_WORDS 7u
#define TOKEN_BYTES 5u
#define ONLY_RECORD "ERR record 1:" /* counts within one command, which would mislead beside a line number */

/* Leaves out the chain, which an import starts if the file has none. Its fields come last. */
static uint64_t hash_of(const struct record *record)
{
    uint64_t hash = 0;
    for (unsigned i = 0; i < record->n; i++) {
        if (record_compare(record->names[i], request_word("id")) == 0 && record_has(record, "type", "ledger")) {
            break;
        }
        hash = XXH3_64bits_withSeed(record->names[i].iov_base, record->names[i].iov_len, hash);
        hash = XXH3_64bits_withSeed(record->values[i].iov_base, record->values[i].iov_len, hash);
    }
    return hash;
}

static bool call(struct books *books, const char *token, const char *step)
{
    return books_call(books,
                      token[0] != '\0' ? BOOKS_WORDS("LEDGER.IMPORT", books_key, "TOKEN", token, step)
                                       : BOOKS_WORDS("LEDGER.IMPORT", books_key, step),
                      NULL);
}

static bool begin(struct upload *u)
{
    uint64_t token = 0;
    if (getrandom(&token, TOKEN_BYTES, 0) != TOKEN_BYTES) {
        return books_fail(u->books, "getrandom: %s", strerror(errno));
    }
    (void)record_digits(u->token, token + 1);
    if (call(u->books, u->token, "BEGIN")) {
        return true;
    }
    u->token[0] = '\0';
    return books_got(u->books, "ERR syntax") && call(u->books, "", "BEGIN");
}

bool upload_begin(struct upload *u, struct books *books)
{
    *u = (struct upload){.books = books, .existed = books_info(books, &(struct record){0})};
    if (books_got(books, "WRONGTYPE")) {
        return books_fail(books, "the key exists, and is no ledger: delete it, or choose another key");
    }
    return u->existed || (books_got(books, "NOLEDGER") && call(books, "", "ABORT") && begin(u));
}

static void added_cb(void *ctx, uint64_t line, const struct reply_item *reply)
{
    struct upload *u = ctx;
    if (reply_is_error(reply) && u->refused_line == 0) {
        u->refused_line = line;
        books_refused(u->books, reply);
        if (books_got(u->books, ONLY_RECORD)) {
            books_fail(u->books, "%s", u->books->error + sizeof ONLY_RECORD);
        }
    }
}

/* One record for each command, so that an error names its line. */
bool upload_add(struct upload *u, const struct record *record, uint64_t line)
{
    struct books *books = u->books;
    char sequence[RECORD_DIGITS_MAX], fields[RECORD_DIGITS_MAX];
    struct iovec argv[HEAD_WORDS + 2 * RECORD_FIELDS_MAX] = {request_word("LEDGER.IMPORT"), books->key,
                                                             request_word("TOKEN"), request_word(u->token)};
    struct target_request request = {
        .database = books->database, .argv = argv, .argc = u->token[0] != '\0' ? 4 : 2, .tag = line};
    argv[request.argc++] = request_word("ADD");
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
    books->target->answered = added_cb;
    books->target->ctx = u;
    return target_add(books->target, &request) ? u->refused_line == 0 : books_unreachable(books);
}

static bool is_equal(struct upload *u)
{
    char cursor[BOOKS_CURSOR_MAX] = "0";
    uint64_t sum = 0;
    do {
        struct reply_cursor page;
        struct iovec reply, fields;
        struct record record;
        if (!books_call(u->books, BOOKS_WORDS("LEDGER.EXPORT", books_key, cursor, "COUNT", "1000"), &reply) ||
            !books_page(u->books, reply, cursor, &page)) {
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
    struct books *books = u->books;
    if (u->existed) {
        return is_equal(u) ||
               books_fail(books, "the key has a ledger already, which differs or has changed since its import. It was "
                                 "left as it is: to replace it, remove it with LEDGER.DROP");
    }
    if ((target_finish(books->target) || books_unreachable(books)) && u->refused_line == 0 &&
        call(books, u->token, "COMMIT")) {
        return true;
    }
    upload_abort(u);
    return false;
}

void upload_abort(struct upload *u)
{
    struct books quiet = *u->books;
    if (!u->existed && (target_finish(quiet.target) || books_unreachable(&quiet))) {
        (void)call(&quiet, u->token, "ABORT");
    }
}
