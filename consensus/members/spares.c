#include "consensus/members/spares.h"

#include <stdio.h>
#include <string.h>

#include "consensus/replica/internal.h"

/* An offer is valid this long: a spare asks the members in turn, and each that is down may cost it a timeout. */
#define OFFER_US 15000000u
/* Offers that are this close count as equally new. */
#define AS_NEW_US 5000000u
/* At most this much of a gap between ticks counts as a member's downtime: a longer gap is a pause of this process. */
#define TICK_US_MAX 500000u
/* A spare at a member's address shows that the member is gone. But a new leader may not have dialled it yet. */
#define SAME_ADDRESS_US 2000000u

bool replica_spares_is_up(struct replica *r, uint64_t id)
{
    return id == r->config.id || replica_is_linked(r, id);
}

struct member_health replica_spares_health(const struct replica *r, uint64_t id)
{
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX && r->spares.term == r->core.term; i++) {
        if (r->spares.health[i].id == id) {
            return r->spares.health[i];
        }
    }
    return (struct member_health){.id = id, .votes = true, .must_stay = "the leader has not checked the node yet"};
}

static bool has_quorum(struct replica *r, const struct replacement_group *group)
{
    const struct replica_members *members = &group->replica->members;
    unsigned up = 0;

    for (unsigned i = 0; i < members->n; i++) {
        up += members->servers[i].voter && replica_spares_is_up(r, members->servers[i].id);
    }
    return group->is_current && up > members->n_voters / 2;
}

/* Records whether the member votes in `group`, and whether it must stay. A group without a quorum gets it back only if
 * its voters return, so they must remain members. */
static void check_group(struct replica *r, const struct replacement_group *group, struct member_health *health)
{
    if (group->replica == NULL || group->replica->members.n == 0) {
        health->must_stay = "the leader lacks its copy of a group: see `lockstep region status`";
        return;
    }
    const struct replica_server *server = replica_members_find(group->replica, health->id);
    if (server != NULL && server->voter) {
        health->votes = true;
        if (!has_quorum(r, group)) {
            health->must_stay = "a group in which the node votes has no quorum: see `lockstep region status`";
        }
    }
}

void replica_spares_tick(struct replica *r, const struct replacement_groups *others)
{
    struct member_health health[REPLICA_SERVERS_MAX] = {{0}};
    const uint64_t now_us = replica_now_us(r);
    const uint64_t passed_us = r->spares.term == r->core.term ? now_us - r->spares.tick_us : 0;

    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_server *server = &r->members.servers[i];
        const uint64_t down_us = replica_spares_health(r, server->id).down_us;

        health[i] = (struct member_health){.id = server->id, .votes = server->voter};
        if (!replica_spares_is_up(r, server->id)) {
            health[i].down_us = down_us + (passed_us < TICK_US_MAX ? passed_us : TICK_US_MAX);
        } else if (PLANT(PLANT_OUTAGES_ADD_UP)) {
            health[i].down_us = down_us;
        }
        for (unsigned g = 0; g < others->n; g++) {
            check_group(r, &others->list[g], &health[i]);
        }
    }
    memcpy(r->spares.health, health, sizeof health);
    r->spares.term = r->core.term;
    r->spares.tick_us = now_us;
}

static bool is_waiting(struct replica *r, const struct waiting_spare *spare)
{
    return spare->until_us != 0 && spare->until_us > replica_now_us(r) && replica_members_at(r, spare->address) == NULL;
}

unsigned replica_spares_list(struct replica *r, const char *addresses[REPLACEMENT_SPARES_MAX])
{
    unsigned n = 0;

    for (unsigned i = 0; i < REPLACEMENT_SPARES_MAX; i++) {
        const struct waiting_spare *spare = &r->spares.list[i];
        if (is_waiting(r, spare)) {
            addresses[n++] = spare->address;
        }
    }
    return n;
}

static struct spare_fit fit_for(const struct spare_fit fits[REPLICA_SERVERS_MAX], uint64_t id)
{
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        if (fits[i].id == id) {
            return fits[i];
        }
    }
    return (struct spare_fit){.id = id};
}

static bool is_better(const struct waiting_spare *a, const struct waiting_spare *b, uint64_t id)
{
    const unsigned of_a = fit_for(a->fits, id).crowding, of_b = fit_for(b->fits, id).crowding;
    const bool are_as_new = a->until_us < b->until_us + AS_NEW_US && b->until_us < a->until_us + AS_NEW_US;

    return are_as_new && of_a != of_b ? of_a < of_b : a->until_us > b->until_us;
}

