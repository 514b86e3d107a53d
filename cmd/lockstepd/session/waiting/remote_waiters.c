#include "cmd/lockstepd/session/waiting/remote_waiters.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/session/waiting/waiter.h"
#include "cmd/lockstepd/node/links/waiter_message.h"
#include "cmd/lockstepd/util/account.h"
#include "consensus/plant.h"

/* If no wake-up has come this long after a key has changed, the client is registered with the leader again. */
#define CALL_MS 300u
/* If a node does not answer a wake-up within this time, the next waiter is woken. Between distant regions the election
 * timeout is longer, and is used instead. */
#define ANSWER_MS 500u

/* A client of another node, as the leader knows it. */
struct remote_waiter {
    struct waiter waiter; /* must be first */
    uint64_t term;        /* the term in which this node, as leader, registered the client */
    size_t bytes;
    struct waited_key keys[];
};

/* --- Both sides --------------------------------------------------------------------------------------------------- */

static uint64_t ticket_hash(uint64_t node, uint64_t ticket)
{
    return (ticket ^ node << 40) * 0x9E3779B97F4A7C15u >> 16;
}

static void give_ticket(struct waiter *w)
{
    w->has_ticket = true;
    buckets_add(&w->blocks->remote.by_ticket, &w->by_ticket, ticket_hash(w->node, w->came));
}

/* Returns the waiter with this ticket, or NULL if there is none or it waits for another group. */
static struct waiter *find(const struct blocks *blocks, const struct group *group, uint64_t node, uint64_t ticket)
{
    const struct buckets *by_ticket = &blocks->remote.by_ticket;

    for (struct hashed *at = buckets_first(by_ticket, ticket_hash(node, ticket)); at != NULL;
         at = buckets_next(by_ticket, at)) {
        struct waiter *w = LIST_OWNER(at, struct waiter, by_ticket);
        if (w->node == node && w->came == ticket && w->group == group) {
            return w;
        }
    }
    return NULL;
}

/* Sends `m` to `node`. Returns false if that node is not connected, or its version knows no such messages. */
static bool send_to(const struct blocks *blocks, struct group *group, uint64_t node, const struct waiter_message *m)
{
    struct resp_buffer frame;

    resp_buffer_init(&frame);
    waiter_message_encode(m, &frame);
    const bool sent =
        !frame.failed && node_send_optional(blocks->sessions->node, group, node, (struct iovec){frame.data, frame.len});
    resp_buffer_fini(&frame);
    return sent;
}

static bool leads(const struct blocks *blocks, struct group *group)
{
    return replica_leader(group_replica(group)) == blocks->sessions->config->id;
}

/* --- Clients of this node ----------------------------------------------------------------------------------------- */

/* Fills in the registration message. Returns false if the leader can't queue this client. */
static bool describe(const struct waiter *w, struct waiter_message *m)
{
    size_t bytes = w->consumers.iov_len;

    if (w->kind == WAITS_FOR_STREAM && !waiter_is_consumer(w)) {
        return false; /* XREAD takes nothing from other clients */
    }
    *m = (struct waiter_message){.type = WAITER_BLOCKED,
                                 .term = replica_term(group_replica(w->group)),
                                 .ticket = w->came,
                                 .kind = (uint8_t)w->kind,
                                 .database = w->database,
                                 .consumers = w->consumers};
    for (unsigned i = 0; i < w->n_keys; i++) {
        bytes += w->keys[i].name.iov_len;
        if (m->n_names == WAITER_KEYS_MAX || bytes > WAITER_BYTES_MAX) {
            return false;
        }
        m->names[m->n_names++] = w->keys[i].name;
    }
    return m->n_names > 0; /* without keys, as in BLMPOP 1 0, the leader would reject the frame as malformed */
}

void remote_waiters_register(struct waiter *w)
{
    const uint64_t leader = replica_leader(group_replica(w->group));
    struct waiter_message m;

    w->is_registered = false;
    if (leader == 0 || leads(w->blocks, w->group) || w->is_refused) {
        return;
    }
    if (!w->has_ticket) {
        give_ticket(w);
    }
    w->is_registered = describe(w, &m) && send_to(w->blocks, w->group, leader, &m);
}

