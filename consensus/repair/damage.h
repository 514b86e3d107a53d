/* What a replica has found wrong with its files, and how far the repair is. docs/internals/REPAIR.md explains the parts
 * of this folder. Loop thread only. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_DAMAGE_H
#define LOCKSTEP_CONSENSUS_REPAIR_DAMAGE_H

#include "consensus/replica.h"
#include "consensus/wal/position.h"

#define DAMAGE_TEXT_BYTES 320u
/* Damage within this time of the last counts as repeated: the disk should be replaced. */
#define DAMAGE_REPEAT_S 86400u

enum replica_repair_state {
    REPAIR_NONE,
    REPAIR_HEALING,  /* the replica rewrites its files from memory, and serves as usual */
    REPAIR_FETCHING, /* the replica has a vote floor, and gets entries from a leader, a peer or its damaged files */
    REPAIR_WAITING,  /* like FETCHING, but there is no leader, and no reachable node has the next entry */
    REPAIR_STUCK,    /* like WAITING, but all members respond: no intact copy is left, or the loss is unknown */
    REPAIR_CONFLICT  /* the replica has committed entries that its leader lacks, and waits for an operator (loss.h) */
};

struct replica_damage_info {
    enum replica_repair_state state;
    uint64_t found;               /* damaged files since the start */
    char last[DAMAGE_TEXT_BYTES]; /* what was wrong the last time, with the file's name; "": nothing since the start */
    /* Repairs in a row, each within DAMAGE_REPEAT_S of the one before, also across restarts. 0 once that time has
     * passed since the last one. */
    uint32_t recent;
    struct log_position floor; /* zero: none. An index of UINT64_MAX: the end of the log was lost */
    /* If WAITING or STUCK: the entries that it lacks next (`missing_last` 0: up to an unknown one), and the members
     * that don't answer. A node that has lost its list of members names none. */
    uint64_t missing_first, missing_last;
    uint64_t absent[REPLICA_SERVERS_MAX];
    unsigned n_absent;
    uint64_t scrubs, scrub_bytes; /* complete passes, and bytes read, since the start */
    uint64_t scrub_age_us;        /* since the last pass ended; UINT64_MAX: none has */
};
void replica_damage_info(const struct replica *replica, struct replica_damage_info *info);
/* True while the replica has a vote floor. It has had data, however empty it looks, and may not know the present
 * members. */
bool replica_is_repairing(const struct replica *replica);
/* The members last named in the damaged files. They may have the missing entries, so the owner connects to them. Gives
 * their number, 0 without a vote floor. Valid until the next step. */
unsigned replica_repair_servers(const struct replica *replica, const struct replica_server **servers);

/* Inside consensus/. */

struct replica_damage {
    /* private */
    uint64_t found;
    char last[DAMAGE_TEXT_BYTES];
};

/* Log and count damage. */
void replica_damage_found(struct replica *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* A repair begins: count it in r->votes.state, which the caller saves. */
void replica_damage_count_repair(struct replica *r);
/* True if there have been so many recent repairs that another one would only continue a loop. */
bool replica_damage_is_endless(const struct replica *r);

#endif
