#include "cmd/lockstepd/session/describe.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/watch.h"

void client_flags(const struct session *s, char flags[CLIENT_FLAGS_BYTES])
{
    (void)snprintf(flags, CLIENT_FLAGS_BYTES, "%s%s%s%s%s%s%s%s%s", !list_empty(&s->monitor_link) ? "O" : "",
                   !list_empty(&s->subscriptions) ? "P" : "", s->in_multi ? "x" : "", session_is_blocked(s) ? "b" : "",
                   tracking_flags(s), s->closes ? "c" : "", s->settings.readonly ? "r" : "",
                   s->settings.no_evict ? "e" : "", s->settings.no_touch ? "T" : "");
    if (flags[0] == '\0') {
        (void)snprintf(flags, CLIENT_FLAGS_BYTES, "N");
    }
}

void client_describe(struct resp_buffer *out, struct session *s)
{
    struct conn *conn = s->conn;
    uint64_t now_ms = uv_now(s->owner->loop);
    uint64_t age_ms = now_ms - conn_created_ms(conn);
    size_t output = conn_output_bytes(conn);
    const size_t queued = multi_bytes(s) + watch_bytes(s);
    unsigned n_watches;
    (void)watch_keys(s, &n_watches);
    const unsigned *subs = s->n_subscriptions;
    char flags[CLIENT_FLAGS_BYTES];
    client_flags(s, flags);
    buffer_printf(out, "id=%" PRIu64 " addr=%s laddr=%s fd=%d name=", conn_id(conn), conn_peer_name(conn),
                  conn_local_name(conn), conn_fd(conn));
    resp_buffer_append(out, s->name != NULL ? s->name : "", s->name != NULL ? strlen(s->name) : 0);
    buffer_printf(out, " age=%" PRIu64 " idle=%" PRIu64 " flags=%s db=%u sub=%u psub=%u ssub=%u multi=%d",
                  age_ms / 1000, (now_ms - s->last_ms) / 1000, flags, s->settings.database, subs[SUBSCRIBE_CHANNEL],
                  subs[SUBSCRIBE_PATTERN], subs[SUBSCRIBE_SHARD], s->in_multi ? (int)multi_count(s) : -1);
    buffer_printf(out, " watch=%u qbuf=%zu qbuf-free=0 argv-mem=0 multi-mem=%zu rbs=0 rbp=0 obl=%zu oll=0 omem=%zu",
                  n_watches, conn_query_bytes(conn), queued, output, s->replies.waiting_bytes);
    buffer_printf(out, " tot-mem=%zu events=%s cmd=%s", conn_memory(conn), output > 0 ? "rw" : "r",
                  s->last != NULL ? s->last->name : "NULL");
    buffer_printf(out, " user=%s redir=%" PRId64 " resp=%d pending=%u capa=%s lib-name=", s->login.user->name,
                  tracking_redirect(s), s->settings.proto, s->replies.n_pending, s->takes_redirects ? "r" : "");
    resp_buffer_append(out, s->lib_name != NULL ? s->lib_name : "", s->lib_name != NULL ? strlen(s->lib_name) : 0);
    resp_buffer_append(out, " lib-ver=", 9);
    resp_buffer_append(out, s->lib_version != NULL ? s->lib_version : "",
                       s->lib_version != NULL ? strlen(s->lib_version) : 0);
    resp_buffer_append(out, "\n", 1);
}
