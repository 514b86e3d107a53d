/* Inside store/rdb/: the types of values in RDB files, one row each. */
#ifndef LOCKSTEP_STORE_RDB_TYPES_H
#define LOCKSTEP_STORE_RDB_TYPES_H

#include "store/rdb.h"

/* How the elements of a value are packed. */
enum rdb_packing {
    RDB_PLAIN,  /* a count, and then each element as its own string */
    RDB_ZIPMAP, /* this and the following pack all elements into one text (packed.c) */
    RDB_ZIPLIST,
    RDB_LISTPACK,
    RDB_INTSET
};

/* How plain sorted sets store their scores. */
enum rdb_scores { RDB_NO_SCORES, RDB_SCORES_AS_TEXT, RDB_SCORES_AS_DOUBLE };

/* How hash fields store their deadlines. Valkey 9 has an absolute one after each value. Redis 7.4 has the earliest one
 * before all fields. Then plain hashes have, before each field, its offset from the earliest plus 1; packed hashes have
 * the absolute deadline after each value. 0 means no deadline. */
enum rdb_deadlines { RDB_NO_DEADLINES, RDB_DEADLINES_OF_VALKEY, RDB_DEADLINES_OF_REDIS };

struct rdb_type {
    uint8_t number;
    uint8_t kind;       /* rdb_kind */
    uint8_t packing;    /* rdb_packing */
    uint8_t scores;     /* rdb_scores */
    bool nodes;         /* a quicklist: a count, and then that many packed strings */
    bool has_node_kind; /* each node is preceded by its kind: packed, or one large element */
    uint8_t deadlines;  /* rdb_deadlines */
    uint8_t stream;     /* the stream format, 1 to 5. 3 has times of activity, 4 producers, and 5 released entries */
};

/* The node kinds of a type with `has_node_kind`. */
enum { RDB_NODE_PLAIN = 1, RDB_NODE_PACKED = 2 };

/* Sign-extends an integer of `n` bytes. */
static inline int64_t rdb_signed(uint64_t value, unsigned n)
{
    const unsigned unused = 64 - 8 * n;
    return (int64_t)(value << unused) >> unused;
}
/* Counts `n` more elements. Returns false if there are too many. */
static inline bool rdb_count_elements(struct rdb_reader *reader, uint64_t n)
{
    reader->elements += n;
    return (reader->elements_max == 0 || reader->elements <= reader->elements_max) &&
           (reader->admits == NULL || reader->admits(reader->ctx, 0));
}
/* Reports `bytes` of work to the reader's `worked` callback. */
static inline void rdb_worked(const struct rdb_reader *reader, uint64_t bytes)
{
    if (reader->worked != NULL) {
        reader->worked(reader->ctx, bytes);
    }
}
/* The work, in bytes, that is counted for each packed string and each stream entry. */
#define RDB_WORK_PACKED 512u
/* Sets `text` to the digits of a number. */
void rdb_text_integer(struct rdb_text *text, int64_t value);
/* Skips a string without decoding it. Sets `*compressed`, and `*length` to its uncompressed length. */
bool rdb_skip_text(struct rdb_reader *reader, uint64_t *length, bool *compressed);

/* Copies up to `max` leading bytes of the next string, and returns how many. Does not advance the reader. */
size_t rdb_peek_text(const struct rdb_reader *reader, uint8_t *to, size_t max);
/* Decodes a stream id from 16 big-endian bytes into ms and seq. */
void rdb_load_id(const uint8_t *from, uint64_t id[2]);
/* A node of a stream names the fields of its entries once. */
struct rdb_node_head {
    uint64_t entries; /* the node's entries, including deleted ones; UINT64_MAX if unknown */
    uint64_t names;   /* the bytes that the names may take in one entry */
};
/* Reads a node's head from its first `len` bytes. Returns false if the names extend beyond them, or are malformed. */
bool rdb_node_head(const uint8_t *begin, size_t len, struct rdb_node_head *head);

/* Size of a listpack's header. */
#define RDB_LISTPACK_HEAD 6u
/* Size of the back-length that follows a listpack element of `element` bytes. */
unsigned rdb_listpack_length_bytes(size_t element);
/* Begin to read a text that holds packed elements. Returns false if it is malformed. */
bool rdb_packed_open(struct rdb_packed *packed, enum rdb_packing packing, struct iovec bytes);
/* Reads the next text. It points into `bytes`, or into text->digits; text->own is not touched. */
enum rdb_next rdb_packed_next(struct rdb_packed *packed, enum rdb_packing packing, struct rdb_text *text);

#endif
