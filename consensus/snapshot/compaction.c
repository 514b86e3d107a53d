#include "consensus/snapshot/compaction.h"

#include <string.h>

#include "consensus/replica/core_overrides.h"
#include "consensus/replica/internal.h"

/* The log's overhead per entry. */
#define ENTRY_BYTES 48u
/* The samples in replica_compaction.points are at least this many bytes of log apart. */
#define POINT_BYTES_MIN 4096u
/* A log with more entries ignores pins, since each entry also takes memory: about 400 MB at this limit. */
#define HELD_ENTRIES_MAX (8u << 20)

/* The log has grown by the entry at `index`. */
static void count(struct replica *r, uint64_t index, size_t len)
{
    struct replica_compaction *c = &r->compaction;
    const uint64_t every = r->config.snapshots.keep_bytes / (COMPACTION_POINTS / 2);
    const uint64_t apart = every > POINT_BYTES_MIN ? every : POINT_BYTES_MIN;

    c->bytes += len + ENTRY_BYTES + (PLANT(PLANT_PADDING_UNCOUNTED) ? 0 : wal_gap_before(r->log.wal, index));
    if (c->n_points > 0 && c->bytes - c->points[c->n_points - 1].bytes < apart) {
        return;
    }
    if (c->n_points == COMPACTION_POINTS) {
        c->n_points--;
        memmove(&c->points[0], &c->points[1], c->n_points * sizeof c->points[0]);
    }
    c->points[c->n_points].index = index;
    c->points[c->n_points++].bytes = c->bytes;
}

void replica_compaction_applied(struct replica *r, size_t len)
{
    count(r, r->apply.index, len);
}

uint64_t replica_compaction_bytes_since(const struct replica *r)
{
    return r->compaction.bytes - r->compaction.bytes_at_newest;
}

static void count_from(struct replica_compaction *c, uint64_t index)
{
    c->points[0].index = index;
    c->points[0].bytes = c->bytes;
    c->n_points = 1;
}

/* Returns the last entry that a snapshot at `index` makes superfluous. `bytes` is the log's growth up to `index`. The
 * last keep_bytes before the snapshot are kept. When disk space runs low, less is kept: at most half of what the log
 * may still grow by. */
static uint64_t covered_by(const struct replica *r, uint64_t index, uint64_t bytes)
{
    const struct replica_compaction *c = &r->compaction;
    const uint64_t left = replica_space_left(r) / 2;
    const uint64_t keep = left < r->config.snapshots.keep_bytes ? left : r->config.snapshots.keep_bytes;

    for (unsigned i = c->n_points; i-- > 0;) {
        if (c->points[i].index < index && bytes - c->points[i].bytes <= keep) {
            index = c->points[i].index;
        }
    }
    return index;
}

/* Scan the log up to the newest snapshot. */
static void recount(struct replica *r)
{
    struct replica_compaction *c = &r->compaction;
    const uint64_t newest = r->snapshots.newest.index;

    c->bytes = 0;
    count_from(c, c->log_start - 1);
    for (uint64_t i = c->log_start; i <= newest; i++) {
        count(r, i, wal_len_of(r->log.wal, i));
    }
    c->bytes_at_newest = c->bytes;
    c->covered = covered_by(r, newest, c->bytes);
}

/* True if there is space for entries that are kept only because they are pinned. */
static bool has_space(const struct replica *r)
{
    struct wal_stats log;

    wal_stats(r->log.wal, &log);
    return replica_space_left(r) >= log.disk_bytes && wal_last(r->log.wal) < r->compaction.log_start + HELD_ENTRIES_MAX;
}

/* Returns the last entry to drop: the last one that is superfluous and not pinned. The result is below log_start if
 * there is nothing to drop. */
static uint64_t drop_to(const struct replica *r)
{
    const struct replica_compaction *c = &r->compaction;
    const uint64_t index = c->hold < c->covered && has_space(r) ? c->hold : c->covered;

    return index >= c->log_start ? index : c->log_start - 1;
}

/* True if a follower will need what libraft would forget if a newer snapshot were reported. */
static bool core_must_wait(const struct replica *r)
{
    const struct replica_compaction *c = &r->compaction;

    return c->core_index < c->log_start && replica_ship_needs_log_after(r, c->core_index) && has_space(r);
}

