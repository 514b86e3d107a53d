#include "store/transcript.h"

#include <stdlib.h>

#include "base/refusable.h"
#include "store/command.h"
#include "store/commands/ledger/send.h"
#include "store/entry/format.h"
#include "store/plant.h"
#include "store/prepared.h"
#include "store/speculation/speculation.h"

static void forget_frames(struct store_transcript *t)
{
    for (struct store_transcript_part *part = t->parts; part < t->parts + STORE_SHARDS_MAX; part++) {
        if (part->frame.iov_base != NULL || part->differs) {
            free(part->frame.iov_base);
            free(part->reply.iov_base);
            *part = (struct store_transcript_part){.differs = false};
        }
    }
}

void store_transcript_clear(struct store_transcript *t)
{
    forget_frames(t);
    t->checks_first = false;
}

bool store_transcript_add_reply(struct store_transcript *t, unsigned shard, struct iovec reply)
{
    struct store_transcript_part *part = &t->parts[shard];
    const bool is_due = part->frame.iov_base != NULL && part->reply.iov_base == NULL;
    void *copy = is_due ? refusable_malloc(reply.iov_len + 1) : NULL;

    if (copy != NULL) {
        part->reply = (struct iovec){memcpy(copy, reply.iov_base, reply.iov_len), reply.iov_len};
    }
    return copy != NULL;
}

/* --- A pass ------------------------------------------------------------------------------------------------------- */

void transcript_begin(struct store_scripts *s)
{
    struct store_transcript *t = s->cross.exchange.host.transcript;
    struct exchange_report report;

    t->has_guessed = t->differs = false;
    t->engine_checks_first = s->cross.checks_first;
    s->cross.checks_first = t->checks_first;
    for (struct store_transcript_part *part = t->parts; part < t->parts + STORE_SHARDS_MAX; part++) {
        const bool has_replies = part->reply.iov_base != NULL && exchange_read_report(part->reply, &report);
        part->matched = 0;
        part->differs = false;
        part->n_found = has_replies ? report.n : 0;
        part->found = has_replies ? report.replies : part->found;
    }
}

/* Takes the next reply. The result is empty if the participant failed before that reply. */
static struct iovec take_reply(struct store_transcript_part *part)
{
    const uint8_t *from = part->found.at;

    if (part->n_found == 0) {
        return (struct iovec){0};
    }
    part->n_found--;
    reply_skip(&part->found);
    return (struct iovec){(void *)(uintptr_t)from, (size_t)(part->found.at - from)};
}

/* Returns the reply to the same operation of the same request in the transcript, if there is one. */
static struct iovec find_reply(struct store_transcript_part *part, struct iovec operation)
{
    const uint32_t request = entry_load32((const uint8_t *)operation.iov_base + 4);
    struct store_transcript_part rest = *part;

    while (rest.matched < rest.frame.iov_len) {
        const uint8_t *at = (const uint8_t *)rest.frame.iov_base + rest.matched;
        const size_t len = OPERATION_HEADER_BYTES + record_header_load(at + OPERATION_HEADER_BYTES).bytes;
        const bool is_same = len == operation.iov_len && memcmp(at, operation.iov_base, len) == 0;
        if (entry_load32(at + 4) > request) {
            break;
        }
        const struct iovec reply = (at[1] & OPERATION_QUIET) == 0 ? take_reply(&rest) : (struct iovec){0};
        rest.matched += len;
        rest.differs = rest.differs || !is_same;
        if (is_same || entry_load32(at + 4) < request) {
            *part = rest;
        }
        if (is_same) {
            return reply;
        }
    }
    part->differs = true;
    return (struct iovec){0};
}

static void guess(const struct operation *operation, struct store_reply *to)
{
    if (operation->kind == OPERATION_DRY_RUN && (operation->request.command->flags & COMMAND_LEDGER) != 0) {
        to->ops->integer(to, SEND_PAYS | SEND_GUESSED);
    } else if (operation->kind >= OPERATION_WATCH) {
        to->ops->aggregate(to, STORE_ARRAY, 0);
    } else if (operation->kind == OPERATION_FETCH) {
        to->ops->null(to);
    } else {
        to->ops->status(to, operation->kind == OPERATION_PROBE ? "none" : "OK");
    }
}

