/* Executes lockstep.batch (store/prepared.h) and lockstep.origin. Each step returns NULL, or the text of an error. */
#include "base/levels.h"
#include "store/commands/call.h"
#include "store/entry/format.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/state.h"
#include "store/slots/change.h"

/* Count the change as one mutation, without notifying observers. */
static const char *changed(struct store *store)
{
    prepared_refresh(store);
    mutation_raise(store, store->revision + 1);
    return NULL;
}

static const char *prepare(const struct store_call *call)
{
    struct store *store = call->store;
    struct store_prepared batch;

    if (!prepared_read(&batch, call->argv, call->argc) ||
        (store_batch_source(batch.id) != 0 && call->level < LEVEL_ONE_SHOT)) {
        return SYNTAX;
    }
    if (!store_may_prepare(store, batch.id) || slot_set_first_common(&batch.locks, store_locks(store)) < KEY_SLOTS) {
        return "ERR the shard has prepared another batch, or is being recovered";
    }
    prepared_add_copy(store, &batch, store->time_ms); /* store time never goes back */
    return changed(store);
}

static const char *commit(struct store *store, struct iovec words)
{
    struct store_batch_id id;

    if (words.iov_len != sizeof id + sizeof(uint64_t)) {
        return SYNTAX;
    }
    memcpy(&id, words.iov_base, sizeof id);
    const uint64_t participants = entry_load64((const uint8_t *)words.iov_base + sizeof id);
    const bool is_interactive = store_batch_source(id) == 0;
    for (uint64_t left = participants; left != 0; left &= left - 1) {
        const unsigned shard = (unsigned)__builtin_ctzll(left);
        if (is_interactive) {
            store->slots->prepared.ids.committed[shard] = id;
        } else {
            (void)prepared_mark(store, &(struct store_batch_mark){id, shard, store->running.has_mismatch});
        }
    }
    if (store->running.has_mismatch && is_interactive) {
        store->slots->prepared.ids.committed[0] = id;
    }
    return changed(store);
}

static const char *finish(struct store *store, struct iovec words, bool is_doubted)
{
    struct {
        struct store_batch_id horizon, committed;
    } outcome;

    if (words.iov_len != sizeof outcome) {
        return SYNTAX;
    }
    memcpy(&outcome, words.iov_base, sizeof outcome);
    const unsigned source = store_batch_source(outcome.horizon);
    const struct store_prepared *batch = store_prepared_of(store, source);
    if (batch == NULL || store->slots->is_recovering || store_batch_id_compare(batch->id, outcome.horizon) >= 0) {
        return NULL;
    }
    const bool had_mismatch = store->running.has_mismatch; /* save the flag: the batch is from another speculation */
    store->running.has_mismatch = is_doubted;
    mutation_raise(store, store->revision + 1);
    prepared_end(store, source, store_batch_id_compare(batch->id, outcome.committed) == 0);
    store->running.has_mismatch = had_mismatch;
    return NULL;
}

static const char *run(const struct store_call *call)
{
    if (call->store->slots == NULL) {
        return SLOTS_NOT_SHARDED;
    }
    if (call->store->slots->prepared.is_finishing) {
        return SYNTAX; /* a batch's effects must not contain this command */
    }
    if (call->argc == 3 && arg_is(call->argv[1], "commit")) {
        return commit(call->store, call->argv[2]);
    }
    const bool is_doubted = call->argc == 4 && call->level >= LEVEL_CHECKSUMS && arg_is(call->argv[3], "doubted");
    if ((call->argc == 3 || is_doubted) && arg_is(call->argv[1], "finish")) {
        return finish(call->store, call->argv[2], is_doubted);
    }
    return prepare(call);
}

void cmd_batch(struct store_call *call)
{
    const char *error = run(call);

    if (error != NULL) {
        reply_error(call, "%s", error);
    } else {
        reply_ok(call);
    }
}

void cmd_origin(struct store_call *call)
{
    struct store *store = call->store;
    const struct iovec time = call->argv[1];
    const bool is_in_batch = store->is_speculative || call->level >= LEVEL_ONE_SHOT ||
                             (store->slots != NULL && store->slots->prepared.is_finishing);

    if (!is_in_batch || time.iov_len != sizeof store->running.origin_ms || entry_load64(time.iov_base) > INT64_MAX) {
        reply_syntax_error(call);
        return;
    }
    store->running.origin_ms = entry_load64(time.iov_base);
    reply_ok(call);
}
