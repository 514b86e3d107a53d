#include "store/search/source.h"

#include "store/commands/number.h"
#include "store/search/analyzer.h"
#include "store/search/term.h"
#include "store/value/hash.h"

/* The limit of work for the JSON paths of one document: some tens of milliseconds. */
#define WORK_MAX (UINT64_C(1) << 27)

/* Records a deadline in `due_ms`. Returns false if the deadline has passed. */
static bool note_deadline(struct search_source *s, uint64_t deadline_ms)
{
    if (deadline_ms > s->time_ms && deadline_ms < s->due_ms) {
        s->due_ms = deadline_ms;
    }
    return deadline_ms > s->time_ms;
}

/* True if the hash has an unexpired field. Records that field's deadline: the hash exists at least until then. */
static bool find_live_field(struct search_source *s)
{
    struct cursor cursor;
    struct hash_field field;
    for (bool more = value_at(&s->hash, 0, &cursor); more; more = cursor_next(&cursor)) {
        hash_field_read(&field, cursor.element);
        if (note_deadline(s, field.deadline_ms)) {
            return true;
        }
    }
    return false;
}

bool search_source_open(struct search_source *s, const struct key *key, uint64_t time_ms)
{
    s->key = key;
    s->is_json = key_type(key) == KEYSPACE_JSON;
    s->time_ms = time_ms;
    s->due_ms = KEYSPACE_NO_DEADLINE;
    if (s->is_json) {
        json_open_key(&s->json, key, NULL);
    } else {
        value_open(&s->hash, key, KEYSPACE_HASH);
        s->json.status = JSON_OK;
    }
    s->json.work_left = s->work_max = WORK_MAX;
    return note_deadline(s, key_deadline_ms(key)) && (s->is_json || !s->hash.timed || find_live_field(s));
}

void search_source_allow_pauses(struct search_source *s, struct store *store)
{
    if (s->is_json) {
        json_open_key(&s->json, s->key, store);
        s->work_max = s->json.work_left;
    }
}

void search_source_fini(struct search_source *s)
{
    json_matches_fini(&s->matches);
    json_buffer_fini(&s->scratch);
}

uint64_t search_source_work(const struct search_source *s)
{
    return s->work_max - s->json.work_left;
}

bool search_source_select(struct search_source *s, const struct search_location *location, bool flattens)
{
    struct wanted wanted;
    struct cursor cursor;
    struct hash_field field;

    s->next = s->n = 0;
    s->flattens = flattens;
    s->in_array = false;
    if (s->is_json) {
        s->n = json_select(&s->json, &location->path, &s->matches) ? s->matches.n : 0;
    } else if (hash_find(&s->hash, location->identifier, &wanted, &cursor)) {
        hash_field_read(&field, cursor.element);
        s->n = note_deadline(s, field.deadline_ms);
        s->kind = JSON_STRING;
        s->text = field.value;
    }
    return s->n > 0;
}

bool search_source_next(struct search_source *s)
{
    if (!s->is_json) {
        return s->next++ < s->n;
    }
    for (;;) {
        s->in_array = s->in_array && json_next(&s->json, &s->items);
        if (!s->in_array && s->next == s->n) {
            return false;
        }
        s->node = s->in_array ? s->items.node : s->matches.at[s->next++];
        s->kind = json_kind(&s->node);
        if (s->flattens && s->kind == JSON_ARRAY && !s->in_array) {
            json_children(&s->json, &s->node, 0, &s->items);
            s->in_array = true;
        } else if (!s->flattens || s->kind != JSON_NULL) {
            s->text =
                s->kind == JSON_STRING ? json_as_bytes(&s->node, &s->scratch) : arg_span(s->node.text, s->node.len);
            return json_check(&s->json, s->scratch.status);
        }
    }
}

bool search_source_number(const struct search_source *s, double *number)
{
    if (s->kind == JSON_NUMBER) {
        *number = json_as_real(&s->node);
        return true;
    }
    return !s->is_json && number_parse_double(s->text, number);
}

bool search_source_sort_key(struct search_source *s, const struct search_field *field, struct buffer *to)
{
    double number;
    if (!search_source_select(s, &field->location, true) || !search_source_next(s) || s->kind == JSON_ARRAY ||
        s->kind == JSON_OBJECT) {
        return false;
    }
    if (field->type != SEARCH_NUMERIC) {
        const bool folds = (field->flags & (SEARCH_SORTABLE | SEARCH_UNF | SEARCH_CASESENSITIVE)) == SEARCH_SORTABLE;
        const size_t len = s->text.iov_len < SOURCE_SORT_BYTES_MAX ? s->text.iov_len : SOURCE_SORT_BYTES_MAX;
        (void)analyzer_normalize(to, arg_span(s->text.iov_base, len), folds ? ANALYZER_FOLD : 0);
        return true;
    }
    if (!search_source_number(s, &number)) {
        return false;
    }
    to->len = 0;
    term_store(buffer_tail_space(to, TERM_NUMBER_BYTES), term_rank(number));
    to->len = TERM_NUMBER_BYTES;
    return true;
}
