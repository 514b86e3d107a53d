/* Sending a snapshot to a peer:
 *
 * 1. libraft has no entries for the peer (replica_ship_offer).
 * 2. OPENING: the newest snapshot is opened. From now on it is not pruned.
 * 3. OPEN: the peer is offered the header, and gets the chunks that it asks for.
 * 4. CATCHING_UP: the peer has installed the snapshot. The log after it is kept until the peer has that, too.
 *
 * The peer asks for each window of chunks. Its requests contain all that the sender has to know, so a transfer survives
 * lost links and changes of leader. A node may be asked for a file that it never offered. If it has this file, it sends
 * the chunks. The window bounds the chunks in flight, so that heartbeats don't wait behind them. If a peer has stopped
 * asking for a while, the sender forgets it, and holds snapshot and log for it no longer. */
#include "consensus/snapshot/ship.h"

#include <stdlib.h>
#include <string.h>

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"
#include "consensus/snapshot/ship_file.h"

/* If a peer sends nothing for this many election timeouts, and for at least this long, the transfer is given up. */
#define WAIT_TIMEOUTS 30u
#define TIMEOUT_MIN_US 10000000u
/* A peer that refused is offered a snapshot again after that long. */
#define REFUSED_US 3000000u
/* A peer whose log is this close to the end no longer pins the log. */
#define CAUGHT_UP_ENTRIES 1024u
/* If a peer fetches a snapshot elsewhere, it is asked after this many election timeouts whether it still does. */
#define ELSEWHERE_TIMEOUTS 4u

static struct ship *ship_of(const struct replica *r, uint64_t peer)
{
    for (struct ship *ship = r->ship.first; ship != NULL; ship = ship->next) {
        if (ship->peer == peer) {
            return ship;
        }
    }
    return NULL;
}

void ship_free(struct ship *ship)
{
    struct ship **at = &ship->replica->ship.first;

    while (*at != ship) {
        at = &(*at)->next;
    }
    *at = ship->next;
    ship_file_close(ship);
    free(ship);
}

/* Begin to ship this snapshot. Returns NULL if it can't be opened, or memory is exhausted. */
static struct ship *ship_open(struct replica *r, uint64_t peer, uint64_t index, uint64_t term)
{
    struct ship *ship = r->snapshots.dir != NULL ? calloc(1, sizeof *ship) : NULL;

    if (ship == NULL) {
        return NULL;
    }
    ship->replica = r;
    ship->peer = peer;
    ship->phase = SHIP_OPENING;
    ship->contact_us = replica_now_us(r);
    ship->file.index = index;
    ship->file.term = term;
    if (ship_file_open(ship) != SNAPSHOT_OK) {
        free(ship);
        return NULL;
    }
    ship->next = r->ship.first;
    r->ship.first = ship;
    return ship;
}

/* When to stop waiting for the peer. */
static uint64_t ends_us(const struct ship *ship)
{
    const uint64_t keep_lead_us = replica_timeout_us(ship->replica) * WAIT_TIMEOUTS;

    if (ship->phase == SHIP_REFUSED) {
        return ship->contact_us + REFUSED_US;
    }
    return ship->contact_us + (keep_lead_us > TIMEOUT_MIN_US ? keep_lead_us : TIMEOUT_MIN_US);
}

/* When something is due next. */
static uint64_t due_us(const struct ship *ship)
{
    struct replica *r = ship->replica;
    const uint64_t end = ends_us(ship);
    uint64_t next = ship_file_due_us(ship);

    if (replica_peer_by_id(r, ship->peer) == NULL) {
        return 0;
    }
    if (ship->phase == SHIP_CATCHING_UP) {
        next = replica_now_us(r) + replica_timeout_us(r); /* to poll the peer's progress */
    }
    return next < end ? next : end;
}

void ship_arm(struct replica *r)
{
    uint64_t at = UINT64_MAX;

    for (const struct ship *ship = r->ship.first; ship != NULL; ship = ship->next) {
        const uint64_t due = due_us(ship);
        at = due < at ? due : at;
    }
    if (at == UINT64_MAX) {
        r->env->ops->timer_stop(r->env, &r->ship.timer);
    } else {
        r->env->ops->timer_set(r->env, &r->ship.timer, at);
    }
}

