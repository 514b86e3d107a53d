/* Implements the caller and the server of calls between shards. A call to this node itself also travels in frames, so
 * there is only one code path. Format: docs/internals/FORMATS.md, section Shards. */
#include "cmd/lockstepd/node/shards/calls.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/node/groups/read_barrier.h"
#include "cmd/lockstepd/node/shards/shards_private.h"

#define SILENT_TIMEOUTS 10u
#define WORKING_TIMEOUTS 2u /* sets how often a caller is notified that its call is still being served */
#define ANSWERS_MAX 65536u
#define REPLY_BYTES_MAX REPLICA_ENTRY_BYTES_MAX

enum call_kind {
    CALL_REQUEST = 1, /* the arguments' lengths follow, 32 bits each, and then the arguments */
    CALL_REPLY,       /* a recorded reply follows, or nothing */
    CALL_WORKING
};

struct wire_call {
    uint8_t channel, kind, unused[2];
    uint32_t argc;
    uint64_t number;
};
static_assert(sizeof(struct wire_call) == 16, "wire format");

/* A call that this node has made, and that has not ended yet. */
struct outgoing {
    struct list link;
    struct shard_peer to; /* its id is 0 if the call is lost */
    uint64_t number, heard_us;
    shard_call_cb *done;
    void *ctx;
};

struct shard_answer {
    struct exec_request request; /* must be the first member; used only for a command of the store */
    struct list link;
    struct shard_calls *calls;
    struct shard_peer to; /* the caller; its id is 0 if nobody waits any more */
    uint64_t number, told_us;
    struct reply_record reply;
    /* These fields are used while the answer is in shard_calls.held. */
    const struct shard_service *service;
    struct read_barrier barrier;
    struct iovec *argv;
    unsigned argc;
};

struct shard_calls {
    struct shards_module module;
    struct shards *shards;
    struct shard_service *services;
    struct list outgoing, answers;
    struct list held; /* answers that wait for their read barriers, the oldest first */
    unsigned n_answers;
    uint64_t last_number; /* begins at random, so that replies to an earlier process match nothing */
    /* Internal commands get their own session, so that they don't queue behind commands that wait for a slot move. */
    struct exec_session internal, ordinary;
    bool has_sessions, is_stopped;
};

static uint64_t now_us(const struct shard_calls *calls)
{
    return group_now_us(shards_group(calls->shards));
}

static uint64_t timeouts_us(const struct shard_calls *calls, unsigned n)
{
    return (uint64_t)n * replica_election_timeout_ms(group_replica(shards_group(calls->shards))) * 1000;
}

static bool is_same_peer(struct shard_peer a, struct shard_peer b)
{
    return a.shard == b.shard && a.id == b.id;
}

/* --- Calling ------------------------------------------------------------------------------------------------------ */

/* Returns the id of the shard's leader, or 0 if it is unknown. While shards are off, this node reaches only itself. */
static uint64_t leader_of(const struct shards *shards, unsigned number)
{
    const struct shard *shard = shards_get(shards, number);

    if (shard == NULL && number == 0 && !shards_is_outside(shards)) {
        return replica_is_leader(group_replica(shards_group(shards))) ? node_config(shards->node)->id : 0;
    }
    return shard != NULL && shard->is_led ? shard->leader : 0;
}

static bool send_request(struct shard_calls *calls, const struct outgoing *call, const struct iovec *argv,
                         unsigned argc)
{
    struct wire_call head = {
        .channel = SHARD_CHANNEL_CALLS, .kind = CALL_REQUEST, .argc = argc, .number = call->number};
    struct iovec *pieces = malloc((2 + (size_t)argc) * sizeof *pieces + argc * sizeof(uint32_t));

    if (pieces == NULL) {
        return false;
    }
    uint32_t *lens = (uint32_t *)(void *)(pieces + 2 + argc);
    pieces[0] = (struct iovec){&head, sizeof head};
    pieces[1] = (struct iovec){lens, argc * sizeof *lens};
    for (unsigned i = 0; i < argc; i++) {
        assert(argv[i].iov_len <= UINT32_MAX);
        lens[i] = (uint32_t)argv[i].iov_len;
        pieces[2 + i] = argv[i];
    }
    const bool sent = shards_send(calls->shards, call->to, pieces, 2 + argc);
    free(pieces);
    return sent;
}

