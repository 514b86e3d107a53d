/* Frames by which nodes forward commands, and their replies: any bytes, from either of two peers, at any moment of an
 * executor's life. The input is a list of steps: clients submit, frames arrive, leadership moves, entries commit, links
 * break, keys are given to another group.
 *
 * Each request must end exactly once, in its session's order, and never while it is submitted. What this node sends
 * must be well-formed. Numbers in replies count from the first write sent, or if they are odd from the first read, so
 * that the fuzzer needn't guess them. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/executor/remote/wire.h"
#include "cmd/lockstepd/executor/render.h"
#include "cmd/lockstepd/observe/meter.h"
#include "cmd/lockstepd/observe/trace.h"
#include "store/prefixes.h"
#include "store/reply_record.h"
#include "tests/unit/executor_replica.h"
#include "tests/unit/mem_env.h"

#define SESSIONS 4u
#define REQUESTS_MAX 128u
#define HEAD_BYTES 16u
#define ITEM_BYTES 24u   /* of a request as of a reply, before what it carries */
#define HAS_PHASES 8192u /* a flag of replies */
#define CHANNEL 2u       /* pinned: frames are understood by other versions */

enum { TYPE_REQUEST = 1, TYPE_REPLY, TYPE_RESET, TYPE_STOP, TYPE_GO, TYPE_JUDGED, TYPE_BUSY, TYPE_NUMBERED };
enum { TYPE_CALLS = 10, TYPE_SCRIPT, TYPE_PARKED, TYPE_HUNG_UP };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(int condition)
{
    if (!condition)
        abort();
}

struct client_request {
    struct exec_request request;
    struct trace trace;
    uint64_t began_ns; /* 0: its trace is done, or it has none */
    struct render render;
    struct resp_buffer out;
    unsigned session;
    bool ended;
};

static struct {
    struct mem_env *mem;
    struct store *store;
    struct executor *executor;
    struct meter meter;
    struct list lingering;
    struct exec_session sessions[SESSIONS];
    unsigned ends[SESSIONS];  /* requests of it that ended */
    unsigned begun[SESSIONS]; /* and that were submitted */
    bool has_keys;            /* for the node, keys belong to this group, whatever its prefixes say */
    unsigned orders[REQUESTS_MAX];
    struct client_request requests[REQUESTS_MAX];
    unsigned n_requests;
    bool submitting;
    bool is_draining;
    bool link_up[2]; /* to nodes 2 and 3 */
    uint64_t link_bytes, backlog;
    uint64_t first_numbers[2]; /* sent, by their highest bit; 0: none yet */
} run;

struct input {
    const uint8_t *data;
    size_t left;
};

static uint8_t take(struct input *in)
{
    if (in->left == 0)
        return 0;
    in->left--;
    return *in->data++;
}

/* --- What this node sends ----------------------------------------------------------------------------------------- */

static uint32_t load32(const uint8_t *at)
{
    uint32_t value;
    memcpy(&value, at, sizeof value);
    return value;
}

static uint64_t load64(const uint8_t *at)
{
    uint64_t value;
    memcpy(&value, at, sizeof value);
    return value;
}

/* What follows the fixed part of an item. */
static size_t rest_bytes(const uint8_t *item, unsigned type)
{
    const bool has_phases = type == TYPE_REPLY && (load32(item + 20) & HAS_PHASES) != 0;

    return (((size_t)load32(item + 16) + 7) & ~(size_t)7) + (has_phases ? sizeof(struct trace_report) : 0);
}

static void sent_items_check(const uint8_t *at, size_t left, unsigned type, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        check(left >= ITEM_BYTES);
        const uint32_t len = load32(at + 16);
        const size_t padded = rest_bytes(at, type);
        check(left - ITEM_BYTES >= padded);
        if (type == TYPE_REQUEST) {
            check(at[21] == WIRE_RECORD);
            check(store_record_check(at + ITEM_BYTES, len) == STORE_OK);
            uint64_t *first = &run.first_numbers[load64(at) >> 63];
            *first = *first != 0 ? *first : load64(at);
        } else if (type == TYPE_CALLS) {
            check(len == 0 || load32(at + ITEM_BYTES) <= len - 4);
        } else if ((load32(at + 20) & 2) != 0) {
            check(reply_check(at + ITEM_BYTES, len));
        } else {
            check(len >= 3); /* the shortest reply of RESP is longer still */
        }
        at += ITEM_BYTES + padded;
        left -= ITEM_BYTES + padded;
    }
    check(left == 0);
}

