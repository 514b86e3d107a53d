#include "cmd/lockstepd/session/waiting/block.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/groups/keys.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/waiting/shards/registrations.h"
#include "cmd/lockstepd/session/waiting/waiter.h"
#include "cmd/lockstepd/session/waiting/block_args.h"
#include "store/blocking.h"
#include "store/slots.h"

static const char no_stream_error[] = "UNBLOCKED the stream key no longer exists";
static const char no_group_error[] = "NOGROUP the consumer group this client was blocked on no longer exists";

#define ID_BYTES 48u /* the size of a stream id: two numbers with a dash */

/* What the client knows about its keys. Its wait (wait.h) says whether a try is under way.
 *
 *   NEW ------------------------> WAITING --> PICKING
 *    ^ |                           ^  ^
 *    | +--> NEW_BEHIND ------------+  |
 *    +--------+   +-----> BEHIND -----+ */
enum stage {
    STAGE_NEW,        /* no try has ended yet. A key of another type is an error */
    STAGE_NEW_BEHIND, /* as STAGE_NEW, but others have waited longer */
    STAGE_BEHIND,     /* the client yielded to earlier waiters, so it must try before it replies nil */
    STAGE_WAITING,    /* a try has found no data */
    STAGE_PICKING     /* some keys have since changed type, and are left out */
};

/* A blocked client of this node. */
struct blocked {
    union { /* must be first */
        struct waiter waiter;
        struct wait wait; /* an alias of the first member of `waiter` */
    };
    const struct command_entry *entry;
    const struct store_command *command;
    struct iovec *probe;       /* the probe: a read that checks whether any key has data */
    uint64_t n_tries;          /* the tries of the command itself; INFO commandstats counts only the first */
    struct picked_args picked; /* the next try's arguments; if argc is 0, that try has all keys */
    enum stage stage;
    struct list registrations; /* used instead of this node's queues if wait.spans_shards is set */
    const char *refusal;       /* why the last try was not executed */
    uint64_t epoch;            /* the epoch of the keys' slot at the last try, or 0 if there was one shard */
    char (*ids)[ID_BYTES];     /* XREAD: the last id of each stream that is read from $ */
    struct waited_key keys[];
};

/* --- Waiting ------------------------------------------------------------------------------------------------------ */

static void set_stage(struct blocked *b, enum stage stage)
{
    static const unsigned successors[] = {
        [STAGE_NEW] = 1u << STAGE_NEW_BEHIND | 1u << STAGE_WAITING,
        [STAGE_NEW_BEHIND] = 1u << STAGE_NEW | 1u << STAGE_BEHIND | 1u << STAGE_WAITING,
        [STAGE_BEHIND] = 1u << STAGE_WAITING,
        [STAGE_WAITING] = 1u << STAGE_PICKING,
        [STAGE_PICKING] = 0,
    };

    assert(stage == b->stage || (successors[b->stage] & 1u << stage) != 0);
    b->stage = stage;
}

static bool has_waited(const struct blocked *b)
{
    return b->stage >= STAGE_BEHIND;
}

static void stop_yielding(struct blocked *b)
{
    set_stage(b, b->stage == STAGE_NEW_BEHIND ? STAGE_NEW : b->stage == STAGE_BEHIND ? STAGE_WAITING : b->stage);
}

/* True if a probe can be trusted. A stale read could miss data, so then the command itself is tried. */
static bool can_probe(const struct blocked *b)
{
    return b->probe != NULL && (b->wait.spans_shards || b->wait.session->read_mode == EXEC_LINEARIZABLE);
}

static void leave(struct blocked *b)
{
    if (b->wait.spans_shards) {
        registrations_end(&b->registrations);
    } else {
        remote_waiters_leave(&b->waiter);
        waiter_leave(&b->waiter);
    }
}

static void release_cb(struct wait *wait)
{
    struct blocked *b = (struct blocked *)wait;

    if (wait_has_begun(wait)) {
        leave(b);
    }
    free(b->probe);
    free(b->picked.argv);
    free(b->ids);
    wait_free(wait);
}

