#include "store/search/index/draft.h"

#include <math.h>
#include <stdlib.h>
#include <xxhash.h>

#include "store/commands/number.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/search/distance.h"

#define KEPT_BYTES ((size_t)128 * 1024)
#define WORK_TERM 2048u

/* A term whose bytes follow those of the one before it. Its address is set when all terms are there. */
struct draft_term {
    struct iovec bytes;
    uint32_t count;
};

static size_t count_terms(const struct search_draft *d)
{
    return d->terms.len / sizeof(struct draft_term);
}

static bool fits(const struct search_draft *d)
{
    return d->read_bytes <= DRAFT_BYTES_MAX && d->n_occurrences <= DRAFT_TERMS_MAX;
}

static void add_term(struct search_draft *d, uint8_t head, struct iovec value, uint32_t count)
{
    const struct draft_term term = {.bytes.iov_len = 1 + value.iov_len, .count = count};
    buffer_add(&d->terms, term_span(&term, sizeof term));
    buffer_add(&d->bytes, term_span(&head, 1));
    buffer_add(&d->bytes, value);
    d->n_occurrences += count;
}

static void add_value(struct search_draft *d, const struct search_field *field, struct iovec value)
{
    if (value.iov_len > 0 || (field->flags & SEARCH_INDEXEMPTY) != 0) {
        add_term(d, term_head(field->number, TERM_VALUE), value, 1);
    }
}

/* --- One value. Each function returns false if the value has the wrong type --------------------------------------- */

static bool add_tags(struct search_draft *d, const struct search_field *field, struct search_source *s)
{
    const unsigned steps = (field->flags & SEARCH_CASESENSITIVE) != 0 ? 0 : ANALYZER_FOLD;
    if (s->kind != JSON_STRING && s->kind != JSON_BOOLEAN) {
        return false;
    }
    if (field->separator.iov_len == 0 || s->text.iov_len == 0) {
        add_value(d, field, analyzer_normalize(&d->word, s->text, steps));
        return true;
    }
    for (size_t at = 0; at <= s->text.iov_len && fits(d);) {
        const char *tag = (const char *)s->text.iov_base + at;
        const char *end = memchr(tag, *(const char *)field->separator.iov_base, s->text.iov_len - at);
        const size_t len = end != NULL ? (size_t)(end - tag) : s->text.iov_len - at;
        add_value(d, field, analyzer_normalize(&d->word, analyzer_trim(term_span(tag, len)), steps));
        at += len + 1;
    }
    return true;
}

static bool add_number(struct search_draft *d, const struct search_field *field, struct search_source *s)
{
    uint8_t bytes[TERM_NUMBER_BYTES];
    double number;
    if (!search_source_number(s, &number)) {
        return false;
    }
    term_store(bytes, term_rank(number));
    add_value(d, field, term_span(bytes, sizeof bytes));
    return true;
}

static bool add_words(struct search_draft *d, const struct search_field *field, struct search_source *s)
{
    if (s->kind != JSON_STRING) {
        return false;
    }
    if (s->text.iov_len == 0) {
        add_value(d, field, s->text);
    }
    for (struct iovec text = s->text; fits(d) && analyzer_next(d->analyzer, &text, &d->word); d->n_words++) {
        const struct iovec word = buffer_bytes(&d->word);
        const struct iovec stem = (field->flags & SEARCH_NOSTEM) != 0 ? word : analyzer_stem(d->analyzer, word);
        add_value(d, field, word);
        if (!arg_equal(stem, word)) {
            add_term(d, term_head(field->number, TERM_STEM), stem, 1);
        }
    }
    return true;
}

static bool add_point(struct search_draft *d, const struct search_field *field, struct search_source *s)
{
    const struct iovec text = analyzer_trim(s->text);
    const char *begin = text.iov_base;
    uint8_t bytes[2 * TERM_NUMBER_BYTES];
    double longitude, latitude;
    size_t len = 0;

    while (len < text.iov_len && begin[len] != ',' && begin[len] != ' ') {
        len++;
    }
    if (s->kind != JSON_STRING || len == text.iov_len || !number_parse_double(term_span(begin, len), &longitude) ||
        !number_parse_double(analyzer_trim(term_span(begin + len + 1, text.iov_len - len - 1)), &latitude) ||
        fabs(longitude) > 180 || fabs(latitude) > 90) {
        return false;
    }
    term_store(bytes, term_rank(latitude));
    term_store(bytes + TERM_NUMBER_BYTES, term_rank(longitude));
    add_value(d, field, term_span(bytes, sizeof bytes));
    return true;
}

