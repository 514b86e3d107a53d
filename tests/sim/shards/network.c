#include "tests/sim/shards/network.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/shards/transport.h"

#define POLL_US 10000u       /* a link that waits for a blockage or a stall to end looks so often */
#define PATIENCE_US 2000000u /* a link breaks if a frame is blocked for so long */
#define SPIKE_US 500000u
#define STALL_US 60000u

struct frame {
    struct frame *next;
    uint64_t at_us;
    size_t len;
    uint8_t bytes[]; /* aligned to 8 */
};

/* UNWANTED -> DOWN -> UP -> BROKEN -> DOWN. The sender takes a broken link for one that is up. */
enum link_state { LINK_UNWANTED, LINK_DOWN, LINK_UP, LINK_BROKEN };

struct network_link {
    struct network *network;
    struct process *from, *to;
    enum link_state state;
    bool blocked;
    unsigned failures;                  /* since it became wanted */
    uint64_t lives, listed;             /* a bit for each that is wanted, and in the running shard_transport_want */
    struct shard_node sender, receiver; /* of the last connection */
    struct sim_task change;             /* dial while down, tell the sender while broken */
    struct sim_task deliver;
    struct frame *first, *last;
    uint64_t queued_bytes;
};

static struct network_link *link_between(const struct process *from, const struct process *to)
{
    struct network *network = from->network;

    return &network->links[(from - network->processes) * network->n + (to - network->processes)];
}

static struct shard_node name_of(const struct process *process)
{
    struct shard_node name = {.id = process->position + 1};

    memcpy(name.uuid, process->groups[0].uuid, sizeof name.uuid);
    return name;
}

static uint64_t life_of(const uint8_t uuid[16])
{
    assert(uuid[NETWORK_LIFE_BYTE] < 64);
    return UINT64_C(1) << uuid[NETWORK_LIFE_BYTE];
}

/* NULL: there is no such node. */
static struct network_link *link_to(const struct process *from, const struct shard_node *to)
{
    const struct network *network = from->network;

    for (unsigned i = 0; network != NULL && i < network->n; i++) {
        const struct process *process = &network->processes[i];
        if (process->position + 1 == to->id && memcmp(process->groups[0].uuid, to->uuid, NETWORK_LIFE_BYTE) == 0) {
            return link_between(from, process);
        }
    }
    return NULL;
}

static bool is_blocked(const struct network_link *link)
{
    const struct sim_net *net = link->from->groups[0].node->net;

    return link->blocked ||
           (net == link->to->groups[0].node->net && sim_net_is_blocked(net, link->from->position, link->to->position));
}

/* --- Frames ------------------------------------------------------------------------------------------------------- */

static void keep_frames(struct network_link *link, uint64_t n)
{
    struct frame **at = &link->first;

    link->last = NULL;
    for (; *at != NULL && n > 0; n--) {
        link->last = *at;
        at = &link->last->next;
    }
    while (*at != NULL) {
        struct frame *frame = *at;
        *at = frame->next;
        link->queued_bytes -= frame->len;
        free(frame);
    }
    if (link->first == NULL) {
        sim_world_cancel(link->network->world, &link->deliver);
    }
}

/* Some of the first frames may still arrive. */
static void lose_frames(struct network_link *link)
{
    keep_frames(link, is_blocked(link) ? 0 : sim_random_below(&link->network->random, 4));
}

static void link_break(struct network_link *link)
{
    struct sim_random *random = &link->network->random;

    if (link->state == LINK_UP) {
        const bool is_reset = sim_random_chance(random, 500000);
        link->state = LINK_BROKEN;
        lose_frames(link);
        sim_world_after(link->network->world, &link->change,
                        is_reset ? sim_random_range(random, 100, 2000) : sim_random_delay(random, 50000, 300000));
    }
}

struct arrival {
    const struct network_link *link;
    struct shard_node sender;
    struct iovec frame;
};

static void arrive_cb(void *ctx)
{
    const struct arrival *arrival = ctx;
    const struct network_link *link = arrival->link;
    struct sim_world *world = link->network->world;
    const uint8_t *bytes = arrival->frame.iov_base;

    sim_world_trace(world, 30, link->to->groups[0].node->label, arrival->frame.iov_len);
    if (!shards_receive(link->to->shards, &arrival->sender, bytes, arrival->frame.iov_len)) {
        sim_world_violation(world, "frames", "node %u calls a frame of node %u on channel %u malformed",
                            link->to->groups[0].node->label, link->from->groups[0].node->label, bytes[0]);
    }
}

