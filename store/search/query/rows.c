/* Writes the selected rows of a query, with their fields, as a partial result. */
#include <stdio.h>
#include <stdlib.h>

#include "store/search/part.h"
#include "store/search/query/match.h"
#include "store/search/query/score.h"
#include "store/search/query/select.h"
#include "store/value/hash.h"

#define PAIR_NS 100u
#define KEYS_AHEAD 16u

struct writer {
    struct query *query;
    struct store_reply *to;
    struct json_buffer scratch;
    size_t n_pairs; /* the number of name-value pairs in the current row */
};

/* Writes a name and its value. A NULL `value` stands for JSON's null. */
static void put_pair(struct writer *w, struct iovec name, const struct iovec *value)
{
    if (!query_spend(w->query, PAIR_NS + name.iov_len + (value != NULL ? value->iov_len : 0))) {
        return;
    }
    part_put_text(w->to, name);
    if (value != NULL) {
        part_put_text(w->to, *value);
    } else {
        w->to->ops->null(w->to);
    }
    w->n_pairs++;
}

static void put_distance(struct writer *w, const struct query_column *column, uint32_t id)
{
    char text[32];
    float distance;
    if (match_distance(w->query, column->distance, id, id, &distance)) {
        put_pair(w, column->name,
                 &(struct iovec){text, (size_t)snprintf(text, sizeof text, "%.12g", (double)distance)});
    }
}

static void put_array(struct writer *w, struct iovec name, const struct json_node *nodes, size_t n)
{
    struct json_document *json = &w->query->source.json;

    w->scratch.len = 0;
    json_buffer_add_char(&w->scratch, '[');
    for (size_t i = 0; i < n && json_write(json, &nodes[i], &w->scratch); i++) {
        json_buffer_add_char(&w->scratch, i + 1 < n ? ',' : ']');
    }
    if (json_check(json, w->scratch.status)) {
        const struct iovec text = json_buffer_bytes(&w->scratch);
        put_pair(w, name, &text);
    }
}

static void put_column(struct writer *w, const struct query_column *column, uint32_t id)
{
    const struct search_location *location = column->field != NULL ? &column->field->location : &column->location;
    struct search_source *s = &w->query->source;

    if (column->distance != NULL) {
        put_distance(w, column, id);
    } else if (location->identifier.iov_base == NULL || !search_source_select(s, location, false)) {
        return;
    } else if (w->query->returns_arrays) {
        put_array(w, column->name, s->matches.at, s->matches.n);
    } else if (search_source_next(s)) {
        const struct iovec value = s->kind == JSON_STRING    ? s->text
                                   : s->kind == JSON_BOOLEAN ? arg_of(json_is_true(&s->node) ? "1" : "0")
                                                             : json_as_text(&s->json, &s->node, &w->scratch);
        put_pair(w, column->name, s->kind != JSON_NULL ? &value : NULL);
    }
}

static bool is_yielded(const struct query *q, struct iovec name)
{
    bool is = false;
    for (unsigned i = 0; i < q->n_yields; i++) {
        is = is || arg_equal(q->yields[i].name, name);
    }
    return is;
}

static void put_document(struct writer *w, uint32_t id)
{
    struct query *q = w->query;
    struct cursor cursor;
    struct hash_field field;

    for (unsigned i = 0; i < q->n_yields; i++) {
        put_distance(w, &q->yields[i], id);
    }
    if (q->source.is_json) {
        const struct search_field *sorted = q->sort != NULL ? q->sort->field : NULL;
        if (sorted != NULL && !arg_is(sorted->name, "$")) {
            put_column(w, &(struct query_column){.name = sorted->name, .field = sorted}, id);
        }
        const struct json_node root = json_root(&q->source.json);
        if (q->returns_arrays) {
            put_array(w, arg_of("$"), &root, 1);
        } else {
            const struct iovec text = json_as_text(&q->source.json, &root, &w->scratch);
            put_pair(w, arg_of("$"), &text);
        }
        return;
    }
    for (bool more = value_at(&q->source.hash, 0, &cursor); more && query_spend(q, 10); more = cursor_next(&cursor)) {
        hash_field_read(&field, cursor.element);
        if (field.deadline_ms > store_time_ms(q->store) && !is_yielded(q, field.name)) {
            put_pair(w, field.name, &field.value);
        }
    }
}

