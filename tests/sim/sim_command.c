#include "tests/sim/sim_command.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/command.h"
#include "store/tier/state.h"

unsigned sim_command_words(struct iovec argv[SIM_ARGS_MAX], const char *line)
{
    unsigned argc = 0;

    for (const char *word = line, *end; word != NULL; word = *end == ' ' ? end + 1 : NULL) {
        assert(argc < SIM_ARGS_MAX);
        end = strchrnul(word, ' ');
        argv[argc++] = (struct iovec){(void *)(uintptr_t)word, (size_t)(end - word)};
    }
    return argc;
}

static void add_arg(struct sim_request *request, const void *bytes, size_t len)
{
    assert(request->argc < SIM_ARGS_MAX);
    request->argv[request->argc++] = (struct iovec){(void *)(uintptr_t)bytes, len};
}

static void add_text(struct sim_request *request, const char *text)
{
    add_arg(request, text, strlen(text));
}

static size_t tag_len(const char *key)
{
    return strchr(key, '}') != NULL ? strcspn(key, "}") + 1 : 0;
}

/* Give one of the command's keys this name, after the hash tag of the operation. */
static const char *name_key(struct sim_command *command, unsigned i, const char *name)
{
    const char *key = command->op->key;

    snprintf(command->keys[i], sizeof command->keys[i], "%.*s%s", (int)tag_len(key), key, name);
    return command->keys[i];
}

static const char *name_account(struct sim_command *command, unsigned i, unsigned account)
{
    return name_key(command, i, (const char[]){'a', 'c', 'c', (char)('0' + account), 0});
}

static void build_payment(struct sim_command *command)
{
    struct sim_request *request = &command->request;

    snprintf(command->text[0], sizeof command->text[0], "%" PRId64, command->op->delta);
    add_text(request, "DECRBY");
    add_text(request, name_account(command, 0, command->op->from));
    add_text(request, command->text[0]);
    add_text(request, "INCRBY");
    add_text(request, name_account(command, 1, command->op->to));
    add_text(request, command->text[0]);
    request->n_queued = 2;
    request->queued_argc[0] = request->queued_argc[1] = 3;
}

/* Counters are fields of one hash, and every other one a member of a sorted set: "c" and a number. Their names are
 * long, so that both grow large soon. */
static bool is_counter(const char *key)
{
    key += tag_len(key);
    return key[0] == 'c' && key[1] >= '0' && key[1] <= '9';
}

static void build_counter(struct sim_command *command)
{
    const struct sim_op *op = command->op;
    struct sim_request *request = &command->request;

    static const char *const hash[] = {"HINCRBY", "HGET", "HDEL"}, *const zset[] = {"ZINCRBY", "ZSCORE", "ZREM"};
    const bool scored = op->key[strlen(op->key) - 1] % 2 == 0;
    assert(op->kind == SIM_INCRBY || op->kind == SIM_GET || op->kind == SIM_DEL);
    add_text(request, (scored ? zset : hash)[op->kind == SIM_INCRBY ? 0 : op->kind == SIM_GET ? 1 : 2]);
    add_text(request, name_key(command, 0, scored ? "scores" : "counters"));
    snprintf(command->field, sizeof command->field, "%s, one of the many counters of this cluster", op->key);
    snprintf(command->text[0], sizeof command->text[0], "%" PRId64, op->delta);
    if (op->kind == SIM_INCRBY && scored) {
        add_text(request, command->text[0]);
    }
    add_text(request, command->field);
    if (op->kind == SIM_INCRBY && !scored) {
        add_text(request, command->text[0]);
    }
}

void sim_command_build(struct sim_command *command, struct sim_op *op)
{
    static const char *const names[] = {"GET",    "SET", "SET", "SET", "DEL", "APPEND",
                                        "INCRBY", "SET", "SET", "GET", NULL,  "MGET"};
    struct sim_request *request = &command->request;

    command->op = op;
    request->watches = op->watches;
    if (op->kind == SIM_PAYMENT) {
        build_payment(command);
        return;
    }
    if (is_counter(op->key)) {
        build_counter(command);
        return;
    }
    add_text(request, names[op->kind]);
    if (op->kind == SIM_BALANCE) {
        for (unsigned i = 0; i < SIM_ACCOUNTS; i++) {
            add_text(request, name_account(command, i, i));
        }
        return;
    }
    snprintf(command->name, sizeof command->name, "%s", op->key);
    add_text(request, command->name);
    if (op->kind == SIM_INCRBY) {
        snprintf(command->text[0], sizeof command->text[0], "%" PRId64, op->delta);
        add_text(request, command->text[0]);
    } else if (op->arg != NULL) {
        add_arg(request, op->arg, op->arg_len);
    }
    if (op->kind == SIM_SETNX) {
        add_text(request, "NX");
    } else if (op->kind == SIM_GETSET) {
        add_text(request, "GET");
    } else if (op->kind == SIM_TTL_SET) {
        snprintf(command->text[1], sizeof command->text[1], "%" PRIu64, op->ttl_ms);
        add_text(request, "PX");
        add_text(request, command->text[1]);
    } else if (op->kind == SIM_CAS) {
        request->n_queued = 1;
        request->queued_argc[0] = request->argc;
    }
}

