/* HTTP health checks for load balancers on the port `health-port`: whether this process is alive, and whether this node
 * serves clients. Also serves metrics to Prometheus. Answers come from memory, and don't change during an election
 * (readiness.h). docs/guides/balance.md describes the pages. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_HEALTH_HEALTH_H
#define LOCKSTEP_LOCKSTEPD_HEALTH_HEALTH_H

#include "cmd/lockstepd/node/node.h"

struct health_port;
struct sessions;

/* Open the port. `node` and `sessions` are borrowed until health_close. Without the option `health-port`, `*health`
 * becomes NULL, which the other functions allow. On failure `*health` is NULL too, and the log says what to do. */
enum start_error health_open(struct node *node, struct sessions *sessions, uv_loop_t *loop,
                             struct health_port **health);
/* Call when the node begins to stop: it then reports that it is not ready. */
void health_leave(struct health_port *health);
/* Call before the node is stopped. The loop frees the memory. */
void health_close(struct health_port *health);

#endif
