#include "cmd/lockstepd/router/tunnel.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define WINDOW_BYTES ((uint64_t)512 * 1024)
#define CHUNK_BYTES_MAX ((size_t)64 * 1024) /* a tunnel sends at most this much before the next one may send */
#define FRAME_BYTES ((size_t)256 * 1024)    /* a frame ends with the chunk that exceeds this */
#define ROUNDS_MAX 4u                       /* limit on rounds of work in one loop iteration */

enum item_kind { ITEM_DATA = 1, ITEM_WINDOW, ITEM_CLOSE };

/* The header of an item in a frame. It is followed by `len` bytes: data, or a struct tunnel_end. */
struct wire_item {
    uint64_t id;
    uint64_t offset; /* stream offset of the data, or the end of the granted window */
    uint32_t len;
    uint8_t kind, is_from_opener, unused[2];
};
static_assert(sizeof(struct tunnel_frame) == 8, "wire format");
static_assert(sizeof(struct wire_item) == 24, "wire format");
static_assert(sizeof(struct tunnel_end) == 16, "wire format");

struct tunnel_peer {
    struct shard_peer name;
    struct hashed by_name;
    struct list link, due; /* in tunnels.peers and tunnels.due */
    struct list tunnels;
    struct list ready;        /* tunnels that have something to send */
    struct resp_buffer frame; /* a frame that the link has not taken yet */
    struct tunnel_frame announced;
};

struct tunnels {
    struct tunnels_config config;
    struct buckets by_id, by_name;
    struct list peers;
    struct list woken; /* tunnels whose `work` callback is due */
    struct list due;   /* peers that have something to send */
    struct deferred_call step;
    struct timeout retry; /* runs after a link was full */
    size_t n_accepted;
    const struct tunnel *reading; /* its owner's callback runs, and borrows its input */
    bool is_leaving, is_stopped;
};

/* --- Peers -------------------------------------------------------------------------------------------------------- */

static uint64_t hash_of(struct shard_peer name)
{
    return name.id * (STORE_SHARDS_MAX + 1) + name.shard;
}

static struct tunnel_peer *peer_find(const struct tunnels *all, struct shard_peer name)
{
    for (struct hashed *at = buckets_first(&all->by_name, hash_of(name)); at != NULL;
         at = buckets_next(&all->by_name, at)) {
        struct tunnel_peer *peer = LIST_OWNER(at, struct tunnel_peer, by_name);
        if (peer->name.shard == name.shard && peer->name.id == name.id) {
            return peer;
        }
    }
    return NULL;
}

/* Returns the peer's entry, which is created if necessary, or NULL if memory runs out. */
static struct tunnel_peer *peer_get(struct tunnels *all, struct shard_peer name)
{
    struct tunnel_peer *peer = peer_find(all, name);

    if (peer == NULL && (peer = calloc(1, sizeof *peer)) != NULL) {
        peer->name = name;
        list_init(&peer->due);
        list_init(&peer->tunnels);
        list_init(&peer->ready);
        list_push(&all->peers, &peer->link);
        buckets_add(&all->by_name, &peer->by_name, hash_of(name));
    }
    return peer;
}

struct tunnel_frame tunnels_peer_state(const struct tunnels *all, struct shard_peer name)
{
    const struct tunnel_peer *peer = peer_find(all, name);

    return peer != NULL ? peer->announced : (struct tunnel_frame){0};
}

/* --- Tunnels ------------------------------------------------------------------------------------------------------ */

static void schedule(struct tunnels *all)
{
    if (!all->is_stopped) {
        deferred_schedule(all->config.steps, &all->step);
    }
}

void tunnel_wake(struct tunnel *t)
{
    if (list_empty(&t->woken)) {
        list_push(&t->all->woken, &t->woken);
        schedule(t->all);
    }
}

