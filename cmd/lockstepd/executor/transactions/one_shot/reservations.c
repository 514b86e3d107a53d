#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"

static bool rules(const struct executor *ex, uint32_t ticket)
{
    const struct reservations *r = &ex->transactions->reservations;

    return exec_now_us(ex) >= r->oldest_until_us || (int32_t)(ticket - r->oldest) <= 0;
}

/* Renews the reservations of the shards below `first`, and ends those from `end` on. */
static void notify(struct executor *ex, unsigned first, unsigned end)
{
    struct reservations *r = &ex->transactions->reservations;

    for (unsigned shard = 0; shard < STORE_SHARDS_MAX && !PLANT(PLANT_RESERVATION_LAPSES); shard++) {
        const unsigned what = shard < first ? TXN_RESERVATION_RENEWED : TXN_RESERVATION_ENDS;
        if (!r->has[shard] || (shard >= first && shard < end)) {
            continue;
        }
        if (shard == store_shard(ex->config.store)) {
            claims_renew_reservation(ex, what);
        } else if (store_shard(ex->config.store) == 0) {
            coordinator_send_reservation(ex, shard, what);
        }
        r->has[shard] = shard < first;
    }
}

void reservations_meet_lock(struct executor *ex, struct exec_request *request, unsigned shard)
{
    struct reservations *r = &ex->transactions->reservations;

    if (request->history.ticket == 0) {
        r->n_tickets += r->n_tickets == UINT32_MAX ? 2 : 1;
        request->history.ticket = r->n_tickets;
    }
    if (rules(ex, request->history.ticket)) {
        r->oldest = request->history.ticket;
        r->oldest_until_us = exec_now_us(ex) + txn_timeout_us(ex);
        notify(ex, shard, shard + 1);
    }
    r->has[shard] = true;
}

void reservations_end(struct executor *ex, uint32_t ticket)
{
    if (rules(ex, ticket) && !PLANT(PLANT_RESERVATION_STAYS)) {
        ex->transactions->reservations.oldest_until_us = 0;
        notify(ex, 0, 0);
    }
}
