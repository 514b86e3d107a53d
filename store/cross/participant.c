/* A participant's speculation: runs the operations of frames, and notes the slots that they use. */
#include "store/arg.h"
#include "store/command.h"
#include "store/cross/operation.h"
#include "store/entry/format.h"
#include "store/keyspace/keyspace.h"
#include "store/plant.h"
#include "store/prefixes.h"
#include "store/prepared.h"
#include "store/speculation/speculation.h"

static void lock_slot(struct store_scripts *s, unsigned slot)
{
    slot_set_add(&s->locks, slot);
    if (!speculation_may_use(s, slot) ||
        (s->speculation.claimed != NULL && slot_set_has(s->speculation.claimed, slot))) {
        speculation_fail_at(s, STORE_FAILURE_BUSY, slot);
    }
}

static void lock_key_cb(void *ctx, struct iovec key, unsigned use)
{
    struct store_scripts *s = ctx;
    if ((use & KEY_RO) == 0 || !STORE_PLANT(STORE_PLANT_READ_SLOTS_UNLOCKED)) {
        lock_slot(s, store_key_slot(s->store, key));
    }
}

static void lock(struct store_scripts *s, const struct operation *operation)
{
    const struct store_request *request = &operation->request;
    struct store_prefix row;
    struct iovec key;
    if (request->command == NULL) {
        lock_key_cb(s, request->watches[0].key, 0);
    } else if (operation->kind == OPERATION_IDMP_LOOKUP) {
        lock_slot(s, operation->operand);
    } else if (operation->kind == OPERATION_TEXTS || (request->command->flags & COMMAND_ALL_KEYS) != 0) {
        memset(&s->locks, 0xff, sizeof s->locks);
        if (store_prepared(s->store) != NULL || s->speculation.claimed != NULL) {
            speculation_fail(s, STORE_FAILURE_BUSY);
        }
    } else if (operation->kind != OPERATION_CHECK_MEMORY) {
        (void)store_command_keys(request->command, request->argv, request->argc, lock_key_cb, s);
    }
    if (!store_is_here(s->store, request, &row, &key)) {
        speculation_fail(s, STORE_FAILURE_BUSY);
    }
}

/* The effects of one request become one record, so that observers see them together. */
static void end_request(struct store_scripts *s, struct store_batch *effects)
{
    if (s->effects_lost || (s->effects.count > 0 && effects_add_to(s, effects, NULL) != STORE_OK)) {
        speculation_fail(s, STORE_FAILURE_LATER);
    }
    effects_clear(s);
    budget_begin_request(s);
}

/* Takes an operation from the front of `rest`. Returns false if it is malformed. */
static bool take(struct iovec *rest, struct store_request_reader *reader, struct operation *operation, unsigned *number)
{
    uint8_t *head = rest->iov_base;
    if (rest->iov_len < OPERATION_HEADER_BYTES + RECORD_HEADER_BYTES) {
        return false;
    }
    uint8_t *record = head + OPERATION_HEADER_BYTES;
    const size_t len = record_header_load(record).bytes, left = rest->iov_len - OPERATION_HEADER_BYTES;
    if (len > left || store_record_check(record, len) != STORE_OK || !store_request_read(reader, record)) {
        return false;
    }
    *operation = (struct operation){(enum operation_kind)head[0], head[1], entry_load16(head + 2), reader->request};
    *number = entry_load32(head + 4);
    *rest = (struct iovec){record + len, left - len};
    return true;
}

/* Locks and executes one operation. Returns the number of replies that it has added: 0 or 1. */
static unsigned run_operation(struct store_scripts *s, const struct operation *operation, struct reply_record *reply)
{
    const size_t begin = reply->len;
    lock(s, operation);
    const struct store_request *r = &operation->request;
    if (s->ended == NULL && r->command != NULL && (r->command->flags & COMMAND_DENYOOM) != 0 &&
        budget_exceeds(speculation_argument_bytes(r->argv, r->argc), s->speculation.effects_max)) {
        s->ended = s->speculation.no_memory; /* before it is copied */
    }
    if (s->ended == NULL) {
        operation_execute(s, operation, reply);
    }
    if (reply->failed) {
        speculation_fail(s, STORE_FAILURE_LATER);
    }
    const bool is_quiet = (operation->flags & OPERATION_QUIET) != 0 || s->ended != NULL;
    reply->len = is_quiet ? begin : reply->len;
    s->overlay.reads = false; /* the read has ended, so the pause below must not cancel it */
    (void)keyspace_should_continue(s->overlay.store, KEYSPACE_WORK_KEY);
    return !is_quiet;
}

