#include "cmd/lockstepd/session/scatter_gather/scatter_gather.h"

#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/router/operation.h"
#include "cmd/lockstepd/session/scatter_gather/prefix_moves.h"
#include "cmd/lockstepd/session/scatter_gather/reducers.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "consensus/plant.h"
#include "store/conversion.h"
#include "store/libraries.h"
#include "store/owned.h"
#include "store/search_shared.h"

static const char flushable[] = "lockstep.flushable";

/* The three requests to each shard. Without shards there is only the command. */
enum stage { STAGE_BEFORE, STAGE_COMMAND, STAGE_AFTER, STAGES };

/* The reply to lockstep.owned. */
struct owned {
    int64_t epochs;
    struct owned_digest slots;
};

struct scatter_gather {
    struct wait wait; /* must be the first member */
    struct router_operation operation;
    struct trace *trace; /* gets the phases of the first shard of each round; NULL if not sampled */
    const struct store_command *command;
    const struct reducer *reducer;
    bool asks_first; /* a flush: ask all destinations whether they would refuse it, before any is emptied */
    bool is_counted; /* the call has been counted in INFO commandstats */
    /* A flush drops indexes, too. If a group has some, it must reach their catalog, even in a shard without slots. */
    enum { CATALOG_UNUSED, CATALOG_NEEDED, CATALOG_ASKED } catalog;
    uint64_t until_ms;
    size_t own_bytes; /* wait.bytes without the replies that were collected */
    /* These fields describe the current pass over the groups. */
    struct reduction reduction;
    unsigned n_rounds; /* groups that have answered; 0 if the next round begins a pass */
    unsigned n_replies;
    unsigned prefix_moves_version; /* its value when the pass began */
    bool has_other_prefixes;       /* a shard that replied has other prefixes than this node */
    struct resp_buffer error;      /* the text of the first error, or of one with an unknown outcome */
    /* These fields describe the current round, if there are shards. */
    struct owned before; /* the STAGE_BEFORE reply of the shard whose replies are arriving */
    struct owned_digest covered;
    bool has_moved; /* a shard's slots have changed */
};

bool scatter_gather_spans_groups(const struct session *s, const struct store_command *command)
{
    return (command->flags & COMMAND_ALL_KEYS) != 0 && node_groups(s->owner->node) > 1 && s->remote == NULL;
}

bool scatter_gather_spans_shards(const struct store_command *command)
{
    return (command->flags & (COMMAND_ALL_KEYS | COMMAND_SCRIPT)) == COMMAND_ALL_KEYS &&
           reducer_find(command, arg_of("")) != NULL;
}

/* True if the command must reach every group. Search commands need not, since they check the groups of each index. Nor
 * need changes of scripts, since a group that lacks one replies NOSCRIPT. But a group that has missed a change of
 * functions would run the old ones. */
static bool needs_all_groups(struct store_request one)
{
    if (one.command == NULL || (one.command->flags & (COMMAND_ALL_KEYS | COMMAND_INTERNAL)) != COMMAND_ALL_KEYS ||
        (one.command->categories & CATEGORY_SEARCH) != 0) {
        return false;
    }
    return (one.command->flags & COMMAND_SCRIPT) == 0 || store_changes_libraries(one.argv, one.argc);
}

/* The client's node sends a command to each of its groups, and a transaction only if it has a single one. */
bool scatter_gather_misses_group(const struct session *s, const struct store_request *in)
{
    struct node *node = s->owner->node;

    for (unsigned i = 0; i < store_request_count(in) && (s->remote == NULL || in->command == NULL); i++) {
        if (needs_all_groups(store_request_at(in, i))) {
            return (in->command == NULL && node_groups(node) > 1) || additions_hide_keys(node);
        }
    }
    return false;
}

const char *scatter_gather_shards_refusal(const struct session *s, const struct store_request *in)
{
    const struct iovec *argv = in->argv;
    unsigned argc = in->argc;
    const struct store_command *command = store_command_guarded(in->command, &argv, &argc);

    if (command == NULL || (command->flags & COMMAND_ALL_KEYS) == 0) {
        return NULL;
    }
    if (command->id == COMMAND_ID_SWAPDB) {
        return ERROR_SWAPDB_SHARDED;
    }
    if (node_groups(s->owner->node) == 1 && forward_spans(s)) {
        return NULL;
    }
    return (s->in_multi || command != in->command) && scatter_gather_spans_shards(command) ? ERROR_ALL_SHARDS_ALONE
                                                                                           : NULL;
}

