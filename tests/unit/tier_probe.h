/* A tiered store and a plain one, which get the same commands and must reply alike. */
#ifndef LOCKSTEP_TESTS_UNIT_TIER_PROBE_H
#define LOCKSTEP_TESTS_UNIT_TIER_PROBE_H

#include "store/keyspace/state.h"
#include "tests/unit/migration_probe.h"
#include "tests/unit/suite.h"
#include "tests/unit/tier_device.h"

#define KIB UINT64_C(1024)
#define MIB (KIB * KIB)
#define SEGMENT_BYTES (256u * 1024)

static struct tier_device device;
static struct store_tier_limits limits;
static struct probe tiered, plain;

static inline struct store *new_store(bool is_blocking)
{
    struct store *store = store_new(&(struct store_config){.hash_seed = PROBE_SEED});

    store_tier_attach(store, &(struct store_tier_config){&device.device, limits, .is_blocking = is_blocking});
    return store;
}

static inline void setup(void)
{
    tier_device_init(&device, SEGMENT_BYTES, 1024);
    limits = (struct store_tier_limits){.keep_bytes = 0,
                                        .wait_bytes = 64 * MIB,
                                        .stop_bytes = 128 * MIB,
                                        .cold_bytes = UINT64_MAX,
                                        .buffer_bytes = MIB};
    probe_init(&plain);
    probe_init(&tiered);
    store_free(tiered.store);
    tiered.store = new_store(false);
}

static inline void teardown(void)
{
    ck_assert_uint_eq(store_digest(tiered.store), store_digest(plain.store));
    ck_assert_uint_eq(store_memory(tiered.store), store_memory(plain.store));
    ck_assert_uint_eq(store_spillable_memory(tiered.store), store_spillable_memory(plain.store));
    probe_fini(&tiered);
    probe_fini(&plain);
    tier_device_finish_all(&device);
    ck_assert_uint_eq(device.n_used, 0);
}

#define BOTH(...) ck_assert_str_eq(say(&tiered, __VA_ARGS__), say(&plain, __VA_ARGS__))

static inline struct store_tier_stats stats(void)
{
    struct store_tier_stats stats;

    store_tier_stats(tiered.store, &stats);
    return stats;
}

static inline uint64_t warm_bytes(void)
{
    return store_warm_memory(tiered.store);
}

/* A tick, and then the sweep until it rests. */
static inline void settle(void)
{
    store_tier_tick(tiered.store, &limits);
    while (store_tier_step(tiered.store) || device.n_waiting > 0) {
        tier_device_finish_all(&device);
    }
}

static inline void fill(unsigned first, unsigned n, unsigned len)
{
    for (unsigned i = first; i < first + n; i++) {
        BOTH("SET k%u #%u", i, len + i % 7);
    }
}

static inline void fill_and_spill(unsigned n, unsigned len)
{
    fill(0, n, len);
    settle();
    ck_assert_uint_eq(stats().cold_keys, n);
}

static inline enum store_tier_state prefetch(const char *command, const char *key, enum store_tier_turn turn)
{
    const struct iovec argv[] = {arg_of(command), arg_of(key), arg_of("x")};
    const struct store_command *row = store_command_find(command, strlen(command));
    uint64_t cold_bytes;

    return store_tier_prefetch(tiered.store, &(struct store_request){row, argv, .argc = (unsigned)abs(row->arity)},
                               turn, &cold_bytes);
}

/* Ends a snapshot of the tiered store, and compares it with `expected`, the stream of the plain one. */
static inline void finish_snapshot(struct store_snapshot *snapshot, struct bytes *stream, struct bytes *expected)
{
    enum store_snapshot_state state;

    while ((state = step_into(snapshot, 65536, stream)) == STORE_SNAPSHOT_MORE) {
        ck_assert(!store_snapshot_waits(snapshot) || device.n_waiting > 0);
        tier_device_finish_all(&device);
    }
    ck_assert_int_eq(state, STORE_SNAPSHOT_DONE);
    store_snapshot_end(snapshot);
    struct store *a = load_ok(stream, PROBE_SEED), *b = load_ok(expected, PROBE_SEED);
    ck_assert_same(a, b);
    store_free(a);
    store_free(b);
    bytes_fini(stream);
    bytes_fini(expected);
}

#endif
