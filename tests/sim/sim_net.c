#include "tests/sim/sim_net.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* A link goes from DOWN to UP when `dial` fires, both nodes are up and nothing is blocked. sim_net_break makes it
 * BROKEN, which the opener does not know yet. When `notice` fires it is DOWN again. */
enum link_state { LINK_DOWN, LINK_UP, LINK_BROKEN };

#define SWIFT_US 500u
/* The receiver hears that often of a frame that is on its way for longer. */
#define ARRIVING_US 20000u

struct sim_link {
    struct sim_task dial;     /* in LINK_DOWN: try to connect */
    struct sim_task notice;   /* in LINK_BROKEN: tell the opener */
    struct sim_task give_up;  /* the link has been blocked for too long: break it */
    struct sim_task arriving; /* a frame takes long */
    uint64_t busy_until_us;   /* with bytes_per_s: the last byte of all frames has left then */
    struct sim_net *net;
    unsigned from, to;
    enum link_state state;
    bool blocked;
    uint64_t connection;
    uint64_t last_us; /* arrival of the newest frame */
    uint64_t queued_bytes;
    struct sim_frame *first, *last; /* in flight, in order; also frames that a blocked direction holds back, and late
                                     * ones */
};

static void dial_fire_cb(struct sim_task *task);
static void notice_fire_cb(struct sim_task *task);
static void give_up_fire_cb(struct sim_task *task);
static void frame_fire_cb(struct sim_task *task);
static void arriving_fire_cb(struct sim_task *task);

void sim_net_init(struct sim_net *net, struct sim_world *world, struct sim_random random,
                  const struct sim_net_config *config)
{
    memset(net, 0, sizeof *net);
    assert(config->n_nodes <= SIM_NODES_MAX);
    net->world = world;
    net->random = random;
    net->config = *config;
    net->delay_us = 150;
    net->delay_max_us = 50000;
    net->spike_us = 200000;
    net->queue_bytes_max = 4u << 20;
    net->patience_us = 2000000;
    net->chaos_delay_us = 5000;
    net->links = calloc((size_t)config->n_nodes * config->n_nodes, sizeof *net->links);
    assert(net->links != NULL);
    for (unsigned i = 0; i < config->n_nodes * config->n_nodes; i++) {
        struct sim_link *link = &net->links[i];

        link->net = net;
        link->from = i / config->n_nodes;
        link->to = i % config->n_nodes;
        link->dial = (struct sim_task){.data = link, .cb = dial_fire_cb};
        link->notice = (struct sim_task){.data = link, .cb = notice_fire_cb};
        link->give_up = (struct sim_task){.data = link, .cb = give_up_fire_cb};
        link->arriving = (struct sim_task){.data = link, .cb = arriving_fire_cb};
    }
}

static struct sim_link *link_of(const struct sim_net *net, unsigned from, unsigned to)
{
    assert(from < net->config.n_nodes);
    assert(to < net->config.n_nodes);
    return &net->links[from * net->config.n_nodes + to];
}

void sim_frame_free(struct sim_frame *frame)
{
    free(frame);
}

/* Take a frame out of its link. */
static void frame_unlink(struct sim_frame *frame)
{
    struct sim_link *link = frame->link;
    struct sim_frame **at = &link->first;
    struct sim_frame *before = NULL;

    while (*at != frame) {
        assert(*at != NULL);
        before = *at;
        at = &(*at)->next;
    }
    *at = frame->next;
    if (link->last == frame) {
        link->last = before;
    }
    if (!frame->late) {
        link->queued_bytes -= frame->len;
    }
    frame->next = NULL;
}

static void frame_drop(struct sim_net *net, struct sim_frame *frame)
{
    sim_world_cancel(net->world, &frame->task);
    frame_unlink(frame);
    net->lost++;
    sim_frame_free(frame);
}

void sim_net_fini(struct sim_net *net)
{
    for (unsigned i = 0; i < net->config.n_nodes * net->config.n_nodes; i++) {
        struct sim_link *link = &net->links[i];

        while (link->first != NULL) {
            frame_drop(net, link->first);
        }
        sim_world_cancel(net->world, &link->dial);
        sim_world_cancel(net->world, &link->notice);
        sim_world_cancel(net->world, &link->give_up);
        sim_world_cancel(net->world, &link->arriving);
    }
    free(net->links);
    net->links = NULL;
}

