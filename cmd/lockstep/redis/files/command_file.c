#include "cmd/lockstep/redis/files/command_file.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"

#define READ_BYTES ((size_t)256 * 1024)
#define DIGITS_MAX 10u

/* Parses a line such as "*3\r\n", and moves `*at` past it. */
static enum command_file_next take_count(char **at, const char *end, char mark, uint64_t *count)
{
    char *digit = *at + 1;
    if (*at == end) {
        return COMMAND_FILE_END;
    }
    for (*count = 0; digit < end && *digit >= '0' && *digit <= '9' && digit <= *at + DIGITS_MAX; digit++) {
        *count = *count * 10 + (uint64_t)(*digit - '0');
    }
    if (**at == mark && end - digit < 2) {
        return COMMAND_FILE_END;
    }
    if (**at != mark || digit == *at + 1 || memcmp(digit, "\r\n", 2) != 0) {
        return COMMAND_FILE_MALFORMED;
    }
    *at = digit + 2;
    return COMMAND_FILE_COMMAND;
}

static enum command_file_next take_argument(struct command_file *file, char **at, const char *end)
{
    uint64_t len;
    const enum command_file_next next = take_count(at, end, '$', &len);
    if (next != COMMAND_FILE_COMMAND || (uint64_t)(end - *at) < len + 2) {
        return next != COMMAND_FILE_COMMAND ? next : COMMAND_FILE_END;
    }
    if (memcmp(*at + len, "\r\n", 2) != 0) {
        return COMMAND_FILE_MALFORMED;
    }
    if (file->argc + 1 >= file->argv_capacity &&
        !ARRAY_RESIZE(file->argv, file->argv_capacity, 2 * file->argv_capacity + 16)) {
        return COMMAND_FILE_FAILED;
    }
    file->argv[file->argc++] = (struct iovec){.iov_base = *at, .iov_len = len};
    *at += len + 2;
    return COMMAND_FILE_COMMAND;
}

static void consume(struct command_file *file, const char *up_to)
{
    const size_t n = (size_t)(up_to - file->data) - file->begin;
    file->begin += n;
    file->at += n;
}

/* Parses the next command from the bytes that are already in memory. */
static enum command_file_next take_command(struct command_file *file)
{
    if (file->begin == file->len) {
        return COMMAND_FILE_END;
    }
    char *at = file->data + file->begin, *const end = file->data + file->len;
    while (at < end && (*at == '#' || *at == '\n')) {
        char *line_end = memchr(at, '\n', (size_t)(end - at));
        if (line_end == NULL) {
            return COMMAND_FILE_END;
        }
        at = line_end + 1;
        consume(file, at);
    }
    uint64_t argc = 0;
    enum command_file_next next = take_count(&at, end, '*', &argc);
    if (next == COMMAND_FILE_COMMAND && (argc == 0 || argc > INT32_MAX)) {
        return COMMAND_FILE_MALFORMED;
    }
    for (file->argc = 0; next == COMMAND_FILE_COMMAND && file->argc < argc;) {
        next = take_argument(file, &at, end);
    }
    if (next == COMMAND_FILE_COMMAND) {
        consume(file, at);
    }
    return next;
}

/* At least doubles what is in memory, so that a long command is parsed only a few times. */
static bool read_more(struct command_file *file, uint64_t end)
{
    const size_t kept = file->len - file->begin, wanted = kept + READ_BYTES;
    const uint64_t left = end - file->at - kept;
    if (kept > 0) {
        memmove(file->data, file->data + file->begin, kept);
    }
    file->begin = 0;
    file->len = kept;
    if (file->capacity < kept + wanted && !ARRAY_RESIZE(file->data, file->capacity, kept + wanted)) {
        return false;
    }
    const ssize_t n = pread(file->fd, file->data + kept, left < wanted ? left : wanted, (off_t)(file->at + kept));
    errno = n == 0 ? ENODATA : errno;
    file->len += n > 0 ? (size_t)n : 0;
    return n > 0;
}

enum command_file_next command_file_next(struct command_file *file, uint64_t end)
{
    enum command_file_next next;
    while ((next = take_command(file)) == COMMAND_FILE_END && file->at + (file->len - file->begin) < end) {
        if (!read_more(file, end)) {
            return COMMAND_FILE_FAILED;
        }
    }
    return next;
}

void command_file_fini(struct command_file *file)
{
    free(file->argv);
    free(file->data);
}
