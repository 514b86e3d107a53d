/* Drives libraft through its step API.
 *
 * This file must keep the following rules when it calls `raft_step`. The packaged library is compiled without
 * assertions, so breaking a rule corrupts data silently.
 *
 * 1. Term and vote first. handle_update() begins to save them before it does anything else. They are durable before
 *    an entry of that term is written, and before a message of this or a later update leaves (election/votes.h). The
 *    node refuses to start if the log holds a higher term than the slots, or if the two slots contradict each other
 *    (wal/slots.c).
 * 2. RAFT_PERSISTED names index and term of an entry that is on disk and still in the log. The WAL reports the highest
 *    such entry (wal/wal.h). log.c checks the term again, and never reports an index twice.
 * 3. Configuration entries. A received AppendEntries is given to libraft in parts, so that each RAFT_CHANGE is the
 *    first entry of its part (receive_append.c). RAFT_CONFIGURATION is sent when a change commits (apply.c). A server
 *    can't campaign if its newest configuration gives it no vote. Suppose that only the demoted voter has
 *    the entry that demotes it. Then it can't campaign, and it refuses its vote to the others, whose logs lack the
 *    entry: nobody could be elected. So that voter gets the entry only after it is committed (replicate.c).
 * 4. Sole voter. If this node is the only voter in its newest configuration, it durably raises its term by one and
 *    votes for itself before RAFT_START. So a crash can't lead to two logs of one term. It does the same before
 *    RAFT_TIMEOUT as a follower. A node with a vote floor does neither: its configuration may be outdated.
 * 5. Barrier. If an update makes this node leader and no entry of its term is in the log, replica_advance() submits
 *    RAFT_BARRIER. Nothing is proposed or confirmed before an entry of this term is applied.
 * 6. Votes. Pre-vote is on, and the env seeds libraft's random numbers. Vote results are dropped unless this node is a
 *    candidate. The refusal of a pre-vote names the voter's term (election_vote.c, send.c).
 * 7. Capacity. The capacity check of libraft is off (threshold 0). replica_propose() itself refuses client writes when
 *    free disk space is below the reserve.
 * 8. Messages. Entries are filled in when they are sent (replicate.c). The clock is read again before the time is
 *    compared with raft_timeout().
 * 9. Taking a snapshot. RAFT_SNAPSHOT is reported when the snapshot file is durable and the log is persisted up to its
 *    index. It carries the configuration at that index. Only then may the log before that index be dropped
 *    (snapshot/compaction.c).
 * 10. Starting from a snapshot. libraft gets the snapshot's configuration, and a log that begins at most one entry
 *     after the snapshot (start.c).
 * 11. Installing a snapshot. RAFT_INSTALL_SNAPSHOT is sent only when the file is complete, verified and synced, and its
 *     dataset is loaded. RAFT_PERSISTED_SNAPSHOT follows before any other event (snapshot/install.c).
 * 12. RAFT_TRANSFER is sent when the successor has confirmed the last entry (transfer.c).
 * 13. raft_step is never called from inside the handling of another step. replica_advance() loops instead. */
#include <assert.h>
#include <stdlib.h>

#include "consensus/replica/core_overrides.h"
#include "consensus/replica/core_step.h"
#include "consensus/messages/send.h"

static_assert((int)WAL_COMMAND == (int)RAFT_COMMAND, "entry types are the core's");
static_assert((int)WAL_BARRIER == (int)RAFT_BARRIER, "entry types are the core's");
static_assert((int)WAL_CHANGE == (int)RAFT_CHANGE, "entry types are the core's");
static_assert((int)CORE_DOWN == (int)RAFT_UNAVAILABLE, "roles are the core's");
static_assert((int)CORE_FOLLOWER == (int)RAFT_FOLLOWER, "roles are the core's");
static_assert((int)CORE_CANDIDATE == (int)RAFT_CANDIDATE, "roles are the core's");
static_assert((int)CORE_LEADER == (int)RAFT_LEADER, "roles are the core's");

