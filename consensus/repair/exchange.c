#include "consensus/repair/exchange.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/repair/exchange_peer.h"
#include "consensus/replica/internal.h"

/* A peer's inventory is valid for this many election timeouts. Inventories are sent twice per timeout. */
#define FRESH_TIMEOUTS 3u
/* An election takes fewer election timeouts than this. */
#define ELECTION_TIMEOUTS 3u
/* After this many election timeouts without progress, a node reports that its repair is waiting. */
#define WAITING_TIMEOUTS 6u
/* No entries are fetched while this many bytes wait for the disk. */
#define PENDING_BYTES_MAX (8u << 20)
#define NEXT_ITERATION_US 1000u

/* The entries that this node can get, and from whom. The first source is its own damaged files. */
struct supply {
    struct repair_source sources[1 + REPLICA_SERVERS_MAX];
    uint64_t ids[1 + REPLICA_SERVERS_MAX];
    size_t n;
};

static bool is_fresh(const struct replica *r, uint64_t contact_us)
{
    return contact_us != 0 && replica_now_us(r) < contact_us + FRESH_TIMEOUTS * replica_timeout_us(r);
}

static bool has_stalled(const struct replica *r, unsigned timeouts)
{
    return replica_now_us(r) >= r->exchange.progress_us + timeouts * replica_timeout_us(r);
}

static bool is_wanted(const struct replica *r)
{
    return (replica_is_repairing(r) || is_fresh(r, r->exchange.floor_contact_us)) && !replica_is_in_conflict(r);
}

bool replica_exchange_is_on(const struct replica *r)
{
    return is_wanted(r) && !replica_is_removed(r) && replica_election_is_leaderless(r);
}

static void supply_of(const struct replica *r, struct supply *supply)
{
    *supply = (struct supply){.n = 1, .ids = {r->config.id}};
    if (r->floor.salvage != NULL) {
        supply->sources[0].n = wal_salvage_ranges(r->floor.salvage, &supply->sources[0].ranges);
    }
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        const struct inventory *peer = r->exchange.peers[i];
        if (peer != NULL && is_fresh(r, peer->contact_us)) {
            supply->ids[supply->n] = peer->id;
            supply->sources[supply->n++] = (struct repair_source){peer->ranges, peer->n};
        }
    }
}

static bool plan(const struct replica *r, struct supply *supply, struct repair_step *step)
{
    struct log_range ranges[REPAIR_RANGES_MAX];
    const struct repair_log own = repair_log_of(r->log.wal, r->log.commit, wal_last(r->log.wal), ranges);

    supply_of(r, supply);
    return repair_next_step(&own, supply->sources, supply->n, step);
}

static void arm(struct replica *r, uint64_t at_us)
{
    const uint64_t announce_us = r->exchange.announce_us;

    r->env->ops->timer_set(r->env, &r->exchange.timer, at_us < announce_us ? at_us : announce_us);
}

static void append(struct replica *r, const struct repair_step *step, const struct message_entry *entries, unsigned n)
{
    const uint64_t wanted = step->wanted.last - step->wanted.first + 1;

    if (replica_append_fetched(r, (struct log_position){step->wanted.prev_term, step->wanted.first - 1}, entries,
                               n < wanted ? n : (unsigned)wanted)) {
        r->exchange.progress_us = replica_now_us(r);
        r->exchange.asked_until_us = 0;
        arm(r, r->exchange.progress_us + NEXT_ITERATION_US);
    }
}

static void append_salvaged(struct replica *r, const struct repair_step *step)
{
    const struct wal_entry *entries;
    const unsigned n = wal_salvage_read(r->floor.salvage, &step->wanted, MESSAGE_ENTRIES_MAX, &entries);
    struct message_entry *copy = malloc((n + 1) * sizeof *copy);

    for (unsigned i = 0; i < n && copy != NULL; i++) {
        copy[i] = (struct message_entry){entries[i].term, (uint8_t)entries[i].type, (uint32_t)entries[i].len,
                                         entries[i].data};
    }
    if (n > 0 && copy != NULL) {
        append(r, step, copy, n);
    }
    free(copy);
}