static void frame_fire_cb(struct sim_task *task)
{
    struct sim_frame *frame = (struct sim_frame *)(void *)task;
    struct sim_link *link = frame->link;
    struct sim_net *net = link->net;

    if (link->blocked) {
        return; /* the frame waits until the direction opens or the connection breaks */
    }
    frame_unlink(frame);
    if (!net->config.is_up(net->config.ctx, frame->to)) {
        net->lost++;
        sim_frame_free(frame);
        return;
    }
    net->delivered++;
    net->config.deliver(net->config.ctx, frame);
}

static bool needs_tcp(const struct sim_net *net, const struct iovec *pieces)
{
    return net->config.needs_tcp != NULL && net->config.needs_tcp(*(const uint8_t *)pieces[0].iov_base);
}

static struct sim_frame *frame_new(struct sim_link *link, const struct iovec *pieces, unsigned n, size_t len)
{
    struct sim_frame *frame = calloc(1, sizeof *frame + len);
    size_t at = 0;

    assert(frame != NULL);
    frame->task.cb = frame_fire_cb;
    frame->link = link;
    frame->from = link->from;
    frame->to = link->to;
    frame->connection = link->connection;
    frame->len = len;
    frame->needs_tcp = needs_tcp(link->net, pieces);
    for (unsigned i = 0; i < n; i++) {
        if (pieces[i].iov_len > 0) {
            memcpy(frame->bytes + at, pieces[i].iov_base, pieces[i].iov_len);
        }
        at += pieces[i].iov_len;
    }
    if (link->last == NULL) {
        link->first = frame;
    } else {
        link->last->next = frame;
    }
    link->last = frame;
    link->queued_bytes += len;
    return frame;
}

static void arriving_fire_cb(struct sim_task *task)
{
    struct sim_link *link = task->data;
    struct sim_net *net = link->net;

    if (link->state == LINK_UP && !link->blocked && net->world->now_us < link->busy_until_us) {
        net->config.arriving(net->config.ctx, link->from, link->to);
        sim_world_after(net->world, &link->arriving, ARRIVING_US);
    }
}

/* How long the frame waits for those before it, and for its own bytes. */
static uint64_t line_us(struct sim_net *net, struct sim_link *link, size_t len)
{
    const uint64_t now_us = net->world->now_us;

    if (net->bytes_per_s == 0) {
        return len / 1000; /* about 1 GB/s */
    }
    link->busy_until_us = link->busy_until_us > now_us ? link->busy_until_us : now_us;
    link->busy_until_us += len * 1000000 / net->bytes_per_s;
    if (net->config.arriving != NULL && !sim_task_is_queued(&link->arriving)) {
        sim_world_after(net->world, &link->arriving, ARRIVING_US);
    }
    return link->busy_until_us - now_us;
}

static void frame_schedule(struct sim_net *net, struct sim_frame *frame)
{
    struct sim_link *link = frame->link;
    uint64_t at = net->world->now_us + sim_random_delay(&net->random, net->delay_us, net->delay_max_us);

    at += line_us(net, link, frame->len);
    at += net->far_us[frame->from][frame->to];
    if (net->chaos && !frame->needs_tcp) {
        at += sim_random_below(&net->random, net->chaos_delay_us + 1);
    } else {
        if (sim_random_chance(&net->random, net->spike_ppm)) {
            at += sim_random_below(&net->random, net->spike_us + 1);
        }
        if (net->loss_ppm[frame->from][frame->to] != 0 &&
            sim_random_chance(&net->random, net->loss_ppm[frame->from][frame->to])) {
            at += net->spike_us;
        }
        at = at > link->last_us ? at : link->last_us;
        link->last_us = at;
    }
    sim_world_at(net->world, &frame->task, at);
}

