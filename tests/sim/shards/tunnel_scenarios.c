/* Scenarios in which a plain client at TARGET loses its tunnel to SOURCE (docs/internals/SHARDS.md, section A lost
 * tunnel). */
#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/executor/remote/in_doubt.h"
#include "cmd/lockstepd/executor/routing/seal.h"
#include "cmd/lockstepd/router/internal.h"
#include "cmd/lockstepd/router/operation.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "tests/sim/shards/steps.h"

struct plain {
    struct pipeline p;
    struct sharded *s;
    struct process *own, *serving; /* its node, and that of its remote session */
};

static unsigned place_of(const struct sharded *s, const struct process *process)
{
    return (unsigned)(process - s->processes);
}

static void find_serving(struct plain *c)
{
    struct sharded *s = c->s;

    c->serving = NULL;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        c->serving = s->processes[i].sessions->forwarding->remotes.n > 0 ? &s->processes[i] : c->serving;
    }
    shard_step_require(s, c->serving != NULL, "a node of the source serves the client");
    c->serving = c->serving != NULL ? c->serving : s->processes;
}

/* No other plain client may be connected. Its first command is `line`. */
static void client_open(struct plain *c, struct sharded *s, const char *line)
{
    shard_step_run(s, 100 * MS);
    c->s = s;
    c->own = shard_step_follower(s, TARGET);
    pipeline_connect(&c->p, c->own, false);
    pipeline_send(&c->p, line);
    pipeline_wait(&c->p);
    find_serving(c);
}

static void hold_replies(struct plain *c)
{
    network_block(&c->s->network, place_of(c->s, c->serving), place_of(c->s, c->own), true);
}

static void hold_requests(struct plain *c)
{
    network_block(&c->s->network, place_of(c->s, c->own), place_of(c->s, c->serving), true);
}

/* The client's node finds no better node than the serving one, and so stays with it. */
static void hide_other_nodes(struct plain *c, bool hidden)
{
    for (unsigned i = 0; i < c->s->n_nodes; i++) {
        if (i != place_of(c->s, c->serving)) {
            network_block(&c->s->network, place_of(c->s, c->own), i, hidden);
        }
    }
}

/* Only the client's node notices it. */
static void break_link(struct plain *c)
{
    hold_requests(c);
    network_break(&c->s->network, place_of(c->s, c->own), place_of(c->s, c->serving));
}

static void send_all(struct plain *c, const char *const *lines)
{
    for (; *lines != NULL; lines++) {
        pipeline_send(&c->p, *lines);
    }
    shard_step_run(c->s, 50 * MS);
}

static void finish(struct plain *c, const char *const *replies)
{
    pipeline_finish(&c->p);
    for (unsigned i = 0; replies[i] != NULL; i++) {
        pipeline_require(&c->p, i, replies[i]);
    }
    network_heal(&c->s->network);
}

#define LINES(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Some requests are executed and lose their replies, and the rest never arrives. */
static void shards_broken_write(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "INCR {s}n");
    hold_replies(&c);
    send_all(&c, LINES("INCR {s}n", "GET {s}n", "EVAL return(redis.call('INCR',KEYS[1])) 1 {s}n", "MULTI", "INCR {s}n",
                       "GET {s}n", "EXEC", "LPOP {s}n", "GET {s}n"));
    hold_requests(&c);
    send_all(&c, LINES("INCR {s}n", "GET {s}n"));
    break_link(&c);
    finish(&c, LINES("1", "2", "SKIPPED", "3", "OK", "QUEUED", "QUEUED", "4 4", "WRONGTYPE", "4", "5", "5"));
    shard_step_expect(s, SOURCE, "GET {s}n", "5");
}

