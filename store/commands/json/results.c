/* A command collects its results as JSON texts, so that it finds every error before its reply begins. */
#include "store/commands/json/request.h"

void json_result_integer(struct json_request *r, int64_t value)
{
    char text[JSON_NUMBER_BYTES];
    json_buffer_add(&r->results, text,
                    json_number_write(text, (struct json_number){.is_integer = true, .integer = value}));
}

void json_result_end(struct json_request *r)
{
    json_buffer_add_char(&r->results, 0);
}

/* Replies a string, unescaping it chunk by chunk, so that no allocation can fail. */
static void reply_string(struct store_call *call, const struct json_node *string)
{
    const char *at = string->text + 1;
    uint8_t piece[256];
    size_t len = 0;
    if (memchr(at, '\\', string->len - 2) == NULL) {
        reply_bulk(call, arg_span(at, string->len - 2));
        return;
    }
    for (; *at != '"'; len++) {
        (void)json_string_next(&at);
    }
    call->reply->ops->bulk_begin(call->reply, len);
    for (at = string->text + 1; *at != '"' && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);) {
        for (len = 0; len < sizeof piece && *at != '"'; len++) {
            piece[len] = json_string_next(&at);
        }
        call->reply->ops->bulk_chunk(call->reply, piece, len);
    }
}

static void reply_scalar(struct store_call *call, const struct json_node *node, enum json_format format)
{
    const enum json_kind kind = json_kind(node);
    if (kind == JSON_STRING) {
        reply_string(call, node);
    } else if (kind == JSON_NUMBER) {
        const struct json_number number = json_number_read(arg_span(node->text, node->len));
        if (number.is_integer) {
            reply_integer(call, number.integer);
        } else {
            reply_real(call, number.real);
        }
    } else if (kind != JSON_BOOLEAN) {
        reply_null(call);
    } else if (format == JSON_AS_RESP) {
        reply_status(call, json_is_true(node) ? "true" : "false");
    } else {
        reply_boolean(call, json_is_true(node));
    }
}

static void reply_head(struct store_call *call, bool is_object, size_t n, enum json_format format)
{
    if (format == JSON_AS_RESP) {
        reply_array(call, 1 + (is_object ? 2 * n : n));
        reply_status(call, is_object ? "{" : "[");
    } else if (is_object) {
        reply_map(call, n);
    } else {
        reply_array(call, n);
    }
}

static void reply_tree(struct store_call *call, struct json_node node, enum json_format format)
{
    struct json_children open[JSON_DEPTH_MAX];
    struct json_document texts;
    unsigned depth = 0;
    json_open_key(&texts, NULL, call->store);
    texts.work_left = UINT64_MAX;
    for (;; node = open[depth - 1].node) {
        if (node.name_len > 0) {
            const struct json_node name = json_name(&node);
            reply_string(call, &name);
        }
        if (json_kind(&node) >= JSON_ARRAY && depth < JSON_DEPTH_MAX) {
            reply_head(call, json_kind(&node) == JSON_OBJECT, json_count(&texts, &node), format);
            json_children(&texts, &node, 0, &open[depth++]);
        } else {
            reply_scalar(call, &node, format);
        }
        while (depth > 0 && !json_next(&texts, &open[depth - 1])) {
            depth--;
        }
        if (depth == 0) {
            return;
        }
    }
}

size_t json_reply_result(const struct json_request *r, struct store_reply *to, size_t offset)
{
    struct store_call call = {.store = r->call->store, .reply = to};
    const struct iovec text = arg_of(r->results.data + offset);
    const struct json_node node = json_node_of(text);
    if (to == NULL || !keyspace_should_continue(call.store, KEYSPACE_WORK_ELEMENT + text.iov_len)) {
        return offset + text.iov_len + 1;
    }
    if (text.iov_len == 0) {
        reply_null(&call);
    } else if (r->format == JSON_AS_TEXT || (r->format == JSON_AS_SCALAR && json_kind(&node) >= JSON_STRING)) {
        reply_bulk(&call, text);
    } else {
        reply_tree(&call, node, r->format);
    }
    return offset + text.iov_len + 1;
}

void json_reply_results(const struct json_request *r, struct store_reply *to)
{
    reply_array(&(struct store_call){.reply = to}, r->matches.n);
    for (size_t i = 0, offset = 0; i < r->matches.n; i++) {
        offset = json_reply_result(r, to, offset);
    }
}
