/* Splits a command into parts for the shards of its keys, and merges their replies. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/refusable.h"
#include "store/command.h"
#include "store/commands/number.h"
#include "store/cross.h"

/* The maximum number of arguments of all parts together. Each part repeats the command's options. */
#define ARGS_MAX ((size_t)8 * 1024 * 1024)
#define COUNT_BYTES 24u

/* --- Splitting ---------------------------------------------------------------------------------------------------- */

/* Where a command has its keys. Each key takes `width` arguments: itself, and then its value or stream id, if any. */
struct layout {
    unsigned first, n_keys, step, width;
    bool is_by_key; /* each key gets a part of its own */
};

static void count_cb(void *ctx, struct iovec key, unsigned use)
{
    (void)key;
    (void)use;
    ++*(unsigned *)ctx;
}

static bool reads_streams(const struct store_command *command)
{
    return command->keys[0].last == KEYS_AFTER_STREAMS;
}

static struct layout layout_of(const struct store_request *r)
{
    const struct store_key_range *range = &r->command->keys[0];
    struct layout l = {.first = (unsigned)range->first, .step = (unsigned)range->step, .width = (unsigned)range->step};
    if (reads_streams(r->command)) {
        l.first = store_command_streams(r->argv, r->argc, &l.n_keys);
        l.width = 2;
    } else {
        (void)store_command_keys(r->command, r->argv, r->argc, count_cb, &l.n_keys);
        l.n_keys -= l.first + l.n_keys * l.step > r->argc; /* a key without its value makes each part malformed */
    }
    l.is_by_key = reads_streams(r->command) || r->command->cross == CROSS_FIRST_MATCH;
    return l;
}

static void append(struct store_request *part, const struct iovec *words, unsigned n)
{
    memcpy((struct iovec *)(uintptr_t)part->argv + part->argc, words, n * sizeof *words);
    part->argc += n;
}

/* Builds each part's arguments in `words`. On entry, a part's `argc` is the number of its keys. */
static void write_parts(struct store_split *split, const struct store_request *r, const struct layout *l,
                        struct iovec *words, char *counts)
{
    const unsigned end = l->first + l->n_keys * l->width;
    for (unsigned i = 0; i < split->n_parts; i++, counts += COUNT_BYTES) {
        struct store_request *part = &split->parts[i].request;
        const unsigned n_keys = part->argc;
        *part = (struct store_request){.command = r->command, .argv = words, .database = r->database};
        append(part, r->argv, l->first);
        if (r->command->keys[0].last == KEYS_COUNTED) {
            words[l->first - 1] = (struct iovec){counts, number_format_integer(n_keys, counts)};
        }
        words += l->first + n_keys * l->width + r->argc - end;
    }
    for (unsigned i = 0; i < l->n_keys; i++) {
        struct store_request *part = &split->parts[split->part_of_key[i]].request;
        append(part, &r->argv[l->first + i * l->step], l->step);
        if (l->width > l->step) {
            append(part, &r->argv[l->first + l->n_keys + i], 1);
        }
    }
    for (unsigned i = 0; i < split->n_parts; i++) {
        append(&split->parts[i].request, r->argv + end, r->argc - end);
    }
}

