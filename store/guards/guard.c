/* Parses guards, and finds the command that they wrap. */
#include "store/guards/guard.h"

#include "store/arg.h"
#include "store/command.h"

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

static const char syntax_error[] = "ERR syntax error";
static const char with_command[] = "ERR IDMP and CHECK take no command in a transaction: they are for all of it";

static const struct {
    const char *word;
    bool has_value; /* the key is followed by a value */
} kinds[] = {[GUARD_IFEQ] = {"ifeq", true}, [GUARD_IFNE] = {"ifne", true},   [GUARD_NX] = {"nx", false},
             [GUARD_XX] = {"xx", false},    [GUARD_IFREV] = {"ifrev", true}, [GUARD_FENCE] = {"fence", true}};
#define KINDS (sizeof kinds / sizeof kinds[0])

static size_t kind_of(struct iovec word)
{
    size_t kind = 0;
    while (kind < KINDS && !arg_is(word, kinds[kind].word)) {
        kind++;
    }
    return kind;
}

/* Parse conditions from argv[*at] on, up to the first argument that does not begin a condition. */
static const char *read_conditions(struct guard *guard, const struct iovec *argv, unsigned argc, unsigned database,
                                   unsigned *at)
{
    const unsigned first = *at;
    for (size_t kind; *at < argc && (kind = kind_of(argv[*at])) < KINDS;) {
        const unsigned words = kinds[kind].has_value ? 3 : 2;
        int64_t revision;
        if (argc - *at < words) {
            return syntax_error;
        }
        if (guard->n_conditions == GUARD_CONDITIONS_MAX) {
            return "ERR more than 64 conditions";
        }
        const struct guard_condition condition = {.kind = (enum guard_kind)kind,
                                                  .database = database,
                                                  .key = argv[*at + 1],
                                                  .wanted = kinds[kind].has_value ? argv[*at + 2] : (struct iovec){0}};
        if (kind == GUARD_IFREV && (!arg_integer(condition.wanted, &revision) || revision < 0)) {
            return "ERR the revision is not an integer or out of range";
        }
        guard->conditions[guard->n_conditions++] = condition;
        *at += words;
    }
    return *at > first ? NULL : "ERR CHECK needs a condition: IFEQ, IFNE, NX, XX, IFREV or FENCE";
}

unsigned guard_condition_args(const struct guard_condition *condition, struct iovec argv[GUARD_CONDITION_ARGS])
{
    argv[0] = arg_of(GUARD_EXEC_COMMAND);
    argv[1] = arg_of(kinds[condition->kind].word);
    argv[2] = condition->key;
    argv[3] = condition->wanted;
    return kinds[condition->kind].has_value ? 4 : 3;
}

static bool name_is_valid(struct iovec name)
{
    return name.iov_len > 0 && name.iov_len <= GUARD_NAME_MAX;
}

static const char *read_idmp(struct guard *guard, const struct iovec *argv, unsigned argc, unsigned *at)
{
    int64_t seconds = GUARD_KEEP_S;
    if (guard->has_idmp) {
        return "ERR there can be only one IDMP";
    }
    if (argc - *at < 2) {
        return "ERR wrong number of arguments for 'idmp' command";
    }
    guard->has_idmp = true;
    guard->producer = argv[*at];
    guard->id = argv[*at + 1];
    *at += 2;
    if (!name_is_valid(guard->producer) || !name_is_valid(guard->id)) {
        return "ERR producer and id of IDMP have 1 to 128 bytes";
    }
    if (*at < argc && arg_is(argv[*at], "ex")) {
        if (*at + 1 == argc || !arg_integer(argv[*at + 1], &seconds) || seconds < 1 || seconds > GUARD_KEEP_S_MAX) {
            return "ERR IDMP keeps replies for 1 to 2592000 seconds";
        }
        *at += 2;
    }
    guard->keep_ms = (uint64_t)seconds * 1000;
    return NULL;
}

static bool is_internal(struct iovec word)
{
    return arg_is(word, GUARD_EXEC_COMMAND) || arg_is(word, GUARD_READ_COMMAND);
}

/* Parse further guards, from argv[*at] on. */
static const char *read_more_guards(struct guard *guard, const struct iovec *argv, unsigned argc, unsigned database,
                                    unsigned *at)
{
    const char *error = NULL;
    while (error == NULL && *at < argc) {
        if (arg_is(argv[*at], "idmp")) {
            ++*at;
            error = read_idmp(guard, argv, argc, at);
        } else if (arg_is(argv[*at], "check") || (*at == 0 && is_internal(argv[0]))) {
            ++*at;
            error = read_conditions(guard, argv, argc, database, at);
        } else {
            break;
        }
    }
    return error;
}

