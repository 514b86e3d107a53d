/* Inside store/: the bytes of a snapshot stream (docs/internals/FORMATS.md, section Snapshot stream). Little-endian,
 * nothing aligned. */
#ifndef LOCKSTEP_STORE_SNAPSHOT_FORMAT_H
#define LOCKSTEP_STORE_SNAPSHOT_FORMAT_H

#include <assert.h>

#include "store/entry/format.h"
#include "store/keyspace/databases/database.h"
#include "store/keyspace/key.h"
#include "store/keyspace/memory.h"
#include "store/keyspace/digest/chunks.h"
#include "store/prefixes.h"
#include "store/script/texts.h"
#include "store/settings.h"

#define SNAPSHOT_MAGIC "LSTPKEYS"
#define SNAPSHOT_VERSION 8u
/* A dataset is written in the oldest version that can hold it, so that older programs can load it. Each older version
 * lacks more: version 7 one-shot batches, the terms of ledgers and the records of tenants, 6 all transactions across
 * shards, 5 slots and cells, 4 request ids and parts, 3 chunked strings, 2 prefixes, and 1 settings and removals.
 * Version 1 begins with the magic below, like the files that hold such streams, and has no number for the digest's
 * formula, which is 1. */
#define SNAPSHOT_MAGIC_1 "LSTPSNAP"
#define SNAPSHOT_HEADER_BYTES 72u
#define SNAPSHOT_RECORD_HEADER_BYTES 16u
#define SNAPSHOT_TRAILER_BYTES 24u
/* The size limit for name and value of a key that is written as a single record. */
#define SNAPSHOT_WHOLE_MAX 4096u
#define SNAPSHOT_RECORD_MAX (SNAPSHOT_RECORD_HEADER_BYTES + 8u + SNAPSHOT_WHOLE_MAX)
static_assert(SNAPSHOT_WHOLE_MAX >= MEMORY_SMALL_MAX, "small blocks are written as a whole");
static_assert(SNAPSHOT_WHOLE_MAX >= STORE_SETTING_NAME_MAX + STORE_SETTING_VALUE_MAX, "settings are, too");

enum snapshot_record_kind {
    SNAPSHOT_DATABASE = 0, /* how many keys a database other than 0 has */
    SNAPSHOT_KEY = 1,
    SNAPSHOT_LARGE = 2,
    SNAPSHOT_CHUNK = 3,
    SNAPSHOT_TRAILER = 4,
    SNAPSHOT_SETTING = 5, /* as SNAPSHOT_KEY, without a deadline */
    SNAPSHOT_REMOVALS = 6,
    SNAPSHOT_PREFIX = 7, /* as SNAPSHOT_SETTING, with a deadline if it is frozen */
    /* Encoded as kind 0, with a type of enum script_origin and SNAPSHOT_MORE. As SNAPSHOT_SETTING, but in chunks. */
    SNAPSHOT_SCRIPT = 8,
    SNAPSHOT_TOKENS = 16 /* encoded as SNAPSHOT_SCRIPT, with a type from SNAPSHOT_LAST_TOKEN on (tokens.h) */
};

/* Types of SNAPSHOT_TOKENS. */
#define SNAPSHOT_LAST_TOKEN 16u
#define SNAPSHOT_FILL 17u
#define SNAPSHOT_REQUEST_IDS 18u /* store/entry/request_id_table.h */
#define SNAPSHOT_PARTS 19u       /* store/entry/parts.h */

/* The table of slots, before all keys (store/slots/table.h). It is split into values of SNAPSHOT_WHOLE_MAX bytes, and a
 * shorter last one. */
#define SNAPSHOT_SLOTS 20u
#define SNAPSHOT_PREPARED 21u /* the prepared batches, after the table of slots (store/prepared/state.h) */
#define SNAPSHOT_ONE_SHOT 22u /* the head of a further prepared batch */
#define SNAPSHOT_MARKS 23u

/* A flag in the type of a script's record: further chunks of the text follow at once. */
#define SNAPSHOT_MORE 4u
/* The most bytes of a script's text in one record; names are short. */
#define SNAPSHOT_SCRIPT_CHUNK 3584u

struct snapshot_header {
    uint32_t version;
    uint32_t digest_formula; /* store_digest_formula */
    uint64_t revision, time_ms;
    uint64_t n_keys, n_deadlines;
    uint64_t logical_bytes;
    uint64_t digest; /* store_digest */
};

/* This flag in the type of SNAPSHOT_LARGE marks a large collection. Its chunks hold the name, the number of its
 * elements (8 bytes), and the elements as in runs (store/value/tree/packed.h). `value_len` is 0. */
#define SNAPSHOT_COLLECTION 8u

/* The type of SNAPSHOT_LARGE for a chunked string (store/keyspace/digest/chunks.h), written like other strings. */
#define SNAPSHOT_CHUNKED 8u

