#include "store/search/aggregate/reducer.h"

#include <math.h>

#include "store/search/aggregate/lookup.h"

/* The largest input of SUM and AVG. No sum of these overflows, which would make the result depend on their order. */
#define TERM_MAX 1e290

/* Indexes of the cells in a reducer's state. FIRST_VALUE uses the second enum. */
enum { VALUES, COUNT, LOOKUP };
enum { FIRST_VALUE, FIRST_BY, FIRST_POSITION };

const char *const reducer_names[] = {
    "SUM",    "AVG", "MIN", "MAX", "STDDEV", "QUANTILE", "COUNT", "FIRST_VALUE", "COUNT_DISTINCT", "COUNT_DISTINCTISH",
    "TOLIST", NULL};

/* --- Exact sums --------------------------------------------------------------------------------------------------- */

/* Returns what `a + b` loses by rounding. */
static double rounding_error(double a, double b)
{
    const double sum = a + b, b_rounded = sum - a;
    return (a - (sum - b_rounded)) + (b - b_rounded);
}

/* Adds a term exactly. A sum is a list of doubles whose bits don't overlap, the smallest first, or else a single double
 * that is not finite. */
static void sum_add(struct agg_work *w, struct agg_pool *pool, struct cell *sum, double term)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < sum->len; i++) {
        const double error = rounding_error(term, sum->items[i].number);
        term += sum->items[i].number;
        if (error != 0 && isfinite(term)) {
            sum->items[n++].number = error;
        }
    }
    (void)agg_spend(w, 5 * (uint64_t)sum->len);
    sum->len = n;
    cell_append(w, pool, sum, cell_of_number(term));
}

/* Rounds a sum to the nearest double. If its larger parts lie halfway between two doubles, the smaller parts decide. */
static double sum_round(struct cell sum)
{
    double total = 0, error = 0;
    uint32_t left = sum.len;

    for (; left > 0 && error == 0; left--) {
        error = rounding_error(total, sum.items[left - 1].number);
        total += sum.items[left - 1].number;
    }
    const bool is_beyond_half =
        left > 0 && (error < 0) == (sum.items[left - 1].number < 0) && rounding_error(total, 2 * error) == 0;
    return is_beyond_half ? total + 2 * error : total;
}

/* --- States ------------------------------------------------------------------------------------------------------- */

void reducer_seed(struct agg_work *w, const struct reducer *r, const struct cell *row, struct cell *state)
{
    const struct cell value = row[r->column];
    double number;

    memset(state, 0, REDUCER_CELLS * sizeof *state);
    if (r->kind == REDUCER_COUNT) {
        state[COUNT] = cell_of_number(1);
    } else if (r->kind == REDUCER_FIRST_VALUE) {
        state[FIRST_VALUE] = value;
        state[FIRST_BY] = row[r->by];
        state[FIRST_POSITION] = row[AGG_POSITION];
    } else if (value.kind == CELL_LIST && r->kind != REDUCER_TOLIST) {
        search_fail(w->error, "ERR %s of a list is not supported: group by the list first", reducer_names[r->kind]);
    } else if (r->kind >= REDUCER_COUNT_DISTINCT) {
        state[VALUES] = value;
    } else if (cell_to_number(w, value, &number)) {
        if (r->kind <= REDUCER_AVG && isfinite(number) && fabs(number) > TERM_MAX) {
            search_fail(w->error, "ERR SUM and AVG take numbers up to %g", TERM_MAX);
        }
        state[VALUES] = cell_of_number(number);
        state[COUNT] = cell_of_number(1);
    }
}

static bool comes_first(struct agg_work *w, const struct reducer *r, const struct cell *a, const struct cell *b)
{
    if (a[FIRST_VALUE].kind == CELL_MISSING || b[FIRST_VALUE].kind == CELL_MISSING) {
        return a[FIRST_VALUE].kind != CELL_MISSING;
    }
    const int order = cell_order(w, a[FIRST_BY], b[FIRST_BY], r->is_descending);
    return (order != 0 ? order : cell_compare(w, a[FIRST_POSITION], b[FIRST_POSITION])) < 0;
}

