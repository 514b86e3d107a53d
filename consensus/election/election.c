#include "consensus/election/election.h"

#include "base/number.h"
#include "consensus/members/founding.h"
#include "consensus/replica/core_overrides.h"
#include "consensus/replica/core_step.h"

/* Followers whose link to the leader broke stagger their candidacies: the k-th starts after T + k * T/STEPS. */
#define STEPS 10u
/* A voter whose disk is full waits this many election timeouts longer than others do. */
#define YIELD_TIMEOUTS 2u

/* The random wait after failed elections grows to at most 2^12 quarters of an election timeout. */
#define BACKOFF_SHIFT_MAX 12u

/* A learner gives up on a silent leader after this many election timeouts. */
#define TOUCH_TIMEOUTS 2u

void replica_election_refresh(struct replica *r)
{
    const struct placement *placement = &replica_settings_newest(r)->placement;
    struct replica_election *e = &r->election;
    bool at_home = false, behind = false;

    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_server *s = &r->members.servers[i];
        at_home = at_home || (s->id == r->config.id && placement_is_home(placement, s->address));
    }
    e->abroad = !at_home;
    e->n_first = 0;
    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_server *s = &r->members.servers[i];
        const bool its_home = placement_is_home(placement, s->address);
        behind = behind || s->id == r->config.id;
        if (s->voter && s->id != r->config.id && (its_home == at_home ? !behind : its_home)) {
            e->first_at_home[e->n_first] = its_home;
            e->first[e->n_first++] = s->id;
        }
    }
}

/* How long this node waits for a leader before it campaigns. To avoid split votes, the voters campaign one after the
 * other: first those in the home region, then in the order of the configuration. */
static unsigned wait_limit_ms(const struct replica *r, uint64_t leader)
{
    const unsigned timeout_ms = core_raft(r)->election_timeout;
    const unsigned step_ms = timeout_ms / STEPS > 0 ? timeout_ms / STEPS : 1;
    /* Even the first candidate waits one step: another voter's promise not to vote may have begun a heartbeat later. */
    unsigned step = 1;
    /* If the link to the leader broke, voters without a link are probably gone as well: a region may be down. */
    const bool leader_is_gone = !replica_is_linked(r, leader);
    bool home_may_campaign = false;

    for (unsigned i = 0; i < r->election.n_first; i++) {
        const uint64_t id = r->election.first[i];
        if (id != leader && (!leader_is_gone || replica_is_linked(r, id))) {
            step++;
            home_may_campaign = home_may_campaign || r->election.first_at_home[i];
        }
    }
    /* A voter outside the home region waits one more step, so that a vote request from home can reach it first. */
    step += r->election.abroad && home_may_campaign;
    return timeout_ms + (step < STEPS ? step : STEPS) * step_ms;
}

void replica_election_leader_contact(struct replica *r)
{
    r->election.contact_us = replica_now_us(r);
    r->election.yields_until_us = 0;
    r->election.out_of_touch = false;
    r->election.gives_way_until_us = 0;
    r->election.backoff_until_us = 0;
    if (replica_settings_newest(r)->placement.home[0] != '\0') {
        replica_core_set_follower_wait(r, wait_limit_ms(r, r->core.leader));
    }
}

void replica_election_frame_arriving(struct replica *r)
{
    r->election.arriving_us = replica_now_us(r);
    replica_core_set_timer_start(r, r->election.arriving_us / 1000);
}

bool replica_election_is_out_of_touch(const struct replica *r)
{
    return r->election.out_of_touch && !r->members.is_voter;
}

bool replica_election_is_leaderless(const struct replica *r)
{
    const struct replica_election *e = &r->election;
    const uint64_t last_us = e->contact_us > e->arriving_us ? e->contact_us : e->arriving_us;

    return !replica_leads(r) && replica_now_us(r) >= last_us + replica_timeout_us(r);
}

static uint64_t touch_ends_us(const struct replica *r)
{
    const struct replica_election *e = &r->election;
    const bool follows = !r->members.is_voter && r->core.leader != 0 && !e->out_of_touch;
    const uint64_t last_us = e->contact_us > e->arriving_us ? e->contact_us : e->arriving_us;

    return follows ? last_us + TOUCH_TIMEOUTS * replica_timeout_us(r) : UINT64_MAX;
}

void replica_election_guard(struct replica *r, uint64_t until_us)
{
    r->election.no_vote_until_us = until_us;
}

uint64_t replica_election_guard_us(const struct replica *r)
{
    return r->election.no_vote_until_us;
}

