#include "consensus/integrity/stall.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/levels.h"
#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* A stalled leader lets requests wait for this many election timeouts, in case another voter applies the entry. */
#define STUCK_TIMEOUTS 2u

/* --- The mark ----------------------------------------------------------------------------------------------------- */

void apply_mark_restart(struct apply_mark *mark, bool is_current)
{
    if (!is_current) {
        *mark = (struct apply_mark){.reached.index = APPLY_INDEX_UNKNOWN, .stalled = mark->stalled};
        return;
    }
    const struct apply_point now = mark->now, fatal = mark->fatal;

    if (now.index > mark->reached.index || (now.index == mark->reached.index && now.records > mark->reached.records)) {
        mark->reached = now;
    }
    if (now.is_running != 0) { /* memory may run out at another record each time, so deaths count by entry */
        const bool is_again = now.index == fatal.index && now.kept == fatal.kept;
        mark->deaths = is_again ? mark->deaths + 1 : 1;
        mark->fatal = now;
        mark->fatal.user = is_again && now.records == fatal.records ? fatal.user : now.user; /* a replay has no users */
        mark->stalled = mark->deaths >= APPLY_DEATHS_MAX ? now.index : mark->stalled;
    }
    mark->now = (struct apply_point){0};
}

void replica_stall_init(struct replica *r)
{
    r->stall.own_mark.reached.index = APPLY_INDEX_UNKNOWN;
    r->stall.mark = r->config.mark != NULL ? r->config.mark : &r->stall.own_mark;
    r->stall.barred = r->stall.mark->deaths >= APPLY_DEATHS_MAX ? r->stall.mark->fatal.index : 0;
}

void replica_stall_started(struct replica *r)
{
    if (r->stall.mark->reached.index == APPLY_INDEX_UNKNOWN) {
        r->stall.mark->reached = (struct apply_point){.index = wal_last(r->log.wal), .records = ALL_RECORDS};
    }
}

volatile struct apply_point *replica_apply_point(struct replica *r)
{
    return &r->stall.mark->now;
}

uint32_t replica_records_kept(const struct replica *r, uint64_t index)
{
    return drops_kept(&r->log.drops, index);
}

void replica_stall_begin(struct replica *r, const void *data, size_t len)
{
    struct replica_stall *s = &r->stall;

    s->index = r->apply.index + 1;
    s->mark->deaths = APPLY_DEATHS_MAX - 1; /* the next start tries once more */
    r->config.fsm->describe(data, len, s->mark->fatal.records, &s->cause);
    replica_apply_stop(r);
    grant_drop(&r->leases.grant);
    replica_print(r, 0,
                  "STALLED: entry %" PRIu64 " has ended this node twice, so it applies nothing from there on. If "
                  "another node has applied it, this node takes a snapshot from there. Otherwise see lockstep status",
                  s->index);
}

void replica_stall_applied(struct replica *r)
{
    volatile struct apply_mark *mark = r->stall.mark;
    const struct drop drop = drops_after(&r->log.drops, r->apply.index);

    if (r->apply.index >= mark->fatal.index) {
        mark->deaths = 0;
    }
    if (r->apply.index == drop.first && mark->reached.index < drop.index && r->config.fsm->dropped != NULL) {
        r->config.fsm->dropped(r->config.fsm->ctx);
    }
}

/* --- While the replica is stalled --------------------------------------------------------------------------------- */

static struct message_stalled own_report(const struct replica *r)
{
    const struct apply_mark mark = *r->stall.mark;

    return (struct message_stalled){r->stall.index, mark.fatal.user, mark.reached.index, mark.reached.records,
                                    mark.fatal.signal};
}

void replica_stall_report(struct replica *r, uint64_t leader)
{
    if (replica_is_stalled(r) && replica_features_shared(r, leader) >= LEVEL_DROPS) {
        const struct message m = {.type = MESSAGE_STALLED, .term = r->core.term, .stalled = own_report(r)};
        (void)replica_send(r, leader, &m);
    }
}

void replica_stall_receive(struct replica *r, struct replica_peer *peer, const struct message_stalled *report)
{
    peer->stall = (struct peer_stall){*report, replica_now_us(r) + 2 * replica_timeout_us(r), peer->connection};
}

/* The report of a member, or zeros. A member that has restarted since its report may be applying the entry again. */
static struct message_stalled report_of(struct replica *r, uint64_t id)
{
    const struct replica_peer *peer = replica_peer_by_id(r, id);

    if (peer != NULL && peer->connected && peer->stall.connection == peer->connection &&
        replica_now_us(r) < peer->stall.until_us) {
        return peer->stall.report;
    }
    return id == r->config.id && replica_is_stalled(r) ? own_report(r) : (struct message_stalled){0};
}

/* True if member `id` is connected, and has applied the entry at which this leader has halted. */
static bool is_ahead(struct replica *r, uint64_t id)
{
    const struct replica_peer *peer = replica_peer_by_id(r, id);
    const uint64_t stalled = report_of(r, id).index;

    return peer != NULL && peer->connected && peer->heartbeat_ack.applied != 0 &&
           (stalled != 0 ? stalled - 1 : peer->heartbeat_ack.applied) >= replica_halted_index(r);
}

