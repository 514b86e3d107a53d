#include "cmd/lockstepd/session/replies.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "cmd/lockstepd/session/audit.h"
#include "cmd/lockstepd/session/client_memory.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/remote.h"
#include "cmd/lockstepd/session/submit.h"
#include "cmd/lockstepd/util/account.h"
#include "store/request_ids.h"

/* One command or transaction that the executor has. */
struct pending {
    struct exec_request request; /* must be the first member */
    struct session *session;
    struct resp_buffer after; /* replies of the node itself that came after this request */
    replies_reader *reader;
    uint32_t logins;      /* login.changes when the request was sent */
    bool owns_data;       /* request.data is freed with the request */
    bool mute;            /* CLIENT REPLY OFF or SKIP */
    struct store_tag tag; /* for request.tag */
};

struct reply_view reply_view_of(const struct reply_record *record)
{
    struct reply_view view;

    assert(!record->failed);
    reply_reader_init(&view.whole, record->data, record->len);
    view.rest = view.whole;
    reply_next(&view.rest, &view.first);
    return view;
}

void replies_render(struct reply_reader *reader, struct resp_buffer *out, int proto)
{
    struct render render;

    render_init(&render, out, proto);
    reply_play(reader, &render.reply);
}

/* --- What the executor calls -------------------------------------------------------------------------------------- */

static struct store_reply *begin_cb(struct exec_request *request)
{
    const struct pending *p = (struct pending *)request;
    struct session *s = p->session;

    if (p->reader != NULL) {
        return &s->replies.record.reply;
    }
    if (p->mute) {
        return NULL;
    }
    render_init(&s->render, conn_output(s->conn), p->request.proto);
    s->render.errors = &s->owner->errors;
    return &s->render.reply;
}

static void raw_cb(struct exec_request *request, const void *bytes, size_t len)
{
    const struct pending *p = (struct pending *)request;

    if (p->reader != NULL) { /* the reply has come from the router */
        p->session->replies.record.failed = !render_read(&p->session->replies.record, bytes, len);
        return;
    }
    error_counts_reply(&p->session->owner->errors, p->session->owner->errors.total, bytes, len);
    if (!p->mute) {
        conn_write(p->session->conn, bytes, len);
    }
}

static void pause_cb(struct exec_request *request)
{
    const struct pending *p = (struct pending *)request;
    struct session *s = p->session;

    if (p->reader != NULL) {
        s->replies.record.max = s->owner->config->client_output_bytes;
    } else if (s->conn != NULL && !p->mute) {
        conn_cork(s->conn);
        s->replies.held = true;
    }
}

static bool go_on_cb(struct exec_request *request)
{
    const struct pending *p = (struct pending *)request;

    return p->reader != NULL ? !p->session->replies.record.failed : p->session->conn != NULL;
}

/* True if replies wait in `after`, or one was lost for lack of memory. */
static bool has_after(const struct pending *p)
{
    return p->after.capacity > 0 || p->after.failed;
}

static inline void pending_free(struct block_pool *spare, struct pending *p)
{
    if (has_after(p)) {
        resp_buffer_fini(&p->after);
    }
    if (p->owns_data) {
        free(p->request.data);
    }
    block_pool_put(spare, p);
}

void replies_drop_waiting(struct session *s)
{
    struct resp_buffer *waiting = s->replies.youngest != NULL ? &s->replies.youngest->after : s->replies.behind;

    if (waiting != NULL) {
        s->replies.waiting_bytes -= min_u64(waiting->len, s->replies.waiting_bytes);
        resp_buffer_fini(waiting);
        waiting->failed = true;
    }
}

void replies_closed(struct session *s)
{
    if (s->replies.held) { /* the rest of the reply goes nowhere */
        s->replies.held = false;
        s->owner->nowhere.failed = true;
        s->render.out = &s->owner->nowhere;
    }
}

