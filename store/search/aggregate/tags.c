/* FT.TAGVALS. A partial result is an array of the tags that a group's visible documents have. */
#include "store/search/aggregate/aggregate.h"
#include "store/search/hidden.h"
#include "store/search_shared.h"

#define SEEK_NS 500u

void agg_list_tags(struct query *q, struct iovec field_name, bool is_alone, struct reply_record *to)
{
    const struct search_field *field = search_definition_field(&q->index->definition, field_name);
    const struct search_index_data *c = &q->index->content;
    struct cursor cursor;
    size_t n = 0;

    if (field == NULL || field->type != SEARCH_TAG) {
        search_fail(&q->error, field == NULL ? "No such field" : "Not a tag field");
        return;
    }
    const uint8_t head = term_head(field->number, TERM_VALUE);
    q->budget_ns = QUERY_REPLY_BUDGETS * query_budget_ns(q->store);
    to->reply.ops->open(&to->reply);
    for (bool more = postings_seek(&c->terms, term_span(&head, 1), 0, &cursor);
         more && term_head_of(posting_term(&cursor)) == head;) {
        const struct iovec term = posting_term(&cursor);
        if (!id_set_has(&c->live, posting_id(&cursor)) || search_hides(q->store, c, posting_id(&cursor))) {
            more = query_spend(q, 10) && cursor_next(&cursor);
            continue;
        }
        part_put_text(&to->reply, term_value(term));
        n++;
        more = query_spend(q, SEEK_NS + term.iov_len) && postings_seek(&c->terms, term, ID_NONE, &cursor);
    }
    to->reply.ops->close(&to->reply, is_alone ? STORE_SET : STORE_ARRAY, n);
}

void store_search_merge_tags(const struct reply_reader *parts, unsigned n, struct store_reply *to)
{
    struct search_error error = {{0}};
    struct agg_work work = {.budget_ns = AGG_MERGE_BUDGET_NS, .error = &error};
    struct cell tags = {0};

    for (unsigned i = 0; i < n; i++) {
        struct part_reader part = {.reader = parts[i]};
        for (size_t left = part_take(&part, REPLY_ARRAY, REPLY_ARRAY).n; part_check(&part, &error) && left > 0;
             left--) {
            const struct iovec tag = part_take_text(&part);
            (void)agg_spend(&work, 60 + tag.iov_len);
            cell_append(&work, &work.scratch, &tags, cell_of_text(tag));
        }
    }
    cells_sort_values(&work, &tags, true);
    if (search_ok(&error)) {
        to->ops->aggregate(to, STORE_SET, tags.len);
        for (uint32_t i = 0; i < tags.len; i++) {
            part_put_text(to, cell_text(tags.items[i]));
        }
    } else {
        to->ops->error(to, error.text, strlen(error.text));
    }
    agg_pool_clear(&work.scratch);
}