static void end_with(struct blocked *b, const char *error)
{
    const struct call call = wait_call(&b->wait);
    struct meter *meter = &call.session->owner->observer.meter;

    if (!call.session->at->exec.reports) {
        meter_count(meter, meter_row_of(meter, b->command), b->n_tries > 0 ? 0 : 1, error != NULL);
    }
    if (error != NULL) {
        resp_write_error(call.out, error, strlen(error));
    } else if (b->waiter.kind == WAITS_FOR_LOCK) {
        resp_write_null(call.out, call.proto);
    } else {
        resp_write_null_array(call.out, call.proto);
    }
    wait_end(&b->wait);
}

/* Queues the client on its keys, which may have moved to another group. Returns false if it could not be queued. */
static bool enter_queues(struct blocked *b)
{
    const struct session *s = b->wait.session;

    if (b->wait.spans_shards) {
        return registrations_renew(&b->registrations, &b->waiter);
    }
    if (b->waiter.group != s->at->group) {
        remote_waiters_leave(&b->waiter);
        b->waiter.group = s->at->group;
    }
    remote_waiters_register(&b->waiter);
    return true;
}

/* Returns an error if the keys now belong to a merge prefix, which never holds a list or a stream. Returns NULL if the
 * client may wait. */
static const char *merge_refusal(const struct blocked *b)
{
    struct session *s = b->wait.session;
    struct group *group;

    if (!s->owner->has_merge_groups || b->waiter.n_keys == 0 ||
        !group_merges(node_group_of_key(s->owner->node, b->keys[0].name))) {
        return NULL;
    }
    return keys_check(s, &(struct client_request){.entry = b->entry, .argv = b->wait.argv, .argc = b->wait.argc},
                      &group);
}

/* Keeps waiting after a try that has found nothing (`was_told`), or that was refused. */
static void wait_on(struct blocked *b, bool was_told)
{
    const bool again = was_told && (b->wait.event == WAIT_CHANGED || b->waiter.more);
    const char *refusal = was_told ? merge_refusal(b) : NULL;

    if (refusal != NULL) {
        end_with(b, refusal);
        return;
    }
    b->waiter.found = b->waiter.early = false;
    b->waiter.more = b->waiter.more || !was_told; /* if the client leaves before its retry, wake the next */
    b->picked.argc = 0;
    if (was_told && !has_waited(b)) {
        set_stage(b, STAGE_WAITING);
    }
    if (b->wait.late && b->wait.event != WAIT_CHANGED) {
        if (was_told) {
            wait_park_without_timer(&b->wait); /* otherwise there may be data, which the next client checks */
        }
        end_with(b, b->wait.error != NULL ? b->wait.error : has_waited(b) ? NULL : b->refusal);
        return;
    }
    if (again) {
        b->waiter.more = false;
    }
    if (!was_told || (!again && !enter_queues(b))) {
        wait_retry(&b->wait, false);
    } else if (b->waiter.claims && !b->wait.spans_shards) {
        wait_park_for(&b->wait, waiter_claim_poll_ms(&b->waiter), again);
    } else {
        wait_park(&b->wait, again);
    }
}

/* --- Slots that move ---------------------------------------------------------------------------------------------- */

/* Returns the epoch of the keys' slot in this replica, or UINT64_MAX if the keys are in another shard or in several
 * slots. */
static uint64_t epoch_now(const struct blocked *b)
{
    const struct store *store = group_store(b->waiter.group);
    const struct store_request request = {.command = b->command, .argv = b->wait.argv, .argc = b->wait.argc};
    const unsigned slot = store_is_sharded(store) ? store_request_slot(store, &request) : STORE_NO_SLOT;
    struct store_slot facts;

    if (slot >= KEY_SLOTS) {
        return slot == STORE_NO_SLOT ? 0 : UINT64_MAX;
    }
    store_slot(store, slot, &facts);
    return facts.state == STORE_SLOT_OPEN || facts.state == STORE_SLOT_FROZEN ? facts.epoch : UINT64_MAX;
}

/* True if the client must wait through the router. A plain client must, unless its keys share a slot of this node's
 * shard. */
