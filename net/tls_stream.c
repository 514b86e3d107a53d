#include "net/tls_stream.h"

#include <limits.h>
#include <stdlib.h>

/* Returns how many bytes the stream took, or a libuv error. */
static int try_write(struct tls *tls, uv_stream_t *stream, size_t *left)
{
    const char *data;
    const size_t len = tls_output(tls, &data);
    *left = len;
    if (len == 0) {
        return 0;
    }
    uv_buf_t buf = uv_buf_init((char *)(uintptr_t)data, len < INT_MAX ? (unsigned)len : INT_MAX);
    const int written = uv_try_write(stream, &buf, 1);
    if (written > 0) {
        tls_sent(tls, (size_t)written);
        *left -= (size_t)written;
    }
    return written == UV_EAGAIN ? 0 : written;
}

int tls_stream_send(struct tls *tls, uv_stream_t *stream, uv_write_t *req, char **rest, uv_write_cb cb)
{
    size_t left;
    const int written = try_write(tls, stream, &left);
    if (written < 0 || left == 0) {
        return written < 0 ? written : 0;
    }
    char *data = tls_take_output(tls, &left);
    uv_buf_t buf = uv_buf_init(data, (unsigned)left);
    const int status = uv_write(req, stream, &buf, 1, cb);
    if (status != 0) {
        free(data);
        return status;
    }
    *rest = data;
    return 1;
}

void tls_stream_try(struct tls *tls, uv_stream_t *stream)
{
    size_t left;
    (void)try_write(tls, stream, &left);
}
