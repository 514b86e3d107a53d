/* Inside store/: the layout of one key in memory. Knows nothing of the table that finds it.
 *
 *   revision     6 bytes, little-endian
 *   info         1 byte: type (bits 0-2; KEY_LOCK is a string that LOCK has made), has a deadline (3), long name (4),
 *                width of the value length (5-6), large collection (7): the value is a pointer to its `struct large`
 *                (store/value/value.h). For a string, bit 7 means that it is in chunks (digest/chunks.h)
 *   name length  1 byte, or in the long form 4 bytes and a subtype: what to add to the type KEY_ESCAPE. Types that
 *                don't fit the three bits always have the long form, so the others don't pay for them. So does a
 *                stub (store/tier/stub.h), for which bit 7 of the subtype is set
 *   value length 1, 2 or 4 bytes
 *   deadline     8 bytes, KEYSPACE_NO_DEADLINE if only fields of the hash have one, and
 *   place        4 bytes, index in the expiry queue: both only if the key or a field has a deadline. A value
 *                above 64 KiB always has room for them, so that EXPIRE and PERSIST need not move it
 *   name, value
 *
 * Nothing is aligned: with short values, the size of the header dominates. */
#ifndef LOCKSTEP_STORE_KEYSPACE_KEY_H
#define LOCKSTEP_STORE_KEYSPACE_KEY_H

#include <string.h>

#include "store/keyspace/keyspace.h"

#define KEY_REVISION_MAX ((UINT64_C(1) << 48) - 1)
#define KEY_DEADLINE_BYTES 12u

/* The value of a flagged string ends with its flags, little-endian, which are never 0. */
#define KEY_FLAGS_BYTES 4u

enum { KEY_ESCAPE = KEYSPACE_LEDGER, KEY_LOCK = 7 };
/* Encoded strings: those whose stored value is not what clients see. */
enum { KEY_COMPRESSED = 64, KEY_FLAGGED, KEY_COMPRESSED_FLAGGED };
enum { KEY_TYPE_MASK = 7, KEY_HAS_DEADLINE = 8, KEY_LONG_NAME = 16, KEY_VALUE_WIDTH_SHIFT = 5, KEY_LARGE = 128 };
enum { KEY_SUBTYPE_AT = 4, KEY_LONG_NAME_BYTES = 5 };
enum { KEY_CHUNKED = KEY_LARGE };
enum { KEY_COLD = 256, KEY_SUBTYPE_COLD = 128, KEY_SUBTYPE_MASK = 127 };
enum { KEY_WIDEST = 2 }; /* the width of a value length of 4 bytes */

struct large;

struct key {
    uint8_t revision[6];
    uint8_t info;
    uint8_t rest[];
};

/* The decoded fields of a key's block. */
struct key_view {
    size_t name_len, value_len;
    uint8_t *deadline; /* followed by the queue index; meaningful if the key has a deadline */
    uint8_t *name;
    uint8_t *value;
    size_t bytes; /* the size of the whole block */
};

static inline uint32_t key_load32(const uint8_t *from)
{
    uint32_t value;
    memcpy(&value, from, sizeof value);
    return value;
}

static inline void key_view(const struct key *key, struct key_view *view)
{
    uint8_t *at = (uint8_t *)key + offsetof(struct key, rest);
    if (key->info & KEY_LONG_NAME) {
        view->name_len = key_load32(at);
        at += KEY_LONG_NAME_BYTES;
    } else {
        view->name_len = *at++;
    }
    unsigned width = key->info >> KEY_VALUE_WIDTH_SHIFT & 3;
    if (width == 0) {
        view->value_len = *at++;
    } else if (width == 1) {
        uint16_t len;
        memcpy(&len, at, sizeof len);
        view->value_len = len;
        at += 2;
    } else {
        view->value_len = key_load32(at);
        at += 4;
    }
    view->deadline = at;
    at += key->info & (KEY_HAS_DEADLINE | KEY_WIDEST << KEY_VALUE_WIDTH_SHIFT) ? KEY_DEADLINE_BYTES : 0;
    view->name = at;
    view->value = at + view->name_len;
    view->bytes = (size_t)(view->value - (uint8_t *)key) + view->value_len;
}

/* Returns the key's type, with locks and encoded strings distinguished from other strings. */
static inline unsigned key_type_exact(const struct key *key)
{
    const unsigned type = key->info & KEY_TYPE_MASK;
    return type == KEY_ESCAPE && (key->info & KEY_LONG_NAME) ? type + (key->rest[KEY_SUBTYPE_AT] & KEY_SUBTYPE_MASK)
                                                             : type;
}

static inline bool key_type_is_encoded(unsigned exact)
{
    return exact >= KEY_COMPRESSED && exact <= KEY_COMPRESSED_FLAGGED;
}

/* Read an encoded string through plain.h. */
static inline bool key_is_encoded(const struct key *key)
{
    return (key->info & KEY_LONG_NAME) && key_type_is_encoded(key_type_exact(key));
}

/* A compressed string has the format of store/value/compressed.h. */
static inline bool key_is_compressed(const struct key *key)
{
    return key_is_encoded(key) && key_type_exact(key) != KEY_FLAGGED;
}

static inline bool key_is_flagged(const struct key *key)
{
    return key_is_encoded(key) && key_type_exact(key) != KEY_COMPRESSED;
}

