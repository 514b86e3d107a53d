/* Inside the Lockstep sink: whether the cluster suits the connector. */
#ifndef LOCKSTEP_SYNC_LOCKSTEP_SINK_H
#define LOCKSTEP_SYNC_LOCKSTEP_SINK_H

#include "cmd/sync/lockstep/link.h"

/* Sets `*is_spread` unless one transaction can cover the state and the keys of all templates. Invalidation uses no
 * transaction across shards. Returns SYNC_STOP if the keys are spread and the form (--as) needs one transaction. A
 * group that has only some keys of a template is not noticed before one of them is written. */
enum sync_status sink_find_layout(struct link *link, bool *is_spread);
/* Sets the advice for keys that got -CROSSSLOT. Always returns SYNC_STOP. */
enum sync_status sink_refuse_spread(struct sync *sync);
/* True if the reply means that the cluster is too old for the command. */
bool sink_is_unsupported(const struct reply_item *reply);
enum sync_status sink_check(struct sync *sync);

#endif
