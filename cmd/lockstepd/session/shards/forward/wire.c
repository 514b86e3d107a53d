#include "cmd/lockstepd/session/shards/forward/wire.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/executor/reads/read_mode.h"
#include "store/arg.h"
#include "store/store.h"

static_assert(sizeof(struct forward_head) == 72, "wire format");

size_t forward_words_bytes(const struct iovec *words, unsigned n)
{
    size_t bytes = 0;

    for (unsigned i = 0; i < n; i++) {
        bytes += sizeof(uint32_t) + words[i].iov_len;
    }
    return bytes;
}

void forward_words_write(uint8_t *to, const struct iovec *words, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const uint32_t len = (uint32_t)words[i].iov_len;
        memcpy(to, &len, sizeof len);
        if (len > 0) {
            memcpy(to + sizeof len, words[i].iov_base, len);
        }
        to += sizeof len + len;
    }
}

static bool has_valid_settings(const struct forward_head *head)
{
    return (head->proto == 2 || head->proto == 3) && head->database < STORE_DATABASES &&
           head->group <= head->last_group &&
           (head->read_mode == EXEC_LINEARIZABLE || head->read_mode == EXEC_SESSION || head->read_mode == EXEC_STALE);
}

enum forward_parsed forward_head_read(struct iovec input, struct forward_head *head)
{
    if (input.iov_len < sizeof *head) {
        return FORWARD_PARTIAL;
    }
    memcpy(head, input.iov_base, sizeof *head);
    const bool has_words = head->kind == FORWARD_OPEN || head->kind == FORWARD_COMMAND;
    if (head->kind == 0 || head->kind >= FORWARD_KINDS || head->len > FORWARD_MESSAGE_BYTES_MAX ||
        head->n_words > head->len / sizeof(uint32_t) || has_words != (head->n_words > 0) ||
        (head->kind >= FORWARD_COMMAND && !has_valid_settings(head))) {
        return FORWARD_MALFORMED;
    }
    return input.iov_len - sizeof *head >= head->len ? FORWARD_WHOLE : FORWARD_PARTIAL;
}

bool forward_words_read(struct iovec body, struct iovec *words, unsigned n)
{
    char *at = body.iov_base;
    size_t left = body.iov_len;

    for (unsigned i = 0; i < n; i++) {
        uint32_t len;
        if (left < sizeof len) {
            return false;
        }
        memcpy(&len, at, sizeof len);
        if (len > left - sizeof len) {
            return false;
        }
        words[i] = (struct iovec){at + sizeof len, len};
        at += sizeof len + len;
        left -= sizeof len + len;
    }
    return left == 0;
}

/* What follows the first line of an element: bytes, and further elements. False: the line is malformed. */
static bool read_line(struct iovec line, uint64_t *bytes, uint64_t *elements)
{
    char *text = line.iov_base;
    int64_t n = 0;

    *bytes = *elements = 0;
    if (line.iov_len < 3 || text[line.iov_len - 2] != '\r' || text[0] == '\0') {
        return false;
    }
    if (strchr("+-:,#_(", text[0]) != NULL) {
        return true;
    }
    if (!arg_integer((struct iovec){text + 1, line.iov_len - 3}, &n) || n < -1 || n > UINT32_MAX) {
        return false;
    }
    if (text[0] == '$' || text[0] == '=') {
        *bytes = n >= 0 ? (uint64_t)n + 2 : 0;
        return true;
    }
    *elements = n >= 0 ? (uint64_t)n * (text[0] == '%' ? 2 : 1) : 0;
    return strchr("*~>%", text[0]) != NULL;
}

enum forward_parsed reply_split(struct reply_splitter *s, struct iovec input, size_t *len)
{
    for (s->left = s->at == 0 ? 1 : s->left; s->left > 0;) {
        char *line = input.iov_len > s->at ? (char *)input.iov_base + s->at : NULL;
        const char *end = line != NULL ? memchr(line, '\n', input.iov_len - s->at) : NULL;
        uint64_t bytes, elements;
        if (end == NULL) {
            return FORWARD_PARTIAL;
        }
        const size_t line_len = (size_t)(end + 1 - line);
        if (!read_line((struct iovec){line, line_len}, &bytes, &elements)) {
            return FORWARD_MALFORMED;
        }
        if (bytes > input.iov_len - s->at - line_len) {
            return FORWARD_PARTIAL;
        }
        s->at += line_len + bytes;
        s->left += elements - 1;
    }
    *len = s->at;
    s->at = 0;
    return FORWARD_WHOLE;
}
