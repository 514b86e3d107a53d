#include "net/scan/frame.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same hashes, with the CPU's widest vectors */
#endif

#include "base/number.h"
#include "base/swappable.h"

#define SKIPPED_WIRE_BYTES (FRAME_HEADER_BYTES + FRAME_SKIPPED_BYTES)
/* Only a frame whose buffer is this large already is skipped, in that buffer. */
#define SKIPPED_BYTES_MIN (REFUSABLE_BYTES_MIN / 4)

#define MAGIC_0 'L'
#define MAGIC_1 'K'
#define PAGE_BYTES 4096u
/* Between frames a reader keeps a buffer of at most this size. */
#define KEEP_BYTES_MAX (512u * 1024)

const char *frame_strerror(enum frame_status status)
{
    switch (status) {
#define X(name, text)                                                                                                  \
    case name:                                                                                                         \
        return text;
        FRAME_STATUS_MAP(X)
#undef X
    }
    return "unknown status";
}

static void le_put(unsigned char *to, uint64_t value, unsigned bytes)
{
    for (unsigned i = 0; i < bytes; i++) {
        to[i] = (unsigned char)(value >> (8 * i));
    }
}

/* Computes a frame's checksum. The first half of the header is the seed, so the checksum covers it, too. */
static uint64_t frame_checksum(const unsigned char *frame, size_t wire_bytes)
{
    return XXH3_64bits_withSeed(frame + FRAME_HEADER_BYTES, wire_bytes - FRAME_HEADER_BYTES, le_get(frame, 8));
}

static void header_begin(unsigned char *frame, enum frame_kind kind, size_t len)
{
    assert(len <= UINT32_MAX);
    le_put(frame, len, 4);
    frame[4] = MAGIC_0;
    frame[5] = MAGIC_1;
    frame[6] = FRAME_VERSION;
    frame[7] = (unsigned char)kind;
}

bool frame_wrap(unsigned char header[FRAME_HEADER_BYTES], struct iovec *wire, unsigned n, size_t len)
{
    static const char zeros[FRAME_ALIGN];
    XXH3_state_t *state = XXH3_createState();
    if (state == NULL) {
        return false;
    }
    header_begin(header, FRAME_DATA, len);
    wire[0] = (struct iovec){header, FRAME_HEADER_BYTES};
    wire[n + 1] = (struct iovec){(void *)(uintptr_t)zeros, frame_wire_bytes(len) - FRAME_HEADER_BYTES - len};
    XXH3_64bits_reset_withSeed(state, le_get(header, 8));
    for (unsigned i = 1; i <= n + 1; i++) {
        XXH3_64bits_update(state, wire[i].iov_base, wire[i].iov_len);
    }
    le_put(header + 8, XXH3_64bits_digest(state), 8);
    XXH3_freeState(state);
    return true;
}

void frame_write(void *to, enum frame_kind kind, const struct iovec *chunks, unsigned n, size_t len)
{
    unsigned char *frame = to;
    unsigned char *p = frame + FRAME_HEADER_BYTES;
    const size_t wire_bytes = frame_wire_bytes(len);
    header_begin(frame, kind, len);
    for (unsigned i = 0; i < n; i++) {
        if (chunks[i].iov_len > 0) {
            memcpy(p, chunks[i].iov_base, chunks[i].iov_len);
        }
        p += chunks[i].iov_len;
    }
    assert(p == frame + FRAME_HEADER_BYTES + len);
    memset(p, 0, wire_bytes - FRAME_HEADER_BYTES - len);
    le_put(frame + 8, frame_checksum(frame, wire_bytes), 8);
}

void frame_reader_init(struct frame_reader *reader, uint32_t bytes_max)
{
    memset(reader, 0, sizeof(*reader));
    reader->bytes_max = bytes_max;
}

void frame_reader_fini(struct frame_reader *reader)
{
    free(reader->data);
    frame_reader_init(reader, 0);
}

/* Move the bytes that are left to the front. Payloads stay aligned, since `start` is a multiple of FRAME_ALIGN. */
static void reader_compact(struct frame_reader *r)
{
    const size_t held = r->end - r->start;
    assert(r->start % FRAME_ALIGN == 0);
    if (held == 0 && r->capacity > KEEP_BYTES_MAX) {
        free(r->data);
        r->data = NULL;
        r->capacity = 0;
    } else if (held > 0 && r->start > 0) {
        memmove(r->data, r->data + r->start, held);
    }
    r->start = 0;
    r->end = held;
}

/* Discards what has arrived of a frame that is being skipped. */
static void reader_skip(struct frame_reader *r)
{
    assert(r->data != NULL);
    char *rest = r->data + r->start + SKIPPED_WIRE_BYTES;
    const size_t held = r->end - r->start - SKIPPED_WIRE_BYTES, gone = held < r->to_skip ? held : r->to_skip;
    memmove(rest, rest + gone, held - gone);
    r->end -= gone;
    r->to_skip -= gone;
}

