/* The coordinator. It takes all workers through the phases of worker.h, one phase at a time:
 *
 *   CHECK -> CLAIM -> MARK -> CLEAR .. CLEARED -> COPY .. GIVE -> DROP -> UNMARK -> RELEASE
 *              ^        |                 |                        ^        ^
 *   a marker --+        |                 +-- nobody asks ---------|--------+
 *                       +-- the prefix is away --------------------+
 *
 * An error ends the attempt in any phase. Its marker then causes another one, for which nobody asks. */
#include "cmd/lockstepd/control/prefixes/conversion.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "cmd/lockstepd/control/fanout.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/control/prefixes/assignment.h"
#include "cmd/lockstepd/control/prefixes/worker.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/topology/answer.h"

/* The freeze covers two commits of the giver, one in each merge group, and a round trip between regions. */
#define FREEZE_TIMEOUTS 8u
#define REST_US 1000000u    /* pause between two clean-ups */
#define OUTCOME_US 2000000u /* how long an outcome is kept for the operator's next poll */

/* What an operator has asked for. */
struct order {
    enum { ORDER_NONE, ORDER_RUNS, ORDER_ENDED } state;
    struct conversion_job job;
    bool only_checks;
    uint64_t ended_us;
    char error[STORE_CONVERSION_ERROR_MAX];
};

struct conversion {
    struct shards *shards;
    struct shards_module module;
    struct worker *worker;
    struct order order;
    struct conversion_job job;
    enum conversion_phase phase;
    uint64_t term;
    struct fanout workers;  /* each phase is a round */
    uint64_t command_round; /* the round of the command in flight to the giver; 0: there is none */
    uint64_t results[STORE_SHARDS_MAX][WORKER_RESULTS]; /* the workers' replies in this phase */
    struct assignment *assignment;
    uint64_t rests_until_us;
};

static struct group *giver_of(const struct conversion *c)
{
    return shards_group(c->shards);
}

/* Returns the group that receives the keys for `to`, or NULL if the node has no such group. */
static struct group *target_of(const struct conversion *c, const char *to)
{
    struct node *node = shards_node(c->shards);

    return to[0] == '\0' || to[0] == STORE_MERGE_MARK ? merge_group_own(node) : node_group_named(node, arg_of(to));
}

static bool has_state(const struct conversion *c, enum store_prefix_state state)
{
    struct store_prefix row;

    return store_prefix_of_key(group_store(giver_of(c)), job_prefix(&c->job), &row) && row.state == state;
}

/* --- Transitions -------------------------------------------------------------------------------------------------- */

static void end_order(struct conversion *c, struct iovec error)
{
    if (c->order.state == ORDER_RUNS) {
        c->order.state = ORDER_ENDED;
        c->order.ended_us = group_now_us(giver_of(c));
        (void)snprintf(c->order.error, sizeof c->order.error, "%.*s", (int)error.iov_len, (const char *)error.iov_base);
    }
}

static void enter(struct conversion *c, enum conversion_phase phase)
{
    assert(phase == PHASE_IDLE || phase > c->phase);
    c->phase = phase;
    c->workers.round++;
    memset(c->results, 0, sizeof c->results);
    if (phase == PHASE_IDLE && c->assignment != NULL) {
        assignment_release(c->assignment);
        c->assignment = NULL;
    }
    executor_schedule(group_executor(giver_of(c)));
}

/* Ends the attempt with `error`. After the commit point only the clean-up can fail, so the order still succeeds. */
static void fail(struct conversion *c, struct iovec error)
{
    if (c->phase != PHASE_IDLE) {
        c->rests_until_us = group_now_us(giver_of(c)) + REST_US;
        end_order(c, c->phase > PHASE_GIVE ? arg_of("") : error);
        enter(c, PHASE_IDLE);
    }
}

static void advance(struct conversion *c)
{
    const bool is_wanted = c->order.state == ORDER_RUNS;

    if (c->phase == PHASE_RELEASE || (c->phase == PHASE_CHECK && c->order.only_checks)) {
        end_order(c, arg_of(""));
        enter(c, PHASE_IDLE);
    } else if (c->phase == PHASE_MARK && strcmp(c->job.to, group_name(giver_of(c))) == 0) {
        enter(c, PHASE_UNMARK); /* the receiver has the prefix, and the real giver has lost its marker */
    } else if (c->phase == PHASE_MARK && has_state(c, STORE_PREFIX_AWAY)) {
        end_order(c, arg_of(STORE_CONVERSION_BUSY)); /* the next request finds out who has it */
        enter(c, PHASE_DROP);
    } else {
        enter(c, c->phase == PHASE_CLEARED && !is_wanted ? PHASE_UNMARK : c->phase + 1);
    }
}

