/* A run of reads takes two rounds. In the first, each shard reports the revisions of its keys, and then executes its
 * reads. In the second, each confirms that the revisions still hold. So all replies were true at the instant between
 * the rounds. By then the connection's earlier requests have ended, since they are ahead in the same queue.
 * The second round also brings the lifespans of the keys, which must overlap (store/lifespan.h).
 *
 * Stale reads promise no such instant, and are not validated. */
#include "base/array.h"
#include "base/levels.h"
#include "cmd/lockstepd/session/shards/staging/internal.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/shards/shards.h"
#include "net/scan/resp_scan.h"
#include "consensus/plant.h"
#include "store/cross.h"

/* The limit for the replies of a run with several requests. The router streams larger ones, with backpressure. */
#define REPLY_BYTES_MAX ((size_t)4 * 1024 * 1024)
#define NOT_PLAIN (COMMAND_SCRIPT | COMMAND_GUARD | COMMAND_ALL_KEYS | COMMAND_INTERNAL | COMMAND_LOGGED)

static const char validate_command[] = "lockstep.validate";

/* The arguments of validate_command for one shard. */
struct validation {
    struct iovec *argv; /* the name, the revisions (owned), and the keys */
    unsigned argc, capacity;
};

/* One command of the run. */
struct read {
    const struct staged *request;
    struct store_request in;
    struct store_split *split; /* NULL if its keys are in one shard */
    size_t end;                /* where its reply ends in staging.replies */
};

struct validated {
    enum { STAGE_READING, STAGE_VALIDATING, STAGE_FAILED, STAGE_REFUSED /* staging.replies has the error */ } stage;
    enum exec_outcome refusal;
    struct validation validations[STORE_SHARDS_MAX];
    uint64_t shards, awaited;  /* masks: the shards to validate, and those that have not replied yet */
    struct lifespan lifespan;  /* the overlap of the lifespans received so far */
    struct reply_record parts; /* the replies to the parts of the current read ... */
    unsigned n_parts;          /* ... and their number */
    unsigned n_reads, n_answered;
    struct read reads[];
};

/* --- Which requests ----------------------------------------------------------------------------------------------- */

static struct destination destination_of(const struct staging *st, const struct router_input *whole,
                                         const struct store_request *part)
{
    const bool has_several = whole->to.slot == STORE_SEVERAL_SLOTS;

    return (struct destination){.group = whole->to.group,
                                .slot = has_several ? forward_slot_of(st->session, part) : whole->to.slot};
}

static bool needs_split(const struct staging *st, const struct router_input *whole, const struct store_request *one)
{
    const struct destination to = destination_of(st, whole, one);

    return router_shard_of(staging_router(st), &to, one) == ROUTER_SEVERAL_SHARDS;
}

/* XREAD is split into a part for each stream. Outside its transaction, it might block. */
static bool is_xread(const struct store_request *one)
{
    return one->command->keys[0].last == KEYS_AFTER_STREAMS;
}

unsigned validated_parts(const struct staging *st, const struct router_input *input)
{
    const struct store_request *in = input->in;
    const bool is_transaction = in->command == NULL;
    const unsigned n_shards = (unsigned)__builtin_popcountll(router_shards_of(staging_router(st), input->to.group));
    unsigned n = 0;

    if (in->n_watches > 0 || input->to.slot == STORE_NO_SLOT) {
        return 0;
    }
    for (unsigned i = 0; i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        if ((one.command->flags & (COMMAND_READ | NOT_PLAIN)) != COMMAND_READ || one.command->reaches != NULL ||
            one.database != input->head.database ||
            (is_transaction && (is_xread(&one) || forward_slot_of(st->session, &one) == STORE_NO_SLOT))) {
            return 0;
        }
        const bool is_split = needs_split(st, input, &one);
        if (is_split && one.command->cross != CROSS_SPLIT) {
            return 0;
        }
        n += !is_split ? 1 : is_xread(&one) ? one.argc / 2 : n_shards;
    }
    return n;
}

static bool is_stale(const struct staged *request)
{
    return request->input.mode == EXEC_STALE && request->input.in->command != NULL;
}

