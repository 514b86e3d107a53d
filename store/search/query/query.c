#include "store/search/query/query.h"

#include <stdlib.h>

#include "base/levels.h"
#include "store/search/query/clause.h"
#include "store/search/query/operand.h"
#include "store/search/query/parse.h"
#include "store/search/query/score.h"
#include "store/search/query/select.h"

#define LIST_MAX 4096u
#define OPEN_NS 300u

int64_t query_budget_ns(const struct store *store)
{
    uint64_t us = STORE_SEARCH_BUDGET_US;
    (void)store_setting_number(store, STORE_SEARCH_BUDGET, &us);
    return 1000 * (int64_t)(us < UINT32_MAX ? us : UINT32_MAX);
}

unsigned query_default_dialect(const struct store *store)
{
    uint64_t dialect = 1;
    (void)store_setting_number(store, STORE_SEARCH_DIALECT, &dialect);
    return (unsigned)dialect;
}

void query_interrupt(struct query *q)
{
    if (q->budget_ns < 0) {
        search_fail(&q->error, "ERR the query exceeds its work budget: make it more selective, ask for fewer results, "
                               "or raise " STORE_SEARCH_BUDGET);
        return;
    }
    q->plan.epoch++;
    q->index->n_readers++;
    if (!pause_ask(q->store)) {
        search_fail(&q->error, QUERY_CANCELLED);
    }
    q->index->n_readers--;
}

bool query_open(struct query *q, const struct search_record *record)
{
    q->loan = keyspace_loan_begin(q->store);
    return query_open_key(q, keyspace_find_in(q->store, 0, search_record_name(record)), q->store->time_ms);
}

bool query_open_key(struct query *q, const struct key *key, uint64_t time_ms)
{
    if (key == NULL || key_type(key) != q->index->definition.type || !search_source_open(&q->source, key, time_ms)) {
        search_fail(&q->error, "ERR this node's index is corrupt, and will be rebuilt: ask another node");
    }
    return query_spend(q, OPEN_NS);
}

void query_close(struct query *q)
{
    if (q->source.json.status != JSON_OK) {
        search_fail(&q->error, "%s", json_status_text(q->source.json.status));
    }
    keyspace_return(q->store, &q->loan);
    (void)query_spend(q, search_source_work(&q->source) / QUERY_WORK_PER_NS);
}

/* --- Options ------------------------------------------------------------------------------------------------------ */

/* True if the query already returns a column of this name. A map in RESP3 must not have a key twice. */
static bool is_returned(struct query *q, struct iovec name)
{
    bool is = false;
    for (unsigned i = 0; i < q->n_columns && !is && query_spend(q, 2 + name.iov_len / 16); i++) {
        is = arg_equal(q->columns[i].name, name);
    }
    return is;
}

static void parse_return(struct query *q, struct search_options list)
{
    if (q->columns != NULL) {
        search_fail(&q->error, "ERR RETURN may be given only once");
        return;
    }
    q->has_content = q->has_content && list.at < list.end;
    q->columns = arena_alloc(&q->arena, (size_t)(list.end - list.at) * sizeof *q->columns);
    while (search_options_left(&list)) {
        struct query_column *column = &q->columns[q->n_columns];
        column->location.identifier = search_option_arg(&list);
        column->name = search_option_is(&list, "AS") ? search_option_arg(&list) : column->location.identifier;
        q->n_columns += !is_returned(q, column->name);
    }
}

static void parse_infields(struct query *q, struct search_options list)
{
    q->text_fields = list.at < list.end ? 0 : UINT64_MAX;
    while (search_options_left(&list) && query_spend(q, 200)) {
        const struct iovec name = search_option_arg(&list);
        const struct search_field *field = search_definition_field(&q->index->definition, name);
        if (field == NULL) {
            search_fail(&q->error, "Unknown field `%.*s` in INFIELDS", SEARCH_QUOTED(name));
        } else {
            q->text_fields |= UINT64_C(1) << field->number;
        }
    }
}

/* Dialect 3 has the syntax of dialect 2. */
static void set_dialect(struct query *q, unsigned dialect)
{
    q->dialect = dialect > 1 ? 2 : 1;
    q->returns_arrays = dialect > 2 && q->index->definition.type == KEYSPACE_JSON;
}