static void read_reply(struct session *s, const struct pending *p)
{
    struct sessions *owner = s->owner;
    struct resp_buffer *out = p->mute ? &owner->scratch : conn_output(s->conn);
    const uint64_t errors_before = owner->errors.total;
    const size_t begin = out->len;

    if (s->replies.record.failed) {
        p->reader(s, NULL, p->request.data, out);
    } else {
        struct reply_view reply = reply_view_of(&s->replies.record);
        p->reader(s, &reply, p->request.data, out);
    }
    if (out->len > begin) {
        error_counts_reply(&owner->errors, errors_before, out->data + begin, out->len - begin);
    }
    reply_record_fini(&s->replies.record);
    resp_buffer_clear(&owner->scratch);
}

/* Writes buffered replies to the connection. */
static void write_waiting(struct session *s, const struct resp_buffer *replies)
{
    if (replies->failed) {
        conn_close(s->conn, replies->full ? "output buffer limit reached" : "out of memory");
        return;
    }
    if (s->remote != NULL) {
        remote_release(s->remote, (struct iovec){replies->data, replies->len});
    } else {
        conn_write(s->conn, replies->data, replies->len);
    }
    s->replies.waiting_bytes -= replies->len;
}

/* Passes on the replies that waited for a request which has now ended. */
static void write_after(struct session *s, const struct pending *p)
{
    struct resp_buffer *behind = s->replies.behind;

    if (behind != NULL && !p->after.failed) {
        resp_buffer_append(behind, p->after.data, p->after.len);
    } else {
        write_waiting(s, &p->after);
    }
}

void replies_wait(struct session *s, struct resp_buffer *behind)
{
    s->replies.behind = behind;
}

/* Called when a request has ended. Resumes a session that was paused for its pending requests, if few enough are
 * left. */
static void unpause_if_drained(struct session *s)
{
    const struct replies *r = &s->replies;

    if ((s->paused & SESSION_PAUSE_REPLIES) != 0 && r->n_pending <= REPLIES_PENDING_MAX / 2 &&
        r->waiting_bytes <= REPLIES_WAITING_BYTES_MAX / 2) {
        session_unpause(s, SESSION_PAUSE_REPLIES);
    }
    if ((s->paused & SESSION_PAUSE_BUDGET) != 0 &&
        (r->n_pending == 0 ||
         !(unanswered_are_many(&s->owner->unanswered) || exec_session_must_pause(&s->at->exec, true)))) {
        session_unpause(s, SESSION_PAUSE_BUDGET);
    }
}

void replies_resume(struct session *s)
{
    struct resp_buffer *behind = s->replies.behind;

    if (behind != NULL) {
        s->replies.behind = NULL;
        write_waiting(s, behind);
        resp_buffer_fini(behind);
        unpause_if_drained(s);
    }
}

static void end_cb(struct exec_request *request)
{
    struct pending *p = (struct pending *)request;
    struct session *s = p->session;
    struct replies *r = &s->replies;

    assert(r->n_pending > 0);
    if (request->trace != NULL) {
        trace_end(request->trace);
    }
    if (request->clears != 0) {
        audit_script(s, request->clears,
                     p->logins == s->login.changes && s->conn != NULL); /* else its user may be gone */
    }
    if ((request->clears & EXEC_NO_READS) != 0 && p == r->youngest) {
        tracking_read_nothing(s);
    }
    s->owner->unanswered.n--;
    if (--r->n_pending == 0) {
        assert(p == r->youngest);
        r->youngest = NULL;
    }
    if (s->conn == NULL) {
        reply_record_fini(&r->record); /* it may hold a reply from before the client left */
        pending_free(&s->owner->spare, p);
        session_release(s);
        return;
    }
    if (r->held) {
        r->held = false;
        conn_uncork(s->conn);
    }
    if (s->remote != NULL) {
        remote_request_ended(s->remote, (enum exec_outcome)request->outcome);
    }
    if (p->reader != NULL) {
        read_reply(s, p);
    }
    if (s->remote != NULL) {
        remote_flush(s->remote);
    }
    if (has_after(p)) {
        write_after(s, p);
    }
    pending_free(&s->owner->spare, p);
    client_memory_check(s->owner);
    if (s->paused != 0) {
        unpause_if_drained(s);
    }
    if (r->n_pending == 0) {
        session_answered(s);
    }
}

