/* Inside growth.c: a write may copy or change a value that an earlier write in the log makes, before that value exists.
 * These notes say how large such earlier writes may make the values of their keys. They cover only values above
 * STORE_GROWTH_PLAIN_BYTES. */
#ifndef LOCKSTEP_STORE_COMMANDS_GROWTH_NOTES_H
#define LOCKSTEP_STORE_COMMANDS_GROWTH_NOTES_H

#include "store/commands/growth.h"

/* What is known of a value's size once all earlier writes are applied. */
struct size {
    uint64_t counted; /* bytes that are part of store_memory, or of the bound of an earlier write */
    uint64_t most;
    uint64_t scored; /* at most, if the value is made a sorted set */
};

/* Values that are kept in mind. When two keys need the same place, the older one is forgotten: it is only known to be
 * one of those that have lost this place. */
#define VALUES 1024u

struct noted {
    uint64_t hash;            /* of the key */
    uint64_t entry;           /* the newest that may change the value; settled: this place is free */
    struct size size;         /* after that entry */
    uint64_t forgotten;       /* the most bytes of all keys that have lost this place ... */
    uint64_t forgotten_entry; /* ... and the newest entry that may change one of them */
};

/* A place of `values` as it was before the newest request. */
struct change {
    uint64_t place;
    struct noted before;
};

struct store_growth {
    const struct store *store;
    uint64_t entry;     /* of the request that is looked at */
    unsigned database;  /* of the command that is looked at */
    uint64_t settled;   /* entries up to here no longer matter */
    uint64_t relying;   /* the newest entry with a write that relies on the memory of a value */
    uint64_t swapping;  /* the newest entry that exchanges databases */
    uint64_t replacing; /* ... that gives a key the value of another one, or of a payload */
    uint64_t rough;     /* ... with a rough bound */
    struct noted values[VALUES];
    /* To forget a request that is refused. */
    struct change changes[VALUES];
    unsigned n_changes;
    bool changed[VALUES];
    uint64_t relying_before;
    bool knows_no_values; /* during store_growth_worst */
    bool is_once;         /* the transaction that is looked at is behind IDMP: the replies to its commands are kept */
    bool is_rough, uses_indexes; /* the request that is looked at */
};

static inline uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* A transaction can double a value again and again. So sums stop at a size that no memory has, and stay far from the
 * range where they would begin at 0 again. */
#define BYTES_MOST (UINT64_C(1) << 56)

static inline uint64_t sum(uint64_t a, uint64_t b)
{
    return a + b < BYTES_MOST ? a + b : BYTES_MOST;
}

/* An element of 2 bytes may grow to 10 when it gets a score. */
#define SCORED_TIMES 5u

static inline struct size without_scores(uint64_t counted, uint64_t most)
{
    return (struct size){.counted = counted, .most = most, .scored = SCORED_TIMES * most};
}

/* Two more things are kept in mind of streams, as if they were values of further databases: bytes of pending entries,
 * and what may have happened to groups. */
enum { OF_PENDING = STORE_DATABASES, OF_GROUPS = 2 * STORE_DATABASES, OF_TYPE = 3 * STORE_DATABASES };
/* And, in `counted`, the rough bounds of a key. As its size, they would pass to other keys when it is forgotten. */
enum { OF_ROUGH = 4 * STORE_DATABASES };
enum { GROUP_MOVED = 1, STREAM_REPLACED };

struct size notes_size_of(const struct store_growth *g, struct iovec name);
/* `what` is a database, or one of those above. */
void notes_put(struct store_growth *g, unsigned what, struct iovec name, struct size size);
/* The value gets the size `after`, or stays as it is: a write may be refused when it is applied, as SET with NX. */
void notes_change(struct store_growth *g, unsigned database, struct iovec name, struct size before, struct size after);
void notes_set_size(struct store_growth *g, unsigned database, struct iovec name, struct size size);
void notes_set(struct store_growth *g, struct iovec name, uint64_t bytes);
/* The value grows by at most so much. */
void notes_add(struct store_growth *g, struct iovec name, uint64_t more);
/* The key gets the value of another one, or of a payload. That may be a stream whose groups have everything before
 * them. */
void notes_replace(struct store_growth *g, unsigned database, struct iovec name, struct size size);
struct size notes_get(const struct store_growth *g, unsigned what, struct iovec name);
/* True if such a note may have lost its place. */
bool notes_may_be_lost(const struct store_growth *g, unsigned what, struct iovec name);
/* `to` gets the value of `from`. Returns its rough bytes. */
uint64_t notes_pass_rough(struct store_growth *g, struct iovec from, unsigned database, struct iovec to);
/* From here on changes belong to the next request. */
void notes_begin(struct store_growth *g);

#endif
