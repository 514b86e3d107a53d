/* Gives a prefix that has keys to another group or to the merge groups, while clients write it
 * (docs/internals/CONVERSION.md). The leader of the group that owns the prefix, the *giver*, coordinates that in the
 * first shard. An attempt lives in its process. What a failed one leaves behind is cleaned up by whoever leads then.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_CONVERSION_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_CONVERSION_H

#include "cmd/lockstepd/node/shards/shards.h"
#include "store/conversion.h"

/* For the group of `shards`, which frees it. False: out of memory. */
bool conversion_attach(struct shards *shards);
struct conversion *conversion_of(const struct shards *shards);

/* Borrowed until return. */
struct conversion_request {
    struct iovec prefix;
    const char *to;   /* the name of a group, or the word for the rules of a merge prefix (store/merge.h) */
    bool only_checks; /* whether the keys can be merged */
};

/* This node leads the group. Does nothing if the same request is under way. Returns NULL, or a static error. */
const char *conversion_start(struct conversion *conversion, const struct conversion_request *request);
/* Is this request under way, or has it just ended with an outcome that nobody has taken? */
bool conversion_knows(const struct conversion *conversion, const struct conversion_request *request);
/* True: the request has ended, and `text` is its error, or "". False: `text` says how far it has come. */
bool conversion_take_outcome(struct conversion *conversion, const struct conversion_request *request,
                             char text[STORE_CONVERSION_ERROR_MAX]);
/* May a group of this node have hidden keys that begin with the prefix? Then it must not be given away. */
bool conversion_blocks(struct node *node, struct iovec prefix);

#endif
