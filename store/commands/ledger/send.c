#include "store/commands/ledger/send.h"

#include <assert.h>
#include <xxhash.h>

#include "base/levels.h"
#include "store/commands/growth.h"
#include "store/commands/ledger/transfers.h"
#include "store/keyspace/state.h"
#include "store/ledger.h"

#define KEY_BYTES_MAX 100u
static_assert(sizeof STORE_LEDGER_CLEARING + KEY_BYTES_MAX + LEDGER_UNIT_BYTES_MAX <= LEDGER_NAME_BYTES_MAX, "a name");

enum { SOURCE = 1, DESTINATION, ID, PAYER, PAYEE, AMOUNT, OPTIONS };

struct send_options {
    struct iovec unit, data, reverses;
    bool has_status;
};

static bool parse_options(const struct store_call *call, struct send_options *o)
{
    *o = (struct send_options){0};
    for (unsigned i = OPTIONS; i < call->argc; i++) {
        if (ledger_option_is(call, i, "UNIT") && o->unit.iov_len == 0) {
            o->unit = call->argv[++i];
        } else if (ledger_option_is(call, i, "DATA") && o->data.iov_len == 0) {
            o->data = call->argv[++i];
        } else if (ledger_option_is(call, i, "REVERSES") && o->reverses.iov_len == 0 && call->argv[i + 1].iov_len > 0) {
            o->reverses = call->argv[++i];
        } else if (arg_is(call->argv[i], "WITHSTATUS")) {
            o->has_status = true;
        } else {
            return false;
        }
    }
    return true;
}

static void add_option(struct send_command *command, const char *name, struct iovec value)
{
    if (value.iov_len > 0) {
        command->argv[command->argc++] = arg_of(name);
        command->argv[command->argc++] = value;
    }
}

static void make_side(struct send *send, unsigned side, const struct iovec *argv, const struct send_options *o)
{
    const struct iovec key = argv[SOURCE + side], other = argv[DESTINATION - side];
    char *name = send->clearings[side],
         *end = mempcpy(stpcpy(name, STORE_LEDGER_CLEARING), other.iov_base, other.iov_len);
    if (o->unit.iov_len > 0) {
        end = mempcpy(stpcpy(end, ":"), o->unit.iov_base, o->unit.iov_len);
    }
    const struct iovec clearing = {name, (size_t)(end - name)};
    struct send_command *half = &send->halves[side];
    *half =
        (struct send_command){6,
                              {arg_of("LEDGER.TRANSFER"), key, argv[ID], side == SEND_SOURCE ? argv[PAYER] : clearing,
                               side == SEND_SOURCE ? clearing : argv[PAYEE], argv[AMOUNT]}};
    add_option(half, "DATA", o->data);
    add_option(half, "REVERSES", o->reverses);
    if (o->has_status) {
        half->argv[half->argc++] = arg_of("WITHSTATUS");
    }
    send->openings[side] = (struct send_command){4, {arg_of("LEDGER.OPEN"), key, clearing, arg_of("NOFLOOR")}};
    add_option(&send->openings[side], "UNIT", o->unit);
}

bool send_parse(struct store_call *call, struct send *send)
{
    const struct iovec *argv = call->argv;
    struct send_options options;
    if (!parse_options(call, &options)) {
        reply_syntax_error(call);
    } else if (arg_equal(argv[SOURCE], argv[DESTINATION])) {
        reply_error(call, "ERR the two ledgers are the same: use LEDGER.TRANSFER");
    } else if (argv[SOURCE].iov_len - 1 >= KEY_BYTES_MAX || argv[DESTINATION].iov_len - 1 >= KEY_BYTES_MAX) {
        reply_error(call, "ERR the keys name the clearing accounts, so they must have 1 to %u bytes", KEY_BYTES_MAX);
    } else if (options.unit.iov_len > LEDGER_UNIT_BYTES_MAX) {
        reply_error(call, "ERR a unit has at most %u bytes", LEDGER_UNIT_BYTES_MAX);
    } else if (arg_begins_with(argv[PAYER], arg_of(STORE_LEDGER_CLEARING)) ||
               arg_begins_with(argv[PAYEE], arg_of(STORE_LEDGER_CLEARING))) {
        reply_error(call, "ERR a clearing account can be neither payer nor payee");
    } else {
        send->unit = options.unit;
        make_side(send, SEND_SOURCE, argv, &options);
        make_side(send, SEND_DESTINATION, argv, &options);
        return true;
    }
    return false;
}

