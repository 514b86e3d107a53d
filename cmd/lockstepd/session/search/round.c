#include "cmd/lockstepd/session/search/round.h"

#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/router/legacy.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/submit.h"
#include "cmd/lockstepd/util/account.h"
#include "consensus/plant.h"
#include "store/search_shared.h"

#define ASK_FOR_LESS "ask for fewer rows, groups or fields"

static bool is_oom(struct iovec error)
{
    return arg_begins_with(error, arg_of("OOM "));
}

static void fail(struct search_round *round, struct iovec error, enum exec_outcome outcome)
{
    if (round->error[0] == '\0' || (is_oom(error) && !is_oom(arg_of(round->error)))) {
        (void)snprintf(round->error, sizeof round->error, "%.*s", (int)error.iov_len, (const char *)error.iov_base);
        round->outcome = outcome;
    }
}

static void end_round(struct search_round *round)
{
    for (unsigned i = 0; i < round->n_replies && round->error[0] == '\0'; i++) {
        struct search_reply *reply = &round->replies[i];
        reply_reader_init(&reply->value, reply->record.data, reply->record.len);
    }
    wait_go(round->wait);
}

static void keep(struct search_round *round, struct reply_record *record, struct iovec resp)
{
    const struct config *config = round->wait->session->owner->config;

    if (config->client_output_bytes != 0 && round->recorded_bytes + resp.iov_len > config->client_output_bytes) {
        fail(round, arg_of("OOM the results of all shards exceed client-output-limit: " ASK_FOR_LESS), EXEC_REFUSED);
    } else if (!account_reserve(config->account, round->recorded_bytes, resp.iov_len)) {
        fail(round, arg_of("OOM not enough memory for the results of all shards: " ASK_FOR_LESS), EXEC_REFUSED);
    } else if (resp.iov_len == 0 || !render_read(record, resp.iov_base, resp.iov_len)) {
        fail(round, arg_of(ERROR_UNKNOWN), EXEC_NOT_KNOWN);
    }
    round->recorded_bytes += record->len;
}

static void forget_replies(struct search_round *round, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        reply_record_fini(&round->replies[i].record);
    }
    round->recorded_bytes = 0;
}

static void take_cb(struct router_operation *operation, enum exec_outcome outcome, struct iovec resp)
{
    struct search_round *round = LIST_OWNER(operation, struct search_round, operation);
    struct reply_record *record = &round->replies[round->n_taken++].record;

    reply_record_init(record);
    if (resp.iov_len > 3 && *(const char *)resp.iov_base == '-') {
        const struct iovec error = {(char *)resp.iov_base + 1, resp.iov_len - 3};
        fail(round, error, outcome == EXEC_EXECUTED ? outcome : legacy_error_outcome(outcome, error));
    } else {
        keep(round, record, resp);
    }
    if (operation->n_pending == 0) {
        end_round(round);
    }
}

/* Begins the round's router operation, and returns false if memory runs out. A non-cluster client uses its own queue,
 * which keeps its tunnels. Other sessions must not get a queue, since their own requests stay in this shard. */
static bool open_operation(struct search_round *round, struct session *s)
{
    struct router_queue *queue = session_forwards(s) ? submit_queue(s) : NULL;

    round->operation.take = take_cb;
    if (queue != NULL) {
        router_operation_begin(&round->operation, queue);
    } else if (!router_operation_detach(&round->operation, s->owner->forwarding->router)) {
        return false;
    }
    round->replies = malloc((size_t)node_groups(s->owner->node) * STORE_SHARDS_MAX * sizeof *round->replies);
    return round->replies != NULL;
}

/* A bit for each shard whose group is to be asked. */
static uint64_t shards_in_scope(const struct sessions *owner, struct group *group, enum search_scope scope)
{
    const uint64_t catalog = group == owner->first_group;
    const uint64_t with_keys = owner->is_sharded ? router_shards_of(owner->forwarding->router, group) : 1;
    const uint64_t copies = group_merges(group) ? 0 : (with_keys != 0 ? with_keys : 1) & ~catalog;

    return ((scope & SEARCH_CATALOG) != 0 ? catalog : 0) | ((scope & SEARCH_COPIES) != 0 ? copies : 0);
}

