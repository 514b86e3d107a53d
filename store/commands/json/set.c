/* JSON.SET, JSON.MERGE and JSON.MSET. */
#include "store/commands/json/set.h"

#include <assert.h>
#include <stdlib.h>

#include "store/commands/json/request.h"
#include "store/commands/merge_sort.h"
#include "store/entry/allocate.h"
#include "store/keyspace/state.h"

enum mode { SET_ALWAYS, SET_IF_ABSENT, SET_IF_PRESENT, SET_MERGE };

enum outcome {
    FAILED, /* the error has been replied */
    SKIPPED,
    PLANNED,
    WHOLE /* the value is the new document */
};

static enum outcome fail(struct json_request *r, const char *error)
{
    (void)json_request_fail(r, error);
    return FAILED;
}

/* Plans adding a member to an object, for a singular path that has no match. */
static enum outcome plan_member(struct json_request *r)
{
    struct json_node parent;
    struct iovec name;
    const bool has_parent = json_select_parent(&r->document, &r->path, &parent, &name);
    if (name.iov_len == 0) {
        return fail(r, "ERR array index out of range");
    }
    if (!has_parent || json_kind(&parent) != JSON_OBJECT) {
        return SKIPPED;
    }
    json_request_check_depth(r, parent.depth + 1);
    json_plan_add(&r->plan, &parent, name, json_buffer_bytes(&r->values));
    return json_request_ready(r) ? PLANNED : FAILED;
}

static enum outcome plan_matches(struct json_request *r, enum mode mode)
{
    if (!json_select(&r->document, &r->path, &r->matches) && !json_request_ok(r)) {
        return FAILED;
    }
    if (r->matches.n == 0 || mode == SET_IF_ABSENT) {
        if (mode != SET_IF_PRESENT && !r->path.is_singular) {
            return fail(r, "ERR wrong static path");
        }
        return mode == SET_IF_PRESENT || r->matches.n > 0 ? SKIPPED : plan_member(r);
    }
    for (size_t i = 0; i < r->matches.n && r->document.status == JSON_OK; i++) {
        json_request_check_depth(r, r->matches.at[i].depth);
        (mode == SET_MERGE ? json_plan_merge : json_plan_replace)(&r->plan, &r->matches.at[i],
                                                                  json_buffer_bytes(&r->values));
    }
    return json_request_ready(r) ? PLANNED : FAILED;
}

static enum outcome plan_whole(struct json_request *r)
{
    return json_needs_memory_for(&r->document, json_buffer_bytes(&r->values)) || json_request_ok(r) ? WHOLE : FAILED;
}

/* Plans one write to the open document. `words` are its key, path and value. */
static enum outcome plan(struct json_request *r, const struct iovec words[3], enum mode mode, bool exists)
{
    if (!json_request_value(r, words[2]) || !json_request_path(r, words[1])) {
        return FAILED;
    }
    const bool is_root = r->path.n_segments == 0;
    if (!exists) {
        return mode == SET_IF_PRESENT ? SKIPPED
               : is_root              ? plan_whole(r)
                                      : fail(r, "ERR new objects must be created at the root");
    }
    return is_root && (mode == SET_ALWAYS || mode == SET_IF_PRESENT) ? plan_whole(r) : plan_matches(r, mode);
}

static enum outcome set(struct store_call *call, const struct iovec words[3], enum mode mode, enum store_event event)
{
    struct json_request r;
    json_request_init(&r, call);
    const enum outcome outcome = json_request_key(&r, words[0]) ? plan(&r, words, mode, r.key != NULL) : FAILED;
    if (outcome == WHOLE) {
        struct value_change change;
        value_change_begin_new(&change, call->store, r.name, KEYSPACE_JSON);
        change.deadline_ms = r.key != NULL ? key_deadline_ms(r.key) : KEYSPACE_NO_DEADLINE;
        json_build(&change, json_buffer_bytes(&r.values));
        (void)value_change_end(&change, event);
    } else if (outcome == PLANNED) {
        (void)json_request_apply(&r, event);
    }
    json_request_fini(&r);
    return outcome;
}

static void set_with_options(struct store_call *call, enum mode mode, enum store_event event)
{
    const struct iovec *argv = call->argv;
    for (unsigned i = 4; i < call->argc; i++) {
        if (mode == SET_ALWAYS && (arg_is(argv[i], "NX") || arg_is(argv[i], "XX"))) {
            mode = arg_is(argv[i], "NX") ? SET_IF_ABSENT : SET_IF_PRESENT;
        } else if (!arg_is(argv[i], "FORMAT") || i + 1 == call->argc) {
            reply_syntax_error(call);
            return;
        } else if (arg_is(argv[i + 1], "JSON") || arg_is(argv[i + 1], "STRING")) {
            i++;
        } else {
            reply_error(call, "ERR wrong format: only JSON is supported");
            return;
        }
    }
    const enum outcome outcome = set(call, argv + 1, mode, event);
    if (outcome == SKIPPED) {
        reply_null(call);
    } else if (outcome != FAILED) {
        reply_ok(call);
    }
}

