#include "consensus/election/timeouts.h"

#include <stdio.h>

#include "base/levels.h"
#include "consensus/members/change.h"
#include "consensus/members/founding.h"
#include "consensus/replica/internal.h"

/* T lasts at least this many writes to disk. */
#define WRITES 4u

void replica_timeouts_init(struct replica *r)
{
    r->timeouts = (struct replica_timeouts){.promise_ms = r->config.election_timeout_ms,
                                            .lease_ms = r->config.election_timeout_ms,
                                            .heartbeat_ms = r->config.heartbeat_ms};
}

void replica_timeouts_refresh(struct replica *r)
{
    const struct configuration_settings s = replica_own_settings(r); /* the options, if there is no configuration */
    struct replica_timeouts *t = &r->timeouts;

    t->promise_ms = PLANT(PLANT_PROMISE_LOWERED_EARLY) ? s.election_timeout_ms : configuration_promise_ms(&s);
    t->lease_ms = PLANT(PLANT_LEASE_RAISED_EARLY) ? t->promise_ms : configuration_lease_ms(&s);
    t->heartbeat_ms = s.heartbeat_ms;
    /* Leases may count on a promise whose configuration is lost with a damaged log. So it is stored outside the log. */
    if (replica_is_repairing(r) && r->votes.state.promise_ms > t->promise_ms) {
        t->promise_ms = r->votes.state.promise_ms;
    }
    if (r->started && !r->dead && r->votes.state.promise_ms != t->promise_ms) {
        r->votes.state.promise_ms = t->promise_ms;
        (void)replica_votes_save(r);
    }
    lease_set_timeout(&r->leases.lease, (uint64_t)t->lease_ms * 1000);
    replica_core_set_timeouts(r);
}

void replica_timeouts_lead_begins(struct replica *r)
{
    r->timeouts.shorten_us = 0;
}

/* True if all read grants given under the longer T have expired. The grants of earlier leaders had expired when this
 * one was elected. */
static bool may_shorten(struct replica *r)
{
    const uint64_t now_us = replica_now_us(r);

    if (r->timeouts.shorten_us == 0) {
        r->timeouts.shorten_us = now_us + replica_timeout_us(r);
    }
    return now_us >= r->timeouts.shorten_us && now_us >= lease_long_grants_end(&r->leases.lease);
}

uint64_t replica_timeouts_promised_from(const struct replica *r)
{
    const uint64_t named = replica_settings_newest(r)->promised_from, newest = replica_settings_index(r);
    const uint64_t term_start = r->leadership.term_start;

    if (named != 0) {
        return named;
    }
    if ((r->members.n_voters == 1 && r->members.is_voter) || PLANT(PLANT_TIMEOUT_UNCOMPARED)) {
        return 1; /* the lease rests on no other promise */
    }
    /* Below feature level 4, configurations have no `promised_from` and T never changes, so any configuration that this
     * leader has proposed will do. */
    return term_start != 0 && newest > term_start ? newest : UINT64_MAX;
}

void replica_timeouts_proposed(const struct replica *r, struct configuration_settings *settings)
{
    if (settings->promised_from == 0 && settings->feature_level >= LEVEL_TIMEOUT_CHANGES) {
        settings->promised_from = wal_last(r->log.wal) + 1;
    }
}

/* Propose the present configuration again, so that leases can count on those who store it, or to draw a history id. If
 * that is refused, the next event tries again. */
static void propose_own(struct replica *r)
{
    const struct configuration_settings settings = replica_own_settings(r);
    const char *why;

    if (replica_timeouts_promised_from(r) == UINT64_MAX || replica_history_id_is_due(r)) {
        (void)!replica_change_submit(r, r->members.servers, r->members.n, &settings, &why);
    }
}

/* The heartbeat interval: this node's option, or T/10 if that is too long. While T changes, the shorter T counts. */
static uint32_t heartbeat_for(const struct replica *r, const struct configuration_settings *settings)
{
    const uint32_t timeout_ms = configuration_lease_ms(settings), heartbeat_ms = r->config.heartbeat_ms;

    return heartbeat_ms <= timeout_ms / 3 ? heartbeat_ms : timeout_ms / 10;
}

