/* The cache state machine. Owns the keyspace, its revisions, deadlines and digest. Knows nothing of RESP, Raft, sockets
 * or clocks. Deterministic: equal sequences of store_apply give equal dataset, revision and digest, whatever the
 * process, role or hash seed. Not thread-safe: one thread at a time. */
#ifndef LOCKSTEP_STORE_STORE_H
#define LOCKSTEP_STORE_STORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "store/reply.h"

/* Bounds. */
#define STORE_KEY_BYTES_MAX (512u * 1024 * 1024 - 1)
#define STORE_VALUE_BYTES_MAX (512u * 1024 * 1024)
#define STORE_DATABASES 16u
#define STORE_ARGUMENTS_KEPT 4096u /* between requests, an array of arguments keeps at most this capacity */

struct key;
struct store;
struct store_command; /* store/command.h: only code that reads a row includes it */
struct store_prefix;

enum store_status {
    STORE_OK = 0,
    STORE_FULL,      /* the batch is at its size limit: seal it, open another */
    STORE_TOO_BIG,   /* one command is larger than a whole batch may be */
    STORE_MALFORMED, /* bytes are not a valid entry (checked by store_entry_check before apply) */
    STORE_VERSION,   /* an entry of a newer version: stop before applying anything */
    STORE_NO_MEMORY
};

struct store_config {
    uint64_t hash_seed; /* equal on all nodes (from the cluster's uuid), so that SCAN cursors survive a failover */
    /* A random seed that only this process knows, so that no client can choose names whose hashes are equal. */
    uint32_t secret_seed;
};
struct store *store_new(const struct store_config *config);
void store_free(struct store *store);

/* --- Requests and records ----------------------------------------------------------------------------------------- */

/* One watched key with the revision seen (store_watch_revision). */
struct store_watch {
    struct iovec key;
    uint64_t revision;
    unsigned database;
};
/* One command of a transaction. */
struct store_queued {
    const struct iovec *argv;
    unsigned argc;
    unsigned database;
};
/* What a client asks for: one command, or one transaction. A transaction applies as one, and replies with an array, or
 * with null_array if a watched key has another revision. Everything is borrowed. */
struct store_request {
    const struct store_command *command; /* the command, or NULL for a transaction */
    const struct iovec *argv;
    unsigned argc;
    unsigned database; /* the database of the command's keys, below STORE_DATABASES */
    const struct store_watch *watches;
    unsigned n_watches;
    const struct store_queued *commands;
    unsigned n_commands;
};

/* Finds a command by its name in any case, or returns NULL. Subcommands are found through their container. */
const struct store_command *store_command_find(const char *name, size_t len);

/* These iterate over a single command or a transaction alike. store_request_at returns each command as a request. In a
 * transaction, `command` is NULL for a name that the store does not know. */
static inline unsigned store_request_count(const struct store_request *request)
{
    return request->command != NULL ? 1 : request->n_commands;
}

static inline struct store_request store_request_at(const struct store_request *request, unsigned i)
{
    if (request->command != NULL) {
        return *request;
    }
    const struct store_queued *q = &request->commands[i];
    const struct store_command *command = store_command_find(q->argv[0].iov_base, q->argv[0].iov_len);
    return (struct store_request){.command = command, .argv = q->argv, .argc = q->argc, .database = q->database};
}

/* A request as bytes, in the form in which entries hold it (docs/internals/FORMATS.md, section Entry). It is one
 * allocation, which the owner frees with free(). */
struct store_record {
    uint32_t len;
    uint8_t bytes[];
};
/* Serializes a request. Returns NULL if memory is exhausted, or if no entry could hold the request. */
struct store_record *store_record_new(const struct store_request *request);
struct store_record *store_record_copy(const void *bytes, size_t len);
/* These serialize a request into the caller's memory. store_request_bytes returns the size, or 0 if it is invalid. */
size_t store_request_bytes(const struct store_request *request);
void store_request_write(uint8_t *at, const struct store_request *request, size_t bytes);
/* Fully validates a record that comes from elsewhere. All functions that take records require valid ones. */
enum store_status store_record_check(const void *bytes, size_t len) __attribute__((warn_unused_result));