static void shards_tunnel_crash(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "LLEN {s}jobs");
    send_all(&c, LINES("BLPOP {s}jobs 0"));
    hold_replies(&c);
    shard_step_expect(s, SOURCE, "RPUSH {s}jobs a b", "2");
    shard_step_run(s, 50 * MS);
    shard_step_expect(s, SOURCE, "LLEN {s}jobs", "1");
    shard_step_crash(s, c.serving);
    finish(&c, LINES("0", "{s}jobs a"));
    shard_step_expect(s, SOURCE, "LLEN {s}jobs", "1");

    (void)sharded_until(s, sharded_is_linked, NULL, "the node is back");
    client_open(&c, s, "XGROUP CREATE {s}log g $ MKSTREAM");
    send_all(&c, LINES("XREADGROUP GROUP g c BLOCK 0 STREAMS {s}log >"));
    shard_step_crash(s, c.serving);
    shard_step_run(s, 1 * SECOND);
    shard_step_expect(s, SOURCE, "XADD {s}log 1-1 f v", "1-1");
    finish(&c, LINES("OK", "{s}log 1-1 f v"));
}

/* The serving node has taken a write, and its frame to the leader is held up. */
static void hold_write(struct plain *c, struct sharded *s, bool blocked)
{
    sim_net_block(&s->clusters[SOURCE].net, c->serving->position, step_leader(&s->clusters[SOURCE]), blocked);
}

static void shards_tunnel_paused(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "INCR {s}n");
    hold_write(&c, s, true);
    send_all(&c, LINES("INCR {s}n"));
    process_pause(c.serving, 600 * MS);
    break_link(&c);
    pipeline_wait(&c.p);
    hold_write(&c, s, false);
    shard_step_run(s, 2 * SECOND);
    pipeline_send(&c.p, "INCR {s}n");
    finish(&c, LINES("1", "2", "3"));
}

/* The late copy reaches the leader after the fence, and before that is logged. */
static void shards_tunnel_race(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct executor *leader = shard_step_leader(s, SOURCE)->sessions->executor;
    struct plain c;

    client_open(&c, s, "INCR {s}n");
    hold_write(&c, s, true);
    send_all(&c, LINES("INCR {s}n"));
    executor_pause_writes(leader, 450);
    break_link(&c);
    for (unsigned ms = 0; ms < 400 && executor_outstanding(leader) == 0; ms++) {
        shard_step_run(s, 1 * MS);
    }
    shard_step_require(s, executor_outstanding(leader) > 0, "the leader has the fence");
    hold_write(&c, s, false);
    pipeline_send(&c.p, "INCR {s}n");
    finish(&c, LINES("1", "2", "3"));
}

static void shards_tunnel_moved(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "INCR {m}n");
    hold_replies(&c);
    send_all(&c, LINES("INCR {m}n"));
    hold_requests(&c);
    send_all(&c, LINES("INCR {m}n"));
    (void)shard_step_begin_move(s, SOURCE);
    shard_step_await(s, SOURCE, STORE_MOVE_NONE);
    shard_step_expect(s, TARGET, "GET {m}n", "2");
    shard_step_require(s, c.p.n_replies == 1, "the tunnel is lost after the move");
    break_link(&c);
    finish(&c, LINES("1", "2", "3"));
    shard_step_expect(s, TARGET, "GET {m}n", "3");
}

/* All nodes restart from snapshots that hold the write. The fence still works, so the connection stays. */
static void shards_tunnel_forgotten(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "INCR {s}n");
    hold_replies(&c);
    send_all(&c, LINES("INCR {s}n"));
    shard_step_run(s, 100 * MS);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        step_take_snapshot(first, i);
    }
    for (unsigned i = 0; i < s->n_nodes; i++) {
        shard_step_crash(s, &s->processes[i]);
    }
    shard_step_run(s, 10 * MS);
    network_heal(&s->network);
    pipeline_wait(&c.p);
    pipeline_send(&c.p, "INCR {s}n");
    finish(&c, LINES("1", "UNKNOWN", "3"));
}

/* The client repeats a write, and the record of the first try ends before the tunnel is lost. */
static void shards_tunnel_expired(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "IDMP p 1 EX 1 INCR {s}n");
    hold_requests(&c);
    hide_other_nodes(&c, true);
    send_all(&c, LINES("IDMP p 1 EX 1 INCR {s}n"));
    shard_step_run(s, 1200 * MS);
    hide_other_nodes(&c, false);
    break_link(&c);
    finish(&c, LINES("1", "UNKNOWN"));
    shard_step_expect(s, SOURCE, "GET {s}n", "1");
}

