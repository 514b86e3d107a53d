#include "cmd/lockstepd/session/script_calls.h"

#include <assert.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/session/messages/monitor.h"
#include "cmd/lockstepd/session/messages/subscribe.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/redirect.h"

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

static void answer(struct sessions *owner, const struct command_entry *entry, const struct store_script_call *scripted,
                   struct reply_record *reply)
{
    struct session nobody = {.owner = owner, .settings.proto = scripted->proto};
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
    reply->failed = out.failed || !render_read(reply, out.data, out.len);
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
    if (entry->stored && owner->redirects != NULL && owner->redirects->check.is_running) {
        shard_check_script(&owner->redirects->check, entry->row, call);
    }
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

/* True if the user has database rules, or may have them because this node does not know the user yet. */
static bool is_tenant_cb(void *ctx, uint64_t id)
{
    const struct acl_user *user = acl_users_find_id(&((struct sessions *)ctx)->permissions->users, id);

    return user == NULL || user->has_database_rules;
}

struct store_script_node script_calls_node(struct sessions *owner)
{
    return (struct store_script_node){.find = find_cb,
                                      .called = called_cb,
                                      .observe = observe_cb,
                                      .is_monitored = is_monitored_cb,
                                      .is_tenant = is_tenant_cb,
                                      .ctx = owner};
}
