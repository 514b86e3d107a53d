/* Finds the memo (DATA) for each row of a statement. Only the first entry of a transfer or hold has the memo, and that
 * entry may concern other accounts, or precede the period. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_MEMOS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_MEMOS_H

#include "cmd/lockstep/ledger/balances.h"

/* Zero-initialize this struct. */
struct memos {
    /* private */
    struct balances wanted; /* a hold for each id, which is inferred until its memo is found */
    uint64_t n_missing;
};
void memos_want(struct memos *memos, struct iovec id);
/* Asks the ledger about transfers that are in its journal. */
bool memos_ask(struct memos *memos, struct ledger_client *client);
/* Searches the archive, which may be NULL, for holds that were open at this time, and adds all memos to the rows
 * without "data". Prints a note if some are still missing. */
void memos_fill(struct memos *memos, struct ledger_client *client, const char *archive, uint64_t ms,
                struct lines *rows);
void memos_fini(struct memos *memos);

#endif
