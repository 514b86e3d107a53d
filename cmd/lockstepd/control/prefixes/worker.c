/* Nothing is retried: a command whose outcome is unknown fails the attempt. A batch is sent only when the one before it
 * has been applied, so the changes of a key keep their order. */
#include "cmd/lockstepd/control/prefixes/worker.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/shards/calls.h"
#include "consensus/plant.h"
#include "store/prepared.h"
#include "store/snapshot.h"

/* BATCH_SERVICE ATTEMPT GROUP RULES BATCH: from the worker that has the keys to the one whose shard gets them. */
#define BATCH_SERVICE "shard.stage"
/* A worker polls at this interval, since nothing wakes it when a replica applies an entry. */
#define POLL_US 2000u
/* An attempt fails after this many election timeouts without progress, but not before STALL_US_MIN. */
#define STALL_TIMEOUTS 20u
#define STALL_US_MIN 10000000u
/* The largest clock skew for a conversion: locks and TTLs would expire early by as much. */
#define SKEW_MS_MAX 100u

/* The giver or a receiver. */
struct party {
    struct exec_session session;
    bool has_session;
    uint64_t revision;   /* the group's revision after this worker's last command */
    uint64_t last_write; /* what the other merge groups have to merge in this phase */
};

struct worker {
    struct shards *shards;
    struct shards_module module;
    struct shard_service service, batch_service;
    struct party parties[CONFIG_GROUPS_MAX]; /* by the numbers of the node's groups */
    struct conversion_job job;
    uint64_t term, layout; /* the term, and the value of layout_of, when the attempt began */
    enum conversion_phase phase;
    bool has_begun, is_done; /* both refer to the phase */
    unsigned visited;        /* the number of the node's groups that the phase has visited */
    struct store_pass *pass;
    unsigned pending;               /* this attempt's commands and batches in flight */
    uint64_t asked_ms, answered_ms; /* times by which compare_clocks compares the clocks */
    uint64_t keys, merged_stamps, progress_us;
    struct shard_answer *answer; /* the coordinator's call */
    char error[STORE_CONVERSION_ERROR_MAX];
};

/* A command to a group, or a batch to a worker. It may outlive its attempt. */
struct worker_call {
    struct exec_request request; /* must be first */
    struct reply_record reply;
    struct worker *worker;
    uint64_t attempt;
    unsigned party;
    struct shard_answer *answer; /* gets the reply; NULL: the call counts in worker.pending */
};

static struct node *node_of(const struct worker *w)
{
    return shards_node(w->shards);
}

static struct group *giver_of(const struct worker *w)
{
    return shards_group(w->shards);
}

/* Returns group `i` if it is a receiver, or NULL if it is not one or is a merge group that has ended. */
static struct group *receiver_at(const struct worker *w, unsigned i)
{
    struct group *group = node_group(node_of(w), i);
    const bool is = job_merges(&w->job) ? group_merges(group) && !group_is_retired(group)
                                        : strcmp(group_name(group), w->job.to) == 0;

    return is ? group : NULL;
}

static void fail(struct worker *w, struct iovec error)
{
    if (w->error[0] == '\0') {
        (void)snprintf(w->error, sizeof w->error, "%.*s", (int)error.iov_len, (const char *)error.iov_base);
    }
}

static void note_progress(struct worker *w)
{
    w->progress_us = group_now_us(giver_of(w));
    executor_schedule(group_executor(giver_of(w)));
}

/* --- Errands ------------------------------------------------------------------------------------------------------ */

static struct worker_call *errand_new(struct worker *w, struct shard_answer *answer)
{
    struct worker_call *e = malloc(sizeof *e);

    if (e == NULL) {
        fail(w, arg_of(ERROR_NO_MEMORY));
        return NULL;
    }
    *e = (struct worker_call){.worker = w, .attempt = w->job.attempt, .party = CONFIG_GROUPS_MAX, .answer = answer};
    reply_record_init(&e->reply);
    w->pending += answer == NULL;
    return e;
}

