#include "store/commands/popped.h"

#include <stdlib.h>
#include <string.h>

#include "store/entry/allocate.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"

void popped_begin(struct store *store)
{
    struct popped *popped = &store->running.popped;
    popped->len = 0;
    popped->n = 0;
    popped->is_full = false;
}

void popped_add(struct store *store, struct iovec member)
{
    struct popped *popped = &store->running.popped;
    const uint32_t len = (uint32_t)member.iov_len;
    if (store->merge != NULL) {
        merge_note_removed(store, member);
    }
    if (store->local.observers == NULL || popped->is_full) {
        return;
    }
    if (popped->len + sizeof len + len > POPPED_BYTES_MAX) {
        popped->is_full = true;
        return;
    }
    while (popped->capacity < popped->len + sizeof len + len) {
        popped->capacity = popped->capacity == 0 ? 256 : 2 * popped->capacity;
        popped->bytes = must_realloc(popped->bytes, popped->capacity);
    }
    memcpy(popped->bytes + popped->len, &len, sizeof len);
    memcpy(popped->bytes + popped->len + sizeof len, member.iov_base, len);
    popped->len += sizeof len + len;
    popped->n++;
}

bool popped_any(const struct store *store)
{
    return store->running.popped.n > 0 || store->running.popped.is_full;
}

struct iovec *popped_members(const struct store *store, unsigned *n)
{
    const struct popped *popped = &store->running.popped;
    struct iovec *members = popped->is_full ? NULL : malloc((popped->n + 1) * sizeof *members);
    const uint8_t *at = popped->bytes;
    if (members == NULL) {
        return NULL;
    }
    for (unsigned i = 0; i < popped->n; i++) {
        uint32_t len;
        memcpy(&len, at, sizeof len);
        members[i] = (struct iovec){.iov_base = (void *)(uintptr_t)(at + sizeof len), .iov_len = len};
        at += sizeof len + len;
    }
    *n = popped->n;
    return members;
}
