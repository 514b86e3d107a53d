#include "store/search/query/match.h"

#include <math.h>

#include "base/levels.h"
#include "store/search/query/phrase.h"
#include "store/search/query/wildcard.h"

/* Uses the C library's math except for points near the border, where its rounding could differ between replicas. */
static bool is_in_circle(struct query *q, const struct clause *clause, const uint8_t *value)
{
    const struct geo_point a = clause->centre;
    const struct geo_point b = {term_unrank(term_load(value + TERM_NUMBER_BYTES)), term_unrank(term_load(value))};
    const double u = sin(earth_radians(b.latitude - a.latitude) / 2),
                 v = sin(earth_radians(b.longitude - a.longitude) / 2);
    const double half_chord = sqrt(u * u + cos(earth_radians(a.latitude)) * cos(earth_radians(b.latitude)) * v * v);
    const double border = sin(fmin(clause->radius / EARTH_RADIUS_M, M_PI) / 2);

    if (fabs(half_chord - border) > 1e-12) {
        return half_chord < border;
    }
    return query_spend(q, 2000) && earth_distance(LEVEL_DOCUMENTS, a, b) <= clause->radius;
}

static bool contains(struct iovec text, struct iovec part)
{
    return memmem(text.iov_base, text.iov_len, part.iov_base, part.iov_len) != NULL;
}

bool match_fuzzy(struct query *q, const struct clause *clause, struct iovec term, struct analyzer_skip *skip)
{
    const size_t len = clause->pattern.iov_len;
    const bool is_near = analyzer_is_near(clause->pattern, term_value(term), (unsigned)clause->radius, skip);

    return query_spend(q, 60 + len * len) && is_near;
}

uint32_t match_resolve(const struct query *q, struct word_ref *ref, struct iovec term)
{
    const struct dictionary *d = &q->index->content.texts.dictionary;

    if (ref->version != d->version) {
        *ref = (struct word_ref){d->version, dictionary_find(d, term)};
    }
    return ref->value;
}

bool match_term(struct query *q, const struct clause *clause, struct iovec term)
{
    const struct iovec value = term_value(term), pattern = clause->pattern;
    const size_t len = pattern.iov_len;

    switch (clause->kind) {
    case CLAUSE_SUFFIX:
        return query_spend(q, 10 + len / 16) && value.iov_len >= len &&
               arg_equal(arg_span((const char *)value.iov_base + value.iov_len - len, len), pattern);
    case CLAUSE_INFIX:
        return query_spend(q, 30 + value.iov_len) && contains(value, pattern);
    case CLAUSE_WILDCARD:
        return wildcard_matches(q, clause, value);
    case CLAUSE_FUZZY:
        return match_fuzzy(q, clause, term, &(struct analyzer_skip){0});
    case CLAUSE_GEO:
        return query_spend(q, 80) && is_in_circle(q, clause, value.iov_base);
    default:
        return true;
    }
}

bool match_distance(struct query *q, const struct clause *clause, uint32_t id, uint32_t ahead_id, float *distance)
{
    const struct iovec *column = q->index->content.vectors[clause->field->number];
    const float *vectors = column[id].iov_base;
    const float *ahead = column[ahead_id].iov_len > 0 ? column[ahead_id].iov_base : vectors;
    const size_t stride = distance_stride(clause->field), n = column[id].iov_len / sizeof(float);
    float nearest = INFINITY;

    for (size_t at = 0; at < n; at += stride) {
        const float one = clause->kernel(clause->vector, vectors + at, stride, ahead);
        nearest = one < nearest ? one : nearest;
    }
    *distance = nearest;
    return query_spend(q, distance_ns(n)) && n > 0;
}

static bool match_record(struct query *q, const struct clause *clause, const struct search_record *record)
{
    (void)query_spend(q, record->n_terms < 16 ? 40 : 150);
    for (uint32_t i = search_record_rank(record, clause->low); i < record->n_terms && query_spend(q, 10); i++) {
        const struct iovec term = search_record_term(record, i);
        if (term_compare(term, clause->high) >= 0) {
            return false;
        }
        if (match_term(q, clause, term)) {
            return true;
        }
    }
    return false;
}

/* True if a token, which is no stop word, has the clause's stem. */
static bool has_stem(struct query *q, struct clause *clause, struct token token)
{
    const struct analyzer *analyzer = &q->index->analyzer;

    if (token.number != 0) {
        const uint32_t stem = dictionary_word(&q->index->content.texts.dictionary, token.number)->stem;
        return stem != 0 && stem == match_resolve(q, &clause->word, clause->low);
    }
    const struct iovec word = term_value(token.spelling);
    return term_field(token.spelling) == clause->field->number && !arg_equal(word, clause->pattern) &&
           query_spend(q, 400) && arg_equal(analyzer_stem(analyzer, word), clause->pattern);
}

static bool match_token(struct query *q, struct clause *clause, struct token token)
{
    if (term_kind_of(clause->low) == TERM_STEM) {
        return has_stem(q, clause, token);
    }
    if (clause->kind == CLAUSE_TERM && token.number != 0) {
        return token.number == match_resolve(q, &clause->word, clause->low);
    }
    const struct iovec term = token_term(&q->index->content.texts.dictionary, token);
    return query_spend(q, 25) && term_compare(term, clause->low) >= 0 && term_compare(term, clause->high) < 0 &&
           match_term(q, clause, term);
}

uint32_t match_tokens(struct query *q, struct clause *clause, uint32_t id, uint32_t *marks)
{
    const struct text text = texts_of(&q->index->content.texts, id);
    uint32_t count = 0, position = 0;

    for (const uint8_t *at = text.tokens; at < text.tokens + text.len && query_spend(q, 5);) {
        const struct token token = token_take(&at);
        if (token.is_stop || (token.number == 0 && token.spelling.iov_len == 0)) {
            continue;
        }
        const bool matches = match_token(q, clause, token);
        if (matches && marks != NULL) {
            marks[position] = clause->query_word;
        }
        count += matches;
        position++;
    }
    return count;
}

uint32_t match_leaf(struct query *q, struct clause *clause, uint32_t id, uint32_t ahead_id)
{
    float distance;

    switch (clause->kind) {
    case CLAUSE_ALL:
        return 1;
    case CLAUSE_PHRASE:
        return phrase_matches(q, clause, id);
    case CLAUSE_VECTOR:
        return match_distance(q, clause, id, ahead_id, &distance) && (double)distance <= clause->radius;
    default:
        return clause_is_word(clause) ? match_tokens(q, clause, id, NULL)
                                      : match_record(q, clause, q->index->content.records[id]);
    }
}

void match_prefetch(const struct query *q, const struct clause *clause, uint32_t id)
{
    const struct search_index_data *c = &q->index->content;

    if (clause->kind == CLAUSE_PHRASE || clause_is_word(clause)) {
        __builtin_prefetch(c->texts.blocks[id]);
        __builtin_prefetch((const void *)((uintptr_t)c->texts.blocks[id] + 31));
    } else if (clause->kind != CLAUSE_VECTOR) {
        __builtin_prefetch(c->records[id]);
        __builtin_prefetch((const void *)((uintptr_t)c->records[id] + 64));
    }
}
