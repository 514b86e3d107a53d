/* Installing a snapshot from another node:
 *
 * 1. The file is complete, verified and durable.
 * 2. Once a leader is known, who can answer reads, the live dataset is dropped: a node has memory for one copy only.
 *    From then on this node applies nothing, answers no reads and takes no snapshots. It logs entries and votes.
 * 3. The file is loaded, on another thread.
 * 4. Once a leader is known, four things happen before libraft sees another event. libraft is told of the snapshot.
 *    The log is reset. The loaded dataset becomes the live one. libraft is told that the snapshot is durable, and
 *    reports this to the leader.
 *
 * A node that has no memory for fetching the file drops its dataset before step 1.
 *
 * After step 2 there is no way back. If the log reaches the snapshot's index meanwhile, the log stays, and the dataset
 * is replaced as in a rebuild. If the load fails, this node stays without dataset, and asks the leader for another
 * snapshot, also as in a rebuild (integrity/rebuild.c).
 *
 * Only the snapshot file has to be durable at that time. Until the record that resets the log is durable, a start finds
 * the old log. That log ends before the snapshot's index, or has an entry of another term there. So the start resets
 * the log (wal/wal.h). So a crash leaves either the old state or the new one. libraft may therefore tell the leader
 * that everything up to the snapshot's index is stored here. */
#include "consensus/snapshot/install.h"

#include <assert.h>

#include "base/number.h"
#include "consensus/replica/core_overrides.h"
#include "consensus/replica/internal.h"

/* Forget what is being installed. */
static void end(struct replica *r, enum message_refusal why, bool dataset_is_bad)
{
    struct replica_install *in = &r->install;

    replica_install_fini(r);
    in->index = in->term = 0;
    replica_fetch_installed(r, why, dataset_is_bad);
}

/* Makes every module forget the old log. */
static bool forget_log(struct replica *r, uint64_t index, uint64_t term)
{
    if (!replica_log_reset(r, index, term)) {
        return false;
    }
    replica_apply_stop(r);
    grant_drop(&r->leases.grant);
    replica_quarantine_replaced(r, index, term);
    replica_apply_jump(r, index, term);
    replica_exposure_at_least(r, index);
    replica_compaction_reset(r, index);
    return true;
}

static bool take_over(struct replica *r, const struct snapshot_meta *meta, uint64_t file_bytes)
{
    struct configuration_settings settings = {0};

    if (!replica_snapshots_loaded(r, meta, file_bytes)) {
        replica_fail_no_memory(r);
        return false;
    }
    (void)replica_settings_decode(meta->configuration, meta->configuration_len, &settings);
    replica_members_used_ids(r, settings.next_id);
    for (unsigned i = 0; i < 2; i++) { /* record it as both the newest and the previous configuration */
        replica_settings_appended(r, meta->configuration_index, &settings);
    }
    cluster_clock_at_least(&r->time.clock, meta->cluster_time_ms, replica_now_us(r));
    replica_members_refresh(r);
    return true;
}

static void switch_over(struct replica *r)
{
    struct replica_install *in = &r->install;
    const struct snapshot_meta *meta = in->result.meta;
    const uint64_t begun_us = replica_now_us(r);
    const uint64_t before = r->apply.index;

    assert(meta->index == in->index);
    assert(meta->term == in->term);
    assert(meta->index > r->apply.index);
    replica_take_abandon(r);
    if (!replica_core_install(r, meta)) {
        if (!r->dead) {
            replica_print(r, 1, "the snapshot of index %llu is not needed any more", (unsigned long long)in->index);
            end(r, (enum message_refusal)0, false);
        }
        return;
    }
    if (!forget_log(r, meta->index, meta->term)) {
        return;
    }
    in->ready = in->dropped = false;
    r->config.fsm->snapshots->load_install(in->result.load, meta->index);
    if (!replica_votes_joined(r) || !replica_core_installed(r) || !take_over(r, meta, in->result.end->file_bytes)) {
        return;
    }
    snapshot_dir_prune(r->snapshots.dir);
    replica_replay_over(r);
    in->installs++;
    in->last_us = replica_now_us(r) - begun_us;
    replica_print(r, 2, "installed the snapshot of index %llu in place of index %llu", (unsigned long long)meta->index,
                  (unsigned long long)before);
    end(r, (enum message_refusal)0, false);
}

