#include "cmd/lockstepd/executor/reads/local_read.h"

#include <assert.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/reads/indexes.h"
#include "consensus/plant.h"
#include "consensus/replica/write_times.h"
#include "store/slots.h"
#include "store/tier.h"

/* The minimum interval at which a follower asks the leader whether entries are committed. */
#define ASK_US 1000u
/* A measurement of the round trip to the leader is valid for this long. */
#define TRIP_AGE_US_MAX 1000000u

void executor_received(struct executor *ex, uint64_t index, const void *data, size_t len)
{
    pending_keys_add(&ex->local_reads.pending, ex->config.store, index, data, len);
    ex->local_reads.received = index;
    if (ex->cold.is_on) {
        (void)store_tier_prefetch_entry(ex->config.store, data, len, STORE_TIER_LATER);
    }
}

void executor_await_changes(struct executor *ex, bool on)
{
    assert(on || ex->local_reads.waiters > 0);
    if (on) {
        ex->local_reads.waiters++;
    } else {
        ex->local_reads.waiters--;
    }
}

void executor_installed(struct executor *ex, uint64_t index)
{
    (void)index;
    pending_keys_reset(&ex->local_reads.pending);
    recovery_installed(ex);
    in_doubt_installed(ex);
    exec_dataset_changed(ex);
    ex->writes.tick_ms = 0;
}

/* --- Which reads can be answered here ----------------------------------------------------------------------------- */

enum local_read_result { NO, NOW, WAIT, REFUSE };

/* The input and the results of the check whether a read can be answered locally. */
struct local_read {
    const struct exec_session *session;
    enum exec_read_mode mode;
    uint64_t stale_max_us;
    const struct store_request *in;
    uint64_t index;    /* for WAIT: the entry that must be applied first */
    uint64_t *counter; /* the statistic to increment if the read is answered here */
};

/* A stale read is allowed if this replica is known to have been up to date within the read's staleness bound. */
static enum local_read_result check_stale_read(struct executor *ex, struct local_read *read)
{
    const uint64_t fresh_us = replica_fresh_us(ex->replica);

    if (read->stale_max_us == 0 || PLANT(PLANT_STALE_UNBOUNDED) ||
        (fresh_us != 0 && exec_now_us(ex) - fresh_us <= read->stale_max_us &&
         !lock_age_exceeds(ex, read->in, read->stale_max_us))) {
        read->counter = &ex->stats.reads_stale;
        return NOW;
    }
    read->counter = &ex->stats.reads_too_stale;
    return REFUSE;
}

/* True if an entry that is received but not applied may change the result of the read. */
static bool overlaps_unapplied_write(struct executor *ex, const struct local_read *read, uint64_t applied,
                                     uint64_t received)
{
    struct store *store = ex->config.store;

    if (ex->work.kind == WORK_ENTRY) {
        return true;
    }
    store_select(store, read->in->database);
    const bool touched = pending_keys_touch(&ex->local_reads.pending, store, applied, received, read->in);
    store_select(store, 0);
    return touched;
}

static enum local_read_result check_local_read(struct executor *ex, struct local_read *read)
{
    const uint64_t applied = replica_applied(ex->replica);
    uint64_t received;

    /* Reads of cold values take memory, which a node that declines entries lacks. It takes no new grant either. */
    if (read->mode != EXEC_LINEARIZABLE &&
        (replica_reads_refused(ex->replica) || replica_declined_index(ex->replica) != 0)) {
        return NO;
    }
    if (read->mode == EXEC_STALE) {
        return check_stale_read(ex, read);
    }
    if (ex->ownership.is_sharded && sharding_is_locked(ex, read->session, read->in, read->mode)) {
        return NO;
    }
    /* If this node lacks a revision that the session has seen, the read is treated as linearizable, which covers every
     * acknowledged revision. The same holds in a sharded cluster, where the session may have seen the key at a later
     * owner of its slot. */
    if (read->mode == EXEC_SESSION && (!ex->ownership.is_sharded || PLANT(PLANT_SESSION_READ_SHARDED)) &&
        (store_revision(ex->config.store) >= read->session->revision || PLANT(PLANT_SESSION_UNCHECKED))) {
        read->counter = &ex->stats.reads_session;
        return NOW;
    }
    if (ex->stage == EXEC_RETIRED || ex->users_are_old || !replica_read_local(ex->replica, &received)) {
        return NO;
    }
    if (ex->reclaims.is_needed && reclaims_block_read(ex, read->in)) {
        return NO;
    }
    if (received > applied && overlaps_unapplied_write(ex, read, applied, received)) {
        read->index = received;
        read->counter = &ex->stats.reads_waited;
        return WAIT;
    }
    read->counter = &ex->stats.reads_local;
    return NOW;
}

static bool owns_keys(const struct executor *ex, const struct exec_session *s, const struct store_request *in,
                      unsigned *slot)
{
    *slot = sharding_find_slot(ex, in);
    return (!s->has_declined || PLANT(PLANT_DECLINED_OVERTAKEN)) && *slot != STORE_SEVERAL_SLOTS &&
           sharding_allow_read(ex, in, *slot) && !sharding_is_partial(ex, s, in) && ownership_allow_read(ex, in);
}

