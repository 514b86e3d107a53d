/* LOCKSTEP SHARD: adds and removes shards, and moves slots between them. The balancer does the work
 * (control/balancer/balancer.h). docs/guides/shards.md. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "cmd/lockstepd/join/gate.h"
#include "cmd/lockstepd/commands/lockstep/change.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/control/balancer/balancer.h"
#include "cmd/lockstepd/node/shards/list_changes.h"
#include "cmd/lockstepd/node/shards/confirmation.h"
#include "cmd/lockstepd/pool/pool.h"
#include "cmd/lockstepd/session/shards/outside.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/check.h"
#include "cmd/lockstepd/util/json.h"
#include "cmd/lockstepd/util/uuid.h"
#include "cmd/lockstepd/control/balancer/admin.h"
#include "cmd/files/shard_uuid.h"
#include "store/merge_slots.h"
#include "store/recovery.h"

static void write_decimal(struct call *call, uint64_t number)
{
    char text[24];

    (void)snprintf(text, sizeof text, "%" PRIu64, number);
    call_bulk_text(call, text);
}

/* True if the group owns slots. Slots in STORE_SLOT_READY count: they may have been handed over already. */
static bool has_slots(struct group *group)
{
    const struct store *store = group_store(group);

    for (unsigned slot = 0; slot < KEY_SLOTS && store_is_sharded(store); slot++) {
        const enum store_slot_state state = store_slot_state(store, slot);
        if (state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN || state == STORE_SLOT_READY) {
            return true;
        }
    }
    return false;
}

/* SELF: replies with the arguments that ADD takes for this node's shard. */
static void self(struct call *call)
{
    struct sessions *owner = call->session->owner;
    struct member members[REPLICA_SERVERS_MAX];
    struct replica_info info;
    char uuid[UUID_TEXT_BYTES], layout[ADMIN_LAYOUT_BYTES];
    const unsigned n = members_get(owner->node, &info, members);

    /* A shard that joins or leaves the cluster needs all its groups. The members are those of the first group. */
    if (confirm_has_failed(call, shards_is_outside(owner->shards) ? NULL : owner->first_group) || n == 0) {
        call_error(call, ERROR_CHANGE_LATER, "the nodes of this shard have no leader yet");
        return;
    }
    if (replica_feature_level(group_replica(owner->first_group)) < LEVEL_SHARDS) {
        call_error(call, ERROR_CHANGE_LATER, "the nodes of this shard are not at feature level 8 yet");
        return;
    }
    if (shards_is_outside(owner->shards) && store_is_recovering(group_store(owner->first_group))) {
        call_error(call, ERROR_CHANGE_LATER, "this shard is being recovered, and has not rejoined its cluster yet");
        return;
    }
    /* An unconfirmed shard may have moved, and be added again at its new addresses. */
    if (shards_is_outside(owner->shards) && !confirmation_is_awaited(owner->shards) &&
        store_is_sharded(group_store(owner->first_group))) {
        call_error(
            call,
            node_count_groups(owner->node, has_slots) > 0
                ? "ERR this shard is not part of its cluster, but still holds slots: keep its data, and see its log"
                : "ERR this shard was removed from its cluster: start its nodes with empty directories");
        return;
    }
    uuid_format(shards_uuid(owner->shards), uuid);
    admin_layout(owner->node, layout);
    resp_write_array(call->out, 1 + (size_t)4 * n + (layout[0] != '\0'));
    call_bulk_text(call, uuid);
    for (struct member *m = members; m < members + n; m++) {
        member_replace_wildcard(m, call->session->conn);
        write_decimal(call, m->id);
        call_bulk_text(call, m->host);
        write_decimal(call, m->port);
        write_decimal(call, m->peer_port);
    }
    if (layout[0] != '\0') {
        call_bulk_text(call, layout);
    }
}

/* Says whether the merge groups of all regions serve the same slots in this shard, and take part in no move. */
static const char *alignment_of(struct node *node)
{
    const struct store *first = NULL;
    bool is_aligned = true;

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        const struct store *store = group_store(group);
        if (!group_merges(group)) {
            continue;
        }
        if (!group_is_current(group) || !store_is_sharded(store) || store_is_recovering(store)) {
            return "unknown";
        }
        first = first != NULL ? first : store;
        is_aligned = is_aligned && store_move(store)->stage == STORE_MOVE_NONE && store_merge_same_slots(first, store);
    }
    return is_aligned ? "aligned" : "moving";
}

