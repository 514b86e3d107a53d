/* Bounds what a write adds to a document (store/growth.h). A path with several matches multiplies its argument. The
 * matches are counted in the document as it is, and every value that pending writes may add counts as one more. */
#include "store/commands/json/growth.h"

#include "store/commands/json/request.h"

/* The leader can't pause while it counts: about 5 ms. */
#define COUNTING_WORK_MAX (UINT64_C(8) << 20)
/* A value takes at least two bytes. */
#define VALUES_MAX (JSON_BYTES_MAX / 2)
/* Heads and references, if an edit splits all containers around it. */
#define SPLIT_BYTES (JSON_DEPTH_MAX * 2 * JSON_ELEMENT_BYTES_MAX)

/* What each replica needs for one match while it plans the write. */
#define PLANNING_BYTES 160u

/* What one match gets. */
struct addition {
    uint64_t bytes;
    uint64_t values; /* that are new inside the match */
    bool merges;     /* each of them may go to another element */
};

/* Values that pending writes may add. Repeating a write doesn't multiply them: they lie below its matches. */
struct pending {
    uint64_t anywhere;
    uint64_t below, depth; /* so many more, inside values of at least this depth */
};

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static struct pending pending_of(const struct store_growth *g, struct iovec name, uint64_t bytes_now, bool is_unknown)
{
    const struct growth_note note = growth_note_of(g, name);
    struct pending p = {note.first, note.second >> 8, UINT8_MAX - (note.second & UINT8_MAX)};
    if (is_unknown || note.first == 0) { /* other commands, or writes whose note is lost, may have made it larger */
        const uint64_t most = growth_most(g, name);
        const uint64_t others = (is_unknown || most > bytes_now ? most : STORE_GROWTH_PLAIN_BYTES) / 2;
        p.anywhere = others > p.anywhere ? others : p.anywhere;
    }
    return (struct pending){least(p.anywhere, VALUES_MAX), least(p.below, VALUES_MAX), p.depth};
}

static uint64_t count_matches(const struct key *key, struct json_path *path)
{
    struct json_document document;
    struct json_matches matches = {0};
    if (key == NULL || key_type(key) != KEYSPACE_JSON) {
        return 0;
    }
    json_open_key(&document, key, NULL);
    document.work_left = COUNTING_WORK_MAX;
    json_path_widen(path);
    const uint64_t n = json_select(&document, path, &matches) ? matches.n : key_value_bytes(key) / 2;
    json_matches_fini(&matches);
    return n;
}

static uint64_t grow_at(struct store_growth *g, struct iovec name, struct json_path *path, struct addition add,
                        bool replaces)
{
    bool is_unknown;
    const struct key *key = growth_key(g, name, &is_unknown);
    const uint64_t bytes_now = key != NULL ? key_value_bytes(key) : 0, most = growth_most(g, name);
    struct pending p = pending_of(g, name, bytes_now, is_unknown);
    const uint64_t values_before = bytes_now / 2 + p.anywhere; /* the bound of the others covers their elements */
    uint64_t n = 1, bytes = add.bytes, more = bytes;
    if (replaces && path->n_segments == 0) {
        n = 0;
        p.anywhere = add.values >= p.anywhere ? add.values + 1 : p.anywhere;
        more = bytes > most ? bytes - most : 0;
    } else if (path->is_singular) {
        p.anywhere += add.values + replaces;
    } else {
        const bool reaches_below = path->descends || path->n_segments > p.depth;
        n = least(count_matches(key, path) + p.anywhere + (reaches_below ? p.below : 0), JSON_MATCHES_MAX);
        more = bytes = least(n * bytes, bytes + JSON_BYTES_MAX);
        p.below = least(p.below + n * add.values, VALUES_MAX);
        p.depth = add.values > 0 ? least(p.depth, path->n_segments) : p.depth;
    }
    /* Each edited text may become too long, and be split into elements. */
    const uint64_t texts = least(n * (add.merges ? add.values + 1 : 1), VALUES_MAX);
    const uint64_t split =
        least(texts * JSON_INLINE_VALUES_MAX, values_before) * JSON_ELEMENT_BYTES_MAX + (n > 0 ? SPLIT_BYTES : 0);
    growth_note_keep(g, name, (struct growth_note){p.anywhere, p.below << 8 | (UINT8_MAX - p.depth)});
    more = most < JSON_BYTES_MAX ? more : 0;
    return growth_add(g, name, more) - more + bytes + split + n * PLANNING_BYTES;
}

static uint64_t grow(struct store_growth *g, struct iovec name, struct iovec text, struct addition add, bool replaces)
{
    struct json_path path;
    struct json_error error;
    if (!json_path_init(&path, text, &error)) {
        return error.status == JSON_NO_MEMORY ? add.bytes + JSON_BYTES_MAX : 0;
    }
    add.bytes += path.is_singular ? 2 * text.iov_len : 0; /* the name of a new member, with escapes */
    const uint64_t bytes = grow_at(g, name, &path, add, replaces);
    json_path_fini(&path);
    return bytes;
}

static struct addition addition_of(const struct iovec *texts, unsigned n)
{
    struct addition add = {0};
    for (unsigned i = 0; i < n; i++) {
        add.bytes += texts[i].iov_len;
        add.values += json_values_bound(texts[i]);
    }
    add.bytes += add.values * JSON_VALUE_BYTES_MAX;
    return add;
}

uint64_t growth_json_set(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    struct addition add = addition_of(argv + 3, 1);
    (void)argc;
    add.values--;
    return grow(g, argv[1], argv[2], add, true);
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
    return grow(g, argv[1], argv[2], add, false);
}

uint64_t growth_json_items(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    return grow(g, argv[1], argv[2], addition_of(argv + 3, argc - 3), false);
}

uint64_t growth_json_scalar(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    (void)argc;
    return grow(g, argv[1], argv[2], (struct addition){.bytes = JSON_VALUE_BYTES_MAX}, false);
}

uint64_t growth_json_string(struct store_growth *g, const struct iovec *argv, unsigned argc)
{
    const struct addition add = {.bytes = argv[argc > 3 ? 3 : 2].iov_len + JSON_ELEMENT_BYTES_MAX};
    return grow(g, argv[1], argc > 3 ? argv[2] : arg_of("."), add, false);
}