void replica_election_deposed(struct replica *r, uint64_t until_us)
{
    struct replica_election *e = &r->election;

    if (until_us > e->no_vote_until_us && !PLANT(PLANT_DEPOSED_VOTES)) {
        e->no_vote_until_us = until_us;
    }
    if (until_us > e->no_campaign_until_us) {
        e->no_campaign_until_us = until_us;
    }
}

/* Postpones this node's campaign in favour of another candidate. Across regions, the other candidate needs another
 * round trip to get its votes, and a campaign of this node could split them. This node yields only once, since the
 * other one may never receive the answers. */
void replica_election_gives_way(struct replica *r)
{
    const uint64_t turn_ms = wait_limit_ms(r, 0) - r->timeouts.promise_ms;

    if (replica_settings_newest(r)->placement.home[0] != '\0' && r->election.gives_way_until_us == 0) {
        r->election.gives_way_until_us = replica_now_us(r) + replica_timeout_us(r) / 4 + turn_ms * 1000;
    }
}

bool replica_election_was_asked_for(const struct replica *r, uint64_t term)
{
    /* After TimeoutNow, libraft keeps overriding the voters' promises in later rounds of the election too. That would
     * break the lease of a new leader, so the override holds for one term only. */
    return term == r->election.asked_term + 1;
}

/* Sets the time after which a candidate that got too few votes asks again. libraft would wait between T and 2T. With a
 * home region the candidates ask again one after the other, the first after little more than T/2. The votes need one
 * round trip, and T is at least four round trips. Two candidates split the votes if they ask within half a round trip
 * of each other, either way. So the waits of neighbours in the order differ by T/4. */
static void ask_again_soon(struct replica *r)
{
    if (r->core.role == CORE_CANDIDATE && replica_settings_newest(r)->placement.home[0] != '\0') {
        const unsigned timeout_ms = core_raft(r)->election_timeout, first_ms = timeout_ms / STEPS;
        const unsigned later_ms = wait_limit_ms(r, 0) - timeout_ms - first_ms; /* T/STEPS per earlier candidate */
        replica_core_set_candidate_wait(r, timeout_ms / 2 + first_ms + later_ms * STEPS / 4);
    }
}

void replica_election_advance(struct replica *r)
{
    ask_again_soon(r);
    const uint64_t core_us = (uint64_t)raft_timeout(core_raft(r)) * 1000, touch_us = touch_ends_us(r);

    if (!replica_is_removed(r)) {
        r->env->ops->timer_set(r->env, &r->election.timer, core_us < touch_us ? core_us : touch_us);
    }
}

void replica_election_end(struct replica *r, uint64_t at_us)
{
    r->env->ops->timer_set(r->env, &r->election.timer, at_us);
}

/* A voter that lacks disk space or memory lets the others campaign first, since it would soon have to hand leadership
 * over. It yields for a limited time, since the others may be down, or their logs may be too old. */
static bool yields(struct replica *r, uint64_t now_us)
{
    struct replica_election *e = &r->election;

    if (replica_leads(r) || r->members.n_voters == 1 ||
        (!replica_space_was_full(r) && !replica_has_only_log(r) && replica_declined_index(r) == 0)) {
        return false;
    }
    if (e->yields_until_us == 0) {
        e->yields_until_us = now_us + replica_timeout_us(r) * YIELD_TIMEOUTS;
    }
    return now_us < e->yields_until_us;
}

void replica_election_lead_begins(struct replica *r)
{
    struct replica_election *e = &r->election;
    const uint64_t now_us = replica_now_us(r);

    e->led_since_ms = core_raft(r)->election_timer_start;
    /* The first responses may take as long as the votes did. */
    e->backoff_until_us = 0;
    e->grace_until_us = e->voted_term == r->core.term ? now_us + 2 * (now_us - e->voted_us) : 0;
}

/* At each heartbeat libraft considers a peer unreachable if nothing has arrived from it since an earlier heartbeat, and
 * then sends it new entries only with heartbeats. Replies from another region take longer than that, so extend the
 * window to one election timeout. libraft steps down only if the window is that long. */
static void extend_contact_window(struct replica *r, uint64_t now_us)
{
    const uint64_t since_ms = r->election.led_since_ms, now_ms = now_us / 1000;

    if (replica_leads(r)) {
        const uint64_t window_ms = core_raft(r)->election_timeout - (now_us < r->election.grace_until_us);
        replica_core_set_timer_start(r, now_ms > since_ms + window_ms ? now_ms - window_ms : since_ms);
    }
}

