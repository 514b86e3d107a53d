/* Turns the archived entries of one change into the LEDGER.REPLAY that makes them. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_CHANGE_H
#define LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_CHANGE_H

#include "cmd/lockstep/ledger/journal.h"

#define CHANGE_ARGS_MAX 84u

/* Zero-initialize this struct, except for what is public. */
struct change {
    /* public */
    struct iovec key;
    uint32_t hold_s;
    bool is_exact;
    struct journal_position previous; /* the entry before the change; change_add advances it */
    /* public, read only: valid once `is_whole` is set */
    bool is_whole;
    struct change_terms {
        uint64_t seconds, deadline_ms; /* the terms of a hold; 0: the archive lacks them */
    } terms;                           /* valid from the first entry on */
    unsigned argc;
    struct iovec argv[CHANGE_ARGS_MAX];
    /* private */
    struct lines words, memo;
};

/* Adds the next entry. Returns false if the change is invalid. */
bool change_add(struct change *change, const struct record *entry);
void change_fini(struct change *change);

#endif