static bool must_span_shards(const struct blocked *b)
{
    const struct session *s = b->wait.session;
    const struct store_request request = {.command = b->command, .argv = b->wait.argv, .argc = b->wait.argc};

    return session_forwards(s) && b->waiter.kind != WAITS_FOR_LOCK &&
           (b->wait.spans_shards ||
            (forward_spans(s) && (forward_slot_of(s, &request) == STORE_SEVERAL_SLOTS || epoch_now(b) == UINT64_MAX)));
}

static void enter(struct blocked *b)
{
    b->wait.spans_shards = must_span_shards(b);
    b->waiter.found = !has_waited(b) && block_args_need_first_try(&b->waiter, b->command);
    b->waiter.early = b->waiter.more = false;
    if (!b->wait.spans_shards) {
        b->waiter.came = ++b->waiter.blocks->last_came;
        waiter_enter(&b->waiter);
    }
}

/* Reacts to a move of the keys' slot. Keys leave and arrive without events, and a probe may cover only some of them. So
 * the command itself is tried, whatever the client's position in the queue. */
static void follow_slot(struct blocked *b)
{
    if (must_span_shards(b) != b->wait.spans_shards) {
        leave(b);
        stop_yielding(b);
        enter(b);
    }
    if (b->wait.spans_shards) {
        return;
    }
    const uint64_t epoch = epoch_now(b);
    if (epoch != b->epoch || epoch == UINT64_MAX) {
        b->epoch = epoch;
        stop_yielding(b);
        b->waiter.found = true;
    }
}

/* Wakes the clients whose slot may have moved, and this node's proxy waiters, which have no session and check their
 * slots themselves. */
void blocks_slots_changed(struct blocks *blocks)
{
    for (struct list *l = blocks->all.next; l != &blocks->all; l = l->next) {
        struct waiter *w = LIST_OWNER(l, struct waiter, link);
        const struct blocked *b = w->wait.session != NULL ? (struct blocked *)w : NULL;
        if (b != NULL ? b->epoch == UINT64_MAX || epoch_now(b) != b->epoch : w->node == 0) {
            wait_wake(&w->wait);
        }
    }
}

/* If the keys are in another shard or in several slots, passes the error to the client and returns true. */
static bool is_redirected(struct blocked *b, struct reply_view *reply)
{
    const bool is_elsewhere = b->wait.outcome == EXEC_OTHER_SHARD || b->wait.outcome == EXEC_SEVERAL_SLOTS;

    if (is_elsewhere) {
        wait_pass_on(&b->wait, reply);
    }
    return is_elsewhere;
}

/* --- Asking ------------------------------------------------------------------------------------------------------- */

/* If the request was not executed, schedules a retry and returns true. */
static bool is_refused(struct blocked *b)
{
    const char *refusal = wait_refusal(b->wait.outcome);

    if (refusal != NULL) {
        b->refusal = refusal;
        wait_on(b, false);
    }
    return refusal != NULL;
}

/* Schedules a try after a probe has found data. A client that has waited is parked first: it may have hung up
 * meanwhile, which only a parked wait notices. */
static void try_next(struct blocked *b)
{
    if (has_waited(b)) {
        wait_park(&b->wait, true);
    } else {
        wait_go(&b->wait);
    }
}

/* Send a command that reads all keys of the client. */
static void ask_about_keys(struct blocked *b, const char *command, struct wait_request question)
{
    struct iovec *argv = waiter_name_keys(&b->waiter, command);

    question.argv = argv;
    question.argc = b->waiter.n_keys + 1;
    wait_ask(&b->wait, &question);
    free(argv);
}

/* Handles the reply to EXISTS, which is sent after XREADGROUP has found no consumer group. */
static void read_exists(struct wait *wait, struct reply_view *reply)
{
    struct blocked *b = (struct blocked *)wait;
    const bool lacks_stream = reply->first.kind == REPLY_INTEGER && reply->first.integer < b->waiter.n_keys;

    if (!is_redirected(b, reply)) {
        end_with(b, lacks_stream ? no_stream_error : no_group_error);
    }
}

/* True if a key was deleted or changed its type while the client was blocked. XREADGROUP then fails. Other commands
 * wait for the next value of the right type, and take what the other keys have. */
