/* What a replica may not do while its dataset is in doubt (quarantine.h, rebuild.h). Separate from replica/internal.h,
 * because each source that includes a use of a planted bug is compiled twice (cmake/planted.cmake). */
#ifndef LOCKSTEP_CONSENSUS_INTEGRITY_RESTRICTIONS_H
#define LOCKSTEP_CONSENSUS_INTEGRITY_RESTRICTIONS_H

#include "consensus/plant.h"
#include "consensus/replica/internal.h"

/* True if this node is in quarantine (integrity/quarantine.h). */
static inline bool replica_quarantine_applies(const struct replica *r)
{
    return r->quarantine.index != 0 && !PLANT(PLANT_NO_QUARANTINE);
}

static inline bool replica_is_stalled(const struct replica *r)
{
    return r->stall.index > r->apply.index;
}

/* Returns the first committed entry that this node can't apply, or 0: it has no dataset, has stalled, or declines. */
static inline uint64_t replica_halted_index(const struct replica *r)
{
    return replica_has_only_log(r) ? 1 : replica_is_stalled(r) ? r->stall.index : replica_declined_index(r);
}

/* True if entries are not applied until a snapshot from another node has replaced the dataset. */
static inline bool replica_awaits_snapshot(const struct replica *r)
{
    return r->rebuild.stopped || replica_is_stalled(r) || (r->install.dropped && !PLANT(PLANT_DROPPED_APPLIES));
}

/* True if this node asks its leader for a snapshot, although its log may be complete. */
static inline bool replica_needs_snapshot(const struct replica *r)
{
    return replica_awaits_snapshot(r) || replica_declined_index(r) != 0;
}

static inline bool replica_may_campaign(const struct replica *r)
{
    return !replica_quarantine_applies(r) && !replica_install_hinders_leading(r) && !replica_log_hangs(r) &&
           (!replica_is_repairing(r) || PLANT(PLANT_VOTE_FLOOR_STANDS));
}

#endif
