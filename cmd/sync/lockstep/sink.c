/* Writes batches to the cluster (docs/internals/SYNC.md). One batch is:
 *
 *   MULTI
 *   SET position "" NX        "" is no position
 *   DEL position key ...      all keys that are deleted or replaced; this also cancels their fills
 *   SET, HSET, HSETEX XX ...
 *   SET position NEW NX
 *   EXEC FENCE lease token
 *
 * A transaction goes on after a command that fails. But no write can meet another type after the DEL, and if the DEL
 * is refused, which a ledger does, the position is still there and stays as it was. */
#include "cmd/sync/lockstep/sink.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/client/request.h"
#include "cmd/sync/text.h"

#define ENTRY_BYTES_DEFAULT ((size_t)16 * 1024 * 1024) /* the default of max-entry-size */
#define ARG_OVERHEAD_BYTES 16u                         /* an upper bound on an argument's overhead in a log entry */
#define SCAN_COUNT "1000"
#define SHOWN_BYTES_MAX 100u
#define NUMBER_BYTES sizeof "18446744073709551615"

/* What is done for one change. */
struct step {
    const struct change *change;
    bool deletes, writes;
};

enum refusal { REFUSAL_OTHER, REFUSAL_SPREAD, REFUSAL_MEMORY };

struct sink {
    struct sync *sync;
    struct link link;
    size_t entry_bytes;
    bool is_spread; /* the keys span shards or groups, so they are deleted one by one */
    char token[NUMBER_BYTES], ttl[NUMBER_BYTES];
    /* Commands that are not sent yet, and the words of the next one. */
    struct requests requests;
    size_t n_requests;
    struct iovec *words;
    size_t n_words, words_capacity;
    enum refusal refusal; /* how the last exchange was refused */
};

/* --- Commands ----------------------------------------------------------------------------------------------------- */

static void add_arg(struct sink *sink, struct iovec bytes)
{
    if (sink->n_words == sink->words_capacity) {
        sink->words_capacity = 2 * sink->n_words + 64;
        sink->words = allocated(realloc(sink->words, sink->words_capacity * sizeof *sink->words));
    }
    sink->words[sink->n_words++] = bytes.iov_len > 0 ? bytes : request_arg("");
}

static void text(struct sink *sink, const char *string)
{
    add_arg(sink, request_arg(string));
}

static void begin(struct sink *sink, const char *command, struct iovec key)
{
    sink->n_words = 0;
    text(sink, command);
    add_arg(sink, key);
}

static void end(struct sink *sink)
{
    (void)allocated(requests_add(&sink->requests, sink->words, (unsigned)sink->n_words) ? sink->requests.data : NULL);
    sink->n_requests++;
}

static enum sync_status send_requests(struct sink *sink, size_t *n)
{
    const size_t len = sink->requests.len;

    *n = sink->n_requests;
    sink->requests.len = sink->n_requests = 0;
    return connection_write(sink->link.connection, sink->requests.data, len) ? SYNC_OK : link_broken(&sink->link);
}

static bool mentions(const struct reply_item *reply, const char *part)
{
    return reply_is_error(reply) && memmem(reply->text, reply->len, part, strlen(part)) != NULL;
}

/* Sends the commands, and reads all replies. Returns the first error, if any, and stores the last reply in `last`. */
static enum sync_status exchange(struct sink *sink, struct reply_item *last)
{
    char first_error[sizeof sink->sync->error];
    size_t n;
    enum sync_status first = send_requests(sink, &n);

    sink->refusal = REFUSAL_OTHER;
    if (first != SYNC_OK) {
        return first;
    }
    for (; n > 0; n--) {
        const enum sync_status status = link_read(&sink->link, last);
        if (status != SYNC_OK && !reply_is_error(last)) {
            sink->refusal = REFUSAL_OTHER;
            return first == SYNC_OK ? status : sync_fail(sink->sync, first, "%s", first_error);
        }
        if (status != SYNC_OK && first == SYNC_OK) {
            first = status;
            memcpy(first_error, sink->sync->error, sizeof first_error);
            sink->refusal = mentions(last, "CROSSSLOT ") ? REFUSAL_SPREAD
                            : mentions(last, "OOM ")     ? REFUSAL_MEMORY
                                                         : REFUSAL_OTHER;
        }
    }
    return first == SYNC_OK ? SYNC_OK : sync_fail(sink->sync, first, "%s", first_error);
}

/* Executes the commands as a fenced transaction, and stores its first reply in `first`, unless that is NULL. */
static enum sync_status commit(struct sink *sink, struct reply_item *first)
{
    struct reply_item replies, reply;
    /* MULTI is not pipelined: if it were refused, the commands would run without the fence. */
    enum sync_status status = link_call(&sink->link, 1, (const char *[]){"MULTI"}, NULL, &replies);

