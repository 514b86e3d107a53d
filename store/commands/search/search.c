/* Creates, drops and queries indexes in one group. */
#include "store/commands/call.h"
#include "store/commands/merge_sort.h"
#include "store/commands/search/search.h"
#include "store/keyspace/overlay_base.h"
#include "store/keyspace/pause.h"
#include "store/search/aggregate/aggregate.h"
#include "store/search/backfill.h"
#include "store/search/hidden.h"
#include "store/search/pausing.h"
#include "store/search/part.h"
#include "store/search/pending.h"
#include "store/search/query/select.h"
#include "store/search_shared.h"
#include "store/slots/table.h"

bool search_is_allowed(struct store_call *call)
{
    const struct overlay_base *base = call->store->beneath;
    const bool is_allowed = !call->store->is_speculative || (base != NULL && base->delete_documents != NULL &&
                                                             (call->command->flags & COMMAND_READ) == 0);

    if (!is_allowed) {
        reply_error(call, "ERR search commands can't run in scripts, or in transactions with scripts or across shards");
    }
    return is_allowed;
}

void search_reply_outcome(struct store_call *call, const struct search_error *error)
{
    if (search_ok(error)) {
        reply_ok(call);
    } else {
        reply_error(call, "%s", error->text);
    }
}

/* Returns the index argv[1], or NULL after replying an error. `is_alone` means that the client's node knows of no other
 * group. That node may lag, so this checks it. */
static struct search_index *find_index(struct store_call *call, bool is_alone)
{
    const struct store *owner = call->store->beneath != NULL ? call->store->beneath->store : call->store;
    struct iovec group;
    unsigned cursor = 0;

    if (!search_is_allowed(call)) {
        return NULL;
    }
    struct search_index *index =
        keyspace_selected(call->store) == 0 ? search_catalog_find(call->store, call->argv[1]) : NULL;
    if (index == NULL && (call->command->flags & COMMAND_READ) != 0 && call->argc > 2) {
        /* Clients match RediSearch's error texts, which differ between queries and other commands. */
        reply_error(call, STORE_INDEX_UNKNOWN ": %.*s: no such index", SEARCH_QUOTED(call->argv[1]));
    } else if (index == NULL) {
        reply_error(call, STORE_INDEX_UNKNOWN);
    } else if (is_alone && search_next_assigned_group(owner, &index->definition.about, &cursor, &group)) {
        reply_error(call, STORE_INDEX_LACKS_GROUP);
        return NULL;
    }
    return index;
}

/* --- Definitions -------------------------------------------------------------------------------------------------- */

void cmd_ft_create(struct store_call *call)
{
    struct search_error error = {{0}};

    if (!search_is_allowed(call)) {
        return;
    }
    if (keyspace_selected(call->store) != 0) {
        search_fail(&error, "Cannot create index on db != 0");
    } else {
        search_catalog_create(call->store, call->argv, call->argc, &error);
    }
    search_reply_outcome(call, &error);
}

void cmd_ft_list(struct store_call *call)
{
    struct store_index index;
    unsigned n = 0;

    if (search_is_allowed(call)) {
        reply_array_open(call);
        for (; keyspace_selected(call->store) == 0 && store_index_at(call->store, n, &index); n++) {
            reply_bulk(call, index.argv[1]);
        }
        reply_set_close(call, n);
    }
}

struct documents {
    const struct search_definition *definition;
    struct buffer keys; /* pointers, which stay valid because keys move only between commands */
};

static void collect_cb(void *ctx, const struct key *key)
{
    struct documents *documents = ctx;
    if (key_type(key) == documents->definition->type &&
        search_definition_covers(documents->definition, key_name(key))) {
        buffer_add(&documents->keys, arg_span(&key, sizeof key));
    }
}

static int by_name(void *ctx, const void *a, const void *b)
{
    (void)ctx;
    return term_compare(key_name(*(struct key *const *)a), key_name(*(struct key *const *)b));
}

