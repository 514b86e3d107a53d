/* Finds a value's length and a bound on its memory without reading its strings, so that a leader can check both before
 * it puts a RESTORE into the log. */
#include "store/keyspace/keyspace.h"
#include "store/rdb/modules/module.h"
#include "store/rdb/types.h"
#include "store/value/stream/stream_group.h"
#include "store/value/stream/stream_producer.h"

/* An element takes at most this many times the bytes that it has in a text with packed elements: the integer -32768
 * takes 2 bytes in an intset, and 7 in a set. */
#define UNPACKED 4u
/* The maximum size of a score or a deadline, plus the length in front of a field's name. */
#define FIELD_BYTES_MAX 16u

struct bound {
    uint64_t value;   /* bytes of the value */
    uint64_t longest; /* length of the longest string that has to be decompressed */
    uint64_t peeked;  /* bytes of nodes of a stream that were read */
};

static bool skip_text(struct rdb_reader *r, struct bound *bound, unsigned factor)
{
    uint64_t length;
    bool compressed;
    if (!rdb_skip_text(r, &length, &compressed)) {
        return false;
    }
    bound->value += length * factor + KEYSPACE_ELEMENT_BYTES_MAX;
    bound->longest = compressed && length > bound->longest ? length : bound->longest;
    return true;
}

static bool skip_score(struct rdb_reader *r, enum rdb_scores scores)
{
    uint64_t length = sizeof(double);
    if (scores == RDB_SCORES_AS_TEXT) {
        if (!rdb_take_number(r, 1, &length)) {
            return false;
        }
        length = length >= 253 ? 0 : length; /* NaN and infinities have no text */
    }
    return rdb_skip_bytes(r, length);
}

static bool skip_plain(struct rdb_reader *r, const struct rdb_type *type, struct bound *bound)
{
    uint64_t n, deadline_ms;
    bool ok = rdb_take_length(r, &n);
    for (; ok && n > 0; n--) {
        bound->value += type->kind == RDB_ZSET || type->kind == RDB_HASH ? FIELD_BYTES_MAX : 0;
        ok = (type->deadlines != RDB_DEADLINES_OF_REDIS || rdb_take_length(r, &deadline_ms)) &&
             skip_text(r, bound, 1) && (type->kind != RDB_HASH || skip_text(r, bound, 1)) &&
             (type->scores == RDB_NO_SCORES || skip_score(r, type->scores)) &&
             (type->deadlines != RDB_DEADLINES_OF_VALKEY || rdb_take_number(r, sizeof deadline_ms, &deadline_ms));
    }
    return ok;
}

static bool skip_nodes(struct rdb_reader *r, const struct rdb_type *type, struct bound *bound)
{
    uint64_t n, node = RDB_NODE_PACKED;
    bool ok = rdb_take_length(r, &n);
    for (; ok && n > 0; n--) {
        ok = (!type->has_node_kind || rdb_take_length(r, &node)) &&
             skip_text(r, bound, node == RDB_NODE_PACKED ? UNPACKED : 1);
    }
    return ok;
}

#define ID_BYTES 16u
#define TIME_BYTES 8u
/* Bytes to peek at in a stream node. The field names that its entries share are usually within its first bytes. */
#define NODE_PEEK_BYTES_MIN 128u
#define NODE_PEEK_BYTES_MAX 1024u
/* The maximum bytes to peek at in all nodes together. That takes about 50 ms, in which the leader does nothing else. */
#define PEEKED_BYTES_MAX ((uint64_t)8 * 1024 * 1024)
/* The size of an entry without fields: in an RDB node, and in a stream. */
#define ENTRY_BYTES_MIN 8u
#define ENTRY_HEAD_BYTES 32u

/* Skips a stream's consumer group: its name, its last id, its pending entries, and its consumers with the ids of their
 * pending entries. */
