/* Snapshots of all shards that show one instant (docs/internals/SHARDS.md). A client asks any node for the leaders with
 * LOCKSTEP SNAPSHOT SHARDS, sends HOLD to all of them, and when all have replied, CUT. The instant lies between the
 * last reply to HOLD and the first CUT. RELEASE gives up the attempt.
 *
 * HOLD names the last entry of the leader's log, and only makes it likely that none follows. CUT proves it: the log
 * still ends there, and a majority confirms afterwards that no other node has led. So a node remembers no hold. */
#include <stdlib.h>

#include "cmd/lockstepd/commands/lockstep/snapshot.h"
#include "cmd/lockstepd/commands/lockstep/snapshot_pin.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/session.h"
#include "consensus/entries/export.h"
#include "consensus/plant.h"
#include "store/prepared.h"
#include "store/recovery.h"

/* Entries that were in flight at HOLD must be applied within this many election timeouts, or CUT fails. */
#define APPLY_TIMEOUTS 10u

static const char NOT_LEADER[] = "this node does not lead";
static const char NOT_HELD[] = "the hold has ended, and an entry was proposed";

static void write_leader(struct resp_buffer *out, const struct shard *shard)
{
    const struct shard_member *leader = NULL;

    for (unsigned i = 0; i < shard->n_members; i++) {
        leader = shard->is_led && shard->members[i].id == shard->leader ? &shard->members[i] : leader;
    }
    const char *host = leader != NULL ? leader->host : "";
    resp_write_array(out, 4);
    resp_write_integer(out, shard->number);
    resp_write_bulk(out, shard->name, strlen(shard->name));
    resp_write_bulk(out, host, strlen(host));
    resp_write_integer(out, leader != NULL ? leader->port : 0);
}

/* Without a leader, this node replies from its own copy of the list of shards. A backup asks again when a leader has
 * confirmed its snapshot. */
void run_lockstep_snapshot_shards(struct call *call)
{
    const struct shards *shards = shards_of(call->session->owner->shards, call->group);
    const unsigned end = call->session->owner->is_sharded ? STORE_SHARDS_MAX : 0;
    unsigned n = 0;

    if (replica_is_loading(group_replica(call->group))) {
        call_error(call, ERROR_SNAPSHOT_LATER); /* it does not know yet whether there are shards */
        return;
    }
    for (unsigned i = 0; i < end; i++) {
        n += shards_get(shards, i) != NULL;
    }
    if (n == 0 && confirm_has_failed(call, NULL) && group_awaits_replay(call->session->owner->first_group)) {
        call_error(call, ERROR_UNCONFIRMED); /* its log may add a shard */
        return;
    }
    resp_write_array(call->out, n);
    for (unsigned i = 0; i < end; i++) {
        if (shards_get(shards, i) != NULL) {
            write_leader(call->out, shards_get(shards, i));
        }
    }
}

/* Returns NULL if this node can take a shard's snapshot right now, or else the reason. */
static const char *check_leader(struct group *group)
{
    if (!replica_is_leader(group_replica(group))) {
        return NOT_LEADER;
    }
    if (!store_is_sharded(group_store(group))) {
        return "this node is of no sharded cluster";
    }
    return replica_snapshot_is_taken(group_replica(group)) ? ERROR_SNAPSHOT_BUSY : NULL;
}

static void refuse(struct call *call, const char *why)
{
    if (why == ERROR_SNAPSHOT_BUSY) {
        call_error(call, ERROR_SNAPSHOT_BUSY);
    } else {
        call_error(call, ERROR_SNAPSHOT_HOLD, why);
    }
}

void run_lockstep_snapshot_hold(struct call *call)
{
    struct replica *replica = group_replica(call->group);
    const char *why = check_leader(call->group);
    struct replica_info info;

    if (why != NULL) {
        refuse(call, why);
        return;
    }
    replica_info(replica, &info);
    executor_pause_writes(group_executor(call->group), replica_election_timeout_ms(replica));
    resp_write_array(call->out, 3);
    resp_write_integer(call->out, (int64_t)info.last);
    resp_write_integer(call->out, (int64_t)info.term);
    resp_write_integer(call->out, store_shard(group_store(call->group)));
}

