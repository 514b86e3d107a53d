/* STORE_MERGE_COMMAND: its arguments (store/merge.h, payload.h), origins, and staging. */
#include "store/commands/call.h"
#include "store/merge/payload.h"
#include "store/merge/slots/scope.h"
#include "store/merge/crdt_delta.h"
#include "store/merge/write.h"

#define SYNTAX "ERR syntax error"
#define CROWDED "ERR too many origins"
#define NOT_STAGED "ERR pieces of the merge command are missing"
#define SLOTS_BUSY "TRYAGAIN slots of the group are moving, or locked by a transaction"

void cmd_merge(struct store_call *call);

/* --- Origins ------------------------------------------------------------------------------------------------------ */

/* Parses an origin. Returns false if the argument is not a 32-bit number. */
static bool origin_parse(struct iovec arg, uint32_t *origin)
{
    uint64_t number = 0;
    const bool is_number = arg_digits(arg, &number) && number <= UINT32_MAX;
    *origin = (uint32_t)number;
    return is_number;
}

/* Marks the origin as retired. The table of origins must have capacity for it. */
static void retire(struct merge *merge, uint32_t origin)
{
    struct store_merge_origin *known = merge_origin_add(merge, origin);
    if (!known->is_retired) {
        known->is_retired = true;
        merge->sweep = merge->store->revision + 1; /* request a sweep, which also counts the frozen units */
    }
    if (merge->comparison.source == origin) {
        merge->comparison = (struct merge_comparison){0};
    }
}

static const char *run_become(struct store_call *call)
{
    struct store *store = call->store;
    uint32_t origin;
    if (call->argc != 3 || !origin_parse(call->argv[2], &origin) || origin == 0) {
        return SYNTAX;
    }
    struct merge *merge = store->merge != NULL ? store->merge : merge_new(store);
    const uint32_t earlier = merge->origin;
    if (origin == earlier) {
        return NULL;
    }
    if (merge_origin_find(merge, origin) != NULL) {
        return "ERR the origin has been used before";
    }
    if (merge_origin_add(merge, origin) == NULL) {
        return CROWDED;
    }
    merge->origin = origin;
    merge->last_write = 0;
    merge->comparison = (struct merge_comparison){0};
    if (earlier != 0) {
        retire(merge, earlier);
    } else {
        write_adopt_all(merge);
    }
    return NULL;
}

static const char *run_retire(struct store_call *call)
{
    struct merge *merge = call->store->merge;
    unsigned n = merge->n_origins;
    uint32_t origin;
    if (call->store->slots != NULL && store_move(call->store)->stage == STORE_MOVE_FROZEN) {
        return SLOTS_BUSY; /* the move's target has already been sent the list of retired origins */
    }
    for (unsigned i = 2; i < call->argc; i++) {
        if (!origin_parse(call->argv[i], &origin) || origin == 0) {
            return SYNTAX;
        }
        if (origin == merge->origin) {
            return "ERR a group can't retire its own origin";
        }
        n += merge_origin_find(merge, origin) == NULL;
    }
    if (n > STORE_MERGE_ORIGINS_MAX) {
        return CROWDED;
    }
    for (unsigned i = 2; i < call->argc; i++) {
        (void)origin_parse(call->argv[i], &origin);
        retire(merge, origin);
    }
    return NULL;
}

/* Sets the recipient of an origin's shares. This takes effect when the origin is sealed. */
static const char *run_set_recipient(struct store_call *call)
{
    struct merge *merge = call->store->merge;
    uint32_t origin, heir;
    if (call->argc != 4 || !origin_parse(call->argv[2], &origin) || !origin_parse(call->argv[3], &heir)) {
        return SYNTAX;
    }
    if (!merge_is_retired(merge, origin)) {
        return "ERR only a retired origin can have an heir";
    }
    struct store_merge_origin *known = merge_origin_add(merge, origin);
    if (known->has_heir && known->heir != heir) {
        return "ERR the origin has another heir";
    }
    known->has_heir = true;
    known->heir = heir;
    merge->sweep = merge->store->revision + 1;
    return NULL;
}

/* --- Staging: a list of the pieces so far ------------------------------------------------------------------------- */

static const uint8_t stage_tag = HIDDEN_TAG(HIDDEN_STAGE, 0u);
static const struct iovec stage_name = {.iov_base = (void *)&stage_tag, .iov_len = 1};

