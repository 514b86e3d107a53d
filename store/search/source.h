/* Inside store/search/: reads the values of fields from a hash or a JSON document. Expired hash fields are absent.
 * Does not pause, unless it is allowed to. */
#ifndef LOCKSTEP_STORE_SEARCH_SOURCE_H
#define LOCKSTEP_STORE_SEARCH_SOURCE_H

#include "store/search/definition.h"

/* Only so many bytes of a string count for SORTBY. */
#define SOURCE_SORT_BYTES_MAX 1024u

/* Starts as zeros, can be opened again and again, and must not be moved. */
struct search_source {
    /* public */
    const struct key *key;
    bool is_json;
    uint64_t due_ms;           /* when time alone may change what was read */
    struct json_document json; /* the caller checks its status after reading, also for a hash */
    struct value hash;
    /* The value that search_source_next has found */
    enum json_kind kind; /* JSON_STRING in a hash */
    struct iovec text;   /* a string, or the JSON text of another scalar */
    struct json_node node;
    struct json_matches matches; /* what search_source_select has found in a JSON document */
    /* private */
    uint64_t time_ms, work_max;
    size_t next, n;
    bool flattens, in_array;
    struct json_children items;
    struct json_buffer scratch;
};

/* Opens the source on a key, which it borrows. Returns false if the key or all its fields have expired at `time_ms`. */
bool search_source_open(struct search_source *source, const struct key *key, uint64_t time_ms);
/* Lets long reads pause, and do as much work as a JSON command. Call right after search_source_open. */
void search_source_allow_pauses(struct search_source *source, struct store *store);
void search_source_fini(struct search_source *source);
/* What the paths have cost since the source was opened, in the units of keyspace_should_continue. */
uint64_t search_source_work(const struct search_source *source);

/* Begins to read the values at a location, and returns false if there are none. With `flattens`, an array stands for
 * its items, and nulls are left out. */
bool search_source_select(struct search_source *source, const struct search_location *location, bool flattens);
bool search_source_next(struct search_source *source);
/* Reads the current value as a number. Returns false if it is not a number. */
bool search_source_number(const struct search_source *source, double *number);
/* Replaces `to` with bytes that sort as the field's first value does. Returns false if the field has no value. */
bool search_source_sort_key(struct search_source *source, const struct search_field *field, struct buffer *to);

#endif
