/* Translates one connection between Memcached's protocols and commands. It holds no items, and knows nothing of
 * sockets, sessions or the cluster. Any thread. Source: Memcached's doc/protocol.txt and doc/protocol-binary.txt.
 *
 * Each request becomes one command, and a `get` one for each key. The owner answers each with one RESP2 reply, in
 * order. Replies that the translator knows by itself take the same way, so that they stay in that order. */
#ifndef LOCKSTEP_LOCKSTEPD_MEMCACHED_TRANSLATOR_H
#define LOCKSTEP_LOCKSTEPD_MEMCACHED_TRANSLATOR_H

#include "cmd/lockstepd/observe/item_counts.h"
#include "net/resp.h"

/* The version of Memcached whose protocols are spoken. Clients parse it, and choose features by it. */
#define MEMCACHED_VERSION "1.6.38"

struct translator;

struct translator_ops {
    /* True if the client must log in before anything else. */
    bool (*needs_login)(struct translator *translator);
    /* Executes a command, whose arguments are borrowed. `may_overtake` marks a read that need not wait for earlier
     * commands on other keys. Returns true if further commands may follow within this call of translator_decode. */
    bool (*submit)(struct translator *translator, const struct iovec *argv, unsigned argc, bool may_overtake);
    /* Replies `bytes` as a bulk string, after the replies to all earlier commands. */
    void (*echo)(struct translator *translator, struct iovec bytes);
    /* Announces the keys that will be read next. */
    void (*prefetch)(struct translator *translator, const struct iovec *keys, unsigned n);
    /* Closes the connection after all replies. translator_decode must not be called again. */
    void (*finish)(struct translator *translator);
};

enum translator_protocol { PROTOCOL_UNKNOWN, PROTOCOL_TEXT, PROTOCOL_BINARY };

/* The owner embeds this struct. */
struct translator {
    /* public: set before translator_decode, and changed at any time */
    uint64_t item_bytes_max;
    unsigned database;  /* the database whose keys `stats` counts */
    bool is_leaderless; /* the node itself reaches no leader */
    /* private */
    const struct translator_ops *ops;
    struct item_counts *counts;
    enum translator_protocol protocol; /* the first byte decides. The text protocol includes the meta commands */
    /* Input */
    uint64_t skip_bytes; /* the bytes of a refused request that are still to be skipped */
    bool skips_line;     /* the input is the rest of a line that is too long */
    size_t scanned;      /* so many bytes of the input have no line feed */
    size_t next_key;     /* offset in the line of a `get` of which some keys have been submitted; 0: none */
    /* Replies */
    struct resp_buffer pending; /* a queue of `struct pending`, each followed by its `context` */
    size_t oldest;              /* offset of its first element */
    unsigned n_writes;          /* elements that are not for a read */
    bool get_has_failed;        /* an error has ended the reply to a `get`, of which further keys are pending */
    bool is_broken;             /* nothing more is sent */
};

/* Borrows `ops`, and `counts`, which the connections share. */
void translator_init(struct translator *translator, const struct translator_ops *ops, struct item_counts *counts);
void translator_fini(struct translator *translator);
size_t translator_memory(const struct translator *translator);
/* Guesses the key of the first request in `input`, for prefetching. It may return any other part of `input`. */
struct iovec translator_guess_key(struct iovec input);
/* Handles the request with which `input` begins, or a part of it. The next call gets the bytes after the first `*used`
 * again. `input` must not be empty. Returns false if more input is needed first. */
bool translator_decode(struct translator *translator, struct iovec input, size_t *used);
/* Appends the translation of the complete replies in `resp` to `out`, and sets `*used` to their length. Returns false
 * if a failure can't be reported; the connection must then close when `out` has been sent. */
bool translator_encode(struct translator *translator, struct iovec resp, size_t *used, struct resp_buffer *out);

#endif
