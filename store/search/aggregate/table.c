#include "store/search/aggregate/table.h"

#include "store/search/aggregate/lookup.h"

#define ROW_NS 40u
#define TRIM_BYTES_MIN 65536u

void agg_table_init(struct agg_table *t, struct agg_work *w, const struct agg_pipeline *pipeline,
                    const struct agg_step *first)
{
    *t = (struct agg_table){.work = w, .step = first, .first = first, .n_columns = pipeline->columns.n};
    while (t->step->kind < AGG_GROUP) {
        t->step++;
    }
    t->width = t->step->kind == AGG_GROUP ? t->step->n_keys + REDUCER_CELLS * t->step->n_reducers : t->n_columns;
}

void agg_table_fini(struct agg_table *t)
{
    agg_pool_drain(t->work, &t->pool);
}

/* Appends an entry that begins with copies of these `n` cells. Its other cells are marked as missing. */
static void append(struct agg_table *t, const struct cell *cells, unsigned n)
{
    const struct cell entry = cell_new_list(t->work, &t->pool, t->width);

    if (entry.items != NULL) {
        for (unsigned i = 0; i < n; i++) {
            entry.items[i] = cell_copy(t->work, &t->pool, cells[i]);
        }
        cell_append(t->work, &t->pool, &t->entries, entry);
    }
}

static int compare_entries(void *ctx, struct cell a, struct cell b)
{
    const struct agg_table *t = ctx;
    int order = 0;

    for (unsigned i = 0; order == 0 && i < t->step->n_keys; i++) {
        const unsigned at = t->step->keys[i];
        order = cell_order(t->work, a.items[at], b.items[at], t->step->is_descending[i]);
    }
    return order != 0 ? order : cell_compare(t->work, a.items[AGG_POSITION], b.items[AGG_POSITION]);
}

/* --- SORTBY and LIMIT --------------------------------------------------------------------------------------------- */

static uint64_t entries_wanted(const struct agg_table *t)
{
    return t->step->limit > 0 ? (uint64_t)t->step->offset + t->step->limit : 0;
}

void agg_table_sort(struct agg_table *t)
{
    if (t->step->kind == AGG_GROUP) {
        return;
    }
    cells_sort(t->work, t->entries, compare_entries, t);
    t->entries.len = t->entries.len < entries_wanted(t) ? t->entries.len : (uint32_t)entries_wanted(t);
}

/* Frees the rows after the limit, by moving the others to a new pool. */
static void trim(struct agg_table *t)
{
    agg_table_sort(t);
    const struct cell kept = t->entries;
    struct agg_pool old = t->pool;

    t->entries = (struct cell){0};
    t->pool = (struct agg_pool){0};
    for (uint32_t i = 0; i < kept.len; i++) {
        append(t, kept.items[i].items, t->width);
    }
    t->trimmed_bytes = t->pool.bytes;
    agg_pool_drain(t->work, &old);
}

static void arrange(struct agg_table *t, struct cell row)
{
    const uint64_t wanted = entries_wanted(t);

    if (wanted == 0 || (t->trimmed_bytes > 0 && compare_entries(t, row, t->entries.items[wanted - 1]) > 0)) {
        return;
    }
    append(t, row.items, t->width);
    if (t->entries.len > wanted && t->pool.bytes > 2 * t->trimmed_bytes + TRIM_BYTES_MIN) {
        trim(t);
    }
}

/* --- GROUPBY ------------------------------------------------------------------------------------------------------ */

static struct cell *state_of(const struct agg_step *step, struct cell entry, unsigned reducer)
{
    return entry.items + step->n_keys + (size_t)REDUCER_CELLS * reducer;
}

static void merge_group(struct agg_table *t, struct cell entry)
{
    const struct agg_step *step = t->step;

    for (unsigned i = 0; i < step->n_keys; i++) {
        if (entry.items[i].kind == CELL_LIST) {
            search_fail(t->work->error, PART_MALFORMED);
            return;
        }
    }
    const uint32_t at =
        agg_lookup_find(t->work, &(struct agg_keyed_list){&t->pool, &t->lookup, t->entries, step->n_keys}, entry);
    if (at == t->entries.len) {
        append(t, entry.items, step->n_keys);
    }
    for (unsigned i = 0; i < step->n_reducers && agg_spend(t->work, 10); i++) {
        reducer_merge(t->work, &t->pool, &step->reducers[i], state_of(step, t->entries.items[at], i),
                      state_of(step, entry, i));
    }
}

/* A row whose keys are lists belongs to one group for each combination of their items. */
static void group_row(struct agg_table *t, const struct cell *row)
{
    const struct agg_step *step = t->step;
    struct cell cells[AGG_KEYS_MAX + REDUCER_CELLS * AGG_REDUCERS_MAX];
    const struct cell entry = {.kind = CELL_LIST, .len = t->width, .items = cells};
    uint32_t at[AGG_KEYS_MAX] = {0};

    for (unsigned i = 0; i < step->n_reducers; i++) {
        reducer_seed(t->work, &step->reducers[i], row, state_of(step, entry, i));
    }
    for (bool carries = false; !carries && search_ok(t->work->error);) {
        carries = true;
        for (unsigned i = 0; i < step->n_keys; i++) {
            const struct cell key = row[step->keys[i]];
            cells[i] = key.kind != CELL_MISSING && cell_count(key) > 0 ? cell_item(key, at[i])
                                                                       : (struct cell){.kind = CELL_NULL};
            carries = carries && ++at[i] >= cell_count(key);
            at[i] = carries ? 0 : at[i];
        }
        agg_table_add_entry(t, entry);
    }
}

/* --- Input and output --------------------------------------------------------------------------------------------- */

void agg_table_add_entry(struct agg_table *t, struct cell entry)
{
    if (agg_spend(t->work, ROW_NS)) {
        (t->step->kind == AGG_GROUP ? merge_group : arrange)(t, entry);
    }
}

void agg_table_add_row(struct agg_table *t, struct cell *row)
{
    bool passes = agg_spend(t->work, 2 * (uint64_t)t->n_columns);

    t->work->is_in_expression = true;
    for (const struct agg_step *step = t->first; passes && step < t->step; step++) {
        const struct cell result = agg_expression_run(t->work, step->expression, row);
        if (step->kind == AGG_APPLY) {
            row[step->output] = result;
        } else {
            passes = cell_is_true(result);
        }
    }
    t->work->is_in_expression = false;
    t->n_rows += passes;
    if (passes && t->step->kind == AGG_GROUP) {
        group_row(t, row);
    } else if (passes) {
        agg_table_add_entry(t, (struct cell){.kind = CELL_LIST, .len = t->width, .items = row});
    }
    agg_pool_clear(&t->work->scratch);
}

void agg_table_pour(struct agg_table *t, struct agg_table *next)
{
    const struct agg_step *step = t->step;
    struct cell row[AGG_COLUMNS_MAX];

    for (uint32_t i = step->offset; i < t->entries.len && search_ok(t->work->error); i++) {
        const struct cell entry = t->entries.items[i];
        memset(row, 0, t->n_columns * sizeof *row);
        memcpy(row + step->output, entry.items, (step->kind == AGG_GROUP ? step->n_keys : t->width) * sizeof *row);
        for (unsigned j = 0; j < step->n_reducers; j++) {
            row[step->output + step->n_keys + j] =
                reducer_finish(t->work, &step->reducers[j], state_of(step, entry, j));
        }
        row[AGG_POSITION] =
            step->kind == AGG_GROUP ? (struct cell){CELL_LIST, step->n_keys, .items = entry.items} : cell_of_number(i);
        agg_table_add_row(next, row);
    }
}
