#include "cmd/lockstepd/session/messages/cut_off.h"

#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/messages/tracking_options.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/plant.h"

/* A copy of this node that is so many election timeouts old has missed more than a change of leaders. */
#define TIMEOUTS_MAX 10u

static bool is_old(struct group *group)
{
    struct replica *replica = group_replica(group);
    const uint64_t max_us = (uint64_t)TIMEOUTS_MAX * 1000 * replica_election_timeout_ms(replica);

    return !group_is_retired(group) && replica_fresh_us(replica) + max_us < group_now_us(group);
}

static bool has_removed_node(struct group *group)
{
    return replica_is_removed(group_replica(group)) && !group_is_retired(group);
}

/* Clients keep no keys of other regions' merge groups. */
static bool holds_for_any(struct node *node, bool (*holds)(struct group *group))
{
    bool any = false;

    for (unsigned i = 0; i < node_groups(node) && !any; i++) {
        any = !merge_group_is_foreign(node, node_group(node, i)) && holds(node_group(node, i));
    }
    return any;
}

/* A node that loads its data seems to be outside, too, until it reaches the admission of its shard. */
static bool is_outside(const struct sessions *owner)
{
    struct group *group = owner->first_group;

    return owner->is_outside && !PLANT(PLANT_RETIRED_DEAF) && !replica_lacks_content(group_replica(group)) &&
           (store_is_sharded(group_store(group)) || group_is_current(group));
}

bool cut_off_for_good(const struct sessions *owner)
{
    return holds_for_any(owner->node, has_removed_node) || is_outside(owner);
}

/* Does the client keep keys of a group of which this node hears nothing? */
static bool has_old_copies(const struct session *s)
{
    const struct session_part *part = &s->first;

    while (part != NULL && !(part->has_copies && is_old(part->group))) {
        part = part->next;
    }
    return part != NULL;
}

/* With BCAST, other connections read for the program. So it may keep any key under its prefixes. */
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

static void tell_of_old_copies(struct sessions *owner)
{
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        if (s->tracking != NULL && (tracking_is_bcast(s) ? has_old_prefixes(s) : has_old_copies(s))) {
            tracking_tell_all(s);
        }
    }
}

/* What is on its way is answered before. */
static void send_away(struct sessions *owner)
{
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        const bool waits = s->wait != NULL && s->wait->endless && wait_has_begun(s->wait);
        if (!s->closes && (waits || s->tracking != NULL || !list_empty(&s->subscriptions))) {
            session_finish(s);
        }
    }
}

void cut_off_tick(struct sessions *owner)
{
    if (holds_for_any(owner->node, is_old) && !PLANT(PLANT_COPIES_KEPT)) {
        tell_of_old_copies(owner);
    }
    if (cut_off_for_good(owner)) {
        send_away(owner);
    }
}
