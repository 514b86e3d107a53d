#include "cmd/lockstepd/console/ownership.h"

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "store/recovery.h"

/* True if the group's slots can be compared with the directory. That excludes a recovering group, which has not agreed
 * on its slots yet, and merge groups, which follow one another's moves. */
static bool is_comparable(const struct shards *shards)
{
    struct group *group = shards_group(shards);
    const struct store *store = group_store(group);

    return shards_are_on(shards) && !shards_is_outside(shards) && store_is_sharded(store) &&
           !store_is_recovering(store) && !group_merges(group) && !group_is_retired(group);
}

/* Compares the store's slots with the directory. The result has epoch 0 if nothing differs. Skips slots in
 * STORE_SLOT_READY, which may have been handed over already. */
static struct ownership compare(const struct shards *shards)
{
    const struct store *store = group_store(shards_group(shards));
    struct ownership found = {0};

    for (unsigned slot = 0, end; slot < KEY_SLOTS; slot = end) {
        const enum store_slot_state state = store_slot_state(store, slot);
        const bool has = state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN;
        uint64_t epoch;
        const bool is_given = shards_owner(shards, slot, &epoch) == shards_own(shards);
        end = shards_run_end(shards, slot);
        if (epoch == 0 || state == STORE_SLOT_READY || has == is_given) {
            continue;
        }
        *(has ? &found.faults.shared : &found.faults.unowned) += end - slot;
        if (found.epoch == 0) {
            found.slot = slot;
            found.epoch = epoch;
        }
    }
    return found;
}

void ownership_check(struct ownership *o, const struct shards *shards)
{
    const struct ownership found = is_comparable(shards) ? compare(shards) : (struct ownership){0};
    struct group *group = shards_group(shards);

    if (found.epoch == 0) {
        *o = found;
    } else if (found.slot != o->slot || found.epoch != o->epoch) {
        *o = (struct ownership){.slot = found.slot, .epoch = found.epoch, .seen_us = group_now_us(group)};
    } else if (replica_fresh_us(group_replica(group)) > o->seen_us) {
        o->faults = found.faults;
    }
}
