#include "cmd/lockstepd/executor/writes/batch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "store/idmp.h"
#include "store/script.h"

struct exec_batch *batch_new(struct executor *ex)
{
    struct exec_batch *batch = calloc(1, sizeof *batch);

    if (batch != NULL) {
        batch->executor = ex;
        batch->proposal.data = batch;
        list_init(&batch->link);
        list_init(&batch->requests);
        store_batch_init(&batch->commands, ex->config.entry_bytes_max);
        reply_record_init(&batch->replies);
        admission_begin(ex, batch);
    }
    return batch;
}

void batch_drop_work(struct exec_batch *batch, uint64_t ns)
{
    assert(batch->work_ns >= ns);
    batch->work_ns -= ns;
    batch->executor->scheduler.flying_ns -= ns;
}

void batch_free(struct exec_batch *batch)
{
    assert(batch->executor->scripts.batch != batch);
    assert(batch->proposed || !batch->is_applied);
    assert(list_empty(&batch->requests));
    list_remove(&batch->link);
    if (batch->is_shared) {
        transactions_batch_ends(batch, true);
    }
    admission_end(batch->executor, batch);
    batch_drop_work(batch, batch->work_ns);
    if (batch->number > batch->executor->scheduler.ended_batch) {
        batch->executor->scheduler.ended_batch = batch->number;
    }
    batch->executor->writes.ended_rule_changes += batch->proposed && batch->changes_rules;
    if (batch->changes_slots) {
        ownership_update(batch->executor, -1);
    }
    store_batch_fini(&batch->commands);
    free(batch->proposed && batch->effects == NULL ? NULL : batch->data);
    free(batch->proposed && batch->effects_sent == 0 ? NULL : batch->effects);
    reply_record_fini(&batch->replies);
    free(batch);
}

/* --- Filling ------------------------------------------------------------------------------------------------------ */

static uint64_t earlier(uint64_t a_us, uint64_t b_us)
{
    return a_us == 0 || b_us < a_us ? b_us : a_us;
}

/* True if the request's client may soon send its next command (group_commit.h). */
static bool is_from_client(const struct executor *ex, const struct exec_request *request)
{
    return request->session != &ex->own && !request->has_waited;
}

/* A node's own settings are promised to no client. */
static bool changes_rules(const struct exec_request *request, const struct store_command *command)
{
    return store_changes_users(command) ||
           (command != NULL && command->id == COMMAND_ID_SETTINGS && !exec_is_of_node(request));
}

enum store_status batch_add(struct exec_batch *batch, struct exec_request *request, const struct store_request *in)
{
    const size_t before = batch->commands.len;
    const enum store_status status = store_batch_add_request(&batch->commands, in);

    if (status != STORE_OK) {
        return status;
    }
    batch->bytes += batch->commands.len - before + BATCH_COMMAND_BYTES;
    budget_charge(request, batch->commands.len - before);
    if (exec_cost_in_window_ns(request->cost) > 0) {
        batch->work_ns += request->cost.ns;
        batch->executor->scheduler.flying_ns += request->cost.ns;
    }
    if ((request->write.growth.bytes | request->write.growth.resident_bytes) != 0) {
        admission_reserve(batch, request->write.growth);
    }
    if (batch_needs_speculation(request, in)) {
        batch->scripts++;
        batch->drains =
            batch->drains || exec_reach_crosses(request->reach) || (request->session->wants & WIRE_WANTS_ARGS) != 0;
    }
    batch->changes_rules = batch->changes_rules || changes_rules(request, in->command);
    if (in->command == batch->executor->sharding.command && !batch->changes_slots && sharding_is_changed_by(in)) {
        batch->changes_slots = true;
        ownership_update(batch->executor, 1);
    }
    batch->clients += is_from_client(batch->executor, request);
    batch->tags += request->tag != NULL;
    if (request->history.expires_us != 0) {
        batch->expires_us = earlier(batch->expires_us, request->history.expires_us);
    }
    queue_hand_out(request, EXEC_WRITE);
    request->write.is_answered = false;
    list_push(&batch->requests, &request->link);
    return STORE_OK;
}

