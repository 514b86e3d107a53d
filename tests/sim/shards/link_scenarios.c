/* Scenarios of links that close when they are idle (cmd/lockstepd/node/shards/idle_links.h). They have three shards.
 * The clients are at THIRD, and their keys at TARGET, since links to the first shard never close. */
#include "cmd/lockstepd/node/shards/shards_private.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "tests/sim/shards/steps.h"

#define THIRD 2u

static struct process *process_at(struct sharded *s, unsigned shard, unsigned position)
{
    return &s->processes[shard * s->n_nodes + position];
}

static struct shard_peer peer_of(const struct sharded *s, const struct process *process)
{
    return (struct shard_peer){(unsigned)(process - s->processes) / s->n_nodes, process->position + 1};
}

/* True if only the leaders of the two further shards are linked to each other. */
static bool are_closed(struct sharded *s, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < s->n_nodes * s->n_nodes; i++) {
        const struct process *a = process_at(s, TARGET, i / s->n_nodes), *b = process_at(s, THIRD, i % s->n_nodes);
        const bool both_lead = a == sharded_leader(s, TARGET) && b == sharded_leader(s, THIRD);
        if (a->is_up && b->is_up && (network_is_wanted(a, b) != both_lead || network_is_wanted(b, a) != both_lead)) {
            return false;
        }
    }
    return true;
}

static uint64_t idle_us(struct sharded *s)
{
    const uint64_t ms = idle_links_timeout_ms(shard_step_leader(s, THIRD)->shards);

    shard_step_require(s, ms != UINT64_MAX, "all shards have reported their level");
    return ms != UINT64_MAX ? ms * MS : 0;
}

static void await_closed(struct sharded *s)
{
    shard_step_run(s, idle_us(s));
    (void)sharded_until(s, are_closed, NULL, "idle links close");
}

static size_t count_remote_sessions(struct sharded *s)
{
    size_t n = 0;

    for (unsigned i = 0; i < s->n_nodes; i++) {
        n += process_at(s, TARGET, i)->sessions->forwarding->remotes.n;
    }
    return n;
}

static void shards_idle_links(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct pipeline p;

    await_closed(s);
    shard_step_require(s, sharded_is_linked(s, NULL), "all nodes still know all leaders");
    pipeline_connect(&p, shard_step_follower(s, THIRD), false);
    pipeline_send(&p, "INCR {t}n");
    pipeline_wait(&p);
    shard_step_require(s, count_remote_sessions(s) == 1, "the client has a tunnel");
    shard_step_run(s, idle_us(s) + SECOND);
    shard_step_require(s, count_remote_sessions(s) == 0, "the idle tunnel closes");
    await_closed(s);
    pipeline_send(&p, "SCRIPT FLUSH"); /* its calls are not retried */
    pipeline_send(&p, "INCR {t}n");
    pipeline_send(&p, "HELLO 3");
    pipeline_send(&p, "CLIENT TRACKING ON");
    pipeline_send(&p, "GET {t}cached");
    pipeline_wait(&p);
    pipeline_require(&p, 1, "OK");
    pipeline_require(&p, 2, "2");
    shard_step_run(s, 3 * idle_us(s));
    shard_step_require(s, count_remote_sessions(s) == 1 && !are_closed(s, NULL), "a tracking client keeps its link");
    pipeline_finish(&p);
    await_closed(s);
}

/* True if all running nodes of THIRD know which nodes of TARGET run, and which one leads. */
static bool is_target_known(struct sharded *s, void *unused)
{
    const struct process *leader = sharded_leader(s, TARGET);

    (void)unused;
    for (unsigned i = 0; i < s->n_nodes * s->n_nodes; i++) {
        const struct process *at = process_at(s, THIRD, i / s->n_nodes);
        const struct shard *shard = at->is_up ? shards_get(at->shards, TARGET) : NULL;
        const struct shard_member *m = shard != NULL ? &shard->members[i % s->n_nodes] : NULL;
        if (m != NULL && (m->is_linked != process_at(s, TARGET, (unsigned)m->id - 1)->is_up ||
                          (shard->is_led ? shard->leader : 0) != (leader != NULL ? leader->position + 1 : 0))) {
            return false;
        }
    }
    return true;
}

