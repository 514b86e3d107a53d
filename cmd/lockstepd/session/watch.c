#include "cmd/lockstepd/session/watch.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/util/array.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/util/name_hash.h"
#include "cmd/lockstepd/session/session.h"

#define WATCHES_MAX 4096u
#define INDEXED_MIN 16u /* fewer keys are looked through */
#define INDEX_SIZE (2u * WATCHES_MAX)

/* The command of the store that reads revisions. */
static const char revision_command[] = "lockstep.revision";

struct watch {
    struct group *group;      /* of all keys */
    struct store_watch *keys; /* whose names are owned */
    unsigned n, capacity;
    uint16_t *index;  /* a hash table of numbers of keys, from 1 on; NULL: there is none yet */
    unsigned n_read;  /* revisions that are known; a WATCH is reading the others */
    size_t bytes;     /* of names: at most max-entry-size */
    struct wait wait; /* for that WATCH. Until it is answered the session takes no request, so that EXEC finds the
                       * revisions */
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

size_t watch_bytes(const struct session *s)
{
    const struct watch *w = s->watch;

    return w == NULL ? 0 : w->bytes + (w->index != NULL ? INDEX_SIZE * sizeof *w->index : 0);
}

/* Keep only the first `n` keys. */
static void cut(struct watch *w, unsigned n)
{
    for (unsigned i = n; i < w->n; i++) {
        w->bytes -= w->keys[i].key.iov_len;
        free(w->keys[i].key.iov_base);
    }
    w->n = n;
    w->n_read = n;
    free(w->index);
    w->index = NULL;
    if (n == 0) {
        free(w->keys);
        w->keys = NULL;
        w->capacity = 0;
    }
}

void watch_clear(struct session *s)
{
    if (s->watch != NULL && s->watch->n > 0) {
        cut(s->watch, 0);
        parts_watch_changed(s);
    }
}

void watch_free(struct watch *w)
{
    if (w != NULL) {
        cut(w, 0);
        free(w);
    }
}

/* --- Adding keys -------------------------------------------------------------------------------------------------- */

static bool is_key(const struct store_watch *watch, unsigned database, struct iovec key)
{
    return watch->database == database && arg_equal(watch->key, key);
}

/* Where the number of the key is in the index, or would be. */
static uint16_t *place_of(const struct watch *w, unsigned database, struct iovec key)
{
    size_t at = name_hash(key, database) % INDEX_SIZE;

    while (w->index[at] != 0 && !is_key(&w->keys[w->index[at] - 1], database, key)) {
        at = (at + 1) % INDEX_SIZE;
    }
    return &w->index[at];
}

static void index_key(const struct watch *w, unsigned i)
{
    *place_of(w, w->keys[i].database, w->keys[i].key) = (uint16_t)(i + 1);
}

static bool is_watched(struct watch *w, unsigned database, struct iovec key)
{
    if (w->index == NULL && w->n >= INDEXED_MIN) {
        w->index = calloc(INDEX_SIZE, sizeof *w->index);
        for (unsigned i = 0; w->index != NULL && i < w->n; i++) {
            index_key(w, i);
        }
    }
    if (w->index != NULL) {
        return *place_of(w, database, key) != 0;
    }
    for (unsigned i = 0; i < w->n; i++) {
        if (is_key(&w->keys[i], database, key)) {
            return true;
        }
    }
    return false;
}

/* Returns the text of an error, or NULL when the key is watched. If it was before, the older revision stands. */
static const char *add(struct watch *w, unsigned database, struct iovec key, size_t bytes_max)
{
    if (is_watched(w, database, key)) {
        return NULL;
    }
    if (w->n == WATCHES_MAX || key.iov_len > bytes_max || w->bytes > bytes_max - key.iov_len) {
        return "ERR Too many watched keys";
    }
    struct store_watch *keys = array_with_room(w->keys, w->n, &w->capacity, sizeof *keys);
    if (keys == NULL) {
        return ERROR_NO_MEMORY;
    }
    w->keys = keys;
    const struct iovec copy = {.iov_base = malloc(key.iov_len + 1), .iov_len = key.iov_len};
    if (copy.iov_base == NULL) {
        return ERROR_NO_MEMORY;
    }
    if (key.iov_len > 0) {
        memcpy(copy.iov_base, key.iov_base, key.iov_len);
    }
    w->keys[w->n++] = (struct store_watch){.key = copy, .database = database};
    if (w->index != NULL) {
        index_key(w, w->n - 1);
    }
    w->bytes += key.iov_len;
    return NULL;
}

/* --- Reading revisions -------------------------------------------------------------------------------------------- */

/* Take the revisions from an array of integers. False: the reply is something else. */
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

static void read_reply(struct wait *wait, struct reply_view *reply)
{
    struct session *s = wait->session;
    struct watch *w = s->watch;

    if (reply->first.kind == REPLY_ERROR) {
        wait_pass_on(wait, reply);
    } else if (w->n_read > 0 && w->group != s->at->group) { /* the new keys were given to another group */
        wait_fail(wait, ERROR_CROSSSLOT);
    } else if (!take_revisions(w, reply)) {
        wait_fail(wait, "ERR unexpected answer to the read of revisions");
    } else {
        w->n_read = w->n;
        w->group = s->at->group;
        resp_write_status(wait_call(wait).out, "OK");
        wait_end(wait);
    }
}

static void release_cb(struct wait *wait)
{
    struct watch *w = wait->session->watch;

    if (w->n_read < w->n) {
        cut(w, w->n_read);
    }
    parts_watch_changed(wait->session);
}

/* Does not wait for earlier requests. */
static bool submit(struct session *s)
{
    struct watch *w = s->watch;
    const unsigned argc = 1 + w->n - w->n_read;
    struct iovec *argv = malloc(argc * sizeof *argv);

    if (argv == NULL) {
        return false;
    }
    argv[0] = (struct iovec){(void *)(uintptr_t)revision_command, sizeof revision_command - 1};
    for (unsigned i = 1; i < argc; i++) {
        argv[i] = w->keys[w->n_read + i - 1].key;
    }
    w->wait = (struct wait){.release = release_cb};
    session_wait(s, &w->wait);
    wait_ask(&w->wait, &(struct wait_question){.reader = read_reply, .argv = argv, .argc = argc});
    free(argv);
    return true;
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
    if (dispatch_is_elsewhere(s, command, call->argv, call->argc, call->out)) {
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
        call_error(call, "%s", ERROR_CROSSSLOT);
        return;
    }
    s->watch->group = s->at->group;
    for (unsigned i = 1; i < call->argc && error == NULL; i++) {
        error = add(s->watch, s->database, call->argv[i], s->owner->config->entry_bytes_max);
    }
    if (error == NULL && s->watch->n == s->watch->n_read) {
        call_ok(call); /* all were watched before */
    } else if (error != NULL || !submit(s)) {
        cut(s->watch, s->watch->n_read);
        call_error(call, "%s", error != NULL ? error : ERROR_NO_MEMORY);
    }
}

void run_unwatch(struct call *call)
{
    watch_clear(call->session);
    call_ok(call);
}