static struct tunnel *tunnel_new(struct tunnels *all, struct tunnel_peer *peer, uint64_t id, bool is_opener)
{
    struct tunnel *t = malloc(sizeof *t);

    if (t != NULL) {
        *t = (struct tunnel){.all = all,
                             .peer = peer,
                             .id = id,
                             .may_send = WINDOW_BYTES,
                             .may_receive = WINDOW_BYTES,
                             .is_opener = is_opener};
        list_init(&t->woken);
        list_init(&t->ready);
        list_push(&peer->tunnels, &t->link);
        buckets_add(&all->by_id, &t->by_id, id);
        all->n_accepted += !is_opener;
    }
    return t;
}

static void tunnel_free(struct tunnel *t)
{
    t->all->n_accepted -= !t->is_opener;
    buckets_remove(&t->all->by_id, &t->by_id);
    list_remove(&t->link);
    list_remove(&t->woken);
    list_remove(&t->ready);
    resp_buffer_fini(&t->in);
    resp_buffer_fini(&t->out);
    free(t);
}

static struct tunnel *tunnel_find(const struct tunnels *all, const struct tunnel_peer *peer, uint64_t id,
                                  bool is_opener)
{
    for (struct hashed *at = buckets_first(&all->by_id, id); at != NULL; at = buckets_next(&all->by_id, at)) {
        struct tunnel *t = LIST_OWNER(at, struct tunnel, by_id);
        if (t->peer == peer && t->is_opener == is_opener) {
            return t;
        }
    }
    return NULL;
}

struct tunnel *tunnel_open(struct tunnels *all, struct shard_peer to, uint64_t id)
{
    struct tunnel_peer *peer = all->is_stopped ? NULL : peer_get(all, to);

    return peer != NULL ? tunnel_new(all, peer, id, true) : NULL;
}

void tunnel_discard(struct tunnel *t)
{
    resp_buffer_fini(&t->out);
    t->out_at = 0;
}

void tunnel_close(struct tunnel *t, struct tunnel_end end)
{
    t->ops = NULL;
    t->end = end;
    t->end.reason = t->out.failed && end.reason >= TUNNEL_CLOSED ? TUNNEL_LOST : end.reason;
    if (t->is_opener || t->end.reason < TUNNEL_CLOSED) {
        tunnel_discard(t);
    }
    if (t != t->all->reading) {
        resp_buffer_fini(&t->in);
        t->in_at = 0;
    }
    tunnel_wake(t);
}

static void notify_end(struct tunnel *t, const struct tunnel_end *end)
{
    if (t->ops != NULL) {
        t->all->reading = t;
        t->ops->ended(t->owner, end);
        t->all->reading = NULL;
    }
}

/* Ends the tunnels to a peer, except those that their owners open from inside the callbacks. */
static void end_all(struct tunnel_peer *peer, bool opened_only, enum tunnel_reason reason)
{
    struct list old;

    list_take(&old, &peer->tunnels);
    while (!list_empty(&old)) {
        struct tunnel *t = LIST_OWNER(old.next, struct tunnel, link);
        list_move(&peer->tunnels, &t->link);
        if (t->is_opener || !opened_only) {
            notify_end(t, &(struct tunnel_end){.reason = (uint8_t)reason});
            tunnel_free(t);
        }
    }
}

static void peer_lose(struct tunnels *all, struct tunnel_peer *peer)
{
    peer->announced.is_leaving = true; /* so that it is not chosen while its tunnels end */
    end_all(peer, false, TUNNEL_LOST);
    assert(list_empty(&peer->tunnels));
    buckets_remove(&all->by_name, &peer->by_name);
    list_remove(&peer->link);
    list_remove(&peer->due);
    resp_buffer_fini(&peer->frame);
    free(peer);
}

