#include "store/search/index/draft.h"

#include <math.h>
#include <stdlib.h>
#include <xxhash.h>

#include "store/commands/number.h"
#include "store/keyspace/shortage/exhausted.h"
#include "store/search/distance.h"

#define KEPT_BYTES ((size_t)128 * 1024)
#define WORK_TERM 2048u
#define WORK_WORD_BYTE 64u

/* A term of the draft. Its bytes follow those of the previous term, and its address is set once all terms are added. */
struct draft_term {
    struct iovec bytes;
};

static size_t count_terms(const struct search_draft *d)
{
    return d->terms.len / sizeof(struct draft_term);
}

static bool fits(const struct search_draft *d)
{
    return d->read_bytes <= DRAFT_BYTES_MAX && count_terms(d) <= DRAFT_TERMS_MAX &&
           d->n_indexed_words <= DRAFT_TERMS_MAX;
}

static void add_term(struct search_draft *d, uint8_t head, struct iovec value)
{
    const struct draft_term term = {.bytes.iov_len = 1 + value.iov_len};
    buffer_add(&d->terms, arg_span(&term, sizeof term));
    buffer_add(&d->bytes, arg_span(&head, 1));
    buffer_add(&d->bytes, value);
}

static void add_value(struct search_draft *d, const struct search_field *field, struct iovec value)
{
    if (value.iov_len > 0 || (field->flags & SEARCH_INDEXEMPTY) != 0) {
        add_term(d, term_head(field->number, TERM_VALUE), value);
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
        add_value(d, field, analyzer_normalize(&d->word, analyzer_trim(arg_span(tag, len)), steps));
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
    add_value(d, field, arg_span(bytes, sizeof bytes));
    return true;
}

/* Only hashes the text. split_texts extracts the words later, if the hash has changed. */
static bool add_text(struct search_draft *d, const struct search_field *field, struct search_source *s)
{
    if (s->kind != JSON_STRING) {
        return false;
    }
    if (s->text.iov_len == 0) {
        add_value(d, field, s->text);
    }
    d->text_hash = XXH3_64bits_withSeed(s->text.iov_base, s->text.iov_len, d->text_hash + field->number);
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
    if (s->kind != JSON_STRING || len == text.iov_len || !number_parse_double(arg_span(begin, len), &longitude) ||
        !number_parse_double(analyzer_trim(arg_span(begin + len + 1, text.iov_len - len - 1)), &latitude) ||
        fabs(longitude) > 180 || fabs(latitude) > 90) {
        return false;
    }
    term_store(bytes, term_rank(latitude));
    term_store(bytes + TERM_NUMBER_BYTES, term_rank(longitude));
    add_value(d, field, arg_span(bytes, sizeof bytes));
    return true;
}

static bool add_vector(struct search_draft *d, const struct search_field *field, struct search_source *s)
{
    const size_t bytes = distance_stride(field) * sizeof(float);
    float *vector = (void *)buffer_tail_space(&d->floats, bytes);

    if (s->kind == JSON_NULL) {
        return true;
    }
    if (s->is_json ? !json_floats(&s->json, &s->node, vector, field->dimensions)
                   : !components_read(field->component, s->text, vector, field->dimensions)) {
        return false;
    }
    if (s->is_json) {
        components_round(field->component, vector, field->dimensions);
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
                                                          [SEARCH_TEXT] = add_text,
                                                          [SEARCH_GEO] = add_point,
                                                          [SEARCH_VECTOR] = add_vector};
    const bool is_vector = field->type == SEARCH_VECTOR;

    if (!search_source_select(s, &field->location, !is_vector) && (field->flags & SEARCH_INDEXMISSING) != 0) {
        add_term(d, term_head(field->number, TERM_STEM), arg_of(""));
    }
    while (fits(d) && search_source_next(s)) {
        d->read_bytes += is_vector ? distance_stride(field) * sizeof(float) : s->text.iov_len;
        if (fits(d) && !add[field->type](d, field, s)) {
            return false;
        }
    }
    return true;
}

static void check_size(struct search_draft *d, const struct search_field *field, const struct search_source *s)
{
    if (s->json.status == JSON_NO_MEMORY) {
        memory_exhausted(DRAFT_BYTES_MAX);
    }
    if (s->json.status != JSON_OK || !fits(d)) {
        search_fail(&d->failure, "Too much data to index at field `%.*s`", SEARCH_QUOTED(field->name));
    }
}

static void add_field(struct search_draft *d, const struct search_field *field, struct search_source *s)
{
    const bool is_valid = (field->flags & SEARCH_NOINDEX) != 0 || add_values(d, field, s);

    if ((field->flags & SEARCH_SORTABLE) != 0 && search_source_sort_key(s, field, &d->word)) {
        add_term(d, term_head(field->number, TERM_SORT), buffer_bytes(&d->word));
    }
    check_size(d, field, s);
    if (!is_valid) {
        search_fail(&d->failure, "Invalid %s value in field `%.*s`", search_type_names[field->type],
                    SEARCH_QUOTED(field->name));
    }
}

/* --- Words -------------------------------------------------------------------------------------------------------- */

/* Appends the text's words. Only a long text can reach the word limit, so only then are stop words looked up. */
static void split_text(struct search_draft *d, const struct search_field *field, struct iovec text)
{
    const uint32_t n_before = d->n_words;

    for (; fits(d) && analyzer_next_any(&text, &d->word); d->n_words++) {
        buffer_add_number(&d->words, 1 + d->word.len);
        buffer_add_fixed(&d->words, term_head(field->number, TERM_VALUE), 1);
        buffer_add(&d->words, buffer_bytes(&d->word));
        d->n_indexed_words +=
            d->read_bytes > DRAFT_TERMS_MAX && !analyzer_is_stop_word(d->analyzer, buffer_bytes(&d->word));
    }
    if (d->n_words > n_before) {
        buffer_add_number(&d->words, 0);
    }
}

static void split_texts(struct search_draft *d, struct search_source *s)
{
    const struct search_field *fields = d->definition->fields;

    s->json.work_left = JSON_WORK_MAX; /* the second reading is free, so that no limit depends on the old record */
    for (const struct search_field *field = fields; field < fields + d->definition->n_fields; field++) {
        if (field->type != SEARCH_TEXT || (field->flags & SEARCH_NOINDEX) != 0) {
            continue;
        }
        (void)search_source_select(s, &field->location, true);
        while (search_source_next(s)) {
            split_text(d, field, s->text);
        }
        check_size(d, field, s);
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
        if (left == 0 || !arg_equal(terms[left - 1].bytes, terms[i].bytes)) {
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
    uint8_t *block = memset(buffer_tail_space(&d->block, most), 0, most);
    struct search_record *record = (void *)block;
    struct search_record_term *ends = (void *)(block + head);
    uint32_t end = 0;

    for (uint32_t i = 0; i < n; i++) {
        memcpy(block + begin + end, terms[i].bytes.iov_base, terms[i].bytes.iov_len);
        end += (uint32_t)terms[i].bytes.iov_len;
        ends[i] = (struct search_record_term){.end = end};
    }
    *record = (struct search_record){.due_ms = due_ms,
                                     .text_hash = has_failed ? 0 : d->text_hash,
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
    d->words.len = d->terms.len = d->bytes.len = d->floats.len = d->read_bytes = 0;
    d->n_words = d->n_indexed_words = 0;
    d->text_hash = d->seed;
    d->failure.text[0] = '\0';
    for (unsigned i = 0; i < definition->n_fields && search_ok(&d->failure); i++) {
        d->vectors[i].iov_len = 0;
        add_field(d, &definition->fields[i], &source);
    }
    d->work = search_source_work(&source) + 8 * d->read_bytes + WORK_TERM * (count_terms(d) + definition->n_fields);
    d->has_new_words = old == NULL || old->has_failed || old->text_hash != d->text_hash || !search_ok(&d->failure);
    if (!d->has_new_words) {
        d->n_words = old->n_words;
    } else if (search_ok(&d->failure)) {
        split_texts(d, &source);
        d->work += WORK_WORD_BYTE * d->words.len;
    }
    d->words.len = search_ok(&d->failure) ? d->words.len : 0;
    write_record(d, key_name(key), source.due_ms);
    search_source_fini(&source);
    return true;
}

void search_draft_trim(struct search_draft *d)
{
    if (d->words.capacity + d->terms.capacity + d->floats.capacity + d->word.capacity + d->block.capacity >
        KEPT_BYTES) {
        search_draft_fini(d);
    }
}

void search_draft_fini(struct search_draft *d)
{
    buffer_fini(&d->words);
    buffer_fini(&d->terms);
    buffer_fini(&d->bytes);
    buffer_fini(&d->floats);
    buffer_fini(&d->word);
    buffer_fini(&d->block);
}
