#include "cmd/lockstepd/executor/fairness/scheduler.h"

#include <assert.h>

#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"
#include "consensus/plant.h"
#include "consensus/replica/write_times.h"

/* A write that costs at most this is *cheap*. A turn takes further writes up to the same amount. */
#define QUANTUM_NS 50000u
/* An estimate may be far too high, so turns count at most this much of it. The rest of the real cost counts later. */
#define TURN_NS_MAX 2000000u
/* Reading the thread's CPU time is a system call, so the wall clock stands in for it for this long. */
#define CPU_READ_US 200u
/* A write piggybacks reads up to this cost, plus the time of the commit that waiting for them may take. */
#define READS_NS_MAX 2000000u
/* How long contention lasts after two sessions have written, and after two users have. */
#define SESSIONS_US 10000000u
#define USERS_US 1000000u
/* A user is *frequent* if it resumes writing after other users twice within FREQUENT_US plus FREQUENT_COMMITS commit
 * times. It is then expected to write again within the same time. */
#define FREQUENT_US 25000u
#define FREQUENT_COMMITS 4u
/* The window without contention. It only limits how long the first write of another session waits. */
#define LONE_WINDOW_US 100000u

/* --- The window --------------------------------------------------------------------------------------------------- */

static void update_contention(struct scheduler *s, uint64_t now_us)
{
    if (s->other_session != 0) {
        s->until_us[CONTENTION_SESSIONS] = now_us + SESSIONS_US;
    }
    s->other_session = 0;
    s->contention = CONTENTION_FREQUENT;
    while (s->contention > CONTENTION_NONE && now_us >= s->until_us[s->contention]) {
        s->contention--;
    }
}

/* Work that is being replicated delays nobody, so the window grows with the time of a commit. */
static void update_window(struct executor *ex)
{
    struct scheduler *s = &ex->scheduler;
    const uint64_t commit_us = replica_commit_us_min(ex->replica);

    s->commit_us = commit_us;
    update_contention(s, exec_now_us(ex));
    const uint64_t base_us = s->contention == CONTENTION_NONE ? LONE_WINDOW_US : ex->limits.window_us;
    s->window_ns = 1000 * (s->contention == CONTENTION_FREQUENT ? ex->limits.shared_window_us + commit_us
                                                                : base_us + 2 * commit_us);
}

static bool has_capacity(const struct executor *ex)
{
    return ex->scheduler.flying_ns < ex->scheduler.window_ns && !writes_are_full(ex);
}

void scheduler_poll(struct executor *ex)
{
    struct scheduler *s = &ex->scheduler;

    if (s->flying_ns > 0) {
        update_window(ex);
    } else if (s->other_session != 0 || s->contention >= CONTENTION_USERS) {
        update_contention(s, exec_now_us(ex));
    }
}

/* --- Admitting ---------------------------------------------------------------------------------------------------- */

static uint64_t turn_cost(const struct exec_request *write)
{
    return write->cost.ns < COST_BASE_NS ? COST_BASE_NS : write->cost.ns < TURN_NS_MAX ? write->cost.ns : TURN_NS_MAX;
}

/* The number of the batch that takes the next write, unless that one is full. */
static uint64_t next_batch(const struct executor *ex)
{
    return ex->writes.admission.batches + (ex->writes.open == NULL);
}

/* Call when a write of s->writer follows one of another user. */
static void note_other_user(struct executor *ex)
{
    struct scheduler *s = &ex->scheduler;
    const uint64_t now_us = exec_now_us(ex), soon_us = FREQUENT_US + FREQUENT_COMMITS * s->commit_us;
    const bool is_frequent = now_us < s->writer->resumed_us + soon_us;

    s->writer->resumed_us = now_us;
    s->until_us[CONTENTION_USERS] = now_us + USERS_US;
    s->until_us[CONTENTION_FREQUENT] = is_frequent ? now_us + soon_us : s->until_us[CONTENTION_FREQUENT];
    if (s->contention < (is_frequent ? CONTENTION_FREQUENT : CONTENTION_USERS)) {
        update_window(ex);
    }
}

static struct share *writer_of(struct executor *ex, const struct exec_request *write)
{
    struct scheduler *s = &ex->scheduler;
    const bool is_first = s->session_id == 0;

    if (write->user.id != s->writer_id) {
        const struct share *last = s->writer;
        s->writer = shares_get(&s->shares, write->user);
        s->writer_id = write->user.id;
        if (s->writer != last && !is_first) {
            note_other_user(ex);
        }
    }
    s->session_id = is_first ? write->session->id : s->session_id;
    scheduler_note_session(s, write->session);
    if (s->other_session != 0 && s->contention < CONTENTION_SESSIONS) {
        update_window(ex);
    }
    return s->writer;
}

