#include "cmd/lockstepd/session/messages/push.h"

#include "cmd/lockstepd/session/client_memory.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/remote.h"

int push_proto(const struct session *to)
{
    return to->remote != NULL ? 3 : to->settings.proto;
}

struct resp_buffer *push_body(struct shared **body)
{
    static struct resp_buffer nowhere = {.failed = true};

    *body = *body != NULL ? *body : shared_new();
    return *body != NULL ? &(*body)->bytes : &nowhere;
}

void push_send(struct session *to, const struct push_head *head, struct shared *body)
{
    client_memory_check(to->owner);
    if (conn_is_closing(to->conn)) {
        return;
    }
    const struct reply_position place = replies_reserve(to);

    if (body == NULL || body->bytes.failed) {
        conn_close(to->conn, "out of memory");
        return;
    }
    if (to->remote != NULL) { /* a remote session gets only invalidations */
        remote_invalidate(to->remote, (struct iovec){body->bytes.data, body->bytes.len});
        return;
    }
    if (head != NULL) {
        resp_write_push(place.out, push_proto(to), head->n);
        resp_write_text(place.out, head->word);
        if (head->second.iov_base != NULL) {
            resp_write_bulk(place.out, head->second.iov_base, head->second.iov_len);
        }
    }
    if (!place.waits) {
        conn_write_shared(to->conn, body);
        return;
    }
    resp_buffer_append(place.out, body->bytes.data, body->bytes.len);
    replies_written(to, &place);
    conn_count(to->conn); /* the per-client copies count towards maxmemory-clients */
}