/* All replicas must delete the same keys in the same order, so neither postings nor the table's order may decide. */
void search_delete_documents(struct store *store, const struct search_definition *definition)
{
    struct documents documents = {.definition = definition};
    struct buffer spare = {0};
    uint64_t cursor = 0;

    do {
        cursor = keyspace_scan(store, cursor, collect_cb, &documents);
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    } while (cursor != 0);
    const size_t n = documents.keys.len / sizeof(struct key *);
    void *arrays[2] = {documents.keys.data, buffer_tail_space(&spare, documents.keys.len)};
    (void)merge_sort(store, arrays, n, &(struct merge_sort){.item_bytes = sizeof(struct key *), .compare = by_name});
    for (size_t i = 0; i < n; i++) {
        keyspace_delete(store, ((struct key **)arrays[0])[i], STORE_EVENT_DEL);
        (void)keyspace_should_continue(store, KEYSPACE_WORK_KEY);
    }
    buffer_fini(&spare);
    buffer_fini(&documents.keys);
}

void cmd_ft_dropindex(struct store_call *call)
{
    const bool deletes = call->argc == 3 && arg_is(call->argv[2], "DD");

    /* Older releases of redis-py send an empty argument instead of none. */
    if (call->argc > 3 || (call->argc == 3 && !deletes && call->argv[2].iov_len > 0)) {
        reply_syntax_error(call);
        return;
    }
    struct search_index *index = find_index(call, deletes);
    if (index == NULL) {
        return;
    }
    if (deletes && call->store->beneath != NULL) {
        call->store->beneath->delete_documents(call->store->beneath->ctx, &index->definition);
    } else if (deletes) {
        search_index_clear(index, call->store->memory);
        slots_interrupt(call->store); /* as a flush does: a move could otherwise bring deleted documents back */
        search_delete_documents(call->store, &index->definition);
    }
    search_catalog_drop(call->store, index);
    reply_ok(call);
}

/* --- Reads -------------------------------------------------------------------------------------------------------- */

static bool spend_cb(void *store, uint64_t ns)
{
    return pause_after(store, ns * QUERY_WORK_PER_NS);
}

/* The call's sink, for a result that is recorded already. It pauses as other long reads do. */
static struct store_reply *pausing_sink(struct store_call *call, struct pausing_reply *pausing)
{
    return pausing_reply_init(pausing, call->reply, spend_cb, call->store);
}

/* Replies the partial result as one string. That makes a second copy, so memory is reserved first. */
static void reply_packed(struct store_call *call, const struct reply_record *part)
{
    const struct store *store = call->store;

    if (store->local.search_reserve == NULL ||
        store->local.search_reserve(store->local.search_reserve_ctx, 0, part->len)) {
        reply_bulk(call, arg_span(part->data, part->len));
    } else {
        reply_error(call, QUERY_NO_MEMORY);
    }
}

static void reply_rows(struct store_call *call, struct query *query, enum agg_output output)
{
    const bool is_alone = output == AGG_REPLY;
    struct reply_record part;
    struct pausing_reply pausing;

    reply_record_init(&part);
    if (search_ok(&query->error) && part_of_query(query, is_alone, &part)) {
        struct reply_reader reader = {part.data, part.len};
        if (is_alone) {
            store_search_merge(&reader, 1, pausing_sink(call, &pausing));
        } else if (output == AGG_PACKED_PART) {
            reply_packed(call, &part);
        } else {
            reply_play(&reader, pausing_sink(call, &pausing));
        }
    } else if (!call->store->running.given_up) {
        reply_error(call, "%s", query->error.text);
    }
    reply_record_fini(&part);
}

/* Finishes building the index. Returns false if the query has failed. */
static bool await_index(struct query *q)
{
    if (!search_backfill_finish(q->store, q->index) || q->index->state != SEARCH_READY) {
        search_fail(&q->error,
                    "OOM the index does not fit into this node's memory: delete keys, add memory or drop an index "
                    "(this one is %.*s)",
                    SEARCH_QUOTED(search_index_name(q->index)));
    }
    return search_ok(&q->error);
}

/* Takes the query if it was already run ahead of this call. Otherwise returns NULL. */
static struct query *take_prepared(struct store_call *call, struct search_index *index, enum pending_kind kind)
{
    struct store *store = call->store;
    const bool is_ready = index->state == SEARCH_READY && search_backfill_finish(store, index);

    return is_ready ? pending_take(
                          store, &(struct pending_call){index, kind, call->argv, call->argc, store->local.search_since})
                    : NULL;
}

void search_documents(struct store_call *call, enum agg_output output)
{
    struct search_index *index = call->reply != NULL ? find_index(call, output == AGG_REPLY) : NULL;
    struct query own;

    if (index == NULL) {
        return;
    }
    struct query *prepared = take_prepared(call, index, PENDING_SEARCH);
    if (prepared != NULL) {
        reply_rows(call, prepared, output);
        pending_give_back(prepared);
        return;
    }
    if (query_init(&own, call->store, index, call->argv, call->argc)) {
        (void)await_index(&own);
    }
    reply_rows(call, &own, output);
    query_fini(&own);
}