/* A reader of records, zeroed at first. `request` points into the record and the reader until the next read. */
struct store_request_reader {
    struct store_request request;
    /* private */
    struct iovec *iov;
    size_t iov_capacity;
    struct store_watch *watches;
    size_t watches_capacity;
    struct store_queued *commands;
    size_t commands_capacity;
};
/* Decodes a record into `reader->request`. Returns false if memory is exhausted. */
bool store_request_read(struct store_request_reader *reader, const void *record) __attribute__((warn_unused_result));
void store_request_reader_fini(struct store_request_reader *reader);
/* Frees what a large request has left in a reader that lives on. Call it once `request` is no longer needed. */
static inline void store_request_reader_trim(struct store_request_reader *reader)
{
    if (reader->iov_capacity + reader->watches_capacity > STORE_ARGUMENTS_KEPT) {
        store_request_reader_fini(reader);
    }
}

/* --- Entries: what goes into the log ------------------------------------------------------------------------------ */

/* Builds one log entry out of many requests. Grows up to bytes_max. */
struct store_batch {
    /* public, read only */
    size_t len; /* as store_batch_bytes, but 0 without commands */
    unsigned count;
    /* private */
    uint8_t *data;
    size_t capacity, bytes_max;
};
void store_batch_init(struct store_batch *batch, size_t bytes_max);
void store_batch_fini(struct store_batch *batch);
/* Adds a request. Returns STORE_FULL if the batch must be sealed first, STORE_TOO_BIG if the request never fits (reply
 * with an error), and STORE_MALFORMED if it is unknown, has the wrong arity, or exceeds the format's bounds. */
enum store_status store_batch_add_request(struct store_batch *batch, const struct store_request *request)
    __attribute__((warn_unused_result));
enum store_status store_batch_add_record(struct store_batch *batch, const struct store_record *record)
    __attribute__((warn_unused_result));
/* As store_batch_add_request, for a command given by its name, and for a transaction. */
enum store_status store_batch_add(struct store_batch *batch, const struct iovec *argv, unsigned argc)
    __attribute__((warn_unused_result));
enum store_status store_batch_add_transaction(struct store_batch *batch, const struct store_watch *watches,
                                              unsigned n_watches, const struct store_queued *commands,
                                              unsigned n_commands) __attribute__((warn_unused_result));
struct store_pause;
/* Adds the commands of another batch, which holds nothing else, as one transaction. `checksum` is that of their replies
 * in speculation, or 0 below LEVEL_CHECKSUMS. A long copy calls `pause`, if there is one, and ignores its answer. */
enum store_status store_batch_add_effects(struct store_batch *batch, const struct store_batch *commands,
                                          uint32_t checksum, const struct store_pause *pause)
    __attribute__((warn_unused_result));
/* Empties the batch, but keeps a moderate amount of memory. */
void store_batch_clear(struct store_batch *batch);
/* Truncates the batch to an earlier state, in which it had `count` commands and `bytes` bytes. */
void store_batch_truncate(struct store_batch *batch, unsigned count, size_t bytes);
unsigned store_batch_count(const struct store_batch *batch);
size_t store_batch_bytes(const struct store_batch *batch);
/* Finishes the entry with its cluster time and the feature level in force, and empties the batch. The caller frees
 * `*data` with free(). A batch without commands gives a tick: an entry that only advances time. */
enum store_status store_batch_seal(struct store_batch *batch, uint64_t time_ms, unsigned level, void **data,
                                   size_t *len) __attribute__((warn_unused_result));
/* Compresses the strings that a sealed entry stores, before it gets its request ids; `*data` may be replaced. Readers
 * and commands see no difference. Does nothing a second time, below compression's feature level, or without memory. */
void store_entry_compress(void **data, size_t *len);
/* Replaces the cluster time of a sealed entry. */
void store_entry_set_time(void *data, uint64_t time_ms);
/* Notes in a sealed entry that none of its commands takes more memory than `bytes`, so that replicas can free as much
 * beforehand. The dataset does not depend on it. Does nothing below its feature level. */
void store_entry_set_peak(void *data, uint64_t bytes);

/* Checks an entry's version and structure completely. After STORE_OK, applying the entry can't fail. */
enum store_status store_entry_check(const void *data, size_t len) __attribute__((warn_unused_result));
/* Returns the cluster time of an entry, or 0 if it is too short to have one (store_entry_check then fails). */
uint64_t store_entry_time_ms(const void *data, size_t len);

