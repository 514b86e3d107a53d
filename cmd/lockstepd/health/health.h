/* HTTP health checks for load balancers on the port `health-port`: whether this process is alive, and whether this node
 * serves clients. Also serves metrics to Prometheus. Answers come from memory, and don't change during an election
 * (readiness.h). docs/guides/balance.md describes the pages. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_HEALTH_HEALTH_H
#define LOCKSTEP_LOCKSTEPD_HEALTH_HEALTH_H

#include "cmd/lockstepd/node/node.h"

struct health_port;
struct sessions;

/* Opens the port if the option `health-port` is set. `node` and `sessions` are borrowed until health_close. On failure
 * the log says what to do, and `*health` is NULL, which health_leave and health_close allow. */
enum start_error health_open(struct node *node, struct sessions *sessions, uv_loop_t *loop,
                             struct health_port **health);
/* Returns why the node can't serve, as /ready would, or NULL if it can. It serves a port that closes while clients
 * should use another node. An interruption counts once it has outlasted an election. Unlike /ready, this has no delay
 * when the node recovers, since no client could be served meanwhile if all nodes recover together. Call it in each loop
 * iteration. */
const char *health_outage(void *health);
/* Call when the node begins to stop: it then reports that it is not ready. */
void health_leave(struct health_port *health);
/* Call before the node is stopped. The loop frees the memory. */
void health_close(struct health_port *health);

#endif