void sim_command_choose_database(struct sim_command *command)
{
    struct sim_request *request = &command->request;
    const size_t len = strlen(command->name);
    char *last = len > 0 ? &command->name[len - 1] : NULL;

    if (last != NULL && *last >= '0' && *last <= '9' && (*last - '0') % 2 == 1) {
        request->database = 1;
        --*last;
    }
}

bool sim_command_reply_fits(const struct sim_command *command)
{
    const struct sim_op *op = command->op;
    const struct sim_reply *reply = &command->request.reply;
    enum sim_value_type type = reply->n == 0 ? SIM_VALUE_ERROR : reply->values[0].type;

    switch (op->kind) {
    case SIM_GET:
    case SIM_TTL_GET:
    case SIM_GETSET:
        return reply->n == 1 && (type == SIM_VALUE_NIL || type == SIM_VALUE_BULK);
    case SIM_SET:
    case SIM_TTL_SET:
    case SIM_FLUSH:
        return reply->n == 1 && type == SIM_VALUE_STATUS;
    case SIM_SETNX:
        return reply->n == 1 && (type == SIM_VALUE_NIL || type == SIM_VALUE_STATUS);
    case SIM_DEL:
    case SIM_APPEND:
        return reply->n == 1 && type == SIM_VALUE_INTEGER;
    case SIM_INCRBY:
        return reply->n == 1 && (type == SIM_VALUE_INTEGER || type == SIM_VALUE_BULK || type == SIM_VALUE_ERROR);
    case SIM_CAS:
        return (reply->n == 1 && type == SIM_VALUE_NIL) ||
               (reply->n == 2 && type == SIM_VALUE_ARRAY && reply->values[1].type == SIM_VALUE_STATUS);
    case SIM_PAYMENT:
        return reply->n == 3 && type == SIM_VALUE_ARRAY && reply->values[1].type == SIM_VALUE_INTEGER &&
               reply->values[2].type == SIM_VALUE_INTEGER;
    case SIM_BALANCE:
        return reply->n == SIM_ACCOUNTS + 1 && type == SIM_VALUE_ARRAY;
    case SIM_OTHER:
        return true;
    }
    return false;
}

static void outcome_bytes(struct sim_op *op, const struct sim_reply *reply, unsigned i)
{
    op->outcome = LIN_VALUE;
    op->value_len = reply->values[i].len;
    op->value = malloc(op->value_len + 1);
    assert(op->value != NULL);
    memcpy(op->value, sim_reply_bytes(reply, i), op->value_len + 1);
}

static void outcome_single(struct sim_op *op, const struct sim_reply *reply)
{
    switch (reply->values[0].type) {
    case SIM_VALUE_NIL:
        op->outcome = LIN_NIL;
        break;
    case SIM_VALUE_INTEGER:
        op->outcome = LIN_INTEGER;
        op->integer = reply->values[0].integer;
        break;
    case SIM_VALUE_BULK:
        outcome_bytes(op, reply, 0);
        break;
    case SIM_VALUE_STATUS:
        op->outcome = LIN_OK;
        break;
    case SIM_VALUE_ERROR:
        op->outcome = LIN_ERROR;
        break;
    case SIM_VALUE_ARRAY:
        op->outcome = LIN_OK; /* a committed transaction */
        break;
    }
}

void sim_command_outcome(struct sim_command *command)
{
    const struct sim_reply *reply = &command->request.reply;
    struct sim_op *op = command->op;

    outcome_single(op, reply);
    if (op->kind == SIM_INCRBY && op->outcome == LIN_VALUE) { /* of a score */
        op->outcome = LIN_INTEGER;
        op->integer = strtoll(op->value, NULL, 10);
    }
    if (op->kind == SIM_BALANCE) {
        op->integer = 0;
        for (unsigned i = 1; i <= SIM_ACCOUNTS; i++) {
            op->integer += reply->values[i].type == SIM_VALUE_BULK ? strtoll(sim_reply_bytes(reply, i), NULL, 10) : 0;
        }
    }
}

void sim_command_read(struct store *store, const struct iovec *argv, unsigned argc, struct sim_reply *reply)
{
    struct tier *tier = store->local.tier;
    bool (*const aborts)(void *ctx) = tier != NULL ? tier->aborts : NULL;

    if (tier != NULL) {
        tier->aborts = NULL;
    }
    store_read(store, store_command_find(argv[0].iov_base, argv[0].iov_len), argv, argc, &reply->base);
    if (tier != NULL) {
        tier->aborts = aborts;
    }
}
