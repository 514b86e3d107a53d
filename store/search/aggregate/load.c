#include "store/search/aggregate/load.h"

#include <stdlib.h>

#include "store/search/query/match.h"
#include "store/search/query/select.h"
#include "store/value/hash.h"

#define KEY_NAME "__key"
#define SCORE_NAME "__score"
#define VALUE_NS 60u

enum input { INPUT_NONE, INPUT_KEY, INPUT_SCORE, INPUT_DISTANCE, INPUT_DOCUMENT };

/* The query's `columns` say where the pipeline's columns come from. */
struct loader {
    struct query *query;
    struct agg_work *work;
    const struct agg_pipeline *pipeline;
    enum input inputs[AGG_COLUMNS_MAX];
    bool opens_keys;
    struct json_buffer json;
};

static enum input bind_column(struct loader *l, const struct agg_column *column, struct query_column *to)
{
    if (column->origin == AGG_COMPUTED) {
        return INPUT_NONE;
    }
    if (arg_equal(column->identifier, arg_of(KEY_NAME))) {
        return INPUT_KEY;
    }
    if (l->pipeline->has_scores && arg_equal(column->identifier, arg_of(SCORE_NAME))) {
        return INPUT_SCORE;
    }
    to->location.identifier = column->identifier;
    query_resolve_column(l->query, to);
    if (to->distance != NULL) {
        return INPUT_DISTANCE;
    }
    if (to->field == NULL && column->origin == AGG_IMPLIED && !l->pipeline->loads_all) {
        search_fail(l->work->error, "Property `%.*s` not loaded nor in schema", SEARCH_QUOTED(column->name));
    }
    l->opens_keys = true;
    return to->location.identifier.iov_base != NULL ? INPUT_DOCUMENT : INPUT_NONE;
}

static struct cell read_distance(struct loader *l, const struct clause *clause, uint32_t id)
{
    float distance;
    return clause != NULL && match_distance(l->query, clause, id, id, &distance) ? cell_of_number((double)distance)
                                                                                 : (struct cell){0};
}

/* As in RediSearch, a SORTABLE string that is used without LOAD has the form by which it sorts. */
static bool is_folded(const struct loader *l, unsigned i)
{
    const struct search_field *field = l->query->columns[i].field;
    return field != NULL && l->pipeline->columns.at[i].origin == AGG_IMPLIED && !l->pipeline->loads_all &&
           (field->flags & (SEARCH_SORTABLE | SEARCH_UNF | SEARCH_CASESENSITIVE)) == SEARCH_SORTABLE;
}

static struct cell read_value(struct loader *l, unsigned i)
{
    struct query *q = l->query;
    struct search_source *s = &q->source;
    const struct search_field *field = q->columns[i].field;
    double number;

    if (!search_source_select(s, field != NULL ? &field->location : &q->columns[i].location, false) ||
        !search_source_next(s)) {
        return (struct cell){0};
    }
    if (s->kind == JSON_NULL || s->kind == JSON_BOOLEAN) {
        return s->kind == JSON_NULL ? (struct cell){.kind = CELL_NULL} : cell_of_number(json_is_true(&s->node));
    }
    if ((s->is_json || (field != NULL && field->type == SEARCH_NUMERIC)) && search_source_number(s, &number)) {
        return cell_of_number(number);
    }
    struct iovec text = s->kind == JSON_STRING ? s->text : json_as_text(&s->json, &s->node, &l->json);
    if (is_folded(l, i) && query_spend(q, 4 * text.iov_len)) {
        text = analyzer_normalize(&q->text, text, ANALYZER_FOLD);
    }
    return cell_copy(l->work, &l->work->scratch, cell_of_text(text));
}

/* A map in RESP3 must not have a key twice, so columns, distances and the score hide fields of the same name. */
static void add_pair(struct loader *l, struct cell *pairs, struct iovec name, struct cell value)
{
    const struct agg_columns *columns = &l->pipeline->columns;
    struct agg_work *w = l->work;
    bool is_new = agg_spend(w, VALUE_NS + columns->n * (2 + name.iov_len / 16)) && agg_columns_find(columns, name) == 0;

    for (uint32_t i = 0; is_new && i < pairs->len && i <= 2 * l->query->n_yields; i += 2) {
        is_new = !arg_equal(cell_text(pairs->items[i]), name);
    }
    if (is_new && value.kind != CELL_MISSING) {
        cell_append(w, &w->scratch, pairs, cell_copy(w, &w->scratch, cell_of_text(name)));
        cell_append(w, &w->scratch, pairs, cell_copy(w, &w->scratch, value));
    }
}

