/* Inside store/slots/: a table has few *runs* of slots with one owner and epoch, so loops take a run at a time. */
#ifndef LOCKSTEP_STORE_SLOTS_RUNS_H
#define LOCKSTEP_STORE_SLOTS_RUNS_H

#include "store/slots/table.h"

/* True if the `n` slots after `slot` are in its run. */
static inline bool runs_go_on(const struct slots *slots, unsigned slot, unsigned n)
{
    return slot + n < KEY_SLOTS && memcmp(slots->owners + slot, slots->owners + slot + 1, n) == 0 &&
           memcmp(slots->epochs + slot, slots->epochs + slot + 1, n * sizeof *slots->epochs) == 0;
}

/* Returns the first slot of the next run, or KEY_SLOTS. Uses only replicated fields, no derived ones. */
static inline unsigned runs_end(const struct slots *slots, unsigned slot)
{
    enum { STRIDE = 128 };

    while (runs_go_on(slots, slot, STRIDE)) {
        slot += STRIDE;
    }
    while (runs_go_on(slots, slot, 1)) {
        slot++;
    }
    return slot + 1;
}

#endif
