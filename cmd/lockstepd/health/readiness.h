/* Debounces the readiness that load balancers see. An election takes less than a second, so short interruptions are
 * ignored. A node that has just recovered may fail again, so it must serve for a while before it is ready. Pure
 * functions. */
#ifndef LOCKSTEP_LOCKSTEPD_HEALTH_READINESS_H
#define LOCKSTEP_LOCKSTEPD_HEALTH_READINESS_H

#include <stdbool.h>
#include <stdint.h>

#define READINESS_DOWN_MS 3000u /* a node is not ready after this time without service */
#define READINESS_UP_MS 5000u   /* a node is ready again after this time of service */

/* The struct starts zeroed. */
struct readiness {
    /* public, read only */
    bool ready;
    bool serves;       /* as last observed */
    uint64_t since_ms; /* when `serves` last changed */
    bool has_served;   /* until this is set, the first observed service makes the node ready at once */
};

/* Call it every 100 ms or so with what was observed. */
void readiness_observe(struct readiness *steady, bool serves, uint64_t now_ms);

#endif
