#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"
#include "store/conversion.h"

/* A batch is *stuck* once it has been prepared for this many election timeouts. No claim queues for a stuck batch. */
#define STUCK_TIMEOUTS 2u
/* Waiting claims are checked, and parked requests renew their wishes, this many times per election timeout. */
#define CHECKS 8u

void claims_init(struct claims *c)
{
    list_init(&c->queue);
}

void claims_changed(struct executor *ex)
{
    struct claims *c = &ex->transactions->claims;

    if (c->has_closed) {
        c->closed = (struct slot_set){{0}};
        c->has_closed = false;
    }
    for (struct list *l = c->queue.next; l != &c->queue; l = l->next) {
        const struct claim *claim = LIST_OWNER(l, struct claim, link);
        if (claim->closes) {
            slot_set_add_all(&c->closed, &claim->slots);
            c->has_closed = true;
        }
    }
    c->has_changed = true;
}

void claims_locks_changed(struct executor *ex)
{
    struct claims *c = &ex->transactions->claims;

    if (c->wanted_until_us != 0) {
        c->wanted = c->wanted_later = (struct slot_set){{0}};
        c->wanted_until_us = 0;
    }
    c->has_changed = true;
    queues_wake(&ex->queues);
    executor_schedule(ex);
}

void claims_add(struct executor *ex, struct claim *claim)
{
    assert(claim->state == CLAIM_NONE);
    claim->state = CLAIM_WAITS;
    claim->slot = KEY_SLOTS;
    claim->closes = claim->is_ending = false;
    list_push(&ex->transactions->claims.queue, &claim->link);
    ex->transactions->claims.has_changed = true;
}