/* Returns how many bytes of the first buffered frame have not arrived, or 0 if that is not known yet. */
static size_t frame_missing(const struct frame_reader *r)
{
    if (r->end < FRAME_HEADER_BYTES) {
        return 0;
    }
    const size_t whole = frame_wire_bytes((size_t)le_get((const unsigned char *)r->data, 4));
    return whole > r->end ? whole - r->end : 0;
}

/* Makes the pages of a large buffer resident. Otherwise all links could be granted the same free memory. */
static void occupy(struct frame_reader *r)
{
    for (size_t at = r->end; r->capacity >= REFUSABLE_BYTES_MIN && at < r->capacity; at += PAGE_BYTES) {
        r->data[at] = 0;
    }
}

enum frame_status frame_reader_space(struct frame_reader *r, size_t want, char **space, size_t *len)
{
    reader_compact(r);
    if (r->skips) {
        reader_skip(r);
    }
    const size_t missing = r->skips ? 0 : frame_missing(r);
    if (want == 0) {
        want = 1;
    }
    const size_t need = missing > 0 && missing < want ? missing : want;
    if (r->capacity - r->end < need) {
        const size_t more = r->end > want ? r->end : want;
        const size_t goal = r->end + (missing > 0 && missing < more ? missing : more);
        char *data = swappable_realloc(r->data, r->end, goal);
        if (data == NULL && (missing == 0 || r->end < SKIPPED_BYTES_MIN)) {
            return FRAME_NO_MEMORY;
        }
        if (data == NULL) {
            r->skips = true;
            r->to_skip = missing;
            r->end = SKIPPED_WIRE_BYTES;
        } else {
            assert((uintptr_t)data % FRAME_ALIGN == 0);
            r->data = data;
            r->capacity = goal;
            occupy(r);
        }
    }
    *space = r->data + r->end;
    *len = r->capacity - r->end;
    return FRAME_OK;
}

bool frame_reader_is_full(const struct frame_reader *r)
{
    return r->end >= SKIPPED_BYTES_MIN && r->end == r->capacity && r->start == 0 && !r->skips && frame_missing(r) == 0;
}

void frame_reader_fed(struct frame_reader *r, size_t len)
{
    assert(len <= r->capacity - r->end);
    r->end += len;
}

enum frame_status frame_reader_next(struct frame_reader *r, enum frame_kind *kind, const void **payload, size_t *len)
{
    const size_t held = r->end - r->start;
    if (held < FRAME_HEADER_BYTES) {
        return FRAME_AGAIN;
    }
    const unsigned char *frame = (const unsigned char *)r->data + r->start;
    if (frame[4] != MAGIC_0 || frame[5] != MAGIC_1) {
        return FRAME_FOREIGN;
    }
    if (frame[6] != FRAME_VERSION) {
        return FRAME_BAD_VERSION;
    }
    if (frame[7] < FRAME_HELLO || frame[7] > FRAME_REFUSAL) {
        return FRAME_BAD_KIND;
    }
    const size_t bytes = (size_t)le_get(frame, 4);
    if (bytes > r->bytes_max) {
        return FRAME_TOO_BIG;
    }
    const size_t wire_bytes = frame_wire_bytes(bytes);
    const bool skips = r->skips;
    if (skips) {
        reader_skip(r);
    }
    if (skips ? r->to_skip > 0 : held < wire_bytes) {
        return FRAME_AGAIN;
    }
    if (!skips && le_get(frame + 8, 8) != frame_checksum(frame, wire_bytes)) {
        return FRAME_CORRUPT;
    }
    *kind = (enum frame_kind)frame[7];
    *payload = frame + FRAME_HEADER_BYTES;
    *len = bytes;
    r->start += skips ? SKIPPED_WIRE_BYTES : wire_bytes;
    r->skips = false;
    return skips ? FRAME_SKIPPED : FRAME_OK;
}

enum frame_status frame_read_one(const void *bytes, size_t len, enum frame_kind *kind, struct iovec *payload)
{
    struct frame_reader reader;
    const void *found = NULL;
    size_t size = 0;
    char *space;

    frame_reader_init(&reader, FRAME_ONE_BYTES_MAX);
    enum frame_status status = frame_reader_space(&reader, len, &space, &size);
    if (status == FRAME_OK) {
        size = len < size ? len : size;
        memcpy(space, bytes, size);
        frame_reader_fed(&reader, size);
        status = frame_reader_next(&reader, kind, &found, &size);
    }
    if (status == FRAME_OK && payload->iov_base != NULL) {
        payload->iov_len = size < payload->iov_len ? size : payload->iov_len;
        memcpy(payload->iov_base, found, payload->iov_len);
    }
    frame_reader_fini(&reader);
    return status;
}
