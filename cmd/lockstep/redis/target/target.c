#include "cmd/lockstep/redis/target/target.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "cmd/lockstep/clock.h"

/* A batch is sent when it reaches this many commands or bytes. */
#define BATCH_COMMANDS 1000u
#define BATCH_BYTES ((size_t)1 << 20)
#define PAUSE_MS 100u
/* The connection to a node is dropped if the node is silent for this long. */
#define ANSWER_MS 30000u
/* How long to retry before the very first reply. This is short, since the addresses may be wrong. */
#define FIRST_TIMEOUT_MS 3000u

#define SELECT_ERROR "SELECT: "
#define READMODE_ERROR "READMODE: "

struct target_command {
    size_t begin;
    uint64_t tag;
    unsigned database;
    bool joined;
    bool silent; /* the command is a SELECT that this file has inserted */
};

void target_init(struct target *t)
{
    t->error[0] = '\0';
    t->connection = NULL;
    t->seed = 0;
    t->any_answer = t->refused = false;
    memset(t->batches, 0, sizeof t->batches);
    t->filling = &t->batches[0];
    t->flying = &t->batches[1];
}

void target_fini(struct target *t)
{
    connection_close(t->connection);
    for (unsigned i = 0; i < 2; i++) {
        free(t->batches[i].requests.data);
        free(t->batches[i].commands);
    }
}

/* --- Batches ------------------------------------------------------------------------------------------------------ */

static bool batch_add(struct target_batch *batch, const struct target_request *request, bool silent)
{
    if (batch->commands == NULL) {
        batch->commands = calloc(2 * BATCH_COMMANDS + 2, sizeof *batch->commands);
    }
    const size_t begin = batch->requests.len;
    if (batch->commands == NULL || !requests_add(&batch->requests, request->argv, request->argc)) {
        return false;
    }
    batch->commands[batch->n++] =
        (struct target_command){begin, request->tag, request->database, request->joined, silent};
    return true;
}

static bool batch_select(struct target_batch *batch, unsigned database)
{
    char digits[16];
    const int len = snprintf(digits, sizeof digits, "%u", database);
    const struct iovec argv[] = {{"SELECT", 6}, {digits, (size_t)len}};
    return batch_add(batch, &(struct target_request){.database = database, .argv = argv, .argc = 2}, true);
}

/* --- Connections -------------------------------------------------------------------------------------------------- */

/* True if the error is transient: the command was not executed, or executing it again does no harm. */
static bool passes(const struct reply_item *reply)
{
    static const char *const codes[] = {"TRYAGAIN", "SKIPPED",    "CLUSTERDOWN", "LOADING",
                                        "UNKNOWN",  "MASTERDOWN", "NOTLEADER"};
    for (size_t i = 0; reply_is_error(reply) && i < sizeof codes / sizeof codes[0]; i++) {
        const size_t len = strlen(codes[i]);
        if (reply->len > len && memcmp(reply->text, codes[i], len) == 0 && reply->text[len] == ' ') {
            return true;
        }
    }
    return false;
}

/* If the reply is -MOVED SLOT HOST:PORT, makes that node the only seed, and returns true. */
static bool follow_move(struct target *t, const struct reply_item *reply)
{
    char text[ADDRESS_HOST_MAX + 64], host[ADDRESS_HOST_MAX + 16];
    if (!reply_is_error(reply) || reply->len >= sizeof text || strncmp(reply->text, "MOVED ", 6) != 0) {
        return false;
    }
    memcpy(text, reply->text, reply->len);
    text[reply->len] = '\0';
    if (sscanf(text, "MOVED %*u %271s", host) != 1 || !option_address_of_reply(host, &t->seeds.at[0])) {
        return false;
    }
    t->seeds.n = 1;
    return true;
}

static void disconnect(struct target *t)
{
    connection_close(t->connection);
    t->connection = NULL;
    t->seed = (t->seed + 1) % t->seeds.n;
}

/* Reports that the setup of a connection was refused, and returns false. Without its database a command would change
 * another key, and without its read mode it might read stale data. */
static bool setup_refused(struct target *t, const char *label, const struct reply_item *reply)
{
    t->refused = !passes(reply);
    return FAIL(t->error, "%s%.*s", label, (int)(reply->len < 300 ? reply->len : 300), reply->text);
}

