/* The rows of table.def about damaged files and their repair. Each function covers the `n` groups from `g` on, except
 * for retired ones. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_METRICS_DAMAGE_H
#define LOCKSTEP_LOCKSTEPD_METRICS_DAMAGE_H

#include "cmd/lockstepd/metrics/table.h"

/* The group whose repair state is the most serious. */
const struct group_sample *damage_worst(const struct group_sample *g, unsigned n);
enum replica_repair_state damage_state(const struct group_sample *g, unsigned n);
uint64_t damage_recent_repairs(const struct group_sample *g, unsigned n);
/* The age of the oldest scrub among the groups. Unknown until each group has completed a pass. */
struct metric_value damage_scrub_age_s(const struct group_sample *g, unsigned n);

/* The damaged files of the whole node, including its small files. */
uint64_t damage_files(const struct sample *s);
/* Returns a text on one damaged file, valid until the sample's next value, or "" if no file is damaged. */
const char *damage_text(struct sample *s);

#endif
