#include "store/slot_set.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

bool slot_set_put(struct slot_set *set, unsigned first, unsigned end, bool is_member)
{
    bool has_changed = false;

    assert(end <= KEY_SLOTS);
    for (unsigned slot = first; slot < end; slot = (slot / 64 + 1) * 64) {
        const uint64_t below_end = slot / 64 < end / 64 ? UINT64_MAX : (UINT64_C(1) << end % 64) - 1;
        const uint64_t mask = below_end & UINT64_MAX << slot % 64, old = set->words[slot / 64];
        set->words[slot / 64] = is_member ? old | mask : old & ~mask;
        has_changed = has_changed || set->words[slot / 64] != old;
    }
    return has_changed;
}

unsigned slot_set_next(const struct slot_set *set, unsigned from)
{
    for (unsigned slot = from; slot < KEY_SLOTS; slot = (slot / 64 + 1) * 64) {
        const uint64_t rest = set->words[slot / 64] >> slot % 64;
        if (rest != 0) {
            return slot + (unsigned)__builtin_ctzll(rest);
        }
    }
    return KEY_SLOTS;
}

unsigned slot_set_count(const struct slot_set *set)
{
    unsigned n = 0;

    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        n += (unsigned)__builtin_popcountll(set->words[i]);
    }
    return n;
}

bool slot_set_includes(const struct slot_set *outer, const struct slot_set *inner)
{
    uint64_t outside = 0;

    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        outside |= inner->words[i] & ~outer->words[i];
    }
    return outside == 0;
}

bool slot_set_next_range(const struct slot_set *set, unsigned from, unsigned *first, unsigned *last)
{
    unsigned slot = slot_set_next(set, from);

    if (slot >= KEY_SLOTS) {
        return false;
    }
    *first = slot;
    while (slot < KEY_SLOTS && slot_set_has(set, slot)) {
        slot += slot % 64 == 0 && set->words[slot / 64] == UINT64_MAX ? 64 : 1;
    }
    *last = slot - 1;
    return true;
}

size_t slot_set_format(const struct slot_set *set, char text[SLOT_SET_TEXT_MAX])
{
    size_t len = 0;
    unsigned first, last;

    text[0] = '\0';
    for (unsigned from = 0; slot_set_next_range(set, from, &first, &last); from = last + 1) {
        const char *comma = len > 0 ? "," : "";
        const size_t room = SLOT_SET_TEXT_MAX - len;
        len += (size_t)(first == last ? snprintf(text + len, room, "%s%u", comma, first)
                                      : snprintf(text + len, room, "%s%u-%u", comma, first, last));
        assert(len < SLOT_SET_TEXT_MAX);
    }
    return len;
}

static bool take_slot(struct iovec text, size_t *at, unsigned *slot)
{
    const char *bytes = text.iov_base;
    const size_t begin = *at;

    for (*slot = 0; *at < text.iov_len && bytes[*at] >= '0' && bytes[*at] <= '9' && *slot < KEY_SLOTS; (*at)++) {
        *slot = *slot * 10 + (unsigned)(bytes[*at] - '0');
    }
    return *at > begin && *slot < KEY_SLOTS;
}

static bool take_sign(struct iovec text, size_t *at, char sign)
{
    const bool is_there = *at < text.iov_len && ((const char *)text.iov_base)[*at] == sign;

    *at += is_there;
    return is_there;
}

bool slot_set_parse(struct slot_set *set, struct iovec text)
{
    size_t at = 0;
    unsigned first, last;

    *set = (struct slot_set){0};
    if (text.iov_len == 0) {
        return true;
    }
    do {
        if (!take_slot(text, &at, &first)) {
            return false;
        }
        last = first;
        if (take_sign(text, &at, '-') && (!take_slot(text, &at, &last) || last < first)) {
            return false;
        }
        (void)slot_set_put(set, first, last + 1, true);
    } while (take_sign(text, &at, ','));
    return at == text.iov_len;
}

unsigned slot_set_first_common(const struct slot_set *a, const struct slot_set *b)
{
    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        const uint64_t both = a->words[i] & b->words[i];
        if (both != 0) {
            return 64 * i + (unsigned)__builtin_ctzll(both);
        }
    }
    return KEY_SLOTS;
}

size_t slot_set_encode(const struct slot_set *set, uint8_t to[sizeof(struct slot_set)])
{
    size_t len = 0;

    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        for (uint64_t word = set->words[i]; word != 0 && len < sizeof *set; word &= word - 1) {
            const uint16_t slot = (uint16_t)(64 * i + (unsigned)__builtin_ctzll(word));
            memcpy(to + len, &slot, sizeof slot);
            len += sizeof slot;
        }
    }
    if (len == sizeof *set) {
        memcpy(to, set, len);
    }
    return len;
}

bool slot_set_decode(struct slot_set *set, struct iovec bytes)
{
    if (bytes.iov_len == sizeof *set) {
        memcpy(set, bytes.iov_base, sizeof *set);
        return true;
    }
    bool ok = bytes.iov_len < sizeof *set && bytes.iov_len % 2 == 0;
    for (size_t at = 0; ok && at < bytes.iov_len; at += 2) {
        uint16_t slot;
        memcpy(&slot, (const uint8_t *)bytes.iov_base + at, sizeof slot);
        ok = slot < KEY_SLOTS;
        slot_set_add(set, slot % KEY_SLOTS);
    }
    return ok;
}
