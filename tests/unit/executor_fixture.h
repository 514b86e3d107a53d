/* For tests of the executor: the executor of node 1 of three, with a fake replica, a store and one session. Keeps the
 * frames that the executor sends. */
#ifndef LOCKSTEP_TESTS_UNIT_EXECUTOR_FIXTURE_H
#define LOCKSTEP_TESTS_UNIT_EXECUTOR_FIXTURE_H

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/executor.h"
#include "cmd/lockstepd/executor/remote/level1.h"
#include "cmd/lockstepd/executor/remote/wire.h"
#include "cmd/lockstepd/executor/render.h"
#include "cmd/lockstepd/util/channels.h"
#include "tests/unit/executor_replica.h"
#include "tests/unit/mem_env.h"

/* --- The executor and what it sends ------------------------------------------------------------------------------- */

#define FRAMES_MAX 16u
#define FRAME_BYTES_MAX 4096u

static struct mem_env *mem;
static struct store *store;
static struct executor *ex;
static bool link_up;
static uint64_t link_bytes; /* that the network has not taken */
static struct {
    uint64_t peer;
    uint8_t bytes[FRAME_BYTES_MAX];
    size_t len; /* of which FRAME_BYTES_MAX are kept */
} frames[FRAMES_MAX];
#define FORWARD_TIMEOUT_MS 2000u
static unsigned n_frames;

static bool send_cb(void *ctx, uint64_t peer, const struct iovec *pieces, unsigned n)
{
    (void)ctx;
    if (!link_up) {
        return false;
    }
    ck_assert_uint_lt(n_frames, FRAMES_MAX);
    frames[n_frames].peer = peer;
    frames[n_frames].len = 0;
    for (unsigned i = 0; i < n; i++) {
        const size_t kept = frames[n_frames].len < FRAME_BYTES_MAX ? frames[n_frames].len : FRAME_BYTES_MAX;
        const size_t room = FRAME_BYTES_MAX - kept;
        memcpy(frames[n_frames].bytes + kept, pieces[i].iov_base, pieces[i].iov_len < room ? pieces[i].iov_len : room);
        frames[n_frames].len += pieces[i].iov_len;
    }
    n_frames++;
    return true;
}

static uint64_t asked_user; /* whose rights a script has needed last */
static const char *check_user_cb(void *ctx, uint64_t user, const struct store_queued *call)
{
    (void)ctx, (void)call;
    asked_user = user;
    return "no right";
}
static enum executor_rules user_rules; /* of this node, beside those of all others */
static uint16_t asked_mark;
static enum executor_rules compare_user_cb(void *ctx, uint64_t user, uint16_t mark, uint64_t since_us)
{
    (void)ctx, (void)user, (void)since_us;
    asked_mark = mark;
    return user_rules;
}

static uint64_t link_bytes_cb(void *ctx, uint64_t peer)
{
    (void)ctx;
    (void)peer;
    return link_bytes;
}

static enum executor_key_location key_place; /* whatever its own prefixes say */
static bool several_groups;                  /* on this node; set it before `setup` */

static enum executor_key_location find_key_cb(void *ctx, struct iovec key)
{
    (void)ctx, (void)key;
    return key_place;
}

/* --- Requests --- */

#define REQUESTS_MAX 16u

struct test_request {
    struct exec_request request;
    struct render render;
    struct resp_buffer out;
    unsigned ended; /* as the how manieth, 0: not yet */
};

static struct test_request requests[REQUESTS_MAX];
static unsigned n_requests, n_ended;
static struct exec_session session;
static uint64_t session_backlog; /* what its client has not taken */

static uint64_t backlog_cb(const struct exec_session *s)
{
    (void)s;
    return session_backlog;
}

static struct store_reply *begin_cb(struct exec_request *request)
{
    struct test_request *t = request->data;
    render_init(&t->render, &t->out, 2);
    return &t->render.reply;
}
static void raw_cb(struct exec_request *request, const void *bytes, size_t len)
{
    resp_buffer_append(&((struct test_request *)request->data)->out, bytes, len);
}
static void end_cb(struct exec_request *request)
{
    ((struct test_request *)request->data)->ended = ++n_ended;
}

