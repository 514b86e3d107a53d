/* Each group runs the first stage of a pipeline, and that stage's entries are the group's partial result. One node
 * merges the partial results, and runs the other stages. */
#include "store/search/aggregate/aggregate.h"

#include <assert.h>

#include "store/search/aggregate/table.h"
#include "store/search/envelope.h"
#include "store/search_shared.h"

/* A partial result is an array: 1 + the count of KNN, or 0; the number of rows; and an array of entries. */
#define PART_ITEMS 3u
#define REPLY_TEXT_NS 40u
#define REPLY_NUMBER_NS 200u
#define ROW_LABEL_BYTES 44u /* the bytes of the labels around a row in RESP3 */
#define STACK_BYTES ((size_t)256 * 1024)

struct result {
    const struct agg_columns *columns;
    const struct agg_table *table;
    uint64_t total;
};

/* --- The reply ---------------------------------------------------------------------------------------------------- */

static void put_cell(const struct result *r, struct store_reply *to, struct cell cell)
{
    char digits[NUMBER_DOUBLE_BYTES_MAX];

    if (cell.kind == CELL_LIST) {
        to->ops->aggregate(to, STORE_ARRAY, cell.len);
    }
    for (uint32_t i = 0; i < cell_count(cell); i++) {
        const struct cell item = cell_item(cell, i);
        if (agg_spend_on_output(r->table->work, (item.kind == CELL_NUMBER ? REPLY_NUMBER_NS : REPLY_TEXT_NS) + item.len,
                                item.len) &&
            item.kind > CELL_NULL) {
            part_put_text(to, cell_to_text(item, digits));
        } else {
            to->ops->null(to);
        }
    }
}

static void put_properties(const struct result *r, struct store_reply *to, const struct cell *row)
{
    const uint32_t n_pairs = cell_count(row[AGG_PAIRS]) / 2;
    size_t n = n_pairs;

    for (unsigned i = r->columns->first; i < r->columns->n; i++) {
        n += row[i].kind != CELL_MISSING;
    }
    to->ops->aggregate(to, STORE_MAP, n);
    for (uint32_t i = 0; i < 2 * n_pairs; i++) {
        put_cell(r, to, row[AGG_PAIRS].items[i]);
    }
    for (unsigned i = r->columns->first; i < r->columns->n; i++) {
        if (row[i].kind != CELL_MISSING) {
            put_cell(r, to, cell_of_text(r->columns->at[i].name));
            put_cell(r, to, row[i]);
        }
    }
}

static void write_cb(void *ctx, struct store_reply *to, int proto)
{
    const struct result *r = ctx;
    const struct cell rows = r->table->entries;
    const uint32_t first = r->table->step->offset < rows.len ? r->table->step->offset : rows.len;

    envelope_open(to, proto, r->total, rows.len - first);
    for (uint32_t i = first;
         i < rows.len && agg_spend_on_output(r->table->work, REPLY_TEXT_NS, proto > 2 ? ROW_LABEL_BYTES : 0); i++) {
        envelope_open_row(to, proto);
        put_properties(r, to, rows.items[i].items);
        envelope_put_empty_list(to, proto, "values");
    }
    envelope_close(to, proto, r->total);
}

/* Runs the remaining stages. `table` has all input of the first stage, and ends as the table of the last. A result that
 * is kept is written only for RESP2, and gets its envelope later (pages.c). */
static void finish(const struct agg_pipeline *pipeline, struct agg_table *table, struct store_reply *to)
{
    struct result result = {.columns = &pipeline->columns, .table = table};

    for (struct agg_table next;; *table = next) {
        agg_table_sort(table);
        result.total = table->step == pipeline->counted ? table->n_rows : result.total;
        if (table->step + 1 == pipeline->end) {
            break;
        }
        agg_table_init(&next, table->work, pipeline, table->step + 1);
        agg_table_pour(table, &next);
        agg_table_fini(table);
    }
    if (search_ok(table->work->error) && (pipeline->paging.count > 0 || table->work->query != NULL)) {
        write_cb(&result, to, 2);
    } else if (search_ok(table->work->error)) {
        store_reply_forms(to, (struct store_forms){write_cb, &result});
    }
}

/* --- Partial results ---------------------------------------------------------------------------------------------- */

static void write_part(const struct query *q, struct agg_table *table, struct store_reply *to)
{
    if (table->entries.len > table->step->limit) {
        agg_table_sort(table);
    }
    to->ops->aggregate(to, STORE_ARRAY, PART_ITEMS);
    to->ops->integer(to, q->knn != NULL ? 1 + (int64_t)q->k : 0);
    to->ops->integer(to, (int64_t)table->n_rows);
    to->ops->aggregate(to, STORE_ARRAY, table->entries.len);
    for (uint32_t i = 0; i < table->entries.len && search_ok(&q->error); i++) {
        to->ops->aggregate(to, STORE_ARRAY, table->width);
        for (unsigned j = 0; j < table->width; j++) {
            cell_write(table->work, to, table->entries.items[i].items[j]);
        }
    }
}

static uint64_t read_knn(struct part_reader *part)
{
    part_take_array(part, PART_ITEMS);
    return part_take_number(part);
}