/* The cost of the reads that a write of the session would piggyback. */
static uint64_t reads_ns(const struct exec_session *session)
{
    uint64_t ns = 0;

    for (const struct list *l = session->reads.next; l != &session->reads; l = l->next) {
        ns += LIST_OWNER(l, struct exec_request, link)->cost.ns;
    }
    return ns;
}

static void estimate(const struct executor *ex, struct exec_request *write, const struct store_request *in,
                     uint64_t growth, uint64_t more_ns)
{
    write->cost = costs_of_write(&ex->scheduler.writer->costs, in, growth);
    if (ex->scheduler.contention >= CONTENTION_USERS || writes_are_full(ex)) {
        more_ns += COST_BASE_NS + store_request_bytes(in); /* logging and sending a byte takes about a nanosecond */
    }
    write->cost.ns = costs_saturate(write->cost.ns + more_ns);
}

/* True if `ns` fits the user's allowance, which is then charged. Each user may bypass the window with QUANTUM_NS of
 * work per commit. */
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

/* True if the write may bypass a full window. */
static bool overtakes(struct executor *ex, const struct exec_request *write)
{
    return write->cost.ns == 0 || take_allowance(ex, ex->scheduler.writer, write->cost.ns);
}

enum exec_outcome scheduler_admit(struct executor *ex, struct exec_request *write, const struct store_request *in,
                                  uint64_t growth)
{
    struct scheduler *s = &ex->scheduler;

    if (exec_is_of_node(write)) {
        return EXEC_UNDECIDED;
    }
    struct share *share = writer_of(ex, write);
    const uint64_t piggybacked_ns = reads_ns(write->session);
    assert(share != NULL);
    if (piggybacked_ns > READS_NS_MAX + s->commit_us * 1000) {
        return EXEC_AFTER_READS;
    }
    estimate(ex, write, in, growth, piggybacked_ns + (write->write.is_measured ? COST_MEASURED_NS : 0));
    if (s->flying_ns == 0 && write->cost.ns > 0) {
        update_window(ex); /* scheduler_poll does so only while work is in flight */
    }
    const bool passes = write->history.has_had_turn && write->session != s->turn;
    write->history.has_had_turn = false;
    if (passes) {
        write->cost.is_exempt = true;
    } else if (write->session == s->turn) {
        if (s->turn_ns > 0 && (s->turn_ns >= QUANTUM_NS || write->cost.ns > QUANTUM_NS || !has_capacity(ex))) {
            return EXEC_QUEUED;
        }
        s->turn_ns += turn_cost(write);
    } else if (scheduler_has_backlog(s) || !has_capacity(ex)) {
        if (!overtakes(ex, write)) {
            return EXEC_QUEUED;
        }
        /* Such writes must not fill the window, or waiting writes would never get a turn. */
        write->cost.is_exempt = true;
        if (s->contention >= CONTENTION_USERS && s->costly != share) {
            share_waited(share, s->flying_ns, s->costly, exec_now_us(ex));
        }
    }
    s->costly = exec_cost_in_window_ns(write->cost) > QUANTUM_NS || s->costly == NULL ? share : s->costly;
    share->batch = next_batch(ex);
    share->usage.work_ns += COST_BASE_NS;
    return EXEC_UNDECIDED;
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

/* Queues the lane at the cost of its first session's write, or dequeues it if it has no session. */
static void update_lane(struct scheduler *s, struct lane *lane)
{
    if (lane->sessions.first == NULL) {
        fair_queue_remove(&lane->flow);
    } else {
        fair_queue_put(&s->users, &lane->flow, turn_cost(first_of(lane)->queued));
    }
}

static void enter_lane(struct scheduler *s, struct exec_session *session)
{
    struct lane *lane = &shares_get(&s->shares, session->queued->user)->lane;

    fair_queue_put(&lane->sessions, &session->flow, turn_cost(session->queued));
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
}

/* --- Learning ----------------------------------------------------------------------------------------------------- */

static struct share *share_of(const struct scheduler *s, const struct exec_request *request)
{
    return request->user.id == s->writer_id ? s->writer : shares_find(&s->shares, request->user);
}

void scheduler_estimate_read(const struct scheduler *s, struct exec_request *read)
{
    const struct share *share = share_of(s, read);

    read->cost = costs_of_read(&(share != NULL ? share : s->shares.all[0])->costs, read->command);
}

/* Charge a session that has waited, and its user, for work beyond its turn. */
static void charge(struct scheduler *s, struct exec_session *session, uint64_t ns)
{
    struct lane *lane = lane_of(session);

    fair_queue_charge(&session->flow, ns);
    fair_queue_charge(&lane->flow, ns);
    if (session->queued != NULL) {
        fair_queue_put(&lane->sessions, &session->flow, turn_cost(session->queued));
    }
    update_lane(s, lane);
}

void scheduler_learn(struct executor *ex, const struct exec_request *request, uint64_t counted_ns, uint64_t timed_ns)
{
    struct share *share = share_of(&ex->scheduler, request);
    const uint64_t ns = timed_ns > counted_ns ? timed_ns : counted_ns;

    if (share == NULL || request->cost.slot == EXEC_NO_COST_SLOT) {
        return;
    }
    costs_learn(&share->costs, request->cost.slot, ns);
    share->usage.work_ns += ns;
    if (ns > TURN_NS_MAX && request->session->flow.queue != NULL) {
        charge(&ex->scheduler, request->session, ns - TURN_NS_MAX);
    }
}

uint64_t scheduler_cpu_us(struct executor *ex, uint64_t now_us)
{
    struct scheduler *s = &ex->scheduler;

    if (ex->config.cpu_us != NULL && now_us >= s->cpu_read_us + CPU_READ_US) {
        s->cpu_us = ex->config.cpu_us();
        s->cpu_read_us = now_us;
    }
    return s->cpu_us + saturating_sub(now_us, s->cpu_read_us);
}

/* A clock that stands still while the work is paused. */
static uint64_t work_clock_us(struct executor *ex)
{
    return saturating_sub(scheduler_cpu_us(ex, exec_now_us(ex)), ex->work.paused_us);
}

struct cost_probe scheduler_probe(struct executor *ex, const struct exec_request *request)
{
    return (struct cost_probe){.work_ns = store_work_ns(ex->config.store),
                               .began_us = request->cost.ns >= COST_TRIVIAL_NS ? work_clock_us(ex) : 0};
}

void scheduler_measure(struct executor *ex, const struct exec_request *request, struct cost_probe probe)
{
    const uint64_t work_ns = store_work_ns(ex->config.store);
    const uint64_t counted_ns = work_ns > probe.work_ns ? work_ns - probe.work_ns : 0;

    /* A write that was estimated as trivial, and turned out to be so, needs no new estimate. */
    if (counted_ns >= COST_TRIVIAL_NS || request->cost.ns > 0) {
        const bool is_timed = request->cost.ns >= COST_TRIVIAL_NS && counted_ns >= COST_TRIVIAL_NS;
        const uint64_t timed_ns = is_timed ? saturating_sub(work_clock_us(ex), probe.began_us) * 1000 : 0;
        scheduler_learn(ex, request, counted_ns, timed_ns);
    }
}

/* --- Turns -------------------------------------------------------------------------------------------------------- */

static void serve_one(struct executor *ex, struct exec_session *session, uint64_t now_us)
{
    struct scheduler *s = &ex->scheduler;
    struct exec_request *write = session->queued;
    struct lane *lane = lane_of(session);
    struct share *share = shares_find(&s->shares, write->user);

    if (share != NULL) {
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
    fair_queue_charge(&lane->flow, s->turn_ns);
    if (session->queued != NULL) {
        enter_lane(s, session);
    }
    update_lane(s, lane);
}

bool scheduler_is_due(const struct executor *ex)
{
    const struct scheduler *s = &ex->scheduler;

    return scheduler_has_backlog(s) && (route_leader(ex) != ex->config.id || (has_capacity(ex) && !s->has_replies));
}

void scheduler_serve(struct executor *ex)
{
    const struct scheduler *s = &ex->scheduler;
    const uint64_t now_us = exec_now_us(ex);

    while (scheduler_is_due(ex)) {
        serve_one(ex, first_of(LIST_OWNER(s->users.first, struct lane, flow)), now_us);
        route_advance(ex); /* a session that waited for this one competes for the next turn */
    }
}

bool scheduler_is_advancing(const struct executor *ex, uint64_t us)
{
    return exec_now_us(ex) - ex->scheduler.served_us < us;
}

/* Counts a failover if this node has lost its leadership while it gave no turns, as when it is cut off or stalled. An
 * orderly handover does not count, since sessions get turns until then. */
void scheduler_role_changed(struct executor *ex)
{
    struct scheduler *s = &ex->scheduler;
    const bool leads = replica_leader(ex->replica) == ex->config.id;

    s->failovers += s->leads && !leads && !scheduler_is_advancing(ex, ex->config.election_timeout_ms * UINT64_C(500));
    s->leads = leads;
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
    s->writer_id = UINT64_MAX - 1; /* this matches no user, since ids are odd or 0 */
    return true;
}

void scheduler_fini(struct executor *ex)
{
    assert(!scheduler_has_backlog(&ex->scheduler));
    assert(ex->scheduler.flying_ns == 0);
    shares_fini(&ex->scheduler.shares);
}
