/* READMODE: what this connection's reads promise. docs/reference/reads.md. */
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/reads/read_token.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/session.h"

/* Writes the revision: a number with one group, or with several a token, which READMODE session also accepts. */
static void write_revision(struct call *call)
{
    const struct session *s = call->session;
    char text[READ_TOKEN_GROUPS_MAX * READ_TOKEN_PART_BYTES + 1];
    unsigned len = 0;

    if (node_groups(s->owner->node) == 1) {
        resp_write_integer(call->out, (int64_t)s->first.exec.revision);
        return;
    }
    for (const struct session_part *part = &s->first; part != NULL; part = part->next) {
        struct read_token_part seen = {.revision = part->exec.revision};
        memcpy(seen.uuid, group_uuid(part->group), sizeof seen.uuid);
        if (!merge_group_is_foreign(s->owner->node, part->group)) {
            len += read_token_write(&seen, len == 0, text + len);
        }
    }
    resp_write_bulk(call->out, text, len);
}

/* The newest revision that the session has seen is known once its earlier commands have been answered. */
static void report_cb(struct wait *wait)
{
    const struct session *s = wait->session;
    struct call call = wait_call(wait);

    resp_write_map(call.out, call.proto, 3);
    call_bulk_text(&call, "mode");
    call_bulk_text(&call, read_mode_name(s->read_mode));
    call_bulk_text(&call, "max-ms");
    if (s->read_mode == EXEC_STALE && s->stale_max_us > 0) {
        resp_write_integer(call.out, (int64_t)(s->stale_max_us / 1000));
    } else {
        resp_write_null(call.out, call.proto);
    }
    call_bulk_text(&call, "revision");
    write_revision(&call);
    wait_end(wait);
}

void run_report(struct call *call)
{
    struct wait *wait = wait_new_for(call, sizeof *wait);

    if (wait != NULL) {
        wait->begin = report_cb;
        session_wait(call->session, wait);
    }
}

void run_readmode(struct call *call)
{
    struct session *s = call->session;
    struct read_mode mode;
    const char *error;

    if (call->argc == 1) {
        run_report(call);
        return;
    }
    if (read_mode_parse(call->argv + 1, call->argc - 1, &mode, &error) != call->argc - 1) {
        call_invalid(call, "%s", error);
        return;
    }
    if (parts_set_read_mode(s, &mode)) {
        s->settings.read_mode_is_chosen = true;
        call_ok(call);
    } else {
        call_error(call, "%s", ERROR_NO_MEMORY);
    }
}