static void parse_option(struct query *q, struct search_options *o)
{
    if (search_option_is(o, "LIMIT")) {
        q->offset = search_option_number(o, 0, UINT32_MAX);
        q->limit = search_option_number(o, 0, UINT32_MAX);
    } else if (search_option_is(o, "DIALECT")) {
        set_dialect(q, search_option_number(o, 1, STORE_SEARCH_DIALECT_MAX));
    } else if (search_option_is(o, "RETURN")) {
        parse_return(q, search_option_list(o, LIST_MAX));
    } else if (search_option_is(o, "PARAMS")) {
        q->parameters = search_option_list(o, LIST_MAX);
        if ((q->parameters.end - q->parameters.at) % 2 != 0) {
            search_fail(&q->error, "ERR PARAMS takes pairs of a name and a value");
        }
    } else if (search_option_is(o, "SORTBY")) {
        q->sort = arena_alloc(&q->arena, sizeof *q->sort);
        q->sort->name = search_option_arg(o);
        q->is_descending = !search_option_is(o, "ASC") && search_option_is(o, "DESC");
    } else if (search_option_is(o, "NOCONTENT")) {
        q->has_content = false;
    } else if (search_option_is(o, "WITHSCORES")) {
        q->has_scores = true;
    } else if (search_option_is(o, "VERBATIM")) {
        q->is_verbatim = true;
    } else if (search_option_is(o, "INFIELDS")) {
        parse_infields(q, search_option_list(o, LIST_MAX));
    } else if (search_option_is(o, "FILTER")) {
        q->filter = clause_join(q, CLAUSE_AND, q->filter, operand_filter(q, o, SEARCH_NUMERIC));
    } else if (search_option_is(o, "GEOFILTER")) {
        q->filter = clause_join(q, CLAUSE_AND, q->filter, operand_filter(q, o, SEARCH_GEO));
    } else if (search_option_is(o, "SCORER")) {
        q->scorer = score_parse(o);
    } else if (search_option_is(o, "BM25STD_TANH_FACTOR")) {
        q->tanh_factor = search_option_number(o, 1, 10000);
    } else if (search_option_is(o, "LANGUAGE")) {
        (void)search_option_choice(o, (const char *const[]){q->index->definition.language, NULL});
    } else if (search_option_is(o, "TIMEOUT")) { /* the budget protects other clients, so no query may change it */
        (void)search_option_number(o, 0, UINT32_MAX);
    } else if (!search_option_is(o, "WITHCOUNT")) {
        search_option_refuse(o);
    }
}

/* Binds the column to the distance or schema field of this name. Returns false if there is neither. */
static bool resolve(const struct query *q, struct query_column *column, struct iovec name)
{
    for (unsigned i = 0; i < q->n_yields; i++) {
        if (arg_equal(q->yields[i].name, name)) {
            column->distance = q->yields[i].distance;
            return true;
        }
    }
    column->field = search_definition_field(&q->index->definition, name);
    return column->field != NULL;
}

void query_resolve_column(struct query *q, struct query_column *column)
{
    struct search_location *location = &column->location;

    if (!query_spend(q, 200 + 50 * location->identifier.iov_len) || resolve(q, column, location->identifier) ||
        q->index->definition.type != KEYSPACE_JSON) {
        return;
    }
    if (arg_begins_with(location->identifier, arg_of("$"))) {
        search_location_compile(location, STORE_LEVEL_MAX, &q->error);
    } else {
        location->identifier = (struct iovec){0};
    }
}

static void resolve_columns(struct query *q)
{
    if (q->sort != NULL && !resolve(q, q->sort, q->sort->name) &&
        !(arg_begins_with(q->sort->name, arg_of("@")) && resolve(q, q->sort, term_value(q->sort->name)))) {
        search_fail(&q->error, "Property `%.*s` not loaded nor in schema", SEARCH_QUOTED(q->sort->name));
    }
    for (unsigned i = 0; i < q->n_columns; i++) {
        query_resolve_column(q, &q->columns[i]);
    }
}

bool query_init(struct query *q, struct store *store, struct search_index *index, const struct iovec *argv,
                unsigned argc)
{
    *q = (struct query){.store = store, .index = index};
    return query_read(q, argv, argc);
}

bool query_read(struct query *q, const struct iovec *argv, unsigned argc)
{
    set_dialect(q, query_default_dialect(q->store));
    q->budget_ns = query_budget_ns(q->store);
    q->limit = 10;
    q->scorer = score_default;
    q->tanh_factor = SCORE_TANH_FACTOR;
    q->has_content = true;
    q->text_fields = UINT64_MAX;
    for (struct search_options o = {argv + 3, argv + argc, &q->error};
         search_options_left(&o) && query_spend(q, 200);) {
        parse_option(q, &o);
    }
    if (q->limit > 0 &&
        (uint64_t)q->offset + q->limit > QUERY_ROWS_MAX) { /* one more row shows that there are too many */
        q->offset = q->offset < QUERY_ROWS_MAX ? q->offset : QUERY_ROWS_MAX;
        q->limit = QUERY_ROWS_MAX + 1 - q->offset;
    }
    if (q->returns_arrays && q->aggregation != NULL) {
        search_fail(&q->error, "ERR FT.AGGREGATE does not support dialect 3 for JSON: pass DIALECT 2");
    }
    query_parse(q, argv[2]);
    resolve_columns(q);
    if (q->scorer->is_share_of_first && q->has_scores &&
        (q->sort != NULL || q->knn != NULL || q->aggregation != NULL)) {
        search_fail(&q->error, "ERR `%s` is not supported with SORTBY, KNN or FT.AGGREGATE: use BM25STD.TANH",
                    q->scorer->name);
    }
    return search_ok(&q->error);
}

void query_fini(struct query *q)
{
    for (unsigned i = 0; i < q->n_columns; i++) {
        json_path_fini(&q->columns[i].location.path);
    }
    for (size_t i = 0; i < q->results.len / sizeof(void *); i++) {
        free(((void **)(void *)q->results.data)[i]);
    }
    select_fini(q);
    buffer_fini(&q->results);
    buffer_fini(&q->plan.term);
    search_source_fini(&q->source);
    buffer_fini(&q->word);
    buffer_fini(&q->text);
    arena_fini(&q->arena);
}