/* True for a stub: the value is in the scratch file, and the block holds its location instead. */
static inline bool key_is_cold(const struct key *key)
{
    return __builtin_expect((key->info & KEY_LONG_NAME) != 0, 0) && (key->rest[KEY_SUBTYPE_AT] & KEY_SUBTYPE_COLD) != 0;
}

/* Returns the `type` to pass to key_header_write for a block with this key's value. */
static inline unsigned key_block_type(const struct key *key)
{
    return key_type_exact(key) | (key->info & KEY_LARGE);
}

static inline bool key_type_is_string(unsigned exact)
{
    return exact == KEYSPACE_STRING || exact == KEY_LOCK || key_type_is_encoded(exact);
}

/* Here and below, `type` is an enum keyspace_type, with KEY_LARGE if the value is a pointer, or KEY_CHUNKED, and with
 * KEY_COLD for a stub. */
static inline bool key_has_long_form(unsigned type, size_t name_len)
{
    return name_len > UINT8_MAX || (type & ~(unsigned)(KEY_TYPE_MASK | KEY_LARGE)) != 0;
}

static inline unsigned key_value_width(size_t value_len)
{
    return value_len <= UINT8_MAX ? 0 : value_len <= UINT16_MAX ? 1 : KEY_WIDEST;
}

/* Returns the number of bytes before the name. */
static inline size_t key_header_bytes(unsigned type, size_t name_len, size_t value_len, bool has_deadline)
{
    return offsetof(struct key, rest) + (key_has_long_form(type, name_len) ? KEY_LONG_NAME_BYTES : 1u) +
           ((size_t)1 << key_value_width(value_len)) +
           (has_deadline || key_value_width(value_len) == KEY_WIDEST ? KEY_DEADLINE_BYTES : 0u);
}

static inline uint64_t key_revision_get(const struct key *key)
{
    uint16_t high;
    memcpy(&high, key->revision + 4, sizeof high);
    return key_load32(key->revision) | (uint64_t)high << 32;
}

static inline void key_revision_set(struct key *key, uint64_t revision)
{
    const uint32_t low = (uint32_t)revision;
    const uint16_t high = (uint16_t)(revision >> 32);
    memcpy(key->revision, &low, sizeof low);
    memcpy(key->revision + 4, &high, sizeof high);
}

static inline bool key_has_deadline(const struct key *key)
{
    return key->info & KEY_HAS_DEADLINE;
}

static inline uint32_t key_queue_index_get(const struct key *key)
{
    struct key_view view;
    key_view(key, &view);
    return key_load32(view.deadline + 8);
}

static inline void key_queue_index_set(struct key *key, uint32_t place)
{
    struct key_view view;
    key_view(key, &view);
    memcpy(view.deadline + 8, &place, sizeof place);
}

static inline uint64_t key_deadline_get(const struct key *key)
{
    if (!key_has_deadline(key)) {
        return KEYSPACE_NO_DEADLINE;
    }
    struct key_view view;
    key_view(key, &view);
    uint64_t deadline_ms;
    memcpy(&deadline_ms, view.deadline, sizeof deadline_ms);
    return deadline_ms;
}

static inline void key_deadline_set(struct key *key, uint64_t deadline_ms)
{
    struct key_view view;
    key_view(key, &view);
    memcpy(view.deadline, &deadline_ms, sizeof deadline_ms);
}

static inline bool key_name_is(const struct key *key, const void *name, size_t len)
{
    struct key_view view;
    key_view(key, &view);
    return view.name_len == len && memcmp(view.name, name, len) == 0;
}

/* Returns the tree of a large collection, or NULL for all other values. */
static inline struct large *key_large(const struct key *key)
{
    struct large *large = NULL;
    if ((key->info & KEY_LARGE) && (key->info & KEY_TYPE_MASK) != KEYSPACE_STRING) {
        struct key_view view;
        key_view(key, &view);
        memcpy(&large, view.value, sizeof large);
    }
    return large;
}

/* Write everything before the name. The lengths must be those of the block. */
static inline void key_header_write(struct key *key, unsigned type, size_t name_len, size_t value_len,
                                    bool has_deadline)
{
    unsigned width = key_value_width(value_len);
    uint8_t *at = key->rest;
    uint32_t len = (uint32_t)name_len;
    if (key_has_long_form(type, name_len)) {
        const unsigned exact = type & ~(unsigned)(KEY_LARGE | KEY_COLD);
        const unsigned subtype = exact > KEY_TYPE_MASK ? exact - KEY_ESCAPE : 0;
        memcpy(at, &len, 4);
        at[KEY_SUBTYPE_AT] = (uint8_t)(subtype | ((type & KEY_COLD) != 0 ? KEY_SUBTYPE_COLD : 0u));
        at += KEY_LONG_NAME_BYTES;
        type = (type - subtype) | KEY_LONG_NAME;
    } else {
        *at++ = (uint8_t)name_len;
    }
    key->info = (uint8_t)(type | (has_deadline ? KEY_HAS_DEADLINE : 0u) | width << KEY_VALUE_WIDTH_SHIFT);
    len = (uint32_t)value_len;
    if (width == 0) {
        *at = (uint8_t)value_len;
    } else if (width == 1) {
        uint16_t len16 = (uint16_t)value_len;
        memcpy(at, &len16, 2);
    } else {
        memcpy(at, &len, 4);
    }
}

#endif
