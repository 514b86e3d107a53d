#include "store/cross/operation.h"

#include "store/commands/json/set.h"
#include "store/commands/ledger/idmp_lookup.h"
#include "store/commands/ledger/send.h"
#include "store/commands/streams/read.h"
#include "store/cross/value.h"
#include "store/guards/idmp_record.h"
#include "store/script/engine.h"

struct operation operation_of(enum operation_kind kind, const struct iovec *argv, unsigned argc, unsigned database)
{
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    return (struct operation){.kind = kind,
                              .request = {.command = command, .argv = argv, .argc = argc, .database = database}};
}

static struct store_queued args_of(const struct store_request *request)
{
    return (struct store_queued){request->argv, request->argc, request->database};
}

/* --- Validity ----------------------------------------------------------------------------------------------------- */

static bool read_idmp_lookup(const struct store_request *request, struct idmp_record *receipt)
{
    const struct iovec *argv = request->argv;
    int64_t hash, n_behind, n_ok;
    if (request->argc != 7 || !arg_integer(argv[3], &hash) || !arg_integer(argv[5], &n_behind) ||
        !arg_integer(argv[6], &n_ok)) {
        return false;
    }
    *receipt = (struct idmp_record){.producer = argv[1],
                                    .id = argv[2],
                                    .hash = (uint64_t)hash,
                                    .database = request->database,
                                    .is_transaction = n_behind >= 0,
                                    .n_behind = (unsigned)n_behind,
                                    .n_ok = (unsigned)n_ok};
    return argv[1].iov_len <= GUARD_NAME_MAX && argv[2].iov_len <= GUARD_NAME_MAX &&
           receipt->n_ok <= GUARD_CONDITIONS_MAX + 1;
}

static bool may_run(const struct store_request *request)
{
    static const char *const internal[] = {CROSS_PUT_COMMAND, IDMP_RECORD_COMMAND, TRANSFERRED_COMMAND,
                                           "lockstep.flushable"};
    return (request->command->flags & (COMMAND_SCRIPT | COMMAND_GUARD | COMMAND_INTERNAL)) == 0 ||
           arg_is_one_of(request->argv[0], internal, sizeof internal / sizeof internal[0]);
}

