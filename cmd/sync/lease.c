#include "cmd/sync/lease.h"

#include <assert.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#include "cmd/sync/lockstep/link.h"

#define BLOCK_MS "250"
#define CALL_MS_MIN 1000u /* well above BLOCK_MS */
#define RETRY_MS 50u

struct lease {
    /* While the renewal thread runs, only that thread uses these fields. */
    struct sync_settings settings; /* a copy, with a timeout that leaves time to try another node */
    struct sync sync;
    struct link link;
    bool has_failed; /* the last call has failed */
    char token[24];  /* "" once the lease is released */
    char px[16];

    uv_thread_t thread;
    uv_mutex_t mutex;
    uv_cond_t released;
    bool is_held; /* the thread runs; changed under `mutex` */
    atomic_bool is_lost;
};

static enum sync_status call(struct lease *lease, int argc, const char *const *argv, struct reply_item *reply)
{
    if (lease->has_failed) { /* closed only now, since the caller borrowed the error reply */
        link_close(&lease->link);
    }
    enum sync_status status = lease->link.connection != NULL ? SYNC_OK : link_open(&lease->link, &lease->sync);
    if (status == SYNC_OK) {
        status = link_call(&lease->link, argc, argv, NULL, reply);
    }
    lease->has_failed = status != SYNC_OK;
    return status;
}

/* Waits up to `ms` for the next renewal. Returns false if the lease is to be released. */
static bool renew_wait(struct lease *lease, unsigned ms)
{
    uv_mutex_lock(&lease->mutex);
    if (lease->is_held) {
        (void)uv_cond_timedwait(&lease->released, &lease->mutex, (uint64_t)ms * 1000000);
    }
    const bool is_held = lease->is_held;
    uv_mutex_unlock(&lease->mutex);
    return is_held;
}

static void renew_run(void *ctx)
{
    struct lease *lease = ctx;
    const char *key = lease->sync.lease_key;
    /* Renew with PEXPIRE: SET would make the key a plain string, which can be evicted. */
    const char *const argv[] = {"CHECK", "FENCE", key, lease->token, "PEXPIRE", key, lease->px};
    enum sync_status status = SYNC_OK;

    while (!lease->is_lost && renew_wait(lease, status == SYNC_OK ? lease->settings.lease_ms / 3 : RETRY_MS)) {
        struct reply_item reply = {0};
        status = call(lease, 7, argv, &reply);
        lease->is_lost = status == SYNC_STOP || reply_has_code(&reply, "FENCED");
        if (status == SYNC_STOP) {
            sync_log("can't renew the lease: %s", lease->sync.error);
        }
    }
}

static enum sync_status unlock(struct lease *lease)
{
    const char *const argv[] = {"DELEX", lease->sync.lease_key, "IFEQ", lease->token};
    struct reply_item reply;
    const enum sync_status status = lease->token[0] == '\0' ? SYNC_OK : call(lease, 4, argv, &reply);

    if (status == SYNC_OK) {
        lease->token[0] = '\0';
    }
    return status;
}

static enum sync_status lease_take(void *ctx, struct sync *sync)
{
    struct lease *lease = ctx;
    const char *const argv[] = {"LOCK", sync->lease_key, "PX", lease->px, "BLOCK", BLOCK_MS};
    struct reply_item reply;

    assert(!lease->is_held);
    sync->token = 0;
    enum sync_status status = unlock(lease);
    if (status == SYNC_OK) {
        status = call(lease, 6, argv, &reply);
    }
    if (status != SYNC_OK) {
        return sync_fail(sync, status, "%s", lease->sync.error);
    }
    if (reply.is_null) {
        return SYNC_OK;
    }
    if (reply.type != ':' || reply.integer <= 0) {
        return sync_fail(sync, SYNC_STOP, "LOCK gave no token; check that --addr names nodes of Lockstep");
    }
    (void)snprintf(lease->token, sizeof lease->token, "%" PRId64, reply.integer);
    lease->is_lost = false;
    lease->is_held = true;
    if (uv_thread_create(&lease->thread, renew_run, lease) != 0) {
        lease->is_held = false;
        return sync_fail(sync, SYNC_AGAIN, "can't start a thread; raise the limit on processes or memory");
    }
    sync->token = (uint64_t)reply.integer;
    return SYNC_OK;
}

static bool lease_is_lost(void *ctx)
{
    const struct lease *lease = ctx;
    return lease->is_lost;
}

static void lease_release(void *ctx)
{
    struct lease *lease = ctx;

    if (!lease->is_held) {
        return;
    }
    uv_mutex_lock(&lease->mutex);
    lease->is_held = false;
    uv_cond_signal(&lease->released);
    uv_mutex_unlock(&lease->mutex);
    (void)uv_thread_join(&lease->thread);
    (void)unlock(lease);
}

const struct lease_ops lockstep_lease = {lease_take, lease_is_lost, lease_release};

struct lease *lease_new(const struct sync *sync)
{
    struct lease *lease = calloc(1, sizeof *lease);
    const uint32_t third_ms = sync->settings->lease_ms / 3;

    if (lease == NULL || uv_mutex_init(&lease->mutex) != 0 || uv_cond_init(&lease->released) != 0) {
        free(lease);
        return NULL;
    }
    lease->settings = *sync->settings;
    lease->settings.timeout_ms = third_ms > CALL_MS_MIN ? third_ms : CALL_MS_MIN;
    lease->sync = *sync;
    lease->sync.settings = &lease->settings;
    (void)snprintf(lease->px, sizeof lease->px, "%" PRIu32, lease->settings.lease_ms);
    return lease;
}

void lease_free(struct lease *lease)
{
    assert(!lease->is_held);
    link_close(&lease->link);
    uv_cond_destroy(&lease->released);
    uv_mutex_destroy(&lease->mutex);
    free(lease);
}
