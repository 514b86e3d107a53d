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

/* Size of the hash table of notes. When two keys collide, the older note is dropped, and its bucket only keeps an upper
 * bound for all keys that were dropped from it. */
#define VALUES 1024u

struct noted {
    uint64_t hash;            /* of the key */
    uint64_t entry;           /* the newest log entry that may change the value; if <= `settled`, the bucket is free */
    struct size size;         /* after that entry */
    uint64_t forgotten;       /* the largest size of any key dropped from this bucket */
    uint64_t forgotten_entry; /* the newest log entry that may change a dropped key */
};

/* Undo record: a bucket of `values` as it was before the newest request. */
struct change {
    uint64_t bucket;
    struct noted before;
};

struct store_growth {
    const struct store *store;
    uint64_t entry;     /* log entry of the request being estimated */
    unsigned database;  /* of the command being estimated */
    uint64_t settled;   /* entries up to here no longer matter */
    uint64_t relying;   /* the newest entry with a write that relies on the memory of a value */
    uint64_t swapping;  /* the newest entry that exchanges databases */
    uint64_t replacing; /* the newest entry that gives a key the value of another key, or of a payload */
    uint64_t rough;     /* the newest entry with a rough bound */
    struct noted values[VALUES];
    /* Undo log, to roll back the notes of a request that is refused. */
    struct change changes[VALUES];
    unsigned n_changes;
    bool changed[VALUES];
    uint64_t relying_before;
    bool knows_no_values;        /* during store_growth_worst */
    bool has_idmp;               /* the current transaction is wrapped in IDMP, so its commands' replies are stored */
    bool is_rough, uses_indexes; /* of the request being estimated */
};

static inline uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* A transaction can double a value many times. So sums saturate at a size that exceeds any memory, and is far from
 * overflowing. */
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

/* Streams have two more kinds of notes, stored under pseudo-database numbers: the bytes of pending entries, and what
 * pending writes may have done to consumer groups. */
enum { OF_PENDING = STORE_DATABASES, OF_GROUPS = 2 * STORE_DATABASES, OF_TYPE = 3 * STORE_DATABASES };
/* Notes of a key's rough bounds, in `counted`. As part of its size, they would pass to other keys in a collision. */
enum { OF_ROUGH = 4 * STORE_DATABASES };
enum { GROUP_MOVED = 1, STREAM_REPLACED };

struct size notes_size_of(const struct store_growth *g, struct iovec name);
/* Stores a note. `what` is a database, or one of the OF_ constants. */
void notes_put(struct store_growth *g, unsigned what, struct iovec name, struct size size);
/* The value gets the size `after`, or stays as it is: a write may be refused when it is applied, as SET with NX. */
void notes_change(struct store_growth *g, unsigned database, struct iovec name, struct size before, struct size after);
void notes_set_size(struct store_growth *g, unsigned database, struct iovec name, struct size size);
void notes_set(struct store_growth *g, struct iovec name, uint64_t bytes);
/* Notes that the value grows by at most `more` bytes. */
void notes_add(struct store_growth *g, struct iovec name, uint64_t more);
/* Notes that the key gets the value of another key, or of a payload. That value may be a stream whose consumer groups
 * have not read any entry yet. */
void notes_replace(struct store_growth *g, unsigned database, struct iovec name, struct size size);
struct size notes_get(const struct store_growth *g, unsigned what, struct iovec name);
/* True if the note for this key may have been dropped in a collision. */
bool notes_may_be_lost(const struct store_growth *g, unsigned what, struct iovec name);
/* Notes that the key `to` gets the value of `from`, with its rough bound. Returns that bound in bytes. */
uint64_t notes_pass_rough(struct store_growth *g, struct iovec from, unsigned database, struct iovec to);
/* Starts a new request: the undo log covers the changes from here on. */
void notes_begin(struct store_growth *g);

#endif