/* --- What sessions call ------------------------------------------------------------------------------------------- */

static void count_request(struct sessions *owner)
{
    struct unanswered *u = &owner->unanswered;

    u->n++;
    if (++u->n_unasked == 0) {
        const uint64_t held = 2 * u->n * ACCOUNT_REQUEST_BYTES; /* they may take their memory only later */
        u->is_refused = u->n > UNANSWERED_MIN && !account_grants(owner->config->account, held, 0);
    }
}

struct exec_request *replies_expect(struct session *s, replies_reader *reader)
{
    static const struct exec_request_ops ops = {begin_cb, raw_cb, pause_cb, go_on_cb, end_cb, NULL};
    struct replies *r = &s->replies;
    struct pending *p = s->conditions == 0 || submit_reserve(s) ? block_pool_get(&s->owner->spare, sizeof *p) : NULL;

    if (p == NULL) {
        sampler_routed(&s->owner->observer.sampler);
        return NULL;
    }
    exec_request_init(&p->request, &ops, s->settings.proto);
    p->request.reads_reply = reader != NULL;
    p->request.reach = !s->is_routed ? EXEC_REACH_SHARD : s->remote != NULL ? remote_reach(s->remote) : EXEC_REACH_SLOT;
    p->after = (struct resp_buffer){.len = 0};
    p->session = s;
    p->owns_data = false;
    p->reader = reader;
    p->request.trace = sampler_take(&s->owner->observer.sampler);
    p->logins = s->login.changes;
    p->mute = s->settings.reply_mode != SESSION_REPLY_ON;
    if (s->remote != NULL && remote_tag(s->remote)->tunnel != 0) {
        p->tag = *remote_tag(s->remote);
        p->request.tag = &p->tag;
    }
    r->youngest = p;
    count_request(s->owner);
    if (++r->n_pending >= REPLIES_PENDING_MAX) {
        session_pause(s, SESSION_PAUSE_REPLIES);
    }
    return &p->request;
}

void replies_give_data(struct exec_request *request, void *data)
{
    request->data = data;
    ((struct pending *)request)->owns_data = true;
}

struct reply_position replies_next(struct session *s)
{
    struct resp_buffer *waiting = s->replies.youngest != NULL ? &s->replies.youngest->after : s->replies.behind;
    struct resp_buffer *out = waiting != NULL ? waiting : conn_output(s->conn);

    return (struct reply_position){.out = out, .begin = out->len, .waits = waiting != NULL};
}

struct reply_position replies_reserve(struct session *s)
{
    return s->remote != NULL ? (struct reply_position){.out = remote_reply_buffer(s->remote)} : replies_next(s);
}

void replies_written(struct session *s, const struct reply_position *position)
{
    if (position->waits) {
        s->replies.waiting_bytes += position->out->len - position->begin;
        if (s->replies.waiting_bytes > REPLIES_WAITING_BYTES_MAX) {
            session_pause(s, SESSION_PAUSE_REPLIES);
        }
        if (s->replies.waiting_bytes > s->owner->config->client_output_bytes) { /* push messages ignore the pause */
            conn_close(s->conn, "output buffer limit reached");
        }
    } else if (s->remote != NULL) {
        remote_written(s->remote);
    }
}

void replies_error(struct session *s, const char *text)
{
    const struct reply_position position = replies_reserve(s);

    if (s->settings.reply_mode == SESSION_REPLY_ON) {
        resp_write_error(position.out, text, strlen(text));
        replies_written(s, &position);
    }
}
