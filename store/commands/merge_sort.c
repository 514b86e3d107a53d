#include "store/commands/merge_sort.h"

#include <string.h>

#include "base/number.h"
#include "store/keyspace/keyspace.h"

/* Merges the sorted runs [at[0], at[1]) and [at[1], at[2]). */
static void merge(const struct merge_sort *by, char *to, const char *from, const size_t at[3])
{
    const size_t size = by->item_bytes;
    size_t a = at[0], b = at[1];
    for (size_t i = at[0]; i < at[2]; i++) {
        const bool first = b == at[2] || (a < at[1] && by->compare(by->ctx, from + a * size, from + b * size) <= 0);
        memcpy(to + i * size, from + (first ? a++ : b++) * size, size);
    }
}

bool merge_sort(struct store *store, void *arrays[2], size_t n, const struct merge_sort *by)
{
    for (size_t width = 1; width < n; width *= 2) {
        for (size_t i = 0; i < n; i += 2 * width) {
            const size_t at[3] = {i, min_u64(i + width, n), min_u64(i + 2 * width, n)};
            merge(by, arrays[1], arrays[0], at);
            if (store != NULL && !keyspace_should_continue(store, (at[2] - at[0]) * KEYSPACE_WORK_ELEMENT)) {
                return false;
            }
        }
        void *sorted = arrays[1];
        arrays[1] = arrays[0];
        arrays[0] = sorted;
    }
    return true;
}