/* The same, but the retry never leaves: it waits for a link to the shard. */
static void shards_tunnel_unlinked(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "IDMP p 1 EX 1 INCR {s}n");
    faults_cut(s, SOURCE, TARGET, true);
    faults_cut(s, TARGET, SOURCE, true);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        network_break(&s->network, place_of(s, c.own), i);
    }
    shard_step_run(s, 400 * MS);
    send_all(&c, LINES("IDMP p 1 EX 1 INCR {s}n"));
    shard_step_run(s, 800 * MS);
    network_heal(&s->network);
    finish(&c, LINES("1", "UNKNOWN"));
    shard_step_expect(s, SOURCE, "GET {s}n", "1");
}

static bool is_retired(struct sharded *s, void *unused)
{
    (void)unused;
    return !store_is_sharded(sharded_store(s, SOURCE));
}

struct admission {
    struct process *leader;
    struct shard shard;
};

static void admit_cb(void *ctx)
{
    const struct admission *a = ctx;

    (void)shards_put(a->leader->shards, &a->shard);
}

/* The client's node is paused while the shard is removed, and its number is given out again. A new shard would report
 * that it has executed nothing, so its answer to the fence must not count. This client is at SOURCE. */
static void shards_tunnel_replaced(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct pipeline p;

    shard_step_move(s, SOURCE);
    struct process *own = shard_step_follower(s, SOURCE);
    pipeline_connect(&p, own, false);
    pipeline_send(&p, "INCR {m}n");
    pipeline_wait(&p);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        network_block(&s->network, TARGET * s->n_nodes + i, place_of(s, own), true);
    }
    pipeline_send(&p, "GET {m}n");
    pipeline_send(&p, "INCR {m}n");
    shard_step_run(s, 50 * MS);
    const uint64_t until_us = s->world.now_us + 5 * SECOND;
    struct admission again = {shard_step_leader(s, SOURCE), *shards_get(own->shards, TARGET)};
    process_pause(own, 5 * SECOND);
    shard_step_expect(s, SOURCE, "LOCKSTEP SHARD REMOVE shard1", "OK");
    (void)sharded_until(s, is_retired, NULL, "the shard is retired");
    shard_step_run(s, 500 * MS);
    process_event(again.leader, admit_cb, &again);
    shard_step_run(s, 500 * MS);
    shard_step_require(s, shards_get(again.leader->shards, TARGET) != NULL, "its number is in use again");
    shard_step_require(s, s->world.now_us < until_us, "the node is still paused");
    for (unsigned i = 0; i < s->n_nodes; i++) {
        network_break(&s->network, TARGET * s->n_nodes + i, place_of(s, own));
    }
    network_heal(&s->network);
    pipeline_finish(&p);
    pipeline_require(&p, 1, "SKIPPED");
    pipeline_require(&p, 2, "UNKNOWN");
    shard_step_expect(s, SOURCE, "GET {m}n", "2");
}

/* A node of SOURCE avoids itself, as after it had no leader, and so has a tunnel to its own shard. That tunnel is lost
 * when the last further shard is removed, because the list of shards ends. The first write has been executed by then,
 * and the second has not arrived. */
static void shards_tunnel_unsharded(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c = {.s = s, .own = shard_step_follower(s, SOURCE)};
    struct router *router = c.own->sessions->forwarding->router;

    pipeline_connect(&c.p, c.own, false);
    node_choice_avoid(router, c.own->groups[0].real, router_self(router));
    send_all(&c, LINES("INCR {s}n"));
    find_serving(&c);
    hold_replies(&c);
    send_all(&c, LINES("INCR {s}n"));
    hold_requests(&c);
    send_all(&c, LINES("INCR {s}n", "GET {s}n"));
    process_pause(c.own, 5 * SECOND);
    shard_step_expect(s, SOURCE, "LOCKSTEP SHARD REMOVE shard1", "OK");
    (void)sharded_until(s, is_retired, NULL, "the shard is retired");
    shard_step_require(s, process_is_paused(c.own) && c.p.n_replies == 1, "the writes are still in flight");
    finish(&c, LINES("1", "2", "3", "3"));
    shard_step_expect(s, SOURCE, "GET {s}n", "3");
}

