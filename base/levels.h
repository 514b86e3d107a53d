/* What each feature level brought (docs/GLOSSARY.md). A row holds from its level of the cluster on, unless it speaks of
 * the level that a node understands. Constants only. */
#ifndef LOCKSTEP_BASE_LEVELS_H
#define LOCKSTEP_BASE_LEVELS_H

/* The newest feature level whose commands and options the store knows. An entry of a higher level is one of a newer
 * version. */
#define STORE_LEVEL_MAX 12u

#define LEVEL_OLDEST 1u            /* A configuration or an entry that names no level has this one. */
#define LEVEL_FORWARDED_RECORDS 2u /* Forwarded requests travel as records. */
#define LEVEL_WATCHED_REMOVALS 2u  /* WATCH notices a key that was created and removed again. */
#define LEVEL_BUSY_NOTICES 3u      /* A busy leader sends WIRE_BUSY. */
#define LEVEL_PLACEMENT 3u         /* A configuration entry may have a home. */
#define LEVEL_CONDITIONS 3u        /* Strings take other conditions than IFEQ (commands/strings/compare.h). */
#define LEVEL_DATABASES 3u         /* There are other databases than 0. */
#define LEVEL_TIMEOUT_CHANGES 4u   /* The election timeout can be changed. */
/* SORT counts what its patterns copy with 64 bits. RESTORE doesn't count names that the entries of a stream share. Old
 * texts of EVAL are removed to fit new texts of scripts. */
#define LEVEL_BOUNDS 5u
#define LEVEL_JOURNAL 6u /* A ledger records immediate transfers only in its journal. */
#define LEVEL_PICKS 6u   /* SPOP's picks depend on the key. */
#define LEVEL_CHUNKS 6u  /* The digest of a long string is a sum over its chunks. */
/* INCREX takes NX and XX. IDMP does not remember -NOLEDGER. A transaction with a condition on a key of the wrong type
 * gets -EXECABORT. A command that finds nothing to store ends the fill of an absent key. */
#define LEVEL_REFUSALS 7u

#define LEVEL_REPORTED_USES 8u  /* Followers report the keys that they read, in WIRE_USES. */
#define LEVEL_SCRIPT_NOTICES 8u /* All nodes know WIRE_SCRIPT. */
#define LEVEL_SHARED_MEMORY 8u  /* All groups of a node share one memory budget. */
#define LEVEL_REALS 8u          /* `long double` is rounded to 64 bits on every processor. */
#define LEVEL_STREAMS 8u        /* Streams behave as in Redis 8.8, and no longer as in Redis 7.0. */
/* Commands take NOVALUES, NOSCORES, BITOP DIFF, DIFF1, ANDOR and ONE, BITCOUNT without an end, AGGREGATE COUNT and
 * BYPOLYGON. */
#define LEVEL_OPTIONS 8u
#define LEVEL_MERGE 8u               /* There are merge groups. */
#define LEVEL_PARTS 8u               /* Entries may be logged in parts. */
#define LEVEL_REQUEST_IDS 8u         /* Entries may have request ids. */
#define LEVEL_BLOCKING_IN_SCRIPTS 8u /* Blocking commands reply at once in a script, and are not refused. */
#define LEVEL_SCRIPT_USE 8u          /* The use of a script's text is logged (store/script/texts.h). */
#define LEVEL_SHARDS 8u              /* There are shards. */

#define LEVEL_SHARDED_GROUPS 9u  /* A sharded cluster takes new groups: nodes call a group by its name. */
#define LEVEL_SHARDED_MERGE 9u   /* A sharded cluster takes merge groups and merge prefixes. */
#define LEVEL_REGION_NAMES 9u    /* A cluster without regions can be given the name of its region. */
#define LEVEL_OVERVIEW 9u        /* A node that understands this level has LOCKSTEP OVERVIEW. */
#define LEVEL_MOVE_INQUIRY 9u    /* Every target of a move polls its source. */
#define LEVEL_WITHOUT_PROFILE 9u /* A node that understands no higher level knows no challenge (join/profile.h). */
#define LEVEL_SEALED_SHARDS 9u   /* A shard's leader stops logging messages before the shard is retired. */
#define LEVEL_CLUSTER_TIME 9u    /* Nodes that understand this level exchange MESSAGE_TIME. */
#define LEVEL_REPLACEMENT 9u     /* A configuration entry may record the replacement of a member. */
#define LEVEL_SORT_REMEDY 9u     /* SORT's error names a remedy. IDMP stores errors, so texts have levels. */
#define LEVEL_LOCAL_PATTERNS 9u  /* A group accepts SORT patterns that refer only to its own keys. */
#define LEVEL_ZSCAN_LOOKUPS 9u   /* ZSCAN may find members by their hashes, which changes its order. */
#define LEVEL_POLLS 9u           /* A consumer that asks for entries and gets none counts as seen. */
/* Trimming with ACKED skips pending entries by a search. That trusts the highest deleted id, which XSETID can lower, so
 * it may keep entries that older versions trim. */