/* --- Phases of the workers ---------------------------------------------------------------------------------------- */

static void replied_cb(void *ctx, const struct fanout_result *result)
{
    struct conversion *c = ctx;
    uint64_t *results = c->results[result->shard];

    executor_schedule(group_executor(giver_of(c)));
    if (result->outcome == FANOUT_STALE) {
        return;
    }
    if (!fanout_read_numbers(result, results, WORKER_RESULTS)) {
        fail(c, result->outcome == FANOUT_FAILED ? result->first.text : arg_of(ERROR_CONVERSION_LEADER));
    } else if (c->phase == PHASE_DRAIN && results[WORKER_TIME_MS] > c->job.frozen_ms) {
        c->job.frozen_ms = results[WORKER_TIME_MS];
    }
}

static void call_workers(struct conversion *c, uint64_t shards)
{
    char attempt[STORE_PREFIX_NUMBER_BYTES], phase[STORE_PREFIX_NUMBER_BYTES], frozen[STORE_PREFIX_NUMBER_BYTES];

    (void)snprintf(frozen, sizeof frozen, "%" PRIu64, c->job.frozen_ms);
    (void)snprintf(attempt, sizeof attempt, "%" PRIu64, c->job.attempt);
    (void)snprintf(phase, sizeof phase, "%u", (unsigned)c->phase);
    const struct iovec argv[] = {arg_of(WORKER_SERVICE), arg_of(attempt),       arg_of(phase), job_prefix(&c->job),
                                 arg_of(c->job.to),      arg_of(c->job.target), arg_of(frozen)};
    (void)fanout_send(&c->workers, c->shards, shards, argv, sizeof argv / sizeof *argv);
}

static uint64_t sum_of(const struct conversion *c, enum worker_result fact)
{
    uint64_t sum = 0;

    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        sum += c->results[shard][fact];
    }
    return sum;
}

/* Calls the workers that have not finished the phase. At its end, their slot counts must cover all slots. */
static void run_workers(struct conversion *c)
{
    uint64_t working = fanout_listed(c->shards) | fanout_bit(0);

    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        working &= c->results[shard][WORKER_IS_DONE] != 0 ? ~fanout_bit(shard) : UINT64_MAX;
    }
    if (working != 0) {
        call_workers(c, working & ~fanout_busy(&c->workers, c->shards));
    } else if (c->phase > PHASE_MARK && c->phase < PHASE_UNMARK &&
               (sum_of(c, WORKER_GIVER_SLOTS) != KEY_SLOTS ||
                (target_of(c, c->job.to) != NULL && sum_of(c, WORKER_RECEIVER_SLOTS) != KEY_SLOTS))) {
        fail(c, arg_of(STORE_PREFIX_SLOTS_MOVE));
    } else {
        advance(c);
    }
}

/* --- Phases of the coordinator ------------------------------------------------------------------------------------ */

static void commanded_cb(void *ctx, const struct reply_element *reply)
{
    struct conversion *c = ctx;
    const bool is_current = c->command_round == c->workers.round;

    c->command_round = 0;
    if (is_current && reply->kind != REPLY_INTEGER) {
        fail(c, reply->kind == REPLY_ERROR ? reply->text : arg_of(ERROR_CONVERSION_LEADER));
    } else if (is_current) {
        c->job.attempt = (uint64_t)reply->integer;
        advance(c);
    }
}

static void run_command(struct conversion *c, const char *action, uint64_t number)
{
    char text[STORE_PREFIX_NUMBER_BYTES];

    if (c->command_round != 0) {
        return;
    }
    (void)snprintf(text, sizeof text, "%" PRIu64, number);
    const struct iovec argv[] = {arg_of(STORE_CONVERT_COMMAND), arg_of(action), job_prefix(&c->job), arg_of(text),
                                 job_receiver(&c->job)};
    c->command_round = c->workers.round;
    if (!executor_call(group_executor(giver_of(c)), argv, 5, commanded_cb, c)) {
        c->command_round = 0;
        fail(c, arg_of(ERROR_STOPPING));
    }
}

static bool is_receiver(struct group *group, const struct store_marker *marker)
{
    return group_merges(group) ||
           (marker->receiver.iov_len > 0 && arg_equal(marker->receiver, arg_of(group_name(group))));
}