void cmd_json_set(struct store_call *call)
{
    set_with_options(call, SET_ALWAYS, STORE_EVENT_JSON_SET);
}

void cmd_json_merge(struct store_call *call)
{
    set_with_options(call, SET_MERGE, STORE_EVENT_JSON_MERGE);
}

/* --- JSON.MSET ---------------------------------------------------------------------------------------------------- */

/* Tries the `n` writes to one key, which begin at these arguments. Each sees the earlier ones, in a copy. */
static bool try_key(struct store_call *call, const unsigned *at, size_t n)
{
    struct value_change copy;
    struct json_request r;
    enum outcome outcome = SKIPPED;
    json_request_init(&r, call);
    if (!json_request_key(&r, call->argv[at[0]])) {
        return false;
    }
    value_change_begin_copy(&copy, call->store, r.key, KEYSPACE_JSON);
    for (size_t i = 0; i < n && outcome != FAILED; i++) {
        json_request_init(&r, call);
        json_open_value(&r.document, &copy.value, call->store);
        outcome = plan(&r, &call->argv[at[i]], SET_ALWAYS, copy.value.count > 0);
        if (i + 1 < n && outcome == WHOLE) {
            value_remove_range(&copy, 0, copy.value.count);
            json_build(&copy, json_buffer_bytes(&r.values));
        } else if (i + 1 < n && outcome == PLANNED) {
            (void)json_plan_apply(&r.plan, &copy);
        }
        json_request_fini(&r);
    }
    value_change_forget(&copy);
    return outcome != FAILED;
}

static int by_key(void *ctx, const void *x, const void *y)
{
    const struct store_call *call = ctx;
    const struct iovec a = call->argv[*(const unsigned *)x], b = call->argv[*(const unsigned *)y];
    return a.iov_len != b.iov_len ? (a.iov_len < b.iov_len ? -1 : 1)
           : a.iov_len > 0        ? memcmp(a.iov_base, b.iov_base, a.iov_len)
                                  : 0;
}

static bool try_all(struct store_call *call)
{
    const unsigned n = call->argc / 3;
    if (call->argc % 3 != 1) {
        reply_error(call, "ERR wrong number of arguments for 'json.mset' command");
        return false;
    }
    unsigned *memory = must_malloc(2 * sizeof *memory * n);
    for (unsigned i = 0; i < n; i++) {
        memory[i] = 1 + 3 * i;
    }
    void *arrays[] = {memory, memory + n};
    bool ok = merge_sort(call->store, arrays, n, &(struct merge_sort){sizeof *memory, by_key, call});
    unsigned *at = arrays[0], *rank = arrays[1];
    for (unsigned i = 0; i < n; i++) {
        rank[at[i] / 3] = i;
    }
    for (unsigned i = 0; ok && i < n; i++) { /* handle each key once, where it is first named */
        const unsigned first = rank[i];
        unsigned end = first + 1;
        if (first > 0 && by_key(call, &at[first - 1], &at[first]) == 0) {
            continue;
        }
        while (end < n && by_key(call, &at[first], &at[end]) == 0) {
            end++;
        }
        ok = try_key(call, at + first, end - first);
    }
    free(memory);
    return ok;
}

void json_mset_check(struct store_call *call)
{
    (void)try_all(call);
}

void cmd_json_mset(struct store_call *call)
{
    if (!try_all(call)) {
        return;
    }
    /* Observers see each write as a JSON.SET, so the feed need not carry whole documents. */
    const struct store_call *running = call->store->running.call;
    struct iovec argv[4] = {arg_of("JSON.SET")};
    const struct store_call single = {
        .command = store_command_find(argv->iov_base, argv->iov_len), .argv = argv, .argc = 4};
    call->store->running.call = &single;
    bool ok = true;
    for (unsigned i = 1; ok && i < call->argc; i += 3) {
        memcpy(argv + 1, call->argv + i, 3 * sizeof *argv);
        ok = set(call, call->argv + i, SET_ALWAYS, STORE_EVENT_JSON_MSET) != FAILED;
    }
    assert(ok || call->store->beneath != NULL); /* only a speculation may refuse a write here */
    call->store->running.call = running;
    if (ok) {
        reply_ok(call);
    }
}
