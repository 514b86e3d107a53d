/* `lockstep.vector [SUMS]`: what `lockstep check` needs to compare the merge groups of regions. */
#include "store/commands/call.h"
#include "store/merge.h"

/* All numbers are replied as RESP integers, which are signed, so the checksum loses its highest bit. */
void cmd_vector(struct store_call *call)
{
    struct store_merge_info info;
    struct store_merge_sums sums = {0};

    store_merge_info(call->store, &info);
    if (call->argc > 1 && info.origin != 0) {
        store_merge_sums(call->store, &sums);
    }
    reply_array(call, 5 + 2 * info.n_origins);
    reply_integer(call, info.origin);
    reply_integer(call, (int64_t)info.last_write);
    reply_integer(call, info.n_contexts);
    reply_integer(call, (int64_t)sums.keys);
    reply_integer(call, (int64_t)(sums.checksum & INT64_MAX));
    for (unsigned i = 0; i < info.n_origins; i++) {
        reply_integer(call, info.origins[i].origin);
        reply_integer(call, (int64_t)info.origins[i].timestamp);
    }
}
