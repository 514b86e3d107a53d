#include "cmd/lockstepd/session/search/search.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/feature_level.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/search/cursors.h"
#include "cmd/lockstepd/session/search/merger.h"
#include "cmd/lockstepd/session/search/round.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "store/merge.h"
#include "store/prefixes.h"
#include "store/search_shared.h"

#define UNEXPECTED "ERR unexpected answer of a group"
#define QUERY_ELEMENTS 4u /* the elements of a group's reply; a packed part also has the dialect */
/* Smaller results of FT.SEARCH are merged at once, and those of other commands get their first slice at once. */
#define MERGER_BYTES_MIN ((size_t)1024 * 1024)

/* Each stage but STARTING and MERGING waits for one round.
 *
 *   queries, FT.INFO     STARTING -> QUERYING [-> FETCHING -> COPYING] [-> STARTING] [-> MERGING]
 *   FT.CREATE            STARTING -> CHANGING -> FETCHING -> COPYING
 *   FT.DROPINDEX         STARTING -> FINDING [-> PURGING [-> STARTING]] -> CHANGING -> FETCHING -> COPYING
 *   FT.ALTER, FT.ALIAS*  STARTING -> CHECKING [-> ESTIMATING] -> CHANGING [-> STARTING] -> FETCHING -> COPYING
 *   FT._LIST             STARTING -> LISTING
 *   FT.CURSOR            STARTING [-> PAGING] */
enum stage {
    STARTING,
    QUERYING,
    MERGING,
    LISTING,
    PAGING,
    FINDING,
    CHECKING,
    ESTIMATING,
    PURGING,
    CHANGING,
    FETCHING,
    COPYING
};

struct search {
    struct wait wait; /* must be the first member */
    const struct command_entry *entry;
    enum stage stage;
    struct search_round round;
    uint64_t until_ms; /* the deadline for retries, on the clock of uv_now */
    uint64_t began_ns;
    enum { NOTHING_DONE, CATALOG_COPIED, DOCUMENTS_PURGED, CATALOG_CHANGED } progress;
    struct iovec *dropped;   /* FT.DROPINDEX: the definition of the index */
    uint64_t digest;         /* the digest of the catalog that CHECKING has read */
    struct iovec definition; /* the definition of a query's index; points into the round's replies */
    struct store_search_paging paging;
    struct merger *merger;
    struct reply_record rows;  /* the merger's output, if it is for a cursor */
    struct resp_buffer merged; /* the merger's output otherwise, written through `render` */
    struct render render;
};

static bool is_command(const struct search *x, const char *name)
{
    return strcmp(x->entry->name, name) == 0;
}

/* Nodes of earlier versions don't know the commands for packed parts. */
static bool may_pack(const struct sessions *owner)
{
    return feature_level_may_be(owner, LEVEL_CURSORS) && feature_level_is_known(owner) &&
           replica_feature_level_newest(group_replica(owner->first_group)) >= LEVEL_CURSORS;
}

/* Returns the command that asks one group for its part, or NULL if this is not a query. */
static const char *part_command(const struct search *x)
{
    static const char *const names[][3] = {
        {"ft.search", STORE_QUERY_COMMAND, STORE_PACKED_SEARCH_COMMAND},
        {"ft.info", STORE_QUERY_INFO_COMMAND},
        {"ft.aggregate", STORE_QUERY_AGGREGATE_COMMAND, STORE_PACKED_AGGREGATE_COMMAND},
        {"ft.tagvals", STORE_QUERY_TAGS_COMMAND, STORE_PACKED_TAGS_COMMAND}};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (is_command(x, names[i][0])) {
            return names[i][names[i][2] != NULL && may_pack(x->wait.session->owner) ? 2 : 1];
        }
    }
    return NULL;
}

static bool deletes_documents(const struct search *x)
{
    return x->wait.argc > 2 && arg_is(x->wait.argv[2], "dd");
}

static struct sessions *owner_of(const struct search *x)
{
    return x->wait.session->owner;
}

