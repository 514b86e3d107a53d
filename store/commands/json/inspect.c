/* The reads that reply something about each match: its type, its length and the like. With a legacy path they reply it
 * for the first match alone. */
#include "store/commands/json/request.h"

/* Describes one of these reads. Its errors are those of RedisJSON; where an error is NULL, the reply is a null. */
struct inspection {
    void (*each)(struct json_request *r, const struct json_node *node);
    enum json_kind kind; /* the kind of match that `each` accepts, or JSON_NULL for any */
    enum json_format format;
    const char *no_key, *legacy_no_key, *legacy_no_match, *legacy_other_kind;
};

/* Collects a result for each match. Returns false after replying an error. */
static bool collect(struct json_request *r, const struct inspection *how)
{
    const bool is_legacy = r->path.is_legacy;
    const char *error = r->key == NULL                   ? (is_legacy ? how->legacy_no_key : how->no_key)
                        : is_legacy && r->matches.n == 0 ? how->legacy_no_match
                                                         : NULL;
    r->format = how->format;
    for (size_t i = 0; i < r->matches.n && (i == 0 || !is_legacy) && json_work(&r->document, KEYSPACE_WORK_ELEMENT);
         i++) {
        if (how->kind == JSON_NULL || json_kind(&r->matches.at[i]) == how->kind) {
            how->each(r, &r->matches.at[i]);
        } else if (is_legacy) {
            error = how->legacy_other_kind;
        }
        json_result_end(r);
    }
    json_result_end(r); /* adds the null that is replied if there is no match */
    return error != NULL ? json_request_fail(r, error) : json_request_ok(r);
}

static void reply_collected(const struct json_request *r, struct store_reply *to)
{
    if (r->path.is_legacy || r->key == NULL) {
        (void)json_reply_result(r, to, 0);
    } else {
        json_reply_results(r, to);
    }
}

static void inspect(struct store_call *call, const struct inspection *how)
{
    struct json_request r;
    json_request_init(&r, call);
    if (json_request_select(&r, 2) && collect(&r, how)) {
        reply_collected(&r, call->reply);
    }
    json_request_fini(&r);
}

/* --- Lengths and names -------------------------------------------------------------------------------------------- */

static void string_length(struct json_request *r, const struct json_node *string)
{
    json_result_integer(r, (int64_t)json_count_bytes(&r->document, string));
}

void cmd_json_strlen(struct store_call *call)
{
    inspect(call, &(struct inspection){.each = string_length,
                                       .kind = JSON_STRING,
                                       .no_key = JSON_NO_KEY,
                                       .legacy_no_match = JSON_NO_PATH,
                                       .legacy_other_kind = JSON_EXPECTED "string"});
}

static void count_children(struct json_request *r, const struct json_node *container)
{
    json_result_integer(r, (int64_t)json_count(&r->document, container));
}

void cmd_json_arrlen(struct store_call *call)
{
    inspect(call, &(struct inspection){.each = count_children,
                                       .kind = JSON_ARRAY,
                                       .no_key = JSON_NO_KEY,
                                       .legacy_no_match = JSON_NO_PATH,
                                       .legacy_other_kind = JSON_NOT_ARRAY});
}

void cmd_json_objlen(struct store_call *call)
{
    inspect(call, &(struct inspection){.each = count_children,
                                       .kind = JSON_OBJECT,
                                       .no_key = JSON_NO_PATH " or not an object",
                                       .legacy_other_kind = JSON_EXPECTED "object"});
}

static void list_names(struct json_request *r, const struct json_node *object)
{
    struct json_children members;
    json_children(&r->document, object, 0, &members);
    json_buffer_add_char(&r->results, '[');
    for (bool is_first = true; json_next(&r->document, &members); is_first = false) {
        const struct json_node name = json_name(&members.node);
        json_buffer_add(&r->results, ",", !is_first);
        json_buffer_add(&r->results, name.text, name.len);
    }
    json_buffer_add_char(&r->results, ']');
}

void cmd_json_objkeys(struct store_call *call)
{
    inspect(call, &(struct inspection){.each = list_names,
                                       .kind = JSON_OBJECT,
                                       .no_key = JSON_NO_KEY,
                                       .legacy_other_kind = JSON_NO_PATH " or not an object"});
}

static void copy_value(struct json_request *r, const struct json_node *node)
{
    (void)json_write(&r->document, node, &r->results);
}