static inline bool answer_now(struct executor *ex, struct exec_session *s, const struct store_command *command,
                              const struct iovec *argv, unsigned argc, struct store_reply *reply, bool is_internal_read)
{
    const struct store_request in = {.command = command, .argv = argv, .argc = argc, .database = s->database};
    struct local_read read = {.session = s, .mode = s->mode, .stale_max_us = s->stale_max_us, .in = &in};
    const bool needs_check = ex->ownership.needs_check;
    unsigned slot = STORE_NO_SLOT;

    if (!list_empty(&s->queue) || ex->reads_wait || (needs_check && !owns_keys(ex, s, &in, &slot)) ||
        check_local_read(ex, &read) != NOW || indexes_prepare(ex, &in, 0) != STORE_QUERY_READY ||
        !read_execute(ex, s, &in, reply, is_internal_read)) {
        return false;
    }
    if (needs_check && !is_internal_read) {
        sharding_count(ex, &in, slot);
    }
    ++*read.counter;
    ex->stats.commands++;
    return true;
}

bool executor_read_local(struct executor *ex, struct exec_session *s, const struct store_command *command,
                         const struct iovec *argv, unsigned argc, struct store_reply *reply)
{
    return answer_now(ex, s, command, argv, argc, reply, false);
}

bool executor_read_internal(struct executor *ex, struct exec_session *s, const struct store_command *command,
                            const struct iovec *argv, unsigned argc, struct store_reply *reply)
{
    return answer_now(ex, s, command, argv, argc, reply, true);
}

void executor_prefetch(struct executor *ex, unsigned database, const struct iovec *keys, unsigned n)
{
    if (ex->work.kind != WORK_ENTRY) { /* a table may be half changed while an entry is being applied */
        store_prefetch(ex->config.store, database, keys, n);
    }
}

/* --- Reads that wait ---------------------------------------------------------------------------------------------- */

void local_reads_note_trip(struct local_reads *l, uint64_t sent_us, uint64_t now_us)
{
    if (sent_us <= now_us && (now_us - sent_us <= l->trip_us || now_us - l->trip_at_us > TRIP_AGE_US_MAX)) {
        l->trip_us = now_us - sent_us;
        l->trip_at_us = now_us;
    }
}

/* True if forwarding is quicker than waiting for the entries in flight, which take a round trip and a sync. It is not
 * if the session has waiting reads, since this read would have to wait for those first. */
static bool leader_is_quicker(const struct executor *ex, const struct exec_session *s)
{
    const struct local_reads *l = &ex->local_reads;
    const uint64_t sync_us = replica_commit_us_min(ex->replica);

    return sync_us >= ex->limits.slow_commit_us && s->away == 0 && route_leader(ex) != 0 &&
           (l->trip_us < sync_us || exec_now_us(ex) - l->trip_at_us > TRIP_AGE_US_MAX);
}

bool local_read_submit(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    struct local_read read = {.session = request->session,
                              .mode = (enum exec_read_mode)request->mode,
                              .stale_max_us = request->stale_max_us,
                              .in = in};
    const enum local_read_result result = check_local_read(ex, &read);

    if (result == WAIT && leader_is_quicker(ex, request->session)) {
        ex->stats.reads_diverted++;
        return false;
    }
    if (result == NO || !exec_keep_record(request, in)) {
        return false;
    }
    *read.counter += request->history.since == 0; /* a long query passes here again: count it once */
    if (result == REFUSE) {
        queue_refuse(request, ERROR_TOO_STALE);
        return true;
    }
    request->read.deadline_us = exec_now_us(ex) + (uint64_t)ex->config.election_timeout_ms * 500;
    read_wait(ex, request, EXEC_LOCAL, read.index);
    if (ex->cold.is_on) {
        cold_prefetch(ex, request, in);
    }
    if (result == WAIT) {
        replica_pull(ex->replica, read.index);
    }
    return true;
}

/* Asks the leader for its commit index. A follower asks only while clients wait for changes, or requests wait for
 * entries. The question goes out with the acknowledgement that the entry is on disk: that costs the leader least, and
 * the entry is rarely committed earlier. Under load each entry brings the commit index, so few questions are needed. */
void local_reads_ask_for_newest(struct executor *ex)
{
    struct local_reads *l = &ex->local_reads;
    const bool is_awaited = l->waiters > 0 || recovery_has_doubts(&ex->recovery) || !list_empty(&ex->queues.waiting);

    if (!is_awaited || l->received <= replica_applied(ex->replica) || l->received == l->asked ||
        replica_is_leader(ex->replica) || replica_stored(ex->replica) < l->received) {
        return;
    }
    const uint64_t now_us = exec_now_us(ex);
    if (now_us < l->asked_us + ASK_US) {
        executor_schedule_at(ex, l->asked_us + ASK_US);
        return;
    }
    l->asked = l->received;
    l->asked_us = now_us;
    replica_pull(ex->replica, l->received);
}