/* Relaxes the pipeline's order to per slot, so the node does not wait at each change of shard. A refusal is ignored. */
static bool order_slots(struct target *t)
{
    static const char *const words[] = {"CLIENT", "PIPELINE-ORDER", "SLOT"};
    struct reply_item ignored;
    t->orders_slots = connection_call(t->connection, 3, words, &ignored);
    if (!t->orders_slots) {
        snprintf(t->error, sizeof t->error, "%s", connection_error(t->connection));
    }
    return t->orders_slots;
}

/* Requests linearizable reads through HELLO, which needs no permission, unlike the command READMODE. */
static bool set_read_mode(struct target *t)
{
    static const char *const words[] = {"HELLO", "2", "READMODE", "LINEARIZABLE"};
    struct reply_item item;

    if (!connection_call(t->connection, 4, words, &item)) {
        return FAIL(t->error, "%s", connection_error(t->connection));
    }
    return !reply_is_error(&item) || setup_refused(t, READMODE_ERROR, &item);
}

/* Sends the batch in flight, from its first unanswered command on. */
static bool batch_send(struct target *t)
{
    struct target_batch *batch = t->flying;
    char error[CONNECTION_ERROR_MAX], select[64];
    if (t->connection == NULL) {
        t->connection = connection_open(&t->seeds.at[t->seed], t->timeout_ms, false, error);
        if (t->connection == NULL) {
            return FAIL(t->error, "%s:%u: %s", t->seeds.at[t->seed].host, t->seeds.at[t->seed].port, error);
        }
        connection_limit(t->connection, ANSWER_MS, SIZE_MAX);
        t->orders_slots = false;
        while (batch->answered > 0 && batch->answered < batch->n && batch->commands[batch->answered].joined) {
            batch->answered--;
        }
        /* Select the database that was selected on the old connection. */
        const unsigned database = batch->commands[batch->answered].database;
        struct reply_cursor cursor;
        struct reply_item item = {0};
        snprintf(select, sizeof select, "*2\r\n$6\r\nSELECT\r\n$%d\r\n%u\r\n", database > 9 ? 2 : 1, database);
        if (!connection_write(t->connection, select, strlen(select)) || !connection_read(t->connection, &cursor)) {
            return FAIL(t->error, "%s", connection_error(t->connection));
        }
        if (!reply_read(&cursor, &item) || reply_is_error(&item)) {
            return setup_refused(t, SELECT_ERROR, &item);
        }
        if (t->is_linearizable && !set_read_mode(t)) {
            return false;
        }
    }
    if (t->is_sharded && !t->orders_slots && !order_slots(t)) {
        return false;
    }
    const size_t from = batch->commands[batch->answered].begin;
    if (!connection_write(t->connection, batch->requests.data + from, batch->requests.len - from)) {
        return FAIL(t->error, "%s", connection_error(t->connection));
    }
    return true;
}

static void report_waiting(const struct target *t)
{
    if (t->waits != NULL) {
        t->waits(t->owner);
    }
}

static bool await_reply(struct target *t)
{
    for (unsigned ms = 0; ms < ANSWER_MS; ms += PAUSE_MS) {
        if (connection_has_answer(t->connection, PAUSE_MS)) {
            return true;
        }
        report_waiting(t);
    }
    return FAIL(t->error, "no answer within %u ms", ANSWER_MS);
}

/* Reads the replies to the batch in flight. Returns false if the rest of it must be sent again. */
static bool batch_receive(struct target *t)
{
    struct target_batch *batch = t->flying;
    while (batch->answered < batch->n) {
        const struct target_command *command = &batch->commands[batch->answered];
        struct reply_cursor cursor;
        struct reply_item item;
        if (!await_reply(t)) {
            return false;
        }
        if (!connection_read(t->connection, &cursor)) {
            return FAIL(t->error, "%s", connection_error(t->connection));
        }
        const bool is_read = reply_read(&cursor, &item);
        if (is_read && t->is_sharded && reply_is_error(&item) && strncmp(item.text, "MOVED ", 6) == 0) {
            t->refused = true;
            return FAIL(t->error, TARGET_NEEDS_PORT);
        }
        if (!is_read || passes(&item) || follow_move(t, &item)) {
            return FAIL(t->error, "%.*s", (int)(item.len < 300 ? item.len : 300), item.text);
        }
        if (command->silent && reply_is_error(&item)) {
            return setup_refused(t, SELECT_ERROR, &item);
        }
        batch->answered++;
        t->any_answer = true;
        if (!command->silent) {
            t->inside = cursor;
            t->answered(t->ctx, command->tag, &item);
        }
    }
    return true;
}

