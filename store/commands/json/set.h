/* Inside store/: what a transaction across shards needs of JSON.MSET. */
#ifndef LOCKSTEP_STORE_COMMANDS_JSON_SET_H
#define LOCKSTEP_STORE_COMMANDS_JSON_SET_H

#include "store/commands/call.h"

/* Replies the error that the JSON.MSET would get, or nothing. Changes nothing. */
void json_mset_check(struct store_call *call);

#endif
