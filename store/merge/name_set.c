#include "store/merge/name_set.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/arg.h"
#include "store/entry/allocate.h"

#define SLOTS_FIRST 32u
#define SLOTS_KEPT 8192u

void name_set_fini(struct name_set *names)
{
    free(names->at);
    free(names->slots);
    buffer_fini(&names->bytes);
    *names = (struct name_set){.seed = names->seed};
}

void name_set_clear(struct name_set *names)
{
    if (names->n_slots > SLOTS_KEPT) {
        name_set_fini(names);
    }
    while (names->n > 0) {
        names->slots[names->at[--names->n].slot] = 0;
    }
    buffer_clear(&names->bytes);
}

struct iovec name_set_at(const struct name_set *names, uint32_t i)
{
    return (struct iovec){.iov_base = names->bytes.data + names->at[i].at, .iov_len = names->at[i].len};
}

size_t name_set_bytes(const struct name_set *names)
{
    return names->bytes.len + names->n * sizeof *names->at;
}

/* The table slot that has the name, or that would get it. */
static uint32_t slot_of(const struct name_set *names, uint64_t hash, uint32_t group, struct iovec name)
{
    uint32_t slot = (uint32_t)hash & (names->n_slots - 1);
    for (; names->slots[slot] != 0; slot = (slot + 1) & (names->n_slots - 1)) {
        const uint32_t i = names->slots[slot] - 1;
        if (names->at[i].hash == hash && names->at[i].group == group && arg_equal(name_set_at(names, i), name)) {
            break;
        }
    }
    return slot;
}

static void grow(struct name_set *names)
{
    names->n_slots = names->n_slots == 0 ? SLOTS_FIRST : 2 * names->n_slots;
    free(names->slots);
    names->slots = must_calloc(names->n_slots, sizeof *names->slots);
    names->at = must_realloc(names->at, names->n_slots / 2 * sizeof *names->at);
    for (uint32_t i = 0; i < names->n; i++) {
        struct name *name = &names->at[i];
        name->slot = slot_of(names, name->hash, name->group, name_set_at(names, i));
        names->slots[name->slot] = i + 1;
    }
}

static uint64_t hash_of(const struct name_set *names, uint32_t group, struct iovec name)
{
    return XXH3_64bits_withSeed(name.iov_base, name.iov_len, names->seed + group);
}

uint32_t name_set_add(struct name_set *names, uint32_t group, struct iovec name)
{
    if (names->n >= names->n_slots / 2) {
        grow(names);
    }
    const uint64_t hash = hash_of(names, group, name);
    const uint32_t slot = slot_of(names, hash, group, name);
    if (names->slots[slot] == 0) {
        names->at[names->n++] =
            (struct name){.group = group, .slot = slot, .hash = hash, .at = names->bytes.len, .len = name.iov_len};
        names->slots[slot] = names->n;
        buffer_add(&names->bytes, name);
    }
    return names->slots[slot] - 1;
}

bool name_set_has(const struct name_set *names, uint32_t group, struct iovec name)
{
    return names->n > 0 && names->slots[slot_of(names, hash_of(names, group, name), group, name)] != 0;
}