/* The groups work in parallel, so the time of the call is that until all of them have replied. */
static void count_call(const struct search *x, bool has_failed)
{
    const struct meter_call call = {.session = &x->wait.session->first.exec,
                                    .command = x->entry->row,
                                    .argv = x->wait.argv,
                                    .argc = x->wait.argc,
                                    .ns = uv_hrtime() - x->began_ns};

    meter_add(&owner_of(x)->observer.meter, &call, has_failed);
}

/* Ends the command. Once the catalog has changed, it succeeds despite an error: the next query repairs the copies. */
static void end(struct search *x, const char *error)
{
    count_call(x, x->progress != CATALOG_CHANGED);
    if (x->progress == CATALOG_CHANGED) {
        resp_write_status(wait_call(&x->wait).out, "OK");
        wait_end(&x->wait);
        return;
    }
    wait_fail(&x->wait,
              x->progress == DOCUMENTS_PURGED && x->round.outcome != EXEC_EXECUTED ? ERROR_DROP_PARTIAL : error);
}

static void retry(struct search *x, const char *error)
{
    if (uv_now(owner_of(x)->loop) >= x->until_ms) {
        end(x, error);
        return;
    }
    x->stage = STARTING;
    wait_retry(&x->wait, false);
}

/* True if the round's replies leave no gap. Otherwise this ends the command, or retries it. */
static bool covers_all(struct search *x)
{
    bool may_retry;
    const char *gap = search_round_find_gap(&x->round, &may_retry);

    if (gap != NULL) {
        (may_retry ? retry : end)(x, gap);
    }
    return gap == NULL;
}

static void enter(struct search *x, enum stage stage, const struct iovec *argv, unsigned argc)
{
    const bool asks_all = stage == QUERYING || stage == ESTIMATING || stage == PURGING;

    x->stage = stage;
    search_round_begin(&x->round, &x->wait,
                       asks_all           ? SEARCH_ALL
                       : stage == COPYING ? SEARCH_COPIES
                                          : SEARCH_CATALOG,
                       argv, argc);
}

/* Enters a stage whose command consists of `n` given arguments, followed by the client's. */
static void enter_with_arguments(struct search *x, enum stage stage, const struct iovec *words, unsigned n)
{
    struct iovec *argv = malloc((n + x->wait.argc) * sizeof *argv);

    if (argv == NULL) {
        end(x, ERROR_NO_MEMORY);
        return;
    }
    memcpy(argv, words, n * sizeof *argv);
    memcpy(argv + n, x->wait.argv + 1, (x->wait.argc - 1) * sizeof *argv);
    enter(x, stage, argv, n + x->wait.argc - 1);
    free(argv);
}

static void read_catalog(struct search *x, enum stage stage)
{
    const struct iovec name = arg_of(STORE_INDEXES_COMMAND);

    enter(x, stage, &name, 1);
}

/* Reads the next element. Returns false if the reply has ended, or the element is of another kind. */
static bool take(struct reply_reader *reader, enum reply_kind kind, struct reply_element *element)
{
    if (reader->left == 0) {
        return false;
    }
    reply_next(reader, element);
    return element->kind == kind;
}

/* Returns a reader of the definitions that read_catalog has fetched, and sets `*n` to their number. */
static struct reply_reader definitions_of(const struct search *x, size_t *n)
{
    struct reply_reader reader = x->round.replies[0].value;
    struct reply_element array;

    *n = take(&reader, REPLY_ARRAY, &array) ? array.n : 0;
    if (x->wait.session->settings.database != 0 && x->stage != FETCHING) { /* only database 0 has indexes */
        reader.left = 0;
    }
    return reader;
}

/* --- Who may use an index ----------------------------------------------------------------------------------------- */

static bool overlaps_merge_prefix(struct node *node, struct iovec prefix)
{
    struct store_prefix row;

    for (unsigned group = 0; group < node_groups(node); group++) {
        const struct store *store = group_store(node_group(node, group));
        bool overlaps = store_prefix_of_key(store, prefix, &row) && store_merge_rules_of(row.group) != 0;
        for (unsigned i = 0; !overlaps && store_prefix_at(store, i, &row); i++) {
            overlaps = store_merge_rules_of(row.group) != 0 && arg_begins_with(row.prefix, prefix);
        }
        if (overlaps) {
            return true;
        }
    }
    return false;
}

