/* The types of values, and the elements of lists, sets, sorted sets and hashes. */
#include <assert.h>
#include <math.h>
#include <string.h>

#include "store/arg.h"
#include "store/commands/number.h"
#include "store/keyspace/keyspace.h"
#include "store/rdb/modules/module.h"
#include "store/rdb/types.h"

static_assert(RDB_LIST == (int)KEYSPACE_LIST && RDB_SET == (int)KEYSPACE_SET && RDB_ZSET == (int)KEYSPACE_ZSET &&
                  RDB_HASH == (int)KEYSPACE_HASH && RDB_STREAM == (int)KEYSPACE_STREAM &&
                  RDB_JSON == (int)KEYSPACE_JSON && RDB_BLOOM == (int)KEYSPACE_BLOOM,
              "the same numbers");

static const struct rdb_type types[] = {
    {.number = 0, .kind = RDB_STRING},
    {.number = 1, .kind = RDB_LIST},
    {.number = 2, .kind = RDB_SET},
    {.number = 3, .kind = RDB_ZSET, .scores = RDB_SCORES_AS_TEXT},
    {.number = 4, .kind = RDB_HASH},
    {.number = 5, .kind = RDB_ZSET, .scores = RDB_SCORES_AS_DOUBLE},
    {.number = 9, .kind = RDB_HASH, .packing = RDB_ZIPMAP},
    {.number = 10, .kind = RDB_LIST, .packing = RDB_ZIPLIST},
    {.number = 11, .kind = RDB_SET, .packing = RDB_INTSET},
    {.number = 12, .kind = RDB_ZSET, .packing = RDB_ZIPLIST},
    {.number = 13, .kind = RDB_HASH, .packing = RDB_ZIPLIST},
    {.number = 14, .kind = RDB_LIST, .packing = RDB_ZIPLIST, .nodes = true},
    {.number = 15, .kind = RDB_STREAM, .stream = 1},
    {.number = 16, .kind = RDB_HASH, .packing = RDB_LISTPACK},
    {.number = 17, .kind = RDB_ZSET, .packing = RDB_LISTPACK},
    {.number = 18, .kind = RDB_LIST, .packing = RDB_LISTPACK, .nodes = true, .has_node_kind = true},
    {.number = 19, .kind = RDB_STREAM, .stream = 2},
    {.number = 20, .kind = RDB_SET, .packing = RDB_LISTPACK},
    {.number = 21, .kind = RDB_STREAM, .stream = 3},
    {.number = 22, .kind = RDB_HASH, .deadlines = RDB_DEADLINES_OF_VALKEY},
    {.number = 24, .kind = RDB_HASH, .deadlines = RDB_DEADLINES_OF_REDIS},
    {.number = 25, .kind = RDB_HASH, .packing = RDB_LISTPACK, .deadlines = RDB_DEADLINES_OF_REDIS},
    {.number = 26, .kind = RDB_STREAM, .stream = 4},
    {.number = 27, .kind = RDB_STREAM, .stream = 5},
};

const struct rdb_type *rdb_type_of(unsigned type, const struct rdb_reader *value)
{
    return type == RDB_TYPE_MODULE ? rdb_module_type(value) : rdb_type_find(type, value->version);
}

const struct rdb_type *rdb_type_find(unsigned type, unsigned version)
{
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (types[i].number == type) {
            const bool of_valkey = version >= RDB_VERSION_VALKEY,
                       needs_valkey = types[i].deadlines == RDB_DEADLINES_OF_VALKEY;
            const bool has_new_streams = version <= RDB_VERSION_VALKEY; /* later Valkey versions may reuse the types */
            const bool exists = types[i].stream > 3
                                    ? has_new_streams
                                    : types[i].deadlines == RDB_NO_DEADLINES || of_valkey == needs_valkey;
            return exists ? &types[i] : NULL;
        }
    }
    return NULL;
}

enum rdb_kind rdb_type_kind(const struct rdb_type *type)
{
    return type->kind;
}

unsigned rdb_stream_form(const struct rdb_type *type)
{
    return type->stream;
}

/* --- Scores and deadlines ----------------------------------------------------------------------------------------- */

/* Length bytes that stand for special scores. */
enum { SCORE_NAN = 253, SCORE_PLUS_INFINITY, SCORE_MINUS_INFINITY };

static bool take_score_text(struct rdb_reader *r, double *score)
{
    uint64_t len;
    if (!rdb_take_number(r, 1, &len) || len == SCORE_NAN) {
        return false;
    }
    if (len > SCORE_NAN) {
        *score = len == SCORE_PLUS_INFINITY ? INFINITY : -INFINITY;
        return true;
    }
    if (len > r->left) {
        return false;
    }
    const struct iovec text = {.iov_base = (void *)(uintptr_t)r->at, .iov_len = len};
    r->at += len;
    r->left -= len;
    return number_parse_double(text, score);
}

static bool take_score(struct rdb_reader *r, enum rdb_scores scores, double *score)
{
    uint64_t bits;
    if (scores == RDB_SCORES_AS_TEXT) {
        return take_score_text(r, score);
    }
    if (!rdb_take_number(r, sizeof bits, &bits)) {
        return false;
    }
    memcpy(score, &bits, sizeof bits);
    return !isnan(*score);
}

