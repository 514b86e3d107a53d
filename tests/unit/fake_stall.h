/* For tests with a fake replica: it never stalls. */
#ifndef LOCKSTEP_TESTS_UNIT_FAKE_STALL_H
#define LOCKSTEP_TESTS_UNIT_FAKE_STALL_H

#include "consensus/integrity/stall.h"

volatile struct apply_point *replica_apply_point(struct replica *replica)
{
    static struct apply_point point;

    (void)replica;
    return &point;
}

uint32_t replica_records_kept(const struct replica *replica, uint64_t index)
{
    (void)replica, (void)index;
    return ALL_RECORDS;
}

bool replica_is_stuck(const struct replica *replica)
{
    (void)replica;
    return false;
}

void replica_stall_info(struct replica *replica, struct stall_info *info)
{
    (void)replica;
    *info = (struct stall_info){0};
}

uint64_t replica_drop(struct replica *replica, uint64_t index, bool accepts_loss, char why[REPLICA_WHY_MAX])
{
    (void)replica, (void)index, (void)accepts_loss;
    why[0] = '\0';
    return 0;
}

#endif