static void errand_ended_cb(void *ctx, struct reply_reader *reader)
{
    struct worker_call *e = ctx;
    struct worker *w = e->worker;
    struct reply_element reply = {.kind = REPLY_NULL};

    if (reader != NULL) {
        reply_next(reader, &reply);
    }
    const struct iovec error = reply.kind == REPLY_ERROR ? reply.text : arg_of(ERROR_CONVERSION_LEADER);
    if (e->answer != NULL) {
        struct store_reply *out = shard_answer_reply(e->answer);
        if (reply.kind == REPLY_INTEGER) {
            out->ops->integer(out, reply.integer);
        } else {
            out->ops->error(out, error.iov_base, error.iov_len);
        }
        shard_answer_end(e->answer);
    }
    if (w->phase != PHASE_IDLE && e->attempt == w->job.attempt) {
        w->pending -= e->answer == NULL;
        if (reply.kind != REPLY_INTEGER) {
            fail(w, error);
        } else if (e->party < CONFIG_GROUPS_MAX) {
            w->parties[e->party].revision = (uint64_t)reply.integer;
        }
        if (w->phase != PHASE_COPIED) { /* in that phase, client writes would hide a stalled region */
            note_progress(w);
        }
    }
    reply_record_fini(&e->reply);
    free(e);
}

static struct store_reply *request_begin_cb(struct exec_request *request)
{
    return &((struct worker_call *)request)->reply.reply;
}

static void request_end_cb(struct exec_request *request)
{
    struct worker_call *e = (struct worker_call *)request;
    struct reply_reader reader;
    const bool has_reply = !e->reply.failed && e->reply.len > 0;

    if (has_reply) {
        reply_reader_init(&reader, e->reply.data, e->reply.len);
    }
    errand_ended_cb(e, has_reply ? &reader : NULL);
}

/* Sends COMMAND WORD PREFIX ATTEMPT LAST. Takes ownership of `e`, which may be NULL. */
static void submit(struct worker_call *e, struct group *group, const char *command, struct iovec word,
                   struct iovec last)
{
    static const struct exec_request_ops ops = {.begin = request_begin_cb, .end = request_end_cb};
    char attempt[STORE_PREFIX_NUMBER_BYTES];

    if (e == NULL) {
        return;
    }
    struct worker *w = e->worker;
    (void)snprintf(attempt, sizeof attempt, "%" PRIu64, w->job.attempt);
    const struct iovec argv[] = {arg_of(command), word, job_prefix(&w->job), arg_of(attempt), last};
    e->party = node_number_of(node_of(w), group);
    struct party *party = &w->parties[e->party];
    if (!party->has_session) {
        exec_session_init(group_executor(group), &party->session);
        party->session.is_internal = party->has_session = true;
    }
    exec_request_init(&e->request, &ops, 2);
    e->request.reads_reply = e->request.is_internal_read = true;
    e->request.only_here = group == giver_of(w);
    executor_submit(group_executor(group), &party->session, &e->request,
                    store_command_find(argv[0].iov_base, argv[0].iov_len), argv, 5);
}

/* Sends `action` to the groups of the conversion. In the first shard, the coordinator handles the giver. */
static void submit_to_all(struct worker *w, const char *action, bool tells_giver)
{
    for (unsigned i = 0; i < node_groups(node_of(w)); i++) {
        struct group *group = node_group(node_of(w), i);
        if (group == giver_of(w) ? tells_giver && shards_own(w->shards) != 0 : receiver_at(w, i) != NULL) {
            submit(errand_new(w, NULL), group, STORE_CONVERT_COMMAND, arg_of(action), job_receiver(&w->job));
        }
    }
}

struct destination {
    const struct shards *receiver;
    unsigned shard;
    bool lacks_owner;
};

static bool is_for_cb(void *ctx, struct iovec key)
{
    struct destination *d = ctx;
    const struct store *store = group_store(shards_group(d->receiver));
    const unsigned owner = key.iov_len > 0 ? shards_owner(d->receiver, store_key_slot(store, key), NULL) : d->shard;

    d->lacks_owner = d->lacks_owner || owner >= STORE_SHARDS_MAX || shards_get(d->receiver, owner) == NULL;
    return owner == d->shard;
}