bool batch_seal(struct exec_batch *batch, uint64_t time_ms, unsigned feature_level)
{
    assert(!batch->proposed);
    if (batch->data != NULL) {
        store_entry_set_time(batch->data, time_ms);
        return true;
    }
    batch->count = store_batch_count(&batch->commands);
    return store_batch_seal(&batch->commands, time_ms, feature_level, &batch->data, &batch->len) == STORE_OK;
}

void batch_forget_effects(struct exec_batch *batch)
{
    assert(!batch->proposed);
    if (batch->is_shared) {
        transactions_batch_ends(batch, false);
    }
    free(batch->effects);
    batch->effects = NULL;
    reply_record_clear(&batch->replies);
}

static void move_command(struct exec_batch *from, struct exec_request *request, const struct store_request *in,
                         struct exec_batch *to)
{
    from->clients -= is_from_client(from->executor, request) ? 1 : 0;
    from->count--;
    admission_release(from, request->write.growth);
    batch_drop_work(from, exec_cost_in_window_ns(request->cost));
    if (batch_add(to, request, in) != STORE_OK) {
        queue_refuse(request, ERROR_NO_MEMORY);
    }
}

void batch_move_rest(struct exec_batch *batch, unsigned n, struct exec_batch *to)
{
    struct store_entry_reader reader;
    struct list *l = batch->requests.next;

    assert(batch->data != NULL && !batch->proposed);
    assert(n < batch->count);
    assert(list_empty(&to->requests));
    store_entry_reader_init(&reader, batch->data, batch->len);
    for (unsigned i = 0; l != &batch->requests;) {
        struct exec_request *request = LIST_OWNER(l, struct exec_request, link);
        const bool is_command = request->state == EXEC_WRITE;
        l = l->next;
        if (is_command && !store_entry_next(&reader)) {
            break; /* out of memory: see below */
        }
        if (i >= n && (is_command || i > n)) {
            list_remove(&request->link);
            if (is_command) {
                move_command(batch, request, &reader.request, to);
            } else {
                list_push(&to->requests, &request->link);
            }
        }
        i += is_command ? 1 : 0;
    }
    store_entry_reader_fini(&reader);
    batch->bytes -= to->bytes < batch->bytes ? to->bytes : batch->bytes;
}

/* --- Commands with IDMP that have waited too long ----------------------------------------------------------------- */

/* The entry that replaces the batch's original one. */
struct rewritten {
    struct store_batch commands;
    unsigned scripts;
    uint64_t expires_us;
};

/* Adds the command to the new entry, or an IDMP lookup in its place if the request has expired. Returns false if the
 * entry is full or memory is exhausted. */
static bool rewrite_command(const struct executor *ex, const struct exec_request *request,
                            const struct store_request *in, struct rewritten *to)
{
    const bool is_late = exec_is_expired(ex, request);
    struct store_idmp_lookup recall;

    if (is_late && store_idmp_lookup_init(&recall, in, ERROR_UNKNOWN)) {
        in = &recall.request;
    }
    enum store_status status = store_batch_add_request(&to->commands, in);
    if (status == STORE_TOO_BIG && in == &recall.request) {
        store_idmp_lookup_shorten(&recall);
        status = store_batch_add_request(&to->commands, in);
    }
    if (status != STORE_OK) {
        return false;
    }
    to->scripts += batch_needs_speculation(request, in) ? 1 : 0;
    if (request->history.expires_us != 0 && !is_late) {
        to->expires_us = earlier(to->expires_us, request->history.expires_us);
    }
    return true;
}

static void rewrite(const struct exec_batch *batch, struct rewritten *to)
{
    struct store_entry_reader reader;
    bool fits = true;

    store_entry_reader_init(&reader, batch->data, batch->len);
    for (const struct exec_request *write = NULL; fits && (write = batch_next_write(batch, write)) != NULL;) {
        fits = store_entry_next(&reader) && rewrite_command(batch->executor, write, &reader.request, to);
    }
    store_entry_reader_fini(&reader);
}

