#include "consensus/integrity/comparison.h"

#include "consensus/integrity/restrictions.h"
#include "consensus/replica/internal.h"

/* Records a peer's digest. It replaces an earlier one of the same index, which may differ after a restart or a
 * rebuild. */
static void note_report(struct peer_comparison *v, const struct digest_point *report)
{
    for (unsigned i = 0; i < COMPARISON_REPORTS_KEPT; i++) {
        if (v->reports[i].index == report->index) {
            v->reports[i] = *report;
            return;
        }
    }
    v->reports[v->next++ % COMPARISON_REPORTS_KEPT] = *report;
}

static bool reported(const struct peer_comparison *v, uint64_t index, uint64_t *digest)
{
    for (unsigned i = 0; i < COMPARISON_REPORTS_KEPT; i++) {
        if (v->reports[i].index == index && index != 0) {
            *digest = v->reports[i].digest;
            return true;
        }
    }
    return false;
}

/* True if a majority of voters has this digest at that index. `own` is this node's digest. */
static bool has_majority(const struct replica *r, uint64_t index, uint64_t digest, uint64_t own)
{
    uint64_t theirs;
    unsigned n = r->members.is_voter && own == digest;

    for (unsigned i = 0; i < r->peers.n; i++) {
        const struct replica_peer *peer = &r->peers.list[i];
        n += peer->id != 0 && peer->voter && reported(&peer->comparison, index, &theirs) && theirs == digest;
    }
    return n > r->members.n_voters / 2;
}

/* Check a peer's digest at an index for which the majority has `digest`. */
static void compare_report(struct replica *r, struct replica_peer *peer, uint64_t index, uint64_t theirs,
                           uint64_t digest)
{
    struct peer_comparison *v = &peer->comparison;
    const bool differs = theirs != digest;
    const bool got_ours = v->given != 0 && index > v->given;

    v->judged = index;
    if (differs == v->differs && !(differs && got_ours)) {
        return;
    }
    v->differs = differs;
    if (got_ours) {
        v->given = 0;
    }
    if (!differs) {
        replica_print(r, 1, "the data of node %llu is the majority's again, at index %llu",
                      (unsigned long long)peer->id, (unsigned long long)index);
        return;
    }
    r->comparison.mismatches++;
    replica_print(r, 0,
                  "the data of node %llu differs from a majority's at index %llu%s: digest %016llx there, %016llx here",
                  (unsigned long long)peer->id, (unsigned long long)index,
                  got_ours ? ", although it got this node's data meanwhile" : "", (unsigned long long)theirs,
                  (unsigned long long)digest);
}

/* The leader's own digest at `index` has a majority. So peers that reported another digest for it hold wrong data. */
static void agree(struct replica *r, uint64_t index, uint64_t digest)
{
    struct replica_comparison *v = &r->comparison;

    v->agreed_index = index > v->agreed_index ? index : v->agreed_index;
    if (v->dispute_index != 0 && index >= v->dispute_index) {
        replica_print(r, 1, "a majority has the same data again, at index %llu", (unsigned long long)index);
        v->dispute_index = 0;
    }
    for (unsigned i = 0; i < r->peers.n; i++) {
        struct replica_peer *peer = &r->peers.list[i];
        uint64_t theirs;
        if (peer->id != 0 && index >= peer->comparison.judged && reported(&peer->comparison, index, &theirs)) {
            compare_report(r, peer, index, theirs, digest);
        }
    }
}

/* Handles two digests at one index, neither of which has a majority yet. It logs an alarm at once, and reads are
 * refused until further reports give a majority. */
static void dispute(struct replica *r, const struct replica_peer *peer, uint64_t index, uint64_t own, uint64_t theirs)
{
    struct replica_comparison *v = &r->comparison;

    if (v->dispute_index != 0 || index <= v->agreed_index) {
        return;
    }
    v->dispute_index = index;
    v->mismatches++;
    replica_print(
        r, 0,
        "ALARM: this node's data differs from that of node %llu at index %llu (digest %016llx here, %016llx there), "
        "and no majority says which is right. All nodes refuse reads until one does. Start the nodes that are down",
        (unsigned long long)peer->id, (unsigned long long)index, (unsigned long long)own, (unsigned long long)theirs);
}