static bool skip_group(struct rdb_reader *r, unsigned version, struct bound *bound)
{
    uint64_t n, pending;
    bound->value += STREAM_GROUP_BYTES_MAX;
    bool ok = skip_text(r, bound, 2) && rdb_skip_lengths(r, version >= 2 ? 3 : 2) && rdb_take_length(r, &n);
    for (; ok && n > 0; n--) {
        ok = rdb_skip_bytes(r, ID_BYTES + TIME_BYTES) && rdb_skip_lengths(r, 1);
        bound->value += STREAM_PENDING_BYTES_MAX;
    }
    ok = ok && rdb_take_length(r, &n);
    for (; ok && n > 0; n--) {
        bound->value += STREAM_GROUP_BYTES_MAX;
        ok = skip_text(r, bound, 2) && rdb_skip_bytes(r, version >= 3 ? 2 * TIME_BYTES : TIME_BYTES) &&
             rdb_take_length(r, &pending) && pending <= r->left && rdb_skip_bytes(r, pending * ID_BYTES);
    }
    return ok && (version < 5 || (rdb_take_length(r, &n) && n <= r->left && rdb_skip_bytes(r, n * ID_BYTES)));
}

/* Skips a stream's idempotent producers: two settings, each producer's records, and two counters. */
static bool skip_producers(struct rdb_reader *r, struct bound *bound)
{
    uint64_t producers = 0, n = 0;
    bool ok = rdb_skip_lengths(r, 2) && rdb_take_length(r, &producers);
    bound->value += STREAM_RECORD_BYTES_MAX;
    for (; ok && producers > 0; producers--) {
        ok = skip_text(r, bound, 1) && rdb_take_length(r, &n);
        for (; ok && n > 0; n--) {
            ok = skip_text(r, bound, 2) && rdb_skip_lengths(r, 2);
            bound->value += STREAM_RECORD_BYTES_MAX;
        }
    }
    return ok && rdb_skip_lengths(r, 2);
}

/* Reads no more of the node than its head needs. */
static bool peek_head(const struct rdb_reader *r, struct bound *bound, struct rdb_node_head *head)
{
    uint8_t begin[NODE_PEEK_BYTES_MAX];
    bool known = false, more = true;
    head->entries = UINT64_MAX;
    for (size_t max = NODE_PEEK_BYTES_MIN;
         !known && more && max <= sizeof begin && bound->peeked + max <= PEEKED_BYTES_MAX; max *= 2) {
        const size_t len = rdb_peek_text(r, begin, max);
        bound->peeked += max;
        known = rdb_node_head(begin, len, head);
        more = len == max;
    }
    return known;
}

/* Skips a stream node. Its shared field names count once per entry; if unknown, they may be as long as the node. */
static bool skip_node(struct rdb_reader *r, struct bound *bound)
{
    struct rdb_node_head head;
    const bool known = peek_head(r, bound, &head);
    const uint64_t before = bound->value;
    if (!skip_text(r, bound, UNPACKED)) {
        return false;
    }
    const uint64_t whole = (bound->value - before) / UNPACKED, most = whole / ENTRY_BYTES_MIN;
    const uint64_t entries = head.entries < most ? head.entries : most;
    bound->value += entries * ((known ? head.names : whole) + ENTRY_HEAD_BYTES);
    return true;
}

static bool skip_stream(struct rdb_reader *r, const struct rdb_type *type, struct bound *bound)
{
    uint64_t n;
    bool ok = rdb_take_length(r, &n);
    for (; ok && n > 0; n--) {
        ok = skip_text(r, bound, 1) && skip_node(r, bound);
    }
    bound->value += FIELD_BYTES_MAX * 4; /* its head */
    ok = ok && rdb_skip_lengths(r, type->stream >= 2 ? 8 : 3) && rdb_take_length(r, &n);
    for (; ok && n > 0; n--) {
        ok = skip_group(r, type->stream, bound);
    }
    return ok && (type->stream < 4 || skip_producers(r, bound));
}

bool rdb_value_skip(struct rdb_reader *r, const struct rdb_type *type, uint64_t *bytes)
{
    struct bound bound = {0};
    if (type->number == RDB_TYPE_MODULE) {
        return rdb_module_bound(r, bytes);
    }
    if (type->deadlines == RDB_DEADLINES_OF_REDIS && !rdb_skip_bytes(r, TIME_BYTES)) {
        *bytes = 0;
        return false;
    }
    const bool ok = type->kind == RDB_STREAM     ? skip_stream(r, type, &bound)
                    : type->nodes                ? skip_nodes(r, type, &bound)
                    : type->packing != RDB_PLAIN ? skip_text(r, &bound, UNPACKED)
                    : type->kind == RDB_STRING   ? skip_text(r, &bound, 1)
                                                 : skip_plain(r, type, &bound);
    *bytes = bound.value + bound.longest;
    return ok;
}