/* Returns the highest attempt in this prefix's markers, in receivers or in givers, or 0 if there is none. */
static uint64_t highest_attempt(struct node *node, struct iovec prefix, bool of_receivers)
{
    struct store_marker marker;
    uint64_t highest = 0;

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        for (unsigned cursor = 0; store_marker_next(group_store(group), &cursor, &marker);) {
            if (arg_equal(marker.prefix, prefix) && is_receiver(group, &marker) == of_receivers &&
                marker.attempt > highest) {
                highest = marker.attempt;
            }
        }
    }
    return highest;
}

static void run_giving(struct conversion *c)
{
    const char *error = ERROR_STOPPING;

    if (c->assignment == NULL) {
        const struct store_prefix row = {.prefix = job_prefix(&c->job), .group = arg_of(c->job.target)};
        c->assignment =
            assignment_start_held(giver_of(c), c->shards, &row, c->job.to,
                                  FREEZE_TIMEOUTS * replica_election_timeout_ms(group_replica(giver_of(c))));
    }
    if (c->assignment == NULL || (assignment_is_done(c->assignment, &error) && error[0] != '\0')) {
        fail(c, arg_of(answer_of_error(error, strlen(error)) == ANSWER_THAWED ? ERROR_GIVE_LATE : error));
    } else if (assignment_is_held(c->assignment) && c->phase == PHASE_GIVE) {
        assignment_resume(c->assignment);
    } else if (assignment_is_held(c->assignment) || assignment_is_done(c->assignment, &error)) {
        advance(c);
    }
}

static void iteration_end_cb(void *ctx)
{
    struct conversion *c = ctx;

    worker_iteration_end(c->worker);
    if (c->phase == PHASE_IDLE) {
        return;
    }
    if (!replica_is_leader(group_replica(giver_of(c))) || group_term(giver_of(c)) != c->term) {
        fail(c, arg_of(ERROR_CONVERSION_LEADER));
    } else if (c->phase > PHASE_FREEZE && c->phase < PHASE_GIVE && !has_state(c, STORE_PREFIX_FROZEN)) {
        fail(c, arg_of(ERROR_GIVE_LATE));
    } else if (c->phase == PHASE_CLAIM) {
        run_command(c, "claim", highest_attempt(shards_node(c->shards), job_prefix(&c->job), true));
    } else if (c->phase == PHASE_RELEASE) {
        run_command(c, "end", c->job.attempt);
    } else if (c->phase == PHASE_FREEZE || c->phase == PHASE_GIVE) {
        run_giving(c);
    } else {
        run_workers(c);
    }
}

/* --- Beginning ---------------------------------------------------------------------------------------------------- */

static void begin(struct conversion *c, struct iovec prefix, struct iovec to, enum conversion_phase phase)
{
    struct env *env = group_env(giver_of(c));

    enter(c, PHASE_IDLE);
    c->job = (struct conversion_job){.attempt = env->ops->random(env), .prefix_len = prefix.iov_len};
    memcpy(c->job.prefix, prefix.iov_base, prefix.iov_len);
    (void)snprintf(c->job.to, sizeof c->job.to, "%.*s", (int)to.iov_len, (const char *)to.iov_base);
    c->term = group_term(giver_of(c));
    enter(c, phase);
}

/* True if no giver has a marker for the prefix, and this group must clean up those of the receivers. That happens when
 * a giver was restored or recovered. */
static bool is_own_orphan(const struct conversion *c, struct iovec prefix)
{
    struct node *node = shards_node(c->shards);
    struct group *owner = node_group_of_key(node, prefix);

    return highest_attempt(node, prefix, false) == 0 &&
           (group_merges(owner) ? node_first_group(node) : owner) == giver_of(c);
}

static bool find_leftover(const struct conversion *c, struct store_marker *marker)
{
    struct node *node = shards_node(c->shards);

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        for (unsigned cursor = 0; store_marker_next(group_store(group), &cursor, marker);) {
            if (is_receiver(group, marker) ? group_is_current(group) && is_own_orphan(c, marker->prefix)
                                           : group == giver_of(c)) {
                return true;
            }
        }
    }
    return false;
}

static void tick_cb(void *ctx)
{
    struct conversion *c = ctx;
    struct group *giver = giver_of(c);
    struct store_marker marker;

    if (c->phase == PHASE_IDLE && !group_merges(giver) && !shards_is_further(c->shards) &&
        replica_is_leader(group_replica(giver)) && group_now_us(giver) >= c->rests_until_us &&
        find_leftover(c, &marker)) {
        begin(c, marker.prefix, marker.receiver, PHASE_CLAIM);
    }
}

