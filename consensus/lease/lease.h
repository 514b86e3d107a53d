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
    bool leases;       /* if false, every read is confirmed by ReadIndex */
    bool grants;       /* if false, only the leader answers reads from memory */
};

/* The reason why this node does not answer reads from memory, or LEASE_NONE if it does. */
enum lease_off {
    LEASE_NONE = 0,
    LEASE_OFF_CONFIG,   /* switched off by the configuration */
    LEASE_OFF_DRIFT,    /* a clock runs at another rate than rho allows */
    LEASE_OFF_TRANSFER, /* leadership was offered to another node in this term */
    LEASE_OFF_QUORUM,   /* too few fresh heartbeat responses of voters whose clocks were compared in this term */
    LEASE_OFF_TERM,     /* no entry of this term is applied yet */
    LEASE_OFF_ROLE,     /* this node neither leads nor holds a grant */
    LEASE_OFF_IDLE,     /* nobody reads at this follower, so it asks for no grant */
    /* The next two reasons come from integrity/quarantine.h, and have nothing to do with leases. */
    LEASE_OFF_QUARANTINE, /* the dataset differs from a majority's */
    LEASE_OFF_DISPUTE     /* datasets differ, and no majority says whose is right */
};
const char *lease_off_name(enum lease_off off);

/* How far a server is from the leader. */
enum lease_reach {
    LEASE_NEAR,
    LEASE_FAR,   /* the server may hold grants, but its reports are always a round trip old */
    LEASE_BARRED /* the server gets no grants, since writers would have to wait for it */
};

/* What the leader knows of one other server. */
struct lease_peer {
    /* private */
    uint64_t id;
    bool member, voter;
    bool doubted;         /* the peer's promise not to vote may be shorter than a lease */
    uint64_t send_time;   /* the largest send time that the peer echoed in this term for a frame that it accepted */
    uint64_t ack_instant; /* the peer's clock when it sent its newest heartbeat response */
    uint64_t ack_us;      /* our clock when that response arrived, or 0 if none has in this term and connection */
    uint64_t received;    /* the peer has received our log up to here, in this term and connection */
    uint64_t connection;
    enum lease_reach reach;
    /* For a LEASE_FAR peer: the send time of one frame, and the commit index when it was sent. Once the peer echoes
     * that send time, `received` should have reached that index. */
    uint64_t watched_send_time, watched_commit;
    uint64_t expected;       /* `watched_commit` of the newest echoed frame, or UINT64_MAX if there is none */
    uint64_t grant_until;    /* the peer may answer reads until this instant of ours, even after the term ends */
    uint64_t grant_us;       /* length of the grant that ends then */
    uint64_t withheld_until; /* the peer gets no grant before this instant */
    bool is_idle;            /* the peer wants no read grant */
    /* Since when writers have waited for this peer to receive index `awaited`, or 0 if they don't wait. */
    uint64_t awaited_us, awaited;
    uint64_t held_us;      /* the start of the last long wait, or 0 once it has been evaluated */
    uint64_t late_us;      /* when the last heartbeat response arrived that the peer, by its own clock, had sent late */
    unsigned n_delays;     /* consecutive long waits, each soon after the previous wait or ban */
    uint64_t banned_until; /* the peer gets no grant before this time, because of those waits */
    struct drift drift;    /* the drift of the peer's clock against ours */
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

/* Returns the settings with which leaders and grantees compare clock rates, over windows of at least T/2. */
struct drift_config lease_drift_config(const struct lease_config *config);

void lease_init(struct lease *lease, const struct lease_config *config);
/* Turn leases and grants on or off. Grants that are out last until they end. The promises of followers don't depend on
 * it, so it is safe at any time, also if the nodes disagree for a while. */
void lease_enable(struct lease *lease, bool leases, bool grants);
/* Change T for the leases and grants from now on. The caller ensures that promises last as long
 * (election/timeouts.h). */
void lease_set_timeout(struct lease *lease, uint64_t timeout_us);

/* Leader */

/* Set the other members, as in the newest configuration in the log. Grants of removed servers are kept until they have
 * ended. */
void lease_members(struct lease *lease, const uint64_t *ids, const bool *voters, unsigned n, bool self_votes);
/* Set a member's distance from the leader. The default is LEASE_NEAR. */
void lease_set_reach(struct lease *lease, uint64_t id, enum lease_reach reach);
/* Exclude a member, or this node, from the lease's quorum: its promise not to vote may be shorter than a lease, or may
 * be lost in a crash. */
void lease_doubt(struct lease *lease, uint64_t id, bool doubt);
void lease_doubt_self(struct lease *lease, bool doubt);
/* Call when this node leads a new term. Nothing of earlier terms counts, except grants that have not ended. */
void lease_lead_begins(struct lease *lease);
void lease_lead_ends(struct lease *lease);
/* Expose nothing before `until`, since an earlier run of this node may have given grants that last until then. */
void lease_assume_grants(struct lease *lease, uint64_t until);
/* Record a heartbeat response that arrived at `now`. `send_time` is our echoed send instant, or 0 if the echo only
 * confirms the term (PING). `instant` is when the peer sent it, and `received` is the peer's verified index. */
void lease_heartbeat_ack(struct lease *lease, uint64_t id, uint64_t connection, uint64_t send_time, uint64_t instant,
                         uint64_t received, uint64_t now);
/* Record that a frame with this send time leaves for `id`, while entries up to `commit` are committed. */
void lease_ack_requested(struct lease *lease, uint64_t id, uint64_t send_time, uint64_t commit);
/* Returns when the lease ends, or 0 if there is none. */
uint64_t lease_end(const struct lease *lease, uint64_t now);
/* Returns LEASE_NONE if the leader may answer reads from memory at `now`, or else the reason why not. The caller has to
 * check that an entry of its term is applied. */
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
/* Returns the next expiry of a grant after `now`, which may advance lease_exposed, or UINT64_MAX if there is none. */
uint64_t lease_next_grant_end(const struct lease *lease, uint64_t now);
/* Returns when the last grant ends, or 0 if none was given. Until then a former leader neither votes nor campaigns, and
 * a transfer of leadership waits. */
uint64_t lease_grants_end(const struct lease *lease);
/* Returns when the last grant ends that was given before T was lowered, or 0 if there was none. */
uint64_t lease_long_grants_end(const struct lease *lease);
uint64_t lease_grant_until(const struct lease *lease, uint64_t id);
uint64_t lease_received(const struct lease *lease, uint64_t id);
/* Stop giving grants, in preparation for a leadership transfer, or resume if `stop` is false. */
void lease_grants_stop(struct lease *lease, bool stop);
/* Leadership was offered to another server: there is no lease in the rest of this term. */
void lease_transfer_begins(struct lease *lease);

/* Grantee */

struct grant {
    /* private */
    uint64_t term;
    uint64_t until; /* expiry, on this node's clock */
    uint64_t needs; /* the grant is valid once this index is received */
};

/* Store a grant of `length` that answers our heartbeat response of `instant`, in `term`. It is valid once `needs` is
 * received. */
void grant_take(struct grant *grant, uint64_t term, uint64_t instant, uint64_t length, uint64_t needs);
/* Void the grant. Call when this node sees another term, stops following, truncates its log or installs a snapshot. */
void grant_drop(struct grant *grant);
bool grant_is_valid(const struct grant *grant, uint64_t term, uint64_t received, uint64_t now);

#endif