/* No wake-up has come in time. The leader may have lost the registration, or other clients were faster. */
static void uncalled_cb(struct timeout *timeout)
{
    struct waiter *w = LIST_OWNER(timeout, struct waiter, wakeup_timeout);

    if (w->wait.state == WAIT_PARKED) {
        remote_waiters_register(w);
        if (!w->is_registered) {
            wait_go(&w->wait);
        }
    }
}

bool remote_waiters_expect_wakeup(struct waiter *w)
{
    struct sessions *sessions = w->blocks->sessions;

    if (w->is_registered && !w->wakeup_timeout.is_set) {
        w->wakeup_timeout.fired = uncalled_cb;
        timeout_set(&sessions->timeouts, &w->wakeup_timeout, uv_now(sessions->loop) + CALL_MS);
    }
    return w->is_registered;
}

void remote_waiters_leave(struct waiter *w)
{
    if (w->is_registered) {
        const struct waiter_message m = {
            .type = WAITER_LEAVES, .term = replica_term(group_replica(w->group)), .ticket = w->came, .took = w->took};
        (void)send_to(w->blocks, w->group, replica_leader(group_replica(w->group)), &m);
        w->is_registered = false;
    }
    timeout_clear(&w->blocks->sessions->timeouts, &w->wakeup_timeout);
    if (w->has_ticket) {
        buckets_remove(&w->blocks->remote.by_ticket, &w->by_ticket);
        w->has_ticket = false;
    }
}

/* Registers this node's waiters again, as the leader is new or has forgotten them. If this node leads now, there may be
 * data for which the last leader woke nobody. */
static void register_all(struct blocks *blocks, const struct group *group)
{
    for (struct list *l = blocks->all.next; l != &blocks->all; l = l->next) {
        struct waiter *w = LIST_OWNER(l, struct waiter, link);
        if (w->node == 0 && w->group == group && w->wait.state == WAIT_PARKED) {
            w->is_refused = false;
            remote_waiters_register(w);
            if (leads(blocks, w->group) && !PLANT(PLANT_CALL_MISSED) && waiter_may_take(w)) {
                waiter_wake_first(w);
            }
        }
    }
}

/* The leader has refused to queue a client, whose key may have changed meanwhile. */
static void refused(const struct blocks *blocks, const struct group *group, uint64_t ticket)
{
    struct waiter *w = find(blocks, group, 0, ticket);

    if (w != NULL) {
        w->is_registered = false;
        w->is_refused = true;
        wait_wake(&w->wait);
    }
}

/* Handles the leader's wake-up. If the client has left, the leader is notified again: the first notice may have been
 * lost, and the leader would keep waiting. */
static void called(const struct blocks *blocks, struct group *group, uint64_t leader, const struct waiter_message *m)
{
    struct waiter *w = find(blocks, group, 0, m->ticket);

    if (w == NULL) {
        (void)send_to(blocks, group, leader,
                      &(struct waiter_message){.type = WAITER_LEAVES, .term = m->term, .ticket = m->ticket});
        return;
    }
    if (w->wait.state != WAIT_PARKED) {
        return; /* a try is already under way */
    }
    const bool is_there = w->wakeup_timeout.is_set; /* this replica has the change already */
    timeout_clear(&blocks->sessions->timeouts, &w->wakeup_timeout);
    w->found = w->early = true;
    wait_go(&w->wait);
    w->wait.event = is_there ? WAIT_CHANGED : WAIT_NOTHING;
}

/* --- Clients of other nodes --------------------------------------------------------------------------------------- */

static void forget(struct waiter *w)
{
    waiter_leave(w);
    wait_stop(&w->wait);
    remote_waiters_leave(w);
    w->blocks->remote.bytes -= ((struct remote_waiter *)w)->bytes;
    free(w);
}

static void ask_who_waits(const struct blocks *blocks, struct group *group, uint64_t node)
{
    const struct waiter_message m = {.type = WAITER_REPEAT, .term = replica_term(group_replica(group))};

    (void)send_to(blocks, group, node, &m);
}

