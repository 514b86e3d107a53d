/* Which slots a request of a speculation may use, and how a speculation fails as a whole (store/cross.h). */
#include "store/command.h"
#include "store/keyspace/state.h"
#include "store/prefixes.h"
#include "store/prepared.h"
#include "store/speculation/speculation.h"
#include "store/slots/table.h"

/* The error for a request that may span slots. The host's text (store_speculation.other_group) would blame slots. */
#define OTHER_GROUP "CROSSSLOT the keys belong to different groups: not executed, use keys of one group at a time"

/* --- Failures ----------------------------------------------------------------------------------------------------- */

const char store_speculation_postponed[] = "ERR the request is postponed"; /* no client gets this */

void speculation_postpone(struct store_scripts *s)
{
    s->ended = s->ended != NULL && s->ended != s->speculation.no_memory ? s->ended : store_speculation_postponed;
}

bool store_speculation_is_postponed(const struct store_scripts *s)
{
    return s->ended == store_speculation_postponed || s->overlay.state.conflicts;
}

/* True if a pipelined speculation should postpone the request instead of failing. Once the entries in flight are
 * applied, a participant's locks and memory may be free, and shard 0 can coordinate. */
static bool may_pass_later(const struct store_scripts *s, enum store_failure_kind kind)
{
    return s->speculation.is_early && (s->state.serves ? s->ended == NULL || s->ended == s->speculation.no_memory
                                                       : kind == STORE_FAILURE_FOREIGN && store_shard(s->store) == 0);
}

void speculation_fail_with(struct store_scripts *s, const struct store_failure *failure)
{
    const bool has_checked = s->cross.checks_first && s->failure.kind == STORE_FAILURE_NONE;
    if (may_pass_later(s, failure->kind)) {
        speculation_postpone(s);
        return;
    }
    if (s->failure.kind != STORE_FAILURE_NONE && s->failure.request <= failure->request) {
        return;
    }
    s->failure = *failure;
    s->ended = s->ended != NULL ? s->ended : "ERR the trial has failed"; /* no client gets this */
    if (s->state.serves) {
        return;
    }
    /* LATER and AGAIN make the host retry. If a retry can't make progress, turn them into final failures. */
    if (failure->kind == STORE_FAILURE_LATER && failure->request == 0) {
        s->failure.kind = STORE_FAILURE_REFUSED;
        s->failure.error = STORE_CROSS_LARGE;
    } else if (failure->kind == STORE_FAILURE_AGAIN) {
        s->failure.kind = has_checked ? STORE_FAILURE_BROKEN : STORE_FAILURE_AGAIN;
        s->cross.checks_first = true;
    }
}

void speculation_fail_at(struct store_scripts *s, enum store_failure_kind kind, unsigned slot)
{
    speculation_fail_with(s, &(struct store_failure){.kind = kind,
                                                     .request = s->state.request,
                                                     .slot = slot,
                                                     .shard = store_is_sharded(s->store) ? store_shard(s->store) : 0,
                                                     .error = kind == STORE_FAILURE_REFUSED ? s->ended : NULL});
}

void speculation_fail(struct store_scripts *s, enum store_failure_kind kind)
{
    speculation_fail_at(s, kind, STORE_NO_SLOT);
}

const struct store_failure *store_speculation_failure(const struct store_scripts *s)
{
    return &s->failure;
}

/* --- Slots -------------------------------------------------------------------------------------------------------- */

void store_speculation_reach(struct store_scripts *s, enum store_reach reach)
{
    s->state.reach = store_is_sharded(s->store) ? reach : STORE_REACH_SLOT;
}

bool speculation_may_use(const struct store_scripts *s, unsigned slot)
{
    return store_slot_state(s->store, slot) == STORE_SLOT_OPEN && !store_slot_is_locked(s->store, slot);
}

bool speculation_is_foreign(const struct store_scripts *s, unsigned slot)
{
    const enum store_slot_state state = store_slot_state(s->store, slot);
    return state == STORE_SLOT_AWAY || state == STORE_SLOT_ARRIVING;
}

static void need_key_cb(void *ctx, struct iovec key, unsigned use)
{
    struct store_scripts *s = ctx;
    const unsigned slot = store_key_slot(s->store, key);
    (void)use;
    if (!speculation_may_use(s, slot)) {
        speculation_fail_at(s, speculation_is_foreign(s, slot) ? STORE_FAILURE_FOREIGN : STORE_FAILURE_BUSY, slot);
    }
}

const char *speculation_check_call(struct store_scripts *s, const struct store_request *call)
{
    const bool needs_all = (call->command->flags & COMMAND_ALL_KEYS) != 0;
    const bool is_confined = s->state.reach == STORE_REACH_SLOT;
    struct store_prefix prefix;
    struct iovec key;
    if (!store_is_here(s->store, call, &prefix, &key) ||
        (is_confined && !slots_allow_call(s->store, call, s->running.slot))) {
        return is_confined ? s->speculation.other_group : OTHER_GROUP;
    }
    if (needs_all && (is_confined ? !keyspace_is_whole(s->store) : s->store->prefixes.n > 0)) {
        return s->speculation.all_groups;
    }
    if (s->state.reach == STORE_REACH_SHARD && needs_all) {
        speculation_fail(s, STORE_FAILURE_FOREIGN);
    } else if (s->state.reach == STORE_REACH_SHARD) {
        (void)store_command_keys(call->command, call->argv, call->argc, need_key_cb, s);
    }
    return NULL;
}