static bool take_deadline(struct rdb_reader *r, uint64_t *deadline_ms)
{
    /* Valkey writes -1 for "no deadline", which reads as our UINT64_MAX. */
    return rdb_take_number(r, sizeof *deadline_ms, deadline_ms) &&
           (*deadline_ms <= INT64_MAX || *deadline_ms == UINT64_MAX);
}

/* --- The walk ----------------------------------------------------------------------------------------------------- */

/* Reads the next string of packed elements, and starts iterating over it. */
static bool node_open(struct rdb_elements *e)
{
    rdb_text_free(&e->node);
    rdb_worked(e->reader, RDB_WORK_PACKED);
    e->left--;
    return rdb_take_text(e->reader, RDB_TEXT_BYTES_MAX, &e->node) &&
           rdb_packed_open(&e->packed, e->type->packing, e->node.bytes);
}

bool rdb_elements_open(struct rdb_elements *e, struct rdb_reader *reader, const struct rdb_type *type)
{
    assert(type->kind != RDB_STRING);
    assert(type->kind != RDB_STREAM);
    e->reader = reader;
    e->type = type;
    e->left = 1;
    e->packed = (struct rdb_packed){0};
    e->texts[0].own = e->texts[1].own = e->node.own = NULL;
    if (type->deadlines == RDB_DEADLINES_OF_REDIS && !rdb_take_number(reader, sizeof e->first_ms, &e->first_ms)) {
        return false;
    }
    return type->packing != RDB_PLAIN && !type->nodes ? node_open(e) : rdb_take_length(reader, &e->left);
}

void rdb_elements_close(struct rdb_elements *e)
{
    rdb_text_free(&e->texts[0]);
    rdb_text_free(&e->texts[1]);
    rdb_text_free(&e->node);
}

/* Reads the value's next string, which may be an element, a field's name or value, a score or a deadline. */
static enum rdb_next text_next(struct rdb_elements *e, struct rdb_text *text)
{
    rdb_text_free(text);
    while (e->type->packing != RDB_PLAIN) {
        const enum rdb_next next = rdb_packed_next(&e->packed, e->type->packing, text);
        uint64_t node = RDB_NODE_PACKED;
        if (next != RDB_END || e->left == 0) {
            return next;
        }
        if (e->type->has_node_kind && !rdb_take_length(e->reader, &node)) {
            return RDB_MALFORMED;
        }
        if (node == RDB_NODE_PLAIN) {
            e->left--;
            break;
        }
        if (node != RDB_NODE_PACKED || !node_open(e)) {
            return RDB_MALFORMED;
        }
    }
    return rdb_take_text(e->reader, RDB_TEXT_BYTES_MAX, text) ? RDB_ELEMENT : RDB_MALFORMED;
}

/* Reads the deadline that follows a field's value, if the type has one there. */
static bool deadline_take(struct rdb_elements *e, struct rdb_element *element)
{
    struct rdb_text text = {0};
    int64_t deadline_ms;
    if (e->type->deadlines == RDB_DEADLINES_OF_VALKEY) {
        return take_deadline(e->reader, &element->deadline_ms);
    }
    if (e->type->deadlines == RDB_NO_DEADLINES || e->type->packing == RDB_PLAIN) {
        return true;
    }
    if (text_next(e, &text) != RDB_ELEMENT || !arg_integer(text.bytes, &deadline_ms) || deadline_ms < 0) {
        return false;
    }
    element->deadline_ms = deadline_ms > 0 ? (uint64_t)deadline_ms : UINT64_MAX;
    return true;
}

/* Reads the second half of an element: a member's score, or a field's value and deadline. */
static bool rest_take(struct rdb_elements *e, struct rdb_element *element)
{
    const struct rdb_type *type = e->type;
    if (type->scores != RDB_NO_SCORES) {
        return take_score(e->reader, type->scores, &element->score);
    }
    if (type->kind != RDB_HASH && type->kind != RDB_ZSET) {
        return true;
    }
    if (text_next(e, &e->texts[1]) != RDB_ELEMENT) {
        return false;
    }
    element->value = e->texts[1].bytes;
    return type->kind == RDB_ZSET ? number_parse_double(element->value, &element->score) : deadline_take(e, element);
}

enum rdb_next rdb_elements_next(struct rdb_elements *e, struct rdb_element *element)
{
    const bool is_plain = e->type->packing == RDB_PLAIN;
    if (is_plain && e->left == 0) {
        return RDB_END;
    }
    uint64_t later = 0;
    if (is_plain && e->type->deadlines == RDB_DEADLINES_OF_REDIS &&
        (!rdb_take_length(e->reader, &later) || e->first_ms > INT64_MAX || later > INT64_MAX - e->first_ms)) {
        return RDB_MALFORMED;
    }
    const enum rdb_next next = text_next(e, &e->texts[0]);
    if (next != RDB_ELEMENT) {
        return next;
    }
    *element = (struct rdb_element){.name = e->texts[0].bytes, .deadline_ms = UINT64_MAX};
    if (later > 0) {
        element->deadline_ms = e->first_ms + later - 1;
    }
    e->left -= is_plain;
    return rest_take(e, element) && rdb_count_elements(e->reader, 1) ? RDB_ELEMENT : RDB_MALFORMED;
}
