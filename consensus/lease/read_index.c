/* Suppose the leader had sent send times up to s when a read arrived. The read is confirmed once a majority has echoed
 * send times above s. When a peer echoed such a send time, which was after the read arrived, it was still in this
 * leader's term. So no later leader had committed anything before the read arrived. The read may be answered as soon as
 * two things are applied: everything that was committed when it arrived, and an entry of this term.
 *
 * One round of PINGs serves all waiting reads. The next round starts when it is complete. Send times on AppendEntries
 * count as well. */
#include "consensus/lease/read_index.h"

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* Placeholder index of a read that arrived before the term had an entry; replaced once there is one. */
#define INDEX_OF_BARRIER UINT64_MAX

enum replica_status replica_read_start(struct replica *r, struct replica_read *read)
{
    struct replica_read_index *q = &r->read_index;
    const uint64_t barrier = r->leadership.term_start;

    if (r->dead || !replica_leads(r) || replica_quarantine_applies(r) || replica_lacks_dataset(r)) {
        return REPLICA_NOT_LEADER;
    }
    if (replica_reads_refused(r)) {
        return REPLICA_DISPUTED;
    }
    read->start_us = r->heartbeat_ack.last_send_time;
    read->index = r->exposure.index > barrier ? r->exposure.index : barrier;
    if (barrier == 0) {
        read->index = INDEX_OF_BARRIER;
    }
    if (PLANT(PLANT_SKIP_BARRIER)) {
        read->index = r->exposure.index;
    }
    read->next = NULL;
    if (q->last == NULL) {
        q->first = read;
    } else {
        q->last->next = read;
    }
    q->last = read;
    return REPLICA_OK;
}

void replica_read_cancel(struct replica *r, struct replica_read *read)
{
    struct replica_read **at = &r->read_index.first;
    struct replica_read *last = NULL;

    while (*at != NULL && *at != read) {
        last = *at;
        at = &(*at)->next;
    }
    if (*at == NULL) {
        return;
    }
    *at = read->next;
    if (r->read_index.last == read) {
        r->read_index.last = last;
    }
}

bool replica_read_index_wants(const struct replica *r, uint64_t send_time)
{
    return r->read_index.last != NULL && r->read_index.last->start_us >= send_time;
}

/* Completes the reads that are confirmed and whose index is applied. Reads are in order of arrival, so these are at the
 * front of the queue. */
void replica_read_index_advance(struct replica *r)
{
    struct replica_read_index *q = &r->read_index;

    if (q->first == NULL || !replica_leads(r)) {
        return;
    }
    const bool lease = lease_check(&r->leases.lease, replica_now_us(r)) == LEASE_NONE && replica_is_leader(r);
    const uint64_t send_time = PLANT(PLANT_STALE_READ) || lease ? UINT64_MAX : replica_heartbeat_ack_quorum(r);
    /* A lease does not end the round: reads that wait for an entry would start another one in each loop iteration. */
    if (q->round_send_time != 0 && replica_heartbeat_ack_quorum(r) >= q->round_send_time) {
        q->round_send_time = 0;
    }
    for (struct replica_read *read = q->first; read != NULL && r->leadership.term_start != 0; read = read->next) {
        if (read->index != INDEX_OF_BARRIER) {
            break; /* such reads are all at the front of the queue */
        }
        read->index = r->leadership.term_start;
    }
    while (q->first != NULL && q->first->start_us < send_time && q->first->index <= r->apply.index) {
        struct replica_read *read = q->first;
        q->first = read->next;
        if (q->first == NULL) {
            q->last = NULL;
        }
        q->confirmed++;
        read->cb(read, REPLICA_OK);
    }
}

void replica_read_index_lead_begins(struct replica *r)
{
    r->read_index.round_send_time = 0;
}

void replica_read_index_fail(struct replica *r)
{
    struct replica_read *read = r->read_index.first;

    r->read_index.first = NULL;
    r->read_index.last = NULL;
    r->read_index.round_send_time = 0;
    while (read != NULL) {
        struct replica_read *next = read->next;
        read->cb(read, REPLICA_NOT_LEADER);
        read = next;
    }
}

void replica_read_index_iteration_end(struct replica *r)
{
    struct replica_read_index *q = &r->read_index;
    const uint64_t now_us = replica_now_us(r);

    if (q->last == NULL || !replica_leads(r) || r->members.n_voters <= 1) {
        return;
    }
    /* A lost round is repeated after a heartbeat. */
    const bool under_way = q->round_send_time != 0 && now_us < q->round_us + replica_heartbeat_us(r);
    if (under_way || q->last->start_us < replica_heartbeat_ack_quorum(r)) {
        return;
    }
    q->round_send_time = replica_heartbeat_ack_send_time(r);
    q->round_us = now_us;
    q->rounds++;
    replica_heartbeat_ack_request_all(r, q->round_send_time);
}
