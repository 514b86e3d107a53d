/* To bring the voters into line, the leader takes the first of these steps that is possible:
 *
 * 1. Take the vote from a surplus voter that does not answer, if another node can take its place. It may only be
 *    restarting.
 * 2. Give a vote to a node that should have one and has caught up, in the region with the fewest voters. Wait for a
 *    node that lacks only a few entries.
 * 3. Take the vote from another surplus voter, if enough voters remain.
 * 4. Transfer leadership to a voter at home. */
#include "consensus/members/plan.h"

#include <assert.h>
#include <string.h>

#include "consensus/plant.h"

/* To survive the loss of any region, a group has five voters, at most two of them in one region. If there are too few
 * servers for that, three voters in three regions will do. */
#define SPREAD_VOTERS 5u
#define SPREAD_VOTERS_FEW 3u

/* The regions of the servers, home first, then in the order in which the configuration names them. */
struct regions {
    const char *names[PLAN_SERVERS_MAX + 1];
    unsigned n;
    unsigned servers[PLAN_SERVERS_MAX + 1], voters[PLAN_SERVERS_MAX + 1];
    unsigned wanted[PLAN_SERVERS_MAX + 1]; /* voters that the region should have */
    unsigned of[PLAN_SERVERS_MAX];         /* region of each server */
};

static unsigned region_number(struct regions *r, const char *name)
{
    unsigned i = 0;

    while (i < r->n && strcmp(r->names[i], name) != 0) {
        i++;
    }
    if (i == r->n) {
        r->names[r->n++] = name;
    }
    return i;
}

static void count(struct regions *r, const char *home, const struct plan_server *servers, unsigned n)
{
    assert(n <= PLAN_SERVERS_MAX);
    *r = (struct regions){0};
    (void)region_number(r, home);
    for (unsigned i = 0; i < n; i++) {
        r->of[i] = region_number(r, servers[i].region);
        r->servers[r->of[i]]++;
        r->voters[r->of[i]] += servers[i].voter;
    }
}

/* Spread `total` voters over the regions, at most `most` in each, home first. Returns how many fit. */
static unsigned spread(struct regions *r, unsigned total, unsigned most)
{
    unsigned placed = 0;

    for (unsigned i = 0; i < r->n; i++) {
        unsigned here = r->servers[i] < most ? r->servers[i] : most;
        here = here < total - placed ? here : total - placed;
        r->wanted[i] = here;
        placed += here;
    }
    return placed;
}

/* Decides how many voters each region should have. Returns false if no choice survives the loss of a region, or the
 * home region has no server. */
static bool choose(struct regions *r, const struct placement *p)
{
    if (!p->survives_region) {
        r->wanted[0] = r->servers[0];
        return r->servers[0] > 0;
    }
    return spread(r, SPREAD_VOTERS, 2) == SPREAD_VOTERS || spread(r, SPREAD_VOTERS_FEW, 1) == SPREAD_VOTERS_FEW;
}

bool plan_can_survive_region(const struct placement *p, const struct plan_server *servers, unsigned n)
{
    const struct placement wish = {.survives_region = true};
    struct regions r;

    count(&r, p->home, servers, n);
    return choose(&r, &wish);
}

/* Returns the largest number of voters in one region, and sets `*total` to the number of all voters. */
static unsigned largest(const struct regions *r, unsigned *total)
{
    unsigned most = 0;

    *total = 0;
    for (unsigned i = 0; i < r->n; i++) {
        *total += r->voters[i];
        most = r->voters[i] > most ? r->voters[i] : most;
    }
    return most;
}

static bool has_majority_region(const struct plan_server *servers, unsigned n)
{
    struct regions r;
    unsigned total;

    count(&r, "", servers, n);
    const unsigned most = largest(&r, &total);
    return 2 * most > total;
}

bool plan_concentrates(const struct placement *p, const struct plan_server *before, unsigned n_before,
                       const struct plan_server *after, unsigned n_after)
{
    return p->survives_region && !PLANT(PLANT_MAJORITY_IN_REGION) && !has_majority_region(before, n_before) &&
           has_majority_region(after, n_after);
}

/* Returns the reason why server `i` can't get or lose its vote now, or NULL if it can. */
static const char *objection(const struct placement *p, const struct plan_server *servers, unsigned n, unsigned i)
{
    struct plan_server after[PLAN_SERVERS_MAX];
    const bool is_dead = servers[i].voter && !servers[i].answers; /* demoting it makes a majority easier */
    unsigned voters = 0, answer = 0;
    struct regions r;

    memcpy(after, servers, n * sizeof *after);
    after[i].voter = !after[i].voter;
    for (unsigned k = 0; k < n; k++) {
        voters += after[k].voter;
        answer += after[k].voter && after[k].answers;
    }
    if (answer <= voters / 2) {
        return "too few of the voters would answer afterwards";
    }
    if (plan_concentrates(p, servers, n, after, n)) {
        return "one region would have a majority of the voters afterwards";
    }
    count(&r, p->home, after, n);
    const unsigned most = largest(&r, &voters);
    if (answer < voters && 2 * most == voters && !is_dead) {
        return "one region would have half of the voters afterwards, and not all of them answer";
    }
    return NULL;
}

