/* LEDGER.REPLAY ms n previous-id change key ...: makes a change again that a restore has lost. */
#include "base/levels.h"
#include "store/commands/growth.h"
#include "store/commands/ledger/changes.h"
#include "store/value/ledger/ledger_rewind.h"

/* The number of arguments before the replayed command. */
#define PREFIX_ARGS 4u

/* Tries a replayed transfer without making it, so that both halves of a LEDGER.SEND can be checked first. */
static void dry_run(struct store_call *call, const struct ledger_replay *replay)
{
    struct ledger_replay speculation = *replay;
    speculation.is_dry_run = true;
    ledger_run_transfer(call, &speculation);
}

static const struct change {
    const char *name;
    unsigned argc_min, argc_max;
    void (*run)(struct store_call *call, const struct ledger_replay *replay);
} changes[] = {{"OPEN", 3, UINT32_MAX, ledger_run_open},       {"STATE", 4, 4, ledger_run_state},
               {"LIMIT", 4, UINT32_MAX, ledger_run_limit},     {"TRANSFER", 6, UINT32_MAX, ledger_run_transfer},
               {"POST", 3, UINT32_MAX, ledger_run_post},       {"VOID", 3, UINT32_MAX, ledger_run_void},
               {"TIMEOUT", 3, UINT32_MAX, ledger_run_timeout}, {"TRY", 6, UINT32_MAX, dry_run}};

static const struct change *change_of(const struct store_call *call)
{
    for (const struct change *c = changes; c < changes + sizeof changes / sizeof changes[0]; c++) {
        if (arg_is(call->argv[0], c->name) && call->argc >= c->argc_min && call->argc <= c->argc_max) {
            return c->run != dry_run || call->level >= LEVEL_REPLAY ? c : NULL;
        }
    }
    return NULL;
}

static bool has_entry(const struct value *ledger, uint64_t n, struct stream_id wanted)
{
    struct ledger_head head;
    struct stream_id id;
    ledger_head_read(ledger, &head);
    return ledger_entry_id(ledger, &head.journal, n, &id) && stream_id_compare(id, wanted) == 0;
}

/* Rewinds the journal so that `n` is the number of the next entry. Returns false after replying a null if that entry
 * already exists, or an error if the journal can't continue after `previous`. */
static bool seek(struct store_call *call, struct value_change *ledger, uint64_t n, struct stream_id previous,
                 uint64_t ms)
{
    const bool follows = has_entry(&ledger->value, n - 1, previous);
    if (follows && has_entry(&ledger->value, n, ledger_next_id(previous, ms))) {
        reply_null(call);
        return false;
    }
    if (!follows || !ledger_rewind(ledger, n - 1, call->level >= LEVEL_TERMS)) {
        reply_error(call, "NOENTRY the journal does not end with the previous entry");
        return false;
    }
    value_change_end(ledger, STORE_EVENT_LEDGER);
    return true;
}

void cmd_ledger_replay(struct store_call *call)
{
    const struct ledger_range past = {"the time in milliseconds", 1,
                                      (int64_t)(store_time_ms(call->store) + TIMED_ID_LAG_MS_MAX)};
    struct store_call inner = *call;
    struct ledger_replay replay = {0};
    struct value_change ledger;
    struct stream_id previous;
    uint64_t n;
    inner.argv += PREFIX_ARGS;
    inner.argc -= PREFIX_ARGS;
    const struct change *change = change_of(&inner);
    if (change == NULL || !stream_id_parse(call->argv[3], 0, &previous, NULL)) {
        reply_syntax_error(call);
    } else if (ledger_number_parse(call, call->argv[1], past, &replay.ms) &&
               ledger_number_parse(call, call->argv[2], (struct ledger_range){"the number of an entry", 0, INT64_MAX},
                                   &n) &&
               ledger_open_change(call, inner.argv[1], &ledger) && ledger_exists(call, &ledger.value) &&
               (n == 0 || seek(call, &ledger, n, previous, replay.ms))) {
        replay.is_exact = n > 0;
        replay.follows_id = n == 0 && call->level >= LEVEL_REPLAY;
        change->run(&inner, &replay);
        call->has_failed = inner.has_failed;
    }
}

uint64_t growth_ledger_replay(struct store_growth *growth, const struct iovec *argv, unsigned argc)
{
    return growth_ledger(growth, argv + PREFIX_ARGS, argc - PREFIX_ARGS);
}
