/* Positions in a Raft log, as plain values. */
#ifndef LOCKSTEP_CONSENSUS_WAL_POSITION_H
#define LOCKSTEP_CONSENSUS_WAL_POSITION_H

#include <stdbool.h>
#include <stdint.h>

/* The position of an entry. All zero means the position before the first entry. */
struct log_position {
    uint64_t term, index;
};

/* The first entry of a term, once it is committed. */
struct term_start {
    struct log_position first;
    /* The term's leader chooses this number to tell two elections of one term apart (repair/loss.h). 0 if unknown. */
    uint32_t nonce;
};

/* True if a log that ends at `a` is at least as up-to-date as one that ends at `b` (Raft thesis, section 3.6.1). */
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
    uint64_t prev_term; /* the term of entry first - 1, if that is known to be an earlier term; else 0 */
};

/* How far a WAL was durable at some time. All zero means that nothing is known. */
struct wal_end {
    uint32_t salt;            /* the WAL's salt, which is valid only if `seq` is not 0 */
    uint64_t seq;             /* the sequence number of the last durable record */
    struct log_position last; /* the last entry as of that record */
    uint64_t commit;          /* the entries up to here were known to be committed; not above last.index */
};

#endif
