/* Replies with the recorded rows of an aggregation, at once or page by page. */
#include "store/search/aggregate/pipeline.h"
#include "store/search/envelope.h"

/* A page is written without a pause, so it ends with the row that takes it above this size. */
#define PAGE_BYTES ((size_t)2 * 1024 * 1024)

struct store_search_paging store_search_paging_of(const struct iovec *argv, unsigned argc)
{
    struct search_error error = {{0}};
    struct agg_pipeline pipeline;
    unsigned i = 3;

    while (i < argc && !arg_is(argv[i], "WITHCURSOR")) {
        i++;
    }
    if (i >= argc) {
        return (struct store_search_paging){0};
    }
    /* Parse the whole pipeline, since the word that was found may be just a name or a parameter. */
    (void)agg_pipeline_init(&pipeline, argv, argc, &error);
    agg_pipeline_fini(&pipeline);
    return search_ok(&error) ? pipeline.paging : (struct store_search_paging){0};
}

struct store_search_rows store_search_rows_of(const struct reply_record *record)
{
    struct store_search_rows rows = {.reader = {record->data, record->len}};
    struct reply_element element;

    reply_next(&rows.reader, &element);
    rows.n = element.n - 1;
    reply_next(&rows.reader, &element);
    rows.total = (uint64_t)element.integer;
    return rows;
}

struct store_search_rows store_search_take_page(struct store_search_rows *rows, uint32_t count)
{
    struct store_search_rows page = {.reader = rows->reader, .total = rows->total};

    for (; page.n < count && rows->n > 0 && page.reader.left - rows->reader.left < PAGE_BYTES; page.n++, rows->n--) {
        reply_skip(&rows->reader);
    }
    return page;
}

static void write_cb(void *ctx, struct store_reply *to, int proto)
{
    struct store_search_rows page = *(const struct store_search_rows *)ctx;

    envelope_open(to, proto, page.total, page.n);
    for (size_t i = 0; i < page.n; i++) {
        envelope_open_row(to, proto);
        reply_play(&page.reader, to);
        envelope_put_empty_list(to, proto, "values");
    }
    envelope_close(to, proto, page.total);
}

void store_search_put_rows(struct store_search_rows rows, struct store_reply *to)
{
    store_reply_forms(to, (struct store_forms){write_cb, &rows});
}

void store_search_put_page(struct store_search_rows page, uint64_t cursor, struct store_reply *to)
{
    to->ops->aggregate(to, STORE_ARRAY, 2);
    store_search_put_rows(page, to);
    to->ops->integer(to, (int64_t)cursor);
}
