#include "consensus/snapshot/hold.h"

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* Entries wait for so long for a snapshot that makes no progress. */
#define HOLD_US 5000000u
/* After so many attempts were outrun, an overdue snapshot holds all entries. */
#define OUTRUNS_MAX 2u

void snapshot_hold_begin(struct snapshot_hold *hold, struct replica *r, uint64_t now_us)
{
    hold->holds_all = hold->outruns == OUTRUNS_MAX && replica_schedule_is_overdue(r, now_us);
    if (hold->holds_all) {
        replica_print(r, 1, "no entry is applied while this snapshot is written: the memory is too small for both");
    }
}

void snapshot_hold_outrun(struct snapshot_hold *hold)
{
    hold->outruns += hold->outruns < OUTRUNS_MAX;
}

void snapshot_hold_end(struct snapshot_hold *hold)
{
    hold->is_on = false;
}

/* An entry that has begun can't wait. */
enum hold_result snapshot_hold_update(struct snapshot_hold *hold, const struct replica *r,
                                      enum replica_view_memory memory, uint64_t bytes, bool is_emitting)
{
    const bool begins = !hold->is_on || r->apply.busy;

    hold->since_us = begins ? replica_now_us(r) : hold->since_us;
    if (begins || hold->bytes != bytes) {
        hold->bytes = bytes;
        hold->until_us = replica_now_us(r) + HOLD_US;
    }
    hold->is_on = hold->holds_all ? is_emitting : memory != REPLICA_VIEW_KEEPS_LITTLE && hold->outruns > 0;
    return memory == REPLICA_VIEW_KEEPS_TOO_MUCH && (!hold->is_on || r->apply.busy) ? HOLD_OUTRUN : HOLD_GOES_ON;
}

/* A leader can neither begin to serve nor hand over while it holds, so the attempt ends. Leadership may come back, and
 * the log must be compacted all the same: handovers are limited. */
enum hold_result snapshot_hold_check(struct snapshot_hold *hold, struct replica *r)
{
    const uint64_t now_us = replica_now_us(r);

    if (!hold->is_on) {
        return HOLD_GOES_ON;
    }
    if (now_us >= hold->until_us) {
        hold->outruns = 1;
        return HOLD_STALLED;
    }
    if (replica_leads(r) && !replica_is_ready(r) && replica_halted_index(r) == 0 && r->apply.index < r->log.commit) {
        return HOLD_ELECTED;
    }
    if (hold->handovers < r->members.n_voters && now_us >= hold->since_us + replica_timeout_us(r) / 2 &&
        replica_handover_for_snapshot(r)) {
        hold->handovers++;
        return HOLD_HANDED_OVER;
    }
    return HOLD_GOES_ON;
}
