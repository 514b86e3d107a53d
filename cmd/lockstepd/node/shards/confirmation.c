#include "cmd/lockstepd/node/shards/confirmation.h"

#include "cmd/lockstepd/node/shards/shards_private.h"
#include "consensus/plant.h"

#define OVERDUE_TICKS 20u

void confirmation_give(struct shards *shards)
{
    struct shards *first = shards->first;

    if (first->confirmation.is_given) {
        return;
    }
    if (confirmation_is_overdue(first)) {
        node_log(first->node, LOG_LEVEL_INFO, "this shard is confirmed, and serves clients again");
    }
    first->confirmation.is_given = true;
    for (struct shards *at = first; at != NULL; at = at->next) {
        at->has_changed = at->log.is_due = true;
    }
    if (first->directory != NULL) {
        gossip_announce(first, DUE_STATE);
    }
}

bool confirmation_is_passed_on(const struct shards *shards)
{
    return shards->first->confirmation.is_given && !shards->first->rollback.is_proven;
}

bool confirmation_is_awaited(const struct shards *shards)
{
    const struct shards *first = shards->first;

    return !first->confirmation.is_given && first->own != SHARD_UNLISTED && first->own != 0 &&
           !PLANT(PLANT_UNCONFIRMED_SERVES);
}

bool confirmation_is_overdue(const struct shards *shards)
{
    return confirmation_is_awaited(shards) && shards->first->confirmation.ticks_awaited >= OVERDUE_TICKS;
}

/* In the first shard, one current group confirms the node, so that a region keeps serving while the first group is
 * lost. If its list is outdated, the slots' epochs still exclude the old nodes (rollback.h). */
void confirmation_follow(struct shards *shards)
{
    struct shards *first = shards->first;

    if (!first->confirmation.is_given && first->own == 0 && node_count_groups(first->node, group_is_current) > 0 &&
        !directory_is_stale(first)) {
        confirmation_give(first);
    }
}

void confirmation_tick(struct shards *shards)
{
    struct shards *first = shards->first;

    if (confirmation_is_awaited(first) && !confirmation_is_overdue(first) &&
        ++first->confirmation.ticks_awaited == OVERDUE_TICKS) {
        node_log(first->node, LOG_LEVEL_WARNING,
                 "no other shard has confirmed this one since its nodes started, so it serves no clients. %s",
                 CONFIRMATION_ADVICE);
    }
}
