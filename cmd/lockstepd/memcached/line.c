#include "cmd/lockstepd/memcached/line.h"

#include <assert.h>
#include <stdio.h>

#define REPLY_BYTES_MAX 128u

struct iovec line_take_word(struct iovec *rest)
{
    char *at = rest->iov_base, *const end = at + rest->iov_len;

    while (at < end && *at == ' ') {
        at++;
    }
    char *const blank = memchr(at, ' ', (size_t)(end - at)), *const after = blank != NULL ? blank : end;
    *rest = (struct iovec){after, (size_t)(end - after)};
    return (struct iovec){at, (size_t)(after - at)};
}

void line_split(struct line *line, unsigned n_max)
{
    struct iovec rest = {line->text.iov_base,
                         line->text.iov_len < LINE_BYTES_MAX ? line->text.iov_len : LINE_BYTES_MAX};

    line->n_words = 0;
    while (line->n_words < n_max && (line->words[line->n_words] = line_take_word(&rest)).iov_len > 0) {
        line->n_words++;
    }
}

bool line_word_is(struct iovec word, const char *text)
{
    return word.iov_len == strlen(text) && memcmp(word.iov_base, text, word.iov_len) == 0;
}

static bool begins_with(struct iovec word, char c)
{
    return word.iov_len > 0 && *(const char *)word.iov_base == c;
}

bool line_parse_number(struct iovec word, uint64_t max, uint64_t *number)
{
    return arg_digits(bytes_after(word, begins_with(word, '+') ? 1 : 0), number) && *number <= max;
}

bool line_parse_time(struct iovec word, int64_t *time)
{
    const bool is_negative = begins_with(word, '-');
    uint64_t magnitude = 0;
    const bool is_valid =
        is_negative ? arg_digits(bytes_after(word, 1), &magnitude) : line_parse_number(word, UINT32_MAX, &magnitude);

    *time = is_negative && magnitude > 0 ? -1 : (int64_t)magnitude;
    return is_valid;
}

bool line_parse_length(struct iovec word, uint64_t *len)
{
    return line_parse_number(word, INT32_MAX - 2, len);
}

void line_reply(const struct line *line, const char *text)
{
    char reply[REPLY_BYTES_MAX];

    if (!line->is_quiet) {
        const size_t len = (size_t)snprintf(reply, sizeof reply, "%s\r\n", text);
        assert(len < sizeof reply);
        translator_say(line->t, (struct iovec){reply, len});
    }
}

void line_refuse(const struct line *line, const char *error, uint64_t len)
{
    line_reply(line, error);
    line->t->skip_bytes = len + 2;
}

bool line_take_data(struct line *line, uint64_t len, struct iovec *data)
{
    if (line->after.iov_len < len + 2) {
        line->is_unfinished = line->needs_input = true;
        return false;
    }
    line->data_bytes = len + 2;
    *data = (struct iovec){line->after.iov_base, len};
    if (memcmp((const char *)data->iov_base + len, "\r\n", 2) != 0) {
        line_reply(line, ERROR_CHUNK);
        return false;
    }
    return true;
}

void line_store(struct line *line, struct request *request, uint64_t len, struct pending *pending, struct iovec context)
{
    if (!command_is_too_large(line->t, request, len)) {
        if (line_take_data(line, len, &request->value)) {
            (void)command_submit(line->t, request, pending, context);
        }
    } else if (command_refuse_large(line->t, request, pending)) {
        line->t->skip_bytes = len + 2;
    } else {
        line_refuse(line, ERROR_TOO_LARGE, len);
    }
}