/* Nodes whose clocks are far ahead have lost so many tunnels that all of this client's count as fenced. */
static void shards_tunnel_outdated(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct executor *leader = shard_step_leader(s, SOURCE)->sessions->executor;
    struct plain c;

    client_open(&c, s, "INCR {s}n");
    for (uint64_t i = 0; i < STORE_BARRIERS_MAX; i++) {
        (void)in_doubt_admit(leader, &(struct store_tag){.tunnel = 1, .opened = UINT64_MAX / 2 + i});
    }
    send_all(&c, LINES("INCR {s}n", "GET {s}n", "INCR {s}n"));
    finish(&c, LINES("1", "2", "2", "3"));
    shard_step_require(s, store_barriers(sharded_store(s, SOURCE))->n == 2,
                       "the tunnel is given up, and so is the one that has brought its fence");
}

static bool has_no_requests(struct sharded *s, void *process)
{
    (void)s;
    return executor_outstanding(((struct process *)process)->sessions->executor) == 0;
}

/* The serving node gives a write up, which reaches the leader after the client's later ones. */
static void shards_tunnel_unknown(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "SET {s}k first");
    first->net.patience_us = 10000 * SECOND;
    for (unsigned i = 1; i < s->n_nodes; i++) {
        sim_net_block(&first->net, c.serving->position, (c.serving->position + i) % s->n_nodes, true);
        sim_net_block(&first->net, (c.serving->position + i) % s->n_nodes, c.serving->position, true);
    }
    hide_other_nodes(&c, true);
    send_all(&c, LINES("SET {s}k old"));
    (void)sharded_until(s, has_no_requests, c.serving, "the write is given up");
    hide_other_nodes(&c, false);
    shard_step_run(s, 1 * SECOND);
    for (unsigned i = 0; i < 3; i++) {
        pipeline_send(&c.p, "SET {s}k new");
        pipeline_wait(&c.p);
    }
    sim_net_unblock_all(&first->net);
    shard_step_run(s, 1 * SECOND);
    finish(&c, LINES("OK", "UNKNOWN"));
    pipeline_require(&c.p, 4, "OK");
    shard_step_expect(s, SOURCE, "GET {s}k", "new");
}

/* Entries are added while the readers' commands are sent again. */
static void shards_tunnel_streams(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "XADD {s}log 1-1 f v");
    send_all(&c, LINES("XREAD COUNT 1 BLOCK 3000 STREAMS {s}none {s}log {s}new $ $ +"));
    process_pause(c.serving, 5 * SECOND);
    shard_step_expect(s, SOURCE, "XADD {s}log 2-1 f v", "2-1");
    shard_step_expect(s, SOURCE, "XADD {s}new 3-1 f v", "3-1");
    shard_step_expect(s, SOURCE, "XADD {s}new 4-1 f v", "4-1");
    shard_step_crash(s, c.serving);
    finish(&c, LINES("1-1", "{s}log 2-1 f v {s}new 3-1 f v"));

    for (unsigned is_routed = 0; is_routed < 2; is_routed++) { /* in RESP3, and with two entries before the next try */
        struct pipeline adder;
        pipeline_connect(&c.p, shard_step_leader(s, is_routed ? SOURCE : TARGET), is_routed);
        send_all(&c, LINES("DEL {s}new", "HELLO 3", "XREAD COUNT 1 BLOCK 0 STREAMS {s}log {s}new $ +"));
        shard_step_run(s, 1 * SECOND);
        pipeline_connect(&adder, shard_step_leader(s, SOURCE), true);
        pipeline_send(&adder, "XADD {s}new 5-1 f v");
        pipeline_send(&adder, "XADD {s}new 6-1 f v");
        pipeline_finish(&adder);
        pipeline_finish(&c.p);
        pipeline_require(&c.p, 2, "{s}new 5-1 f v");
    }
}