/* The feature level that all groups need for their copies of the changed definition. `index` may be NULL. */
static unsigned needed_level(const struct search *x, const struct store_index *index)
{
    struct store_index *altered =
        index != NULL && is_command(x, "ft.alter") ? store_index_alter(index, x->wait.argv, x->wait.argc) : NULL;
    const struct store_index *changed = is_command(x, "ft.create") ? index : altered;
    unsigned level = x->stage == CHECKING ? LEVEL_ALIASES : LEVEL_DOCUMENTS;

    while (changed != NULL && level < STORE_LEVEL_MAX && !store_index_fits_level(changed, level)) {
        level++;
    }
    store_index_free(altered);
    return level;
}

/* Checks the feature level and the permissions for the index, and frees it. If `index` is NULL, the catalog reports the
 * missing index itself. Returns false if the command has ended, or will be retried. */
static bool admit(struct search *x, struct store_index *index)
{
    struct wait *wait = &x->wait;
    const bool uses_keys = !is_command(x, "ft.dropindex") || deletes_documents(x);
    const unsigned level = needed_level(x, index);
    const bool needs_new_level = level > LEVEL_DOCUMENTS;
    const char *error = needs_new_level && !feature_level_may_be(owner_of(x), level) ? ERROR_NOT_YET : NULL;

    for (unsigned i = 0; index != NULL && i < index->n_prefixes && error == NULL; i++) {
        error = permissions_check_prefix(wait->session, wait->argv, wait->argc, index->prefixes[i]);
        if (error == NULL && uses_keys && overlaps_merge_prefix(owner_of(x)->node, index->prefixes[i])) {
            error = ERROR_NOMERGE_INDEX;
        }
    }
    store_index_free(index);
    if (error != NULL) {
        end(x, error);
    } else if (needs_new_level && !feature_level_is_known(owner_of(x))) {
        error = ERROR_SHARD_LEVEL_UNKNOWN;
        retry(x, error);
    }
    return error == NULL;
}

static bool is_listed(const struct search *x, const struct store_index *index)
{
    bool is_allowed = index != NULL;

    for (unsigned i = 0; is_allowed && i < index->n_prefixes; i++) {
        is_allowed = permissions_allow_prefix(x->wait.session, x->wait.argv, x->wait.argc, index->prefixes[i]);
    }
    return is_allowed;
}

/* --- Cursors ------------------------------------------------------------------------------------------------------ */

/* Returns the cursor that FT.CURSOR names. On failure, ends the command and returns NULL. */
static struct search_cursor *find_cursor(struct search *x, struct cursor_request *request)
{
    const char *error = cursor_parse_request(x->wait.argv, x->wait.argc, request);
    struct search_cursor *cursor = NULL;
    char text[CALL_ERROR_MAX];

    if (error == NULL && x->wait.session->settings.database != 0) {
        error = STORE_INDEX_UNKNOWN;
    }
    const char *reason = error == NULL ? cursor_find(x->wait.session, request->id, &cursor) : NULL;
    if (reason != NULL) { /* clients match the beginnings, which are RediSearch's */
        (void)snprintf(text, sizeof text,
                       request->deletes ? "Cursor does not exist: %s" : "Cursor not found: %s. Repeat FT.AGGREGATE",
                       reason);
        error = text;
    }
    if (error != NULL) {
        end(x, error);
    }
    return error == NULL ? cursor : NULL;
}

/* A page follows a read of the catalog. That read fails if this node has outdated permissions, as a query would. */
static void start_cursor(struct search *x)
{
    struct cursor_request request;
    struct search_cursor *cursor = find_cursor(x, &request);

    if (cursor != NULL && request.deletes) {
        cursor_free(cursor);
        count_call(x, false);
        resp_write_status(wait_call(&x->wait).out, "OK");
        wait_end(&x->wait);
    } else if (cursor != NULL) {
        read_catalog(x, PAGING);
    }
}

static bool is_in_catalog(const struct search *x, const struct store_index *wanted)
{
    struct reply_element definition;
    bool is_found = false;
    size_t n;

    for (struct reply_reader reader = definitions_of(x, &n); !is_found && take(&reader, REPLY_BULK, &definition);) {
        struct store_index *index = store_index_decode(definition.text);
        is_found = index != NULL && wanted != NULL && store_index_continues(index, wanted);
        store_index_free(index);
    }
    return is_found;
}

