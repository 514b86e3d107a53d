/* What a change means for a consumer that follows all shards (docs/internals/SHARDS.md). Only an observer may ask, and
 * only while it is being notified of the change. */
#ifndef LOCKSTEP_STORE_SLOTS_EFFECT_H
#define LOCKSTEP_STORE_SLOTS_EFFECT_H

#include "store/slots.h"

enum store_slots_effect_kind {
    STORE_SLOTS_JOINED, /* the store has become a secondary shard, and has had no keys in that role yet */
    STORE_SLOTS_GIVEN,  /* the slots have left: no later change is about them, unless they come back */
    STORE_SLOTS_OPENED, /* the slots have arrived: no change since the source gave them up was about them */
    STORE_SLOTS_FLUSHED /* a flush, which has left the keys of other shards alone */
};

struct store_slots_effect {
    enum store_slots_effect_kind kind;
    /* Given and opened set source, target, epoch and slots. Flushed sets only slots, and joined only time_ms. */
    struct store_move move;
};

/* Classifies a change. Returns false if it has none of these effects. */
bool store_slots_effect_of(const struct store_change *change, struct store_slots_effect *effect);

#endif