/* libraft bounds what is in flight to a follower by the number of entries, which would be far too few for a follower
 * in another region. replicate.c bounds it by bytes instead. */
#define ENTRIES_IN_FLIGHT (1u << 30)

bool replica_core_open(struct replica *r)
{
    struct core_private *core = calloc(1, sizeof *core);

    if (core == NULL) {
        return false;
    }
    if (raft_init(&core->raft, NULL, NULL, r->config.id, "self") != 0) {
        free(core);
        return false;
    }
    r->core.private = core;
    replica_core_disable_tracer(r);
    raft_seed(&core->raft, (unsigned)r->env->ops->random(r->env));
    raft_set_pre_vote(&core->raft, true);
    replica_core_set_timeouts(r);
    raft_set_max_inflight_entries(&core->raft, ENTRIES_IN_FLIGHT);
    return true;
}

void replica_core_set_timeouts(struct replica *r)
{
    if (r->core.private == NULL) {
        return; /* the log is being recovered */
    }
    struct raft *raft = &core_private(r)->raft;
    const unsigned timeout_ms = r->timeouts.promise_ms;
    if (timeout_ms != raft->election_timeout) {
        /* This also redraws a follower's timer, to T..2T after its last contact: the leader may count on that. */
        raft_set_election_timeout(raft, timeout_ms);
    }
    raft_set_heartbeat_timeout(raft, r->timeouts.heartbeat_ms);
    /* Suppose libraft waits for a follower to install one snapshot, and another one is taken. Until this timeout
     * libraft then ignores what the follower says. Afterwards it asks for a snapshot again, and snapshot/ship.c does
     * not send twice what it has sent. */
    raft_set_install_snapshot_timeout(raft, timeout_ms);
}

void replica_core_close(struct replica *r)
{
    if (r->core.private != NULL) {
        raft_close(&core_private(r)->raft, NULL);
        free(r->core.private);
        r->core.private = NULL;
    }
}

/* Puts new entries into memory, and into the WAL's next write. */
static bool handle_entries(struct replica *r, const struct raft_update *update, enum core_source source)
{
    const uint64_t index = update->entries.index;
    bool reconfigured = false;

    assert(index > 0);
    if (update->entries.batch == &core_raft(r)->barrier) {
        source = CORE_FROM_CALLER; /* libraft's own entry, allocated for this driver, whatever event made this node
                                    * leader */
    }
    if (index <= wal_last(r->log.wal)) {
        replica_log_truncate(r, index);
        reconfigured = true; /* a configuration may have been rolled back */
    }
    for (unsigned i = 0; i < update->entries.n; i++) {
        const struct raft_entry *entry = &update->entries.batch[i];
        const struct wal_entry record = {.index = index + i,
                                         .term = entry->term,
                                         .type = (enum wal_entry_type)entry->type,
                                         .data = entry->buf.base,
                                         .len = entry->buf.len};
        if (!replica_log_append(r, &record, source == CORE_FROM_CALLER)) {
            return false;
        }
        if (record.type == WAL_CHANGE) {
            replica_members_appended(r, &record);
            reconfigured = true;
        }
        replica_leadership_appended(r, record.index, record.term);
    }
    if (reconfigured) {
        replica_members_refresh(r);
    }
    return true;
}

/* Carry out what a step asks for. The order matters (rule 1 above). */
static bool handle_update(struct replica *r, const struct raft_update *update, enum core_source source)
{
    struct core_private *core = core_private(r);

    /* First of all: the caller that passed in entries must learn that libraft has kept them, even if everything else
     * fails. */
    core->updates_with_entries += (update->flags & RAFT_UPDATE_ENTRIES) != 0;
    if (update->flags & (RAFT_UPDATE_CURRENT_TERM | RAFT_UPDATE_VOTED_FOR)) {
        if (!replica_votes_write(r, core->raft.current_term, core->raft.voted_for)) {
            return false;
        }
    }
    replica_leadership_stepped(r);
    if (update->flags & RAFT_UPDATE_SNAPSHOT) {
        core->install_accepted = true;
        core->install = update->snapshot.metadata;
    }
    if (update->flags & RAFT_UPDATE_ENTRIES) {
        if (!handle_entries(r, update, source)) {
            return false;
        }
    }
    for (unsigned i = 0; i < update->messages.n && (update->flags & RAFT_UPDATE_MESSAGES); i++) {
        replica_send_core(r, &update->messages.batch[i]);
    }
    replica_log_committed(r, core->raft.commit_index);
    return true;
}

