#include "consensus/members/moves.h"

#include <assert.h>

#include "consensus/members/change.h"
#include "consensus/replica/internal.h"

static_assert(PLAN_SERVERS_MAX == REPLICA_SERVERS_MAX, "a plan is about all servers of a group");

/* A leader outside the home region keeps its leadership for this many election timeouts before it hands over. */
#define WAIT_TIMEOUTS 2u
/* If the node is elected again within this many election timeouts, the voter at home could not keep a majority. The
 * node then keeps leadership twice as long, up to WAIT_TIMEOUTS_MAX. */
#define AGAIN_TIMEOUTS 8u
#define WAIT_TIMEOUTS_MAX 64u
/* A node that an operator has demoted is not promoted again for this long, so that the operator can act on it. */
#define WITHHOLD_US 5000000u

void replica_moves_lead_begins(struct replica *r)
{
    struct replica_moves *m = &r->moves;
    const uint64_t now_us = replica_now_us(r), t_us = replica_timeout_us(r);
    const bool again = m->handed_us != 0 && now_us < m->handed_us + AGAIN_TIMEOUTS * t_us;

    m->keep_lead_us = again ? 2 * m->keep_lead_us : WAIT_TIMEOUTS * t_us;
    m->keep_lead_us = m->keep_lead_us < WAIT_TIMEOUTS_MAX * t_us ? m->keep_lead_us : WAIT_TIMEOUTS_MAX * t_us;
    m->transfer_us = now_us + m->keep_lead_us;
    m->next_us = now_us + t_us; /* by then all live servers have responded */
}

static const struct placement *placement_of(const struct replica *r)
{
    return &replica_settings_newest(r)->placement;
}

/* True if the server's disk and dataset allow it to vote. A server with a full or hung disk would only hand leadership
 * on. One whose dataset differs must not vote. */
static bool is_fit(struct replica *r, uint64_t id)
{
    const struct replica_peer *peer = replica_peer_by_id(r, id);

    return peer == NULL ||
           (peer->space.has_space && !peer->comparison.differs && replica_health(r, id).health != HEALTH_HUNG_DISK);
}

void replica_withhold_vote(struct replica *r, uint64_t id)
{
    r->moves.withheld = id;
    r->moves.withheld_until_us = replica_now_us(r) + WITHHOLD_US;
}

/* True if the state of the server's copy of the group allows it to become a voter. */
static bool may_vote(struct replica *r, uint64_t id)
{
    return is_fit(r, id) && (id != r->moves.withheld || replica_now_us(r) >= r->moves.withheld_until_us);
}

/* Describe the servers for plan.h. Returns the position of this node, the leader. */
static unsigned describe_servers(struct replica *r, struct plan_server servers[PLAN_SERVERS_MAX])
{
    unsigned self = 0;

    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_server *s = &r->members.servers[i];
        servers[i] = (struct plan_server){.region = region_of(s->address),
                                          .voter = s->voter,
                                          .answers = replica_change_is_responsive(r, s->id),
                                          .caught_up = may_vote(r, s->id) && replica_change_not_ready(r, s->id) == NULL,
                                          .far = replica_change_is_far(r, s->id),
                                          .nearly = may_vote(r, s->id) && replica_change_is_caught_up(r, s->id)};
        self = s->id == r->config.id ? i : self;
    }
    return self;
}

static void take(struct replica *r, const struct plan_step *step, uint64_t now_us)
{
    const uint64_t id = r->members.servers[step->server].id;
    const char *why;

    switch (step->kind) {
    case PLAN_REACHED:
        return;
    case PLAN_PROMOTE:
        (void)!replica_change(r, REPLICA_PROMOTE, id, "", &why); /* if refused, the next poll retries */
        return;
    case PLAN_DEMOTE:
        (void)!replica_change(r, REPLICA_DEMOTE, id, "", &why);
        return;
    case PLAN_TRANSFER:
        if (now_us >= r->moves.transfer_us && replica_transfer(r, id) == REPLICA_OK) {
            r->moves.handed_us = now_us;
            r->moves.transfer_us = now_us + r->moves.keep_lead_us;
        }
        return;
    }
}

void replica_moves_advance(struct replica *r)
{
    struct plan_server servers[PLAN_SERVERS_MAX];

    if (placement_of(r)->home[0] == '\0') {
        return;
    }
    const uint64_t now_us = replica_now_us(r);
    if (now_us < r->moves.next_us || !replica_is_leader(r) || replica_core_change(r) != 0 ||
        replica_transfer_target(r) != 0) {
        return;
    }
    r->moves.next_us = now_us + replica_heartbeat_us(r);
    const unsigned self = describe_servers(r, servers);
    const struct plan_step step = plan_next(placement_of(r), servers, r->members.n, self);
    if (step.waits == NULL) {
        take(r, &step, now_us);
    }
}

void replica_moves_info(struct replica *r, struct replica_info *info)
{
    static const char *const names[] = {
        [PLAN_REACHED] = "reached", [PLAN_PROMOTE] = "promote", [PLAN_DEMOTE] = "demote", [PLAN_TRANSFER] = "transfer"};
    struct plan_server servers[PLAN_SERVERS_MAX];

    info->move = info->move_waits = "";
    if (placement_of(r)->home[0] == '\0' || !replica_is_leader(r)) {
        return;
    }
    const unsigned self = describe_servers(r, servers);
    const struct plan_step step = plan_next(placement_of(r), servers, r->members.n, self);
    info->move = names[step.kind];
    info->move_waits = step.waits != NULL ? step.waits : "";
}

static unsigned voters_of(const struct replica_server *servers, unsigned n, struct plan_server *list)
{
    for (unsigned i = 0; i < n; i++) {
        list[i] = (struct plan_server){.region = region_of(servers[i].address), .voter = servers[i].voter};
    }
    return n;
}

bool replica_moves_concentrate(const struct replica *r, const struct replica_server *servers, unsigned n)
{
    struct plan_server before[PLAN_SERVERS_MAX], after[PLAN_SERVERS_MAX];

    const unsigned n_before = voters_of(r->members.servers, r->members.n, before);
    const unsigned n_after = voters_of(servers, n, after);
    return plan_concentrates(placement_of(r), before, n_before, after, n_after);
}

bool replica_moves_can_survive_region(const struct replica *r, const struct placement *placement)
{
    struct plan_server servers[PLAN_SERVERS_MAX];
    const unsigned n = voters_of(r->members.servers, r->members.n, servers);

    return plan_can_survive_region(placement, servers, n);
}