static bool flying_finish(struct target *t)
{
    unsigned answered = t->flying->answered;
    uint64_t since_ms = now_ms();
    bool sent = t->connection != NULL;
    while (t->flying->answered < t->flying->n) {
        if (sent && batch_receive(t)) {
            break;
        }
        disconnect(t);
        if (t->refused) {
            return false;
        }
        if (t->flying->answered > answered) {
            answered = t->flying->answered;
            since_ms = now_ms();
        }
        if (now_ms() - since_ms > (t->any_answer ? t->retry_timeout_ms : FIRST_TIMEOUT_MS)) {
            return false;
        }
        pause_ms(PAUSE_MS);
        report_waiting(t);
        sent = batch_send(t);
    }
    t->flying->n = t->flying->answered = 0;
    t->flying->requests.len = 0;
    return true;
}

/* Waits for the replies to the batch in flight, and then sends the batch that was being filled. */
static bool filling_send(struct target *t)
{
    struct target_batch *filled = t->filling;
    report_waiting(t);
    if (!flying_finish(t)) {
        return false;
    }
    t->filling = t->flying;
    t->flying = filled;
    if (filled->n > 0 && !batch_send(t)) {
        connection_close(t->connection); /* flying_finish tries again */
        t->connection = NULL;
    }
    return true;
}

/* --- Interface ---------------------------------------------------------------------------------------------------- */

bool target_add(struct target *t, const struct target_request *request)
{
    struct target_batch *batch = t->filling;
    if (t->executes != NULL) {
        return t->executes(t->owner, request);
    }
    if ((batch->n >= BATCH_COMMANDS || batch->requests.len >= BATCH_BYTES) && !request->joined) {
        if (!filling_send(t)) {
            return false;
        }
        batch = t->filling;
    }
    const bool selects = batch->n == 0 || batch->commands[batch->n - 1].database != request->database;
    return ((!selects || batch_select(batch, request->database)) && batch_add(batch, request, false)) ||
           FAIL(t->error, "not enough memory");
}

bool target_finish(struct target *t)
{
    return filling_send(t) && flying_finish(t);
}

static void keep_reply(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    (void)tag;
    *(struct reply_item *)ctx = *reply;
}

bool target_call(struct target *t, const struct target_request *request, struct reply_item *reply)
{
    void (*const answered)(void *, uint64_t, const struct reply_item *) = t->answered;
    void *const ctx = t->ctx;
    if (!target_finish(t)) {
        return false;
    }
    t->answered = keep_reply;
    t->ctx = reply;
    const bool ok = target_add(t, request) && target_finish(t);
    t->answered = answered;
    t->ctx = ctx;
    return ok;
}

bool target_drop_unselected(struct target *t)
{
    if (!t->refused || strncmp(t->error, SELECT_ERROR, sizeof SELECT_ERROR - 1) != 0) {
        return false;
    }
    t->refused = false;
    t->flying->n = t->flying->answered = 0;
    t->flying->requests.len = 0;
    return true;
}

/* Returns the number after `name` in a reply to INFO, or 0 if there is none. */
static uint64_t info_number(const struct reply_item *reply, const char *name)
{
    const char *at = reply->type == '$' && !reply->is_null ? memmem(reply->text, reply->len, name, strlen(name)) : NULL;
    return at != NULL ? strtoull(at + strlen(name), NULL, 10) : 0;
}

/* Finds out whether the cluster is sharded. If INFO is denied, it counts as unsharded: its keys can't be counted then
 * anyway. */
bool target_find_shards(struct target *target)
{
    const struct iovec argv[] = {{"INFO", 4}, {"server", 6}, {"cluster", 7}};
    struct reply_item reply = {0};
    if (!target_call(target, &(struct target_request){.argv = argv, .argc = 3}, &reply)) {
        return false;
    }
    target->is_sharded = info_number(&reply, "\nshards:") > 0;
    if (target->is_sharded && info_number(&reply, "\ncluster_enabled:") == 1 &&
        info_number(&reply, "\ntcp_port:") != target->seeds.at[target->seed].port) {
        return FAIL(target->error, TARGET_NEEDS_PORT);
    }
    return true;
}
