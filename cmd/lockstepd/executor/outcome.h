/* The possible outcomes of one attempt to execute a request, and how each is handled. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_OUTCOME_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_OUTCOME_H

#include <stdbool.h>

enum exec_outcome {
    EXEC_UNDECIDED, /* no check has stopped the request so far */
    EXEC_TAKEN,     /* a step of routing has handed the request on, or has ended it */
    EXEC_EXECUTED,
    EXEC_NOT_KNOWN, /* a write may have been executed */
    /* With these outcomes the request was not executed, and that is final. */
    EXEC_REFUSED,        /* refused, for example for lack of memory */
    EXEC_DISPUTED,       /* the replicas differ, and this one may be wrong */
    EXEC_LEVEL_TOO_LOW,  /* some nodes may not know the command */
    EXEC_NO_GROUP,       /* the keys belong to a group that the node does not have */
    EXEC_SEVERAL_SLOTS,  /* the cluster is sharded, and the keys don't share a slot */
    EXEC_OTHER_SHARD,    /* the slot belongs to another shard */
    EXEC_OTHER_GROUP,    /* the keys belong to another group */
    EXEC_TUNNEL_CLOSED,  /* a write from an abandoned tunnel (exec_request.tag). No client sees its error */
    EXEC_ONE_SHARD,      /* it concerns all keys, and arrived before this node knew of other shards */
    EXEC_SEVERAL_SHARDS, /* it needs the first shard as its coordinator: submit it with EXEC_REACH_CLUSTER */
    EXEC_TOO_COLD,       /* its cold values don't fit into memory together */
    /* With these outcomes the request was not executed, for a transient reason. */
    EXEC_BEHIND,            /* earlier requests of the session are parked, or take another route */
    EXEC_QUEUED,            /* the write waits for its session's turn at the leader (fairness/scheduler.h) */
    EXEC_AFTER_CLOSED,      /* a closed connection has an earlier write to one of its keys (fairness/closed.h) */
    EXEC_OVER_BUDGET,       /* it is large, and its user has forwarded too much (fairness/budget.h) */
    EXEC_AFTER_READS,       /* the reads before this write cost too much to be piggybacked (reads/read.h) */
    EXEC_NOT_LEADER,        /* the node that had the request does not lead any more, or the link to it broke */
    EXEC_NOT_SENT,          /* the link to the leader has too much to send, or is just closing */
    EXEC_NO_LEADER,         /* no leader is known */
    EXEC_NOT_READY,         /* this node leads, but has not applied earlier terms, a change of users, or evictions */
    EXEC_INDEX_LAGS,        /* this node is building the query's index */
    EXEC_QUERY_RUNS,        /* its long query is being computed between entries, ahead of the command */
    EXEC_BACKLOG,           /* the leader is releasing overdue holds of a ledger (writes/reclaim.h) */
    EXEC_COLD,              /* its cold values are being read (work/cold.h) */
    EXEC_LEVEL_UNKNOWN,     /* the feature level may be high enough, in entries that this node has not applied */
    EXEC_FROZEN,            /* the prefixes of this node's copy are changing */
    EXEC_SLOT_MOVES,        /* the slot is being moved, or the states of slots are changing */
    EXEC_SLOT_LOCKED,       /* the slot is locked by a prepared cross-shard transaction */
    EXEC_SHARD_SILENT,      /* the coordinator does not reach the leader of a shard that the request needs */
    EXEC_FOREIGN_KEY,       /* becomes EXEC_SEVERAL_SHARDS once no request of the session is in flight */
    EXEC_HELD_BACK,         /* the leader has declined an earlier request of the session as EXEC_FOREIGN_KEY */
    EXEC_OTHER_PREFIXES,    /* the leader has newer prefixes or slots than the node of the client */
    EXEC_STALE_USER,        /* the leader has newer ACL rules for the user than the client's node */
    EXEC_LEADER_LACKS_USER, /* the leader's ACL rules for the user may be older */
    EXEC_LANE_BUSY          /* the next one-shot batch is full, or an earlier one has requests of the session */
};

/* For how long a request may be parked. */
enum exec_timeout {
    EXEC_NO_DEADLINE, /* the wait ends when other requests do, or when this node stops leading */
    EXEC_UNTIL_LEADERLESS_TIMEOUT,
    EXEC_ONE_ELECTION_TIMEOUT,
    EXEC_UNTIL_MOVE_TIMEOUT /* one election timeout; with shards, enough for an election in each of two */
};

/* Properties of the reasons to park a request. */
enum exec_trait {
    EXEC_DEFERS = 1u << 0, /* the request waits because of load, so it is executed even if its client disconnects */
    EXEC_LASTS = 1u << 1,  /* the leader may do nothing for long, and must keep the client's node from timing out */
    EXEC_POLLS = 1u << 2   /* no event announces the end of the reason, so it is checked in each loop iteration */
};

/* What is known about a request that was not executed. */
struct exec_attempt {
    bool is_forwarded; /* another node has the client */
    bool only_here;    /* the request must not be forwarded (exec_request.only_here) */
    bool is_abandoned; /* its client is gone, or this node stops */
    bool is_late;      /* its deadline has passed */
};

/* Returns true if the request is parked and routed again later, or false if it fails. */
bool exec_outcome_parks(enum exec_outcome outcome, const struct exec_attempt *facts);
/* True if the leader returns a forwarded request with this outcome to the client's node. */
bool exec_outcome_declines(enum exec_outcome outcome);
/* True if the outcome has one of these bits of enum exec_trait. */
bool exec_outcome_has(enum exec_outcome outcome, unsigned traits);
enum exec_timeout exec_outcome_timeout(enum exec_outcome outcome);
/* The error reply of a request that fails. */
const char *exec_outcome_error(enum exec_outcome outcome);

#endif