/* False if a group at this feature level may run a version that can't read the giver's data. The attempt then fails. */
static bool can_read_at(struct worker *w, unsigned level)
{
    const bool fits = store_fits_level(group_store(giver_of(w)), level);

    if (!fits) {
        fail(w, arg_of(ERROR_CONVERSION_LEVEL));
    }
    return fits;
}

/* Sends a batch to a receiver, split by that group's own assignment of slots to shards. */
static void send_to(struct worker *w, struct group *receiver, struct iovec word, struct iovec batch)
{
    struct destination d = {.receiver = shards_of(w->shards, receiver)};
    char attempt[STORE_PREFIX_NUMBER_BYTES];

    if (!shards_are_on(d.receiver)) {
        const bool fits = can_read_at(w, replica_feature_level(group_replica(receiver)));
        submit(fits ? errand_new(w, NULL) : NULL, receiver, STORE_STAGE_COMMAND, word, batch);
        return;
    }
    (void)snprintf(attempt, sizeof attempt, "%" PRIu64, w->job.attempt);
    for (; d.shard < STORE_SHARDS_MAX; d.shard++) {
        const struct shard *shard = shards_get(d.receiver, d.shard);
        if (d.shard > 0 && shard == NULL) {
            continue;
        }
        const struct iovec part = store_pass_select(w->pass, is_for_cb, &d);
        const struct iovec argv[] = {arg_of(BATCH_SERVICE), arg_of(attempt), arg_of(group_name(receiver)), word, part};
        const bool sends = part.iov_len > 0 && can_read_at(w, shard != NULL ? shard->level : 0);
        struct worker_call *e = sends ? errand_new(w, NULL) : NULL;
        if (e != NULL && !shard_call(w->shards, d.shard, argv, 5, errand_ended_cb, e)) {
            errand_ended_cb(e, NULL);
        }
    }
    if (d.lacks_owner) {
        fail(w, arg_of(STORE_PREFIX_SLOTS_MOVE));
    }
}

/* Keys go to the target only, since regions merge them. Idempotency records go to every receiver. */
static void send_batch(struct worker *w, struct iovec batch, bool has_records)
{
    for (unsigned i = 0; i < node_groups(node_of(w)); i++) {
        struct group *group = node_group(node_of(w), i);
        if (strcmp(group_name(group), w->job.target) == 0 || (has_records && receiver_at(w, i) != NULL)) {
            send_to(w, group, arg_of(has_records ? STORE_STAGE_RECORDS : w->job.to), batch);
        }
    }
}

/* --- What the copies show ----------------------------------------------------------------------------------------- */

/* True if the local replica is not in the middle of an entry, and has applied this worker's commands. */
static bool is_readable(const struct worker *w, struct group *group)
{
    return !executor_uses_store(group_executor(group)) && !replica_reads_refused(group_replica(group)) &&
           store_revision(group_store(group)) >= w->parties[node_number_of(node_of(w), group)].revision;
}

static bool has_state(const struct worker *w, struct group *group, enum store_prefix_state state)
{
    struct store_prefix row;

    return store_prefix_of_key(group_store(group), job_prefix(&w->job), &row) && row.state == state;
}

static bool owns(const struct store *store, unsigned slot)
{
    return !store_is_sharded(store) || store_slot_state(store, slot) == STORE_SLOT_OPEN;
}

/* Counts the slots that the giver owns, and those that all receivers own. */
static void count_slots(const struct worker *w, uint64_t results[WORKER_RESULTS])
{
    for (unsigned slot = 0, end; slot < KEY_SLOTS; slot = end) {
        bool is_merged = true;
        end = KEY_SLOTS;
        for (unsigned i = 0; i < node_groups(node_of(w)); i++) {
            const struct store *store = group_store(node_group(node_of(w), i));
            const unsigned run_end = store_is_sharded(store) ? store_slot_run_end(store, slot) : KEY_SLOTS;
            end = run_end < end ? run_end : end;
            is_merged = is_merged && (receiver_at(w, i) == NULL || owns(store, slot));
        }
        results[WORKER_GIVER_SLOTS] += owns(group_store(giver_of(w)), slot) ? end - slot : 0;
        results[WORKER_RECEIVER_SLOTS] += is_merged ? end - slot : 0;
    }
}

