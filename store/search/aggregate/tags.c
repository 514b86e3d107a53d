/* FT.TAGVALS. A partial result is a sorted array of the tags that a group's visible documents have. */
#include "store/search/aggregate/aggregate.h"
#include "store/search/hidden.h"
#include "store/search_shared.h"

#define SEEK_NS 500u
#define TAG_NS 60u
#define COMPARE_NS 15u

void agg_list_tags(struct query *q, struct iovec field_name, bool is_alone, struct reply_record *to)
{
    const struct search_field *field = search_definition_field(&q->index->definition, field_name);
    const struct search_index_data *c = &q->index->content;
    struct agg_work work = {.query = q, .error = &q->error};
    struct cursor cursor;
    size_t n = 0;

    if (field == NULL || field->type != SEARCH_TAG) {
        search_fail(&q->error, field == NULL ? "No such field" : "Not a tag field");
        return;
    }
    const uint8_t head = term_head(field->number, TERM_VALUE);
    q->budget_ns = QUERY_REPLY_BUDGETS * query_budget_ns(q->store);
    to->reply.ops->open(&to->reply);
    for (bool more = postings_seek(&c->terms, arg_span(&head, 1), 0, &cursor);
         more && term_head_of(posting_term(&cursor)) == head;) {
        const struct iovec term = posting_term(&cursor);
        if (!id_set_has(&c->live, posting_id(&cursor)) || search_hides(q->store, c, posting_id(&cursor))) {
            more = query_spend(q, 10) && cursor_next(&cursor);
            continue;
        }
        part_put_text(&to->reply, term_value(term));
        n++;
        more = agg_spend_on_output(&work, TAG_NS + term.iov_len, term.iov_len) && cursor_next(&cursor);
        if (more && arg_equal(posting_term(&cursor), term)) { /* skip the tag's other documents */
            more = query_spend(q, SEEK_NS) && postings_seek(&c->terms, term, ID_NONE, &cursor);
        }
    }
    to->reply.ops->close(&to->reply, is_alone ? STORE_SET : STORE_ARRAY, n);
}

/* The next tag of a partial result. Each of those is sorted, so merging needs no other memory. */
struct head {
    struct part_reader part;
    size_t left; /* the number of tags left, including `tag` */
    struct iovec tag;
};

static void advance(struct agg_work *w, struct head *head)
{
    if (--head->left > 0) {
        head->tag = part_take_text(&head->part);
    }
    (void)part_check(&head->part, w->error);
}

/* Returns the head with the lowest tag, or NULL if all partial results have ended. */
static struct head *lowest(struct agg_work *w, struct head *heads, unsigned n)
{
    struct head *found = NULL;

    for (struct head *h = heads; h < heads + n && agg_spend(w, COMPARE_NS + h->tag.iov_len / 8); h++) {
        found = h->left > 0 && (found == NULL || term_compare(h->tag, found->tag) < 0) ? h : found;
    }
    return search_ok(w->error) ? found : NULL;
}

/* Returns the number of distinct tags. Writes them unless `to` is NULL. */
static size_t merge_tags(struct agg_work *w, struct store_reply *to)
{
    const unsigned n_parts = w->merge->n_parts;
    struct head *heads = agg_alloc(w, &w->scratch, n_parts * sizeof *heads);
    struct iovec last = {0};
    size_t n = 0;

    for (unsigned i = 0; i < n_parts && search_ok(w->error); i++) {
        heads[i].part.reader = w->merge->parts[i];
        part_unpack(&heads[i].part);
        heads[i].left = 1 + part_take(&heads[i].part, REPLY_ARRAY, REPLY_ARRAY).n;
        advance(w, &heads[i]);
    }
    for (struct head *h; search_ok(w->error) && (h = lowest(w, heads, n_parts)) != NULL; advance(w, h)) {
        const bool is_new = n == 0 || !arg_equal(h->tag, last);
        if (is_new && to != NULL && agg_spend_on_output(w, TAG_NS + h->tag.iov_len / 2, h->tag.iov_len)) {
            part_put_text(to, h->tag);
        }
        n += is_new;
        last = h->tag;
    }
    return n;
}

/* The tags are counted first, since a length that is written afterwards would move the whole reply. */
bool store_search_merge_tags(struct store_search_merger *merge, struct store_reply *to)
{
    struct search_error error = {{0}};
    struct agg_work work = {.merge = merge, .error = &error};

    to->ops->aggregate(to, STORE_SET, merge_tags(&work, NULL));
    (void)merge_tags(&work, to);
    return agg_merge_end(merge, &work);
}