static const struct exec_request_ops test_ops = {.begin = begin_cb, .raw = raw_cb, .end = end_cb};

static struct test_request *request_new(void)
{
    ck_assert_uint_lt(n_requests, REQUESTS_MAX);
    struct test_request *t = &requests[n_requests++];
    *t = (struct test_request){.request = {.data = t, .proto = 2, .ops = &test_ops}};
    resp_buffer_init(&t->out);
    return t;
}

static unsigned split(char *line, struct iovec *argv)
{
    unsigned argc = 0;
    for (char *word = strtok(line, " "); word != NULL; word = strtok(NULL, " ")) {
        argv[argc++] = (struct iovec){word, strlen(word)};
    }
    return argc;
}

static struct test_request *submit_of(struct exec_session *s, struct test_request *t, const char *command)
{
    struct iovec argv[16] = {{NULL, 0}};
    char line[128];
    (void)snprintf(line, sizeof line, "%s", command);
    const unsigned argc = split(line, argv);
    const struct store_command *c = store_command_find(argv[0].iov_base, argv[0].iov_len);
    ck_assert_ptr_nonnull(c);
    executor_submit(ex, s, &t->request, c, argv, argc);
    return t;
}

static struct test_request *submit_request(struct test_request *t, const char *command)
{
    return submit_of(&session, t, command);
}

static struct test_request *submit(const char *command)
{
    return submit_request(request_new(), command);
}

__attribute__((unused)) static bool read_local(const char *command)
{
    struct test_request *t = request_new();
    struct iovec argv[16];
    char line[128];

    (void)snprintf(line, sizeof line, "%s", command);
    const unsigned argc = split(line, argv);
    return executor_read_local(ex, &session, store_command_find(argv[0].iov_base, argv[0].iov_len), argv, argc,
                               begin_cb(&t->request));
}

__attribute__((unused)) static void assert_reply(struct test_request *t, const char *prefix)
{
    ck_assert_uint_ne(t->ended, 0);
    ck_assert_msg(t->out.len >= strlen(prefix) && memcmp(t->out.data, prefix, strlen(prefix)) == 0, "%.*s is not %s",
                  (int)t->out.len, (const char *)t->out.data, prefix);
}

static void turn(void)
{
    executor_iteration_end(ex);
    executor_work(ex);
}

/* --- What happens in the cluster --- */

__attribute__((unused)) static void set_leader(uint64_t leader, uint64_t term)
{
    fake.leader = leader;
    fake.term = term;
    executor_changed(ex);
}

/* Makes the entry of another leader with one command. */
static void make_entry(const char *command, uint64_t time_ms, void **data, size_t *len)
{
    struct store_batch batch;
    struct iovec argv[16];
    char line[128];

    (void)snprintf(line, sizeof line, "%s", command);
    const unsigned argc = split(line, argv);
    store_batch_init(&batch, 4096);
    ck_assert_int_eq(store_batch_add(&batch, argv, argc), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, time_ms, STORE_LEVEL_MAX, data, len), STORE_OK);
    store_batch_fini(&batch);
}

/* Such an entry is received and not applied. */
__attribute__((unused)) static void receive_entry(uint64_t index, const char *command)
{
    void *data;
    size_t len;

    make_entry(command, 1, &data, &len);
    executor_received(ex, index, data, len);
    fake.received = index;
    free(data);
}

/* Such an entry is applied. */
__attribute__((unused)) static void apply(const char *command)
{
    void *data;
    size_t len;

    make_entry(command, 1000000, &data, &len);
    ck_assert(executor_apply(ex, ++fake.applied, data, len, NULL));
    free(data);
}

