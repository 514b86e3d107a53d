#include "consensus/entries/log.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/swappable.h"
#include "consensus/quorum.h"
#include "consensus/replica/internal.h"
#include "consensus/replica/open.h"
#include "consensus/replica/start.h"
#include "consensus/wal/damage/checkpoint.h"

/* The log counts as stuck when this multiple of inflight_bytes_max waits for the disk. Usually at most 1x does. */
#define STUCK_TIMES 4u
/* A node that keeps a short tail also keeps only small buffers of the WAL, but those of usual batches. */
#define BUFFER_KEEP_BYTES_MIN ((uint64_t)512 * 1024)

static void persisted_cb(void *ctx, uint64_t index, uint64_t term)
{
    struct replica *r = ctx;

    if (r->dead) {
        return;
    }
    if (r->floor.is_copying) {
        const char *error = "";
        const enum replica_status status = replica_floor_copy(r) ? REPLICA_OK : replica_open_core(r, &error);
        if (status != REPLICA_OK) {
            replica_fail_start(r, status, error);
        }
        return;
    }
    if (!r->started) {
        assert(index == 1); /* the first entry of a new directory */
        replica_start(r);
        replica_advance(r);
        return;
    }
    assert(index <= wal_last(r->log.wal));
    assert(wal_term_of(r->log.wal, index) == term); /* rule 2 of replica/core.c */
    if (!replica_votes_joined(r)) {
        return;
    }
    if (index > r->log.stored) {
        r->log.stored = index;
        replica_core_persisted(r, index);
    }
    replica_advance(r);
}

/* A failed write is never retried. After a failed sync the system may drop what was not written, and report success for
 * the next sync. */
static void failed_cb(void *ctx, enum env_status status)
{
    if (status == ENV_NO_SPACE) {
        replica_fail_stop(ctx, ENV_CAUSE_MACHINE, "writing the log failed: the disk is full",
                          "free some space, then start this node again");
    } else {
        replica_fail_stop(ctx, ENV_CAUSE_MACHINE, "writing the log failed: the disk reports an error",
                          "check the disk, then start this node again");
    }
}

void replica_log_init(struct replica *r)
{
    r->log.backlog_bytes_max = UINT64_MAX;
    log_tail_init(&r->log.tail, 1);
}

/* Check that the log is consistent with the file that stores term and vote. */
static enum replica_status check_votes(struct replica *r, const char **error)
{
    const uint64_t last = wal_last(r->log.wal);
    const struct slots_state *state = &r->votes.state;

    if ((last != 0 || r->snapshots.newest.index != 0) && replica_votes_are_new(r)) {
        return replica_open_fail(error, REPLICA_CORRUPT,
                                 "there is a log, but the file `state` with this node's votes is missing. A node that "
                                 "forgot its votes must not vote again under its id: remove it from the cluster, and "
                                 "let it join under a fresh id with an empty directory");
    }
    if (last > 0 && wal_term_of(r->log.wal, last) > state->term) {
        return replica_open_fail(
            error, REPLICA_CORRUPT,
            "the file `state` is older than the log: the log's last term is %llu, the stored one %llu. Remove this "
            "node from the cluster, and let it join under a fresh id with an empty directory",
            (unsigned long long)wal_term_of(r->log.wal, last), (unsigned long long)state->term);
    }
    return REPLICA_OK;
}

enum replica_status replica_log_status(enum wal_status status)
{
    switch (status) {
    case WAL_OK:
        return REPLICA_OK;
    case WAL_CORRUPT:
        return REPLICA_CORRUPT;
    case WAL_VERSION:
        return REPLICA_CONFIG;
    case WAL_NO_MEMORY:
        return REPLICA_NO_MEMORY;
    default:
        return REPLICA_IO;
    }
}

const char *replica_log_reason(enum wal_status status)
{
    switch (status) {
    case WAL_CORRUPT:
        return "it is damaged";
    case WAL_VERSION:
        return "a newer version wrote it";
    case WAL_NO_MEMORY:
        return "out of memory";
    case WAL_TOO_MANY_FILES:
        return "too many open files";
    default:
        return "the disk reports an error";
    }
}

enum replica_status replica_log_open(struct replica *r, const char **error)
{
    struct wal_config config = {.segment_bytes = r->config.segment_bytes,
                                .entry_bytes = r->config.entry_bytes_max + REPLICA_CONFIGURATION_BYTES,
                                .reserve_bytes = r->config.space_reserve_bytes,
                                .buffer_keep_bytes = max_u64(r->config.tail_bytes_max, BUFFER_KEEP_BYTES_MIN),
                                .start_index = r->snapshots.newest.index,
                                .start_term = r->snapshots.newest.term,
                                .persisted = persisted_cb,
                                .failed = failed_cb,
                                .ctx = r};
    const enum wal_status status = replica_floor_open_log(r, &config, error);

