/* Migrates a prefix that has keys to another group or to the merge groups, while clients write to it
 * (docs/internals/CONVERSION.md). The group that owns the prefix is the *giver*, and its leader in the first shard
 * coordinates. An attempt exists only in that process. Whoever leads later cleans up after a failed one. Loop thread
 * only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_CONVERSION_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_CONVERSION_H

#include "cmd/lockstepd/node/shards/shards.h"
#include "store/conversion.h"

/* Attaches this module to the group's `shards`, which owns and frees it. Returns false if memory runs out. */
bool conversion_attach(struct shards *shards);
struct conversion *conversion_of(const struct shards *shards);

/* A request is borrowed until the call returns. */
struct conversion_request {
    struct iovec prefix;
    const char *to;   /* the name of a group, or the word for the rules of a merge prefix (store/merge.h) */
    bool only_checks; /* only check whether the keys can be merged */
};

/* Starts a conversion, unless the same one is running. This node must lead. Returns NULL, or a static error. */
const char *conversion_start(struct conversion *conversion, const struct conversion_request *request);
/* True if this request is running, or has just ended with an outcome that nobody has fetched yet. */
bool conversion_knows(const struct conversion *conversion, const struct conversion_request *request);
/* Returns true if the request has ended; `text` is then its error, or "". Otherwise `text` describes its progress. */
bool conversion_take_outcome(struct conversion *conversion, const struct conversion_request *request,
                             char text[STORE_CONVERSION_ERROR_MAX]);
/* True if a group of this node may have hidden keys under the prefix, which must then not be reassigned. */
bool conversion_blocks(struct node *node, struct iovec prefix);

#endif