static void receive_cb(void *ctx)
{
    struct network_link *link = ctx;
    const struct network *network = link->network;
    struct frame *frame = link->first;
    struct arrival arrival = {link, link->sender, {frame->bytes, frame->len}};

    link->first = frame->next;
    link->queued_bytes -= frame->len;
    if (link->first != NULL) {
        sim_world_at(network->world, &link->deliver, link->first->at_us);
    } else {
        link->last = NULL;
    }
    if (network->intercept == NULL ||
        !network->intercept(network->intercept_ctx, link->from, link->to, arrival.frame)) {
        arrive_cb(&arrival);
    }
    free(frame);
}

void network_inject(struct process *from, struct process *to, struct iovec frame)
{
    if (to->is_up) {
        process_event(to, arrive_cb, &(struct arrival){link_between(from, to), name_of(from), frame});
    }
}

static void deliver(struct network_link *link)
{
    struct process *to = link->to;
    const bool was_further = shards_own(to->shards) != 0;

    process_event(to, receive_cb, link);
    if (was_further && to->is_up && shards_own(to->shards) == 0 &&
        sim_random_chance(&link->network->random, link->network->stall_ppm)) {
        process_pause(to, STALL_US);
    }
}

static void deliver_fire_cb(struct sim_task *task)
{
    struct network_link *link = task->data;
    struct sim_world *world = link->network->world;

    if (is_blocked(link) && world->now_us > link->first->at_us + PATIENCE_US) {
        keep_frames(link, 0);
        link_break(link);
    } else if (is_blocked(link) || process_is_paused(link->to)) {
        sim_world_after(world, task, 1 + sim_random_below(&link->network->random, POLL_US));
    } else {
        deliver(link);
    }
}

static void add_frame(struct network_link *link, const struct iovec *pieces, unsigned n, size_t len)
{
    struct network *network = link->network;
    struct frame *frame = malloc(sizeof *frame + len);

    assert(frame != NULL);
    *frame = (struct frame){.at_us = network->world->now_us + len / 1000};
    frame->at_us += sim_random_delay(&network->random, network->delay_us, 50000);
    if (sim_random_chance(&network->random, network->spike_ppm)) {
        frame->at_us += sim_random_below(&network->random, SPIKE_US);
    }
    for (unsigned i = 0; i < n; i++) {
        if (pieces[i].iov_len > 0) {
            memcpy(frame->bytes + frame->len, pieces[i].iov_base, pieces[i].iov_len);
            frame->len += pieces[i].iov_len;
        }
    }
    assert(frame->bytes[0] < SHARD_CHANNELS);
    network->frames[frame->bytes[0]]++;
    if (link->last != NULL) {
        link->last->next = frame;
    } else {
        link->first = frame;
        sim_world_at(network->world, &link->deliver, frame->at_us);
    }
    link->last = frame;
    link->queued_bytes += len;
}

/* --- States of links ---------------------------------------------------------------------------------------------- */

static void dial_later(struct network_link *link)
{
    sim_world_after(link->network->world, &link->change, sim_random_range(&link->network->random, 1000, 60000));
}

static void report_cb(void *ctx)
{
    const struct network_link *link = ctx;
    const struct shard_node to = link->receiver;

    shards_link_state(link->from->shards, &to, link->state == LINK_UP);
}

static void change_fire_cb(struct sim_task *task)
{
    struct network_link *link = task->data;
    const bool can_connect = link->to->is_up && !process_is_paused(link->to) && !is_blocked(link) &&
                             !is_blocked(link_between(link->to, link->from)) &&
                             (link->lives & life_of(link->to->groups[0].uuid)) != 0;

    if (process_is_paused(link->from) || (link->state == LINK_DOWN && !can_connect)) {
        link->failures += !link->to->is_up; /* other attempts take long to fail */
        dial_later(link);
        return;
    }
    if (link->state == LINK_DOWN) {
        keep_frames(link, 0); /* of the connection before */
        link->state = LINK_UP;
        link->sender = name_of(link->from);
        link->receiver = name_of(link->to);
    } else {
        assert(link->state == LINK_BROKEN);
        link->state = LINK_DOWN;
        dial_later(link);
    }
    process_event(link->from, report_cb, link);
}

static void link_end(struct network_link *link)
{
    if (link->state != LINK_UNWANTED) {
        lose_frames(link);
        link->state = LINK_UNWANTED;
        sim_world_cancel(link->network->world, &link->change);
    }
}

void network_node_down(struct process *process)
{
    struct network *network = process->network;

    for (unsigned i = 0; i < network->n; i++) {
        struct network_link *in = link_between(&network->processes[i], process);
        link_end(link_between(process, &network->processes[i]));
        keep_frames(in, 0);
        link_break(in);
    }
}