bool batch_replace_expired_idmp(struct exec_batch *batch)
{
    struct executor *ex = batch->executor;
    struct rewritten to = {.scripts = 0};
    void *data;
    size_t len;

    if (batch->expires_us == 0 || exec_now_us(ex) < batch->expires_us) {
        return true;
    }
    const uint64_t time_ms = replica_cluster_time(ex->replica);
    const unsigned feature_level = replica_feature_level(ex->replica);
    if (!batch_seal(batch, time_ms, feature_level)) {
        return false;
    }
    store_batch_init(&to.commands, ex->config.entry_bytes_max);
    rewrite(batch, &to);
    const unsigned n = store_batch_count(&to.commands);
    if (n == 0 || store_batch_seal(&to.commands, time_ms, feature_level, &data, &len) != STORE_OK) {
        store_batch_fini(&to.commands);
        return false;
    }
    if (n < batch->count) { /* a lookup may be longer than the command that it replaces */
        writes_split(ex, batch, n);
    }
    if (n < batch->count) {
        free(data);
        return false;
    }
    free(batch->data);
    batch->data = data;
    batch->len = len;
    batch->scripts = to.scripts;
    batch->expires_us = to.expires_us;
    return true;
}

/* --- Ends without being applied ----------------------------------------------------------------------------------- */

/* Copy the command back from the entry, which has its only copy. `record` is NULL if memory to read it was lacking. */
static bool copy_record(struct exec_request *write, const struct store_entry_reader *record)
{
    assert(write->record == NULL);
    if (record != NULL && !write->session->is_proxy && exec_new_record(write, record->len)) {
        memcpy(write->record->bytes, record->bytes, record->len);
    }
    return write->record != NULL;
}

void batch_give_back(const struct exec_batch *batch, unsigned i, struct exec_request *write)
{
    struct store_entry_reader reader;

    assert(i < batch->count);
    store_entry_reader_init(&reader, batch->data, batch->len);
    for (; i > 0; i--) {
        (void)store_entry_skip(&reader);
    }
    (void)copy_record(write, store_entry_next(&reader) ? &reader : NULL);
    store_entry_reader_fini(&reader);
}

static void end_write(struct exec_request *write, const struct store_entry_reader *record, enum exec_outcome outcome,
                      enum error_code error)
{
    struct executor *ex = write->session->executor;

    if (outcome == EXEC_REFUSED) {
        /* With a full disk, the leader can't check whether an earlier try of a request with an id was executed. */
        const bool is_open =
            error == ERROR_CODE(ERROR_NOSPACE) && (record == NULL || store_request_is_deduplicated(&record->request));
        queue_refuse(write, is_open ? ERROR_UNKNOWN : error_code_text(error));
    } else if (outcome == EXEC_NOT_LEADER) {
        (void)copy_record(write, record);
        write->clears = 0;
        queue_report(write, EXEC_NOT_LEADER);
    } else if (ex->stopping || write->number == 0 || !copy_record(write, record) || !recovery_open(ex, write)) {
        queue_report(write, EXEC_NOT_KNOWN); /* the write could not be tracked until the log shows its outcome */
    }
}

/* End the batch's writes with `outcome` (and `error`, for EXEC_REFUSED). Piggybacked reads are routed again. */
static void end_all(struct exec_batch *batch, enum exec_outcome outcome, enum error_code error)
{
    struct store_entry_reader reader = {.left = 0};
    struct exec_request *request;

    if (batch->data != NULL) {
        store_entry_reader_init(&reader, batch->data, batch->len);
    }
    while ((request = exec_first(&batch->requests)) != NULL) {
        list_remove(&request->link);
        if (request->state == EXEC_WRITE) {
            end_write(request, store_entry_next(&reader) ? &reader : NULL, outcome, error);
        } else {
            assert(request->state == EXEC_PIGGYBACKED);
            queue_report(request, outcome == EXEC_REFUSED ? EXEC_BEHIND : EXEC_NOT_LEADER);
        }
    }
    store_entry_reader_fini(&reader);
    batch_free(batch);
}

void batch_fail(struct exec_batch *batch, enum error_code error)
{
    assert(!batch->proposed);
    end_all(batch, EXEC_REFUSED, error);
}

void batch_route_again(struct exec_batch *batch)
{
    assert(!batch->proposed);
    (void)batch_seal(batch, 0, STORE_LEVEL_MAX); /* sealed only so that end_all can read it */
    end_all(batch, EXEC_NOT_LEADER, ERROR_NONE);
}

void batch_lose(struct exec_batch *batch)
{
    struct executor *ex = batch->executor;

    assert(batch->proposed && !batch->is_applied);
    end_all(batch, EXEC_NOT_KNOWN, ERROR_NONE);
    if (!ex->stopping) {
        recovery_doubt(ex);
    }
}
