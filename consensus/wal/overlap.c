#include "consensus/wal/overlap.h"

#include "base/number.h"

/* Records the duration of a write that overlapped no other. Samples are clamped, so that one stall neither makes a fast
 * disk slow nor hides that a disk serializes. */
static void measure_lone(struct wal_overlap *o, uint64_t took_us)
{
    if (o->samples < WAL_OVERLAP_SAMPLES_MIN) {
        o->floor_us = o->samples++ == 0 ? took_us : min_u64(o->floor_us, took_us);
        o->typical_us = o->floor_us;
        return;
    }
    const uint64_t us = min_u64(took_us, 2 * max_u64(o->typical_us, WAL_OVERLAP_SYNC_MIN_US));
    o->typical_us = (7 * o->typical_us + us) / 8;
    o->floor_us = min_u64(us, (63 * o->floor_us + us) / 64);
}

/* Pauses overlapping if most overlapping writes are delayed. On a disk that serializes, an overlapping write takes
 * about 1.5 syncs under light load, and more under heavy load. */
static void check_slowdown(struct wal_overlap *o, uint64_t took_us, uint64_t now_us)
{
    o->delayed += took_us > o->typical_us + o->typical_us / 4;
    if (++o->judged < WAL_OVERLAP_WINDOW) {
        return;
    }
    if (o->delayed > WAL_OVERLAP_WINDOW / 2) {
        o->paused_until_us = now_us + ((uint64_t)WAL_OVERLAP_PAUSE_MIN_US << o->backoff);
        o->backoff += o->backoff < WAL_OVERLAP_BACKOFF_MAX;
    } else {
        o->backoff -= o->backoff > 0;
    }
    o->judged = 0;
    o->delayed = 0;
}

void wal_overlap_measure(struct wal_overlap *o, const struct wal_overlap_write *write)
{
    if (write->bytes > WAL_OVERLAP_BYTES_MAX) {
        return;
    }
    if (write->overlapped) {
        check_slowdown(o, write->took_us, write->started_us + write->took_us);
    } else {
        measure_lone(o, write->took_us);
    }
}

void wal_overlap_contend(struct wal_overlap *o, uint64_t now_us)
{
    o->contended_until_us = now_us + WAL_OVERLAP_CONTENTION_US;
}

bool wal_overlap_is_on(const struct wal_overlap *o, size_t bytes, uint64_t now_us)
{
    return wal_overlap_disk_is_slow(o) && bytes <= WAL_OVERLAP_BYTES_MAX && now_us < o->contended_until_us &&
           now_us >= o->paused_until_us;
}

uint64_t wal_overlap_due_us(const struct wal_overlap *o, const struct env_write_budget *budget, uint64_t previous_us)
{
    const uint64_t spaced_us = previous_us + max_u64(o->typical_us / ENV_WRITE_LANES, WAL_OVERLAP_SPACING_MIN_US);

    return max_u64(spaced_us + WAL_OVERLAP_BURST_US, budget->spent_until_us) - WAL_OVERLAP_BURST_US;
}

void wal_overlap_charge(struct env_write_budget *budget, uint64_t now_us)
{
    const uint64_t until_us = max_u64(budget->spent_until_us, now_us) + WAL_OVERLAP_COST_US;

    budget->spent_until_us = min_u64(until_us, now_us + 2 * (uint64_t)WAL_OVERLAP_BURST_US); /* bounds the debt */
}