uint64_t growth_ledger_send(struct store_growth *growth, const struct iovec *argv, unsigned argc)
{
    struct send send;
    uint64_t bytes = 0;
    const bool is_valid = send_parse(&(struct store_call){.argv = argv, .argc = argc}, &send);
    for (unsigned i = 0; is_valid && i < SEND_SIDES; i++) {
        bytes += growth_ledger(growth, send.openings[i].argv, send.openings[i].argc);
        bytes += growth_ledger(growth, send.halves[i].argv, send.halves[i].argc);
    }
    return bytes;
}

static int64_t unit_hash(struct iovec unit)
{
    return (int64_t)(XXH3_64bits(unit.iov_base, unit.iov_len) >> (SEND_UNIT_SHIFT + 1));
}

/* Makes a dry run of one half of a LEDGER.SEND, and sets `*verdict`. Returns false after replying an error. */
static bool try_half(struct store_call *call, int64_t *verdict)
{
    struct ledger_result result = {.outcome = LEDGER_MISSING};
    struct ledger_transfer transfer;
    struct ledger_account account = {0};
    struct value_change ledger;
    enum ledger_detail detail;
    if (!ledger_transfer_parse(call, NULL, &transfer, &detail) || !ledger_open_read(call, &ledger.value)) {
        return false;
    }
    value_change_begin(&ledger, call->store, call->argv[1], keyspace_find(call->store, call->argv[1]), KEYSPACE_LEDGER);
    const bool is_suspended = (ledger_flags(&ledger.value) & LEDGER_SUSPENDED) != 0;
    result.outcome = is_suspended ? LEDGER_AWAITS_REPLAY : result.outcome;
    const bool is_known = ledger.value.count > 0 && !is_suspended &&
                          ledger_transfer_try(&ledger, ledger_flags_at(&ledger.value, call->level), &transfer, &result);
    if (result.outcome > LEDGER_FINAL_MAX) {
        ledger_reply_result(call, NULL, &result, LEDGER_PLAIN);
        return false;
    }
    if (result.outcome == LEDGER_DONE) {
        *verdict = is_known ? SEND_PAID : SEND_PAYS;
    } else if (is_known || result.outcome != LEDGER_NO_ACCOUNT) {
        *verdict = is_known ? SEND_REFUSED : SEND_REFUSES;
    } else if (ledger_account_read(&ledger.value, transfer.legs.at[0].from, &account)) {
        *verdict = SEND_LACKS_PAYEE;
    } else {
        *verdict =
            ledger_account_read(&ledger.value, transfer.legs.at[0].to, &account) ? SEND_LACKS_PAYER : SEND_LACKS_BOTH;
    }
    *verdict |= ((ledger_flags(&ledger.value) & LEDGER_TIMED_IDS) != 0 ? SEND_TIMED_IDS : 0) |
                unit_hash(account_unit(&account)) << SEND_UNIT_SHIFT;
    return true;
}

void send_try_half(struct store_call *call)
{
    int64_t verdict;
    if (try_half(call, &verdict)) {
        reply_integer(call, verdict);
    }
}

static bool lacks_only_clearing(const int64_t verdicts[SEND_SIDES], unsigned side)
{
    return (verdicts[side] & SEND_RESULT_MASK) == (side == SEND_SOURCE ? SEND_LACKS_PAYEE : SEND_LACKS_PAYER);
}

/* Returns the error if the ledgers don't match, or NULL. A wrong unit must not open a clearing account. Both or neither
 * need TIMEDIDS: else one would forget a refusal, and a retry of the id could then pay in the other. */
static const char *find_mismatch(const struct send *send, const int64_t verdicts[SEND_SIDES])
{
    const bool is_guessed = ((verdicts[0] | verdicts[1]) & SEND_GUESSED) != 0;
    const char *error = ((verdicts[0] ^ verdicts[1]) & SEND_TIMED_IDS) != 0 && !is_guessed
                            ? "ERR only one of the ledgers has TIMEDIDS: set it in both"
                            : NULL;
    for (unsigned i = 0; i < SEND_SIDES; i++) {
        if (lacks_only_clearing(verdicts, i) && verdicts[i] >> SEND_UNIT_SHIFT != unit_hash(send->unit)) {
            error = "NOTSAMEUNIT UNIT must be that of both accounts: nothing was transferred";
        }
    }
    return error;
}

