/* Renders replies of the store (store_reply_ops) as RESP bytes of one protocol version into a buffer. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_RENDER_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_RENDER_H

#include "cmd/lockstepd/errors/error_counts.h"
#include "net/resp.h"
#include "store/reply_record.h"
#include "store/store.h"

struct render {
    struct store_reply reply;    /* must be the first member: &render.reply is the sink */
    struct resp_buffer *out;     /* borrowed */
    int proto;                   /* 2 or 3 */
    struct error_counts *errors; /* optional: errors are counted there. NULL after render_init */
    /* If this is set, a long string is referenced here instead of copied. Set it only for a reply that is one string
     * which outlives the call. */
    struct iovec *long_string;
    /* private */
    unsigned n_open;
    size_t open[STORE_OPEN_MAX]; /* where the elements of open aggregates begin in `out` */
    size_t begin;                /* offset of the reply, as render_bytes counts */
    size_t moved;                /* bytes left behind by render_move, or referenced by `long_string` */
    size_t bulk_left;            /* bytes still missing from a string that is written in chunks */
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

/* Continue the reply in the buffer `out`, which starts with the old buffer's bytes from offset `begin` on. No open
 * aggregate may start before `begin`. */
void render_move(struct render *render, struct resp_buffer *out, size_t begin);
/* Returns the length of a sink's buffer, including bytes moved away, or 0 if the sink is NULL or not a renderer. */
static inline size_t render_bytes(const struct store_reply *reply)
{
    const struct render *render = (const struct render *)reply;
    return reply != NULL && reply->ops == &render_ops ? render->moved + render->out->len : 0;
}

/* Returns how many bytes of this reply have been written. */
size_t render_written(const struct render *render);
/* Remove the partial reply, so that another can be written. A buffer that has failed stays failed. */
void render_take_back(struct render *render);

/* Reverses rendering: records one whole reply that was written as RESP, of either version. A verbatim string becomes a
 * bulk string. Returns false if the reply is malformed or memory runs out. */
bool render_read(struct reply_record *record, const void *bytes, size_t len);

#endif
