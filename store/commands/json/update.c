/* The writes that change each match of one kind: numbers, booleans, strings and arrays. With a legacy path they reply
 * the result of the last such match alone. */
#include "store/commands/json/arithmetic.h"
#include "store/commands/json/request.h"

struct update {
    /* Plans the edit, and writes the result. Returns NULL, or an error. */
    const char *(*each)(struct json_request *r, const struct json_node *node);
    enum json_kind kind;
    enum store_event event;
    const char *legacy_no_match;
};

#define NO_RESULT SIZE_MAX

/* Plans the edits of all matches of the right kind, and sets `*last` to the offset of the last one's result. Returns
 * false after replying an error. */
static bool plan_all(struct json_request *r, const struct update *how, size_t *last)
{
    const char *error = r->key == NULL ? JSON_NO_KEY : NULL;
    *last = NO_RESULT;
    for (size_t i = 0; i < r->matches.n && error == NULL && r->document.status == JSON_OK; i++) {
        if (json_kind(&r->matches.at[i]) == how->kind) {
            *last = r->results.len;
            error = how->each(r, &r->matches.at[i]);
        }
        json_result_end(r);
    }
    return json_request_ok(r) && (error != NULL ? json_request_fail(r, error) : json_request_ready(r));
}

static void update(struct json_request *r, const struct update *how)
{
    size_t last;
    if (!plan_all(r, how, &last)) {
        return;
    }
    (void)json_request_apply(r, how->event);
    if (!r->path.is_legacy) {
        json_reply_results(r, r->call->reply);
    } else if (last != NO_RESULT) {
        (void)json_reply_result(r, r->call->reply, last);
    } else {
        (void)json_request_fail(r, how->legacy_no_match);
    }
}

/* Fails the command if `bytes`, which it has copied from the matches, exceed json_repeats_max. */
static void check_repeats(struct json_request *r, uint64_t bytes)
{
    (void)json_check(&r->document, bytes > json_repeats_max(key_value_bytes(r->key)) ? JSON_TOO_COSTLY : JSON_OK);
}

/* --- Numbers ------------------------------------------------------------------------------------------------------ */

static const char *compute(struct json_request *r, const struct json_node *node, enum json_operator op)
{
    const struct json_node operand = json_node_of(json_buffer_bytes(&r->values));
    struct json_number number = json_number_read(arg_span(node->text, node->len));
    char text[JSON_NUMBER_BYTES];
    const char *error = json_kind(&operand) != JSON_NUMBER
                            ? "ERR bad input number"
                            : json_compute(&number, op, json_number_read(json_buffer_bytes(&r->values)));
    if (error == NULL) {
        const size_t len = json_number_write(text, number);
        json_plan_replace(&r->plan, node, arg_span(text, len));
        json_buffer_add(&r->results, text, len);
    }
    return error;
}

static const char *add(struct json_request *r, const struct json_node *node)
{
    return compute(r, node, JSON_ADD);
}

static const char *multiply(struct json_request *r, const struct json_node *node)
{
    return compute(r, node, JSON_MULTIPLY);
}

static const char *raise_to(struct json_request *r, const struct json_node *node)
{
    return compute(r, node, JSON_POWER);
}

/* Replaces `values` by the reply for RESP2, which is one JSON text. */
static void join_numbers(struct json_request *r, size_t last)
{
    struct json_buffer *text = &r->values;
    text->len = 0;
    if (r->path.is_legacy) {
        json_buffer_add(text, r->results.data + last, strlen(r->results.data + last));
        return;
    }
    json_buffer_add_char(text, '[');
    for (size_t at = 0, len; at < r->results.len; at += len + 1) {
        len = strlen(r->results.data + at);
        json_buffer_add(text, ",", at > 0);
        json_buffer_add(text, len > 0 ? r->results.data + at : "null", len > 0 ? len : 4);
    }
    json_buffer_add_char(text, ']');
}

