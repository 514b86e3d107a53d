#include "cmd/lockstepd/memcached/internal.h"

#include <assert.h>

/* An idle connection keeps a queue of this size. */
#define PENDING_KEPT_BYTES 4096u

void translator_init(struct translator *t, const struct translator_ops *ops, struct item_counts *counts)
{
    *t = (struct translator){.ops = ops, .counts = counts};
}

void translator_fini(struct translator *t)
{
    resp_buffer_fini(&t->pending);
}

size_t translator_memory(const struct translator *t)
{
    return t->pending.capacity;
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

struct iovec translator_guess_key(struct iovec input)
{
    const bool is_binary = input.iov_len > 0 && *(const uint8_t *)input.iov_base == BINARY_REQUEST_MAGIC;

    return is_binary ? binary_guess_key(input) : text_guess_key(input);
}

bool translator_decode(struct translator *t, struct iovec input, size_t *used)
{
    assert(input.iov_len > 0);
    *used = input.iov_len < t->skip_bytes ? input.iov_len : (size_t)t->skip_bytes;
    if (t->skip_bytes > 0) {
        t->skip_bytes -= *used;
        return true;
    }
    if (t->protocol == PROTOCOL_UNKNOWN) {
        t->protocol = *(const uint8_t *)input.iov_base == BINARY_REQUEST_MAGIC ? PROTOCOL_BINARY : PROTOCOL_TEXT;
    }
    return t->protocol == PROTOCOL_BINARY ? binary_decode(t, input, used) : text_decode(t, input, used);
}

/* Queues a pending reply. Returns false if memory is exhausted, and the connection then closes. */
static bool push(struct translator *t, struct pending pending, struct iovec context)
{
    char *to = resp_buffer_reserve(&t->pending, sizeof pending + context.iov_len);

    if (to == NULL) {
        t->ops->finish(t);
        return false;
    }
    assert(context.iov_len <= UINT16_MAX);
    pending.context_len = (uint16_t)context.iov_len;
    memcpy(to, &pending, sizeof pending);
    if (context.iov_len > 0) {
        memcpy(to + sizeof pending, context.iov_base, context.iov_len);
    }
    t->pending.len += sizeof pending + context.iov_len;
    t->n_writes += !pending.is_read;
    return true;
}

bool translator_submit(struct translator *t, const struct iovec *argv, unsigned argc, const struct pending *pending,
                       struct iovec context)
{
    return push(t, *pending, context) && t->ops->submit(t, argv, argc, t->n_writes == 0);
}

static void write_said(struct translator *t, const struct pending *p, struct iovec context, const struct answer *answer,
                       struct resp_buffer *out)
{
    (void)t;
    (void)p;
    (void)context;
    put(out, answer->text);
}

void translator_say(struct translator *t, struct iovec bytes)
{
    if (push(t, (struct pending){.write = write_said, .is_read = true}, (struct iovec){0})) {
        t->ops->echo(t, bytes);
    }
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* The functions that scan return the end of what they have read. They return NULL if the input is incomplete, or `at`
 * is NULL. */

/* Scans the number after the type byte. */
static char *scan_number(char *at, const char *end, int64_t *number)
{
    if (at == NULL || end - at < 4) {
        return NULL;
    }
    const bool is_negative = *++at == '-';
    uint64_t magnitude = 0;
    for (at += is_negative; at < end && *at != '\r'; at++) {
        magnitude = magnitude * 10 + (uint64_t)(*at - '0');
    }
    *number = (int64_t)(is_negative ? 0 - magnitude : magnitude);
    return end - at >= 2 ? at + 2 : NULL;
}

static char *scan_bulk(char *at, const char *end, struct iovec *text)
{
    int64_t len = 0;

    at = scan_number(at, end, &len);
    assert(at == NULL || len >= 0);
    *text = (struct iovec){at, (size_t)len};
    return at != NULL && end - at >= len + 2 ? at + len + 2 : NULL;
}

static char *scan_item(char *at, const char *end, struct answer *answer)
{
    int64_t n_fields, fields[ITEM_FIELD_VALUE] = {0};

    at = scan_number(at, end, &n_fields);
    assert(at == NULL || n_fields == ITEM_FIELDS);
    for (unsigned i = 0; i < ITEM_FIELD_VALUE; i++) {
        at = scan_number(at, end, &fields[i]);
    }
    answer->result = (enum item_result)fields[ITEM_FIELD_RESULT];
    answer->flags = (uint32_t)fields[ITEM_FIELD_FLAGS];
    answer->cas = (uint64_t)fields[ITEM_FIELD_CAS];
    answer->ttl_s = fields[ITEM_FIELD_TTL];
    answer->size = (uint64_t)fields[ITEM_FIELD_SIZE];
    return scan_bulk(at, end, &answer->text);
}

static enum failure failure_of(struct iovec error)
{
    static const char *const codes[FAILURE_OTHER] = {[FAILURE_NO_MEMORY] = "OOM ",
                                                     [FAILURE_NO_LOGIN] = "NOAUTH ",
                                                     [FAILURE_WRONG_LOGIN] = "WRONGPASS ",
                                                     [FAILURE_DENIED] = "NOPERM "};
    unsigned failure = FAILURE_NONE + 1;

    while (failure < FAILURE_OTHER && !arg_begins_with(error, arg_of(codes[failure]))) {
        failure++;
    }
    return (enum failure)failure;
}

static char *scan_answer(char *at, const char *end, struct answer *answer)
{
    int64_t result = 0;

    *answer = (struct answer){0};
    if (*at == '*' || *at == '$') {
        return *at == '*' ? scan_item(at, end, answer) : scan_bulk(at, end, &answer->text);
    }
    if (*at == ':') {
        at = scan_number(at, end, &result);
        answer->result = (enum item_result)result;
        return at;
    }
    char *const lf = memchr(at, '\n', (size_t)(end - at));
    if (lf == NULL) {
        return NULL;
    }
    answer->text = (struct iovec){at + 1, (size_t)(lf - at) - 2};
    answer->failure = *at == '-' ? failure_of(answer->text) : FAILURE_NONE;
    return lf + 1;
}

static void write_answer(struct translator *t, const struct answer *answer, struct resp_buffer *out)
{
    struct pending p = {0};

    assert(answer->result < ITEM_RESULTS);
    if (t->oldest < t->pending.len) {
        char *const at = t->pending.data + t->oldest;
        memcpy(&p, at, sizeof p);
        t->oldest += sizeof p + p.context_len;
        t->n_writes -= !p.is_read;
        t->counts->results[p.counted][answer->result] += answer->failure == FAILURE_NONE;
        p.write(t, &p, (struct iovec){at + sizeof p, p.context_len}, answer, out);
    } else if (t->protocol == PROTOCOL_BINARY) { /* the session reports why it closes the connection */
        binary_write_failure(&p, answer, out);
    } else {
        text_write_failure(answer, out);
    }
}

static void drop_answered(struct translator *t)
{
    const size_t left = t->pending.len - t->oldest;

    if (t->oldest == 0 || left > t->oldest) {
        return;
    }
    memmove(t->pending.data, t->pending.data + t->oldest, left);
    t->pending.len = left;
    t->oldest = 0;
    if (left == 0 && t->pending.capacity > PENDING_KEPT_BYTES) {
        resp_buffer_fini(&t->pending);
    }
}

bool translator_encode(struct translator *t, struct iovec resp, size_t *used, struct resp_buffer *out)
{
    char *at = resp.iov_base, *const end = at + resp.iov_len, *next;
    struct answer answer;

    for (; !t->is_broken && at < end && (next = scan_answer(at, end, &answer)) != NULL; at = next) {
        write_answer(t, &answer, out);
    }
    drop_answered(t);
    *used = t->is_broken ? resp.iov_len : (size_t)(at - (char *)resp.iov_base);
    return !t->is_broken;
}
