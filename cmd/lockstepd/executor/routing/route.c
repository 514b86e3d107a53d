#include "cmd/lockstepd/executor/routing/route.h"

#include <assert.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/reads/indexes.h"
#include "consensus/integrity/stall.h"
#include "consensus/plant.h"
#include "store/merge.h"
#include "store/idmp.h"
#include "store/slots.h"

void route_init(struct executor *ex)
{
    ex->route.leaderless_us = exec_now_us(ex);
}

void route_fini(struct executor *ex)
{
    assert(list_empty(&ex->queues.due));
    assert(list_empty(&ex->queues.waiting));
    store_request_reader_fini(&ex->route.reader);
}

/* --- The leader --------------------------------------------------------------------------------------------------- */

/* Returns the leader to send requests to, or 0. A leader that has declined a request is treated as no leader for the
 * rest of its term. So is a leader whose link is down: its process has probably ended. */
uint64_t route_leader(const struct executor *ex)
{
    const struct route *route = &ex->route;
    const uint64_t leader = ex->stopping ? 0 : replica_leader(ex->replica);

    if (leader == 0 || leader == ex->config.id) {
        return leader;
    }
    const bool declined = leader == route->declined_id && replica_term(ex->replica) == route->declined_term;
    return declined || !replica_is_linked(ex->replica, leader) ? 0 : leader;
}

void executor_await_origin(struct executor *ex, uint32_t origin)
{
    ex->origin = origin;
}

bool route_awaits_origin(const struct executor *ex)
{
    return ex->origin != 0 && store_merge_origin(ex->config.store) != ex->origin;
}

/* A leader whose dataset may have diverged never becomes ready. It refuses requests with an error that says so. */
bool route_awaits_log(const struct executor *ex)
{
    return ex->writes.rule_changes > ex->writes.followed_rule_changes ||
           ((!replica_is_leader(ex->replica) || ex->users_are_old || route_awaits_origin(ex)) &&
            (!replica_reads_refused(ex->replica) || replica_lacks_dataset(ex->replica)) && !PLANT(PLANT_SKIP_BARRIER));
}

bool executor_has_leader(const struct executor *ex)
{
    return route_leader(ex) != 0;
}

uint64_t route_timeout_us(const struct executor *ex)
{
    const uint64_t long_ms =
        ex->config.settings.waits_long ? (uint64_t)ex->config.election_timeout_ms * RECOVERY_TIMEOUTS : 0;

    return 1000 * (long_ms > ex->config.forward_timeout_ms ? long_ms : ex->config.forward_timeout_ms);
}

uint64_t executor_leaderless_us(const struct executor *ex)
{
    return route_leader(ex) == 0 && ex->route.leaderless_us != 0 ? exec_now_us(ex) - ex->route.leaderless_us : 0;
}

uint64_t route_leaderless_deadline_us(const struct executor *ex)
{
    return ex->route.leaderless_us + route_timeout_us(ex);
}

bool executor_awaits_leader(const struct executor *ex)
{
    /* This is 0 if the loss of the leader has not been reported yet. */
    const uint64_t since_us = ex->route.leaderless_us;

    return route_leader(ex) == 0 && (since_us == 0 || exec_now_us(ex) < route_leaderless_deadline_us(ex));
}

void route_leader_changed(struct executor *ex)
{
    if (route_leader(ex) != 0) {
        ex->route.leaderless_us = 0;
    } else if (ex->route.leaderless_us == 0) {
        ex->route.leaderless_us = exec_now_us(ex);
    }
    queues_wake(&ex->queues);
}

void route_declined(struct executor *ex, uint64_t leader, uint64_t term)
{
    if (term >= ex->route.declined_term) {
        ex->route.declined_id = leader;
        ex->route.declined_term = term;
    }
    route_leader_changed(ex);
}

/* --- Routing ------------------------------------------------------------------------------------------------------ */

/* Park a request that can't be executed now, or refuse it. */
static void park_or_refuse(struct executor *ex, struct exec_request *request, const struct store_request *in,
                           enum exec_outcome reason)
{
    if (reason == EXEC_NO_LEADER && !ex->stopping && replica_is_removed(ex->replica)) {
        queue_refuse(request, ERROR_REMOVED);
        return;
    }
    if (reason == EXEC_NOT_READY && replica_is_stuck(ex->replica)) {
        queue_refuse(request, ERROR_STALLED);
        return;
    }
    if (reason == EXEC_NO_LEADER && ex->route.leaderless_us == 0) {
        ex->route.leaderless_us = exec_now_us(ex); /* the loss of the leader is not reported yet */
    }
    ex->route.wakes_each_iteration |= exec_outcome_has(reason, EXEC_POLLS);
    (void)exec_keep_record(request, in);
    queue_report(request, reason);
}