static bool has_gone(struct blocked *b, const struct reply_view *error)
{
    const bool is_other_type = wait_reply_is(error, "WRONGTYPE ");

    if (b->waiter.early && is_other_type) { /* woken for a push that failed on a key of another type */
        b->waiter.found = b->waiter.early = false;
        wait_go(&b->wait);
        return true;
    }
    if (!has_waited(b)) {
        return false;
    }
    if (waiter_is_consumer(&b->waiter) && is_other_type) {
        end_with(b, no_stream_error);
    } else if (waiter_is_consumer(&b->waiter) && wait_reply_is(error, "NOGROUP ")) {
        ask_about_keys(b, "EXISTS", (struct wait_request){.reader = read_exists, .is_internal_read = true});
    } else if (is_other_type && (b->command->keys[1].use & KEY_INSERT) == 0) {
        /* The error is not about a destination. */
        set_stage(b, STAGE_PICKING);
        b->waiter.found = false;
        wait_go(&b->wait);
    } else {
        return false;
    }
    return true;
}

/* --- Several keys, some of another type --------------------------------------------------------------------------- */

static void read_types(struct wait *wait, struct reply_view *reply)
{
    struct blocked *b = (struct blocked *)wait;
    const bool is_answer = reply->first.kind == REPLY_ARRAY; /* any other reply means that no leader is ready */

    if (is_redirected(b, reply)) {
        return;
    }
    b->picked.argv =
        b->picked.argv != NULL ? b->picked.argv : malloc((wait->argc + b->waiter.n_keys) * sizeof *b->picked.argv);
    b->waiter.found =
        b->picked.argv != NULL && is_answer && block_args_pick(&b->picked, &b->waiter, b->command, &reply->rest);
    if (b->picked.argv == NULL) {
        end_with(b, ERROR_NO_MEMORY);
    } else if (b->waiter.found) {
        try_next(b);
    } else {
        wait_on(b, is_answer);
    }
}

/* True if the probe's reply (EXISTS or TYPE) calls for a try. A lock needs a key that does not exist. A key of another
 * type counts only for a new client, which gets an error. */
static bool finds(const struct blocked *b, const struct reply_element *reply)
{
    if (reply->kind == REPLY_INTEGER) {
        return (reply->integer > 0) != (b->waiter.kind == WAITS_FOR_LOCK);
    }
    return has_waited(b) ? arg_is(reply->text, waits_type(b->waiter.kind)) : !arg_is(reply->text, "none");
}

/* Probes the keys in this node's replica, which usually suffices. Returns false if the probe must be submitted as a
 * request. */
static bool probe_locally(struct blocked *b)
{
    const struct store_command *command = store_command_find(b->probe->iov_base, b->probe->iov_len);
    const struct session *s = b->wait.session;
    struct reply_record *record = &b->waiter.blocks->looked;

    reply_record_clear(record);
    if (!executor_read_internal(s->at->executor, &s->at->exec, command, b->probe, b->waiter.n_keys + 1,
                                &record->reply) ||
        record->failed) {
        return false;
    }
    const struct reply_view reply = reply_view_of(record);
    b->wait.event = WAIT_NOTHING;
    b->waiter.found = finds(b, &reply.first);
    return true;
}

/* Replaces each id + by 0-0 after XREAD has found nothing, which shows that those streams are empty. A later try with +
 * would skip all new entries but the last. */
static void pin_empty_streams(struct blocked *b)
{
    const bool is_xread = store_command_has(b->command, TRAIT_RELATIVE_IDS);

    for (unsigned i = b->wait.argc - b->waiter.n_keys; is_xread && i < b->wait.argc; i++) {
        if (arg_is(b->wait.argv[i], "+")) {
            b->wait.argv[i] = arg_of("0-0");
        }
    }
}