/* A call that can't be sent ends with the next tick or change, so that a caller which retries does not spin. */
bool shard_call(struct shards *shards, unsigned shard, const struct iovec *argv, unsigned argc, shard_call_cb *done,
                void *ctx)
{
    struct shard_calls *calls = shards->calls;
    struct outgoing *call = calls->is_stopped ? NULL : malloc(sizeof *call);

    assert(argc > 0);
    if (call == NULL) {
        return false;
    }
    if (calls->last_number == 0) {
        struct env *env = group_env(shards_group(shards));
        calls->last_number = env->ops->random(env) / 2;
    }
    *call = (struct outgoing){.to = {shard, leader_of(shards, shard)},
                              .number = ++calls->last_number,
                              .heard_us = now_us(calls),
                              .done = done,
                              .ctx = ctx};
    if (call->to.id != 0 && !send_request(calls, call, argv, argc)) {
        call->to.id = 0;
    }
    if (done != NULL) {
        list_push(&calls->outgoing, &call->link);
    } else {
        free(call);
    }
    return true;
}

static void end_call(struct outgoing *call, struct reply_reader *reply)
{
    list_remove(&call->link);
    call->done(call->ctx, reply);
    free(call);
}

static void end_lost_calls(struct shard_calls *calls)
{
    struct list lost;

    list_init(&lost);
    for (struct list *l = calls->outgoing.next, *next; l != &calls->outgoing; l = next) {
        const struct outgoing *call = LIST_OWNER(l, struct outgoing, link);
        next = l->next;
        if (calls->is_stopped || call->to.id == 0 || call->to.id != leader_of(calls->shards, call->to.shard) ||
            now_us(calls) - call->heard_us > timeouts_us(calls, SILENT_TIMEOUTS)) {
            list_move(&lost, l);
        }
    }
    for (struct list *l = lost.next, *next; l != &lost; l = next) {
        next = l->next;
        end_call(LIST_OWNER(l, struct outgoing, link), NULL);
    }
}

static bool receive_reply(struct shard_calls *calls, struct shard_peer from, const struct wire_call *head,
                          struct iovec reply)
{
    struct reply_reader reader;

    if (reply.iov_len > 0 && !reply_check(reply.iov_base, reply.iov_len)) {
        return false;
    }
    reply_reader_init(&reader, reply.iov_base, reply.iov_len);
    for (struct list *l = calls->outgoing.next; l != &calls->outgoing; l = l->next) {
        struct outgoing *call = LIST_OWNER(l, struct outgoing, link);
        if (call->number == head->number && is_same_peer(call->to, from)) {
            call->heard_us = now_us(calls);
            if (head->kind == CALL_REPLY) {
                end_call(call, reply.iov_len > 0 ? &reader : NULL);
            }
            break;
        }
    }
    return true;
}

/* --- Answering ---------------------------------------------------------------------------------------------------- */

void shard_serve(struct shards *shards, struct shard_service *service)
{
    service->next = shards->calls->services;
    shards->calls->services = service;
}

static void send_back(struct shard_calls *calls, struct shard_peer to, struct wire_call head, struct iovec reply)
{
    head.channel = SHARD_CHANNEL_CALLS;
    if (to.id != 0 && !calls->shards->is_stopped) {
        (void)shards_send(calls->shards, to, (struct iovec[]){{&head, sizeof head}, reply}, reply.iov_len > 0 ? 2 : 1);
    }
}

struct store_reply *shard_answer_reply(struct shard_answer *answer)
{
    return &answer->reply.reply;
}

void shard_answer_end(struct shard_answer *answer)
{
    struct reply_record *reply = &answer->reply;

    send_back(answer->calls, answer->to, (struct wire_call){.kind = CALL_REPLY, .number = answer->number},
              (struct iovec){reply->data, reply->failed ? 0 : reply->len});
    answer->calls->n_answers--;
    list_remove(&answer->link);
    reply_record_fini(reply);
    free(answer);
}

static struct store_reply *request_begin_cb(struct exec_request *request)
{
    return shard_answer_reply((struct shard_answer *)request);
}

