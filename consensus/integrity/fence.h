/* What a replica may not do while its content is in doubt (quarantine.h, rebuild.h). Apart from replica/internal.h,
 * because each source that includes a use of a planted bug is compiled twice (cmake/planted.cmake). */
#ifndef LOCKSTEP_CONSENSUS_INTEGRITY_FENCE_H
#define LOCKSTEP_CONSENSUS_INTEGRITY_FENCE_H

#include "consensus/plant.h"
#include "consensus/replica/internal.h"

/* Is this node in quarantine (integrity/quarantine.h)? */
static inline bool replica_is_fenced(const struct replica *r)
{
    return r->quarantine.index != 0 && !PLANT(PLANT_NO_QUARANTINE);
}

/* Only a snapshot from another node brings the content forward: entries are not applied. */
static inline bool replica_awaits_snapshot(const struct replica *r)
{
    return r->rebuild.stopped || (r->install.dropped && !PLANT(PLANT_DROPPED_APPLIES));
}

static inline bool replica_may_stand(const struct replica *r)
{
    return !replica_is_fenced(r) && !replica_install_hinders_leading(r) &&
           (!replica_is_repairing(r) || PLANT(PLANT_VOTE_FLOOR_STANDS));
}

#endif