/* Reads a checked entry back, request by request, in the order in which they were added. */
struct store_entry_reader {
    struct store_request request; /* valid until the next read */
    const uint8_t *bytes;         /* the request's record */
    size_t len;                   /* the length of that record */
    bool no_memory;               /* store_entry_next has stopped early because memory is exhausted */
    /* private */
    const uint8_t *next;
    unsigned left;
    bool is_compressed;
    struct expansion *expansion;
    struct store_request_reader record;
};
void store_entry_reader_init(struct store_entry_reader *reader, const void *data, size_t len);
/* Reads the next request. Returns false at the end of the entry, or if memory is exhausted. */
bool store_entry_next(struct store_entry_reader *reader);
/* As store_entry_next, but returns the commands of a transaction one by one, so that no call takes long. */
bool store_entry_next_command(struct store_entry_reader *reader);
/* Skips the next record, which must exist, and returns the number of its commands. */
unsigned store_entry_skip(struct store_entry_reader *reader);
void store_entry_reader_fini(struct store_entry_reader *reader);

/* Calls `each` with store_key_hash of every key that the writes of a checked entry name. Returns false if some writes
 * touch keys that they do not name. (An entry also touches every key whose deadline is at or before its time.) */
bool store_entry_keys(const struct store *store, const void *data, size_t len, void (*each)(void *ctx, uint64_t hash),
                      void *ctx);

/* Called around each command of an entry while it is applied. */
struct store_apply_hooks {
    void *ctx;
    /* Returns the sink for the reply of command `i` (0-based), or NULL if no client waits for it. */
    struct store_reply *(*begin)(void *ctx, unsigned i);
    /* Command `i` has been executed: the store may be read here, seeing exactly the commands up to `i`. */
    void (*end)(void *ctx, unsigned i);
    /* Called instead of `begin` and `end`: command `i` is not executed, because some of its keys are not in this group,
     * or are frozen (store/prefixes.h). `row` is borrowed until return. It is NULL if slots are the reason
     * (store/slots.h). The hook may be NULL in a group without prefixes and slots. */
    void (*not_here)(void *ctx, unsigned i, const struct store_prefix *row);
    /* Called around each single command, also in a transaction. `executes` gets the command without IDMP or CHECK, and
     * `executed` all that the client has sent. All is borrowed until return. Set both or neither. */
    void (*executes)(void *ctx, const struct store_command *command);
    void (*executed)(void *ctx, const struct store_command *command, const struct iovec *argv, unsigned argc);
    /* Called after `begin` below LEVEL_CHECKSUMS. Returns store_speculation_checksum, or 0. May be NULL. */
    uint32_t (*checksum)(void *ctx);
    /* Called before `end` if the effects' replies differ from those of their speculation. The speculative replies to
     * this record and to all later ones of the entry may then be wrong. NULL allowed. */
    void (*mismatched)(void *ctx);
};
/* Applies a checked entry: moves time forward, removes expired keys, and executes the commands in order. `hooks` may be
 * NULL. An entry removes only a bounded number of expired keys. Later entries remove the others, which no command can
 * see any more. */
void store_apply(struct store *store, const void *data, size_t len, const struct store_apply_hooks *hooks);

/* Applies a checked entry only as far as `revision`, to restore a point in time. Removals of dead keys, commands and
 * transactions are applied if none of their mutations is above `revision`.
 *
 * Returns true if nothing above `revision` was applied. Returns false if one command or transaction took the store from
 * `*before`, which is below `revision`, past it. Commands and transactions are all or nothing, so no client could ever
 * see the state at `revision`. The store can't be used any more. */
bool store_apply_until(struct store *store, const void *data, size_t len, uint64_t revision, uint64_t *before);

/* Memory that commands free in bulk (FLUSHALL, large values) goes back to the system in chunks, one per store_apply.
 * Call this when idle to release another chunk, and to continue compaction. Returns false when nothing is left. Never
 * changes the dataset. */
bool store_tidy(struct store *store);
/* Call it every 100 ms or so: if deletes have left many pages sparse, store_tidy begins to move their blocks together.
 * With `is_short`, the node is short of memory, so a smaller gain is worth the work. */
void store_plan_compaction(struct store *store, bool is_short);

