#include "cmd/lockstep/repository/listing.h"

#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "cmd/files/entries.h"

void listing_add(struct listing *listing, struct listed file)
{
    if (listing->n == listing->capacity && !ARRAY_RESIZE(listing->at, listing->capacity, 2 * listing->n + 64)) {
        listing->is_incomplete = true;
        return;
    }
    listing->at[listing->n++] = file;
}

bool listing_sort(struct listing *listing)
{
    if (listing->n > 0) {
        qsort(listing->at, listing->n, sizeof *listing->at, index_compare);
    }
    return !listing->is_incomplete;
}

size_t listing_up_to(const struct listing *listing, uint64_t limit)
{
    size_t low = 0, high = listing->n;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (listing->at[middle].key <= limit) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

uint64_t listing_last(const struct listing *listing)
{
    return listing->n > 0 ? listing->at[listing->n - 1].key : 0;
}

const char *listing_timed_file(char file[STORAGE_FILE_MAX], const char *folder, uint64_t time_ms)
{
    (void)snprintf(file, STORAGE_FILE_MAX, "%s/%015" PRIu64 ".json", folder, time_ms);
    return file;
}

static void time_cb(void *ctx, const char *name, uint64_t stamp)
{
    const uint64_t time_ms = strtoull(name, NULL, 10);
    char file[STORAGE_FILE_MAX];

    if (time_ms != 0 && strcmp(listing_timed_file(file, "", time_ms) + 1, name) == 0) {
        listing_add(ctx, (struct listed){.key = time_ms, .stamp = stamp});
    }
}

bool listing_of_times(struct listing *listing, struct storage *s, const char *folder)
{
    return storage_list(s, folder, time_cb, listing) && (listing_sort(listing) || storage_fail(s, "out of memory"));
}
