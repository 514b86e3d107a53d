/* Reads requests that arrive in chunks.
 *
 * All bytes lie in one buffer, the reader's own or a lent one:
 *
 *     data     start            cursor            end        capacity
 *      | consumed | this request   | not yet parsed | room        |
 *
 * Arguments are slices of this buffer. When more bytes arrive, parsing continues at `cursor`, so no byte is parsed
 * twice. `bulk` is the announced length of the argument that is arriving. The buffer grows up to the end of this
 * argument, but never to more than twice the bytes that have arrived. So an announcement alone costs no memory. The
 * buffer moves only in resp_reader_space, _lend and _settle, which move the slices with it. */
#include "base/text.h"
#include "net/resp.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/tls/tls.h"

#define ARGV_FEW 8u
/* Between requests a reader keeps memory for at most this many arguments (4 KiB). */
#define ARGV_KEEP_MAX 256u
/* For an argument of this size or more the buffer grows exactly up to its end. */
#define BULK_EXACT_MIN (32u * 1024)

/* The highest value of resp_limits.args_max. */
#define ARGS_LIMIT (1u << 27)

#define NO_BULK (-1)
/* Limits for clients that have not authenticated, as in Redis. */
#define UNAUTHENTICATED_ARGS_MAX 10
#define STRANGER_BULK_BYTES_MAX (16 * 1024)

#define PLAIN_DIGITS_MAX 9

struct resp_reader {
    struct resp_limits limits;
    char *data;
    size_t start, cursor, end, capacity;
    int64_t bulk;       /* length of the argument that is arriving, or NO_BULK: its header comes next */
    uint32_t args_left; /* arguments still missing from the current request; 0 between requests */
    unsigned argc, argv_capacity;
    struct iovec *argv;        /* points to argv_few, or to an array on the heap */
    const struct iovec *ahead; /* the cell of the request at `start`, in a borrowed batch */
    unsigned n_ahead;          /* requests left in that batch */
    bool lent;
    bool complete; /* the caller has a request in argv, until the next call */
    bool broken;   /* protocol error */
    bool strict;   /* the limits for unauthenticated clients apply */
    bool met_tls;  /* the protocol error is that the client speaks TLS */
    char error[80];
    struct iovec argv_few[ARGV_FEW];
};

static void limits_default(struct resp_limits *limits)
{
    if (limits->args_max == 0) {
        limits->args_max = 1024 * 1024;
    }
    if (limits->bulk_bytes_max == 0) {
        limits->bulk_bytes_max = 512u * 1024 * 1024;
    }
    if (limits->inline_bytes_max == 0) {
        limits->inline_bytes_max = 64 * 1024;
    }
    if (limits->query_bytes_max == 0) {
        limits->query_bytes_max = 1024u * 1024 * 1024;
    }
    if (limits->args_max > ARGS_LIMIT) {
        limits->args_max = ARGS_LIMIT;
    }
    if (limits->bulk_bytes_max > INT64_MAX / 4) {
        limits->bulk_bytes_max = INT64_MAX / 4;
    }
}

struct resp_reader *resp_reader_new(const struct resp_limits *limits)
{
    struct resp_reader *reader = calloc(1, sizeof(*reader));
    if (reader == NULL) {
        return NULL;
    }
    reader->limits = *limits;
    limits_default(&reader->limits);
    reader->bulk = NO_BULK;
    reader->argv = reader->argv_few;
    reader->argv_capacity = ARGV_FEW;
    return reader;
}

void resp_reader_set_strict(struct resp_reader *reader, bool strict)
{
    reader->strict = strict;
}

void resp_reader_free(struct resp_reader *reader)
{
    if (reader == NULL) {
        return;
    }
    if (!reader->lent) {
        free(reader->data);
    }
    if (reader->argv != reader->argv_few) {
        free(reader->argv);
    }
    free(reader);
}

/* --- The buffer ------------------------------------------------------------------------------------------------- */

static void request_release(struct resp_reader *r)
{
    if (!r->complete) {
        return;
    }
    r->complete = false;
    r->argc = 0;
}