#define LEVEL_SEARCHED_RUNS 9u
#define LEVEL_CONVERSION 9u     /* A prefix can migrate with its keys (store/conversion.h). */
#define LEVEL_RETENTION 9u      /* Ledgers have retention, META, AMOUNTS, WITHSTATUS and WITHBALANCES. */
#define LEVEL_DOCUMENTS 9u      /* There are JSON documents, Bloom filters and indexes. */
#define LEVEL_LOTS 9u           /* Bounded counters have lots (store/merge/bounded/lots.h). */
#define LEVEL_INCARNATIONS 9u   /* Merged keys have incarnations (store/merge/cells/incarnation.h). */
#define LEVEL_BOUNDED_IDMP 9u   /* Bounded counters take IDMP. */
#define LEVEL_KEPT_REVISIONS 9u /* `follow` keeps the revisions of received prefixes. */
#define LEVEL_PREPARED 9u       /* Shards prepare batches, for transactions across shards. */
#define LEVEL_RECOVERY 9u       /* A lost shard can be recovered (store/recovery.h). */
#define LEVEL_TOGETHER 9u       /* Keys with given prefixes stay together (store/together.h). */

#define LEVEL_TIMED_REQUESTS 10u /* All nodes know wire_request.is_timed. */
#define LEVEL_JOBS 10u           /* The cluster stores and runs jobs. */
#define LEVEL_HISTORY 10u        /* A group has a history id. */
#define LEVEL_RELEASE 10u        /* A read-only batch takes no locks. */
/* A ledger with KEEP has a chain, and TIMEDIDS covers refusals, captures and spellings. */
#define LEVEL_CHAIN 10u
#define LEVEL_COMPRESSION 10u /* Strings may be compressed. */
/* Shards report lifespans, and a batch across shards counts TTLs from the coordinator's time. */
#define LEVEL_LIFESPANS 10u
/* A record first expires all that is overdue in the keys that it names or watches. */
#define LEVEL_OVERDUE 10u
#define LEVEL_ALIASES 10u       /* Indexes have aliases, and can be altered. */
#define LEVEL_SETTINGS_WHEN 10u /* The command for settings has `remove` and `bound`. */
#define LEVEL_CHECKSUMS 10u     /* Effects carry the checksum of their replies in speculation. */
#define LEVEL_REGEX 10u         /* JSON paths have `=~`. */

#define LEVEL_DIGESTS 11u        /* A node that understands this level gives its log's digests to backups. */
#define LEVEL_USER_DATABASES 11u /* A user may be limited to databases. Older nodes would lock it out. */
#define LEVEL_HUNG_UP 11u        /* All nodes know WIRE_HUNG_UP. */
#define LEVEL_SCRATCH_PHASES 11u /* A reply's phases may have the long form (`has_scratch` in wire.h). */
#define LEVEL_RESTART_JOBS 11u   /* Leaders run the job of a rolling restart. */
#define LEVEL_HEALTH 11u         /* Nodes that understand this level exchange health reports. */
#define LEVEL_EXCHANGE 11u       /* Nodes that understand this level know consensus/repair/exchange.h. */
/* Apply neither evicts a key of a protected database, nor swaps one with an evictable database. */
#define LEVEL_DATABASE_RULES 11u
#define LEVEL_REPLAY 11u       /* LEDGER.REPLAY has TRY, and dates an appended transfer by its timed id. */
#define LEVEL_ITEMS 11u        /* There are Memcached's items: their commands, and strings with flags. */
#define LEVEL_VECTOR_TYPES 11u /* There are vectors of 16 and 64 bits, and STORE_ALTER_FITS_COMMAND. */
#define LEVEL_CURSORS 11u      /* Queries have packed parts and cursors. */

#define LEVEL_ELASTIC 12u   /* All nodes can read `shard-balance elastic`. */
#define LEVEL_INHERITED 12u /* Nodes inherit the cluster's settings. */
/* Once all shards have this level, idle links and tunnels close, and gossip has only changed owners. */
#define LEVEL_IDLE_LINKS 12u
#define LEVEL_RELAY_STANDBY 12u /* All nodes know RELAY_STANDBY and RELAY_CONFIRM. */
#define LEVEL_HOST_JOBS 12u     /* Leaders keep `struct job_sweep` in a job's record. */
#define LEVEL_POOL 12u          /* The cluster knows hosts, and has a pool of nodes. */
#define LEVEL_DROPS 12u         /* An entry can be dropped (consensus/entries/drops.h). */
#define LEVEL_STOP_PERMITS 12u  /* Nodes that understand this level know the flag of consensus/health/stop.h. */
#define LEVEL_LOSS 12u          /* Nodes that understand this level accept a vote floor from their leader. */
#define LEVEL_ITEM_REMOVAL 12u  /* Commands on items take REFUSED. */
#define LEVEL_TERMS 12u         /* Ledgers have the terms of entries, reversals, and suspension. */
#define LEVEL_ONE_SHOT 12u      /* Any shard coordinates one-shot batches. */
#define LEVEL_WIDE_STUBS 12u    /* Tiering spills large collections, deadlines of fields, and long strings. */
#define LEVEL_OWNED_DIGEST 12u  /* STORE_OWNED_COMMAND takes DIGEST. */
#define LEVEL_ALTER_EVICTS 12u  /* STORE_ALTER_FITS_COMMAND allows for eviction. */
#define LEVEL_NOTICES 12u       /* Leaders acknowledge the notices of other groups (limits/growth_notices.h). */
#define LEVEL_PEAKS 12u         /* An entry says how much memory its commands took in the speculation. */
#define LEVEL_TENANTS 12u       /* Scripts and idempotency records are charged to tenants (store/tenants.h). */

#endif