/* The key `a` gets a value of this length, as if an entry had done that. */
__attribute__((unused)) static void fill_key_a(size_t value_bytes)
{
    const struct iovec set[] = {{"SET", 3}, {"a", 1}, {calloc(1, value_bytes), value_bytes}};
    struct store_batch batch;
    void *data;
    size_t len;

    ck_assert_ptr_nonnull(set[2].iov_base);
    store_batch_init(&batch, 2 * value_bytes);
    ck_assert_int_eq(store_batch_add(&batch, set, 3), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, 1, STORE_LEVEL_MAX, &data, &len), STORE_OK);
    store_batch_fini(&batch);
    store_apply(store, data, len, NULL);
    free(data);
    free(set[2].iov_base);
}

__attribute__((unused)) static uint64_t number_at(const uint8_t *at, size_t bytes)
{
    uint64_t v = 0;
    memcpy(&v, at, bytes);
    return v;
}

static size_t print_words(char *text, size_t capacity, const struct iovec *argv, unsigned argc)
{
    size_t used = 0;

    for (unsigned i = 0; i < argc; i++) {
        used += (size_t)snprintf(text + used, capacity - used, "%s%.*s", i > 0 ? " " : "", (int)argv[i].iov_len,
                                 (const char *)argv[i].iov_base);
    }
    return used;
}

/* "SET a 1", or "EXEC w=7 GET a SET a 1" for a transaction that watches w. */
static size_t print_request(char *text, size_t capacity, const struct store_request *request)
{
    if (request->command != NULL) {
        return print_words(text, capacity, request->argv, request->argc);
    }
    size_t used = (size_t)snprintf(text, capacity, "EXEC");
    for (unsigned w = 0; w < request->n_watches; w++) {
        const struct store_watch *watch = &request->watches[w];
        used += (size_t)snprintf(text + used, capacity - used, " %.*s=%d", (int)watch->key.iov_len,
                                 (const char *)watch->key.iov_base, (int)watch->revision);
    }
    for (unsigned c = 0; c < request->n_commands; c++) {
        text[used++] = ' ';
        used += print_words(text + used, capacity - used, request->commands[c].argv, request->commands[c].argc);
    }
    return used;
}

static bool has_requests(unsigned frame)
{
    const uint8_t type = frames[frame].bytes[2];

    return type == WIRE_REQUEST || type == WIRE_WITH_PREFIXES || type == WIRE_NUMBERED;
}

/* Begin to read a frame of requests. */
static struct wire_reader frame_reader(unsigned frame)
{
    struct wire_reader reader;

    ck_assert_uint_lt(frame, n_frames);
    ck_assert_uint_le(frames[frame].len, FRAME_BYTES_MAX);
    ck_assert(has_requests(frame));
    ck_assert(wire_reader_init(&reader, frames[frame].bytes, frames[frame].len));
    return reader;
}

/* The commands of a frame, "A b | C d", and their numbers. */
static unsigned frame_commands(unsigned frame, char *text, size_t capacity, uint64_t *numbers)
{
    struct wire_reader items = frame_reader(frame);
    struct store_request_reader reader = {0};
    struct wire_request item;
    size_t used = 0;
    unsigned count = 0;

    text[0] = '\0';
    for (; wire_next_request(&items, &item); count++) {
        numbers[count] = item.number;
        ck_assert_uint_eq(item.form == WIRE_RECORD, replica_feature_level(NULL) >= LEVEL_FORWARDED_RECORDS);
        struct store_record *record = item.form == WIRE_RECORD
                                          ? store_record_copy(item.bytes, item.len)
                                          : level1_read(item.bytes, item.len, item.form == WIRE_TRANSACTION_LEVEL1);
        ck_assert_ptr_nonnull(record);
        ck_assert_int_eq(store_record_check(record->bytes, record->len), STORE_OK);
        ck_assert(store_request_read(&reader, record->bytes));
        used += (size_t)snprintf(text + used, capacity - used, "%s", count > 0 ? " | " : "");
        used += print_request(text + used, capacity - used, &reader.request);
        free(record);
    }
    ck_assert(wire_is_complete(&items));
    store_request_reader_fini(&reader);
    return count;
}

