/* Finds out where a damaged log ended, from the records that are left. Changes nothing. Synchronous. */
#ifndef LOCKSTEP_CONSENSUS_WAL_DAMAGE_LAST_ENTRY_H
#define LOCKSTEP_CONSENSUS_WAL_DAMAGE_LAST_ENTRY_H

#include "consensus/wal/wal.h"

struct wal_last_entry {
    uint32_t salt; /* the log's salt, or 0 if unknown */
    /* True if the end of the log is intact, by the same evidence as in a log without damage. Otherwise any number of
     * entries may have followed `last`. */
    bool is_complete;
    struct log_position last; /* the last entry of which something is left */
};

/* Find the last entry of the log. Uses only `durable` and `is_checked` of `config`. */
enum wal_status wal_last_entry_find(struct env *env, const struct wal_config *config, struct wal_last_entry *last_entry)
    __attribute__((warn_unused_result));

#endif
