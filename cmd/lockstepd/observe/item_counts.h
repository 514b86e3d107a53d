/* The results of the requests that this node's Memcached port has answered, for `stats`. Types only. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_ITEM_COUNTS_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_ITEM_COUNTS_H

#include "store/item.h"

enum item_counted {
    ITEM_COUNTED_OTHER,
    ITEM_COUNTED_SET, /* all requests that store a value, unless they have a CAS value */
    ITEM_COUNTED_CAS,
    ITEM_COUNTED_DELETE,
    ITEM_COUNTED_INCR,
    ITEM_COUNTED_DECR,
    ITEM_COUNTED_TOUCH,
    ITEM_COUNTED_KINDS
};

struct item_counts {
    uint64_t results[ITEM_COUNTED_KINDS][ITEM_RESULTS];
};

#endif
