/* For tests with a fake replica: its files are never damaged. */
#ifndef LOCKSTEP_TESTS_UNIT_FAKE_DAMAGE_H
#define LOCKSTEP_TESTS_UNIT_FAKE_DAMAGE_H

#include "consensus/repair/damage.h"

bool replica_is_repairing(const struct replica *replica)
{
    (void)replica;
    return false;
}

void replica_damage_info(const struct replica *replica, struct replica_damage_info *info)
{
    (void)replica;
    *info = (struct replica_damage_info){.scrub_age_us = UINT64_MAX};
}

#endif
