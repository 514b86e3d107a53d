#include "store/cross/exchange.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/refusable.h"
#include "store/budgets.h"
#include "store/entry/format.h"
#include "store/guards/guard.h"
#include "store/parts.h"
#include "store/script/engine.h"
#include "store/transcript.h"

#define REPLY_BYTES_MAX SCRIPT_MEMORY_MAX

void exchange_fini(struct exchange *x)
{
    for (uint64_t left = x->participants; left != 0; left &= left - 1) {
        free(x->frames[__builtin_ctzll(left)].data);
    }
    for (size_t i = 0; i < x->n_tickets; i++) {
        free(x->tickets[i].reply.iov_base);
    }
    for (size_t i = 0; i < x->n_gaps; i++) {
        free(x->gaps[i].split);
    }
    free(x->tickets);
    free(x->gaps);
    *x = (struct exchange){0};
}

/* Grows the array, and returns it. If memory is exhausted, aborts the request and returns the array unchanged. */
static void *reserve(struct store_scripts *s, void *array, size_t *capacity, size_t needed, size_t size)
{
    if (needed <= *capacity) {
        return array;
    }
    if (!array_resize((void *)&array, capacity, 2 * needed + 16, size)) {
        speculation_fail(s, STORE_FAILURE_LATER);
    }
    return array;
}

/* --- Sending ------------------------------------------------------------------------------------------------------ */

/* Stores the reply in its ticket, which takes ownership. A NULL base means that allocating the reply failed. */
static void answer(struct store_scripts *s, struct exchange_ticket *ticket, struct iovec reply)
{
    struct exchange *x = &s->cross.exchange;
    ticket->reply = reply;
    const bool fits = refusable_admits(x->reply_bytes, reply.iov_len);
    x->reply_bytes += reply.iov_len;
    if (s->ended == NULL && (reply.iov_base == NULL || !fits || x->reply_bytes > REPLY_BYTES_MAX)) {
        speculation_fail(s, STORE_FAILURE_LATER);
    }
}

static void run_here(struct store_scripts *s, const struct operation *operation)
{
    struct exchange *x = &s->cross.exchange;
    struct reply_record reply;
    reply_record_init(&reply);
    reply.max = REPLY_BYTES_MAX;
    operation_execute(s, operation, &reply);
    if (reply.failed) {
        speculation_fail(s, STORE_FAILURE_LATER);
    }
    if ((operation->flags & OPERATION_QUIET) == 0) {
        answer(s, &x->tickets[x->n_tickets - 1], (struct iovec){reply.data, reply.len});
    } else {
        reply_record_fini(&reply);
    }
}

static bool may_write(const struct operation *operation)
{
    const struct store_request *r = &operation->request;
    return operation->kind == OPERATION_TEXTS ||
           (operation->kind == OPERATION_RUN && !guard_changes_nothing(r->command, r->argv, r->argc));
}

static void answer_from_transcript(struct store_scripts *s, unsigned shard, const struct operation *operation,
                                   struct iovec bytes)
{
    struct exchange *x = &s->cross.exchange;
    struct reply_record reply;
    reply_record_init(&reply);
    const bool is_true = transcript_reply(s, shard, operation, bytes, &reply);
    if ((operation->flags & OPERATION_QUIET) == 0) {
        x->tickets[x->n_tickets - 1].is_guess = !is_true;
        answer(s, &x->tickets[x->n_tickets - 1], (struct iovec){reply.data, reply.len});
    }
}