static void put_fields(struct writer *w, uint32_t id)
{
    struct query *q = w->query;
    if (!query_open(q, q->index->content.records[id])) {
        return;
    }
    keyspace_note_use(q->store, q->source.key);
    search_source_allow_pauses(&q->source, q->store);
    if (q->columns == NULL) {
        put_document(w, id);
    }
    for (unsigned i = 0; q->columns != NULL && i < q->n_columns && query_spend(q, PAIR_NS); i++) {
        put_column(w, &q->columns[i], id);
    }
    query_close(q);
}

static void put_row(struct writer *w, const struct selected *row, bool has_content)
{
    struct query *q = w->query;
    struct store_reply *to = w->to;
    const struct order_key key = q->knn != NULL && q->sort != NULL ? select_sort_key(q, row->id) : row->key;

    to->ops->aggregate(to, STORE_ARRAY, PART_ROW_ITEMS);
    part_put_text(to, row->name);
    to->ops->integer(to, q->knn != NULL ? (int64_t)row->key.rank : 0);
    to->ops->integer(to, (int64_t)term_rank(q->has_scores ? row->score : 0));
    to->ops->integer(to, (int64_t)key.rank);
    if (key.is_missing) {
        to->ops->null(to);
    } else {
        part_put_text(to, key.text);
    }
    to->ops->open(to);
    w->n_pairs = 0;
    if (has_content) {
        put_fields(w, row->id);
    }
    to->ops->close(to, STORE_ARRAY, 2 * w->n_pairs);
}

static void prefetch_keys(const struct query *q, const struct selection *selection, uint32_t first)
{
    struct iovec names[KEYS_AHEAD];
    unsigned n = 0;
    for (; n < KEYS_AHEAD && first + n < selection->n; n++) {
        names[n] = selection->rows[first + n].name;
    }
    store_prefetch(q->store, 0, names, n);
}

bool part_of_query(struct query *q, bool is_alone, struct reply_record *record)
{
    const struct selection selection = select_rows(q);
    const uint32_t first_shown = is_alone && q->knn == NULL ? q->offset : 0;
    const uint64_t head[PART_HEAD_ITEMS] = {
        [PART_VERSION] = q->index->definition.about.version,
        [PART_FLAGS] = (q->has_content ? PART_DOCUMENTS : 0u) | (q->has_scores ? PART_SCORES : 0u) |
                       (q->is_descending ? PART_DESCENDING : 0u) | (q->knn != NULL ? PART_KNN : 0u) |
                       (q->scorer->is_share_of_first ? PART_NORMALIZED : 0u),
        [PART_OFFSET] = q->offset,
        [PART_LIMIT] = q->limit,
        [PART_K] = q->k,
        [PART_TOTAL] = selection.total};
    struct writer w = {.query = q, .to = &record->reply};

    if (selection.n > QUERY_ROWS_MAX) {
        search_fail(&q->error, QUERY_TOO_MANY_ROWS);
    }
    record->max = PART_BYTES_MAX;
    w.to->ops->aggregate(w.to, STORE_ARRAY, PART_HEAD_ITEMS + 1);
    for (unsigned i = 0; i < PART_HEAD_ITEMS; i++) {
        w.to->ops->integer(w.to, (int64_t)head[i]);
    }
    w.to->ops->aggregate(w.to, STORE_ARRAY, selection.n);
    for (uint32_t i = 0; i < selection.n && !record->failed && query_spend(q, 3 * PAIR_NS); i++) {
        const bool has_content = q->has_content && i >= first_shown;
        if (has_content && (i - first_shown) % KEYS_AHEAD == 0) {
            prefetch_keys(q, &selection, i);
        }
        put_row(&w, &selection.rows[i], has_content);
    }
    if (record->failed) {
        search_fail(&q->error, record->lacks_memory ? QUERY_NO_MEMORY
                                                    : "ERR the result exceeds 256 MiB: use RETURN or a lower LIMIT");
    }
    json_buffer_fini(&w.scratch);
    free(selection.rows);
    return search_ok(&q->error);
}
