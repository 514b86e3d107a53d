#include "cmd/sync/loop.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstep/clock.h"

#define BATCH_BYTES ((size_t)1024 * 1024)
#define READ_WAIT_MS 100u
#define IDLE_WRITE_MS 1000u /* the interval between batches without changes */
#define STEADY_MS 1000u     /* an attempt that has worked this long has recovered, even without changes */
#define PROGRESS_MS 5000u
#define BACKOFF_MS_MIN 25u
#define BACKOFF_MS_MAX 2000u
#define COPY_PAUSE_MS_MAX 600000u
#define STANDBY_CHECK_MS 60000u
#define ONCE_TIMEOUTS 3u /* --once retries for this multiple of --timeout-ms */
#define MESSAGES_MAX 8u
#define FINGERPRINT_BYTES 17u /* 16 digits and a slash, before the source's position */

struct loop {
    struct sync *sync;
    const struct loop_parts *parts;
    struct sync_metrics metrics;
    char fingerprint[FINGERPRINT_BYTES + 1];
    bool is_done;
    unsigned copy_pause_ms; /* the pause after the next initial copy that fails */
    /* These fields describe the failures since the last recovery. */
    uint64_t failed_ms; /* when the first failure was */
    unsigned backoff_ms;
    uint64_t messages[MESSAGES_MAX]; /* hashes of the last messages that were logged */
    unsigned n_messages;
};

/* The state that lasts as long as one token of the lease. */
struct attempt {
    void *source, *sink;
    size_t bytes_max;
    struct batch batch;
    char *position; /* the newest position, with the fingerprint */
    bool is_stored; /* the sink has stored `position` */
    uint64_t opened_ms, written_ms, progress_ms;
};

static uint64_t hash_text(const char *text, uint64_t seed)
{
    return text == NULL ? XXH64("", 1, seed) : XXH64(text, strlen(text), seed);
}

/* Hashes the settings that give a position its meaning. The hash is stored with the position, so changing this function
 * stops every running connector. */
static uint64_t fingerprint_of(const struct sync_settings *settings)
{
    uint64_t maps = 0; /* a sum, so that the order of the maps does not matter */

    for (unsigned i = 0; i < settings->n_maps; i++) {
        maps += hash_text(settings->maps[i].key, hash_text(settings->maps[i].name, 0));
    }
    const uint64_t hash = hash_text(settings_direction(settings->direction), maps + settings->form);
    return hash_text(settings->ledger, hash_text(settings->prefix != NULL ? settings->prefix : "", hash));
}

static void fingerprint_format(const struct sync_settings *settings, char text[FINGERPRINT_BYTES + 1])
{
    (void)snprintf(text, FINGERPRINT_BYTES + 1, "%016" PRIx64 "/", fingerprint_of(settings));
}

static enum sync_status fingerprint_check(struct sync *sync, const char *position)
{
    char fingerprint[FINGERPRINT_BYTES + 1];

    fingerprint_format(sync->settings, fingerprint);
    if (position != NULL && strncmp(position, fingerprint, FINGERPRINT_BYTES) != 0) {
        return sync_fail(sync, SYNC_STOP,
                         "the position of the connector %s was stored with another direction, --table, --topic, --as, "
                         "--prefix or --ledger. For a further connector, give another --name. To change this one and "
                         "begin anew, start it once with --reset",
                         sync->settings->name);
    }
    return SYNC_OK;
}

enum sync_status loop_check_position(struct sync *sync, const struct sink_ops *sink)
{
    char *position = NULL;
    enum sync_status status = sink->peek(sync, &position);

    status = status == SYNC_OK ? fingerprint_check(sync, position) : status;
    if (status == SYNC_OK) {
        sync->stored = allocated(strdup(position != NULL ? position + FINGERPRINT_BYTES : ""));
    }
    free(position);
    return status;
}

static void publish(struct loop *loop, enum sync_role role)
{
    const struct sync *sync = loop->sync;

    loop->metrics.role = role;
    loop->metrics.is_copying = sync->is_copying;
    loop->metrics.copied = sync->copied;
    loop->metrics.to_copy = sync->to_copy;
    loop->metrics.backlog = sync->backlog;
    loop->metrics.split = sync->split;
    loop->metrics.skipped = sync->skipped;
    metrics_publish(loop->parts->metrics, &loop->metrics);
}

static void failures_forget(struct loop *loop)
{
    loop->metrics.is_failing = false;
    loop->n_messages = 0;
}

