/* The frames that carry tunnels between nodes. The input is a series of frames, each after a byte with its length; the
 * length 0 is a loop iteration. Each tunnel echoes what it gets, and closes after the byte '!'. */
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/router/tunnel.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static size_t n_open, bytes_left;

static void check(bool condition)
{
    if (!condition) {
        abort();
    }
}

static bool work_cb(void *owner)
{
    struct tunnel *tunnel = owner;
    const struct iovec input = tunnel_input(tunnel);

    if (input.iov_len == 0) {
        return false;
    }
    check(input.iov_len <= bytes_left); /* no byte is delivered twice */
    bytes_left -= input.iov_len;
    resp_buffer_append(&tunnel->out, input.iov_base, input.iov_len);
    tunnel_consume(tunnel, input.iov_len);
    if (memchr(input.iov_base, '!', input.iov_len) != NULL) {
        n_open--;
        tunnel_close(tunnel, (struct tunnel_end){.reason = TUNNEL_CLOSED});
    }
    return false;
}

static void ended_cb(void *owner, const struct tunnel_end *end)
{
    (void)owner;
    check(n_open-- > 0);
    check(end->reason < TUNNEL_REASONS && end->slot < KEY_SLOTS && end->owner < STORE_SHARDS_MAX);
}

static bool accept_cb(void *ctx, struct tunnel *tunnel)
{
    static const struct tunnel_ops ops = {work_cb, ended_cb};

    (void)ctx;
    if (n_open == 4) {
        return false;
    }
    n_open++;
    tunnel->ops = &ops;
    tunnel->owner = tunnel;
    return true;
}

static bool always_cb(void *ctx, struct shard_peer peer)
{
    (void)ctx, (void)peer;
    return true;
}

/* What the tunnels send must be well-formed. */
static bool send_cb(void *tunnels, struct shard_peer to, struct iovec frame)
{
    check(tunnels_receive(*(struct tunnels **)tunnels, to, frame.iov_base, frame.iov_len));
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct shard_peer peer = {1, 1};
    struct deferred_queue steps;
    struct timeouts timeouts = {0};
    uv_loop_t loop;

    check(uv_loop_init(&loop) == 0);
    deferred_queue_init(&steps, &loop);
    timeouts_init(&timeouts, &loop);
    struct tunnels *tunnels = tunnels_new(&(struct tunnels_config){&loop, &steps, &timeouts, accept_cb, always_cb,
                                                                   always_cb, send_cb, (void *)&tunnels, NULL});
    check(tunnels != NULL);
    for (bytes_left = size; size > 0;) {
        const size_t len = data[0] < size ? data[0] : size - 1;
        if (len == 0) {
            (void)uv_run(&loop, UV_RUN_NOWAIT);
        } else if (!tunnels_receive(tunnels, peer, data + 1, len)) {
            tunnels_unlinked(tunnels, peer);
            check(n_open == 0);
        }
        data += 1 + len;
        size -= 1 + len;
    }
    tunnels_stop(tunnels);
    check(n_open == 0); /* each has ended once */
    tunnels_free(tunnels);
    deferred_queue_close(&steps);
    timeouts_close(&timeouts);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    check(uv_loop_close(&loop) == 0);
    return 0;
}