static bool sent_cb(void *ctx, uint64_t peer, const struct iovec *pieces, unsigned n)
{
    (void)ctx;
    check((peer == 2 || peer == 3) && (n == 1 || n == 2));
    if (!run.link_up[peer - 2])
        return false;
    const uint8_t *head = pieces[0].iov_base;
    check(head[0] == CHANNEL && head[1] == 1);
    check((head[2] >= TYPE_REQUEST && head[2] <= TYPE_NUMBERED) || (head[2] >= TYPE_CALLS && head[2] <= TYPE_HUNG_UP));
    const size_t route = head[2] == TYPE_NUMBERED ? 24 : head[2] == TYPE_JUDGED ? 8 : 0; /* bytes before the items */
    check(pieces[0].iov_len == HEAD_BYTES + route);
    sent_items_check(n == 2 ? pieces[1].iov_base : head, n == 2 ? pieces[1].iov_len : 0,
                     route > 0 ? TYPE_REQUEST : head[2], load32(head + 4));
    return true;
}

/* --- Clients ------------------------------------------------------------------------------------------------------ */

static struct store_reply *begin_cb(struct exec_request *request)
{
    struct client_request *c = request->data;
    check(!c->ended && c->out.len == 0);
    render_init(&c->render, &c->out, request->proto);
    return &c->render.reply;
}

static void raw_cb(struct exec_request *request, const void *bytes, size_t len)
{
    struct client_request *c = request->data;
    check(!c->ended && c->out.len == 0);
    resp_buffer_append(&c->out, bytes, len);
}

static void end_cb(struct exec_request *request)
{
    struct client_request *c = request->data;
    check(!run.submitting && !c->ended);
    check(run.orders[c - run.requests] == run.ends[c->session]++);
    c->ended = true;
    if (request->trace != NULL)
        trace_end(request->trace);
}

/* Whatever a peer reports, the phases add up to the latency. */
static void traced_cb(struct trace *trace)
{
    struct client_request *c = LIST_OWNER(trace, struct client_request, trace);
    uint64_t left_ns = trace->since_ns - c->began_ns;
    for (unsigned i = 0; i < PHASES; i++) {
        check(trace->ns[i] <= left_ns);
        left_ns -= trace->ns[i];
    }
    check(left_ns == 0);
    c->began_ns = 0;
}

static enum executor_key_location find_key_cb(void *ctx, struct iovec key)
{
    (void)ctx, (void)key;
    return run.has_keys ? EXECUTOR_HERE : EXECUTOR_ELSEWHERE;
}

static void slow_cb(void *ctx, const struct meter_call *call)
{
    (void)ctx;
    check(call->argc > 0);
}

static uint64_t link_bytes_cb(void *ctx, uint64_t peer)
{
    (void)ctx;
    (void)peer;
    return run.link_bytes;
}

static uint64_t backlog_cb(const struct exec_session *session)
{
    check(!session->detached);
    return run.backlog;
}

static void submit(unsigned session, uint8_t what)
{
    static const struct {
        unsigned argc;
        struct iovec argv[4];
    } commands[] = {{2, {{"GET", 3}, {"a", 1}}},
                    {3, {{"SET", 3}, {"a", 1}, {"1", 1}}},
                    {2, {{"INCR", 4}, {"b", 1}}},
                    {3, {{"APPEND", 6}, {"a", 1}, {"xyz", 3}}},
                    {4, {{"MGET", 4}, {"a", 1}, {"b", 1}, {"c", 1}}},
                    {3, {{"DEL", 3}, {"a", 1}, {"b", 1}}},
                    {3, {{"SET", 3}, {"", 0}, {"", 0}}}};
    const unsigned n = sizeof commands / sizeof commands[0], i = what % (n + 1);
    static const struct exec_request_ops ops = {.begin = begin_cb, .raw = raw_cb, .end = end_cb};
    struct client_request *c = &run.requests[run.n_requests];
    if (run.n_requests == REQUESTS_MAX || run.sessions[session].detached)
        return;
    *c = (struct client_request){
        .session = session,
        .request = {.data = c, .reads_reply = (what & 0x40) != 0, .proto = 2 + (what >> 7), .ops = &ops}};
    resp_buffer_init(&c->out);
    if ((what & 0x20) == 0) {
        trace_start(&c->trace, &run.lingering, traced_cb);
        c->request.trace = &c->trace;
        c->began_ns = c->trace.since_ns;
    }
    run.orders[run.n_requests++] = run.begun[session]++;
    run.submitting = true;
    if (i < n) {
        executor_submit(run.executor, &run.sessions[session], &c->request,
                        store_command_find(commands[i].argv[0].iov_base, commands[i].argv[0].iov_len), commands[i].argv,
                        commands[i].argc);
    } else {
        const struct store_watch watch = {{"a", 1}, 1, 0};
        const struct store_queued queued[] = {{commands[0].argv, commands[0].argc, 0}, {commands[1].argv, 3, 0}};
        executor_submit_as(
            &run.sessions[session], &c->request, run.sessions[session].user, run.sessions[session].mode,
            &(struct store_request){.watches = &watch, .n_watches = 1, .commands = queued, .n_commands = 2});
    }
    run.submitting = false;
}

