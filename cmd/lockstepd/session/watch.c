#include "cmd/lockstepd/session/watch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/router/operation.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/util/name_hash.h"
#include "cmd/lockstepd/session/client_memory.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/shards/redirect.h"

#define WATCHES_MAX 4096u
static_assert(WATCHES_MAX <= ROUTER_SUBREQUESTS_MAX, "one round reads all revisions");

/* The store's command that reads the revisions of keys. */
static const char revision_command[] = "lockstep.revision";

/* The memory of store_watch.key. */
struct watched {
    struct hashed by_name_link; /* in watch.by_name */
    unsigned number;            /* the index in watch.keys */
    char name[];
};

struct watch {
    struct group *group;      /* the group that owns all watched keys */
    struct store_watch *keys; /* the watched keys; each name is stored in a struct watched */
    unsigned n, capacity;
    struct buckets by_name;
    unsigned n_read; /* the number of known revisions; a WATCH is reading the others */
    size_t bytes;    /* the total length of the names, at most max-entry-size */
    /* The wait of the running WATCH. The session takes no request until it is answered, so that EXEC finds the
     * revisions. */
    struct wait wait;
    struct router_operation operation; /* one read per key, if the keys of that WATCH are in several slots */
};

const struct store_watch *watch_keys(const struct session *s, unsigned *n)
{
    *n = s->watch != NULL ? s->watch->n : 0;
    return s->watch != NULL ? s->watch->keys : NULL;
}

struct group *watch_group(const struct session *s)
{
    return s->watch != NULL && s->watch->n > 0 ? s->watch->group : NULL;
}

bool watch_has_moved(const struct session *s, const struct group *to)
{
    const struct watch *w = s->watch;
    bool all = w != NULL && w->n_read > 0 && w->group != to;

    for (unsigned i = 0; all && i < w->n_read; i++) {
        all = node_group_of_key(s->owner->node, w->keys[i].key) == to;
    }
    return all;
}

size_t watch_bytes(const struct session *s)
{
    const struct watch *w = s->watch;

    return w == NULL ? 0
                     : w->bytes + w->n * (sizeof(struct watched) + CLIENT_BLOCK_BYTES) + w->capacity * sizeof *w->keys +
                           w->by_name.size * sizeof *w->by_name.at;
}

/* Keep only the first `n` keys. */
static void keep_first(struct watch *w, unsigned n)
{
    for (unsigned i = n; i < w->n; i++) {
        struct watched *watched = LIST_OWNER(w->keys[i].key.iov_base, struct watched, name);
        w->bytes -= w->keys[i].key.iov_len;
        buckets_remove(&w->by_name, &watched->by_name_link);
        free(watched);
    }
    w->n = n;
    w->n_read = n;
    if (n == 0) {
        buckets_fini(&w->by_name);
        free(w->keys);
        w->keys = NULL;
        w->capacity = 0;
    }
}

void watch_clear(struct session *s)
{
    if (s->state.failed_watch != 0) {
        s->state.failed_watch = 0;
        session_update_conditions(s);
    }
    if (s->watch != NULL && s->watch->n > 0) {
        keep_first(s->watch, 0);
        parts_update(s);
    }
}

void watch_free(struct watch *w)
{
    if (w != NULL) {
        keep_first(w, 0);
        free(w);
    }
}

/* --- Adding keys -------------------------------------------------------------------------------------------------- */

static bool is_watched(const struct watch *w, unsigned database, struct iovec key, uint64_t hash)
{
    for (struct hashed *at = buckets_first(&w->by_name, hash); at != NULL; at = buckets_next(&w->by_name, at)) {
        const struct store_watch *other = &w->keys[LIST_OWNER(at, struct watched, by_name_link)->number];
        if (other->database == database && arg_equal(other->key, key)) {
            return true;
        }
    }
    return false;
}

/* Watches a key. Returns the text of an error, or NULL on success. A key that is already watched keeps its older
 * revision. */
