/* Positions in a Raft log, as plain values. */
#ifndef LOCKSTEP_CONSENSUS_WAL_POSITION_H
#define LOCKSTEP_CONSENSUS_WAL_POSITION_H

#include <stdbool.h>
#include <stdint.h>

/* An entry. All zero: the position before the first one. */
struct log_position {
    uint64_t term, index;
};

/* The first entry of a term, once it is committed. */
struct term_start {
    struct log_position first;
    /* Chosen by the term's leader; 0: unknown. It tells two elections of the same term apart (repair/loss.h). */
    uint32_t nonce;
};

/* The order in which Raft compares logs by their last entries (Raft thesis, section 3.6.1). */
static inline bool log_position_reaches(struct log_position a, struct log_position b)
{
    return a.term != b.term ? a.term > b.term : a.index >= b.index;
}

static inline struct log_position log_position_max(struct log_position a, struct log_position b)
{
    return log_position_reaches(a, b) ? a : b;
}

/* The entries [first, last] of one term. With last == first - 1 there are none, and only `prev_term` is of use. */
struct log_range {
    uint64_t term, first, last;
    uint64_t prev_term; /* of entry first - 1, if that is known to be of an earlier term; else 0 */
};

/* How far a WAL was durable at some time. All zero: nothing is known. */
struct wal_end {
    uint32_t salt;            /* of that WAL; means nothing while `seq` is 0 */
    uint64_t seq;             /* of its last durable record */
    struct log_position last; /* its last entry as of that record */
    uint64_t commit;          /* the entries up to here were known to be committed; not above last.index */
};

#endif
