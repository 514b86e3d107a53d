/* The names for shell completion that only the running cluster knows. */
#ifndef LOCKSTEP_LOCKSTEP_COMPLETION_LIVE_NAMES_H
#define LOCKSTEP_LOCKSTEP_COMPLETION_LIVE_NAMES_H

#include <jansson.h>

#include "cmd/lockstep/options.h"

/* Gives an object (json_decref) whose keys are the names of one `kind`: NODE, SHARD, GROUP, REGION or COMMAND, in any
 * letter case. For another kind the object is empty, and no node is asked. */
json_t *live_names_get(const char *kind, const struct seeds *seeds, unsigned timeout_ms);

#endif