static void pause_unless_stopping(unsigned ms)
{
    for (const uint64_t until_ms = now_ms() + ms; now_ms() < until_ms && !sync_is_stopping();) {
        pause_ms(BACKOFF_MS_MIN);
    }
}

static void failure_log(struct loop *loop)
{
    const uint64_t hash = hash_text(loop->sync->error, 0);

    for (unsigned i = 0; i < loop->n_messages && i < MESSAGES_MAX; i++) {
        if (loop->messages[i] == hash) {
            return;
        }
    }
    loop->messages[loop->n_messages++ % MESSAGES_MAX] = hash;
    sync_log("retrying: %s", loop->sync->error);
}

/* Pauses after a failure. Returns false if --once gives up instead. */
static bool back_off(struct loop *loop)
{
    struct sync *sync = loop->sync;

    if (!loop->metrics.is_failing) {
        loop->metrics.is_failing = true;
        loop->failed_ms = now_ms();
        loop->backoff_ms = BACKOFF_MS_MIN;
    }
    const uint64_t failing_ms = now_ms() - loop->failed_ms;
    if (sync->settings->is_once && failing_ms >= (uint64_t)ONCE_TIMEOUTS * sync->settings->timeout_ms) {
        (void)sync_fail(sync, SYNC_STOP, "--once gives up after %.1f s: %s", (double)failing_ms / 1000, sync->error);
        return false;
    }
    failure_log(loop);
    loop->metrics.errors++;
    publish(loop, ROLE_STARTING);
    pause_unless_stopping(loop->backoff_ms);
    loop->backoff_ms = 2 * loop->backoff_ms < BACKOFF_MS_MAX ? 2 * loop->backoff_ms : BACKOFF_MS_MAX;
    return true;
}

/* Pauses after a failed initial copy. Each copy reads whole tables, so one that keeps failing must become rare. */
static void back_off_copy(struct loop *loop)
{
    const unsigned ms = loop->copy_pause_ms;

    if (ms > BACKOFF_MS_MAX) {
        sync_log("the copy has failed repeatedly: the next one begins in %u s", ms / 1000);
    }
    pause_unless_stopping(ms);
    loop->copy_pause_ms = ms == 0 ? BACKOFF_MS_MAX : 2 * ms < COPY_PAUSE_MS_MAX ? 2 * ms : COPY_PAUSE_MS_MAX;
}

/* Checks that this standby could take over, since a rolling update stops the active copy once it reports ready. */
static enum sync_status standby_check(struct loop *loop)
{
    struct sync *sync = loop->sync;

    sync->is_standby = true;
    const bool is_ready = loop_check_position(sync, loop->parts->sink) == SYNC_OK &&
                          loop->parts->sink->check(sync) == SYNC_OK && loop->parts->source->check(sync) == SYNC_OK;
    sync->is_standby = sync->is_copying = false;
    free(sync->stored);
    sync->stored = NULL;
    return is_ready ? SYNC_OK : sync_fail(sync, SYNC_AGAIN, "this standby could not take over: %s", sync->error);
}

/* Waits for the lease. --once and --reset wait only until a dead copy's lease would expire: as a standby, --reset would
 * take effect at some later failover. */
static enum sync_status lease_await(struct loop *loop)
{
    struct sync *sync = loop->sync;
    const struct sync_settings *settings = sync->settings;
    const uint64_t deadline_ms = now_ms() + settings->lease_ms + settings->timeout_ms;
    const bool may_stay = !settings->is_once && !sync->must_reset;
    uint64_t check_ms = 0;

    while (!sync_is_stopping()) {
        const enum sync_status status = loop->parts->lease_ops->take(loop->parts->lease, sync);
        if (status != SYNC_OK || sync->token != 0) {
            return status;
        }
        if (!may_stay && now_ms() >= deadline_ms) {
            return sync_fail(sync, SYNC_STOP, "another copy of the connector %s is active; stop all copies before %s",
                             settings->name, sync->must_reset ? "--reset" : "--once");
        }
        loop->metrics.current_ms = wall_ms();
        loop->metrics.is_measured = false;
        if (may_stay && now_ms() >= check_ms) {
            if (standby_check(loop) != SYNC_OK) {
                return SYNC_AGAIN;
            }
            check_ms = now_ms() + STANDBY_CHECK_MS;
        }
        if (loop->metrics.role != ROLE_STANDBY) {
            sync_log("standby: another copy of the connector %s has the lease. If that is a different connector, give "
                     "this one its own --name",
                     settings->name);
        }
        failures_forget(loop);
        sync->is_copying = false;
        sync->backlog = 0;
        publish(loop, ROLE_STANDBY);
    }
    return SYNC_AGAIN;
}

