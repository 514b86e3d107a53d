/* Every node's part in balancing. It sends the load of its slots to the voters each second. While it leads, it offers
 * the service `shard.report`, whose reply is one bulk string (report.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_REPORTER_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_REPORTER_H

#include "cmd/lockstepd/control/balancer/report.h"

#define REPORT_SERVICE "shard.report"

/* Attaches a reporter to `shards`, which owns and frees it. Returns false if memory runs out. */
bool reporter_attach(struct shards *shards, const struct mover *mover);

/* Measures how busy this node's event loop is. It starts zeroed. */
struct busy_gauge {
    uint64_t at_us, cpu_us, percent;
};
/* Fills in the group's memory and maxmemory, whether it evicts, and how busy the node has been since an earlier call
 * with this gauge. */
void reporter_usage(struct node *node, struct group *group, struct busy_gauge *gauge, struct shard_report *report);

#endif