/* Ask for the next missing entries. If a source does not deliver, the next one that has them is asked. */
static void fetch(struct replica *r, uint64_t now_us)
{
    struct replica_exchange *x = &r->exchange;
    struct supply supply;
    struct repair_step step;

    if (wal_pending_bytes(r->log.wal) > PENDING_BYTES_MAX) {
        arm(r, now_us + NEXT_ITERATION_US);
        return;
    }
    if (now_us < x->asked_until_us || !plan(r, &supply, &step)) {
        return;
    }
    assert(supply.n > 0);
    x->turn += x->asked_until_us != 0;
    x->asked_until_us = now_us + replica_timeout_us(r);
    x->progress_us = now_us;
    for (size_t i = 0; i < supply.n && !repair_source_has(&supply.sources[x->turn % supply.n], &step.wanted); i++) {
        x->turn++;
    }
    const struct message ask = {.type = MESSAGE_ENTRIES_ASK,
                                .term = r->core.term > step.wanted.term ? r->core.term : step.wanted.term,
                                .entries_ask = step.wanted};
    if (x->turn % supply.n != 0) {
        (void)replica_send(r, supply.ids[x->turn % supply.n], &ask);
    } else if (r->floor.salvage != NULL) {
        append_salvaged(r, &step);
    }
}

static void log_waiting(struct replica *r)
{
    struct replica_damage_info info;
    char until[32] = "on";

    replica_damage_info(r, &info);
    const bool waits = info.state == REPAIR_WAITING || info.state == REPAIR_STUCK;
    if (info.missing_last != 0) {
        (void)snprintf(until, sizeof until, "to %llu", (unsigned long long)info.missing_last);
    }
    if (waits && !r->exchange.has_logged) {
        replica_print(r, 0,
                      "there is no leader, and no node that answers has the entries from %llu %s, which this node may "
                      "have acknowledged. Start all other nodes, and see `lockstep status`",
                      (unsigned long long)info.missing_first, until);
    }
    r->exchange.has_logged = waits;
}

static void forget_peers(struct replica *r)
{
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        inventory_free(r->exchange.peers[i]);
        r->exchange.peers[i] = NULL;
    }
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;
    struct replica_exchange *x = &r->exchange;
    const uint64_t now_us = replica_now_us(r);

    if (r->dead || !is_wanted(r)) {
        forget_peers(r);
        return;
    }
    const bool is_on = replica_exchange_is_on(r), announces = now_us >= x->announce_us;
    x->announce_us = announces ? now_us + replica_timeout_us(r) / 2 : x->announce_us;
    x->progress_us = !is_on || !replica_fetch_is_idle(r) ? now_us : x->progress_us;
    arm(r, UINT64_MAX);
    if (announces) {
        (void)replica_floor_release(r);
        log_waiting(r);
    }
    if (is_on && announces) {
        inventory_announce(r);
    }
    if (is_on) {
        fetch(r, now_us);
    }
    if (!r->dead) {
        replica_advance(r);
    }
}

void replica_exchange_started(struct replica *r)
{
    r->exchange.progress_us = replica_now_us(r);
    if (replica_is_repairing(r)) {
        replica_floor_bound(r, r->votes.state.led);
        arm(r, 0);
    }
}

/* Returns the inventory of peer `id`, or NULL if no slot is free or memory is exhausted. */
static struct inventory *peer_of(struct replica *r, uint64_t id)
{
    struct inventory **place = NULL;

    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        struct inventory **at = &r->exchange.peers[i];
        if (*at != NULL && (*at)->id == id) {
            return *at;
        }
        place = *at == NULL || (place == NULL && !is_fresh(r, (*at)->contact_us)) ? at : place;
    }
    if (place == NULL) {
        return NULL;
    }
    inventory_free(*place);
    *place = calloc(1, sizeof **place);
    if (*place != NULL) {
        (*place)->replica = r;
        (*place)->id = id;
    }
    return *place;
}

