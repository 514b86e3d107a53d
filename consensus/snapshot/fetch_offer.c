/* The leader offers a snapshot: does this node want it?
 *
 * If this node is already fetching a snapshot, it continues with the same sender, whether or not that node still leads.
 * If a new leader offers another snapshot, this node tells it to keep its log from the end of the first one
 * (REFUSED_OTHER). The new leader's file is fetched instead in two cases only: if the sender is silent, or if the new
 * leader's log begins later. */
#include <string.h>

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* If the sender delivers nothing for this many election timeouts, this node may switch to another snapshot. */
#define SILENT_TIMEOUTS 4u

/* Returns the reason why this node can't use a snapshot with this header, or 0 if it can. */
static enum message_refusal check_offer(struct replica *r, const struct snapshot_meta *meta, uint64_t file_bytes)
{
    struct configuration_settings settings;

    if (memcmp(meta->cluster, r->config.cluster, sizeof meta->cluster) != 0 || meta->term > r->core.term) {
        return MESSAGE_REFUSED_FOREIGN;
    }
    if (meta->feature_level > r->features.max ||
        !replica_settings_decode(meta->configuration, meta->configuration_len, &settings) ||
        meta->configuration_index == 0 || meta->configuration_index > meta->index) {
        return MESSAGE_REFUSED_VERSION;
    }
    if (!replica_same_rates(r, &settings)) {
        return MESSAGE_REFUSED_SETTINGS;
    }
    if (memcmp(meta->file_id, r->fetch.bad_id, sizeof meta->file_id) == 0) {
        return MESSAGE_REFUSED_DATASET;
    }
    return fetch_is_too_large(r, file_bytes) ? MESSAGE_REFUSED_NO_SPACE : (enum message_refusal)0;
}

/* True if this file fits on the disk. `stopped` is the size of the file that was being fetched until now, and is being
 * removed. A partial file either is the beginning of this one, or is removed. A node that applies no entries has no
 * other way to drop its log, so the file may take the reserve. */
static bool has_space(struct replica *r, const struct snapshot_meta *meta, uint64_t file_bytes, uint64_t stopped)
{
    struct snapshot_dir *dir = r->snapshots.dir;
    const uint64_t needed = file_bytes + (replica_needs_snapshot(r) ? 0 : r->config.space_reserve_bytes);
    const uint64_t room =
        r->env->ops->free_bytes(r->env) + wal_spare_bytes(r->log.wal) + stopped + snapshot_dir_part_bytes(dir);

    if (room >= needed || snapshot_dir_has(dir, meta->index, meta->term)) {
        return true;
    }
    if (room + snapshot_dir_spare_bytes(dir) >= needed) {
        snapshot_dir_keep(dir, 1);
    }
    return false;
}

/* Begin to fetch the offered snapshot, or refuse it if it does not fit on the disk or in memory. */
static void take_offer(struct replica *r, const struct replica_peer *peer, const struct message_snapshot_offer *offer,
                       const struct snapshot_meta *meta, uint64_t stopped)
{
    const bool fits_on_disk = has_space(r, meta, offer->file_bytes, stopped);

    snapshot_dir_keep_part(r->snapshots.dir, meta->index, meta->term);
    enum install_fit fit = snapshot_dir_is_removing(r->snapshots.dir) ? INSTALL_FITS_SOON : INSTALL_DOES_NOT_FIT;
    if (fits_on_disk) {
        fit = replica_install_free_memory(r, meta->index, offer->file_bytes);
    }
    if (fit == INSTALL_FITS) {
        fetch_begin(r, peer, offer, meta);
    } else if (fit == INSTALL_DOES_NOT_FIT) {
        fetch_answer(r, peer->id, meta->file_id, MESSAGE_REFUSED_NO_SPACE, 0);
    } /* else the leader's next offer may fit */
}

static bool is_silent(struct replica *r)
{
    const struct replica_peer *peer = replica_peer_by_id(r, r->fetch.peer);

    return peer == NULL || !peer->connected ||
           replica_now_us(r) >= r->fetch.contact_us + replica_timeout_us(r) * SILENT_TIMEOUTS;
}

/* Handles an offer that arrives during a fetch. Returns false if that fetch was given up for the offered snapshot. */
static bool goes_on(struct replica *r, const struct replica_peer *peer, const struct message_snapshot_offer *offer,
                    const struct snapshot_meta *meta)
{
    const struct replica_fetch *f = &r->fetch;
    const bool pulling = f->phase == FETCH_PULLING;

    if (memcmp(meta->file_id, f->file.id, sizeof f->file.id) == 0) {
        if (f->peer != peer->id && pulling && is_silent(r)) {
            fetch_switch_peer(r, peer);
        }
        return true;
    }
    const bool of_use = f->file.index >= offer->log_first || f->file.index == meta->index;
    if (pulling && (!of_use || is_silent(r))) {
        fetch_stop(r);
        return false;
    }
    if (of_use) {
        fetch_answer(r, peer->id, meta->file_id, MESSAGE_REFUSED_OTHER, f->file.index);
    }
    return true; /* a useless fetch soon ends, and the leader repeats its offer */
}

void replica_fetch_offered(struct replica *r, const struct replica_peer *peer, const struct message *m)
{
    const struct message_snapshot_offer *offer = &m->snapshot_offer;
    struct snapshot_meta meta;

    if (r->config.fsm->snapshots == NULL || (!replica_follows(r, peer->id, m->term) && !replica_exchange_is_on(r))) {
        return;
    }
    if (snapshot_header_check(offer->header, offer->header_len, &meta) != SNAPSHOT_OK) {
        replica_print(r, 0,
                      "this version can't read the snapshot that node %llu offers: run the same version on all nodes",
                      (unsigned long long)peer->id);
        return;
    }
    const uint64_t position = r->fetch.phase != FETCH_IDLE ? r->fetch.position : 0;
    const enum message_refusal why = check_offer(r, &meta, offer->file_bytes);
    if (why != 0) {
        fetch_answer(r, peer->id, meta.file_id, why, 0);
    } else if (replica_loss_contradicts(r, (struct log_position){meta.term, meta.index})) {
        replica_conflict_begin(r, peer, m->term);
    } else if (replica_log_contains(r, meta.index, meta.term) && !replica_rebuild_wants(r, meta.index)) {
        fetch_answer(r, peer->id, meta.file_id, why, 0);
    } else if (r->fetch.phase == FETCH_IDLE || !goes_on(r, peer, offer, &meta)) {
        take_offer(r, peer, offer, &meta, position);
    }
}