static void ask(struct search_round *round, const struct store_request *in, struct group *group, unsigned shard)
{
    struct session *s = round->wait->session;
    struct router_input input = submit_input(s, FORWARD_RECORD, in, STORE_NO_SLOT);

    input.to.group = group;
    input.to.shard = shard;
    input.flags = s->owner->is_sharded ? 0 : ROUTER_HERE;
    input.mode = EXEC_LINEARIZABLE;
    input.head.read_mode = EXEC_LINEARIZABLE;
    input.head.flags = (uint8_t)((input.head.flags & ~FORWARD_TRACKS) | FORWARD_MODE_CHOSEN);
    if (!s->owner->is_sharded && replica_is_loading(group_replica(group))) {
        fail(round, arg_of(ERROR_LOADING), EXEC_REFUSED);
    } else if (router_operation_add(&round->operation, &input, false)) {
        round->replies[round->n_replies++].group = node_number_of(s->owner->node, group);
    } else {
        fail(round, arg_of(ERROR_NO_MEMORY), EXEC_REFUSED);
    }
}

void search_round_begin(struct search_round *round, struct wait *wait, enum search_scope scope,
                        const struct iovec *argv, unsigned argc)
{
    const struct sessions *owner = wait->session->owner;
    const unsigned database = wait->session->settings.database;
    const struct store_request in = {.command = store_command_find(argv[0].iov_base, argv[0].iov_len),
                                     .argv = argv,
                                     .argc = argc,
                                     .database = database};
    const unsigned n_earlier = round->n_taken;

    round->error[0] = '\0';
    round->outcome = EXEC_UNDECIDED;
    round->n_replies = round->n_taken = 0;
    if (round->replies == NULL && !open_operation(round, wait->session)) {
        fail(round, arg_of(ERROR_NO_MEMORY), EXEC_REFUSED);
    }
    round->wait = wait;
    for (unsigned i = 0; i < node_groups(owner->node) && round->replies != NULL; i++) {
        struct group *group = destination_group_at(owner->node, i);
        for (uint64_t left = shards_in_scope(owner, group, scope); left != 0; left &= left - 1) {
            ask(round, &in, group, (unsigned)__builtin_ctzll(left));
        }
    }
    forget_replies(round, n_earlier);
    if (round->n_replies == 0) {
        end_round(round);
    }
}

/* Returns an error unless all groups in `names` have replied. This node may lag, and so may not know of a new group or
 * a merge prefix. */
static const char *check_prefix_moves(const struct search_round *round, const char *names, size_t len)
{
    struct node *node = round->wait->session->owner->node;

    for (size_t at = 0; at < len;) {
        const struct iovec name = {(void *)(uintptr_t)(names + at), strnlen(names + at, len - at)};
        const struct group *group = node_group_named(node, name);
        bool has_replied = false;
        for (unsigned i = 0; i < round->n_replies && !has_replied; i++) {
            has_replied = node_group(node, round->replies[i].group) == group;
        }
        if (!has_replied) {
            return store_merge_rules_of(name) != 0 ? ERROR_NOMERGE_INDEX : STORE_INDEX_LACKS_GROUP;
        }
        at += name.iov_len + 1;
    }
    return NULL;
}

const char *search_round_find_gap(struct search_round *round, bool *may_retry)
{
    struct slot_set covered = {{0}}, own;
    struct reply_element slots;
    uint64_t twice = 0;

    *may_retry = true;
    for (struct search_reply *r = round->replies, *end = r + round->n_replies; r < end; r++) {
        reply_next(&r->value, &slots);
        if (slots.kind != REPLY_BULK || slots.text.iov_len < sizeof own) {
            return ERROR_SLOT_MOVING;
        }
        const char *gap =
            check_prefix_moves(round, (const char *)slots.text.iov_base + sizeof own, slots.text.iov_len - sizeof own);
        if (gap != NULL) {
            *may_retry = false;
            return gap;
        }
        memcpy(&own, slots.text.iov_base, sizeof own);
        for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
            twice |= covered.words[i] & own.words[i];
            covered.words[i] |= own.words[i];
        }
        if (r + 1 < end && r[1].group == r->group) {
            continue;
        }
        if ((twice != 0 || slot_set_count(&covered) < KEY_SLOTS) && !PLANT(PLANT_SLOTS_UNCOUNTED)) {
            return ERROR_SLOT_MOVING;
        }
        covered = (struct slot_set){{0}};
    }
    return NULL;
}

void search_round_fini(struct search_round *round)
{
    router_operation_end(&round->operation);
    forget_replies(round, round->n_taken);
    free(round->replies);
}
