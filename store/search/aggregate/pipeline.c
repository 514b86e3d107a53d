#include "store/search/aggregate/pipeline.h"

/* Parsing can't pause, so these limits bound its time. */
#define ARGUMENTS_MAX 8192u
#define STEPS_BYTES_MAX 32768u
#define SORTED_ROWS_DEFAULT 10u
#define PAGE_ROWS_DEFAULT 1000u
#define IDLE_MS_MAX 300000u

struct parser {
    struct agg_pipeline *pipeline;
    struct search_options options;
    size_t bytes; /* the total length of the names and expressions so far */
    struct iovec scorer;
};

/* Counts `word` against STEPS_BYTES_MAX, and returns it. Above that limit, fails and returns an empty text. */
static struct iovec counted(struct parser *p, struct iovec word)
{
    p->bytes += word.iov_len;
    if (p->bytes > STEPS_BYTES_MAX) {
        search_fail(p->options.error, "ERR the names and expressions of an aggregation have at most %u bytes",
                    STEPS_BYTES_MAX);
        return arg_of("");
    }
    return word;
}

static struct iovec take_property(struct parser *p, struct search_options *o)
{
    const struct iovec word = counted(p, search_option_arg(o));
    return arg_begins_with(word, arg_of("@")) ? term_value(word) : word;
}

static unsigned take_column(struct parser *p, struct search_options *o)
{
    return agg_columns_use(&p->pipeline->columns, take_property(p, o));
}

static struct iovec take_alias(struct parser *p, struct search_options *o, struct iovec otherwise)
{
    return search_option_is(o, "AS") ? counted(p, search_option_arg(o)) : otherwise;
}

static struct agg_step *add_step(struct agg_pipeline *pipeline, enum agg_kind kind)
{
    *pipeline->end = (struct agg_step){.kind = kind, .limit = AGG_NO_LIMIT};
    return pipeline->end++;
}

static void parse_load(struct parser *p)
{
    struct agg_columns *columns = &p->pipeline->columns;

    if (columns->is_grouped) {
        search_fail(columns->error, "ERR LOAD can't follow GROUPBY");
    } else if (search_option_is(&p->options, "*")) {
        p->pipeline->loads_all = true;
        return;
    }
    for (struct search_options list = search_option_list(&p->options, 3 * AGG_COLUMNS_MAX);
         search_options_left(&list);) {
        const struct iovec identifier = take_property(p, &list);
        const struct agg_column wanted = {take_alias(p, &list, identifier), AGG_LOADED, identifier};
        struct agg_column *column = &columns->at[agg_columns_add(columns, wanted)];
        if (column->origin == AGG_COMPUTED || !arg_equal(column->identifier, identifier)) {
            search_fail(columns->error, "Property `%.*s` specified more than once", SEARCH_QUOTED(wanted.name));
        }
        column->origin = AGG_LOADED;
    }
}

static void parse_expression(struct parser *p, enum agg_kind kind)
{
    struct agg_columns *columns = &p->pipeline->columns;
    struct agg_step *step = add_step(p->pipeline, kind);
    const struct iovec text = counted(p, search_option_arg(&p->options));

    step->expression = agg_expression_compile(columns, text);
    if (kind == AGG_APPLY) {
        step->output = agg_columns_add(columns, (struct agg_column){.name = take_alias(p, &p->options, text)});
    }
}

/* --- GROUPBY ------------------------------------------------------------------------------------------------------ */

static struct iovec default_name(struct parser *p, enum reducer_kind kind, struct search_options args)
{
    struct buffer name = {0}, folded = {0};

    buffer_add(&name, arg_of("__generated_alias"));
    buffer_add(&name, arg_of(reducer_names[kind]));
    while (search_options_left(&args)) {
        buffer_add(&name, take_property(p, &args));
        buffer_add(&name, arg_of(search_options_left(&args) ? "," : ""));
    }
    const struct iovec copy =
        arena_copy(&p->pipeline->columns.arena, analyzer_normalize(&folded, buffer_bytes(&name), ANALYZER_FOLD));
    buffer_fini(&folded);
    buffer_fini(&name);
    return copy;
}

static bool take_descending(struct search_options *o)
{
    return !search_option_is(o, "ASC") && search_option_is(o, "DESC");
}