static void taken_cb(struct replica_snapshot_request *request, enum replica_status status,
                     const struct replica_snapshot_info *info)
{
    struct replica *r = request->data;

    (void)status;
    (void)info;
    r->ship.requested = false; /* if the snapshot has failed, libraft asks again */
}

/* Have a snapshot taken of `index` or a later entry, and in any case a newer one than the newest. */
static void want_snapshot(struct replica *r, uint64_t index)
{
    index = index > r->snapshots.newest.index ? index : r->snapshots.newest.index + 1;
    if (r->apply.index < index) {
        replica_leadership_want_entry(r, index); /* an idle log needs a no-op first; the peer asks again */
    } else if (!r->ship.requested) {
        r->ship.request = (struct replica_snapshot_request){.data = r, .cb = taken_cb};
        r->ship.requested = replica_snapshot_take(r, &r->ship.request) == REPLICA_OK;
    }
}

void ship_give_up(struct ship *ship, enum snapshot_status status, const char *error)
{
    struct replica *r = ship->replica;

    replica_print(r, 0, "can't read the snapshot for node %llu: %s", (unsigned long long)ship->peer, error);
    ship_refuse(r, ship->peer, ship->asked ? &ship->ask.file : &ship->file,
                status == SNAPSHOT_DAMAGED ? MESSAGE_REFUSED_DAMAGED : MESSAGE_REFUSED_GONE);
    if (status == SNAPSHOT_DAMAGED) { /* whoever needs a snapshot needs another one */
        replica_heal_snapshot(r, (struct log_position){ship->file.term, ship->file.index}, error);
        want_snapshot(r, 0);
    }
    ship_free(ship);
}

/* libraft asks for a snapshot for this peer. True if the one that it was offered, has or is fetching won't do. */
static bool needs_another(const struct ship *ship, uint64_t now)
{
    switch (ship->phase) {
    case SHIP_OPENING:
    case SHIP_REFUSED:
        return false;
    case SHIP_ELSEWHERE:
        return now >= ship->contact_us + replica_timeout_us(ship->replica) * ELSEWHERE_TIMEOUTS;
    default:
        return !replica_compaction_can_resume_after(ship->replica, ship->file.index);
    }
}

void replica_ship_offer(struct replica *r, struct replica_peer *peer)
{
    struct ship *ship = ship_of(r, peer->id);
    const uint64_t now = replica_now_us(r);
    uint64_t elsewhere = 0;

    if (replica_quarantine_applies(r)) {
        return; /* this node's dataset may be wrong, and must not spread */
    }
    if (ship != NULL && !needs_another(ship, now)) {
        /* Repeat the offer, which may have been lost. A peer that asks for chunks has received it. */
        const uint64_t timeout_us = replica_timeout_us(r);
        if (ship->phase == SHIP_OPEN && now >= ship->offered_us + timeout_us && now >= ship->contact_us + timeout_us) {
            ship_file_offer(ship);
        }
        return;
    }
    if (ship != NULL) {
        elsewhere = ship->elsewhere;
        ship_free(ship);
    }
    const struct snapshot_info *newest = r->snapshots.dir != NULL ? snapshot_dir_newest(r->snapshots.dir) : NULL;
    if (newest == NULL || !replica_compaction_can_resume_after(r, newest->index)) {
        want_snapshot(r, 0); /* newer ones turned out to be damaged */
    } else {
        ship = ship_open(r, peer->id, newest->index, newest->term);
        if (ship != NULL) {
            ship->elsewhere = elsewhere;
        }
    }
    replica_ship_advance(r);
}

void replica_ship_offer_from(struct replica *r, struct replica_peer *peer, uint64_t index)
{
    struct ship *ship = ship_of(r, peer->id);

    if (r->snapshots.dir == NULL || replica_quarantine_applies(r)) {
        return;
    }
    if (ship != NULL && (ship->phase == SHIP_REFUSED || (ship_has_file(ship) && ship->file.index >= index))) {
        if (ship->phase == SHIP_OPEN && replica_now_us(r) >= ship->offered_us + replica_timeout_us(r)) {
            ship_file_offer(ship);
        }
        return;
    }
    if (ship != NULL) {
        ship_free(ship);
    }
    const struct snapshot_info *newest = snapshot_dir_newest(r->snapshots.dir);
    if (newest == NULL || newest->index < index) {
        want_snapshot(r, index);
    } else {
        (void)ship_open(r, peer->id, newest->index, newest->term);
    }
    replica_ship_advance(r);
}