/* Forgets the clients of `node` (of all nodes if it is 0) that wait for this group, except those registered in
 * `term`. */
static void forget_all(struct blocks *blocks, const struct group *group, uint64_t node, uint64_t term)
{
    for (struct list *l = blocks->all.next, *next; l != &blocks->all; l = next) {
        struct waiter *w = LIST_OWNER(l, struct waiter, link);
        next = l->next;
        if (w->node != 0 && w->group == group && (node == 0 || w->node == node) &&
            ((const struct remote_waiter *)w)->term != term) {
            forget(w);
        }
    }
}

/* A node did not answer a wake-up in time. Drop all its waiters, and ask it to register them again. */
static void unanswered_cb(struct timeout *timeout)
{
    const struct waiter *w = LIST_OWNER(timeout, struct waiter, wakeup_timeout);
    struct blocks *blocks = w->blocks;
    struct group *group = w->group;
    const uint64_t node = w->node;

    forget_all(blocks, group, node, 0);
    ask_who_waits(blocks, group, node);
}

uint64_t remote_waiters_answer_ms(const struct waiter *w)
{
    const uint32_t election_ms = replica_election_timeout_ms(group_replica(w->group));

    return election_ms > ANSWER_MS ? election_ms : ANSWER_MS;
}

static void call(struct waiter *w)
{
    struct sessions *sessions = w->blocks->sessions;
    const struct waiter_message m = {
        .type = WAITER_WAKE, .term = ((const struct remote_waiter *)w)->term, .ticket = w->came};

    timeout_set(&sessions->timeouts, &w->wakeup_timeout, uv_now(sessions->loop) + remote_waiters_answer_ms(w));
    (void)send_to(w->blocks, w->group, w->node, &m);
}

/* A wake-up costs a round through the log, so the leader first checks the keys, unless an element is on its way. */
static void try_cb(struct wait *wait)
{
    struct waiter *w = (struct waiter *)wait;

    if (w->early || waiter_may_take(w)) {
        call(w);
    } else {
        wait_park_without_timer(wait);
        w->early = w->more = false;
    }
}

/* Creates the waiter for another node's client. Returns NULL if memory is exhausted. The client then competes for
 * elements without a queue position. */
static struct waiter *remote_waiter_new(struct blocks *blocks, struct group *group, uint64_t node,
                                        const struct waiter_message *m)
{
    size_t bytes = m->consumers.iov_len;

    for (uint32_t i = 0; i < m->n_names; i++) {
        bytes += m->names[i].iov_len;
    }
    bytes += sizeof(struct remote_waiter) + m->n_names * sizeof(struct waited_key);
    struct remote_waiter *r =
        account_reserve(blocks->sessions->config->account, blocks->remote.bytes, bytes) ? calloc(1, bytes) : NULL;
    if (r == NULL) {
        return NULL;
    }
    char *to = (char *)&r->keys[m->n_names];
    r->term = m->term;
    r->bytes = bytes;
    blocks->remote.bytes += bytes;
    r->waiter = (struct waiter){.wait.run = try_cb,
                                .blocks = blocks,
                                .group = group,
                                .database = m->database,
                                .kind = (enum waits_for)m->kind,
                                .keys = r->keys,
                                .n_keys = m->n_names,
                                .node = node,
                                .came = m->ticket,
                                .wakeup_timeout.fired = unanswered_cb};
    if (m->consumers.iov_base != NULL) {
        r->waiter.consumers =
            (struct iovec){memcpy(to, m->consumers.iov_base, m->consumers.iov_len), m->consumers.iov_len};
        to += m->consumers.iov_len;
    }
    for (uint32_t i = 0; i < m->n_names; i++) {
        const struct iovec name = {memcpy(to, m->names[i].iov_base, m->names[i].iov_len), m->names[i].iov_len};
        r->keys[i].name = name;
        to += name.iov_len;
    }
    wait_init(&r->waiter.wait, blocks->sessions);
    give_ticket(&r->waiter);
    return &r->waiter;
}

