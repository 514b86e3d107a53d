#include "consensus/entries/space.h"

#include "consensus/replica/internal.h"

/* The last 1/LAST_SHARE of the reserved disk space is only for entries that change the term or the members. */
#define LAST_SHARE 4u
/* A disk that was full counts as full for this many election timeouts more, and a leader pauses for as long between two
 * attempts to hand over. */
#define PAUSE_TIMEOUTS 10u
/* Interval between measurements of free space. The reserve covers what is written in between. */
#define MEASURE_US 5000u
/* After a snapshot has ended, its file or the old log is removed, and the log creates its next file, within this time.
 */
#define RETURN_US 2000000u
/* Minimum interval between log messages about refused commands. */
#define LOG_INTERVAL_US 60000000u

static uint64_t pause_us(const struct replica *r)
{
    return replica_timeout_us(r) * PAUSE_TIMEOUTS;
}

/* --- This node ---------------------------------------------------------------------------------------------------- */

static void measure(struct replica *r)
{
    const uint64_t room = wal_free_bytes(r->log.wal);

    /* The next snapshot may be larger than the last one. */
    wal_leave_free(r->log.wal,
                   2 * (r->snapshots.newest.file_bytes + r->config.space_reserve_bytes) + replica_fetch_bytes_left(r));
    r->space.left = room > r->config.space_reserve_bytes ? room - r->config.space_reserve_bytes : 0;
}

uint64_t replica_space_left(const struct replica *r)
{
    return r->space.left;
}

void replica_space_started(struct replica *r)
{
    measure(r);
}

bool replica_space_was_full(const struct replica *r)
{
    return r->space.full_us != 0 && replica_now_us(r) < r->space.full_us + pause_us(r);
}

bool replica_space_allows(const struct replica *r, size_t len)
{
    return wal_free_bytes(r->log.wal) >= r->config.space_reserve_bytes / LAST_SHARE + len;
}

bool replica_space_may_return(const struct replica *r)
{
    return replica_now_us(r) < r->space.lent_us;
}

void replica_space_lend(struct replica *r)
{
    /* If the log has no room anyway, waiting for the snapshot would only delay the error. */
    r->space.lent_us = replica_space_allows(r, 0) ? UINT64_MAX : r->space.lent_us;
}

/* --- The leader --------------------------------------------------------------------------------------------------- */

void replica_space_receive(struct replica_peer *peer, const struct message_heartbeat_ack *heartbeat_ack)
{
    peer->space.is_full = heartbeat_ack->disk_full;
    peer->space.has_space = !heartbeat_ack->disk_full;
}

void replica_space_lead_begins(struct replica *r)
{
    for (unsigned i = 0; i < r->peers.n; i++) {
        r->peers.list[i].space = (struct peer_space){0};
    }
}

/* True if a majority of the voters can store new proposals without using the reserve. A voter that is down does not
 * count as full: it may be back before the others notice. */
static bool majority_has_space(const struct replica *r)
{
    unsigned full = 0, with_space = r->members.is_voter;

    for (unsigned i = 0; i < r->peers.n; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        if (peer->id != 0 && peer->voter && peer->connected) {
            full += peer->space.is_full;
            with_space += !peer->space.is_full;
        }
    }
    return full == 0 || with_space > r->members.n_voters / 2;
}

/* Try to transfer leadership to a voter with free space. Returns true if a transfer is in progress. */
static bool hand_over(struct replica *r, uint64_t now_us)
{
    if (replica_transfer_target(r) != 0) {
        return true;
    }
    const uint64_t successor = now_us >= r->space.try_us ? replica_transfer_successor_with_space(r) : 0;
    if (successor == 0) {
        return false;
    }
    r->space.try_us = now_us + pause_us(r);
    return replica_transfer_away(r, successor, HANDOVER_FULL,
                                 "the disk of this leader is full: less than disk-reserve (%llu MB) is free. Node %llu "
                                 "has disk space",
                                 (unsigned long long)(r->config.space_reserve_bytes >> 20),
                                 (unsigned long long)successor);
}

static void set_refuses(struct replica *r, bool refuses, bool is_full, uint64_t now_us)
{
    struct replica_space *s = &r->space;

    if (refuses && !s->refuses && (s->logged_us == 0 || now_us >= s->logged_us + LOG_INTERVAL_US)) {
        s->logged_us = now_us;
        replica_print(r, 1, "commands that add data are refused: less than disk-reserve (%llu MB) is free on %s",
                      (unsigned long long)(r->config.space_reserve_bytes >> 20),
                      is_full ? "this node's disk, and no other voter has disk space" : "the disks of too many voters");
    }
    s->refuses = refuses;
}

/* --- Both --------------------------------------------------------------------------------------------------------- */

bool replica_accepts_growth(const struct replica *r)
{
    return !r->space.refuses;
}

void replica_space_iteration_end(struct replica *r, uint64_t now_us)
{
    if (now_us < r->space.next_us) {
        return;
    }
    r->space.next_us = now_us + MEASURE_US;
    measure(r);
    if (r->space.lent_us == UINT64_MAX && !replica_snapshot_is_taken(r)) {
        r->space.lent_us = now_us + RETURN_US;
    }
    const bool is_full = r->space.left == 0;
    if (is_full) {
        r->space.full_us = now_us;
    }
    if (!replica_is_leader(r)) {
        r->space.refuses = false;
    } else if (is_full) {
        const bool leaves = hand_over(r, now_us); /* during the transfer, writes use the reserve */
        set_refuses(r, !leaves, true, now_us);
    } else {
        set_refuses(r, !majority_has_space(r), false, now_us);
    }
}