static void inventory_receive(struct replica *r, struct inventory *peer, const struct message_inventory *inventory)
{
    if (!is_fresh(r, peer->contact_us)) {
        r->exchange.progress_us = replica_now_us(r); /* the peer may be elected soon */
    }
    peer->contact_us = replica_now_us(r);
    peer->last = inventory->last;
    peer->n = inventory->n_ranges;
    memcpy(peer->ranges, inventory->ranges, peer->n * sizeof *peer->ranges);
    replica_floor_bound(r, inventory->led);
    if (!r->dead && replica_exchange_is_on(r) && inventory->last.term > r->core.term) {
        replica_append_nothing(r, inventory->last.term); /* a snapshot of a later term would be refused */
    }
    /* A voter without a floor may soon be elected, and then knows better whether a snapshot is needed. */
    const bool may_lead = r->members.is_voter && !replica_is_repairing(r) && !has_stalled(r, ELECTION_TIMEOUTS);
    if (!r->dead && replica_exchange_is_on(r) && !may_lead) {
        inventory_offer_snapshot(peer);
    }
    arm(r, 0);
}

static void entries_receive(struct replica *r, const struct message_append *got, const struct message_entry *entries)
{
    struct supply supply;
    struct repair_step step;

    if (replica_exchange_is_on(r) && got->n_entries > 0 && plan(r, &supply, &step) &&
        got->prev_index + 1 == step.wanted.first && entries[0].term == step.wanted.term &&
        entries[got->n_entries - 1].term == step.wanted.term) {
        append(r, &step, entries, got->n_entries);
    }
}

void replica_exchange_receive(struct replica *r, uint64_t from, const struct message *m,
                              const struct message_entry *entries)
{
    if (m->type == MESSAGE_INVENTORY && m->inventory.has_floor) {
        r->exchange.floor_contact_us = replica_now_us(r);
    }
    struct inventory *peer = is_wanted(r) ? peer_of(r, from) : NULL;
    if (peer == NULL) {
        return;
    }
    if (m->type == MESSAGE_INVENTORY) {
        inventory_receive(r, peer, &m->inventory);
    } else if (m->type == MESSAGE_ENTRIES_ASK) {
        inventory_supply(peer, &m->entries_ask);
    } else {
        entries_receive(r, &m->append, entries);
    }
}

/* Returns the last missing entry, or 0 if it is unknown. It is the one before the next entry that some node has, or the
 * vote floor. */
static uint64_t missing_last(const struct replica *r, const struct supply *supply, uint64_t first)
{
    uint64_t last = r->votes.state.floor.index;

    for (size_t i = 0; i < supply->n; i++) {
        for (size_t k = 0; k < supply->sources[i].n; k++) {
            const struct log_range *range = &supply->sources[i].ranges[k];
            last =
                range->first > first && range->first <= range->last && range->first <= last ? range->first - 1 : last;
        }
    }
    return last == UINT64_MAX || last < first ? 0 : last;
}

static bool is_behind(const struct replica *r)
{
    for (unsigned i = 0; i < REPLICA_SERVERS_MAX; i++) {
        const struct inventory *peer = r->exchange.peers[i];
        if (peer != NULL && is_fresh(r, peer->contact_us) &&
            !log_position_reaches(wal_end(r->log.wal).last, peer->last)) {
            return true;
        }
    }
    return false;
}

void replica_exchange_info(const struct replica *r, struct replica_damage_info *info)
{
    struct supply supply;

    info->state = REPAIR_FETCHING;
    if (!r->started || !has_stalled(r, WAITING_TIMEOUTS) || is_behind(r)) {
        return;
    }
    supply_of(r, &supply);
    for (unsigned i = 0; i < r->members.n; i++) {
        size_t k = 0;
        while (k < supply.n && supply.ids[k] != r->members.servers[i].id) {
            k++;
        }
        if (k == supply.n) {
            info->absent[info->n_absent++] = r->members.servers[i].id;
        }
    }
    info->state = info->n_absent > 0 || r->members.n == 0 ? REPAIR_WAITING : REPAIR_STUCK;
    info->missing_first = wal_last(r->log.wal) + 1;
    info->missing_last = missing_last(r, &supply, info->missing_first);
}

bool replica_exchange_init(struct replica *r)
{
    r->exchange.timer = (struct env_timer){.data = r, .cb = timer_cb};
    return r->env->ops->timer_init(r->env, &r->exchange.timer) == ENV_OK;
}

void replica_exchange_fini(struct replica *r)
{
    forget_peers(r);
    r->env->ops->timer_fini(r->env, &r->exchange.timer);
}
