#include "cmd/lockstepd/executor/remote/calls.h"

#include "cmd/lockstepd/executor/internal.h"
#include "store/reply_record.h"

/* A name and a subcommand are enough to count a call. */
#define NAME_WORDS 2u
#define NAME_BYTES_MAX 64u

/* --- At the leader ------------------------------------------------------------------------------------------------ */

static bool fits(const struct iovec *argv, unsigned argc, size_t bytes_max)
{
    size_t bytes = 0;

    for (unsigned i = 0; i < argc && bytes <= bytes_max; i++) {
        bytes += sizeof(uint32_t) + argv[i].iov_len;
    }
    return bytes <= bytes_max;
}

void calls_report(const struct exec_request *request, struct wire_call call, const struct iovec *argv, unsigned argc)
{
    const bool is_single = !call.is_scripted && request->command != NULL;
    const bool is_shown = call.is_scripted ? (request->session->wants & WIRE_WANTS_WORDS) != 0 : call.ns > 0;

    if (is_single && call.ns == 0) {
        return;
    }
    if (is_single) {
        argc = 0; /* its node has the words */
    } else if (!is_shown || !fits(argv, argc, WIRE_FRAME_BYTES)) {
        argc = argc >= NAME_WORDS && fits(argv, NAME_WORDS, NAME_BYTES_MAX) ? NAME_WORDS : 1;
        call.is_cut = true;
    }
    proxy_report(request, call, argv, argc);
}

/* --- At the node of the client ------------------------------------------------------------------------------------ */

static bool is_timed(const struct meter *meter, const struct store_command *command, const struct iovec *argv,
                     unsigned argc)
{
    const bool stands_in = meter->rows[meter_row_of(meter, command)].stands_in || (command->flags & COMMAND_GUARD) != 0;

    command = stands_in ? meter_counted_as(command, argv, argc) : command;
    return meter->rows[meter_row_of(meter, command)].calls < METER_FIRST_CALLS;
}

unsigned calls_wanted(const struct executor *ex, const struct store_request *in)
{
    const struct meter *meter = ex->config.meter;
    const struct store_script_node *node = ex->config.script_node;

    if (meter == NULL) {
        return 0;
    }
    bool timed = meter->times_all || (in->command != NULL && is_timed(meter, in->command, in->argv, in->argc));
    for (unsigned i = 0; in->command == NULL && i < in->n_commands && !timed; i++) {
        const struct store_queued *q = &in->commands[i];
        timed = is_timed(meter, store_command_find(q->argv[0].iov_base, q->argv[0].iov_len), q->argv, q->argc);
    }
    const bool may_script = in->command == NULL || (in->command->flags & (COMMAND_SCRIPT | COMMAND_GUARD)) != 0;
    const bool shown = may_script && node != NULL && node->is_monitored(node->ctx);
    return (timed ? WIRE_WANTS_TIMES : 0u) | (shown ? WIRE_WANTS_WORDS : 0u);
}

static void count(struct executor *ex, const struct exec_request *request, const struct store_request *in,
                  const struct wire_call *call)
{
    struct meter_call made = {.session = request->session,
                              .command = in->command,
                              .argv = in->argv,
                              .argc = in->argc,
                              .ns = call->ns,
                              .is_sample = call->is_sample};

    meter_add(ex->config.meter, &made, call->failed);
}

static void count_single(struct executor *ex, const struct exec_request *request, const struct wire_call *call)
{
    struct store_request_reader *reader = &ex->proxies.reader;

    if (store_request_read(reader, request->record->bytes)) {
        struct store_request in = reader->request;
        in.command = meter_counted_as(in.command, in.argv, in.argc);
        count(ex, request, &in, call);
    }
}

static void take_words(struct executor *ex, const struct exec_request *request, const struct wire_call *call)
{
    const struct store_script_node *node = ex->config.script_node;
    struct iovec few[NAME_WORDS], *argv = call->argc <= NAME_WORDS ? few : malloc(call->argc * sizeof *argv);

    if (argv == NULL) {
        return;
    }
    wire_call_words(call, argv);
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    if (call->is_scripted && node != NULL) {
        const struct store_script_call made = {.argv = argv, .argc = call->argc, .database = call->database};
        node->observe(node->ctx, &made,
                      SCRIPT_CALL_COUNTS | (call->failed ? SCRIPT_CALL_FAILED : 0u) |
                          (call->is_cut ? 0u : SCRIPT_CALL_SHOWS));
    } else if (!call->is_scripted && command != NULL) {
        command = meter_find(command, argv, call->argc); /* not what a guard has behind it: words may be missing */
        count(ex, request, &(struct store_request){.command = command, .argv = argv, .argc = call->argc}, call);
    }
    if (argv != few) {
        free(argv);
    }
}

bool calls_receive(struct executor *ex, uint64_t from, struct wire_reader *reader)
{
    struct wire_call call;

    while (wire_next_call(reader, &call)) {
        struct exec_request *request = forward_find(ex, from, call.number);
        if (request == NULL || !exec_is_metered(ex, request)) {
            continue;
        }
        if (call.argc > 0) {
            take_words(ex, request, &call);
        } else if (request->command != NULL && !request->is_counted) {
            count_single(ex, request, &call);
        }
        request->is_counted = request->is_counted || !call.is_scripted;
    }
    return wire_is_complete(reader);
}

/* The words are read only if the request or its reply may be large. */
static void weigh_single(struct executor *ex, const struct exec_request *request, size_t reply_bytes)
{
    struct meter *meter = ex->config.meter;
    struct store_request_reader *reader = &ex->proxies.reader;

    if ((request->record->len + NAME_BYTES_MAX >= meter->large_request_bytes ||
         reply_bytes >= meter->large_reply_bytes) &&
        store_request_read(reader, request->record->bytes)) {
        const struct store_request *in = &reader->request;
        struct meter_call call = {
            .session = request->session, .command = in->command, .argv = in->argv, .argc = in->argc};
        meter_weigh(meter, &call, reply_bytes);
    }
}

void calls_answered(struct executor *ex, const struct exec_request *request, const struct wire_reply *reply)
{
    struct meter *meter = ex->config.meter;

    if (!exec_is_metered(ex, request) || request->command == NULL) {
        return;
    }
    weigh_single(ex, request, reply->len);
    if (request->is_counted) {
        return;
    }
    const bool failed = reply->len > 0 && reply->bytes[0] == (reply->recorded ? REPLY_ERROR : '-');
    const unsigned row = meter_row_of(meter, request->command);
    if (failed && reply->outcome == EXEC_REFUSED) {
        meter->rows[row].rejected++;
    } else if (meter->rows[row].stands_in || (request->command->flags & COMMAND_GUARD) != 0) {
        count_single(ex, request, &(struct wire_call){.failed = failed});
    } else {
        meter_count(meter, row, 1, failed);
    }
}
