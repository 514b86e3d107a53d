#include "net/scan/resp_scan.h"

#include <string.h>

#define AGGREGATE_MAX ((int64_t)UINT32_MAX)
#define ELEMENTS_MAX (UINT64_C(1) << 40)
#define BULK_MAX (INT64_C(1) << 40)

static inline bool number_parse(const char *text, size_t len, int64_t *number)
{
    bool negative = len > 0 && text[0] == '-';
    size_t i = negative || (len > 0 && text[0] == '+') ? 1 : 0;
    if (i == len) {
        return false;
    }
    int64_t value = 0;
    for (; i < len; i++) {
        int digit = text[i] - '0';
        if (digit < 0 || digit > 9 || __builtin_mul_overflow(value, 10, &value) ||
            __builtin_sub_overflow(value, digit, &value)) {
            return false; /* the value is built as a negative number, since INT64_MIN has no positive counterpart */
        }
    }
    if (!negative && value == INT64_MIN) {
        return false;
    }
    *number = negative ? value : -value;
    return true;
}

/* Records the outermost element for the caller. `len` includes the CR LF; `n` is the line's number, if it has one. */
static void outermost_keep(struct resp_scan_stream *stream, const char *line, size_t len, int64_t n)
{
    const char type = line[0];
    stream->has_outermost = true;
    stream->type = type;
    stream->is_null = type == '_' || (type != ':' && n < 0);
    if (type == ':') {
        stream->integer = n;
    } else if (type == '-') {
        const size_t kept = len - 3 < RESP_SCAN_TEXT_MAX - 1 ? len - 3 : RESP_SCAN_TEXT_MAX - 1;
        memcpy(stream->text, line + 1, kept);
        stream->text[kept] = '\0';
    } else if (type == '!') {
        memcpy(stream->text, "(a long error)", sizeof "(a long error)");
    }
}

/* Accounts for one line, which ends with LF. Returns false if it is not RESP. `stream` may be NULL. */
static inline __attribute__((always_inline)) bool scan_line(struct resp_scan *scan, const char *line, size_t len,
                                                            struct resp_scan_stream *stream)
{
    int64_t n = 0;
    if (len < 3 || line[len - 2] != '\r') {
        return false;
    }
    switch (line[0]) {
    case ':':
        if (stream != NULL && !number_parse(line + 1, len - 3, &n)) { /* only a stream reports the value */
            return false;
        }
        scan->elements_left--;
        break;
    case '+':
    case '-':
    case '_':
    case '#':
    case ',':
    case '(':
        scan->elements_left--;
        break;
    case '$':
    case '=':
    case '!':
        if (!number_parse(line + 1, len - 3, &n) || n < -1 || n > BULK_MAX) {
            return false;
        }
        scan->bulk_left = n >= 0 ? (uint64_t)n + 2 : 0;
        scan->elements_left -= n < 0;
        break;
    case '*':
    case '~':
    case '>':
    case '%':
    case '|':
        if (!number_parse(line + 1, len - 3, &n) || n < -1 || n > AGGREGATE_MAX || scan->elements_left > ELEMENTS_MAX) {
            return false;
        }
        scan->elements_left += n > 0 ? (uint64_t)n * (line[0] == '%' || line[0] == '|' ? 2 : 1) : 0;
        scan->elements_left -= line[0] != '|'; /* attributes precede an element, and are not one themselves */
        break;
    default:
        return false;
    }
    if (stream != NULL && !stream->has_outermost && line[0] != '|') {
        outermost_keep(stream, line, len, n);
    }
    return true;
}