static uint32_t level_with(uint32_t level, const struct store_command *command, unsigned argc, unsigned database)
{
    const uint32_t needed = command != NULL ? store_command_level(command, argc) : 0;

    level = needed > level ? needed : level;
    return database != 0 && LEVEL_DATABASES > level ? LEVEL_DATABASES : level;
}

/* The feature level that these commands need, or that a database other than 0 needs. */
static uint32_t level_of(const struct store_request *in)
{
    uint32_t level = level_with(0, in->command, in->argc, in->database);
    const struct iovec *argv = in->argv;
    unsigned argc = in->argc;

    if (in->command != NULL) {
        const struct store_command *guarded = store_command_guarded(in->command, &argv, &argc);
        level = level_with(level, guarded, argc, 0);
    }
    for (unsigned i = 0; i < in->n_watches; i++) {
        level = level_with(level, NULL, 0, in->watches[i].database);
    }
    for (unsigned i = 0; i < in->n_commands; i++) {
        const struct iovec name = in->commands[i].argv[0];
        level = level_with(level, store_command_find(name.iov_base, name.iov_len), in->commands[i].argc,
                           in->commands[i].database);
    }
    return level;
}

static inline struct exec_route route_of(const struct executor *ex, const struct exec_request *request, uint64_t leader)
{
    return (struct exec_route){leader, replica_term(ex->replica), ex->ownership.digest, ex->recovery.floor,
                               request->user.mark};
}

/* True if `next` differs from the session's last route. A request on a new route could overtake requests that the
 * leader declines because they were checked against other prefixes or rules, or that were lost with a link. At the
 * leader it could overtake a read whose slot has closed since. */
static inline bool is_other_route(const struct executor *ex, const struct exec_session *s, struct exec_route next)
{
    const struct exec_route *last = &s->route;

    if (last->node != next.node || last->term != next.term) {
        return true;
    }
    if (next.node == ex->config.id) {
        return last->prefixes != next.prefixes && ex->ownership.is_sharded && !s->is_internal;
    }
    return last->prefixes != next.prefixes || last->floor != next.floor || last->mark != next.mark;
}

/* Decline a request because its keys, or those of an earlier one, belong elsewhere. An earlier request that is still in
 * flight may come back, and would have to be declined first. */
static void decline(struct executor *ex, struct exec_request *request, const struct store_request *in,
                    enum exec_outcome reason)
{
    struct exec_session *s = request->session;
    const bool is_first = !s->has_declined || PLANT(PLANT_DECLINED_OVERTAKEN),
               is_slot = is_first && reason == EXEC_OTHER_SHARD;
    char error[EXEC_MOVED_BYTES];

    if (s->away > 0) {
        park_or_refuse(ex, request, in, EXEC_BEHIND);
    } else if (is_slot && !sharding_find_owner(request, error)) {
        park_or_refuse(ex, request, in, EXEC_SLOT_MOVES);
    } else if (is_slot && !s->declines_later) {
        queue_redirect(request, error);
    } else if (is_first && !is_slot && in->n_watches > 0) {
        queue_refuse(request, exec_watch_failed); /* watched revisions are valid in one group only */
    } else {
        s->declined_slot = is_slot ? request->history.slot : is_first ? KEY_SLOTS : s->declined_slot;
        s->has_declined = s->owner != NULL || s->declines_later;
        (void)exec_keep_record(request, in);
        queue_report(request, reason);
    }
}

/* --- The steps ---------------------------------------------------------------------------------------------------- */

/* One attempt to route a request. Each step returns EXEC_UNDECIDED to pass the request to the next step, EXEC_TAKEN if
 * it has handed the request on or has ended it, or else the reason why the request can't proceed. */
struct routing {
    struct executor *ex;
    struct exec_request *request;
    const struct store_request *in;
    struct exec_route route; /* to the leader; `node` is 0 if none is known */
    enum exec_outcome outcome;
};

static enum exec_outcome check_forwarded(const struct routing *r)
{
    return proxy_check(r->ex, r->request, r->in, &r->route);
}

static enum exec_outcome check_ownership(const struct routing *r)
{
    return ownership_check_request(r->ex, r->request, r->in);
}

/* Checks the feature level that the request needs. A node that doesn't know a command would stop when it applies the
 * entry. */
