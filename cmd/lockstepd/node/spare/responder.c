#include "cmd/lockstepd/node/spare/responder.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/join/profile.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/limits/capacity.h"
#include "cmd/lockstepd/node/limits/host.h"
#include "cmd/lockstepd/node/limits/machine_memory.h"
#include "cmd/lockstepd/node/place.h"
#include "cmd/lockstepd/node/tier/scratch.h"
#include "net/peer.h"

/* The stack is small because the C library keeps it after the thread ends, which leaves less for data under `ulimit
 * -v`. */
#define STACK_BYTES (512u * 1024)
#define RELOAD_MS 1000u

struct responder {
    const struct config *config;
    struct pool_node *pool;
    struct memory_budget budget;
    uv_loop_t loop;
    uv_async_t stop;
    uv_timer_t reload;
    uv_thread_t thread;
    struct tls_keys *keys; /* NULL without TLS */
    struct peers *peers;
};

static size_t query_cb(void *ctx, const void *frame, size_t len, const struct tls *tls, void *answer)
{
    struct responder *r = ctx;
    struct challenge challenge;

    if (!challenge_decode(frame, len, &challenge)) {
        return r->pool != NULL ? pool_node_query(r->pool, frame, len, tls, answer) : 0;
    }
    (void)machine_memory_refresh(&r->budget, "");
    r->budget.n_groups = (unsigned)challenge.n_groups;
    struct profile profile = profile_describe(r->config, &r->budget);
    profile.id = 0;
    if (profile_may_prove(tls)) {
        profile_prove(&profile, r->config, challenge.nonce);
    }
    memcpy(answer, &profile, sizeof profile);
    const struct place place = place_own(r->config, "");
    memcpy((uint8_t *)answer + sizeof profile, &place, sizeof place);
    return sizeof profile + sizeof place;
}

static void reload_cb(uv_timer_t *timer)
{
    const struct responder *r = timer->data;
    char error[TLS_ERROR_MAX];

    if (r->keys != NULL && tls_keys_are_old(r->keys)) {
        (void)!tls_keys_load(r->keys, error); /* the main thread reads the same files, and logs what is wrong */
    }
}

static void stop_cb(uv_async_t *handle)
{
    struct responder *r = handle->data;

    if (r->peers != NULL) {
        peers_close(r->peers, NULL, NULL);
    }
    uv_close((uv_handle_t *)&r->reload, NULL);
    uv_close((uv_handle_t *)handle, NULL);
}

static void run(void *responder)
{
    (void)uv_run(&((struct responder *)responder)->loop, UV_RUN_DEFAULT);
}

static void release(struct responder *r)
{
    tls_keys_free(r->keys);
    (void)uv_loop_close(&r->loop);
    free(r);
}

/* Starts the responder. Returns NULL, or the reason why it failed. */
static const char *start(struct responder *r, char tls_error[TLS_ERROR_MAX])
{
    const struct config *c = r->config;
    const uv_thread_options_t options = {.flags = UV_THREAD_HAS_STACK_SIZE, .stack_size = STACK_BYTES};
    const char *why = "out of memory";

    if (certificates_for_nodes(c->certificates) != NULL &&
        (r->keys = certificates_copy_for_nodes(c->certificates, tls_error)) == NULL) {
        return tls_error;
    }
    r->peers = peers_new(&(struct peers_config){.loop = &r->loop,
                                                .ctx = r,
                                                .query = query_cb,
                                                .keys = r->keys,
                                                .plain_too = c->peer_auth == TLS_AUTH_OPTIONAL});
    if (r->peers == NULL || peers_listen(r->peers, c->addresses, c->peer_port, &why) != 0) {
        return why;
    }
    (void)uv_timer_start(&r->reload, reload_cb, RELOAD_MS, RELOAD_MS);
    return uv_thread_create_ex(&r->thread, &options, run, r) == 0 ? NULL : "a thread can't be started";
}

struct responder *responder_open(const struct config *config, struct pool_node *pool, char *error)
{
    struct responder *r = calloc(1, sizeof *r);
    char tls_error[TLS_ERROR_MAX];

    (void)snprintf(error, CONFIG_ERROR_MAX, "spare: out of memory, or too many open files");
    if (r == NULL || uv_loop_init(&r->loop) != 0) {
        free(r);
        return NULL;
    }
    if (uv_async_init(&r->loop, &r->stop, stop_cb) != 0) {
        release(r);
        return NULL;
    }
    (void)uv_timer_init(&r->loop, &r->reload);
    r->stop.data = r->reload.data = r;
    r->config = config;
    r->pool = pool;
    capacity_measure(&r->budget, config, 1);
    r->budget.stack_bytes = host_thread_pool_bytes() + (config->tier_bytes != 0 ? scratch_stack_bytes() : 0);
    const char *why = start(r, tls_error);
    if (why != NULL) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "spare: peer port %u: %s", config->peer_port, why);
        stop_cb(&r->stop);
        run(r);
        release(r);
        return NULL;
    }
    return r;
}

void responder_close(struct responder *r)
{
    (void)uv_async_send(&r->stop);
    (void)uv_thread_join(&r->thread);
    release(r);
}
