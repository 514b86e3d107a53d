#include "consensus/entries/declined.h"

#include "base/number.h"
#include "base/swappable.h"
#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* How many of a group's next entries count for replica_due_bytes. */
#define DUE_ENTRIES_MAX 1024u

static bool note(struct replica *r, uint64_t index, bool is_taken)
{
    if (!is_taken || r->declined.index == index) {
        r->declined.index = is_taken ? 0 : index;
    }
    return is_taken;
}

uint64_t replica_due_bytes(const struct replica *r)
{
    if (r->dead || !r->started || replica_awaits_snapshot(r) || replica_apply_is_paused(r)) {
        return 0;
    }
    const uint64_t first = max_u64(replica_apply_completed(r) + 1, wal_first(r->log.wal));
    const uint64_t last = min_u64(min_u64(r->log.commit, wal_last(r->log.wal)), first + DUE_ENTRIES_MAX);
    uint64_t bytes = 0;

    for (uint64_t index = first; index <= last; index++) {
        const uint32_t len = wal_len_of(r->log.wal, index);
        bytes += len >= SWAPPABLE_BYTES_MIN ? len : 0;
    }
    return bytes;
}

bool replica_may_store(struct replica *r, uint64_t index, uint64_t bytes, bool is_committed)
{
    const struct replica_windows *w = r->config.windows;
    const bool is_ahead =
        r->apply.index + 1 < index || (w != NULL && bytes >= SWAPPABLE_BYTES_MIN && replica_windows_due_bytes(w) > 0);
    const enum replica_arrival arrival = !is_committed ? REPLICA_UNCOMMITTED
                                         : is_ahead    ? REPLICA_COMMITTED_AHEAD
                                                       : REPLICA_COMMITTED;
    const bool is_taken = w == NULL || w->can_store == NULL || w->can_store(w->ctx, bytes, arrival);

    /* An entry that came too early may still fit, so it is no reason for a snapshot yet. */
    return (is_taken || arrival != REPLICA_COMMITTED_AHEAD) && note(r, index, is_taken);
}

bool replica_frame_skipped(struct replica *r, uint64_t peer, struct iovec head, size_t len)
{
    const bool has_entries = message_begins_append(head.iov_base, head.iov_len);

    if (has_entries && r->started && !r->dead && replica_follows(r, peer, r->core.term)) {
        const uint64_t index = wal_last(r->log.wal) + 1;
        (void)replica_may_store(r, index, len, index <= r->log.sender.commit);
    }
    return has_entries;
}

static enum replica_applier applier_of(struct replica *r)
{
    if (r->core.role != CORE_LEADER) {
        return REPLICA_APPLIES_AS_FOLLOWER;
    }
    r->declined.stuck_term = replica_is_stuck(r) ? r->core.term : r->declined.stuck_term;
    return r->declined.stuck_term == r->core.term ? REPLICA_APPLIES_AS_LAST : REPLICA_APPLIES_AS_LEADER;
}

bool replica_may_apply(struct replica *r, const void *data, size_t len)
{
    const struct replica_windows *w = r->config.windows;

    if (w == NULL || w->can_apply == NULL || replica_is_ready(r) ||
        note(r, r->apply.index + 1, w->can_apply(w->ctx, data, len, applier_of(r)))) {
        return true;
    }
    r->declined.retry_us = replica_now_us(r) + replica_heartbeat_us(r);
    r->declined.term = r->core.term;
    return false;
}

bool replica_may_buffer(const struct replica *r, uint64_t bytes, bool can_drop)
{
    const struct replica_windows *w = r->config.windows;

    return w == NULL || w->can_buffer == NULL || w->can_buffer(w->ctx, bytes, can_drop);
}

bool replica_may_load(void *replica)
{
    const struct replica *r = replica;
    const struct replica_windows *w = r->config.windows;

    return w == NULL || w->can_load == NULL || w->can_load(w->ctx, r->restore.loading);
}

bool replica_declined_waits(const struct replica *r)
{
    return r->declined.index == r->apply.index + 1 && replica_now_us(r) < r->declined.retry_us &&
           r->declined.term == r->core.term;
}

uint64_t replica_declined_index(const struct replica *r)
{
    const uint64_t index = r->declined.index;
    const bool is_current =
        r->core.role == CORE_LEADER ? r->declined.term == r->core.term : index <= r->log.sender.commit;

    return index > r->apply.index && is_current ? index : 0;
}