static void crash(struct process *process)
{
    sim_node_crash(process->groups[0].node);
}

static void require_known_soon(struct sharded *s, const char *what)
{
    const uint64_t begun_us = s->world.now_us;

    (void)sharded_until(s, is_target_known, NULL, what);
    shard_step_require(s, s->world.now_us - begun_us < 3 * SECOND / 2, what);
}

/* Starts all nodes, and waits for idle links. Then the first shard goes down, so no news can come from there. */
static void close_and_lose_first(struct sharded *s)
{
    for (unsigned shard = 0; shard < s->n_shards; shard++) {
        sim_cluster_start_all(&s->clusters[shard]);
    }
    (void)sharded_until(s, sharded_is_linked, NULL, "the shards are up");
    await_closed(s);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        crash(process_at(s, SOURCE, i));
    }
}

static void shards_idle_news(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);

    close_and_lose_first(s);
    crash(shard_step_follower(s, TARGET));
    require_known_soon(s, "a dead follower is noticed");

    close_and_lose_first(s);
    crash(shard_step_leader(s, TARGET));
    crash(shard_step_leader(s, THIRD));
    (void)shard_step_leader(s, TARGET);
    (void)shard_step_leader(s, THIRD);
    require_known_soon(s, "two new leaders find each other");
    pipeline_expect(shard_step_leader(s, THIRD), "INCR {t}n", "1");

    close_and_lose_first(s);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        crash(process_at(s, TARGET, i));
    }
    require_known_soon(s, "a dead shard is noticed");

    close_and_lose_first(s);
    const struct process *survivor = shard_step_follower(s, THIRD);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        if (process_at(s, THIRD, i) != survivor) {
            crash(process_at(s, THIRD, i));
        }
    }
    crash(shard_step_leader(s, TARGET));
    (void)shard_step_leader(s, TARGET);
    (void)sharded_until(s, is_target_known, NULL, "a node without a leader finds out by itself");
    for (unsigned shard = 0; shard < s->n_shards; shard++) {
        sim_cluster_start_all(&s->clusters[shard]);
    }
}

static void shards_idle_requests(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct process *own = shard_step_follower(s, THIRD);

    await_closed(s);
    for (unsigned i = 0; i < s->n_nodes; i++) { /* followers are chosen first */
        const bool follows = process_at(s, TARGET, i) != shard_step_leader(s, TARGET);
        network_block(&s->network, (unsigned)(own - s->processes), TARGET * s->n_nodes + i, follows);
    }
    pipeline_expect(own, "INCR {t}n", "1");
    network_heal(&s->network);

    shard_step_run(s, 2 * idle_us(s));
    await_closed(s);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        shard_step_crash(s, process_at(s, TARGET, i));
    }
    pipeline_expect(own, "INCR {t}n", "2"); /* restarted nodes could not resolve a write in doubt */
}

/* The links to a shard that hangs fail to open, and that must not restart the wait for its answer. */
static void shards_idle_subscriber(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    struct pipeline p;

    await_closed(s);
    struct process *own = shard_step_follower(s, THIRD);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        network_block(&s->network, (unsigned)(own - s->processes), TARGET * s->n_nodes + i, true);
    }
    const uint64_t begun_us = s->world.now_us;
    pipeline_connect(&p, own, false);
    pipeline_send(&p, "SUBSCRIBE channel");
    pipeline_finish(&p);
    shard_step_require(s, s->world.now_us - begun_us < 3500 * MS, "SUBSCRIBE waits 3 s for a silent shard");
    network_heal(&s->network);
}

