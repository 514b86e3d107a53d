/* Indexes whose keys are in several groups or shards. The definitions of one group are the *catalog*, and the others
 * have copies. The commands here are for nodes, not for clients. A DEFINITION is the stored form of one index
 * (docs/internals/FORMATS.md, section Index definitions). SLOTS are the bytes of a struct slot_set, followed by the
 * groups to which this one has assigned prefixes within the index: each name, or merge rule string, ends with a NUL.
 * Any thread. */
#ifndef LOCKSTEP_STORE_SEARCH_SHARED_H
#define LOCKSTEP_STORE_SEARCH_SHARED_H

#include "store/search.h"

/* Replies with an array of all definitions. */
#define STORE_INDEXES_COMMAND "lockstep.indexes"
/* create ARGUMENTS...   as FT.CREATE
 * drop DEFINITION       fails unless the index still has this definition
 * copy DEFINITION...    the store has exactly these afterwards. Unchanged indexes keep their postings
 * purge DEFINITION      deletes the keys that such an index covers, and replies with the SLOTS that have none left */
#define STORE_INDEX_COMMAND "lockstep.index"
/* DIGEST COMMAND ARGUMENTS...: executes FT.ALTER or FT.ALIAS*. If the sum of the indexes' digests is not DIGEST, 8
 * bytes, it replies with 0 instead: the caller has checked permissions against other definitions. */
#define STORE_ALTER_COMMAND "lockstep.alterindex"
/* Takes the arguments of FT.ALTER, and changes nothing. Replies with -OOM if the index would no longer fit. */
#define STORE_ALTER_FITS_COMMAND "lockstep.alterfits"
/* These take the arguments of FT.SEARCH and FT.INFO. They reply with an array of the SLOTS whose keys were read, a
 * digest of all definitions, the index's DEFINITION (empty if it has none), and a part for store_search_merge. */
#define STORE_QUERY_COMMAND "lockstep.query"
#define STORE_QUERY_INFO_COMMAND "lockstep.queryinfo"
/* As STORE_QUERY_COMMAND, for FT.AGGREGATE and FT.TAGVALS. */
#define STORE_QUERY_AGGREGATE_COMMAND "lockstep.queryaggregate"
#define STORE_QUERY_TAGS_COMMAND "lockstep.querytags"
/* As the commands above for FT.SEARCH, FT.AGGREGATE and FT.TAGVALS, but the group's default dialect precedes the part,
 * and the part is *packed*: one string with the recorded reply, which is copied whole, not element by element. */
#define STORE_PACKED_SEARCH_COMMAND "lockstep.packedsearch"
#define STORE_PACKED_AGGREGATE_COMMAND "lockstep.packedaggregate"
#define STORE_PACKED_TAGS_COMMAND "lockstep.packedtags"

/* One merge of parts that may be large. Everything is borrowed. */
struct store_search_merger {
    const struct iovec *argv; /* the client's command */
    unsigned argc;
    const struct reply_reader *parts; /* at least one; all or none are packed */
    unsigned n_parts;
    int64_t budget_ns;             /* the limit of estimated CPU time */
    store_search_reserve *reserve; /* optional */
    bool (*pause)(void *ctx);      /* optional; called every 0.25 ms or so; returns false to cancel the merge */
    void *ctx;                     /* passed to both callbacks */
    char error[256];               /* set by a merge that fails */
};
int64_t store_search_merge_budget_ns(const struct store *store);
/* These write the reply of the client's command; for a cursor, all its rows as a RESP2 reply without a cursor. On
 * failure they set `merge->error` and return false, and the caller discards what `to` has received. */
bool store_search_merge_aggregate(struct store_search_merger *merge, struct store_reply *to);
bool store_search_merge_tags(struct store_search_merger *merge, struct store_reply *to);
/* As store_search_merge, but pauses while it writes the reply. */
bool store_search_merge_rows(struct store_search_merger *merge, struct store_reply *to);

/* The options of WITHCURSOR. */
struct store_search_paging {
    uint32_t count; /* the rows in a page, or 0 if the command opens no cursor or is invalid */
    uint32_t idle_ms;
};
/* Parses the options of WITHCURSOR from the arguments of FT.AGGREGATE. */
struct store_search_paging store_search_paging_of(const struct iovec *argv, unsigned argc);
/* Some rows of a cursor. They borrow the record of its merge. */
struct store_search_rows {
    struct reply_reader reader;
    size_t n;
    uint64_t total; /* the total that the reply reports */
};
struct store_search_rows store_search_rows_of(const struct reply_record *record);
/* Removes the first `count` rows, or fewer if they are large, and returns them. */
struct store_search_rows store_search_take_page(struct store_search_rows *rows, uint32_t count);
/* Writes the reply of FT.CURSOR READ. */
void store_search_put_page(struct store_search_rows page, uint64_t cursor, struct store_reply *to);
/* Writes the reply of FT.AGGREGATE without a cursor. */
void store_search_put_rows(struct store_search_rows rows, struct store_reply *to);

#define STORE_SEARCH_OTHER_DIALECT "TRYAGAIN " STORE_SEARCH_DIALECT " is being changed: retry, or pass DIALECT"
#define STORE_INDEX_UNKNOWN "Unknown index name"
#define STORE_INDEX_LACKS_GROUP                                                                                        \
    "CLUSTERDOWN the index covers keys of a group that this node lacks: ask another node, and repeat `lockstep group " \
    "add`"
/* The status that lockstep.flushable replies instead of OK if the flush would drop indexes. */
#define STORE_FLUSH_HAS_INDEXES "INDEXES"

/* These build a definition from its stored form or from a call of FT.CREATE, and return NULL if it is not valid. Free
 * it with store_index_free. They end the process if memory is exhausted. */
struct store_index *store_index_decode(struct iovec definition);
struct store_index *store_index_parse(const struct iovec *argv, unsigned argc);
/* As store_index_parse, for the definition that a call of FT.ALTER would make of `index`. */
struct store_index *store_index_alter(const struct store_index *index, const struct iovec *argv, unsigned argc);
void store_index_free(struct store_index *index); /* accepts NULL */

/* True if nodes of this feature level can read the definition. */
bool store_index_fits_level(const struct store_index *index, unsigned level);
/* Moves the first alias from a copy of an index's `aliases` to `alias`. Returns false if there is none. */
bool store_index_next_alias(struct iovec *aliases, struct iovec *alias);
/* True if `name` is the index's name, or one of its aliases. */
bool store_index_is_called(const struct store_index *index, struct iovec name);
/* True if the index has the definition of `old`, or what FT.ALTER can make of it. */
bool store_index_continues(const struct store_index *index, const struct store_index *old);
/* True if keys that the index covers could have this prefix. */
bool store_index_overlaps(const struct store_index *index, struct iovec prefix);

#endif
