#include "cmd/lockstep/ledger/ledger_client.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/shard_text.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"

#define ARGS_MAX 12u

const char ledger_key_arg[] = "KEY";

bool ledger_client_fail(struct ledger_client *client, const char *format, ...)
{
    char error[LEDGER_CLIENT_ERROR_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(error, sizeof error, format, args);
    va_end(args);
    memcpy(client->error, error, strlen(error) + 1);
    client->is_transient = false;
    return false;
}

bool ledger_client_malformed(struct ledger_client *client)
{
    return ledger_client_fail(client, "the node's reply can't be read: use the lockstep of the cluster's version");
}

bool ledger_client_refused(struct ledger_client *client, const struct reply_item *reply)
{
    const int len = (int)(reply->len < 500 ? reply->len : 500);
    const bool is_old = memmem(reply->text, reply->len, "unknown command", 15) != NULL;
    const bool is_absent = reply_has_code(reply, "NOLEDGER") || reply_has_code(reply, "WRONGTYPE");
    ledger_client_fail(client, "%.*s%s", len, reply->text,
                       is_old      ? ". This needs a newer Lockstep on all nodes, and `lockstep upgrade`"
                       : is_absent ? " (lockstep ledger list shows the ledgers of all databases)"
                                   : "");
    client->is_transient =
        reply_has_code(reply, "OOM") || reply_has_code(reply, "BUSY") || reply_has_code(reply, "NOSPACE");
    return false;
}

bool ledger_client_unreachable(struct ledger_client *client)
{
    ledger_client_fail(client, "%s", client->target->error);
    client->is_transient = true;
    target_fini(client->target); /* drops the commands that were not answered */
    target_init(client->target);
    return false;
}

bool ledger_client_error_is(const struct ledger_client *client, const char *code)
{
    return strncmp(client->error, code, strlen(code)) == 0 && client->error[strlen(code)] == ' ';
}

bool ledger_client_is_unknown_command(const struct ledger_client *client)
{
    return ledger_client_error_is(client, "ERR") && (strstr(client->error, "unknown command") != NULL ||
                                                     strstr(client->error, "may not support this command yet") != NULL);
}

/* Keeps only the first error of a transaction, since the later ones follow from it. */
static void answered_cb(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct ledger_client *client = ctx;
    (void)tag;
    if (reply_is_error(reply) && client->error[0] == '\0') {
        ledger_client_refused(client, reply);
    }
}

static bool call_all(struct ledger_client *client, const char *const *const *commands, unsigned n)
{
    struct target *target = client->target;
    bool ok = true;
    client->error[0] = '\0';
    target->answered = answered_cb;
    target->ctx = client;
    for (unsigned i = 0; ok && i < n; i++) {
        struct iovec argv[ARGS_MAX];
        struct target_request request = {.database = client->database, .argv = argv, .joined = i > 0};
        for (const char *const *word = commands[i]; *word != NULL; word++) {
            assert(request.argc < ARGS_MAX);
            argv[request.argc++] = *word == ledger_key_arg ? client->key : request_arg(*word);
        }
        ok = target_add(target, &request);
    }
    return ok && target_finish(target) ? client->error[0] == '\0' : ledger_client_unreachable(client);
}

struct iovec ledger_client_reply(const struct ledger_client *client)
{
    const struct reply_cursor *inside = &client->target->inside;
    return (struct iovec){(void *)(uintptr_t)inside->at, (size_t)(inside->end - inside->at)};
}

bool ledger_client_call(struct ledger_client *client, const char *const *words, struct iovec *array)
{
    const bool ok = call_all(client, &words, 1);
    if (ok && array != NULL) {
        *array = ledger_client_reply(client);
    }
    return ok;
}

bool ledger_client_request(struct ledger_client *client, const struct iovec *argv, unsigned argc)
{
    struct reply_item reply;
    if (!target_call(client->target, &(struct target_request){.database = client->database, .argv = argv, .argc = argc},
                     &reply)) {
        return ledger_client_unreachable(client);
    }
    return !reply_is_error(&reply) || ledger_client_refused(client, &reply);
}

bool ledger_client_call_both(struct ledger_client *client, const char *const *first, const char *const *second,
                             struct iovec replies[2])
{
    return ledger_client_transact(client, (const char *const *const[]){first, second}, 2, replies);
}

bool ledger_client_transact(struct ledger_client *client, const char *const *const *commands, unsigned n,
                            struct iovec *replies)
{
    const char *const **all = (const char *const **)record_allocated(calloc(n + 2, sizeof *all));
    all[0] = LEDGER_ARGS("MULTI");
    memcpy((void *)(all + 1), (const void *)commands, n * sizeof *all);
    all[n + 1] = LEDGER_ARGS("EXEC");
    bool ok = call_all(client, all, n + 2);
    free((void *)all);
    for (unsigned i = 0; ok && i < n; i++) {
        struct reply_cursor ahead = client->target->inside;
        struct reply_item item;
        ok = reply_read(&ahead, &item) && reply_is_error(&item)
                 ? ledger_client_refused(client, &item)
                 : record_take_value(&client->target->inside, &replies[i]) || ledger_client_malformed(client);
    }
    return ok;
}

bool ledger_client_page(struct ledger_client *client, struct iovec reply, char cursor[LEDGER_CLIENT_CURSOR_MAX],
                        struct reply_cursor *items)
{
    struct reply_cursor inside = record_inside(reply);
    struct iovec next, array;
    if (!record_take_value(&inside, &next) || next.iov_len >= LEDGER_CLIENT_CURSOR_MAX ||
        !record_take_value(&inside, &array)) {
        return ledger_client_malformed(client);
    }
    snprintf(cursor, LEDGER_CLIENT_CURSOR_MAX, "%.*s", RECORD_SHOWN(next));
    *items = record_inside(array);
    return true;
}

void ledger_client_note_level(struct ledger_client *client, const struct record *info)
{
    client->has_terms = record_get(info, "suspended").iov_base != NULL;
}

bool ledger_client_ask_level(struct ledger_client *client)
{
    struct record info = {0};
    struct iovec reply;
    const bool ok = ledger_client_transact(
                        client, (const char *const *const[]){LEDGER_ARGS("LEDGER.INFO", ledger_key_arg)}, 1, &reply) &&
                    (record_append_reply(&info, reply) || ledger_client_malformed(client));
    ledger_client_note_level(client, &info);
    return ok;
}

bool ledger_client_info(struct ledger_client *client, struct record *info)
{
    struct iovec reply;
    info->n = 0;
    return ledger_client_call(client, LEDGER_ARGS("LEDGER.INFO", ledger_key_arg), &reply) &&
           ((record_append_reply(info, reply) && record_get(info, "added").iov_len > 0) ||
            ledger_client_malformed(client));
}

bool ledger_client_reach_all_shards(struct ledger_client *client)
{
    const bool ok = target_find_shards(client->target) || ledger_client_unreachable(client);
    client->target->is_sharded = false;
    return ok;
}

struct history_id ledger_client_history_id(const struct ledger_client *client)
{
    const unsigned timeout_ms = client->target->timeout_ms;
    struct history_id history = {0};
    struct cluster_status cluster_status;
    if (cluster_status_get_own(&cluster_status, &client->target->seeds, timeout_ms)) {
        const char *shard = cluster_status.own->view.shard;
        if (shard[0] != '\0' && strcmp(shard, SHARD_FIRST_NAME) != 0) {
            cluster_status_get_others(&cluster_status, timeout_ms, timeout_ms);
        }
        const struct cluster_view *first = &cluster_status.shards[0].view;
        const struct cluster_node *node = cluster_view_best_node(first);
        if (node != NULL && (first->shard[0] == '\0' || strcmp(first->shard, SHARD_FIRST_NAME) == 0)) {
            history = node->status.history;
        }
    }
    cluster_status_free(&cluster_status);
    return history;
}