/* Returns a digest of the slots of the giver and all receivers, or 0 if some slots are moving. */
static uint64_t layout_of(const struct worker *w)
{
    uint64_t layout = 0;

    for (unsigned i = 0; i < node_groups(node_of(w)); i++) {
        struct group *group = node_group(node_of(w), i);
        const struct store *store = group_store(group);
        if (group != giver_of(w) && receiver_at(w, i) == NULL) {
            continue;
        }
        if (store_is_sharded(store) && store_move(store)->stage != STORE_MOVE_NONE) {
            return 0;
        }
        layout = layout * 31 + store_slots_digest(store);
    }
    return layout | 1;
}

/* --- Phases: each function goes on with one, and returns whether it is done --------------------------------------- */

static void end_pass(struct worker *w)
{
    store_pass_free(w->pass);
    w->pass = NULL;
}

/* Begins the pass, or sends its next batch. Returns true if nothing is left to send or in flight. */
static bool run_pass(struct worker *w, enum store_pass_kind kind, struct group *group)
{
    struct env *env = group_env(group);

    if (w->pending > 0 || !is_readable(w, group)) {
        return false;
    }
    if (w->pass == NULL) {
        w->pass =
            store_pass_new(&(struct store_pass_config){.kind = kind,
                                                       .store = group_store(group),
                                                       .giver = group_store(giver_of(w)),
                                                       .prefix = job_prefix(&w->job),
                                                       .rules = store_merge_rules_of(arg_of(w->job.to)),
                                                       .entry_bytes_max = node_config(node_of(w))->entry_bytes_max,
                                                       .seed = env->ops->random(env)});
    }
    if (w->pass == NULL) {
        fail(w, arg_of(ERROR_NO_MEMORY));
        return false;
    }
    const struct iovec batch = store_pass_next(w->pass);
    const struct store_pass_status status = store_pass_status(w->pass);
    w->keys = status.keys;
    if (status.error != NULL) {
        fail(w, arg_of(status.error));
    } else if (batch.iov_len > 0 && kind == STORE_PASS_COPY) {
        send_batch(w, batch, status.has_records);
    } else if (batch.iov_len > 0) {
        submit(errand_new(w, NULL), group, STORE_CONVERT_COMMAND, arg_of("drop"), batch);
    } else if (!status.is_drained) {
        note_progress(w);
    }
    return status.is_drained && batch.iov_len == 0;
}

static bool submit_per_phase(struct worker *w, const char *action)
{
    bool is_seen = true;

    if (!w->has_begun) {
        w->has_begun = true;
        submit_to_all(w, action, w->phase == PHASE_MARK || w->phase == PHASE_UNMARK);
    }
    for (unsigned i = 0; i < node_groups(node_of(w)); i++) {
        is_seen = is_seen && store_revision(group_store(node_group(node_of(w), i))) >= w->parties[i].revision;
    }
    return w->pending == 0 && is_seen;
}

static bool clear(struct worker *w)
{
    for (; w->visited < node_groups(node_of(w)); w->visited++) {
        struct group *group = receiver_at(w, w->visited);
        if (group != NULL && !run_pass(w, STORE_PASS_SWEEP, group)) {
            return false;
        }
        end_pass(w);
    }
    return true;
}

static uint64_t timestamp_in(struct group *group, uint32_t origin)
{
    struct store_merge_info info;
    uint64_t timestamp = 0;

    store_merge_info(group_store(group), &info);
    for (unsigned i = 0; i < info.n_origins; i++) {
        timestamp = info.origins[i].origin == origin ? info.origins[i].timestamp : timestamp;
    }
    return timestamp;
}

