/* JSON.DEL and JSON.CLEAR. A match inside another one is not counted. */
#include "store/commands/json/request.h"

static void del(struct json_request *r)
{
    if (!json_request_select(r, 2)) {
        return;
    }
    if (r->path.n_segments == 0) {
        if (r->key != NULL) {
            keyspace_delete(r->call->store, r->key, STORE_EVENT_JSON_DEL);
        } else {
            keyspace_remove(r->call->store, r->name, NULL);
        }
        reply_integer(r->call, (int64_t)r->matches.n);
        return;
    }
    for (size_t i = 0; i < r->matches.n; i++) {
        json_plan_remove(&r->plan, &r->matches.at[i], &r->matches.at[i]);
    }
    if (json_request_ready(r)) {
        reply_integer(r->call, (int64_t)json_request_apply(r, STORE_EVENT_JSON_DEL));
    }
}

void cmd_json_del(struct store_call *call)
{
    json_request_run(call, del);
}

static void clear(struct json_request *r)
{
    if (!json_request_select(r, 2) || (r->key == NULL && !json_request_fail(r, JSON_NO_KEY))) {
        return;
    }
    for (size_t i = 0; i < r->matches.n && json_work(&r->document, KEYSPACE_WORK_ELEMENT); i++) {
        const struct json_node *node = &r->matches.at[i];
        const enum json_kind kind = json_kind(node);
        if (kind == JSON_NUMBER ? json_as_real(node) != 0 : json_count(&r->document, node) > 0) {
            json_plan_replace(&r->plan, node, arg_of(kind == JSON_NUMBER ? "0" : kind == JSON_ARRAY ? "[]" : "{}"));
        }
    }
    if (json_request_ready(r)) {
        reply_integer(r->call, (int64_t)json_request_apply(r, STORE_EVENT_JSON_CLEAR));
    }
}

void cmd_json_clear(struct store_call *call)
{
    json_request_run(call, clear);
}