static void parse_reducer(struct parser *p, struct reducer *r)
{
    r->kind = (enum reducer_kind)search_option_choice(&p->options, reducer_names);
    struct search_options args = search_option_list(&p->options, 4);

    r->name = take_alias(p, &p->options, default_name(p, r->kind, args));
    if (r->kind != REDUCER_COUNT) {
        r->column = take_column(p, &args);
    }
    if (r->kind == REDUCER_QUANTILE) {
        r->quantile = search_option_real(&args, 1);
    } else if (r->kind == REDUCER_FIRST_VALUE && search_option_is(&args, "BY")) {
        r->by = take_column(p, &args);
        r->is_descending = take_descending(&args);
    }
    if (search_options_left(&args)) {
        search_option_refuse(&args);
    }
}

static void parse_group(struct parser *p)
{
    struct agg_columns *columns = &p->pipeline->columns;
    struct agg_step *step = add_step(p->pipeline, AGG_GROUP);

    for (struct search_options list = search_option_list(&p->options, AGG_KEYS_MAX); search_options_left(&list);) {
        step->keys[step->n_keys++] = take_column(p, &list);
    }
    step->reducers = arena_alloc(&columns->arena, AGG_REDUCERS_MAX * sizeof *step->reducers);
    while (search_option_is(&p->options, "REDUCE")) {
        if (step->n_reducers == AGG_REDUCERS_MAX) {
            search_fail(columns->error, "ERR GROUPBY takes at most %u reducers", AGG_REDUCERS_MAX);
            return;
        }
        parse_reducer(p, &step->reducers[step->n_reducers++]);
    }
    p->pipeline->counted = NULL;
    columns->is_grouped = true;
    step->output = columns->first = columns->n;
    for (unsigned i = 0; i < step->n_keys + step->n_reducers && search_ok(columns->error); i++) {
        const struct iovec name =
            i < step->n_keys ? columns->at[step->keys[i]].name : step->reducers[i - step->n_keys].name;
        if (agg_columns_add(columns, (struct agg_column){.name = name}) != step->output + i) {
            search_fail(columns->error, "Property `%.*s` specified more than once", SEARCH_QUOTED(name));
        }
    }
}

/* --- SORTBY and LIMIT --------------------------------------------------------------------------------------------- */

/* As in RediSearch, SORTBY and LIMIT are one step, at the place of the first, unless GROUPBY is between them. */
static struct agg_step *arrangement(struct agg_pipeline *pipeline)
{
    if (pipeline->counted == NULL) {
        pipeline->counted = add_step(pipeline, AGG_ARRANGE);
    }
    return pipeline->counted;
}

static void parse_sort(struct parser *p)
{
    struct agg_step *step = arrangement(p->pipeline);
    struct search_options *o = &p->options, list = search_option_list(o, 2 * AGG_KEYS_MAX);

    if (step->n_keys > 0) {
        search_fail(o->error, "Multiple SORTBY steps are not allowed: give all properties to one");
    }
    for (; search_options_left(&list) && step->n_keys < AGG_KEYS_MAX; step->n_keys++) {
        step->keys[step->n_keys] = take_column(p, &list);
        step->is_descending[step->n_keys] = take_descending(&list);
        for (const struct agg_step *later = step + 1; later < p->pipeline->end; later++) {
            if (later->output == step->keys[step->n_keys]) {
                search_fail(o->error, "ERR put LIMIT after SORTBY to sort by the result of a later APPLY");
            }
        }
    }
    if (search_options_left(&list)) {
        search_fail(o->error, "ERR SORTBY takes at most %u properties", AGG_KEYS_MAX);
    }
    const uint32_t max = search_option_is(o, "MAX") ? search_option_number(o, 0, AGG_NO_LIMIT - 1) : 0;
    step->limit = max > 0 ? max : step->limit != AGG_NO_LIMIT ? step->limit : SORTED_ROWS_DEFAULT;
}

/* --- The whole command -------------------------------------------------------------------------------------------- */

static void pass_on(struct agg_pipeline *pipeline, const struct iovec *args, ptrdiff_t n)
{
    buffer_add(&pipeline->query_argv, arg_span(args, (size_t)n * sizeof *args));
}

