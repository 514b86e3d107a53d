#include "cmd/lockstepd/executor/admission/eviction.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "store/arg.h"
#include "store/merge_eviction.h"
#include "store/prepared.h"

/* Eviction keeps 1/HEADROOM_PART of the limit free, and at most HEADROOM_MAX. */
#define HEADROOM_PART 256u
#define HEADROOM_MAX ((uint64_t)4 * 1024 * 1024)
/* If few keys are evictable, finding victims is slow. One call examines at most this many, in a few milliseconds. */
#define EXAMINED_MAX 65536u
/* Factor on the work per call while eviction lags far behind the writes. */
#define CATCH_UP_FACTOR 8u

#define REPORT_INTERVAL_US 100000u

void eviction_set_policy(struct executor *ex, enum store_policy policy)
{
    if (ex->eviction.policy != policy) {
        ex->eviction.policy = policy;
        ex->eviction.is_exhausted = false;
        store_set_policy(ex->config.store, policy);
    }
}

bool eviction_covers_all_keys(const struct executor *ex)
{
    return ex->eviction.policy >= STORE_ALLKEYS_LRU && !eviction_spares_databases(ex);
}

bool eviction_applies_to(const struct executor *ex, unsigned database)
{
    return ex->eviction.policy != STORE_NOEVICTION &&
           (ex->config.settings.databases.protected_databases >> database & 1) == 0;
}

bool eviction_spares_databases(const struct executor *ex)
{
    return ex->eviction.policy != STORE_NOEVICTION && ex->config.settings.databases.protected_databases != 0;
}

static bool may_evict(const struct executor *ex)
{
    return ex->eviction.policy != STORE_NOEVICTION || store_merge_sheds_hidden(ex->config.store);
}

bool eviction_finds_keys(const struct executor *ex)
{
    return may_evict(ex) && !ex->eviction.is_exhausted;
}

static bool evict(struct executor *ex, const struct store_victim *victim)
{
    char revision[24];
    const int len = snprintf(revision, sizeof revision, "%" PRIu64, victim->revision);
    const struct iovec argv[] = {arg_of(STORE_EVICT_COMMAND), victim->name, {revision, (size_t)len}};

    const uint64_t before = ex->writes.queue_bytes;

    ex->own.database = victim->database;
    (void)executor_command(ex, argv, 3, EXECUTOR_DROP);
    ex->own.database = 0;
    if (ex->writes.queue_bytes <= before) {
        return false; /* the eviction command was not added to a batch */
    }
    /* Queued commands count as growth. An eviction adds no data, so its own bytes are credited too. */
    admission_evicts(ex, ex->writes.open, victim->bytes + ex->writes.queue_bytes - before);
    ex->writes.open->evicting_in[victim->database] += victim->bytes;
    ex->eviction.limits.evicting_bytes[victim->database] += victim->bytes;
    return true;
}

void eviction_end(struct executor *ex, const struct exec_batch *batch)
{
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        assert(ex->eviction.limits.evicting_bytes[i] >= batch->evicting_in[i]);
        ex->eviction.limits.evicting_bytes[i] -= batch->evicting_in[i];
    }
}

/* Evicts from a set of databases, with `effort` times the usual work at most. A quarter of the queue is left to the
 * writes that need the memory. */
static enum eviction_result free_memory(struct executor *ex, unsigned databases, uint64_t bytes, unsigned effort)
{
    const uint64_t queue_max = ex->config.queue_bytes_max - ex->config.queue_bytes_max / 4;
    struct store_victim victim;
    uint64_t freed = 0;
    unsigned looked_at = 0;

    for (unsigned i = 0; freed < bytes; i++) {
        if (i == effort * ex->limits.victims || looked_at >= effort * EXAMINED_MAX ||
            ex->writes.queue_bytes > queue_max || admission_has_many_evictions(ex)) {
            return EVICTION_PAUSED;
        }
        const uint64_t n_pending = ex->writes.admission.n_evictions;
        const bool is_found =
            store_choose_victim_in(ex->config.store, databases, n_pending, &victim) && evict(ex, &victim);
        if (databases == STORE_ALL_DATABASES) {
            ex->eviction.is_exhausted = !is_found;
        }
        if (!is_found && store_prepared(ex->config.store) != NULL && transactions_are_on(ex)) {
            participant_leave_gaps(ex); /* the last victims may be locked */
        }
        if (!is_found) {
            return EVICTION_NO_KEYS;
        }
        freed += victim.bytes;
        looked_at += victim.looked_at;
    }
    return EVICTION_DONE;
}