/* The bytes of the arguments found so far have moved from `from` to `to`. The old address is only used to compute
 * offsets; it is never read. */
static void slices_move(struct resp_reader *r, uintptr_t from, char *to)
{
    for (unsigned i = 0; i < r->argc; i++) {
        r->argv[i].iov_base = to + ((uintptr_t)r->argv[i].iov_base - from);
    }
}

static void offsets_rebase(struct resp_reader *r)
{
    r->cursor -= r->start;
    r->end -= r->start;
    r->start = 0;
}

static void buffer_compact(struct resp_reader *r)
{
    if (r->start == 0) {
        return;
    }
    slices_move(r, (uintptr_t)(r->data + r->start), r->data);
    memmove(r->data, r->data + r->start, r->end - r->start);
    offsets_rebase(r);
}

/* Returns how many bytes of a large argument have not arrived, or 0 if no large argument is arriving. */
static size_t bulk_missing(const struct resp_reader *r)
{
    const size_t end = r->cursor + (size_t)(r->bulk + 2);
    return r->bulk >= BULK_EXACT_MIN && end > r->end ? end - r->end : 0;
}

/* The size for a buffer that holds `held` bytes and needs space for `want` more: twice what it holds, or up to the end
 * of a large argument. */
static size_t buffer_goal(const struct resp_reader *r, size_t held, size_t want)
{
    const size_t missing = bulk_missing(r);
    const size_t more = held > want ? held : want;
    return held + (missing > 0 && missing < more ? missing : more);
}

enum resp_status resp_reader_space(struct resp_reader *r, size_t want, char **space, size_t *len)
{
    request_release(r);
    r->n_ahead = 0;
    if (r->lent && resp_reader_end_borrow(r) != RESP_OK) {
        return RESP_NO_MEMORY;
    }
    const size_t held = r->end - r->start;
    const size_t missing = bulk_missing(r);
    if (want == 0) {
        want = 1;
    }
    const size_t need = missing > 0 && missing < want ? missing : want;
    if (r->capacity - r->end < need && r->start >= held) {
        buffer_compact(r); /* only if that frees at least as many bytes as it moves */
    }
    if (r->capacity - r->end < need) {
        const size_t goal = r->start + buffer_goal(r, held, want);
        const uintptr_t from = (uintptr_t)r->data;
        char *data = realloc(r->data, goal);
        if (data == NULL) {
            return RESP_NO_MEMORY;
        }
        if ((uintptr_t)data != from) {
            slices_move(r, from, data);
        }
        r->data = data;
        r->capacity = goal;
    }
    *space = r->data + r->end;
    *len = r->capacity - r->end;
    assert(*len > 0);
    return RESP_OK;
}

void resp_reader_fed(struct resp_reader *r, size_t len)
{
    assert(len <= r->capacity - r->end);
    r->end += len;
}

static enum resp_status buffer_append(struct resp_reader *r, const char *bytes, size_t len)
{
    while (len > 0) {
        char *space;
        size_t room;
        if (resp_reader_space(r, len, &space, &room) != RESP_OK) {
            return RESP_NO_MEMORY;
        }
        room = room < len ? room : len;
        memcpy(space, bytes, room);
        r->end += room;
        bytes += room;
        len -= room;
    }
    return RESP_OK;
}

enum resp_status resp_reader_lend(struct resp_reader *r, char *bytes, size_t len, const struct resp_batch *batch)
{
    assert(!r->lent);
    assert(r->n_ahead == 0);
    request_release(r);
    if (r->end > r->start) {
        return buffer_append(r, bytes, len);
    }
    if (r->data != NULL) {
        free(r->data);
    }
    r->data = bytes;
    r->start = r->cursor = 0;
    r->end = r->capacity = len;
    r->lent = true;
    if (batch != NULL) {
        r->ahead = batch->cells;
        r->n_ahead = batch->n_requests;
    }
    return RESP_OK;
}