/* LIST: the text of this node's list of shards, its feature level, and the result of alignment_of. */
static void list(struct call *call)
{
    const struct sessions *owner = call->session->owner;
    const struct shard_list *known = shards_list(owner->shards);
    char *text = known != NULL ? malloc(SHARD_LIST_BYTES) : NULL;

    if (text == NULL) {
        call_error(call, "%s", known != NULL ? ERROR_NO_MEMORY : "ERR this node knows of no other shards");
        return;
    }
    resp_write_array(call->out, 3);
    resp_write_bulk(call->out, text, shard_list_format(known, text));
    write_decimal(call, replica_feature_level(group_replica(owner->first_group)));
    call_bulk_text(call, alignment_of(owner->node));
    free(text);
}

/* REPLACE lost-uuid row: the caller repeats this command until the list of shards has the row. */
static void replace(struct call *call)
{
    const struct sessions *owner = call->session->owner;
    const struct shard_list *known = shards_list(owner->shards);
    char text[UUID_TEXT_BYTES];
    struct shard_row row;
    uint8_t lost[16];

    if (call->argc != 5 || !arg_text(call->argv[3], text, sizeof text) || !uuid_parse(text, lost) ||
        !shard_row_parse(&row, call->argv[4]) || row.since == 0) {
        call_error(call, "ERR LOCKSTEP SHARD REPLACE lost-uuid row: use `lockstep shard recover`");
        return;
    }
    const unsigned number = known != NULL ? shard_list_find(known, row.shard.uuid) : STORE_SHARDS_MAX;
    if (number < STORE_SHARDS_MAX && strcmp(known->rows[number].shard.name, row.shard.name) == 0) {
        call_ok(call);
        return;
    }
    const char *error = shards_replace(owner->shards, lost, &row.shard);
    if (error != NULL) {
        call_error(call, "%s", error);
    } else {
        call_error(call, ERROR_CHANGE_LATER, "the list of shards is being changed");
    }
}

static void write_findings(struct resp_buffer *out, const char *count, const char *rows,
                           const struct shard_check_findings *found)
{
    buffer_printf(out, ",\"%s\":%" PRIu64 ",\"%s\":[", count, found->count, rows);
    for (const struct shard_check_row *row = found->rows; row < found->rows + found->n_rows; row++) {
        buffer_printf(out, "%s{\"command\":\"%s\",\"reason\":\"%s\",\"count\":%" PRIu64 ",\"example\":",
                      row > found->rows ? "," : "", row->command, row->reason, row->count);
        json_text(out, row->example);
        buffer_printf(out, ",\"advice\":\"%s\"}", row->advice);
    }
    buffer_printf(out, "]");
}

static void write_check(struct resp_buffer *out, const struct shard_check *check, uint64_t now_ms)
{
    const uint64_t end_ms = check->end_ms < now_ms ? check->end_ms : now_ms;

    buffer_printf(out, "{\"has_run\":%s,\"running\":%s,\"ms\":%" PRIu64 ",\"requests\":%" PRIu64,
                  check->end_ms != 0 ? "true" : "false", check->is_running ? "true" : "false", end_ms - check->began_ms,
                  check->requests);
    write_findings(out, "refused", "commands", &check->refused);
    write_findings(out, "slow", "slow_commands", &check->slow);
    buffer_printf(out, ",\"together\":[");
    for (unsigned i = 0; i < check->suggested.n; i++) {
        buffer_printf(out, "%s", i > 0 ? "," : "");
        json_text(out, check->suggested.prefixes[i].text);
    }
    buffer_printf(out, "]}");
}

static void show_check(struct call *call)
{
    const struct sessions *owner = call->session->owner;
    struct resp_buffer text;

    resp_buffer_init(&text);
    write_check(&text, shard_check_get(owner), uv_now(owner->loop));
    if (text.failed) {
        call_error(call, ERROR_NO_MEMORY);
    } else {
        resp_write_bulk(call->out, text.data, text.len);
    }
    resp_buffer_fini(&text);
}

/* CHECK reports on the clients of this node only. */
static void check(struct call *call)
{
    uint64_t seconds;

    if (call->argc == 3) {
        show_check(call);
    } else if (call->argc == 4 && arg_is(call->argv[3], "stop")) {
        shard_check_stop(call->session->owner);
        call_ok(call);
    } else if (call->argc == 5 && arg_is(call->argv[3], "start") && arg_digits(call->argv[4], &seconds) &&
               seconds >= 1 && seconds <= SHARD_CHECK_SECONDS_MAX) {
        shard_check_start(call->session->owner, (unsigned)seconds);
        call_ok(call);
    } else {
        call_error(call, "ERR LOCKSTEP SHARD CHECK [START seconds | STOP], with 1 to %u seconds",
                   SHARD_CHECK_SECONDS_MAX);
    }
}