static void request_end_cb(struct exec_request *request)
{
    shard_answer_end((struct shard_answer *)request);
}

static void execute(struct shard_calls *calls, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    static const struct exec_request_ops ops = {.begin = request_begin_cb, .end = request_end_cb};
    static const char unknown[] = "ERR the leader of that shard does not know the command: upgrade its nodes";
    struct executor *executor = group_executor(shards_group(calls->shards));
    struct store_reply *reply = shard_answer_reply(answer);
    struct exec_user user = {.id = 0};

    if (argc > 2 && arg_is(argv[0], SHARD_CALL_AS) && argv[1].iov_len == sizeof user.id) {
        memcpy(&user.id, argv[1].iov_base, sizeof user.id);
        user.is_restricted = true;
        argv += 2;
        argc -= 2;
    }
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    if (command == NULL) {
        reply->ops->error(reply, unknown, sizeof unknown - 1);
    }
    if (command == NULL || !store_command_check(command, argv, argc, reply)) {
        shard_answer_end(answer);
        return;
    }
    if (!calls->has_sessions) {
        calls->has_sessions = true;
        exec_session_init(executor, &calls->internal);
        exec_session_init(executor, &calls->ordinary);
        calls->internal.is_internal = true;
    }
    exec_request_init(&answer->request, &ops, 2);
    answer->request.reads_reply = answer->request.only_here = answer->request.is_internal_read = true;
    executor_submit_as((command->flags & COMMAND_INTERNAL) != 0 ? &calls->internal : &calls->ordinary, &answer->request,
                       user, EXEC_LINEARIZABLE,
                       &(struct store_request){.command = command, .argv = argv, .argc = argc});
}

static void serve_held(struct shard_calls *calls)
{
    struct group *group = shards_group(calls->shards);

    for (struct list *l = calls->held.next, *next; l != &calls->held; l = next) {
        struct shard_answer *answer = LIST_OWNER(l, struct shard_answer, link);
        struct iovec *argv = answer->argv;
        next = l->next;
        if (calls->is_stopped || argv == NULL || !replica_is_leader(group_replica(group)) ||
            now_us(calls) - answer->told_us > timeouts_us(calls, SILENT_TIMEOUTS - WORKING_TIMEOUTS)) {
            shard_answer_end(answer);
        } else if (read_barrier_is_passed(&answer->barrier, group) && !shards_are_behind(calls->shards)) {
            list_move(&calls->answers, l);
            answer->service->serve(answer->service->ctx, answer, argv, answer->argc);
        } else {
            return;
        }
        free(argv);
    }
}

static void defer_answer(struct shard_answer *answer, const struct shard_service *service, const struct iovec *argv,
                         unsigned argc)
{
    answer->service = service;
    answer->barrier = read_barrier_begin(shards_group(answer->calls->shards));
    answer->argv = args_copy(argv, argc);
    answer->argc = argc;
    list_move(&answer->calls->held, &answer->link);
    serve_held(answer->calls);
}

static void serve(struct shard_calls *calls, struct shard_peer from, uint64_t number, const struct iovec *argv,
                  unsigned argc)
{
    const bool serves = replica_is_leader(group_replica(shards_group(calls->shards))) && calls->n_answers < ANSWERS_MAX;
    struct shard_answer *answer = serves && argv != NULL ? malloc(sizeof *answer) : NULL;

    if (answer == NULL) {
        send_back(calls, from, (struct wire_call){.kind = CALL_REPLY, .number = number}, (struct iovec){0});
        return;
    }
    *answer = (struct shard_answer){.calls = calls, .to = from, .number = number, .told_us = now_us(calls)};
    reply_record_init(&answer->reply);
    answer->reply.max = REPLY_BYTES_MAX;
    list_push(&calls->answers, &answer->link);
    calls->n_answers++;
    const struct shard_service *service = calls->services;
    while (service != NULL && !arg_is(argv[0], service->name)) {
        service = service->next;
    }
    if (service == NULL) {
        execute(calls, answer, argv, argc);
    } else if (service->is_linearizable) {
        defer_answer(answer, service, argv, argc);
    } else {
        service->serve(service->ctx, answer, argv, argc);
    }
}

