/* Large collections travel in pieces while they change. */
#include <stdarg.h>

#include "snapshot_probe.h"
#include "store/keyslot.h"
#include "store/keyspace/state.h"
#include "store/value/delta.h"
#include "store/value/delta_format.h"
#include "tests/unit/suite.h"

#define CAPACITY_MAX 65536u
#define N_TYPES 6

static const struct iovec NAME = {(void *)"k", 1};

/* A source, and two replicas of a target. The second one is often loaded from a snapshot. */
struct world {
    struct store *source, *targets[2];
    struct delta_sender *sender;
    enum keyspace_type type;
    uint64_t random, time_ms;
    unsigned n_writes, names, long_every;
    uint64_t sent_bytes, n_steps, n_staged;
    uint8_t bytes[CAPACITY_MAX];
    struct delta_chunk piece;
};

static unsigned draw(struct world *w, unsigned n)
{
    w->random = w->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(w->random >> 33) % n;
}

static struct store *store_with_secret(uint32_t secret)
{
    struct store *store = store_new(&(struct store_config){.hash_seed = PROBE_SEED, .secret_seed = secret});
    ck_assert_ptr_nonnull(store);
    return store;
}

static struct world *world_new(int number)
{
    struct world *w = calloc(1, sizeof *w);
    ck_assert_ptr_nonnull(w);
    w->source = store_with_secret(1);
    w->targets[0] = store_with_secret(2);
    w->targets[1] = store_with_secret(3);
    w->sender = delta_sender_new(w->source, 0, NAME);
    ck_assert_ptr_nonnull(w->sender);
    w->type = (enum keyspace_type)(KEYSPACE_LIST + number % N_TYPES);
    w->random = (uint64_t)number;
    w->time_ms = 1000;
    w->names = 3000;
    return w;
}

static void world_free(struct world *w)
{
    delta_sender_free(w->sender);
    store_free(w->source);
    store_free(w->targets[0]);
    store_free(w->targets[1]);
    free(w);
}

__attribute__((format(printf, 2, 3))) static void say(struct world *w, const char *format, ...)
{
    static char line[16384];
    va_list args;
    va_start(args, format);
    ck_assert_int_lt(vsnprintf(line, sizeof line, format, args), (int)sizeof line);
    va_end(args);
    tell_at(w->source, w->time_ms++, line);
}

/* --- Writes ---------------------------------------------------------------------------------------------------------
 */

/* Of one write: `choice` is below 8 if the value is to grow, and below 16 otherwise. */
struct dice {
    unsigned choice, a, b;
    int width;
};

static void write_list(struct world *w, struct dice d)
{
    if (d.choice < 8) {
        say(w, "%s k %0*u", d.choice < 6 ? "RPUSH" : "LPUSH", d.width, d.a);
    } else if (d.choice < 10) {
        say(w, "LSET k %u %0*u", d.b, d.width, d.a);
    } else if (d.choice < 12) {
        say(w, "LINSERT k BEFORE %08u %0*u", d.b, d.width, d.a);
    } else if (d.choice < 13) {
        say(w, "LREM k 1 %08u", d.a);
    } else {
        say(w, "%s k %u", d.choice < 15 ? "LPOP" : "RPOP", 1 + d.a % 4);
    }
}

static void write_hash(struct world *w, struct dice d)
{
    if (d.choice < 6) {
        say(w, "HSET k f%u %0*u", d.a, d.width, d.b);
    } else if (d.choice < 10) {
        say(w, "HPEXPIRE k %u FIELDS 1 f%u", 1 + 10 * d.b, d.a);
    } else {
        say(w, d.choice < 12 ? "HPERSIST k FIELDS 1 f%u" : "HDEL k f%u", d.a);
    }
}

static void write_stream(struct world *w, struct dice d)
{
    if (d.choice < 4) {
        say(w, "XADD k * field %0*u", d.width, d.a);
    } else if (d.choice < 6) {
        say(w, "XADD k IDMP producer%u %u * field value", d.a % 5, d.b);
    } else if (d.choice < 7) {
        say(w, "XGROUP CREATE k group%u 0 MKSTREAM", d.a % 3);
    } else if (d.choice < 11) {
        say(w, "XREADGROUP GROUP group%u consumer%u COUNT 2 STREAMS k >", d.a % 3, d.b % 7);
    } else if (d.choice < 13) {
        say(w, "XAUTOCLAIM k group%u consumer%u 0 %u COUNT 2", d.a % 3, d.b % 7, 1000 + d.b);
    } else if (d.choice < 15) {
        say(w, "XGROUP DELCONSUMER k group%u consumer%u", d.a % 3, d.b % 70);
    } else {
        say(w, "XTRIM k MINID %u", 1000 + d.a % 300);
    }
}