/* Drop the first `*done` bytes of the buffer, if that is cheap. */
static void compact(struct resp_buffer *buffer, size_t *done)
{
    if (*done == 0 || buffer->failed) {
        return;
    }
    if (*done == buffer->len) {
        resp_buffer_clear(buffer);
        *done = 0;
    } else if (*done > buffer->len / 2) {
        memmove(buffer->data, buffer->data + *done, buffer->len - *done);
        buffer->len -= *done;
        *done = 0;
    }
}

/* --- Receiving ---------------------------------------------------------------------------------------------------- */

static bool take_data(struct tunnel *t, const struct wire_item *item, const uint8_t *data)
{
    if (item->offset != t->received || item->len > t->may_receive - t->received) {
        return false;
    }
    t->received += item->len;
    if (t->ops != NULL) {
        resp_buffer_append_swappable(&t->in, data, item->len);
        tunnel_wake(t);
    }
    return true;
}

static bool take_close(struct tunnel *t, const struct wire_item *item, const uint8_t *data)
{
    struct tunnel_end end;

    if (item->len != sizeof end) {
        return false;
    }
    memcpy(&end, data, sizeof end);
    if (end.reason >= TUNNEL_REASONS || end.slot >= KEY_SLOTS || end.owner >= STORE_SHARDS_MAX) {
        return false;
    }
    end.reason = t->in.failed ? TUNNEL_LOST : end.reason;
    notify_end(t, &end);
    tunnel_free(t);
    return true;
}

/* Handles one item of a frame. Returns false if the item is malformed, or memory runs out. */
static bool take_item(struct tunnels *all, struct tunnel_peer *peer, const struct wire_item *item, const uint8_t *data)
{
    struct tunnel *t = tunnel_find(all, peer, item->id, !item->is_from_opener);

    if (t == NULL && item->is_from_opener && item->kind == ITEM_DATA && item->offset == 0) {
        t = tunnel_new(all, peer, item->id, false);
        if (t == NULL) {
            return false;
        }
        if (all->is_leaving || !all->config.accept(all->config.ctx, t)) {
            tunnel_close(t, (struct tunnel_end){.reason = TUNNEL_UNFIT});
        }
    }
    if (t == NULL) {
        return true; /* this end has already closed the tunnel */
    }
    switch (item->kind) {
    case ITEM_DATA:
        return take_data(t, item, data);
    case ITEM_WINDOW:
        t->may_send = item->offset > t->may_send ? item->offset : t->may_send;
        tunnel_wake(t);
        return true;
    case ITEM_CLOSE:
        return take_close(t, item, data);
    default:
        return false;
    }
}

bool tunnels_receive(struct tunnels *all, struct shard_peer from, const uint8_t *frame, size_t len)
{
    struct tunnel_frame head;
    struct wire_item item;

    if (all->is_stopped) {
        return true;
    }
    struct tunnel_peer *peer = len >= sizeof head ? peer_get(all, from) : NULL;
    if (peer == NULL) {
        return false;
    }
    memcpy(&head, frame, sizeof head);
    if (head.version != TUNNEL_FRAME.version) {
        return false;
    }
    for (size_t at = sizeof head; at < len; at += item.len) {
        if (len - at < sizeof item) {
            return false;
        }
        memcpy(&item, frame + at, sizeof item);
        at += sizeof item;
        if (item.len > len - at || !take_item(all, peer, &item, frame + at)) {
            return false;
        }
    }
    if (head.is_leaving) {
        peer->announced.is_leaving = true;
        end_all(peer, true, TUNNEL_UNFIT);
    }
    (void)deferred_checkpoint(all->config.steps);
    return true;
}

/* --- Sending ------------------------------------------------------------------------------------------------------ */

static size_t sendable(const struct tunnel *t)
{
    const uint64_t room = t->may_send - t->sent;

    return tunnel_unsent(t) < room ? tunnel_unsent(t) : (size_t)room;
}

static bool owes_window(const struct tunnel *t)
{
    return t->ops != NULL && !t->is_stalled && t->may_receive - t->received <= WINDOW_BYTES / 2;
}

