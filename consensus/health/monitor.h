/* Measures this member, exchanges metrics with all other members, and keeps the assessment of health.h current.
 *
 * A timer fires about five times a second, at random intervals so that it can't keep step with a CPU quota. Its
 * lateness is a sample of the event loop's delay. Each time, every member gets a HEALTH message with this node's
 * metrics. The message echoes the newest one from that member, which so learns its round trip time.
 *
 * Once a second the members are classified (classify.h). A result of slowness, or of a broken link, takes effect when
 * it has held for HEALTH_STEADY_S more seconds than not, and ends after HEALTH_RECOVERY_S good seconds in a row: a
 * lossy link has good ones, too. */
#ifndef LOCKSTEP_CONSENSUS_HEALTH_MONITOR_H
#define LOCKSTEP_CONSENSUS_HEALTH_MONITOR_H

#include "consensus/health/classify.h"
#include "consensus/messages/message.h"
#include "consensus/replica.h"

#define HEALTH_STEADY_S 6u
#define HEALTH_RECOVERY_S 12u
#define HEALTH_WINDOW_S 4u

struct replica_peer;

/* A latency over the last seconds. The worst second is left out, so that a single pause has no effect. */
struct health_average {
    uint64_t sum_us, n;                 /* the sum and number of the samples in the current second */
    uint32_t means_us[HEALTH_WINDOW_S]; /* the mean of each second, newest first; 0 if it had no samples */
    uint32_t us, peak_us;               /* the results, as in struct round_trip */
};

struct peer_health {
    /* public */
    bool has_spoken; /* set for each frame from the peer, and cleared by monitor.c */
    /* private */
    uint64_t spoke_us;
    uint64_t reported_us, send_time; /* when its newest HEALTH message arrived, and that message's send_time */
    struct health_metrics metrics;
    struct message_link links[HEALTH_MEMBERS_MAX];
    unsigned n_links;
    struct health_average rtt;
    bool is_stopping; /* the peer's newest report had the flag of stop.h */
    struct stop_flags sees;
    uint64_t flag_seen_us; /* the echo of that report, if the peer had seen this node's flag; else 0 */
};

/* A result that changes only after some seconds. */
struct health_steady {
    uint8_t result, votes;
};

struct replica_monitor {
    /* public: changed by monitor.c alone */
    struct health_view view;
    struct health_result result; /* the classification of the last second alone */
    /* private */
    struct env_timer timer;
    uint64_t started_us, due_us, classify_us, cpu_us;
    uint64_t flag_us; /* when this node raised its stop flag (stop.h), or 0 if the flag is down */
    struct health_average write, loop, cpu_wait;
    uint64_t writes, write_us;            /* the log's totals at the last measurement */
    uint64_t written_us;                  /* when a write last ended */
    uint64_t stalled_us;                  /* since when entries have waited for the disk without progress, or 0 */
    uint32_t stall_ms;                    /* the length of that wait at the last measurement */
    uint32_t other_stall_ms, other_io_us; /* the last values passed to replica_health_note_disk */
    struct health_steady members[HEALTH_MEMBERS_MAX], links[HEALTH_MEMBERS_MAX][HEALTH_MEMBERS_MAX];
};

bool replica_monitor_init(struct replica *r);
void replica_monitor_fini(struct replica *r);
void replica_monitor_started(struct replica *r);
void replica_monitor_receive(struct replica *r, struct replica_peer *peer, const struct message *m);
/* Send this node's metrics to a peer now. `is_chosen` is explained in struct message_health. */
void replica_monitor_send(struct replica *r, const struct replica_peer *peer, bool is_chosen);
/* Nodes of older versions have only two metrics, and report them to the leader in heartbeat responses. */
struct message_delays replica_monitor_delays(const struct replica *r);
void replica_monitor_receive_delays(struct replica *r, struct replica_peer *peer, const struct message_delays *delays);
/* Returns which stop flags this node sees on peers other than `id`, ordered relative to node `id`. */
struct stop_flags replica_monitor_flags(const struct replica *r, uint64_t id);
/* True if the peer's newest report is recent. */
bool replica_monitor_has_report(const struct replica *r, const struct replica_peer *peer);
/* True if this member is slow, whether or not it also lags at the moment. */
bool replica_monitor_is_slow(const struct replica *r, uint64_t id);
/* True if this peer answers slowly, for lack of CPU time or because of its links. */
bool replica_monitor_answers_slowly(const struct replica *r, uint64_t id);

#endif
