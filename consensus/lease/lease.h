/* Leader leases (Raft thesis, section 6.4.1) and read grants, which extend them to followers: pure arithmetic on
 * instants passed in. Knows what a leader may promise, what others promised it, and which grant a follower holds. Reads
 * no clock, sends nothing, and knows nothing of libraft. The rules and the proof are in docs/internals/PROOFS.md.
 *
 * Instants are microseconds of the caller's own CLOCK_BOOTTIME. Instants of other nodes are opaque: they come back to
 * the node that made them. T is the election timeout, rho the bound on every clock's rate error. */
#ifndef LOCKSTEP_CONSENSUS_LEASE_LEASE_H
#define LOCKSTEP_CONSENSUS_LEASE_LEASE_H

#include <stdbool.h>
#include <stdint.h>

#include "consensus/lease/drift.h"

/* Capacity for the members, and for removed servers whose read grants have not expired. */
#define LEASE_PEERS_MAX 30u

struct lease_config {
    uint64_t timeout_us; /* T */
    uint32_t rho_ppm;    /* 1 to 100000 */
    uint64_t slack_us; /* at least 3000: libraft counts whole milliseconds, and send times may be ahead of the clock */
    bool leases;       /* off: every read is confirmed by ReadIndex */
    bool grants;       /* off: only the leader answers reads from memory */
};

/* Why this node does not answer reads from memory; LEASE_NONE: it does. */
enum lease_off {
    LEASE_NONE = 0,
    LEASE_OFF_CONFIG,   /* switched off by the configuration */
    LEASE_OFF_DRIFT,    /* a clock runs at another rate than rho allows */
    LEASE_OFF_TRANSFER, /* leadership was offered to another node in this term */
    LEASE_OFF_QUORUM,   /* too few fresh heartbeat responses of voters whose clocks were compared in this term */
    LEASE_OFF_TERM,     /* no entry of this term is applied yet */
    LEASE_OFF_ROLE,     /* this node neither leads nor holds a grant */
    LEASE_OFF_IDLE,     /* nobody reads at this follower, so it asks for no grant */
    /* The next two have nothing to do with leases: integrity/quarantine.h. */
    LEASE_OFF_QUARANTINE, /* the dataset differs from a majority's */
    LEASE_OFF_DISPUTE     /* datasets differ, and no majority says whose is right */
};
const char *lease_off_name(enum lease_off off);

/* How far a server is from the leader. */
enum lease_reach {
    LEASE_NEAR,
    LEASE_FAR,   /* it may hold grants, but what it reports is always a round trip behind */
    LEASE_BARRED /* it gets no grants: writers would have to wait for it */
};

/* What the leader knows of one other server. */
struct lease_peer {
    /* private */
    uint64_t id;
    bool member, voter;
    bool doubted;         /* its promise not to vote may be shorter than a lease */
    uint64_t send_time;   /* largest send time that it echoed in this term, after its core had accepted the frame */
    uint64_t ack_instant; /* the peer's clock when it sent its newest heartbeat response */
    uint64_t ack_us;      /* our clock when that response arrived; 0: none in this term and connection */
    uint64_t received;    /* it has received our log up to here, in this term and connection */
    uint64_t connection;
    enum lease_reach reach;
    /* For a LEASE_FAR peer: the send time of one frame, and the commit index when it was sent. Once the peer echoes
     * that send time, `received` should have reached that index. */
    uint64_t watched_send_time, watched_commit;
    uint64_t expected;       /* `watched_commit` of the newest frame that was echoed; UINT64_MAX: none yet */
    uint64_t grant_until;    /* it may answer reads until this instant of ours; outlives the term */
    uint64_t grant_us;       /* length of the grant that ends then */
    uint64_t withheld_until; /* it gets no grant before this instant */
    bool is_idle;            /* the peer wants no read grant */
    /* Since when writers have waited for this peer to receive index `awaited`; 0: they don't wait. */
    uint64_t awaited_us, awaited;
    uint64_t held_us;      /* start of the last long wait; 0: it has been evaluated */
    uint64_t late_us;      /* when the last heartbeat response arrived that the peer, by its own clock, had sent late */
    unsigned n_delays;     /* consecutive long waits, each soon after the previous wait or ban */
    uint64_t banned_until; /* the peer gets no grant before this time, because of those waits */
    struct drift drift;    /* of its clock against ours */
};

struct lease {
    /* private */
    struct lease_config config;
    uint64_t loss_us; /* a lease ends this much earlier than its send time + T, to allow for drift */
    struct lease_peer peers[LEASE_PEERS_MAX];
    unsigned n_peers;
    uint64_t gone_until; /* expiry of the grants of servers that were evicted from `peers` */
    uint64_t long_until; /* expiry of the grants that were given under a longer T */
    bool self_votes, self_doubted;
    bool leading;
    bool transfer;
    bool grants_stopped;
};

/* How leaders and grantees compare clock rates: over half of T, and longer. */
struct drift_config lease_drift_config(const struct lease_config *config);

void lease_init(struct lease *lease, const struct lease_config *config);
/* Turn leases and grants on or off. Grants that are out last until they end. The promises of followers don't depend on
 * it, so it is safe at any time, also if the nodes disagree for a while. */
