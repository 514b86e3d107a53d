#include "store/commands/json/request.h"

#include "store/keyspace/shortage/exhausted.h"

void json_request_init(struct json_request *r, struct store_call *call)
{
    *r = (struct json_request){.call = call, .plan.document = &r->document};
}

void json_request_fini(struct json_request *r)
{
    json_path_fini(&r->path);
    json_matches_fini(&r->matches);
    json_plan_fini(&r->plan);
    json_buffer_fini(&r->values);
    json_buffer_fini(&r->results);
}

void json_request_run(struct store_call *call, void (*command)(struct json_request *r))
{
    struct json_request r;
    json_request_init(&r, call);
    command(&r);
    json_request_fini(&r);
}

/* --- Errors ------------------------------------------------------------------------------------------------------- */

static bool writes(const struct json_request *r)
{
    return (r->call->command->flags & COMMAND_WRITE) != 0;
}

bool json_request_fail(struct json_request *r, const char *error)
{
    reply_error(r->call, "%s", error);
    return false;
}

static bool fail_with(struct json_request *r, const struct json_error *error)
{
    if (error->status == JSON_NO_MEMORY && writes(r)) {
        memory_exhausted(r->call->argv[r->call->argc - 1].iov_len);
    }
    if (error->status != JSON_BAD_TEXT && error->status != JSON_BAD_PATH) {
        return json_request_fail(r, json_status_text(error->status));
    }
    reply_error(r->call, "%s at byte %zu: %s", json_status_text(error->status), error->offset, error->reason);
    return false;
}

bool json_request_ok(struct json_request *r)
{
    return json_check(&r->document, r->results.status) || fail_with(r, &(struct json_error){r->document.status, "", 0});
}

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

struct iovec json_path_argument(const struct store_call *call, unsigned at)
{
    return at < call->argc ? call->argv[at] : arg_of(".");
}

bool json_request_key(struct json_request *r, struct iovec name)
{
    struct store *store = r->call->store;
    r->name = name;
    r->key = writes(r) ? keyspace_find(store, name) : keyspace_find_read(store, name);
    if (r->key != NULL && key_type(r->key) != KEYSPACE_JSON) {
        reply_wrong_type(r->call);
        return false;
    }
    json_open_key(&r->document, r->key, store);
    return true;
}

bool json_request_path(struct json_request *r, struct iovec text)
{
    struct json_error error;
    json_path_fini(&r->path);
    (void)keyspace_should_continue(r->call->store, KEYSPACE_WORK_ELEMENT * text.iov_len);
    return json_path_init(&r->path, text, r->call->level, &error) || fail_with(r, &error);
}

bool json_request_value(struct json_request *r, struct iovec text)
{
    struct json_parse parse = {.store = r->call->store, .error.status = JSON_TOO_LARGE};
    if (r->values.len > 0) {
        json_buffer_add_char(&r->values, ',');
    }
    if (text.iov_len > JSON_BYTES_MAX || !json_parse(text, &r->values, &parse)) {
        return fail_with(r, &parse.error);
    }
    r->values_depth = parse.depth > r->values_depth ? parse.depth : r->values_depth;
    return r->values.len <= JSON_BYTES_MAX || json_request_fail(r, json_status_text(JSON_TOO_LARGE));
}

bool json_request_indexes(struct json_request *r, unsigned at, unsigned n)
{
    for (unsigned i = 0; i < n && at + i < r->call->argc; i++) {
        if (!arg_integer(r->call->argv[at + i], &r->indexes[i])) {
            reply_not_integer(r->call);
            return false;
        }
    }
    return true;
}

bool json_request_format(struct json_request *r, struct iovec word, const char *as_text)
{
    r->format = arg_is(word, "EXPAND") ? JSON_AS_TREE : arg_is(word, "EXPAND1") ? JSON_AS_SCALAR : JSON_AS_TEXT;
    return r->format != JSON_AS_TEXT || arg_is(word, as_text) || json_request_fail(r, "ERR wrong reply format");
}

bool json_request_select(struct json_request *r, unsigned at)
{
    return json_request_key(r, r->call->argv[1]) && json_request_path(r, json_path_argument(r->call, at)) &&
           (r->key == NULL || json_select(&r->document, &r->path, &r->matches) || json_request_ok(r));
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

void json_request_check_depth(struct json_request *r, unsigned depth)
{
    (void)json_check(&r->document, depth + r->values_depth > JSON_DEPTH_MAX ? JSON_TOO_DEEP : JSON_OK);
}

bool json_request_ready(struct json_request *r)
{
    /* growth.c relies on this limit. */
    if (r->matches.n > 1 && json_bytes_bound(json_buffer_bytes(&r->plan.texts)) > JSON_BYTES_MAX) {
        (void)json_check(&r->document, JSON_TOO_LARGE);
    }
    (void)json_needs_memory_for(&r->document, json_buffer_bytes(&r->plan.texts));
    (void)json_plan_check(&r->plan);
    return json_request_ok(r);
}

uint64_t json_request_apply(struct json_request *r, enum store_event event)
{
    struct value_change change;
    value_change_begin(&change, r->call->store, r->name, r->key, KEYSPACE_JSON);
    const uint64_t applied = json_plan_apply(&r->plan, &change);
    (void)value_change_end(&change, event);
    return applied;
}
