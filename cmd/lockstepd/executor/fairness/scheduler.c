#include "cmd/lockstepd/executor/fairness/scheduler.h"

#include <assert.h>

#include "cmd/lockstepd/executor/internal.h"
#include "consensus/plant.h"
#include "consensus/replica/write_times.h"

/* A write that costs at most this is *cheap*. A turn takes further writes up to the same amount. */
#define QUANTUM_NS 50000u
/* The work of clients that have hung up counts this many times. */
#define HUNG_UP_WEIGHT 16u
/* How long contention lasts after two sessions have written, and after two users have. */
#define SESSIONS_US 10000000u
#define USERS_US 1000000u
/* The window without contention. It only limits how long the first write of another session waits. */
#define LONE_WINDOW_US 100000u

/* --- The window --------------------------------------------------------------------------------------------------- */

static void update_contention(struct scheduler *s, uint64_t now_us)
{
    if (s->other_session != 0) {
        s->until_us[CONTENTION_SESSIONS] = now_us + SESSIONS_US;
    }
    if (s->has_other_user) {
        s->until_us[CONTENTION_USERS] = now_us + USERS_US;
    }
    s->other_session = 0;
    s->has_other_user = false;
    s->contention = now_us < s->until_us[CONTENTION_USERS]      ? CONTENTION_USERS
                    : now_us < s->until_us[CONTENTION_SESSIONS] ? CONTENTION_SESSIONS
                                                                : CONTENTION_NONE;
}

/* Work that is being replicated delays nobody, so the window grows with the time of a commit. */
static void update_window(struct executor *ex)
{
    struct scheduler *s = &ex->scheduler;
    const uint64_t commit_us = replica_commit_us_min(ex->replica);

    update_contention(s, exec_now_us(ex));
    const uint64_t base_us = s->contention == CONTENTION_NONE ? LONE_WINDOW_US : ex->limits.window_us;
    s->window_ns =
        1000 * (s->contention == CONTENTION_USERS ? ex->limits.shared_window_us + commit_us : base_us + 2 * commit_us);
}

static bool has_capacity(const struct scheduler *s)
{
    return s->flying_ns < s->window_ns;
}

void scheduler_poll(struct executor *ex)
{
    struct scheduler *s = &ex->scheduler;

    if (s->flying_ns > 0) {
        update_window(ex);
    } else if (s->other_session != 0 || s->contention == CONTENTION_USERS) {
        update_contention(s, exec_now_us(ex));
    }
}

/* --- Admitting ---------------------------------------------------------------------------------------------------- */

static bool is_of_node(const struct exec_request *write)
{
    return write->session->is_internal || write->only_here;
}

/* The number of the batch that takes the next write, unless that one is full. */
static uint64_t next_batch(const struct executor *ex)
{
    return ex->writes.admission.batches + (ex->writes.open == NULL);
}

static struct share *writer_of(struct executor *ex, const struct exec_request *write)
{
    struct scheduler *s = &ex->scheduler;
    const bool is_first = s->session_id == 0;

    if (write->user.id != s->writer_id) {
        const uint64_t last = s->writer->usage.user;
        s->writer = shares_get(&s->shares, write->user);
        s->writer_id = write->user.id;
        s->has_other_user = s->has_other_user || (s->writer->usage.user != last && !is_first);
    }
    s->session_id = is_first ? write->session->id : s->session_id;
    scheduler_note_session(s, write->session);
    if (s->flying_ns == 0 || (s->has_other_user && s->contention < CONTENTION_USERS) ||
        (s->other_session != 0 && s->contention < CONTENTION_SESSIONS)) {
        update_window(ex);
    }
    return s->writer;
}

static void estimate(const struct scheduler *s, struct exec_request *write, const struct store_request *in,
                     uint64_t growth)
{
    write->cost = costs_estimate(&s->writer->costs, write, in, growth);
    if (s->contention == CONTENTION_USERS) { /* logging and sending a byte takes about a nanosecond */
        write->cost.ns += COST_BASE_NS + (uint32_t)store_request_bytes(in);
    }
}

