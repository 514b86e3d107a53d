#include "store/search/aggregate/load.h"

#include "store/search/query/match.h"
#include "store/search/query/select.h"
#include "store/value/hash.h"

#define KEY_NAME "__key"
#define SCORE_NAME "__score"
#define VALUE_NS 60u
#define SLICED_ROW_NS_MAX INT64_C(5000000)
#define BATCH_BYTES 3000u

enum input { INPUT_NONE, INPUT_KEY, INPUT_SCORE, INPUT_DISTANCE, INPUT_DOCUMENT };

/* The query's `columns` say where the pipeline's columns come from. */
struct loader {
    struct query *query;
    struct agg_work work; /* its scratch memory holds `rows` */
    const struct agg_pipeline *pipeline;
    enum input inputs[AGG_COLUMNS_MAX];
    bool opens_keys;
    bool needs_pauses;
    struct json_buffer json;
    uint64_t time_ms;
    struct id_set unread;
    uint32_t next;                  /* no lower id is unread */
    const struct selected **ranked; /* if the query ranks: a hash table of its selected rows, by id */
    uint32_t ranked_mask;
    struct cell rows;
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
        search_fail(l->work.error, "Property `%.*s` not loaded nor in schema", SEARCH_QUOTED(column->name));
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
    return cell_copy(&l->work, &l->work.scratch, cell_of_text(text));
}

/* A map in RESP3 must not have a key twice, so columns, distances and the score hide fields of the same name. */
static void add_pair(struct loader *l, struct cell *pairs, struct iovec name, struct cell value)
{
    const struct agg_columns *columns = &l->pipeline->columns;
    struct agg_work *w = &l->work;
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
    struct cursor cursor;
    struct hash_field field;

    if (q->source.is_json) {
        const struct json_node root = json_root(&q->source.json);
        add_pair(l, pairs, arg_of("$"), cell_of_text(json_as_text(&q->source.json, &root, &l->json)));
        return;
    }
    for (bool more = value_at(&q->source.hash, 0, &cursor); more && query_spend(q, 10); more = cursor_next(&cursor)) {
        hash_field_read(&field, cursor.element);
        if (field.deadline_ms > l->time_ms) {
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

static const struct selected **find_ranked(const struct loader *l, uint32_t id)
{
    uint32_t at = (uint32_t)(id * UINT64_C(0x9e3779b97f4a7c15) >> 32);

    while (l->ranked[at & l->ranked_mask] != NULL && l->ranked[at & l->ranked_mask]->id != id) {
        at++;
    }
    return &l->ranked[at & l->ranked_mask];
}

/* Opens the key, which may have expired since the loader began. Returns false if the query has failed. */
static bool open_key(struct loader *l, struct iovec name, const struct key *key)
{
    struct query *q = l->query;

    q->loan = keyspace_loan_begin(q->store);
    key = key != NULL ? key : keyspace_find_any_in(q->store, 0, name);
    if (query_open_key(q, key, l->time_ms) && !q->is_sliced) {
        search_source_allow_pauses(&q->source, q->store);
    }
    return search_ok(&q->error);
}

static void read_row(struct loader *l, uint32_t id, const struct key *key)
{
    struct query *q = l->query;
    const struct iovec name = search_record_name(q->index->content.records[id]);
    const struct selected *ranked = l->ranked != NULL ? *find_ranked(l, id) : NULL;
    const double score = ranked != NULL ? ranked->score : 0;
    const struct cell list = cell_new_list(&l->work, &l->work.scratch, q->n_columns);
    struct cell *row = list.items;

    if (row == NULL || (l->opens_keys && !open_key(l, name, key))) {
        return;
    }
    row[AGG_POSITION] = cell_copy(&l->work, &l->work.scratch, cell_of_text(name));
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
    cell_append(&l->work, &l->work.scratch, &l->rows, list);
}

/* A time slice can't end inside a document, so most of the budget is withheld while the document is read. */
void agg_loader_save(struct loader *l, uint32_t id, const struct key *key)
{
    struct query *q = l->query;

    if (!id_set_has(&l->unread, id) || !search_ok(&q->error)) {
        return;
    }
    const int64_t withheld_ns = q->is_sliced && q->budget_ns > SLICED_ROW_NS_MAX ? q->budget_ns - SLICED_ROW_NS_MAX : 0;
    (void)id_set_put(&l->unread, id, false);
    q->budget_ns -= withheld_ns;
    read_row(l, id, key);
    l->needs_pauses = withheld_ns > 0 && q->budget_ns < 0;
    q->budget_ns += withheld_ns;
}

struct cell agg_loader_next(struct loader *l, struct agg_pool *pool)
{
    while (l->next != ID_NONE && l->work.scratch.bytes < BATCH_BYTES &&
           (l->rows.len > 0 ? query_goes_on(l->query) : search_ok(&l->query->error))) {
        l->next = id_set_next(&l->unread, l->next);
        agg_loader_save(l, l->next, NULL);
    }
    const struct cell rows = l->rows;
    *pool = l->work.scratch;
    l->rows = (struct cell){0};
    l->work.scratch = (struct agg_pool){0};
    return rows;
}

bool agg_loader_needs_pauses(const struct loader *l)
{
    return l->needs_pauses;
}

/* Loads only the selected rows, since only they have scores or are the nearest. The KNN stage drops any surplus. */
static void take_ranked(struct loader *l)
{
    struct query *q = l->query;
    const struct selection selection = select_unsorted_rows(q);

    if (q->knn == NULL && selection.total > QUERY_ROWS_MAX) {
        search_fail(&q->error, "ERR ADDSCORES takes at most %u matches: use a narrower query", QUERY_ROWS_MAX);
        return;
    }
    l->ranked_mask = UINT32_MAX >> __builtin_clz(2 * selection.n + 1);
    l->ranked = arena_try_alloc(&q->arena, (l->ranked_mask + (size_t)1) * sizeof *l->ranked);
    if (l->ranked == NULL) {
        search_fail(&q->error, QUERY_NO_MEMORY);
        return;
    }
    for (uint32_t i = 0; i < selection.n; i++) {
        (void)id_set_put(&l->unread, selection.rows[i].id, true);
        *find_ranked(l, selection.rows[i].id) = &selection.rows[i];
    }
}

void agg_loader_begin(struct loader *l)
{
    l->time_ms = store_time_ms(l->query->store);
    if (l->query->lists_matches) {
        l->unread = select_take_matches(l->query);
    } else {
        take_ranked(l);
    }
}

struct loader *agg_loader_new(struct query *q, const struct agg_pipeline *pipeline)
{
    struct loader *l = arena_alloc(&q->arena, sizeof *l);

    *l = (struct loader){
        .query = q, .work = {.query = q, .error = &q->error}, .pipeline = pipeline, .opens_keys = pipeline->loads_all};
    q->lists_matches = q->knn == NULL && !q->has_scores;
    q->limit = q->lists_matches ? 0 : QUERY_ROWS_MAX;
    q->n_columns = pipeline->columns.n;
    q->columns = arena_alloc(&q->arena, q->n_columns * sizeof *q->columns);
    for (unsigned i = AGG_FIRST_NAMED; i < q->n_columns && search_ok(&q->error); i++) {
        l->inputs[i] = bind_column(l, &pipeline->columns.at[i], &q->columns[i]);
    }
    return l;
}

void agg_loader_fini(struct loader *l)
{
    agg_pool_clear(&l->work.scratch);
    id_set_fini(&l->unread);
    json_buffer_fini(&l->json);
}