/* A quarantined peer wants a snapshot of `ask->file.index` or of a later entry, although it has the log
 * (integrity/rebuild.c). */
static void offer_dataset(struct replica *r, struct replica_peer *peer, const struct message_snapshot_ask *ask)
{
    const struct digest_point majority = {ask->at.payload, ask->at.check, ask->formula};

    if (r->snapshots.dir != NULL && replica_comparison_may_send_snapshot(r, peer, &majority) &&
        ask->file.index <= wal_last(r->log.wal) + 1) { /* nobody is ahead of a leader */
        replica_ship_offer_from(r, peer, ask->file.index);
    }
}

static bool same_file(const struct ship *ship, const struct message_file *file)
{
    return ship_has_file(ship) && ship->file.index == file->index && ship->file.term == file->term &&
           (ship->phase != SHIP_OPEN || memcmp(ship->file.id, file->id, sizeof file->id) == 0);
}

void replica_ship_asked(struct replica *r, struct replica_peer *peer, const struct message_snapshot_ask *ask)
{
    static const uint8_t no_id[sizeof ask->file.id];
    struct ship *ship = ship_of(r, peer->id);

    if (memcmp(ask->file.id, no_id, sizeof no_id) == 0) {
        offer_dataset(r, peer, ask);
        return;
    }
    if (ship != NULL && (!same_file(ship, &ask->file) || replica_quarantine_applies(r))) {
        ship_free(ship);
        ship = NULL;
    }
    if (ship == NULL && !replica_quarantine_applies(r)) {
        ship = ship_open(r, peer->id, ask->file.index, ask->file.term);
    }
    if (ship == NULL) {
        ship_refuse(r, peer->id, &ask->file, MESSAGE_REFUSED_GONE);
        return;
    }
    ship->contact_us = replica_now_us(r);
    ship->elsewhere = 0; /* a peer fetches one file at a time */
    const bool begin = !ship->asked || peer->connection != ship->connection || ask->round > ship->ask.round;
    if (begin || ask->round == ship->ask.round) {
        ship->ask = *ask;
        ship->asked = true;
        ship->connection = peer->connection;
        if (ship->phase == SHIP_OPEN) {
            ship_file_follow(ship, begin);
        }
    }
    replica_ship_advance(r);
}

static void end_sending(struct ship *ship, enum ship_phase phase, uint64_t index)
{
    ship_file_close(ship);
    ship->phase = phase;
    ship->file.index = index;
    ship->elsewhere = phase == SHIP_ELSEWHERE ? index : 0;
    ship->contact_us = replica_now_us(ship->replica);
    replica_ship_advance(ship->replica);
}

void replica_ship_done(struct replica *r, struct replica_peer *peer, const struct message_snapshot_done *done)
{
    struct ship *ship = ship_of(r, peer->id);

    if (ship == NULL || ship->phase != SHIP_OPEN || memcmp(ship->file.id, done->file_id, sizeof done->file_id) != 0) {
        return;
    }
    replica_print(r, 2, "node %llu has installed the snapshot of index %llu, or needs it no more",
                  (unsigned long long)peer->id, (unsigned long long)ship->file.index);
    replica_comparison_snapshot_sent(peer, ship->file.index);
    end_sending(ship, SHIP_CATCHING_UP, ship->file.index);
}

void replica_ship_refused(struct replica *r, struct replica_peer *peer, const struct message_snapshot_refused *refused)
{
    static const char *const texts[MESSAGE_REFUSALS] = {
        [MESSAGE_REFUSED_FOREIGN] = "it belongs to another cluster",
        [MESSAGE_REFUSED_VERSION] = "its version can't read it: run the same version on all nodes",
        [MESSAGE_REFUSED_SETTINGS] =
            "that node runs with another clock-rate-error-ppm: start it with the cluster's value",
        [MESSAGE_REFUSED_NO_SPACE] = "it has too little memory, or too little space on its disk",
        [MESSAGE_REFUSED_DATASET] = "it can't load the data",
    };
    struct ship *ship = ship_of(r, peer->id);

    if (ship == NULL || ship->phase != SHIP_OPEN ||
        memcmp(ship->file.id, refused->file_id, sizeof refused->file_id) != 0) {
        return;
    }
    if (refused->why == MESSAGE_REFUSED_OTHER) {
        end_sending(ship, SHIP_ELSEWHERE, refused->index);
        return;
    }
    if (texts[refused->why] == NULL) {
        return; /* only a sender gives this reason */
    }
    replica_print(r, 0, "node %llu refuses the snapshot of index %llu: %s", (unsigned long long)peer->id,
                  (unsigned long long)ship->file.index, texts[refused->why]);
    if (refused->why == MESSAGE_REFUSED_DATASET ||
        (refused->why == MESSAGE_REFUSED_NO_SPACE && replica_schedule_would_shrink(r))) {
        want_snapshot(r, 0); /* the data in memory may be intact, or fit */
    }
    end_sending(ship, SHIP_REFUSED, ship->file.index);
}

