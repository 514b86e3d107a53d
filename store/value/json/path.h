/* Inside store/: paths into JSON documents. They are JSONPath (RFC 9535) with `=~` instead of match() and search(), or
 * RedisJSON's legacy paths, which lack the leading `$`. docs/guides/json.md lists what else is accepted. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_PATH_H
#define LOCKSTEP_STORE_VALUE_JSON_PATH_H

#include "store/value/json/document.h"

#define JSON_PATH_BYTES_MAX 65536u
/* The most values that a path may select, or pass through in one step. */
#define JSON_MATCHES_MAX (1u << 21)

/* The memory for one match while a write is planned. */
#define JSON_MATCH_BYTES 160u

/* A path can select one value many times. This bounds the matches, and the bytes that a write may copy of them, so that
 * a small document can't take much memory on all replicas. */
static inline uint64_t json_repeats_max(uint64_t document_bytes)
{
    return 16384 + 2 * document_bytes;
}

static inline uint64_t json_matches_max(uint64_t document_bytes)
{
    return json_repeats_max(document_bytes) < JSON_MATCHES_MAX ? json_repeats_max(document_bytes) : JSON_MATCHES_MAX;
}

struct json_path {
    /* public */
    bool is_legacy;
    bool is_singular; /* each segment is one name or index, so there is at most one match */
    unsigned n_segments;
    /* private */
    struct json_buffer steps, texts; /* the compiled program (path_program.h) */
};

/* Compiles a path, without borrowing `text`. On failure, sets `error` and returns false. json_path_fini is needed after
 * success, and allowed after a failure. */
bool json_path_init(struct json_path *path, struct iovec text, unsigned level, struct json_error *error);
void json_path_fini(struct json_path *path);
/* True if the path may select several values; false if it is singular or malformed. Much faster than compiling it. */
bool json_path_may_branch(struct iovec text);

/* The nodes that a path selects; empty if zeroed. Can be reused for several paths, and must not be moved. */
struct json_matches {
    /* public */
    const struct json_node *at;
    size_t n;
    /* private */
    struct json_node only;
    struct json_buffer nodes;
};
void json_matches_fini(struct json_matches *matches);

/* Replaces the matches; a singular path allocates nothing. Returns false, and no matches, if the document fails. */
bool json_select(struct json_document *document, const struct json_path *path, struct json_matches *matches);
/* Finds the value to which the last segment of a singular, non-empty path applies, or returns false. In both cases,
 * sets `name` to that segment's name, as for json_member; it is empty for an index. */
bool json_select_parent(struct json_document *document, const struct json_path *path, struct json_node *parent,
                        struct iovec *name);

#endif
