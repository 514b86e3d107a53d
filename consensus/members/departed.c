#include "consensus/members/departed.h"

#include "consensus/replica/internal.h"

static void drop(struct replica_departed *d, unsigned i)
{
    d->list[i] = d->list[--d->n];
}

void replica_departed_add(struct replica *r, uint64_t id)
{
    struct replica_departed *d = &r->departed;
    const uint64_t change = replica_core_change(r);

    /* An id that this node's log does not know is that of a server which was added since. */
    if (id == 0 || id >= r->members.next_id || !r->started || d->n == REPLICA_SERVERS_MAX) {
        return;
    }
    d->list[d->n].id = id;
    d->list[d->n].index = change != 0 ? change : replica_core_configuration(r);
    d->list[d->n].until_us = replica_now_us(r) + (uint64_t)REPLICA_REMOVED_GRACE_MS * 1000;
    d->n++;
}

void replica_departed_returns(struct replica *r, uint64_t id)
{
    struct replica_departed *d = &r->departed;

    for (unsigned i = 0; i < d->n; i++) {
        if (d->list[i].id == id) {
            drop(d, i);
            return;
        }
    }
}

void replica_departed_advance(struct replica *r)
{
    struct replica_departed *d = &r->departed;
    const uint64_t now_us = d->n > 0 ? replica_now_us(r) : 0;

    if (d->n == 0 || now_us < d->next_us || replica_is_removed(r)) {
        return;
    }
    d->next_us = now_us + replica_heartbeat_us(r);
    for (unsigned i = 0; i < d->n;) {
        if (now_us >= d->list[i].until_us) {
            drop(d, i);
            continue;
        }
        if (r->apply.index >= d->list[i].index) {
            const struct message m = {
                .type = MESSAGE_REMOVED, .term = r->core.term, .removed = {.index = d->list[i].index}};
            (void)replica_send(r, d->list[i].id, &m);
        }
        i++;
    }
}
