/* Inside the executor: writes the request ids of a batch's writes into its log entry (store/request_ids.h). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_REQUEST_IDS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_REQUEST_IDS_H

#include "cmd/lockstepd/executor/writes/batch.h"

/* Number the writes of this node's clients, and add all request ids to the entry `*data`, as
 * store_entry_add_request_ids does. */
size_t request_ids_add_to_batch(struct exec_batch *batch, void **data, size_t len) __attribute__((warn_unused_result));

#endif