/* A flag in a key record's type: the key is in an internal database, whose number is stored minus STORE_DATABASES. */
#define SNAPSHOT_INTERNAL 16u

/* The decoded header of a record that holds a key (whole or large), a setting or a prefix. */
struct snapshot_record {
    enum snapshot_record_kind kind;
    unsigned type;     /* enum keyspace_type, store_setting_type or store_prefix_state; below 256 */
    unsigned database; /* below DATABASES_ALL */
    uint64_t revision;
    uint32_t name_len, value_len;
    bool has_deadline;
    uint64_t deadline_ms; /* the deadline, or KEYSPACE_NO_DEADLINE */
};

/* The first byte holds the kind in its bits 0 to 2, and bits 3 to 7 of the type. The second one holds bits 0 to 2 of
 * the type, whether there is a deadline, and the database. */
enum { SNAPSHOT_KIND_MASK = 7, SNAPSHOT_TYPE_LOW = 7, SNAPSHOT_HAS_DEADLINE = 8, SNAPSHOT_DATABASE_SHIFT = 4 };

static inline uint8_t *snapshot_record_encode(uint8_t *to, const struct snapshot_record *record)
{
    const unsigned type = record->type | (database_is_internal(record->database) ? SNAPSHOT_INTERNAL : 0u);
    const uint64_t first = ((uint64_t)record->kind & SNAPSHOT_KIND_MASK) | (type & ~(unsigned)SNAPSHOT_TYPE_LOW);
    const uint64_t second = (type & SNAPSHOT_TYPE_LOW) | (record->has_deadline ? SNAPSHOT_HAS_DEADLINE : 0u) |
                            record->database % STORE_DATABASES << SNAPSHOT_DATABASE_SHIFT;
    entry_store64(to, record->revision << 16 | second << 8 | first);
    to = entry_store32(entry_store32(to + 8, record->name_len), record->value_len);
    return record->has_deadline ? entry_store64(to, record->deadline_ms) : to;
}

/* Sets the database of a record that was encoded with database 0. */
static inline void snapshot_record_set_database(uint8_t *record, unsigned database)
{
    record[0] = (uint8_t)(record[0] | (database_is_internal(database) ? SNAPSHOT_INTERNAL : 0u));
    record[1] = (uint8_t)(record[1] | database % STORE_DATABASES << SNAPSHOT_DATABASE_SHIFT);
}

/* Returns the first 8 bytes of the record with the key count of a database other than 0. The databases of idempotency
 * records and of cells both have the number 0 there; that of cells has a 1 in the next byte. */
static inline uint64_t snapshot_database_header(unsigned database)
{
    return database_is_internal(database) ? (uint64_t)(database - STORE_DATABASES) << 16 | SNAPSHOT_DATABASE
                                          : (uint64_t)database << (8 + SNAPSHOT_DATABASE_SHIFT) | SNAPSHOT_DATABASE;
}

static inline enum snapshot_record_kind snapshot_kind(const uint8_t *from)
{
    const unsigned kind = from[0] & SNAPSHOT_KIND_MASK;
    const unsigned type = (from[0] & ~(unsigned)SNAPSHOT_KIND_MASK) | (from[1] & SNAPSHOT_TYPE_LOW);
    if (kind != SNAPSHOT_DATABASE || type == 0) {
        return (enum snapshot_record_kind)kind;
    }
    return type < SNAPSHOT_LAST_TOKEN ? SNAPSHOT_SCRIPT : SNAPSHOT_TOKENS;
}

/* Decodes a record's header, and its deadline if it has one. */
static inline void snapshot_record_decode(const uint8_t *from, struct snapshot_record *record)
{
    record->kind = snapshot_kind(from);
    record->type = (from[0] & ~(unsigned)SNAPSHOT_KIND_MASK) | (from[1] & SNAPSHOT_TYPE_LOW);
    record->database = from[1] >> SNAPSHOT_DATABASE_SHIFT;
    const bool is_key = record->kind == SNAPSHOT_KEY || record->kind == SNAPSHOT_LARGE;
    if (is_key && record->type / SNAPSHOT_INTERNAL == 1 && record->database < DATABASES_ALL - STORE_DATABASES) {
        record->type -= SNAPSHOT_INTERNAL;
        record->database += STORE_DATABASES;
    }
    record->revision = entry_load64(from) >> 16;
    record->name_len = entry_load32(from + 8);
    record->value_len = entry_load32(from + 12);
    record->has_deadline = from[1] & SNAPSHOT_HAS_DEADLINE;
    record->deadline_ms = record->has_deadline ? entry_load64(from + 16) : KEYSPACE_NO_DEADLINE;
}

static inline size_t snapshot_record_bytes(bool has_deadline)
{
    return SNAPSHOT_RECORD_HEADER_BYTES + (has_deadline ? 8u : 0u);
}

