/* Bounds what a write adds to a document (store/growth.h). A path that may have several matches gives no bound. */
#include "store/commands/growth.h"

#include "store/commands/json/request.h"

/* Bytes of head elements and references that are added if an edit splits all containers around it. */
#define SPLIT_BYTES ((uint64_t)JSON_DEPTH_MAX * 2 * JSON_ELEMENT_BYTES_MAX)

/* Bounds the values from argv[3] on, at the path argv[2]. Each of the `n_edited` texts that take them may be split. */
static uint64_t grow(struct store_growth *g, const struct iovec *argv, unsigned argc, uint64_t n_edited)
{
    uint64_t bytes = JSON_VALUE_BYTES_MAX + JSON_ELEMENT_BYTES_MAX + 2 * argv[2].iov_len; /* with a new member's name */
    for (unsigned i = 3; i < argc; i++) {
        bytes += argv[i].iov_len;
        g->loose_bytes += json_values_bound(argv[i]) * JSON_VALUE_BYTES_MAX;
    }
    g->loose_bytes += n_edited > 0 ? SPLIT_BYTES + n_edited * JSON_INLINE_VALUES_MAX * JSON_ELEMENT_BYTES_MAX : 0;
    g->is_unbounded = g->is_unbounded || json_path_may_branch(argv[2]);
    growth_may_pin(g, argv[1]);
    return KEYSPACE_KEY_BYTES + argv[1].iov_len + bytes;
}

uint64_t growth_json_set(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    return grow(g, argv, 4, arg_is(argv[2], "$") || arg_is(argv[2], ".") ? 0 : 1);
}

uint64_t growth_json_mset(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i + 3 < argc; i += 3) {
        bytes += growth_json_set(g, argv + i, 4);
    }
    return bytes;
}

/* Each value of a merge patch may go into another text. */
uint64_t growth_json_merge(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return grow(g, argv, argc, json_values_bound(argv[3]));
}

uint64_t growth_json_items(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return grow(g, argv, argc, 1);
}

/* A removal adds no data, but its plan takes memory for each match. */
uint64_t growth_json_removal(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const unsigned path = argc > 3 && arg_is(argv[2], "FORMAT") ? 4 : 2;
    g->is_unbounded = g->is_unbounded || (path < argc && json_path_may_branch(argv[path]));
    return 0;
}