static void put_item(struct tunnel *t, enum item_kind kind, uint64_t offset, struct iovec data)
{
    const struct wire_item item = {.id = t->id,
                                   .offset = offset,
                                   .len = (uint32_t)data.iov_len,
                                   .kind = (uint8_t)kind,
                                   .is_from_opener = t->is_opener};

    resp_buffer_append(&t->peer->frame, &item, sizeof item);
    resp_buffer_append(&t->peer->frame, data.iov_base, data.iov_len);
}

/* Adds a tunnel's pending items to the frame, which has space reserved for them. May free the tunnel. */
static void put_tunnel(struct tunnel *t)
{
    const size_t len = sendable(t) < CHUNK_BYTES_MAX ? sendable(t) : CHUNK_BYTES_MAX;

    list_remove(&t->ready);
    if (owes_window(t)) {
        t->may_receive = t->received + WINDOW_BYTES;
        put_item(t, ITEM_WINDOW, t->may_receive, (struct iovec){.iov_len = 0});
    }
    if (len > 0) {
        put_item(t, ITEM_DATA, t->sent, (struct iovec){t->out.data + t->out_at, len});
        t->sent += len;
        t->out_at += len;
        compact(&t->out, &t->out_at);
    }
    if (len == CHUNK_BYTES_MAX) {
        tunnel_wake(t);
    }
    if (t->ops == NULL && tunnel_unsent(t) == 0) {
        put_item(t, ITEM_CLOSE, 0, (struct iovec){&t->end, sizeof t->end});
        tunnel_free(t);
    } else if (sendable(t) > 0) {
        list_push(&t->peer->ready, &t->ready);
    }
}

/* Builds the next frame from the peer's ready tunnels. Returns false if memory runs out. */
static bool make_frame(struct tunnel_peer *peer)
{
    const struct tunnel_frame head = TUNNEL_FRAME;
    struct resp_buffer *frame = &peer->frame;

    while (!list_empty(&peer->ready) && frame->len < FRAME_BYTES) {
        struct tunnel *t = LIST_OWNER(peer->ready.next, struct tunnel, ready);
        const size_t data = sendable(t) < CHUNK_BYTES_MAX ? sendable(t) : CHUNK_BYTES_MAX;
        if (resp_buffer_reserve(frame, sizeof head + 3 * sizeof(struct wire_item) + sizeof t->end + data) == NULL) {
            frame->failed = false; /* the items already in it are complete */
            break;
        }
        if (frame->len == 0) {
            resp_buffer_append(frame, &head, sizeof head);
        }
        put_tunnel(t);
    }
    return frame->len > 0;
}

/* Sends the pending output for a peer. Returns false if some is left for a retry. */
static bool flush(struct tunnels *all, struct tunnel_peer *peer)
{
    const struct tunnels_config *links = &all->config;

    if (!links->is_linked(links->ctx, peer->name)) {
        peer_lose(all, peer);
        return true;
    }
    while (peer->frame.len > 0 || !list_empty(&peer->ready)) {
        if (!links->has_capacity(links->ctx, peer->name) || !make_frame(peer) ||
            !links->send(links->ctx, peer->name, (struct iovec){peer->frame.data, peer->frame.len})) {
            return false;
        }
        resp_buffer_clear(&peer->frame);
    }
    return true;
}

/* --- The loop ----------------------------------------------------------------------------------------------------- */

static void work(struct tunnel *t)
{
    t->all->reading = t;
    const bool again = t->ops != NULL && !t->in.failed && t->ops->work(t->owner);

    t->all->reading = NULL;
    list_remove(&t->woken);
    if (t->ops != NULL && (t->in.failed || t->out.failed)) {
        const struct tunnel_end overflow = {.reason = TUNNEL_OVERFLOW};
        notify_end(t, &overflow);
        tunnel_close(t, overflow);
    }
    compact(&t->in, &t->in_at);
    if (again) {
        tunnel_wake(t);
    }
    if (sendable(t) > 0 || owes_window(t) || (t->ops == NULL && tunnel_unsent(t) == 0)) {
        list_move(&t->peer->ready, &t->ready);
        list_move(&t->all->due, &t->peer->due);
    }
}