static void add_to_frame(struct store_scripts *s, unsigned shard, const struct operation *operation)
{
    struct exchange *x = &s->cross.exchange;
    const size_t bytes = store_request_bytes(&operation->request);
    const size_t len = x->frames[shard].len + OPERATION_HEADER_BYTES + bytes;
    if (bytes == 0 || len > STORE_WHOLE_BYTES_MAX) {
        speculation_fail(s, STORE_FAILURE_LATER);
        return;
    }
    x->participants |= UINT64_C(1) << shard;
    x->is_spread = true;
    s->state.writes = s->state.writes || may_write(operation);
    x->frames[shard].data = reserve(s, x->frames[shard].data, &x->frames[shard].capacity, len, 1);
    if (s->ended != NULL) {
        return;
    }
    uint8_t *at = x->frames[shard].data + x->frames[shard].len;
    at = entry_store32(at, operation->kind | operation->flags << 8 | operation->operand << 16);
    store_request_write(entry_store32(at, s->state.request), &operation->request, bytes);
    const struct iovec added = {x->frames[shard].data + x->frames[shard].len, len - x->frames[shard].len};
    x->frames[shard].len = len;
    if (x->host.transcript != NULL) {
        answer_from_transcript(s, shard, operation, added);
    } else if (len > store_budgets()->frame_bytes) {
        (void)exchange_flush(s, false);
    }
}

void exchange_send(struct store_scripts *s, unsigned shard, const struct operation *operation)
{
    struct exchange *x = &s->cross.exchange;
    assert(shard < STORE_SHARDS_MAX);
    x->tickets = reserve(s, x->tickets, &x->tickets_capacity, x->n_tickets + 1, sizeof *x->tickets);
    if (s->ended != NULL) {
        return;
    }
    if ((operation->flags & OPERATION_QUIET) == 0) {
        x->tickets[x->n_tickets++] = (struct exchange_ticket){.shard = shard};
    }
    if (shard == store_shard(s->store)) {
        run_here(s, operation);
    } else {
        add_to_frame(s, shard, operation);
    }
}

/* --- Receiving ---------------------------------------------------------------------------------------------------- */

static bool read_number(struct reply_reader *reader, unsigned max, unsigned *number)
{
    struct reply_element element;
    reply_next(reader, &element);
    *number = (unsigned)element.integer;
    return element.kind == REPLY_INTEGER && element.integer >= 0 && element.integer <= max;
}

bool exchange_read_report(struct iovec bytes, struct exchange_report *report)
{
    struct reply_reader reader;
    struct reply_element element;
    if (!reply_check(bytes.iov_base, bytes.iov_len)) {
        return false;
    }
    reply_reader_init(&reader, bytes.iov_base, bytes.iov_len);
    reply_next(&reader, &element);
    if (element.kind != REPLY_ARRAY || element.n != 4) {
        return false;
    }
    report->replies = reader;
    reply_next(&report->replies, &element);
    report->n = element.n;
    reply_skip(&reader);
    return element.kind == REPLY_ARRAY && read_number(&reader, STORE_FAILURE_BROKEN, &report->kind) &&
           read_number(&reader, UINT32_MAX, &report->request) && read_number(&reader, STORE_NO_SLOT, &report->detail) &&
           report->kind != STORE_FAILURE_FOREIGN;
}

/* Stores a shard's replies in its tickets. Returns false unless there is exactly one for each open ticket. */
static bool take_replies(struct store_scripts *s, unsigned shard, struct exchange_report *report)
{
    struct exchange *x = &s->cross.exchange;
    for (size_t i = x->n_answered; i < x->n_tickets; i++) {
        if (x->tickets[i].shard != shard) {
            continue;
        }
        if (report->n-- == 0) {
            return false;
        }
        const uint8_t *from = report->replies.at;
        reply_skip(&report->replies);
        const size_t len = (size_t)(report->replies.at - from);
        void *copy = s->ended == NULL ? refusable_malloc(len) : NULL;
        answer(s, &x->tickets[i], (struct iovec){copy != NULL ? memcpy(copy, from, len) : NULL, len});
    }
    return report->n == 0;
}

static void fail_as_reported(struct store_scripts *s, unsigned shard, struct exchange_report r)
{
    const struct exchange *x = &s->cross.exchange;
    const unsigned full = r.detail - REPORT_FULL_DATABASE;
    const char *error = full < STORE_DATABASES ? store_full_database_error(full, false)
                        : r.detail != 0        ? x->host.no_memory
                                               : x->host.no_space;
    speculation_fail_with(s, &(struct store_failure){.kind = (enum store_failure_kind)r.kind,
                                                     .request = r.request,
                                                     .slot = r.kind == STORE_FAILURE_BUSY ? r.detail : STORE_NO_SLOT,
                                                     .shard = shard,
                                                     .error = r.kind == STORE_FAILURE_REFUSED ? error : NULL});
}