static bool is_status(const struct iovec *argv, unsigned argc)
{
    return argc == 3 && arg_is(argv[2], "status");
}

static bool is_for_pool(const struct services *services, const struct iovec *argv)
{
    return services->pool != NULL && pool_has_action(argv[2]);
}

static void count_poll(struct call *call, size_t begin)
{
    const struct iovec reply = {call->out->data + begin, call->out->len - begin};

    call->session->owner->errors.polls += !call->out->failed && arg_begins_with(reply, arg_of("-TRYAGAIN"));
}

/* Passes the balancer's reply to the client. `reply` is NULL if the balancer has not answered. */
static void answer(struct call *call, bool asks_status, struct reply_reader *reply)
{
    const size_t begin = call->out->len;
    struct render render;

    render_init(&render, call->out, call->proto);
    if (reply != NULL) {
        reply_play(reply, &render.reply);
    } else if (asks_status && shards_are_on(call->session->owner->shards)) {
        balancer_own_status(call->session->owner->services->control->balancer, true, &render.reply);
    } else {
        call_error(call, ERROR_CHANGE_LATER, "the first shard has no leader that answers: the command may be repeated");
    }
    count_poll(call, begin);
}

/* Freed when both the wait and the call have ended. */
struct shard_wait {
    struct wait wait; /* must be first */
    bool is_called, is_released;
    struct gate_request new_nodes; /* the nodes of the shard that ADD names */
};

static void answered_cb(void *ctx, struct reply_reader *reply)
{
    struct shard_wait *w = ctx;

    w->is_called = false;
    if (w->is_released) {
        wait_free(&w->wait);
        return;
    }
    struct call call = wait_call(&w->wait);
    answer(&call, is_status(w->wait.argv, w->wait.argc), reply);
    wait_end(&w->wait);
}

static void call_cb(struct wait *wait)
{
    struct shard_wait *w = (struct shard_wait *)wait;
    const struct services *services = wait->session->owner->services;

    w->is_called = is_for_pool(services, wait->argv)
                       ? pool_call(services->pool, wait->argv + 2, wait->argc - 2, answered_cb, w)
                       : balancer_call(services->control->balancer, wait->argv + 2, wait->argc - 2, answered_cb, w);
    if (!w->is_called) {
        wait_fail(wait, ERROR_NO_MEMORY);
    }
}

static void probe_cb(struct wait *wait)
{
    wait->deadline_ms = uv_now(wait->session->owner->loop) + GATE_WAIT_MS;
    gate_begin(wait->session->owner->services->gate, &((struct shard_wait *)wait)->new_nodes);
}

static bool is_interviewed_cb(const struct wait *wait)
{
    return gate_is_ready(wait->session->owner->services->gate, &((const struct shard_wait *)wait)->new_nodes);
}

static void admit_cb(struct wait *wait)
{
    struct call call = wait_call(wait);

    if (!wait_is_permitted(wait)) {
        wait_fail(wait, ERROR_RULES_CHANGED);
    } else if (gate_admit(wait->session->owner->services->gate, &call, &((struct shard_wait *)wait)->new_nodes)) {
        call_cb(wait);
    } else {
        wait_end(wait);
    }
}

/* Collects the nodes of an added shard that need admission. There are none if the shard is already listed, or if the
 * balancer will refuse it for malformed arguments or for belonging to another cluster. */
static void find_new_nodes(const struct call *call, struct gate_request *request)
{
    const struct sessions *owner = call->session->owner;
    const struct shard_list *known = shards_list(owner->shards);
    struct shard shard = {0};

    if (owner->services->gate == NULL || !arg_is(call->argv[2], "add") ||
        !admin_read_shard(call->argv + 2, call->argc - 2, &shard) || !shard_uuid_is_further(shard.uuid) ||
        !shard_uuid_same_cluster(shard.uuid, shards_uuid(owner->shards)) ||
        (known != NULL && shard_list_find(known, shard.uuid) < STORE_SHARDS_MAX)) {
        return;
    }
    request->kind = APPLICANT_SHARD;
    for (const struct shard_member *m = shard.members; m < shard.members + shard.n_members; m++) {
        struct config_member *node = &request->nodes[request->n++];
        *node = (struct config_member){.port = m->port, .peer_port = m->peer_port};
        (void)snprintf(node->host, sizeof node->host, "%.119s", m->host);
    }
}

