#include "store/idmp.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "store/commands/call.h"
#include "store/commands/ledger/idmp_lookup.h"
#include "store/guards/guarded.h"
#include "store/keyspace/state.h"
#include "store/plant.h"

/* True if the request has an IDMP. Then `receipt` describes the request's idempotency record. */
static bool read_idmp_record(const struct store_request *request, struct idmp_record *receipt)
{
    struct guard guard;
    if (request->command == NULL) {
        unsigned n_guards, n_silent;
        if (!guard_is_in_front(request) || guard_read_transaction(&guard, request, &n_guards, &n_silent) != NULL ||
            !guard.has_idmp) {
            return false;
        }
        *receipt = idmp_record_of_transaction(&guard, request, n_guards, n_silent);
        return true;
    }
    struct store_queued words = {.argv = request->argv, .argc = request->argc, .database = request->database};
    unsigned at;
    if ((request->command->flags & COMMAND_GUARD) == 0 ||
        guard_read(&guard, request->argv, request->argc, request->database, &at) != NULL || !guard.has_idmp) {
        return false;
    }
    const struct store_command *command = store_command_guarded(request->command, &words.argv, &words.argc);
    if (command == NULL) {
        return false; /* the call is malformed */
    }
    *receipt = idmp_record_of_command(&guard, command, &words);
    return true;
}

bool store_guard_producer(const struct iovec *argv, unsigned argc, struct iovec *producer)
{
    struct guard guard;
    unsigned at;
    const bool found = guard_read(&guard, argv, argc, 0, &at) == NULL && guard.has_idmp;
    *producer = found ? guard.producer : (struct iovec){.iov_len = 0};
    return found;
}

uint64_t store_request_keep_ms(const struct store_request *request)
{
    struct idmp_record receipt;
    const bool may_be =
        request->command != NULL ? (request->command->flags & COMMAND_GUARD) != 0 : guard_is_in_front(request);
    return may_be && read_idmp_record(request, &receipt) ? receipt.keep_ms : 0;
}

bool store_request_has_idmp(const struct store_request *request)
{
    return store_request_keep_ms(request) > 0;
}

/* --- Asking for an earlier run ------------------------------------------------------------------------------------ */

static bool command_has_id(const struct store_command *command)
{
    return command != NULL && ((command->flags & COMMAND_LEDGER) != 0 ||
                               (command->flags & (COMMAND_SCRIPT | COMMAND_READ)) == COMMAND_SCRIPT ||
                               store_command_has(command, TRAIT_IDMP_LOOKUP));
}

bool store_request_is_deduplicated(const struct store_request *request)
{
    bool has_id = store_request_has_idmp(request);
    if (request->command != NULL) {
        const struct iovec *argv = request->argv;
        unsigned argc = request->argc;
        return has_id || command_has_id(store_command_guarded(request->command, &argv, &argc));
    }
    for (unsigned i = 0; i < request->n_commands && !has_id; i++) {
        const struct iovec name = request->commands[i].argv[0];
        has_id = command_has_id(store_command_find(name.iov_base, name.iov_len));
    }
    return has_id;
}

uint64_t store_idmp_record_bytes(const struct store *store)
{
    assert(store->selected != DATABASE_IDMP);
    return store->databases[DATABASE_IDMP].logical_bytes;
}

unsigned store_idmp_database(const struct store_request *request)
{
    struct idmp_record receipt;
    return read_idmp_record(request, &receipt) ? receipt.database : 0;
}

uint64_t store_idmp_charged_bytes(const struct store *store, unsigned database)
{
    const unsigned scope = idmp_record_new_scope(store, database);
    return scope != IDMP_SCOPE_ALL ? store->idmp_bytes[scope] : store_idmp_record_bytes(store);
}

/* The arguments of IDMP_LOOKUP_COMMAND are the producer, id, hash and refusal, and last the transfers. For a
 * transaction, two counts precede the transfers: the commands after its guards, and the guards that reply OK. */
