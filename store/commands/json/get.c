/* JSON.GET and JSON.MGET. */
#include "store/commands/json/request.h"

/* The most paths in one command. They are limited because repeated paths are found by comparing all pairs. */
#define PATHS_MAX 4096u

struct options {
    struct json_style style;
    struct iovec first;      /* the first path */
    struct json_buffer more; /* the other paths, as `struct iovec` */
    size_t n_paths;
};

static struct iovec path_at(const struct options *o, size_t i)
{
    return i == 0 ? o->first : ((const struct iovec *)(const void *)o->more.data)[i - 1];
}

static bool read_options(struct json_request *r, struct options *o)
{
    const struct store_call *call = r->call;
    struct iovec format = {0};
    for (unsigned i = 2; i < call->argc; i++) {
        const struct iovec word = call->argv[i];
        struct iovec *option = arg_is(word, "INDENT")    ? &o->style.indent
                               : arg_is(word, "NEWLINE") ? &o->style.newline
                               : arg_is(word, "SPACE")   ? &o->style.space
                               : arg_is(word, "FORMAT")  ? &format
                                                         : NULL;
        if (option != NULL && i + 1 == call->argc) {
            return json_request_fail(r, "ERR wrong number of arguments for 'json.get' command");
        }
        if (option != NULL) {
            *option = call->argv[++i];
        } else if (arg_is(word, "NOESCAPE")) {
            continue;
        } else if (o->n_paths == PATHS_MAX) {
            return json_request_fail(r, "ERR JSON.GET takes at most 4096 paths");
        } else if (o->n_paths++ == 0) {
            o->first = word;
        } else {
            json_buffer_add(&o->more, &word, sizeof word);
        }
    }
    o->n_paths += o->n_paths == 0;
    r->format = JSON_AS_TEXT;
    (void)json_check(&r->document, o->more.status);
    return json_request_ok(r) && (format.iov_base == NULL || json_request_format(r, format, "STRING"));
}

static bool select_path(struct json_request *r, struct iovec path)
{
    (void)json_work(&r->document, KEYSPACE_WORK_KEY + 8 * path.iov_len);
    return json_request_path(r, path) && (json_select(&r->document, &r->path, &r->matches) || json_request_ok(r));
}

/* Adds a match to the results. Paths and keys may repeat, so no document bounds their size. */
static bool write_match(struct json_request *r, const struct json_node *node)
{
    return json_write(&r->document, node, &r->results) && json_needs(&r->document, 0, r->results.len);
}

/* Writes an array of all matches. For a legacy path, writes only the first match, if there is one. */
static void write_matches(struct json_request *r, bool is_legacy)
{
    const size_t n = is_legacy && r->matches.n > 0 ? 1 : r->matches.n;
    json_buffer_add(&r->results, "[", !is_legacy);
    for (size_t i = 0; i < n; i++) {
        json_buffer_add(&r->results, ",", i > 0);
        (void)write_match(r, &r->matches.at[i]);
    }
    json_buffer_add(&r->results, "]", !is_legacy);
}

static bool has_style(const struct options *o)
{
    return o->style.indent.iov_len + o->style.newline.iov_len + o->style.space.iov_len > 0;
}

/* Adds whitespace to the results from `offset` on. */
static void indent(struct json_request *r, const struct options *o, size_t offset)
{
    struct json_style style = o->style;
    struct json_buffer plain = {0};
    if (!has_style(o) || !json_check(&r->document, r->results.status)) {
        return;
    }
    json_buffer_add(&plain, r->results.data + offset, r->results.len - offset);
    r->results.len = offset;
    for (size_t at = 0; json_check(&r->document, plain.status) && at < plain.len && r->results.status == JSON_OK;) {
        const size_t before = r->results.len;
        at += json_indent(arg_span(plain.data + at, plain.len - at), &style, &r->results);
        if (!json_work(&r->document, r->results.len - before) ||
            !json_needs(&r->document, 0, r->results.len + plain.len)) {
            break;
        }
    }
    json_buffer_fini(&plain);
}

static void reply_indented(struct json_request *r, const struct options *o)
{
    indent(r, o, 0);
    if (json_request_ok(r)) {
        reply_bulk(r->call, json_buffer_bytes(&r->results));
    }
}