/* --- Steps -------------------------------------------------------------------------------------------------------- */

/* The numbers of a REPLY or of CALLS, as far as lengths allow. */
static void numbers_mend(uint8_t *bytes, size_t size)
{
    if (size < HEAD_BYTES || (bytes[2] != TYPE_REPLY && bytes[2] != TYPE_CALLS))
        return;
    for (size_t at = HEAD_BYTES; size - at >= ITEM_BYTES;) {
        const uint64_t number = load64(bytes + at) / 2 + run.first_numbers[bytes[at] % 2 == 0];
        const size_t padded = rest_bytes(bytes + at, bytes[2]);
        memcpy(bytes + at, &number, sizeof number);
        at += ITEM_BYTES;
        if (padded > size - at)
            return;
        at += padded;
    }
}

static void frame_receive(struct input *in, uint64_t from)
{
    size_t size = take(in);
    size |= (size_t)take(in) << 8;
    size = size < in->left ? size : in->left;
    uint8_t *bytes = malloc(size > 0 ? size : 1); /* of exactly this size, so that a read beyond it shows */
    check(bytes != NULL);
    memcpy(bytes, in->data, size);
    in->data += size;
    in->left -= size;
    numbers_mend(bytes, size);
    (void)executor_receive(run.executor, from, bytes, size);
    free(bytes);
}

static void commit(void)
{
    if (fake.first == fake.n)
        return;
    fake_commit(run.executor);
    fake.n -= fake.first;
    memmove(&fake.log[0], &fake.log[fake.first], fake.n * sizeof fake.log[0]);
    fake.first = 0;
}

/* Nobody leads twice in a term, and this node learns of its own at once. */
static void lead(uint8_t what)
{
    const uint64_t leader = what & 3;
    fake_lose_leadership(run.executor, leader, fake.term + (fake.leader != 0 || leader == 1 || (what & 4) != 0));
    fake.first = 0;
    fake.n = 0;
}

static void link_change(unsigned peer, bool up)
{
    run.link_up[peer - 2] = up;
    executor_peer_state(run.executor, peer, up);
}

/* --- Prefixes ----------------------------------------------------------------------------------------------------- */

static void changed_cb(void *ctx, const struct reply_element *reply)
{
    (void)ctx, (void)reply;
}

/* An entry of another leader, or from before the executor began. */
static void apply(const struct iovec *argv, unsigned argc, bool through_executor)
{
    struct store_batch batch;
    void *data;
    size_t len;
    store_batch_init(&batch, 4096);
    check(store_batch_add(&batch, argv, argc) == STORE_OK);
    check(store_batch_seal(&batch, 1, STORE_LEVEL_MAX, &data, &len) == STORE_OK);
    if (through_executor)
        check(executor_apply(run.executor, ++fake.applied, data, len, NULL));
    else
        store_apply(run.store, data, len, NULL);
    free(data);
    store_batch_fini(&batch);
}

static void prefix_change(unsigned what)
{
    struct store_prefix row = {.revision = 0};
    char revision[24];
    (void)store_prefix_of_key(run.store, (struct iovec){"a", 1}, &row);
    (void)snprintf(revision, sizeof revision, "%u", (unsigned)row.revision);
    const struct iovec argv[3][5] = {
        {{STORE_PREFIX_COMMAND, 15}, {"freeze", 6}, {"a", 1}, {"2000000", 7}},
        {{STORE_PREFIX_COMMAND, 15}, {"reopen", 6}, {"a", 1}, {revision, strlen(revision)}},
        {{STORE_PREFIX_COMMAND, 15}, {"give", 4}, {"a", 1}, {revision, strlen(revision)}, {"us", 2}}};
    if (what == 3) {
        run.has_keys = !run.has_keys;
    } else if (fake.leader == 1) {
        (void)executor_change_prefixes(run.executor, argv[what], what == 2 ? 5 : 4, changed_cb, NULL);
    } else if (fake.unfinished == NULL) {
        apply(argv[what], what == 2 ? 5 : 4, true);
    }
}

