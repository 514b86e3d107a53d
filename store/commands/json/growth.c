/* Bounds what a write adds to a document (store/growth.h), from the document's size alone: the leader can't pause here
 * to follow a path. Only the bounds of small documents and singular paths are close; all others are rough. */
#include "store/commands/json/growth.h"

#include "store/commands/json/request.h"

/* Bytes of head elements and references that are added if an edit splits all containers around it. */
#define SPLIT_BYTES (JSON_DEPTH_MAX * 2 * JSON_ELEMENT_BYTES_MAX)

/* What the command adds to each match. */
struct addition {
    uint64_t bytes, values; /* size of the JSON arguments, and the number of values in them */
    bool replaces;
    bool merges; /* a merge patch: each of its values may go to a different element */
};

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* The memory for planning a write that adds `bytes` to each match, beyond STORE_GROWTH_WORKING_BYTES. */
static uint64_t planning_bytes(uint64_t document_bytes, uint64_t bytes)
{
    const uint64_t n = json_matches_max(document_bytes), all = n * JSON_MATCH_BYTES + least(n * bytes, JSON_BYTES_MAX);
    return all - least(all, STORE_GROWTH_WORKING_BYTES);
}

/* Each of the `texts` edited texts may become too long, and be split. A value takes at least two bytes. */
static uint64_t split_bytes(uint64_t document_bytes, uint64_t texts)
{
    return SPLIT_BYTES + least(texts * JSON_INLINE_VALUES_MAX, document_bytes / 2) * JSON_ELEMENT_BYTES_MAX;
}

static uint64_t grow(struct store_growth *g, struct iovec name, struct iovec path, struct addition add)
{
    const uint64_t most = least(growth_most(g, name), JSON_BYTES_MAX);
    const uint64_t text = add.bytes + JSON_ELEMENT_BYTES_MAX + 2 * path.iov_len; /* with the name of a new member */
    const uint64_t if_inline = text + add.values * (JSON_NUMBER_GROWTH_MAX + 1);
    const uint64_t bytes = text + add.values * JSON_VALUE_BYTES_MAX;
    if (add.replaces && (arg_is(path, "$") || arg_is(path, "."))) {
        const uint64_t reused = least(most, if_inline);
        return if_inline <= JSON_INLINE_BYTES_MAX ? growth_add(g, name, if_inline - reused) + reused
                                                  : growth_add_rough(g, name, bytes);
    }
    if (json_path_may_branch(path)) {
        const uint64_t copies = least(most / 2 * bytes, bytes + JSON_BYTES_MAX);
        return growth_add_rough(g, name, copies + split_bytes(most, most)) + planning_bytes(most, bytes);
    }
    return most + if_inline <= JSON_INLINE_BYTES_MAX
               ? growth_add(g, name, if_inline)
               : growth_add_rough(g, name, bytes + split_bytes(most, add.merges ? add.values : 1));
}

static struct addition addition_of(const struct iovec *texts, unsigned n)
{
    struct addition add = {0};
    for (unsigned i = 0; i < n; i++) {
        add.bytes += texts[i].iov_len;
        add.values += json_values_bound(texts[i]);
    }
    return add;
}

uint64_t growth_json_set(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    struct addition add = addition_of(argv + 3, 1);
    (void)argc;
    add.replaces = true;
    return grow(g, argv[1], argv[2], add);
}

uint64_t growth_json_mset(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i + 3 < argc; i += 3) {
        bytes += growth_json_set(g, argv + i, 4);
    }
    return bytes;
}

uint64_t growth_json_merge(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    struct addition add = addition_of(argv + 3, 1);
    (void)argc;
    add.merges = true;
    return grow(g, argv[1], argv[2], add);
}

uint64_t growth_json_items(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return grow(g, argv[1], argv[2], addition_of(argv + 3, argc - 3));
}

uint64_t growth_json_scalar(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    return grow(g, argv[1], argv[2], (struct addition){.bytes = JSON_VALUE_BYTES_MAX});
}

uint64_t growth_json_string(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const struct addition add = {.bytes = argv[argc > 3 ? 3 : 2].iov_len};
    return grow(g, argv[1], argc > 3 ? argv[2] : arg_of("."), add);
}

uint64_t growth_json_removal(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const unsigned path = argc > 3 && arg_is(argv[2], "FORMAT") ? 4 : 2;
    if (path >= argc || !json_path_may_branch(argv[path])) {
        return 0;
    }
    const uint64_t planning = planning_bytes(growth_most(g, argv[1]), 0);
    return planning > 0 ? growth_add_rough(g, argv[1], 0) + planning : 0;
}
