#include "store/commands/ledger/idmp_lookup.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/commands/ledger/send.h"
#include "store/commands/ledger/transfers.h"
#include "store/keyspace/state.h"

/* Words of each transfer: database, ledger, id, and the hash of the other arguments. After the hash stands a "+" for
 * WITHSTATUS, or "++" for WITHBALANCES. */
#define TRANSFER_ARGS 4u

/* The form of a refused request: one transfer, a transaction of transfers, or a transaction that does more. */
#define FORM_ONE "one"
#define FORM_ALL "all"
#define FORM_SOME "some"

/* --- Before the log ----------------------------------------------------------------------------------------------- */

static bool is_transfer(const struct store_command *command)
{
    return command != NULL && (command->traits & TRAIT_TRANSFER) != 0;
}

/* Parses a transfer, and sets `names` to its ledger and id. For LEDGER.SEND, uses its half in the source ledger. */
static bool parse(const struct iovec *argv, unsigned argc, struct iovec names[2], uint64_t *hash,
                  enum ledger_detail *detail)
{
    struct store_call call = {.argv = argv, .argc = argc, .level = STORE_LEVEL_MAX};
    struct ledger_transfer transfer;
    struct send send;
    if (arg_is(argv[0], "ledger.send")) {
        if (!send_parse(&call, &send)) {
            return false;
        }
        call.argv = send.halves[SEND_SOURCE].argv;
        call.argc = send.halves[SEND_SOURCE].argc;
    }
    names[0] = call.argv[1];
    names[1] = call.argv[2];
    const bool valid = ledger_transfer_parse(&call, NULL, &transfer, detail);
    *hash = valid ? ledger_arguments_hash(&transfer.legs, transfer.pending_ms) : 0;
    return valid;
}

/* Adds a transfer to the lookup request. Returns false if the request is full, or the arguments are invalid. */
static bool add(struct store_idmp_lookup *recall, unsigned database, const struct iovec *argv, unsigned argc)
{
    const unsigned at = recall->request.argc, n = recall->n_transfers;
    enum ledger_detail detail;
    uint64_t hash;
    if (n == STORE_IDMP_LOOKUP_TRANSFERS || !parse(argv, argc, recall->argv + at + 1, &hash, &detail)) {
        return false;
    }
    char(*numbers)[sizeof recall->numbers[0][0]] = recall->numbers[n];
    (void)snprintf(numbers[0], sizeof numbers[0], "%u", database);
    (void)snprintf(numbers[1], sizeof numbers[1], "%" PRId64 "%.*s", (int64_t)hash, (int)detail, "++");
    recall->argv[at] = arg_of(numbers[0]);
    recall->argv[at + 3] = arg_of(numbers[1]);
    recall->request.argc = at + TRANSFER_ARGS;
    recall->n_transfers++;
    return true;
}

/* Adds the transfers of a transaction. Returns FORM_ALL if all its commands were added, else FORM_SOME. */
static const char *add_all(struct store_idmp_lookup *recall, const struct store_request *transaction)
{
    const char *form = FORM_ALL;
    for (unsigned i = 0; i < transaction->n_commands; i++) {
        const struct store_queued *queued = &transaction->commands[i];
        const struct iovec name = queued->argv[0];
        if (!is_transfer(store_command_find(name.iov_base, name.iov_len)) ||
            !add(recall, queued->database, queued->argv, queued->argc)) {
            form = FORM_SOME;
        }
    }
    return form;
}

bool ledger_idmp_lookup_append(struct store_idmp_lookup *recall, const struct store_request *refused)
{
    const char *form = FORM_ONE;
    const unsigned at = recall->request.argc++;
    recall->n_transfers = 0;
    if (refused->command == NULL) {
        form = add_all(recall, refused);
    } else {
        const struct iovec *argv = refused->argv;
        unsigned argc = refused->argc;
        if (is_transfer(store_command_guarded(refused->command, &argv, &argc))) {
            (void)add(recall, refused->database, argv, argc);
        }
    }
    recall->argv[at] = arg_of(form);
    if (recall->n_transfers == 0) {
        recall->request.argc = at;
    }
    return recall->n_transfers > 0;
}