/* True if the event is a message that only the leader of the current term sends. */
static bool is_from_leader(const struct replica *r, const struct raft_event *event)
{
    const struct raft_message *m = event->type == RAFT_RECEIVE ? event->receive.message : NULL;

    return m != NULL && ((m->type == RAFT_APPEND_ENTRIES && m->append_entries.term == core_raft(r)->current_term) ||
                         (m->type == RAFT_INSTALL_SNAPSHOT && m->install_snapshot.term == core_raft(r)->current_term));
}

/* Copies the part of libraft's state that other modules may see. In a new term, libraft of a follower still names the
 * leader of the term before, until the new leader is heard. It names this node itself after entries or a snapshot came
 * without a leader. */
static void note_state(struct replica *r, const struct raft_event *event)
{
    struct core_private *core = core_private(r);
    const struct raft *raft = &core->raft;

    if (is_from_leader(r, event)) {
        core->leader_term = raft->current_term;
    }
    r->core.role = (enum core_role)raft->state;
    r->core.term = raft->current_term;
    const uint64_t named = raft->state == RAFT_FOLLOWER ? raft->follower_state.current_leader.id : 0;
    r->core.leader = core->leader_term == raft->current_term && named != r->config.id ? named : 0;
}

int replica_step(struct replica *r, struct raft_event *event, enum core_source source)
{
    struct raft_update update;

    assert(!r->dead);
    event->time = replica_now_us(r) / 1000;
    const int rv = raft_step(&core_private(r)->raft, event, &update);
    note_state(r, event);
    if (rv == RAFT_SHUTDOWN || rv == RAFT_CORRUPT) {
        replica_fail_stop(r, ENV_CAUSE_GROUP, "this node's log and the leader's differ at a committed entry",
                          REPLICA_ADVICE_REPORT);
        return rv;
    }
    if (rv == RAFT_NOMEM) {
        replica_fail_stop(r, ENV_CAUSE_MACHINE, "out of memory in the consensus core", "give this node more memory");
        return rv;
    }
    if (rv != 0) {
        return rv;
    }
    return handle_update(r, &update, source) ? 0 : RAFT_IOERR;
}

bool replica_follows(const struct replica *r, uint64_t leader, uint64_t term)
{
    return r->core.role == CORE_FOLLOWER && r->core.term == term && r->core.leader == leader;
}

uint64_t replica_core_received(const struct replica *r)
{
    const uint64_t last = wal_last(r->log.wal);

    if (r->core.role != CORE_FOLLOWER) {
        return 0;
    }
    return core_raft(r)->follower_state.match < last ? core_raft(r)->follower_state.match : last;
}

bool replica_core_match(const struct replica *r, uint64_t id, uint64_t *match)
{
    raft_index index = 0;

    if (raft_match_index(core_raft(r), id, &index) != 0) {
        *match = 0;
        return false;
    }
    *match = index;
    return true;
}

uint64_t replica_core_transferee(const struct replica *r)
{
    return raft_transferee(core_raft(r));
}

uint64_t replica_core_vote(const struct replica *r)
{
    return core_raft(r)->voted_for;
}

uint64_t replica_core_change(const struct replica *r)
{
    return core_raft(r)->configuration_uncommitted_index;
}

uint64_t replica_core_configuration(const struct replica *r)
{
    return core_raft(r)->configuration_committed_index;
}
