/* Frames of links between nodes, as bytes: a writer, and a reader for bytes that arrive in chunks. Knows nothing of
 * sockets nor of what frames mean. Any thread. Format: docs/internals/FORMATS.md, section Links. */
#ifndef LOCKSTEP_NET_SCAN_FRAME_H
#define LOCKSTEP_NET_SCAN_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define FRAME_HEADER_BYTES 16u
#define FRAME_ALIGN 8u
#define FRAME_VERSION 1u
#define FRAME_ONE_BYTES_MAX 1024u /* the largest payload that frame_read_one takes */

enum frame_kind {
    FRAME_HELLO = 1,  /* identifies the sender; the first frame in both directions */
    FRAME_DATA = 2,   /* from the node that opened the connection */
    FRAME_PING = 3,   /* from the node that opened the connection; empty */
    FRAME_PONG = 4,   /* the answer to a ping; empty */
    FRAME_REFUSAL = 5 /* replaces the answering hello with a reason, as text; then the connection is closed */
};

#define FRAME_STATUS_MAP(X)                                                                                            \
    X(FRAME_OK, "ok")                                                                                                  \
    X(FRAME_AGAIN, "needs more bytes")                                                                                 \
    X(FRAME_FOREIGN, "not a Lockstep link (bad magic)")                                                                \
    X(FRAME_BAD_VERSION, "link protocol version not supported")                                                        \
    X(FRAME_BAD_KIND, "unknown frame kind")                                                                            \
    X(FRAME_TOO_BIG, "frame larger than allowed")                                                                      \
    X(FRAME_CORRUPT, "frame checksum mismatch")                                                                        \
    X(FRAME_SKIPPED, "no memory for a large frame")                                                                    \
    X(FRAME_NO_MEMORY, "out of memory")
enum frame_status {
#define X(name, text) name,
    FRAME_STATUS_MAP(X)
#undef X
};
const char *frame_strerror(enum frame_status status);

/* Size of a frame whose payload has `len` bytes: header, payload, and zeros up to a multiple of FRAME_ALIGN. */
static inline size_t frame_wire_bytes(size_t len)
{
    return FRAME_HEADER_BYTES + ((len + FRAME_ALIGN - 1) & ~(size_t)(FRAME_ALIGN - 1));
}
/* Write a frame of frame_wire_bytes(len) bytes. The n chunks of the payload have `len` bytes together, at most
 * UINT32_MAX. */
void frame_write(void *to, enum frame_kind kind, const struct iovec *chunks, unsigned n, size_t len);
/* Like frame_write for FRAME_DATA, without a copy: the payload is in wire[1] to wire[n]. Sets wire[0] to the header,
 * and wire[n + 1] to the padding. Returns false if out of memory. */
bool frame_wrap(unsigned char header[FRAME_HEADER_BYTES], struct iovec *wire, unsigned n, size_t len);

/* The bytes that are kept of the payload of a skipped frame. */
#define FRAME_SKIPPED_BYTES 16u

struct frame_reader {
    /* public */
    uint32_t bytes_max; /* a larger payload is an error; may be changed between frames */
    /* private */
    char *data;
    size_t start, end, capacity;
    bool skips;     /* the first frame has lost all but its beginning */
    size_t to_skip; /* its bytes that are yet to be discarded */
};
void frame_reader_init(struct frame_reader *reader, uint32_t bytes_max);
void frame_reader_fini(struct frame_reader *reader);
/* Get space for at least one more byte to be read. The buffer grows up to the size that the frame's header announces,
 * but is never more than twice as large as what has arrived. */
enum frame_status frame_reader_space(struct frame_reader *reader, size_t want, char **space, size_t *len)
    __attribute__((warn_unused_result));
void frame_reader_fed(struct frame_reader *reader, size_t len);
/* Returns the number of buffered bytes, which belong to frames that were not taken yet. */
static inline size_t frame_reader_held(const struct frame_reader *reader)
{
    return reader->end - reader->start;
}
/* True if a large frame is whole and fills the buffer. More space would double that, so take the frame first. */
bool frame_reader_is_full(const struct frame_reader *reader);
/* True if part of a frame has arrived, with at least `bytes`. */
static inline bool frame_reader_has_part(const struct frame_reader *reader, size_t bytes)
{
    return reader->skips || frame_reader_held(reader) >= bytes;
}
/* Get the next whole frame, and verify its checksum. The payload is 8-byte aligned, and borrowed until the next call of
 * frame_reader_next or frame_reader_space. FRAME_SKIPPED gives a frame for which there was no memory: `*len` is its
 * length, but the payload has only FRAME_SKIPPED_BYTES, and is not verified. After any other status but FRAME_OK and
 * FRAME_AGAIN the connection must be closed. */
enum frame_status frame_reader_next(struct frame_reader *reader, enum frame_kind *kind, const void **payload,
                                    size_t *len) __attribute__((warn_unused_result));

/* Reads the frame at the start of `bytes`, for a connection that brings only one. Unless `payload->iov_base` is NULL,
 * copies up to `payload->iov_len` bytes of the payload there, and sets `iov_len` to their number. */
enum frame_status frame_read_one(const void *bytes, size_t len, enum frame_kind *kind, struct iovec *payload)
    __attribute__((warn_unused_result));

#endif
