/* Makes a lockstepd of today's code that stays at the feature level of the last release, as a node does until
 * `lockstep upgrade`. For tests/releases/behaviour.py. Linked in place of consensus/members/feature_level.c. */
#include "consensus/members/feature_level.h"

const uint32_t feature_level_max = 11;