static void shards_tunnel_unread(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    for (unsigned is_spared = 0; is_spared < 2; is_spared++) {
        client_open(&c, s, "SADD {s}set a-member-that-is-repeated-until-the-reply-exceeds-the-window");
        c.serving->config.maxmemory_clients = 500000;
        conn_stall(c.p.conn, 300 * MS);
        send_all(&c, LINES(is_spared ? "CLIENT NO-EVICT ON" : "PING", "SRANDMEMBER {s}set -20000"));
        pipeline_finish(&c.p);
        shard_step_require(s, (c.p.n_replies == 3) == is_spared, "the client is evicted, unless it has NO-EVICT");
    }
}

static bool is_outside(struct sharded *s, void *process)
{
    (void)s;
    return ((struct process *)process)->sessions->is_outside;
}

static bool is_sealed(struct sharded *s, void *process)
{
    (void)s;
    return seal_is_on(((struct process *)process)->sessions->executor);
}

static void begin_removal(struct sharded *s, struct process *at_target)
{
    shard_step_expect(s, SOURCE, "LOCKSTEP SHARD REMOVE shard1", "OK");
    (void)sharded_until(s, is_sealed, at_target, "the shard is empty");
}

/* A write is executed, and the client's own shard is retired before the reply arrives. */
static void shards_retired_write(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    client_open(&c, s, "INCR {s}n");
    s->network.stall_ppm = 1000000;
    begin_removal(s, c.own);
    hide_other_nodes(&c, true);
    hold_replies(&c);
    send_all(&c, LINES("INCR {s}n"));
    process_pause(c.serving, 3 * SECOND); /* it keeps the link */
    (void)sharded_until(s, is_outside, c.own, "the shard is retired");
    finish(&c, LINES("1", "UNKNOWN"));
    shard_step_expect(s, SOURCE, "GET {s}n", "2");
}

static void listener_open(struct pipeline *p, struct process *process, const char *line)
{
    pipeline_connect(p, process, false);
    pipeline_send(p, line);
    pipeline_wait(p);
}

/* A subscriber of SOURCE stays, and gets a message that was published at the empty TARGET. Those of TARGET are
 * disconnected, and so is one whose node has not received the end of TARGET's messages. */
static void shards_retired_listeners(struct sim_cluster *first)
{
    static const char *const lines[] = {"SUBSCRIBE a", "SSUBSCRIBE {s}a", "CLIENT TRACKING ON BCAST", "SUBSCRIBE b"};
    enum { N = sizeof lines / sizeof lines[0] };
    struct sharded *s = shard_step_begin(first);
    struct process *retiring = shard_step_leader(s, TARGET), *cut = shard_step_follower(s, SOURCE);
    struct pipeline stays, leave[N];

    listener_open(&stays, shard_step_leader(s, SOURCE), "SUBSCRIBE last");
    for (unsigned i = 0; i < N; i++) {
        listener_open(&leave[i], i + 1 < N ? retiring : cut, lines[i]);
    }
    for (unsigned i = 0; i < s->n_nodes; i++) {
        network_block(&s->network, TARGET * s->n_nodes + i, place_of(s, cut), true);
        network_break(&s->network, TARGET * s->n_nodes + i, place_of(s, cut));
    }
    shard_step_run(s, 400 * MS);
    begin_removal(s, retiring);
    pipeline_expect_push(&stays);
    shard_step_expect(s, TARGET, "PUBLISH last lost", "MOVED");
    pipeline_expect(retiring, "PUBLISH last words", "1");
    (void)sharded_until(s, is_outside, retiring, "the shard is retired");
    shard_step_run(s, 1100 * MS);
    shard_step_require(s, stays.conn != NULL, "a subscriber that has missed nothing stays");
    pipeline_finish(&stays);
    pipeline_require(&stays, 1, "message last words");
    for (unsigned i = 0; i < N; i++) {
        shard_step_require(s, leave[i].conn == NULL, "a client that may miss messages is disconnected");
        pipeline_finish(&leave[i]);
    }
}

static void shards_retired_target(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct slot_set slots = {0};

    begin_removal(s, shard_step_leader(s, TARGET));
    (void)sharded_until(s, sharded_is_settled, NULL, "the last move ends");
    shard_step_run(s, 150 * MS);
    const uint64_t moves = s->owners.opened + s->owners.aborted;
    slot_set_add(&slots, key_slot("s", 1));
    operator_ask(s, shard_step_leader(s, SOURCE), SOURCE, TARGET, &slots);
    (void)sharded_until(s, is_retired, NULL, "the shard is retired");
    shard_step_require(s, s->owners.opened + s->owners.aborted == moves, "no move begins");
}