/* Handles the registration of another node's client, which is new or has found nothing in its last try. */
static void take_registration(struct blocks *blocks, struct group *group, uint64_t node, const struct waiter_message *m)
{
    struct waiter *w = find(blocks, group, node, m->ticket);
    const bool is_new = w == NULL;

    if (is_new) {
        w = remote_waiter_new(blocks, group, node, m);
        if (w == NULL) {
            const struct waiter_message no = {.type = WAITER_REFUSED, .term = m->term, .ticket = m->ticket};
            (void)send_to(blocks, group, node, &no);
            return;
        }
        waiter_enter(w);
    } else if (w->wait.state == WAIT_DUE) {
        return; /* a repeated registration; the waiter will be woken in this loop iteration */
    }
    timeout_clear(&blocks->sessions->timeouts, &w->wakeup_timeout);
    const bool changed = w->wait.event == WAIT_CHANGED;
    wait_park_without_timer(&w->wait);
    w->found = w->early = w->more = false;
    if (changed || waiter_may_take(w)) {
        waiter_wake_first(w);
    }
}

static void left(const struct blocks *blocks, const struct group *group, uint64_t node, const struct waiter_message *m)
{
    struct waiter *w = find(blocks, group, node, m->ticket);

    if (w == NULL || PLANT(PLANT_LEAVING_IGNORED)) {
        return;
    }
    w->took = m->took;
    forget(w);
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

static bool is_sane(const struct waiter_message *m)
{
    return m->type != WAITER_BLOCKED || (m->kind < WAITS_FOR_KINDS && m->database < STORE_DATABASES &&
                                         (m->kind == WAITS_FOR_STREAM) == (m->consumers.iov_base != NULL));
}

bool remote_waiters_receive(struct blocks *blocks, struct group *group, uint64_t from, const void *frame, size_t len)
{
    struct waiter_message m;

    if (!waiter_message_decode(frame, len, &m) || !is_sane(&m)) {
        return false;
    }
    if (blocks->remote.stopped) {
        return true;
    }
    switch (m.type) {
    case WAITER_BLOCKED:
        if (leads(blocks, group) && replica_term(group_replica(group)) == m.term) {
            take_registration(blocks, group, from, &m);
        }
        break;
    case WAITER_LEAVES:
        left(blocks, group, from, &m);
        break;
    case WAITER_WAKE:
        called(blocks, group, from, &m);
        break;
    case WAITER_REFUSED:
        refused(blocks, group, m.ticket);
        break;
    case WAITER_REPEAT:
        register_all(blocks, group);
        break;
    }
    return true;
}

void remote_waiters_linked(struct blocks *blocks, struct group *group, uint64_t node, bool connected)
{
    if (blocks->remote.stopped) {
        return;
    }
    forget_all(blocks, group, node, 0);
    if (connected && leads(blocks, group)) {
        ask_who_waits(blocks, group, node);
    }
    if (replica_leader(group_replica(group)) == node) {
        register_all(blocks, group);
    }
}

void remote_waiters_leaders_changed(struct blocks *blocks)
{
    struct node *node = blocks->sessions->node;

    for (unsigned i = 0; i < node_groups(node) && !blocks->remote.stopped; i++) {
        struct group *group = node_group(node, i);
        const struct replica *replica = group_replica(group);
        const uint64_t leader = replica_leader(replica), term = replica_term(replica);
        if (leader != blocks->remote.groups[i].leader || term != blocks->remote.groups[i].term) {
            blocks->remote.groups[i].leader = leader;
            blocks->remote.groups[i].term = term;
            forget_all(blocks, group, 0, leads(blocks, group) ? term : 0);
            if (!PLANT(PLANT_LINE_UNTOLD)) {
                register_all(blocks, group);
            }
        }
    }
}

void remote_waiters_stop(struct blocks *blocks)
{
    for (unsigned i = 0; i < node_groups(blocks->sessions->node); i++) {
        forget_all(blocks, node_group(blocks->sessions->node, i), 0, 0);
    }
    blocks->remote.stopped = true;
}
