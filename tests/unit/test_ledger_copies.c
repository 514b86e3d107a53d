/* Ledgers whose nodes have several owners: random transfers go on while snapshots are taken, scripts come to nothing,
 * and ledgers are copied. A twin, loaded from a snapshot now and then, must answer as the first store does. */
#include "base/levels.h"
#include "store/snapshot.h"
#include "tests/unit/script_probe.h"
#include "tests/unit/suite.h"

#define ACCOUNTS 3000u /* leaves below several inner nodes */
#define IDS 6000u
#define STEPS 30000u
#define DAY_MS 86400000u

/* Ledger 0 holds money. All transfers of the others go in a circle, so they can be copied and removed. */
#define LEDGERS 3u

static struct probe twin;
static uint64_t random_state;
static char *known[LEDGERS][IDS]; /* the first replies */

static unsigned draw(unsigned n)
{
    random_state = random_state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(random_state >> 33) % n;
}

static void forget(unsigned ledger)
{
    for (unsigned i = 0; i < IDS; i++) {
        free(known[ledger][i]);
        known[ledger][i] = NULL;
    }
}

/* --- Snapshots ---------------------------------------------------------------------------------------------------- */

struct stream {
    char *data;
    size_t len, capacity;
};

static void stream_add(void *ctx, const void *data, size_t len)
{
    struct stream *stream = ctx;
    if (stream->capacity - stream->len < len) {
        stream->capacity = 2 * (stream->capacity + len);
        stream->data = realloc(stream->data, stream->capacity);
        ck_assert_ptr_nonnull(stream->data);
    }
    memcpy(stream->data + stream->len, data, len);
    stream->len += len;
}

/* The loader refuses content whose digest is not that of the cut. */
static struct store *load(struct stream *stream)
{
    struct store *store = store_new(&(struct store_config){.hash_seed = 42});
    struct store_loader *loader = store_loader_new(store, stream->len);
    ck_assert_int_eq(store_loader_feed(loader, stream->data, stream->len), STORE_OK);
    ck_assert_msg(store_loader_finish(loader) == STORE_OK, "%s", store_loader_error(loader));
    store_loader_free(loader);
    free(stream->data);
    *stream = (struct stream){0};
    return store;
}

static void renew_twin(void)
{
    struct stream stream = {0};
    struct store_snapshot *snapshot = store_snapshot_begin(probe.store, STORE_SNAPSHOT_SIDE_BYTES);
    while (store_snapshot_step(snapshot, 65536, stream_add, &stream) == STORE_SNAPSHOT_MORE) {
    }
    store_snapshot_end(snapshot);
    store_free(twin.store);
    twin.store = load(&stream);
    ck_assert_uint_eq(store_digest(twin.store), store_digest(probe.store));
}

/* One that takes long. */
static struct store_snapshot *slow;
static struct stream slow_stream;
static uint64_t slow_digest;