    if (status == WAL_OK && config.durable.commit <= wal_last(r->log.wal)) {
        r->log.recorded_commit = config.durable.commit;
    }
    if (status == WAL_NO_MEMORY) {
        return replica_open_no_memory(error);
    }
    if (status == WAL_CORRUPT && replica_snapshots_are_unreadable(r)) {
        /* The log may be intact: what it lacks may be in the unreadable snapshot. */
        return replica_open_fail(error, REPLICA_IO,
                                 "a snapshot can't be read: the disk reports an error. Check the disk, then start this "
                                 "node again");
    }
    if (status == WAL_CORRUPT && replica_snapshots_are_newer(r)) {
        return replica_open_fail(error, REPLICA_CONFIG, "a newer version wrote a snapshot: start a newer version");
    }
    return status == WAL_OK ? check_votes(r, error) : replica_log_status(status);
}

void replica_log_started(struct replica *r)
{
    const uint64_t last = wal_last(r->log.wal);

    log_tail_init(&r->log.tail, last + 1);
    r->log.stored = last;
    r->log.unannounced = last;
    const struct wal_end end = replica_log_end(r);
    if (checkpoints_open(r->env, r->votes.state.incarnation, &end, &r->log.checkpoints) != ENV_OK) {
        replica_print(r, 1,
                      "the files checkpoint-* can't be created, so a log that loses its end in a crash may go "
                      "unnoticed. Check the disk and its free space, then restart this node");
    }
}

void replica_log_close(struct replica *r)
{
    wal_close(r->log.wal);
    r->log.wal = NULL;
    checkpoints_close(r->log.checkpoints);
    free(r->log.drops.list);
    log_tail_fini(&r->log.tail);
}

uint64_t replica_log_known_commit(const struct replica *r)
{
    return r->log.commit > r->log.recorded_commit ? r->log.commit : r->log.recorded_commit;
}

/* The commit index is recorded only once the term in which it was learnt is saved: leaders of earlier terms may lack
 * the entry. */
struct wal_end replica_log_end(struct replica *r)
{
    struct wal_end end = wal_end(r->log.wal);

    if (!replica_votes_are_saving(r)) {
        r->log.recorded_commit = replica_log_known_commit(r);
    }
    end.commit = r->log.recorded_commit < end.last.index ? r->log.recorded_commit : end.last.index;
    return end;
}

bool replica_log_contains(const struct replica *r, uint64_t index, uint64_t term)
{
    return index <= r->log.commit || wal_term_of(r->log.wal, index) == term;
}

/* True if the entry is recent: leaders send new entries at once, before their commit. Any other may be hours old. */
static bool is_new(const struct replica *r, const struct wal_entry *record)
{
    return record->term == r->log.sender.term && record->index > r->log.sender.commit;
}

static void update_clock(struct replica *r, const struct wal_entry *record, const void *data)
{
    const uint64_t ms = r->config.fsm->entry_time_ms(r->config.fsm->ctx, data, record->len);

    if (is_new(r, record)) {
        replica_time_new_entry(r, r->log.sender.id, ms);
    } else {
        cluster_clock_at_least(&r->time.clock, ms, replica_now_us(r));
    }
}

/* Copy an entry from another node, and announce it to the state machine and the clock. Returns NULL if memory is
 * exhausted. */
static void *copy_received(struct replica *r, const struct wal_entry *record)
{
    const struct replica_fsm *fsm = r->config.fsm;
    void *data = swappable_malloc(record->len > 0 ? record->len : 1);

    if (data == NULL) {
        return NULL;
    }
    if (record->len > 0) {
        memcpy(data, record->data, record->len);
    }
    if (record->type == WAL_COMMAND) {
        update_clock(r, record, data);
        if (fsm->received != NULL) {
            fsm->received(fsm->ctx, record->index, data, record->len);
        }
    }
    return data;
}

bool replica_log_append(struct replica *r, const struct wal_entry *record, bool owned)
{
    struct log_tail_entry e = {.term = record->term, .type = (uint8_t)record->type, .len = (uint32_t)record->len};

    assert(record->index == log_tail_next(&r->log.tail));
    if (owned) {
        e.data = (void *)(uintptr_t)record->data;
        r->log.unannounced = record->index;
    } else {
        e.data = copy_received(r, record);
    }
    if ((e.data == NULL && !owned) || !log_tail_push(&r->log.tail, &e) || !drops_append(&r->log.drops, record)) {
        replica_fail_no_memory(r);
        return false;
    }
    if (record->type == WAL_BARRIER && record->len == sizeof(struct drop)) {
        r->stall.index = 0; /* with this drop, the entry may have become harmless */
    }
    replica_replicate_copied(r, record->len);
    if (wal_append(r->log.wal, record, 1) != WAL_OK) {
        replica_fail_stop(r, ENV_CAUSE_MACHINE, "appending to the log failed",
                          "check the disk, then start this node again");
        return false;
    }
    return true;
}