bool operation_is_valid(const struct operation *operation, unsigned level)
{
    const struct store_request *r = &operation->request;
    struct idmp_record receipt;
    if (r->command == NULL) {
        return operation->kind == OPERATION_WATCH && r->n_watches == 1 && r->n_commands == 0;
    }
    if (store_command_level(r->command, r->argc) > level) {
        return false;
    }
    switch (operation->kind) {
    case OPERATION_RUN:
    case OPERATION_CHECK_MEMORY:
        return may_run(r);
    case OPERATION_PROBE:
        return arg_is(r->argv[0], "type");
    case OPERATION_FETCH:
        return arg_is(r->argv[0], "dump") && operation->operand < 64;
    case OPERATION_SLOTS:
        return arg_is(r->argv[0], "dbsize");
    case OPERATION_TEXTS:
        return arg_is(r->argv[0], SCRIPT_TEXT_COMMAND);
    case OPERATION_CONDITION:
        return arg_is(r->argv[0], GUARD_EXEC_COMMAND) && store_conditions_ok(r->argv, r->argc);
    case OPERATION_IDMP_LOOKUP:
        return arg_is(r->argv[0], IDMP_LOOKUP_COMMAND) && operation->operand < KEY_SLOTS &&
               read_idmp_lookup(r, &receipt);
    case OPERATION_DRY_RUN:
        return arg_is(r->argv[0], "xreadgroup") || arg_is(r->argv[0], "json.mset") ||
               arg_is(r->argv[0], "ledger.transfer");
    default:
        return false;
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static bool puts_key(const struct store_request *r)
{
    return (r->command->flags & COMMAND_INTERNAL) != 0 && arg_is(r->argv[0], CROSS_PUT_COMMAND);
}

/* True if the request is a put without a value, which removes the key. */
static bool removes_key(const struct store_request *r)
{
    return puts_key(r) && r->argc == 3;
}

/* Returns how much memory the operation may use, or UINT64_MAX if it is not checked. RENAME and SMOVE are allowed when
 * memory is full, but across shards they add data to the destination's shard. So CROSS_PUT_COMMAND must not use the
 * extra memory that a speculation allows other internal commands. */
static uint64_t memory_needed(const struct store_scripts *s, const struct operation *operation)
{
    const struct store_request *r = &operation->request;
    if (removes_key(r)) {
        return UINT64_MAX;
    }
    return (operation->flags & OPERATION_CHECKS_MEMORY) != 0 ? s->speculation.memory_left
           : puts_key(r)                                     ? s->speculation.memory_max
                                                             : UINT64_MAX;
}

static bool lacks_memory(const struct store_scripts *s, const struct operation *operation)
{
    const struct store_request *r = &operation->request;
    const uint64_t room = memory_needed(s, operation);
    return room != UINT64_MAX && (store_command_measured(r->command, r->argv, r->argc)->flags & COMMAND_DENYOOM) != 0 &&
           store_speculation_growth(s).bytes + speculation_argument_bytes(r->argv, r->argc) >= room &&
           !ledger_repeats(s->overlay.store, r->database, r->command, r->argv, r->argc) &&
           !ledger_repeats(s->store, r->database, r->command, r->argv, r->argc);
}

/* Returns an error if the operation adds to a full database, and otherwise NULL. */
static const char *database_refusal(const struct store_scripts *s, const struct operation *operation)
{
    const bool checks =
        (operation->flags & (OPERATION_CHECKS_MEMORY | OPERATION_USES_RESERVE)) == OPERATION_CHECKS_MEMORY;
    return checks && s->limited != 0 && !removes_key(&operation->request)
               ? speculation_database_refusal(s, &operation->request)
               : NULL;
}

static bool fits_reserve(const struct store_scripts *s, const struct operation *operation)
{
    const struct store_request *r = &operation->request;
    return (operation->flags & OPERATION_USES_RESERVE) != 0 && s->cross.admission != NULL &&
           s->cross.admission->reserve_fits(s->host.ctx, store_speculation_growth(s).bytes +
                                                             speculation_argument_bytes(r->argv, r->argc));
}

static void run(struct store_scripts *s, const struct operation *operation, struct reply_record *reply)
{
    const struct store_request *request = &operation->request;
    const struct store_queued words = args_of(request);
    const size_t begin = reply->len;
    const uint64_t memory_max = s->speculation.memory_max;
    const bool is_full = lacks_memory(s, operation);
    const char *refusal =
        is_full && !fits_reserve(s, operation) ? s->speculation.no_memory : database_refusal(s, operation);
    if (refusal != NULL && (operation->flags & OPERATION_MAY_REFUSE) != 0) {
        eval_reply_error(reply, refusal);
    } else if (refusal != NULL) {
        s->ended = refusal;
    } else if (store_request_waits_for_move(s->store, request)) {
        speculation_fail_at(s, STORE_FAILURE_BUSY, STORE_NO_SLOT);
    } else if (request->command->keys[0].use == 0 && arg_is(request->argv[0], IDMP_RECORD_COMMAND)) {
        overlay_run(&s->overlay, request->command, &words, s->speculation.level, &reply->reply);
        effects_log_ok(s, request); /* the overlay does not count it as a change */
    } else {
        s->speculation.memory_max = is_full ? UINT64_MAX : memory_max; /* lifts the limit, to use the reserve */
        speculation_command(s, request->command, &words, &reply->reply);
        s->speculation.memory_max = memory_max;
        if ((operation->flags & OPERATION_USES_RESERVE) == 0 && !removes_key(request)) {
            speculation_check_database(s, request);
        }
    }
    if (s->ended == NULL && (operation->flags & OPERATION_ESSENTIAL) != 0 && reply->len > begin &&
        reply->data[begin] == REPLY_ERROR) {
        speculation_fail(s, STORE_FAILURE_AGAIN);
    }
}

/* Copies the command's keys into the overlay, and calls another function instead of its handler. */
static void run_as(struct store_scripts *s, const struct store_request *request, uint32_t flags,
                   void (*exec)(struct store_call *call), struct reply_record *reply)
{
    const struct store_queued words = args_of(request);
    struct store_command row = *request->command;
    row.flags = flags;
    row.exec = exec;
    overlay_run(&s->overlay, &row, &words, s->speculation.level, &reply->reply);
}

static void fetch_cb(struct store_call *call)
{
    cross_value_write(call->store, keyspace_find_read(call->store, call->argv[1]), call->reply);
}

static void fetch(struct store_scripts *s, const struct operation *operation, struct reply_record *reply)
{
    const struct store_request *request = &operation->request;
    if (overlay_value_bytes(&s->overlay, request->database, request->argv[1]) >> operation->operand > 0) {
        eval_reply_error(reply, STORE_CROSS_COPY);
    } else {
        run_as(s, request, COMMAND_READ, fetch_cb, reply);
    }
}

static int64_t count_open(const struct store *store)
{
    int64_t n = 0;
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        n += store_slot_state(store, slot) == STORE_SLOT_OPEN;
    }
    return n;
}

/* --- Checks: these reply nothing if they pass --------------------------------------------------------------------- */

static void check_condition(struct store_scripts *s, const struct operation *operation, struct store_reply *reply)
{
    const struct store_request *request = &operation->request;
    struct guard guard;
    unsigned at;
    (void)guard_read(&guard, request->argv, request->argc, request->database, &at);
    overlay_touch_guard(&s->overlay, &guard);
    if (s->overlay.state.ahead) {
        speculation_fail(s, STORE_FAILURE_LATER);
    } else {
        (void)guard_conditions_met(s->overlay.store, &guard, (operation->flags & OPERATION_IN_TRANSACTION) != 0, reply);
    }
}

/* Returns true if there is no memory for a new idempotency record; a null then follows the error. */
static bool check_idmp_lookup(struct store_scripts *s, const struct operation *operation, struct store_reply *reply)
{
    struct idmp_record receipt;
    if (!read_idmp_lookup(&operation->request, &receipt)) {
        return false;
    }
    overlay_touch_guard(&s->overlay, &(struct guard){.has_idmp = true, .producer = receipt.producer, .id = receipt.id});
    if (idmp_record_answers(s->overlay.store, &receipt, reply) || (operation->flags & OPERATION_CHECKS_MEMORY) == 0 ||
        s->cross.admission == NULL) {
        return false;
    }
    const char *error = s->cross.admission->refuse_record(s->host.ctx, receipt.database, receipt.is_transaction,
                                                          (operation->flags & OPERATION_USES_RESERVE) != 0);
    if (error != NULL) {
        reply->ops->error(reply, error, strlen(error));
        reply->ops->null(reply);
    }
    return error != NULL;
}

static void check(struct store_scripts *s, const struct operation *operation, struct reply_record *reply)
{
    const struct store_request *request = &operation->request;
    struct store_reply *to = &reply->reply;
    bool lacks_room = false;
    to->ops->open(to);
    const size_t begin = reply->len;
    if (operation->kind == OPERATION_CONDITION) {
        check_condition(s, operation, to);
    } else if (operation->kind == OPERATION_IDMP_LOOKUP) {
        lacks_room = check_idmp_lookup(s, operation, to);
    } else if (operation->kind == OPERATION_DRY_RUN && (request->command->flags & COMMAND_LEDGER) != 0) {
        run_as(s, request, COMMAND_WRITE | COMMAND_LEDGER, send_try_half, reply);
    } else if (operation->kind == OPERATION_DRY_RUN) {
        run_as(s, request, COMMAND_WRITE,
               arg_is(request->argv[0], "json.mset") ? json_mset_check : stream_delivery_check, reply);
    } else if (operation->kind == OPERATION_CHECK_MEMORY) {
        const char *refusal = lacks_memory(s, operation) ? s->speculation.no_memory : database_refusal(s, operation);
        if (refusal != NULL) {
            eval_reply_error(reply, refusal);
        }
    } else if (!overlay_is_unchanged(&s->overlay, request->watches, s->speculation.level)) {
        to->ops->null_array(to);
    }
    to->ops->close(to, STORE_ARRAY, lacks_room ? 2 : reply->len > begin);
}

void operation_execute(struct store_scripts *s, const struct operation *operation, struct reply_record *reply)
{
    const struct store_request *request = &operation->request;
    switch (operation->kind) {
    case OPERATION_RUN:
        run(s, operation, reply);
        break;
    case OPERATION_PROBE:
        run_as(s, request, COMMAND_WRITE, request->command->exec, reply);
        break;
    case OPERATION_FETCH:
        fetch(s, operation, reply);
        break;
    case OPERATION_SLOTS:
        reply->reply.ops->integer(&reply->reply, count_open(s->store));
        break;
    case OPERATION_TEXTS:
        effects_log_ok(s, request);
        reply->reply.ops->status(&reply->reply, "OK");
        break;
    default:
        check(s, operation, reply);
        break;
    }
}
