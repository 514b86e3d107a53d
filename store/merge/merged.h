/* Inside store/merge/: reads one key of a merge prefix: its body, and its keys in DATABASE_CELLS
 * (docs/internals/FORMATS.md, section Merge prefixes). change.h changes them. */
#ifndef LOCKSTEP_STORE_MERGE_MERGED_H
#define LOCKSTEP_STORE_MERGE_MERGED_H

#include "store/merge/cells/cell.h"
#include "store/merge/cells/context.h"
#include "store/value/value.h"

/* A key in DATABASE_CELLS is named by a tag byte and the client's key. The tag has the kind in its high bits, and the
 * number of the client's database in its low bits. */
enum hidden_kind {
    HIDDEN_HEAD,     /* a string: the head. It exists whenever any cell does */
    HIDDEN_ELEMENTS, /* a hash from *labels* to cells. A label is the type of the collection, and a field or member */
    HIDDEN_EXPIRED_BODY, /* the body of a key whose deadline has passed */
    HIDDEN_STATE,        /* for this kind and HIDDEN_STAGE, the name is only the tag */
    HIDDEN_STAGE
};
#define HIDDEN_KIND_SHIFT 4u
#define HIDDEN_TAG(kind, database) ((uint8_t)((unsigned)(kind) << HIDDEN_KIND_SHIFT | (database)))
/* Added to the deadline of an expired body, so that the deadline queue lists these keys but never expires them. */
#define EXPIRED_BODY_OFFSET_MS (UINT64_C(1) << 62)
/* The longest name of a client's key, which leaves one byte for the tag. */
#define MERGED_NAME_BYTES_MAX (STORE_KEY_BYTES_MAX - 1)

/* The struct must be zeroed before the first merged_open. */
struct merged {
    /* public */
    const struct store *store;
    unsigned database;
    struct iovec name;          /* points to a private copy */
    const struct key *head_key; /* NULL: the key has no cells */
    struct cell head;
    /* private */
    struct buffer names[HIDDEN_EXPIRED_BODY + 1];
    unsigned named; /* a bit for each of `names` that is up to date */
};

void merged_fini(struct merged *key);
/* Reads the key's head. What `key` refers to is borrowed from the store until the store changes. */
void merged_open(struct merged *key, const struct store *store, unsigned database, struct iovec name);
/* Returns the name of the key's companion of this kind in DATABASE_CELLS. Borrowed until the next merged_open. */
struct iovec merged_name(struct merged *key, enum hidden_kind kind);
/* Finds the key's companion of this kind in DATABASE_CELLS, or returns NULL. */
struct key *merged_find(struct merged *key, enum hidden_kind kind);
/* Returns the key in the client's database, even if its deadline has passed, or NULL if there is none. */
struct key *merged_shown(const struct merged *key);
/* As merged_shown, but falls back to the expired body (HIDDEN_EXPIRED_BODY). */
struct key *merged_body(struct merged *key);
/* Raises `seen` by those contexts that apply to the key. */
void merged_apply_contexts(struct merged *key, const struct contexts *contexts, struct vector *seen);

static inline bool merged_has_life(const struct merged *key)
{
    return (cell_kinds(&key->head) & KIND(VERSION_LIFE)) != 0;
}

/* True if, according to its head, the key exists and its deadline has passed. */
bool merged_is_hidden(const struct merged *key);

/* Finds a key of DATABASE_CELLS, or returns NULL. */
struct key *hidden_find(const struct store *store, struct iovec name);
/* Calls `each` for the heads in served slots from `position` on, up to the position that it returns. A call visits a
 * few hundred keys at most, and returns TABLE_CURSOR_END at the end. `each` must not change the store. */
uint64_t hidden_walk(const struct store *store, uint64_t position, void (*each)(void *ctx, const struct key *head),
                     void *ctx);

static inline enum hidden_kind hidden_kind_of(struct iovec name)
{
    return (enum hidden_kind)(*(const uint8_t *)name.iov_base >> HIDDEN_KIND_SHIFT);
}

static inline unsigned hidden_database_of(struct iovec name)
{
    return *(const uint8_t *)name.iov_base % STORE_DATABASES;
}

/* Strips the first byte from a hidden key's name, or from a label. */
static inline struct iovec without_tag(struct iovec name)
{
    return (struct iovec){.iov_base = (uint8_t *)name.iov_base + 1, .iov_len = name.iov_len - 1};
}

static inline bool type_is_collection(unsigned type)
{
    return type == KEYSPACE_HASH || type == KEYSPACE_SET || type == KEYSPACE_ZSET;
}

static inline bool label_is_valid(struct iovec label)
{
    return label.iov_len > 0 && type_is_collection(*(const uint8_t *)label.iov_base);
}

static inline enum keyspace_type label_type(struct iovec label)
{
    return (enum keyspace_type) * (const uint8_t *)label.iov_base;
}

/* Returns the bytes of a cell in a hash of HIDDEN_ELEMENTS, or no bytes if there is no such cell. */
struct iovec elements_find(const struct value *elements, struct iovec label);

/* A value in a body (cell_value.h). `bytes` is borrowed from the body or from `score`. */
struct body_value {
    struct iovec bytes;
    double score;
};
/* Finds the value of a field or member, or of the string itself. Returns false, with an empty value, if `body` is NULL
 * or of another type, or lacks the element. */
bool body_find(const struct key *body, enum keyspace_type type, struct iovec element, struct body_value *value);
/* Returns the field or member that an element of a collection holds. */
struct iovec body_element_name(enum keyspace_type type, struct iovec element);

#endif