static void weather(uint8_t what)
{
    static const enum replica_status statuses[] = {REPLICA_OK, REPLICA_BUSY, REPLICA_NO_SPACE, REPLICA_OK};
    switch (what & 3) {
    case 0:
        fake.propose = statuses[what >> 2 & 3];
        break;
    case 1:
        fake.local = (what & 4) != 0;
        fake.refused = (what & 8) != 0;
        break;
    case 2:
        exec_session_detach(run.executor, &run.sessions[what >> 2 & (SESSIONS - 1)]);
        break;
    default:
        if ((what & 0xfc) == 0xfc) {
            executor_drain(run.executor);
            run.is_draining = true;
        } else if ((what & 0xf0) == 0xe0) {
            const struct iovec del[] = {{"DEL", 3}, {"a", 1}};
            check(executor_command(run.executor, del, 2, (what & 8) != 0 ? EXECUTOR_FOLLOW : EXECUTOR_DROP) ==
                  !run.is_draining);
        } else if ((what & 0xf0) == 0xd0) {
            prefix_change(what >> 2 & 3);
        } else if ((what & 0x80) != 0) {
            run.link_bytes = (what & 0x40) != 0 ? 64u << 20 : 0;
            run.backlog = (what & 0x20) != 0 ? 64u << 20 : 0;
        } else if (fake.n_reads > 0) {
            fake_confirm(REPLICA_OK);
        }
        break;
    }
}

static void step(struct input *in)
{
    const uint8_t what = take(in), arg = what >> 3;
    switch (what & 7) {
    case 0:
        frame_receive(in, 2 + (arg & 1));
        break;
    case 1:
        submit(arg & (SESSIONS - 1), take(in));
        break;
    case 2:
        executor_iteration_end(run.executor);
        executor_check_buffers(run.executor);
        break;
    case 3:
        lead(arg);
        break;
    case 4:
        commit();
        break;
    case 5:
        mem_env_advance(run.mem, (uint64_t)arg * 100000);
        traces_expire(&run.lingering);
        break;
    case 6:
        link_change(2 + (arg & 1), (arg & 2) != 0);
        break;
    default:
        weather(take(in));
        break;
    }
    while (fake.n_reads > READS_MAX / 2)
        fake_confirm(REPLICA_OK);
}

static void start(void)
{
    static const struct store_config store_config = {.hash_seed = 1};
    memset(&run, 0, sizeof run);
    memset(&fake, 0, sizeof fake);
    list_init(&run.lingering);
    run.mem = mem_env_new(1);
    run.store = store_new(&store_config);
    check(meter_init(&run.meter, 0));
    run.meter.slow = slow_cb;
    run.link_up[0] = true;
    run.link_up[1] = true;
    fake.leader = 1;
    fake.term = 5;
    mem_env_network(run.mem, sent_cb, NULL);
    mem_env_advance(run.mem, 1000000);
    const struct executor_config config = {.env = mem_env_env(run.mem),
                                           .store = run.store,
                                           .id = 1,
                                           .batch_bytes_max = 4096,
                                           .entry_bytes_max = 65536,
                                           .queue_bytes_max = 1 << 16,
                                           .forward_timeout_ms = 2000,
                                           .election_timeout_ms = TIMEOUT_MS,
                                           .replies_bytes_max = 4096,
                                           .link_bytes = link_bytes_cb,
                                           .meter = &run.meter,
                                           .find_key = find_key_cb};
    const struct iovec set[] = {{"SET", 3}, {"key", 3}, {"value", 5}};
    apply(set, 3, false); /* a group without keys waits for its prefixes */
    run.executor = executor_new(&config);
    check(run.store != NULL && run.executor != NULL);
    executor_attach(run.executor, (struct replica *)(uintptr_t)1);
    for (unsigned i = 0; i < SESSIONS; i++) {
        exec_session_init(run.executor, &run.sessions[i]);
        run.sessions[i].backlog = backlog_cb;
    }
}

static void finish(void)
{
    executor_stop(run.executor); /* whatever still waits for room */
    lead(0);
    executor_free(run.executor);
    for (unsigned i = 0; i < run.n_requests; i++) {
        check(run.requests[i].ended && run.requests[i].began_ns == 0);
        resp_buffer_fini(&run.requests[i].out);
    }
    meter_fini(&run.meter);
    store_free(run.store);
    mem_env_free(run.mem);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct input in = {data, size};
    start();
    while (in.left > 0)
        step(&in);
    finish();
    return 0;
}
