/* Inside store/: paths into JSON documents. They are JSONPath (RFC 9535) with `=~` instead of match() and search(), or
 * RedisJSON's legacy paths, which lack the leading `$`. docs/guides/json.md lists what else is accepted. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_PATH_H
#define LOCKSTEP_STORE_VALUE_JSON_PATH_H

#include "store/value/json/document.h"

/* The feature level that brought `=~`. */
#define STORE_LEVEL_REGEX 10u
#define JSON_PATH_BYTES_MAX 65536u
/* Values that a path may select, or pass through in one step. */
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
    struct json_buffer steps, texts; /* path_program.h */
};

/* Keeps nothing of `text`. False: see `error`. json_path_fini is allowed in both cases, and needed after true. */
bool json_path_init(struct json_path *path, struct iovec text, unsigned level, struct json_error *error);
void json_path_fini(struct json_path *path);
/* A check that is much faster than compiling the path. False: the path is singular, or malformed. */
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

/* Replaces the matches. A singular path allocates nothing. False: see the document's status; there are no matches. */
bool json_select(struct json_document *document, const struct json_path *path, struct json_matches *matches);
/* For a singular path with segments: finds the value to which the last one applies. False: there is none. In both cases
 * `name` is that segment's, as for json_member, or empty for an index. */
bool json_select_parent(struct json_document *document, const struct json_path *path, struct json_node *parent,
                        struct iovec *name);

#endif