/* --- Asking ------------------------------------------------------------------------------------------------------- */

static struct router_input part_of(const struct staging *st, const struct staged *request,
                                   const struct store_request *in, enum exec_read_mode mode)
{
    struct router_input input = request->input;

    input.in = in;
    input.to = destination_of(st, &request->input, in);
    input.flags |= ROUTER_ONE_SHARD;
    input.mode = mode;
    input.head.kind = request->input.in->command != NULL ? input.head.kind : FORWARD_COMMAND;
    input.head.read_mode = (uint8_t)mode;
    input.head.stale_max_us = input.stale_max_us;
    input.head.flags |= FORWARD_MODE_CHOSEN;
    return input;
}

/* Sends a validation to each shard of the run. Like the other ask_for functions, it returns false if memory runs
 * out. */
static bool ask_for_validations(struct staging *st)
{
    struct validated *v = st->validated;
    const struct staged *first = staged_after(&st->requests);
    struct store_request in = {.command = store_command_find(validate_command, sizeof validate_command - 1),
                               .database = first->input.head.database};
    bool has_memory = true;

    v->awaited = v->shards;
    for (uint64_t left = v->shards; left != 0 && has_memory; left &= left - 1) {
        in.argv = v->validations[__builtin_ctzll(left)].argv;
        in.argc = v->validations[__builtin_ctzll(left)].argc;
        struct router_input input = part_of(st, first, &in, EXEC_LINEARIZABLE);
        input.to.slot = STORE_SEVERAL_SLOTS;
        input.head.kind = FORWARD_RECORD;
        has_memory = router_operation_add(&st->operation, &input, false);
    }
    return has_memory;
}