/* Notes the last write of each merge group, once its copy has this worker's commands. */
static bool note_last_writes(struct worker *w)
{
    struct store_merge_info info;

    for (; w->visited < node_groups(node_of(w)); w->visited++) {
        struct group *group = receiver_at(w, w->visited);
        if (group == NULL) {
            continue;
        }
        store_merge_info(group_store(group), &info);
        if (!is_readable(w, group) || info.origin != store_merge_origin_of(group_uuid(group))) {
            return false;
        }
        w->parties[w->visited].last_write = info.last_write;
    }
    return true;
}

static bool await_merges(struct worker *w)
{
    const unsigned n = node_groups(node_of(w));
    uint64_t stamps = 0;
    bool is_merged = true;

    if (!note_last_writes(w)) {
        return false;
    }
    for (unsigned i = 0; i < n * n; i++) {
        struct group *from = receiver_at(w, i / n), *to = receiver_at(w, i % n);
        const uint64_t timestamp =
            from != NULL && to != NULL ? timestamp_in(to, store_merge_origin_of(group_uuid(from))) : UINT64_MAX;
        if (timestamp < w->parties[i / n].last_write) {
            is_merged = false;
            stamps += timestamp;
        }
    }
    if (stamps != w->merged_stamps) {
        w->merged_stamps = stamps;
        note_progress(w);
    }
    return is_merged || PLANT(PLANT_CONVERTED_UNMERGED);
}

/* Reads the target's clock by sending it a command. After the freeze, that time must be later than any that clients
 * have seen, or expired keys would return. The handover must be later still, for point-in-time restores. */
static bool compare_clocks(struct worker *w)
{
    const uint64_t now_ms = replica_cluster_time(group_replica(giver_of(w)));

    if (!w->has_begun) {
        w->asked_ms = now_ms;
        w->answered_ms = 0;
    }
    if (!submit_per_phase(w, w->phase == PHASE_DRAINED ? "complete" : "mark")) {
        return false;
    }
    if (w->answered_ms == 0) {
        w->answered_ms = store_time_ms(group_store(node_group_named(node_of(w), arg_of(w->job.target))));
    }
    if (w->answered_ms > now_ms + SKEW_MS_MAX || w->answered_ms + SKEW_MS_MAX < w->asked_ms) {
        fail(w, arg_of(ERROR_CONVERSION_CLOCKS));
    }
    w->has_begun = w->answered_ms >= w->job.frozen_ms;
    return w->has_begun && now_ms >= w->answered_ms;
}

static bool await_receivers(struct worker *w)
{
    if (job_merges(&w->job)) {
        return await_merges(w);
    }
    w->visited = node_groups(node_of(w));
    return w->phase == PHASE_COPIED || w->job.target[0] == '\0' || compare_clocks(w);
}

/* Sends the last changes after the freeze. Waits for a transaction prepared before it, which may still commit. */
static bool drain(struct worker *w)
{
    struct group *giver = giver_of(w);

    if (w->pass != NULL && is_readable(w, giver) && has_state(w, giver, STORE_PREFIX_FROZEN) &&
        store_prepared(group_store(giver)) == NULL) {
        w->has_begun = true;
        store_pass_seal(w->pass);
    }
    return run_pass(w, STORE_PASS_COPY, giver) && w->has_begun;
}

/* Removes the markers once the receivers have opened the prefix. Until then, a marker hides the keys, and fences the
 * sweeps of deposed leaders. */
static bool unmark(struct worker *w)
{
    struct group *owner = node_group_of_key(node_of(w), job_prefix(&w->job));

    for (unsigned i = 0; !w->has_begun && i < node_groups(node_of(w)); i++) {
        struct group *group = receiver_at(w, i);
        if (group != NULL && (group == owner || (group_merges(group) && group_merges(owner))) &&
            !has_state(w, group, STORE_PREFIX_OPEN)) {
            return false;
        }
    }
    return submit_per_phase(w, "end");
}

