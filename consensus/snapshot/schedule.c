/* A snapshot is due in these cases:
 *
 * - The amount of log that was applied since the last snapshot has reached a threshold. This bounds what a restart has
 *   to replay. The threshold is at least the size of the last snapshot's file, so that large datasets are not written
 *   again and again for little change.
 * - The entries since then were small, but as much work as a log of that size, and as loading the dataset: SUNIONSTORE,
 *   for example.
 * - The dataset has shrunk to a fraction of what it was since the last snapshot, as after a mass expiry, which adds
 *   little to the log. A restart would build all of it, only to delete it again. This case and the one before wait
 *   until expiry has caught up: the snapshot would be full of dead keys.
 * - The last snapshot is old enough. One changed key is enough to write the whole dataset again, so with `age_grows`
 *   the age is at least AGE_TIMES as long as a snapshot takes.
 * - Disk space runs low. Only after a snapshot can a part of the log be dropped.
 *
 * All replicas see the same log, so they would all write at the same time. Therefore the leader gives a permit to one
 * member at a time:
 *
 * - Each heartbeat response says whether its sender waits for a permit, or writes a
 *   snapshot. A snapshot that began and ended between two responses is reported, too, so that the leader knows that the
 *   permit was used.
 * - Each AppendEntries says who has the permit. When a member gets the permit, it begins its snapshot in the same loop
 *   iteration or gives the permit up. If it still needs one, it asks again in its next response.
 * - A new leader gives no permit during its first election timeout. The leader also waits that long before it takes the
 *   permit itself. By then it knows who else needs a snapshot or is writing one.
 * - Nor does the permit move during a transfer of leadership: the successor would have to give its snapshot up.
 * - A member counts as waiting only while responses arrive from it. It counts as writing until the link to it breaks.
 *
 * If there is no leader, if a member never finishes, or if links break, members only wait longer.
 * SNAPSHOT_OVERDUE_TIMES bounds that. */
#include "consensus/snapshot/schedule.h"

#include "base/number.h"
#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* While the disk is full, the pause between two snapshots is at least this long, and at least this many times as long
 * as the last one took. */
#define FULL_PAUSE_US 10000000u
#define FULL_PAUSE_TIMES 10u

/* An overdue attempt that may hold entries waits for its permit so long, plus so many times as long as a snapshot
 * takes. */
#define RETRY_WAIT_US 10000000u
#define RETRY_WAIT_TIMES 4u

#define AGE_TIMES 20u
#define SMALLER_PART 16u

/* The dataset counts as shrunk if its peak exceeds SHRUNK_TIMES * its present size + SHRUNK_BYTES. */
#define SHRUNK_TIMES 4u
#define SHRUNK_BYTES (UINT64_C(16) * 1024 * 1024)

static uint64_t smaller_due(uint64_t a, uint64_t b)
{
    return a == 0 || (b != 0 && b < a) ? b : a; /* 0 means never */
}

/* The disk also limits how much log may grow before a snapshot is due, whatever was configured. The limit is the free
 * space minus the size of another snapshot like the last one. So there is always room for the snapshot that frees the
 * log. But a snapshot that would free little log in comparison to its own size is not taken. */
static uint64_t log_bytes_bearable(const struct replica *r)
{
    const uint64_t file_bytes = r->snapshots.newest.file_bytes;
    const uint64_t space = replica_space_left(r) + snapshot_dir_spare_bytes(r->snapshots.dir);

    return max_u64(space > file_bytes ? space - file_bytes : 0, max_u64(r->config.segment_bytes, file_bytes / 4));
}

static bool has_shrunk(const struct replica_schedule *s, const struct restart_cost *since)
{
    return since->dataset_peak > s->dataset * SHRUNK_TIMES + SHRUNK_BYTES;
}

/* True if a restart would take much longer than the log's size suggests, and than loading a new snapshot. */
static bool restart_is_slow(const struct replica_schedule *s, uint64_t log_bytes_max)
{
    return has_shrunk(s, &s->newest) || s->replay - s->newest.replay_from > max_u64(log_bytes_max, s->dataset);
}

static uint64_t log_bytes_due(const struct replica *r)
{
    const uint64_t configured = r->config.snapshots.log_bytes;
    const uint64_t due =
        smaller_due(configured != 0 ? max_u64(configured, r->snapshots.newest.file_bytes) : 0, log_bytes_bearable(r));
    const struct replica_schedule *s = &r->schedule;
    const bool is_slow = configured != 0 && restart_is_slow(s, configured) && (s->due || !s->is_shrinking);

    return is_slow ? smaller_due(due, replica_compaction_bytes_since(r)) : due;
}

/* How long the last snapshot took. Until this process has taken one, the configured rate gives an estimate. */
static uint64_t snapshot_duration_us(const struct replica *r)
{
    const uint64_t took_us = replica_take_took_us(r), rate = r->config.snapshots.rate;

    return took_us != 0 || rate == 0 ? took_us : min_u64(r->schedule.dataset / rate, UINT32_MAX) * 1000000;
}