static void read_reply(struct wait *wait, struct reply_view *reply)
{
    struct blocked *b = (struct blocked *)wait;
    const enum reply_kind kind = reply->first.kind;

    if (is_refused(b) || (kind == REPLY_ERROR && has_gone(b, reply))) {
        return;
    }
    if (kind == REPLY_NULL || kind == REPLY_NULL_ARRAY) {
        pin_empty_streams(b);
        wait_on(b, true);
    } else if (kind != REPLY_ERROR && can_probe(b) && !b->waiter.found) {
        b->waiter.found = finds(b, &reply->first);
        if (b->waiter.found) {
            try_next(b);
        } else {
            wait_on(b, true);
        }
    } else { /* With several keys, the client may have been woken by one that it did not pop from. */
        b->waiter.took = kind != REPLY_ERROR && (b->waiter.n_keys == 1 || b->waiter.kind == WAITS_FOR_STREAM);
        catch_up_pass_on(wait, reply);
    }
}

/* --- XREAD from $ on ---------------------------------------------------------------------------------------------- */

/* Returns the index of the first id `$` in XREAD, or 0 if there is none, and sets `*key` to the number of its key. The
 * id must be replaced, since the store would resolve it anew at every try. */
static unsigned find_end_mark(const struct blocked *b, unsigned *key)
{
    const unsigned first = b->wait.argc - b->waiter.n_keys;

    for (unsigned i = first; store_command_has(b->command, TRAIT_RELATIVE_IDS) && i < b->wait.argc; i++) {
        *key = i - first;
        if (arg_equal(b->wait.argv[i], arg_of("$"))) {
            return i;
        }
    }
    return 0;
}

/* The last id in the reply of XINFO STREAM. An error says that there is no such stream. */
static struct iovec last_id(struct reply_view *reply)
{
    const enum reply_kind kind = reply->first.kind; /* a RESP2 reply from a tunnel is an array, not a map */
    struct reply_element e;

    for (size_t left = kind == REPLY_MAP     ? reply->first.n
                       : kind == REPLY_ARRAY ? reply->first.n / 2
                                             : 0;
         left > 0; left--) {
        reply_next(&reply->rest, &e);
        if (e.kind == REPLY_BULK && arg_is(e.text, "last-generated-id")) {
            reply_next(&reply->rest, &e);
            return e.text;
        }
        reply_skip(&reply->rest);
    }
    return arg_of("0-0");
}

static void read_last_id(struct wait *wait, struct reply_view *reply)
{
    struct blocked *b = (struct blocked *)wait;
    unsigned key = 0;
    const unsigned at = find_end_mark(b, &key);

    if (is_refused(b) || is_redirected(b, reply)) {
        return;
    }
    if (wait->outcome != EXEC_EXECUTED) { /* don't fall back to 0-0: that would return old entries */
        wait_pass_on(wait, reply);
        return;
    }
    b->ids = b->ids != NULL ? b->ids : calloc(b->waiter.n_keys, sizeof *b->ids);
    if (b->ids == NULL) {
        end_with(b, ERROR_NO_MEMORY);
        return;
    }
    if (b->waiter.n_keys == 1 && !wait_reply_is(reply, "WRONGTYPE ")) {
        set_stage(b, STAGE_WAITING);
    }
    const struct iovec id = last_id(reply);
    assert(id.iov_len < ID_BYTES);
    wait->argv[at] = (struct iovec){memcpy(b->ids[key], id.iov_base, id.iov_len), id.iov_len};
    wait_go(wait);
}

/* Asks for the last id of the next stream that is read from `$`. Returns false if there is no such stream. */
static bool ask_for_end(struct blocked *b)
{
    unsigned key = 0;

    if (find_end_mark(b, &key) == 0) {
        return false;
    }
    const struct iovec info[] = {arg_of("XINFO"), arg_of("STREAM"), b->keys[key].name};
    wait_ask(&b->wait,
             &(struct wait_request){.reader = read_last_id, .argv = info, .argc = 3, .is_internal_read = true});
    return true;
}

/* Submits the probe, or the command itself. It counts as one command, however often it is tried. */
static void ask(struct blocked *b, bool is_not_yet_blocked)
{
    struct wait_request question = {.reader = read_reply,
                                    .argv = b->probe,
                                    .argc = b->waiter.n_keys + 1,
                                    .is_internal_read = is_not_yet_blocked || b->n_tries > 0,
                                    .has_waited = has_waited(b)};

    if (!is_not_yet_blocked) {
        b->n_tries++;
        question.argv = b->picked.argc > 0 ? b->picked.argv : b->wait.argv;
        question.argc = b->picked.argc > 0 ? b->picked.argc : b->wait.argc;
    }
    if (!is_not_yet_blocked && !b->wait.spans_shards) {
        tracking_read_again(b->wait.session, b->command, b->wait.argv, b->wait.argc);
    }
    wait_ask(&b->wait, &question);
}