bool transcript_reply(struct store_scripts *s, unsigned shard, const struct operation *operation, struct iovec bytes,
                      struct reply_record *to)
{
    struct store_transcript_part *part = &s->cross.exchange.host.transcript->parts[shard];
    const struct iovec found = find_reply(part, bytes);

    s->cross.exchange.host.transcript->differs |= part->differs;
    if ((operation->flags & OPERATION_QUIET) != 0) {
        return true;
    }
    if (found.iov_len > 0) {
        to->reply.ops->bulk_chunk(&to->reply, found.iov_base, found.iov_len); /* appends the recorded bytes unchanged */
    } else {
        guess(operation, &to->reply);
    }
    if (found.iov_len == 0 && !part->differs) {
        exchange_take_failure(s, shard, part->reply);
        if (s->failure.kind == STORE_FAILURE_NONE) {
            speculation_fail(s, STORE_FAILURE_BROKEN); /* a report that names no failure is missing a reply */
        }
    }
    return !part->differs;
}

static bool agrees(const struct store_transcript *t)
{
    bool agrees = true;

    for (const struct store_transcript_part *part = t->parts; part < t->parts + STORE_SHARDS_MAX && agrees; part++) {
        agrees = !part->differs && part->matched == part->frame.iov_len;
    }
    return agrees;
}

static void take_frames(struct store_transcript *t, struct exchange *x)
{
    forget_frames(t);
    for (uint64_t left = x->participants; left != 0; left &= left - 1) {
        const unsigned shard = (unsigned)__builtin_ctzll(left);
        t->parts[shard].frame = (struct iovec){x->frames[shard].data, x->frames[shard].len};
        x->frames[shard].data = NULL;
    }
}

enum store_transcript_result store_speculation_conclude(struct store_scripts *s, struct reply_record *replies)
{
    struct store_transcript *t = s->cross.exchange.host.transcript;
    const bool has_failed = s->failure.kind != STORE_FAILURE_NONE;
    const bool differs = has_failed ? t->has_guessed : !agrees(t) && !STORE_PLANT(STORE_PLANT_GUESS_UNCHECKED);

    if (differs) {
        take_frames(t, &s->cross.exchange);
        s->cross.checks_first = t->engine_checks_first;
        return STORE_TRANSCRIPT_DIFFERS;
    }
    for (unsigned shard = 0; shard < STORE_SHARDS_MAX && !has_failed; shard++) {
        if (t->parts[shard].frame.iov_len > 0) {
            exchange_take_failure(s, shard, t->parts[shard].reply);
        }
    }
    const bool is_complete = store_speculation_finish(s, replies);
    t->checks_first = s->cross.checks_first;
    s->cross.checks_first = t->engine_checks_first;
    if (!is_complete) {
        forget_frames(t);
    }
    return is_complete ? STORE_TRANSCRIPT_AGREES : STORE_TRANSCRIPT_FAILS;
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void count_cb(void *ctx, struct iovec key, unsigned use)
{
    (void)key;
    (void)use;
    ++*(unsigned *)ctx;
}

static enum store_shots shots_of(struct store_request one)
{
    const struct store_command *command =
        one.command != NULL ? store_command_guarded(one.command, &one.argv, &one.argc) : NULL;
    unsigned n_keys = 0;

    if (command == NULL || command->cross == CROSS_SPLIT || (command->flags & COMMAND_LEDGER) != 0) {
        return STORE_SHOTS_ONE;
    }
    if (!store_command_keys(command, one.argv, one.argc, count_cb, &n_keys)) {
        return STORE_SHOTS_UNKNOWN;
    }
    return n_keys <= 1 || command->cross == CROSS_CHECK_FIRST ? STORE_SHOTS_ONE : STORE_SHOTS_SEVERAL;
}

enum store_shots store_request_shots(const struct store_request *request)
{
    enum store_shots most = store_request_has_script(request) || store_request_meets_any_lock(request)
                                ? STORE_SHOTS_UNKNOWN
                                : STORE_SHOTS_ONE;

    for (unsigned i = 0; i < store_request_count(request) && most != STORE_SHOTS_UNKNOWN; i++) {
        const enum store_shots shots = shots_of(store_request_at(request, i));
        most = shots > most ? shots : most;
    }
    return most;
}
