#include "store/merge/slots/scope.h"

#include "store/merge_slots.h"
#include "store/plant.h"

void scope_of(const struct store *store, struct scope *scope)
{
    const struct slots *slots = store->slots;

    *scope = (struct scope){0};
    if (slots != NULL) {
        *scope = (struct scope){slots->shard, together_digest(&slots->together), slots->served};
    } else {
        (void)slot_set_put(&scope->slots, 0, KEY_SLOTS, true);
    }
}

bool scope_includes(const struct scope *outer, const struct scope *inner)
{
    return outer->shard == inner->shard && slot_set_includes(&outer->slots, &inner->slots) &&
           (outer->together == inner->together || slot_set_count(&outer->slots) == KEY_SLOTS);
}

/* Slots that have been handed over are undecided too: the source takes them back if the move's target is lost
 * (store/recovery.h). */
bool scope_is_undecided(const struct store *store)
{
    const struct slots *slots = store->slots;

    return slots != NULL && !STORE_PLANT(STORE_PLANT_MERGE_WHILE_UNDECIDED) &&
           (slots->is_recovering || slots->move.stage == STORE_MOVE_FROZEN || slots_move_is_complete(slots));
}

bool store_merge_same_slots(const struct store *a, const struct store *b)
{
    struct scope of_a, of_b;

    scope_of(a, &of_a);
    scope_of(b, &of_b);
    return scope_includes(&of_a, &of_b) && scope_includes(&of_b, &of_a);
}

enum store_peer_move store_peer_move(const struct store *peer, const struct store_move *move)
{
    if (peer->slots == NULL || peer->slots->is_recovering) {
        return STORE_PEER_UNAWARE;
    }
    const struct store_move *theirs = &peer->slots->move;
    if (!slot_set_includes(&peer->slots->served, &move->slots)) {
        return STORE_PEER_GONE;
    }
    if ((theirs->stage != STORE_MOVE_SENDING && theirs->stage != STORE_MOVE_FROZEN) || theirs->target != move->target ||
        memcmp(&theirs->slots, &move->slots, sizeof move->slots) != 0) {
        return STORE_PEER_UNAWARE;
    }
    return theirs->batches != 0 ? STORE_PEER_WALKED : STORE_PEER_WALKING;
}
