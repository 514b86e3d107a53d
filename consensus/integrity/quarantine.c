#include "consensus/integrity/quarantine.h"

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

void replica_quarantine_begin(struct replica *r, const struct digest_point *majority, uint64_t own)
{
    struct replica_quarantine *q = &r->quarantine;

    if (q->index != 0) {
        return;
    }
    *q = (struct replica_quarantine){.index = majority->index, .majority = *majority};
    replica_comparison_end_dispute(r);
    grant_drop(&r->leases.grant);
    replica_take_refuse(r);
    replica_print(r, 0,
                  "QUARANTINE: at index %llu this node's data differed from a majority's (digest %016llx here, "
                  "%016llx there). It answers no reads and takes no snapshots. %s. Check this machine's memory",
                  (unsigned long long)majority->index, (unsigned long long)own, (unsigned long long)majority->digest,
                  replica_rebuild_begin(r));
    if (replica_leads(r) && replica_quarantine_applies(r)) {
        replica_proposals_unknown(r, 0);
        replica_read_index_fail(r);
    }
}

bool replica_is_quarantined(const struct replica *r)
{
    return r->quarantine.index != 0;
}

bool replica_reads_refused(struct replica *r)
{
    const uint64_t disputed_until_us = r->quarantine.disputed_until_us;

    return replica_quarantine_applies(r) || (r->install.dropped && !PLANT(PLANT_DROPPED_READS)) ||
           r->comparison.dispute_index != 0 || (disputed_until_us != 0 && replica_now_us(r) < disputed_until_us);
}

void replica_quarantine_receive(struct replica *r, const struct message_digest_result *digest_result)
{
    const struct digest_point majority = {digest_result->index, digest_result->digest, digest_result->formula};
    uint64_t own;

    if (digest_result->disputed && PLANT(PLANT_REBUILD_DISPUTED)) {
        replica_quarantine_begin(r, &majority, 0);
        return;
    }
    if (digest_result->disputed) {
        r->quarantine.disputed_until_us = replica_now_us(r) + replica_timeout_us(r);
        grant_drop(&r->leases.grant);
        return;
    }
    /* The leader's verdict may be about a dataset that has been replaced since. */
    if (replica_digests_compare(r, &majority, &own) && own != majority.digest) {
        replica_quarantine_begin(r, &majority, own);
    }
}

void replica_quarantine_tick(struct replica *r)
{
    if (replica_quarantine_applies(r) && replica_leads(r)) {
        const enum replica_status status = replica_transfer(r, 0); /* retried at each heartbeat */
        (void)status;
    }
}

void replica_quarantine_replaced(struct replica *r, uint64_t index, uint64_t term)
{
    replica_digests_forget(r);
    if (r->quarantine.index != 0) {
        r->quarantine = (struct replica_quarantine){.disputed_until_us = r->quarantine.disputed_until_us};
        replica_rebuild_done(r, index, term);
    }
}

void replica_quarantine_lead_begins(struct replica *r)
{
    r->quarantine.disputed_until_us = 0;
}
