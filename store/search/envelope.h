/* Inside store/search/: what surrounds the rows in the replies of FT.SEARCH and FT.AGGREGATE. `proto` is 2 or 3. */
#ifndef LOCKSTEP_STORE_SEARCH_ENVELOPE_H
#define LOCKSTEP_STORE_SEARCH_ENVELOPE_H

#include "store/reply.h"

/* Writes a labelled empty list, in RESP3 only. */
static inline void envelope_put_empty_list(struct store_reply *to, int proto, const char *label)
{
    if (proto > 2) {
        to->ops->status(to, label);
        to->ops->aggregate(to, STORE_ARRAY, 0);
    }
}

/* Begins a reply. The caller then writes `n` elements. */
static inline void envelope_open(struct store_reply *to, int proto, uint64_t total, size_t n)
{
    if (proto > 2) {
        to->ops->aggregate(to, STORE_MAP, 5);
        envelope_put_empty_list(to, proto, "attributes");
        to->ops->status(to, "format");
        to->ops->status(to, "STRING");
        to->ops->status(to, "results");
        to->ops->aggregate(to, STORE_ARRAY, n);
    } else {
        to->ops->aggregate(to, STORE_ARRAY, 1 + n);
        to->ops->integer(to, (int64_t)total);
    }
}

/* Begins a row of FT.AGGREGATE. The caller then writes the map of its properties, and the empty list "values". */
static inline void envelope_open_row(struct store_reply *to, int proto)
{
    if (proto > 2) {
        to->ops->aggregate(to, STORE_MAP, 2);
        to->ops->status(to, "extra_attributes");
    }
}

static inline void envelope_close(struct store_reply *to, int proto, uint64_t total)
{
    if (proto > 2) {
        to->ops->status(to, "total_results");
        to->ops->integer(to, (int64_t)total);
        envelope_put_empty_list(to, proto, "warning");
    }
}

#endif