    sink->refusal = REFUSAL_OTHER;
    begin(sink, "EXEC", request_arg("FENCE"));
    text(sink, sink->sync->lease_key);
    text(sink, sink->token);
    end(sink);
    status = status == SYNC_OK ? exchange(sink, &replies) : status;
    if (status == SYNC_OK && (replies.type != '*' || replies.is_null)) {
        return sync_fail(sink->sync, SYNC_AGAIN, "Lockstep has not executed the transaction");
    }
    for (int64_t i = 0; status == SYNC_OK && i < replies.integer && reply_read(&sink->link.inside, &reply); i++) {
        if (i == 0 && first != NULL) {
            *first = reply;
        }
        /* WRONGTYPE is harmless for a patch: a client has replaced the hash since TYPE, as if after the patch. */
        if (reply_is_error(&reply) && (first != NULL || !reply_has_code(&reply, "WRONGTYPE"))) {
            status = link_refused(&sink->link, &reply);
        }
    }
    return status;
}

static void add_position(struct sink *sink, const char *position, bool only_if_absent)
{
    begin(sink, "SET", request_arg(sink->sync->position_key));
    text(sink, position);
    if (only_if_absent) {
        text(sink, "NX");
    }
    end(sink);
}

static enum sync_status write_position(struct sink *sink, const char *position)
{
    add_position(sink, position, false);
    return commit(sink, NULL);
}

/* True if the keys of a failed transaction can be deleted one by one instead. That needs no fencing, since an extra DEL
 * does invalidation no harm. Full memory must not keep stale values alive. */