static struct store_reply *begin_reply(struct search *x)
{
    render_init(&x->render, wait_call(&x->wait).out, x->wait.session->settings.proto);
    x->render.reply.has_error = false;
    return &x->render.reply;
}

static void end_reply(struct search *x)
{
    count_call(x, x->render.reply.has_error);
    wait_end(&x->wait);
}

static void paged(struct search *x)
{
    struct cursor_request request;
    struct search_cursor *cursor = find_cursor(x, &request); /* it may have expired during the round */

    if (cursor == NULL) {
        return;
    }
    struct store_index *index = store_index_decode(cursor_definition(cursor));
    if (!is_in_catalog(x, index)) {
        store_index_free(index);
        cursor_free(cursor);
        end(x, "Cursor not found: its index was dropped");
    } else if (admit(x, index)) {
        cursor_read(cursor, request.count, begin_reply(x));
        end_reply(x);
    }
}

/* --- Stages ------------------------------------------------------------------------------------------------------- */

static void start(struct search *x)
{
    const struct sessions *owner = owner_of(x);
    const char *error = permissions_check_deferred(x->wait.session, x->wait.argv, x->wait.argc);

    if (x->until_ms == 0) {
        x->began_ns = uv_hrtime();
        x->until_ms = uv_now(owner->loop) + router_timeout_ms(owner->forwarding->router);
    }
    if (error != NULL) {
        end(x, error);
    } else if (part_command(x) != NULL) {
        enter_with_arguments(x, QUERYING, (const struct iovec[]){arg_of(part_command(x))}, 1);
    } else if (is_command(x, "ft.cursor")) {
        start_cursor(x);
    } else if (!is_command(x, "ft.create")) {
        read_catalog(x, is_command(x, "ft._list") ? LISTING : is_command(x, "ft.dropindex") ? FINDING : CHECKING);
    } else if (admit(x, store_index_parse(x->wait.argv, x->wait.argc))) {
        enter_with_arguments(x, CHANGING, (const struct iovec[]){arg_of(STORE_INDEX_COMMAND), arg_of("create")}, 2);
    }
}

/* A large reply replaces an empty output buffer, since copying it would delay other clients. */
static void send_merged(struct search *x)
{
    struct resp_buffer *out = wait_call(&x->wait).out;

    if (out->len == 0 && !out->failed && x->merged.len > out->capacity &&
        (out->max == 0 || x->merged.len <= out->max)) {
        const struct resp_buffer empty = *out;
        x->merged.max = out->max;
        *out = x->merged;
        x->merged = empty;
    } else {
        resp_buffer_append(out, x->merged.data, x->merged.len);
    }
    end_reply(x);
}

/* The user's permissions may have changed during a long merge. */
static void merged(struct search *x)
{
    const char *error = merger_error(x->merger);

    if (error != NULL || x->rows.failed || x->merged.failed) {
        end(x, error != NULL ? error : ERROR_NO_MEMORY);
    } else if (!admit(x, store_index_decode(x->definition))) {
        return;
    } else if (x->paging.count == 0) {
        send_merged(x);
    } else if ((error = cursor_open(x->wait.session, &x->rows, x->paging, x->definition, begin_reply(x))) != NULL) {
        end(x, error);
    } else {
        end_reply(x);
    }
}

static void start_merger(struct search *x, merger_function *function, const struct reply_reader *parts, bool is_small)
{
    x->stage = MERGING;
    render_init(&x->render, &x->merged, x->wait.session->settings.proto);
    x->render.reply.has_error = false;
    x->merger = merger_start(&x->wait, function, parts, x->round.n_replies,
                             x->paging.count > 0 ? &x->rows.reply : &x->render.reply);
    if (x->merger == NULL) {
        end(x, ERROR_NO_MEMORY);
    } else if (is_small && merger_try(x->merger)) {
        merged(x);
    }
}

