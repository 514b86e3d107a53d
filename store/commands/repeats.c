#include "store/commands/repeats.h"

#include <stdlib.h>

#include "store/entry/allocate.h"
#include "store/keyspace/keyspace.h"

/* A hash table of the keys named so far. Its size is a power of two, and at least twice the number of names. */
struct seen {
    const struct key **keys;
    size_t mask;
};

/* Adds a key to the table. Returns false if it was there already. */
static bool seen_add(const struct seen *seen, const struct key *key)
{
    size_t at = ((uintptr_t)key * UINT64_C(0x9e3779b97f4a7c15)) >> 32 & seen->mask;
    while (seen->keys[at] != NULL && seen->keys[at] != key) {
        at = (at + 1) & seen->mask;
    }
    const bool is_new = seen->keys[at] == NULL;
    seen->keys[at] = key;
    return is_new;
}

static uint64_t repeated_bytes(const struct store_call *call, unsigned first, unsigned n, const struct seen *seen)
{
    uint64_t repeated = 0;
    for (unsigned i = first; i < first + n; i++) {
        const struct key *key = keyspace_find_source(call->store, call->argv[i]);
        if (key != NULL && !seen_add(seen, key)) {
            repeated += key_value_bytes(key);
        }
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    return repeated;
}

bool repeats_ok(struct store_call *call, unsigned first, unsigned n)
{
    struct seen seen = {.mask = 2 * REPEATS_FREE - 1};
    if (n <= REPEATS_FREE) {
        return true;
    }
    while (seen.mask < 2 * (size_t)n) {
        seen.mask = 2 * seen.mask + 1;
    }
    seen.keys = must_calloc(seen.mask + 1, sizeof *seen.keys);
    const uint64_t repeated = repeated_bytes(call, first, n, &seen);
    free(seen.keys);
    if (repeated > REPEATS_BYTES_MAX) {
        reply_error(call, "ERR the same large keys are named again and again: name each of them once");
    }
    return repeated <= REPEATS_BYTES_MAX;
}