void cmd_json_resp(struct store_call *call)
{
    inspect(call, &(struct inspection){.each = copy_value, .format = JSON_AS_RESP, .legacy_no_match = JSON_NO_PATH});
}

/* --- JSON.TYPE ---------------------------------------------------------------------------------------------------- */

static void name_type(struct json_request *r, const struct json_node *node)
{
    static const char *const names[] = {[JSON_NULL] = "null",     [JSON_BOOLEAN] = "boolean", [JSON_NUMBER] = "number",
                                        [JSON_STRING] = "string", [JSON_ARRAY] = "array",     [JSON_OBJECT] = "object"};
    const enum json_kind kind = json_kind(node);
    const bool is_integer = kind == JSON_NUMBER && json_number_is_whole(arg_span(node->text, node->len));
    json_quote(arg_of(is_integer ? "integer" : names[kind]), &r->results);
}

static void reply_types(void *ctx, struct store_reply *to, int proto)
{
    if (proto > 2) {
        to->ops->aggregate(to, STORE_ARRAY, 1);
    }
    reply_collected(ctx, to);
}

static void type(struct json_request *r)
{
    if (json_request_select(r, 2) && collect(r, &(struct inspection){.each = name_type})) {
        store_reply_forms(r->call->reply, (struct store_forms){reply_types, r});
    }
}

void cmd_json_type(struct store_call *call)
{
    json_request_run(call, type);
}

/* --- JSON.ARRINDEX ------------------------------------------------------------------------------------------------ */

static void find_item(struct json_request *r, const struct json_node *array)
{
    const struct json_node wanted = json_node_of(json_buffer_bytes(&r->values));
    const int64_t n = (int64_t)json_count(&r->document, array), stop = r->indexes[1] + (r->indexes[1] <= 0 ? n : 0);
    int64_t i = json_nearest_index(r->indexes[0], n);
    struct json_children items;
    for (json_children(&r->document, array, (uint64_t)i, &items); i < stop && json_next(&r->document, &items); i++) {
        if (json_is_equal(&r->document, &wanted, &items.node, true)) {
            json_result_integer(r, i);
            return;
        }
    }
    json_result_integer(r, -1);
}

static void arrindex(struct json_request *r)
{
    static const struct inspection how = {.each = find_item,
                                          .kind = JSON_ARRAY,
                                          .no_key = JSON_NO_PATH,
                                          .legacy_no_key = JSON_NO_PATH,
                                          .legacy_no_match = JSON_NO_PATH,
                                          .legacy_other_kind = JSON_EXPECTED "array"};
    if (r->call->argc > 6) {
        (void)json_request_fail(r, "ERR wrong number of arguments for 'json.arrindex' command");
    } else if (json_request_indexes(r, 4, 2) && json_request_value(r, r->call->argv[3]) && json_request_select(r, 2) &&
               collect(r, &how)) {
        reply_collected(r, r->call->reply);
    }
}

void cmd_json_arrindex(struct store_call *call)
{
    json_request_run(call, arrindex);
}

/* --- JSON.DEBUG --------------------------------------------------------------------------------------------------- */

/* JSON.DEBUG MEMORY: the size of the whole value, or for a part of the document the length of its text. */
static void measure(struct json_request *r, const struct json_node *node)
{
    const uint64_t bytes =
        r->path.n_segments == 0 ? key_value_bytes(r->key) : json_as_text(&r->document, node, &r->values).iov_len;
    json_result_integer(r, (int64_t)bytes);
}

static void debug_memory(struct json_request *r)
{
    if (!json_request_key(r, r->call->argv[2]) || !json_request_path(r, json_path_argument(r->call, 3))) {
        return;
    }
    if (r->key == NULL && r->path.is_legacy) {
        reply_integer(r->call, 0);
    } else if (r->key == NULL) {
        reply_array(r->call, 0);
    } else if ((json_select(&r->document, &r->path, &r->matches) || json_request_ok(r)) &&
               collect(r, &(struct inspection){.each = measure, .legacy_no_match = JSON_NO_PATH})) {
        reply_collected(r, r->call->reply);
    }
}

void cmd_json_debug_memory(struct store_call *call)
{
    json_request_run(call, debug_memory);
}

void cmd_json_debug_help(struct store_call *call)
{
    reply_array(call, 2);
    reply_text(call, "MEMORY <key> [path] - the bytes that a value takes");
    reply_text(call, "HELP                - this list");
}
