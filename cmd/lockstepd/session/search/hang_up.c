#include "cmd/lockstepd/session/search/hang_up.h"

#include "cmd/lockstepd/session/session.h"
#include "net/probe.h"

/* A query that ends sooner causes no probe. */
#define CHECK_MS 200u
/* A proxy that uses splice(2) passes on nothing after a probe. So clients that may only have half-closed are spared the
 * probe for this long, divided by their number. */
#define GRACE_MS 10000u

/* True if the last request is a query, and no request follows it. */
static bool ends_with_query(const struct session *s)
{
    return s->last != NULL && (s->last->row->categories & CATEGORY_SEARCH) != 0 &&
           (s->last->row->flags & COMMAND_READ) != 0 && conn_query_bytes(s->conn) == 0;
}

/* A client that half-closes, as `nc -N` does, ends its input right after its request. One that gives up does so later.
 */
static bool may_probe(const struct session *s)
{
    const uint64_t waited_ms = uv_now(s->owner->loop) - s->hang_up.ended_ms;

    return s->hang_up.ended_ms - s->last_ms >= CHECK_MS || waited_ms * s->owner->n_hang_ups >= GRACE_MS;
}

static void check_cb(struct timeout *timeout);

static void schedule(struct session *s)
{
    if (ends_with_query(s) && (s->replies.n_pending > 0 || s->wait != NULL)) {
        s->hang_up.timeout.fired = check_cb;
        timeout_set(&s->owner->timeouts, &s->hang_up.timeout, uv_now(s->owner->loop) + CHECK_MS);
    } else {
        hang_up_forget(s);
    }
}

/* Closing would drop earlier requests too, which may be writes. So the check waits until only the query is left. */
static void check_cb(struct timeout *timeout)
{
    struct session *s = LIST_OWNER(timeout, struct session, hang_up.timeout);

    if (ends_with_query(s) && s->replies.n_pending + (s->wait != NULL) == 1 && may_probe(s) &&
        conn_probe(s->conn, &s->hang_up.has_probed)) {
        conn_close(s->conn, "client closed connection");
    } else {
        schedule(s);
    }
}

void hang_up_watch(struct session *s)
{
    s->owner->n_hang_ups += !s->hang_up.is_counted;
    s->hang_up.is_counted = true;
    s->hang_up.ended_ms = uv_now(s->owner->loop);
    schedule(s);
}

void hang_up_forget(struct session *s)
{
    s->owner->n_hang_ups -= s->hang_up.is_counted;
    s->hang_up.is_counted = false;
    timeout_clear(&s->owner->timeouts, &s->hang_up.timeout);
}