void run_lockstep_snapshot_release(struct call *call)
{
    executor_pause_writes(group_executor(call->group), 0);
    snapshot_pins_shorten(call->session->owner->services->snapshot_pins);
    call_ok(call);
}

/* MARK serves restore points (docs/internals/BACKUPS.md). It replies with the last entry, the term, and a bit for each
 * shard. With an argument, it holds writes for that many ms; 0 releases them. No snapshot follows, so it also works
 * during a snapshot, and without shards. */
/* Once the entry is applied, nobody can ask for its digest any more. So MARK DIGEST begins to watch for it at once. */
struct mark_wait {
    struct wait wait; /* must be first */
    struct replica *replica;
    struct replica_digest_watch watch;
    uint64_t term, shards;
};

static bool mark_answer_cb(struct wait *wait, bool late)
{
    const struct mark_wait *w = (struct mark_wait *)wait;
    struct call call = wait_call(wait);

    if (w->watch.done) {
        const uint64_t numbers[] = {w->watch.index, w->term, w->shards, w->watch.digest, w->watch.formula};
        resp_write_array(call.out, 5);
        for (unsigned i = 0; i < 5; i++) {
            resp_write_integer(call.out, (int64_t)numbers[i]);
        }
    } else if (late) {
        refuse(&call, "its last entry was not applied in time");
    }
    return w->watch.done || late;
}

static void mark_release_cb(struct wait *wait)
{
    struct mark_wait *w = (struct mark_wait *)wait;

    replica_digest_unwatch(w->replica, &w->watch);
    free(w);
}

