/* Inside store/: the functions that rows of json.def name as `growth` (store/commands/growth.h). */
#ifndef LOCKSTEP_STORE_COMMANDS_JSON_GROWTH_H
#define LOCKSTEP_STORE_COMMANDS_JSON_GROWTH_H

#include "store/commands/growth.h"

uint64_t growth_json_set(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_json_mset(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_json_merge(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* JSON.ARRAPPEND and JSON.ARRINSERT. */
uint64_t growth_json_items(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* Commands that change a number or a boolean. */
uint64_t growth_json_scalar(struct store_growth *growth, const struct iovec *argv, unsigned argc);
uint64_t growth_json_string(struct store_growth *growth, const struct iovec *argv, unsigned argc);
/* Commands that only remove. They add no data, but their edit plan takes memory if there are many matches. */
uint64_t growth_json_removal(struct store_growth *growth, const struct iovec *argv, unsigned argc);

#endif
