#include "consensus/health/health.h"

#include <string.h>

static const char *const names[HEALTHS] = {
    [HEALTH_UNKNOWN] = "unknown",     [HEALTH_GOOD] = "good",           [HEALTH_SLOW_LINKS] = "slow-links",
    [HEALTH_SLOW_DISK] = "slow-disk", [HEALTH_SLOW_CPU] = "slow-cpu",   [HEALTH_LAGGING] = "lagging",
    [HEALTH_REPAIRING] = "repairing", [HEALTH_HUNG_DISK] = "hung-disk", [HEALTH_UNREACHABLE] = "unreachable"};

const char *health_name(enum health health)
{
    return names[health];
}

enum health health_parse(const char *name)
{
    for (enum health health = HEALTH_UNKNOWN; name != NULL && health < HEALTHS; health++) {
        if (strcmp(name, names[health]) == 0) {
            return health;
        }
    }
    return HEALTH_UNKNOWN;
}