static bool add_vector(struct search_draft *d, const struct search_field *field, struct search_source *s)
{
    const size_t bytes = distance_stride(field) * sizeof(float);
    float *vector = (void *)buffer_room(&d->floats, bytes);

    if (s->kind == JSON_NULL) {
        return true;
    }
    if (!s->is_json && s->text.iov_len == field->dimensions * sizeof(float)) {
        memcpy(vector, s->text.iov_base, s->text.iov_len);
    } else if (!s->is_json || !json_floats(&s->json, &s->node, vector, field->dimensions)) {
        return false;
    }
    d->floats.len += bytes;
    d->vectors[field->number].iov_len += bytes;
    return distance_prepare(field, vector);
}

/* --- One field ---------------------------------------------------------------------------------------------------- */

static bool add_values(struct search_draft *d, const struct search_field *field, struct search_source *s)
{
    static bool (*const add[])(struct search_draft *, const struct search_field *,
                               struct search_source *) = {[SEARCH_TAG] = add_tags,
                                                          [SEARCH_NUMERIC] = add_number,
                                                          [SEARCH_TEXT] = add_words,
                                                          [SEARCH_GEO] = add_point,
                                                          [SEARCH_VECTOR] = add_vector};
    const bool is_vector = field->type == SEARCH_VECTOR;

    if (!search_source_select(s, &field->location, !is_vector) && (field->flags & SEARCH_INDEXMISSING) != 0) {
        add_term(d, term_head(field->number, TERM_STEM), arg_of(""), 1);
    }
    while (fits(d) && search_source_next(s)) {
        d->read_bytes += is_vector ? distance_stride(field) * sizeof(float) : s->text.iov_len;
        if (fits(d) && !add[field->type](d, field, s)) {
            return false;
        }
    }
    return true;
}

static void copy_words(struct search_draft *d, const struct search_field *field, const struct search_record *old)
{
    const uint8_t words = term_head(field->number, TERM_VALUE), beyond = term_head(field->number, TERM_SORT);
    const uint32_t end = search_record_rank(old, term_span(&beyond, 1));

    for (uint32_t i = search_record_rank(old, term_span(&words, 1)); i < end; i++) {
        const struct iovec term = search_record_term(old, i);
        const uint32_t count = search_record_terms(old)[i].count;
        add_term(d, term_head_of(term), term_value(term), count);
        d->n_words += term_head_of(term) == words && term.iov_len > 1 ? count : 0;
    }
}

static bool add_text(struct search_draft *d, const struct search_field *field, struct search_source *s,
                     const struct search_record *old)
{
    uint8_t source[1 + TERM_NUMBER_BYTES] = {term_head(field->number, TERM_SOURCE)};
    uint64_t hash = d->seed + search_source_select(s, &field->location, true);
    size_t bytes = 0;

    while (search_source_next(s) && (bytes += s->text.iov_len) <= DRAFT_BYTES_MAX) {
        hash = XXH3_64bits_withSeed(s->text.iov_base, s->text.iov_len, hash + s->kind);
    }
    term_store(source + 1, hash);
    bool is_text = true;
    if (old != NULL && search_record_has(old, term_span(source, sizeof source))) {
        d->read_bytes += bytes;
        copy_words(d, field, old);
    } else {
        const uint64_t work_left = s->json.work_left;
        s->json.work_left = JSON_WORK_MAX; /* the second reading is free, so that no limit depends on `old` */
        is_text = add_values(d, field, s);
        s->json.work_left = work_left;
    }
    add_term(d, source[0], term_span(source + 1, TERM_NUMBER_BYTES), 1);
    return is_text;
}

static void add_field(struct search_draft *d, const struct search_field *field, struct search_source *s,
                      const struct search_record *old)
{
    const bool is_valid = (field->flags & SEARCH_NOINDEX) != 0 ||
                          (field->type == SEARCH_TEXT ? add_text(d, field, s, old) : add_values(d, field, s));

    if ((field->flags & SEARCH_SORTABLE) != 0 && search_source_sort_key(s, field, &d->word)) {
        add_term(d, term_head(field->number, TERM_SORT), buffer_bytes(&d->word), 1);
    }
    if (s->json.status == JSON_NO_MEMORY) {
        memory_exhausted(DRAFT_BYTES_MAX);
    }
    if (s->json.status != JSON_OK || !fits(d)) {
        search_fail(&d->failure, "Too much data to index at field `%.*s`", SEARCH_QUOTED(field->name));
    } else if (!is_valid) {
        search_fail(&d->failure, "Invalid %s value in field `%.*s`", search_type_names[field->type],
                    SEARCH_QUOTED(field->name));
    }
}

