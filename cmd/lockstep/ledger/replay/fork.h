/* Finds the last entry that a restored ledger and its archive share, and verifies the archive from there on. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_FORK_H
#define LOCKSTEP_LOCKSTEP_LEDGER_REPLAY_FORK_H

#include "cmd/lockstep/ledger/actions.h"
#include "cmd/lockstep/ledger/ledger_reader.h"

struct fork {
    struct journal_position common, end; /* the last common entry, and the archive's last entry */
    bool is_same_chain;                  /* ledger and archive have a hash chain with the same id */
    bool has_other_chain;                /* the archive has a hash chain that the ledger lacks */
    bool has_consumer;
    char consumer[SEGMENTS_CONSUMER_MAX]; /* the archive's consumer */
    bool is_used;                         /* the journal has more than timeouts after `common` */
    bool has_terms;                       /* a lost entry has terms, or is a reversal */
    uint64_t lost_bytes, young_bytes;     /* the estimated memory of the lost entries, and of those within KEEP */
    bool lacks_refusals;                  /* a file with lost entries is from an archiver that stored no refusals */
    uint64_t lost_ms;                     /* the time of the archive's entry after `common`; UINT64_MAX: it has none */
    uint64_t restored_ms;                 /* lost_ms as it was before any replay, or somewhat earlier */
    char refusals[STORAGE_FILE_MAX];      /* segment.refusals of the last segment */
    uint64_t watermark_ms;                /* the highest watermark in the files from `common` on */
};
/* Compares the ledger with the archive at `place`. If head->exists is set, the archive must lead to `head`. */
bool fork_find(struct ledger_client *client, const char *place, const struct chain *head, struct fork *fork);

#endif
