#include "cmd/lockstepd/node/merge/merge_memory.h"

bool merge_memory_overflows(const struct merge_memory *memory, bool did_overflow, struct merge_load *groups, unsigned n)
{
    uint64_t total = 0;
    unsigned next = n; /* the group that may keep applying its log */

    for (unsigned i = n; i-- > 0;) {
        total += groups[i].bytes;
        next = memory->safe_bytes != 0 && groups[i].bytes > memory->fatal_bytes ? i : next;
    }
    const uint64_t excess = next < n ? groups[next].bytes - memory->safe_bytes : 1;
    const bool is_full = next < n && total / n > memory->safe_bytes;
    for (unsigned i = 1; i < n && next == n && did_overflow; i++) {
        next = groups[i].has_backlog ? i : n;
    }
    for (unsigned i = 1; i < n; i++) {
        groups[i].missing_bytes = next < n && (i != next || is_full) ? excess : 0;
    }
    return next < n;
}
