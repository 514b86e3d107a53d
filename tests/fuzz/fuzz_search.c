/* Definitions, queries, aggregations, documents and partial results. The input is a partial result, or else commands:
 * one per line, with tabs between the arguments. Every reply is whole, and no index ever disagrees with its keys. */
#include <assert.h>
#include <stdlib.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/search_shared.h"

#define ARGS_MAX 64u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char prelude[] =
    "FT.CREATE\ti\tSCHEMA\tt\tTEXT\tc\tTAG\tINDEXEMPTY\tn\tNUMERIC\tSORTABLE\tINDEXMISSING\tg\tGEO\t"
    "v\tVECTOR\tFLAT\t6\tTYPE\tFLOAT32\tDIM\t1\tDISTANCE_METRIC\tL2\n"
    "HSET\ta\tt\trunning shoes\tc\tx,y\tn\t1\tg\t1,2\tv\tAAAA\nHSET\tb\tt\tshoe\tv\tBBBB\n"
    "JSON.SET\tj\t$\t{\"t\":[\"red shoe\",null],\"n\":1,\"v\":[1]}";

static void apply(struct store *store, const struct iovec *argv, unsigned argc)
{
    struct store_batch batch;
    void *entry;
    size_t len;

    store_batch_init(&batch, 1 << 20);
    if (store_batch_add(&batch, argv, argc) == STORE_OK &&
        store_batch_seal(&batch, 1, STORE_LEVEL_MAX, &entry, &len) == STORE_OK) {
        store_apply(store, entry, len, NULL);
        free(entry);
    }
    store_batch_fini(&batch);
}

static void execute(struct store *store, const struct iovec *argv, unsigned argc)
{
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    struct reply_record reply;

    if (command == NULL || !store_command_arity_ok(command, argc) ||
        ((command->categories & CATEGORY_SEARCH) == 0 && !arg_is(argv[0], "HSET") && !arg_is(argv[0], "JSON.SET"))) {
        return;
    }
    if ((command->flags & COMMAND_WRITE) != 0) {
        apply(store, argv, argc);
        (void)store_search_step(store);
        store_search_verify(store);
        assert(store_search_take_warning(store) == NULL);
        return;
    }
    const struct store_request read = {.command = command, .argv = argv, .argc = argc};
    while (argc > 2 && store_search_prepare(store, &read, argv[2].iov_len % 2 == 1, store_search_moment(store)) !=
                           STORE_QUERY_READY) {
        (void)store_search_step(store);
    }
    reply_record_init(&reply);
    store_read(store, command, argv, argc, &reply.reply);
    assert(reply_check(reply.data, reply.len));
    reply_record_fini(&reply);
}

/* Each argument gets a block of its own, so that the sanitizer notices a read beyond it. */
static void execute_lines(struct store *store, const char *text, size_t size)
{
    struct iovec argv[ARGS_MAX];
    unsigned argc = 0;

    for (size_t begin = 0, at = 0; at <= size; at++) {
        const bool ends_line = at == size || text[at] == '\n';
        if ((ends_line || text[at] == '\t') && argc < ARGS_MAX) {
            void *copy = malloc(at > begin ? at - begin : 1);
            assert(copy != NULL);
            argv[argc++] = (struct iovec){memcpy(copy, text + begin, at - begin), at - begin};
            begin = at + 1;
        }
        if (ends_line) {
            execute(store, argv, argc);
            while (argc > 0) {
                free(argv[--argc].iov_base);
            }
        }
    }
}

static void merge_aggregate(const struct reply_reader *parts, const char *line, struct store_reply *to)
{
    struct iovec argv[ARGS_MAX];
    unsigned argc = 0;

    for (; *line != '\0'; line += argv[argc++].iov_len + 1) {
        argv[argc] = (struct iovec){(void *)(uintptr_t)line, strcspn(line, " ")};
    }
    struct store_search_merger merge = {argv, argc, parts, 2, .budget_ns = 100000000};
    if (!(argc == 3 ? store_search_merge_tags : store_search_merge_aggregate)(&merge, to)) {
        reply_record_clear(reply_record_of(to));
        to->ops->error(to, merge.error, strlen(merge.error));
    }
}

static void merge(const uint8_t *data, size_t size)
{
    static void (*const merges[])(const struct reply_reader *, unsigned,
                                  struct store_reply *) = {store_search_merge, store_search_merge_info};
    /* Their entries all have four cells. A space ends each word. */
    static const char *const aggregations[] = {"FT.TAGVALS i a ",
                                               "FT.AGGREGATE i * GROUPBY 1 a REDUCE COUNT_DISTINCTISH 1 a ",
                                               "FT.AGGREGATE i * SORTBY 1 a ",
                                               "FT.AGGREGATE i * GROUPBY 1 a REDUCE AVG 1 a ",
                                               "FT.AGGREGATE i * GROUPBY 1 a REDUCE TOLIST 1 a ",
                                               "FT.AGGREGATE i * GROUPBY 1 a REDUCE QUANTILE 2 a 1 ",
                                               "FT.AGGREGATE i * GROUPBY 1 a REDUCE FIRST_VALUE 1 a "};
    const size_t n = sizeof merges / sizeof *merges;
    const struct reply_reader parts[] = {{data, size}, {data, size}};

    for (size_t i = 0; i < n + sizeof aggregations / sizeof *aggregations; i++) {
        struct reply_record reply;
        reply_record_init(&reply);
        if (i < n) {
            merges[i](parts, 2, &reply.reply);
        } else {
            merge_aggregate(parts, aggregations[i - n], &reply.reply);
        }
        assert(reply_check(reply.data, reply.len));
        reply_record_fini(&reply);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (reply_check(data, size)) {
        merge(data, size);
    } else if (size > 0) {
        static struct store *store; /* making one takes much longer than a query, so it stays until it is written */
        if (store == NULL) {
            store = store_new(&(struct store_config){0});
            execute_lines(store, prelude, sizeof prelude - 1);
        }
        const uint64_t revision = store_revision(store);
        execute_lines(store, (const char *)data, size);
        if (store_revision(store) != revision) {
            store_free(store);
            store = NULL;
        }
    }
    return 0;
}
