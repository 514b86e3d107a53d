#include "net/transport/outgoing.h"

#include <assert.h>

#include "net/shared.h"

struct splice {
    size_t at; /* the offset in `bytes` */
    struct shared *shared;
};

static const struct splice *splice_at(const struct outgoing *outgoing, size_t i)
{
    return (const struct splice *)(const void *)outgoing->splices.data + i;
}

size_t outgoing_splices(const struct outgoing *outgoing)
{
    return outgoing->splices.len / sizeof(struct splice);
}

struct shared *outgoing_shared(const struct outgoing *outgoing, size_t i)
{
    assert(i < outgoing_splices(outgoing));
    return splice_at(outgoing, i)->shared;
}

void outgoing_fini(struct outgoing *outgoing)
{
    for (size_t i = 0; i < outgoing_splices(outgoing); i++) {
        shared_release(splice_at(outgoing, i)->shared);
    }
    resp_buffer_fini(&outgoing->splices);
    resp_buffer_fini(&outgoing->bytes);
    outgoing->shared_bytes = 0;
}

bool outgoing_add_shared(struct outgoing *outgoing, struct shared *shared)
{
    const struct splice splice = {outgoing->bytes.len, shared};
    assert(shared->bytes.len > 0);
    resp_buffer_append(&outgoing->splices, &splice, sizeof(splice));
    if (outgoing->splices.failed) {
        return false;
    }
    outgoing->shared_bytes += shared->bytes.len;
    shared->references++;
    return true;
}

struct iovec outgoing_next(const struct outgoing *outgoing, struct outgoing_cursor *cursor, size_t len)
{
    const struct splice *splice =
        cursor->splice < outgoing_splices(outgoing) ? splice_at(outgoing, cursor->splice) : NULL;
    const size_t own = (splice != NULL ? splice->at : outgoing->bytes.len) - cursor->own;
    if (own > 0) {
        const struct iovec piece = {outgoing->bytes.data + cursor->own, own < len ? own : len};
        cursor->own += piece.iov_len;
        return piece;
    }
    assert(splice != NULL);
    const size_t rest = splice->shared->bytes.len - cursor->shared;
    const struct iovec piece = {splice->shared->bytes.data + cursor->shared, rest < len ? rest : len};
    cursor->shared += piece.iov_len;
    if (piece.iov_len == rest) {
        *cursor = (struct outgoing_cursor){.own = cursor->own, .splice = cursor->splice + 1};
    }
    return piece;
}
