/* Inside consensus/: declares `struct replica`, which consists of parts. The member `x` is a struct replica_x, declared
 * in x.h. Only x.c (or x_*.c) may use the fields that x.h marks as private, which ./dev lint checks. Other files call
 * the part's functions. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_INTERNAL_H
#define LOCKSTEP_CONSENSUS_REPLICA_INTERNAL_H

#include "consensus/integrity/digests.h"
#include "consensus/integrity/quarantine.h"
#include "consensus/integrity/rebuild.h"
#include "consensus/integrity/stall.h"
#include "consensus/integrity/comparison.h"
#include "consensus/lease/cluster_time.h"
#include "consensus/lease/exposure.h"
#include "consensus/lease/freshness.h"
#include "consensus/lease/leases.h"
#include "consensus/lease/read_index.h"
#include "consensus/plant.h"
#include "consensus/repair/damage.h"
#include "consensus/repair/exchange.h"
#include "consensus/repair/floor.h"
#include "consensus/repair/heal.h"
#include "consensus/repair/scrub.h"
#include "consensus/repair/watch.h"
#include "consensus/replica.h"
#include "consensus/entries/apply.h"
#include "consensus/replica/core.h"
#include "consensus/members/departed.h"
#include "consensus/messages/heartbeat_ack.h"
#include "consensus/election/election.h"
#include "consensus/election/timeouts.h"
#include "consensus/members/features.h"
#include "consensus/election/leadership.h"
#include "consensus/election/handover.h"
#include "consensus/health/monitor.h"
#include "consensus/entries/log.h"
#include "consensus/members/members.h"
#include "consensus/members/moves.h"
#include "consensus/members/settings.h"
#include "consensus/members/spares.h"
#include "consensus/messages/peers.h"
#include "consensus/entries/proposals.h"
#include "consensus/messages/receive.h"
#include "consensus/members/removed.h"
#include "consensus/entries/replay.h"
#include "consensus/entries/replicate.h"
#include "consensus/messages/send.h"
#include "consensus/election/transfer.h"
#include "consensus/election/votes.h"
#include "consensus/entries/declined.h"
#include "consensus/entries/space.h"
#include "consensus/entries/window.h"
#include "consensus/snapshot/compaction.h"
#include "consensus/snapshot/fetch.h"
#include "consensus/snapshot/install.h"
#include "consensus/snapshot/restore.h"
#include "consensus/snapshot/schedule.h"
#include "consensus/snapshot/ship.h"
#include "consensus/snapshot/snapshots.h"
#include "consensus/snapshot/take.h"

struct replica {
    struct env *env;
    struct replica_config config;
    bool started;       /* the log is open, and libraft runs */
    bool start_is_held; /* libraft would lead at once, but may not bootstrap yet (members/founding.h) */
    bool dead;          /* stopped for good, by an error or by replica_close */
    bool advancing, advance_again;

    /* the modules that drive libraft */
    struct replica_core core;
    struct replica_votes votes;
    struct replica_log log;
    struct replica_apply apply;
    struct replica_proposals proposals;
    struct replica_members members;
    struct replica_settings settings;
    struct replica_moves moves;
    struct replica_spares spares;
    struct replica_replacement replacement;
    struct replica_features features;
    struct replica_peers peers;
    struct replica_election election;
    struct replica_timeouts timeouts;
    struct replica_leadership leadership;
    struct replica_transfer transfer;
    struct replica_monitor monitor;
    struct replica_handovers handovers;
    struct replica_departed departed;
    struct replica_removed removed;
    struct replica_replay replay;
    struct replica_receive receive;
    struct replica_send send;
    struct replica_replicate replicate;
    struct replica_window window;
    struct replica_declined declined;
    struct replica_heartbeat_ack heartbeat_ack;
    struct replica_space space;

    /* consensus/lease/: what may be shown, and read */
    struct replica_time time;
    struct replica_leases leases;
    struct replica_exposure exposure;
    struct replica_freshness freshness;
    struct replica_read_index read_index;

    /* consensus/snapshot/ */
    struct replica_snapshots snapshots;
    struct replica_compaction compaction;
    struct replica_take take;
    struct replica_schedule schedule;
    struct replica_restore restore;
    struct replica_ship ship;
    struct replica_fetch fetch;
    struct replica_install install;

    /* consensus/integrity/: equal datasets */
    struct replica_digests digests;
    struct replica_comparison comparison;
    struct replica_quarantine quarantine;
    struct replica_rebuild rebuild;
    struct replica_stall stall;

    /* consensus/repair/: damaged files */
    struct replica_damage damage;
    struct replica_floor floor;
    struct replica_exchange exchange;
    struct replica_heal heal;
    struct replica_scrub scrub;
    struct replica_watch watch;
};

#define REPLICA_ADVICE_REPORT "report this with the log of this node"
#define REPLICA_ADVICE_NEW_ID                                                                                          \
    "Remove this node from the cluster, and let it join under a fresh id with an empty directory"

/* Call after any event: advances all modules as far as possible, then notifies the owner. May be called from anywhere;
 * a nested call only requests one more round. */
void replica_advance(struct replica *r);
/* Stop this node: what is in memory or on disk can't be trusted, or is not known. The caller must unwind. */
void replica_fail_stop(struct replica *r, enum env_cause cause, const char *what, const char *advice);
void replica_fail_no_memory(struct replica *r);
/* Stop this node because what is on disk can't be used. `status` says why. */
void replica_fail_start(struct replica *r, enum replica_status status, const char *what);
/* Write one line to this node's log. env.h lists the levels. */
void replica_print(struct replica *r, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));

static inline uint64_t replica_now_us(const struct replica *r)
{
    return r->env->ops->now_us(r->env);
}

/* The election timeout T. While it is being changed, the longer of its two values. */
static inline uint64_t replica_timeout_us(const struct replica *r)
{
    return (uint64_t)r->timeouts.promise_ms * 1000;
}

static inline uint64_t replica_heartbeat_us(const struct replica *r)
{
    return (uint64_t)r->timeouts.heartbeat_ms * 1000;
}

static inline bool replica_leads(const struct replica *r)
{
    return r->started && r->core.role == CORE_LEADER;
}

#endif