static void mark_await_digest(struct call *call, const struct replica_info *info, uint64_t shards)
{
    struct mark_wait *w = calloc(1, sizeof *w);

    if (w == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    *w = (struct mark_wait){.replica = group_replica(call->group), .term = info->term, .shards = shards};
    (void)replica_digest_watch(w->replica, &w->watch, info->last); /* on failure, the deadline ends the wait */
    w->wait = (struct wait){.answer = mark_answer_cb,
                            .release = mark_release_cb,
                            .deadline_ms = uv_now(call->session->owner->loop) +
                                           (uint64_t)APPLY_TIMEOUTS * replica_election_timeout_ms(w->replica)};
    session_wait(call->session, &w->wait);
}

void run_lockstep_snapshot_mark(struct call *call)
{
    const struct sessions *owner = call->session->owner;
    struct replica *replica = group_replica(call->group);
    const uint32_t ms_max = replica_election_timeout_ms(replica);
    struct replica_info info;
    uint64_t shards = 0;
    const bool wants_digest = arg_is(call->argv[call->argc - 1], "digest");
    const bool has_ms = call->argc > (wants_digest ? 4 : 3);
    int64_t ms = 0;

    if (has_ms && (!arg_integer(call->argv[3], &ms) || ms < 0 || (call->argc == 5 && !wants_digest))) {
        call_error(call, "ERR LOCKSTEP SNAPSHOT MARK [ms] [DIGEST]: ms is a number from 0");
        return;
    }
    if (!replica_is_leader(replica)) {
        refuse(call, NOT_LEADER);
        return;
    }
    if (store_is_recovering(group_store(call->group))) {
        refuse(call, "this shard is being recovered, and its slots have no owner yet");
        return;
    }
    for (unsigned i = 0; owner->is_sharded && i < STORE_SHARDS_MAX; i++) {
        shards |= shards_get(owner->shards, i) != NULL ? UINT64_C(1) << i : 0;
    }
    replica_info(replica, &info);
    if (has_ms) {
        executor_pause_writes(group_executor(call->group), ms < ms_max ? (uint32_t)ms : ms_max);
    }
    if (wants_digest) {
        mark_await_digest(call, &info, shards);
        return;
    }
    resp_write_array(call->out, 3);
    resp_write_integer(call->out, (int64_t)info.last);
    resp_write_integer(call->out, (int64_t)info.term);
    resp_write_integer(call->out, (int64_t)shards);
}

/* --- CUT ---------------------------------------------------------------------------------------------------------- */

struct cut_wait {
    struct wait wait; /* must be first */
    struct group *group;
    uint64_t index, term;
    /* Leadership is confirmed while the snapshot is taken. */
    struct replica_read confirmation;
    struct replica_snapshot_request request;
    bool confirms, takes;
    uint64_t file_bytes;
    /* In the snapshot: the slots that the shard owns, has given away in its move, and has ready. */
    struct slot_set slots[3];
    /* The batch that the shard has prepared. For the first shard, the batches that it last committed for the others. */
    struct store_batch_id batches[STORE_SHARDS_MAX];
    unsigned n_batches;
    /* The one-shot batches that the shard has prepared, and those that it has committed last for the others. */
    struct store_batch_id held[STORE_BATCH_SOURCES], committed[STORE_BATCH_MARKS_MAX];
    unsigned n_held, n_committed;
    char text[SLOT_SET_TEXT_MAX];
};

static void cut_fail(struct cut_wait *w, const char *why)
{
    struct call call = wait_call(&w->wait);

    refuse(&call, why);
    wait_end(&w->wait);
}

static void cut_end_if_done(struct cut_wait *w)
{
    if (w->confirms || w->takes) {
        return;
    }
    struct call call = wait_call(&w->wait);
    const bool has_one_shots = w->n_held + w->n_committed > 0;
    resp_write_array(call.out, w->n_batches > 0 || has_one_shots ? 5 : 4);
    resp_write_integer(call.out, (int64_t)w->file_bytes);
    for (unsigned i = 0; i < 3; i++) {
        const size_t len = slot_set_format(&w->slots[i], w->text);
        resp_write_bulk(call.out, w->text, len);
    }
    if (has_one_shots) { /* an older command line must fail, rather than ignore these batches */
        resp_write_array(call.out, 3);
    }
    if (w->n_batches > 0 || has_one_shots) {
        resp_write_bulk(call.out, (const char *)w->batches, w->n_batches * sizeof w->batches[0]);
    }
    if (has_one_shots) {
        resp_write_bulk(call.out, (const char *)w->held, w->n_held * sizeof w->held[0]);
        resp_write_bulk(call.out, (const char *)w->committed, w->n_committed * sizeof w->committed[0]);
    }
    wait_end(&w->wait);
}

static void confirmed_cb(struct replica_read *read, enum replica_status status)
{
    struct cut_wait *w = read->data;

    w->confirms = false;
    if (status == REPLICA_OK) {
        cut_end_if_done(w);
    } else {
        cut_fail(w, NOT_LEADER);
    }
}

static void taken_cb(struct replica_snapshot_request *request, enum replica_status status,
                     const struct replica_snapshot_info *info)
{
    struct cut_wait *w = request->data;

    w->takes = false;
    if (status != REPLICA_OK) {
        struct call call = wait_call(&w->wait);
        snapshot_reply_failed(&call, status);
        wait_end(&w->wait);
    } else if (info->index != w->index) {
        cut_fail(w, "the snapshot began too late");
    } else {
        w->file_bytes = info->file_bytes;
        snapshot_pin_long(w->wait.session->owner->services->snapshot_pins, replica_snapshots(group_replica(w->group)),
                          info->index, info->term);
        cut_end_if_done(w);
    }
}

static bool is_held(const struct cut_wait *w)
{
    struct replica_info info;

    replica_info(group_replica(w->group), &info);
    return info.term == w->term && info.last == w->index;
}

static bool is_ready_cb(const struct wait *wait)
{
    const struct cut_wait *w = (const struct cut_wait *)wait;

    return replica_applied(group_replica(w->group)) >= w->index || !is_held(w);
}

static void note_slots(struct cut_wait *w, const struct store *store)
{
    const struct store_move *move = store_move(store);

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        const enum store_slot_state state = store_slot_state(store, slot);
        if (state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN ||
            (state == STORE_SLOT_READY && PLANT(PLANT_CUT_OWNS_READY))) {
            slot_set_add(&w->slots[0], slot);
        }
    }
    if (move->stage == STORE_MOVE_GIVEN || move->stage == STORE_MOVE_READY) {
        w->slots[move->stage == STORE_MOVE_GIVEN ? 1 : 2] = move->slots;
    }
}

