#include "cmd/lockstepd/executor/remote/calls.h"

#include "cmd/lockstepd/executor/internal.h"
#include "store/reply_record.h"

/* A name and a subcommand are enough to count a call. */
#define NAME_ARGS 2u
#define NAME_BYTES_MAX 64u
#define RELAYED_BYTES_MAX ((size_t)256 * 1024) /* limit on the arguments in a report through a tunnel */

/* --- At the leader ------------------------------------------------------------------------------------------------ */

static bool fits(const struct iovec *argv, unsigned argc, size_t bytes_max)
{
    size_t bytes = 0;

    for (unsigned i = 0; i < argc && bytes <= bytes_max; i++) {
        bytes += sizeof(uint32_t) + argv[i].iov_len;
    }
    return bytes <= bytes_max;
}

static void relay(const struct exec_session *s, const struct wire_call *call, const struct iovec *argv, unsigned argc)
{
    struct resp_buffer *item = &s->executor->proxies.report;

    wire_call_append(item, call, argv, argc);
    if (!item->failed) {
        s->owner->report(s, (struct iovec){item->data, item->len});
    }
    resp_buffer_clear(item);
}

void calls_report(const struct exec_session *s, const struct exec_request *request, struct wire_call call,
                  const struct iovec *argv, unsigned argc)
{
    const bool is_single = !call.is_scripted && (request == NULL || request->command != NULL);
    const bool is_shown = call.is_scripted ? (s->wants & WIRE_WANTS_ARGS) != 0 : call.ns > 0;

    if (is_single && call.ns == 0) {
        return;
    }
    if (is_single && s->is_proxy) {
        argc = 0; /* the client's node has the arguments */
    } else if (!is_shown || !fits(argv, argc, s->is_proxy ? WIRE_FRAME_BYTES : RELAYED_BYTES_MAX)) {
        argc = argc >= NAME_ARGS && fits(argv, NAME_ARGS, NAME_BYTES_MAX) ? NAME_ARGS : 1;
        call.is_cut = true;
    }
    if (s->is_proxy) {
        proxy_report(request, call, argv, argc);
    } else {
        call.is_uncounted = is_single;
        relay(s, &call, argv, argc);
    }
}

/* --- At the node of the client ------------------------------------------------------------------------------------ */

static bool stands_in(const struct meter *meter, const struct store_command *command)
{
    return meter->rows[meter_row_of(meter, command)].stands_in || (command->flags & COMMAND_GUARD) != 0;
}

static bool is_timed(const struct meter *meter, const struct store_command *command, const struct iovec *argv,
                     unsigned argc)
{
    command = stands_in(meter, command) ? meter_counted_as(command, argv, argc) : command;
    return meter->rows[meter_row_of(meter, command)].calls < METER_FIRST_CALLS;
}

unsigned calls_wanted(const struct exec_session *s, const struct store_request *in)
{
    const struct executor *ex = s->executor;
    const struct meter *meter = ex->config.meter;
    const struct store_script_node *node = ex->config.script_node;

    if (meter == NULL || s->reports) {
        return s->wants;
    }
    bool timed = meter->times_all || (in->command != NULL && is_timed(meter, in->command, in->argv, in->argc));
    for (unsigned i = 0; in->command == NULL && i < in->n_commands && !timed; i++) {
        const struct store_queued *q = &in->commands[i];
        timed = is_timed(meter, store_command_find(q->argv[0].iov_base, q->argv[0].iov_len), q->argv, q->argc);
    }
    const bool may_script = in->command == NULL || (in->command->flags & (COMMAND_SCRIPT | COMMAND_GUARD)) != 0;
    const bool shown = may_script && node != NULL && node->is_monitored(node->ctx);
    return (timed ? WIRE_WANTS_TIMES : 0u) | (shown ? WIRE_WANTS_ARGS : 0u);
}

