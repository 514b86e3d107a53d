#include "cmd/lockstepd/session/waiting/bounded_decrement.h"

#include "cmd/lockstepd/node/groups/routing.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/session.h"
#include "store/shares.h"

/* A region's share is ample if it covers this many decrements of the same size: a full pipeline. */
#define AMPLE_DECREMENTS REPLIES_PENDING_MAX
/* The cap on a measured round trip. A longer one is due to the backlog after a partition, not to distance. */
#define ROUND_TRIP_MS_MAX 1000

struct bounded_decrement {
    struct wait wait; /* must be first */
    const struct store_command *command;
    struct exec_user user; /* the user whose permissions allowed the command */
    uint64_t units;
};

/* Returns the amount that the command subtracts, or 0 if it is no decrement or the store will refuse its argument. */
static uint64_t units_of(const struct client_request *r)
{
    const bool adds = r->entry->row->id == COMMAND_ID_INCRBY;
    int64_t by = 1; /* DECR has no argument */

    if (!adds && !store_command_has(r->entry->row, TRAIT_DECREMENTS)) {
        return 0;
    }
    if ((r->entry->row->arity > 2 && !arg_integer(r->argv[2], &by)) || by == INT64_MIN || adds != (by < 0)) {
        return 0;
    }
    return (uint64_t)(adds ? -by : by);
}

/* Reads the shares of the counter. Returns false if the store is busy. */
static bool read_shares(const struct session *s, struct iovec key, uint64_t units, struct store_shares *shares)
{
    if (executor_uses_store(s->at->executor)) {
        return false;
    }
    *shares = store_shares_of(group_store(s->at->group), s->settings.database, key, units);
    return true;
}

/* --- How long ----------------------------------------------------------------------------------------------------- */

/* Sets `*ms` to the time from when `origin` made its last delta until `info`'s group merged it, which includes their
 * clock offset. Returns false if that time is unknown. */
static bool find_delay(const struct store_merge_info *info, uint32_t origin, int64_t *ms)
{
    for (unsigned i = 0; i < info->n_origins; i++) {
        const struct store_merge_origin *o = &info->origins[i];
        if (o->origin == origin && !o->is_retired && o->timestamp != 0) {
            *ms = (int64_t)o->heard_ms - (int64_t)(o->timestamp >> STORE_MERGE_TIMESTAMP_SHIFT);
            return true;
        }
    }
    return false;
}

/* The timeout, from the round trip between regions. Clock offsets cancel out in the sum of both directions. Followers
 * know these delays too, unlike the round trips of heartbeats. */
static uint64_t timeout_ms(struct node *node, struct group *own)
{
    uint64_t ms = replica_election_timeout_ms(group_replica(own));
    struct store_merge_info here, there;
    int64_t to, from;

    store_merge_info(group_store(own), &here);
    for (unsigned i = 0; i < node_groups(node); i++) {
        store_merge_info(group_store(node_group(node, i)), &there);
        if (there.origin != here.origin && find_delay(&there, here.origin, &to) &&
            find_delay(&here, there.origin, &from) && 2 * (to + from) > (int64_t)ms) {
            const uint64_t twice = 2 * (uint64_t)(to + from < ROUND_TRIP_MS_MAX ? to + from : ROUND_TRIP_MS_MAX);
            ms = twice > ms ? twice : ms;
        }
    }
    return ms;
}

/* --- Tries -------------------------------------------------------------------------------------------------------- */

static bool is_ready_cb(const struct wait *wait)
{
    const uint64_t units = ((const struct bounded_decrement *)wait)->units;
    struct store_shares shares;

    return read_shares(wait->session, wait->argv[1], units, &shares) && !shares.must_wait;
}

static void tried_cb(struct wait *wait, struct reply_view *reply)
{
    const struct session *s = wait->session;
    const uint64_t now_ms = uv_now(s->owner->loop);

    if (!wait_reply_is(reply, STORE_SHARE_SHORT) || wait->late || now_ms >= wait->deadline_ms) {
        wait_pass_on(wait, reply);
        return;
    }
    if (wait->is_ready == NULL) {
        wait->is_ready = is_ready_cb;
        wait->deadline_ms = now_ms + timeout_ms(s->owner->node, s->at->group);
    }
    wait_park(wait, true); /* `is_ready` holds the next try back */
}

static void try_cb(struct wait *wait)
{
    const struct bounded_decrement *spender = (struct bounded_decrement *)wait;

    wait_ask(wait, &(struct wait_request){.reader = tried_cb,
                                          .argv = wait->argv,
                                          .argc = wait->argc,
                                          .command = spender->command,
                                          .has_waited = wait->is_ready != NULL,
                                          .user = spender->user});
}

bool bounded_decrement_may_wait(const struct session *s, const struct client_request *r)
{
    size_t prefix_len;

    return s->owner->has_merge_groups && group_merges(s->at->group) && units_of(r) > 0 &&
           (routing_merge_rules(s->owner->node, r->argv[1], &prefix_len) & STORE_MERGE_BOUNDED) != 0;
}

/* If there is no memory for the wait, this returns false, and the command is executed once, without retries. */
bool bounded_decrement_takes_over(struct session *s, const struct client_request *r)
{
    const uint64_t units = bounded_decrement_may_wait(s, r) ? units_of(r) : 0;
    struct store_shares shares;

    if (units == 0 || (read_shares(s, r->argv[1], units, &shares) && shares.own / AMPLE_DECREMENTS >= units)) {
        return false;
    }
    struct bounded_decrement *spender = wait_new(s, sizeof *spender, r->argv, r->argc);
    if (spender == NULL) {
        return false;
    }
    spender->command = r->entry->row;
    spender->user = s->at->exec.user;
    spender->units = units;
    spender->wait.run = try_cb;
    spender->wait.is_not_yet_blocked = true;
    session_wait(s, &spender->wait);
    return true;
}