void lease_enable(struct lease *lease, bool leases, bool grants);
/* Leases and grants last for another T from now on. The caller makes sure that promises do (election/timeouts.h). */
void lease_set_timeout(struct lease *lease, uint64_t timeout_us);

/* Leader */

/* The other members, as in the newest configuration in the log. Grants of removed servers are kept until they have
 * ended. */
void lease_members(struct lease *lease, const uint64_t *ids, const bool *voters, unsigned n, bool self_votes);
/* Set a member's distance from the leader. The default is LEASE_NEAR. */
void lease_set_reach(struct lease *lease, uint64_t id, enum lease_reach reach);
/* Exclude a member, or this node, from the lease's quorum: its promise not to vote may be shorter than a lease, or may
 * be lost in a crash. */
void lease_doubt(struct lease *lease, uint64_t id, bool doubt);
void lease_doubt_self(struct lease *lease, bool doubt);
/* This node leads a new term. Nothing of earlier terms counts, except grants that have not ended. */
void lease_lead_begins(struct lease *lease);
void lease_lead_ends(struct lease *lease);
/* An earlier run of this node may have given grants that last until then: expose nothing before. */
void lease_assume_grants(struct lease *lease, uint64_t until);
/* A heartbeat response arrived at `now`: `send_time` is our send instant, 0 if the echo only confirms the term (PING);
 * `instant` the peer's send instant; `received` its verified index; `connection` its connection. */
void lease_heartbeat_ack(struct lease *lease, uint64_t id, uint64_t connection, uint64_t send_time, uint64_t instant,
                         uint64_t received, uint64_t now);
/* A frame with this send time leaves for `id`, while entries up to `commit` are committed. */
void lease_ack_requested(struct lease *lease, uint64_t id, uint64_t send_time, uint64_t commit);
/* When the lease ends; 0: there is none. */
uint64_t lease_end(const struct lease *lease, uint64_t now);
/* LEASE_NONE if the leader may answer reads from memory at `now`. The caller has to check that an entry of its term is
 * applied. */
enum lease_off lease_check(const struct lease *lease, uint64_t now);
/* Answer the newest heartbeat response of `id` with a grant. Returns the grant's length, or 0 if `id` may not have one.
 * From here on `id` counts as a grantee. `instant` is set to the peer's instant that is answered, also without a grant
 * (0: none). `commit` is the leader's commit index. A peer that has not received everything up to there gets no grant,
 * since writers would have to wait for it. A far peer needs only the commit index as of the last frame that it has
 * echoed. */
uint64_t lease_grant(struct lease *lease, uint64_t id, uint64_t commit, uint64_t now, uint64_t *instant);
/* Give `id` no grant before `until`, so that writers need not wait for it: it is slow, or is to be removed. */
void lease_withhold(struct lease *lease, uint64_t id, uint64_t until);
/* Record whether `id` is idle, and so wants no read grants. */
void lease_set_idle(struct lease *lease, uint64_t id, bool is_idle);
/* Call it when the commit index or a heartbeat response has changed something. A grantee that keeps delaying committed
 * writes gets no grants for a while. Far peers are exempt: the operator chose to wait for them. Returns a newly banned
 * id, or 0. */
uint64_t lease_watch_delays(struct lease *lease, uint64_t commit, uint64_t now);
/* True if frames with entries should ask `id` for a heartbeat response. While grants are out, a write may be shown once
 * every grantee has said that it received the write. And a peer that answers only now and then never seems to be up to
 * date under load, so it would get no grant. */
bool lease_wants_ack(const struct lease *lease, uint64_t id, uint64_t now);
/* The highest index that may be exposed: at most `commit`, and received by every grantee. */
uint64_t lease_exposed(const struct lease *lease, uint64_t commit, uint64_t now);
/* The next expiry of a grant after `now`, which may advance lease_exposed. UINT64_MAX: no grant is outstanding. */
uint64_t lease_next_grant_end(const struct lease *lease, uint64_t now);
/* When the last grant ends, 0: none was given. Until then a former leader neither votes nor stands, and a transfer of
 * leadership waits. */
uint64_t lease_grants_end(const struct lease *lease);
/* When the last grant ends that was given before T was lowered, 0: none was. */
uint64_t lease_long_grants_end(const struct lease *lease);
uint64_t lease_grant_until(const struct lease *lease, uint64_t id);
uint64_t lease_received(const struct lease *lease, uint64_t id);
/* Leadership is going to be transferred: give no further grants. `false` takes that back. */
void lease_grants_stop(struct lease *lease, bool stop);
/* Leadership was offered to another server: there is no lease in the rest of this term. */
void lease_transfer_begins(struct lease *lease);

/* Grantee */

struct grant {
    /* private */
    uint64_t term;
    uint64_t until; /* expiry, on this node's clock */
    uint64_t needs; /* valid once this index is received */
};

/* A grant of `length` arrived that answers our heartbeat response of `instant`, in `term`. It is valid once `needs` is
 * received. */
void grant_take(struct grant *grant, uint64_t term, uint64_t instant, uint64_t length, uint64_t needs);
/* The grant is void: this node saw another term, is no follower any more, truncated its log, or installed a snapshot.
 */
void grant_drop(struct grant *grant);
bool grant_is_valid(const struct grant *grant, uint64_t term, uint64_t received, uint64_t now);

#endif
