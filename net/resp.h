/* The protocol of Redis, RESP2 and RESP3: a reader for requests that arrive in chunks, and a writer for replies. Knows
 * nothing of sockets nor of commands. Any thread. Source: the RESP specification. */
#ifndef LOCKSTEP_NET_RESP_H
#define LOCKSTEP_NET_RESP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* --- A growable byte buffer ------------------------------------------------------------------------------------- */
/* Initialize it with zeros or resp_buffer_init. Appending reports no error: check `failed` at the end. */
struct resp_buffer {
    char *data;
    size_t len, capacity;
    size_t max;  /* the limit in bytes, or 0 for none */
    bool failed; /* the data is incomplete: out of memory, or `full` */
    bool full;   /* the data would have exceeded `max` */
};
void resp_buffer_init(struct resp_buffer *b);
void resp_buffer_fini(struct resp_buffer *b);
void resp_buffer_append(struct resp_buffer *b, const void *data, size_t len);
void resp_buffer_append_text(struct resp_buffer *b, const char *text);
/* Append the decimal digits, without the time that printf takes. */
void resp_buffer_append_number(struct resp_buffer *buffer, uint64_t number);
/* Move the bytes from offset `from` to the end, at most RESP_HEAD_MAX, in front of those at offset `to`. */
void resp_buffer_move_back(struct resp_buffer *b, size_t from, size_t to);
#define RESP_HEAD_MAX 32u
void resp_buffer_clear(struct resp_buffer *b); /* frees the memory only if it is large */
/* Keep the first `len` bytes, and free the memory after them. */
void resp_buffer_truncate(struct resp_buffer *b, size_t len);
char *resp_buffer_grow(struct resp_buffer *b, size_t len);
/* Returns where to write `len` more bytes, which the caller then adds to b->len. If out of memory, it returns NULL and
 * marks the buffer as failed. */
static inline char *resp_buffer_reserve(struct resp_buffer *b, size_t len)
{
    if (b->capacity - b->len >= len && b->data != NULL && !b->failed) {
        return b->data + b->len;
    }
    return resp_buffer_grow(b, len);
}
/* For requests on their way between nodes: a large buffer may be swapped (base/swappable.h). */
char *resp_buffer_reserve_swappable(struct resp_buffer *b, size_t len);
void resp_buffer_append_swappable(struct resp_buffer *b, const void *data, size_t len);

/* --- Reader: requests ------------------------------------------------------------------------------------------- */
struct resp_limits {
    uint32_t args_max;         /* arguments of one request, default 1024*1024 (Redis) */
    uint64_t bulk_bytes_max;   /* default 512 MiB (proto-max-bulk-len) */
    uint32_t inline_bytes_max; /* 64 KiB (Redis) */
    uint64_t query_bytes_max;  /* bytes of one request, default 1 GiB (client-query-buffer-limit) */
};
enum resp_status {
    RESP_OK = 0,
    RESP_AGAIN, /* the reader needs more bytes */
    RESP_ERROR, /* protocol error: send resp_reader_error, then close the connection */
    RESP_NO_MEMORY
};

#define RESP_BATCH_REQUESTS 64u
#define RESP_BATCH_CELLS 512u
/* Requests that were parsed together. Each has one cell with the address of its end and the number of its arguments,
 * and then a cell for each argument. */
struct resp_batch {
    uint32_t n_requests, n_cells;
    struct iovec cells[RESP_BATCH_CELLS];
};
/* Parse the complete requests with which `bytes` begin, as many as fit. It stops before an inline command, an empty
 * request or an error: those are left to a reader. Needs no state and no memory, so any thread can do it for a reader.
 * Writes only the first `n_cells` cells. */
void resp_batch_parse(struct resp_batch *batch, const struct resp_limits *limits, const char *bytes, size_t len);

struct resp_reader;
struct resp_reader *resp_reader_new(const struct resp_limits *limits);
void resp_reader_free(struct resp_reader *reader);
/* In strict mode, requests of more than 10 arguments, or with one of more than 16 KiB, are errors. It is for clients
 * that have not logged in. */