__attribute__((unused)) static void assert_sent(unsigned frame, uint64_t peer, const char *commands)
{
    char text[1024];
    uint64_t numbers[REQUESTS_MAX];
    ck_assert_uint_lt(frame, n_frames);
    ck_assert_uint_eq(frames[frame].peer, peer);
    (void)frame_commands(frame, text, sizeof text, numbers);
    ck_assert_msg(strcasecmp(text, commands) == 0, "sent <%s>, not <%s>", text, commands); /* names lose their case */
}

/* Answer the command with this number with RESP bytes (32 at most). */
static void answer_number(uint64_t peer, uint64_t number, const char *resp, uint32_t flags)
{
    uint8_t bytes[16 + 24 + 32] = {EXECUTOR_CHANNEL, 1, 2};
    const uint32_t one = 1;
    const uint32_t len = (uint32_t)strlen(resp);
    const uint64_t revision = 77;
    ck_assert_uint_le(len, 32);
    memcpy(bytes + 4, &one, 4);
    memcpy(bytes + 16, &number, 8);
    memcpy(bytes + 24, &revision, 8);
    memcpy(bytes + 32, &len, 4);
    memcpy(bytes + 36, &flags, 4);
    memcpy(bytes + 40, resp, len);
    ck_assert(executor_receive(ex, peer, bytes, 16 + 24 + ((len + 7) & ~7u)));
}

/* The same for command `i` of a sent frame. */
__attribute__((unused)) static void answer(unsigned frame, unsigned i, const char *resp, uint32_t flags)
{
    char text[1024];
    uint64_t numbers[REQUESTS_MAX];
    ck_assert_uint_lt(i, frame_commands(frame, text, sizeof text, numbers));
    answer_number(frames[frame].peer, numbers[i], resp, flags);
}

static void setup(void)
{
    static const struct store_config sc = {.hash_seed = 1};
    mem = mem_env_new(1);
    mem_env_network(mem, send_cb, NULL);
    store = store_new(&sc);
    memset(&fake, 0, sizeof fake);
    fake.leader = 1;
    fake.term = 5;
    n_frames = 0;
    n_requests = 0;
    n_ended = 0;
    link_up = true;
    link_bytes = 0;
    session_backlog = 0;
    key_place = EXECUTOR_ELSEWHERE;
    user_rules = EXECUTOR_RULES_SAME;
    asked_mark = 0;
    asked_user = 0;
    mem_env_advance(mem, 1000000);
    const struct executor_config config = {.env = mem_env_env(mem),
                                           .store = store,
                                           .id = 1,
                                           .batch_bytes_max = 4096,
                                           .entry_bytes_max = 65536,
                                           .queue_bytes_max = 1 << 20,
                                           .forward_timeout_ms = FORWARD_TIMEOUT_MS,
                                           .election_timeout_ms = TIMEOUT_MS,
                                           .replies_bytes_max = 8u << 20,
                                           .link_bytes = link_bytes_cb,
                                           .find_key = several_groups ? find_key_cb : NULL,
                                           .check_user = check_user_cb,
                                           .compare_user = compare_user_cb};
    ex = executor_new(&config);
    ck_assert_ptr_nonnull(ex);
    executor_attach(ex, (struct replica *)(uintptr_t)1);
    exec_session_init(ex, &session);
    session.backlog = backlog_cb;
}

static void teardown(void)
{
    executor_stop(ex);
    fake_lose_leadership(ex, 0, fake.term);
    executor_free(ex);
    for (unsigned i = 0; i < n_requests; i++) {
        if (requests[i].request.session != NULL) {
            ck_assert_msg(requests[i].ended != 0, "request %u never ended", i);
        }
        resp_buffer_fini(&requests[i].out);
    }
    store_free(store);
    mem_env_free(mem);
}

#endif