static void add_distinct(struct agg_work *w, struct agg_pool *pool, struct cell *state, struct cell value)
{
    const struct agg_keyed_list values = {pool, &state[LOOKUP].lookup, state[VALUES], 1};

    if (agg_lookup_find(w, &values, value) == values.list.len) {
        cell_append(w, pool, &state[VALUES], cell_copy(w, pool, value));
    }
}

static void add_number(struct agg_work *w, struct agg_pool *pool, enum reducer_kind kind, struct cell *list,
                       double number)
{
    if (kind <= REDUCER_AVG) {
        sum_add(w, pool, list, number);
    } else if (kind <= REDUCER_MAX && list->len > 0) {
        list->items[0].number = (kind == REDUCER_MIN ? fmin : fmax)(list->items[0].number, number);
    } else {
        cell_append(w, pool, list, cell_of_number(number));
    }
}

void reducer_merge(struct agg_work *w, struct agg_pool *pool, const struct reducer *r, struct cell *state,
                   const struct cell *other)
{
    if (r->kind == REDUCER_FIRST_VALUE) {
        const bool replaces = comes_first(w, r, other, state);
        for (unsigned i = 0; replaces && i < REDUCER_CELLS; i++) {
            state[i] = cell_copy(w, pool, other[i]);
        }
        return;
    }
    if (r->kind < REDUCER_COUNT_DISTINCT && other[COUNT].kind == CELL_NUMBER) {
        state[COUNT] = cell_of_number(state[COUNT].number + other[COUNT].number);
    }
    for (uint32_t i = 0; i < cell_count(other[VALUES]) && agg_spend(w, 10); i++) {
        const struct cell value = cell_item(other[VALUES], i);
        if (r->kind >= REDUCER_COUNT_DISTINCT && value.kind > CELL_NULL) {
            add_distinct(w, pool, state, value);
        } else if (value.kind == CELL_NUMBER) {
            add_number(w, pool, r->kind, &state[VALUES], value.number);
        }
    }
}

/* The sample standard deviation. */
static double deviation(struct cell sorted)
{
    double sum = 0, squares = 0;

    for (uint32_t i = 0; i < sorted.len; i++) {
        sum += sorted.items[i].number;
    }
    for (uint32_t i = 0; i < sorted.len; i++) {
        const double distance = sorted.items[i].number - sum / sorted.len;
        squares += distance * distance;
    }
    return sorted.len > 1 ? sqrt(squares / (sorted.len - 1)) : 0;
}

struct cell reducer_finish(struct agg_work *w, const struct reducer *r, struct cell *state)
{
    struct cell *values = &state[VALUES];

    if (r->kind == REDUCER_FIRST_VALUE) {
        return state[FIRST_VALUE].kind != CELL_MISSING ? state[FIRST_VALUE] : (struct cell){.kind = CELL_NULL};
    }
    if (r->kind <= REDUCER_AVG) {
        return cell_of_number(sum_round(*values) / (r->kind == REDUCER_AVG ? fmax(state[COUNT].number, 1) : 1));
    }
    values->kind = CELL_LIST;
    if (r->kind == REDUCER_COUNT_DISTINCT || r->kind == REDUCER_COUNT_DISTINCTISH) {
        return cell_of_number(values->len);
    }
    cells_sort_values(w, values, false);
    switch (r->kind) {
    case REDUCER_COUNT:
        return state[COUNT];
    case REDUCER_TOLIST:
        return *values;
    case REDUCER_STDDEV:
        return cell_of_number(deviation(*values));
    default: /* MIN and MAX have kept one value */
        return values->len > 0 ? values->items[(size_t)fmax(ceil(r->quantile * values->len), 1) - 1]
                               : cell_of_number(0);
    }
}