/* Advances `scan->at` to the end of the reply, or of the input, or to the start of an incomplete line. */
static inline __attribute__((always_inline)) enum resp_scan_result
scan_reply(struct resp_scan *scan, const char *data, size_t len, struct resp_scan_stream *stream)
{
    while (scan->elements_left > 0) {
        const size_t left = len - scan->at;
        if (scan->bulk_left > left) {
            scan->bulk_left -= left;
            scan->at = len;
            return RESP_SCAN_MORE;
        }
        if (scan->bulk_left > 0) {
            scan->at += scan->bulk_left;
            scan->bulk_left = 0;
            scan->elements_left--;
            continue;
        }
        const char *end = left > 0 ? memchr(data + scan->at, '\n', left) : NULL;
        if (end == NULL) {
            return RESP_SCAN_MORE;
        }
        const char *line = data + scan->at;
        if (!scan_line(scan, line, (size_t)(end + 1 - line), stream)) {
            return RESP_SCAN_BAD;
        }
        scan->at = (size_t)(end + 1 - data);
    }
    return RESP_SCAN_DONE;
}

enum resp_scan_result resp_scan_find(struct resp_scan *scan, struct iovec input, size_t *len)
{
    struct resp_scan now = scan->elements_left > 0 ? *scan : (struct resp_scan){.elements_left = 1};
    const enum resp_scan_result result = scan_reply(&now, input.iov_base, input.iov_len, NULL);

    *scan = now;
    if (result == RESP_SCAN_DONE) {
        *len = now.at;
    }
    return result;
}

static struct iovec consume(struct iovec *input, size_t len)
{
    const struct iovec taken = {input->iov_base, len};

    *input = (struct iovec){(char *)input->iov_base + len, input->iov_len - len};
    return taken;
}

struct iovec resp_scan_take(struct iovec *input)
{
    struct resp_scan scan = {.elements_left = 1};
    const bool is_whole = scan_reply(&scan, input->iov_base, input->iov_len, NULL) == RESP_SCAN_DONE;

    return is_whole ? consume(input, scan.at) : (struct iovec){.iov_len = 0};
}

bool resp_scan_enter(struct iovec *input, uint64_t n)
{
    const char *line = input->iov_base, *end = input->iov_len > 0 ? memchr(line, '\n', input->iov_len) : NULL;
    struct resp_scan scan = {.elements_left = 1};

    if (end == NULL || !scan_line(&scan, line, (size_t)(end + 1 - line), NULL) || scan.elements_left != n ||
        scan.bulk_left > 0 || line[0] == '|') {
        return false;
    }
    (void)consume(input, (size_t)(end + 1 - line));
    return true;
}

void resp_scan_init(struct resp_scan_stream *stream)
{
    memset(stream, 0, sizeof *stream);
}

/* Appends to the incomplete line. Only a text line can be too long for the buffer, which then keeps the line's start
 * and its last 2 bytes. */
static void line_append(struct resp_scan_stream *stream, const char *data, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (stream->line_len == sizeof stream->line) {
            stream->line_len--;
            stream->line[stream->line_len - 1] = stream->line[stream->line_len];
        }
        stream->line[stream->line_len++] = data[i];
    }
}

size_t resp_scan_feed(struct resp_scan_stream *stream, const char *data, size_t len, enum resp_scan_result *result)
{
    struct resp_scan *scan = &stream->scan;
    const char *end = stream->line_len > 0 && len > 0 ? memchr(data, '\n', len) : NULL;

    if (scan->elements_left == 0) {
        scan->elements_left = 1;
        stream->has_outermost = false;
    }
    scan->at = end != NULL ? (size_t)(end + 1 - data) : 0;
    if (end != NULL) {
        line_append(stream, data, scan->at);
        if (!scan_line(scan, stream->line, stream->line_len, stream)) {
            *result = RESP_SCAN_BAD;
            return scan->at;
        }
        stream->line_len = 0;
    }
    *result = scan_reply(scan, data, len, stream);
    if (*result == RESP_SCAN_MORE && scan->at < len) {
        line_append(stream, data + scan->at, len - scan->at);
    }
    return *result == RESP_SCAN_DONE ? scan->at : len;
}
