#include "consensus/election/leadership.h"

#include <stdlib.h>
#include <string.h>

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

uint64_t replica_current_leader(const struct replica *r)
{
    if (!r->started) {
        return 0;
    }
    if (replica_is_removed(r)) {
        return r->removed.leader;
    }
    if (r->core.role == CORE_LEADER) {
        return replica_quarantine_applies(r)
                   ? 0
                   : r->config.id; /* a quarantined leader executes nothing, and transfers leadership */
    }
    return replica_election_is_out_of_touch(r) ? 0 : r->core.leader;
}

uint64_t replica_leader(const struct replica *r)
{
    return r->dead ? 0 : replica_current_leader(r);
}

/* A leader is ready only once a majority of clocks was sampled. Until then cluster time may lag far behind and jump
 * later, so that a key written now would expire early. The samples come with the first round of heartbeat responses. */
bool replica_is_ready(const struct replica *r)
{
    return replica_leads(r) && !r->dead && r->leadership.term_start != 0 &&
           r->apply.index >= r->leadership.term_start && r->time.is_set;
}

bool replica_is_leader(const struct replica *r)
{
    return replica_is_ready(r) && !replica_quarantine_applies(r);
}

static void begins(struct replica *r)
{
    replica_election_lead_begins(r);
    replica_replicate_lead_begins(r);
    replica_heartbeat_ack_lead_begins(r);
    replica_exposure_lead_begins(r);
    replica_freshness_lead_begins(r);
    replica_comparison_lead_begins(r);
    replica_quarantine_lead_begins(r);
    replica_schedule_lead_begins(r);
    replica_space_lead_begins(r);
    replica_handover_lead_begins(r);
    replica_read_index_lead_begins(r);
    lease_lead_begins(&r->leases.lease);
    replica_moves_lead_begins(r);
    replica_timeouts_lead_begins(r);
    r->leadership.term_start = 0;
    r->leadership.began_us = replica_now_us(r);
}

/* Leadership has ended: cancel all that depends on it. This leader's entries stay in the log, and may yet commit. */
static void ends(struct replica *r)
{
    replica_leases_lead_ends(r);
    replica_time_lead_ends(r);
    replica_transfer_lead_ends(r);
    replica_comparison_end_dispute(r);
    replica_votes_lead_ends(r);
    r->leadership.term_start = 0;
    for (unsigned i = 0; i < r->peers.n; i++) {
        replica_replicate_forget(&r->peers.list[i]);
    }
    replica_proposals_unknown(r, 0);
    replica_read_index_fail(r);
}

void replica_leadership_stepped(struct replica *r)
{
    struct replica_leadership *l = &r->leadership;
    const bool new_term = l->term != r->core.term;
    const bool led = l->role == CORE_LEADER;
    const bool leads = r->core.role == CORE_LEADER;

    l->elections += r->core.role == CORE_CANDIDATE && l->role != CORE_CANDIDATE;
    l->role = r->core.role;
    l->term = r->core.term;
    if (led && (!leads || new_term)) {
        ends(r);
    }
    if (led && !leads && !new_term) { /* this node has lost its majority, which may come back damaged */
        (void)replica_votes_save(r);
    }
    if (leads && (!led || new_term)) {
        begins(r);
    }
    if (r->core.role != CORE_FOLLOWER || new_term) {
        replica_leases_leader_changed(r);
        replica_freshness_leader_changed(r);
    }
}

void replica_leadership_appended(struct replica *r, uint64_t index, uint64_t term)
{
    struct replica_leadership *l = &r->leadership;

    if (term == r->core.term && r->core.role == CORE_LEADER) {
        l->term_start = l->term_start == 0 ? index : l->term_start;
        l->last_made = (struct log_position){term, index};
    }
}

bool replica_submit_barrier(struct replica *r, const void *bytes, size_t len)
{
    void *data = malloc(len);

    if (data == NULL) {
        replica_fail_no_memory(r);
        return true;
    }
    memcpy(data, bytes, len);
    switch (replica_core_submit(r, WAL_BARRIER, data, len)) {
    case CORE_REFUSED:
        free(data);
        return false;
    case CORE_FAILED:
        if (!r->dead) {
            replica_fail_stop(r, ENV_CAUSE_GROUP, "the consensus core refused a barrier", REPLICA_ADVICE_REPORT);
        }
        return true;
    case CORE_SUBMITTED:
        break;
    }
    return true;
}

void replica_leadership_advance(struct replica *r)
{
    static const uint8_t zeros[8];
    const uint64_t wanted = r->leadership.entry_wanted;

    if (r->leadership.term_start == 0) {
        if (!replica_submit_barrier(r, zeros, sizeof zeros)) {
            replica_fail_stop(r, ENV_CAUSE_GROUP, "the consensus core refused a barrier", REPLICA_ADVICE_REPORT);
        }
    } else if (wanted != 0 && !replica_quarantine_applies(r)) {
        const uint64_t last = wal_last(r->log.wal);
        if (last >= wanted || (last == r->apply.index && replica_submit_barrier(r, zeros, sizeof zeros))) {
            r->leadership.entry_wanted = 0;
        }
    }
}

void replica_leadership_want_entry(struct replica *r, uint64_t index)
{
    r->leadership.entry_wanted = index;
}

void replica_leadership_notify(struct replica *r)
{
    struct replica_leadership *l = &r->leadership;
    const uint64_t leader = replica_current_leader(r);

    if (l->told.role == r->core.role && l->told.term == r->core.term && l->told.leader == leader) {
        return;
    }
    l->told.role = r->core.role;
    l->told.term = r->core.term;
    l->told.leader = leader;
    if (r->config.changed != NULL) {
        r->config.changed(r->config.ctx);
    }
}
