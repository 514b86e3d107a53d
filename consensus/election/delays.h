/* Tracks the write latency of the members: a leader that slows every write down hands leadership to a
 * voter that is much faster.
 *
 * Each member measures how long its disk takes for a write to the log, and how long its loop thread waits for a
 * CPU core when there is something to do. Heartbeat responses report both. The delay of a member is
 * what both together add to a write.
 *
 * Leadership must not flap. So a leader hands over only if all of this holds:
 *
 * - Its delay is at least DELAYS_US_MIN, and DELAYS_RATIO times that of the other voter. Waiting for a core counts only
 *   from DELAYS_CORE_US_MIN on: leading is more work than following, so a leader always waits longer on a busy machine.
 * - That has been so for DELAYS_STEADY_US.
 * - It has done so less than DELAYS_HANDOVERS times within DELAYS_MEMORY_US.
 *
 * But a leader whose disk hangs, while the others commit entries without it, hands over in any case
 * (replica_log_is_stuck). */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_DELAYS_H
#define LOCKSTEP_CONSENSUS_ELECTION_DELAYS_H

#include "consensus/messages/message.h"
#include "consensus/replica.h"

#define DELAYS_US_MIN 5000u
#define DELAYS_CORE_US_MIN 20000u
#define DELAYS_RATIO 4u
#define DELAYS_STEADY_US 10000000u
#define DELAYS_HANDOVERS 2u
#define DELAYS_MEMORY_US 3600000000u

struct replica_peer;

struct peer_delays {
    /* private */
    struct message_delays delays; /* as the newest heartbeat response says; zeros: not known */
};

/* Number of one-second means that are kept. Their median is used, so that a single pause has no effect. */
#define DELAYS_SAMPLES 3u
struct delay_samples {
    uint32_t us[DELAYS_SAMPLES]; /* the newest first */
};

struct replica_delays {
    /* private */
    struct delay_samples write, core;
    struct message_delays own;             /* the medians; write_us is 0 while nothing is written */
    uint64_t next_us;                      /* when this node measures next */
    uint64_t writes, write_us;             /* the log's write count and total write time at the last measurement */
    uint64_t written_us;                   /* time of the last write */
    uint64_t stuck_writes, stuck_since_us; /* leader: write count and start time of a stall of the disk */
    uint64_t slow_since_us;                /* leader: since when another voter is clearly faster; 0: none is */
    uint64_t handed_us[DELAYS_HANDOVERS];  /* times of the last transfers for slowness, newest first; 0: never */
};

void replica_delays_lead_begins(struct replica *r);
/* Record the delays that a peer has reported in a heartbeat response. */
void replica_delays_receive(struct replica_peer *peer, const struct message_delays *delays);
/* The delays that this node reports to the leader. */
const struct message_delays *replica_delays_own(const struct replica *r);
void replica_delays_iteration_end(struct replica *r, uint64_t now_us);

#endif
