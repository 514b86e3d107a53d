/* The bytes in a tunnel of forwarded requests, read as messages, as replies, and as the reply to a fence. The first
 * byte of the input chooses the size of the pieces in which the rest arrives, which must make no difference. */
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/executor/remote/in_doubt.h"
#include "cmd/lockstepd/router/legacy.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool condition)
{
    if (!condition) {
        abort();
    }
}

/* Words that were accepted must give the same bytes again. */
static void read_words(struct iovec body, unsigned n)
{
    check(n <= body.iov_len / sizeof(uint32_t)); /* or a few bytes would make the receiver allocate much */
    struct iovec *words = malloc(n * sizeof *words);
    uint8_t *again = malloc(body.iov_len);

    check(words != NULL && again != NULL);
    if (forward_args_read(body, words, n)) {
        check(forward_args_bytes(words, n) == body.iov_len);
        forward_args_write(again, words, n);
        check(memcmp(again, body.iov_base, body.iov_len) == 0);
    }
    free(again);
    free(words);
}

static void read_messages(uint8_t *at, size_t size)
{
    struct forward_head head, cut;

    while (forward_head_read((struct iovec){at, size}, &head) == FORWARD_WHOLE) {
        const size_t len = forward_head_bytes(&head) + head.len;
        check(len <= size);
        check(head.kind > 0 && head.kind < FORWARD_KINDS);
        check(forward_head_read((struct iovec){at, len - 1}, &cut) == FORWARD_PARTIAL);
        if (head.n_words > 0) {
            read_words((struct iovec){at + forward_head_bytes(&head), head.len}, head.n_words);
        }
        at += len;
        size -= len;
    }
}

static void read_replies(uint8_t *at, size_t size)
{
    struct forward_reply reply;
    size_t len;

    while (forward_reply_read((struct iovec){at, size}, &reply, &len) == FORWARD_WHOLE) {
        struct resp_buffer again = {0};
        forward_reply_write(&again, &reply);
        check(len <= size && again.len == len && memcmp(again.data, at, len) == 0);
        check(reply.kind != FORWARD_PHASES || reply.resp.iov_len == sizeof(struct forward_phases) ||
              reply.resp.iov_len == FORWARD_PHASES_SHORT_BYTES);
        resp_buffer_fini(&again);
        at += len;
        size -= len;
    }
}

/* A digest of the lengths of all replies, and of what follows them. */
static uint64_t split_replies(uint8_t *bytes, size_t size, size_t piece)
{
    struct forward_reply reply;
    struct resp_scan reader = {0};
    size_t begin = 0, end = 0;
    uint64_t digest = 1;

    for (;;) {
        size_t len = 0;
        const enum forward_parsed parsed =
            legacy_reply_read(&reader, (struct iovec){bytes + begin, end - begin}, &reply, &len);
        if (parsed == FORWARD_WHOLE) {
            check(len > 0 && len <= end - begin);
            digest = digest * 1000003 + len;
            begin += len;
        } else if (parsed == FORWARD_MALFORMED || end == size) {
            return digest * 3 + parsed;
        } else {
            end += piece < size - end ? piece : size - end;
        }
    }
}

/* A digest of the replies as the stream scanner finds them, in chunks of `chunk` bytes. */
static uint64_t stream_replies(const uint8_t *bytes, size_t size, size_t chunk)
{
    enum resp_scan_result result = RESP_SCAN_MORE;
    struct resp_scan_stream stream;
    uint64_t digest = 1;

    resp_scan_init(&stream);
    for (size_t at = 0; at < size && result != RESP_SCAN_BAD;) {
        const size_t len = chunk < size - at ? chunk : size - at;
        const size_t taken = resp_scan_feed(&stream, (const char *)bytes + at, len, &result);
        check(taken > 0 && taken <= len);
        at += taken;
        digest = result == RESP_SCAN_DONE ? digest * 1000003 + at : digest;
    }
    return digest;
}

static void read_report(uint8_t *bytes, size_t size)
{
    struct in_doubt_report report;
    struct iovec reply;

    if (!in_doubt_report_read(&report, (struct iovec){bytes, size})) {
        return;
    }
    for (uint64_t number = 1; number < 16; number++) {
        if (in_doubt_report_find(&report, number, &reply) && reply.iov_len > 0) {
            check((uint8_t *)reply.iov_base + reply.iov_len <= bytes + size);
            check(reply_check(reply.iov_base, reply.iov_len));
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) {
        return 0;
    }
    uint8_t *bytes = malloc(--size);
    check(bytes != NULL);
    memcpy(bytes, data + 1, size);
    read_messages(bytes, size);
    read_replies(bytes, size);
    read_report(bytes, size);
    check(split_replies(bytes, size, size) == split_replies(bytes, size, 1u + data[0]));
    check(size > RESP_SCAN_TEXT_MAX || stream_replies(bytes, size, 3) == stream_replies(bytes, size, size));
    (void)stream_replies(bytes, size, 100); /* long lines are truncated, so the digest may differ */
    free(bytes);
    return 0;
}
