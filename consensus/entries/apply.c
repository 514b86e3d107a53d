/* Entries come from the log's tail in memory. After a restart they come from disk, in bounded steps with loop
 * iterations between them. */
#include "consensus/entries/apply.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/swappable.h"
#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* A committed change becomes libraft's committed configuration, and that of the next snapshot. */
static void apply_change(struct replica *r, uint64_t index, const void *data, size_t len)
{
    const struct configuration_entry configuration = {index, data, len};

    if (!replica_snapshots_configured(r, &configuration)) {
        replica_fail_no_memory(r);
        return;
    }
    (void)replica_core_configured(r, &configuration);
    r->advance_again = true; /* a leader's next change may have waited for this commit */
}

static void move_to(struct replica *r, uint64_t index, uint64_t term)
{
    r->apply.index = index;
    r->apply.term = term;
}

/* Record that the entry has been applied. */
static void note_applied(struct replica *r, const struct wal_entry *entry)
{
    move_to(r, entry->index, entry->term);
    r->stall.mark->now.records = ALL_RECORDS;
    if (r->stall.mark->deaths != 0 || r->log.drops.n != 0) {
        replica_stall_applied(r);
    }
    replica_digests_applied(r);
    replica_compaction_applied(r, entry->len);
    replica_schedule_applied(r);
    replica_take_applied(r);
    replica_replay_applied(r, entry->len);
}

/* Pass the entry to the state machine. Returns false if it will finish asynchronously. */
static bool apply_to_fsm(struct replica *r, const struct wal_entry *entry, struct proposal *proposal)
{
    const struct replica_fsm *fsm = r->config.fsm;

    if (!fsm->apply(fsm->ctx, entry->index, entry->term, entry->data, entry->len, proposal)) {
        return false;
    }
    const bool twice = PLANT(PLANT_APPLY_TWICE) || (PLANT(PLANT_APPLY_TWICE_AT_FIRST) && r->rebuild.rebuilds == 0);
    if (twice && proposal == NULL && entry->index % 97 == 0) {
        (void)fsm->apply(fsm->ctx, entry->index, entry->term, entry->data, entry->len, NULL);
    }
    return true;
}

/* Applies one entry. Returns false if the state machine has not finished it yet. */
static bool apply_one(struct replica *r, const struct wal_entry *entry, struct proposal *proposal)
{
    assert(entry->index == r->apply.index + 1);
    assert(entry->index <= r->log.commit);
    assert(entry->index <= r->exposure.index);
    const uint64_t index = r->apply.index, term = r->apply.term;
    r->apply.busy = true; /* sending replies may re-enter this function */
    r->apply.entry = *entry;
    move_to(r, entry->index, entry->term);
    if (entry->type == WAL_COMMAND && !apply_to_fsm(r, entry, proposal)) {
        if (!PLANT(PLANT_APPLY_HALF)) {
            move_to(r, index, term);
        }
        return false;
    }
    r->apply.busy = false;
    if (entry->type == WAL_CHANGE) {
        apply_change(r, entry->index, entry->data, entry->len);
    }
    note_applied(r, entry);
    return true;
}

uint64_t replica_apply_completed(const struct replica *r)
{
    return r->apply.busy ? r->apply.entry.index - 1 : r->apply.index;
}

void replica_apply_finished(struct replica *r)
{
    assert(r->apply.busy);
    free(r->apply.data);
    r->apply.data = NULL;
    r->apply.busy = false;
    if (!r->dead) {
        note_applied(r, &r->apply.entry);
        replica_advance(r);
    }
}

/* The state machine keeps the bytes of an entry that it has not finished. The log's tail gets a copy of them, so that
 * it needs no more memory than usual meanwhile. Without memory for the copy, the tail must wait. */
static void keep_data(struct replica *r, struct log_tail_entry *e)
{
    void *copy = swappable_malloc(e->len);

    if (copy != NULL) {
        memcpy(copy, e->data, e->len);
        r->apply.data = e->data;
        e->data = copy;
    }
}