static uint64_t age_us_configured(const struct replica *r)
{
    const uint64_t age_us = (uint64_t)r->config.snapshots.age_s * 1000000;

    return age_us != 0 && r->config.snapshots.age_grows ? max_u64(age_us, AGE_TIMES * snapshot_duration_us(r)) : age_us;
}

/* Returns the age at which a snapshot is due, which may be lower while the disk is full. Only commands that free memory
 * are accepted then. They make the next snapshot smaller, but hardly add to the log. */
static uint64_t age_us_due(const struct replica *r)
{
    const uint64_t configured = age_us_configured(r);

    return replica_space_left(r) > 0
               ? configured
               : smaller_due(configured, max_u64(FULL_PAUSE_US, replica_take_took_us(r) * FULL_PAUSE_TIMES));
}

static struct snapshot_need need_of(const struct replica *r, uint64_t now_us)
{
    if (r->snapshots.dir == NULL || replica_snapshot_is_taken(r) || replica_snapshots_are_current(r) ||
        r->snapshots.configuration.index == 0 || replica_quarantine_applies(r) || replica_lacks_dataset(r) ||
        r->schedule.defers) {
        return (struct snapshot_need){0};
    }
    /* A mass expiry can outrun a snapshot. The next one is much smaller, and need not wait. */
    if (now_us < replica_take_retry_us(r) && !has_shrunk(&r->schedule, &r->schedule.next)) {
        return (struct snapshot_need){.asked = replica_take_is_asked_for(r)};
    }
    return (struct snapshot_need){.asked = replica_take_is_asked_for(r),
                                  .log_bytes = replica_compaction_bytes_since(r),
                                  .log_bytes_due = log_bytes_due(r),
                                  .age_us = now_us - replica_take_last_us(r),
                                  .age_us_due = age_us_due(r)};
}

void replica_snapshots_defer(struct replica *r, bool defers)
{
    r->schedule.defers = defers;
}

static bool is_due(const struct snapshot_need *need)
{
    return snapshot_step(need, SNAPSHOT_PERMIT_OTHER) != SNAPSHOT_NOT_DUE;
}

bool replica_schedule_is_overdue(const struct replica *r, uint64_t now_us)
{
    struct snapshot_need need = need_of(r, now_us);

    need.asked = false;
    return snapshot_step(&need, SNAPSHOT_PERMIT_OTHER) == SNAPSHOT_OVERDUE;
}

static bool is_waiting(const struct replica *r)
{
    const struct snapshot_need need = need_of(r, replica_now_us(r));

    return is_due(&need);
}

void replica_schedule_report(struct replica *r, struct message_heartbeat_ack *heartbeat_ack)
{
    heartbeat_ack->snapshot_writes = replica_snapshot_is_taken(r) || r->schedule.begun;
    heartbeat_ack->snapshot_waits = !heartbeat_ack->snapshot_writes && is_waiting(r);
    r->schedule.begun = false;
}

void replica_schedule_receive_permit(struct replica *r, enum snapshot_permit permit)
{
    const bool unused = permit == SNAPSHOT_PERMIT_OWN && !is_waiting(r);

    r->schedule.permit = unused ? SNAPSHOT_PERMIT_FREE : permit;
}

void replica_schedule_lead_begins(struct replica *r)
{
    struct replica_schedule *s = &r->schedule;

    for (unsigned i = 0; i < r->peers.n; i++) {
        r->peers.list[i].schedule.claim = (struct snapshot_claim){0};
    }
    s->holder = 0;
    s->served = 0;
    s->own_served = 0;
    s->lead_us = replica_now_us(r);
}

void replica_schedule_receive_ack(struct replica *r, struct replica_peer *peer,
                                  const struct message_heartbeat_ack *heartbeat_ack)
{
    struct snapshot_claim *claim = &peer->schedule.claim;

    if (heartbeat_ack->snapshot_writes && !claim->writes) {
        claim->served = ++r->schedule.served;
    }
    if (claim->writes && !heartbeat_ack->snapshot_writes && r->schedule.holder == peer->id) {
        r->schedule.holder = 0; /* the peer has finished; if it asks again, others go first */
    }
    claim->waits = heartbeat_ack->snapshot_waits;
    claim->writes = heartbeat_ack->snapshot_writes;
}

struct snapshot_claim replica_schedule_claim_of(const struct replica_peer *peer)
{
    return peer->schedule.claim;
}

void replica_schedule_unlinked(struct replica_peer *peer)
{
    peer->schedule.claim.waits = false;
    peer->schedule.claim.writes = false;
}

enum snapshot_permit replica_schedule_permit_of(const struct replica *r, uint64_t id)
{
    const uint64_t holder = r->schedule.holder;

    return holder == 0 ? SNAPSHOT_PERMIT_FREE : holder == id ? SNAPSHOT_PERMIT_OWN : SNAPSHOT_PERMIT_OTHER;
}