/* Count or relay a call that another node has executed. `request` may be NULL unless the session has `reports`. */
static void take_call(const struct exec_session *s, const struct exec_request *request, const struct wire_call *call,
                      const struct iovec *argv, unsigned argc)
{
    const struct executor_config *config = &s->executor->config;
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);

    if (s->reports) {
        calls_report(s, request, *call, argv, argc);
    } else if (call->is_scripted && config->script_node != NULL) {
        const struct store_script_call made = {.argv = argv, .argc = argc, .database = call->database};
        config->script_node->observe(config->script_node->ctx, &made,
                                     SCRIPT_CALL_COUNTS | (call->failed ? SCRIPT_CALL_FAILED : 0u) |
                                         (call->is_cut ? 0u : SCRIPT_CALL_SHOWS));
    } else if (!call->is_scripted && command != NULL) {
        const bool is_whole =
            !call->is_cut && store_command_arity_ok(command, argc) && (call->argc == 0 || call->is_uncounted);
        const struct meter_call made = {.session = s,
                                        .command = (is_whole ? meter_counted_as : meter_find)(command, argv, argc),
                                        .argv = argv,
                                        .argc = argc,
                                        .ns = call->ns,
                                        .is_sample = call->is_sample};
        if (call->is_uncounted) {
            meter_add_time(config->meter, &made);
        } else {
            meter_add(config->meter, &made, call->failed);
        }
    }
}

static void count_single(struct executor *ex, const struct exec_request *request, const struct wire_call *call)
{
    struct store_request_reader *reader = &ex->proxies.reader;

    if (store_request_read(reader, request->record->bytes)) {
        take_call(request->session, request, call, reader->request.argv, reader->request.argc);
    }
}

static void take_args(const struct exec_session *s, const struct exec_request *request, const struct wire_call *call)
{
    struct iovec few[NAME_ARGS], *argv = call->argc <= NAME_ARGS ? few : malloc(call->argc * sizeof *argv);

    if (argv != NULL) {
        wire_call_args(call, argv);
        take_call(s, request, call, argv, call->argc);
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
            take_args(request->session, request, &call);
        } else if (request->command != NULL && !request->is_counted) {
            count_single(ex, request, &call);
        }
        request->is_counted = request->is_counted || !call.is_scripted;
    }
    return wire_is_complete(reader);
}

bool calls_need_args(const struct exec_session *s, const struct store_command *command, size_t request_bytes,
                     size_t reply_bytes)
{
    const struct meter *meter = s->executor->config.meter;

    return meter != NULL &&
           (stands_in(meter, command) || request_bytes + NAME_BYTES_MAX >= meter->large_request_bytes ||
            reply_bytes >= meter->large_reply_bytes);
}

static void weigh(const struct exec_session *s, const struct store_request *in, size_t reply_bytes)
{
    struct meter_call call = {.session = s, .command = in->command, .argv = in->argv, .argc = in->argc};

    if (in->argc > 0) {
        meter_weigh(s->executor->config.meter, &call, reply_bytes);
    }
}

static void count_reply(struct meter *meter, const struct store_request *in, enum exec_outcome outcome, bool failed)
{
    const unsigned row =
        meter_row_of(meter, in->argc > 0 ? meter_counted_as(in->command, in->argv, in->argc) : in->command);

    if (failed && outcome >= EXEC_REFUSED) {
        meter->rows[row].rejected++;
    } else {
        meter_count(meter, row, 1, failed);
    }
}

void calls_answered(struct executor *ex, const struct exec_request *request, const struct wire_reply *reply)
{
    struct store_request_reader *reader = &ex->proxies.reader;
    struct store_request in = {.command = request->command};

    if (!exec_is_metered(ex, request) || in.command == NULL || request->session->reports) {
        return;
    }
    if (calls_need_args(request->session, in.command, request->record->len, reply->len) &&
        store_request_read(reader, request->record->bytes)) {
        in = reader->request;
        weigh(request->session, &in, reply->len);
    }
    if (!request->is_counted) {
        count_reply(ex->config.meter, &in, reply->outcome,
                    reply->len > 0 && reply->bytes[0] == (reply->recorded ? REPLY_ERROR : '-'));
    }
}

/* --- At the ends of a tunnel -------------------------------------------------------------------------------------- */

void calls_relay(struct exec_session *s, unsigned wants)
{
    s->reports = true;
    s->wants = (uint8_t)(wants | (list_empty(&s->queue) ? 0 : s->wants & WIRE_WANTS_ARGS));
}

bool calls_take_report(struct exec_session *s, struct iovec report)
{
    struct wire_call call;
    const bool is_valid = wire_read_call(report, &call) && call.argc > 0;

    if (is_valid && s->executor->config.meter != NULL) {
        take_args(s, NULL, &call);
    }
    return is_valid;
}

void calls_take_reply(struct exec_session *s, const struct store_request *in, enum exec_outcome outcome,
                      struct iovec reply)
{
    if (s->executor->config.meter != NULL) {
        weigh(s, in, reply.iov_len);
        count_reply(s->executor->config.meter, in, outcome, *(const char *)reply.iov_base == '-');
    }
}
