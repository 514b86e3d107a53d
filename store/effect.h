/* Describes a key's change as a value or a command, for consumers that keep a copy elsewhere, such as in another Redis.
 * Only an observer (struct store_observer) may call this, from its `changed` callback. Knows nothing of files and
 * protocols. */
#ifndef LOCKSTEP_STORE_EFFECT_H
#define LOCKSTEP_STORE_EFFECT_H

#include "store/store.h"

enum store_effect_kind {
    STORE_EFFECT_NONE,     /* there is nothing to replay, or the key was removed */
    STORE_EFFECT_VALUE,    /* the key is a string, and has this value and deadline now */
    STORE_EFFECT_COMMAND,  /* this command does the same to an equal key, on any Redis from version 7.0 on */
    STORE_EFFECT_TOO_LARGE /* the value is too large to include: the consumer must read the key */
};

#define STORE_EFFECT_ARGS 8u

/* Everything is borrowed from the store and from this struct, which must not be moved. */
struct store_effect {
    enum store_effect_kind kind;
    struct iovec value;
    /* The command's arguments: `head`, followed by `tail`. */
    struct iovec head[STORE_EFFECT_ARGS];
    unsigned n_head;
    const struct iovec *tail;
    unsigned n_tail;
    /* private */
    char numbers[3][48];
    void *payload;
};

/* Describes a string of up to `value_bytes_max` as a value, unless only a part of a string above 1 KB has changed.
 * Describes any other change as a command. No effect is larger than `bytes_max`. Takes as long as copying the effect.
 * store_effect_fini must follow. */
void store_effect_of(const struct store_change *change, size_t value_bytes_max, size_t bytes_max,
                     struct store_effect *effect);
void store_effect_fini(struct store_effect *effect);

#endif