/* Makes a dry run of both halves, and opens missing clearing accounts. Returns false if an error has been replied, or
 * the request has ended. */
static bool check_halves(struct store_call *call, const struct send *send, const struct send_host *host,
                         int64_t verdicts[SEND_SIDES])
{
    bool has_opened = false;
    if (!host->try_halves(host->ctx, send, verdicts)) {
        return false;
    }
    for (unsigned i = 0; i < SEND_SIDES; i++) {
        if ((verdicts[i] & SEND_RESULT_MASK) == SEND_PAID || (verdicts[i] & SEND_RESULT_MASK) == SEND_REFUSED) {
            return true; /* a retry opens no clearing account */
        }
    }
    const char *error = find_mismatch(send, verdicts);
    if (error != NULL) {
        reply_error(call, "%s", error);
        return false;
    }
    for (unsigned i = 0; i < SEND_SIDES; i++) {
        if (lacks_only_clearing(verdicts, i)) {
            host->run(host->ctx, &send->openings[i]);
            has_opened = true;
        }
    }
    return !has_opened || host->try_halves(host->ctx, send, verdicts);
}

/* A half that would be refused runs alone, so that its ledger remembers the refusal. */
void send_run(struct store_call *call, const struct send *send, const struct send_host *host)
{
    int64_t verdicts[SEND_SIDES];
    if (!check_halves(call, send, host, verdicts)) {
        return;
    }
    const int64_t source = verdicts[SEND_SOURCE] & SEND_RESULT_MASK,
                  destination = verdicts[SEND_DESTINATION] & SEND_RESULT_MASK;
    if ((source == SEND_PAID) != (destination == SEND_PAID)) {
        reply_error(
            call,
            "IDEXPIRED only the %s remembers this transfer: nothing was transferred now. Look for it in the archives",
            source == SEND_PAID ? "source" : "destination");
    } else if (source == SEND_PAYS && destination == SEND_PAYS) {
        host->run(host->ctx, &send->halves[SEND_DESTINATION]);
        host->answer(host->ctx, &send->halves[SEND_SOURCE], true);
    } else {
        host->answer(host->ctx, &send->halves[source == SEND_PAYS || destination == SEND_REFUSED], false);
    }
}

/* --- Within one shard --------------------------------------------------------------------------------------------- */

static struct store_call call_of(const struct store_call *outer, const struct send_command *command)
{
    struct store_call call = *outer;
    call.command = store_command_find(command->argv[0].iov_base, command->argv[0].iov_len);
    call.argv = command->argv;
    call.argc = command->argc;
    return call;
}

/* Opening a ledger forgets expired ids, and a transfer releases overdue holds if it needs their funds. Both must come
 * before the dry run, or the transfer could have another outcome. */
static bool open_half(struct store_call *call)
{
    struct value_change ledger;
    const bool is_open = ledger_open_change(call, call->argv[1], &ledger);
    if (is_open && call->level >= LEVEL_TERMS) {
        ledger_release_overdue(call, &ledger);
    }
    return is_open;
}

static bool try_halves_cb(void *ctx, const struct send *send, int64_t verdicts[SEND_SIDES])
{
    struct store_call *outer = ctx;
    for (unsigned i = 0; i < SEND_SIDES; i++) {
        struct store_call call = call_of(outer, &send->halves[i]);
        if (!open_half(&call) || !try_half(&call, &verdicts[i])) {
            outer->has_failed = true;
            return false;
        }
    }
    return true;
}

/* Runs one half as the current command, so that the feed shows each ledger's own command, as across shards. */
static void answer_cb(void *ctx, const struct send_command *command, bool must_succeed)
{
    struct store_call *outer = ctx, call = call_of(outer, command);
    struct store *store = call.store;
    const struct store_call *running = store->running.call;
    store->running.call = &call;
    call.command->exec(&call);
    store->running.call = running;
    assert(!must_succeed || !call.has_failed);
    outer->has_failed = call.has_failed;
}

static void run_cb(void *ctx, const struct send_command *command)
{
    struct store_call quiet = *(const struct store_call *)ctx;
    quiet.reply = NULL;
    answer_cb(&quiet, command, true);
}

void cmd_ledger_send(struct store_call *call)
{
    struct send send;
    if (send_parse(call, &send)) {
        send_run(call, &send, &(struct send_host){try_halves_cb, run_cb, answer_cb, call});
    }
}