static inline void snapshot_record_of(struct snapshot_record *record, enum snapshot_record_kind kind,
                                      const struct key *key, const struct key_view *view)
{
    const bool is_other = key_large(key) != NULL || key_is_chunked(key);
    static_assert(SNAPSHOT_COLLECTION == SNAPSHOT_CHUNKED, "one bit, of collections and of strings");
    *record = (struct snapshot_record){.kind = kind,
                                       .type = key_type_exact(key) | (is_other ? SNAPSHOT_COLLECTION : 0),
                                       .revision = key_revision_get(key),
                                       .name_len = (uint32_t)view->name_len,
                                       .value_len = key_large(key) != NULL ? 0 : (uint32_t)view->value_len,
                                       .has_deadline = key_has_deadline(key),
                                       .deadline_ms = key_deadline_get(key)};
}

/* Encodes a small key as one record, and returns its end. `to` must have SNAPSHOT_RECORD_MAX bytes. */
static inline uint8_t *snapshot_key_encode(uint8_t *to, const struct key *key)
{
    struct key_view view;
    key_view(key, &view);
    struct snapshot_record record;
    snapshot_record_of(&record, SNAPSHOT_KEY, key, &view);
    to = snapshot_record_encode(to, &record);
    memcpy(to, view.name, view.name_len + view.value_len);
    return to + view.name_len + view.value_len;
}

/* Encodes a setting as one record, and returns its end. `to` must have SNAPSHOT_RECORD_MAX bytes. */
static inline uint8_t *snapshot_setting_encode(uint8_t *to, const struct store_setting *setting)
{
    const struct snapshot_record record = {.kind = SNAPSHOT_SETTING,
                                           .type = setting->type,
                                           .revision = setting->revision,
                                           .name_len = (uint32_t)setting->name.iov_len,
                                           .value_len = (uint32_t)setting->value.iov_len};
    to = snapshot_record_encode(to, &record);
    memcpy(to, setting->name.iov_base, setting->name.iov_len);
    memcpy(to + setting->name.iov_len, setting->value.iov_base, setting->value.iov_len);
    return to + setting->name.iov_len + setting->value.iov_len;
}

/* As snapshot_setting_encode, for a prefix. */
static inline uint8_t *snapshot_prefix_encode(uint8_t *to, const struct store_prefix *row)
{
    const struct snapshot_record record = {.kind = SNAPSHOT_PREFIX,
                                           .type = row->state,
                                           .revision = row->revision,
                                           .name_len = (uint32_t)row->prefix.iov_len,
                                           .value_len = (uint32_t)row->group.iov_len,
                                           .has_deadline = row->state == STORE_PREFIX_FROZEN,
                                           .deadline_ms = row->until_ms};
    to = snapshot_record_encode(to, &record);
    memcpy(to, row->prefix.iov_base, row->prefix.iov_len);
    memcpy(to + row->prefix.iov_len, row->group.iov_base, row->group.iov_len);
    return to + row->prefix.iov_len + row->group.iov_len;
}

/* Returns the size of the name in a script's record. The script's owner, if any, follows the name and counts too. */
static inline size_t snapshot_script_name_bytes(const struct script_text *script)
{
    return script->name.iov_len + (script->owner != 0 ? SCRIPT_OWNER_BYTES : 0);
}

/* The encoded size of a script's records. */
static inline size_t snapshot_script_bytes(const struct script_text *script)
{
    const size_t pieces = script->text.iov_len / SNAPSHOT_SCRIPT_CHUNK + 1;
    return script->text.iov_len + pieces * (SNAPSHOT_RECORD_HEADER_BYTES + snapshot_script_name_bytes(script));
}

/* Encodes a script, and returns the end of its records. The last chunk may be empty. */
static inline uint8_t *snapshot_script_encode(uint8_t *to, const struct script_text *script)
{
    const char *text = script->text.iov_base;
    size_t left = script->text.iov_len;
    for (bool more = true; more;) {
        const size_t bytes = left < SNAPSHOT_SCRIPT_CHUNK ? left : SNAPSHOT_SCRIPT_CHUNK;
        more = left >= SNAPSHOT_SCRIPT_CHUNK;
        const struct snapshot_record record = {.kind = SNAPSHOT_SCRIPT,
                                               .type = script->origin | (more ? SNAPSHOT_MORE : 0u),
                                               .revision = script->revision,
                                               .name_len = (uint32_t)snapshot_script_name_bytes(script),
                                               .value_len = (uint32_t)bytes};
        to = snapshot_record_encode(to, &record);
        memcpy(to, script->name.iov_base, script->name.iov_len);
        to += script->name.iov_len;
        to = script->owner != 0 ? entry_store64(to, script->owner) : to;
        if (bytes > 0) {
            memcpy(to, text, bytes);
        }
        to += bytes;
        text += bytes;
        left -= bytes;
    }
    return to;
}

#endif
