#include "cmd/lockstepd/control/copies/service.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/control/copies/state.h"
#include "cmd/topology/answer.h"
#include "store/libraries.h"
#include "store/recovery.h"

#define USER_ARGS 3u /* the arguments per user of STORE_USERS_COMMAND: name, revision, rules */

/* A command that has been submitted to the executor. */
struct execution {
    struct list link;
    struct shard_answer *answer; /* NULL: the node has stopped */
    const struct store *store;
    struct iovec *argv;
    unsigned argc;
    bool may_repeat;
    char revisions[][24];
};

static void answer_with(struct shard_answer *answer, const struct store *store, const struct reply_element *element)
{
    struct store_reply *reply = shard_answer_reply(answer);

    reply->ops->aggregate(reply, STORE_ARRAY, 2);
    reply->ops->integer(reply, (int64_t)store_revision(store));
    if (element->kind == REPLY_ERROR) {
        reply->ops->error(reply, element->text.iov_base, element->text.iov_len);
    } else if (element->kind == REPLY_BULK) {
        reply->ops->bulk(reply, element->text.iov_base, element->text.iov_len);
    } else {
        reply->ops->status(reply, "OK");
    }
    shard_answer_end(answer);
}

static void refuse(struct shard_answer *answer, const struct store *store, const char *error)
{
    answer_with(answer, store, &(struct reply_element){.kind = REPLY_ERROR, .text = arg_of(error)});
}

/* Cluster clients send a change of functions to every shard. So an error that only says that the change is already made
 * is replaced by the reply of success. */
static void excuse_repeat(const struct execution *e, struct reply_element *reply)
{
    const enum answer_kind kind =
        reply->kind == REPLY_ERROR ? answer_of_error(reply->text.iov_base, reply->text.iov_len) : ANSWER_OK;
    struct store_library library;

    if ((kind != ANSWER_NO_LIBRARY && kind != ANSWER_LIBRARY_EXISTS) || e->argc < 3) {
        return;
    }
    if (arg_is(e->argv[1], "load")) {
        for (unsigned cursor = 0; store_library_next(e->store, &cursor, &library);) {
            if (arg_equal(library.text, e->argv[e->argc - 1])) {
                *reply = (struct reply_element){.kind = REPLY_BULK, .text = library.name};
            }
        }
    } else if (arg_is(e->argv[1], "delete") || store_has_libraries(e->store, e->argv[2])) {
        reply->kind = REPLY_STATUS;
    }
}

static void execution_free(struct execution *e)
{
    list_remove(&e->link);
    free(e->argv);
    free(e);
}

static void executed_cb(void *ctx, const struct reply_element *reply)
{
    struct execution *e = ctx;
    struct reply_element element = *reply;

    if (e->answer != NULL) {
        if (e->may_repeat) {
            excuse_repeat(e, &element);
        }
        answer_with(e->answer, e->store, &element);
    }
    execution_free(e);
}

/* Replaces each user's old rules in the arguments by this shard's revision of the user. The caller sends rules since
 * each shard has its own revisions. Returns false if a user has neither the old nor the new rules. */
static bool put_revisions(struct execution *e)
{
    struct store_setting known;

    for (unsigned i = 1; i + USER_ARGS <= e->argc; i += USER_ARGS) {
        char *revision = e->revisions[i / USER_ARGS];
        (void)copies_find_user(e->store, e->argv[i], &known);
        if (!arg_equal(known.value, e->argv[i + 1]) && !arg_equal(known.value, e->argv[i + 2])) {
            return false;
        }
        (void)snprintf(revision, sizeof e->revisions[0], "%" PRIu64, known.revision);
        e->argv[i + 1] = arg_of(revision);
    }
    return true;
}

static bool is_change(const struct iovec *argv, unsigned argc)
{
    static const char *const names[] = {STORE_USERS_COMMAND, STORE_SETTINGS_COMMAND, "function"};

    return arg_is_one_of(argv[0], names, sizeof names / sizeof names[0]) &&
           store_command_arity_ok(store_command_find(argv[0].iov_base, argv[0].iov_len), argc);
}

/* Returns why the call is refused, or NULL if it may be executed. */
static const char *refusal(const struct shards *shards, const struct iovec *argv, unsigned argc)
{
    struct store_setting user;

    if (argc <= COPIES_CHANGE_ARGS || !is_change(argv + COPIES_CHANGE_ARGS, argc - COPIES_CHANGE_ARGS)) {
        return "ERR syntax error";
    }
    if (shards_own(shards) != 0 || shards_is_outside(shards) ||
        store_is_recovering(group_store(shards_group(shards))) ||
        !replica_is_leader(group_replica(shards_group(shards)))) {
        return ERROR_TRYAGAIN;
    }
    (void)copies_find_user(group_store(shards_group(shards)), argv[1], &user);
    return arg_equal(user.value, argv[2]) ? NULL : ERROR_STALE_USER;
}

static void serve_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    struct copies_service *service = ctx;
    const struct store *store = group_store(shards_group(service->shards));
    const char *error = refusal(service->shards, argv, argc);
    struct execution *e = error == NULL ? malloc(sizeof *e + argc / USER_ARGS * sizeof e->revisions[0]) : NULL;

    if (e == NULL) {
        refuse(answer, store, error != NULL ? error : ERROR_NO_MEMORY);
        return;
    }
    *e = (struct execution){.answer = answer,
                            .store = store,
                            .argv = args_copy(argv + COPIES_CHANGE_ARGS, argc - COPIES_CHANGE_ARGS),
                            .argc = argc - COPIES_CHANGE_ARGS,
                            .may_repeat = arg_is(argv[3], "repeat")};
    list_push(&service->executions, &e->link);
    if (e->argv == NULL) {
        error = ERROR_NO_MEMORY;
    } else if (arg_is(e->argv[0], STORE_USERS_COMMAND) && !put_revisions(e)) {
        error = ERROR_USER_CHANGED;
    } else if (!executor_call(group_executor(shards_group(service->shards)), e->argv, e->argc, executed_cb, e)) {
        error = ERROR_TRYAGAIN;
    }
    if (error != NULL) {
        refuse(answer, store, error);
        execution_free(e);
    }
}

void copies_service_init(struct copies_service *service, struct shards *shards)
{
    *service = (struct copies_service){.shards = shards,
                                       .service = {.name = COPIES_CHANGE, .ctx = service, .serve = serve_cb}};
    list_init(&service->executions);
    shard_serve(shards, &service->service);
}

void copies_service_stop(struct copies_service *service)
{
    while (!list_empty(&service->executions)) {
        struct execution *e = LIST_OWNER(service->executions.next, struct execution, link);
        shard_answer_end(e->answer);
        e->answer = NULL;
        list_remove(&e->link);
    }
}