static void reply_numbers(void *ctx, struct store_reply *to, int proto)
{
    const struct json_request *r = ctx;
    if (proto > 2) {
        json_reply_results(r, to);
    } else {
        to->ops->bulk(to, r->values.data, r->values.len);
    }
}

static void update_numbers(struct store_call *call,
                           const char *(*each)(struct json_request *r, const struct json_node *node),
                           enum store_event event)
{
    struct json_request r;
    size_t last;
    json_request_init(&r, call);
    if (json_request_select(&r, 2) && json_request_value(&r, call->argv[3]) &&
        plan_all(&r, &(struct update){.each = each, .kind = JSON_NUMBER}, &last) &&
        (!r.path.is_legacy || last != NO_RESULT ||
         json_request_fail(&r, JSON_NO_PATH " or does not contains a number"))) {
        join_numbers(&r, last);
        if (json_check(&r.document, r.values.status) || json_request_ok(&r)) {
            (void)json_request_apply(&r, event);
            store_reply_forms(call->reply, (struct store_forms){reply_numbers, &r});
        }
    }
    json_request_fini(&r);
}

void cmd_json_numincrby(struct store_call *call)
{
    update_numbers(call, add, STORE_EVENT_JSON_NUMINCRBY);
}

void cmd_json_nummultby(struct store_call *call)
{
    update_numbers(call, multiply, STORE_EVENT_JSON_NUMMULTBY);
}

void cmd_json_numpowby(struct store_call *call)
{
    update_numbers(call, raise_to, STORE_EVENT_JSON_NUMPOWBY);
}

/* --- Booleans and strings ----------------------------------------------------------------------------------------- */

static const char *negate(struct json_request *r, const struct json_node *node)
{
    const struct iovec text = arg_of(json_is_true(node) ? "false" : "true");
    json_plan_replace(&r->plan, node, text);
    if (r->path.is_legacy) {
        json_quote(text, &r->results);
    } else {
        json_result_integer(r, !json_is_true(node));
    }
    return NULL;
}

static void toggle(struct json_request *r)
{
    if (json_request_select(r, 2)) {
        update(r, &(struct update){negate, JSON_BOOLEAN, STORE_EVENT_JSON_TOGGLE, JSON_NO_PATH " or not a bool"});
    }
}

void cmd_json_toggle(struct store_call *call)
{
    json_request_run(call, toggle);
}

static const char *extend(struct json_request *r, const struct json_node *string)
{
    const struct json_node suffix = json_node_of(json_buffer_bytes(&r->values));
    if (json_kind(&suffix) != JSON_STRING) {
        return JSON_EXPECTED "string";
    }
    const uint64_t suffixes = r->matches.n * suffix.len;
    json_plan_extend(&r->plan, string, json_buffer_bytes(&r->values));
    check_repeats(r, r->plan.texts.len > suffixes ? r->plan.texts.len - suffixes : 0);
    json_result_integer(r, (int64_t)(json_count_bytes(&r->document, string) + json_count_bytes(&r->document, &suffix)));
    return NULL;
}

static void strappend(struct json_request *r)
{
    const bool has_path = r->call->argc > 3;
    if (json_request_select(r, has_path ? 2 : 3) && json_request_value(r, r->call->argv[has_path ? 3 : 2])) {
        update(r, &(struct update){extend, JSON_STRING, STORE_EVENT_JSON_STRAPPEND, JSON_NO_PATH " or not a string"});
    }
}

void cmd_json_strappend(struct store_call *call)
{
    json_request_run(call, strappend);
}

/* --- Arrays ------------------------------------------------------------------------------------------------------- */

static bool read_values(struct json_request *r, unsigned first)
{
    bool ok = true;
    for (unsigned i = first; ok && i < r->call->argc; i++) {
        ok = json_request_value(r, r->call->argv[i]);
    }
    return ok;
}

static const char *append_items(struct json_request *r, const struct json_node *array)
{
    json_request_check_depth(r, array->depth + 1);
    json_plan_insert(&r->plan, array, UINT64_MAX, json_buffer_bytes(&r->values));
    json_result_integer(r, (int64_t)json_count(&r->document, array) + r->call->argc - 3);
    return NULL;
}

