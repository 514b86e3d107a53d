/* ROLE READONLY READWRITE TIME DEBUG. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/node/primary.h"
#include "cmd/lockstepd/session/groups/keys.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/submit.h"
#include "store/cut.h"

#define DEBUG_SLEEP_MAX_S 600.0

static void role_leader(struct call *call, const struct replica_info *info, const struct member *members, unsigned n)
{
    char text[32];
    unsigned connected = 0;
    for (unsigned i = 0; i < n; i++) {
        connected += !members[i].self && members[i].connected ? 1 : 0;
    }
    resp_write_array(call->out, 3);
    call_pair_number(call, "master", info->commit);
    resp_write_array(call->out, connected);
    for (unsigned i = 0; i < n; i++) {
        if (members[i].self || !members[i].connected) {
            continue;
        }
        resp_write_array(call->out, 3);
        call_bulk_text(call, members[i].host);
        (void)snprintf(text, sizeof text, "%u", members[i].port);
        call_bulk_text(call, text);
        (void)snprintf(text, sizeof text, "%" PRIu64, members[i].match);
        call_bulk_text(call, text);
    }
}

void run_role(struct call *call)
{
    const struct session *s = call->session;
    struct node *node = s->owner->node;
    struct replica_info info;
    struct primary_view view;

    primary_view_take(node, &view);
    const bool follows_sentinel =
        readers_have(&s->owner->services->readers, conn_peer_name(s->conn), uv_now(s->owner->loop)) &&
        primary_view_has_self(&view);
    if (follows_sentinel) {
        replica_info(group_replica(view.group), &info);
    } else {
        view.n = primary_members(node, &info, view.members);
    }
    const struct member *leader = primary_of(&view);
    if (follows_sentinel ? leader->self && view.state == PRIMARY_UP : primary_is_self(node)) {
        const bool has_replicas = follows_sentinel || (info.role == REPLICA_LEADER && !node_config(node)->standalone);
        role_leader(call, &info, view.members, has_replicas ? view.n : 0);
        return;
    }
    resp_write_array(call->out, 5);
    call_pair_text(call, "slave", leader != NULL ? leader->host : "");
    resp_write_integer(call->out, leader != NULL ? leader->port : 0);
    call_bulk_text(call, info.leader != 0 ? "connected" : "connect");
    resp_write_integer(call->out, info.leader != 0 ? (int64_t)info.applied : -1);
}

void run_readonly(struct call *call)
{
    call->session->settings.readonly = true;
    call_ok(call);
}

void run_readwrite(struct call *call)
{
    call->session->settings.readonly = false;
    call_ok(call);
}

void run_time(struct call *call)
{
    struct timespec now;
    char text[32];
    (void)clock_gettime(CLOCK_REALTIME, &now);
    resp_write_array(call->out, 2);
    (void)snprintf(text, sizeof text, "%lld", (long long)now.tv_sec);
    call_bulk_text(call, text);
    (void)snprintf(text, sizeof text, "%ld", now.tv_nsec / 1000);
    call_bulk_text(call, text);
}

/* --- DEBUG, SHUTDOWN --- */

static void poison_cb(struct wait *wait)
{
    const struct iovec argv[] = {arg_of(STORE_POISON_COMMAND), wait->argv[2]};
    struct session *s = wait->session;
    const struct store_request in = {.command = store_command_find(argv[0].iov_base, argv[0].iov_len),
                                     .argv = argv,
                                     .argc = 2,
                                     .database = s->settings.database};
    struct group *group = node_groups(s->owner->node) > 1 ? keys_locate(s, &in).group : NULL;
    struct session_part *part = group != NULL ? parts_get(s, group) : NULL;

    s->at = part != NULL ? part : s->at;
    wait->spans_shards = session_forwards(s) && submit_queue(s) != NULL;
    wait_ask(wait, &(struct wait_request){.reader = wait_pass_on, .argv = argv, .argc = 2});
}

void run_debug(struct call *call)
{
    char text[64];
    if (!call->session->owner->config->enable_debug_command) {
        call_error(call,
                   "ERR DEBUG command not allowed. Set the enable-debug-command option to yes in the configuration "
                   "file or on the command line, and then restart the server.");
        return;
    }
    if (call->argc == 3 && arg_is(call->argv[1], "poison") && !call->in_exec) {
        struct wait *wait = wait_new_for(call, sizeof *wait);
        if (wait != NULL) {
            wait->run = poison_cb;
            session_wait(call->session, wait);
        }
        return;
    }
    (void)arg_text(call->argv[1], text, sizeof text);
    if (call->argc != 3 || !arg_is(call->argv[1], "sleep")) {
        call_error(call, "ERR unknown subcommand or wrong number of arguments for '%s'. Try DEBUG HELP.", text);
        return;
    }
    const bool whole = arg_text(call->argv[2], text, sizeof text);
    char *end;
    double seconds = strtod(text, &end);
    if (!whole || *end != '\0' || text[0] == '\0' || !(seconds >= 0) || seconds > DEBUG_SLEEP_MAX_S) {
        call_error(call, "ERR value is not a valid float");
        return;
    }
    /* Blocks the event loop on purpose. */
    struct timespec rest = {.tv_sec = (time_t)seconds, .tv_nsec = (long)((seconds - floor(seconds)) * 1e9)};
    (void)nanosleep(&rest, NULL);
    call_ok(call);
}