static void merge(struct search *x)
{
    struct reply_reader *parts = malloc(x->round.n_replies * sizeof *parts);
    size_t bytes = 0;

    if (parts == NULL) {
        end(x, ERROR_NO_MEMORY);
        return;
    }
    for (unsigned i = 0; i < x->round.n_replies; i++) {
        parts[i] = x->round.replies[i].value;
        bytes += parts[i].left;
    }
    const bool is_small = bytes < MERGER_BYTES_MIN;
    if (is_command(x, "ft.aggregate")) {
        start_merger(x, store_search_merge_aggregate, parts, is_small);
    } else if (is_command(x, "ft.tagvals")) {
        start_merger(x, store_search_merge_tags, parts, is_small);
    } else if (is_command(x, "ft.search") && !is_small) {
        start_merger(x, store_search_merge_rows, parts, false);
    } else {
        (is_command(x, "ft.info") ? store_search_merge_info : store_search_merge)(parts, x->round.n_replies,
                                                                                  begin_reply(x));
        end_reply(x);
    }
    free(parts);
}

static bool uses_default_dialect(const struct search *x)
{
    bool uses = !is_command(x, "ft.tagvals");

    for (unsigned i = 3; uses && i + 1 < x->wait.argc; i++) {
        uses = !arg_is(x->wait.argv[i], "DIALECT");
    }
    return uses;
}

/* Compares the groups' copies with the catalog, and repairs them if they differ. Other indexes than the query's may
 * change all the time, so differences in those are repaired only once. */
static void compare_definitions(struct search *x, bool has_dialects)
{
    struct reply_element digest[2] = {0}, definition[2] = {0}, dialect[2] = {0}; /* the catalog's, and a copy's */
    bool differs = false, dialects_differ = false;

    for (unsigned i = 0; i < x->round.n_replies; i++) {
        struct reply_reader *reply = &x->round.replies[i].value;
        if (!take(reply, REPLY_INTEGER, &digest[i > 0]) || !take(reply, REPLY_BULK, &definition[i > 0]) ||
            (has_dialects && !take(reply, REPLY_INTEGER, &dialect[i > 0]))) {
            end(x, UNEXPECTED);
            return;
        }
        differs = differs || !arg_equal(definition[i > 0].text, definition[0].text) ||
                  (x->progress != CATALOG_COPIED && digest[i > 0].integer != digest[0].integer);
        dialects_differ = dialects_differ || dialect[i > 0].integer != dialect[0].integer;
    }
    if (differs) {
        read_catalog(x, FETCHING);
    } else if (dialects_differ && uses_default_dialect(x)) {
        retry(x, STORE_SEARCH_OTHER_DIALECT);
    } else if (admit(x, store_index_decode(definition[0].text))) {
        x->definition = definition[0].text;
        merge(x);
    }
}

static void queried(struct search *x)
{
    struct reply_element array = {0};

    for (unsigned i = 0; i < x->round.n_replies; i++) {
        if (!take(&x->round.replies[i].value, REPLY_ARRAY, &array) || array.n < QUERY_ELEMENTS ||
            array.n > QUERY_ELEMENTS + 1) {
            end(x, UNEXPECTED);
            return;
        }
    }
    if (covers_all(x)) {
        compare_definitions(x, array.n > QUERY_ELEMENTS);
    }
}

static void listed(struct search *x)
{
    struct reply_element definition;
    struct render render;
    size_t n, n_listed = 0;
    struct reply_reader reader = definitions_of(x, &n);

    render_init(&render, wait_call(&x->wait).out, x->wait.session->settings.proto);
    render_ops.open(&render.reply);
    while (take(&reader, REPLY_BULK, &definition)) {
        struct store_index *index = store_index_decode(definition.text);
        if (is_listed(x, index)) {
            render_ops.bulk(&render.reply, index->argv[1].iov_base, index->argv[1].iov_len);
            n_listed++;
        }
        store_index_free(index);
    }
    render_ops.close(&render.reply, STORE_SET, n_listed);
    count_call(x, false);
    wait_end(&x->wait);
}

static void drop(struct search *x, enum stage stage)
{
    const struct iovec argv[] = {arg_of(STORE_INDEX_COMMAND), arg_of(stage == PURGING ? "purge" : "drop"), *x->dropped};

    x->progress = stage == PURGING ? DOCUMENTS_PURGED : x->progress;
    enter(x, stage, argv, 3);
}

