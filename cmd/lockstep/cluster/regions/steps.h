/* For commands that change a cluster in several steps. Each step looks at what the nodes answer, and does what comes
 * next. So such a command can be interrupted, and run again. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_STEPS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_STEPS_H

#include "cmd/lockstep/cluster/regions/regions.h"
#include "cmd/lockstep/cluster/view/leader.h"

/* Of the text of a step, with its NUL. The longest one lists the names of all nodes twice. */
#define STEPS_TEXT_MAX 3000u

/* The grace period for a silent node, if there is no evidence that it lives (absence.h). */
#define STEPS_RESTART_S 5

enum result { WAITS, DONE, REFUSED };

/* Asks all nodes again. `view` and `regions` hold the last answers, or are zero. False: `text` says why. */
bool steps_look(const struct seeds *seeds, unsigned timeout_ms, struct cluster_view *view, struct regions *regions,
                char text[LEADER_REPLY_MAX]);

struct steps_record {
    const char *about; /* the name of a group */
    const char *const *words;
    unsigned n; /* up to 4 */
    unsigned timeout_ms;
};
/* Lets every other group that has a leader record a step: LOCKSTEP RECOVER `words` GROUP name. Returns WAITS or
 * REFUSED, and writes `text`. */
enum result steps_record(const struct cluster_view *view, const struct regions *regions,
                         const struct steps_record *step, char text[LEADER_REPLY_MAX]);

/* Takes steps until one is DONE or REFUSED, or `text` has stayed the same for `wait_s` seconds. Each step writes to
 * `text` what it waits for, which is printed when it changes. Returns what the last step has returned. */
enum result steps_run(enum result (*step)(void *ctx), void *ctx, const char *text, unsigned wait_s);

#endif