/* The real memory of the dataset. It may differ between replicas. */
struct store_footprint {
    uint64_t bytes;          /* the memory taken from the system, including holes */
    uint64_t overhead_bytes; /* what live blocks take beyond store_memory: indexes, rounding, spare capacity */
    uint64_t spare_bytes;    /* the part of `bytes` that is released when data needs the memory */
    uint64_t pinned_bytes;   /* about what a running snapshot keeps: the growth of overhead_bytes since it began */
    uint64_t deleted_bytes;  /* the part of pinned_bytes by which the data has shrunk since then */
    bool has_garbage;        /* the sizes may include deleted data not yet freed, or a half-applied entry */
};
/* Measures the footprint in about a microsecond. Allowed at any time. */
void store_footprint(const struct store *store, struct store_footprint *footprint);

/* Executes a command without COMMAND_WRITE against the current dataset. */
void store_read(struct store *store, const struct store_command *command, const struct iovec *argv, unsigned argc,
                struct store_reply *reply);
/* Sets the cluster time for reads. TTL and PTTL count down to it, so that they don't stand still while nothing is
 * written. It changes neither the dataset nor the life of keys. A time at or below store_time_ms is ignored, so 0
 * resets it. Set it only around store_read of a COMMAND_CLOCK command: apply must not see it. */
void store_set_read_time(struct store *store, uint64_t time_ms);
/* Sets the time, also backwards, and removes no key. Only for a store that replays a file: a replica would diverge. */
void store_set_time(struct store *store, uint64_t time_ms);
/* Seeds the random choices of reads (RANDOMKEY) and of eviction. The seed never affects the dataset. */
void store_seed_reads(struct store *store, uint64_t seed);

/* --- Long work ---------------------------------------------------------------------------------------------------- */

/* Applying an entry or reading may take seconds, with millions of keys or values of 512 MB. On the way the store calls
 * `ask` about every 0.1 ms. The owner may switch to another stack there, and do other things before `ask` returns.
 * Meanwhile it may call only what is under "What the owner may ask", store_growth_bound and store_choose_victim; the
 * answers are those from before the entry. While a read is paused, store_read is allowed as well. Pauses never change
 * the outcome. */
struct store_pause {
    /* Return true to continue. False aborts a read, which then ends soon with an incomplete reply; afterwards the owner
     * calls store_read_aborted. Must not return false while a command of an entry is executing. */
    bool (*ask)(void *ctx);
    void *ctx;
};
void store_set_pause(struct store *store, const struct store_pause *pause);
void store_read_aborted(struct store *store);
/* Returns the memory that the running entry has taken, or the most that one of its commands has said it will hold, to
 * within a megabyte. `ask` is called whenever the latter rises, before the memory is allocated. */
uint64_t store_expected_bytes(const struct store *store);
/* Charges work equal to touching `bytes`, so that `ask` is called sooner. May be called from an observer. */
void store_add_work(struct store *store, uint64_t bytes);
/* An estimate of the work of all entries that were applied, as the bytes of an ordinary log that take at least as long
 * to replay. Only grows; not replicated. */
uint64_t store_replay_bytes(const struct store *store);
/* An estimate of the CPU time of all commands so far, from the work that they count. Not replicated. It may fall a
 * little when a read is aborted. */
uint64_t store_work_ns(const struct store *store);

/* --- Observers ---------------------------------------------------------------------------------------------------- */

