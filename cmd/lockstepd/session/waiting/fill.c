#include "cmd/lockstepd/session/waiting/fill.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/messages/listen.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/util/name_hash.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "store/fill.h"

struct fillers {
    struct sessions *sessions;
    const struct store_command *look;
    struct buckets missing;
    struct listening listening;
};

/* A key for which clients of this node wait. */
struct missing {
    struct hashed place;
    struct fillers *all;
    struct list clients; /* struct filler, the oldest first */
    struct filler *asks; /* the client that asks for the lease, or NULL */
    struct timeout lease_ends;
    unsigned database;
    struct iovec name; /* the bytes follow this struct */
};

struct filler {
    struct wait wait; /* must be first */
    struct list link;
    struct missing *missing;
    bool looks_for_all; /* this client reads the key for all: once it knows the lease's length, the others need not */
    bool asks;          /* this client's next request asks for the lease */
};

/* --- Whose turn it is --------------------------------------------------------------------------------------------- */

/* Call when no client asks for the lease any more, or the lease has ended. Wakes one client to read the key again, and
 * those that only wait to learn whether another client got the lease. */
static void wake_next(struct missing *m)
{
    bool found = false;

    for (struct list *l = m->clients.next; l != &m->clients; l = l->next) {
        struct filler *f = LIST_OWNER(l, struct filler, link);
        if (f->wait.state == WAIT_PARKED && (!f->wait.is_blocking || !found)) {
            f->looks_for_all = f->wait.is_blocking;
            found = found || f->wait.is_blocking;
            wait_go(&f->wait);
        }
    }
}

static void lease_ends_cb(struct timeout *timeout)
{
    wake_next(LIST_OWNER(timeout, struct missing, lease_ends));
}

static struct missing *missing_find(const struct fillers *all, unsigned database, struct iovec name, uint64_t hash)
{
    for (struct hashed *at = buckets_first(&all->missing, hash); at != NULL; at = buckets_next(&all->missing, at)) {
        struct missing *m = LIST_OWNER(at, struct missing, place);
        if (m->database == database && arg_equal(m->name, name)) {
            return m;
        }
    }
    return NULL;
}

static void wake_clients(void *ctx, struct hashed *place)
{
    const struct missing *m = LIST_OWNER(place, struct missing, place);

    (void)ctx;
    for (struct list *l = m->clients.next; l != &m->clients; l = l->next) {
        wait_wake(&LIST_OWNER(l, struct filler, link)->wait);
    }
}

void fillers_wake_all(struct fillers *all)
{
    buckets_each(&all->missing, wake_clients, NULL);
}

static void changed_cb(void *ctx, struct group *group, const struct store_change *change)
{
    const struct fillers *all = ctx;
    struct missing *m;

    (void)group;
    if (change->event == STORE_EVENT_FILL && !change->removed) {
        return; /* another client has the lease: its value will come */
    }
    if (change->message.iov_base != NULL) {
        return; /* a pub/sub message changes no key */
    }
    if (change->name.iov_base != NULL) {
        m = missing_find(all, change->database, change->name, name_hash(change->name, 0));
        if (m != NULL) {
            wake_clients(NULL, &m->place);
        }
        return;
    }
    buckets_each(&all->missing, wake_clients, NULL);
}

/* --- Waiting ------------------------------------------------------------------------------------------------------ */

/* Adds an entry for the key. Returns NULL if memory is exhausted. */
static struct missing *missing_new(struct fillers *all, unsigned database, struct iovec name, uint64_t hash)
{
    struct missing *m = calloc(1, sizeof *m + name.iov_len);

    if (m != NULL) {
        *m = (struct missing){.all = all, .database = database, .name = {m + 1, name.iov_len}};
        if (name.iov_len > 0) {
            memcpy(m->name.iov_base, name.iov_base, name.iov_len);
        }
        m->lease_ends.fired = lease_ends_cb;
        list_init(&m->clients);
        buckets_add(&all->missing, &m->place, hash);
    }
    return m;
}

