/* LOCKSTEP WARNINGS and LOCKSTEP OVERVIEW: the documents of console/document.h. */
#include <stdlib.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/console/document.h"
#include "cmd/lockstepd/session/session.h"

/* Replies with `text`, and takes ownership of it. */
static void reply(struct call *call, struct resp_buffer *text)
{
    if (text->failed) {
        call_error(call, "ERR out of memory");
    } else {
        resp_write_bulk(call->out, text->data, text->len);
    }
    resp_buffer_fini(text);
}

void run_lockstep_warnings(struct call *call)
{
    struct findings *found = findings_measure(call->session->owner);
    struct resp_buffer text = {.failed = found == NULL};

    if (found != NULL) {
        document_write_warnings(&text, &found->warnings, document_names_keys(call->session->login.user));
    }
    reply(call, &text);
    free(found);
}

void run_lockstep_overview(struct call *call)
{
    const struct document_permissions permissions = {.key_names = document_names_keys(call->session->login.user)};
    struct resp_buffer text = {0};

    document_write(&text, call->session->owner, &permissions);
    reply(call, &text);
}