static void send_result(struct replica *r, const struct replica_peer *peer,
                        const struct message_digest_result *digest_result)
{
    const struct message m = {.type = MESSAGE_DIGEST_RESULT, .term = r->core.term, .digest_result = *digest_result};

    (void)replica_send(r, peer->id, &m);
}

/* Compare the peer's digest at this index with this node's. */
static void compare(struct replica *r, struct replica_peer *peer, const struct digest_point *report, uint64_t own)
{
    const uint64_t index = report->index;

    if (has_majority(r, index, own, own)) {
        agree(r, index, own);
        if (own != report->digest) {
            send_result(r, peer,
                        &(struct message_digest_result){.index = index, .digest = own, .formula = report->formula});
        }
    } else if (own != report->digest && has_majority(r, index, report->digest, own)) {
        replica_quarantine_begin(r, report, own);
    } else if (own != report->digest && peer->voter && !peer->comparison.differs) {
        dispute(r, peer, index, own, report->digest); /* a peer that is known to be wrong has no say */
    }
}

void replica_comparison_reported(struct replica *r, struct replica_peer *peer, const struct digest_point *report)
{
    uint64_t own;

    if (report->index == 0 || replica_is_quarantined(r)) {
        return;
    }
    if (report->formula == replica_digests_formula(r) || PLANT(PLANT_DIGEST_FORMULA)) {
        note_report(&peer->comparison, report);
    }
    if (replica_digests_compare(r, report, &own)) {
        compare(r, peer, report, own);
    }
    if (r->comparison.dispute_index != 0 && !replica_is_quarantined(r)) {
        send_result(r, peer, &(struct message_digest_result){.index = r->comparison.dispute_index, .disputed = true});
    }
}

/* No snapshot is sent during a dispute, since nobody knows whose dataset is right. */
bool replica_comparison_may_send_snapshot(struct replica *r, struct replica_peer *peer,
                                          const struct digest_point *majority)
{
    uint64_t own = majority->digest;

    (void)replica_digests_compare(r, majority, &own);
    if (own != majority->digest && peer->comparison.denied != majority->index) {
        peer->comparison.denied = majority->index;
        replica_print(r, 0,
                      "node %llu asks for this node's data and does not get it: at index %llu a majority had the "
                      "digest %016llx, and this node %016llx",
                      (unsigned long long)peer->id, (unsigned long long)majority->index,
                      (unsigned long long)majority->digest, (unsigned long long)own);
    }
    /* A new leader's first commit may depend on a peer that has declined an entry, and is in no quarantine. */
    const bool leads = replica_is_leader(r) || replica_is_stuck(r) ||
                       (majority->index == 0 && replica_leads(r) && replica_halted_index(r) == 0);
    return leads && r->comparison.dispute_index == 0 && own == majority->digest;
}

void replica_comparison_snapshot_sent(struct replica_peer *peer, uint64_t index)
{
    peer->comparison.given = index;
}

void replica_comparison_forget_peer(struct replica_peer *peer)
{
    peer->comparison = (struct peer_comparison){0};
}

void replica_comparison_lead_begins(struct replica *r)
{
    r->comparison.agreed_index = 0;
    r->comparison.dispute_index = 0;
    for (unsigned i = 0; i < r->peers.n; i++) {
        replica_comparison_forget_peer(&r->peers.list[i]);
    }
}

void replica_comparison_end_dispute(struct replica *r)
{
    r->comparison.dispute_index = 0;
}

void replica_comparison_info(const struct replica *r, struct replica_info *info)
{
    info->digest_mismatches = r->comparison.mismatches;
    info->digest_agreed = r->comparison.agreed_index;
    info->disputed = r->comparison.dispute_index;
}
