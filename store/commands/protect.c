/* Decides which commands may write to protected ledgers: those that have money, KEEP or a consumer. */
#include "store/commands/call.h"
#include "store/command_databases.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/tier/hooks.h"
#include "store/value/ledger/ledger.h"

struct search {
    struct store *store;
    unsigned databases[COMMAND_DATABASES + 1];
    unsigned n;
    const struct key *found;
};

static void check_key_cb(void *ctx, struct iovec name, unsigned use)
{
    struct search *search = ctx;
    (void)use;
    for (unsigned i = 0; i < search->n && search->found == NULL; i++) {
        const struct key *key = keyspace_find_header(search->store, search->databases[i], name);
        search->found = key != NULL && value_is_protected(key) ? key : NULL;
    }
    (void)keyspace_should_continue(search->store, KEYSPACE_WORK_KEY);
}

/* Replies an error and returns true if the call names a protected ledger, in any database that it writes to. */
static bool refuses(struct store_call *call)
{
    struct value ledger;
    struct search search = {.store = call->store};
    search.n = command_databases(call->command, call->argv, call->argc, search.databases);
    search.databases[search.n++] = keyspace_selected(call->store);
    (void)store_command_keys(call->command, call->argv, call->argc, check_key_cb, &search);
    if (search.found == NULL) {
        return false;
    }
    value_open(&ledger, search.found, KEYSPACE_LEDGER);
    if (ledger_has_money(&ledger)) {
        reply_protected(call);
    } else {
        reply_error(call, "INUSE the ledger has KEEP, a consumer or an unfinished import: only LEDGER.DROP removes it");
    }
    return true;
}

void reply_protected(struct store_call *call)
{
    reply_error(call,
                "INUSE a ledger holds money: only LEDGER commands and XTRIM may change it, and nothing may remove it");
}

void call_execute(struct store_call *call)
{
    /* A command that is wrapped in IDMP or CHECK is checked in a call of its own. */
    const unsigned flags = call->command->flags & (COMMAND_WRITE | COMMAND_LEDGER | COMMAND_GUARD);
    if (flags == COMMAND_WRITE && keyspace_protected(call->store, STORE_DATABASES) > 0 && refuses(call)) {
        return;
    }
    const struct store_call *outer = call->store->running.call;
    /* The commands of a prepared batch run inside its last step, which holds no key. */
    const bool is_outermost = outer == NULL || outer->command->id == COMMAND_ID_BATCH;
    if (call->store->local.headroom.host.bytes != NULL && (flags & COMMAND_WRITE) != 0 && is_outermost) {
        headroom_before_write(call);
    }
    call->store->running.call = call;
    if (call->store->merge != NULL && (flags & COMMAND_WRITE) != 0) {
        merge_execute(call);
    } else {
        call->command->exec(call);
    }
    call->store->running.call = outer;
    if (call->store->local.tier != NULL && is_outermost) {
        tier_command_ended(call->store);
    }
}
