#include "consensus/entries/replay.h"

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* A replay of fewer bytes is too short to count as loading. */
#define REPLAY_BYTES_MIN (4u << 20)
#define LOG_INTERVAL_US 2000000u

void replica_replay_started(struct replica *r)
{
    struct replica_replay *p = &r->replay;

    *p = (struct replica_replay){.last = wal_last(r->log.wal)};
    for (uint64_t i = r->apply.index + 1; i <= p->last; i++) {
        p->bytes_total += wal_len_of(r->log.wal, i);
    }
    if (p->bytes_total < REPLAY_BYTES_MIN) {
        p->last = 0;
    }
}

/* The last entry that was in the log at the start, and may be applied by now. */
static uint64_t target(const struct replica *r)
{
    return r->exposure.index < r->replay.last ? r->exposure.index : r->replay.last;
}

static bool is_much(const struct replica *r)
{
    uint64_t bytes = 0;

    for (uint64_t i = r->apply.index + 1; i <= target(r) && bytes < REPLAY_BYTES_MIN; i++) {
        bytes += wal_len_of(r->log.wal, i);
    }
    return bytes >= REPLAY_BYTES_MIN;
}

static void begin(struct replica *r)
{
    struct replica_replay *p = &r->replay;

    p->running = true;
    p->start_us = p->logged_us = replica_now_us(r);
    p->bytes_total -= p->bytes;
    p->bytes = 0;
    replica_print(r, 2, "replaying the log: entries %llu to %llu, %llu MB", (unsigned long long)r->apply.index + 1,
                  (unsigned long long)p->last, (unsigned long long)p->bytes_total >> 20);
}

static void log_progress(struct replica *r)
{
    struct replica_replay *p = &r->replay;
    const uint64_t now_us = replica_now_us(r);

    if (now_us < p->logged_us + LOG_INTERVAL_US || p->bytes_total == 0) {
        return;
    }
    p->logged_us = now_us;
    const uint64_t rate = p->bytes * 1000 / ((now_us - p->start_us) / 1000 + 1); /* bytes per second */
    replica_print(r, 2, "replaying the log: %llu %% of %llu MB, up to entry %llu, %llu MB/s, %llu s left",
                  (unsigned long long)(p->bytes * 100 / p->bytes_total), (unsigned long long)p->bytes_total >> 20,
                  (unsigned long long)r->apply.index, (unsigned long long)rate >> 20,
                  (unsigned long long)((p->bytes_total - p->bytes) / (rate > 0 ? rate : 1)));
}

static void stop(struct replica *r)
{
    struct replica_replay *p = &r->replay;

    if (p->running) {
        p->running = false;
        replica_print(r, 2, "replayed the log up to entry %llu: %llu MB in %llu ms", (unsigned long long)r->apply.index,
                      (unsigned long long)p->bytes >> 20,
                      (unsigned long long)((replica_now_us(r) - p->start_us) / 1000));
    }
}

void replica_replay_over(struct replica *r)
{
    stop(r);
    r->replay.last = 0;
}

void replica_replay_iteration_end(struct replica *r)
{
    struct replica_replay *p = &r->replay;

    if (p->last == 0) {
        return;
    }
    if (r->apply.index >= p->last || replica_needs_snapshot(r)) {
        replica_replay_over(r);
    } else if (p->running && r->apply.index >= target(r)) {
        stop(r); /* the entries after that may not be committed */
    } else if (p->running) {
        log_progress(r);
    } else if (r->apply.index < target(r) && is_much(r)) {
        begin(r);
    }
}

void replica_replay_applied(struct replica *r, size_t len)
{
    struct replica_replay *p = &r->replay;

    if (r->apply.index <= p->last) {
        p->bytes += len;
    }
}

void replica_replay_info(const struct replica *r, struct replica_loading_info *info)
{
    const struct replica_replay *p = &r->replay;

    if (p->running) {
        *info = (struct replica_loading_info){.replaying = true,
                                              .bytes = p->bytes,
                                              .bytes_total = p->bytes_total,
                                              .elapsed_us = replica_now_us(r) - p->start_us};
    }
}
