/* CLUSTER KEYSLOT, COUNTKEYSINSLOT and GETKEYSINSLOT. There is no index by slot, so the keys are found with SCAN, in
 * steps between which other clients are served. As in Redis, a node knows only the keys of its own shard. */
#include <stdio.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/session.h"
#include "store/prepared.h"

#define STEP_KEYS "1000"

struct slot_walk {
    struct wait wait; /* must be first */
    unsigned slot;
    bool lists;               /* the reply has the names, not only their number */
    uint64_t n, n_max;        /* keys that were found */
    struct resp_buffer names; /* the key names, encoded as RESP */
    char cursor[24];
    unsigned group;          /* the number of the group that is being scanned */
    struct session_part *at; /* session.at before the scan */
};

/* --- The walk ----------------------------------------------------------------------------------------------------- */

static void finish(struct slot_walk *walk)
{
    if (walk->names.failed) {
        wait_fail(&walk->wait, walk->names.full ? ERROR_REPLY_TOO_BIG : ERROR_NO_MEMORY);
        return;
    }
    if (additions_hide_keys(walk->wait.session->owner->node)) {
        wait_fail(&walk->wait, ERROR_NO_GROUP);
        return;
    }
    struct resp_buffer *out = wait_call(&walk->wait).out;
    if (walk->lists) {
        resp_write_array(out, walk->n);
        resp_buffer_append(out, walk->names.data, walk->names.len);
    } else {
        resp_write_integer(out, (int64_t)walk->n);
    }
    wait_end(&walk->wait);
}

/* Advances to the next group, or returns false. Skips other regions' merge groups, which hold only copies. */
static bool next_group(struct slot_walk *walk)
{
    struct node *node = walk->wait.session->owner->node;

    do {
        walk->group++;
    } while (walk->group < node_groups(node) && merge_group_is_foreign(node, node_group(node, walk->group)));
    return walk->group < node_groups(node);
}

static void step_read_cb(struct wait *wait, struct reply_view *reply)
{
    struct slot_walk *walk = (struct slot_walk *)wait;
    struct reply_element cursor, names, name;

    if (reply->first.kind != REPLY_ARRAY) {
        wait_pass_on(wait, reply);
        return;
    }
    reply_next(&reply->rest, &cursor);
    reply_next(&reply->rest, &names);
    for (size_t i = 0; i < names.n && walk->n < walk->n_max; i++) {
        reply_next(&reply->rest, &name);
        const bool is_in_slot = store_key_slot(group_store(wait->session->owner->first_group), name.text) == walk->slot;
        walk->n += is_in_slot;
        if (is_in_slot && walk->lists) {
            resp_write_bulk(&walk->names, name.text.iov_base, name.text.iov_len);
        }
    }
    if ((arg_is(cursor.text, "0") && !next_group(walk)) || walk->n == walk->n_max || walk->names.failed) {
        finish(walk);
    } else {
        (void)arg_text(cursor.text, walk->cursor, sizeof walk->cursor);
        wait_go(wait);
    }
}

static void step_cb(struct wait *wait)
{
    const struct slot_walk *walk = (struct slot_walk *)wait;
    const struct iovec argv[] = {arg_of("SCAN"), arg_of(walk->cursor), arg_of("COUNT"), arg_of(STEP_KEYS)};
    struct session *s = wait->session;
    struct session_part *part = parts_get(s, node_group(s->owner->node, walk->group));

    if (part == NULL) {
        wait_fail(wait, ERROR_NO_MEMORY);
        return;
    }
    s->at->exec.wants_all_shards = !s->is_routed;
    s->at = part;
    s->at->exec.wants_all_shards = false; /* the walk is about this shard */
    wait_ask(wait, &(struct wait_request){.reader = step_read_cb, .argv = argv, .argc = 4, .is_internal_read = true});
}

static void release_cb(struct wait *wait)
{
    wait->session->at->exec.wants_all_shards = !wait->session->is_routed;
    wait->session->at = ((struct slot_walk *)wait)->at;
    resp_buffer_fini(&((struct slot_walk *)wait)->names);
    wait_free(wait);
}