/* Install the snapshot but keep the log: this node's dataset was wrong, or the log has caught up. */
static void rebuild(struct replica *r)
{
    struct replica_install *in = &r->install;
    const uint64_t begun_us = replica_now_us(r);

    if (PLANT(PLANT_REBUILD_FORGETS) && in->result.meta->index > r->apply.index) {
        replica_core_forget_log(r, in->result.meta->index);
        switch_over(r);
        return;
    }
    in->ready = in->dropped = false;
    in->installs += !replica_is_quarantined(r);
    if (replica_rebuild_switch(r, &in->result)) {
        in->last_us = replica_now_us(r) - begun_us;
        end(r, (enum message_refusal)0, false);
    }
}

/* True if an entry, a read or the owner is using the dataset now. */
static bool is_in_use(const struct replica *r)
{
    const struct replica_fsm *fsm = r->config.fsm;

    return r->apply.busy || (fsm->is_read != NULL && fsm->is_read(fsm->ctx)) || replica_apply_is_paused(r);
}

/* Call it right before the state machine drops its dataset. */
static void let_dataset_go(struct replica *r)
{
    replica_take_abandon(r);
    replica_apply_stop(r);
    grant_drop(&r->leases.grant);
    r->install.dropped = true;
}

static void drop_dataset(struct replica *r)
{
    let_dataset_go(r);
    replica_load_displace(r->install.load);
    replica_print(r, 2, "loading the snapshot of index %llu in place of this node's data: reads go to the leader",
                  (unsigned long long)r->install.index);
}

enum install_fit replica_install_free_memory(struct replica *r, uint64_t index, uint64_t file_bytes)
{
    const struct replica_fsm_snapshots *fsm = r->config.fsm->snapshots;
    const uint64_t bytes = min_u64(file_bytes, SNAPSHOT_RECEIVER_BYTES);
    /* Other groups may be what fills the memory. */
    const bool can_drop = !r->install.dropped && fsm->drop != NULL && fsm->dataset_bytes(fsm->ctx) >= bytes;

    if (replica_may_buffer(r, bytes, can_drop)) {
        return INSTALL_FITS;
    }
    if (!can_drop) {
        r->install.unfit_index = index;
        return INSTALL_DOES_NOT_FIT;
    }
    if (!is_in_use(r)) {
        let_dataset_go(r);
        fsm->drop(fsm->ctx);
        replica_print(r, 1, "this node has dropped its data, to have memory for a snapshot: reads go to the leader");
    }
    return INSTALL_FITS_SOON;
}

void replica_install_advance(struct replica *r)
{
    struct replica_install *in = &r->install;

    if (in->index == 0 || is_in_use(r)) {
        return;
    }
    const bool is_logged = replica_log_contains(r, in->index, in->term);
    const bool has_supplier = r->core.leader != 0 || replica_exchange_is_on(r);
    if (is_logged && !replica_rebuild_is_due(r, in->index)) {
        end(r, (enum message_refusal)0, false); /* the log has caught up, so the snapshot is not needed */
    } else if (replica_load_needs_memory(in->load) && has_supplier) {
        drop_dataset(r);
    } else if (in->ready && is_logged && replica_rebuild_may_switch(r, in->index, in->term)) {
        rebuild(r);
    } else if (in->ready && !is_logged && has_supplier) {
        switch_over(r);
    }
}

bool replica_lacks_dataset(const struct replica *r)
{
    return r->install.dropped;
}

/* A node whose snapshot is loaded may lead: it may only be waiting to learn that the index is committed, and if it has
 * the longest log, no other node can tell it. */
