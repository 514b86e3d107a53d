/* A set of hash slots, and its text: ranges such as "0-99,512,8192-16383". Pure. */
#ifndef LOCKSTEP_STORE_SLOT_SET_H
#define LOCKSTEP_STORE_SLOT_SET_H

#include <stdbool.h>
#include <sys/uio.h>

#include "store/keyslot.h"

/* No slot adds more than "16383," to the text, and at most two of three slots add anything. */
#define SLOT_SET_TEXT_MAX (KEY_SLOTS * 4u + 8u)

/* A zeroed set is empty. */
struct slot_set {
    uint64_t words[KEY_SLOTS / 64];
};

static inline bool slot_set_has(const struct slot_set *set, unsigned slot)
{
    return (set->words[slot / 64] >> (slot % 64) & 1) != 0;
}

static inline void slot_set_add(struct slot_set *set, unsigned slot)
{
    set->words[slot / 64] |= (uint64_t)1 << (slot % 64);
}

static inline void slot_set_remove(struct slot_set *set, unsigned slot)
{
    set->words[slot / 64] &= ~((uint64_t)1 << (slot % 64));
}

static inline void slot_set_add_all(struct slot_set *restrict set, const struct slot_set *restrict more)
{
    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        set->words[i] |= more->words[i];
    }
}

/* Returns the first slot that is in both sets, or KEY_SLOTS. */
unsigned slot_set_first_common(const struct slot_set *a, const struct slot_set *b);
/* Encodes the set as a list of 16-bit slots, or as the bitmap if that is not longer. Returns the length. */
size_t slot_set_encode(const struct slot_set *set, uint8_t to[sizeof(struct slot_set)]);
/* Decodes the binary form into `set`, which must be empty. Returns false if the bytes are malformed. */
bool slot_set_decode(struct slot_set *set, struct iovec bytes) __attribute__((warn_unused_result));
/* Adds or removes the slots from `first` up to, but without, `end`. Returns true if the set has changed. */
bool slot_set_put(struct slot_set *set, unsigned first, unsigned end, bool is_member);
/* Returns the first member that is at least `from`, or KEY_SLOTS. */
unsigned slot_set_next(const struct slot_set *set, unsigned from);
unsigned slot_set_count(const struct slot_set *set);
bool slot_set_includes(const struct slot_set *outer, const struct slot_set *inner);
/* Finds the first range that begins at `from` or later; `*last` is inclusive. Returns false if there is none. */
bool slot_set_next_range(const struct slot_set *set, unsigned from, unsigned *first, unsigned *last);
/* Formats the set as NUL-terminated text, which is "" for the empty set. Returns the length. */
size_t slot_set_format(const struct slot_set *set, char text[SLOT_SET_TEXT_MAX]);
/* Parses ranges, which may overlap and stand in any order. Returns false if the text is malformed. */
bool slot_set_parse(struct slot_set *set, struct iovec text) __attribute__((warn_unused_result));

#endif