static void position_set(const struct loop *loop, struct attempt *attempt, const char *of_source)
{
    const size_t size = FINGERPRINT_BYTES + strlen(of_source) + 1;
    char *position = allocated(malloc(size));

    (void)snprintf(position, size, "%s%s", loop->fingerprint, of_source);
    attempt->is_stored = attempt->is_stored && attempt->position != NULL && strcmp(position, attempt->position) == 0;
    free(attempt->position);
    attempt->position = position;
}

static enum sync_status position_store(struct loop *loop, struct attempt *attempt)
{
    assert(attempt->position != NULL);
    batch_set_position(&attempt->batch, attempt->position);
    const enum sync_status status = loop->parts->sink->write(attempt->sink, &attempt->batch);
    attempt->is_stored = status == SYNC_OK;
    return status;
}

/* Stores the empty position before anything is read, so that retrying a reset sends nothing twice. */
static enum sync_status position_reset(struct loop *loop, struct attempt *attempt)
{
    position_set(loop, attempt, "");
    const enum sync_status status = position_store(loop, attempt);
    if (status == SYNC_OK) {
        loop->sync->must_reset = false;
        sync_log("reset: the stored position is dropped");
    }
    return status;
}

static enum sync_status attempt_open(struct loop *loop, struct attempt *attempt)
{
    struct sync *sync = loop->sync;
    enum sync_status status = loop->parts->sink->open(sync, &attempt->sink, &attempt->position, &attempt->bytes_max);

    if (status == SYNC_OK && sync->must_reset) {
        status = position_reset(loop, attempt);
    }
    if (status != SYNC_OK) {
        return status;
    }
    if (fingerprint_check(sync, attempt->position) != SYNC_OK) {
        return SYNC_STOP;
    }
    const char *position = attempt->position != NULL ? attempt->position + FINGERPRINT_BYTES : "";
    sync->is_copying = sync->is_drained = false;
    sync->backlog = sync->current_ms = 0;
    status = loop->parts->source->open(sync, position[0] != '\0' ? position : NULL, &attempt->source);
    if (status == SYNC_OK) {
        attempt->opened_ms = now_ms();
        if (!loop->metrics.is_failing) {
            sync_log("active: %s%.200s", position[0] != '\0' ? "resuming at " : "no position is stored", position);
        }
        publish(loop, ROLE_ACTIVE);
    }
    return status;
}

/* Retries the batch until it fits in memory. The source is closed first, so that it holds no lock or snapshot. */
static enum sync_status await_memory(struct loop *loop, struct attempt *attempt)
{
    struct sync *sync = loop->sync;
    enum sync_status status = SYNC_AGAIN;

    loop->parts->source->close(attempt->source);
    attempt->source = NULL;
    while (status == SYNC_AGAIN && sync->is_full && !sync_is_stopping() &&
           !loop->parts->lease_ops->is_lost(loop->parts->lease)) {
        status = back_off(loop) ? position_store(loop, attempt) : SYNC_STOP;
    }
    return status;
}

static enum sync_status attempt_write(struct loop *loop, struct attempt *attempt)
{
    enum sync_status status = position_store(loop, attempt);

    if (status == SYNC_AGAIN && loop->sync->is_full) {
        status = await_memory(loop, attempt);
    }
    if (status != SYNC_OK) {
        return status;
    }
    attempt->written_ms = now_ms();
    loop->metrics.changes += attempt->batch.n;
    loop->metrics.batches += attempt->batch.n > 0;
    if (attempt->source == NULL) {
        return sync_fail(loop->sync, SYNC_AGAIN, "the destination has memory again");
    }
    if (loop->parts->source->confirm == NULL) {
        return SYNC_OK;
    }
    return loop->parts->source->confirm(attempt->source, attempt->position + FINGERPRINT_BYTES);
}