bool replica_install_hinders_leading(const struct replica *r)
{
    return r->install.dropped && r->install.index != 0 && !r->install.ready;
}

bool replica_has_only_log(const struct replica *r)
{
    return r->install.dropped && r->install.index == 0;
}

static void needs_memory_cb(void *ctx)
{
    struct replica *r = ctx;

    if (!r->dead) {
        replica_advance(r);
    }
}

/* Returns the refusal for a failed load. Another snapshot helps if this one's dataset is bad, but not if this node has
 * too little memory. */
static enum message_refusal refusal_of(enum snapshot_status status)
{
    return status == SNAPSHOT_NO_MEMORY ? MESSAGE_REFUSED_NO_SPACE : MESSAGE_REFUSED_DATASET;
}

/* True if a start needs no snapshot that is newer than the last one which this node has taken or installed. */
static bool keeps_own_snapshot(const struct replica *r)
{
    const struct snapshot_info *info;
    bool keeps = r->snapshots.newest.index == 0;

    for (size_t i = 0; !keeps && (info = snapshot_dir_at(r->snapshots.dir, i)) != NULL; i++) {
        keeps = info->index == r->snapshots.newest.index && info->status == SNAPSHOT_OK;
    }
    return keeps && r->snapshots.newest.index < r->install.index;
}

static void loaded_cb(void *ctx, enum snapshot_status status, const char *error,
                      const struct replica_load_result *result)
{
    struct replica *r = ctx;
    struct replica_install *in = &r->install;

    in->unfit_index = status == SNAPSHOT_NO_MEMORY ? in->index : 0;
    if (status == SNAPSHOT_OK) {
        in->result = *result;
        in->ready = true;
    }
    if (r->dead) {
        return; /* replica_install_fini gives back what was loaded */
    }
    if (status == SNAPSHOT_OK) {
        replica_advance(r);
        return;
    }
    replica_print(r, 0, "the snapshot of index %llu can't be loaded: %s", (unsigned long long)in->index, error);
    if (status == SNAPSHOT_DAMAGED) {
        snapshot_dir_mark_bad(r->snapshots.dir, in->index, in->term, status);
    } else if (status == SNAPSHOT_NO_MEMORY && keeps_own_snapshot(r)) {
        snapshot_dir_discard(r->snapshots.dir, in->index, in->term); /* the next start would fail to load it, too */
    }
    end(r, refusal_of(status), status == SNAPSHOT_DAMAGED);
}

void replica_install_begin(struct replica *r, uint64_t index, uint64_t term)
{
    struct replica_install *in = &r->install;
    const struct replica_load_config config = {.env = r->env,
                                               .fsm = r->config.fsm->snapshots,
                                               .snapshots = r->snapshots.dir,
                                               .digest_formula = replica_digests_formula(r),
                                               .index = index,
                                               .term = term,
                                               .off_loop = true,
                                               .has_memory = replica_may_load,
                                               .needs_memory = needs_memory_cb,
                                               .done = loaded_cb,
                                               .ctx = r};

    assert(in->index == 0);
    in->index = index;
    in->term = term;
    const enum snapshot_status status = replica_load_open(&config, &in->load);
    if (status != SNAPSHOT_OK) {
        in->load = NULL;
        replica_print(r, 0, "a snapshot can't be loaded: %s", snapshot_status_text(status));
        end(r, refusal_of(status), false);
    }
}

void replica_install_fini(struct replica *r)
{
    struct replica_install *in = &r->install;

    if (in->ready) {
        r->config.fsm->snapshots->load_abort(in->result.load);
        in->ready = false;
    }
    replica_load_close(in->load);
    in->load = NULL;
}

void replica_install_info(const struct replica *r, struct replica_info *info)
{
    info->snapshot_installs = r->install.installs;
    info->snapshot_is_too_large = r->install.unfit_index > (r->install.dropped ? 0 : r->apply.index);
    info->snapshot_install_us = r->install.last_us;
}
