/* Inside store/: the functions that rows of commands.def name as `growth`. Each gives an upper bound of what a call
 * adds to store_memory, and notes how large it may make values. */
#ifndef LOCKSTEP_STORE_COMMANDS_GROWTH_H
#define LOCKSTEP_STORE_COMMANDS_GROWTH_H

#include "store/growth.h"

uint64_t growth_append(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_item_append(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_arrive(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_autoclaim(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_bitfield(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* BF.RESERVE, BF.ADD, BF.MADD and BF.INSERT; BF.LOADCHUNK. */
uint64_t growth_bloom(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_bloom_chunk(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_claim(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_copy(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* MSETEX: pairs from argv[2] on, which may get deadlines. */
uint64_t growth_counted_pairs(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_deadline(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_deliver(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_element(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* XADD. */
uint64_t growth_entry(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* XCFGSET and XIDMPRECORD. */
uint64_t growth_producers(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* IDMP and CHECK: the wrapped command, and the idempotency record. */
uint64_t growth_guarded(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_idmp_records(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_idmp_record(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_move(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* LEDGER.CONSUMER, IMPORT, REPLAY and SEND, and the other commands that add to a ledger. */
uint64_t growth_ledger_consumer(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_ledger_import(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_ledger_replay(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_ledger_send(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_ledger(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* Commands that may add one element with a number to a collection. */
uint64_t growth_field_real(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* Commands that set hash fields with expiry times. */
uint64_t growth_fields(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_hyperloglog(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* PFDEBUG, which may write argv[2] at full length. */
uint64_t growth_hyperloglog_debug(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_group(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* INCREX: stores a number in the key argv[1], perhaps with an expiry time. */
uint64_t growth_increx(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_longest(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_pairs(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_real(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_result(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* lockstep.slots expect: the bytes that the slot migration will bring. */
uint64_t growth_slots(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* SORT with STORE. */
uint64_t growth_sort(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_union(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* RESTORE: a value in the RDB format in argv[3]. */
uint64_t growth_restore(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_rename(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* As growth_union. Scores may take more bytes than before. */
uint64_t growth_scores(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* Members of a geographic set, perhaps with distances as scores: GEOSEARCHSTORE and GEORADIUS. */
uint64_t growth_radius(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_search(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_setbit(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_setrange(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_stage(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_swapdb(struct store_growth *growth, const struct iovec *argv, unsigned argc);

/* --- For such functions in other files ---------------------------------------------------------------------------- */

struct key;
/* Returns the key as it is before the pending writes, or NULL. Sets `*is_unknown` if the key can't be read now, or if a
 * pending write may replace its value by that of another key. */
const struct key *growth_key(const struct store_growth *growth, struct iovec name, bool *is_unknown);
/* The most bytes that the value has after the pending writes. */
uint64_t growth_most(const struct store_growth *growth, struct iovec name);
/* Notes that the value grows by at most `more` bytes. Returns the bound of the call, which may create the key. */
uint64_t growth_add(struct store_growth *growth, struct iovec name, uint64_t more);
/* As growth_add, for a rough bound (store/growth.h). */
uint64_t growth_add_rough(struct store_growth *growth, struct iovec name, uint64_t more);
/* Two numbers that a type can store for a key while writes to it are pending; otherwise 0. They only ever rise. */
struct growth_note {
    uint64_t first, second;
};
struct growth_note growth_note_of(const struct store_growth *growth, struct iovec name);
void growth_note_keep(struct store_growth *growth, struct iovec name, struct growth_note note);

#endif
