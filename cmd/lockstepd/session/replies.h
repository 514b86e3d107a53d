/* The order of a session's replies.
 *
 * The executor answers commands of the store in the order in which they were submitted. The reply to the oldest request
 * is written straight into the connection's output. Commands that the node answers by itself are executed at once. If
 * requests are still with the executor, the replies to these commands wait for them. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_REPLIES_H
#define LOCKSTEP_LOCKSTEPD_SESSION_REPLIES_H

#include "cmd/lockstepd/executor/request.h"
#include "net/resp.h"
#include "store/reply_record.h"

struct session;

/* These limits apply per session. Above either, the connection is not read until both are down to half. */
#define REPLIES_PENDING_MAX 4096u
#define REPLIES_WAITING_BYTES_MAX ((size_t)1024 * 1024) /* for replies that wait for earlier requests */

struct replies {
    /* public, read only */
    unsigned n_pending;       /* unfinished requests; the executor has their queue */
    struct pending *youngest; /* the last of those requests; NULL: there are none */
    size_t waiting_bytes;
    struct resp_buffer *behind; /* buffers output that follows a half-written reply (replies_wait), or NULL */
    struct reply_record record; /* the reply for a replies_reader */
    bool held; /* the reply to the oldest request is half written, and the connection's output waits for the rest */
};

/* The unfinished requests of all sessions, which are one holder in the node's account. Each takes far more memory than
 * the arguments of a small command do. */
#define UNANSWERED_MIN 512u
struct unanswered {
    size_t n;
    uint8_t n_unasked; /* the account is asked when this wraps */
    bool is_refused;
};

/* True if sessions should have only one request at a time, for lack of memory. */
static inline bool unanswered_are_many(const struct unanswered *u)
{
    return u->is_refused && u->n > UNANSWERED_MIN;
}

/* A recorded reply whose first element has been read. Borrows the record. */
struct reply_view {
    struct reply_element first;
    struct reply_reader whole, rest; /* `rest` is positioned after `first` */
};
/* Returns a view of a record, which must not have failed. */
struct reply_view reply_view_of(const struct reply_record *record);
/* Write the reader's next reply, with all elements inside it, as RESP. */
void replies_render(struct reply_reader *reader, struct resp_buffer *out, int proto);

/* A callback that receives the reply to a finished request in the client's stead, and writes the client's reply.
 * `reply` is NULL if there was no memory for it. `data` is exec_request.data. */
typedef void replies_reader(struct session *session, struct reply_view *reply, void *data, struct resp_buffer *out);

/* Creates a request for submit.h, whose reply is next in order. The reply goes to `reader`, or to the client if that is
 * NULL. Returns NULL if out of memory. */
struct exec_request *replies_expect(struct session *session, replies_reader *reader);
/* Takes `data`, which is freed when the request has ended. */
void replies_give_data(struct exec_request *request, void *data);

/* Frees the newest output that waits for earlier replies, for a connection that is being closed. */
void replies_drop_waiting(struct session *session);
/* Call when the connection closes. */
void replies_closed(struct session *session);

/* Call when writing a finished request's reply takes several loop iterations. Until replies_resume, later output is
 * buffered in `behind`, which must be empty and is borrowed. */
void replies_wait(struct session *session, struct resp_buffer *behind);
/* Call when the reply has been written, or the connection closes. Frees what `behind` holds. */
void replies_resume(struct session *session);

/* --- Replies of the node itself ----------------------------------------------------------------------------------- */

/* Where a reply of the node itself goes. */
struct reply_position {
    struct resp_buffer *out;
    bool waits; /* an earlier request is pending; else `out` is the connection's */
    /* private */
    size_t begin; /* the offset of the reply in `out` */
};
/* Reserve the next position in the order of replies. Call replies_written after writing the reply. */
struct reply_position replies_reserve(struct session *session);
void replies_written(struct session *session, const struct reply_position *position);
/* The same as replies_reserve, for a remote session that adds the header by itself. */
struct reply_position replies_next(struct session *session);
/* Write an error as the next reply, unless replies are off. */
void replies_error(struct session *session, const char *text);

/* Returns the text of a rendered error reply, or a null iovec for any other reply. */
static inline struct iovec replies_error_text(struct iovec reply)
{
    char *text = reply.iov_base;

    return reply.iov_len > 1 && text[0] == '-' ? (struct iovec){text + 1, reply.iov_len - 1} : (struct iovec){0};
}

#endif
