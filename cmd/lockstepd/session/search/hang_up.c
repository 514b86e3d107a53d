#include "cmd/lockstepd/session/search/hang_up.h"

#include "cmd/lockstepd/session/session.h"

#define CHECK_MS 200u

/* True if the last request is a query, and no request follows it. */
static bool ends_with_query(const struct session *s)
{
    return s->last != NULL && (s->last->row->categories & CATEGORY_SEARCH) != 0 &&
           (s->last->row->flags & COMMAND_READ) != 0 && conn_query_bytes(s->conn) == 0;
}

/* Closing would drop earlier requests too, which may be writes. So the check waits until only the query is left. */
static void check_cb(struct timeout *timeout)
{
    struct session *s = LIST_OWNER(timeout, struct session, hang_up);

    if (ends_with_query(s) && s->replies.n_pending + (s->wait != NULL) == 1 &&
        (s->owner->config->search_ends_at_eof || conn_is_broken(s->conn))) {
        conn_close(s->conn, "client closed connection");
    } else {
        hang_up_watch(s);
    }
}

void hang_up_watch(struct session *s)
{
    if (ends_with_query(s) && (s->replies.n_pending > 0 || s->wait != NULL)) {
        s->hang_up.fired = check_cb;
        timeout_set(&s->owner->timeouts, &s->hang_up, uv_now(s->owner->loop) + CHECK_MS);
    }
}

void hang_up_forget(struct session *s)
{
    timeout_clear(&s->owner->timeouts, &s->hang_up);
}