const char *replica_spares_find(struct replica *r, const char *region, uint64_t id)
{
    const struct waiting_spare *best = NULL;

    for (unsigned i = 0; i < REPLACEMENT_SPARES_MAX; i++) {
        const struct waiting_spare *spare = &r->spares.list[i];
        if (is_waiting(r, spare) && strcmp(region_of(spare->address), region) == 0 &&
            (best == NULL || is_better(spare, best, id))) {
            best = spare;
        }
    }
    return best != NULL ? best->address : NULL;
}

/* Record a spare's offer. If the list is full, the oldest offer is evicted. */
static void remember(struct replica *r, const struct spare_offer *offer)
{
    const char *address = offer->address;
    struct waiting_spare *place = &r->spares.list[0];

    for (unsigned i = 1; i < REPLACEMENT_SPARES_MAX && strcmp(place->address, address) != 0; i++) {
        struct waiting_spare *spare = &r->spares.list[i];
        place = strcmp(spare->address, address) == 0 || spare->until_us < place->until_us ? spare : place;
    }
    (void)snprintf(place->address, sizeof place->address, "%s", address);
    memcpy(place->fits, offer->fits, sizeof place->fits);
    place->until_us = replica_now_us(r) + OFFER_US;
}

void replacement_withdraw(struct replica *r, const char *address)
{
    for (unsigned i = 0; i < REPLACEMENT_SPARES_MAX; i++) {
        if (strcmp(r->spares.list[i].address, address) == 0) {
            r->spares.list[i].until_us = 0;
        }
    }
}

/* Returns the member that this spare should replace, or 0 if there is none. That is the member at the spare's address,
 * or else the new node of `running`, or any voter if `running` is NULL. Sets `*why` if a member is passed over only
 * because the spare's host would get a majority of the voters. */
static uint64_t choose(struct replica *r, const struct spare_offer *offer, const struct replacement *running,
                       const char **why)
{
    struct member_health chosen = {0};

    for (unsigned i = 0; i < r->members.n; i++) {
        const struct replica_server *server = &r->members.servers[i];
        const struct member_health health = replica_spares_health(r, server->id);
        const bool is_wanted = running != NULL ? server->id == running->new_id : health.votes;

        if (strcmp(server->address, offer->address) == 0) {
            return health.down_us >= SAME_ADDRESS_US ? server->id : 0;
        }
        if (is_wanted && health.down_us >= offer->after_us && health.down_us > chosen.down_us &&
            strcmp(region_of(server->address), region_of(offer->address)) == 0) {
            if (fit_for(offer->fits, server->id).takes_majority) {
                *why = "its host would get a majority of the voters: start a spare elsewhere, or run `lockstep member "
                       "replace`";
            } else {
                chosen = health;
            }
        }
    }
    return chosen.id;
}

/* True if this spare is needed, but blocked by a replacement whose new node has died and that can be cancelled. */
static bool is_held_up(struct replica *r, const struct spare_offer *offer, const struct replacement *running)
{
    const char *ignored;

    return replica_members_find(r, running->old_id) != NULL && !replica_spares_is_up(r, running->new_id) &&
           replica_spares_health(r, running->new_id).down_us > offer->after_us && choose(r, offer, NULL, &ignored) != 0;
}

uint64_t replacement_offer(struct replica *r, const struct spare_offer *offer, const char **why)
{
    const struct replica_server *there = replica_members_at(r, offer->address);

    *why = "";
    remember(r, offer);
    if (r->dead || !replica_is_leader(r) || replica_change_pending(r)) {
        return 0;
    }
    if (there != NULL && !offer->was_met && !there->voter && !replica_spares_health(r, there->id).votes) {
        return there->id;
    }
    if (there != NULL && replica_spares_is_up(r, there->id)) {
        *why = "a member that is up has its address";
        return 0;
    }
    const struct replacement *last = &replica_settings_newest(r)->replacement;
    const struct replacement *running = last->stage == REPLACEMENT_RUNNING ? last : NULL;
    const uint64_t id = choose(r, offer, running, why);
    if (running != NULL && is_held_up(r, offer, running)) {
        (void)!replacement_begin(r, running->new_id, NULL, why); /* this only cancels the replacement */
    } else if (id != 0 && !replica_spares_is_up(r, id)) {
        (void)!replacement_begin(r, id, offer->address, why); /* if refused, the next offer retries */
    }
    return 0;
}