/* Each user may pass the window with QUANTUM_NS of work in each commit. */
static bool take_allowance(const struct executor *ex, struct share *share, uint64_t ns)
{
    if (share->passed_batch <= ex->scheduler.ended_batch) {
        share->passed_batch = next_batch(ex);
        share->passed_ns = 0;
    }
    const bool fits = share->passed_ns + ns <= QUANTUM_NS;
    share->passed_ns += fits ? ns : 0;
    return fits;
}

/* True if the write passes a full window. While a write waits for scripts to run, no further script does. */
static bool overtakes(struct executor *ex, const struct exec_request *write, const struct store_request *in)
{
    const struct scheduler *s = &ex->scheduler;
    const struct exec_session *session = write->session;

    if (s->next != NULL && batch_needs_speculation(write, in)) {
        return false;
    }
    return write->cost.ns == 0 || (!session->has_hung_up && take_allowance(ex, s->writer, write->cost.ns));
}

bool scheduler_admit(struct executor *ex, struct exec_request *write, const struct store_request *in, uint64_t growth)
{
    struct scheduler *s = &ex->scheduler;

    if (is_of_node(write)) {
        write->cost = (struct exec_cost){.slot = EXEC_NO_COST_SLOT};
        return true;
    }
    struct share *share = writer_of(ex, write);
    estimate(s, write, in, growth);
    if (write->session == s->turn) {
        if (s->turn_ns > 0 && (s->turn_ns >= QUANTUM_NS || write->cost.ns > QUANTUM_NS || !has_capacity(s))) {
            return false;
        }
        s->turn_ns += write->cost.ns > COST_BASE_NS ? write->cost.ns : COST_BASE_NS;
    } else if (scheduler_has_backlog(s) || !has_capacity(s)) {
        if (!overtakes(ex, write, in)) {
            return false;
        }
        write->cost.ns = 0; /* such writes must not fill the window, or those that wait would never get a turn */
        if (s->contention == CONTENTION_USERS && s->costly != share) {
            share_waited(share, s->flying_ns, s->costly, exec_now_us(ex));
        }
    }
    s->costly = write->cost.ns > QUANTUM_NS || s->costly == NULL ? share : s->costly;
    share->batch = next_batch(ex);
    share->usage.work_ns += COST_BASE_NS;
    return true;
}

enum exec_outcome scheduler_await_scripts(struct executor *ex, struct exec_request *write,
                                          const struct store_request *in)
{
    if (is_of_node(write)) {
        return EXEC_NOT_READY;
    }
    (void)writer_of(ex, write);
    estimate(&ex->scheduler, write, in, 0);
    return EXEC_QUEUED;
}

void scheduler_learn(struct executor *ex, const struct exec_request *write, uint64_t ns)
{
    struct scheduler *s = &ex->scheduler;
    struct share *share = write->user.id == s->writer_id ? s->writer : shares_find(&s->shares, write->user);

    if (share != NULL && write->cost.slot != EXEC_NO_COST_SLOT) {
        costs_learn(&share->costs, write->cost.slot, ns);
        share->usage.work_ns += ns;
    }
}

/* --- Waiting ------------------------------------------------------------------------------------------------------ */

static struct lane *lane_of(const struct exec_session *session)
{
    return LIST_OWNER(session->flow.queue, struct lane, sessions);
}

static struct exec_session *first_of(const struct lane *lane)
{
    return LIST_OWNER(lane->sessions.first, struct exec_session, flow);
}

static uint64_t weigh(const struct scheduler *s, const struct lane *lane, uint64_t ns)
{
    return lane == &s->hung_up ? (ns + QUANTUM_NS) * HUNG_UP_WEIGHT : ns;
}

/* A lane waits with the write of its first session. */
static void update_lane(struct scheduler *s, struct lane *lane)
{
    if (lane->sessions.first == NULL) {
        fair_queue_remove(&lane->flow);
    } else {
        fair_queue_put(&s->users, &lane->flow, weigh(s, lane, first_of(lane)->queued->cost.ns));
    }
}