/* --- The record --------------------------------------------------------------------------------------------------- */

static int compare_terms(const void *a, const void *b)
{
    return term_compare(((const struct draft_term *)a)->bytes, ((const struct draft_term *)b)->bytes);
}

/* Sorts the terms, and joins equal ones. Returns how many are left. */
static uint32_t sort_terms(struct search_draft *d)
{
    struct draft_term *terms = (void *)d->terms.data;
    const size_t n = count_terms(d);
    bool is_sorted = true;
    uint32_t left = 0;

    for (size_t i = 0, at = 0; i < n; at += terms[i++].bytes.iov_len) {
        terms[i].bytes.iov_base = d->bytes.data + at;
        is_sorted = is_sorted && (i == 0 || compare_terms(&terms[i - 1], &terms[i]) <= 0);
    }
    if (!is_sorted) {
        qsort(terms, n, sizeof *terms, compare_terms);
    }
    for (size_t i = 0; i < n; i++) {
        if (left > 0 && arg_equal(terms[left - 1].bytes, terms[i].bytes)) {
            terms[left - 1].count += terms[i].count;
        } else {
            terms[left++] = terms[i];
        }
    }
    return left;
}

static void write_record(struct search_draft *d, struct iovec name, uint64_t due_ms)
{
    const bool has_failed = !search_ok(&d->failure);
    const uint32_t n = has_failed ? 0 : sort_terms(d);
    const struct draft_term *terms = (void *)d->terms.data;
    const size_t head = search_record_head_bytes(name.iov_len), begin = head + n * sizeof(struct search_record_term);
    const size_t most = begin + d->bytes.len + 8;
    uint8_t *block = memset(buffer_room(&d->block, most), 0, most);
    struct search_record *record = (void *)block;
    struct search_record_term *ends = (void *)(block + head);
    uint32_t end = 0;

    for (uint32_t i = 0; i < n; i++) {
        memcpy(block + begin + end, terms[i].bytes.iov_base, terms[i].bytes.iov_len);
        end += (uint32_t)terms[i].bytes.iov_len;
        ends[i] = (struct search_record_term){.end = end, .count = terms[i].count};
    }
    *record = (struct search_record){.due_ms = due_ms,
                                     .bytes = (uint32_t)((begin + end + 7) / 8 * 8),
                                     .n_terms = n,
                                     .n_words = has_failed ? 0 : d->n_words,
                                     .name_len = name.iov_len & INT32_MAX,
                                     .has_failed = has_failed};
    memcpy(record + 1, name.iov_base, name.iov_len);
    d->record = record;
    for (size_t i = 0, at = 0; i < d->definition->n_fields; at += d->vectors[i++].iov_len) {
        const size_t len = has_failed ? 0 : d->vectors[i].iov_len;
        d->vectors[i] = (struct iovec){len > 0 ? d->floats.data + at : NULL, len};
    }
}

bool search_draft_make(struct search_draft *d, const struct key *key, uint64_t time_ms, const struct search_record *old)
{
    const struct search_definition *definition = d->definition;
    struct search_source source = {0};

    d->work = 0;
    if (key_type(key) != definition->type || !search_source_open(&source, key, time_ms)) {
        return false;
    }
    d->terms.len = d->bytes.len = d->floats.len = d->read_bytes = 0;
    d->n_words = d->n_occurrences = 0;
    d->failure.text[0] = '\0';
    for (unsigned i = 0; i < definition->n_fields && search_ok(&d->failure); i++) {
        d->vectors[i].iov_len = 0;
        add_field(d, &definition->fields[i], &source, old);
    }
    write_record(d, key_name(key), source.due_ms);
    d->work = search_source_work(&source) + 8 * d->read_bytes + WORK_TERM * (count_terms(d) + definition->n_fields);
    search_source_fini(&source);
    return true;
}

void search_draft_trim(struct search_draft *d)
{
    if (d->terms.capacity + d->floats.capacity + d->word.capacity + d->block.capacity > KEPT_BYTES) {
        search_draft_fini(d);
    }
}

void search_draft_fini(struct search_draft *d)
{
    buffer_fini(&d->terms);
    buffer_fini(&d->bytes);
    buffer_fini(&d->floats);
    buffer_fini(&d->word);
    buffer_fini(&d->block);
}
