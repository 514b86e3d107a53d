/* The names for shell completion that only the running cluster knows. */
#ifndef LOCKSTEP_LOCKSTEP_COMPLETION_LIVE_NAMES_H
#define LOCKSTEP_LOCKSTEP_COMPLETION_LIVE_NAMES_H

#include <jansson.h>

#include "cmd/lockstep/options.h"

/* `kind` is NODE, SHARD, GROUP, REGION or COMMAND, in any case. Gives an object whose keys are the words (json_decref).
 * For another kind it is empty, and no node is asked. */
json_t *live_names_get(const char *kind, const struct seeds *seeds, unsigned timeout_ms);

#endif