bool ledger_idmp_lookup_init(struct store_idmp_lookup *recall, const struct store_request *refused, const char *refusal)
{
    recall->argv[0] = arg_of(TRANSFERRED_COMMAND);
    recall->argv[1] = arg_of(refusal);
    recall->request =
        (struct store_request){.command = store_command_find(TRANSFERRED_COMMAND, sizeof TRANSFERRED_COMMAND - 1),
                               .argv = recall->argv,
                               .argc = 2};
    return ledger_idmp_lookup_append(recall, refused);
}

bool ledger_idmp_lookup_part(const struct store_request *recall, unsigned i,
                             struct iovec argv[LEDGER_IDMP_LOOKUP_PART_ARGS])
{
    const unsigned first = (unsigned)recall->command->keys[0].first - 1, at = first + i * TRANSFER_ARGS;
    if (at + TRANSFER_ARGS > recall->argc) {
        return false;
    }
    argv[0] = arg_of(TRANSFERRED_COMMAND);
    argv[1] = recall->argv[arg_is(recall->argv[0], TRANSFERRED_COMMAND) ? 1 : 4];
    argv[2] = recall->argc == first + TRANSFER_ARGS ? recall->argv[first - 1] : arg_of(FORM_SOME);
    memcpy(argv + 3, recall->argv + at, TRANSFER_ARGS * sizeof *argv);
    return true;
}

/* --- When it is applied ------------------------------------------------------------------------------------------- */

struct known {
    unsigned level;
    const struct key *key;
    struct ledger_result result;
    enum ledger_detail detail;
};

/* Looks up the stored result of a transfer, whose ledger and id are `names`. Returns false if there is none. */
static bool look_up(const struct store *store, unsigned database, const struct iovec names[2], uint64_t hash,
                    struct known *known)
{
    struct value ledger;
    known->key = keyspace_find_header(store, database, names[0]);
    if (known->key == NULL || key_type(known->key) != KEYSPACE_LEDGER) {
        return false;
    }
    value_open(&ledger, known->key, KEYSPACE_LEDGER);
    return ledger_idmp_lookup(&ledger, ledger_flags_at(&ledger, known->level), names[1], hash, &known->result);
}

bool ledger_repeats(const struct store *store, unsigned database, const struct store_command *command,
                    const struct iovec *argv, unsigned argc)
{
    struct known known = {.level = store->running.level};
    struct iovec names[2];
    uint64_t hash;
    return is_transfer(command) && parse(argv, argc, names, &hash, &known.detail) &&
           look_up(store, database, names, hash, &known);
}

static bool parse_hash(struct iovec word, int64_t *hash, enum ledger_detail *detail)
{
    const char *text = word.iov_base;
    for (*detail = LEDGER_PLAIN; *detail < LEDGER_WITH_BALANCES && word.iov_len > 0 && text[word.iov_len - 1] == '+';
         ++*detail) {
        word.iov_len--;
    }
    return arg_integer(word, hash);
}

void ledger_idmp_lookup_reply(struct store_call *call, struct iovec refusal, const struct iovec *argv, unsigned argc)
{
    struct known known[STORE_IDMP_LOOKUP_TRANSFERS];
    const unsigned n = (argc - 1) / TRANSFER_ARGS;
    unsigned n_known = 0, n_made = 0;
    for (unsigned i = 0; i < n && i < STORE_IDMP_LOOKUP_TRANSFERS; i++) {
        const struct iovec *words = argv + 1 + (size_t)i * TRANSFER_ARGS;
        int64_t database, hash;
        known[i].level = call->level;
        if (arg_integer(words[0], &database) && database >= 0 && database < STORE_DATABASES &&
            parse_hash(words[3], &hash, &known[i].detail) &&
            look_up(call->store, (unsigned)database, words + 1, (uint64_t)hash, &known[i])) {
            n_known++;
            n_made += known[i].result.outcome == LEDGER_DONE;
        }
    }
    if (call->reply == NULL) {
        return;
    }
    if (n_known == n && !arg_is(argv[0], FORM_SOME)) {
        if (arg_is(argv[0], FORM_ALL)) {
            reply_array(call, n);
        }
        for (unsigned i = 0; i < n; i++) {
            ledger_reply_result(call, known[i].key, &known[i].result, known[i].detail);
        }
    } else if (n_made > 0) {
        reply_error(call, STORE_TRANSFERDONE);
    } else {
        call->reply->ops->error(call->reply, refusal.iov_base, refusal.iov_len);
    }
}

void cmd_transferred(struct store_call *call)
{
    ledger_idmp_lookup_reply(call, call->argv[1], call->argv + 2, call->argc - 2);
}
