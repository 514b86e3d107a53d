#include "store/search/query/collect.h"

#include "store/search/hidden.h"
#include "store/search/query/match.h"

#define PAIR_NS 8u
#define WORD_NS 40u
#define POSTING_BYTE_NS 4u
#define SEEK_NS 500u
#define COLLECTED_BYTES_MAX ((size_t)32 * 1024 * 1024)
/* After this many rejected pairs, a search for the next term is cheaper than reading on. */
#define SKIP_AFTER 8u

/* The part of a clause's range that is still to be read from a tree of (term, id) pairs. */
struct span {
    const struct tree *tree;
    struct cursor cursor;
    uint64_t rank, end;
};

static void span_seek(struct span *s, struct iovec term, uint32_t id)
{
    s->rank = postings_seek(s->tree, term, id, &s->cursor) ? cursor_rank(&s->cursor) : s->end;
}

static void span_next(struct span *s)
{
    s->rank = cursor_next(&s->cursor) ? s->rank + 1 : s->end;
}

static void span_open(struct span *s, struct query *q, const struct clause *clause, const struct tree *tree)
{
    const bool resumes = q->plan.term.len > 0;

    s->tree = tree;
    s->end = postings_rank(tree, clause->high);
    span_seek(s, resumes ? buffer_bytes(&q->plan.term) : clause->low,
              resumes && !clause_is_word(clause) ? q->plan.id : 0);
}

/* Records in the plan where to continue. Returns true if nothing is left of the span. */
static bool span_close(struct query *q, const struct span *s, uint32_t id)
{
    q->plan.term.len = 0;
    q->plan.id = id;
    if (s->rank < s->end) {
        buffer_add(&q->plan.term, posting_term(&s->cursor));
    }
    return s->rank >= s->end;
}

/* Advances to the first pair at or after (`term`, `id`), which must come after the current pair. */
static void span_skip(struct query *q, struct span *s, struct iovec term, uint32_t id)
{
    for (unsigned n = 0; n < SKIP_AFTER && query_spend(q, PAIR_NS + term.iov_len / 16); n++) {
        span_next(s);
        if (s->rank >= s->end || term_compare(posting_term(&s->cursor), term) >= (id > 0)) {
            return;
        }
    }
    span_seek(s, term, id);
    (void)query_spend(q, SEEK_NS);
}

/* True if the current word matches. Otherwise moves on to the next one that may. */
static bool span_accepts(struct query *q, struct span *s, const struct clause *clause)
{
    const struct iovec term = posting_term(&s->cursor);
    struct analyzer_skip skip = {0};

    if (clause->kind == CLAUSE_FUZZY ? match_fuzzy(q, clause, term, &skip) : match_term(q, clause, term)) {
        return true;
    }
    if (skip.kept == 0) {
        (void)query_spend(q, PAIR_NS);
        span_next(s);
        return false;
    }
    q->word.len = 0;
    buffer_add(&q->word, arg_span(term.iov_base, 1 + skip.kept));
    if (skip.ending.iov_len > 0) {
        buffer_add(&q->word, skip.ending);
    }
    span_skip(q, s, skip.ending.iov_len > 0 ? buffer_bytes(&q->word) : term_successor(buffer_bytes(&q->word)), 0);
    return false;
}

static void give_up(struct clause *sink)
{
    id_set_fini(&sink->ids);
    sink->is_collected = false;
}

static void count_memory(struct query *q, struct clause *sink, size_t bytes_before)
{
    q->plan.bytes += sink->ids.bytes - bytes_before;
    if (q->plan.bytes > COLLECTED_BYTES_MAX) {
        q->plan.bytes -= sink->ids.bytes;
        give_up(sink);
    }
}

bool collect_pairs(struct query *q, struct clause *clause)
{
    const struct search_index_data *c = &q->index->content;
    struct id_set *ids = &clause->sink->ids;
    const size_t bytes = ids->bytes;
    struct iovec accepted = {0};
    struct span s;

    for (span_open(&s, q, clause, &c->terms); s.rank < s.end && query_goes_on(q);) {
        if (clause->kind > CLAUSE_RANGE && !arg_equal(posting_term(&s.cursor), accepted)) {
            if (!match_term(q, clause, posting_term(&s.cursor))) {
                span_skip(q, &s, posting_term(&s.cursor), UINT32_MAX);
                continue;
            }
            accepted = posting_term(&s.cursor);
        }
        const bool is_visible = !search_hides(q->store, c, posting_id(&s.cursor));
        if (is_visible) {
            (void)id_set_put(ids, posting_id(&s.cursor), true);
        }
        (void)query_spend(q, is_visible ? PAIR_NS : 0);
        span_next(&s);
    }
    count_memory(q, clause->sink, bytes);
    s.rank = clause->sink->is_collected ? s.rank : s.end;
    return span_close(q, &s, s.rank < s.end ? posting_id(&s.cursor) : 0);
}

/* Returns the id from which to continue, or 0 if the list has ended. */
static uint32_t read_list(struct query *q, struct id_set *ids, const struct word_list *list, uint32_t from)
{
    struct word_reader r;

    for (bool more = word_list_seek(list, from, &r); more; more = word_list_advance(list, from, &r)) {
        (void)query_spend(q, WORD_NS + POSTING_BYTE_NS * (uint64_t)(r.end - r.at));
        while (word_reader_next(&r)) {
            struct id_page *page = id_set_put(ids, r.posting.id, true);
            if (ids->has_counts && r.posting.id >= from) {
                uint8_t *count = &page->counts[r.posting.id % ID_PAGE_IDS];
                *count = (uint8_t)(*count + r.posting.count < UINT8_MAX ? *count + r.posting.count : UINT8_MAX);
            }
        }
        from = r.posting.id + 1;
        if (!query_goes_on(q)) {
            return from;
        }
    }
    return 0;
}

bool collect_words(struct query *q, struct clause *clause, uint64_t postings_max)
{
    const struct dictionary *d = &q->index->content.texts.dictionary;
    const size_t bytes = clause->ids.bytes;
    struct span s;

    span_open(&s, q, clause, &d->terms);
    uint32_t from = s.rank < s.end && arg_equal(posting_term(&s.cursor), buffer_bytes(&q->plan.term)) ? q->plan.id : 0;
    while (s.rank < s.end && query_goes_on(q)) {
        if (!span_accepts(q, &s, clause)) {
            continue;
        }
        const struct dictionary_entry word = dictionary_entry(d, posting_id(&s.cursor));
        clause->estimate += from == 0 ? word.n_documents : 0;
        if (clause->estimate > postings_max) {
            give_up(clause);
        }
        from = query_spend(q, WORD_NS) && clause->is_collected ? read_list(q, &clause->ids, &word.list, from) : 0;
        if (from == 0) {
            span_next(&s);
        }
    }
    count_memory(q, clause, bytes);
    return span_close(q, &s, from);
}
