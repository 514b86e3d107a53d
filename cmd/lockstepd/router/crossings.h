/* Guesses which scripts of a connection will use undeclared keys of other shards. Sending those straight to the
 * coordinator saves a failed run. But a script's keys depend on its arguments and on the data, so a guess holds for a
 * limited number of runs, and then the script's own shard is tried again. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_CROSSINGS_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_CROSSINGS_H

#include <stdbool.h>
#include <stdint.h>

#define CROSSINGS_MAX 32u

/* Starts as zeros. Scripts are known by a hash other than 0. */
struct crossings {
    /* public, read only */
    unsigned n_added;
    /* private */
    struct crossing {
        uint32_t script;
        uint16_t runs_left, runs_next; /* runs sent to the coordinator: now, and after the next decline */
    } rows[CROSSINGS_MAX];
};

/* True if the script has ever crossed shards. */
bool crossings_has(const struct crossings *crossings, uint32_t script);
/* True if the script should go to the coordinator. */
bool crossings_expect(const struct crossings *crossings, uint32_t script);
/* Records that the script's shard has declined it for using keys of other shards. */
void crossings_declined(struct crossings *crossings, uint32_t script);
/* Records that the script was executed without being declined. */
void crossings_executed(struct crossings *crossings, uint32_t script, bool at_coordinator);

#endif