static void flush_all(struct tunnels *all)
{
    struct list due;

    list_take(&due, &all->due);
    while (!list_empty(&due)) {
        struct tunnel_peer *peer = LIST_OWNER(due.next, struct tunnel_peer, due);
        list_remove(&peer->due);
        if (!flush(all, peer)) {
            list_push(&all->due, &peer->due);
            timeout_set(all->config.timeouts, &all->retry, uv_now(all->config.loop) + 1);
        }
    }
}

static void step_cb(struct deferred_call *step)
{
    struct tunnels *all = LIST_OWNER(step, struct tunnels, step);
    unsigned rounds = 0;

    do {
        struct list woken;
        list_take(&woken, &all->woken);
        while (!list_empty(&woken)) {
            work(LIST_OWNER(woken.next, struct tunnel, woken));
            (void)deferred_checkpoint(all->config.steps);
        }
        flush_all(all);
    } while (!list_empty(&all->woken) && ++rounds < ROUNDS_MAX);
    if (list_empty(&all->woken)) {
        deferred_cancel(step);
    }
}

static void retry_cb(struct timeout *timeout)
{
    schedule(LIST_OWNER(timeout, struct tunnels, retry));
}

void tunnels_unlinked(struct tunnels *all, struct shard_peer name)
{
    struct tunnel_peer *peer = peer_find(all, name);

    if (peer != NULL) {
        peer_lose(all, peer);
    }
}

/* Polls the links, since no event reports the link of a node that has left the directory. */
void tunnels_tick(struct tunnels *all)
{
    for (struct list *l = all->peers.next, *next; l != &all->peers; l = next) {
        struct tunnel_peer *peer = LIST_OWNER(l, struct tunnel_peer, link);
        next = l->next;
        if (!all->config.is_linked(all->config.ctx, peer->name)) {
            peer_lose(all, peer);
        } else if (all->config.keep != NULL && (!list_empty(&peer->tunnels) || peer->announced.is_leaving)) {
            all->config.keep(all->config.ctx, peer->name);
        }
    }
}

bool tunnels_leave(struct tunnels *all)
{
    for (struct list *p = all->peers.next; p != &all->peers && !all->is_leaving; p = p->next) {
        const struct list *tunnels = &LIST_OWNER(p, struct tunnel_peer, link)->tunnels;
        for (struct list *l = tunnels->next; l != tunnels; l = l->next) {
            tunnel_wake(LIST_OWNER(l, struct tunnel, link));
        }
    }
    all->is_leaving = true;
    return all->n_accepted == 0 && list_empty(&all->due);
}

struct tunnels *tunnels_new(const struct tunnels_config *config)
{
    struct tunnels *all = malloc(sizeof *all);

    if (all != NULL) {
        *all = (struct tunnels){.config = *config, .step.run = step_cb, .retry.fired = retry_cb};
        list_init(&all->peers);
        list_init(&all->woken);
        list_init(&all->due);
        deferred_init(&all->step);
    }
    return all;
}

void tunnels_stop(struct tunnels *all)
{
    all->is_stopped = true;
    deferred_cancel(&all->step);
    timeout_clear(all->config.timeouts, &all->retry);
    for (struct list *l = all->peers.next, *next; l != &all->peers; l = next) {
        next = l->next;
        peer_lose(all, LIST_OWNER(l, struct tunnel_peer, link));
    }
}

void tunnels_free(struct tunnels *all)
{
    if (all != NULL) {
        assert(list_empty(&all->peers));
        buckets_fini(&all->by_id);
        buckets_fini(&all->by_name);
        free(all);
    }
}
