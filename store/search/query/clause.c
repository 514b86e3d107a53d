#include "store/search/query/clause.h"

#include "store/search/query/wildcard.h"

/* The cost of a clause, including the two searches of its plan. */
#define CLAUSE_NS 500u
/* The weight of other words with the same stem, so that the word as it was written ranks first. */
#define OTHER_FORMS_WEIGHT 0.5

static struct clause *clause_new(struct query *q, enum clause_kind kind, const struct search_field *field)
{
    struct clause *clause = arena_alloc(&q->arena, sizeof *clause);
    clause->kind = kind;
    clause->field = field;
    clause->weight = 1;
    if (++q->n_clauses > QUERY_CLAUSES_MAX) {
        search_fail(&q->error, "ERR the query has too many terms: split it, or name the fields to search");
    }
    (void)query_spend(q, CLAUSE_NS);
    return clause;
}

struct clause *clause_all(struct query *q)
{
    return clause_new(q, CLAUSE_ALL, NULL);
}

struct clause *clause_not(struct query *q, struct clause *operand)
{
    if (operand == NULL) {
        return NULL;
    }
    operand->parent = clause_new(q, CLAUSE_NOT, NULL);
    operand->parent->left = operand;
    return operand->parent;
}

struct clause *clause_join(struct query *q, enum clause_kind kind, struct clause *left, struct clause *right)
{
    if (left == NULL || right == NULL) {
        return left != NULL ? left : right;
    }
    struct clause *clause = clause_new(q, kind, NULL);
    clause->left = left;
    clause->right = right;
    clause->has_score = left->has_score || right->has_score;
    left->parent = right->parent = clause;
    return clause;
}

/* --- Strings ------------------------------------------------------------------------------------------------------ */

/* Builds a term in the query's arena. A zero byte follows the term, and is not counted in its length. */
static struct iovec make_term(struct query *q, uint8_t head, struct iovec value)
{
    uint8_t *bytes = arena_alloc(&q->arena, value.iov_len + 2);
    bytes[0] = head;
    memcpy(bytes + 1, value.iov_base, value.iov_len);
    (void)query_spend(q, value.iov_len);
    return (struct iovec){bytes, value.iov_len + 1};
}

static struct clause *string_clause(struct query *q, const struct search_field *field, enum term_kind kind,
                                    const struct clause_string *s)
{
    struct clause *clause = clause_new(q, s->kind, field);
    clause->low = make_term(q, term_head(field->number, kind), s->text);
    clause->pattern = term_value(clause->low);
    clause->radius = s->edits;
    if (s->kind > CLAUSE_RANGE) {
        clause->low.iov_len = 1 + (s->kind == CLAUSE_WILDCARD ? wildcard_prefix_bytes(s->text) : 0);
    }
    clause->high = s->kind == CLAUSE_TERM ? arg_span(clause->low.iov_base, clause->low.iov_len + 1)
                                          : term_successor(arena_copy(&q->arena, clause->low));
    clause->has_score = field->type == SEARCH_TEXT && s->text.iov_len > 0;
    return clause;
}

static struct clause *term_clause(struct query *q, const struct search_field *field, enum term_kind kind,
                                  struct iovec text)
{
    return string_clause(q, field, kind, &(struct clause_string){.kind = CLAUSE_TERM, .text = text});
}

struct clause *clause_tag(struct query *q, const struct search_field *field, const struct clause_string *tag)
{
    if (tag->text.iov_len == 0 && (field->flags & SEARCH_INDEXEMPTY) == 0) {
        search_fail(&q->error, "ERR Use `INDEXEMPTY` in field creation to search `%.*s` for empty strings",
                    SEARCH_QUOTED(field->name));
    }
    return string_clause(q, field, TERM_VALUE, tag);
}

struct clause *clause_missing(struct query *q, const struct search_field *field)
{
    if ((field->flags & SEARCH_INDEXMISSING) == 0) {
        search_fail(&q->error, "ERR the field `%.*s` needs INDEXMISSING for ismissing()", SEARCH_QUOTED(field->name));
    }
    return term_clause(q, field, TERM_STEM, arg_of(""));
}