static bool notify_core(struct replica *r, const struct replica_snapshot_info *snapshot,
                        const struct configuration_entry *configuration, uint64_t drop)
{
    r->compaction.core_index = snapshot->index;
    return replica_core_snapshot(r, snapshot->index, snapshot->term, configuration, drop);
}

bool replica_compaction_can_resume_after(const struct replica *r, uint64_t index)
{
    return index >= r->compaction.log_start || index == r->compaction.core_index;
}

/* The WAL is told even if the log's start stays. It sizes its spares by the interval of these calls, and after a start
 * it may still have entries that libraft never had. */
static void drop_log(struct replica *r, uint64_t drop)
{
    if (drop >= r->compaction.log_start) {
        r->compaction.log_start = drop + 1;
        replica_loss_save(r);
    }
    wal_drop_prefix(r->log.wal, drop);
}

void replica_compaction_pin(struct replica *r, uint64_t index)
{
    r->compaction.hold = index;
}

static bool notify_core_again(struct replica *r, uint64_t drop)
{
    if (r->snapshots.newest.index == r->compaction.core_index) {
        replica_core_forget_snapshot(r);
    }
    return notify_core(r, &r->snapshots.newest, &r->snapshots.configuration, drop);
}

void replica_compaction_drop(struct replica *r, uint64_t index)
{
    if (index >= r->compaction.log_start && !notify_core_again(r, index)) {
        return;
    }
    drop_log(r, index);
}

/* Drops superfluous entries that were kept for a pin that has ended, or by an earlier run of this node. This can't wait
 * for the next snapshot, which may never come. The snapshot's last entry stays. */
void replica_compaction_iteration_end(struct replica *r)
{
    const struct replica_snapshot_info *newest = &r->snapshots.newest;
    const uint64_t dropped = r->compaction.log_start - 1;
    const bool is_known = newest->index == r->compaction.core_index;

    if (newest->index == 0 || (!is_known && core_must_wait(r))) {
        return;
    }
    const uint64_t drop = drop_to(r) < newest->index ? drop_to(r) : newest->index - 1;
    if (is_known && drop <= dropped) {
        return;
    }
    if (notify_core_again(r, drop) && drop > dropped) {
        drop_log(r, drop);
        replica_print(r, 2, "dropped a part of the log that no node needs any more: it begins at entry %llu",
                      (unsigned long long)r->compaction.log_start);
    }
}

bool replica_compaction_taken(struct replica *r, const struct replica_snapshot_info *info,
                              const struct configuration_entry *configuration, uint64_t log_bytes)
{
    if (info->index == r->snapshots.newest.index) { /* the snapshot replaces a damaged file of that index */
        replica_snapshots_taken(r, info);
        return true;
    }
    r->compaction.covered = covered_by(r, info->index, log_bytes);
    const bool is_told = !core_must_wait(r);
    const uint64_t drop = drop_to(r);
    if (is_told && !notify_core(r, info, configuration, drop)) {
        return false;
    }
    replica_snapshots_taken(r, info);
    r->compaction.bytes_at_newest = log_bytes;
    drop_log(r, is_told ? drop : r->compaction.log_start - 1);
    return true;
}

void replica_compaction_loaded(struct replica *r)
{
    r->compaction.bytes_at_newest = r->compaction.bytes;
    count_from(&r->compaction, r->snapshots.newest.index);
}

void replica_compaction_reset(struct replica *r, uint64_t index)
{
    r->compaction.log_start = index + 1;
    r->compaction.core_index = index;
}

bool replica_compaction_adopt(struct replica *r, const struct snapshot_meta *meta, uint64_t file_bytes)
{
    if (!replica_snapshots_loaded(r, meta, file_bytes)) {
        replica_fail_no_memory(r);
        return false;
    }
    recount(r);
    return notify_core(r, &r->snapshots.newest, &r->snapshots.configuration, r->compaction.log_start - 1);
}

void replica_compaction_init(struct replica *r)
{
    r->compaction.hold = UINT64_MAX;
    r->compaction.log_start = 1;
}

void replica_compaction_started(struct replica *r)
{
    r->compaction.log_start = wal_first(r->log.wal);
    r->compaction.core_index = r->snapshots.newest.index;
    recount(r);
}