static void release_cb(struct wait *wait)
{
    struct shard_wait *w = (struct shard_wait *)wait;

    w->is_released = true;
    if (!w->is_called) {
        wait_free(wait);
    }
}

static void ask_balancer(struct call *call)
{
    struct shard_wait *w = wait_new_for(call, sizeof *w);

    if (w != NULL) {
        find_new_nodes(call, &w->new_nodes);
        w->wait.begin = w->new_nodes.n > 0 ? probe_cb : call_cb;
        w->wait.is_ready = w->new_nodes.n > 0 ? is_interviewed_cb : NULL;
        w->wait.run = w->new_nodes.n > 0 ? admit_cb : NULL;
        w->wait.release = release_cb;
        session_wait(call->session, &w->wait);
    }
}

/* A new shard begins with the merge groups of this one. Returns NULL, or why none can be added now. */
static const char *merge_refusal(struct node *node)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        if (!group_merges(group)) {
            continue;
        }
        if (group_is_retired(group) || !merge_group_has_region(node, group)) {
            return "ERR a merge group is ending: first run `lockstep region remove` or `region recover` again";
        }
        if (!replica_feature_level_may_be(group_replica(group), LEVEL_SHARDED_MERGE)) {
            return ERROR_MERGE_SHARDS;
        }
    }
    return NULL;
}

static void confirm_shard(struct call *call)
{
    struct sessions *owner = call->session->owner;

    if (!confirmation_is_awaited(owner->shards) && shards_is_surely_outside(owner->shards)) {
        call_error(
            call,
            "ERR this node's shard is not part of a cluster, so there is nothing to confirm: see `lockstep status`");
        return;
    }
    if (!confirmation_is_awaited(owner->shards) && shards_is_outside(owner->shards)) {
        call_error(call, ERROR_CHANGE_LATER,
                   "this node has not found its shard in the list of shards yet: see `lockstep status`");
        return;
    }
    if (!confirmation_is_awaited(owner->shards)) {
        call_error(call, "ERR this node does not wait for a confirmation of its shard: see `lockstep status`");
        return;
    }
    node_log(owner->node, LOG_LEVEL_WARNING, "an operator has confirmed this shard");
    confirmation_give(owner->shards);
    resp_write_status(call->out, "OK");
}

void run_lockstep_shard(struct call *call)
{
    struct sessions *owner = call->session->owner;
    const bool are_on = shards_are_on(owner->shards), asks_status = is_status(call->argv, call->argc);
    const struct shard *first = are_on ? shards_get(owner->shards, 0) : NULL;

    if (call->argc == 3 && arg_is(call->argv[2], "self")) {
        self(call);
    } else if (arg_is(call->argv[2], "check")) {
        check(call);
    } else if (call->argc == 3 && arg_is(call->argv[2], "confirm")) {
        confirm_shard(call);
    } else if (call->argc - 2 > BALANCER_ARGS_MAX) {
        call_syntax_error(call);
    } else if (arg_is(call->argv[2], "add") && merge_refusal(owner->node) != NULL) {
        call_error(call, "%s", merge_refusal(owner->node));
    } else if (shards_is_outside(owner->shards)) {
        call_error(call, "%s", confirmation_is_awaited(owner->shards) ? outside_error(owner) : ERROR_OUTSIDE);
    } else if (call->argc == 3 && arg_is(call->argv[2], "list")) {
        list(call);
    } else if (arg_is(call->argv[2], "replace")) {
        replace(call);
    } else if (!are_on && asks_status) {
        struct render render;
        render_init(&render, call->out, call->proto);
        balancer_own_status(owner->services->control->balancer, confirm_has_failed(call, NULL), &render.reply);
    } else if (are_on && (first == NULL || !first->is_led)) {
        answer(call, asks_status, NULL);
    } else if (!are_on && !replica_is_leader(group_replica(owner->first_group))) {
        reply_change(call, owner->first_group, REPLICA_NOT_LEADER, "");
    } else if (!are_on && is_for_pool(owner->services, call->argv)) {
        const size_t begin = call->out->len;
        struct render render;
        render_init(&render, call->out, call->proto);
        pool_serve(owner->services->pool, call->argv + 2, call->argc - 2, &render.reply);
        count_poll(call, begin);
    } else {
        ask_balancer(call);
    }
}
