/* Every node's part in balancing. It sends the load of its slots to the voters each second. While it leads, it offers
 * the service `shard.report`, whose reply is one bulk string (report.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_REPORTER_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_REPORTER_H

#include "cmd/lockstepd/control/move/move.h"

#define REPORT_SERVICE "shard.report"

/* Attaches itself to `shards`, which free it. False: out of memory. */
bool reporter_attach(struct shards *shards, const struct mover *mover);

#endif
