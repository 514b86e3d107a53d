/* `lockstep.owned`: a command over all shards asks this before and after, to see that it has covered each slot once. */
#include "store/commands/call.h"
#include "store/conversion.h"
#include "store/slots.h"

/* The sum differs if a slot has left and come back. A store without a table has all slots. During a conversion, a third
 * element shows whether this shard has seen the prefix's assignment. */
void cmd_owned(struct store_call *call)
{
    struct slot_set owned = {{0}};
    uint64_t epochs = 0;

    for (unsigned slot = 0, end; slot < KEY_SLOTS; slot = end) {
        end = store_slot_run_end(call->store, slot);
        struct store_slot facts = {.state = STORE_SLOT_OPEN};
        if (store_is_sharded(call->store)) {
            store_slot(call->store, slot, &facts);
        }
        if (facts.state == STORE_SLOT_OPEN || facts.state == STORE_SLOT_FROZEN) {
            (void)slot_set_put(&owned, slot, end, true);
            epochs += facts.epoch * (end - slot);
        }
    }
    const bool converts = store_marker_next(call->store, &(unsigned){0}, &(struct store_marker){0});
    reply_array(call, converts ? 3 : 2);
    reply_integer(call, (int64_t)(epochs >> 1));
    reply_bulk(call, (struct iovec){owned.words, sizeof owned.words});
    if (converts) {
        reply_integer(call, store_count_unfrozen_prefixes(call->store));
    }
}