/* Finds the index to drop. Its documents are deleted first, so that the command can be retried after a failure. */
static void found(struct search *x)
{
    struct reply_element definition;
    size_t n;

    for (struct reply_reader reader = definitions_of(x, &n); take(&reader, REPLY_BULK, &definition);) {
        struct store_index *index = store_index_decode(definition.text);
        if (index == NULL || !store_index_is_called(index, x->wait.argv[1])) {
            store_index_free(index);
            continue;
        }
        if (!admit(x, index)) {
            return;
        }
        free(x->dropped);
        x->dropped = args_copy(&definition.text, 1);
        if (x->dropped == NULL) {
            end(x, ERROR_NO_MEMORY);
        } else {
            drop(x, deletes_documents(x) ? PURGING : CHANGING);
        }
        return;
    }
    end(x, STORE_INDEX_UNKNOWN);
}

static void purged(struct search *x)
{
    if (covers_all(x)) {
        drop(x, CHANGING);
    }
}

/* The estimate of older nodes ignores eviction, so it would refuse fields for which a cache can make room. */
static bool needs_estimate(const struct sessions *owner, const struct command_entry *entry)
{
    const bool evicts = owner->config->maxmemory_policy != STORE_NOEVICTION;

    return strcmp(entry->name, "ft.alter") == 0 &&
           feature_level_may_be(owner, evicts ? LEVEL_ALTER_EVICTS : LEVEL_VECTOR_TYPES);
}

static void alter(struct search *x)
{
    const struct iovec words[] = {arg_of(STORE_ALTER_COMMAND), {&x->digest, sizeof x->digest}, x->wait.argv[0]};

    enter_with_arguments(x, CHANGING, words, 3);
}

/* Checks the indexes that the command names. An alias that moves needs permissions for both indexes. */
static void checked(struct search *x)
{
    const struct iovec *argv = x->wait.argv, target = argv[x->wait.argc == 3 ? 2 : 1];
    struct reply_element definition;
    size_t n;

    x->digest = 0;
    if (x->wait.session->settings.database != 0) {
        end(x, STORE_INDEX_UNKNOWN);
        return;
    }
    for (struct reply_reader reader = definitions_of(x, &n); take(&reader, REPLY_BULK, &definition);) {
        struct store_index *index = store_index_decode(definition.text);
        x->digest += index != NULL ? index->digest : 0;
        if (index == NULL || (!store_index_is_called(index, argv[1]) && !store_index_is_called(index, target))) {
            store_index_free(index);
        } else if (!admit(x, index)) {
            return;
        }
    }
    if (needs_estimate(owner_of(x), x->entry)) {
        enter_with_arguments(x, ESTIMATING, (const struct iovec[]){arg_of(STORE_ALTER_FITS_COMMAND)}, 1);
    } else {
        alter(x);
    }
}

static void changed(struct search *x)
{
    if (take(&x->round.replies[0].value, REPLY_INTEGER, &(struct reply_element){0})) { /* see STORE_ALTER_COMMAND */
        retry(x, STORE_SEARCH_OTHER_VERSION);
        return;
    }
    x->progress = CATALOG_CHANGED;
    read_catalog(x, FETCHING);
}

static void fetched(struct search *x)
{
    struct reply_element definition;
    size_t n;
    struct reply_reader reader = definitions_of(x, &n);
    struct iovec *argv = malloc((2 + n) * sizeof *argv);
    unsigned argc = 0;

    if (argv == NULL) {
        end(x, ERROR_NO_MEMORY);
        return;
    }
    argv[argc++] = arg_of(STORE_INDEX_COMMAND);
    argv[argc++] = arg_of("copy");
    while (argc < 2 + n && take(&reader, REPLY_BULK, &definition)) {
        argv[argc++] = definition.text;
    }
    enter(x, COPYING, argv, argc);
    free(argv);
}

static void copied(struct search *x)
{
    if (x->progress == CATALOG_CHANGED) {
        end(x, NULL);
    } else if (x->progress == CATALOG_COPIED) {
        retry(x, STORE_SEARCH_OTHER_VERSION);
    } else {
        x->progress = CATALOG_COPIED;
        start(x);
    }
}