/* What happened to a key, named as in Redis's keyspace notifications: X(constant, word). */
#define STORE_EVENTS(X)                                                                                                \
    X(STORE_EVENT_SET, "set")                                                                                          \
    X(STORE_EVENT_SETRANGE, "setrange")                                                                                \
    X(STORE_EVENT_APPEND, "append")                                                                                    \
    X(STORE_EVENT_INCRBY, "incrby")                                                                                    \
    X(STORE_EVENT_INCRBYFLOAT, "incrbyfloat")                                                                          \
    X(STORE_EVENT_EXPIRE, "expire")                                                                                    \
    X(STORE_EVENT_PERSIST, "persist")                                                                                  \
    X(STORE_EVENT_DEL, "del")                                                                                          \
    X(STORE_EVENT_EXPIRED, "expired")                                                                                  \
    X(STORE_EVENT_EVICTED, "evicted")                                                                                  \
    X(STORE_EVENT_RENAME_FROM, "rename_from")                                                                          \
    X(STORE_EVENT_RENAME_TO, "rename_to")                                                                              \
    X(STORE_EVENT_COPY_TO, "copy_to")                                                                                  \
    X(STORE_EVENT_MOVE_FROM, "move_from")                                                                              \
    X(STORE_EVENT_MOVE_TO, "move_to")                                                                                  \
    X(STORE_EVENT_RESTORE, "restore")                                                                                  \
    X(STORE_EVENT_HSET, "hset")                                                                                        \
    X(STORE_EVENT_HDEL, "hdel")                                                                                        \
    X(STORE_EVENT_HEXPIRE, "hexpire")                                                                                  \
    X(STORE_EVENT_HEXPIRED, "hexpired")                                                                                \
    X(STORE_EVENT_HPERSIST, "hpersist")                                                                                \
    X(STORE_EVENT_HINCRBY, "hincrby")                                                                                  \
    X(STORE_EVENT_HINCRBYFLOAT, "hincrbyfloat")                                                                        \
    X(STORE_EVENT_SETBIT, "setbit")                                                                                    \
    X(STORE_EVENT_PFADD, "pfadd")                                                                                      \
    X(STORE_EVENT_LPUSH, "lpush")                                                                                      \
    X(STORE_EVENT_RPUSH, "rpush")                                                                                      \
    X(STORE_EVENT_LPOP, "lpop")                                                                                        \
    X(STORE_EVENT_RPOP, "rpop")                                                                                        \
    X(STORE_EVENT_LINSERT, "linsert")                                                                                  \
    X(STORE_EVENT_LSET, "lset")                                                                                        \
    X(STORE_EVENT_LTRIM, "ltrim")                                                                                      \
    X(STORE_EVENT_LREM, "lrem")                                                                                        \
    X(STORE_EVENT_SADD, "sadd")                                                                                        \
    X(STORE_EVENT_SREM, "srem")                                                                                        \
    X(STORE_EVENT_SPOP, "spop")                                                                                        \
    X(STORE_EVENT_SINTERSTORE, "sinterstore")                                                                          \
    X(STORE_EVENT_SUNIONSTORE, "sunionstore")                                                                          \
    X(STORE_EVENT_SDIFFSTORE, "sdiffstore")                                                                            \
    X(STORE_EVENT_SORTSTORE, "sortstore")                                                                              \
    X(STORE_EVENT_XADD, "xadd")                                                                                        \
    X(STORE_EVENT_XDEL, "xdel")                                                                                        \
    X(STORE_EVENT_XTRIM, "xtrim")                                                                                      \
    X(STORE_EVENT_XSETID, "xsetid")                                                                                    \
    X(STORE_EVENT_XGROUP_CREATE, "xgroup-create")                                                                      \
    X(STORE_EVENT_XGROUP_SETID, "xgroup-setid")                                                                        \
    X(STORE_EVENT_XGROUP_DESTROY, "xgroup-destroy")                                                                    \
    X(STORE_EVENT_XGROUP_CREATECONSUMER, "xgroup-createconsumer")                                                      \
    X(STORE_EVENT_XGROUP_DELCONSUMER, "xgroup-delconsumer")                                                            \
    X(STORE_EVENT_XREADGROUP, "xreadgroup") /* this and the next five: not in Redis */                                 \
    X(STORE_EVENT_XACK, "xack")                                                                                        \
    X(STORE_EVENT_XCLAIM, "xclaim")                                                                                    \
    X(STORE_EVENT_XNACK, "xnack")                                                                                      \
    X(STORE_EVENT_XIDMP, "xidmp") /* settings, records or counters of idempotent producers */                          \
    X(STORE_EVENT_XSEEN, "xseen") /* a new consumer has asked for entries, and got none */                             \
    X(STORE_EVENT_LEDGER, "ledger")                                                                                    \
    X(STORE_EVENT_ZADD, "zadd")                                                                                        \
    X(STORE_EVENT_ZINCR, "zincr")                                                                                      \
    X(STORE_EVENT_ZREM, "zrem")                                                                                        \
    X(STORE_EVENT_ZREMRANGEBYRANK, "zremrangebyrank")                                                                  \
    X(STORE_EVENT_ZREMRANGEBYSCORE, "zremrangebyscore")                                                                \
    X(STORE_EVENT_ZREMRANGEBYLEX, "zremrangebylex")                                                                    \
    X(STORE_EVENT_ZPOPMIN, "zpopmin")                                                                                  \
    X(STORE_EVENT_ZPOPMAX, "zpopmax")                                                                                  \
    X(STORE_EVENT_ZRANGESTORE, "zrangestore")                                                                          \
    X(STORE_EVENT_ZUNIONSTORE, "zunionstore")                                                                          \
    X(STORE_EVENT_ZINTERSTORE, "zinterstore")                                                                          \
    X(STORE_EVENT_ZDIFFSTORE, "zdiffstore")                                                                            \
    X(STORE_EVENT_GEOSEARCHSTORE, "geosearchstore")                                                                    \
    X(STORE_EVENT_GEORADIUSSTORE, "georadiusstore")                                                                    \
    X(STORE_EVENT_JSON_SET, "json.set")                                                                                \
    X(STORE_EVENT_JSON_MERGE, "json.merge")                                                                            \
    X(STORE_EVENT_JSON_MSET, "json.mset")                                                                              \
    X(STORE_EVENT_JSON_DEL, "json.del")                                                                                \
    X(STORE_EVENT_JSON_CLEAR, "json.clear")                                                                            \
    X(STORE_EVENT_JSON_TOGGLE, "json.toggle")                                                                          \
    X(STORE_EVENT_JSON_NUMINCRBY, "json.numincrby")                                                                    \
    X(STORE_EVENT_JSON_NUMMULTBY, "json.nummultby")                                                                    \
    X(STORE_EVENT_JSON_NUMPOWBY, "json.numpowby")                                                                      \
    X(STORE_EVENT_JSON_STRAPPEND, "json.strappend")                                                                    \
    X(STORE_EVENT_JSON_ARRAPPEND, "json.arrappend")                                                                    \
    X(STORE_EVENT_JSON_ARRINSERT, "json.arrinsert")                                                                    \
    X(STORE_EVENT_JSON_ARRPOP, "json.arrpop")                                                                          \
    X(STORE_EVENT_JSON_ARRTRIM, "json.arrtrim")                                                                        \
    X(STORE_EVENT_BF_RESERVE, "bf.reserve")                                                                            \
    X(STORE_EVENT_BF_ADD, "bf.add")                                                                                    \
    X(STORE_EVENT_BF_LOADCHUNK, "bf.loadchunk")                                                                        \
    X(STORE_EVENT_FILL, "fill")         /* a client begins to fill a key; with `removed`, the fill ends */             \
    X(STORE_EVENT_PUBLISH, "publish")   /* a message to a channel: nothing has changed */                              \
    X(STORE_EVENT_SPUBLISH, "spublish") /* as PUBLISH, to a shard channel */                                           \
    X(STORE_EVENT_FLUSH, "flush")       /* all keys are gone */                                                        \
    X(STORE_EVENT_SWAP, "swapdb")       /* any key of the database may have changed */                                 \
    X(STORE_EVENT_SETTINGS, "settings") /* cluster settings have changed: store/settings.h */                          \
    X(STORE_EVENT_PREFIXES, "prefixes") /* a change of who owns keys: store/prefixes.h */                              \
    X(STORE_EVENT_SLOTS, "slots")       /* some hash slots have other states: store/slots.h */                         \
    X(STORE_EVENT_SCRIPTS, "scripts")   /* script texts have changed: store/script.h */                                \
    X(STORE_EVENT_REPLACED, "replaced") /* a snapshot has replaced the dataset */

