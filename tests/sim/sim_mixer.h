/* Sends random commands of all types of values, on keys of its own, and forgets the replies. Nobody checks what the
 * keys hold, but all nodes must hold the same at equal indexes, and give the same replies (sim_witness.h). */
#ifndef LOCKSTEP_TESTS_SIM_SIM_MIXER_H
#define LOCKSTEP_TESTS_SIM_SIM_MIXER_H

#include "tests/sim/sim_workload.h"

#define SIM_MIXER_PREFIX "mixed-" /* of its keys */
#define SIM_MIXER_LINE_BYTES 512u

struct sim_mixed;

struct sim_mixer {
    /* private */
    const struct sim_workload *workload; /* borrowed: the mixer sends while this one is busy */
    struct sim_driver *drivers;          /* borrowed: a connection to each node */
    struct sim_random random;
    struct sim_task next;
    uint64_t pause_us; /* mean time between commands; 0: there are none */
    struct sim_mixed *sent;
};

void sim_mixer_init(struct sim_mixer *mixer, const struct sim_workload *workload, struct sim_driver *drivers,
                    struct sim_random random);
/* The nodes must be down for good. */
void sim_mixer_fini(struct sim_mixer *mixer);
/* Send commands from now on, one each `pause_us` on average, except while a node owes too many replies. */
void sim_mixer_start(struct sim_mixer *mixer, uint64_t pause_us);
/* One of its commands. All keys begin with `tag`. */
void sim_mixer_draw(struct sim_random *random, const char *tag, char line[SIM_MIXER_LINE_BYTES]);
/* Send this one to a node: words with one space between them. */
void sim_mixer_send(struct sim_mixer *mixer, unsigned node, const char *line);
/* The node proposes to evict the key if it has this revision, as a leader does that is short of memory. */
void sim_mixer_evict(struct sim_mixer *mixer, unsigned node, const char *key, uint64_t revision);

#endif