static bool enter(struct filler *f)
{
    struct fillers *all = f->wait.session->owner->fillers;
    const struct iovec name = f->wait.argv[1];
    const unsigned database = f->wait.session->settings.database;
    const uint64_t hash = name_hash(name, 0);

    f->missing = missing_find(all, database, name, hash);
    if (f->missing == NULL) {
        f->missing = missing_new(all, database, name, hash);
    }
    if (f->missing != NULL) {
        list_push(&f->missing->clients, &f->link);
        listen_begin(&all->listening, all->sessions->node);
    }
    return f->missing != NULL;
}

static void leave(struct filler *f)
{
    struct missing *m = f->missing;
    struct fillers *all = m->all;
    const bool was_asking = m->asks == f;

    list_remove(&f->link);
    listen_end(&all->listening, all->sessions->node);
    m->asks = was_asking ? NULL : m->asks;
    if (list_empty(&m->clients)) {
        timeout_clear(&all->sessions->timeouts, &m->lease_ends);
        buckets_remove(&all->missing, &m->place);
        free(m);
    } else if (was_asking || f->looks_for_all) {
        wake_next(m);
    }
}

static void release_cb(struct wait *wait)
{
    struct filler *f = (struct filler *)wait;

    if (f->missing != NULL) {
        leave(f);
    }
    wait_free(wait);
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* What the store has replied to a GETFILL, or to an internal read. */
struct outcome {
    struct reply_element value; /* the key's value, or an error */
    int64_t number;             /* GETFILL's token, or for an internal read the number described in store/fill.h */
};

static struct outcome outcome_read(struct reply_view reply)
{
    struct outcome outcome = {.value = reply.first};
    struct reply_element number;

    if (reply.first.kind == REPLY_ARRAY) {
        reply_next(&reply.rest, &outcome.value);
        reply_next(&reply.rest, &number);
        outcome.number = number.integer;
    }
    return outcome;
}

static void answer(const struct call *call, const struct outcome *outcome, int64_t token)
{
    if (outcome->value.kind == REPLY_ERROR) {
        const struct iovec text = outcome->value.text;
        resp_write_error(call->out, text.iov_base, text.iov_len);
        return;
    }
    resp_write_array(call->out, 2);
    if (outcome->value.kind == REPLY_BULK) {
        resp_write_bulk(call->out, outcome->value.text.iov_base, outcome->value.text.iov_len);
    } else {
        resp_write_null(call->out, call->proto);
    }
    resp_write_integer(call->out, token);
}

static void end_with(struct filler *f, const struct outcome *outcome, int64_t token)
{
    const struct call call = wait_call(&f->wait);

    answer(&call, outcome, token);
    wait_end(&f->wait);
}

/* True if the request was not executed, and will be retried. */
static bool is_for_later(const struct wait *wait)
{
    return wait->is_blocking && !wait->late && wait_refusal(wait->outcome) != NULL;
}

/* --- Asking ------------------------------------------------------------------------------------------------------- */

/* True if this result of an internal read is the client's answer, whatever other clients do. */
static bool is_final(const struct outcome *outcome)
{
    const bool has_value = outcome->value.kind == REPLY_BULK;

    return outcome->value.kind == REPLY_ERROR || outcome->number == STORE_FILL_NOT_NEEDED ||
           (has_value && outcome->number > 0);
}

static void value_read_cb(struct wait *wait, struct reply_view *reply)
{
    struct filler *f = (struct filler *)wait;
    struct sessions *owner = wait->session->owner;
    struct missing *m = f->missing;
    const struct outcome outcome = outcome_read(*reply);

    if (is_for_later(wait)) {
        wait_retry(wait, wait->event == WAIT_CHANGED);
    } else if (is_final(&outcome)) {
        end_with(f, &outcome, 0);
    } else if (outcome.number == STORE_FILL_FREE && m->asks == NULL) {
        m->asks = f;
        f->asks = true;
        f->looks_for_all = false;
        wait_go(&f->wait);
    } else if (outcome.value.kind == REPLY_BULK) {
        end_with(f, &outcome, 0); /* the old value will do */
    } else if (outcome.number == STORE_FILL_FREE && !f->wait.late) {
        f->looks_for_all = false; /* another wake-up follows once the lease has a holder */
        wait_park(wait, wait->event == WAIT_CHANGED);
    } else if (f->wait.error != NULL) {
        wait_fail(wait, wait->error);
    } else if (f->wait.late || !f->wait.is_blocking) {
        end_with(f, &outcome, 0); /* no value: somebody else fills the key */
    } else {
        f->looks_for_all = false;
        if (outcome.number > 0) {
            timeout_set(&owner->timeouts, &m->lease_ends, uv_now(owner->loop) + (uint64_t)outcome.number + 1);
        }
        wait_park(wait, wait->event == WAIT_CHANGED);
    }
}

/* Handles the reply to a request for the lease, and retries if a blocking client did not get it. The lease may have
 * ended a moment ago by this node's clock, but not yet by the cluster's. */
static void lease_reply_cb(struct wait *wait, struct reply_view *reply)
{
    struct filler *f = (struct filler *)wait;
    const struct outcome outcome = outcome_read(*reply);
    const bool has_lost = outcome.value.kind == REPLY_NULL && outcome.number == 0;

    if (is_for_later(wait) || (has_lost && wait->is_blocking && !wait->late)) {
        f->missing->asks = NULL;
        wait_retry(wait, wait->event == WAIT_CHANGED);
        wake_next(f->missing);
    } else {
        end_with(f, &outcome, outcome.number);
    }
}

static void try_cb(struct wait *wait)
{
    struct filler *f = (struct filler *)wait;
    struct session *s = wait->session;
    const char *error = wait->error != NULL ? wait->error : permissions_check_deferred(s, wait->argv, wait->argc);
    const struct wait_request question = {.reader = f->asks ? lease_reply_cb : value_read_cb,
                                          .command =
                                              f->asks ? store_command_find("GETFILL", 7) : s->owner->fillers->look,
                                          .argv = wait->argv,
                                          .argc = wait->argc,
                                          .is_internal_read = !f->asks};

    if (error != NULL) {
        wait_fail(wait, error);
        return;
    }
    f->asks = false;
    tracking_read_again(s, question.command, wait->argv, wait->argc); /* the key's change has ended its tracking */
    wait_ask(wait, &question);
}

static void begin_cb(struct wait *wait)
{
    wait->error = enter((struct filler *)wait) ? NULL : ERROR_NO_MEMORY;
}

/* --- The command -------------------------------------------------------------------------------------------------- */

/* Answers from this node's replica, which suffices for most calls. Returns false if the client has to wait. */
static bool answer_at_once(const struct call *call)
{
    struct session *s = call->session;
    struct reply_record record;

    if (s->replies.n_pending > 0 || s->settings.reply_mode != SESSION_REPLY_ON) {
        return false;
    }
    reply_record_init(&record);
    bool answered = executor_read_local(s->at->executor, &s->at->exec, s->owner->fillers->look, call->argv, call->argc,
                                        &record.reply) &&
                    !record.failed;
    if (answered) {
        const struct outcome outcome = outcome_read(reply_view_of(&record));
        answered = is_final(&outcome);
        if (answered) {
            answer(call, &outcome, 0);
        }
    }
    reply_record_fini(&record);
    return answered;
}

void run_getfill(struct call *call)
{
    struct session *s = call->session;

    if (redirect_refuses(s, call->command->row, call->argv, call->argc, call->out) || answer_at_once(call)) {
        return;
    }
    struct wait *wait = wait_new_for(call, sizeof(struct filler));
    if (wait == NULL) {
        return;
    }
    (void)wait_set_blocking(wait, call->command->row); /* the store reports an invalid timeout */
    wait->begin = begin_cb;
    wait->run = try_cb;
    wait->release = release_cb;
    wait->bytes += sizeof(struct missing) + call->argv[1].iov_len;
    session_wait(s, wait);
    wait_go_now(wait);
}

struct fillers *fillers_new(struct sessions *sessions)
{
    struct fillers *all = calloc(1, sizeof *all);

    if (all != NULL) {
        all->sessions = sessions;
        all->look = store_command_find(STORE_FILL_PROBE, strlen(STORE_FILL_PROBE));
        all->listening = (struct listening){.changed = changed_cb, .ctx = all};
    }
    return all;
}

void fillers_free(struct fillers *all)
{
    assert(all == NULL || all->listening.n == 0);
    if (all != NULL) {
        buckets_fini(&all->missing);
        free(all);
    }
}