void claims_remove(struct executor *ex, struct claim *claim)
{
    if (claim->state == CLAIM_WAITS || claim->state == CLAIM_GRANTED) {
        list_remove(&claim->link);
        ex->transactions->claims.has_changed = true;
    }
    if (claim->closes) {
        claim->closes = false;
        claims_changed(ex);
        claims_locks_changed(ex);
    }
    claim->state = CLAIM_NONE;
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static bool is_stuck(const struct executor *ex, const struct store_prepared *batch)
{
    return batch != NULL &&
           replica_cluster_time(ex->replica) >
               store_prepared_time_ms(batch) + (uint64_t)STUCK_TIMEOUTS * ex->config.election_timeout_ms;
}

bool claims_block_write(const struct executor *ex, const struct store_request *write)
{
    const struct claims *c = &ex->transactions->claims;

    return c->has_closed && store_request_meets_slots(ex->config.store, write, &c->closed) &&
           !PLANT(PLANT_WRITE_BEHIND_PREPARE);
}

static void add_slot_cb(void *slots, unsigned slot)
{
    slot_set_add(slots, slot);
}

static bool is_slow(const struct executor *ex, const struct store_prepared *batch)
{
    return branches_is_slow(ex, store_batch_source(batch->id)) && !PLANT(PLANT_WAITERS_STOP_ALL);
}

void claims_want(struct executor *ex, const struct store_request *request)
{
    struct claims *c = &ex->transactions->claims;
    const struct store *store = ex->config.store;
    struct slot_set *wanted = &c->wanted;
    const struct store_prepared *batch;

    for (unsigned i = 0; (batch = store_prepared_at(store, i)) != NULL; i++) {
        if ((is_stuck(ex, batch) || is_slow(ex, batch)) && store_request_meets_slots(store, request, &batch->locks)) {
            if (is_stuck(ex, batch)) {
                return;
            }
            wanted = &c->wanted_later;
        }
    }
    if (PLANT(PLANT_CLAIMS_PASS_REQUESTS)) {
        return;
    }
    if (store_request_meets_any_lock(request)) {
        memset(wanted, 0xff, sizeof *wanted);
    }
    store_request_each_slot(store, request, add_slot_cb, wanted);
    c->wanted_until_us = c->wanted_until_us != 0 ? c->wanted_until_us : exec_now_us(ex) + txn_timeout_us(ex) / CHECKS;
}

/* True if a granted claim has one of the slots. */
static bool is_claimed(const struct claims *c, const struct slot_set *slots, bool only_if_slow)
{
    for (const struct list *l = c->queue.next; l != &c->queue; l = l->next) {
        const struct claim *claim = LIST_OWNER(l, const struct claim, link);
        if (claim->state == CLAIM_GRANTED && (claim->is_slow || !only_if_slow) &&
            slot_set_first_common(&claim->slots, slots) < KEY_SLOTS) {
            return true;
        }
    }
    return false;
}

const struct slot_set *claims_granted(struct executor *ex)
{
    struct claims *c = &ex->transactions->claims;
    bool has_any = false;

    c->granted = (struct slot_set){{0}};
    for (const struct list *l = c->queue.next; l != &c->queue && !PLANT(PLANT_SCRIPTS_PASS_CLAIMS); l = l->next) {
        const struct claim *claim = LIST_OWNER(l, const struct claim, link);
        if (claim->state == CLAIM_GRANTED) {
            slot_set_add_all(&c->granted, &claim->slots);
            has_any = true;
        }
    }
    return has_any ? &c->granted : NULL;
}

void claims_reserve(struct executor *ex, unsigned slot)
{
    struct claims *c = &ex->transactions->claims;
    const struct store *store = ex->config.store;
    const struct store_prepared *holder = slot < KEY_SLOTS ? store_prepared_with(store, slot) : store_prepared(store);
    struct slot_set slots = {{0}};

    (void)slot_set_put(&slots, slot < KEY_SLOTS ? slot : 0, slot < KEY_SLOTS ? slot + 1 : KEY_SLOTS, true);
    /* The claim that blocked a participant may have ended while the participant's speculation was open. */
    if (holder != NULL ? is_stuck(ex, holder) : slot_set_first_common(&c->granted, &slots) == KEY_SLOTS) {
        return;
    }
    slot_set_add_all(&c->reserved, &slots);
    c->reserved_until_us = exec_now_us(ex) + STUCK_TIMEOUTS * txn_timeout_us(ex);
    c->reports_unlock = true;
}

static void end_reservation(struct claims *c)
{
    c->reserved = (struct slot_set){{0}};
    c->reserved_until_us = 0;
    c->reports_unlock = false;
    c->has_changed = true;
}

void claims_end_reservation(struct executor *ex, const struct slot_set *used)
{
    struct claims *c = &ex->transactions->claims;

    if (c->reserved_until_us != 0 && slot_set_includes(used, &c->reserved)) {
        end_reservation(c);
    }
}

void claims_renew_reservation(struct executor *ex, unsigned what)
{
    struct claims *c = &ex->transactions->claims;

    if (c->reserved_until_us != 0 && what == TXN_RESERVATION_ENDS) {
        end_reservation(c);
    } else if (c->reserved_until_us != 0 && what == TXN_RESERVATION_RENEWED && !c->reports_unlock) {
        c->reserved_until_us = exec_now_us(ex) + txn_timeout_us(ex);
    }
}

/* Reports when the reserved slots are free, and ends an expired reservation. Free slots stay reserved for an election
 * timeout, since the next run may wait for several commits of the first shard. */
static void advance_reservation(struct executor *ex, struct claims *c)
{
    if (c->reports_unlock && slot_set_first_common(&c->reserved, store_locks(ex->config.store)) == KEY_SLOTS &&
        !is_claimed(c, &c->reserved, false)) {
        c->reports_unlock = false;
        c->reserved_until_us = exec_now_us(ex) + txn_timeout_us(ex) / (PLANT(PLANT_RESERVATION_LAPSES) ? CHECKS : 1);
        blocked_writes_end_backoff(ex);
        participant_report_ready(ex);
    }
    if (exec_now_us(ex) >= c->reserved_until_us) {
        end_reservation(c);
    } else {
        executor_schedule_at(ex, c->reserved_until_us);
    }
}

/* --- Granting ----------------------------------------------------------------------------------------------------- */

/* True if something waits for a *gap*: a moment without any lock. Some settings, the conversion of a prefix, and
 * eviction need one. */
static bool awaits_gap(const struct executor *ex)
{
    const struct store *store = ex->config.store;

    return store_prepared(store) != NULL && !is_stuck(ex, store_prepared(store)) &&
           (exec_now_us(ex) < ex->transactions->participant.gaps_until_us ||
            store_marker_next(store, &(unsigned){0}, &(struct store_marker){0}));
}

/* The slots that are not available. Those in `ending` become available by themselves, without waiting for any claim.
 * Those in `later` are closed only to slow claims. */
struct blocked_slots {
    struct slot_set lasting, ending, later;
};

/* Blocks the slots for a gap or a reservation. While a slow batch or claim has one of them, they are blocked only for
 * slow claims. */
static void keep(const struct executor *ex, struct blocked_slots *o, const struct slot_set *slots)
{
    bool awaits_slow = is_claimed(&ex->transactions->claims, slots, true);
    const struct store_prepared *batch;

    for (unsigned i = 0; !awaits_slow && (batch = store_prepared_at(ex->config.store, i)) != NULL; i++) {
        awaits_slow = is_slow(ex, batch) && slot_set_first_common(&batch->locks, slots) < KEY_SLOTS;
    }
    slot_set_add_all(awaits_slow ? &o->later : &o->lasting, slots);
}

static void find_blocked(const struct executor *ex, struct blocked_slots *o)
{
    const struct claims *c = &ex->transactions->claims;
    const struct participant *p = &ex->transactions->participant;
    const struct store_prepared *batch;

    *o = (struct blocked_slots){.lasting = c->wanted, .later = c->wanted_later};
    if (awaits_gap(ex)) {
        struct slot_set all;
        memset(&all, 0xff, sizeof all);
        keep(ex, o, &all);
    }
    if (c->reserved_until_us != 0) {
        keep(ex, o, &c->reserved);
    }
    if (p->may_pass && p->locks != NULL) { /* its `prepare` is in flight */
        slot_set_add_all(&o->lasting, p->locks);
    }
    for (unsigned i = 0; (batch = store_prepared_at(ex->config.store, i)) != NULL; i++) {
        slot_set_add_all(branches_is_decided(ex, batch->id) ? &o->ending : &o->lasting, &batch->locks);
    }
    for (struct list *l = c->queue.next; l != &c->queue; l = l->next) {
        const struct claim *claim = LIST_OWNER(l, struct claim, link);
        if (claim->state == CLAIM_GRANTED) {
            slot_set_add_all(claim->is_ending ? &o->ending : &o->lasting, &claim->slots);
        }
    }
}

/* Returns a slot of the claim that a stuck batch has locked, or KEY_SLOTS if there is none. */
static unsigned find_stuck_slot(const struct executor *ex, const struct claim *claim)
{
    unsigned slot = KEY_SLOTS;

    for (unsigned i = 0; slot == KEY_SLOTS && is_stuck(ex, store_prepared_at(ex->config.store, i)); i++) {
        const struct store_prepared *batch = store_prepared_at(ex->config.store, i);
        slot = branches_is_decided(ex, batch->id) ? slot : slot_set_first_common(&claim->slots, &batch->locks);
    }
    return slot;
}

static void decide(const struct executor *ex, struct claim *claim, struct blocked_slots *o)
{
    const unsigned later = claim->is_slow ? slot_set_first_common(&claim->slots, &o->later) : KEY_SLOTS;
    const unsigned lasting = later < KEY_SLOTS ? later : slot_set_first_common(&claim->slots, &o->lasting);
    const unsigned stuck = lasting < KEY_SLOTS ? find_stuck_slot(ex, claim) : KEY_SLOTS;

    claim->slot = stuck < KEY_SLOTS     ? stuck
                  : lasting < KEY_SLOTS ? lasting
                                        : slot_set_first_common(&claim->slots, &o->ending);
    if (stuck < KEY_SLOTS || (lasting < KEY_SLOTS && !claim->may_wait)) {
        claim->state = stuck < KEY_SLOTS ? CLAIM_STUCK : CLAIM_REFUSED;
        list_remove(&claim->link);
        return;
    }
    claim->state = claim->slot == KEY_SLOTS ? CLAIM_GRANTED : CLAIM_WAITS;
    if (claim->state == CLAIM_GRANTED || !PLANT(PLANT_CLAIMS_OVERTAKE)) {
        slot_set_add_all(&o->lasting, &claim->slots);
    }
}

bool claims_wait(const struct executor *ex)
{
    const struct claims *c = &ex->transactions->claims;
    bool has_waiting = false;

    for (const struct list *l = c->queue.next; l != &c->queue && !has_waiting; l = l->next) {
        has_waiting = LIST_OWNER(l, const struct claim, link)->state == CLAIM_WAITS;
    }
    return has_waiting;
}

/* True if claims may be decided now. They must wait while a speculation is open, since it may still lock any slot. */
static bool may_decide(const struct executor *ex)
{
    const struct participant *p = &ex->transactions->participant;

    return ex->work.kind != WORK_ENTRY && (p->batch == NULL || p->may_pass || ex->scripts.batch != p->batch);
}

bool claims_are_due(const struct executor *ex)
{
    return ex->transactions->claims.has_changed && may_decide(ex) && claims_wait(ex);
}

bool claims_poll(struct executor *ex)
{
    struct claims *c = &ex->transactions->claims;
    struct blocked_slots blocked;
    bool has_blocked = false, has_decided = false;

    if (c->reserved_until_us != 0) {
        advance_reservation(ex, c);
    }
    if (c->wanted_until_us != 0 && exec_now_us(ex) >= c->wanted_until_us && !list_empty(&c->queue)) {
        claims_locks_changed(ex);
    }
    if (list_empty(&c->queue) || !list_empty(&ex->queues.due) || !may_decide(ex)) {
        return false;
    }
    const bool is_due = c->has_changed || exec_now_us(ex) >= c->check_us;
    c->check_us = is_due ? exec_now_us(ex) + txn_timeout_us(ex) / CHECKS : c->check_us;
    c->has_changed = false;
    executor_schedule_at(ex, c->check_us);
    for (struct list *l = c->queue.next, *next; is_due && l != &c->queue; l = next) {
        struct claim *claim = LIST_OWNER(l, struct claim, link);
        next = l->next;
        if (claim->state == CLAIM_WAITS && !has_blocked) {
            find_blocked(ex, &blocked);
            has_blocked = true;
        }
        if (claim->state == CLAIM_WAITS) {
            decide(ex, claim, &blocked);
            has_decided = has_decided || claim->state != CLAIM_WAITS;
        }
    }
    return has_decided;
}