static void run_cb(struct wait *wait)
{
    static void (*const stages[])(struct search * x) = {
        [STARTING] = start, [QUERYING] = queried, [MERGING] = merged,   [LISTING] = listed,
        [PAGING] = paged,   [FINDING] = found,    [CHECKING] = checked, [ESTIMATING] = alter,
        [PURGING] = purged, [CHANGING] = changed, [FETCHING] = fetched, [COPYING] = copied};
    struct search *x = (struct search *)wait;

    /* As with the copies, a group that is down does not hold up FT.ALTER. */
    if (x->round.error[0] == '\0' ||
        (x->stage == ESTIMATING && !arg_begins_with(arg_of(x->round.error), arg_of("OOM ")))) {
        stages[x->stage](x);
    } else { /* a lost copy of the catalog is not the client's write, so it gets -TRYAGAIN */
        end(x, x->stage == COPYING && x->round.outcome == EXEC_NOT_KNOWN ? ERROR_TRYAGAIN : x->round.error);
    }
}

static void release_cb(struct wait *wait)
{
    struct search *x = (struct search *)wait;

    merger_close(x->merger);
    reply_record_fini(&x->rows);
    resp_buffer_fini(&x->merged);
    search_round_fini(&x->round);
    free(x->dropped);
    wait_free(wait);
}

/* --- Which requests ----------------------------------------------------------------------------------------------- */

static struct store_search_paging paging_of(const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    return strcmp(entry->name, "ft.aggregate") == 0 ? store_search_paging_of(argv, argc)
                                                    : (struct store_search_paging){0};
}

bool search_uses_cursor(const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    return (entry->row->categories & CATEGORY_SEARCH) != 0 &&
           (strcmp(entry->name, "ft.cursor") == 0 || paging_of(entry, argv, argc).count > 0);
}

/* Starts a search command. Returns NULL, or an error. */
static const char *begin(struct session *s, const struct client_request *r)
{
    struct sessions *owner = s->owner;

    if (!replica_feature_level_may_be(group_replica(owner->first_group), LEVEL_DOCUMENTS) ||
        (owner->is_sharded && !shards_have_transactions(owner->shards))) { /* the same feature level */
        return ERROR_NOT_YET;
    }
    const struct store_search_paging paging = paging_of(r->entry, r->argv, r->argc);
    const unsigned level = paging.count > 0 ? LEVEL_CURSORS : r->entry->row->level;
    if (level > LEVEL_DOCUMENTS && !feature_level_may_be(owner, level)) {
        return ERROR_NOT_YET;
    }
    if (strcmp(r->entry->name, "ft.dropindex") == 0 && r->argc > 2 &&
        (r->argc > 3 || (r->argv[2].iov_len > 0 && !arg_is(r->argv[2], "dd")))) {
        return "ERR syntax error";
    }
    struct search *x = wait_new(s, sizeof *x, r->argv, r->argc);
    if (x == NULL) {
        return ERROR_NO_MEMORY;
    }
    x->entry = r->entry;
    x->paging = paging;
    reply_record_init(&x->rows);
    x->wait.run = run_cb;
    x->wait.release = release_cb;
    x->wait.is_not_yet_blocked = true;
    session_wait(s, &x->wait);
    return NULL;
}

bool search_takes_over(struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    const struct iovec *argv = r->argv;
    unsigned argc = r->argc;
    const struct store_command *command = store_command_guarded(r->entry->row, &argv, &argc);
    const bool has_one_store = !s->owner->is_sharded && node_groups(s->owner->node) == 1;
    const bool is_alone = command == r->entry->row && !s->in_multi;

    if (command == NULL || (command->categories & CATEGORY_SEARCH) == 0) {
        return false;
    }
    if (has_one_store &&
        !(is_alone && (needs_estimate(s->owner, r->entry) || search_uses_cursor(r->entry, argv, argc))) &&
        permissions_allow(s, r->entry, r->argv, r->argc)) {
        return false;
    }
    const char *error = is_alone ? begin(s, r) : s->owner->is_sharded ? ERROR_ALL_SHARDS_ALONE : ERROR_ALL_GROUPS;
    if (error != NULL) {
        resp_write_error(out, error, strlen(error));
        multi_reject(s, r->argv[0]);
    }
    return true;
}