/* Applies the next entry from the log's tail in memory. Returns false if the entry is not there. */
static bool apply_from_tail(struct replica *r)
{
    struct log_tail_entry *e = log_tail_at(&r->log.tail, r->apply.index + 1);

    if (e == NULL) {
        return false;
    }
    const struct wal_entry entry = {.index = r->apply.index + 1,
                                    .term = e->term,
                                    .type = (enum wal_entry_type)e->type,
                                    .data = e->data,
                                    .len = e->len};
    if (!apply_one(r, &entry, replica_proposals_take(r, e))) {
        keep_data(r, log_tail_at(&r->log.tail, entry.index));
    }
    return true;
}

static void read_cb(struct wal_read *read, enum wal_status status, const struct wal_entry *entries, unsigned n)
{
    struct replica *r = read->data;

    r->apply.reading = false;
    if (r->dead) {
        return;
    }
    if (status == WAL_TOO_MANY_FILES) {
        replica_fail_stop(r, ENV_CAUSE_MACHINE,
                          "a committed entry can't be read back from the log: too many open files",
                          "raise the limit (ulimit -n), then start this node again");
        return;
    }
    if (status == WAL_IO) {
        replica_fail_stop(r, ENV_CAUSE_READ,
                          "a committed entry can't be read back from the log: the disk reports an error",
                          "check the disk, then start this node again");
        return;
    }
    if (status == WAL_NO_MEMORY) {
        replica_fail_no_memory(r);
        return;
    }
    if (status != WAL_OK) {
        replica_heal_entry(r, read->first);
        return;
    }
    r->apply.entries = entries;
    r->apply.n_entries = n;
    replica_advance(r);
}

static void apply_from_disk(struct replica *r)
{
    assert(r->apply.entries != NULL);
    r->apply.n_entries--;
    (void)apply_one(r, r->apply.entries++, NULL);
}

static void read_more(struct replica *r)
{
    const uint64_t first_in_memory = log_tail_first(&r->log.tail);
    const uint64_t last = r->exposure.index < first_in_memory ? r->exposure.index : first_in_memory - 1;

    r->apply.read.data = r;
    r->apply.read.cb = read_cb;
    const enum wal_status status =
        wal_read_start(r->log.wal, &r->apply.read, r->apply.index + 1, last, REPLICA_READ_BYTES, MESSAGE_ENTRIES_MAX);
    if (status != WAL_OK) {
        read_cb(&r->apply.read, status, NULL, 0);
        return;
    }
    r->apply.reading = true;
}

void replica_pause_apply(struct replica *r, bool (*is_held)(void *ctx), void *ctx)
{
    r->apply.is_held = is_held;
    r->apply.held_ctx = ctx;
}

bool replica_apply_is_paused(const struct replica *r)
{
    return r->apply.is_held != NULL && r->apply.is_held(r->apply.held_ctx);
}

/* True if the next entry can't be applied yet. Among other cases, it waits while a drop of it may still be committed.
 * If this node has stalled at the entry, an earlier leader may have logged a drop that this log lacks. A commit in the
 * current term rules that out. */
__attribute__((noinline)) static bool next_waits(const struct replica *r)
{
    return r->apply.busy || r->apply.reading || replica_awaits_snapshot(r) || replica_apply_is_paused(r) ||
           replica_declined_waits(r) || r->take.hold.is_on ||
           r->apply.index + 1 >= drops_after(&r->log.drops, r->log.commit).first ||
           (r->apply.index + 1 == r->stall.mark->stalled && wal_term_of(r->log.wal, r->log.commit) != r->core.term);
}

bool replica_apply_is_due(const struct replica *r)
{
    return r->apply.index < r->exposure.index && !next_waits(r);
}

/* True if the state machine works on an entry whose bytes belong to the tail: keep_data had no memory for a copy. */
static bool borrows_from_tail(const struct replica *r)
{
    return r->apply.busy && r->apply.data == NULL && r->apply.entry.index >= log_tail_first(&r->log.tail);
}

/* Free the in-memory entries that are applied and durable. If applying lags, durable is enough, since they can be read
 * from disk later; but not on a leader, whose proposals are in memory. */