static void write_ledger(struct world *w, struct dice d)
{
    const unsigned from = d.a % 20, to = d.b % 20;
    if (w->n_writes % 64 < 20 && d.choice < 8) {
        say(w, "LEDGER.OPEN k a%u NOFLOOR", w->n_writes % 64);
    } else if (d.choice % 4 > 0) {
        say(w, "LEDGER.TRANSFER k t%u a%u a%u 5", w->n_writes, from, to);
    } else {
        say(w, "LEDGER.TRANSFER k t%u a%u a%u 5 PENDING %u", w->n_writes, from, to, 1 + d.b % 3);
    }
}

static void write_some(struct world *w, unsigned n, bool grows)
{
    for (unsigned i = 0; i < n; i++, w->n_writes++) {
        struct dice d = {.choice = draw(w, grows ? 8 : 16), .width = 8};
        d.a = draw(w, w->names);
        d.b = draw(w, w->names);
        if (w->long_every > 0 && draw(w, w->long_every) == 0) {
            d.width = 100 + (int)draw(w, 6000);
        }
        if (w->type == KEYSPACE_LIST) {
            write_list(w, d);
        } else if (w->type == KEYSPACE_SET) {
            say(w, "%s k %0*u", d.choice < 8 ? "SADD" : "SREM", d.width, d.a);
        } else if (w->type == KEYSPACE_ZSET && d.choice < 12) {
            say(w, "ZADD k %u %0*u", d.b, d.width, d.a);
        } else if (w->type == KEYSPACE_ZSET) {
            say(w, "ZREMRANGEBYSCORE k %u %u", d.a, d.a + 1);
        } else {
            (w->type == KEYSPACE_HASH ? write_hash : w->type == KEYSPACE_STREAM ? write_stream : write_ledger)(w, d);
        }
    }
}

/* --- Sending --------------------------------------------------------------------------------------------------------
 */

static void reload(struct world *w)
{
    struct bytes stream = snapshot_all(w->targets[1]);
    store_free(w->targets[1]);
    w->targets[1] = store_with_secret(draw(w, 1000));
    ck_assert_int_eq(load_into(w->targets[1], &stream, 65536, stream.len, NULL), STORE_OK);
    bytes_fini(&stream);
    ck_assert_same(w->targets[0], w->targets[1]);
}

/* From a block of its own, so that a read beyond it shows. */
static const char *receive(struct world *w)
{
    const char *errors[2];
    const struct iovec exact = {malloc(w->piece.len), w->piece.len};
    ck_assert_ptr_nonnull(exact.iov_base);
    memcpy(exact.iov_base, w->bytes, exact.iov_len);
    for (unsigned i = 0; i < 2; i++) {
        errors[i] = delta_apply(w->targets[i], NAME, keyspace_find(w->targets[i], NAME), exact, STORE_EVENT_COPY_TO);
    }
    free(exact.iov_base);
    ck_assert_ptr_eq(errors[0], errors[1]);
    ck_assert_uint_eq(store_digest(w->targets[0]), store_digest(w->targets[1]));
    return errors[0];
}

static enum delta_state produce(struct world *w, size_t capacity)
{
    const struct key *key = keyspace_find(w->source, NAME);
    w->piece = (struct delta_chunk){.bytes = w->bytes, .capacity = capacity};
    const enum delta_state state = delta_step(w->sender, key, &w->piece);
    ck_assert_uint_le(w->piece.len, capacity);
    ck_assert_int_eq(delta_left(w->sender, key) == 0, state == DELTA_EQUAL);
    ck_assert_int_eq(state == DELTA_GONE, !delta_is_for(key));
    w->sent_bytes += w->piece.len;
    w->n_steps++;
    w->n_staged += w->piece.len > 0 && w->bytes[0] == DELTA_UNSTAGES;
    return state;
}