/* True if the timeout has expired and the client is not next: a last try could take an earlier waiter's element. */
static bool is_over(const struct blocked *b)
{
    return b->wait.event == WAIT_EXPIRED && !b->waiter.more && b->stage >= STAGE_WAITING;
}

/* Queues a new client without a try, so that it takes nothing from earlier waiters. Unless this node knows that there
 * is no data, the client tries at its timeout, as nil could be wrong. Returns false if the client may try at once. */
static bool waits_behind(struct blocked *b)
{
    const bool knows = can_probe(b) && probe_locally(b);

    if (knows && b->waiter.found && replica_is_leader(group_replica(b->waiter.group)) &&
        !waiter_is_overtaking(&b->waiter)) {
        return false;
    }
    set_stage(b, !knows || b->waiter.found ? STAGE_BEHIND : STAGE_WAITING);
    wait_on(b, true);
    return true;
}

/* True if the data that the leader has found may be owed to earlier waiters, which are being woken at their nodes. */
static bool is_for_others(const struct blocked *b)
{
    return has_waited(b) && !b->wait.late && replica_is_leader(group_replica(b->waiter.group)) &&
           !waiter_may_take(&b->waiter);
}

/* True if a push has arrived between this new client's command and its first try. Clients that were blocked earlier
 * have been woken for the element, but their tries are queued after this one. */
static bool lets_others_go_first(struct blocked *b)
{
    const struct waiter *first = waiter_first(&b->waiter);

    return !has_waited(b) && !b->wait.late && first != &b->waiter && first->early && wait_is_scheduled(&first->wait);
}

static void try_cb(struct wait *wait)
{
    struct blocked *b = (struct blocked *)wait;
    const char *error = wait->error;

    if (error == NULL && has_waited(b)) {
        error = permissions_check_deferred(wait->session, wait->argv, wait->argc);
    }
    if (error != NULL) {
        end_with(b, error);
        return;
    }
    if (is_over(b)) {
        wait_on(b, true);
        return;
    }
    follow_slot(b);
    const bool is_here = !wait->spans_shards;
    if (is_here && lets_others_go_first(b)) {
        wait_go(wait);
        return;
    }
    if (b->stage == STAGE_NEW_BEHIND && !b->waiter.early && waits_behind(b)) {
        return;
    }
    stop_yielding(b);
    if (ask_for_end(b)) {
        return;
    }
    if (b->stage == STAGE_PICKING && !b->waiter.found) {
        /* This replica may lag: the types must be those that the command will find. */
        ask_about_keys(b, "lockstep.types",
                       (struct wait_request){.reader = read_types, .is_internal_read = true, .is_linearizable = true});
        return;
    }
    /* Another consumer may have taken everything. Then skip the try, which would go through the log. */
    if (is_here && has_waited(b) && waiter_is_consumer(&b->waiter) && !b->waiter.found && !b->wait.late &&
        !waiter_may_take(&b->waiter)) {
        wait_on(b, true);
        return;
    }
    const bool is_not_yet_blocked = can_probe(b) && !b->waiter.found,
               knows = is_not_yet_blocked && is_here && probe_locally(b);
    if (knows && (!b->waiter.found || is_for_others(b))) {
        wait_on(b, true);
    } else {
        ask(b, is_not_yet_blocked && !knows);
    }
}

/* True if a new client would take what is owed to an earlier waiter: others wait for the same lock, or a client of
 * another node has just been woken. */
static bool queues_without_trying(struct blocked *b)
{
    struct waiter *first = waiter_first(&b->waiter);

    if (first == &b->waiter) {
        return false;
    }
    const bool is_called = first->node != 0 && first->wait.state != WAIT_PARKED;
    first->more = first->more || is_called;
    return b->waiter.kind == WAITS_FOR_LOCK ||
           (is_called && b->waiter.n_keys == 1 && b->waiter.kind != WAITS_FOR_STREAM);
}