#define LOOKUP_ARGS 5u
#define LOOKUP_ARGS_WITH_COUNTS 7u
#define NO_TRANSACTION (-1)

static struct iovec number_arg(char to[24], int64_t number)
{
    const int len = snprintf(to, 24, "%" PRId64, number);
    return (struct iovec){.iov_base = to, .iov_len = (size_t)len};
}

bool store_idmp_lookup_init(struct store_idmp_lookup *recall, const struct store_request *refused, const char *refusal)
{
    struct idmp_record receipt;
    if (STORE_PLANT(STORE_PLANT_REFUSE_UNSEEN)) {
        return false;
    }
    if (!read_idmp_record(refused, &receipt)) {
        return ledger_idmp_lookup_init(recall, refused, refusal);
    }
    recall->argv[0] = (struct iovec){.iov_base = IDMP_LOOKUP_COMMAND, .iov_len = sizeof IDMP_LOOKUP_COMMAND - 1};
    recall->argv[1] = receipt.producer;
    recall->argv[2] = receipt.id;
    recall->argv[3] = number_arg(recall->receipt[0], (int64_t)receipt.hash);
    recall->argv[4] = (struct iovec){.iov_base = (void *)(uintptr_t)refusal, .iov_len = strlen(refusal)};
    recall->argv[5] =
        number_arg(recall->receipt[1], receipt.is_transaction ? (int64_t)receipt.n_behind : NO_TRANSACTION);
    recall->argv[6] = number_arg(recall->receipt[2], receipt.n_ok);
    recall->request =
        (struct store_request){.command = store_command_find(IDMP_LOOKUP_COMMAND, sizeof IDMP_LOOKUP_COMMAND - 1),
                               .argv = recall->argv,
                               .argc = LOOKUP_ARGS_WITH_COUNTS,
                               .database = receipt.database};
    /* Check transfers too: a ledger remembers longer than IDMP, and the first attempt may have had another IDMP id. */
    if (!ledger_idmp_lookup_append(recall, refused) && !receipt.is_transaction) {
        recall->request.argc = LOOKUP_ARGS;
    }
    return true;
}

void store_idmp_lookup_shorten(struct store_idmp_lookup *recall)
{
    if (recall->request.argc > LOOKUP_ARGS_WITH_COUNTS) {
        recall->request.argc = LOOKUP_ARGS_WITH_COUNTS;
    }
}

void cmd_idmp_lookup(struct store_call *call)
{
    const struct iovec refusal = call->argv[4];
    int64_t hash = 0, n_behind = NO_TRANSACTION, n_ok = 0;
    (void)arg_integer(call->argv[3], &hash);
    const bool has_counts = call->argc >= LOOKUP_ARGS_WITH_COUNTS && arg_integer(call->argv[5], &n_behind) &&
                            arg_integer(call->argv[6], &n_ok);
    const struct idmp_record receipt = {.producer = call->argv[1],
                                        .id = call->argv[2],
                                        .hash = (uint64_t)hash,
                                        .database = keyspace_selected(call->store),
                                        .is_transaction = has_counts && n_behind != NO_TRANSACTION,
                                        .n_behind = (unsigned)n_behind,
                                        .n_ok = (unsigned)n_ok};
    const bool valid = receipt.producer.iov_len <= GUARD_NAME_MAX && receipt.id.iov_len <= GUARD_NAME_MAX &&
                       n_behind >= NO_TRANSACTION && n_behind <= UINT32_MAX && n_ok >= 0 && n_ok <= UINT32_MAX;
    if (call->reply == NULL || (valid && idmp_record_answers(call->store, &receipt, call->reply))) {
        return;
    }
    if (call->argc > LOOKUP_ARGS_WITH_COUNTS) {
        ledger_idmp_lookup_reply(call, refusal, call->argv + LOOKUP_ARGS_WITH_COUNTS,
                                 call->argc - LOOKUP_ARGS_WITH_COUNTS);
    } else {
        call->reply->ops->error(call->reply, refusal.iov_base, refusal.iov_len);
    }
}