void replica_timeouts_advance(struct replica *r)
{
    const uint32_t former_ms = replica_settings_newest(r)->former_timeout_ms;
    struct configuration_settings settings;
    const char *why;

    if (!replica_is_leader(r) || replica_core_change(r) != 0 || replica_transfer_target(r) != 0) {
        return;
    }
    if (former_ms == 0) {
        propose_own(r);
        return;
    }
    settings = replica_own_settings(r);
    if (former_ms < settings.election_timeout_ms) {
        settings.promised_from = replica_core_configuration(r);
    } else if (!may_shorten(r)) {
        return;
    }
    settings.former_timeout_ms = 0;
    settings.heartbeat_ms = heartbeat_for(r, &settings);
    if (replica_change_submit(r, r->members.servers, r->members.n, &settings, &why) == REPLICA_OK) {
        r->timeouts.shorten_us = 0;
        replica_print(r, 2, "the election timeout is %u ms now", settings.election_timeout_ms);
    }
}

/* The minimum election timeout with this voter: twice the time of an election, which takes two round trips (pre-vote
 * and vote) and a disk write on each side. */
static uint64_t least_us(struct replica *r, uint64_t voter)
{
    struct wal_stats stats;

    wal_stats(r->log.wal, &stats);
    return replica_change_timeout_us(r, voter) + WRITES * stats.min_write_us;
}

/* True if T is long enough for an election with each of the other voters. Otherwise `why` says what to choose. */
static bool reaches_voters(struct replica *r, uint32_t timeout_ms, char why[REPLICA_WHY_MAX])
{
    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_server *s = &r->members.servers[i];
        const uint64_t us = s->voter && s->id != r->config.id ? least_us(r, s->id) : 0;
        if (us > (uint64_t)timeout_ms * 1000) {
            (void)snprintf(why, REPLICA_WHY_MAX,
                           "elections need four round trips between voters, each with a write to disk, and one to "
                           "voter %llu takes %llu.%llu ms: choose at least %llu",
                           (unsigned long long)s->id, (unsigned long long)(us / 4000),
                           (unsigned long long)(us / 400 % 10), (unsigned long long)((us + 999) / 1000));
            return false;
        }
    }
    return true;
}

static bool objects(struct replica *r, uint32_t timeout_ms, char why[REPLICA_WHY_MAX])
{
    if (timeout_ms < CONFIGURATION_TIMEOUT_MS_MIN || timeout_ms > CONFIGURATION_TIMEOUT_MS_MAX) {
        (void)snprintf(why, REPLICA_WHY_MAX, "an election timeout is %u to %u ms", CONFIGURATION_TIMEOUT_MS_MIN,
                       CONFIGURATION_TIMEOUT_MS_MAX);
        return true;
    }
    if (replica_feature_level(r) < LEVEL_TIMEOUT_CHANGES) {
        (void)snprintf(why, REPLICA_WHY_MAX,
                       "at the cluster's feature level it can't be changed: run `lockstep upgrade` first");
        return true;
    }
    return !reaches_voters(r, timeout_ms, why);
}

enum replica_status replica_set_election_timeout(struct replica *r, uint32_t timeout_ms, char why[REPLICA_WHY_MAX])
{
    struct configuration_settings settings = replica_own_settings(r);
    const char *text = "";

    why[0] = '\0';
    if (r->dead || !replica_is_leader(r)) {
        return REPLICA_NOT_LEADER;
    }
    if (objects(r, timeout_ms, why)) {
        return REPLICA_CONFIG;
    }
    if (timeout_ms == settings.election_timeout_ms) {
        return REPLICA_OK;
    }
    if (settings.former_timeout_ms != 0) {
        (void)snprintf(why, REPLICA_WHY_MAX, "the election timeout is being changed to %u ms: try again",
                       settings.election_timeout_ms);
        return REPLICA_BUSY;
    }
    settings.former_timeout_ms = settings.election_timeout_ms;
    settings.election_timeout_ms = timeout_ms;
    settings.heartbeat_ms = heartbeat_for(r, &settings);
    r->timeouts.shorten_us = 0;
    const enum replica_status status = replica_change_submit(r, r->members.servers, r->members.n, &settings, &text);
    (void)snprintf(why, REPLICA_WHY_MAX, "%s", text);
    if (status == REPLICA_OK) {
        replica_print(r, 2, "changing the election timeout from %u to %u ms", settings.former_timeout_ms, timeout_ms);
    }
    return status;
}