static void begin(struct guard *guard)
{
    guard->has_idmp = false;
    guard->n_conditions = 0;
}

const char *guard_read(struct guard *guard, const struct iovec *argv, unsigned argc, unsigned database, unsigned *at)
{
    begin(guard);
    *at = 0;
    return read_more_guards(guard, argv, argc, database, at);
}

/* --- Transactions ------------------------------------------------------------------------------------------------- */

bool guard_is_in_front(const struct store_request *transaction)
{
    return transaction->n_commands > 0 && (queued_command(&transaction->commands[0])->flags & COMMAND_GUARD) != 0;
}

const char *guard_read_transaction(struct guard *guard, const struct store_request *transaction, unsigned *n,
                                   unsigned *n_silent)
{
    const char *error = NULL;
    begin(guard);
    *n_silent = 0;
    for (*n = 0; *n < transaction->n_commands && error == NULL; ++*n) {
        const struct store_queued *queued = &transaction->commands[*n];
        const struct store_command *row = queued_command(queued);
        unsigned at = 0;
        if ((row->flags & COMMAND_GUARD) == 0) {
            break;
        }
        *n_silent += (row->flags & COMMAND_INTERNAL) != 0 ? 1 : 0;
        error = read_more_guards(guard, queued->argv, queued->argc, queued->database, &at);
        if (error == NULL && at < queued->argc) {
            error = with_command;
        }
    }
    return error;
}

/* --- The wrapped command ------------------------------------------------------------------------------------------ */

const struct store_command *store_command_guarded(const struct store_command *command, const struct iovec **argv,
                                                  unsigned *argc)
{
    struct guard guard;
    unsigned at;
    if ((command->flags & COMMAND_GUARD) == 0) {
        return command;
    }
    if (guard_read(&guard, *argv, *argc, 0, &at) != NULL || at == *argc) {
        return NULL;
    }
    *argv += at;
    *argc -= at;
    command = store_command_find((*argv)[0].iov_base, (*argv)[0].iov_len);
    return command != NULL && store_command_check(command, *argv, *argc, NULL) ? command : NULL;
}

bool store_guard_reads(const struct iovec *argv, unsigned argc)
{
    struct guard guard;
    unsigned at;
    if (guard_read(&guard, argv, argc, 0, &at) != NULL || guard.has_idmp || at == argc) {
        return false;
    }
    const struct store_command *command = store_command_find(argv[at].iov_base, argv[at].iov_len);
    return command != NULL && guard_changes_nothing(command, argv + at, argc - at);
}

bool guard_changes_nothing(const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    if ((command->flags & (COMMAND_SCRIPT | COMMAND_LOGGED | COMMAND_GUARD)) != 0) {
        return false;
    }
    return (command->flags & COMMAND_WRITE) == 0 ||
           (command->read_only != NULL && store_command_stored_key(argv, argc, (unsigned)command->keys[1].first) == 0);
}

const char *store_guard_refusal(const struct iovec *argv, unsigned argc)
{
    struct guard guard;
    unsigned at;
    const char *error = guard_read(&guard, argv, argc, 0, &at);
    return error != NULL || at == argc ? error : with_command;
}

/* EXEC accepts only conditions: an IDMP there would bypass the permission check for its producer. */
static const char *read_exec(struct guard *guard, const struct iovec *argv, unsigned argc)
{
    unsigned at = 1;
    begin(guard);
    const char *error = read_conditions(guard, argv, argc, 0, &at);
    return error != NULL || at == argc ? error : syntax_error;
}

bool store_conditions_ok(const struct iovec *argv, unsigned argc)
{
    struct guard guard;
    return read_exec(&guard, argv, argc) == NULL;
}

static void list_keys(const struct guard *guard, void (*each)(void *ctx, struct iovec key, unsigned use), void *ctx)
{
    for (unsigned i = 0; i < guard->n_conditions; i++) {
        each(ctx, guard->conditions[i].key, KEY_RO | KEY_ACCESS);
    }
}

void conditions_keys(const struct iovec *argv, unsigned argc, void (*each)(void *ctx, struct iovec key, unsigned use),
                     void *ctx)
{
    struct guard guard;
    if (read_exec(&guard, argv, argc) == NULL) {
        list_keys(&guard, each, ctx);
    }
}

void guard_keys(const struct iovec *argv, unsigned argc, void (*each)(void *ctx, struct iovec key, unsigned use),
                void *ctx)
{
    struct guard guard;
    unsigned at;
    if (guard_read(&guard, argv, argc, 0, &at) == NULL) {
        list_keys(&guard, each, ctx);
    }
}