void cmd_ft_search(struct store_call *call)
{
    search_documents(call, AGG_REPLY);
}

void cmd_search_part(struct store_call *call)
{
    search_documents(call, AGG_PART);
}

/* Writes this group's part of FT.INFO to `to`. Returns false after an error, or if no client awaits the reply. */
static bool describe(struct store_call *call, bool is_alone, struct store_reply *to)
{
    struct search_index *index = call->reply != NULL ? find_index(call, is_alone) : NULL;
    if (index != NULL) {
        search_backfill_step(call->store, index, PAUSE_EVERY);
        if (index->state == SEARCH_READY) { /* expired documents must not count */
            (void)search_backfill_finish(call->store, index);
        }
        part_of_info(call->store, index, to);
    }
    return index != NULL;
}

void cmd_ft_info(struct store_call *call)
{
    struct reply_record part;

    reply_record_init(&part);
    if (describe(call, true, &part.reply) && !part.failed) {
        store_search_merge_info(&(struct reply_reader){part.data, part.len}, 1, call->reply);
    } else if (part.failed) {
        reply_error(call, QUERY_NO_MEMORY);
    }
    reply_record_fini(&part);
}

void cmd_search_info_part(struct store_call *call)
{
    (void)describe(call, false, call->reply);
}

/* --- Aggregations ------------------------------------------------------------------------------------------------- */

static void send_record(struct store_call *call, struct query *q, const struct reply_record *reply,
                        enum agg_output output)
{
    if (call->store->running.given_up) {
        return;
    }
    if (!part_record_check(reply, &q->error)) {
        reply_error(call, "%s", q->error.text);
    } else if (output == AGG_PACKED_PART) {
        reply_packed(call, reply);
    } else if (output == AGG_REPLY && q->aggregation != NULL) {
        store_search_put_rows(store_search_rows_of(reply), pausing_sink(call, &(struct pausing_reply){0}));
    } else {
        reply_play_bytes(reply->data, reply->len, pausing_sink(call, &(struct pausing_reply){0}));
    }
}

void search_aggregate(struct store_call *call, enum agg_output output)
{
    static const enum pending_kind kinds[] = {[AGG_REPLY] = PENDING_AGGREGATION,
                                              [AGG_PART] = PENDING_AGGREGATION_PART,
                                              [AGG_PACKED_PART] = PENDING_AGGREGATION_PACKED};
    const bool is_alone = output == AGG_REPLY;
    struct query own = {.store = call->store, .index = call->reply != NULL ? find_index(call, is_alone) : NULL};

    if (own.index == NULL) {
        return;
    }
    struct query *prepared = take_prepared(call, own.index, kinds[output]);
    if (prepared != NULL) {
        send_record(call, prepared, &prepared->aggregation->reply, output);
        pending_give_back(prepared);
        return;
    }
    if (agg_read(&own, call->argv, call->argc, output) && await_index(&own)) {
        (void)select_step(&own);
        (void)agg_step(own.aggregation);
    }
    send_record(call, &own, &own.aggregation->reply, output);
    agg_fini(own.aggregation);
    query_fini(&own);
}

void search_list_tags(struct store_call *call, enum agg_output output)
{
    const bool is_alone = output == AGG_REPLY;
    struct query q = {.store = call->store, .index = call->reply != NULL ? find_index(call, is_alone) : NULL};
    struct reply_record reply;

    if (q.index == NULL) {
        return;
    }
    part_record_init(&reply);
    if (await_index(&q)) {
        agg_list_tags(&q, call->argv[2], is_alone, &reply);
    }
    send_record(call, &q, &reply, output);
    reply_record_fini(&reply);
    query_fini(&q);
}

void cmd_ft_aggregate(struct store_call *call)
{
    search_aggregate(call, AGG_REPLY);
}

void cmd_ft_tagvals(struct store_call *call)
{
    search_list_tags(call, AGG_REPLY);
}

/* Refuses FT.CURSOR inside another command. Otherwise the client's node, which has the cursors, answers it. */
void cmd_ft_cursor(struct store_call *call)
{
    reply_error(call, AGG_CURSOR_ALONE);
}
