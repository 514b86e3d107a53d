/* Inside store/rdb/: the types of values in RDB files, one row each. */
#ifndef LOCKSTEP_STORE_RDB_TYPES_H
#define LOCKSTEP_STORE_RDB_TYPES_H

#include "store/rdb.h"

/* How the elements lie side by side. */
enum rdb_packing {
    RDB_PLAIN,  /* each one a text; their number stands in front */
    RDB_ZIPMAP, /* this one and the following: all of them in one text (packed.c) */
    RDB_ZIPLIST,
    RDB_LISTPACK,
    RDB_INTSET
};

/* Where the scores of plain sorted sets are. */
enum rdb_scores { RDB_NO_SCORES, RDB_SCORES_AS_TEXT, RDB_SCORES_AS_DOUBLE };

/* Deadlines of fields: absolute ones behind each value in Valkey 9. In Redis 7.4 the earliest one is in front of all
 * fields. Then plain hashes have, in front of each field, how much later its deadline is, plus 1; packed ones have the
 * deadline itself behind each value. 0: none. */
enum rdb_deadlines { RDB_NO_DEADLINES, RDB_DEADLINES_OF_VALKEY, RDB_DEADLINES_OF_REDIS };

struct rdb_type {
    uint8_t number;
    uint8_t kind;      /* rdb_kind */
    uint8_t packing;   /* rdb_packing */
    uint8_t scores;    /* rdb_scores */
    bool nodes;        /* a list of such texts; their number stands in front */
    bool tells_node;   /* in front of each node stands whether it is packed, or one large element */
    uint8_t deadlines; /* rdb_deadlines */
    uint8_t stream;    /* which form of streams: 1 to 5. 3 has times of activity, 4 producers, and 5 released entries */
};

/* What `tells_node` says. */
enum { RDB_NODE_PLAIN = 1, RDB_NODE_PACKED = 2 };

/* An integer of `n` bytes with a sign. */
static inline int64_t rdb_signed(uint64_t value, unsigned n)
{
    const unsigned unused = 64 - 8 * n;
    return (int64_t)(value << unused) >> unused;
}
/* `n` more elements were read. False: they are too many. */
static inline bool rdb_count_elements(struct rdb_reader *reader, uint64_t n)
{
    reader->elements += n;
    return reader->elements_max == 0 || reader->elements <= reader->elements_max;
}
/* So much was done, in bytes that are looked at. */
static inline void rdb_worked(const struct rdb_reader *reader, uint64_t bytes)
{
    if (reader->worked != NULL) {
        reader->worked(reader->ctx, bytes);
    }
}
/* A text of packed elements, and an entry of a stream, take as long as so many bytes. */
#define RDB_WORK_PACKED 512u
/* `text` becomes the digits of a number. */
void rdb_text_integer(struct rdb_text *text, int64_t value);
/* Lengths and texts without their bytes. `*compressed`: the text is, and `length` is that of the whole. */
bool rdb_skip_text(struct rdb_reader *reader, uint64_t *length, bool *compressed);

/* Of a text without its end: copies the first bytes, up to `max`, and gives how many there are. Does not move on. */
size_t rdb_peek_text(const struct rdb_reader *reader, uint8_t *to, size_t max);
/* An id of a stream, as 16 bytes with the highest one first: ms and seq. */
void rdb_load_id(const uint8_t *from, uint64_t id[2]);
/* A node of a stream names the fields of its entries once. */
struct rdb_node_head {
    uint64_t entries; /* UINT64_MAX: not known */
    uint64_t names;   /* what the names may take in one entry */
};
/* Reads the head of a node of which the first `len` bytes are known. False: the names are longer, or malformed. */
bool rdb_node_head(const uint8_t *begin, size_t len, struct rdb_node_head *head);

/* In front of the elements of a listpack. */
#define RDB_LISTPACK_HEAD 6u
/* Bytes of the length behind an element. */
unsigned rdb_listpack_length_bytes(size_t element);
/* Begin to read a text that holds packed elements. False: malformed. */
bool rdb_packed_open(struct rdb_packed *packed, enum rdb_packing packing, struct iovec bytes);
/* The next text. It is in `bytes`, or in text->digits; text->own is not touched. */
enum rdb_next rdb_packed_next(struct rdb_packed *packed, enum rdb_packing packing, struct rdb_text *text);

#endif
