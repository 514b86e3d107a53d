/* Inside store/: deliberately injected bugs. STORE_PLANT(x) is 0 in ordinary builds. With LOCKSTEP_PLANT, the global
 * store_plant selects one bug, to show that the tests and the simulator catch it. Each comment describes its bug. */
#ifndef LOCKSTEP_STORE_PLANT_H
#define LOCKSTEP_STORE_PLANT_H

enum store_plant {
    STORE_PLANT_NONE,
    STORE_PLANT_SKIP_SAVE, /* writes don't save old values for a running snapshot, whose digest check stays on */
    STORE_PLANT_INCONSISTENT_VIEW,      /* snapshots include later writes, and neither writer nor loader checks them */
    STORE_PLANT_GIVE_UNSCANNED,         /* a prefix is given away although it still has keys */
    STORE_PLANT_PREFIX_UNCHECKED_READS, /* reads are executed wherever the key belongs */
    STORE_PLANT_EFFECTS_REVERSED,       /* the last effect of a script is logged first */
    STORE_PLANT_SPECULATION_NO_EXPIRY,  /* speculation does not expire a key's overdue parts first */
    STORE_PLANT_SPECULATION_UNCHECKED,  /* speculation ignores overdue parts, and logs no checksum */
    STORE_PLANT_DIGEST_MISSES,          /* an element that leaves a large collection stays in its digest */
    STORE_PLANT_SHARED_CHANGES,         /* nodes of a collection are changed although a snapshot shares them */
    STORE_PLANT_EVICT_BLINDLY,          /* a key is evicted although it has changed since it was chosen */
    STORE_PLANT_LEDGER_FIRST_BALANCE,   /* a leg is checked against the balance from before the transfer */
    STORE_PLANT_LEDGER_TRIMS_UNACKED,   /* trimming does not wait for consumers */
    STORE_PLANT_LEDGER_NO_TOMBSTONE,    /* with KEEP, an id is forgotten with its entries */
    STORE_PLANT_LEDGER_NO_WATERMARK,    /* a timed id is accepted however old it is */
    STORE_PLANT_TOKEN_REUSED,           /* fencing tokens ignore the clock, so they repeat after a restore */
    STORE_PLANT_PICK_BY_ADDRESS,        /* what SPOP takes depends on where the set lies in memory */
    STORE_PLANT_IDMP_EXPIRES_EARLY,     /* an idempotency record expires too early */
    STORE_PLANT_IDMP_STAYS,             /* idempotency records don't migrate with their prefix */
    STORE_PLANT_FENCE_OF_ANYBODY,       /* a FENCE condition passes whichever client has the lock (jepsen/) */
    STORE_PLANT_REFUSE_UNSEEN,          /* an IDMP request is refused without an idempotency lookup */
    STORE_PLANT_CANCEL_KEEPS_FILLS,     /* CANCELFILLS ends no fills */
    STORE_PLANT_INSTALL_KEEPS_FILLS,    /* a node keeps its own fills when it installs a snapshot */
    /* Moves of slots (store/slots.h) */
    STORE_PLANT_MOVE_UNCHECKED,        /* an entry executes commands whoever owns their slots */
    STORE_PLANT_MOVE_WRITES_FROZEN,    /* an entry executes commands on frozen slots */
    STORE_PLANT_MOVE_FREEZE_UNSEEN,    /* local reads don't wait for a pending `freeze` or `give` */
    STORE_PLANT_MOVE_NEVER_THAWS,      /* the deadline of a freeze does not abort the move */
    STORE_PLANT_MOVE_GIVES_LATE,       /* `give` is accepted after the move was aborted */
    STORE_PLANT_MOVE_KEEPS_FILLS,      /* `give` ends no fills */
    STORE_PLANT_MOVE_EXPECTS_ENDED,    /* a late `expect` of a move that has ended is accepted */
    STORE_PLANT_MOVE_KEEPS_LEFTOVERS,  /* `expect` accepts slots that still have keys */
    STORE_PLANT_MOVE_ANY_BATCH,        /* batches are applied whatever their number is */
    STORE_PLANT_MOVE_TRUSTS,           /* `ready` compares neither batches nor checksums */
    STORE_PLANT_MOVE_LOSES_CHANGES,    /* changes to keys already sent are lost; `ready` should notice that */
    STORE_PLANT_MOVE_LEAVES_IDMP,      /* idempotency records are not sent */
    STORE_PLANT_MOVE_OPENS_EARLY,      /* `open` does not wait for the time of `give` */
    STORE_PLANT_MOVE_KEEPS_REVISION,   /* the target's revision is not raised above the source's */
    STORE_PLANT_MOVE_KEEPS_TOKEN,      /* the target's fencing token is not raised above the source's */
    STORE_PLANT_MOVE_FORGETS_REMOVALS, /* an absent key that was watched before `open` counts as unchanged */
    STORE_PLANT_MOVE_EXPIRES_ARRIVING, /* the target expires keys before `open` */
    STORE_PLANT_MOVE_EXPIRES_FROZEN,   /* the source expires keys of frozen slots */
    STORE_PLANT_MOVE_SHOWS_HIDDEN,     /* SCAN, DBSIZE and observers see keys of other shards */
    STORE_PLANT_MOVE_UNINDEXED,        /* indexes miss the keys that arrive */
    STORE_PLANT_MOVE_DROPS_BLINDLY,    /* a late `drop` removes keys of slots that have come back */
    STORE_PLANT_MOVE_FLUSHES_FROZEN,   /* a flush does not wait for a move that is frozen or ready */
    STORE_PLANT_RESTORE_TAKES_HIDDEN,  /* a restore takes keys from a shard that does not own their slots */
    STORE_PLANT_PREFIX_FROZEN_IN_MOVE, /* a prefix is frozen while its group takes part in a move */
    STORE_PLANT_PREFIX_FROZEN_MOVES,   /* a group with a frozen prefix begins or expects a move */
    STORE_PLANT_PREFIX_MOVE_UNLIKE,    /* slots move to a group that has missed a prefix assignment */
    STORE_PLANT_PREFIX_FOLLOWS_OLD,    /* a secondary shard takes an outdated table of prefixes */
    STORE_PLANT_PREFIX_OWN_COUNTERS,   /* a prefix migrates with only the first shard's revision and token */
    /* Shard recovery, merge prefixes (docs/internals/MERGE.md), and cross-shard transactions */
    STORE_PLANT_RECOVERY_TRUSTS_COPY,     /* a recovered shard claims all slots in its copy, even if others own them */
    STORE_PLANT_RECOVERY_IGNORES_MOVE,    /* recovery ignores the keys that a move has left at a surviving shard */
    STORE_PLANT_MERGE_REFRESH_REVIVES,    /* under `delete-wins`, a write survives a concurrent delete */
    STORE_PLANT_MERGE_EXPIRY_DELETES,     /* an expired key is purged without waiting for other regions */
    STORE_PLANT_MERGE_DEL_SKIPS_EXPIRED,  /* DEL ignores an expired key that is kept for other regions */
    STORE_PLANT_MERGE_DEADLINE_FORGOTTEN, /* a write that survives a DEL has no deadline */
    STORE_PLANT_MERGE_NO_MARKER,          /* removing another region's counter total does not record the amount */
    STORE_PLANT_MERGE_MARKER_EARLY,       /* a third region drops the record of a removed counter total */
    STORE_PLANT_MERGE_CLEANUP_NO_TIMESTAMP, /* cleaning up after a CRDT join takes no timestamp */
    STORE_PLANT_MERGE_GAP_IGNORED,          /* a delta is merged although its dependencies are missing */
    STORE_PLANT_MERGE_JUMP_AS_DELTA,        /* the end of a comparison is treated as an ordinary delta */
    STORE_PLANT_MERGE_ONE_SIDED,            /* anti-entropy misses keys that only the local group has */
    STORE_PLANT_MERGE_NO_CONTEXT,           /* keys repaired by anti-entropy get no causal context */
    STORE_PLANT_MERGE_CONTEXT_NOT_SENT,     /* anti-entropy does not pass on the source's causal contexts */
    STORE_PLANT_MERGE_NEEDS_NO_CONTEXT,     /* a delta does not depend on the contexts of its keys */
    STORE_PLANT_MERGE_CONTEXT_SHARED,       /* the context of one key of a delta counts for all */
    STORE_PLANT_MERGE_DELTAS_IN_COMPARISON, /* deltas are merged during a comparison, which goes on */
    STORE_PLANT_MERGE_SEAL_EARLY,           /* a retired origin is sealed without comparisons */
    STORE_PLANT_MERGE_SPEND_TOTAL,          /* a region spends the shares of others */
    STORE_PLANT_MERGE_ONE_WINNER,           /* a command that needs the rule `regional` is accepted without it */
    STORE_PLANT_MERGE_RESET_REVIVES,        /* units that were rebalanced survive a concurrent delete */
    STORE_PLANT_MERGE_IGNORES_MEMORY,       /* a merge is proposed although it does not fit */
    STORE_PLANT_MERGE_COMPARES_BACKLOG,     /* a copy is compared before it has applied its backlog */
    STORE_PLANT_MERGE_STAGES_FREELY,        /* the chunks of a staged merge skip the memory check */
    STORE_PLANT_MERGE_RESERVES_NOTHING,     /* clients of each region may fill all free memory */
    STORE_PLANT_MERGE_ANY_SLOTS,            /* a group merges from a copy that lacks some of its slots */
    STORE_PLANT_MERGE_OLD_DELTAS,           /* a copy's queued deltas are kept when it gains slots, which they miss */
    STORE_PLANT_MERGE_VECTOR_STAYS,         /* arriving slots are treated as covered by the target's version vector */
    STORE_PLANT_MERGE_MOVES_NO_CONTEXT,     /* slots arrive without the source's version vector */
    STORE_PLANT_MERGE_WHILE_UNDECIDED,      /* a group merges deltas while a move of its slots is frozen or ready */
    STORE_PLANT_MERGE_TIMESTAMPS_REPEAT,    /* the target may repeat the source's timestamps */
    STORE_PLANT_READ_IGNORES_LOCK,          /* a read does not wait for a locked slot */
    STORE_PLANT_WRITE_IGNORES_LOCK,         /* a write does not wait for a locked slot */
    STORE_PLANT_MOVE_IGNORES_LOCK,          /* a locked slot is frozen and given away */
    STORE_PLANT_SCAN_IGNORES_LOCK,          /* commands over all keys don't wait for locked slots */
    STORE_PLANT_RESTORE_IGNORES_LOCK,       /* a restore discards a batch that was committed */
    STORE_PLANT_EXPIRY_IGNORES_LOCK,        /* locked keys expire */
    STORE_PLANT_BATCH_ID_REUSED,            /* a batch is prepared again after its `finish` */
    STORE_PLANT_GUESS_UNCHECKED,            /* a pass commits although a guessed reply was wrong */
    STORE_PLANT_RECOVERY_KEEPS_ERA,         /* a recovered coordinator reuses batch ids */
    STORE_PLANT_PREPARE_UNSEEN,             /* local reads don't wait for the keys of a pending `prepare` */
    STORE_PLANT_READ_SLOTS_UNLOCKED,        /* slots that a batch has only read are not locked */
    STORE_PLANT_FINISH_OWN_TIME,            /* finish applies the effects at its own time */
    STORE_PLANT_PREPARE_UNRESERVED,         /* a prepared batch reserves no memory */
    STORE_PLANT_EARLY_PASSES_BARRIER,       /* pipelined speculation overtakes a flush or an internal command */
    STORE_PLANT_EARLY_TOKENS,               /* pipelined speculation hands out fencing tokens */
    STORE_PLANT_EARLY_IDMP,                 /* pipelined speculation reads idempotency records */
    STORE_PLANT_EARLY_EXPIRY,               /* pipelined speculation expires overdue holds */
    STORE_PLANT_MERGE_ADOPT_EARLY,          /* shares are inherited before their origin is sealed */
    STORE_PLANT_TIER_UNVERIFIED,            /* a cold value is not compared with its stub's hash */
    STORE_PLANT_TIER_REUSED_EARLY           /* a flush frees segments of the scratch file that a snapshot needs */
};

#ifdef LOCKSTEP_PLANT
extern int store_plant;
#define STORE_PLANT(x) (store_plant == (int)(x))
#else
#define STORE_PLANT(x) (0)
#endif

#endif