/* The buffer is empty: free it, so that an idle connection needs no memory. */
static void buffer_drop(struct resp_reader *r)
{
    if (!r->lent) {
        free(r->data);
    }
    r->data = NULL;
    r->lent = false;
    r->start = r->cursor = r->end = r->capacity = 0;
    if (r->argv_capacity > ARGV_KEEP_MAX) {
        free(r->argv);
        r->argv = r->argv_few;
        r->argv_capacity = ARGV_FEW;
    }
}

enum resp_status resp_reader_end_borrow(struct resp_reader *r)
{
    request_release(r);
    r->n_ahead = 0;
    const size_t held = r->end - r->start;
    if (held == 0) {
        buffer_drop(r);
        return RESP_OK;
    }
    if (!r->lent) {
        return RESP_OK;
    }
    const size_t goal = bulk_missing(r) > 0 ? buffer_goal(r, held, 1) : held;
    char *data = malloc(goal);
    if (data == NULL) {
        return RESP_NO_MEMORY;
    }
    memcpy(data, r->data + r->start, held);
    slices_move(r, (uintptr_t)(r->data + r->start), data);
    offsets_rebase(r);
    r->data = data;
    r->capacity = goal;
    r->lent = false;
    return RESP_OK;
}

/* --- Parsing ---------------------------------------------------------------------------------------------------- */

