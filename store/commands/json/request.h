/* Inside store/commands/json/: the steps that all commands on a document share. A function that returns false has
 * replied an error. */
#ifndef LOCKSTEP_STORE_COMMANDS_JSON_REQUEST_H
#define LOCKSTEP_STORE_COMMANDS_JSON_REQUEST_H

#include "store/commands/call.h"
#include "store/value/json/edit.h"
#include "store/value/json/path.h"
#include "store/value/json/text.h"

#define JSON_NO_KEY "ERR could not perform this operation on a key that doesn't exist"
#define JSON_NO_PATH "ERR Path does not exist"
#define JSON_NOT_ARRAY JSON_NO_PATH " or not an array"
#define JSON_EXPECTED "WRONGTYPE wrong type of path value - expected "

/* How a JSON text becomes a reply. */
enum json_format {
    JSON_AS_TREE,   /* FORMAT EXPAND: arrays, maps and scalars */
    JSON_AS_SCALAR, /* FORMAT EXPAND1: the same for null, booleans and numbers; text for the rest */
    JSON_AS_TEXT,
    JSON_AS_RESP /* JSON.RESP */
};

/* The state of one JSON command while it runs. Must not be moved in memory. */
struct json_request {
    struct store_call *call;
    struct iovec name;
    struct key *key;               /* NULL if the key does not exist */
    struct json_document document; /* empty if there is no key */
    struct json_path path;
    struct json_matches matches;
    struct json_plan plan;
    struct json_buffer values; /* the JSON arguments: canonical, and separated by commas */
    unsigned values_depth;
    int64_t indexes[2]; /* the integer arguments */
    /* One text for each match, each ended by a NUL. An empty one is replied as a null. */
    struct json_buffer results;
    enum json_format format;
};

void json_request_init(struct json_request *r, struct store_call *call);
void json_request_fini(struct json_request *r);
/* Runs `command` between json_request_init and json_request_fini. */
void json_request_run(struct store_call *call, void (*command)(struct json_request *r));

/* Replies the error, and returns false. */
bool json_request_fail(struct json_request *r, const char *error);
/* True unless the document or the results have failed. */
bool json_request_ok(struct json_request *r);

/* Clamps a client's index to an array of `n` items. A negative index counts from the end. */
static inline int64_t json_nearest_index(int64_t index, int64_t n)
{
    index = index < 0 ? index + n : index < n ? index : n - 1;
    return index < 0 ? 0 : index;
}
/* Returns argv[`at`], or the root as a legacy path if there are fewer arguments. */
struct iovec json_path_argument(const struct store_call *call, unsigned at);
bool json_request_key(struct json_request *r, struct iovec name);
bool json_request_path(struct json_request *r, struct iovec text);
/* Parses a JSON argument, and appends it to `values`. */
bool json_request_value(struct json_request *r, struct iovec text);
/* Reads up to `n` `indexes` from argv[`at`] on. */
bool json_request_indexes(struct json_request *r, unsigned at, unsigned n);
/* Parses the FORMAT argument. `as_text` is this command's keyword for JSON_AS_TEXT. */
bool json_request_format(struct json_request *r, struct iovec word, const char *as_text);
/* Finds the key argv[1], and the matches of the path argv[`at`]. A missing key has no matches. */
bool json_request_select(struct json_request *r, unsigned at);

/* Fails the document unless `values` may be written inside `depth` containers. */
void json_request_check_depth(struct json_request *r, unsigned depth);
/* Checks the edit plan before it is applied. */
bool json_request_ready(struct json_request *r);
/* Applies the edit plan as one mutation. Returns how many edits had an effect. */
uint64_t json_request_apply(struct json_request *r, enum store_event event);

/* --- Results ------------------------------------------------------------------------------------------------------ */

void json_result_integer(struct json_request *r, int64_t value);
/* Ends the result of one match. */
void json_result_end(struct json_request *r);
/* Replies the result that begins at `offset`, and returns where the next one begins. */
size_t json_reply_result(const struct json_request *r, struct store_reply *to, size_t offset);
/* Replies an array with the result of each match. */
void json_reply_results(const struct json_request *r, struct store_reply *to);

#endif
