#include "cmd/lockstep/ledger/books.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/shard_text.h"
#include "cmd/lockstep/cluster/view/census.h"

#define WORDS_MAX 10u

const char books_key[] = "KEY";

bool books_fail(struct books *books, const char *format, ...)
{
    char error[BOOKS_ERROR_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(error, sizeof error, format, args);
    va_end(args);
    memcpy(books->error, error, strlen(error) + 1);
    books->is_transient = false;
    return false;
}

bool books_malformed(struct books *books)
{
    return books_fail(books, "the node's reply can't be read: use the lockstep of the cluster's version");
}

bool books_refused(struct books *books, const struct reply_item *reply)
{
    const int len = (int)(reply->len < 500 ? reply->len : 500);
    const bool is_old = memmem(reply->text, reply->len, "unknown command", 15) != NULL;
    const bool is_absent = reply_has_code(reply, "NOLEDGER") || reply_has_code(reply, "WRONGTYPE");
    books_fail(books, "%.*s%s", len, reply->text,
               is_old      ? ". This needs a newer Lockstep on all nodes, and `lockstep upgrade`"
               : is_absent ? " (lockstep ledger list shows the ledgers of all databases)"
                           : "");
    books->is_transient =
        reply_has_code(reply, "OOM") || reply_has_code(reply, "BUSY") || reply_has_code(reply, "NOSPACE");
    return false;
}

bool books_unreachable(struct books *books)
{
    books_fail(books, "%s", books->target->error);
    books->is_transient = true;
    target_fini(books->target); /* drops the commands that were not answered */
    target_init(books->target);
    return false;
}

bool books_got(const struct books *books, const char *code)
{
    return strncmp(books->error, code, strlen(code)) == 0 && books->error[strlen(code)] == ' ';
}

bool books_is_unknown_command(const struct books *books)
{
    return books_got(books, "ERR") && strstr(books->error, "unknown command") != NULL;
}

/* Later errors of a transaction only follow from the first. */
static void answered_cb(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct books *books = ctx;
    (void)tag;
    if (reply_is_error(reply) && books->error[0] == '\0') {
        books_refused(books, reply);
    }
}

static bool call_all(struct books *books, const char *const *const *commands, unsigned n)
{
    struct target *target = books->target;
    bool ok = true;
    books->error[0] = '\0';
    target->answered = answered_cb;
    target->ctx = books;
    for (unsigned i = 0; ok && i < n; i++) {
        struct iovec argv[WORDS_MAX];
        struct target_request request = {.database = books->database, .argv = argv, .joined = i > 0};
        for (const char *const *word = commands[i]; *word != NULL; word++) {
            assert(request.argc < WORDS_MAX);
            argv[request.argc++] = *word == books_key ? books->key : request_word(*word);
        }
        ok = target_add(target, &request);
    }
    return ok && target_finish(target) ? books->error[0] == '\0' : books_unreachable(books);
}

struct iovec books_inside(const struct books *books)
{
    const struct reply_cursor *inside = &books->target->inside;
    return (struct iovec){(void *)(uintptr_t)inside->at, (size_t)(inside->end - inside->at)};
}

bool books_call(struct books *books, const char *const *words, struct iovec *array)
{
    const bool ok = call_all(books, &words, 1);
    if (ok && array != NULL) {
        *array = books_inside(books);
    }
    return ok;
}

bool books_request(struct books *books, const struct iovec *argv, unsigned argc)
{
    struct reply_item reply;
    if (!target_call(books->target, &(struct target_request){.database = books->database, .argv = argv, .argc = argc},
                     &reply)) {
        return books_unreachable(books);
    }
    return !reply_is_error(&reply) || books_refused(books, &reply);
}

bool books_call_both(struct books *books, const char *const *first, const char *const *second, struct iovec replies[2])
{
    return books_transact(books, (const char *const *const[]){first, second}, 2, replies);
}

bool books_transact(struct books *books, const char *const *const *commands, unsigned n, struct iovec *replies)
{
    const char *const **all = (const char *const **)record_allocated(calloc(n + 2, sizeof *all));
    all[0] = BOOKS_WORDS("MULTI");
    memcpy((void *)(all + 1), (const void *)commands, n * sizeof *all);
    all[n + 1] = BOOKS_WORDS("EXEC");
    bool ok = call_all(books, all, n + 2);
    free((void *)all);
    for (unsigned i = 0; ok && i < n; i++) {
        struct reply_cursor ahead = books->target->inside;
        struct reply_item item;
        ok = reply_read(&ahead, &item) && reply_is_error(&item)
                 ? books_refused(books, &item)
                 : record_take_value(&books->target->inside, &replies[i]) || books_malformed(books);
    }
    return ok;
}

bool books_page(struct books *books, struct iovec reply, char cursor[BOOKS_CURSOR_MAX], struct reply_cursor *items)
{
    struct reply_cursor inside = record_inside(reply);
    struct iovec next, array;
    if (!record_take_value(&inside, &next) || next.iov_len >= BOOKS_CURSOR_MAX || !record_take_value(&inside, &array)) {
        return books_malformed(books);
    }
    snprintf(cursor, BOOKS_CURSOR_MAX, "%.*s", RECORD_SHOWN(next));
    *items = record_inside(array);
    return true;
}

bool books_info(struct books *books, struct record *info)
{
    struct iovec reply;
    info->n = 0;
    return books_call(books, BOOKS_WORDS("LEDGER.INFO", books_key), &reply) &&
           ((record_append_reply(info, reply) && record_get(info, "added").iov_len > 0) || books_malformed(books));
}

bool books_reach_all_shards(struct books *books)
{
    const bool ok = target_find_shards(books->target) || books_unreachable(books);
    books->target->is_sharded = false;
    return ok;
}

struct group_history books_history(const struct books *books)
{
    const unsigned timeout_ms = books->target->timeout_ms;
    struct group_history history = {0};
    struct census census;
    if (census_take_own(&census, &books->target->seeds, timeout_ms)) {
        const char *shard = census.own->view.shard;
        if (shard[0] != '\0' && strcmp(shard, SHARD_FIRST_NAME) != 0) {
            census_take_others(&census, timeout_ms, timeout_ms);
        }
        const struct cluster_view *first = &census.shards[0].view;
        const struct cluster_node *node = cluster_view_speaker(first);
        if (node != NULL && (first->shard[0] == '\0' || strcmp(first->shard, SHARD_FIRST_NAME) == 0)) {
            history = node->status.history;
        }
    }
    census_free(&census);
    return history;
}