/* On the leader, passes the snapshot permit to the member that is next in line. */
static void arrange(struct replica *r, uint64_t now_us)
{
    struct snapshot_claim claims[REPLICA_PEERS_MAX + 1];
    struct replica_schedule *s = &r->schedule;
    const uint64_t keep_lead_us = replica_timeout_us(r);
    unsigned n = 0;

    for (unsigned i = 0; i < r->peers.n; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        if (peer->id != 0 && peer->connected) {
            claims[n] = peer->schedule.claim;
            claims[n].id = peer->id;
            claims[n++].waits = peer->schedule.claim.waits && now_us < peer->heartbeat_ack.us + keep_lead_us;
        }
    }
    if ((n > 0 && now_us < s->lead_us + keep_lead_us && !PLANT(PLANT_SNAPSHOT_HASTY)) ||
        replica_transfer_target(r) != 0) {
        return;
    }
    const bool waits = s->due && (n == 0 || now_us >= s->due_us + keep_lead_us);
    claims[n++] = (struct snapshot_claim){r->config.id, waits, replica_snapshot_is_taken(r), s->own_served};
    s->holder = snapshot_permit_next(claims, n, s->holder, r->config.id);
}

static void note_due(struct replica_schedule *s, bool due, uint64_t now_us)
{
    if (due && !s->due) {
        s->due_us = now_us;
        s->was_put_off = false;
    }
    s->due = due;
}

void replica_schedule_applied(struct replica *r)
{
    const struct replica_fsm_snapshots *fsm = r->config.fsm->snapshots;
    struct replica_schedule *s = &r->schedule;
    const uint64_t dataset = fsm != NULL && fsm->dataset_bytes != NULL ? fsm->dataset_bytes(fsm->ctx) : 0;

    s->is_shrinking = dataset < s->dataset && fsm != NULL && fsm->is_shrinking != NULL && fsm->is_shrinking(fsm->ctx);
    s->dataset = dataset;
    s->replay = fsm != NULL && fsm->replay_bytes != NULL ? fsm->replay_bytes(fsm->ctx) : 0;
    s->newest.dataset_peak = max_u64(s->newest.dataset_peak, s->dataset);
    s->next.dataset_peak = max_u64(s->next.dataset_peak, s->dataset);
}

static void note_view(struct replica *r)
{
    replica_schedule_applied(r);
    r->schedule.next = (struct restart_cost){
        .dataset = r->schedule.dataset, .dataset_peak = r->schedule.dataset, .replay_from = r->schedule.replay};
}

void replica_schedule_taken(struct replica *r)
{
    r->schedule.newest = r->schedule.next;
}

void replica_schedule_loaded(struct replica *r)
{
    note_view(r);
    replica_schedule_taken(r);
}

bool replica_schedule_would_shrink(const struct replica *r)
{
    return r->schedule.dataset < r->schedule.newest.dataset - r->schedule.newest.dataset / SMALLER_PART;
}

/* The same entries outrun the snapshots of all members. If all held entries at once, none could take over. */
static bool retry_waits(const struct replica *r, uint64_t now_us)
{
    return replica_take_was_outrun(r) &&
           now_us < r->schedule.due_us + RETRY_WAIT_US + RETRY_WAIT_TIMES * snapshot_duration_us(r);
}

bool replica_schedule_may_begin(struct replica *r, uint64_t now_us)
{
    struct replica_schedule *s = &r->schedule;
    const struct snapshot_need need = need_of(r, now_us);

    note_due(s, is_due(&need), now_us);
    if (replica_leads(r)) {
        arrange(r, now_us);
        s->permit = replica_schedule_permit_of(r, r->config.id);
    }
    const enum snapshot_step step =
        snapshot_step(&need, PLANT(PLANT_SNAPSHOT_CROWD) ? SNAPSHOT_PERMIT_UNKNOWN : s->permit);
    const bool put_off = step == SNAPSHOT_WAITS && s->permit == SNAPSHOT_PERMIT_OTHER && !s->was_put_off;
    const bool overdue = step == SNAPSHOT_OVERDUE && !retry_waits(r, now_us) && !PLANT(PLANT_SNAPSHOT_STARVED);

    s->put_off += put_off;
    s->was_put_off = s->was_put_off || put_off;
    s->overdue += overdue;
    /* With a snapshot from among dropped entries, a node that lacks the drop would apply the rest of them. */
    if ((step != SNAPSHOT_BEGINS && !overdue) || replica_records_kept(r, r->apply.index) != ALL_RECORDS) {
        return false;
    }
    s->due = false;
    s->permit = s->permit == SNAPSHOT_PERMIT_OWN ? SNAPSHOT_PERMIT_FREE : s->permit;
    s->begun = true;
    note_view(r);
    s->own_served = ++s->served;
    return true;
}

void replica_schedule_info(const struct replica *r, struct replica_info *info)
{
    info->snapshot_put_off = r->schedule.due && !replica_snapshot_is_taken(r);
    info->snapshots_put_off = r->schedule.put_off;
    info->snapshots_overdue = r->schedule.overdue;
}