void replica_log_truncate(struct replica *r, uint64_t index)
{
    struct log_tail *tail = &r->log.tail;

    assert(index > r->log.commit);
    assert(index > r->apply.index);
    replica_print(r, 2, "dropping uncommitted entries from index %llu on: the leader has others",
                  (unsigned long long)index);
    grant_drop(&r->leases.grant);
    replica_settings_truncate(r, index);
    drops_truncate(&r->log.drops, index);
    if (index >= log_tail_first(tail)) {
        replica_proposals_unknown(r, index);
        log_tail_truncate(tail, index);
    } else {
        replica_proposals_unknown(r, 0);
        log_tail_fini(tail);
        log_tail_init(tail, index);
    }
    if (r->log.stored >= index) {
        r->log.stored = index - 1;
    }
    if (r->log.unannounced >= index) {
        r->log.unannounced = index - 1;
    }
}

void replica_log_committed(struct replica *r, uint64_t commit)
{
    assert(commit >= r->log.commit || PLANT(PLANT_REBUILD_FORGETS));
    if (commit > r->log.commit && r->core.role == CORE_LEADER) {
        replica_replicate_withheld(r);
    }
    if (commit != r->log.commit) {
        r->log.commit = commit;
        replica_loss_committed(r);
    }
}

bool replica_log_reset(struct replica *r, uint64_t index, uint64_t term)
{
    if (wal_reset(r->log.wal, index, term) != WAL_OK) {
        replica_fail_stop(r, ENV_CAUSE_MACHINE, "the log can't be replaced by a snapshot",
                          "check the disk, then start this node again");
        return false;
    }
    replica_proposals_unknown(r, 0);
    log_tail_fini(&r->log.tail);
    log_tail_init(&r->log.tail, index + 1);
    drops_truncate(&r->log.drops, 0);
    r->log.stored = index;
    r->log.unannounced = index;
    return true;
}

void replica_log_unannounce(struct replica *r)
{
    r->log.unannounced = wal_last(r->log.wal);
}

void replica_set_backlog_memory(struct replica *r, uint64_t bytes)
{
    r->log.backlog_bytes_max = bytes / 2; /* each entry takes memory twice, in the tail and in the WAL's buffers */
}

uint64_t replica_log_read_bytes(const struct replica *r, uint64_t index)
{
    const bool is_held = index >= wal_first(r->log.wal) && index <= wal_last(r->log.wal);

    return max_u64(is_held ? wal_len_of(r->log.wal, index) : 0, REPLICA_READ_BYTES);
}

bool replica_log_fills_memory(const struct replica *r)
{
    return wal_pending_bytes(r->log.wal) > r->log.backlog_bytes_max;
}

bool replica_log_is_stuck(const struct replica *r)
{
    const uint64_t pending = wal_pending_bytes(r->log.wal);
    const uint64_t inflight = r->config.inflight_bytes_max, entry = r->config.entry_bytes_max;

    if (pending > STUCK_TIMES * inflight + entry) {
        return true;
    }
    /* A leader may always have inflight_bytes_max pending. Its last proposal may exceed the limit. */
    return replica_leads(r) ? pending > inflight && pending + entry > r->log.backlog_bytes_max
                            : replica_log_fills_memory(r);
}

bool replica_log_hangs(const struct replica *r)
{
    struct wal_stats stats;

    wal_stats(r->log.wal, &stats);
    return stats.waits_us > replica_timeout_us(r);
}

bool replica_log_is_stalled(const struct replica *r)
{
    return replica_votes_are_saving(r) || replica_log_hangs(r);
}

/* True if a write to the leader's own disk can advance the commit index (Raft thesis, section 10.2.1). Otherwise the
 * commit waits for followers, whose acknowledgements wake the loop anyway. */
static bool quorum_is_ahead(const struct replica *r)
{
    uint64_t reached[REPLICA_SERVERS_MAX + 1] = {UINT64_MAX};
    unsigned n = r->members.is_voter ? 1 : 0;

    for (unsigned i = 0; i < r->peers.n; i++) {
        if (r->peers.list[i].voter) {
            (void)replica_core_match(r, r->peers.list[i].id, &reached[n++]);
        }
    }
    return quorum_reached(reached, n) > r->log.stored;
}

void replica_log_checkpoint(struct replica *r)
{
    const struct wal_end end = replica_log_end(r);

    r->log.checkpoint_us = replica_now_us(r) + CHECKPOINT_INTERVAL_US;
    if (r->log.checkpoints != NULL) {
        checkpoints_store(r->log.checkpoints, &end);
    }
}

void replica_log_iteration_end(struct replica *r, uint64_t now_us)
{
    if (now_us >= r->log.checkpoint_us && r->log.checkpoints != NULL) {
        replica_log_checkpoint(r);
    }
    if (PLANT(PLANT_ACK_BEFORE_SYNC) && wal_last(r->log.wal) > r->log.stored) {
        persisted_cb(r, wal_last(r->log.wal), wal_term_of(r->log.wal, wal_last(r->log.wal)));
    }
    wal_flush(r->log.wal);
    wal_set_awaited(r->log.wal, !replica_leads(r) || quorum_is_ahead(r));
}