static bool ask_for_read(struct staging *st, const struct read *read)
{
    bool has_memory = true;

    for (unsigned i = 0; i < (read->split != NULL ? read->split->n_parts : 1) && has_memory; i++) {
        const struct router_input input =
            part_of(st, read->request, read->split != NULL ? &read->split->parts[i].request : &read->in,
                    is_stale(read->request) ? EXEC_STALE : EXEC_LINEARIZABLE);
        has_memory = router_operation_add(&st->operation, &input, !read->request->request->is_internal_read);
    }
    return has_memory;
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* Stores the revisions from a shard's reply. Like the other take functions, it returns false if the run has failed. */
static bool take_revisions(struct validation *validation, struct iovec reply, bool asks_lifespan)
{
    const size_t len = (validation->argc - 2) * sizeof(uint64_t);
    void *copy = arg_begins_with(reply, arg_of("$")) && reply.iov_len > len + 2 ? calloc(1, len + 1) : NULL;

    if (copy != NULL) {
        memcpy(copy, (const char *)reply.iov_base + reply.iov_len - 2 - len, len);
        validation->argv[1] = (struct iovec){copy, len + asks_lifespan};
    }
    return copy != NULL;
}

static bool take_confirmation(struct validated *v, struct iovec reply)
{
    const struct iovec head = arg_of("$16\r\n");
    struct lifespan span;

    if (reply.iov_len != head.iov_len + sizeof span + 2 || !arg_begins_with(reply, head)) {
        return arg_equal(reply, arg_of(":1\r\n"));
    }
    memcpy(&span, (const char *)reply.iov_base + head.iov_len, sizeof span);
    v->lifespan = lifespan_overlap(v->lifespan, span);
    return !lifespan_is_empty(v->lifespan);
}

/* Records the reply to one part of a read. XREAD's reply has a different shape in each version of RESP. */
static bool record_part(struct reply_record *to, const struct read *read, struct iovec reply)
{
    if (!is_xread(&read->in) || arg_begins_with(reply, arg_of("-"))) {
        return render_read(to, reply.iov_base, reply.iov_len);
    }
    (void)resp_scan_enter(&reply, 1);
    if (!resp_scan_enter(&reply, 2)) {
        to->reply.ops->null_array(&to->reply);
        return !to->failed;
    }
    const struct iovec name = resp_scan_take(&reply);
    to->reply.ops->aggregate(&to->reply, STORE_TABLE, 1);
    to->reply.ops->aggregate(&to->reply, STORE_ROW, 2);
    return render_read(to, name.iov_base, name.iov_len) && render_read(to, reply.iov_base, reply.iov_len);
}

static bool merge_parts(struct staging *st, const struct read *read)
{
    struct validated *v = st->validated;
    struct reply_reader *replies = malloc(v->n_parts * sizeof *replies), next;
    struct render render;

    if (replies == NULL) {
        return false;
    }
    reply_reader_init(&next, v->parts.data, v->parts.len);
    for (unsigned i = 0; i < v->n_parts; i++) {
        replies[i] = next;
        reply_skip(&next);
        replies[i].left -= next.left;
    }
    render_init(&render, &st->replies, read->request->input.head.proto);
    const bool fits = store_split_merge(read->split, replies, &render.reply);
    free(replies);
    reply_record_clear(&v->parts);
    v->n_parts = 0;
    return fits;
}

/* An error reply inside a transaction fails the run: it might apply to the whole transaction, as -BUSY does. */
static bool take_read(struct staging *st, struct iovec reply)
{
    struct validated *v = st->validated;
    struct read *read = &v->reads[v->n_answered];
    const struct store_request *whole = read->request->input.in;

    if (reply.iov_len == 0 || (whole->command == NULL && arg_begins_with(reply, arg_of("-")))) {
        return false;
    }
    if (whole->command == NULL && v->n_parts == 0 && (read == v->reads || read[-1].request != read->request)) {
        resp_write_array(&st->replies, whole->n_commands);
    }
    if (read->split == NULL) {
        resp_buffer_append(&st->replies, reply.iov_base, reply.iov_len);
    } else if (!record_part(&v->parts, read, reply) ||
               (++v->n_parts == read->split->n_parts && !merge_parts(st, read))) {
        return false;
    }
    read->end = st->replies.len;
    v->n_answered += v->n_parts == 0;
    return !st->replies.failed;
}

static bool take_reply(struct staging *st, struct iovec reply)
{
    struct validated *v = st->validated;

    if (v->awaited == 0) {
        return take_read(st, reply);
    }
    const unsigned shard = (unsigned)__builtin_ctzll(v->awaited);
    v->awaited &= v->awaited - 1;
    if (v->stage != STAGE_READING) {
        return take_confirmation(v, reply);
    }
    const struct shard *listed =
        shards_get(shards_of(st->session->owner->shards, v->reads[0].request->input.to.group), shard);
    return take_revisions(&v->validations[shard], reply, listed != NULL && listed->level >= LEVEL_LIFESPANS);
}

static void answer_all(struct staging *st)
{
    const struct read *next = st->validated->reads;

    router_stats(staging_router(st))->validated += st->n_running;
    for (size_t begin = 0; st->n_running > 0; begin = next[-1].end) {
        next += store_request_count(next->request->input.in);
        staging_answer(st, EXEC_EXECUTED, (struct iovec){st->replies.data + begin, next[-1].end - begin});
    }
}

/* Ends a round. Even after a failure no subrequest is left in flight, since later writes could overtake it. */
static void end_round(struct staging *st)
{
    struct validated *v = st->validated;

    if (v->stage == STAGE_READING && !PLANT(PLANT_NO_VALIDATION)) {
        v->stage = ask_for_validations(st) ? STAGE_VALIDATING : STAGE_FAILED;
    }
    if (st->operation.n_pending > 0) {
        return;
    }
    if (v->stage == STAGE_FAILED) {
        router_stats(staging_router(st))->conflicts++;
        staging_fall_back(st);
    } else if (v->stage == STAGE_REFUSED) {
        staging_answer(st, v->refusal, (struct iovec){st->replies.data, st->replies.len});
    } else {
        answer_all(st);
    }
    validated_free(st);
}

/* If a shard refuses a run of one request, the client gets that error: the coordinator would fare no better. */
static void take_cb(struct router_operation *operation, enum exec_outcome outcome, struct iovec reply)
{
    struct staging *st = LIST_OWNER(operation, struct staging, operation);
    struct validated *v = st->validated;

    if (st->session->conn == NULL) {
        return;
    }
    if (v->stage < STAGE_FAILED && outcome > EXEC_EXECUTED) {
        st->replies.len = 0;
        resp_buffer_append(&st->replies, reply.iov_base, reply.iov_len);
        v->refusal = outcome;
        v->stage =
            st->n_running > 1 || outcome == EXEC_SEVERAL_SLOTS || st->replies.failed ? STAGE_FAILED : STAGE_REFUSED;
    } else if (v->stage < STAGE_FAILED && !take_reply(st, reply)) {
        v->stage = STAGE_FAILED;
    }
    st->part_bytes = v->parts.len;
    if (operation->n_pending == 0) {
        end_round(st);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static unsigned shard_cb(void *ctx, struct iovec key)
{
    const struct staging *st = ctx;

    return router_owner_of_key(staging_router(st), staged_after(&st->requests)->input.to.group, key);
}

static void key_cb(void *st, struct iovec key, unsigned use)
{
    struct validated *v = ((struct staging *)st)->validated;
    const unsigned shard = shard_cb(st, key);
    struct validation *to = &v->validations[shard];
    struct iovec *argv = array_reserve(to->argv, to->argc, &to->capacity, sizeof *argv);

    (void)use;
    if (argv == NULL) {
        v->stage = STAGE_FAILED;
        return;
    }
    if (to->argc == 0) {
        argv[to->argc++] = arg_of(validate_command);
        argv[to->argc++] = (struct iovec){.iov_len = 0};
        v->shards |= (uint64_t)1 << shard;
    }
    argv[to->argc++] = key;
    to->argv = argv;
}

static void add_reads(struct staging *st, const struct staged *request)
{
    struct validated *v = st->validated;

    for (unsigned i = 0; i < store_request_count(request->input.in); i++) {
        struct read *read = &v->reads[v->n_reads++];
        *read = (struct read){.request = request, .in = store_request_at(request->input.in, i)};
        if (needs_split(st, &request->input, &read->in)) {
            read->split = store_split_new(&read->in, shard_cb, st);
            v->stage = read->split != NULL ? v->stage : STAGE_FAILED;
        }
        if (!is_stale(request)) {
            (void)store_command_keys(read->in.command, read->in.argv, read->in.argc, key_cb, st);
        }
    }
}

void validated_start(struct staging *st)
{
    const size_t output_max = st->session->owner->config->client_output_bytes;
    const struct staged *at = staged_after(&st->requests);
    size_t n_reads = 0;

    for (unsigned i = 0; i < st->n_running; i++, at = staged_after(&at->link)) {
        n_reads += store_request_count(at->input.in);
    }
    struct validated *v = st->validated = calloc(1, sizeof *v + n_reads * sizeof v->reads[0]);
    if (v == NULL) {
        staging_fall_back(st);
        return;
    }
    v->lifespan = LIFESPAN_ALWAYS;
    reply_record_init(&v->parts);
    st->replies.max = st->n_running == 1                 ? output_max
                      : output_max / 4 < REPLY_BYTES_MAX ? output_max / 4
                                                         : REPLY_BYTES_MAX;
    v->parts.max = st->replies.max;
    st->operation.take = take_cb;
    for (at = staged_after(&st->requests); v->n_reads < n_reads; at = staged_after(&at->link)) {
        add_reads(st, at);
    }
    bool has_memory = v->stage == STAGE_READING && ask_for_validations(st);
    for (unsigned i = 0; i < v->n_reads && has_memory; i++) {
        has_memory = ask_for_read(st, &v->reads[i]);
    }
    if (!has_memory) {
        v->stage = STAGE_FAILED;
        end_round(st);
    }
}

void validated_free(struct staging *st)
{
    struct validated *v = st->validated;

    if (v == NULL) {
        return;
    }
    for (uint64_t left = v->shards; left != 0; left &= left - 1) {
        struct iovec *argv = v->validations[__builtin_ctzll(left)].argv;
        free(argv[1].iov_base);
        free(argv);
    }
    for (unsigned i = 0; i < v->n_reads; i++) {
        free(v->reads[i].split);
    }
    reply_record_fini(&v->parts);
    resp_buffer_fini(&st->replies);
    st->part_bytes = 0;
    free(v);
    st->validated = NULL;
}
