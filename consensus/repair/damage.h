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
    uint64_t found;               /* the number of damaged files found since the start */
    char last[DAMAGE_TEXT_BYTES]; /* the last damage, with the file's name; "" if there was none since the start */
    /* The number of repairs in a row, each within DAMAGE_REPEAT_S of the one before, also across restarts. It is 0 once
     * that time has passed since the last one. */
    uint32_t recent;
    struct log_position floor; /* the vote floor, or zero; its index is UINT64_MAX if the log's end was lost */
    /* In REPAIR_WAITING and REPAIR_STUCK, these are the next missing entries (`missing_last` is 0 if unknown), and the
     * members that don't answer. A node that has lost its list of members names none. */
    uint64_t missing_first, missing_last;
    uint64_t absent[REPLICA_SERVERS_MAX];
    unsigned n_absent;
    uint64_t scrubs, scrub_bytes; /* complete passes, and bytes read, since the start */
    uint64_t scrub_age_us;        /* the time since the last pass ended, or UINT64_MAX if none has */
};
void replica_damage_info(const struct replica *replica, struct replica_damage_info *info);
/* True while the replica has a vote floor. Such a replica has had data, however empty it looks, and may not know the
 * present members. */
bool replica_is_repairing(const struct replica *replica);
/* Lists the members last named in the damaged files, and returns their number, or 0 without a vote floor. They may have
 * the missing entries, so the owner connects to them. The list is valid until the next step. */
unsigned replica_repair_servers(const struct replica *replica, const struct replica_server **servers);

/* Inside consensus/. */

struct replica_damage {
    /* private */
    uint64_t found;
    char last[DAMAGE_TEXT_BYTES];
};

/* Log and count damage. */
void replica_damage_found(struct replica *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Count a new repair in r->votes.state, which the caller saves. */
void replica_damage_count_repair(struct replica *r);
/* True if there have been so many recent repairs that another one would only continue a loop. */
bool replica_damage_is_endless(const struct replica *r);

#endif
