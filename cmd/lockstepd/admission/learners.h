/* The leader's check of members that it has never met. Such a node may have been down or cut off when it was added, or
 * have restarted since. It takes no data until it gets the verdict (node/admission/newcomer.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ADMISSION_LEARNERS_H
#define LOCKSTEP_LOCKSTEPD_ADMISSION_LEARNERS_H

#include "consensus/replica.h"

struct gate;

/* Embedded by the gate. */
struct learners {
    /* private */
    struct learner {
        uint64_t id;
        uint64_t since_ms; /* older interviews have been judged */
        uint64_t process;  /* of the last verdict ... */
        bool is_refused;   /* ... which was this */
    } list[REPLICA_SERVERS_MAX];
};

/* Call it every 100 ms or so. */
void learners_tick(struct gate *gate);

#endif
