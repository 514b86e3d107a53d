#include "consensus/repair/heal.h"

#include <assert.h>
#include <stdio.h>

#include "consensus/replica/internal.h"

/* The pause after a failure doubles, up to about an hour, so that a disk that damages each new snapshot is not worn
 * out. */
#define RETRY_US 1000000u
#define RETRY_SHIFT_MAX 12u

bool replica_is_healing(const struct replica *r)
{
    return r->heal.state != HEAL_NONE;
}

/* Begin a repair. All damage found in one pass of the scrubber is one repair, whose snapshot may cover it all. */
static void begin(struct replica *r)
{
    const uint64_t pass = replica_scrub_pass(r);

    if (r->heal.state == HEAL_NONE && pass != 0 && pass == r->heal.pass) {
        r->heal.state = HEAL_DROPPING;
    } else if (r->heal.state == HEAL_NONE) {
        r->heal.state = HEAL_WAITING;
        r->heal.pass = pass;
        replica_print(r, 1, "repairing the files from the data in memory");
        replica_damage_count_repair(r);
        (void)replica_votes_save(r);
    }
}

void replica_heal_segment(struct replica *r, uint32_t generation, const char *what)
{
    if (wal_mark_damaged(r->log.wal, generation) && !r->dead) {
        replica_damage_found(r, "%s", what);
        begin(r);
    }
}

void replica_heal_entry(struct replica *r, uint64_t index)
{
    const struct wal *wal = r->log.wal;
    char what[96];

    if (index < wal_first(wal) || index > wal_last(wal)) {
        return; /* the entry was dropped meanwhile */
    }
    const uint32_t generation = wal_generation_of(wal, index);
    (void)snprintf(what, sizeof what, "wal-%08x is damaged: entry %llu can't be read", generation,
                   (unsigned long long)index);
    if (r->snapshots.dir == NULL || (index > r->apply.index && log_tail_at(&r->log.tail, index) == NULL)) {
        replica_fail_stop(r, ENV_CAUSE_DAMAGE, what,
                          "It is not in memory either. Start this node again: it then gets the entry from its peers");
        return;
    }
    replica_heal_segment(r, generation, what);
}

void replica_heal_snapshot(struct replica *r, struct log_position file, const char *what)
{
    if (!snapshot_dir_has(r->snapshots.dir, file.index, file.term)) {
        return;
    }
    snapshot_dir_mark_bad(r->snapshots.dir, file.index, file.term, SNAPSHOT_DAMAGED);
    replica_damage_found(r, "%s", what);
    if (replica_snapshots_are_good(r)) { /* an older snapshot is only kept in case the newest is damaged */
        snapshot_dir_prune_damaged(r->snapshots.dir);
    } else {
        begin(r);
    }
}

void replica_heal_started(struct replica *r)
{
    const struct snapshot_info *newest = r->snapshots.dir != NULL ? snapshot_dir_at(r->snapshots.dir, 0) : NULL;

    if (newest != NULL && newest->status == SNAPSHOT_DAMAGED) {
        r->heal.state = HEAL_WAITING;
    }
}

/* True if a snapshot taken now would replace all damaged files. */
static bool has_applied(const struct replica *r, uint64_t needed)
{
    const struct snapshot_info *newest = snapshot_dir_at(r->snapshots.dir, 0);

    return r->apply.index >= needed && (newest == NULL || r->apply.index >= newest->index);
}

static void try_later(struct replica *r)
{
    struct replica_heal *h = &r->heal;

    h->state = HEAL_WAITING;
    h->retry_us = replica_now_us(r) + ((uint64_t)RETRY_US << h->failures);
    h->failures += h->failures < RETRY_SHIFT_MAX;
}

static void taken_cb(struct replica_snapshot_request *request, enum replica_status status,
                     const struct replica_snapshot_info *info)
{
    struct replica *r = request->data;

    assert(r->heal.state == HEAL_TAKING);
    if (status != REPLICA_OK || r->dead) {
        try_later(r);
        return;
    }
    r->heal.state = HEAL_CHECKING;
    snapshot_check_open(&r->heal.check, r, (struct log_position){info->term, info->index});
    (void)snapshot_check_allow(&r->heal.check, UINT64_MAX);
}

static void take(struct replica *r)
{
    struct replica_heal *h = &r->heal;

    h->request = (struct replica_snapshot_request){.data = r, .cb = taken_cb};
    h->state = replica_snapshot_take(r, &h->request) == REPLICA_OK ? HEAL_TAKING : HEAL_WAITING;
}

void replica_heal_iteration_end(struct replica *r, uint64_t now_us)
{
    struct replica_heal *h = &r->heal;
    uint64_t needed = 0;

    if (h->state == HEAL_NONE || h->state == HEAL_TAKING) {
        return;
    }
    const bool is_condemned = wal_has_damaged_segment(r->log.wal, &needed);
    const bool is_covered = h->check.file.index >= needed && replica_snapshots_are_good(r);
    if (h->state == HEAL_WAITING && has_applied(r, needed) && now_us >= h->retry_us) {
        take(r);
    } else if (h->state == HEAL_CHECKING && h->check.state == SNAPSHOT_CHECK_GOOD) {
        h->state = HEAL_DROPPING;
    } else if (h->state == HEAL_CHECKING && h->check.state != SNAPSHOT_CHECK_RUNNING) {
        try_later(r);
    } else if (h->state == HEAL_DROPPING && !is_covered) {
        h->state = HEAL_WAITING; /* there is more damage */
    } else if (h->state == HEAL_DROPPING && is_condemned) {
        replica_compaction_drop(r, needed > 0 ? needed : 1);
    } else if (h->state == HEAL_DROPPING && !replica_votes_finish_renewal(r)) {
        try_later(r);
    } else if (h->state == HEAL_DROPPING) {
        replica_log_checkpoint(r);
        replica_print(r, 1, "REPAIRED: the snapshot at entry %llu has replaced the damaged files",
                      (unsigned long long)h->check.file.index);
        snapshot_dir_prune_damaged(r->snapshots.dir);
        h->state = HEAL_NONE;
        h->failures = 0;
    }
}

void replica_heal_fini(struct replica *r)
{
    if (r->heal.state == HEAL_TAKING) {
        replica_snapshot_cancel(r, &r->heal.request);
    }
    snapshot_check_close(&r->heal.check);
}