/* Returns the bytes by which the excess of the database has shrunk. */
static uint64_t trim(struct executor *ex, unsigned database, uint64_t bytes_max, unsigned effort)
{
    const uint64_t excess = eviction_applies_to(ex, database) ? database_limits_excess(ex, database) : 0;
    const uint64_t before = ex->eviction.limits.evicting_bytes[database];
    const unsigned bit = 1u << database;
    const enum eviction_result result = free_memory(ex, bit, excess < bytes_max ? excess : bytes_max, effort);

    /* Keys that a transaction across shards has locked can soon be evicted. */
    if (result == EVICTION_NO_KEYS && store_prepared(ex->config.store) == NULL) {
        ex->eviction.limits.exhausted |= bit;
    } else if (result != EVICTION_PAUSED || ex->eviction.limits.evicting_bytes[database] > before) {
        ex->eviction.limits.exhausted &= ~bit;
    }
    return ex->eviction.limits.evicting_bytes[database] - before;
}

void eviction_trim_database(struct executor *ex, unsigned database, uint64_t bytes_max)
{
    if ((ex->eviction.limits.exhausted >> database & 1) == 0) { /* else one search per loop iteration is enough */
        (void)trim(ex, database, bytes_max, 1);
    }
}

enum eviction_result eviction_free_memory(struct executor *ex, uint64_t bytes)
{
    const unsigned effort = admission_lags(ex) ? CATCH_UP_FACTOR : 1;
    uint64_t freed = 0;

    if (!may_evict(ex)) {
        return EVICTION_NO_KEYS;
    }
    for (unsigned left = ex->eviction.limits.limited & ~ex->eviction.limits.exhausted; left != 0 && freed < bytes;
         left &= left - 1) {
        freed += trim(ex, (unsigned)__builtin_ctz(left), bytes - freed, effort);
    }
    return free_memory(ex, STORE_ALL_DATABASES, bytes > freed ? bytes - freed : 0, effort);
}

static void trim_databases(struct executor *ex)
{
    const bool has_space = ex->writes.queue_bytes < ex->config.queue_bytes_max / 8;

    for (unsigned left = ex->eviction.limits.limited; left != 0; left &= left - 1) {
        (void)trim(ex, (unsigned)__builtin_ctz(left), UINT64_MAX, has_space ? CATCH_UP_FACTOR : 1);
    }
}

void eviction_keep_headroom(struct executor *ex)
{
    trim_databases(ex);

    const uint64_t limit = ex->writes.admission.limit_bytes;
    const uint64_t room = limit / HEADROOM_PART < HEADROOM_MAX ? limit / HEADROOM_PART : HEADROOM_MAX;
    const uint64_t missing = may_evict(ex) ? admission_excess(ex, room) : 0;
    /* Evictions that nobody waits for must not fill the queue: clients would be paused. */
    const bool hurries = admission_lags(ex) && ex->writes.queue_bytes < ex->config.queue_bytes_max / 8;

    if (missing == 0) {
        ex->eviction.is_exhausted = false;
    } else if (store_prepared_of(ex->config.store, 0) == NULL || admission_lags(ex)) {
        /* A prepared batch may lock all victims, so evict during one only if eviction lags. */
        (void)free_memory(ex, STORE_ALL_DATABASES, missing, hurries ? CATCH_UP_FACTOR : 1);
    }
}

static void send_uses(struct executor *ex, struct iovec uses)
{
    const struct resp_buffer items = {.data = uses.iov_base, .len = uses.iov_len};
    struct replica_info info;

    replica_info(ex->replica, &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (info.servers[i].voter && info.servers[i].id != ex->config.id) {
            (void)wire_send(ex->config.env, info.servers[i].id, WIRE_USES, 0, 0, &items);
        }
    }
}

void eviction_report_uses(struct executor *ex)
{
    if (ex->eviction.policy == STORE_NOEVICTION ||
        (exec_now_us(ex) < ex->eviction.report_us && !store_uses_are_urgent(ex->config.store))) {
        return;
    }
    const struct iovec uses = store_take_uses(ex->config.store);

    store_merge_share_uses(ex->config.store, uses);
    ex->eviction.report_us = exec_now_us(ex) + REPORT_INTERVAL_US;
    if (uses.iov_len > 0 && replica_feature_level(ex->replica) >= LEVEL_REPORTED_USES) {
        send_uses(ex, uses);
    }
}