/* Removes the lowest TEXT field from `fields` and returns it, or NULL if there is none or the query has failed. */
static const struct search_field *next_text_field(const struct query *q, uint64_t *fields)
{
    const struct search_definition *d = &q->index->definition;
    while (*fields != 0 && (unsigned)__builtin_ctzll(*fields) < d->n_fields && search_ok(&q->error)) {
        const struct search_field *field = &d->fields[__builtin_ctzll(*fields)];
        *fields &= *fields - 1;
        if (field->type == SEARCH_TEXT) {
            return field;
        }
    }
    return NULL;
}

static struct clause *as_query_term(struct clause *clause)
{
    if (clause != NULL) {
        clause->is_query_term = clause->has_score;
    }
    return clause;
}

/* Returns the clause for a word or a stem in these fields, or NULL if there is no such field. */
static struct clause *in_fields(struct query *q, uint64_t fields, enum term_kind kind, const struct clause_string *word)
{
    struct clause *any = NULL;

    for (const struct search_field *field; (field = next_text_field(q, &fields)) != NULL;) {
        struct clause *leaf = kind == TERM_VALUE ? clause_tag(q, field, word) : string_clause(q, field, kind, word);
        leaf->query_word = q->n_query_words;
        any = clause_join(q, CLAUSE_OR, any, leaf);
    }
    return as_query_term(any);
}

/* Returns a clause for the words that have the same stem as `word`, and for the stem itself. */
static struct clause *other_forms(struct query *q, uint64_t fields, struct iovec word)
{
    const struct analyzer *analyzer = &q->index->analyzer;
    const struct clause_string stem = {.kind = CLAUSE_TERM,
                                       .text = arena_copy(&q->arena, analyzer_stem(analyzer, word))};

    fields &= ~analyzer->unstemmed_fields;
    struct clause *forms = in_fields(q, fields, TERM_STEM, &stem);
    if (!arg_equal(stem.text, word)) {
        forms = clause_join(q, CLAUSE_OR, forms, in_fields(q, fields, TERM_VALUE, &stem));
    }
    if (forms != NULL) {
        forms->weight = OTHER_FORMS_WEIGHT;
    }
    return forms;
}

struct clause *clause_word(struct query *q, uint64_t fields, const struct clause_string *word)
{
    if (word->kind == CLAUSE_TERM && analyzer_is_stop_word(&q->index->analyzer, word->text)) {
        return NULL;
    }
    q->n_query_words++;
    struct clause *any = in_fields(q, fields, TERM_VALUE, word);
    if (word->kind == CLAUSE_TERM && !q->is_verbatim && word->text.iov_len > 0) {
        any = clause_join(q, CLAUSE_OR, any, other_forms(q, fields, word->text));
    }
    return any != NULL ? any : clause_not(q, clause_all(q));
}

static bool next_part(struct query *q, const struct clause_phrase *phrase, struct iovec *rest)
{
    return phrase->has_stop_words ? analyzer_next_any(rest, &q->word)
                                  : analyzer_next(&q->index->analyzer, rest, &q->word);
}

static struct clause *word_order(struct query *q, const struct search_field *field, const struct clause_phrase *phrase,
                                 unsigned n)
{
    struct clause *order = clause_new(q, CLAUSE_PHRASE, field);
    struct iovec rest = phrase->text;

    order->has_stop_words = phrase->has_stop_words;
    order->parts = arena_alloc(&q->arena, n * sizeof *order->parts);
    for (; order->n_parts < n && next_part(q, phrase, &rest); order->n_parts++) {
        order->parts[order->n_parts].term = make_term(q, term_head(field->number, TERM_VALUE), buffer_bytes(&q->word));
    }
    order->parts[0].has_star_before = phrase->has_star_before;
    order->parts[n - 1].has_star_after = phrase->has_star_after;
    return order;
}

