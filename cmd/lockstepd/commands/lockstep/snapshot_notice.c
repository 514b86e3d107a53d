/* LOCKSTEP SNAPSHOT NOTE, REPOSITORIES and FORGET: the commands of node/backups/notices.h. They are part of SNAPSHOT so
 * that whoever may take backups may report them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/commands/lockstep/snapshot.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/backups/notices.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/wall_clock.h"

struct change_wait {
    struct wait wait; /* must be first */
    uint64_t change;
};

/* True if this node is in the first shard and is current. Otherwise replies with an error: a node that is cut off may
 * have an old list, and can't forward a change. */
static bool check_node(struct call *call)
{
    const struct sessions *owner = call->session->owner;
    const bool is_further = shard_uuid_is_further(group_uuid(owner->first_group));
    const struct shard *first = is_further ? shards_get(owner->shards, 0) : NULL;

    if (!is_further && group_is_current(owner->first_group)) {
        return true;
    }
    for (unsigned i = 0; first != NULL && i < first->n_members; i++) {
        const struct shard_member *m = &first->members[i];
        if (m->id == first->leader) {
            char host[sizeof m->host + 2];
            (void)snprintf(host, sizeof host, strchr(m->host, ':') != NULL ? "[%s]" : "%s", m->host);
            call_error(call, ERROR_NOTLEADER, m->id, host, m->port);
            return false;
        }
    }
    call_error(call, ERROR_TRYAGAIN);
    return false;
}

static bool read_location(struct call *call, struct known_repository *change)
{
    const struct iovec arg = call->argv[3];
    const bool ok = arg.iov_len > 0 && arg_text(arg, change->place, sizeof change->place);

    if (!ok) {
        call_error(call, "ERR a place has 1 to %u bytes, and no NUL", REPOSITORIES_LOCATION_BYTES - 1);
    }
    return ok;
}

static bool answer_cb(struct wait *wait, bool late)
{
    if (!late &&
        !notices_write_has_ended(wait->session->owner->services->notices, ((struct change_wait *)wait)->change)) {
        return false;
    }
    struct call call = wait_call(wait);
    call_ok(&call);
    return true;
}

static void submit(struct call *call, const struct known_repository *change)
{
    struct change_wait *w = calloc(1, sizeof *w);

    if (w == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    w->change = notices_change(call->session->owner->services->notices, change);
    w->wait = (struct wait){.answer = answer_cb, .release = wait_free, .deadline_ms = WAIT_NO_DEADLINE};
    session_wait(call->session, &w->wait);
}

void run_lockstep_snapshot_note(struct call *call)
{
    const uint64_t now_ms = wall_clock_us() / 1000;
    struct known_repository change = {0};
    char text[HISTORY_TEXT_BYTES];
    const uint64_t history = arg_text(call->argv[4], text, sizeof text) ? history_id_parse(text) : 0;
    uint64_t *const numbers[] = {&change.point_ms, &change.age_ms_max, &change.rehearsal_ms,
                                 &change.rehearsal_deadline_ms};
    bool ok = history != 0 || arg_is(call->argv[4], "0");

    for (unsigned i = 0; ok && i < sizeof numbers / sizeof numbers[0] && 5 + i < call->argc; i++) {
        int64_t number = 0;
        ok = arg_integer(call->argv[5 + i], &number) && number >= 0;
        *numbers[i] = (uint64_t)number;
    }
    if (!ok) {
        call_error(call, "ERR LOCKSTEP SNAPSHOT NOTE takes a place, a history id or 0, and two or four numbers from 0");
        return;
    }
    if (!read_location(call, &change) || !check_node(call)) {
        return;
    }
    if (!notices_is_own(call->session->owner->services->notices, history, change.point_ms)) {
        call_error(call, "ERR this restore point is of another history than the cluster: take a new backup");
        return;
    }
    change.point_ms = change.point_ms < now_ms ? change.point_ms : now_ms; /* a future one would mute the alert */
    change.rehearsal_ms = change.rehearsal_ms < now_ms ? change.rehearsal_ms : now_ms;
    submit(call, &change);
}

void run_lockstep_snapshot_forget(struct call *call)
{
    struct known_repository change = {.is_forgotten = true};

    if (!read_location(call, &change) || !check_node(call)) {
        return;
    }
    if (repositories_find(notices_list(call->session->owner->services->notices), change.place) == NULL) {
        call_error(call, "ERR no repository is known at this place: LOCKSTEP SNAPSHOT REPOSITORIES lists them");
        return;
    }
    submit(call, &change);
}

void run_lockstep_snapshot_repositories(struct call *call)
{
    const struct repositories *list = notices_list(call->session->owner->services->notices);
    unsigned n = 0;

    if (!check_node(call)) {
        return;
    }
    for (unsigned i = 0; i < list->n; i++) {
        n += !list->at[i].is_forgotten;
    }
    resp_write_array(call->out, n);
    for (const struct known_repository *r = list->at; r < list->at + list->n; r++) {
        if (!r->is_forgotten) {
            resp_write_array(call->out, 3);
            resp_write_bulk(call->out, r->place, strlen(r->place));
            resp_write_integer(call->out, (int64_t)r->point_ms);
            resp_write_integer(call->out, (int64_t)r->age_ms_max);
        }
    }
}
