/* Commands that the node itself issues. They are ordinary requests in the session `executor.own`. */
#include <stdlib.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "store/arg.h"
#include "store/reply_record.h"
#include "store/settings.h"

struct node_command {
    struct exec_request request; /* must be the first member */
    struct reply_record reply;
    executor_prefix_cb *done; /* receives the reply; NULL if nobody wants it */
    void *ctx;
    bool changes_prefixes;
};

static struct store_reply *begin_cb(struct exec_request *request)
{
    struct node_command *c = (struct node_command *)request;

    return c->done != NULL ? &c->reply.reply : NULL;
}

static void raw_cb(struct exec_request *request, const void *bytes, size_t len)
{
    (void)request, (void)bytes, (void)len;
}

static void end_cb(struct exec_request *request)
{
    struct node_command *c = (struct node_command *)request;
    struct reply_element reply = {.kind = REPLY_ERROR, .text = arg_of(ERROR_NO_MEMORY)};

    if (!c->reply.failed && c->reply.len > 0) {
        struct reply_reader reader;
        reply_reader_init(&reader, c->reply.data, c->reply.len);
        reply_next(&reader, &reply);
    }
    if (c->done != NULL) {
        ownership_update(request->session->executor, c->changes_prefixes ? -1 : 0);
        c->done(c->ctx, &reply);
    }
    reply_record_fini(&c->reply);
    free(c);
}

static bool submit(struct executor *ex, const struct iovec *argv, unsigned argc, enum executor_if_moved if_moved,
                   const struct node_command *as)
{
    static const struct exec_request_ops ops = {.begin = begin_cb, .raw = raw_cb, .end = end_cb};
    struct node_command *c = ex->stage != EXEC_SERVING ? NULL : malloc(sizeof *c);

    if (c == NULL) {
        return false;
    }
    *c = *as;
    exec_request_init(&c->request, &ops, 2);
    c->request.only_here = if_moved == EXECUTOR_DROP;
    reply_record_init(&c->reply);
    if (c->changes_prefixes) {
        ownership_update(ex, 1);
    }
    executor_submit(ex, &ex->own, &c->request, store_command_find(argv[0].iov_base, argv[0].iov_len), argv, argc);
    return true;
}

bool executor_command(struct executor *ex, const struct iovec *argv, unsigned argc, enum executor_if_moved if_moved)
{
    if (transactions_are_on(ex) && arg_is(argv[0], STORE_SETTINGS_COMMAND)) {
        participant_leave_gaps(ex);
    }
    return submit(ex, argv, argc, if_moved, &(struct node_command){.done = NULL});
}

bool executor_change_prefixes(struct executor *ex, const struct iovec *argv, unsigned argc, executor_prefix_cb *done,
                              void *ctx)
{
    return submit(ex, argv, argc, EXECUTOR_DROP,
                  &(struct node_command){.done = done, .ctx = ctx, .changes_prefixes = true});
}

bool executor_call(struct executor *ex, const struct iovec *argv, unsigned argc, executor_prefix_cb *done, void *ctx)
{
    return submit(ex, argv, argc, EXECUTOR_DROP, &(struct node_command){.done = done, .ctx = ctx});
}