bool scatter_gather_needs_coordinator(const struct store_request *in)
{
    const bool is_wrapped = in->command == NULL || (in->command->flags & COMMAND_GUARD) != 0;

    for (unsigned i = 0; is_wrapped && i < store_request_count(in); i++) {
        struct store_request one = store_request_at(in, i);
        const struct store_command *command = store_command_guarded(one.command, &one.argv, &one.argc);
        if (command != NULL && scatter_gather_spans_shards(command)) {
            return true;
        }
    }
    return false;
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static struct group *group_of(const struct scatter_gather *g)
{
    return destination_group_at(g->wait.session->owner->node, g->reduction.position);
}

/* A region that is partitioned must still load scripts for its merge keys, and see its functions. So these subcommands
 * leave out the groups that are out of reach. Those reply NOSCRIPT later, and clients load the script again. */
static bool may_leave_out(const struct scatter_gather *g)
{
    static const char *const partial[] = {"exists", "show", "list", "dump", "stats", "kill", "help"};
    const struct group *own = autonomy_group(g->wait.session->owner->node);

    return own != NULL && group_of(g) != own && (g->command->flags & COMMAND_SCRIPT) != 0 &&
           (arg_is_one_of(g->wait.argv[1], partial, sizeof partial / sizeof partial[0]) ||
            (g->command->id == COMMAND_ID_SCRIPT && arg_is(g->wait.argv[1], "load")));
}

/* Records an error. After a lost flush, the read sent before it fails too, with a misleading "not executed". */
static void take_error(struct scatter_gather *g, enum exec_outcome outcome, struct iovec text)
{
    const bool is_excused = (outcome > EXEC_EXECUTED && may_leave_out(g)) ||
                            (g->reducer->tolerates != NULL && g->reducer->tolerates(&g->reduction, text));

    if (!is_excused && (g->error.len == 0 || outcome == EXEC_NOT_KNOWN)) {
        g->error.len = 0;
        resp_buffer_append(&g->error, text.iov_base, text.iov_len);
    }
}

/* Reads the digest of a shard's slots. A shard below LEVEL_OWNED_DIGEST replies with the whole set instead. */
static bool read_slots(struct iovec text, struct owned_digest *digest)
{
    struct slot_set set;

    if (text.iov_len == sizeof set) {
        memcpy(&set, text.iov_base, sizeof set);
        *digest = owned_digest_of(&set);
    } else if (text.iov_len == sizeof *digest) {
        memcpy(digest, text.iov_base, sizeof *digest);
    } else {
        return false;
    }
    return digest->n_slots <= KEY_SLOTS;
}

static bool read_owned(struct scatter_gather *g, struct reply_view *reply, struct owned *owned)
{
    struct reply_element epochs, slots, prefixes;

    if (reply->first.kind != REPLY_ARRAY || reply->first.n < 2) {
        return false;
    }
    reply_next(&reply->rest, &epochs);
    if (epochs.kind != REPLY_INTEGER) {
        return false;
    }
    reply_next(&reply->rest, &slots);
    if (slots.kind != REPLY_BULK || !read_slots(slots.text, &owned->slots)) {
        return false;
    }
    owned->epochs = epochs.integer;
    if (reply->first.n > 2) {
        reply_next(&reply->rest, &prefixes);
        g->has_other_prefixes |= prefixes.kind != REPLY_INTEGER ||
                                 prefixes.integer != store_count_unfrozen_prefixes(group_store(group_of(g)));
    }
    return true;
}

static bool take_after(struct scatter_gather *g, struct reply_view *reply)
{
    struct owned after;

    if (!read_owned(g, reply, &after)) {
        return false;
    }
    g->has_moved = g->has_moved || memcmp(&after, &g->before, sizeof after) != 0;
    owned_digest_add(&g->covered, after.slots);
    return true;
}

/* Handles the reply to one stage's request. Returns NULL, or an error. */
static const char *take_value(struct scatter_gather *g, enum stage stage, struct iovec resp)
{
    struct reduction *r = &g->reduction;
    struct reply_record record;
    bool makes_sense = stage == STAGE_COMMAND && g->reducer->take == NULL;

    reply_record_init(&record);
    if (makes_sense && r->n_taken == 0) {
        resp_buffer_append(&r->bytes, resp.iov_base, resp.iov_len);
    } else if (!makes_sense && render_read(&record, resp.iov_base, resp.iov_len)) {
        struct reply_view reply = reply_view_of(&record);
        makes_sense = stage == STAGE_BEFORE    ? read_owned(g, &reply, &g->before)
                      : stage == STAGE_COMMAND ? g->reducer->take(r, &reply)
                                               : take_after(g, &reply);
        r->n_slots = (unsigned)g->before.slots.n_slots;
    }
    const bool lacks_memory = record.failed || r->bytes.failed;
    reply_record_fini(&record);
    r->n_taken += stage == STAGE_COMMAND;
    return lacks_memory  ? "OOM not enough memory to list that many keys"
           : makes_sense ? NULL
                         : "ERR unexpected answer of a group";
}

/* CANCELFILLS is not a flush: it removes no key, and may be retried like a read. */
static bool is_flush(const struct scatter_gather *g)
{
    return arg_begins_with(arg_of(g->command->name), arg_of("flush"));
}

static unsigned count_emptied(const struct scatter_gather *g)
{
    return is_flush(g) && !g->asks_first ? g->reduction.n_taken : 0;
}

/* Writes the error. For a flush, it also says which data has been emptied already. */
static void write_error(const struct scatter_gather *g, struct resp_buffer *out)
{
    const int shown = g->error.len < 300 ? (int)g->error.len : 300;
    char text[512];
    int len = 0;

    if (is_flush(g) && !g->reduction.spans_shards) {
        len = snprintf(text, sizeof text, "%.*s (group %s; %u of %u groups were emptied before)", shown, g->error.data,
                       group_name(group_of(g)), count_emptied(g), g->reduction.n_groups);
    } else if (count_emptied(g) > 0) {
        len = snprintf(text, sizeof text, "UNKNOWN %u of %u shards were emptied, and one has replied: %.*s",
                       count_emptied(g), g->n_replies / STAGES, shown, g->error.data);
    }
    resp_write_error(out, len > 0 ? text : g->error.data, len > 0 ? (size_t)len : g->error.len);
}

static bool meets_prefix_move(const struct scatter_gather *g)
{
    struct node *node = g->wait.session->owner->node;

    if (g->has_other_prefixes && count_emptied(g) == 0) { /* a prefix may belong to a group unknown here */
        return true;
    }
    return g->reduction.lists != LISTS_NO_KEYS &&
           (prefix_moves_version(node) != g->prefix_moves_version ||
            (g->reduction.lists == LISTS_ANY_KEYS && prefix_moves_are_in_transit(node)));
}

static void end_round(struct scatter_gather *g)
{
    struct reduction *r = &g->reduction;
    struct wait *wait = &g->wait;
    const bool has_all_slots =
        !r->spans_shards || (!g->has_moved && owned_digest_is_whole(g->covered)) || PLANT(PLANT_SLOTS_UNCOUNTED);
    const bool is_whole = has_all_slots && !meets_prefix_move(g);
    const struct store_request in = {.command = g->command, .argv = wait->argv, .argc = wait->argc};

    if (scatter_gather_misses_group(wait->session, &in)) { /* this node may have caught up during the round */
        take_error(g, EXEC_REFUSED, arg_of(ERROR_NO_GROUP));
    }
    if (g->error.failed || r->tolerated_error.failed) {
        wait_fail(wait, count_emptied(g) > 0 ? ERROR_UNKNOWN : ERROR_NO_MEMORY);
    } else if (g->error.len > 0) {
        write_error(g, wait_call(wait).out);
        wait_end(wait);
    } else if (!is_whole && (count_emptied(g) > 0 || uv_now(wait->session->owner->loop) >= g->until_ms)) {
        wait_fail(wait, count_emptied(g) > 0 ? ERROR_FLUSH_MOVED : has_all_slots ? ERROR_GIVING : ERROR_SLOT_MOVING);
    } else if (!is_whole) {
        g->n_rounds = 0;
        wait_retry(wait, false);
    } else if (!r->is_complete && ++g->n_rounds < r->n_groups) {
        r->position = (r->position + 1) % r->n_groups;
        wait_go(wait);
    } else if (g->asks_first) {
        g->asks_first = g->catalog == CATALOG_NEEDED;
        g->n_rounds = 0;
        wait_go(wait);
    } else {
        g->reducer->finish(r, wait_call(wait).out);
        wait_end(wait);
    }
}

static void take_cb(struct router_operation *operation, enum exec_outcome outcome, struct iovec resp)
{
    struct scatter_gather *g = LIST_OWNER(operation, struct scatter_gather, operation);
    const enum stage stage = g->reduction.spans_shards ? (enum stage)(g->n_replies++ % STAGES) : STAGE_COMMAND;
    const bool is_error = resp.iov_len > 3 && *(const char *)resp.iov_base == '-';
    const char *error = is_error ? NULL : take_value(g, stage, resp);

    if (g->asks_first && g->catalog == CATALOG_UNUSED && arg_equal(resp, arg_of("+" STORE_FLUSH_HAS_INDEXES "\r\n"))) {
        g->catalog = CATALOG_NEEDED;
    }
    if (is_error || error != NULL) {
        take_error(g, outcome, is_error ? (struct iovec){(char *)resp.iov_base + 1, resp.iov_len - 3} : arg_of(error));
    }
    g->wait.bytes = g->own_bytes + g->reduction.bytes.capacity;
    if (operation->n_pending == 0) {
        end_round(g);
    }
}

/* --- Asking ------------------------------------------------------------------------------------------------------- */

static struct store_request own_command(const struct iovec *argv, unsigned argc)
{
    return (struct store_request){
        .command = store_command_find(argv[0].iov_base, argv[0].iov_len), .argv = argv, .argc = argc};
}

static bool knows_digests(const struct scatter_gather *g, unsigned number)
{
    const struct shard *shard = shards_get(shards_of(g->wait.session->owner->shards, group_of(g)), number);

    return shard != NULL && shard->level >= LEVEL_OWNED_DIGEST;
}

/* Sends the request of `stage` to a shard. Returns false if memory runs out. */
static bool ask(struct scatter_gather *g, unsigned shard, enum stage stage)
{
    const struct iovec owned[] = {arg_of(STORE_OWNED_COMMAND), arg_of("digest")};
    const struct iovec check[] = {arg_of(flushable), g->wait.argv[0]};
    const bool is_clients = stage == STAGE_COMMAND && !g->asks_first, is_counted = is_clients && !g->is_counted;
    struct store_request in = {.command = g->command, .argv = g->wait.argv, .argc = g->wait.argc};

    if (!is_clients) {
        in = stage == STAGE_COMMAND ? own_command(check, 2) : own_command(owned, knows_digests(g, shard) ? 2 : 1);
    }
    in.database = g->wait.session->settings.database;
    struct router_input input =
        submit_input(g->wait.session, is_clients ? FORWARD_COMMAND : FORWARD_RECORD, &in, STORE_NO_SLOT);
    input.to.shard = shard;
    input.flags = g->reduction.spans_shards ? 0 : ROUTER_HERE;
    input.mode = g->reduction.spans_shards ? EXEC_LINEARIZABLE : input.mode;
    input.head.read_mode = EXEC_LINEARIZABLE;
    input.head.flags |= FORWARD_MODE_CHOSEN;
    g->is_counted = g->is_counted || (is_counted && !g->reduction.spans_shards);
    if (is_clients && g->trace != NULL && !g->trace->awaits_report) {
        router_operation_trace(&g->operation, g->trace);
    }
    return router_operation_add(&g->operation, &input, is_counted);
}

/* Sends the command to a group. Returns NULL, or an error that is treated as the group's reply. */
static const char *ask_group(struct scatter_gather *g, struct group *group)
{
    struct session *s = g->wait.session;
    struct session_part *part = parts_get(s, group);
    const bool needs_catalog = is_flush(g) && g->catalog != CATALOG_UNUSED && group == s->owner->first_group;
    const uint64_t shards = router_shards_of(s->owner->forwarding->router, group) | needs_catalog;
    bool has_memory = part != NULL;

    if (group == s->owner->first_group && (!g->reduction.spans_shards || (shards & 1) != 0)) {
        g->catalog = CATALOG_ASKED;
    }
    if (!g->reduction.spans_shards && replica_is_loading(group_replica(group))) {
        return ERROR_LOADING;
    }
    if (may_leave_out(g) && !executor_has_leader(group_executor(group))) {
        return ERROR_CLUSTERDOWN;
    }
    s->at = has_memory ? part : s->at;
    has_memory = has_memory && (g->reduction.spans_shards ? shards != 0 : ask(g, 0, STAGE_COMMAND));
    for (unsigned i = 0; g->reduction.spans_shards && i < STORE_SHARDS_MAX * STAGES && has_memory; i++) {
        has_memory = (shards >> (i / STAGES) & 1) == 0 || ask(g, i / STAGES, (enum stage)(i % STAGES));
    }
    s->at = merge_group_is_foreign(s->owner->node, group) ? &s->first : s->at; /* keep PUBLISH in this region */
    return has_memory ? NULL : ERROR_NO_MEMORY;
}

static void begin_pass(struct scatter_gather *g)
{
    const struct sessions *owner = g->wait.session->owner;
    struct reduction *r = &g->reduction;

    resp_buffer_fini(&r->bytes);
    *r = (struct reduction){.wait = &g->wait,
                            .spans_shards = r->spans_shards,
                            .n_groups = r->n_groups,
                            .bytes.max = owner->config->client_output_bytes};
    g->n_replies = 0;
    g->prefix_moves_version = prefix_moves_version(owner->node);
    g->has_other_prefixes = false;
    g->until_ms = g->until_ms != 0 ? g->until_ms : uv_now(owner->loop) + router_timeout_ms(owner->forwarding->router);
    if (g->reducer->begin != NULL) {
        g->reducer->begin(r);
    }
}

/* The user's rules may have changed while the command waited. */
static void round_cb(struct wait *wait)
{
    struct scatter_gather *g = (struct scatter_gather *)wait;
    struct iovec *argument = &wait->argv[wait->argc > 1], original = *argument;

    if (g->n_rounds == 0) {
        begin_pass(g);
    }
    g->covered = (struct owned_digest){0};
    g->has_moved = false;
    *argument = g->reduction.cursor_text[0] != '\0' ? arg_of(g->reduction.cursor_text) : original;
    const char *error = g->n_rounds == 0 ? permissions_check_deferred(wait->session, wait->argv, wait->argc) : NULL;
    if (error != NULL) {
        wait_fail(wait, error);
        return;
    }
    error = ask_group(g, group_of(g));
    *argument = original;
    if (error != NULL) {
        take_error(g, EXEC_REFUSED, arg_of(error));
    }
    if (g->operation.n_pending == 0) {
        end_round(g);
    }
}

static void release_cb(struct wait *wait)
{
    struct scatter_gather *g = (struct scatter_gather *)wait;

    router_operation_end(&g->operation);
    if (g->trace != NULL) {
        trace_end(g->trace);
    }
    resp_buffer_fini(&g->reduction.bytes);
    resp_buffer_fini(&g->reduction.tolerated_error);
    resp_buffer_fini(&g->error);
    wait_free(wait);
}

/* Only scripts and functions go to other regions' merge groups. A group below the feature level of the flush check has
 * no ledgers. A loading group does not know its level yet: it refuses the check, and then no group is emptied. */
static void count_groups(struct scatter_gather *g, struct node *node)
{
    const uint32_t level = store_command_find(flushable, sizeof flushable - 1)->level;

    g->asks_first = is_flush(g);
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        if ((g->command->flags & COMMAND_SCRIPT) != 0 || !merge_group_is_foreign(node, group)) {
            g->reduction.n_groups++;
            g->asks_first = g->asks_first &&
                            (g->reduction.spans_shards || replica_feature_level_may_be(group_replica(group), level));
        }
    }
}

void scatter_gather_start(struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    const struct reducer *reducer = reducer_find(r->entry->row, r->argc > 1 ? r->argv[1] : arg_of(""));
    struct router_queue *queue = reducer != NULL ? submit_queue(s) : NULL;
    struct scatter_gather *g = queue != NULL ? wait_new(s, sizeof *g, r->argv, r->argc) : NULL;

    if (g == NULL) {
        const char *error = reducer == NULL ? ERROR_ONE_GROUP : ERROR_NO_MEMORY;
        resp_write_error(out, error, strlen(error));
        return;
    }
    g->own_bytes = g->wait.bytes;
    g->command = r->entry->row;
    g->reducer = reducer;
    g->trace = sampler_take(&s->owner->observer.sampler);
    g->reduction.spans_shards = r->is_forwarded;
    count_groups(g, s->owner->node);
    g->operation.take = take_cb;
    router_operation_begin(&g->operation, queue);
    g->wait.run = round_cb;
    g->wait.release = release_cb;
    g->wait.is_not_yet_blocked = true;
    session_wait(s, &g->wait);
}