struct race {
    struct process *at, *other;
    enum idle_link_state state;
    unsigned n_ended, n_replied;
};

static bool has_state(struct sharded *s, void *ctx)
{
    const struct race *race = ctx;

    return directory_contact(race->at->shards, peer_of(s, race->other))->link.state == race->state;
}

static void called_cb(void *ctx, struct reply_reader *reply)
{
    struct race *race = ctx;

    race->n_ended++;
    race->n_replied += reply != NULL;
}

static void call_cb(void *ctx)
{
    struct race *race = ctx;
    const struct iovec word = arg_of("DBSIZE");

    (void)shard_call(race->at->shards, shards_own(race->other->shards), &word, 1, called_cb, race);
}

static bool has_ended(struct sharded *s, void *race)
{
    (void)s;
    return ((struct race *)race)->n_ended > 0;
}

/* A follower calls the other shard's leader at the moment when their link has this state. */
static bool call_in_state(struct sharded *s, unsigned from, enum idle_link_state state, bool is_cut)
{
    static struct race race; /* after a violation, the call may outlive this function */

    race = (struct race){.at = shard_step_follower(s, from), .other = shard_step_leader(s, TARGET + THIRD - from)};
    race.state = state;
    if (state != LINK_CLOSED) {
        process_event(race.at, call_cb, &race);
        (void)sharded_until(s, has_ended, &race, "a call opens the link");
        race.n_ended = race.n_replied = 0;
        shard_step_run(s, idle_us(s) / 2);
    }
    (void)sharded_until(s, has_state, &race, "the link reaches the state");
    network_block(&s->network, (unsigned)(race.at - s->processes), (unsigned)(race.other - s->processes), is_cut);
    process_event(race.at, call_cb, &race);
    (void)sharded_until(s, has_ended, &race, "the call ends");
    network_heal(&s->network);
    await_closed(s);
    return race.n_replied == 1;
}

static void shards_idle_races(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);

    await_closed(s);
    shard_step_require(s, call_in_state(s, THIRD, LINK_CLOSED, false), "a call opens a closed link");
    shard_step_require(s, !call_in_state(s, THIRD, LINK_CLOSED, true), "a call ends if the link does not open");
    shard_step_require(s, call_in_state(s, TARGET, LINK_PROPOSED, false), "a call follows the proposal to close");
    shard_step_require(s, call_in_state(s, THIRD, LINK_AGREED, false), "a call follows the agreement");
    shard_step_require(s, !call_in_state(s, TARGET, LINK_PROPOSED, true), "a call ends if the proposal is lost");
    shard_step_require(s, !call_in_state(s, THIRD, LINK_AGREED, true), "a call ends if the agreement is lost");
}

static void shards_idle_faults(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);
    const uint64_t think_us = s->workload.think_us;

    await_closed(s);
    s->workload.think_us = idle_us(s) / 2;
    workload_start(s);
    (void)faults_run_many(s, 5 * idle_us(s));
    s->workload.think_us = think_us;
    workload_stop(&s->workload);
    shard_step_run(s, 15 * idle_us(s)); /* some faults prolong the clients' pauses so much */
}

const struct sim_scenario sim_scenarios_shard_links[] = {
    {"shards-idle-links", "idle tunnels and links close, and open again for the next request", 3, 6, shards_idle_links},
    {"shards-idle-news", "nodes with closed links learn of failures and elections", 3, 6, shards_idle_news},
    {"shards-idle-requests", "a request needs a closed link to a node that is cut off, or dead", 3, 6,
     shards_idle_requests},
    {"shards-idle-subscriber", "a subscriber needs closed links to a shard that hangs", 3, 6, shards_idle_subscriber},
    {"shards-idle-races", "frames are sent while their link closes", 3, 6, shards_idle_races},
    {"shards-idle-faults", "random faults meet slow clients and closed links", 3, 6, shards_idle_faults},
    {0},
};
