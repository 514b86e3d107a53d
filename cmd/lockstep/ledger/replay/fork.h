/* Finds the last entry that a restored ledger and its archive have in common, and verifies the archive from there on.
 */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_FORK_H
#define LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_FORK_H

#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/ledger_reader.h"

struct fork {
    struct journal_position common, end; /* the last common entry, and the archive's last entry */
    bool is_same_chain;                  /* ledger and archive have a hash chain with the same id */
    bool has_other_chain;                /* the archive has a hash chain that the ledger lacks */
    bool has_consumer;
    char consumer[SEGMENTS_CONSUMER_MAX]; /* the archive's */
    bool is_used;                         /* the journal has more than timeouts after `common` */
    bool has_terms;                       /* a lost entry has terms, or is a reversal */
    uint64_t lost_bytes, young_bytes;     /* about the memory of the lost entries, and of those within KEEP */
    bool lacks_refusals;                  /* a file with lost entries is from an archiver that stored no refusals */
    uint64_t lost_ms;                     /* of the archive's entry after `common`; UINT64_MAX: it has none */
    uint64_t restored_ms;                 /* lost_ms as it was before any replay, or somewhat earlier */
    char refusals[STORAGE_FILE_MAX];      /* the last segment's */
    uint64_t watermark_ms;                /* the highest in the files from `common` on */
};
/* The archive must lead to `head`, if that exists. */
bool fork_find(struct ledger_client *client, const char *place, const struct chain *head, struct fork *fork);

#endif
