#include "cmd/lockstepd/control/move/call.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"

void move_args_init(struct move_args *args, const char *command, const char *verb)
{
    args->argc = 0;
    move_args_add(args, arg_of(command));
    if (verb != NULL) {
        move_args_add(args, arg_of(verb));
    }
}

void move_args_add(struct move_args *args, struct iovec text)
{
    assert(args->argc < MOVE_ARGS_MAX);
    args->argv[args->argc++] = text;
}

void move_args_add_number(struct move_args *args, uint64_t number)
{
    assert(args->argc < MOVE_ARGS_MAX);
    (void)snprintf(args->numbers[args->argc], sizeof args->numbers[0], "%" PRIu64, number);
    move_args_add(args, arg_of(args->numbers[args->argc]));
}

static void fail(const struct move_call *call, const char *why)
{
    call->done(call, &(struct reply_element){.kind = REPLY_ERROR, .text = arg_of(why)});
}

static struct move_call *call_copy(const struct move_call *call)
{
    struct move_call *copy = malloc(sizeof *copy);

    if (copy != NULL) {
        *copy = *call;
    }
    return copy;
}

static void own_replied_cb(void *ctx, const struct reply_element *reply)
{
    struct move_call *call = ctx;

    call->done(call, reply);
    free(call);
}

void move_call_own(struct shards *shards, const struct iovec *argv, unsigned argc, const struct move_call *call)
{
    struct move_call *copy = call_copy(call);

    if (copy == NULL || !executor_call(group_executor(shards_group(shards)), argv, argc, own_replied_cb, copy)) {
        free(copy);
        fail(call, ERROR_STOPPING);
    }
}

static void shard_replied_cb(void *ctx, struct reply_reader *reader)
{
    struct move_call *call = ctx;
    struct reply_element reply;

    if (reader != NULL) {
        reply_next(reader, &reply);
        call->done(call, &reply);
    } else {
        fail(call, MOVE_CALL_LOST);
    }
    free(call);
}

void move_call_shard(struct shards *shards, unsigned shard, const struct move_args *args, const struct move_call *call)
{
    struct move_call *copy = call_copy(call);

    if (copy == NULL || !shard_call(shards, shard, args->argv, args->argc, shard_replied_cb, copy)) {
        free(copy);
        fail(call, ERROR_STOPPING);
    }
}
