#include "cmd/lockstepd/commands/container.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/calls/missing.h"
#include "cmd/lockstepd/commands/lockstep/groups.h"
#include "cmd/lockstepd/commands/usage.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/redirect.h"

static void upper_case(char *to, size_t capacity, const char *from)
{
    size_t i = 0;
    for (; from[i] != '\0' && i < capacity - 1; i++) {
        to[i] = (char)toupper((unsigned char)from[i]);
    }
    to[i] = '\0';
}

static void help(struct call *call)
{
    const struct command_entry *container = call->command, *sub = container;
    char name[32], line[USAGE_TEXT_MAX + 64], usage[USAGE_TEXT_MAX];
    size_t lines = 3;
    if (call->argc > 2) {
        (void)snprintf(name, sizeof name, "%s|help", container->name);
        reply_wrong_arity(call->out, name);
        return;
    }
    while ((sub = command_next_sub(container, sub)) != NULL) {
        lines += 2;
    }
    resp_write_array(call->out, lines);
    upper_case(name, sizeof name, container->name);
    (void)snprintf(line, sizeof line, "%s <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", name);
    resp_write_status(call->out, line);
    for (sub = command_next_sub(container, container); sub != NULL; sub = command_next_sub(container, sub)) {
        upper_case(name, sizeof name, sub->name + container->name_len + 1);
        command_usage(sub->row, usage);
        (void)snprintf(line, sizeof line, "%s%s%s", name, usage[0] != '\0' ? " " : "", usage);
        resp_write_status(call->out, line);
        const size_t len = strlen(sub->row->summary);
        const bool ended = len > 0 && sub->row->summary[len - 1] == '.'; /* as some of Redis's summaries do */
        (void)snprintf(line, sizeof line, "    %s%s", sub->row->summary, ended ? "" : ".");
        resp_write_status(call->out, line);
    }
    resp_write_status(call->out, "HELP");
    resp_write_status(call->out, "    Print this help.");
}

/* Runs a subcommand. If an administrative one has to wait, for example for earlier requests, its permission is checked
 * again afterwards. */
static void run_sub(const struct command_entry *container, const struct command_entry *sub, struct call *call)
{
    struct session *s = call->session;
    const bool was_waiting = s->wait != NULL;

    command_run(sub, call);
    if (!was_waiting && s->wait != NULL && (sub->row->flags & COMMAND_ADMIN) != 0) {
        s->wait->command = container->name;
        s->wait->subcommand = sub->name + container->name_len + 1;
    }
}

void command_container(struct call *call)
{
    const struct command_entry *container = call->command;
    const struct command_entry *sub = command_find_sub(container, call->argv[1]);
    if (call->session->owner->config->standalone && container->row->id == COMMAND_ID_CLUSTER &&
        !redirect_is_cluster_mode(call->session)) {
        call_error(call, "ERR This instance has cluster support disabled");
    } else if (sub == NULL && arg_is(call->argv[1], "help")) {
        help(call);
    } else if (sub == NULL) {
        char word[128], parent[32], text[CALL_ERROR_MAX];
        upper_case(parent, sizeof parent, container->name);
        (void)arg_text(call->argv[1], word, sizeof word);
        (void)snprintf(text, sizeof text, "ERR unknown subcommand '%s'. Try %s HELP.", word, parent);
        (void)missing_explain(text, sizeof text, container->name, call->argv[1]);
        call_error(call, "%s", text);
    } else if (!groups_choose(call, sub)) {
        return; /* the error has been written */
    } else if (!store_command_arity_ok(sub->row, call->argc)) {
        char text[CALL_ERROR_MAX];
        (void)call_format_wrong_arity(text, sub->name);
        call_invalid(call, "%s", text);
    } else {
        run_sub(container, sub, call);
    }
}
