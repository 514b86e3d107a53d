#include "cmd/lockstepd/session/messages/missed_changes.h"

#include "cmd/lockstepd/executor/reads/lock_age.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/messages/tracking_options.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/plant.h"

/* A replica that has not been current for this many election timeouts has missed more than a failover. */
#define TIMEOUTS_MAX 10u

static bool is_long_ago(struct group *group, uint64_t fresh_us)
{
    const uint64_t max_us = (uint64_t)TIMEOUTS_MAX * 1000 * replica_election_timeout_ms(group_replica(group));

    return !group_is_retired(group) && fresh_us + max_us < group_now_us(group);
}

static bool is_partitioned(struct group *group)
{
    return is_long_ago(group, replica_fresh_us(group_replica(group)));
}

/* Returns lock_age.number, or 0 unless slots have been locked for long. */
static uint64_t find_old_lock(struct group *group)
{
    const struct lock_age *age = lock_age_get(group_executor(group));

    return age != NULL && is_long_ago(group, age->fresh_us) ? age->number : 0;
}

static bool is_old(struct group *group)
{
    return is_partitioned(group) || find_old_lock(group) != 0;
}

static bool has_removed_node(struct group *group)
{
    return replica_is_removed(group_replica(group)) && !group_is_retired(group);
}

/* True if the predicate holds for some group. Other regions' merge groups are skipped: clients cache no keys there. */
static bool any_group_matches(struct node *node, bool (*holds)(struct group *group))
{
    bool any = false;

    for (unsigned i = 0; i < node_groups(node) && !any; i++) {
        any = !merge_group_is_foreign(node, node_group(node, i)) && holds(node_group(node, i));
    }
    return any;
}

static bool is_outside(const struct sessions *owner)
{
    return owner->is_outside && shards_is_surely_outside(owner->shards) && !PLANT(PLANT_RETIRED_DEAF);
}

bool missed_changes_are_permanent(const struct sessions *owner)
{
    return any_group_matches(owner->node, has_removed_node) || is_outside(owner);
}

/* True if the client may cache keys whose changes this node misses. For slots that stay locked, its cache is flushed
 * only once, so that it can go on caching the keys of other slots. */
static bool has_stale_cache(const struct session *s)
{
    for (const struct session_part *part = &s->first; part != NULL; part = part->next) {
        if (part->has_copies && (is_partitioned(part->group) || find_old_lock(part->group) > part->flushed_lock)) {
            return true;
        }
    }
    return false;
}

/* True if this node may miss changes under the client's prefixes. With BCAST, the application reads on other
 * connections, so it may cache any key under them. */
static bool has_old_prefixes(const struct session *s)
{
    const struct tracking_scope *scope = tracking_scope_of(s);
    struct group *own = autonomy_group(s->owner->node);
    bool has = own == NULL || is_old(own) || scope->n_prefixes == 0;

    for (unsigned i = 0; i < scope->n_prefixes && !has; i++) {
        has = !autonomy_covers(s->owner->node, scope->prefixes[i]);
    }
    return has;
}

static void flush(struct session *s)
{
    for (struct session_part *part = &s->first; part != NULL; part = part->next) {
        part->flushed_lock = find_old_lock(part->group);
    }
    tracking_invalidate_all(s);
}

static void invalidate_stale_caches(struct sessions *owner)
{
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        if (s->tracking != NULL && (tracking_is_bcast(s) ? has_old_prefixes(s) : has_stale_cache(s))) {
            flush(s);
        }
    }
}

/* Closes the connections of clients that subscribe or block, after their requests in flight have been answered. */
static void disconnect_listeners(struct sessions *owner)
{
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        const bool waits = s->wait != NULL && s->wait->endless && wait_has_begun(s->wait);
        if (!s->closes && (waits || s->tracking != NULL || !list_empty(&s->subscriptions))) {
            session_finish(s);
        }
    }
}

void missed_changes_tick(struct sessions *owner)
{
    if ((any_group_matches(owner->node, is_old) || additions_hide_keys(owner->node)) && !PLANT(PLANT_COPIES_KEPT)) {
        invalidate_stale_caches(owner);
    }
    if (missed_changes_are_permanent(owner)) {
        disconnect_listeners(owner);
    }
}