void resp_reader_set_strict(struct resp_reader *reader, bool strict);
/* Get space for the next bytes to be read, at least `want` if there is memory. Then call resp_reader_fed. */
enum resp_status resp_reader_space(struct resp_reader *reader, size_t want, char **space, size_t *len);
void resp_reader_fed(struct resp_reader *reader, size_t len);
/* Instead of resp_reader_space and _fed: lend the reader bytes that were read elsewhere, so that a connection without
 * an unfinished request needs no memory. `batch` is NULL, or what resp_batch_parse has made of them. Both are borrowed
 * until resp_reader_end_borrow. If the reader holds bytes already, it copies the new ones and ignores the batch. */
enum resp_status resp_reader_lend(struct resp_reader *reader, char *bytes, size_t len, const struct resp_batch *batch);
/* Parse the next requests together, so that the caller can look at them before resp_reader_next gives them. The batch
 * is borrowed until resp_reader_end_borrow. Returns false if there are none, or another batch is unfinished. */
bool resp_reader_parse_ahead(struct resp_reader *reader, struct resp_batch *batch);
/* After the requests have been taken: move the rest of the bytes from a lent buffer into the reader's own, or free that
 * one if nothing is left. The arguments of the last request are no longer valid. */
enum resp_status resp_reader_end_borrow(struct resp_reader *reader);
/* Get the next complete request. argc is 0 for an empty line, which is to be skipped. The arguments are borrowed until
 * the next call of a function of this reader. After an error every further call gives the same error. */
enum resp_status resp_reader_next(struct resp_reader *reader, const struct iovec **argv, unsigned *argc);
/* These replace resp_reader_next for other protocols. The first returns the bytes that have been read, borrowed like a
 * request's arguments. The second consumes `len` of them. */
struct iovec resp_reader_peek(const struct resp_reader *reader);
void resp_reader_skip(struct resp_reader *reader, size_t len);
/* Returns the text of a RESP_ERROR in Redis's words: "ERR Protocol error: ...". */
const char *resp_reader_error(const struct resp_reader *reader);
/* After RESP_ERROR: true if the client sent a TLS handshake. */
bool resp_reader_met_tls(const struct resp_reader *reader);
/* These return the bytes that were read and belong to no request yet, and the memory in use. */
size_t resp_reader_buffered(const struct resp_reader *reader);
size_t resp_reader_memory(const struct resp_reader *reader);
/* Returns how many bytes of a large argument have yet to arrive, or 0 if none is arriving. */
size_t resp_reader_missing(const struct resp_reader *reader);

/* --- Writer: replies into a buffer. `proto` is 2 or 3. ---------------------------------------------------------- */

/* The head of an array or set of `n` elements, or of a map of `n` pairs, comes first. Its elements are written after
 * it. What RESP2 lacks is written as its nearest relative: a map as an array of 2 * n elements, for example. */
void resp_write_status(struct resp_buffer *b, const char *text);
void resp_write_error(struct resp_buffer *b, const char *text, size_t len); /* CR and LF inside become spaces */
void resp_write_integer(struct resp_buffer *b, int64_t value);
void resp_write_bulk(struct resp_buffer *b, const void *data, size_t len);
void resp_write_text(struct resp_buffer *b, const char *text); /* a bulk string from a C string */
/* Write a bulk string in chunks: first the head, then `len` bytes with resp_buffer_append, then the end. */
void resp_write_bulk_head(struct resp_buffer *b, size_t len);
void resp_write_bulk_end(struct resp_buffer *b);
void resp_write_null(struct resp_buffer *b, int proto);
void resp_write_null_array(struct resp_buffer *b, int proto);
void resp_write_array(struct resp_buffer *b, size_t n);
void resp_write_map(struct resp_buffer *b, int proto, size_t n);
void resp_write_set(struct resp_buffer *b, int proto, size_t n);
void resp_write_push(struct resp_buffer *b, int proto, size_t n);
void resp_write_real(struct resp_buffer *b, int proto, double value);
void resp_write_bool(struct resp_buffer *b, int proto, bool value);
/* `format3` has three letters that say what the text is, such as "txt". */
void resp_write_verbatim(struct resp_buffer *b, int proto, const char *format3, const void *data, size_t len);

#endif