static void parse_query_option(struct parser *p)
{
    struct search_options *o = &p->options;
    const struct iovec *first = o->at;

    if (search_option_is(o, "PARAMS")) {
        (void)search_option_list(o, ARGUMENTS_MAX);
    } else if (search_option_is(o, "DIALECT") || search_option_is(o, "TIMEOUT") || search_option_is(o, "LANGUAGE")) {
        (void)search_option_arg(o);
    } else if (!search_option_is(o, "VERBATIM") && !search_option_is(o, "WITHCOUNT")) {
        search_option_refuse(o);
    }
    pass_on(p->pipeline, first, o->at - first);
}

/* As in RediSearch, 0 stands for the default, and a longer MAXIDLE is shortened. */
static void parse_cursor(struct parser *p)
{
    uint32_t count = 0, idle_ms = 0;

    for (bool has_more = true; has_more;) {
        if (search_option_is(&p->options, "COUNT")) {
            count = search_option_number(&p->options, 0, UINT32_MAX);
        } else if (search_option_is(&p->options, "MAXIDLE")) {
            idle_ms = search_option_number(&p->options, 0, UINT32_MAX);
        } else {
            has_more = false;
        }
    }
    p->pipeline->paging.count = count > 0 ? count : PAGE_ROWS_DEFAULT;
    p->pipeline->paging.idle_ms = idle_ms > 0 && idle_ms < IDLE_MS_MAX ? idle_ms : IDLE_MS_MAX;
}

static void parse_step(struct parser *p)
{
    struct search_options *o = &p->options;

    if (search_option_is(o, "LOAD")) {
        parse_load(p);
    } else if (search_option_is(o, "APPLY")) {
        parse_expression(p, AGG_APPLY);
    } else if (search_option_is(o, "FILTER")) {
        parse_expression(p, AGG_FILTER);
    } else if (search_option_is(o, "GROUPBY")) {
        parse_group(p);
    } else if (search_option_is(o, "SORTBY")) {
        parse_sort(p);
    } else if (search_option_is(o, "LIMIT")) {
        struct agg_step *step = arrangement(p->pipeline);
        step->offset = search_option_number(o, 0, UINT32_MAX);
        step->limit = search_option_number(o, 0, AGG_NO_LIMIT - 1);
    } else if (search_option_is(o, "WITHCURSOR")) {
        parse_cursor(p);
    } else if (search_option_is(o, "ADDSCORES")) {
        p->pipeline->has_scores = true;
    } else if (search_option_is(o, "SCORER")) { /* redis-py names a scorer even without scores */
        p->scorer = search_option_arg(o);
    } else {
        parse_query_option(p);
    }
}

bool agg_pipeline_init(struct agg_pipeline *pipeline, const struct iovec *argv, unsigned argc,
                       struct search_error *error)
{
    struct parser p = {pipeline, {argv + 3, argv + argc, error}, .scorer = arg_of("BM25STD")};

    *pipeline = (struct agg_pipeline){.columns = {.first = AGG_FIRST_NAMED, .n = AGG_FIRST_NAMED, .error = error}};
    pipeline->first = pipeline->end = pipeline->steps + 1;
    pass_on(pipeline, argv, 3);
    while (search_options_left(&p.options)) {
        parse_step(&p);
        if (pipeline->end > pipeline->first + AGG_STEPS_MAX || argc > ARGUMENTS_MAX) {
            search_fail(error, "ERR an aggregation has at most %u steps and %u arguments", AGG_STEPS_MAX,
                        ARGUMENTS_MAX);
        }
    }
    if (pipeline->has_scores) {
        pass_on(pipeline, (const struct iovec[]){arg_of("WITHSCORES"), arg_of("SCORER"), p.scorer}, 3);
    }
    if (search_ok(error)) {
        const struct agg_step *arranged = arrangement(pipeline);
        if (arranged + 1 < pipeline->end) {
            (void)add_step(pipeline, AGG_ARRANGE);
        }
    }
    return search_ok(error);
}

void agg_pipeline_add_knn(struct agg_pipeline *pipeline, uint32_t k)
{
    pipeline->first = pipeline->steps;
    *pipeline->first = (struct agg_step){.kind = AGG_ARRANGE, .keys = {AGG_DISTANCE}, .n_keys = 1, .limit = k};
}

void agg_pipeline_fini(struct agg_pipeline *pipeline)
{
    buffer_fini(&pipeline->query_argv);
    arena_fini(&pipeline->columns.arena);
}