static enum delta_state step(struct world *w, size_t capacity)
{
    const enum delta_state state = produce(w, capacity);
    ck_assert_pstr_eq(w->piece.len > 0 ? receive(w) : NULL, NULL);
    if (state != DELTA_MORE) {
        ck_assert_uint_eq(store_keys(w->targets[0]), keyspace_find(w->targets[0], NAME) != NULL); /* nothing staged */
    }
    if (state == DELTA_EQUAL) {
        const struct key *key = keyspace_find(w->source, NAME), *arrived = keyspace_find(w->targets[1], NAME);
        ck_assert_ptr_nonnull(arrived);
        ck_assert_int_eq(key_type(key), key_type(arrived));
        same_elements(key, arrived);
        ck_assert_uint_eq(value_sum(key), value_sum(arrived));
        ck_assert_uint_eq(mutation_logical_bytes(key), mutation_logical_bytes(arrived));
        ck_assert_uint_eq(mutation_due_ms(key), mutation_due_ms(arrived));
        ck_assert_uint_eq(key_large(key)->n_special, key_large(arrived)->n_special);
        ck_assert_uint_eq(key_large(key)->index.count, key_large(arrived)->index.count);
        ck_assert_uint_eq(key_large(key)->map.count, key_large(arrived)->map.count);
    }
    return state;
}

/* Gives the bytes. */
static uint64_t catch_up(struct world *w, size_t capacity)
{
    w->sent_bytes = w->n_steps = 0;
    enum delta_state state;
    while ((state = step(w, capacity)) == DELTA_MORE) {
    }
    ck_assert_int_eq(state, DELTA_EQUAL);
    return w->sent_bytes;
}

/* What else may happen to a name. A ledger with money refuses most of it. */
static void disturb(struct world *w)
{
    static const char *const lines[] = {
        "COPY k other REPLACE", "COPY k other REPLACE",   "RENAME other k",  "RENAME k other", "DEL k", "FLUSHALL",
        "LTRIM k 5 50",         "ZREMRANGEBYRANK k 9 -9", "XTRIM k MAXLEN 3"};
    say(w, "%s", lines[draw(w, sizeof lines / sizeof lines[0])]);
    if (keyspace_find(w->source, NAME) == NULL && draw(w, 2) == 0) {
        w->type = (enum keyspace_type)(KEYSPACE_LIST + draw(w, N_TYPES - 1));
    } else if (keyspace_find(w->source, NAME) != NULL) {
        w->type = key_type(keyspace_find(w->source, NAME));
    }
    write_some(w, draw(w, 2) * 400, true);
}

START_TEST(values_arrive_while_they_change)
{
    struct world *w = world_new(_i);
    w->long_every = _i / N_TYPES % 2 == 0 ? 0 : 40;
    write_some(w, 1500, true);
    for (unsigned i = 0; i < 400; i++) {
        (void)step(w, DELTA_CAPACITY_MIN + draw(w, 4000));
        write_some(w, draw(w, 3) * draw(w, 8), false);
        (void)store_tidy(w->source);
        if (i < 4 || draw(w, 40) == 0) {
            reload(w);
        }
        if (_i >= 2 * N_TYPES && draw(w, 25) == 0) {
            disturb(w);
        }
    }
    write_some(w, 400, true);
    (void)catch_up(w, 2000);
    reload(w);
    world_free(w);
}
END_TEST

START_TEST(later_rounds_cost_as_much_as_the_changes)
{
    struct world *w = world_new(_i);
    w->names = 20000;
    write_some(w, 20000, true);
    struct store_snapshot *snapshot = begin(w->source); /* a further owner of all nodes */
    const uint64_t all = key_value_bytes(keyspace_find(w->source, NAME));
    ck_assert_uint_ge(delta_left(w->sender, keyspace_find(w->source, NAME)), all);
    ck_assert_uint_lt(catch_up(w, CAPACITY_MAX), all + all / 100);
    ck_assert_uint_gt(w->n_steps, 2);
    for (unsigned round = 0; round < 10; round++) {
        write_some(w, 10, false);
        const uint64_t estimate = delta_left(w->sender, keyspace_find(w->source, NAME));
        const uint64_t bytes = catch_up(w, CAPACITY_MAX);
        ck_assert_uint_eq(w->n_steps, 1);
        ck_assert_uint_lt(bytes, 3000);
        ck_assert_uint_le(bytes, 2 * estimate + 20);
        ck_assert_uint_lt(estimate, all / 10);
    }
    store_snapshot_end(snapshot);
    world_free(w);
}
END_TEST

START_TEST(a_queue_is_not_sent_again_after_long_changes_at_both_ends)
{
    struct world *w = world_new(0);
    for (unsigned i = 0; i < 6000; i++) {
        say(w, "RPUSH k %0400u", i); /* one leaf each */
    }
    (void)catch_up(w, CAPACITY_MAX);
    say(w, "LTRIM k 2000 -1");
    for (unsigned i = 0; i < 1500; i++) {
        say(w, "RPUSH k %0400u", i);
    }
    ck_assert_uint_lt(catch_up(w, CAPACITY_MAX), 1520 * 402);
    world_free(w);
}
END_TEST

