/* Renders replies of the store (store_reply_ops) as RESP bytes of one protocol version into a buffer. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_RENDER_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_RENDER_H

#include "cmd/lockstepd/errors/error_counts.h"
#include "net/resp.h"
#include "store/reply_record.h"
#include "store/store.h"

struct render {
    struct store_reply reply;    /* first: &render.reply is the sink */
    struct resp_buffer *out;     /* borrowed */
    int proto;                   /* 2 or 3 */
    struct error_counts *errors; /* optional: errors are counted there. NULL after render_init */
    /* Optional, if the reply is one string that outlives the call: a long one is noted there, and not rendered. */
    struct iovec *long_string;
    /* private */
    unsigned n_open;
    size_t open[STORE_OPEN_MAX]; /* where the elements of open aggregates begin in `out` */
    size_t begin;                /* of the reply, as render_bytes counts */
    size_t moved;                /* by render_move, or to `long_string` */
    size_t bulk_left;            /* bytes that the string in pieces still lacks */
};
extern const struct store_reply_ops render_ops;

static inline void render_init(struct render *render, struct resp_buffer *out, int proto)
{
    render->reply.ops = &render_ops;
    render->out = out;
    render->proto = proto;
    render->n_open = 0;
    render->begin = out->len;
    render->moved = 0;
    render->errors = NULL;
    render->long_string = NULL;
}

/* The reply goes on in another buffer, which begins with the bytes of the old one from `begin` on. No aggregate was
 * opened before `begin`. */
void render_move(struct render *render, struct resp_buffer *out, size_t begin);
/* Bytes in the buffer behind a sink, as if it had never moved; 0 if the sink is of another kind, or NULL. */
static inline size_t render_bytes(const struct store_reply *reply)
{
    const struct render *render = (const struct render *)reply;
    return reply != NULL && reply->ops == &render_ops ? render->moved + render->out->len : 0;
}

/* Bytes of this reply so far. */
size_t render_written(const struct render *render);
/* Remove them, so that another reply can be given. A buffer that has failed stays so. */
void render_take_back(struct render *render);

/* The way back: record one whole reply that was written as RESP, of either version. A verbatim string becomes a bulk
 * string. False: malformed, or out of memory. */
bool render_read(struct reply_record *record, const void *bytes, size_t len);

#endif
