/* Inside store/: a reply sink that passes everything on, and lets its owner pause in the middle of a large reply. */
#ifndef LOCKSTEP_STORE_SEARCH_PAUSING_H
#define LOCKSTEP_STORE_SEARCH_PAUSING_H

#include "store/reply.h"

struct pausing_reply {
    struct store_reply reply; /* the sink; must be the first member */
    /* private */
    struct store_reply *to;
    bool (*spend)(void *ctx, uint64_t ns);
    void *ctx;
    bool has_stopped;
};

/* Returns the sink, which takes only the kinds of elements that search results have. `spend` gets the estimated CPU
 * time of each element, and may pause. Once it returns false, nothing more is passed on. */
struct store_reply *pausing_reply_init(struct pausing_reply *pausing, struct store_reply *to,
                                       bool (*spend)(void *ctx, uint64_t ns), void *ctx);

#endif
