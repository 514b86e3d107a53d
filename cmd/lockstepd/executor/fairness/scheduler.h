/* Inside the executor: shares the leader's time fairly, first among users and then among the connections of a user.
 *
 * Every node applies what is logged, in the order of the log. So a write waits for all work that was logged before it,
 * and fairness is decided before logging. The leader keeps only a small *window* of estimated work (costs.h) in
 * flight. A write that finds the window or the queue of batches full is parked in its session with EXEC_QUEUED, and the
 * session's later requests behind it. When entries are applied, the waiting sessions get *turns* by fair queueing
 * (util/fair_queue.h).
 *
 *   the write                                      what happens
 *   is the node's own                              it passes
 *   follows waiting reads that cost milliseconds   it waits until they are answered, instead of piggybacking them
 *   is trivial, and one user writes                it passes: the limits on bytes bound such work
 *   fits into the window, and nobody waits         it passes, and counts in the window
 *   is cheap                                       it passes, up to a small allowance for each user and commit
 *   otherwise                                      it waits for its session's turn */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_SCHEDULER_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_FAIRNESS_SCHEDULER_H

#include "cmd/lockstepd/executor/fairness/shares.h"
#include "cmd/lockstepd/executor/queue.h"

/* Says who has written recently. The higher the contention, the smaller the window. */
enum contention {
    CONTENTION_NONE,
    CONTENTION_SESSIONS,
    CONTENTION_USERS,    /* from here on, trivial writes count in the window */
    CONTENTION_FREQUENT, /* users alternate so often that another one is about to write */
    CONTENTIONS
};

struct scheduler {
    /* public: batch.c keeps them */
    uint64_t flying_ns;   /* estimated work of the batches that are not applied yet */
    uint64_t ended_batch; /* the newest batch that has been applied, or never will be */
    /* public, read only */
    uint64_t failovers; /* how often this node has stopped leading other than by a handover */
    /* private */
    bool leads;
    bool has_replies; /* an entry was applied in this loop iteration. Its replies go out before further turns begin */
    bool has_yielded; /* `has_replies` was set in the last iteration, so it is not set in this one */
    uint64_t window_ns, commit_us;
    enum contention contention;
    uint64_t until_us[CONTENTIONS]; /* when each kind of contention ends */
    uint64_t writer_id;             /* exec_user.id of the last write */
    struct share *writer;           /* the share of that user */
    uint64_t session_id;            /* the session of the last write, or 0 if there was none */
    uint64_t other_session;         /* not 0 if `session_id` has changed since the window was set */
    struct share *costly;           /* the share of the last write that was not cheap */
    struct fair_queue users;        /* the lanes in which sessions wait */
    struct exec_session *turn;      /* the session that is being served */
    uint64_t turn_ns;               /* the work that this session has been given */
    uint64_t served_us;             /* when a session last had a turn */
    struct shares shares;
    uint64_t cpu_us, cpu_read_us; /* the thread's CPU time, and when that was read */
};

/* Returns true on success, or false if memory runs out. */
bool scheduler_init(struct executor *ex);
void scheduler_fini(struct executor *ex);

static inline void scheduler_note_session(struct scheduler *scheduler, const struct exec_session *session)
{
    scheduler->other_session |= scheduler->session_id ^ session->id;
    scheduler->session_id = session->id;
}

/* True if the write passes without counting in the window. This is the quick form of scheduler_admit. */
static inline bool scheduler_passes(struct scheduler *scheduler, struct exec_request *write, uint64_t growth)
{
    if (scheduler->contention >= CONTENTION_USERS || write->user.id != scheduler->writer_id ||
        write->session->is_internal || !costs_is_trivial(&scheduler->writer->costs, write->command, growth) ||
        !list_empty(&write->session->reads)) {
        return false;
    }
    scheduler_note_session(scheduler, write->session);
    write->cost = (struct exec_cost){.slot = (uint16_t)(write->command - scheduler->writer->costs.first)};
    scheduler->writer->usage.work_ns += COST_BASE_NS;
    return true;
}
/* Sets the write's cost, given the bound on its growth. Returns why to park it, or EXEC_UNDECIDED. */
enum exec_outcome scheduler_admit(struct executor *ex, struct exec_request *write, const struct store_request *input,
                                  uint64_t growth);
/* Returns the estimated work at which a batch is full. One batch is replicated while another is applied. */
static inline uint64_t scheduler_batch_ns(const struct scheduler *scheduler)
{
    return scheduler->window_ns / 2;
}
/* Call when a request has run at the leader. `counted_ns` is its cost by a count of its work, and `timed_ns` its cost
 * by the clock, or 0 if it was not timed. */
void scheduler_learn(struct executor *ex, const struct exec_request *request, uint64_t counted_ns, uint64_t timed_ns);
/* The thread's CPU time, given the time on the executor's clock. */
uint64_t scheduler_cpu_us(struct executor *ex, uint64_t now_us);
/* Call these around a request that runs on the work stack of the leader (work/work.h). */
struct cost_probe {
    uint64_t work_ns, began_us;
};
struct cost_probe scheduler_probe(struct executor *ex, const struct exec_request *request);
void scheduler_measure(struct executor *ex, const struct exec_request *request, struct cost_probe probe);
/* Sets the cost of a read that is about to wait at the leader. */
void scheduler_estimate_read(const struct scheduler *scheduler, struct exec_request *read);

/* queue.c calls these when a session begins to wait for a turn with this request, and when it stops waiting. */
void scheduler_enter(struct exec_request *write, uint64_t now_us);
void scheduler_leave(struct exec_session *session);

/* Call after this node's role has changed. */
void scheduler_role_changed(struct executor *ex);
/* Call it once in each loop iteration. */
void scheduler_poll(struct executor *ex);
/* Call after an entry of this leader was applied, and when the replies of the loop iteration have been sent. */
static inline void scheduler_applied(struct scheduler *scheduler)
{
    scheduler->has_replies = !scheduler->has_yielded;
}
static inline void scheduler_replies_sent(struct scheduler *scheduler)
{
    scheduler->has_yielded = scheduler->has_replies;
    scheduler->has_replies = false;
}
/* True if sessions wait, and scheduler_serve would let some go on. */
bool scheduler_is_due(const struct executor *ex);
/* Give sessions their turns until the window is full. If this node does not lead, all of them are routed again. */
void scheduler_serve(struct executor *ex);
static inline bool scheduler_has_backlog(const struct scheduler *scheduler)
{
    return scheduler->users.first != NULL;
}
/* True if a session had a turn in the last `us`. */
bool scheduler_is_advancing(const struct executor *ex, uint64_t us);

#endif
