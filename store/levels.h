/* The feature levels of the store (docs/GLOSSARY.md). A feature with a header of its own defines its level there.
 * Constants only. */
#ifndef LOCKSTEP_STORE_LEVELS_H
#define LOCKSTEP_STORE_LEVELS_H

/* The newest feature level whose commands and options the store knows. An entry of a higher level is one of a newer
 * version. Entries that were written before there were levels are of level 1. */
#define STORE_LEVEL_MAX 12u
/* The level that brought databases other than 0. */
#define STORE_LEVEL_DATABASES 3u
/* From this level on
 * - SORT counts what its patterns copy with 64 bits;
 * - RESTORE doesn't count names that the entries of a stream share;
 * - old texts of EVAL make room for new texts of scripts. */
#define STORE_LEVEL_BOUNDS 5u
/* From this level on, a ledger records immediate transfers only in its journal (ledger_record.h). */
#define STORE_LEVEL_JOURNAL 6u
/* The level from which SPOP's picks depend on the key. */
#define STORE_LEVEL_PICKS 6u
/* The level from which digests of long strings are sums over their chunks (store/keyspace/digest/chunks.h). */
#define STORE_LEVEL_CHUNKS 6u
/* From this level on
 * - INCREX takes NX and XX;
 * - IDMP does not remember -NOLEDGER;
 * - a transaction with a condition on a key of the wrong type gets -EXECABORT;
 * - a command that would store something, and finds nothing to store, ends the fill of an absent key. */
#define STORE_LEVEL_REFUSALS 7u
/* From this level on, streams behave as in Redis 8.8. Below it, they behave as in Redis 7.0. */
#define STORE_LEVEL_STREAMS 8u
/* The level that brought these options: NOVALUES, NOSCORES, BITOP DIFF, DIFF1, ANDOR and ONE, BITCOUNT without an end,
 * AGGREGATE COUNT and BYPOLYGON. */
#define STORE_LEVEL_OPTIONS 8u
/* The level that brought the retention of ledgers, and their options META, AMOUNTS, WITHSTATUS and WITHBALANCES. */
#define STORE_LEVEL_RETENTION 9u
/* The level that brought JSON documents, Bloom filters and indexes. */
#define STORE_LEVEL_DOCUMENTS 9u
/* The level that brought compressed strings (store/value/compressed.h). */
#define STORE_LEVEL_COMPRESSION 10u
/* From this level on, LEDGER.REPLAY has the change TRY, and dates an appended transfer by its timed id. */
#define STORE_LEVEL_REPLAY 11u
/* The level that brought Memcached's items: their commands (store/item.h), and strings with flags. */
#define STORE_LEVEL_ITEMS 11u
/* The level that brought the terms of a ledger's entries (ledger_journal.h), reversals, and suspended ledgers. */
#define STORE_LEVEL_TERMS 12u
/* From this level on, any shard coordinates one-shot batches (store/prepared.h). */
#define STORE_LEVEL_ONE_SHOT 12u
/* From this level on, tiering can spill large collections, deadlines of fields, and long strings (tier/stub.h). */
#define STORE_LEVEL_WIDE_STUBS 12u

#endif