static bool run_phase(struct worker *w)
{
    struct group *giver = giver_of(w);

    switch (w->phase) {
    case PHASE_CHECK:
        return run_pass(w, STORE_PASS_CHECK, giver);
    case PHASE_MARK: /* PHASE_DRAIN must not take an earlier freeze for its own */
        return submit_per_phase(w, "mark") && !has_state(w, giver, STORE_PREFIX_FROZEN);
    case PHASE_CLEAR:
        return clear(w);
    case PHASE_COPY:
        return w->pass != NULL && store_pass_status(w->pass).has_caught_up;
    case PHASE_DRAIN:
        return PLANT(PLANT_CONVERTED_UNDRAINED) || drain(w);
    case PHASE_DROP:
        return has_state(w, giver, STORE_PREFIX_AWAY) && run_pass(w, STORE_PASS_SWEEP, giver);
    case PHASE_UNMARK:
        return unmark(w);
    default:
        return await_receivers(w);
    }
}

/* --- Calls -------------------------------------------------------------------------------------------------------- */

static void answer_coordinator(struct worker *w)
{
    uint64_t results[WORKER_RESULTS] = {[WORKER_IS_DONE] = w->is_done, [WORKER_KEYS] = w->keys};

    if (w->answer == NULL) {
        return;
    }
    struct store_reply *reply = shard_answer_reply(w->answer);
    if (w->error[0] != '\0') {
        reply->ops->error(reply, w->error, strlen(w->error));
    } else {
        count_slots(w, results);
        results[WORKER_TIME_MS] = replica_cluster_time(group_replica(giver_of(w)));
        reply->ops->aggregate(reply, STORE_ARRAY, WORKER_RESULTS);
        for (unsigned i = 0; i < WORKER_RESULTS; i++) {
            reply->ops->integer(reply, (int64_t)results[i]);
        }
    }
    shard_answer_end(w->answer);
    w->answer = NULL;
}

static bool streams(const struct worker *w)
{
    return w->phase == PHASE_COPY || w->phase == PHASE_COPIED;
}

static void check_health(struct worker *w)
{
    struct group *giver = giver_of(w);
    const uint64_t idle_us = group_now_us(giver) - w->progress_us;

    if (!replica_is_leader(group_replica(giver)) || group_term(giver) != w->term) {
        fail(w, arg_of(ERROR_CONVERSION_LEADER));
    } else if (w->phase > PHASE_MARK && w->phase < PHASE_UNMARK && (w->layout == 0 || layout_of(w) != w->layout)) {
        fail(w, arg_of(STORE_PREFIX_SLOTS_MOVE));
    } else if (!w->is_done && idle_us > STALL_US_MIN &&
               idle_us > (uint64_t)STALL_TIMEOUTS * 1000 * replica_election_timeout_ms(group_replica(giver))) {
        fail(w, arg_of(ERROR_CONVERSION_STALLS));
    }
}

void worker_iteration_end(struct worker *w)
{
    if (w->phase == PHASE_IDLE || (w->is_done && !streams(w) && w->answer == NULL)) {
        return;
    }
    check_health(w);
    /* After PHASE_COPY, pause batches while a phase visits groups, or a lagging replica never catches up. */
    if (w->error[0] == '\0' && streams(w) && (w->phase == PHASE_COPY || w->visited == node_groups(node_of(w)))) {
        (void)run_pass(w, STORE_PASS_COPY, giver_of(w));
    }
    if (w->error[0] == '\0' && !w->is_done) {
        w->is_done = run_phase(w);
        w->layout = w->phase == PHASE_MARK ? layout_of(w) : w->layout;
    }
    if (w->error[0] != '\0' || (w->is_done && !streams(w))) {
        end_pass(w);
    } else {
        executor_schedule_at(group_executor(giver_of(w)), group_now_us(giver_of(w)) + POLL_US);
    }
    if (w->error[0] != '\0' || w->is_done) {
        answer_coordinator(w);
    }
}

static bool copy_arg(struct iovec word, char *text, size_t size)
{
    return (size_t)snprintf(text, size, "%.*s", (int)word.iov_len, (const char *)word.iov_base) < size;
}