/* The AND of the phrase's whole words. Affixes are left out: they may be part of a stop word, which has no postings. */
static struct clause *whole_words(struct query *q, const struct search_field *field, const struct clause_phrase *phrase)
{
    const size_t skipped = phrase->has_star_before ? analyzer_word_bytes(phrase->text) : 0;
    struct iovec rest = arg_span((const char *)phrase->text.iov_base + skipped, phrase->text.iov_len - skipped);
    struct clause *all = NULL;

    while (search_ok(&q->error) && analyzer_next(&q->index->analyzer, &rest, &q->word) &&
           (rest.iov_len > 0 || !phrase->has_star_after)) {
        all = clause_join(q, CLAUSE_AND, all, as_query_term(term_clause(q, field, TERM_VALUE, buffer_bytes(&q->word))));
    }
    return all;
}

struct clause *clause_phrase(struct query *q, uint64_t fields, const struct clause_phrase *phrase)
{
    struct clause *any = NULL;
    unsigned n = 0;

    (void)query_spend(q, 20 * phrase->text.iov_len);
    for (struct iovec rest = phrase->text; search_ok(&q->error) && next_part(q, phrase, &rest);) {
        n++;
    }
    if (n == 0) {
        return NULL;
    }
    for (const struct search_field *field;
         (field = next_text_field(q, &fields)) != NULL && query_spend(q, 20 * phrase->text.iov_len);) {
        struct clause *all = whole_words(q, field, phrase);
        if ((field->flags & SEARCH_NOINDEX) == 0 &&
            (phrase->has_stop_words || (all != NULL && all->kind == CLAUSE_AND))) {
            all = clause_join(q, CLAUSE_AND, all, word_order(q, field, phrase, n));
        }
        any = clause_join(q, CLAUSE_OR, any, all);
    }
    return any != NULL ? any : clause_not(q, clause_all(q));
}

/* --- Numbers ------------------------------------------------------------------------------------------------------ */

static struct iovec number_term(struct query *q, const struct search_field *field, uint64_t rank)
{
    uint8_t bytes[TERM_NUMBER_BYTES];
    term_store(bytes, rank);
    return make_term(q, term_head(field->number, TERM_VALUE), arg_span(bytes, sizeof bytes));
}

struct clause *clause_numbers(struct query *q, const struct search_field *field, uint64_t low, uint64_t high)
{
    struct clause *clause = clause_new(q, high == low + 1 ? CLAUSE_TERM : CLAUSE_RANGE, field);
    clause->low = number_term(q, field, low);
    clause->high = number_term(q, field, high > low ? high : low);
    return clause;
}

/* Points sort by latitude, so the circle lies in one range of terms. */
struct clause *clause_circle(struct query *q, const struct search_field *field, struct geo_point centre, double metres)
{
    const double reach = earth_degrees(metres / EARTH_RADIUS_M) + 1e-9;
    struct clause *clause =
        clause_numbers(q, field, term_rank(centre.latitude - reach), term_rank(centre.latitude + reach));
    clause->kind = CLAUSE_GEO;
    clause->centre = centre;
    clause->radius = metres;
    return clause;
}

struct clause *clause_vector(struct query *q, const struct search_field *field, struct iovec blob, double radius)
{
    enum { LINE_BYTES = 64 };
    struct clause *clause = clause_new(q, CLAUSE_VECTOR, field);
    uint8_t *block = arena_alloc(&q->arena, distance_stride(field) * sizeof(float) + LINE_BYTES);
    float *vector = (void *)(block + -(uintptr_t)block % LINE_BYTES);

    if (!components_read(field->component, blob, vector, field->dimensions)) {
        search_fail(&q->error, "ERR the query vector has %zu bytes, but the field `%.*s` needs %u %s values",
                    blob.iov_len, SEARCH_QUOTED(field->name), field->dimensions,
                    component_type_names[field->component]);
    } else if (!distance_prepare(field, vector)) {
        search_fail(&q->error, "ERR the query vector contains NaN or infinity, or a value beyond the range of FLOAT32");
    }
    (void)query_spend(q, blob.iov_len);
    clause->vector = vector;
    clause->kernel = distance_kernel_at(field->metric, 0);
    clause->radius = radius;
    return clause;
}