enum store_event {
#define STORE_EVENT_CONSTANT(constant, word) constant,
    STORE_EVENTS(STORE_EVENT_CONSTANT)
#undef STORE_EVENT_CONSTANT
};
const char *store_event_name(enum store_event event);

struct store_change {
    enum store_event event;
    unsigned database;     /* the key's database, or the flushed or swapped one; STORE_DATABASES for all */
    struct iovec name;     /* the key's name, borrowed during the call; empty for events of the whole dataset */
    bool removed;          /* the key no longer exists, whatever the event is */
    bool expires;          /* the key exists, and has a deadline now */
    bool created;          /* there was no such key before */
    bool has_new_consumer; /* a read or a claim for a consumer group has created one */
    bool has_trimmed;      /* STORE_EVENT_XADD only: the command has also trimmed the stream */
    struct iovec message;  /* the message of STORE_EVENT_PUBLISH, where `name` is the channel; borrowed, too */
    uint64_t revision;     /* the revision of the change; the two events of a RENAME have the same one */
    uint64_t deadline_ms;  /* valid if `expires` is set */
    /* private: for store/effect.h */
    struct store *store;
    const struct key *key; /* the key, or NULL if it was removed or the event has none */
};

/* An observer is notified of every change of the dataset, on every replica, in revision order. Its owner embeds it. */
struct store_observer {
    /* public */
    void (*changed)(void *ctx, const struct store_change *change); /* must not call the store */
    /* Ends a group of changes: those of one command or transaction, or of expiry. The group may be empty. The callback
     * may use the functions under "What the owner may ask". NULL allowed. */
    void (*settled)(void *ctx);
    void *ctx;
    /* private */
    struct store_observer *next;
};
void store_observe(struct store *store, struct store_observer *observer);
/* Must be called before the observer is freed. */
void store_unobserve(struct store *store, struct store_observer *observer);