/* Updates the log and the metrics after a step that has worked. */
static void attempt_report(struct loop *loop, struct attempt *attempt)
{
    const struct sync *sync = loop->sync;
    const struct batch *batch = &attempt->batch;
    const uint64_t now = now_ms();

    if (loop->metrics.is_failing && (batch->n > 0 || now - attempt->opened_ms >= STEADY_MS)) {
        sync_log("active: recovered after %.1f s", (double)(now - loop->failed_ms) / 1000);
        failures_forget(loop);
    }
    if (sync->is_copying && now >= attempt->progress_ms) {
        attempt->progress_ms = now + PROGRESS_MS;
        if (sync->to_copy > sync->copied) {
            sync_log("initial copy: %" PRIu64 " of about %" PRIu64, sync->copied, sync->to_copy);
        } else {
            sync_log("initial copy: %" PRIu64 " so far", sync->copied);
        }
    } else if (!sync->is_copying && loop->metrics.is_copying) {
        sync_log("initial copy: done, %" PRIu64 " in all", sync->copied);
        loop->copy_pause_ms = 0;
    }
    if (sync->current_ms != 0) {
        loop->metrics.current_ms = sync->current_ms;
        loop->metrics.is_measured = true;
    } else if (!loop->metrics.is_measured && batch->source_ms != 0 && batch->source_ms < loop->metrics.current_ms) {
        loop->metrics.current_ms = batch->source_ms;
    }
    publish(loop, ROLE_ACTIVE);
}

static enum sync_status attempt_step(struct loop *loop, struct attempt *attempt)
{
    struct sync *sync = loop->sync;
    struct batch *batch = &attempt->batch;

    batch_clear(batch);
    enum sync_status status = loop->parts->source->read(attempt->source, batch, attempt->bytes_max, READ_WAIT_MS);
    if (status == SYNC_OK && loop->parts->lease_ops->is_lost(loop->parts->lease)) {
        status = sync_fail(sync, SYNC_AGAIN, "the lease has expired; if this recurs, raise --lease-ms");
    }
    if (status != SYNC_OK) {
        return status;
    }
    assert(batch->n == 0 || batch->position != NULL);
    if (batch->position != NULL) {
        position_set(loop, attempt, batch->position);
    }
    const bool is_last = sync->settings->is_once && sync->is_drained && !sync->is_copying;
    const bool is_due =
        is_last || sync->is_copying || sync_is_stopping() || now_ms() - attempt->written_ms >= IDLE_WRITE_MS;
    if (batch->n > 0 || sync->release_last != 0 || (!attempt->is_stored && is_due)) {
        status = attempt_write(loop, attempt);
    }
    if (status == SYNC_OK) {
        loop->is_done = is_last;
        attempt_report(loop, attempt);
    }
    return status;
}

/* Runs one attempt, and releases the lease at its end, so that the next token fences any write still in flight. */
static enum sync_status attempt_run(struct loop *loop)
{
    struct attempt attempt = {.bytes_max = BATCH_BYTES, .is_stored = true};
    enum sync_status status = lease_await(loop);

    if (status == SYNC_OK) {
        publish(loop, ROLE_STARTING);
        status = attempt_open(loop, &attempt);
    }
    while (status == SYNC_OK && !loop->is_done && !sync_is_stopping()) {
        status = attempt_step(loop, &attempt);
    }
    if (status == SYNC_STOP && attempt.sink != NULL && loop->parts->lease_ops->is_lost(loop->parts->lease)) {
        status = SYNC_AGAIN; /* the lease is lost, so the new active copy may have caused the error */
    }
    char error[sizeof loop->sync->error]; /* save the error, since closing may fail too */
    memcpy(error, loop->sync->error, sizeof error);
    if (attempt.source != NULL) {
        loop->parts->source->close(attempt.source);
    }
    if (attempt.sink != NULL) {
        loop->parts->sink->close(attempt.sink);
    }
    loop->parts->lease_ops->release(loop->parts->lease);
    memcpy(loop->sync->error, error, sizeof error);
    batch_fini(&attempt.batch);
    free(attempt.position);
    return status;
}

bool loop_run(struct sync *sync, const struct loop_parts *parts)
{
    struct loop loop = {.sync = sync, .parts = parts, .metrics.current_ms = wall_ms()};

    sync->must_reset = sync->settings->resets;
    fingerprint_format(sync->settings, loop.fingerprint);
    while (!loop.is_done && !sync_is_stopping()) {
        sync->copied = 0;
        const enum sync_status status = attempt_run(&loop);
        if (status == SYNC_STOP || (status == SYNC_AGAIN && !sync_is_stopping() && !back_off(&loop))) {
            return false;
        }
        if (sync->is_copying && sync->copied > 0) {
            back_off_copy(&loop);
        }
    }
    if (sync->settings->is_once && !loop.is_done) {
        (void)sync_fail(sync, SYNC_STOP, "a signal came before --once had finished; run it again to continue");
        return false;
    }
    sync_log("%s: %" PRIu64 " changes written", loop.is_done ? "done" : "ended by a signal", loop.metrics.changes);
    return true;
}
