/* CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. */
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/messages/tracking_state.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/block.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/waiting/since.h"

static void resume_cache(struct call *call, struct tracking *t, const struct since_position *since)
{
    const struct iovec all = {.iov_base = "", .iov_len = 0};
    struct trackings *trackings = call->session->owner->trackings;
    const bool bcast = t->scope.mode == TRACKING_BCAST;

    if (!bcast && !since->is_now && !t->gets_all_invalidations) {
        t->gets_all_invalidations = true;
        trackings->n_get_all_invalidations++;
        list_push(&trackings->unread, &t->unread_link);
    }
    since_begin(call, since, bcast ? t->scope.prefixes : &all, bcast ? t->scope.n_prefixes : 1);
}

static void turn_on(struct call *call, struct tracking_options *options)
{
    struct session *s = call->session;
    const bool was_on = s->tracking != NULL;
    struct iovec all = {"", 0};
    const bool takes_all = options->bcast && options->n_prefixes == 0;
    const struct tracking_scope scope = {.mode = options->bcast    ? TRACKING_BCAST
                                                 : options->optin  ? TRACKING_OPTIN
                                                 : options->optout ? TRACKING_OPTOUT
                                                                   : TRACKING_ALL,
                                         .n_prefixes = takes_all ? 1 : options->n_prefixes,
                                         .prefixes = takes_all ? &all : options->prefixes};

    if (!tracking_begin(s, &scope, options->noloop)) {
        forward_tracking_changed(s);
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    struct tracking *t = s->tracking;
    t->is_exception = false;
    t->redirect = (uint64_t)options->redirect;
    t->to = options->to;
    list_remove(&t->to_link);
    if (t->to != NULL) {
        list_push(&t->to->redirected, &t->to_link);
    }
    forward_tracking_on(s, was_on);
    if (options->has_since) {
        resume_cache(call, t, &options->since);
    } else if (options->bcast && session_forwards(s)) {
        forward_block_for_tracking(call);
    } else {
        call_ok(call);
    }
}

/* Refuses the command in a transaction, whose reads are already submitted when it would take effect. */
static bool refuse_in_exec(struct call *call)
{
    if (call->in_exec) {
        call_error(call, "ERR %s can't be part of a transaction: send it before MULTI", call->command->name);
    }
    return call->in_exec;
}

void run_client_tracking(struct call *call)
{
    const struct tracking *t = call->session->tracking;
    struct tracking_options options = {.redirect = 0};

    if (refuse_in_exec(call) || !tracking_options_parse(call, &options)) {
        return;
    }
    if (arg_is(call->argv[2], "off")) {
        tracking_end(call->session);
        forward_tracking_changed(call->session);
        call_ok(call);
    } else if (!arg_is(call->argv[2], "on")) {
        call_syntax_error(call);
    } else if (options.has_since && session_forwards(call->session)) {
        call_invalid(call, ERROR_PER_SHARD);
    } else if (tracking_options_check(call, &options, t != NULL ? &t->scope : NULL)) {
        turn_on(call, &options);
    }
    session_update_conditions(call->session);
}

void run_client_caching(struct call *call)
{
    struct tracking *t = call->session->tracking;
    const bool yes = arg_is(call->argv[2], "yes");

    if (refuse_in_exec(call)) {
        return;
    }
    if (t == NULL) {
        call_error(call, "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
                         "OPTOUT mode enabled");
    } else if (!yes && !arg_is(call->argv[2], "no")) {
        call_syntax_error(call);
    } else if (t->scope.mode != (yes ? TRACKING_OPTIN : TRACKING_OPTOUT)) {
        call_error(call, "ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.", yes ? "YES" : "NO",
                   yes ? "OPTIN" : "OPTOUT");
    } else {
        t->is_exception = true;
        call_ok(call);
    }
}

void run_client_getredir(struct call *call)
{
    resp_write_integer(call->out, tracking_redirect(call->session));
}

void run_client_trackinginfo(struct call *call)
{
    static const char *const modes[] = {
        [TRACKING_ALL] = NULL, [TRACKING_OPTIN] = "optin", [TRACKING_OPTOUT] = "optout", [TRACKING_BCAST] = "bcast"};
    const struct tracking *t = call->session->tracking;
    const char *flags[5];
    unsigned n = 0;

    flags[n++] = t != NULL ? "on" : "off";
    if (t != NULL && modes[t->scope.mode] != NULL) {
        flags[n++] = modes[t->scope.mode];
    }
    if (t != NULL && t->is_exception) {
        flags[n++] = t->scope.mode == TRACKING_OPTIN ? "caching-yes" : "caching-no";
    }
    if (t != NULL && t->own != NULL) {
        flags[n++] = "noloop";
    }
    if (t != NULL && t->redirect != 0 && t->to == NULL) {
        flags[n++] = "broken_redirect";
    }
    resp_write_map(call->out, call->proto, 3);
    resp_write_text(call->out, "flags");
    resp_write_set(call->out, call->proto, n);
    for (unsigned i = 0; i < n; i++) {
        resp_write_text(call->out, flags[i]);
    }
    resp_write_text(call->out, "redirect");
    resp_write_integer(call->out, tracking_redirect(call->session));
    resp_write_text(call->out, "prefixes");
    resp_write_array(call->out, t != NULL ? t->scope.n_prefixes : 0);
    for (unsigned i = 0; t != NULL && i < t->scope.n_prefixes; i++) {
        resp_write_bulk(call->out, t->scope.prefixes[i].iov_base, t->scope.prefixes[i].iov_len);
    }
}
