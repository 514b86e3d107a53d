/* Replies of the store. The store says what a reply consists of, and its owner renders it. Knows nothing of
 * protocols. */
#ifndef LOCKSTEP_STORE_REPLY_H
#define LOCKSTEP_STORE_REPLY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* What an aggregate reply is. */
enum store_aggregate {
    STORE_ARRAY,
    STORE_MAP, /* pairs; in RESP2 an array of twice as many elements */
    STORE_SET, /* in RESP2 an array */
    /* Pairs as in HRANDFIELD WITHVALUES: n aggregates of kind STORE_PAIR follow. In RESP3 they are arrays of two, in
     * RESP2 there is one flat array of twice as many elements. */
    STORE_PAIRS,
    STORE_PAIR, /* n is 2 */
    /* A table as in XREAD: n aggregates of kind STORE_ROW follow. In RESP3 it is a map, in RESP2 an array of arrays of
     * two. */
    STORE_TABLE,
    STORE_ROW /* n is 2 */
};

/* A sink for replies. Owners embed this as their first member. All arguments are borrowed until return. A NULL `struct
 * store_reply *` means that the reply is not wanted. */
struct store_reply {
    const struct store_reply_ops *ops;
    bool has_error; /* some sinks set this in `error`; a caller that checks it clears it first */
};

/* A reply that RESP2 and RESP3 shape differently. `write` emits a command's whole reply for `proto`, 2 or 3. It may be
 * called several times, so it must have no other effect. */
struct store_forms {
    void (*write)(void *ctx, struct store_reply *to, int proto);
    void *ctx;
};

struct store_reply_ops {
    void (*status)(struct store_reply *r, const char *text);            /* "OK", "QUEUED" */
    void (*error)(struct store_reply *r, const char *text, size_t len); /* with its code: "WRONGTYPE Operation..." */
    void (*integer)(struct store_reply *r, int64_t value);
    void (*real)(struct store_reply *r, double value); /* RESP3 double, RESP2 bulk */
    void (*bulk)(struct store_reply *r, const void *data, size_t len);
    /* A bulk string of `len` bytes in chunks: `len` bytes follow in calls of bulk_chunk, before anything else. */
    void (*bulk_begin)(struct store_reply *r, size_t len);
    void (*bulk_chunk)(struct store_reply *r, const void *data, size_t len);
    void (*boolean)(struct store_reply *r, bool value); /* RESP3 boolean, RESP2 integer; if NULL, `integer` is used */
    void (*null)(struct store_reply *r);                /* RESP2 $-1, RESP3 _ */
    void (*null_array)(struct store_reply *r);          /* RESP2 *-1, RESP3 _ */
    /* An aggregate of n elements, or n pairs: they follow. */
    void (*aggregate)(struct store_reply *r, enum store_aggregate kind, size_t n);
    /* An aggregate whose length is known at its end: elements follow, then the end with their number. Up to
     * STORE_OPEN_MAX may be open inside each other. */
    void (*open)(struct store_reply *r);
    void (*close)(struct store_reply *r, enum store_aggregate kind, size_t n);
    void (*forms)(struct store_reply *r, struct store_forms forms); /* if NULL, the sink gets the RESP2 form */
};
#define STORE_OPEN_MAX 8u

/* Emit a reply that depends on the protocol. `to` may be NULL. Nodes below feature level 9 can't read its recording. */
static inline void store_reply_forms(struct store_reply *to, struct store_forms forms)
{
    if (to != NULL && to->ops->forms != NULL) {
        to->ops->forms(to, forms);
    } else if (to != NULL) {
        forms.write(forms.ctx, to, 2);
    }
}

#endif
