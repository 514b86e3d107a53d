#include "cmd/lockstepd/session/waiting/block_args.h"

#include <stdio.h>
#include <string.h>

void block_args_find_kind(struct waiter *w, const struct store_command *command)
{
    w->kind = command->id == COMMAND_ID_LOCK                    ? WAITS_FOR_LOCK
              : (command->categories & CATEGORY_STREAM) != 0    ? WAITS_FOR_STREAM
              : (command->categories & CATEGORY_SORTEDSET) != 0 ? WAITS_FOR_ZSET
                                                                : WAITS_FOR_LIST;
    const struct iovec *argv = w->wait.argv;
    int64_t idle_ms;

    for (unsigned i = 1; command->id == COMMAND_ID_XREADGROUP && i + 1 < w->wait.argc && !arg_is(argv[i], "STREAMS");
         i++) {
        if (arg_is(argv[i], "GROUP")) {
            w->consumers = argv[i + 1];
            i += 2;
        } else if (arg_is(argv[i], "CLAIM") && arg_integer(argv[i + 1], &idle_ms)) {
            w->claims = true;
            w->idle_min_ms = (uint64_t)idle_ms;
        }
    }
}

static bool is_end(struct iovec word, enum waits_for kind)
{
    return kind == WAITS_FOR_LIST ? arg_is(word, "LEFT") || arg_is(word, "RIGHT")
                                  : arg_is(word, "MIN") || arg_is(word, "MAX");
}

bool block_args_need_first_try(const struct waiter *w, const struct store_command *command)
{
    const enum waits_for kind = w->kind;
    const struct iovec *argv = w->wait.argv;
    const unsigned end = 3 + w->n_keys, argc = w->wait.argc;
    int64_t count;

    if (store_command_has(command, TRAIT_NAMES_ENDS)) {
        return !w->wait.spans_shards || !is_end(argv[3], kind) || !is_end(argv[4], kind);
    }
    if (!store_command_has(command, TRAIT_MULTI_POP)) {
        return kind == WAITS_FOR_LOCK;
    }
    const bool has_count =
        argc == end + 3 && arg_is(argv[end + 1], "COUNT") && arg_integer(argv[end + 2], &count) && count > 0;
    return !w->wait.spans_shards || (argc != end + 1 && !has_count) || !is_end(argv[end], kind);
}

bool block_args_pick(struct picked_args *picked, const struct waiter *w, const struct store_command *command,
                     struct reply_reader *types)
{
    const bool counts_keys = store_command_has(command, TRAIT_MULTI_POP), has_ids = w->kind == WAITS_FOR_STREAM;
    const unsigned first = counts_keys ? 3 : has_ids ? w->wait.argc - 2 * w->n_keys : 1;
    const struct iovec *behind = w->wait.argv + first + w->n_keys; /* the arguments after the keys */
    struct iovec *to = picked->argv + first;
    struct reply_element type;
    unsigned n = 0;

    for (unsigned i = 0; i < w->n_keys; i++) {
        reply_next(types, &type);
        if (arg_is(type.text, waits_type(w->kind))) {
            to[n] = w->wait.argv[first + i];
            to[w->n_keys + n++] = behind[i * has_ids];
        }
    }
    const unsigned n_behind = has_ids ? n : w->wait.argc - first - w->n_keys;
    memcpy(picked->argv, w->wait.argv, first * sizeof *to);
    memmove(to + n, has_ids ? to + w->n_keys : behind, n_behind * sizeof *to);
    if (counts_keys) {
        (void)snprintf(picked->n_keys, sizeof picked->n_keys, "%u", n);
        picked->argv[2] = (struct iovec){picked->n_keys, strlen(picked->n_keys)};
    }
    picked->argc = first + n + n_behind;
    return n > 0;
}