/* Returns the entry after which the peer will need the log, or UINT64_MAX if it needs none. libraft also needs the term
 * of that entry. */
static uint64_t log_needed_behind(const struct ship *ship)
{
    const uint64_t from = ship->match > ship->file.index ? ship->match : ship->file.index;

    if (ship->phase == SHIP_REFUSED) {
        return UINT64_MAX;
    }
    return ship->elsewhere != 0 && ship->elsewhere < from ? ship->elsewhere : from;
}

bool replica_ship_needs_log_after(const struct replica *r, uint64_t index)
{
    for (const struct ship *ship = r->ship.first; ship != NULL; ship = ship->next) {
        if (log_needed_behind(ship) == index) {
            return true;
        }
    }
    return false;
}

void replica_ship_advance(struct replica *r)
{
    uint64_t hold = UINT64_MAX;

    for (const struct ship *ship = r->ship.first; ship != NULL; ship = ship->next) {
        const uint64_t index = log_needed_behind(ship);
        hold = index != UINT64_MAX && index - 1 < hold ? index - 1 : hold;
    }
    replica_compaction_pin(r, hold);
    ship_arm(r);
}

/* True if the peer is still catching up. Returns false also if this node can't know, for example because it no longer
 * leads. */
static bool is_catching_up(struct ship *ship)
{
    struct replica *r = ship->replica;
    uint64_t match;

    if (!replica_leads(r) || !replica_core_match(r, ship->peer, &match)) {
        return false;
    }
    if (match > ship->match) {
        ship->match = match;
        ship->contact_us = replica_now_us(r);
    }
    return match < ship->file.index || match + CAUGHT_UP_ENTRIES < wal_last(r->log.wal);
}

/* True if there is still something to do for this peer. */
static bool is_wanted(struct ship *ship)
{
    struct replica *r = ship->replica;

    if (replica_peer_by_id(r, ship->peer) == NULL) {
        return false; /* the peer was removed */
    }
    if (ship->phase == SHIP_CATCHING_UP && !is_catching_up(ship)) {
        return false;
    }
    if (replica_now_us(r) < ends_us(ship)) {
        return true;
    }
    if (ship->phase == SHIP_OPEN) {
        replica_print(r, 1, "node %llu has stopped asking for the snapshot of index %llu",
                      (unsigned long long)ship->peer, (unsigned long long)ship->file.index);
    }
    return false;
}

static void timer_cb(struct env_timer *timer)
{
    struct replica *r = timer->data;
    struct ship *next;

    if (r->dead) {
        return;
    }
    for (struct ship *ship = r->ship.first; ship != NULL; ship = next) {
        next = ship->next;
        if (is_wanted(ship)) {
            ship_file_pump(ship);
        } else {
            ship_free(ship);
        }
    }
    replica_ship_advance(r);
}

bool replica_ship_init(struct replica *r)
{
    r->ship.timer = (struct env_timer){.data = r, .cb = timer_cb};
    return r->env->ops->timer_init(r->env, &r->ship.timer) == ENV_OK;
}

void replica_ship_fini(struct replica *r)
{
    if (r->ship.requested) {
        replica_snapshot_cancel(r, &r->ship.request);
    }
    while (r->ship.first != NULL) {
        ship_free(r->ship.first);
    }
    r->env->ops->timer_fini(r->env, &r->ship.timer);
}

void replica_ship_info(const struct replica *r, struct replica_info *info)
{
    for (const struct ship *ship = r->ship.first; ship != NULL; ship = ship->next) {
        info->snapshot_sends += ship->phase != SHIP_REFUSED;
    }
    info->snapshot_bytes_sent = r->ship.bytes_sent;
}
