#include "consensus/entries/proposals.h"

#include <assert.h>

#include "consensus/replica/internal.h"

struct proposal *replica_proposals_take(struct replica *r, struct log_tail_entry *entry)
{
    struct proposal *proposal = entry->proposal;

    entry->proposal = NULL;
    if (proposal != NULL) {
        assert(r->proposals.bytes >= entry->len);
        r->proposals.bytes -= entry->len;
    }
    return proposal;
}

void replica_proposals_unknown(struct replica *r, uint64_t index)
{
    const struct log_tail *tail = &r->log.tail;

    for (uint64_t i = index > log_tail_first(tail) ? index : log_tail_first(tail); i < log_tail_next(tail); i++) {
        struct proposal *proposal = replica_proposals_take(r, log_tail_at(tail, i));
        if (proposal != NULL) {
            proposal->unknown(proposal);
        }
    }
}

/* REPLICA_OK if an entry of `len` bytes may be proposed now. */
static enum replica_status check(struct replica *r, size_t len)
{
    if (r->dead || !replica_leads(r)) {
        return REPLICA_NOT_LEADER;
    }
    if (len > (size_t)r->config.entry_bytes_max + r->config.entry_bytes_extra) {
        return REPLICA_TOO_BIG;
    }
    if (!replica_is_leader(r) || replica_transfer_is_ready(r) || replica_log_is_stuck(r) ||
        (r->proposals.bytes > 0 && r->proposals.bytes + len > r->config.inflight_bytes_max)) {
        return REPLICA_BUSY;
    }
    if (replica_space_allows(r, len)) {
        return REPLICA_OK;
    }
    /* The next leader may have space. */
    return replica_transfer_target(r) != 0 || replica_space_may_return(r) ? REPLICA_BUSY : REPLICA_NO_SPACE;
}

/* libraft failed partway through a proposal: return ownership of `data` to the caller. */
static void take_back(struct replica *r, const void *data)
{
    struct log_tail_entry *last = log_tail_at(&r->log.tail, log_tail_next(&r->log.tail) - 1);

    if (last != NULL && last->data == data) {
        last->data = NULL;
    }
}

enum replica_status replica_propose(struct replica *r, void *data, size_t len, struct proposal *proposal)
{
    const enum replica_status status = check(r, len);

    if (status != REPLICA_OK) {
        return status;
    }
    switch (replica_core_submit(r, WAL_COMMAND, data, len)) {
    case CORE_REFUSED:
        return REPLICA_BUSY; /* leadership is being transferred */
    case CORE_FAILED:
        take_back(r, data);
        return r->dead ? REPLICA_IO : REPLICA_NO_MEMORY;
    case CORE_SUBMITTED:
        break;
    }
    const uint64_t index = wal_last(r->log.wal);
    proposal->index = index;
    proposal->term = r->core.term;
    log_tail_at(&r->log.tail, index)->proposal = proposal;
    r->proposals.bytes += len;
    r->proposals.proposed++;
    replica_advance(r);
    return REPLICA_OK;
}