/* --- Operators ---------------------------------------------------------------------------------------------------- */

static bool is_order(const struct order *order, const struct conversion_request *request)
{
    return arg_equal(job_prefix(&order->job), request->prefix) && strcmp(order->job.to, request->to) == 0 &&
           order->only_checks == request->only_checks;
}

bool conversion_knows(const struct conversion *c, const struct conversion_request *request)
{
    return (c->order.state == ORDER_RUNS ||
            (c->order.state == ORDER_ENDED && group_now_us(giver_of(c)) < c->order.ended_us + OUTCOME_US)) &&
           is_order(&c->order, request);
}

/* A check replaces any clean-up, which begins again afterwards. An attempt replaces that of its own prefix and
 * receiver. */
const char *conversion_start(struct conversion *c, const struct conversion_request *request)
{
    struct group *target = target_of(c, request->to);
    struct store_marker marker;

    if (conversion_knows(c, request)) {
        return NULL;
    }
    if (replica_feature_level(group_replica(giver_of(c))) < LEVEL_CONVERSION) {
        return "ERR there are keys with this prefix, and copying them needs feature level 9: upgrade all nodes, then "
               "run `lockstep upgrade`";
    }
    if (c->order.state == ORDER_RUNS ||
        (!request->only_checks &&
         (target == NULL || (find_leftover(c, &marker) &&
                             (!arg_equal(marker.prefix, request->prefix) ||
                              !arg_equal(marker.receiver, arg_of(group_merges(target) ? "" : request->to))))))) {
        return STORE_CONVERSION_BUSY;
    }
    begin(c, request->prefix, arg_of(request->to), PHASE_CHECK);
    (void)snprintf(c->job.target, sizeof c->job.target, "%s", request->only_checks ? "" : group_name(target));
    c->order = (struct order){.state = ORDER_RUNS, .job = c->job, .only_checks = request->only_checks};
    return NULL;
}

bool conversion_take_outcome(struct conversion *c, const struct conversion_request *request,
                             char text[STORE_CONVERSION_ERROR_MAX])
{
    static const char *const verbs[CONVERSION_PHASES] = {[PHASE_CHECK] = "checked",
                                                         [PHASE_CLEAR] = "of an earlier attempt dropped",
                                                         [PHASE_COPY] = "copied",
                                                         [PHASE_DROP] = "dropped from their old group"};

    if (!is_order(&c->order, request)) {
        (void)snprintf(text, STORE_CONVERSION_ERROR_MAX, STORE_CONVERSION_BUSY);
        return true;
    }
    if (c->order.state != ORDER_RUNS) {
        memcpy(text, c->order.error, sizeof c->order.error);
        c->order.state = ORDER_NONE;
        return true;
    }
    if (verbs[c->phase] != NULL) {
        (void)snprintf(text, STORE_CONVERSION_ERROR_MAX, "%" PRIu64 " keys %s", sum_of(c, WORKER_KEYS),
                       verbs[c->phase]);
    } else {
        (void)snprintf(text, STORE_CONVERSION_ERROR_MAX, "waiting for the other groups");
    }
    return false;
}

bool conversion_blocks(struct node *node, struct iovec prefix)
{
    struct store_marker marker;

    for (unsigned i = 0; i < node_groups(node); i++) {
        for (unsigned cursor = 0; store_marker_next(group_store(node_group(node, i)), &cursor, &marker);) {
            if (arg_begins_with(prefix, marker.prefix) || arg_begins_with(marker.prefix, prefix)) {
                return true;
            }
        }
    }
    return false;
}

/* --- The module --------------------------------------------------------------------------------------------------- */

static void stop_cb(void *ctx)
{
    fail(ctx, arg_of(ERROR_STOPPING));
}

bool conversion_attach(struct shards *shards)
{
    struct worker *worker = worker_attach(shards);
    struct conversion *c = worker != NULL ? calloc(1, sizeof *c) : NULL;

    if (c != NULL) {
        c->shards = shards;
        c->worker = worker;
        c->workers = (struct fanout){.ended = replied_cb, .ctx = c};
        c->module = (struct shards_module){
            .ctx = c, .any_iteration_end = iteration_end_cb, .tick = tick_cb, .stop = stop_cb, .free = free};
        shards_attach(shards, &c->module);
    }
    return c != NULL;
}

struct conversion *conversion_of(const struct shards *shards)
{
    return shards_find(shards, tick_cb);
}