static void step_snapshot(void)
{
    if (slow == NULL && draw(20) > 0) {
        return;
    }
    if (slow == NULL) {
        slow = store_snapshot_begin(probe.store, STORE_SNAPSHOT_SIDE_BYTES);
        slow_digest = store_digest(probe.store);
    } else if (store_snapshot_step(slow, 20000, stream_add, &slow_stream) != STORE_SNAPSHOT_MORE) {
        store_snapshot_end(slow);
        slow = NULL;
        struct store *loaded = load(&slow_stream);
        ck_assert_uint_eq(store_digest(loaded), slow_digest);
        store_free(loaded);
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

/* Both stores execute the command. Gives the reply. */
static const char *tell_both(const char *line)
{
    twin.time_ms = probe.time_ms;
    twin.level = probe.level;
    const char *reply = probe_ask(&probe, line), *other = probe_ask(&twin, line);
    ck_assert_msg(strcmp(reply, other) == 0, "%s: got <%s>, and from the twin <%s>", line, reply, other);
    return reply;
}

static void write_transfer(char *line, size_t capacity, unsigned ledger, unsigned id)
{
    /* The arguments follow from the id, so that a repeat has the same. Half of all transfers are between two accounts.
     */
    const unsigned from = id % 2 == 0 ? 7 : id * 31 % ACCOUNTS, to = id % 2 == 0 ? 8 : (from + 1 + id % 17) % ACCOUNTS;
    line[0] = '\0';
    append_text(line, capacity, "LEDGER.TRANSFER ledger:%u payment:%06u account:%05u account:%05u %u", ledger, id, from,
                id % 50 == 3 ? ACCOUNTS : to, 1 + id % 1000);
    if (ledger > 0) {
        append_text(line, capacity, " AND account:%05u account:%05u %u", to, from, 1 + id % 1000);
    }
    if (ledger == 0 && id % 20 == 5) { /* what is reserved is money */
        append_text(line, capacity, " PENDING %u", 1 + id % 100);
    } else if (id % 20 == 6) {
        append_text(line, capacity, " DATA %0*u", (int)(id % 700), id);
    }
}

static void step_transfer(void)
{
    const unsigned ledger = draw(LEDGERS), id = draw(IDS);
    char line[1200];
    write_transfer(line, sizeof line, ledger, id);
    const char *reply = tell_both(line);
    if (known[ledger][id] == NULL) {
        /* Refusals are forgotten after a while, and there may be no such ledger. */
        known[ledger][id] = reply[0] == '$' ? strdup(reply) : NULL;
    } else {
        ck_assert_msg(strcmp(reply, known[ledger][id]) == 0, "%s: first <%s>, then <%s>", line, known[ledger][id],
                      reply);
    }
}

static void open_accounts(unsigned ledger)
{
    char line[100];
    for (unsigned i = 0; i < ACCOUNTS; i++) {
        snprintf(line, sizeof line, "LEDGER.OPEN ledger:%u account:%05u NOFLOOR", ledger, i);
        (void)tell_both(line);
    }
}

/* One of the ledgers that hold no money takes the place of the other. */
static void step_copy(void)
{
    const unsigned from = 1 + draw(2), to = 3 - from;
    char line[100];
    snprintf(line, sizeof line, "COPY ledger:%u ledger:%u REPLACE", from, to);
    ck_assert_str_eq(tell_both(line), ":1");
    forget(to);
    for (unsigned i = 0; i < IDS; i++) {
        known[to][i] = known[from][i] != NULL ? strdup(known[from][i]) : NULL;
    }
}

/* A script makes transfers on an overlay, and its effects are thrown away. */
static void step_trial(void)
{
    char id[20], number[10];
    snprintf(id, sizeof id, "trial:%u:", draw(1000));
    snprintf(number, sizeof number, "%u", draw(LEDGERS));
    begin();
    static const char script[] = "for i = 1, 40 do redis.call('LEDGER.TRANSFER', KEYS[1], ARGV[1] .. i, "
                                 "'account:00007', 'account:00008', i, 'AND', 'account:00008', 'account:00007', i) end";
    (void)RUN("EVAL", script, "1", number[0] == '0' ? "ledger:0" : number[0] == '1' ? "ledger:1" : "ledger:2", id);
    store_speculation_end(scripts);
    store_batch_fini(&effects);
}

static void step_time(unsigned ms)
{
    probe_advance(&probe, ms);
    twin.time_ms = probe.time_ms - ms;
    twin.level = probe.level;
    probe_advance(&twin, ms);
}

static void step_trim(void)
{
    const unsigned ledger = draw(LEDGERS);
    char line[100];
    step_time(DAY_MS / 2);
    snprintf(line, sizeof line, "XTRIM ledger:%u MINID %llu", ledger, (unsigned long long)(probe.time_ms - DAY_MS));
    if (strcmp(tell_both(line), ":0") != 0) {
        forget(ledger);
    }
}

static void step(void)
{
    const unsigned kind = draw(1000);
    if (kind < 3) {
        step_copy();
    } else if (kind < 20) {
        step_trial();
    } else if (kind < 22 && slow == NULL) { /* only one snapshot at a time */
        renew_twin();
    } else if (kind < 23) {
        step_trim();
    } else if (kind < 30) {
        step_time(draw(30000));
    } else if (kind < 130) {
        step_snapshot();
    } else {
        step_transfer();
    }
}

START_TEST(ledgers_with_several_owners_stay_apart)
{
    setup();
    probe_init(&twin);
    random_state = (uint64_t)_i;
    probe.level = LEVEL_JOURNAL - 1;
    for (unsigned i = 0; i < LEDGERS; i++) {
        open_accounts(i);
    }
    for (unsigned i = 0; i < STEPS; i++) {
        probe.level = i < STEPS / 4 ? LEVEL_JOURNAL - 1 : STORE_LEVEL_MAX;
        step();
        if (i % 50 == 0) {
            ck_assert_uint_eq(store_digest(twin.store), store_digest(probe.store));
        }
    }
    if (slow != NULL) {
        store_snapshot_end(slow);
        free(slow_stream.data);
    }
    for (unsigned i = 0; i < LEDGERS; i++) {
        forget(i);
    }
    probe_fini(&twin);
    teardown();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ledger_copies");
    TCase *tcase = tcase_create("ledger_copies");
    tcase_add_loop_test(tcase, ledgers_with_several_owners_stay_apart, 0, 3);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
