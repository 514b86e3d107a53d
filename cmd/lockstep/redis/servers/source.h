/* Reads the keys of a running Redis or Valkey, and tracks which of them change meanwhile. Works with any server that
 * has SCAN and DUMP; tracking needs Redis 6 or later. One thread. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_SERVERS_SOURCE_H
#define LOCKSTEP_LOCKSTEP_REDIS_SERVERS_SOURCE_H

#include "cmd/lockstep/client/connection.h"
#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/redis/names.h"
#include "cmd/lockstep/redis/files/rdb_file.h"

#define SOURCE_ERROR_MAX 600u
#define SOURCE_DATABASES 256u

/* The address of the server, and the credentials for it. */
struct source_access {
    struct address address;
    char *user;           /* NULL: `default` */
    const char *password; /* NULL: none */
    bool uses_tls;
    struct tls_settings tls;
};

enum source_kind { SOURCE_SERVER, SOURCE_CLUSTER_NODE, SOURCE_SENTINEL };

struct source {
    /* public */
    const struct source_access *access;
    char error[SOURCE_ERROR_MAX];
    bool error_is_final; /* `error` has all the advice: running the import again would be wrong or needless */
    enum source_kind kind;
    const char *part;                /* why the server may have only some of the data; NULL: no reason */
    bool has_exact_deadlines;        /* the server reports exact expiry times; otherwise they are off by some ms */
    uint64_t keys[SOURCE_DATABASES]; /* the number of keys in each database, set by source_sizes */
    /* private */
    struct connection *data, *changes;
    bool spans_shards; /* a Lockstep that serves the keys of all shards, while INFO counts those of one */
    unsigned timeout_ms, selected;
    uint64_t used_ms, pinged_ms; /* when `data` was last used, and when `changes` was last pinged */
    unsigned pings;              /* the unanswered pings on `changes` */
    struct requests requests;
};

/* Connects and logs in. On failure, returns NULL and sets `error`. Any thread. */
struct connection *source_connect(const struct source_access *access, unsigned timeout_ms,
                                  char error[SOURCE_ERROR_MAX]);

/* Connects to the server, and borrows `access` until source_close, which must follow in any case. When this function or
 * one below fails, source->error says why. */
bool source_open(struct source *source, const struct source_access *access, unsigned timeout_ms);
void source_close(struct source *source);
/* Sets `kind` and `part` anew. */
bool source_describe(struct source *source);
/* True if the user may read keys. */
bool source_is_readable(struct source *source);
bool source_select(struct source *source, unsigned database);
bool source_sizes(struct source *source);
/* Gets the server's replication offset. */
bool source_offset(struct source *source, uint64_t *offset);
/* Runs a command that returns text, such as INFO. Gives the text (free), or NULL on failure. */
char *source_ask_text(struct source *source, const char *command, const char *argument);
/* Runs the NULL-terminated `words`. `inside` gets the reply's elements, which are borrowed until the next call. */
bool source_ask_array(struct source *source, const char *const *words, struct reply_cursor *inside);
/* Sets source->error. Returns false. */
__attribute__((format(printf, 2, 3))) bool source_fail(struct source *source, const char *format, ...);
/* Like source_fail, and sets error_is_final. */
bool source_fail_finally(struct source *source, const char *error);

/* A walk over the names in a database begins and ends with the cursor "0". */
#define SOURCE_CURSOR_MAX 24u
bool source_scan(struct source *source, unsigned database, char cursor[SOURCE_CURSOR_MAX], struct names *found);
/* Gets the names that source_read reads, which are in one database. `each` gets a key's value, type and deadline, or
 * the type NULL and an empty value if there is no such key. It returns false to stop. */
struct source_reader {
    bool (*each)(void *ctx, const struct rdb_item *item, unsigned version);
    void *ctx;
    struct names *ledgers; /* gets the keys that are ledgers of a Lockstep, in place of `each` */
};
bool source_read(struct source *source, const struct name *names, size_t n, const struct source_reader *reader);
/* Gets the elements of the reply to XINFO STREAM, borrowed until the next call. */
bool source_stream_info(struct source *source, const struct name *name, struct iovec *elements);
/* Gets the payload of FUNCTION DUMP, borrowed until the next call. It is empty if the server knows no functions. */
bool source_functions(struct source *source, struct iovec *payload);
/* Has the server report changed keys from now on (CLIENT TRACKING). */
bool source_track(struct source *source);
/* Keeps a server with an idle `timeout` from closing the connections. Call it often, also during other calls. */
void source_keep_alive(struct source *source);
/* Adds the names that were changed, in whatever database, since the last call or source_track. With `all`, every change
 * before this call is among them. */
bool source_changed(struct source *source, struct names *changed, bool all);

#endif
