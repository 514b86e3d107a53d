/* Debounces the readiness that load balancers see. An election takes less than a second, so short interruptions are
 * ignored. A node that has just recovered may fail again, so it must serve for a while before it is ready. Pure
 * functions. */
#ifndef LOCKSTEP_LOCKSTEPD_HEALTH_READINESS_H
#define LOCKSTEP_LOCKSTEPD_HEALTH_READINESS_H

#include <stdbool.h>
#include <stdint.h>

#define READINESS_DOWN_MS 3000u /* not ready after this time without service */
#define READINESS_UP_MS 5000u   /* ready again after this time of service */

/* Begins as zeros. */
struct readiness {
    /* public: to be read */
    bool ready;
    bool serves;       /* as last observed */
    uint64_t since_ms; /* when `serves` last changed */
    bool has_served;   /* false: the first observed service makes it ready at once */
};

/* Call it every 100 ms or so with what was observed. */
void readiness_observe(struct readiness *steady, bool serves, uint64_t now_ms);

#endif
