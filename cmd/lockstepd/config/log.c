#include "cmd/lockstepd/config/log.h"

#include "cmd/lockstepd/config/log_limit.h"
#include "cmd/lockstepd/util/io_thread.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define FILE_MODE 0640u
/* How long the caller waits for a line to be written. It waits longer for an error, after which the process may end at
 * once and lose the line. */
#define WAIT_MS 100u
#define LAST_WAIT_MS 1000u

struct log {
    char *path; /* NULL: stderr */
    int fd;
    int level;
    uint64_t node_id;
    struct log_limit limit;
};

static const struct log log_stderr = {.fd = STDERR_FILENO, .level = LOG_LEVEL_INFO};
static struct io_thread writer = IO_THREAD_INIT;

const char *log_level_name(int level)
{
    static const char *const names[] = {"error", "warning", "info", "debug"};
    if (level < LOG_LEVEL_ERROR || level > LOG_LEVEL_DEBUG) {
        return "debug";
    }
    return names[level];
}

struct log *log_new(const char *path, int level, uint64_t node_id)
{
    struct log *log = calloc(1, sizeof *log);
    if (log == NULL) {
        return NULL;
    }
    log->level = level;
    log->node_id = node_id;
    log->fd = STDERR_FILENO;
    if (path != NULL) {
        log->path = strdup(path);
        log->fd = log->path == NULL ? -1 : open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, FILE_MODE);
        if (log->fd < 0) {
            int saved = errno;
            free(log->path);
            free(log);
            errno = saved;
            return NULL;
        }
    }
    return log;
}

static int close_cb(const void *fd)
{
    (void)close(*(const int *)fd);
    return 0;
}

void log_free(struct log *log)
{
    if (log == NULL) {
        return;
    }
    if (log->path != NULL) {
        (void)io_thread_call(&writer, close_cb, &log->fd, sizeof log->fd, 0);
    }
    (void)io_thread_drain(&writer, LAST_WAIT_MS);
    free(log->path);
    free(log);
}

bool log_reopen(struct log *log)
{
    return log->path == NULL || io_thread_reopen(&writer, log->fd, log->path, FILE_MODE);
}

void log_set_node(struct log *log, uint64_t node_id)
{
    log->node_id = node_id;
}

void log_set_level(struct log *log, int level)
{
    log->level = level;
}

static size_t log_timestamp(char *line, size_t capacity)
{
    struct timespec now;
    struct tm parts;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)gmtime_r(&now.tv_sec, &parts);
    size_t len = strftime(line, capacity, "%Y-%m-%dT%H:%M:%S", &parts);
    int more = snprintf(line + len, capacity - len, ".%03ldZ", now.tv_nsec / 1000000);
    return len + (more > 0 ? (size_t)more : 0);
}

void log_clean(char *text)
{
    for (unsigned char *c = (unsigned char *)text; *c != '\0'; c++) {
        if (c[0] == 0xc2 && c[1] >= 0x80 && c[1] < 0xa0) { /* U+0080 to U+009F */
            *c++ = ' ';
            *c = ' ';
        } else if (*c < 0x20 || *c == 0x7f) {
            *c = ' ';
        }
    }
}

struct line {
    int fd;
    size_t len;
    char text[LOG_LINE_MAX];
};

static int write_cb(const void *arg)
{
    const char *bytes = arg; /* a struct line, cut off after its text */
    struct line head;

    memcpy(&head, bytes, offsetof(struct line, text));
    return write(head.fd, bytes + offsetof(struct line, text), head.len) >= 0 ? 0 : EIO;
}

static void write_line(const struct log *log, int level, uint64_t term, const char *text)
{
    struct line line = {.fd = log->fd};
    const size_t len = log_timestamp(line.text, sizeof line.text);
    const int n = snprintf(line.text + len, sizeof line.text - len, " %s node=%" PRIu64 " term=%" PRIu64 " %s",
                           log_level_name(level), log->node_id, term, text);

    log_clean(line.text);
    line.len = n > 0 ? strlen(line.text) : len;
    line.text[line.len++] = '\n';
    /* A log that can't be written must not stop the server; there is nowhere left to say so. */
    (void)io_thread_call(&writer, write_cb, &line, offsetof(struct line, text) + line.len,
                         level == LOG_LEVEL_ERROR ? LAST_WAIT_MS : WAIT_MS);
}

void log_last_line(const struct log *log, const char *text)
{
    write_line(log, LOG_LEVEL_ERROR, 0, text);
}

static uint64_t now_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

void log_write(struct log *log, int level, uint64_t term, const char *text)
{
    const struct log *to = log != NULL ? log : &log_stderr;

    if (level > to->level ||
        (log != NULL && level < LOG_LEVEL_DEBUG && !log_limit_allows(&log->limit, text, now_ms()))) {
        return;
    }
    write_line(to, level, term, text);
}

void log_printf(struct log *log, int level, const char *format, ...)
{
    char text[LOG_LINE_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    log_write(log, level, 0, text);
}

void log_tick(struct log *log)
{
    char text[LOG_LIMIT_TEXT_MAX];

    while (log_limit_summary(&log->limit, now_ms(), text)) {
        write_line(log, LOG_LEVEL_WARNING, 0, text);
    }
}