void network_block(struct network *network, unsigned from, unsigned to, bool blocked)
{
    link_between(&network->processes[from], &network->processes[to])->blocked = blocked;
}

void network_break(struct network *network, unsigned from, unsigned to)
{
    link_break(link_between(&network->processes[from], &network->processes[to]));
}

bool network_is_wanted(const struct process *from, const struct process *to)
{
    return link_between(from, to)->state != LINK_UNWANTED;
}

void network_heal(struct network *network)
{
    network->spike_ppm = network->break_ppm = 0;
    for (unsigned i = 0; i < network->n * network->n; i++) {
        network->links[i].blocked = false;
    }
}

void network_init(struct network *network, struct process *processes, unsigned n)
{
    *network = (struct network){
        .delay_us = 150, .queue_bytes_max = 4u << 20, .world = processes[0].world, .processes = processes, .n = n};
    network->random = sim_random_fork(&network->world->random, 500);
    network->links = calloc((size_t)n * n, sizeof *network->links);
    assert(network->links != NULL);
    for (unsigned i = 0; i < n * n; i++) {
        struct network_link *link = &network->links[i];
        *link = (struct network_link){.network = network, .from = &processes[i / n], .to = &processes[i % n]};
        link->change = (struct sim_task){.data = link, .cb = change_fire_cb};
        link->deliver = (struct sim_task){.data = link, .cb = deliver_fire_cb};
        link->from->network = network;
    }
}

void network_fini(struct network *network)
{
    for (unsigned i = 0; i < network->n * network->n; i++) {
        assert(network->links[i].state == LINK_UNWANTED);
        keep_frames(&network->links[i], 0);
    }
    free(network->links);
}

/* --- For the server's code: cmd/lockstepd/node/shards/transport.h ------------------------------------------------- */

bool shard_transport_want(struct node *real, const char *own_name, const struct shard_address *peers, unsigned n)
{
    struct process *node = process_of(real);

    (void)own_name;
    for (unsigned i = 0; i < n; i++) {
        struct network_link *link = link_to(node, &peers[i].node);
        assert(link != NULL);
        assert(link->to != node);
        if (peers[i].wish == SHARD_LINK_OPEN) {
            link->listed |= life_of(peers[i].node.uuid);
        } else if (peers[i].wish == SHARD_LINK_CLOSE_OWN) {
            link->lives &= ~life_of(peers[i].node.uuid); /* the other direction stays */
        }
    }
    for (unsigned i = 0; node->network != NULL && i < node->network->n; i++) {
        struct network_link *link = link_between(node, &node->network->processes[i]);
        const uint64_t ended = link->state != LINK_UNWANTED ? link->lives & ~link->listed : 0;
        if (link->listed == 0 || (link->state >= LINK_UP && (ended & life_of(link->receiver.uuid)) != 0)) {
            link_end(link);
        }
        if ((ended & life_of(link->to->groups[0].uuid)) != 0) { /* as peers_remove, it closes both directions */
            link_break(link_between(link->to, node));
        }
        if (link->listed != 0 && link->state == LINK_UNWANTED) {
            link->state = LINK_DOWN;
            link->failures = 0;
            dial_later(link);
        }
        link->lives = link->listed;
        link->listed = 0;
    }
    return true;
}

bool shard_transport_send(struct node *real, const struct shard_node *to, const struct iovec *pieces, unsigned n)
{
    struct process *node = process_of(real);
    struct network_link *link = link_to(node, to);
    size_t len = 0;

    for (unsigned i = 0; i < n; i++) {
        len += pieces[i].iov_len;
    }
    if (link == NULL || link->state < LINK_UP || life_of(to->uuid) != life_of(link->receiver.uuid) ||
        (link->queued_bytes > 0 && link->queued_bytes + len > link->network->queue_bytes_max)) {
        return false;
    }
    if (link->state == LINK_UP && !process_is_dead(node)) {
        add_frame(link, pieces, n, len);
        if (sim_random_chance(&link->network->random, link->network->break_ppm)) {
            link_break(link);
        }
    }
    return true;
}

unsigned shard_transport_failures(struct node *real, const struct shard_node *to)
{
    const struct network_link *link = link_to(process_of(real), to);

    return link != NULL ? link->failures : 0;
}

uint64_t shard_transport_bytes(struct node *real, const struct shard_node *to)
{
    const struct network_link *link = link_to(process_of(real), to);

    return link != NULL ? link->queued_bytes : 0;
}
