/* Inside store/: reads JSON documents. element.h says how they are stored, path.h finds values in them, and edit.h
 * changes them. Knows nothing of commands.
 *
 * Everything is borrowed from the key until it changes. A document that is still arriving from another shard can be
 * read safely, but lacks values. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_DOCUMENT_H
#define LOCKSTEP_STORE_VALUE_JSON_DOCUMENT_H

#include "store/value/json/buffer.h"
#include "store/value/value.h"

#define JSON_BYTES_MAX ((size_t)64 * 1024 * 1024)
/* The work that one command may spend on one document, in the units of keyspace_should_continue. A write that needs
 * more fails on every replica, so the limit and all that counts towards it are part of the log's meaning. */
#define JSON_WORK_MAX (UINT64_C(1) << 30)

enum json_kind { JSON_NULL, JSON_BOOLEAN, JSON_NUMBER, JSON_STRING, JSON_ARRAY, JSON_OBJECT };

struct json_document {
    /* public */
    enum json_status status; /* the first failure. From then on, containers appear empty */
    uint64_t work_left;
    /* private */
    struct value value;
    struct store *store;
};

/* One value in a document. */
struct json_node {
    /* public */
    const char *text; /* canonical text (text.h), or for a container perhaps a reference: use json_write */
    uint32_t len;
    uint32_t name_len; /* the bytes of a member's `"name":`, which precede `text`; 0 for other values */
    uint32_t depth;    /* the number of containers around the value */
    /* private */
    uint32_t label;
    uint64_t id;     /* with `label`: the element that holds the text */
    uint32_t offset; /* the offset of `text` in the element's value */
};

/* Opens the document that `key` holds. Long work pauses through `store`, unless that is NULL. */
void json_open_key(struct json_document *document, const struct key *key, struct store *store);
void json_open_value(struct json_document *document, const struct value *value, struct store *store);
/* As keyspace_should_continue; `store` may be NULL. Much work is reported in parts, because the owner's clock starts
 * with the first report after a pause: so each pass over a long string gets a loop iteration of its own. */
bool json_goes_on(struct store *store, uint64_t work);
/* Counts work against the limit. Returns false if the document has failed, now or before. */
bool json_work(struct json_document *document, uint64_t work);
/* Declares about how much memory the command needs, as keyspace_admits does. Returns as json_work does. */
bool json_needs(struct json_document *document, uint64_t bytes, uint64_t working_bytes);
/* Records `status` if it is the first failure. Returns true if there has been no failure. */
bool json_check(struct json_document *document, enum json_status status);

struct json_node json_root(const struct json_document *document);
/* A node for a canonical text outside any document. */
struct json_node json_node_of(struct iovec text);
enum json_kind json_kind(const struct json_node *node);

/* --- Scalars ------------------------------------------------------------------------------------------------------ */

static inline bool json_is_true(const struct json_node *node)
{
    return node->text[0] == 't';
}
/* Returns the value of `node`, which must be a number. */
double json_as_real(const struct json_node *node);
/* Returns the bytes of a string, without quotes and escapes. They are borrowed from the node, or else from `scratch`,
 * whose content is replaced. The caller checks the status of `scratch`. */
struct iovec json_as_bytes(const struct json_node *node, struct json_buffer *scratch);
/* Returns the length of a string after unescaping. */
size_t json_count_bytes(struct json_document *document, const struct json_node *node);
/* The name of a member, as a string. */
struct json_node json_name(const struct json_node *member);

/* --- Arrays and objects ------------------------------------------------------------------------------------------- */

struct json_children {
    /* public */
    struct json_node node; /* the current child, after json_next has returned true */
    /* private */
    const char *at, *end; /* the rest of the container's text, or of a run of elements */
    bool is_object, is_split;
};

/* Starts an iteration over the children, from child number `index` on. A scalar has no children. */
void json_children(struct json_document *document, const struct json_node *parent, uint64_t index,
                   struct json_children *children);
bool json_next(struct json_document *document, struct json_children *children);
uint64_t json_count(struct json_document *document, const struct json_node *parent);
/* These two return false if there is no such child, or the parent is of another kind. `child` may be the parent. A
 * negative index counts from the end. `name` is a canonical string, with its quotes. */
bool json_item(struct json_document *document, const struct json_node *array, int64_t index, struct json_node *child);
bool json_member(struct json_document *document, const struct json_node *object, struct iovec name,
                 struct json_node *child);
/* Reads an array of numbers into `to`. Returns false unless it is an array of exactly `n` numbers. */
bool json_floats(struct json_document *document, const struct json_node *array, float *to, size_t n);

/* --- Any value ---------------------------------------------------------------------------------------------------- */

/* Appends the canonical text. On failure, sets the document's status and returns false. */
bool json_write(struct json_document *document, const struct json_node *node, struct json_buffer *to);
/* Returns the canonical text, borrowed as in json_as_bytes. Check the document's status. */
struct iovec json_as_text(struct json_document *document, const struct json_node *node, struct json_buffer *scratch);
/* Compares values, ignoring member order. If `is_strict`, 1 differs from 1.0. Only `a` may be a long external text. */
bool json_is_equal(struct json_document *document, const struct json_node *a, const struct json_node *b,
                   bool is_strict);

#endif
