/* Active-active replication with delta-state CRDTs (docs/internals/MERGE.md). Each region has a *merge group*, a Raft
 * group that accepts writes to the same keys. Its id in version vectors is its *origin*. Each write yields a *delta*,
 * which the other groups join into their state, so all converge. store/merge/README.md defines the other terms. This
 * header is the interface for the store's owner. store/merger.h carries deltas from one group to another.
 *
 * A store merges from the entry on that gives it an origin. Until then, and in all other groups, none of this costs
 * anything. The command is for the nodes themselves, not for clients:
 *
 *   lockstep.merge become ORIGIN      an earlier origin of the dataset is retired
 *   lockstep.merge retire ORIGIN...
 *   lockstep.merge heir ORIGIN HEIR   HEIR gets the shares of a sealed origin; with 0 they are written off
 *
 * The merger makes the command's other forms. Origins are decimal. Called from the store's thread. */
#ifndef LOCKSTEP_STORE_MERGE_H
#define LOCKSTEP_STORE_MERGE_H

#include <string.h>

#include "store/store.h"

#define STORE_MERGE_COMMAND "lockstep.merge"

/* --- Names -------------------------------------------------------------------------------------------------------- */

/* The last character of a merge group's name ("eu+"), and the first of the string that encodes a prefix's rules. */
#define STORE_MERGE_MARK '+'

static inline bool store_is_merge_group(const char *name)
{
    const size_t len = strlen(name);

    return len > 1 && name[len - 1] == STORE_MERGE_MARK;
}

/* Returns the origin of the merge group with this uuid. Never 0. */
static inline uint32_t store_merge_origin_of(const uint8_t uuid[16])
{
    const uint32_t origin = (uint32_t)uuid[12] << 24 | (uint32_t)uuid[13] << 16 | (uint32_t)uuid[14] << 8 | uuid[15];

    return origin != 0 ? origin : 1;
}

enum store_merge_rule {
    STORE_MERGE_PREFIX = 1u << 0, /* set for every merge prefix */
    STORE_MERGE_DELETE_WINS = 1u << 1,
    STORE_MERGE_BOUNDED = 1u << 2,
    STORE_MERGE_REGIONAL = 1u << 3
};

/* Parses a rule string such as "+dr": the mark, then `d` or `b`, then `r`. Returns 0 for any other string. It replaces
 * the group name in the prefix's rows (store/prefixes.h), at the source and in the merge groups. */
static inline unsigned store_merge_rules_of(struct iovec word)
{
    const char *at = word.iov_base;
    size_t i = 1;
    unsigned rules = STORE_MERGE_PREFIX;

    if (word.iov_len == 0 || at[0] != STORE_MERGE_MARK) {
        return 0;
    }
    if (i < word.iov_len && (at[i] == 'd' || at[i] == 'b')) {
        rules |= at[i++] == 'd' ? STORE_MERGE_DELETE_WINS : STORE_MERGE_BOUNDED;
    }
    if (i < word.iov_len && at[i] == 'r') {
        rules |= STORE_MERGE_REGIONAL;
        i++;
    }
    return i == word.iov_len ? rules : 0;
}

/* --- Refusals ----------------------------------------------------------------------------------------------------- */

#define STORE_NOMERGE                                                                                                  \
    "NOMERGE regions can't merge this write: use strings, counters, hashes, sets or sorted sets, or a key with a "     \
    "home region"
#define STORE_NOMERGE_BOUNDED "NOMERGE a bounded counter changes only by INCRBY, DECRBY, DEL and EXPIRE"
#define STORE_REGIONAL                                                                                                 \
    "REGIONAL each region could have its own winner of this command: use a key with a home region, or a merge prefix " \
    "with the option regional"
#define STORE_SUM_SHORT "NOFUNDS the bounded counter would go below zero: not executed"
#define STORE_SHARE_SHORT "TRYAGAIN other regions hold the rest of the bounded counter: not executed, retry"

/* Returns the error that applying the request would give whatever its keys contain, or NULL. Commands that a script
 * calls are checked only when it calls them. */
const char *store_merge_refusal(const struct store *store, const struct store_request *request);
/* As store_merge_refusal, for one command whose keys the caller knows to have the rule `regional`. */
const char *store_merge_regional_refusal(const struct store *store, const struct store_request *command);

/* --- State -------------------------------------------------------------------------------------------------------- */

/* The most origins that a cluster can ever have, the retired ones included. */
#define STORE_MERGE_ORIGINS_MAX 64u
/* A CRDT timestamp is the cluster time in milliseconds, shifted left by this many bits, plus a counter. */
#define STORE_MERGE_TIMESTAMP_SHIFT 12u
#define STORE_MERGE_SEALED ((UINT64_C(1) << 56) - 1)

struct store_merge_origin {
    uint32_t origin;
    uint64_t timestamp; /* the entry of the version vector; STORE_MERGE_SEALED above all others */
    uint64_t heard_ms;  /* this group's cluster time when `timestamp` last rose */
    bool is_retired;
    bool has_heir;
    uint32_t heir;
};

enum store_merge_conflict {
    STORE_CONFLICT_ASSIGNMENT, /* two assignments: one has lost */
    STORE_CONFLICT_DEADLINE,
    STORE_CONFLICT_UPDATE_WON, /* an update has won against a concurrent delete */
    STORE_CONFLICT_DELETE_WON,
    STORE_CONFLICT_TYPE,
    STORE_CONFLICTS
};

struct store_merge_info {
    uint32_t origin; /* 0: the store does not merge, and all else is 0 */
    unsigned n_origins;
    struct store_merge_origin origins[STORE_MERGE_ORIGINS_MAX]; /* sorted by origin; includes the store's own */
    uint64_t last_write;                                        /* timestamp of its last write to a cell */
    unsigned n_contexts;
    uint64_t hidden_keys, markers;
    uint64_t cell_bytes; /* what cells and hidden keys add to store_memory */
    /* Counters of this process; not replicated */
    uint64_t steps; /* deltas merged */
    uint64_t conflicts[STORE_CONFLICTS];
    uint64_t sum_short, share_short; /* refused decrements */
};

/* These two may be called at any time. While an entry is being applied, they may show only part of its effects. */
uint32_t store_merge_origin(const struct store *store);
void store_merge_info(const struct store *store, struct store_merge_info *info);
/* Returns the bytes of store_memory taken by the staged chunks of an incomplete merge. Call between entries. */
uint64_t store_merge_staged_bytes(const struct store *store);

/* store_merge_sums sums the cells and values of all keys, hidden ones included. Two groups have equal sums if neither
 * has a context, and the vector of each covers the `last_write` of all groups. Call it between entries; it visits every
 * key, and may pause. */
struct store_merge_sums {
    uint64_t keys, checksum;
};
void store_merge_sums(struct store *store, struct store_merge_sums *sums);

/* Turns a merge group's dataset into an ordinary one: visible keys become ordinary keys, and all else is dropped. For
 * creating a cluster without regions from that dataset; call it before the new group exists. */
void store_merge_dissolve(struct store *store);

#endif