static void read_part(struct agg_table *table, struct part_reader *part)
{
    struct agg_work *w = table->work;

    part_unpack(part);
    (void)read_knn(part);
    table->n_rows += part_take_number(part);
    for (size_t n = part_take(part, REPLY_ARRAY, REPLY_ARRAY).n; n > 0 && part_check(part, w->error); n--) {
        const struct cell entry = cell_new_list(w, &w->scratch, table->width);
        part_take_array(part, table->width);
        for (uint32_t i = 0; i < entry.len; i++) {
            entry.items[i] = cell_read(w, part);
        }
        agg_table_add_entry(table, entry);
        agg_pool_clear(&w->scratch);
    }
    (void)part_check(part, w->error);
}

bool agg_merge_end(struct store_search_merger *merge, struct agg_work *w)
{
    static_assert(sizeof merge->error == sizeof w->error->text, "the text is copied whole");

    agg_pool_drain(w, &w->scratch);
    const bool ok = part_record_check(&(struct reply_record){0}, w->error);
    memcpy(merge->error, w->error->text, sizeof merge->error);
    return ok;
}

bool store_search_merge_aggregate(struct store_search_merger *merge, struct store_reply *to)
{
    struct search_error error = {{0}};
    struct agg_work work = {.merge = merge, .error = &error};
    struct part_reader first = {.reader = merge->parts[0]};
    struct agg_pipeline pipeline;
    struct agg_table table;

    if (agg_pipeline_init(&pipeline, merge->argv, merge->argc, &error)) {
        part_unpack(&first);
        const uint64_t knn = read_knn(&first);
        if (knn > 0) {
            agg_pipeline_add_knn(&pipeline, (uint32_t)(knn - 1));
        }
        agg_table_init(&table, &work, &pipeline, pipeline.first);
        for (unsigned i = 0; i < merge->n_parts; i++) {
            read_part(&table, &(struct part_reader){.reader = merge->parts[i]});
        }
        finish(&pipeline, &table, to);
        agg_table_fini(&table);
    }
    agg_pipeline_fini(&pipeline);
    return agg_merge_end(merge, &work);
}

/* --- One group's work --------------------------------------------------------------------------------------------- */

bool agg_read(struct query *q, const struct iovec *argv, unsigned argc, enum agg_output output)
{
    struct aggregation *a = q->aggregation = arena_alloc(&q->arena, sizeof *a);
    const struct buffer *words = &a->pipeline.query_argv;

    a->output = output;
    a->work = (struct agg_work){.query = q, .error = &q->error};
    part_record_init(&a->reply);
    if (agg_pipeline_init(&a->pipeline, argv, argc, &q->error) &&
        query_read(q, (const void *)words->data, (unsigned)(words->len / sizeof *argv)) && q->knn != NULL) {
        agg_pipeline_add_knn(&a->pipeline, q->k);
    }
    if (output == AGG_REPLY && a->pipeline.paging.count > 0) { /* the client's node did not handle the cursor */
        search_fail(&q->error, AGG_CURSOR_ALONE);
    }
    q->budget_ns = QUERY_REPLY_BUDGETS * query_budget_ns(q->store);
    a->loader = agg_loader_new(q, &a->pipeline);
    return search_ok(&q->error);
}

/* Only the loader reads the store. All other code works on copies, so it can pause anywhere when a time slice ends. */
static void run_cb(void *ctx)
{
    struct aggregation *a = ctx;
    struct agg_table table;
    struct agg_pool pool;
    struct cell rows;

    agg_loader_begin(a->loader);
    agg_table_init(&table, &a->work, &a->pipeline, a->pipeline.first);
    do {
        rows = agg_loader_next(a->loader, &pool);
        for (uint32_t i = 0; i < rows.len && search_ok(a->work.error); i++) {
            agg_table_add_row(&table, rows.items[i].items);
        }
        agg_pool_clear(&pool);
    } while (rows.len > 0);
    if (a->output == AGG_REPLY) {
        finish(&a->pipeline, &table, &a->reply.reply);
    } else {
        write_part(a->work.query, &table, &a->reply.reply);
    }
    agg_table_fini(&table);
    agg_pool_drain(&a->work, &a->work.scratch);
}

/* Starts the aggregation. Returns true if it has ended, and false if it has paused. */
static bool begin(struct aggregation *a)
{
    if (!a->work.query->is_sliced) {
        run_cb(a);
        return true;
    }
    a->work.coroutine = coroutine_new(STACK_BYTES);
    if (a->work.coroutine == NULL) {
        search_fail(a->work.error, QUERY_NO_MEMORY);
        return true;
    }
    return coroutine_run(a->work.coroutine, run_cb, a);
}

bool agg_step(struct aggregation *a)
{
    if (!a->has_ended) {
        a->has_ended =
            a->work.coroutine != NULL ? coroutine_resume(a->work.coroutine) : !search_ok(a->work.error) || begin(a);
    }
    return a->has_ended;
}

void agg_fini(struct aggregation *a)
{
    if (a == NULL) {
        return;
    }
    search_fail(a->work.error, QUERY_CANCELLED); /* the error makes the last step only unwind */
    (void)agg_step(a);
    coroutine_free(a->work.coroutine);
    agg_loader_fini(a->loader);
    reply_record_fini(&a->reply);
    agg_pipeline_fini(&a->pipeline);
}
