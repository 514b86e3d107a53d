#include "cmd/lockstepd/node/shards/rollback.h"

#include "cmd/lockstepd/node/shards/shards_private.h"
#include "consensus/plant.h"
#include "store/recovery.h"

void rollback_note_list(struct shards *shards)
{
    if (!shards->rollback.has_list) {
        shards->rollback.has_list = true;
        shards->rollback.told_us = group_now_us(shards_group(shards));
    }
}

static void leave(struct shards *shards, const char *why)
{
    shards->rollback.is_proven = shards->has_changed = shards->first->has_changed = true;
    node_log(shards->node, LOG_LEVEL_ERROR, "%s", why);
}

void rollback_note_successor(struct shards *shards, const struct shard_list *list)
{
    const uint8_t *own = shards_uuid(shards);

    if (shards->own == 0 && !shards->rollback.is_proven && list->version > shards->directory->list.version &&
        memcmp(list->first, own, SHARD_KEPT_BYTES) == 0 && memcmp(list->first, own, sizeof list->first) != 0) {
        leave(shards, "this shard was recovered on other nodes, and these serve no clients: stop them");
    }
}

void rollback_note_owner(struct shards *shards, unsigned first, unsigned end, uint64_t epoch)
{
    struct rollback *r = &shards->rollback;

    if (epoch > 0 && epoch == shards->directory->epochs[first] && slot_set_put(&r->claimed, first, end, true)) {
        r->told_us = group_now_us(shards_group(shards));
    }
}

void rollback_forget_owner(struct shards *shards, unsigned first, unsigned end)
{
    (void)slot_set_put(&shards->rollback.claimed, first, end, false);
}

bool rollback_is_proven(const struct shards *shards)
{
    const struct shards *at = shards->first;

    while (at != NULL && !at->rollback.is_proven) {
        at = at->next;
    }
    return at != NULL;
}

static bool lacks_list(const struct shards *shards)
{
    return shards->rollback.has_list && !shards_is_further(shards) &&
           shard_list_stored_version(group_store(shards_group(shards))) == 0;
}

/* True if the store still owns a slot that another shard claims at a higher epoch. All known epochs belong to the
 * present list, since the directory forgets them when sharding is turned on again. */
static bool lacks_move(const struct shards *shards)
{
    const struct store *store = group_store(shards_group(shards));
    bool lacks = false;
    uint64_t epoch;

    if (!store_is_sharded(store) || store_is_recovering(store) || PLANT(PLANT_ROLLBACK_UNNOTICED)) {
        return false;
    }
    for (unsigned slot = 0, end; slot < KEY_SLOTS && !lacks; slot = end) {
        end = shards_run_end(shards, slot);
        lacks = slot_set_next(&shards->rollback.claimed, slot) < end &&
                store_slot_owner(store, slot, &epoch) == store_shard(store) && epoch < shards->directory->epochs[slot];
    }
    return lacks;
}

void rollback_tick(struct shards *shards)
{
    struct rollback *r = &shards->rollback;

    if (r->told_us == 0 || r->is_proven || replica_fresh_us(group_replica(shards_group(shards))) <= r->told_us) {
        return;
    }
    r->told_us = 0;
    if (lacks_list(shards) || lacks_move(shards)) {
        leave(shards,
              "this shard was started with old or empty data directories, and serves no clients: start it with its "
              "newest ones, or stop it and run `lockstep shard recover`");
    }
}