static enum exec_outcome check_level(const struct routing *r)
{
    const uint32_t needed = level_of(r->in);

    if (needed <= 1 || needed <= replica_feature_level(r->ex->replica)) {
        return EXEC_UNDECIDED;
    }
    if (!replica_feature_level_may_be(r->ex->replica, needed)) {
        return EXEC_LEVEL_TOO_LOW;
    }
    return r->route.node == 0 ? EXEC_NO_LEADER : EXEC_LEVEL_UNKNOWN;
}

static enum exec_outcome await_query(const struct routing *r)
{
    return indexes_check_parked(r->ex, r->request, r->in);
}

/* Takes a read if this node's replica can answer it now or soon. */
static enum exec_outcome read_own_copy(const struct routing *r)
{
    struct executor *ex = r->ex;
    struct exec_session *s = r->request->session;
    const bool in_order = s->away == 0 || (s->route.node == ex->config.id && s->route.term == 0);

    if (!in_order || r->request->history.asks_leader || ex->stopping || !local_read_submit(ex, r->request, r->in)) {
        return EXEC_UNDECIDED;
    }
    s->route = (struct exec_route){.node = ex->config.id}; /* a local read does not depend on who leads */
    return EXEC_TAKEN;
}

static enum exec_outcome await_route(const struct routing *r)
{
    const struct exec_session *s = r->request->session;

    if (r->route.node == 0) {
        return EXEC_NO_LEADER;
    }
    return s->away > 0 && is_other_route(r->ex, s, r->route) ? EXEC_BEHIND : EXEC_UNDECIDED;
}

static enum exec_outcome await_closed(const struct routing *r)
{
    return closed_check(r->request, r->in);
}

static enum exec_outcome forward(const struct routing *r)
{
    if (r->request->only_here) {
        return EXEC_NOT_LEADER;
    }
    if (!budget_may_forward(r->request, r->in)) {
        return EXEC_OVER_BUDGET;
    }
    r->request->session->route = r->route;
    forward_submit(r->ex, r->request, r->in);
    return EXEC_TAKEN;
}

static enum exec_outcome await_log(const struct routing *r)
{
    return route_awaits_log(r->ex) ? EXEC_NOT_READY : EXEC_UNDECIDED;
}

static enum exec_outcome await_indexes(const struct routing *r)
{
    return r->ex->reads.has_indexes ? indexes_check_at_leader(r->ex, r->request, r->in)
                                    : indexes_park_reason(indexes_prepare(r->ex, r->in, r->request->history.since));
}

static enum exec_outcome await_reclaims(const struct routing *r)
{
    return reclaims_check(r->ex, r->request, r->in);
}

static enum exec_outcome read_confirmed(const struct routing *r)
{
    r->request->session->route = r->route;
    read_submit(r->ex, r->request, r->in);
    return EXEC_TAKEN;
}

static enum exec_outcome await_cold_values(const struct routing *r)
{
    return cold_check_write(r->ex, r->request, r->in);
}

static enum exec_outcome log_write(const struct routing *r)
{
    r->request->session->route = r->route;
    return write_submit(r->ex, r->request, r->in);
}

__attribute__((always_inline)) static inline void step(struct routing *r, bool applies,
                                                       enum exec_outcome (*run)(const struct routing *r))
{
    if (r->outcome == EXEC_UNDECIDED && applies) {
        r->outcome = run(r);
    }
}

/* Route one request. No earlier request of its session may be parked. */
static void route_one(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    const struct exec_session *s = request->session;
    const uint64_t leader = route_leader(ex);
    const bool is_write = exec_is_logged(request), leads = leader == ex->config.id;
    struct routing r = {ex, request, in, route_of(ex, request, leader), EXEC_UNDECIDED};

    step(&r, s->is_proxy, check_forwarded);
    step(&r, !s->is_proxy && ex->ownership.needs_check, check_ownership);
    step(&r, replica_feature_level(ex->replica) < STORE_LEVEL_MAX, check_level);
    step(&r, !is_write && request->state == EXEC_PARKED, await_query);
    step(&r, !is_write && (!leads || request->mode == EXEC_STALE), read_own_copy);
    step(&r, true, await_route);
    step(&r, is_write && ex->closed.holds.n > 0, await_closed);
    step(&r, !leads, forward);
    step(&r, !s->is_internal && !s->is_proxy, await_log); /* check_forwarded does this for proxies */
    step(&r, true, await_indexes);
    step(&r, ex->reclaims.is_needed, await_reclaims);
    step(&r, !is_write, read_confirmed);
    step(&r, ex->cold.is_on, await_cold_values);
    step(&r, true, log_write);

    assert(r.outcome != EXEC_UNDECIDED);
    if (r.outcome == EXEC_OTHER_SHARD || r.outcome == EXEC_OTHER_GROUP) {
        decline(ex, request, in, r.outcome);
    } else if (r.outcome != EXEC_TAKEN) {
        /* Without a leader, prefixes and slots can't change. */
        const bool needs_leader = leader == 0 && (r.outcome == EXEC_FROZEN || r.outcome == EXEC_SLOT_MOVES);
        park_or_refuse(ex, request, in, needs_leader ? EXEC_NO_LEADER : r.outcome);
    }
}