static bool read_call(const struct iovec *argv, unsigned argc, struct conversion_job *job, uint64_t *phase)
{
    if (argc != 7 || !arg_digits(argv[6], &job->frozen_ms) || !arg_digits(argv[1], &job->attempt) ||
        !arg_digits(argv[2], phase) || *phase == PHASE_IDLE || *phase >= CONVERSION_PHASES || argv[3].iov_len == 0 ||
        argv[3].iov_len > sizeof job->prefix) {
        return false;
    }
    job->prefix_len = argv[3].iov_len;
    memcpy(job->prefix, argv[3].iov_base, job->prefix_len);
    return copy_arg(argv[4], job->to, sizeof job->to) && copy_arg(argv[5], job->target, sizeof job->target);
}

static void begin_attempt(struct worker *w, const struct conversion_job *job)
{
    end_pass(w);
    w->job = *job;
    w->term = group_term(giver_of(w));
    w->phase = PHASE_IDLE;
    w->pending = 0;
    w->keys = 0;
    w->error[0] = '\0';
    if (job->target[0] != '\0' && node_group_named(node_of(w), arg_of(job->target)) == NULL) {
        (void)snprintf(w->error, sizeof w->error, ERROR_MERGE_LACKS, job->target);
    }
}

static void serve_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    struct worker *w = ctx;
    struct conversion_job job;
    uint64_t phase;

    if (!read_call(argv, argc, &job, &phase)) {
        shard_answer_end(answer);
        return;
    }
    answer_coordinator(w);
    if (w->phase == PHASE_IDLE || job.attempt != w->job.attempt) {
        if (phase > PHASE_MARK) { /* another leader has done the earlier phases */
            shard_answer_end(answer);
            return;
        }
        begin_attempt(w, &job);
    }
    if (phase != w->phase) {
        w->phase = (enum conversion_phase)phase;
        w->has_begun = w->is_done = false;
        w->visited = 0;
        w->job.frozen_ms = job.frozen_ms;
        note_progress(w);
    }
    w->answer = answer;
}

static void serve_batch_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    struct worker *w = ctx;
    uint64_t attempt;
    struct group *receiver = argc == 5 ? node_group_named(node_of(w), argv[2]) : NULL;
    const bool is_expected = receiver != NULL && arg_digits(argv[1], &attempt) && attempt == w->job.attempt &&
                             w->phase >= PHASE_CLEARED && w->phase <= PHASE_DRAIN && w->error[0] == '\0';
    struct worker_call *e = is_expected ? errand_new(w, answer) : NULL;

    if (e != NULL) {
        submit(e, receiver, STORE_STAGE_COMMAND, argv[3], argv[4]);
    } else {
        shard_answer_end(answer);
    }
}

/* --- The module --------------------------------------------------------------------------------------------------- */

static void tick_cb(void *ctx)
{
    answer_coordinator(ctx);
}

static void stop_cb(void *ctx)
{
    struct worker *w = ctx;

    fail(w, arg_of(ERROR_STOPPING));
    answer_coordinator(w);
    end_pass(w);
    w->phase = PHASE_IDLE;
    for (unsigned i = 0; i < CONFIG_GROUPS_MAX; i++) {
        if (w->parties[i].has_session) {
            exec_session_detach(group_executor(node_group(node_of(w), i)), &w->parties[i].session);
        }
    }
}

struct worker *worker_attach(struct shards *shards)
{
    struct worker *w = calloc(1, sizeof *w);

    if (w != NULL) {
        w->shards = shards;
        w->module = (struct shards_module){.ctx = w, .tick = tick_cb, .stop = stop_cb, .free = free};
        w->service = (struct shard_service){.name = WORKER_SERVICE, .ctx = w, .serve = serve_cb};
        w->batch_service = (struct shard_service){.name = BATCH_SERVICE, .ctx = w, .serve = serve_batch_cb};
        shards_attach(shards, &w->module);
        shard_serve(shards, &w->service);
        shard_serve(shards, &w->batch_service);
    }
    return w;
}
