#include "consensus/repair/exchange_peer.h"

#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "consensus/replica/internal.h"

/* Lists the ranges of entries in the log and in the salvage. If there are too many, those of the salvage are preferred,
 * since they are the most likely to be missing elsewhere. */
static size_t own_ranges(const struct replica *r, struct log_range ranges[REPAIR_RANGES_MAX])
{
    const struct wal *wal = r->log.wal;
    const struct repair_log log = repair_log_of(wal, wal_first(wal), wal_durable(wal), ranges);
    const struct log_range *salvaged = NULL;
    size_t n = r->floor.salvage != NULL ? wal_salvage_ranges(r->floor.salvage, &salvaged) : 0;

    n = n < REPAIR_RANGES_MAX ? n : REPAIR_RANGES_MAX;
    const size_t logged = log.n < REPAIR_RANGES_MAX - n ? log.n : REPAIR_RANGES_MAX - n;
    memmove(ranges, log.ranges + (log.n - logged), logged * sizeof *ranges);
    for (size_t i = 0; i < n; i++) {
        ranges[logged + i] = salvaged[i];
    }
    return logged + n;
}

void inventory_announce(struct replica *r)
{
    struct log_range ranges[REPAIR_RANGES_MAX];
    const size_t n = own_ranges(r, ranges);
    const struct message m = {.type = MESSAGE_INVENTORY,
                              .term = r->core.term,
                              .inventory = {.last = wal_end(r->log.wal).last,
                                            .led = r->votes.state.led,
                                            .has_floor = replica_is_repairing(r),
                                            .n_ranges = (uint32_t)n}};
    uint64_t id;

    for (unsigned i = 0; (id = replica_linked_at(r, i)) != 0; i++) {
        if (replica_features_shared(r, id) >= LEVEL_EXCHANGE) {
            (void)replica_send_data(r, id, &m, ranges, (uint32_t)(n * sizeof *ranges));
        }
    }
}

static void send_entries(const struct inventory *peer, const struct wal_entry *entries, unsigned n)
{
    struct replica *r = peer->replica;
    const struct log_range *asked = &peer->asked;
    struct message m = {.type = MESSAGE_ENTRIES,
                        .term = r->core.term,
                        .append = {.prev_index = asked->first - 1, .prev_term = asked->prev_term}};
    struct message_entry *out = r->send.entries;

    for (unsigned i = 0; i < n && entries[i].index == asked->first + i && entries[i].term == asked->term; i++) {
        out[m.append.n_entries++] = (struct message_entry){entries[i].term, (uint8_t)entries[i].type,
                                                           (uint32_t)entries[i].len, entries[i].data};
    }
    if (m.append.n_entries > 0) {
        (void)replica_send_entries(r, peer->id, &m, out);
    }
}

static void read_cb(struct wal_read *read, enum wal_status status, const struct wal_entry *entries, unsigned n)
{
    struct inventory *peer = read->data;
    struct replica *r = peer->replica;

    peer->is_reading = false;
    if (!r->dead && status == WAL_CORRUPT) {
        replica_heal_entry(r, read->first);
    } else if (!r->dead && status == WAL_OK) {
        send_entries(peer, entries, n);
        wal_read_trim(read);
    }
}

void inventory_supply(struct inventory *peer, const struct log_range *asked)
{
    struct replica *r = peer->replica;
    struct wal *wal = r->log.wal;
    const struct wal_entry *entries;

    if (peer->is_reading) {
        return; /* the peer will ask again */
    }
    peer->asked = *asked;
    if (asked->first >= wal_first(wal) && wal_term_of(wal, asked->first) == asked->term) {
        peer->read.data = peer;
        peer->read.cb = read_cb;
        peer->is_reading = wal_read_start(wal, &peer->read, asked->first, asked->last, MESSAGE_APPEND_BYTES,
                                          MESSAGE_ENTRIES_MAX) == WAL_OK;
    } else if (r->floor.salvage != NULL) {
        const unsigned n = wal_salvage_read(r->floor.salvage, asked, MESSAGE_ENTRIES_MAX, &entries);
        send_entries(peer, entries, n);
    }
}

void inventory_offer_snapshot(const struct inventory *peer)
{
    struct replica *r = peer->replica;
    const struct snapshot_info *snapshot = r->snapshots.dir != NULL ? snapshot_dir_newest(r->snapshots.dir) : NULL;
    struct replica_peer *to = replica_peer_by_id(r, peer->id);

    if (snapshot == NULL || to == NULL || !to->voter) {
        return;
    }
    if (!log_position_reaches(peer->last, (struct log_position){snapshot->term, snapshot->index})) {
        replica_ship_offer_from(r, to, snapshot->index);
    }
}

void inventory_free(struct inventory *peer)
{
    if (peer != NULL) {
        wal_read_fini(peer->replica->log.wal, &peer->read);
        free(peer);
    }
}