void route_request(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    const uint64_t keep_ms = store_request_keep_ms(in);

    request->history.expires_us = keep_ms > 0 ? exec_now_us(ex) + keep_ms * 1000 / 2 : 0;
    if (ex->stage != EXEC_SERVING) {
        queue_refuse(request, ex->stage == EXEC_RETIRED ? ERROR_RETIRED : ERROR_STOPPING);
    } else if (request->session->parked > 0) {
        if (ex->cold.is_on && route_leader(ex) == ex->config.id) {
            cold_prefetch(ex, request, in);
        }
        park_or_refuse(ex, request, in, EXEC_BEHIND);
    } else {
        route_one(ex, request, in);
    }
}

/* --- Parked requests ---------------------------------------------------------------------------------------------- */

/* True if the leader or its link has declined the request, and would do so again because this node has learned nothing
 * since. At its deadline the request is sent once more, since a change may have come and gone. */
static bool would_be_declined(const struct executor *ex, const struct exec_request *request)
{
    return (request->outcome == EXEC_STALE_USER || request->outcome == EXEC_OTHER_PREFIXES ||
            request->outcome == EXEC_NOT_SENT) &&
           request->session->away == 0 &&
           !is_other_route(ex, request->session, route_of(ex, request, route_leader(ex))) &&
           exec_now_us(ex) < request->history.parked_until_us;
}

static void release_one(struct executor *ex, struct exec_request *request)
{
    const struct store_request *in = &ex->route.reader.request;

    if (queue_is_abandoned(request->session) || ex->stopping) {
        queue_report(request, request->session->is_proxy ? EXEC_NOT_LEADER : EXEC_REFUSED);
    } else if (exec_is_expired(ex, request)) {
        queue_refuse(request, ERROR_UNKNOWN);
    } else if (!store_request_read(&ex->route.reader, request->record->bytes)) {
        queue_refuse(request, ERROR_NO_MEMORY);
    } else if (!exec_is_permitted(request, in)) {
        return;
    } else if (request->outcome == EXEC_FOREIGN_KEY && !request->session->has_declined && request->session->away == 0) {
        request->session->declined_slot = STORE_SEVERAL_SLOTS;
        request->session->has_declined = request->session->declines_later;
        queue_report(request, EXEC_SEVERAL_SHARDS);
    } else if (would_be_declined(ex, request)) {
        park_or_refuse(ex, request, in, (enum exec_outcome)request->outcome);
    } else {
        route_one(ex, request, in);
    }
}

void route_from(struct executor *ex, struct exec_request *first)
{
    const struct exec_session *s = first->session;

    for (struct list *l = &first->queue_link; l != &s->queue; l = l->next) {
        struct exec_request *request = LIST_OWNER(l, struct exec_request, queue_link);
        const uint64_t parked = s->parked;
        if (request->state != EXEC_PARKED) {
            continue;
        }
        release_one(ex, request);
        if (s->parked >= parked) {
            break; /* a request was parked again */
        }
    }
}

static void advance_session(struct executor *ex, struct exec_session *s)
{
    if (s->away == 0 && s->parked > 0 && s->queued == NULL) {
        queue_restore_order(s);
    }
    if (queue_deliver(s) && s->away == 0 && s->queued == NULL) {
        route_from(ex, queue_head(s));
    }
}

void route_poll(struct executor *ex)
{
    struct queues *queues = &ex->queues;

    if (ex->route.wakes_each_iteration || (queues->wake_us != UINT64_MAX && exec_now_us(ex) >= queues->wake_us)) {
        ex->route.wakes_each_iteration = false;
        queues_wake(queues);
    }
}

void route_advance(struct executor *ex)
{
    while (!list_empty(&ex->queues.due)) {
        struct exec_session *s = LIST_OWNER(ex->queues.due.next, struct exec_session, link);
        list_remove(&s->link);
        advance_session(ex, s);
    }
}
