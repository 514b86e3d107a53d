/* Inside store/: the functions that rows of commands.def name as `growth`. Each returns the call's part of
 * store_growth.bytes, and adds to the other results itself. */
#ifndef LOCKSTEP_STORE_COMMANDS_GROWTH_H
#define LOCKSTEP_STORE_COMMANDS_GROWTH_H

#include "store/growth.h"

typedef uint64_t growth_rule(struct store_growth *growth, const struct iovec *argv, unsigned argc);

/* This rule is right for every write. The others save the cost of measuring. */
growth_rule growth_unbounded;

/* Strings */
growth_rule growth_append, growth_bitfield, growth_counted_pairs, growth_hyperloglog, growth_hyperloglog_merge,
    growth_item_append, growth_pairs, growth_real, growth_setbit, growth_setrange;
/* Keys of any type, and collections */
growth_rule growth_bloom, growth_bloom_chunk, growth_deadline, growth_element, growth_field_real, growth_fields,
    growth_move, growth_rename, growth_restore;
/* Streams */
growth_rule growth_autoclaim, growth_claim, growth_deliver, growth_entry, growth_group, growth_producers;
/* JSON documents */
growth_rule growth_json_items, growth_json_merge, growth_json_mset, growth_json_removal, growth_json_set;
/* Ledgers */
growth_rule growth_ledger, growth_ledger_consumer, growth_ledger_import, growth_ledger_replay, growth_ledger_send;
/* IDMP and CHECK, and the commands of nodes */
growth_rule growth_arrive, growth_guarded, growth_idmp_record, growth_idmp_records, growth_slots, growth_stage;

/* A rule calls this if the collection `name` may grow too large to be spilled. */
void growth_may_pin(struct store_growth *growth, struct iovec name);
/* True for a read of so many keys that their cold values might not fit into a node's working memory. */
bool growth_reads_many(const struct store *store, const struct store_request *command);

#endif
