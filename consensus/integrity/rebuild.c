/* A replica in quarantine replaces its dataset by the leader's:
 *
 * 1. The node enters quarantine. It continues to apply entries as long as it has no leader from which it could get the
 *    dataset.
 * 2. It stops applying, and asks the leader for a snapshot that covers its last applied entry.
 * 3. The leader offers one. It may have to take it first.
 * 4. The node fetches and verifies the snapshot, drops the wrong data, and loads the file (snapshot/fetch.c,
 *    snapshot/install.c).
 * 5. In one step it takes the loaded dataset, leaves quarantine, and applies the log after the snapshot.
 *
 * Log, term and vote stay as they are, so this node keeps all it has promised and acknowledged. Only the way from log
 * to dataset went wrong. (If the log ends before the snapshot does, it begins again behind the snapshot, as in every
 * installation.) So a crash at
 * any point does no harm: the next start loads the newest snapshot, which is the leader's if it was complete, and
 * applies the log after it.
 *
 * The snapshots that this node took itself may hold the wrong data. When the leader's snapshot is in place, the
 * older ones are renamed. So they are neither loaded nor sent, and remain for analysis. The newest two are kept.
 *
 * A majority decides whose dataset is wrong. If no majority agrees, no node goes into quarantine, and the leader gives
 * its dataset to nobody. If a replica differs again soon after a rebuild, it has a fault that rebuilding does not cure.
 * Then it stays in quarantine.
 *
 * A node that has dropped its dataset for a snapshot, and then can't load that, gets another one in the same way. So
 * do a stalled node (stall.h), and one that declines an entry (entries/declined.h). */
#include "consensus/integrity/rebuild.h"

#include <assert.h>

#include "base/number.h"
#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* This node asks once per election timeout, which is long enough for a leader to take a small snapshot. After this many
 * requests without an answer it logs a message. */
#define ASKED_IN_VAIN 30u

const char *replica_rebuild_begin(struct replica *r)
{
    struct replica_rebuild *b = &r->rebuild;

    assert(!b->stopped);
    b->asked_us = 0;
    b->asked = 0;
    if (r->config.rebuild_off || r->snapshots.dir == NULL) {
        b->state = REBUILD_OFF;
        return "Restart this node to rebuild its data";
    }
    if (b->rebuilds > 0 && replica_now_us(r) - b->last_us < REPLICA_REBUILD_AGAIN_US && !PLANT(PLANT_REBUILD_ENDLESS)) {
        b->state = REBUILD_GIVEN_UP;
        return "Its data was rebuilt less than an hour ago, which did not help, so it stays in quarantine. Keep its "
               "data directory, and let another machine join in its place, under a fresh id";
    }
    b->state = REBUILD_WAITING;
    return "It replaces its data by the leader's as soon as there is a leader";
}

void replica_rebuild_configure(struct replica *r, bool on)
{
    r->config.rebuild_off = !on;
    if (on && r->rebuild.state == REBUILD_OFF && r->snapshots.dir != NULL) {
        replica_print(r, 1, "in quarantine. %s", replica_rebuild_begin(r));
    } else if (!on && r->rebuild.state == REBUILD_WAITING && !r->rebuild.stopped) {
        r->rebuild.state = REBUILD_OFF; /* only if the rebuild has not begun */
    }
}

void replica_rebuild_info(const struct replica *r, struct replica_info *info)
{
    static const char *const names[] = {
        [REBUILD_NONE] = "none", [REBUILD_OFF] = "off", [REBUILD_GIVEN_UP] = "given-up", [REBUILD_WAITING] = "waiting"};

    info->quarantined = r->quarantine.index;
    info->rebuild = r->rebuild.stopped ? "fetching" : names[r->rebuild.state];
    info->rebuilds = r->rebuild.rebuilds;
}

/* A snapshot that replaces the dataset must have at least the index that this returns. One with the same index as an
 * existing file would have the same name. */
static uint64_t least_index(const struct replica *r)
{
    const struct snapshot_info *newest = snapshot_dir_at(r->snapshots.dir, 0);
    const uint64_t least =
        newest != NULL && newest->index >= r->apply.index ? newest->index + 1 : r->apply.index + replica_is_stalled(r);

    return max_u64(least, replica_declined_index(r));
}