bool sim_net_send(struct sim_net *net, unsigned from, unsigned to, const struct iovec *pieces, unsigned n)
{
    struct sim_link *link = link_of(net, from, to);
    const bool chaos = net->chaos && !needs_tcp(net, pieces);
    size_t len = 0;

    for (unsigned i = 0; i < n; i++) {
        len += pieces[i].iov_len;
    }
    /* As in net/peer_link.c, an empty queue takes a frame of any size. */
    if (link->state == LINK_DOWN || (link->queued_bytes > 0 && link->queued_bytes + len > net->queue_bytes_max)) {
        net->refused++;
        return false;
    }
    net->frames++;
    net->bytes += len;
    if (link->state == LINK_BROKEN || (chaos && sim_random_chance(&net->random, net->lose_ppm))) {
        net->lost++;
        return true; /* the socket takes the frame, but nobody reads it */
    }
    frame_schedule(net, frame_new(link, pieces, n, len));
    if (chaos && sim_random_chance(&net->random, net->double_ppm)) {
        net->doubled++;
        frame_schedule(net, frame_new(link, pieces, n, len));
    }
    if (sim_random_chance(&net->random, net->break_ppm)) {
        sim_net_break(net, from, to);
    }
    return true;
}

static void link_dial_later(struct sim_net *net, struct sim_link *link)
{
    const uint64_t delay_us = sim_random_range(&net->random, 5000, 60000);

    sim_world_after(net->world, &link->dial, net->swift ? SWIFT_US : delay_us);
}

static void dial_fire_cb(struct sim_task *task)
{
    struct sim_link *link = task->data;
    struct sim_net *net = link->net;

    assert(link->state == LINK_DOWN);
    if (!net->config.is_up(net->config.ctx, link->from)) {
        return; /* sim_net_node_up dials again */
    }
    if (!net->config.is_up(net->config.ctx, link->to) || link->blocked || link_of(net, link->to, link->from)->blocked) {
        link_dial_later(net, link);
        return;
    }
    /* Once the receiver has accepted a new connection, it gets nothing from older ones. */
    for (struct sim_frame *frame = link->first, *next; frame != NULL; frame = next) {
        next = frame->next;
        if (!net->late || frame->needs_tcp) {
            frame_drop(net, frame);
        }
    }
    link->state = LINK_UP;
    link->connection = ++net->accepted[link->to][link->from];
    link->last_us = 0;
    link->busy_until_us = 0;
    net->connects++;
    net->config.state(net->config.ctx, link->from, link->to, true);
}

/* The receiver still gets some of the first frames in flight. The others are lost. */
static void link_cut(struct sim_net *net, struct sim_link *link)
{
    unsigned n = 0;
    uint64_t kept;

    for (struct sim_frame *frame = link->first; frame != NULL; frame = frame->next) {
        n++;
    }
    kept = link->blocked ? 0 : sim_random_below(&net->random, n + 1u);
    for (struct sim_frame *frame = link->first, *next; frame != NULL; frame = next) {
        next = frame->next;
        if (frame->late) {
            continue;
        }
        if (kept == 0) {
            frame_drop(net, frame);
            continue;
        }
        kept--;
        link->queued_bytes -= frame->len;
        frame->late = true;
        if (net->late && !frame->needs_tcp) {
            sim_world_at(net->world, &frame->task, frame->task.at_us + sim_random_delay(&net->random, 50000, 2000000));
        }
    }
}

void sim_net_break(struct sim_net *net, unsigned from, unsigned to)
{
    struct sim_link *link = link_of(net, from, to);

    if (link->state != LINK_UP) {
        return;
    }
    net->breaks++;
    link->state = LINK_BROKEN;
    sim_world_cancel(net->world, &link->give_up);
    link_cut(net, link);
    /* A reset tells the opener at once. Without one, the opener notices the silence later. */
    const bool reset = sim_random_chance(&net->random, 500000);
    const uint64_t delay_us =
        reset ? sim_random_range(&net->random, 100, 2000) : sim_random_delay(&net->random, 50000, 300000);
    sim_world_after(net->world, &link->notice, net->swift ? SWIFT_US : delay_us);
}