struct store_split *store_split_new(const struct store_request *command,
                                    unsigned (*shard_of)(void *ctx, struct iovec key), void *ctx)
{
    const struct layout l = layout_of(command);
    const size_t parts_max = l.is_by_key || l.n_keys < STORE_SHARDS_MAX ? l.n_keys : STORE_SHARDS_MAX;
    const size_t of_keys = (size_t)l.n_keys * l.width, n_words = parts_max * (command->argc - of_keys) + of_keys;
    const size_t bytes = sizeof(struct store_split) + parts_max * (sizeof(struct store_split_part) + COUNT_BYTES) +
                         n_words * sizeof(struct iovec) + l.n_keys * sizeof(unsigned);
    unsigned part_of_shard[STORE_SHARDS_MAX] = {0}; /* the part's index plus 1, or 0 if the shard has no part yet */
    assert(l.n_keys > 0);
    struct store_split *split = n_words <= ARGS_MAX ? refusable_malloc(bytes) : NULL;
    if (split == NULL) {
        return NULL;
    }
    *split = (struct store_split){.parts = (struct store_split_part *)(split + 1), .n_keys = l.n_keys};
    struct iovec *words = (struct iovec *)(split->parts + parts_max);
    split->part_of_key = (unsigned *)(words + n_words);
    for (unsigned i = 0; i < l.n_keys; i++) {
        const unsigned shard = shard_of(ctx, command->argv[l.first + i * l.step]);
        assert(shard < STORE_SHARDS_MAX);
        if (l.is_by_key || part_of_shard[shard] == 0) {
            split->parts[split->n_parts++] = (struct store_split_part){.shard = shard};
            part_of_shard[shard] = split->n_parts;
        }
        split->part_of_key[i] = part_of_shard[shard] - 1;
        split->parts[split->part_of_key[i]].request.argc++;
    }
    write_parts(split, command, &l, words, (char *)(split->part_of_key + l.n_keys));
    return split;
}

/* --- Merging ------------------------------------------------------------------------------------------------------ */

static struct reply_element peek(struct reply_reader reader)
{
    struct reply_element element;
    reply_next(&reader, &element);
    return element;
}

/* Merges the replies to a read of several streams, in which a stream without new entries has no row. */
static bool merge_rows(const struct store_split *split, struct reply_reader *replies, struct store_reply *to)
{
    struct reply_element head;
    size_t n = 0;
    for (unsigned i = 0; i < split->n_parts; i++) {
        head = peek(replies[i]);
        if (head.kind != REPLY_NULL_ARRAY && (head.kind != REPLY_TABLE || head.n != 1)) {
            return false;
        }
        n += head.n;
    }
    if (n == 0) {
        to->ops->null_array(to);
        return true;
    }
    to->ops->aggregate(to, STORE_TABLE, n);
    for (unsigned i = 0; i < split->n_parts; i++) {
        reply_next(&replies[i], &head);
        if (head.n > 0) {
            reply_play(&replies[i], to);
        }
    }
    return true;
}

static bool merge_by_key(const struct store_split *split, struct reply_reader *replies, struct store_reply *to)
{
    struct reply_element head;
    for (unsigned i = 0; i < split->n_parts; i++) {
        reply_next(&replies[i], &head);
        if (head.kind != REPLY_ARRAY || head.n != layout_of(&split->parts[i].request).n_keys) {
            return false;
        }
    }
    to->ops->aggregate(to, STORE_ARRAY, split->n_keys);
    for (unsigned i = 0; i < split->n_keys; i++) {
        reply_play(&replies[split->part_of_key[i]], to);
    }
    return true;
}

static bool merge_sum(const struct store_split *split, const struct reply_reader *replies, struct store_reply *to)
{
    int64_t sum = 0;
    for (unsigned i = 0; i < split->n_parts; i++) {
        const struct reply_element part = peek(replies[i]);
        if (part.kind != REPLY_INTEGER || __builtin_add_overflow(sum, part.integer, &sum)) {
            return false;
        }
    }
    to->ops->integer(to, sum);
    return true;
}

bool store_split_merge(const struct store_split *split, struct reply_reader *replies, struct store_reply *to)
{
    const struct store_command *command = split->parts[0].request.command;
    for (unsigned i = 0; i < split->n_parts; i++) {
        if (peek(replies[i]).kind == REPLY_ERROR) {
            reply_play(&replies[i], to);
            return true;
        }
    }
    if (reads_streams(command)) {
        return merge_rows(split, replies, to);
    }
    if (command->keys[0].step > 1) { /* MSET and its relatives: all parts reply the same */
        reply_play(&replies[0], to);
        return true;
    }
    return peek(replies[0]).kind == REPLY_ARRAY ? merge_by_key(split, replies, to) : merge_sum(split, replies, to);
}