/* True if this step can be taken now; it is stored in `*first`. A blocked step is stored only if it is the first. */
static bool is_possible(struct plan_step *first, enum plan_kind kind, unsigned server, const char *waits)
{
    if (waits == NULL || first->kind == PLAN_REACHED) {
        *first = (struct plan_step){kind, server, waits};
    }
    return waits == NULL;
}

/* True if a server that should become a voter could be promoted now. */
static bool has_successor(const struct regions *r, const struct plan_server *servers, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (!servers[i].voter && servers[i].caught_up && r->voters[r->of[i]] < r->wanted[r->of[i]]) {
            return true;
        }
    }
    return false;
}

/* Take the vote from a server in a region that has too many. With `silent`, only a server that does not answer is
 * chosen. It may just be restarting, so it keeps its vote until another server can take its place, and two voters
 * remain. */
static bool demote(struct plan_step *step, const struct placement *p, const struct regions *r,
                   const struct plan_server *servers, unsigned n, unsigned leader, bool silent)
{
    unsigned voters, wanted = 0;

    (void)largest(r, &voters);
    for (unsigned i = 0; i < r->n; i++) {
        wanted += r->wanted[i];
    }
    if (silent && voters <= wanted && (voters <= 2 || !has_successor(r, servers, n))) {
        return false;
    }
    for (unsigned i = n; i-- > 0;) {
        const bool surplus = servers[i].voter && r->voters[r->of[i]] > r->wanted[r->of[i]];
        if (!surplus || i == leader || (silent && servers[i].answers)) {
            continue;
        }
        const char *waits =
            voters <= wanted && !silent ? "other nodes have to catch up and vote first" : objection(p, servers, n, i);
        if (is_possible(step, PLAN_DEMOTE, i, waits)) {
            return true;
        }
    }
    return false;
}

static const char catches_up[] = "the node has to catch up first";

/* Give a vote to a server in the region with the fewest voters that should have more. If all of these servers have to
 * catch up, but one of them will soon, wait for that one. Otherwise leadership could be handed to a region that has too
 * few voters yet, and each write would need another region. */
static bool promote(struct plan_step *step, const struct placement *p, const struct regions *r,
                    const struct plan_server *servers, unsigned n)
{
    unsigned soon = n;

    for (unsigned voters = 0; voters < n; voters++) {
        for (unsigned i = 0; i < n; i++) {
            const unsigned region = r->of[i];
            if (servers[i].voter || r->voters[region] != voters || voters >= r->wanted[region]) {
                continue;
            }
            const char *waits = servers[i].far ? PLAN_FAR : objection(p, servers, n, i);
            soon = soon == n && waits == NULL && servers[i].nearly ? i : soon;
            waits = waits != NULL || servers[i].caught_up ? waits : catches_up;
            if (is_possible(step, PLAN_PROMOTE, i, waits)) {
                return true;
            }
        }
    }
    if (soon < n) {
        *step = (struct plan_step){PLAN_PROMOTE, soon, catches_up};
    }
    return soon < n;
}

static bool transfer(struct plan_step *step, const struct regions *r, const struct plan_server *servers, unsigned n,
                     unsigned leader)
{
    if (r->of[leader] == 0) {
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        const char *waits = servers[i].answers && servers[i].caught_up ? NULL : "no voter at home has caught up";
        if (servers[i].voter && r->of[i] == 0 && is_possible(step, PLAN_TRANSFER, i, waits)) {
            return true;
        }
    }
    return false;
}

struct plan_step plan_next(const struct placement *p, const struct plan_server *servers, unsigned n, unsigned leader)
{
    struct plan_step step = {.kind = PLAN_REACHED};
    struct regions r;

    if (p->home[0] == '\0') {
        return step;
    }
    count(&r, p->home, servers, n);
    if (!choose(&r, p)) {
        memcpy(r.wanted, r.voters, sizeof r.wanted); /* keep the present voters */
        step.waits = p->survives_region
                         ? "no choice of voters survives the loss of a region: add nodes in a third region"
                         : "no node is in the home region: add nodes there, or choose another home";
    }
    if (demote(&step, p, &r, servers, n, leader, true) || promote(&step, p, &r, servers, n) ||
        demote(&step, p, &r, servers, n, leader, false)) {
        return step;
    }
    (void)transfer(&step, &r, servers, n, leader);
    return step;
}