static void notice_fire_cb(struct sim_task *task)
{
    struct sim_link *link = task->data;
    struct sim_net *net = link->net;

    assert(link->state == LINK_BROKEN);
    link->state = LINK_DOWN;
    link_dial_later(net, link);
    if (net->config.is_up(net->config.ctx, link->from)) {
        net->config.state(net->config.ctx, link->from, link->to, false);
    }
}

static void give_up_fire_cb(struct sim_task *task)
{
    struct sim_link *link = task->data;

    sim_net_break(link->net, link->from, link->to);
}

struct sim_frame *sim_net_take(struct sim_net *net, unsigned from, unsigned to, const char *text)
{
    for (struct sim_frame *frame = link_of(net, from, to)->first; frame != NULL; frame = frame->next) {
        if (memmem(frame->bytes, frame->len, text, strlen(text)) != NULL) {
            sim_world_cancel(net->world, &frame->task);
            frame_unlink(frame);
            return frame;
        }
    }
    return NULL;
}

uint64_t sim_net_queued_bytes(const struct sim_net *net, unsigned from, unsigned to)
{
    return net->links[from * net->config.n_nodes + to].queued_bytes;
}

bool sim_net_connected(const struct sim_net *net, unsigned from, unsigned to)
{
    return link_of(net, from, to)->state == LINK_UP;
}

bool sim_net_is_blocked(const struct sim_net *net, unsigned from, unsigned to)
{
    return link_of(net, from, to)->blocked;
}

void sim_net_block(struct sim_net *net, unsigned from, unsigned to, bool blocked)
{
    struct sim_link *link = link_of(net, from, to);
    struct sim_link *back = link_of(net, to, from);

    if (link->blocked == blocked) {
        return;
    }
    link->blocked = blocked;
    if (blocked) {
        /* The other direction gets no acknowledgements, so it breaks as well, later. */
        if (link->state == LINK_UP && !sim_task_is_queued(&link->give_up)) {
            sim_world_after(net->world, &link->give_up, sim_random_delay(&net->random, net->patience_us, UINT64_MAX));
        }
        if (back->state == LINK_UP && !sim_task_is_queued(&back->give_up)) {
            sim_world_after(net->world, &back->give_up,
                            sim_random_delay(&net->random, 2 * net->patience_us, UINT64_MAX));
        }
        return;
    }
    if (!back->blocked) {
        sim_world_cancel(net->world, &link->give_up);
        sim_world_cancel(net->world, &back->give_up);
    }
    link->last_us = 0; /* schedule all frames again, so that those that were held back stay in front */
    link->busy_until_us = 0;
    for (struct sim_frame *frame = link->first; frame != NULL; frame = frame->next) {
        frame_schedule(net, frame);
    }
}

void sim_net_unblock_all(struct sim_net *net)
{
    for (unsigned from = 0; from < net->config.n_nodes; from++) {
        for (unsigned to = 0; to < net->config.n_nodes; to++) {
            sim_net_block(net, from, to, false);
        }
    }
}

void sim_net_node_down(struct sim_net *net, unsigned node)
{
    for (unsigned peer = 0; peer < net->config.n_nodes; peer++) {
        struct sim_link *out = link_of(net, node, peer);

        if (peer == node) {
            continue;
        }
        sim_net_break(net, node, peer);
        sim_net_break(net, peer, node);
        sim_world_cancel(net->world, &out->notice);
        sim_world_cancel(net->world, &out->dial);
        out->state = LINK_DOWN;
        while (link_of(net, peer, node)->first != NULL) {
            frame_drop(net, link_of(net, peer, node)->first);
        }
        net->accepted[node][peer] = 0; /* a new process counts connections from the start */
    }
}

void sim_net_node_up(struct sim_net *net, unsigned node)
{
    for (unsigned peer = 0; peer < net->config.n_nodes; peer++) {
        if (peer != node) {
            const uint64_t delay_us = sim_random_range(&net->random, 500, 30000);

            assert(link_of(net, node, peer)->state == LINK_DOWN);
            sim_world_after(net->world, &link_of(net, node, peer)->dial, net->swift ? SWIFT_US : delay_us);
        }
    }
}