static void add_document(struct loader *l, struct cell *pairs)
{
    struct query *q = l->query;
    struct place place;
    struct hash_field field;

    if (q->source.is_json) {
        const struct json_node root = json_root(&q->source.json);
        add_pair(l, pairs, arg_of("$"), cell_of_text(json_as_text(&q->source.json, &root, &l->json)));
        return;
    }
    for (bool more = value_at(&q->source.hash, 0, &place); more && query_spend(q, 10); more = place_next(&place)) {
        hash_field_read(&field, place.element);
        if (field.deadline_ms > store_time_ms(q->store)) {
            add_pair(l, pairs, field.name, cell_of_text(field.value));
        }
    }
}

static struct cell read_pairs(struct loader *l, uint32_t id, double score)
{
    const struct query *q = l->query;
    struct cell pairs = {0};

    for (unsigned i = 0; i < q->n_yields; i++) {
        add_pair(l, &pairs, q->yields[i].name, read_distance(l, q->yields[i].distance, id));
    }
    if (q->has_scores) {
        add_pair(l, &pairs, arg_of(SCORE_NAME), cell_of_number(score));
    }
    if (l->pipeline->loads_all) {
        add_document(l, &pairs);
    }
    return pairs;
}

static void load_row(struct loader *l, struct agg_table *table, uint32_t id, double score)
{
    struct query *q = l->query;
    const struct search_record *record = q->index->content.records[id];
    struct cell row[AGG_COLUMNS_MAX];

    if (l->opens_keys) {
        if (!query_open(q, record)) {
            return;
        }
        search_source_allow_pauses(&q->source, q->store);
    }
    row[AGG_POSITION] = cell_of_text(search_record_name(record));
    row[AGG_DISTANCE] = read_distance(l, q->knn, id);
    row[AGG_PAIRS] = l->pipeline->columns.is_grouped ? (struct cell){0} : read_pairs(l, id, score);
    for (unsigned i = AGG_FIRST_NAMED; i < q->n_columns; i++) {
        if (l->inputs[i] == INPUT_DOCUMENT && query_spend(q, VALUE_NS)) {
            row[i] = read_value(l, i);
        } else if (l->inputs[i] == INPUT_KEY || l->inputs[i] == INPUT_SCORE) {
            row[i] = l->inputs[i] == INPUT_KEY ? row[AGG_POSITION] : cell_of_number(score);
        } else {
            row[i] = read_distance(l, q->columns[i].distance, id);
        }
    }
    if (l->opens_keys) {
        query_close(q);
    }
    agg_table_add_row(table, row);
}

/* Only selected rows have scores, and only they are the nearest. */
static void load_ranked(struct loader *l, struct agg_table *table)
{
    struct query *q = l->query;

    q->limit = QUERY_ROWS_MAX;
    const struct selection selection = select_rows(q);
    if (q->knn == NULL && selection.total > QUERY_ROWS_MAX) {
        search_fail(&q->error, "ERR ADDSCORES takes at most %u matches: use a narrower query", QUERY_ROWS_MAX);
    }
    for (uint32_t i = 0; i < selection.n && query_spend(q, QUERY_RECORD_NS); i++) {
        load_row(l, table, selection.rows[i].id, selection.rows[i].score);
    }
    free(selection.rows);
}

void agg_load(const struct agg_pipeline *pipeline, struct agg_table *table)
{
    struct query *q = table->work->query;
    struct loader l = {.query = q, .work = table->work, .pipeline = pipeline, .opens_keys = pipeline->loads_all};

    q->budget_ns = QUERY_REPLY_BUDGETS * query_budget_ns(q->store);
    q->n_columns = pipeline->columns.n;
    q->columns = arena_alloc(&q->arena, q->n_columns * sizeof *q->columns);
    for (unsigned i = AGG_FIRST_NAMED; i < q->n_columns; i++) {
        l.inputs[i] = bind_column(&l, &pipeline->columns.at[i], &q->columns[i]);
    }
    if (q->knn != NULL || q->has_scores) {
        load_ranked(&l, table);
    } else {
        const struct id_set *matches = select_matches(q);
        for (uint32_t id = id_set_next(matches, 0); id != ID_NONE && query_spend(q, QUERY_RECORD_NS);
             id = id_set_next(matches, id + 1)) {
            load_row(&l, table, id, 0);
        }
    }
    json_buffer_fini(&l.json);
}