static bool receive_request(struct shard_calls *calls, struct shard_peer from, const struct wire_call *head,
                            struct iovec body)
{
    uint8_t *bytes = body.iov_base;
    uint64_t at = (uint64_t)head->argc * sizeof(uint32_t);

    if (head->argc == 0 || at > body.iov_len) {
        return false;
    }
    struct iovec *argv = malloc(head->argc * sizeof *argv);
    for (uint32_t i = 0; i < head->argc && at <= body.iov_len; i++) {
        uint32_t len;
        memcpy(&len, bytes + i * sizeof len, sizeof len);
        if (argv != NULL) {
            argv[i] = (struct iovec){bytes + at, len};
        }
        at += len;
    }
    if (at == body.iov_len) {
        serve(calls, from, head->number, argv, head->argc);
    }
    free(argv);
    return at == body.iov_len;
}

/* --- The module --------------------------------------------------------------------------------------------------- */

static bool frame_cb(void *ctx, struct shard_peer from, const uint8_t *frame, size_t len)
{
    struct wire_call head;

    if (len < sizeof head) {
        return false;
    }
    memcpy(&head, frame, sizeof head);
    const struct iovec body = {(void *)(uintptr_t)(frame + sizeof head), len - sizeof head};
    if (head.kind == CALL_REQUEST) {
        return receive_request(ctx, from, &head, body);
    }
    return (head.kind == CALL_REPLY || head.kind == CALL_WORKING) && receive_reply(ctx, from, &head, body);
}

static void linked_cb(void *ctx, struct shard_peer peer, bool connected)
{
    struct shard_calls *calls = ctx;

    for (struct list *l = calls->outgoing.next; l != &calls->outgoing && !connected; l = l->next) {
        struct outgoing *call = LIST_OWNER(l, struct outgoing, link);
        call->to.id = is_same_peer(call->to, peer) ? 0 : call->to.id;
    }
    for (struct list *l = calls->answers.next; l != &calls->answers && !connected; l = l->next) {
        struct shard_answer *answer = LIST_OWNER(l, struct shard_answer, link);
        answer->to.id = is_same_peer(answer->to, peer) ? 0 : answer->to.id;
    }
}

static void changed_cb(void *ctx)
{
    end_lost_calls(ctx);
}

static void iteration_end_cb(void *ctx)
{
    serve_held(ctx);
}

static void tick_cb(void *ctx)
{
    struct shard_calls *calls = ctx;

    serve_held(calls);
    for (struct list *l = calls->answers.next; l != &calls->answers; l = l->next) {
        struct shard_answer *answer = LIST_OWNER(l, struct shard_answer, link);
        if (now_us(calls) - answer->told_us >= timeouts_us(calls, WORKING_TIMEOUTS)) {
            answer->told_us = now_us(calls);
            send_back(calls, answer->to, (struct wire_call){.kind = CALL_WORKING, .number = answer->number},
                      (struct iovec){0});
        }
    }
    end_lost_calls(calls);
}

/* By now the executor has ended its requests, and the services have ended their answers. */
static void free_cb(void *ctx)
{
    struct shard_calls *calls = ctx;

    assert(list_empty(&calls->outgoing));
    assert(list_empty(&calls->answers));
    free(calls);
}

struct shard_calls *shard_calls_attach(struct shards *shards)
{
    struct shard_calls *calls = calloc(1, sizeof *calls);

    if (calls == NULL) {
        return NULL;
    }
    calls->shards = shards;
    calls->module = (struct shards_module){.ctx = calls,
                                           .channel = SHARD_CHANNEL_CALLS,
                                           .frame = frame_cb,
                                           .linked = linked_cb,
                                           .changed = changed_cb,
                                           .iteration_end = iteration_end_cb,
                                           .tick = tick_cb,
                                           .free = free_cb};
    list_init(&calls->outgoing);
    list_init(&calls->answers);
    list_init(&calls->held);
    shards_attach(shards, &calls->module);
    return calls;
}

void shard_calls_stop(struct shard_calls *calls)
{
    calls->is_stopped = true;
    serve_held(calls);
    end_lost_calls(calls);
    if (calls->has_sessions) {
        exec_session_detach(group_executor(shards_group(calls->shards)), &calls->internal);
        exec_session_detach(group_executor(shards_group(calls->shards)), &calls->ordinary);
    }
}