static void note_batches(struct cut_wait *w, const struct store *store)
{
    const struct store_prepared *batch;
    unsigned n_marks;
    const struct store_batch_mark *marks = store_batch_marks(store, &n_marks);

    for (unsigned i = 0; (batch = store_prepared_at(store, i)) != NULL; i++) {
        *(store_batch_source(batch->id) == 0 ? &w->batches[w->n_batches++] : &w->held[w->n_held++]) = batch->id;
    }
    for (unsigned shard = 1; store_shard(store) == 0 && shard < STORE_SHARDS_MAX; shard++) {
        if (store_committed(store, 0, shard).id.term != 0) {
            w->batches[w->n_batches++] = store_committed(store, 0, shard).id;
        }
    }
    for (unsigned i = 0; i < n_marks && !PLANT(PLANT_CUT_WITHOUT_MARKS); i++) {
        if (marks[i].shard != store_shard(store)) {
            w->committed[w->n_committed++] = marks[i].id;
        }
    }
}

/* The snapshot begins in this loop iteration or the next, before an entry that is proposed now can be committed. */
static void run_cb(struct wait *wait)
{
    struct cut_wait *w = (struct cut_wait *)wait;
    struct replica *replica = group_replica(w->group);
    const char *why = is_held(w) && replica_applied(replica) == w->index ? check_leader(w->group) : NOT_HELD;

    executor_pause_writes(group_executor(w->group), 0);
    w->confirms = why == NULL && replica_read_start(replica, &w->confirmation) == REPLICA_OK;
    if (!w->confirms) {
        cut_fail(w, why != NULL ? why : NOT_LEADER);
        return;
    }
    note_slots(w, group_store(w->group));
    note_batches(w, group_store(w->group));
    const enum replica_status status = replica_snapshot_take(replica, &w->request);
    w->takes = status == REPLICA_OK;
    if (!w->takes) {
        taken_cb(&w->request, status, NULL);
    }
}

static void release_cb(struct wait *wait)
{
    struct cut_wait *w = (struct cut_wait *)wait;

    if (w->confirms) {
        replica_read_cancel(group_replica(w->group), &w->confirmation);
    }
    if (w->takes) {
        replica_snapshot_cancel(group_replica(w->group), &w->request);
    }
    free(w);
}

void run_lockstep_snapshot_cut(struct call *call)
{
    const uint64_t timeout_ms = replica_election_timeout_ms(group_replica(call->group));
    int64_t index, term;

    if (!arg_integer(call->argv[3], &index) || !arg_integer(call->argv[4], &term) || index < 0 || term < 0) {
        call_error(call, "ERR LOCKSTEP SNAPSHOT CUT index term: these are the numbers that HOLD has replied");
        return;
    }
    struct cut_wait *w = malloc(sizeof *w);
    if (w == NULL) {
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    *w = (struct cut_wait){.wait = {.is_ready = is_ready_cb,
                                    .run = run_cb,
                                    .release = release_cb,
                                    .deadline_ms = uv_now(call->session->owner->loop) + APPLY_TIMEOUTS * timeout_ms},
                           .group = call->group,
                           .index =
                               PLANT(PLANT_CUT_UNHELD) ? replica_applied(group_replica(call->group)) : (uint64_t)index,
                           .term = (uint64_t)term,
                           .confirmation = {.data = w, .cb = confirmed_cb},
                           .request = {.data = w, .cb = taken_cb}};
    session_wait(call->session, &w->wait);
}
