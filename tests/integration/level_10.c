/* Makes a lockstepd that founds its cluster at feature level 10, for the tests of features that wait for level 11.
 * Linked in place of consensus/members/feature_level.c. */
#include "consensus/members/feature_level.h"

const uint32_t feature_level_max = 10;
