#include "store/search/aggregate/columns.h"

unsigned agg_columns_find(const struct agg_columns *c, struct iovec name)
{
    for (unsigned i = c->first; i < c->n; i++) {
        if (arg_equal(c->at[i].name, name)) {
            return i;
        }
    }
    return 0;
}

unsigned agg_columns_add(struct agg_columns *c, struct agg_column column)
{
    const unsigned found = agg_columns_find(c, column.name);

    if (found != 0) {
        return found;
    }
    if (c->is_grouped && column.origin != AGG_COMPUTED) {
        search_fail(c->error, "Property `%.*s` not loaded nor in pipeline", SEARCH_QUOTED(column.name));
        return 0;
    }
    if (c->n == AGG_COLUMNS_MAX) {
        search_fail(c->error, "ERR an aggregation has at most %u properties", AGG_COLUMNS_MAX - AGG_FIRST_NAMED);
        return 0;
    }
    c->at[c->n] = column;
    return c->n++;
}

unsigned agg_columns_use(struct agg_columns *c, struct iovec name)
{
    return agg_columns_add(c, (struct agg_column){name, AGG_IMPLIED, name});
}