static void enter_lane(struct scheduler *s, struct exec_session *session)
{
    struct lane *lane = session->has_hung_up ? &s->hung_up : &shares_get(&s->shares, session->queued->user)->lane;

    fair_queue_put(&lane->sessions, &session->flow, session->queued->cost.ns);
    if (first_of(lane) == session) {
        update_lane(s, lane);
    }
}

static void leave_lane(struct scheduler *s, struct exec_session *session)
{
    struct lane *lane = lane_of(session);
    const bool was_first = first_of(lane) == session;

    fair_queue_remove(&session->flow);
    if (was_first) {
        update_lane(s, lane);
    }
}

void scheduler_enter(struct exec_request *write, uint64_t now_us)
{
    struct exec_session *session = write->session;
    struct scheduler *s = &session->executor->scheduler;

    assert(session->queued == NULL);
    session->queued = write;
    session->queued_us = now_us;
    if (session != s->turn) { /* serve_one does it after it has charged the session */
        enter_lane(s, session);
    }
}

void scheduler_leave(struct exec_session *session)
{
    struct scheduler *s = &session->executor->scheduler;

    leave_lane(s, session);
    session->queued = NULL;
    s->next = s->next == session ? NULL : s->next;
}

void scheduler_hang_up(struct exec_session *session)
{
    struct scheduler *s = &session->executor->scheduler;

    session->has_hung_up = true;
    if (session->queued != NULL) {
        leave_lane(s, session);
        enter_lane(s, session);
    }
}

/* --- Turns -------------------------------------------------------------------------------------------------------- */

static void serve_one(struct executor *ex, struct exec_session *session, uint64_t now_us)
{
    struct scheduler *s = &ex->scheduler;
    struct exec_request *write = session->queued;
    struct lane *lane = lane_of(session);
    struct share *share = shares_find(&s->shares, write->user);

    if (share != NULL && !session->has_hung_up) {
        share_waited(share, (now_us - session->queued_us) * 1000, s->costly, now_us);
    }
    session->progress_us = s->served_us = now_us;
    scheduler_leave(session);
    s->turn = session;
    s->turn_ns = 0;
    route_from(ex, write);
    s->turn = NULL;
    if (!PLANT(PLANT_TURN_IS_FREE)) {
        fair_queue_charge(&session->flow, s->turn_ns);
    }
    fair_queue_charge(&lane->flow, weigh(s, lane, s->turn_ns));
    if (session->queued != NULL) {
        enter_lane(s, session);
        s->next = s->turn_ns == 0 ? session : NULL;
    }
    update_lane(s, lane);
}

/* The scripts for which `next` waits were admitted before any other waiting write, so holding its turn costs the others
 * little. Without that, a stream of scripts would starve it. */
bool scheduler_is_due(const struct executor *ex)
{
    const struct scheduler *s = &ex->scheduler;

    return scheduler_has_backlog(s) &&
           (route_leader(ex) != ex->config.id ||
            (s->next != NULL ? !admission_awaits_scripts(&ex->writes.admission) : has_capacity(s)));
}

void scheduler_serve(struct executor *ex)
{
    const struct scheduler *s = &ex->scheduler;
    const uint64_t now_us = exec_now_us(ex);

    while (scheduler_is_due(ex)) {
        serve_one(ex, s->next != NULL ? s->next : first_of(LIST_OWNER(s->users.first, struct lane, flow)), now_us);
    }
}

bool scheduler_is_advancing(const struct executor *ex, uint64_t us)
{
    return exec_now_us(ex) - ex->scheduler.served_us < us;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

bool scheduler_init(struct executor *ex)
{
    struct scheduler *s = &ex->scheduler;

    s->window_ns = UINT64_C(1000) * ex->limits.window_us;
    if (!shares_init(&s->shares)) {
        return false;
    }
    s->writer = s->shares.all[0];
    s->writer_id = UINT64_MAX - 1; /* no user's: ids are odd or 0 */
    return true;
}

void scheduler_fini(struct executor *ex)
{
    assert(!scheduler_has_backlog(&ex->scheduler));
    assert(ex->scheduler.flying_ns == 0);
    shares_fini(&ex->scheduler.shares);
}
