/* Inside store/merge/: reads one key of a merge prefix: its body, and its keys in DATABASE_CELLS
 * (docs/internals/FORMATS.md, section Merge prefixes). change.h changes them. */
#ifndef LOCKSTEP_STORE_MERGE_MERGED_H
#define LOCKSTEP_STORE_MERGE_MERGED_H

#include "store/merge/cells/cell.h"
#include "store/merge/cells/context.h"
#include "store/value/value.h"

/* The name of a key in DATABASE_CELLS is a tag, and then the client's name of the key. The tag holds one of these above
 * the number of the client's database. */
enum hidden_kind {
    HIDDEN_HEAD,     /* a string: the head. It exists whenever any cell does */
    HIDDEN_ELEMENTS, /* a hash from *labels* to cells. A label is the type of the collection, and a field or member */
    HIDDEN_SHELF,    /* the body of a key whose deadline has passed */
    HIDDEN_STATE,    /* this one and the next: the tag alone */
    HIDDEN_STAGE
};
#define HIDDEN_KIND_SHIFT 4u
#define HIDDEN_TAG(kind, database) ((uint8_t)((unsigned)(kind) << HIDDEN_KIND_SHIFT | (database)))
/* Added to the deadline of a body on the shelf. So the queue of deadlines lists these keys, and they never expire. */
#define SHELF_MS (UINT64_C(1) << 62)
/* Of a client's key, so that there is room for the tag. */
#define MERGED_NAME_BYTES_MAX (STORE_KEY_BYTES_MAX - 1)

/* All zero before the first merged_open. */
struct merged {
    /* public */
    const struct store *store;
    unsigned database;
    struct iovec name;          /* a copy of its own */
    const struct key *head_key; /* NULL: the key has no cells */
    struct cell head;
    /* private */
    struct buffer names[HIDDEN_SHELF + 1];
    unsigned named; /* a bit for each of these that is up to date */
};

void merged_fini(struct merged *key);
/* Reads the head. All is borrowed from the store until that changes. */
void merged_open(struct merged *key, const struct store *store, unsigned database, struct iovec name);
/* Borrowed until the next merged_open. */
struct iovec merged_name(struct merged *key, enum hidden_kind kind);
/* NULL: there is none. */
struct key *merged_find(struct merged *key, enum hidden_kind kind);
/* The key in the client's database, also if it is dead. NULL: there is none. */
struct key *merged_shown(const struct merged *key);
/* That, or the one on the shelf. */
struct key *merged_body(struct merged *key);
/* Raises `seen` by those contexts that apply to the key. */
void merged_apply_contexts(struct merged *key, const struct contexts *contexts, struct vector *seen);

static inline bool merged_has_life(const struct merged *key)
{
    return (cell_kinds(&key->head) & KIND(VERSION_LIFE)) != 0;
}

/* By its head: does the key exist, with a deadline that has passed? */
bool merged_is_hidden(const struct merged *key);

/* A key of DATABASE_CELLS. NULL: there is none. */
struct key *hidden_find(const struct store *store, struct iovec name);
/* Calls `each` for the heads in served slots from `position` on, up to the position that it returns. That is a few
 * hundred keys at most, and TABLE_CURSOR_END at the end. `each` must not change the store. */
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

/* Of a hidden key's name, or of a label: what follows the first byte. */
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

/* The bytes of a cell in a hash of HIDDEN_ELEMENTS; none if there is no such cell. */
struct iovec elements_find(const struct value *elements, struct iovec label);

/* A value in a body (cell_value.h). `bytes` is borrowed from the body or from `score`. */
struct body_value {
    struct iovec bytes;
    double score;
};
/* Looks for a field or member, or takes the string. False: `body` is NULL or of another type, or lacks the element;
 * then the value is empty. */
bool body_find(const struct key *body, enum keyspace_type type, struct iovec element, struct body_value *value);
/* The field or member that an element of a collection holds. */
struct iovec body_element_name(enum keyspace_type type, struct iovec element);

#endif