bool replica_rebuild_wants(const struct replica *r, uint64_t index)
{
    return replica_needs_snapshot(r) && index >= least_index(r);
}

bool replica_rebuild_is_due(const struct replica *r, uint64_t index)
{
    return replica_needs_snapshot(r) && index >= r->apply.index;
}

static void ask(struct replica *r)
{
    const uint64_t least = least_index(r);
    struct message m = {.type = MESSAGE_SNAPSHOT_ASK, .term = r->core.term};

    /* The file id stays zero, which means "any file". Older versions answer that they have no such file. */
    m.snapshot_ask.file.index = least > 0 ? least : 1;
    m.snapshot_ask.file.term = r->core.term;
    m.snapshot_ask.round = 1;
    /* Send the majority's digest: a leader with a different one must not answer. */
    m.snapshot_ask.at.payload = r->quarantine.majority.index;
    m.snapshot_ask.at.check = r->quarantine.majority.digest;
    m.snapshot_ask.formula = r->quarantine.majority.formula;
    (void)replica_send(r, r->core.leader, &m);
}

void replica_rebuild_advance(struct replica *r)
{
    struct replica_rebuild *b = &r->rebuild;

    if (r->core.leader == 0 || replica_is_removed(r) || r->apply.busy) {
        return;
    }
    if (b->state == REBUILD_WAITING && !b->stopped) {
        b->stopped = true; /* wrong data needs no more entries; a snapshot of a later entry replaces it */
        replica_apply_stop(r);
    }
    if (!replica_needs_snapshot(r) || !replica_fetch_is_idle(r)) {
        return;
    }
    const uint64_t now = replica_now_us(r);
    if (b->asked_us != 0 && now < b->asked_us + replica_timeout_us(r)) {
        return;
    }
    b->asked_us = now;
    ask(r);
    if (++b->asked == ASKED_IN_VAIN) {
        replica_print(r, 1, "the leader, node %llu, has not sent its data yet. If it never does, see the leader's log",
                      (unsigned long long)r->core.leader);
    }
}

bool replica_rebuild_may_switch(const struct replica *r, uint64_t index, uint64_t term)
{
    return index <= r->log.commit && index <= r->log.stored && wal_term_of(r->log.wal, index) == term;
}

/* No entries were applied in quarantine, so libraft may not know of a committed configuration: report it. */
static bool notify_core_configuration(struct replica *r, const struct snapshot_meta *meta)
{
    const struct configuration_entry c = {meta->configuration_index, meta->configuration, meta->configuration_len};

    return c.index <= r->snapshots.configuration.index || replica_core_configured(r, &c);
}

bool replica_rebuild_switch(struct replica *r, const struct replica_load_result *result)
{
    const struct snapshot_meta *meta = result->meta;

    assert(meta->index >= r->apply.index);
    assert(replica_rebuild_may_switch(r, meta->index, meta->term));
    replica_take_abandon(r);
    r->config.fsm->snapshots->load_install(result->load, meta->index);
    grant_drop(&r->leases.grant);
    replica_quarantine_replaced(r, meta->index, meta->term);
    replica_apply_jump(r, PLANT(PLANT_REBUILD_SKIPS) ? r->exposure.index : meta->index, meta->term);
    replica_exposure_at_least(r, meta->index);
    replica_log_unannounce(r);
    return notify_core_configuration(r, meta) && replica_compaction_adopt(r, meta, result->end->file_bytes);
}

void replica_rebuild_done(struct replica *r, uint64_t index, uint64_t term)
{
    struct replica_rebuild *b = &r->rebuild;

    b->state = REBUILD_NONE;
    b->stopped = false;
    b->rebuilds++;
    b->last_us = replica_now_us(r);
    snapshot_dir_set_aside(r->snapshots.dir, index, term);
    replica_print(r, 1,
                  "REBUILT: this node has the leader's data of index %llu, and is out of quarantine. Its own last "
                  "snapshots were renamed to %s and %s",
                  (unsigned long long)index, SNAPSHOT_ASIDE_NEWEST, SNAPSHOT_ASIDE_OLDER);
}