static bool may_delete_singly(struct sink *sink)
{
    if (sink->sync->settings->form != FORM_INVALIDATE) {
        if (sink->refusal == REFUSAL_SPREAD) {
            (void)sink_refuse_spread(sink->sync);
        }
        return false;
    }
    if (sink->refusal == REFUSAL_SPREAD) {
        sync_log("the keys are in several shards or groups: they are deleted one by one, not atomically");
        sink->is_spread = true;
    }
    return sink->refusal != REFUSAL_OTHER;
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

static bool follows_same_key(const struct step *step)
{
    return text_equal(step[-1].change->key, step->change->key);
}

static bool is_too_large(const struct sink *sink, const struct change *change)
{
    size_t bytes = change->value.iov_len;

    for (unsigned i = 0; i < change->n_fields; i++) {
        bytes += change->fields[i].name.iov_len + change->fields[i].value.iov_len + (size_t)2 * ARG_OVERHEAD_BYTES;
    }
    if (bytes > sink->entry_bytes / 2) {
        sync_skip(sink->sync,
                  "%.*s is deleted instead of written: its row has %zu bytes, more than half of max-entry-size",
                  (int)(change->key.iov_len < SHOWN_BYTES_MAX ? change->key.iov_len : SHOWN_BYTES_MAX),
                  (const char *)change->key.iov_base, bytes);
    }
    return bytes > sink->entry_bytes / 2;
}

/* Plans the steps. For each key, only the last change that replaces it and the patches after that one are applied. */
static void plan(const struct sink *sink, const struct change *sorted, size_t n, struct step *steps)
{
    bool is_replaced = false;

    for (size_t i = n; i-- > 0;) {
        struct step *step = &steps[i];
        *step = (struct step){.change = &sorted[i]};
        is_replaced = is_replaced && follows_same_key(step + 1);
        if (!is_replaced) {
            step->writes = step->change->kind != CHANGE_DELETE && !is_too_large(sink, step->change);
            step->deletes = is_replaced = step->change->kind != CHANGE_PATCH || !step->writes;
        }
    }
}

static bool patches_old_value(const struct step *steps, size_t i)
{
    return steps[i].writes && !steps[i].deletes && (i == 0 || !follows_same_key(&steps[i]));
}

/* Checks the types of the keys that are to be patched. One that is not a hash is deleted. */
static enum sync_status check_patches(struct sink *sink, struct step *steps, size_t n)
{
    size_t n_asked;

    for (size_t i = 0; i < n; i++) {
        if (patches_old_value(steps, i)) {
            begin(sink, "TYPE", steps[i].change->key);
            end(sink);
        }
    }
    enum sync_status status = send_requests(sink, &n_asked);
    for (size_t i = 0; i < n && n_asked > 0 && status == SYNC_OK; i++) {
        struct reply_item type;
        if (patches_old_value(steps, i)) {
            status = link_read(&sink->link, &type);
            steps[i].deletes = type.len != 4 || memcmp(type.text, "hash", 4) != 0;
        }
    }
    return status;
}

/* Queues the write of a hash. A patch uses HSETEX XX, so a key that was evicted meanwhile gets no partial row. */
static void add_fields(struct sink *sink, const struct change *change)
{
    char count[NUMBER_BYTES];
    unsigned n_values = 0;

    for (unsigned i = 0; i < change->n_fields; i++) {
        n_values += change->fields[i].value.iov_base != NULL;
    }
    begin(sink, change->kind == CHANGE_PATCH ? "HSETEX" : "HSET", change->key);
    if (change->kind == CHANGE_PATCH) {
        (void)snprintf(count, sizeof count, "%u", n_values);
        text(sink, "XX");
        text(sink, "FIELDS");
        text(sink, count);
    }
    for (unsigned i = 0; i < change->n_fields; i++) {
        if (change->fields[i].value.iov_base != NULL) {
            add_arg(sink, change->fields[i].name);
            add_arg(sink, change->fields[i].value);
        }
    }
    if (n_values > 0) {
        end(sink);
    }
    begin(sink, "HDEL", change->key);
    for (unsigned i = 0; i < change->n_fields; i++) {
        if (change->fields[i].value.iov_base == NULL) {
            add_arg(sink, change->fields[i].name);
        }
    }
    if (n_values < change->n_fields) {
        end(sink);
    }
}

static void add_write(struct sink *sink, const struct change *change)
{
    if (change->kind == CHANGE_STRING) {
        begin(sink, "SET", change->key);
        add_arg(sink, change->value);
        end(sink);
    } else {
        add_fields(sink, change);
    }
    if (sink->sync->settings->ttl_s != 0) {
        begin(sink, "EXPIRE", change->key);
        text(sink, sink->ttl);
        end(sink);
    }
}

static enum sync_status write_steps(struct sink *sink, const struct step *steps, size_t n, const char *position)
{
    if (!sink->is_spread) {
        add_position(sink, "", true);
        begin(sink, "DEL", request_arg(sink->sync->position_key));
        for (size_t i = 0; i < n; i++) {
            if (steps[i].deletes) {
                add_arg(sink, steps[i].change->key);
            }
        }
        end(sink);
        for (size_t i = 0; i < n; i++) {
            if (steps[i].writes) {
                add_write(sink, steps[i].change);
            }
        }
        add_position(sink, position, true);
        const enum sync_status status = commit(sink, NULL);
        if (status == SYNC_OK || !may_delete_singly(sink)) {
            return status;
        }
    }
    for (size_t i = 0; i < n; i++) {
        if (steps[i].deletes) {
            begin(sink, "DEL", steps[i].change->key);
            end(sink);
        }
    }
    const enum sync_status status = exchange(sink, &(struct reply_item){0});
    return status == SYNC_OK ? write_position(sink, position) : status;
}

static enum sync_status write_changes(struct sink *sink, const struct batch *batch)
{
    struct step *steps = allocated(calloc(batch->n, sizeof *steps));
    struct change *sorted = batch_sorted(batch);

    plan(sink, sorted, batch->n, steps);
    enum sync_status status = check_patches(sink, steps, batch->n);
    status = status == SYNC_OK ? write_steps(sink, steps, batch->n, batch->position) : status;
    free(sorted);
    free(steps);
    return status;
}

/* --- CHANGE_CLEAR ------------------------------------------------------------------------------------------------- */

/* Deletes the keys of `page`, in as many transactions as it takes. */
static enum sync_status delete_page(struct sink *sink, const struct batch *page)
{
    enum sync_status status = SYNC_OK;

    for (size_t done = 0, i = 0; done < page->n && status == SYNC_OK; i = done) {
        for (size_t bytes = 0; i < page->n && bytes < sink->entry_bytes / 8; i++) {
            begin(sink, "DEL", page->changes[i].key);
            end(sink);
            bytes += page->changes[i].key.iov_len + (size_t)2 * ARG_OVERHEAD_BYTES;
        }
        const bool is_fenced = !sink->is_spread;
        status = is_fenced ? commit(sink, NULL) : exchange(sink, &(struct reply_item){0});
        if (status == SYNC_OK) {
            done = i;
        } else if (is_fenced && may_delete_singly(sink) && sink->is_spread) {
            status = SYNC_OK;
        }
    }
    return status;
}

/* Deletes all keys with the prefix. Fills in progress are cancelled first: SCAN finds the keys of earlier fills, and
 * later fills read fresh data. */
static enum sync_status clear(struct sink *sink, struct iovec prefix)
{
    char cursor[LINK_CURSOR_BYTES] = "0";
    struct batch page = {0};
    struct reply_item reply;
    enum sync_status status = link_call(&sink->link, 1, (const char *[]){"CANCELFILLS"}, NULL, &reply);

    if (sink_is_unsupported(&reply)) {
        sync_log("below feature level 8, a fill in progress may store a row that is gone: see `lockstep upgrade`");
        status = SYNC_OK;
    }
    for (bool has_more = true; has_more && status == SYNC_OK; has_more = strcmp(cursor, "0") != 0) {
        status = sync_is_stopping() ? sync_fail(sink->sync, SYNC_AGAIN, "stopped while keys were removed")
                                    : link_scan(&sink->link, prefix, SCAN_COUNT, cursor, &page);
        status = status == SYNC_OK ? delete_page(sink, &page) : status;
        batch_clear(&page);
    }
    batch_fini(&page);
    return status;
}

/* --- The sink ----------------------------------------------------------------------------------------------------- */

static enum sync_status sink_write(void *self, const struct batch *batch)
{
    struct sink *sink = self;
    enum sync_status status;

    sink->refusal = REFUSAL_OTHER;
    if (batch->n > 0 && batch->changes[0].kind != CHANGE_CLEAR) {
        status = write_changes(sink, batch);
    } else {
        status = batch->n > 0 ? clear(sink, batch->changes[0].key) : SYNC_OK;
        status = status == SYNC_OK ? write_position(sink, batch->position) : status;
    }
    sink->sync->is_full = sink->refusal == REFUSAL_MEMORY;
    return status;
}

static void sink_close(void *self)
{
    struct sink *sink = self;

    link_close(&sink->link);
    free(sink->requests.data);
    free(sink->words);
    free(sink);
}

/* Reads max-entry-size, and relaxes the pipeline's order. Both are optional, since a user may lack the permission. */
static enum sync_status tune(struct sink *sink)
{
    struct reply_item reply, value;
    char number[NUMBER_BYTES];
    enum sync_status status =
        link_call(&sink->link, 3, (const char *[]){"CONFIG", "GET", "max-entry-size"}, NULL, &reply);

    sink->entry_bytes = ENTRY_BYTES_DEFAULT;
    if (status == SYNC_OK && reply_read(&sink->link.inside, &value) && reply_read(&sink->link.inside, &value)) {
        (void)snprintf(number, sizeof number, "%.*s", (int)value.len, value.text);
        sink->entry_bytes = strtoull(number, NULL, 10);
    }
    if (status != SYNC_AGAIN) {
        status = link_call(&sink->link, 3, (const char *[]){"CLIENT", "PIPELINE-ORDER", "SLOT"}, NULL, &reply);
    }
    return status == SYNC_AGAIN ? status : SYNC_OK;
}

static enum sync_status read_position(struct sink *sink, char **position)
{
    struct reply_item stored = {0};

    begin(sink, "GET", request_arg(sink->sync->position_key));
    end(sink);
    const enum sync_status status = commit(sink, &stored);
    const bool exists = status == SYNC_OK && !stored.is_null && stored.len > 0;
    *position = exists ? allocated(strndup(stored.text, stored.len)) : NULL;
    return status;
}

static enum sync_status sink_open(struct sync *sync, void **self, char **position, size_t *bytes_max)
{
    struct sink *sink = allocated(calloc(1, sizeof *sink));

    sink->sync = sync;
    (void)snprintf(sink->token, sizeof sink->token, "%" PRIu64, sync->token);
    (void)snprintf(sink->ttl, sizeof sink->ttl, "%" PRIu32, sync->settings->ttl_s);
    enum sync_status status = link_open_linearizable(&sink->link, sync, &sync->settings->seeds);
    status = status == SYNC_OK ? tune(sink) : status;
    status = status == SYNC_OK ? sink_find_layout(&sink->link, &sink->is_spread) : status;
    status = status == SYNC_OK ? read_position(sink, position) : status;
    if (status != SYNC_OK) {
        sink_close(sink);
        return status;
    }
    /* A key is sent up to three times, and the last row may take half of the entry. */
    *bytes_max = *bytes_max < sink->entry_bytes / 8 ? *bytes_max : sink->entry_bytes / 8;
    *self = sink;
    return SYNC_OK;
}

static enum sync_status sink_peek(struct sync *sync, char **position)
{
    struct link link;
    struct reply_item stored = {0};
    enum sync_status status = link_open_linearizable(&link, sync, &sync->settings->seeds);

    status =
        status == SYNC_OK ? link_call(&link, 2, (const char *[]){"GET", sync->position_key}, NULL, &stored) : status;
    *position =
        status == SYNC_OK && !stored.is_null && stored.len > 0 ? allocated(strndup(stored.text, stored.len)) : NULL;
    link_close(&link);
    return status;
}

const struct sink_ops lockstep_sink = {
    .check = sink_check, .open = sink_open, .write = sink_write, .close = sink_close, .peek = sink_peek};
