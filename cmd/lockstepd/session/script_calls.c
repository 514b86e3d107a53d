#include "cmd/lockstepd/session/script_calls.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/messages/monitor.h"
#include "cmd/lockstepd/session/messages/subscribe.h"
#include "cmd/lockstepd/session/session.h"

/* These commands answer at once, and use nothing of their session but its owner. */
static const char *const allowed[] = {"command", "info", "lastsave", "lolwut", "pubsub"};

static const struct store_command *find_cb(void *ctx, const struct iovec *argv, unsigned argc, bool *is_allowed)
{
    const struct sessions *owner = ctx;
    const struct command_entry *entry = command_table_find(owner->commands, argv[0].iov_base, argv[0].iov_len);

    *is_allowed = arg_is_one_of(argv[0], allowed, sizeof allowed / sizeof allowed[0]);
    return entry != NULL ? command_leaf(entry, argv, argc)->row : NULL;
}

/* --- Commands of the node ----------------------------------------------------------------------------------------- */

/* Give one element of RESP that this node has written, without those inside it, to `to`. Returns its end. */
static char *take_element(char *at, const char *end, struct store_reply *to)
{
    const size_t format_bytes = sizeof "txt:" - 1; /* at the start of a verbatim string */
    const char type = *at++;
    char *line_end = memchr(at, '\r', (size_t)(end - at));

    assert(line_end != NULL);
    *line_end = '\0';
    const int64_t n = strtoll(at, NULL, 10);
    char *next = line_end + 2;
    if (type == '+') {
        to->ops->status(to, at);
    } else if (type == '-') {
        to->ops->error(to, at, (size_t)(line_end - at));
    } else if (type == ':') {
        to->ops->integer(to, n);
    } else if (type == '_' || n < 0) {
        to->ops->null(to);
    } else if (type == '$' || type == '=') {
        const size_t skipped = type == '=' ? format_bytes : 0;
        to->ops->bulk(to, next + skipped, (size_t)n - skipped);
        next += n + 2;
    } else {
        assert(type == '*' || type == '%' || type == '~');
        to->ops->aggregate(to, type == '%' ? STORE_MAP : type == '~' ? STORE_SET : STORE_ARRAY, (size_t)n);
    }
    return next;
}

static void answer(struct sessions *owner, const struct command_entry *entry, const struct store_script_call *scripted,
                   struct reply_record *reply)
{
    struct session nobody = {.owner = owner, .proto = scripted->proto};
    struct resp_buffer out;

    resp_buffer_init(&out);
    command_run(entry, &(struct call){.session = &nobody,
                                      .command = entry,
                                      .out = &out,
                                      .proto = scripted->proto,
                                      .argv = scripted->argv,
                                      .argc = scripted->argc,
                                      .in_exec = true});
    assert(out.failed || out.len > 0);
    reply->failed = out.failed;
    for (char *at = (char *)out.data; !reply->failed && at < (char *)out.data + out.len;) {
        at = take_element(at, (char *)out.data + out.len, &reply->reply);
    }
    resp_buffer_fini(&out);
}

/* --- All commands ------------------------------------------------------------------------------------------------- */

static bool publishes(const struct command_entry *entry)
{
    return entry->stored && (entry->row->flags & COMMAND_PUBSUB) != 0;
}

static void called_cb(void *ctx, const struct store_script_call *call, struct reply_record *reply)
{
    struct sessions *owner = ctx;
    const struct command_entry *entry =
        command_table_find(owner->commands, call->argv[0].iov_base, call->argv[0].iov_len);

    assert(entry != NULL);
    if (!entry->stored && reply->len == 0) {
        answer(owner, entry, call, reply);
    } else if (publishes(entry) && reply->data[0] == REPLY_INTEGER) {
        reply_record_clear(reply);
        reply->reply.ops->integer(&reply->reply, subscriptions_receivers(owner->subscriptions, call->argv));
    }
}

static bool is_monitored_cb(void *ctx)
{
    return !list_empty(&((struct sessions *)ctx)->monitors);
}

static void observe_cb(void *ctx, const struct store_script_call *call, unsigned how)
{
    struct sessions *owner = ctx;
    const struct command_entry *entry =
        command_table_find(owner->commands, call->argv[0].iov_base, call->argv[0].iov_len);

    if ((how & SCRIPT_CALL_COUNTS) != 0 && entry != NULL) { /* a newer leader has more commands */
        meter_count(&owner->observer.meter, command_leaf(entry, call->argv, call->argc)->number, 1,
                    (how & SCRIPT_CALL_FAILED) != 0);
    }
    if ((how & SCRIPT_CALL_SHOWS) != 0 && is_monitored_cb(owner)) {
        monitor_show_scripted(owner, call);
    }
}

struct store_script_node script_calls_node(struct sessions *owner)
{
    return (struct store_script_node){
        .find = find_cb, .called = called_cb, .observe = observe_cb, .is_monitored = is_monitored_cb, .ctx = owner};
}