/* TARGET never hears of its removal. */
static void shards_retired_cut_off(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);

    shard_step_expect(s, SOURCE, "LOCKSTEP SHARD MOVE 0-16383 first", "OK");
    shard_step_run(s, 6 * SECOND);
    shard_step_expect(s, TARGET, "GET {t}a", "MOVED");
    shard_step_expect(s, TARGET, "PUBLISH last heard", "0");
    shard_step_cut(s, true);
    shard_step_expect(s, SOURCE, "LOCKSTEP SHARD REMOVE shard1", "OK");
    (void)sharded_until(s, is_retired, NULL, "the shard is retired");
    for (unsigned i = 0; i < 2 * s->n_nodes; i++) {
        struct pipeline p;
        pipeline_ask(&p, &s->processes[TARGET * s->n_nodes + i / 2], i % 2 == 0, "PUBLISH last lost");
        shard_step_require(s, strcmp(p.replies[0], "0") != 0, "a retired shard acknowledges no message");
    }
    shard_step_cut(s, false);
    (void)sharded_until(s, is_outside, shard_step_leader(s, TARGET), "the shard hears of its removal");
}

/* The serving node hangs, is cut off from the client's node in one direction, or from its own shard. No link breaks. */
static void shards_tunnel_stalled(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;

    for (unsigned fault = 0; fault < 4 && !s->world.violated; fault++) {
        client_open(&c, s, "SET {s}n 0");
        if (fault == 0) {
            process_pause(c.serving, 2 * SECOND);
        } else if (fault < 3) {
            (fault == 1 ? hold_requests : hold_replies)(&c);
        } else {
            sim_cluster_isolate(first, c.serving->position, true, true);
        }
        pipeline_send(&c.p, "INCR {s}n");
        pipeline_send(&c.p, "GET {s}n");
        shard_step_run(s, (2 * c.own->config.election_timeout_ms + 50) * MS);
        shard_step_require(s, c.p.n_replies == 3, "the router leaves the node within two election timeouts");
        finish(&c, LINES("OK", "1", "1"));
        sim_net_unblock_all(&first->net);
        shard_step_run(s, 2 * SECOND);
        shard_step_expect(s, SOURCE, "GET {s}n", "1");
    }
}