static void check_growth(struct store_scripts *s)
{
    if (s->ended == NULL && s->host.admits_growth != NULL && !s->host.admits_growth(s->host.ctx)) {
        speculation_fail(s, STORE_FAILURE_BUSY);
    }
}

/* Runs the operations of one frame, and returns the number of replies. */
static size_t run_frame(struct store_scripts *s, struct iovec rest, struct store_batch *effects,
                        struct reply_record *reply)
{
    struct store_request_reader reader = {0};
    struct operation operation;
    unsigned number;
    size_t n = 0;
    while (rest.iov_len > 0 && s->ended == NULL) {
        if (!take(&rest, &reader, &operation, &number) || !operation_is_valid(&operation, s->speculation.level)) {
            speculation_fail(s, STORE_FAILURE_BROKEN);
            break;
        }
        if (number != s->state.request) {
            check_growth(s);
        }
        if (number != s->state.request && s->ended == NULL) {
            end_request(s, effects);
            s->state.request = number;
        }
        n += run_operation(s, &operation, reply);
    }
    check_growth(s);
    store_request_reader_fini(&reader);
    return n;
}

static void write_outcome(struct store_reply *to, enum store_failure_kind kind, unsigned request, unsigned detail)
{
    to->ops->integer(to, kind);
    to->ops->integer(to, request);
    to->ops->integer(to, detail);
}

/* Appends the failure to the replies, which end at offset `end`. Drops the replies if the record has overflowed. */
static void write_failure(struct store_scripts *s, struct reply_record *reply, size_t end)
{
    const char *error = s->ended;
    const unsigned full = error != NULL ? store_full_database_of(arg_of(error)) : STORE_DATABASES;
    speculation_fail(s, error == s->speculation.no_memory || full < STORE_DATABASES ? STORE_FAILURE_REFUSED
                        : error == speculation_reads_too_much                       ? STORE_FAILURE_LATER
                                                                                    : STORE_FAILURE_BROKEN);
    reply->len = end;
    if (reply->failed) {
        reply_record_clear(reply);
        reply->reply.ops->aggregate(&reply->reply, STORE_ARRAY, 4);
        reply->reply.ops->aggregate(&reply->reply, STORE_ARRAY, 0);
    }
    write_outcome(&reply->reply, s->failure.kind, s->failure.request,
                  s->failure.kind != STORE_FAILURE_REFUSED ? s->failure.slot
                  : full < STORE_DATABASES                 ? REPORT_FULL_DATABASE + full
                                                           : strncmp(error, "OOM", 3) == 0);
}

bool store_speculation_serve(struct store_scripts *s, struct iovec frame, bool is_last, struct store_batch *effects,
                             struct reply_record *reply)
{
    struct store_reply *to = &reply->reply;
    if (!s->state.serves) {
        s->state.serves = true;
        s->served_checksum = 0;
        s->locks = (struct slot_set){0};
    }
    if (!store_is_sharded(s->store)) {
        speculation_fail(s, STORE_FAILURE_BUSY);
    }
    to->ops->aggregate(to, STORE_ARRAY, 4);
    to->ops->open(to);
    const size_t n = run_frame(s, frame, effects, reply);
    to->ops->close(to, STORE_ARRAY, n);
    const size_t end = reply->len;
    write_outcome(to, STORE_FAILURE_NONE, s->state.request, s->effects.count > s->n_incidental);
    if (reply->failed) {
        speculation_fail(s, STORE_FAILURE_LATER);
    }
    if (is_last && s->ended == NULL) {
        end_request(s, effects);
    }
    if (s->ended != NULL) {
        write_failure(s, reply, end);
    }
    return s->ended == NULL;
}

const struct slot_set *store_speculation_locks(const struct store_scripts *s)
{
    return &s->locks;
}