static void walk_start(struct call *call, unsigned slot, bool lists, uint64_t n_max)
{
    struct slot_walk *walk = wait_new_for(call, sizeof *walk);
    if (walk == NULL) {
        return;
    }
    walk->slot = slot;
    walk->at = call->session->at;
    walk->lists = lists;
    walk->n_max = n_max;
    walk->cursor[0] = '0';
    resp_buffer_init(&walk->names);
    walk->names.max = call->session->owner->config->client_output_bytes;
    walk->wait.run = step_cb;
    walk->wait.release = release_cb;
    walk->wait.is_not_yet_blocked = true;
    session_wait(call->session, &walk->wait);
}

/* --- The counters of a sharded store ------------------------------------------------------------------------------ */

/* Counts the slot's keys in this node's replicas. Returns -1 if a group has no counters. */
static int64_t count_keys(struct node *node, unsigned slot)
{
    int64_t keys = 0;

    for (unsigned i = 0; i < node_groups(node); i++) {
        const struct store *store = group_store(node_group(node, i));
        struct store_slot facts;
        if (merge_group_is_foreign(node, node_group(node, i))) {
            continue;
        }
        if (!store_is_sharded(store) || !store_slots_are_counted(store)) {
            return -1;
        }
        store_slot(store, slot, &facts);
        keys += facts.state == STORE_SLOT_OPEN || facts.state == STORE_SLOT_FROZEN ? (int64_t)facts.keys : 0;
    }
    return keys;
}

/* True if the slot is locked. Its counters then lack the effects of a transaction that may be acknowledged. */
static bool is_locked(struct node *node, unsigned slot)
{
    return store_slot_is_locked(group_store(node_first_group(node)), slot);
}

/* Answers from this node's replicas, after the session's earlier requests. */
static bool count_cb(struct wait *wait, bool late)
{
    const int64_t keys = count_keys(wait->session->owner->node, ((struct slot_walk *)wait)->slot);
    struct call call = wait_call(wait);

    (void)late;
    if (keys < 0) {
        call_error(&call, ERROR_UNCONFIRMED);
    } else {
        resp_write_integer(call.out, keys);
    }
    return true;
}

static void count_start(struct call *call, unsigned slot)
{
    struct slot_walk *walk = wait_new_for(call, sizeof *walk);

    if (walk != NULL) {
        walk->slot = slot;
        walk->wait.answer = count_cb;
        walk->wait.is_not_yet_blocked = true;
        session_wait(call->session, &walk->wait);
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

void run_cluster_keyslot(struct call *call)
{
    resp_write_integer(call->out, store_key_slot(group_store(call->session->owner->first_group), call->argv[2]));
}

/* The counters answer if there is one group, since only the first group has passed a read barrier. With several groups
 * the keys are scanned instead, unless there is no quorum for that. */
void run_cluster_countkeysinslot(struct call *call)
{
    struct node *node = call->session->owner->node;
    int64_t slot;

    if (!arg_integer(call->argv[2], &slot)) {
        call_not_integer(call);
    } else if (slot < 0 || slot >= KEY_SLOTS) {
        call_error(call, "ERR Invalid slot");
    } else if (additions_hide_keys(node)) {
        call_error(call, ERROR_NO_GROUP);
    } else if ((node_groups(node) == 1 || confirm_has_failed(call, NULL)) && !is_locked(node, (unsigned)slot) &&
               count_keys(node, (unsigned)slot) >= 0) {
        count_start(call, (unsigned)slot);
    } else {
        walk_start(call, (unsigned)slot, false, UINT64_MAX);
    }
}

void run_cluster_getkeysinslot(struct call *call)
{
    int64_t slot, count;

    if (!arg_integer(call->argv[2], &slot) || !arg_integer(call->argv[3], &count)) {
        call_not_integer(call);
    } else if (slot < 0 || slot >= KEY_SLOTS || count < 0) {
        call_error(call, "ERR Invalid slot or number of keys");
    } else {
        walk_start(call, (unsigned)slot, true, (uint64_t)count);
    }
}