/* The serving node's links within its shard are slow. It makes progress, so it never stalls. */
static void shards_tunnel_slow(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c;
    uint64_t took_us = 0;

    client_open(&c, s, "SET {s}n 0");
    const unsigned slow = c.serving->position;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        first->net.far_us[slow][i] = first->net.far_us[i][slow] = 80 * MS;
    }
    for (unsigned second = 0; second < 14; second++) {
        const uint64_t began_us = s->world.now_us;
        pipeline_send(&c.p, "INCR {s}n");
        pipeline_wait(&c.p);
        took_us = s->world.now_us - began_us;
        shard_step_run(s, SECOND);
    }
    shard_step_require(s, took_us < 160 * MS, "the router leaves the slow node");
    finish(&c, LINES("OK", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14"));
    memset(first->net.far_us, 0, sizeof first->net.far_us);
}

static void shards_own_write(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct plain c = {.s = s};

    for (unsigned i = 0; i < s->n_nodes; i++) {
        pipeline_connect(&c.p, &s->processes[i], false);
        send_all(&c, LINES("SET {s}n 1", "WATCH {s}n", "MULTI", "INCR {s}n", "EXEC", "GET {s}n"));
        pipeline_wait(&c.p);
        for (unsigned k = 0; k < s->network.n; k++) {
            shard_step_require(s, s->processes[k].sessions->forwarding->remotes.n == 0, "there is no remote session");
        }
        finish(&c, LINES("OK", "OK", "OK", "QUEUED", "2", "2"));
    }
}

/* Increments a counter in each of three shards, twice. */
struct two_rounds {
    struct router_operation operation; /* first */
    struct sharded *s;
    struct process *own;
    struct router_input settings;
    unsigned n_replies;
};

static void add_round(struct two_rounds *t)
{
    static const char *const keys[] = {"{m}n", "{t}n", "{u}n"};

    for (unsigned i = 0; i < 3; i++) {
        const struct iovec argv[] = {arg_of("INCR"), arg_of(keys[i])};
        const struct store_request in = {.command = store_command_find("incr", 4), .argv = argv, .argc = 2};
        struct router_input input = t->settings;
        input.in = &in;
        input.to.slot = store_request_slot(NULL, &in);
        shard_step_require(t->s, router_operation_add(&t->operation, &input, false), "the subrequest is taken");
    }
}

static void round_reply_cb(struct router_operation *operation, enum exec_outcome outcome, struct iovec reply)
{
    struct two_rounds *t = (struct two_rounds *)operation;
    const char *expected = t->n_replies++ < 3 ? ":1\r\n" : ":2\r\n";

    shard_step_require(t->s, outcome == EXEC_EXECUTED && arg_equal(reply, arg_of(expected)),
                       "each subrequest executes once");
    if (t->n_replies == 6 || t->s->world.violated) {
        router_operation_end(operation);
    } else if (operation->n_pending == 0) {
        add_round(t);
    }
}

static void detach_cb(void *ctx)
{
    struct two_rounds *t = ctx;

    t->settings = submit_input(sessions_first(t->own->sessions), FORWARD_RECORD, NULL, STORE_NO_SLOT);
    if (router_operation_detach(&t->operation, t->own->sessions->forwarding->router)) {
        add_round(t);
    }
}

static bool has_ended(struct sharded *s, void *rounds)
{
    (void)s;
    return ((struct two_rounds *)rounds)->n_replies == 6;
}

/* In the first round the client goes, the local shard's leader crashes, and SOURCE's reply is lost with its tunnel. By
 * then the slot has moved to TARGET. */
static void shards_detached(struct sim_cluster *first)
{
    const unsigned local = TARGET + 1, slot = key_slot("u", 1);
    struct sharded *s = shard_step_begin(first);
    struct slot_set slots = {0};
    struct pipeline client;

    slot_set_add(&slots, slot);
    operator_ask(s, shard_step_leader(s, SOURCE), SOURCE, local, &slots);
    shard_step_run(s, 1 * SECOND);
    shard_step_expect(s, local, "SET {u}n 0", "OK");
    struct two_rounds t = {.operation.take = round_reply_cb, .s = s, .own = shard_step_follower(s, local)};
    listener_open(&client, t.own, "PING");
    for (unsigned i = 0; i < s->n_nodes; i++) {
        network_block(&s->network, i, place_of(s, t.own), true);
    }
    process_event(t.own, detach_cb, &t);
    pipeline_finish(&client);
    shard_step_crash(s, shard_step_leader(s, local));
    shard_step_run(s, 50 * MS);
    shard_step_expect(s, TARGET, "GET {t}n", "1");
    (void)shard_step_begin_move(s, SOURCE);
    shard_step_await(s, SOURCE, STORE_MOVE_NONE);
    shard_step_require(s, t.n_replies == 0 && sessions_first(t.own->sessions) == NULL, "the round outlasts its client");
    for (unsigned i = 0; i < s->n_nodes; i++) {
        network_break(&s->network, i, place_of(s, t.own));
    }
    network_heal(&s->network);
    (void)sharded_until(s, has_ended, &t, "both rounds end");
    router_operation_end(&t.operation);
    shard_step_require(s, store_barriers(sharded_store(s, SOURCE))->n > 0, "the lost tunnel is fenced");
    shard_step_expect(s, TARGET, "GET {m}n", "2");
    shard_step_expect(s, TARGET, "GET {t}n", "2");
    shard_step_expect(s, local, "GET {u}n", "2");
}

static unsigned count_fences(const struct sharded *s)
{
    return store_barriers(sharded_store(s, SOURCE))->n + store_barriers(sharded_store(s, TARGET))->n;
}

static uint64_t count_unknown(const struct sharded *s)
{
    uint64_t n = 0;

    for (unsigned i = 0; i < s->network.n; i++) {
        n += s->processes[i].n_unknown;
    }
    return n;
}

/* Under random load, links break and followers crash or stall. No client is told -UNKNOWN. */
static void shards_tunnel_faults(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);

    shard_step_move(s, SOURCE); /* so every plain client needs a tunnel */
    s->workload.flush_ppm = 0;
    s->network.delay_us = 5000;
    workload_start(s);
    for (unsigned i = 0; i < 30 && (i < 3 || count_fences(s) < 4) && !s->world.violated; i++) {
        struct process *follower = shard_step_follower(s, i % 2);
        shard_step_run(s, 200 * MS);
        if (i % 3 == 0) {
            shard_step_crash(s, follower);
        } else if (i % 3 == 1) {
            process_pause(follower, 400 * MS);
        }
        for (unsigned link = 0; link < s->network.n * s->network.n; link++) {
            network_break(&s->network, link / s->network.n, link % s->network.n);
        }
        shard_step_run(s, 500 * MS);
    }
    shard_step_require(s, count_fences(s) > 0, "tunnels are lost with writes in flight");
    shard_step_require(s, count_unknown(s) == 0, "all outcomes are known");
}