uint64_t store_merge_staged_bytes(const struct store *store)
{
    const struct key *stage = store->merge != NULL ? hidden_find(store, stage_name) : NULL;
    return stage != NULL ? key_value_bytes(stage) : 0;
}

/* Drops the staged chunks. A payload's chunks are consecutive in the log, so any other payload discards those that a
 * former leader has left. */
static void stage_drop(struct store *store)
{
    struct key *stage = hidden_find(store, stage_name);
    if (stage != NULL) {
        database_select(store, DATABASE_CELLS);
        keyspace_delete(store, stage, STORE_EVENT_DEL);
    }
}

static const char *run_stage(struct store_call *call)
{
    struct store *store = call->store;
    struct value_change pieces;
    struct cursor end;
    uint64_t number;
    if (call->argc != 4 || !arg_digits(call->argv[2], &number)) {
        return SYNTAX;
    }
    if (number == 0) {
        stage_drop(store);
    }
    database_select(store, DATABASE_CELLS);
    value_change_begin(&pieces, store, stage_name, hidden_find(store, stage_name), KEYSPACE_LIST);
    if (pieces.value.count != number) {
        return NOT_STAGED;
    }
    (void)value_at(&pieces.value, number, &end);
    value_insert(&pieces, &end, (struct chunks){.at = &call->argv[3], .n = 1});
    (void)value_change_end(&pieces, STORE_EVENT_RPUSH);
    return NULL;
}

/* Applies a payload only if it was made for the current scope. A heartbeat is valid for any slots. */
static const char *apply_in_scope(const struct store_call *call, struct iovec payload)
{
    struct store *store = call->store;
    const bool is_beat = payload.iov_len == 1 && *(const uint8_t *)payload.iov_base == PAYLOAD_HEARTBEAT;
    uint64_t scope = 0;
    if (call->argc == 4 && !arg_digits(call->argv[3], &scope)) {
        return SYNTAX;
    }
    if (!is_beat && (scope != scope_digest(store) || scope_is_undecided(store) || store_prepared(store) != NULL)) {
        return SLOTS_BUSY;
    }
    return payload_apply(store->merge, payload);
}

static const char *run_staged(struct store_call *call)
{
    struct store *store = call->store;
    struct buffer payload = {0};
    struct value pieces;
    struct cursor cursor;
    uint64_t checksum;
    if (call->argc > 4 || !arg_digits(call->argv[2], &checksum)) {
        return SYNTAX;
    }
    value_open(&pieces, hidden_find(store, stage_name), KEYSPACE_LIST);
    (void)keyspace_admits(store, 0, value_bytes(&pieces));
    (void)buffer_tail_space(&payload, value_bytes(&pieces));
    for (bool more = value_at(&pieces, 0, &cursor); more; more = cursor_next(&cursor)) {
        buffer_add(&payload, cursor.element);
        (void)keyspace_should_continue(store, 2 * cursor.element.iov_len);
    }
    stage_drop(store);
    const char *error = payload_checksum(buffer_bytes(&payload)) == checksum
                            ? apply_in_scope(call, buffer_bytes(&payload))
                            : NOT_STAGED;
    buffer_fini(&payload);
    return error;
}

static const char *run_apply(struct store_call *call)
{
    if (call->argc > 4) {
        return SYNTAX;
    }
    stage_drop(call->store);
    return apply_in_scope(call, call->argv[2]);
}

/* --- The command -------------------------------------------------------------------------------------------------- */

static const char *run(struct store_call *call)
{
    static const struct {
        const char *word;
        const char *(*run)(struct store_call *call);
    } forms[] = {{"apply", run_apply},
                 {"stage", run_stage},
                 {"staged", run_staged},
                 {"retire", run_retire},
                 {"heir", run_set_recipient}};
    if (call->store->merge != NULL) {
        crdt_delta_end(call->store->merge, NULL);
    }
    if (arg_is(call->argv[1], "become")) {
        return run_become(call);
    }
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        if (arg_is(call->argv[1], forms[i].word)) {
            return call->store->merge != NULL ? forms[i].run(call) : "ERR the group has no origin";
        }
    }
    return SYNTAX;
}

void cmd_merge(struct store_call *call)
{
    const unsigned selected = call->store->selected;
    const char *error = run(call);
    database_select(call->store, selected);
    if (error != NULL) {
        reply_error(call, "%s", error);
    } else {
        reply_ok(call);
    }
}
