/* Inside store/: growing memory for JSON texts and for the work lists of functions on documents, and the ways in which
 * those functions fail. Any thread. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_BUFFER_H
#define LOCKSTEP_STORE_VALUE_JSON_BUFFER_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>
#include <sys/uio.h>

/* X(constant, error reply). All replicas fail alike, except with JSON_NO_MEMORY: a write must end the process then. */
#define JSON_STATUSES(X)                                                                                               \
    X(JSON_OK, "OK")                                                                                                   \
    X(JSON_NO_MEMORY, "OOM not enough memory for this JSON command")                                                   \
    X(JSON_REFUSED, "OOM the write would exceed maxmemory")                                                            \
    X(JSON_GIVEN_UP, "ERR the read was cancelled")                                                                     \
    X(JSON_BAD_TEXT, "ERR invalid JSON")                                                                               \
    X(JSON_BAD_PATH, "ERR invalid JSONPath")                                                                           \
    X(JSON_TOO_DEEP, "ERR recursion limit exceeded: a document can be nested at most 128 levels deep")                 \
    X(JSON_LONG_TOKEN, "ERR invalid JSON, or a name, number or run of whitespace above 1 MiB")                         \
    X(JSON_TOO_LARGE, "ERR the document would exceed 64 MiB: split it over several keys")                              \
    X(JSON_TOO_LONG, "ERR the result would exceed 256 MiB: use a narrower path")                                       \
    X(JSON_BAD_REGEX,                                                                                                  \
      "ERR the regular expression is invalid or too large, or has an unsupported flag, escape or class")               \
    X(JSON_REGEX_NOT_ASCII, "ERR \\w and \\b are supported only for ASCII text: list the characters in brackets")      \
    X(JSON_TOO_COSTLY, "ERR the path visits too many values: use a narrower path")

enum json_status {
#define JSON_STATUS(constant, text) constant,
    JSON_STATUSES(JSON_STATUS)
#undef JSON_STATUS
};
const char *json_status_text(enum json_status status);

/* What is wrong with a text or a path. */
struct json_error {
    enum json_status status;
    const char *reason; /* a constant text, set only with JSON_BAD_TEXT and JSON_BAD_PATH */
    size_t offset;
};

#define JSON_BUFFER_BYTES_MAX ((size_t)256 * 1024 * 1024)

/* A zeroed buffer is empty. After a failure its data is incomplete, and its status stays set. */
struct json_buffer {
    char *data;
    size_t len, capacity;
    enum json_status status; /* JSON_OK, JSON_NO_MEMORY or JSON_TOO_LONG */
};

void json_buffer_fini(struct json_buffer *buffer);
bool json_buffer_grow(struct json_buffer *buffer, size_t more);

/* Reserves and returns `more` bytes at the end; the caller raises `len`. On failure, sets `status` and returns NULL. */
static inline void *json_buffer_reserve(struct json_buffer *buffer, size_t more)
{
    return buffer->capacity - buffer->len > more || json_buffer_grow(buffer, more) ? buffer->data + buffer->len : NULL;
}

/* Appends bytes, which must not point into the buffer. */
static inline void json_buffer_add(struct json_buffer *buffer, const void *bytes, size_t len)
{
    void *to = json_buffer_reserve(buffer, len);
    if (to != NULL && len > 0) {
        memcpy(to, bytes, len);
        buffer->len += len;
    }
}

static inline void json_buffer_add_char(struct json_buffer *buffer, char c)
{
    json_buffer_add(buffer, &c, 1);
}

/* Pops the buffer's last `len` bytes into `to`. Returns false if it has fewer. */
static inline bool json_buffer_pop(struct json_buffer *buffer, void *to, size_t len)
{
    if (buffer->len < len) {
        return false;
    }
    buffer->len -= len;
    memcpy(to, buffer->data + buffer->len, len);
    return true;
}

static inline struct iovec json_buffer_bytes(const struct json_buffer *buffer)
{
    return (struct iovec){.iov_base = buffer->data, .iov_len = buffer->len};
}

#endif