const struct sim_scenario sim_scenarios_shard_tunnels[] = {
    {"shards-broken-write", "a link between shards breaks in the middle of a pipeline", 3, 3, shards_broken_write},
    {"shards-tunnel-crash", "the node at which a plain client is blocked crashes", 3, 3, shards_tunnel_crash},
    {"shards-tunnel-paused", "a paused node goes on with a write that was sent again", 3, 3, shards_tunnel_paused},
    {"shards-tunnel-race", "a write of a lost tunnel reaches the leader right after the fence", 3, 3,
     shards_tunnel_race},
    {"shards-tunnel-moved", "a slot moves before a lost write is settled", 3, 3, shards_tunnel_moved},
    {"shards-tunnel-forgotten", "snapshots hide the outcome of a lost write", 3, 3, shards_tunnel_forgotten},
    {"shards-tunnel-outdated", "the fences of other tunnels overflow, and hit a healthy one", 3, 3,
     shards_tunnel_outdated},
    {"shards-tunnel-expired", "an idempotency record ends while a retry is in a lost tunnel", 3, 3,
     shards_tunnel_expired},
    {"shards-tunnel-unlinked", "an idempotency record ends while a retry waits for a link", 3, 3,
     shards_tunnel_unlinked},
    {"shards-tunnel-replaced", "a shard's number is given out again before a lost write is settled", 3, 3,
     shards_tunnel_replaced},
    {"shards-tunnel-unsharded", "the last further shard is removed while writes are in a tunnel to the first", 3, 3,
     shards_tunnel_unsharded},
    {"shards-tunnel-faults", "links and followers fail under load, and no outcome is unknown", 3, 3,
     shards_tunnel_faults},
    {"shards-tunnel-unknown", "a write with -UNKNOWN reaches the leader late", 3, 3, shards_tunnel_unknown},
    {"shards-tunnel-streams", "a blocked XREAD with $ and + is sent again", 3, 3, shards_tunnel_streams},
    {"shards-tunnel-unread", "a client leaves a large reply of another shard unread", 3, 3, shards_tunnel_unread},
    {"shards-tunnel-slow", "the node that serves a plain client has slow links", 3, 3, shards_tunnel_slow},
    {"shards-tunnel-stalled", "the node that serves a plain client hangs or is cut off", 3, 3, shards_tunnel_stalled},
    {"shards-own-write", "writes to a node's own shard need no remote session", 3, 3, shards_own_write},
    {"shards-detached", "two rounds of writes to three shards outlast their client and three faults", 3, 6,
     shards_detached},
    {"shards-retired-write", "a client's shard is retired while its write is in another", 3, 6, shards_retired_write},
    {"shards-retired-listeners", "a shard with subscribers and publishers is retired", 3, 3, shards_retired_listeners},
    {"shards-retired-cut-off", "an empty shard with publishers is retired while it is cut off", 3, 3,
     shards_retired_cut_off},
    {"shards-retired-target", "a late call asks for a move to a shard that is being removed", 3, 3,
     shards_retired_target},
    {0},
};