static void get_one(struct json_request *r, const struct options *o)
{
    if (!select_path(r, o->first)) {
        return;
    }
    if (r->path.is_legacy && r->matches.n == 0) {
        (void)json_request_fail(r, JSON_NO_PATH);
    } else if (r->path.is_legacy && !has_style(o)) { /* usually needs no copy of the text */
        const struct iovec text = json_as_text(&r->document, r->matches.at, &r->results);
        if (json_request_ok(r)) {
            reply_bulk(r->call, text);
        }
    } else {
        write_matches(r, r->path.is_legacy);
        reply_indented(r, o);
    }
}

static bool is_repeated(struct json_request *r, const struct options *o, size_t i)
{
    for (size_t j = 0; j < i && json_work(&r->document, 1 + path_at(o, i).iov_len / 8); j++) {
        if (arg_equal(path_at(o, i), path_at(o, j))) {
            return true;
        }
    }
    return false;
}

/* Builds an object with a member for each path. */
static void get_several(struct json_request *r, const struct options *o)
{
    bool is_legacy = true;
    for (size_t i = 0; i < o->n_paths && is_legacy; i++) {
        if (!json_request_path(r, path_at(o, i))) {
            return;
        }
        is_legacy = r->path.is_legacy;
    }
    for (size_t i = 0; i < o->n_paths; i++) {
        if (is_repeated(r, o, i)) {
            continue;
        }
        if (!select_path(r, path_at(o, i)) || (is_legacy && r->matches.n == 0 && !json_request_fail(r, JSON_NO_PATH))) {
            return;
        }
        json_buffer_add_char(&r->results, i == 0 ? '{' : ',');
        json_quote(path_at(o, i), &r->results);
        json_buffer_add_char(&r->results, ':');
        write_matches(r, is_legacy);
    }
    json_buffer_add_char(&r->results, '}');
    reply_indented(r, o);
}

/* Collects an array of matches for each path. In the results, each array begins with its number of matches. */
static void get_expanded(struct json_request *r, const struct options *o)
{
    for (size_t i = 0; i < o->n_paths; i++) {
        if (!select_path(r, path_at(o, i))) {
            return;
        }
        json_buffer_add(&r->results, &r->matches.n, sizeof r->matches.n);
        for (size_t j = 0; j < r->matches.n; j++) {
            const size_t offset = r->results.len;
            if (write_match(r, &r->matches.at[j]) && r->format == JSON_AS_SCALAR) {
                indent(r, o, offset);
                if (memchr(r->results.data + offset, 0, r->results.len - offset) != NULL) {
                    (void)json_request_fail(r, "ERR INDENT, NEWLINE and SPACE must not contain a NUL");
                    return;
                }
            }
            json_result_end(r);
        }
    }
    if (!json_request_ok(r)) {
        return;
    }
    reply_array(r->call, o->n_paths);
    for (size_t offset = 0, n; offset < r->results.len && keyspace_should_continue(r->call->store, 1);) {
        memcpy(&n, r->results.data + offset, sizeof n);
        reply_array(r->call, n);
        for (offset += sizeof n; n > 0; n--) {
            offset = json_reply_result(r, r->call->reply, offset);
        }
    }
}

static void get(struct json_request *r)
{
    struct options o = {.first = arg_of(".")};
    if (read_options(r, &o) && json_request_key(r, r->call->argv[1])) {
        if (r->key == NULL) {
            reply_null(r->call);
        } else {
            (r->format != JSON_AS_TEXT ? get_expanded : o.n_paths > 1 ? get_several : get_one)(r, &o);
        }
    }
    json_buffer_fini(&o.more);
}

void cmd_json_get(struct store_call *call)
{
    json_request_run(call, get);
}

static void mget(struct json_request *r)
{
    struct store_call *call = r->call;
    if (!json_request_path(r, call->argv[call->argc - 1])) {
        return;
    }
    json_open_key(&r->document, NULL, call->store);
    for (unsigned i = 1; i + 1 < call->argc && json_work(&r->document, KEYSPACE_WORK_KEY); i++) {
        const struct key *key = keyspace_find_read(call->store, call->argv[i]);
        if (key != NULL && key_type(key) == KEYSPACE_JSON) {
            const uint64_t work_left = r->document.work_left;
            json_open_key(&r->document, key, call->store);
            r->document.work_left = work_left;
            (void)json_select(&r->document, &r->path, &r->matches);
            write_matches(r, r->path.is_legacy);
        }
        json_result_end(r);
    }
    if (json_request_ok(r)) {
        r->format = JSON_AS_TEXT;
        reply_array(call, call->argc - 2);
        for (size_t offset = 0; offset < r->results.len;) {
            offset = json_reply_result(r, call->reply, offset);
        }
    }
}

void cmd_json_mget(struct store_call *call)
{
    json_request_run(call, mget);
}