static void check_slot(void *ctx, const struct key *key)
{
    ck_assert_uint_eq(key_slot(key_name(key).iov_base, key_name(key).iov_len), key_slot("k", 1));
    ++*(unsigned *)ctx;
}

START_TEST(long_elements_are_staged_in_the_same_slot)
{
    struct world *w = world_new(0);
    unsigned n = 0;
    say(w, "RPUSH k a %05000u b %05000u", 1, 2);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(step(w, 1000), DELTA_MORE);
    }
    for (uint64_t cursor = 0; (cursor = keyspace_scan(w->targets[0], cursor, check_slot, &n)) != 0;) {
    }
    ck_assert_uint_eq(n, 2);
    reload(w);
    (void)catch_up(w, 1000);
    ck_assert_uint_eq(w->n_staged, 2);

    say(w, "LPUSH k %05000u", 3);
    while (store_keys(w->targets[0]) < 2) {
        ck_assert_int_eq(step(w, 1000), DELTA_MORE);
    }
    say(w, "DEL k");
    ck_assert_int_eq(step(w, 1000), DELTA_GONE);
    world_free(w);
}
END_TEST

static uint64_t used_after_delete(struct world *w)
{
    say(w, "DEL k");
    while (store_tidy(w->source)) {
    }
    return memory_used(w->source->memory);
}

START_TEST(a_sender_gives_back_what_it_has_kept)
{
    struct world *w = world_new(1);
    write_some(w, 3000, true);
    const uint64_t used = used_after_delete(w);
    write_some(w, 3000, true);
    (void)catch_up(w, CAPACITY_MAX);
    write_some(w, 1000, false);
    ck_assert_int_eq(step(w, 300), DELTA_MORE);
    ck_assert_uint_gt(used_after_delete(w), used);
    delta_sender_free(w->sender);
    w->sender = NULL;
    ck_assert_ptr_nonnull(w->source->nodes.dead); /* not all at once */
    ck_assert_uint_eq(used_after_delete(w), used);
    world_free(w);
}
END_TEST

START_TEST(damaged_pieces_leave_values_that_snapshots_hold)
{
    struct world *w = world_new(_i);
    unsigned n_refused = 0;
    w->long_every = 100;
    write_some(w, 300, true);
    for (unsigned i = 0; i < 150; i++) {
        delta_sender_free(w->sender);
        w->sender = delta_sender_new(w->source, 0, NAME);
        for (unsigned good = draw(w, 12); good > 0; good--) {
            (void)produce(w, 600);
            ck_assert_pstr_eq(w->piece.len > 0 ? receive(w) : NULL, NULL);
        }
        (void)produce(w, 600);
        if (w->piece.len == 0) {
            continue;
        }
        const unsigned len = (unsigned)w->piece.len;
        w->bytes[draw(w, draw(w, 2) == 0 && len > 8 ? 8 : len)] = (uint8_t)draw(w, draw(w, 2) == 0 ? 8 : 256);
        w->piece.len = draw(w, 4) == 0 ? 1 + draw(w, len) : len;
        n_refused += receive(w) != NULL;
        reload(w);
    }
    ck_assert_uint_gt(n_refused, 30);
    world_free(w);
}
END_TEST

START_TEST(a_piece_that_comes_twice_or_too_early_is_refused)
{
    struct world *w = world_new(_i);
    write_some(w, 600, true);
    (void)step(w, 300);
    (void)step(w, 300);
    ck_assert_ptr_nonnull(receive(w));
    (void)produce(w, 300);
    (void)produce(w, 300);
    ck_assert_ptr_nonnull(receive(w));
    world_free(w);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("delta");
    TCase *tests = tcase_create("delta");
    tcase_set_timeout(tests, 100);
    tcase_add_loop_test(tests, values_arrive_while_they_change, 0, 6 * N_TYPES);
    tcase_add_loop_test(tests, later_rounds_cost_as_much_as_the_changes, 0, N_TYPES);
    tcase_add_test(tests, a_queue_is_not_sent_again_after_long_changes_at_both_ends);
    tcase_add_test(tests, long_elements_are_staged_in_the_same_slot);
    tcase_add_test(tests, a_sender_gives_back_what_it_has_kept);
    tcase_add_loop_test(tests, damaged_pieces_leave_values_that_snapshots_hold, 0, N_TYPES);
    tcase_add_loop_test(tests, a_piece_that_comes_twice_or_too_early_is_refused, 0, N_TYPES);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
