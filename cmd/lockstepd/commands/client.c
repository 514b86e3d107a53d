/* CLIENT: a connection's name, and its settings. LIST and KILL are in client_filter.c. */
#include "cmd/lockstepd/session/describe.h"
#include "cmd/lockstepd/session/session.h"

void run_client_id(struct call *call)
{
    resp_write_integer(call->out, (int64_t)conn_id(call->session->conn));
}

void run_client_setname(struct call *call)
{
    if (call_check_client_name(call, call->argv[2])) {
        session_set_text(&call->session->name, call->argv[2]);
        call_ok(call);
    }
}

void run_client_getname(struct call *call)
{
    if (call->session->name == NULL) {
        resp_write_null(call->out, call->proto);
    } else {
        call_bulk_text(call, call->session->name);
    }
}

void run_client_setinfo(struct call *call)
{
    bool is_name = arg_is(call->argv[2], "lib-name");
    char attribute[64];
    (void)arg_text(call->argv[2], attribute, sizeof attribute);
    if (!is_name && !arg_is(call->argv[2], "lib-ver")) {
        call_error(call, "ERR Unrecognized option '%s'", attribute);
    } else if (!arg_is_printable(call->argv[3]) || call->argv[3].iov_len > SESSION_NAME_MAX) {
        call_error(call, "ERR %s cannot contain spaces, newlines or special characters.",
                   is_name ? "lib-name" : "lib-ver");
    } else {
        session_set_text(is_name ? &call->session->lib_name : &call->session->lib_version, call->argv[3]);
        call_ok(call);
    }
}

void run_client_info(struct call *call)
{
    struct resp_buffer text;
    resp_buffer_init(&text);
    client_describe(&text, call->session);
    call_text(call, &text);
    resp_buffer_fini(&text);
}

/* Records the capability `redirect`, although no node has to send -REDIRECT, since every node accepts writes. Unknown
 * capabilities are ignored: they come from newer clients. */
void run_client_capa(struct call *call)
{
    for (unsigned i = 2; i < call->argc; i++) {
        call->session->takes_redirects = call->session->takes_redirects || arg_is(call->argv[i], "redirect");
    }
    call_ok(call);
}

static void set_switch(struct call *call, bool *field)
{
    bool on = arg_is(call->argv[2], "on");
    if (!on && !arg_is(call->argv[2], "off")) {
        call_syntax_error(call);
        return;
    }
    *field = on;
    call_ok(call);
}

void run_client_no_evict(struct call *call)
{
    set_switch(call, &call->session->settings.no_evict);
}

void run_client_no_touch(struct call *call)
{
    set_switch(call, &call->session->settings.no_touch);
}

void run_client_pipeline_order(struct call *call)
{
    const bool by_slot = arg_is(call->argv[2], "slot"), in_batches = arg_is(call->argv[2], "batch");
    if (!by_slot && !in_batches && !arg_is(call->argv[2], "connection")) {
        call_syntax_error(call);
        return;
    }
    call->session->settings.pipeline_order = by_slot      ? PIPELINE_ORDER_SLOT
                                             : in_batches ? PIPELINE_ORDER_BATCH
                                                          : PIPELINE_ORDER_CONNECTION;
    call->session->settings.pipeline_order_is_chosen = true;
    call_ok(call);
}

void run_client_reply(struct call *call)
{
    struct session *s = call->session;
    if (arg_is(call->argv[2], "on")) {
        s->settings.reply_mode = SESSION_REPLY_ON;
        call_ok(call);
    } else if (arg_is(call->argv[2], "off")) {
        s->settings.reply_mode = SESSION_REPLY_OFF;
    } else if (arg_is(call->argv[2], "skip")) {
        s->settings.reply_mode = s->settings.reply_mode == SESSION_REPLY_OFF ? SESSION_REPLY_OFF : SESSION_REPLY_SKIP;
    } else {
        call_syntax_error(call);
    }
    session_update_conditions(s);
}

void run_client_unblock(struct call *call)
{
    const bool with_error = call->argc == 4 && arg_is(call->argv[3], "error");
    int64_t id;
    if (call->argc > 4 || (call->argc == 4 && !with_error && !arg_is(call->argv[3], "timeout"))) {
        call_error(call, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        return;
    }
    if (!arg_integer(call->argv[2], &id)) {
        call_not_integer(call);
        return;
    }
    struct session *s = sessions_find(call->session->owner, (uint64_t)id);
    resp_write_integer(call->out, s != NULL && session_unblock(s, with_error));
}