static void trim(struct replica *r)
{
    struct log_tail *tail = &r->log.tail;
    const uint64_t durable = wal_durable(r->log.wal), bytes_max = r->config.tail_bytes_max;

    log_tail_trim(tail, bytes_max, min_u64(durable, r->apply.index));
    if (r->apply.index >= durable || borrows_from_tail(r) || (replica_leads(r) && !replica_awaits_snapshot(r))) {
        return;
    }
    if (r->apply.index < r->exposure.index || next_waits(r)) {
        log_tail_trim(tail, bytes_max, durable);
    } else {
        /* The entries wait for their commit, which usually comes soon. So keep what a leader may have in flight:
         * inflight_bytes_max, or one larger entry. More arrives if a new leader needs this lagging node for its first
         * commit. */
        log_tail_trim(tail, bytes_max + r->config.inflight_bytes_max, min_u64(durable, wal_last(r->log.wal) - 1));
    }
}

bool replica_apply_begins(const struct replica *r)
{
    const struct replica_fsm *fsm = r->config.fsm;

    return replica_apply_is_due(r) && (fsm->may_apply == NULL || fsm->may_apply(fsm->ctx));
}

/* True if the state machine is ready for the next entry. Also moves the progress mark to that entry. An entry that is
 * not in memory yet counts as ready if it may be read. */
static bool next_is_ready(struct replica *r)
{
    volatile struct apply_mark *mark = r->stall.mark;
    const uint32_t kept = drops_kept(&r->log.drops, r->apply.index + 1);
    const bool stalls = r->apply.index + 1 == r->stall.barred && kept == mark->fatal.kept;

    mark->now.index = r->apply.index + 1; /* set first: a kill between these lines must not understate the progress */
    mark->now.records = 0;
    mark->now.kept = kept;
    mark->now.user = 0;
    if (!stalls && kept != ALL_RECORDS) {
        return true; /* nothing is fetched for dropped requests: that alone might exhaust the memory */
    }
    const struct log_tail_entry *e = log_tail_at(&r->log.tail, r->apply.index + 1);
    const struct wal_entry *read = r->apply.n_entries > 0 ? r->apply.entries : NULL;
    if (read == NULL && e == NULL) {
        return stalls || replica_may_apply(r, NULL, wal_len_of(r->log.wal, r->apply.index + 1));
    }
    if ((read != NULL ? read->type : e->type) != WAL_COMMAND) {
        return true;
    }
    const void *data = read != NULL ? read->data : e->data;
    const size_t len = read != NULL ? read->len : e->len;
    if (stalls) {
        replica_stall_begin(r, data, len);
    }
    const struct replica_fsm *fsm = r->config.fsm;
    return !stalls && replica_may_apply(r, data, len) && (fsm->is_ready == NULL || fsm->is_ready(fsm->ctx, data, len));
}

static uint64_t next_read_bytes(const struct replica *r)
{
    return replica_log_read_bytes(r, r->apply.index + 1);
}

struct window_use replica_apply_window_use(const struct replica *r)
{
    const bool waits = r->apply.ticket != 0 && replica_apply_is_due(r) && r->apply.n_entries == 0 &&
                       r->apply.index + 1 < log_tail_first(&r->log.tail);

    return (struct window_use){r->apply.reading ? next_read_bytes(r) : 0, waits ? r->apply.ticket : 0};
}

void replica_apply_advance(struct replica *r)
{
    while (!r->dead && replica_apply_begins(r) && next_is_ready(r)) {
        if (r->apply.n_entries > 0) {
            apply_from_disk(r);
        } else if (!apply_from_tail(r)) {
            if (!replica_window_admits(r, WINDOW_APPLY, next_read_bytes(r), &r->apply.ticket)) {
                break; /* the end of another group's read wakes the loop */
            }
            read_more(r);
            return;
        }
    }
    if (r->apply.n_entries == 0 && !r->apply.busy) {
        wal_read_trim(&r->apply.read);
    }
    trim(r);
}

void replica_apply_stop(struct replica *r)
{
    assert(!r->apply.busy);
    wal_read_fini(r->log.wal, &r->apply.read);
    r->apply.reading = false;
    r->apply.n_entries = 0;
}

void replica_apply_jump(struct replica *r, uint64_t index, uint64_t term)
{
    assert(!r->apply.busy);
    assert(!r->apply.reading);
    move_to(r, index, term);
}

void replica_apply_close(struct replica *r)
{
    if (r->log.wal != NULL) {
        wal_read_fini(r->log.wal, &r->apply.read);
    }
    free(r->apply.data);
}