/* The earliest time at which this node may campaign, whatever libraft's timer says. */
static uint64_t campaign_us(const struct replica *r)
{
    const struct replica_election *e = &r->election;
    const uint64_t gives_way_us = r->core.role == CORE_FOLLOWER ? e->gives_way_until_us : 0;

    return replica_leads(r) ? 0 : max_u64(max_u64(e->no_campaign_until_us, e->backoff_until_us), gives_way_us);
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;
    struct raft_event event = {.type = RAFT_TIMEOUT};

    if (r->dead || !r->started) {
        return;
    }
    if (replica_is_removed(r)) {
        replica_removed_timer(r);
        return;
    }
    const uint64_t now_us = replica_now_us(r);
    if (now_us >= touch_ends_us(r)) {
        r->election.out_of_touch = true;
        replica_advance(r); /* notifies the owner, and sets the timer */
        return;
    }
    if (now_us / 1000 < raft_timeout(core_raft(r))) {
        replica_election_advance(r);
        return;
    }
    if (now_us < campaign_us(r)) {
        r->env->ops->timer_set(r->env, &r->election.timer, campaign_us(r));
        return;
    }
    if (replica_founding_is_blocked(r) || (!replica_leads(r) && replica_votes_are_saving(r))) {
        r->env->ops->timer_set(r->env, &r->election.timer, now_us + replica_timeout_us(r) / STEPS);
        return;
    }
    if (yields(r, now_us)) {
        r->env->ops->timer_set(r->env, &r->election.timer, r->election.yields_until_us);
        return;
    }
    replica_leases_watch(r);
    extend_contact_window(r, now_us);
    if (r->core.role == CORE_CANDIDATE) {
        replica_core_set_pre_vote_round(r, true);
    }
    if (replica_is_repairing(r) && !PLANT(PLANT_VOTE_FLOOR_STANDS)) {
        replica_append_nothing(r, 0);
    } else if (r->members.n_voters == 1 && r->members.is_voter && r->core.role == CORE_FOLLOWER) {
        replica_core_elect_self(r);
    } else {
        (void)replica_step(r, &event, CORE_FROM_CALLER);
    }
    replica_quarantine_tick(r);
    replica_stall_tick(r);
    replica_advance(r);
}

/* The link to the leader broke, so its process has probably ended. Campaign as soon as the others' promises
 * to the leader have surely ended, instead of after libraft's random time between T and 2T. The promises themselves
 * still hold: if the leader lives, the others refuse the pre-vote. */
void replica_election_leader_lost(struct replica *r, uint64_t leader)
{
    if (!r->members.is_voter || r->core.role != CORE_FOLLOWER) {
        return;
    }
    replica_core_set_follower_wait(r, wait_limit_ms(r, leader));
    replica_advance(r); /* sets the timer */
}

void replica_election_voted(struct replica *r)
{
    struct replica_election *e = &r->election;

    if (e->voted_term != r->core.term) {
        e->failed_terms = e->voted_term != 0 && e->voted_commit == r->log.commit ? e->failed_terms + 1 : 0;
        e->voted_term = r->core.term;
        e->voted_us = replica_now_us(r);
        e->voted_commit = r->log.commit;
    }
}

/* The wait for votes, or for the winner, begins only once the vote is saved. Otherwise slow disks would use it up in
 * every term. If candidates hear of each other only after that wait, or take the same rank, they split the votes in
 * every term. So each node adds a random time, whose range doubles with each term. */
void replica_election_vote_saved(struct replica *r)
{
    struct replica_election *e = &r->election;

    if (replica_leads(r) || r->core.leader != 0 || r->votes.state.vote == 0) {
        return;
    }
    replica_core_set_timer_start(r, replica_now_us(r) / 1000);
    if (e->failed_terms > 0 && !PLANT(PLANT_NO_BACKOFF)) {
        const uint64_t span_us = replica_timeout_us(r) / 4 << min_u64(e->failed_terms, BACKOFF_SHIFT_MAX);
        e->backoff_until_us = raft_timeout(core_raft(r)) * 1000 + r->env->ops->random(r->env) % span_us;
    }
}

bool replica_election_init(struct replica *r)
{
    r->election.timer = (struct env_timer){.data = r, .cb = timer_cb};
    return r->env->ops->timer_init(r->env, &r->election.timer) == ENV_OK;
}

void replica_election_fini(struct replica *r)
{
    r->env->ops->timer_fini(r->env, &r->election.timer);
}