static void arrappend(struct json_request *r)
{
    if (read_values(r, 3) && json_request_select(r, 2)) {
        update(r, &(struct update){append_items, JSON_ARRAY, STORE_EVENT_JSON_ARRAPPEND, JSON_NOT_ARRAY});
    }
}

void cmd_json_arrappend(struct store_call *call)
{
    json_request_run(call, arrappend);
}

static const char *insert_items(struct json_request *r, const struct json_node *array)
{
    const int64_t n = (int64_t)json_count(&r->document, array), index = r->indexes[0] + (r->indexes[0] < 0 ? n : 0);
    if (index < 0 || index > n) {
        return "ERR index out of bounds";
    }
    json_request_check_depth(r, array->depth + 1);
    json_plan_insert(&r->plan, array, (uint64_t)index, json_buffer_bytes(&r->values));
    json_result_integer(r, n + r->call->argc - 4);
    return NULL;
}

static void arrinsert(struct json_request *r)
{
    if (json_request_indexes(r, 3, 1) && read_values(r, 4) && json_request_select(r, 2)) {
        update(r, &(struct update){insert_items, JSON_ARRAY, STORE_EVENT_JSON_ARRINSERT, JSON_NOT_ARRAY});
    }
}

void cmd_json_arrinsert(struct store_call *call)
{
    json_request_run(call, arrinsert);
}

static const char *pop_item(struct json_request *r, const struct json_node *array)
{
    const int64_t index = json_nearest_index(r->indexes[0], (int64_t)json_count(&r->document, array));
    struct json_node item;
    if (json_item(&r->document, array, index, &item)) {
        json_plan_remove(&r->plan, &item, &item);
        (void)json_write(&r->document, &item, &r->results);
        check_repeats(r, r->results.len);
    }
    return NULL;
}

static void arrpop(struct json_request *r)
{
    const bool has_format = r->call->argc > 3 && arg_is(r->call->argv[2], "FORMAT");
    const unsigned path = has_format ? 4 : 2;
    r->format = JSON_AS_TEXT;
    r->indexes[0] = -1;
    if ((has_format && !json_request_format(r, r->call->argv[3], "STRINGS")) || !json_request_indexes(r, path + 1, 1) ||
        !json_request_select(r, path)) {
        return;
    }
    if (r->path.is_legacy && r->format != JSON_AS_TEXT) {
        (void)json_request_fail(r, "ERR Legacy paths are supported only with FORMAT STRINGS");
    } else {
        update(r, &(struct update){pop_item, JSON_ARRAY, STORE_EVENT_JSON_ARRPOP, JSON_NOT_ARRAY});
    }
}

void cmd_json_arrpop(struct store_call *call)
{
    json_request_run(call, arrpop);
}

static void remove_items(struct json_request *r, const struct json_node *array, int64_t start, int64_t end)
{
    struct json_node first, last;
    if (start < end && json_item(&r->document, array, start, &first) &&
        json_item(&r->document, array, end - 1, &last)) {
        json_plan_remove(&r->plan, &first, &last);
    }
}

static const char *trim_items(struct json_request *r, const struct json_node *array)
{
    const int64_t n = (int64_t)json_count(&r->document, array);
    const int64_t start = json_nearest_index(r->indexes[0], n), stop = json_nearest_index(r->indexes[1], n);
    const int64_t kept = n == 0 || r->indexes[0] >= n || start > stop ? 0 : stop - start + 1;
    remove_items(r, array, 0, start);
    remove_items(r, array, start + kept, n);
    json_result_integer(r, kept);
    return NULL;
}

static void arrtrim(struct json_request *r)
{
    if (json_request_indexes(r, 3, 2) && json_request_select(r, 2)) {
        update(r, &(struct update){trim_items, JSON_ARRAY, STORE_EVENT_JSON_ARRTRIM, JSON_NOT_ARRAY});
    }
}

void cmd_json_arrtrim(struct store_call *call)
{
    json_request_run(call, arrtrim);
}