void replica_stall_tick(struct replica *r)
{
    bool is_stuck = replica_leads(r) && replica_halted_index(r) != 0 && replica_transfer_target(r) == 0;

    for (unsigned i = 0; i < r->members.n && is_stuck; i++) {
        const uint64_t id = r->members.servers[i].id;
        is_stuck = !is_ahead(r, id) || replica_transfer(r, id) != REPLICA_OK;
    }
    if (!is_stuck || r->stall.stuck_us == 0) {
        r->stall.stuck_us = is_stuck ? replica_now_us(r) : 0;
    }
}

bool replica_is_stuck(const struct replica *r)
{
    return replica_leads(r) && replica_halted_index(r) != 0 && r->stall.stuck_us != 0 &&
           replica_now_us(r) >= r->stall.stuck_us + STUCK_TIMEOUTS * replica_timeout_us(r);
}

/* --- Dropping ----------------------------------------------------------------------------------------------------- */

/* Returns the reason why a member prevents a drop, or NULL. Raises `*kept` to the number of records that the member may
 * have acknowledged. */
static const char *check_member(struct replica *r, uint64_t id, bool accepts_loss, uint32_t *kept)
{
    const struct message_stalled report = report_of(r, id);
    const uint32_t records = report.reached == r->stall.index ? report.reached_records : 0;

    if (is_ahead(r, id)) {
        return "has applied the entry";
    }
    /* If the records that one drop has kept are fatal too, the next forced drop discards them. */
    *kept = records > *kept && records < (accepts_loss ? r->stall.mark->fatal.kept : ALL_RECORDS) ? records : *kept;
    if (accepts_loss) {
        return NULL;
    }
    /* A member at an earlier entry may reach this one at any time, through a snapshot. */
    if (report.index != r->stall.index) {
        return "has not confirmed that it never applied the entry: start it, and wait until it stalls there";
    }
    return report.reached > r->stall.index || records == ALL_RECORDS
               ? "may have applied the entry before a restart, so it and later ones may be acknowledged"
               : NULL;
}

/* Finds how many records of the stalled entry a drop keeps. Returns false if no drop is possible, with the reason in
 * `why`. */
static bool plan_drop(struct replica *r, bool accepts_loss, uint32_t *kept, char why[REPLICA_WHY_MAX])
{
    const char *refusal = replica_feature_level(r) < LEVEL_DROPS ? "the feature level is below 12" : "";

    *kept = r->stall.mark->fatal.records;
    for (unsigned i = 0; i < r->members.n && refusal[0] == '\0'; i++) {
        const char *text = check_member(r, r->members.servers[i].id, accepts_loss, kept);
        if (text != NULL) {
            (void)snprintf(why, REPLICA_WHY_MAX, "node %" PRIu64 " %s", r->members.servers[i].id, text);
            return false;
        }
    }
    if (*kept > 0 && *kept < r->stall.cause.kept_min) {
        *kept = 0;
        refusal = accepts_loss ? refusal : "the entry can't be divided, and its first requests may be acknowledged";
    }
    (void)snprintf(why, REPLICA_WHY_MAX, "%s", refusal);
    return refusal[0] == '\0';
}

uint64_t replica_drop(struct replica *r, uint64_t index, bool accepts_loss, char why[REPLICA_WHY_MAX])
{
    uint32_t kept;

    (void)snprintf(why, REPLICA_WHY_MAX,
                   "this node is not a leader that is stalled at that entry: see lockstep status");
    if (r->dead || !replica_leads(r) || !replica_is_stalled(r) || index != r->stall.index ||
        !plan_drop(r, accepts_loss, &kept, why)) {
        return 0;
    }
    const struct drop drop = {.index = wal_last(r->log.wal) + 1, .first = index, .kept = kept};
    if (!replica_submit_barrier(r, &drop, sizeof drop)) {
        (void)snprintf(why, REPLICA_WHY_MAX, "leadership is being transferred: try again");
        return 0;
    }
    replica_print(r, 1, "dropping the requests from number %" PRIu32 " of entry %" PRIu64 " up to entry %" PRIu64,
                  kept + 1, index, drop.index);
    replica_advance(r);
    return drop.index;
}

void replica_stall_info(struct replica *r, struct stall_info *info)
{
    uint32_t kept;

    *info = (struct stall_info){.is_stuck = replica_is_stuck(r)};
    for (unsigned i = 0; i < r->members.n; i++) {
        info->ids[info->n] = r->members.servers[i].id;
        info->reports[info->n] = report_of(r, info->ids[info->n]);
        info->n += info->reports[info->n].index != 0;
    }
    info->index = replica_is_stalled(r) ? r->stall.index : info->reports[0].index;
    if (replica_is_stalled(r)) {
        info->cause = r->stall.cause;
        (void)plan_drop(r, false, &kept, info->refusal);
    }
}