/* --- What the owner may ask --------------------------------------------------------------------------------------- */

uint64_t store_revision(const struct store *store); /* gap-free count of mutations, the same on all replicas */
uint64_t store_time_ms(const struct store *store);  /* cluster time of the last applied entry */
/* The digest of keys, values, deadlines, settings, prefixes, slots, revisions and time (docs/internals/FORMATS.md,
 * section Digest of the dataset). Digests are compared only if they are of the same formula. */
uint64_t store_digest(const struct store *store);
#define STORE_DIGEST_FORMULA 1u
/* The number of keys in all databases. Unlike DBSIZE, it includes expired keys that are not removed yet. Hidden keys
 * (store/slots.h) don't count. */
uint64_t store_keys(const struct store *store);
uint64_t store_keys_with_deadline(const struct store *store);
/* The key counts of one database. While an entry is being applied, they may reflect a part of it. */
struct store_database {
    uint64_t keys, with_deadline;
    uint64_t bytes;          /* what its keys add to store_memory */
    uint64_t evictable_keys; /* the keys to which the eviction policy applies */
    uint64_t evicted;        /* as store_stats.evicted */
};
void store_database(const struct store *store, unsigned database, struct store_database *figures);
/* Returns the logical size in bytes (docs/internals/FORMATS.md, section Logical size). It depends on the dataset only,
 * so it is the same on all replicas. */
uint64_t store_memory(const struct store *store);
/* Returns when time alone next changes the dataset, or UINT64_MAX: the earliest deadline of a key still to be removed,
 * or the end of a freeze (store/prefixes.h, store/slots.h). Propose a tick once the wall clock has reached it. */
uint64_t store_next_deadline_ms(const struct store *store);

/* --- What the owner may ask between entries ----------------------------------------------------------------------- */

/* Prefetches these keys into the CPU cache, all at once. Changes nothing. Not allowed during an entry. */
void store_prefetch(const struct store *store, unsigned database, const struct iovec *names, unsigned n);

/* The functions below and store_read are about keys of the selected database, which is 0 at first. Whoever selects
 * another one selects 0 again afterwards. Entries name their databases by themselves. */
void store_select(struct store *store, unsigned database);
/* Returns the revision of the last change of a live key, or 0 if it does not exist. */
uint64_t store_key_revision(const struct store *store, struct iovec name);
/* Returns what WATCH remembers of a key (struct store_watch): the revision of its last change, or the store's revision
 * if the key does not exist (docs/internals/FORMATS.md, section Meaning). */
uint64_t store_watch_revision(const struct store *store, struct iovec name);

/* Returns the hash of a key, which is the same in all stores with the same seed. Allowed at any time. */
uint64_t store_key_hash(const struct store *store, struct iovec name);
/* Returns the next deadline of a live key, its own or a hash field's, or UINT64_MAX if it has none or is absent. */
uint64_t store_key_deadline_ms(const struct store *store, struct iovec name);

struct store_stats {
    uint64_t hits, misses, expired, evicted; /* counters of this process; not part of the dataset */
    uint64_t mismatches;                     /* effects that replied otherwise than in speculation; local, too */
    uint64_t table_bytes, entry_bytes;       /* real memory of the table and of the entries */
    uint64_t compressed_keys, saved_bytes;   /* compressed strings, and by how much they have shrunk */
    unsigned scripts, libraries;             /* those whose texts are part of the dataset (store/script.h) */
};
void store_stats(const struct store *store, struct store_stats *stats);
/* Returns store_stats.mismatches, in constant time. */
uint64_t store_mismatches(const struct store *store);
void store_stats_reset(struct store *store);
/* True if a function library with exactly this source text is loaded. */
bool store_has_library(const struct store *store, struct iovec text);

#endif
