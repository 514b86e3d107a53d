/* Decides from which copies the group may merge, by the slots that they serve (docs/internals/MERGE_MOVES.md). */
#include "store/merge/merger/state.h"
#include "store/plant.h"

static void update_has_own_slots(struct merger_copy *copy)
{
    copy->has_own_slots =
        scope_includes(&copy->scope, &copy->merger->scope) || STORE_PLANT(STORE_PLANT_MERGE_ANY_SLOTS);
}

void scopes_init(struct store_merger *merger)
{
    merger->scope_digest = scope_digest(merger->config.own);
    scope_of(merger->config.own, &merger->scope);
    for (struct merger_copy *copy = merger->copies; copy < merger->copies + merger->config.n_copies; copy++) {
        copy->scope_digest = scope_digest(copy->store);
        scope_of(copy->store, &copy->scope);
        update_has_own_slots(copy);
    }
}

void scopes_follow_copy(struct merger_copy *copy)
{
    if (copy->scope_digest == scope_digest(copy->store)) {
        return;
    }
    const struct scope before = copy->scope;
    copy->scope_digest = scope_digest(copy->store);
    scope_of(copy->store, &copy->scope);
    if (!scope_includes(&before, &copy->scope) && !STORE_PLANT(STORE_PLANT_MERGE_OLD_DELTAS)) {
        delta_queue_fini(&copy->queue); /* the queued deltas lack the writes to the copy's new slots */
        copy->shortage.delta_bytes = 0;
    }
    update_has_own_slots(copy);
}

bool scopes_follow_own(struct store_merger *merger)
{
    const struct store *own = merger->config.own;
    if (merger->scope_digest == scope_digest(own) && merger->is_undecided == scope_is_undecided(own)) {
        return false;
    }
    merger->scope_digest = scope_digest(own);
    merger->is_undecided = scope_is_undecided(own);
    scope_of(own, &merger->scope);
    for (struct merger_copy *copy = merger->copies; copy < merger->copies + merger->config.n_copies; copy++) {
        copy->compared_retired = 0;
        update_has_own_slots(copy);
    }
    return true;
}