static enum resp_status reader_fail(struct resp_reader *r, const char *what)
{
    r->broken = true;
    snprintf(r->error, sizeof(r->error), "ERR Protocol error: %s", what);
    return RESP_ERROR;
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Parses a decimal number by Redis's rules: a minus sign is allowed; a plus sign, blanks and leading zeros are not. */
static bool number_parse(const char *p, size_t len, int64_t *value)
{
    const bool negative = len > 0 && *p == '-';
    if (negative) {
        p++;
        len--;
    }
    if (len == 0 || len > 19 || !is_digit(*p)) {
        return false;
    }
    if (*p == '0') {
        *value = 0;
        return len == 1 && !negative;
    }
    uint64_t sum = 0;
    for (size_t i = 0; i < len; i++) {
        if (!is_digit(p[i])) {
            return false;
        }
        sum = sum * 10 + (uint64_t)(p[i] - '0');
    }
    if (sum > INT64_MAX) {
        return false;
    }
    *value = negative ? -(int64_t)sum : (int64_t)sum;
    return true;
}

/* Parses the usual header line, `mark` and up to PLAIN_DIGITS_MAX digits, and returns its end. Returns NULL for any
 * other or incomplete line. Most parsing time is spent here, so this does not search for the line's end first. */
static inline const char *plain_line(const char *line, const char *end, char mark, size_t *value)
{
    if (end - line < 4 || line[0] != mark || !is_digit(line[1])) {
        return NULL;
    }
    const char *p = line + 2;
    size_t n = (size_t)(line[1] - '0');
    for (; *p != '\r'; p++) {
        if (!is_digit(*p) || n == 0 || p - line > PLAIN_DIGITS_MAX || end - p < 3) {
            return NULL;
        }
        n = n * 10 + (size_t)(*p - '0');
    }
    *value = n;
    return p + 2;
}

/* Reads the line "<type byte><number>\r\n" at *p, and moves *p after it. Sets *valid if it holds a number, which goes
 * to *value. Like Redis, this does not check the byte after CR. */
static inline enum resp_status number_line(struct resp_reader *r, const char **p, bool *valid, int64_t *value,
                                           const char *too_big)
{
    const char *const end = r->data + r->end;
    const char *const line = *p;
    size_t plain;
    const char *const next = plain_line(line, end, *line, &plain);
    if (next != NULL) {
        *valid = true;
        *value = (int64_t)plain;
        *p = next;
        return RESP_OK;
    }
    const char *const cr = memchr(line, '\r', (size_t)(end - line));
    if ((size_t)((cr != NULL ? cr : end) - line) > r->limits.inline_bytes_max) {
        return reader_fail(r, too_big);
    }
    if (cr == NULL || end - cr < 2) {
        return RESP_AGAIN;
    }
    *valid = number_parse(line + 1, (size_t)(cr - line - 1), value);
    *p = cr + 2;
    return RESP_OK;
}

/* Parses "$<length>\r\n" in all cases that the fast path in reader_args leaves out. */
static enum resp_status bulk_header(struct resp_reader *r, const char **p, int64_t *bulk)
{
    const char *const line = *p;
    bool valid = false;
    int64_t value = 0;
    if (line == r->data + r->end) {
        return RESP_AGAIN;
    }
    const enum resp_status status = number_line(r, p, &valid, &value, "too big bulk count string");
    if (status != RESP_OK) {
        return status;
    }
    if (*line != '$') {
        char what[] = "expected '$', got '?'";
        what[sizeof(what) - 3] = *line;
        return reader_fail(r, what);
    }
    if (!valid || value < 0 || (uint64_t)value > r->limits.bulk_bytes_max) {
        return reader_fail(r, "invalid bulk length");
    }
    if (r->strict && value > STRANGER_BULK_BYTES_MAX) {
        return reader_fail(r, "unauthenticated bulk length");
    }
    const size_t taken = (size_t)(*p - r->data) - r->start;
    if (taken + (uint64_t)value + 2 > r->limits.query_bytes_max) {
        return reader_fail(r, "request exceeds the query buffer limit");
    }
    *bulk = value;
    return RESP_OK;
}

static bool argv_grow(struct resp_reader *r)
{
    const unsigned capacity = r->argv_capacity * 4;
    const bool few = r->argv == r->argv_few;
    assert(capacity > r->argv_capacity);
    struct iovec *argv = realloc(few ? NULL : r->argv, capacity * sizeof(*argv));
    if (argv == NULL) {
        return false;
    }
    if (few) {
        memcpy(argv, r->argv_few, sizeof(r->argv_few));
    }
    r->argv = argv;
    r->argv_capacity = capacity;
    return true;
}

/* Parses the arguments of a request, from the cursor on. */
static enum resp_status reader_args(struct resp_reader *r)
{
    const char *p = r->data + r->cursor;
    const char *const end = r->data + r->end;
    enum resp_status status = RESP_OK;
    int64_t bulk = r->bulk;
    while (r->args_left > 0) {
        if (bulk == NO_BULK) {
            status = bulk_header(r, &p, &bulk);
            if (status != RESP_OK) {
                break;
            }
        }
        if (end - p < bulk + 2) {
            status = RESP_AGAIN;
            break;
        }
        if (r->argc == r->argv_capacity && !argv_grow(r)) {
            status = RESP_NO_MEMORY;
            break;
        }
        r->argv[r->argc].iov_base = (void *)(uintptr_t)p;
        r->argv[r->argc].iov_len = (size_t)bulk;
        r->argc++;
        r->args_left--;
        p += bulk + 2;
        bulk = NO_BULK;
    }
    r->cursor = (size_t)(p - r->data);
    r->bulk = bulk;
    return status;
}

/* Parses "*<count>\r\n" at the cursor. */
static enum resp_status reader_count(struct resp_reader *r)
{
    const char *p = r->data + r->cursor;
    bool valid = false;
    int64_t value = 0;
    const enum resp_status status = number_line(r, &p, &valid, &value, "too big mbulk count string");
    if (status != RESP_OK) {
        return status;
    }
    if (!valid || value > (int64_t)r->limits.args_max) {
        return reader_fail(r, "invalid multibulk length");
    }
    if (r->strict && value > UNAUTHENTICATED_ARGS_MAX) {
        return reader_fail(r, "unauthenticated multibulk length");
    }
    r->cursor = (size_t)(p - r->data);
    r->args_left = value > 0 ? (uint32_t)value : 0;
    return RESP_OK;
}

/* --- Inline commands -------------------------------------------------------------------------------------------- */

static bool ends_arg(char c)
{
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

/* Decode the escape sequence at *p, inside double quotes, and move *p after it. */
static char escape_take(const char **p, const char *end)
{
    const char *s = *p;
    if (end - s >= 4 && s[1] == 'x' && hex_digit(s[2]) >= 0 && hex_digit(s[3]) >= 0) {
        *p = s + 4;
        return (char)(hex_digit(s[2]) * 16 + hex_digit(s[3]));
    }
    *p = s + 2;
    switch (s[1]) {
    case 'n':
        return '\n';
    case 'r':
        return '\r';
    case 't':
        return '\t';
    case 'b':
        return '\b';
    case 'a':
        return '\a';
    default:
        return s[1];
    }
}

/* Decodes a quoted part of an argument, which begins at *p, to *to. The result is never longer, so both may be the same
 * buffer. Returns false if the closing quote is missing. */
static bool quoted_take(const char **p, const char *end, char **to)
{
    const char quote = **p;
    const char *s = *p + 1;
    char *out = *to;
    for (;;) {
        if (s == end) {
            return false;
        }
        if (*s == quote) {
            break;
        }
        if (quote == '"' && *s == '\\' && end - s >= 2) {
            *out++ = escape_take(&s, end);
        } else if (quote == '\'' && *s == '\\' && end - s >= 2 && s[1] == '\'') {
            *out++ = '\'';
            s += 2;
        } else {
            *out++ = *s++;
        }
    }
    s++;
    if (s != end && !char_is_space(*s)) {
        return false;
    }
    *p = s;
    *to = out;
    return true;
}

/* Split the line into arguments by Redis's rules for quotes, and decode them in place. */
static enum resp_status line_split(struct resp_reader *r, char *line, size_t len)
{
    const char *p = line;
    const char *const end = line + len;
    char *to = line;
    for (;;) {
        while (p != end && char_is_space(*p)) {
            p++;
        }
        if (p == end) {
            return RESP_OK;
        }
        if (r->argc == r->limits.args_max) {
            return reader_fail(r, "invalid multibulk length");
        }
        if (r->argc == r->argv_capacity && !argv_grow(r)) {
            return RESP_NO_MEMORY;
        }
        char *const word = to;
        while (p != end && !ends_arg(*p)) {
            if (*p != '"' && *p != '\'') {
                *to++ = *p++;
            } else if (!quoted_take(&p, end, &to)) {
                return reader_fail(r, "unbalanced quotes in request");
            } else {
                break;
            }
        }
        r->argv[r->argc].iov_base = word;
        r->argv[r->argc].iov_len = (size_t)(to - word);
        r->argc++;
    }
}

static enum resp_status reader_inline(struct resp_reader *r)
{
    char *const line = r->data + r->cursor;
    const size_t left = r->end - r->cursor;
    if (tls_begins(*line)) {
        r->met_tls = true;
        return reader_fail(r, "this port does not speak TLS");
    }
    const char *const lf = memchr(line, '\n', left);
    const size_t len = lf != NULL ? (size_t)(lf - line) : left;
    if (len > r->limits.inline_bytes_max) {
        return reader_fail(r, "too big inline request");
    }
    if (lf == NULL) {
        return RESP_AGAIN;
    }
    const enum resp_status status = line_split(r, line, len > 0 && lf[-1] == '\r' ? len - 1 : len);
    if (status == RESP_OK) {
        r->cursor += len + 1;
    } else {
        r->argc = 0;
    }
    return status;
}

/* --- Batches ---------------------------------------------------------------------------------------------------- */

/* Fills a cell for each argument. Returns the end of the last, or NULL if one is incomplete, too long or unusual. */
static inline const char *batch_args(const char *p, const char *end, size_t bulk_bytes_max, struct iovec *cell,
                                     size_t n)
{
    for (const struct iovec *const last = cell + n; cell != last; cell++) {
        size_t len;
        p = plain_line(p, end, '$', &len);
        if (p == NULL || len > bulk_bytes_max || (size_t)(end - p) < len + 2) {
            return NULL;
        }
        *cell = (struct iovec){(void *)(uintptr_t)p, len};
        p += len + 2;
    }
    return p;
}

void resp_batch_parse(struct resp_batch *batch, const struct resp_limits *limits, const char *bytes, size_t len)
{
    struct resp_limits max = *limits;
    uint32_t n_requests = 0, n_cells = 0;

    limits_default(&max);
    for (const char *start = bytes; len > 0 && n_requests < RESP_BATCH_REQUESTS; n_requests++) {
        size_t argc;
        const char *p = plain_line(start, bytes + len, '*', &argc);
        if (p == NULL || argc == 0 || argc > max.args_max || argc >= RESP_BATCH_CELLS - n_cells) {
            break;
        }
        p = batch_args(p, bytes + len, max.bulk_bytes_max, &batch->cells[n_cells + 1], argc);
        if (p == NULL || (size_t)(p - start) > max.query_bytes_max) {
            break;
        }
        batch->cells[n_cells] = (struct iovec){(void *)(uintptr_t)p, argc};
        n_cells += 1 + (uint32_t)argc;
        start = p;
    }
    batch->n_requests = n_requests;
    batch->n_cells = n_cells;
}

bool resp_reader_parse_ahead(struct resp_reader *r, struct resp_batch *batch)
{
    if (r->n_ahead > 0 || r->args_left > 0 || r->start == r->end || r->strict || r->broken) {
        return false;
    }
    request_release(r);
    resp_batch_parse(batch, &r->limits, r->data + r->start, r->end - r->start);
    r->ahead = batch->cells;
    r->n_ahead = batch->n_requests;
    return r->n_ahead > 0;
}

/* --- The next request ------------------------------------------------------------------------------------------- */

__attribute__((noinline)) static enum resp_status reader_next(struct resp_reader *r, const struct iovec **argv,
                                                              unsigned *argc)
{
    enum resp_status status = RESP_OK;
    request_release(r);
    r->n_ahead = 0;
    if (r->broken) {
        return RESP_ERROR;
    }
    if (r->args_left == 0) {
        if (r->start == r->end) {
            r->start = r->cursor = r->end = 0;
            return RESP_AGAIN;
        }
        assert(r->cursor == r->start);
        status = r->data[r->cursor] == '*' ? reader_count(r) : reader_inline(r);
    }
    if (status == RESP_OK && r->args_left > 0) {
        status = reader_args(r);
    }
    if (status != RESP_OK) {
        return status;
    }
    r->start = r->cursor;
    r->complete = true;
    *argv = r->argv;
    *argc = r->argc;
    return RESP_OK;
}

enum resp_status resp_reader_next(struct resp_reader *r, const struct iovec **argv, unsigned *argc)
{
    if (r->n_ahead == 0 || r->strict) { /* a batch is parsed without the limits for unauthenticated clients */
        return reader_next(r, argv, argc);
    }
    const struct iovec head = *r->ahead;
    *argv = r->ahead + 1;
    *argc = (unsigned)head.iov_len;
    r->ahead += 1 + head.iov_len;
    r->n_ahead--;
    r->start = r->cursor = (size_t)((char *)head.iov_base - r->data);
    return RESP_OK;
}

struct iovec resp_reader_peek(const struct resp_reader *r)
{
    return r->end > r->start ? (struct iovec){r->data + r->start, r->end - r->start} : (struct iovec){0};
}

void resp_reader_skip(struct resp_reader *r, size_t len)
{
    assert(len <= r->end - r->start);
    r->start = r->cursor = r->start + len;
}

const char *resp_reader_error(const struct resp_reader *r)
{
    return r->error;
}

bool resp_reader_met_tls(const struct resp_reader *r)
{
    return r->met_tls;
}

size_t resp_reader_buffered(const struct resp_reader *r)
{
    return r->end - r->start;
}

size_t resp_reader_memory(const struct resp_reader *r)
{
    size_t bytes = sizeof(*r);
    if (!r->lent) {
        bytes += r->capacity;
    }
    if (r->argv != r->argv_few) {
        bytes += r->argv_capacity * sizeof(*r->argv);
    }
    return bytes;
}

size_t resp_reader_missing(const struct resp_reader *r)
{
    return bulk_missing(r);
}