static void take_report(struct store_scripts *s, const struct store_frame *frame)
{
    struct exchange *x = &s->cross.exchange;
    struct exchange_report r;
    if (!exchange_read_report(frame->reply, &r) || r.request > s->state.request ||
        (r.kind == STORE_FAILURE_NONE && !take_replies(s, frame->shard, &r))) {
        r = (struct exchange_report){.kind = STORE_FAILURE_BROKEN, .request = s->state.request};
    }
    if (r.kind == STORE_FAILURE_NONE) {
        x->has_effects = x->has_effects || (r.request == s->state.request && r.detail != 0);
    } else {
        fail_as_reported(s, frame->shard, r);
    }
}

void exchange_take_failure(struct store_scripts *s, unsigned shard, struct iovec report)
{
    struct exchange_report r;
    /* A participant whose replies overflow drops those of the earlier requests too, so these can't be run here. */
    if (!exchange_read_report(report, &r) || (r.request > s->state.request && r.kind != STORE_FAILURE_LATER)) {
        r = (struct exchange_report){.kind = STORE_FAILURE_BROKEN, .request = s->state.request};
    }
    if (r.kind != STORE_FAILURE_NONE) {
        fail_as_reported(s, shard, r);
    }
}

/* Sends each participating shard its frame. Empty frames are sent only if `to_all`. */
static bool send_frames(struct store_scripts *s, bool to_all, bool is_last)
{
    struct exchange *x = &s->cross.exchange;
    struct store_frame frames[STORE_SHARDS_MAX];
    unsigned n = 0;
    if (s->ended != NULL) {
        return false;
    }
    for (uint64_t left = x->participants; left != 0; left &= left - 1) {
        const unsigned shard = (unsigned)__builtin_ctzll(left);
        if (to_all || x->frames[shard].len > 0) {
            frames[n++] =
                (struct store_frame){.shard = shard, .request = {x->frames[shard].data, x->frames[shard].len}};
            x->frames[shard].len = 0;
        }
    }
    if (n > 0 && !x->host.exchange(x->host.ctx, frames, n, is_last)) {
        speculation_fail(s, STORE_FAILURE_BROKEN);
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        take_report(s, &frames[i]);
    }
    x->n_answered = x->n_tickets;
    if (n > 0 && !is_last) {
        interpreter_poll_host(s); /* a script that mostly waits is rarely polled by the interpreter's hook */
    }
    return s->ended == NULL;
}

bool exchange_flush(struct store_scripts *s, bool is_last)
{
    return s->cross.exchange.host.transcript != NULL ? exchange_wait(s) : send_frames(s, is_last, is_last);
}

bool store_speculation_invite(struct store_scripts *s, uint64_t shards)
{
    assert(s->state.n_requests == 0);
    s->cross.exchange.participants = shards;
    return send_frames(s, true, false);
}

bool exchange_wait(struct store_scripts *s)
{
    struct exchange *x = &s->cross.exchange;
    while (x->n_answered < x->n_tickets && x->tickets[x->n_answered].reply.iov_base != NULL) {
        if (x->tickets[x->n_answered++].is_guess) {
            x->host.transcript->has_guessed = true;
        }
    }
    return x->n_answered < x->n_tickets ? send_frames(s, false, false) : s->ended == NULL;
}

struct reply_reader exchange_reply(const struct store_scripts *s, size_t ticket)
{
    const struct exchange *x = &s->cross.exchange;
    assert(ticket < x->n_answered);
    return (struct reply_reader){x->tickets[ticket].reply.iov_base, x->tickets[ticket].reply.iov_len};
}

struct reply_element exchange_first(const struct store_scripts *s, size_t ticket)
{
    struct reply_reader reader = exchange_reply(s, ticket);
    struct reply_element element;
    reply_next(&reader, &element);
    return element;
}

