#include "cmd/lockstepd/util/work_limits.h"

/* This function has a file of its own, so that a test can link other limits. */
const struct work_limits *work_limits(void)
{
    static const struct work_limits limits = WORK_LIMITS_DEFAULT;
    return &limits;
}