static const char *add(struct watch *w, unsigned database, struct iovec key, size_t bytes_max)
{
    const uint64_t hash = name_hash(key, database);

    if (is_watched(w, database, key, hash)) {
        return NULL;
    }
    if (w->n == WATCHES_MAX || key.iov_len > bytes_max || w->bytes > bytes_max - key.iov_len) {
        return "ERR Too many watched keys";
    }
    struct store_watch *keys = array_reserve(w->keys, w->n, &w->capacity, sizeof *keys);
    if (keys == NULL) {
        return ERROR_NO_MEMORY;
    }
    w->keys = keys;
    struct watched *watched = malloc(sizeof *watched + key.iov_len);
    if (watched == NULL) {
        return ERROR_NO_MEMORY;
    }
    if (key.iov_len > 0) {
        memcpy(watched->name, key.iov_base, key.iov_len);
    }
    watched->number = w->n;
    buckets_add(&w->by_name, &watched->by_name_link, hash);
    w->keys[w->n++] = (struct store_watch){.key = {watched->name, key.iov_len}, .database = database};
    w->bytes += key.iov_len;
    return NULL;
}

/* --- Reading revisions -------------------------------------------------------------------------------------------- */

/* Take the revisions from an array of integers. Returns false if the reply is something else. */
static bool take_revisions(struct watch *w, struct reply_view *reply)
{
    bool fits = reply->first.kind == REPLY_ARRAY && reply->first.n == w->n - w->n_read;

    for (unsigned i = w->n_read; i < w->n && fits; i++) {
        struct reply_element e;
        reply_next(&reply->rest, &e);
        fits = e.kind == REPLY_INTEGER && e.integer >= 0;
        w->keys[i].revision = fits ? (uint64_t)e.integer : 0;
    }
    return fits;
}

static void confirm(struct watch *w)
{
    w->n_read = w->n;
    w->group = w->wait.session->at->group;
    resp_write_status(wait_call(&w->wait).out, "OK");
    wait_end(&w->wait);
}

/* Replies to a WATCH whose keys are in another group than the earlier keys were. If those have moved, the reply is OK,
 * since EXEC will fail even without the new keys. */
static void reply_other_group(struct call call, const char *error)
{
    if (watch_has_moved(call.session, call.session->at->group)) {
        call_ok(&call);
    } else {
        call_error(&call, "%s", error);
    }
}

static void read_reply(struct session *s, struct reply_view *reply, void *data, struct resp_buffer *out)
{
    struct wait *wait = s->wait;
    struct watch *w = s->watch;

    (void)data, (void)out;
    if (reply == NULL) {
        wait_fail(wait, ERROR_NO_MEMORY);
    } else if (reply->first.kind == REPLY_ERROR) {
        wait_pass_on(wait, reply);
    } else if (w->n_read > 0 && w->group != s->at->group) { /* the new keys were given to another group */
        reply_other_group(wait_call(wait), ERROR_CROSSSLOT);
        wait_end(wait);
    } else if (!take_revisions(w, reply)) {
        wait_fail(wait, "ERR unexpected answer to the read of revisions");
    } else {
        confirm(w);
    }
}

static void take_one_cb(struct router_operation *operation, enum exec_outcome outcome, struct iovec reply)
{
    static const char before[] = "*1\r\n:";
    struct watch *w = LIST_OWNER(operation, struct watch, operation);
    struct session *s = w->wait.session;
    const size_t skipped = sizeof before - 1;

    (void)outcome;
    if (!arg_begins_with(reply, arg_of(before)) ||
        !arg_digits((struct iovec){(char *)reply.iov_base + skipped, reply.iov_len - skipped - 2},
                    &w->keys[w->n - 1 - operation->n_pending].revision)) {
        resp_buffer_append(wait_call(&w->wait).out, reply.iov_base, reply.iov_len);
        wait_end(&w->wait);
    } else if (operation->n_pending == 0 && w->group == s->at->group) {
        confirm(w);
    } else if (operation->n_pending == 0 && w->n_read > 0) {
        reply_other_group(wait_call(&w->wait), ERROR_CROSSSLOT);
        wait_end(&w->wait);
    } else if (operation->n_pending == 0) { /* some revisions may be those of the keys' former group */
        w->group = s->at->group;
        wait_go(&w->wait);
    }
}