void exchange_play(const struct store_scripts *s, size_t ticket, struct store_reply *to)
{
    struct reply_reader reader = exchange_reply(s, ticket);
    reply_play(&reader, to);
}

void exchange_release(struct store_scripts *s, size_t first)
{
    struct exchange *x = &s->cross.exchange;
    while (x->n_tickets > first) {
        const struct iovec reply = x->tickets[--x->n_tickets].reply;
        assert(reply.iov_base != NULL || s->ended != NULL);
        x->reply_bytes -= reply.iov_len;
        free(reply.iov_base);
    }
    x->n_answered = x->n_answered < x->n_tickets ? x->n_answered : x->n_tickets;
}

bool exchange_checks_pass(struct store_scripts *s, size_t first, struct store_reply *to)
{
    const struct exchange *x = &s->cross.exchange;
    bool passes = x->n_tickets == first ? s->ended == NULL : exchange_wait(s);
    for (size_t i = first; passes && i < x->n_tickets; i++) {
        struct reply_reader reader = exchange_reply(s, i);
        struct reply_element element;
        reply_next(&reader, &element);
        passes = element.kind == REPLY_ARRAY && element.n == 0;
        if (element.kind != REPLY_ARRAY) {
            speculation_fail(s, STORE_FAILURE_BROKEN);
        } else if (!passes) {
            reply_play(&reader, to);
        }
    }
    exchange_release(s, first);
    return passes;
}

/* --- Gaps --------------------------------------------------------------------------------------------------------- */

void exchange_defer(struct store_scripts *s, const struct reply_record *replies, size_t ticket,
                    struct store_split *split)
{
    struct exchange *x = &s->cross.exchange;
    x->gaps = reserve(s, x->gaps, &x->gaps_capacity, x->n_gaps + 1, sizeof *x->gaps);
    if (s->ended == NULL) {
        x->gaps[x->n_gaps++] = (struct exchange_gap){replies->len, ticket, split};
    } else {
        free(split);
    }
}

static void fill_gap(struct store_scripts *s, const struct exchange_gap *gap, struct store_reply *to)
{
    if (gap->split == NULL) {
        exchange_play(s, gap->ticket, to);
        return;
    }
    struct reply_reader *replies = malloc(gap->split->n_parts * sizeof *replies);
    if (replies == NULL) {
        speculation_fail(s, STORE_FAILURE_LATER);
        return;
    }
    bool has_guess = false;
    for (unsigned i = 0; i < gap->split->n_parts; i++) {
        replies[i] = exchange_reply(s, gap->ticket + i);
        has_guess = has_guess || s->cross.exchange.tickets[gap->ticket + i].is_guess;
    }
    const bool fits = store_split_merge(gap->split, replies, to);
    if (!fits && has_guess) {
        to->ops->null(to);
    } else if (!fits) {
        speculation_fail(s, STORE_FAILURE_BROKEN);
    }
    free(replies);
}

void exchange_fill(struct store_scripts *s, size_t first, struct reply_record *replies)
{
    struct exchange *x = &s->cross.exchange;
    if (first == x->n_gaps || !exchange_wait(s)) {
        return;
    }
    const size_t begin = x->gaps[first].at, end = replies->len;
    uint8_t *tail = refusable_malloc(end - begin + 1);
    if (tail == NULL) {
        speculation_fail(s, STORE_FAILURE_LATER);
        return;
    }
    if (end > begin) {
        memcpy(tail, replies->data + begin, end - begin);
    }
    replies->len = begin;
    for (size_t i = first; i < x->n_gaps; i++) {
        const size_t from = x->gaps[i].at, to = i + 1 < x->n_gaps ? x->gaps[i + 1].at : end;
        fill_gap(s, &x->gaps[i], &replies->reply);
        replies->reply.ops->bulk_chunk(&replies->reply, tail + from - begin, to - from); /* appends them as they are */
        free(x->gaps[i].split);
    }
    free(tail);
    exchange_release(s, x->gaps[first].ticket);
    x->n_gaps = first;
}