static void begin_cb(struct wait *wait)
{
    struct blocked *b = (struct blocked *)wait;

    enter(b);
    if (!wait->spans_shards && queues_without_trying(b)) {
        set_stage(b, STAGE_NEW_BEHIND);
    }
    b->epoch = epoch_now(b);
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

struct key_list {
    struct blocked *b;
    unsigned n;
    bool is_lock;
};

/* Collects the keys to wait on. Destination keys, such as BLMOVE's, are left out. The key of LOCK is included, although
 * the command writes it. */
static void key_cb(void *ctx, struct iovec name, unsigned use)
{
    struct key_list *list = ctx;
    struct blocked *b = list->b;
    const bool is_given = (use & KEY_INSERT) != 0 && !list->is_lock;
    if (!is_given) {
        if (b != NULL) {
            b->keys[list->n].name = name;
        }
        list->n++;
    }
}

/* Builds the probe, if the command can have one. Returns false if memory is exhausted. */
static bool make_probe(struct blocked *b)
{
    if (b->waiter.kind == WAITS_FOR_STREAM || b->waiter.n_keys == 0) {
        return true;
    }
    b->probe =
        waiter_name_keys(&b->waiter, b->waiter.n_keys == 1 && b->waiter.kind != WAITS_FOR_LOCK ? "TYPE" : "EXISTS");
    return b->probe != NULL;
}

/* Creates the state of a blocked client. On failure, replies with an error and returns NULL. */
static struct blocked *blocked_new(struct call *call)
{
    const struct store_command *command = call->command->row;
    struct key_list count = {.is_lock = command->id == COMMAND_ID_LOCK};

    (void)store_command_keys(command, call->argv, call->argc, key_cb, &count);
    struct blocked *b = wait_new_for(call, sizeof *b + count.n * sizeof b->keys[0]);
    if (b == NULL) {
        return NULL;
    }
    b->entry = call->command;
    b->command = command;
    b->waiter.blocks = call->session->owner->blocks;
    b->waiter.group = call->session->at->group;
    b->waiter.database = call->session->settings.database;
    b->waiter.keys = b->keys;
    b->waiter.n_keys = count.n;
    list_init(&b->registrations);
    b->wait.begin = begin_cb;
    b->wait.run = try_cb;
    b->wait.release = release_cb;
    b->wait.bytes += 4 * sizeof b->probe[0] * count.n;
    block_args_find_kind(&b->waiter, command);
    struct key_list list = {.b = b, .is_lock = count.is_lock};
    (void)store_command_keys(command, b->wait.argv, b->wait.argc, key_cb, &list);
    if (!make_probe(b)) {
        wait_free(&b->wait);
        call_error(call, ERROR_NO_MEMORY);
        return NULL;
    }
    return b;
}

/* True unless the command is an invalid LOCK, in which case the client gets an error. */
static bool lock_is_valid(struct call *call)
{
    struct session *s = call->session;
    struct render render;

    render_init(&render, call->out, call->proto);
    return call->command->row->id != COMMAND_ID_LOCK ||
           store_lock_check(group_store(s->at->group), call->argv, call->argc, &render.reply);
}

void run_blocking(struct call *call)
{
    struct session *s = call->session;

    if (redirect_refuses(s, call->command->row, call->argv, call->argc, call->out) || !lock_is_valid(call)) {
        return;
    }
    struct blocked *b = blocked_new(call);
    if (b == NULL) {
        return;
    }
    (void)wait_set_blocking(&b->wait, b->command); /* block_is_wanted has validated the timeout */
    session_wait(s, &b->wait);
    /* Try at once, unless that would overtake earlier waiters. */
    if (wait_has_begun(&b->wait) &&
        (b->wait.spans_shards || b->waiter.kind == WAITS_FOR_STREAM || waiter_first(&b->waiter) == &b->waiter)) {
        wait_go_now(&b->wait);
    }
}

bool block_is_wanted(const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    uint64_t ms;
    bool waits;

    return store_block_time(command, argv, argc, &waits, &ms) == NULL && waits;
}