/* Reads each new key's revision from the shard of its slot. The reads need not be atomic, since EXEC checks all
 * revisions at one instant. */
static void ask_each_cb(struct wait *wait)
{
    struct session *s = wait->session;
    struct watch *w = s->watch;
    struct iovec argv[2] = {arg_of(revision_command)};
    const struct store_request in = {.command = store_command_find(argv[0].iov_base, argv[0].iov_len),
                                     .argv = argv,
                                     .argc = 2,
                                     .database = s->settings.database};
    bool has_memory = submit_queue(s) != NULL;

    if (has_memory) {
        w->operation.take = take_one_cb;
        router_operation_begin(&w->operation, &s->routing->queue);
    }
    for (unsigned i = w->n_read; i < w->n && has_memory; i++) {
        argv[1] = w->keys[i].key;
        const struct router_input input = submit_input(s, FORWARD_RECORD, &in, forward_slot_of(s, &in));
        has_memory = router_operation_add(&w->operation, &input, false);
    }
    if (!has_memory) {
        wait_fail(wait, ERROR_NO_MEMORY);
    }
}

static void release_cb(struct wait *wait)
{
    struct watch *w = wait->session->watch;

    router_operation_end(&w->operation);
    if (w->n_read < w->n) {
        keep_first(w, w->n_read);
    }
    parts_update(wait->session);
}

/* Submits the read of the new keys' revisions. With keys in several slots, it first waits for earlier requests. */
static bool submit(struct session *s, const struct store_command *command)
{
    struct watch *w = s->watch;
    const unsigned argc = 1 + w->n - w->n_read;
    struct iovec *argv = malloc(argc * sizeof *argv);

    if (argv == NULL) {
        return false;
    }
    argv[0] = arg_of(revision_command);
    for (unsigned i = 1; i < argc; i++) {
        argv[i] = w->keys[w->n_read + i - 1].key;
    }
    const struct store_request in = {.command = command, .argv = argv, .argc = argc, .database = s->settings.database};
    const bool is_spread = forward_spans(s) && forward_slot_of(s, &in) == STORE_SEVERAL_SLOTS;
    const bool is_sent = is_spread || submit_record(s, &in, read_reply, NULL);
    if (is_sent) {
        w->wait = (struct wait){
            .run = is_spread ? ask_each_cb : NULL, .release = release_cb, .is_not_yet_blocked = is_spread};
        session_wait(s, &w->wait);
    }
    free(argv);
    return is_sent;
}

void run_watch(struct call *call)
{
    struct session *s = call->session;
    const struct store_command *command = store_command_find(revision_command, sizeof revision_command - 1);
    const char *error = NULL;

    if (s->in_multi) {
        call_error(call, "ERR WATCH inside MULTI is not allowed");
        return;
    }
    if (redirect_refuses(s, command, call->argv, call->argc, call->out)) {
        return;
    }
    if (s->watch == NULL) {
        s->watch = calloc(1, sizeof *s->watch);
    }
    if (s->watch == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    if (s->watch->n > 0 && s->watch->group != s->at->group) {
        reply_other_group(*call, destination_spread_error(s->owner->node));
        return;
    }
    s->watch->group = s->at->group;
    for (unsigned i = 1; i < call->argc && error == NULL; i++) {
        error = add(s->watch, s->settings.database, call->argv[i], s->owner->config->entry_bytes_max);
    }
    if (error == NULL && s->watch->n == s->watch->n_read) {
        call_ok(call); /* all keys were already watched */
    } else if (error != NULL || !submit(s, command)) {
        keep_first(s->watch, s->watch->n_read);
        call_error(call, "%s", error != NULL ? error : ERROR_NO_MEMORY);
    }
}

void run_unwatch(struct call *call)
{
    watch_clear(call->session);
    call_ok(call);
}
