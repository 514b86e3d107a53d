/* Two shards under random commands of all types, while slots move there and back. Replies and keys must be those of a
 * store without shards. Each shard has a follower, which is now and then rebuilt from a snapshot that was taken while
 * entries were applied, and from those entries. */
#include "base/levels.h"
#include "store/keyspace/key.h"
#include "store/idmp.h"
#include "tests/unit/migration_probe.h"

#define TAGS 6u
#define DATABASES 3u
#define MOVES 8u

struct shard {
    struct probe probe; /* first */
    struct store *follower;
    struct store_snapshot *snapshot; /* NULL: none is running */
    struct bytes stream;
    struct bytes entries; /* a `struct bytes` for each entry since the snapshot began */
};

static struct shard shards[2];
static struct probe model;
static uint64_t seed;

static unsigned pick(unsigned n)
{
    return below(&seed, n);
}

static unsigned slot_of_tag(unsigned tag)
{
    return key_slot(&(char){(char)('0' + tag)}, 1);
}

/* NULL: the slot is open nowhere. */
static struct probe *owner_of(unsigned slot)
{
    for (unsigned i = 0; i < 2; i++) {
        if (store_slot_state(shards[i].probe.store, slot) == STORE_SLOT_OPEN) {
            return &shards[i].probe;
        }
    }
    return NULL;
}

/* --- Followers ---------------------------------------------------------------------------------------------------- */

static void follow(struct probe *probe, const struct iovec *argv, unsigned argc)
{
    struct shard *shard = (struct shard *)probe;

    if (probe == &model ||
        (argc > 0 && (store_command_find(argv[0].iov_base, argv[0].iov_len)->flags & COMMAND_WRITE) == 0)) {
        return;
    }
    entry_database = probe->database;
    struct bytes entry = entry_of(probe->time_ms, argv, argc);
    store_apply(shard->follower, entry.data, entry.len, NULL);
    if (shard->snapshot != NULL) {
        bytes_add(&shard->entries, &entry, sizeof entry);
    } else {
        bytes_fini(&entry);
    }
}

static void snapshot_step(struct shard *shard)
{
    if (shard->snapshot == NULL) {
        shard->snapshot = pick(30) == 0 ? begin(shard->probe.store) : NULL;
        return;
    }
    const enum store_snapshot_state state = step_into(shard->snapshot, 1 + pick(40000), &shard->stream);
    if (state == STORE_SNAPSHOT_MORE) {
        return;
    }
    ck_assert_int_eq(state, STORE_SNAPSHOT_DONE);
    store_snapshot_end(shard->snapshot);
    shard->snapshot = NULL;
    store_replace(shard->follower, load_ok(&shard->stream, PROBE_SEED + 1));
    for (size_t at = 0; at < shard->entries.len; at += sizeof(struct bytes)) {
        struct bytes *entry = (struct bytes *)(void *)(shard->entries.data + at);
        store_apply(shard->follower, entry->data, entry->len, NULL);
        bytes_fini(entry);
    }
    bytes_fini(&shard->entries);
    bytes_fini(&shard->stream);
}

static void tick(void)
{
    const unsigned ms = 1 + pick(3); /* so that a token depends on the time alone */

    probe_advance(&model, ms);
    for (unsigned i = 0; i < 2; i++) {
        probe_advance(&shards[i].probe, ms);
        follow(&shards[i].probe, NULL, 0);
        snapshot_step(&shards[i]);
        ck_assert_uint_eq(store_digest(shards[i].follower), store_digest(shards[i].probe.store));
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

/* @x is a key of the tag, @* any of them, and P its producer. N is a small number, T a time to live, V a value, O an
 * offset, D a database, U unique, and M many members. */
static const char *const commands[] = {
    "set @s V",
    "set @* V px T",
    "append @s V",
    "setrange @b O V",
    "setrange @b O N",
    "setbit @b O 1",
    "append @b V",
    "pfadd @p M",
    "bf.insert @o capacity 1O items M",
    "incr @n",
    "del @*",
    "pexpire @* T",
    "persist @*",
    "rename @* @*",
    "copy @* @* db D replace",
    "move @* D",
    "lock @k px T",
    "set @fU N",
    "set @fU N px T",
    "idmp P N incr @n",
    "type @*",
    "pexpiretime @*",
    "rpush @l M",
    "lpush @l V",
    "lpop @l N",
    "lset @l N V",
    "ltrim @l 3 -3",
    "sadd @e M",
    "srem @e M",
    "sadd @e V",
    "zadd @z M",
    "zincrby @z N N",
    "zpopmin @z N",
    "hset @h M",
    "hset @h N V",
    "hdel @h M",
    "hpexpire @h T fields 2 N N",
    "hset @g N N",
    "hpexpire @g T fields 1 N",
    "xadd @x * f V",
    "xadd @x * M",
    "xgroup create @x g 0 mkstream",
    "xreadgroup group g cN count 3 streams @x >",
    "xtrim @x maxlen N",
    "ledger.open @m bank nofloor",
    "ledger.open @m ann",
    "ledger.transfer @m tU bank ann 1N",
    "ledger.transfer @m tU ann bank N1",
    "ledger.balance @m ann",
};

static void write_sign(char *line, size_t capacity, char sign)
{
    static unsigned unique;

    switch (sign) {
    case 'N':
        append_text(line, capacity, "%u", pick(30));
        break;
    case 'T':
        append_text(line, capacity, "%u", 1 + pick(pick(2) == 0 ? 60 : 3000));
        break;
    case 'V':
        append_text(line, capacity, "#%u", 1 + pick(pick(4) == 0 ? 12000 : 300));
        break;
    case 'O':
        append_text(line, capacity, "%u", pick(70000));
        break;
    case 'D':
        append_text(line, capacity, "%u", pick(DATABASES));
        break;
    case 'U':
        append_text(line, capacity, "%u", unique++);
        break;
    case 'M':
        for (unsigned n = 2 + 2 * pick(100); n > 0; n--) {
            append_text(line, capacity, "%u ", pick(400));
        }
        break;
    default:
        append_text(line, capacity, "%c", sign);
    }
}

static void write_command(char *line, size_t capacity, unsigned tag)
{
    static const char names[] = "sbnklezhgx";
    const char *form = commands[pick(sizeof commands / sizeof commands[0])];

    line[0] = '\0';
    for (const char *at = form; *at != '\0'; at++) {
        if (*at == '@') {
            at++;
            append_text(line, capacity, "{%u}%c", tag, *at == '*' ? names[pick(sizeof names - 1)] : *at);
        } else if (*at == 'P') {
            append_text(line, capacity, "p%u", tag);
        } else {
            write_sign(line, capacity, *at);
        }
    }
}

static void run_commands(unsigned n)
{
    char line[2048];

    for (; n > 0; n--) {
        const unsigned tag = pick(TAGS);
        struct probe *owner = owner_of(slot_of_tag(tag));
        tick();
        if (owner != NULL) {
            write_command(line, sizeof line, tag);
            model.database = owner->database = pick(4) == 0 ? pick(DATABASES) : 0;
            const char *reply = say(owner, "%s", line), *wanted = say(&model, "%s", line);
            ck_assert_msg(strcmp(reply, wanted) == 0, "%.200s: <%.200s>, not <%.200s>", line, reply, wanted);
        }
    }
}

/* --- Comparing ---------------------------------------------------------------------------------------------------- */

static void compare_cb(void *ctx, const struct key *key)
{
    const struct iovec name = key_name(key);
    const struct probe *owner = owner_of(key_slot(name.iov_base, name.iov_len));
    const struct key *other = keyspace_find_in(owner->store, *(const unsigned *)ctx, name);

    key = keyspace_find(model.store, name); /* with its value, also if that is cold */
    ck_assert_msg(other != NULL, "%.*s is missing", (int)name.iov_len, (const char *)name.iov_base);
    ck_assert_uint_eq(key_type_exact(other), key_type_exact(key));
    ck_assert_uint_eq(key_deadline_ms(other), key_deadline_ms(key));
    if (key_type(key) == KEYSPACE_STRING) {
        ck_assert(arg_equal(key_value(other), key_value(key)));
    } else {
        same_elements(key, other);
    }
}

static void compare_with_model(void)
{
    struct store *a = shards[0].probe.store, *b = shards[1].probe.store;
    struct store_slot slot, again;
    uint64_t bytes = 0;

    tick();
    for (unsigned database = 0; database < DATABASES; database++) {
        uint64_t cursor = 0;
        store_select(model.store, database);
        do {
            cursor = keyspace_scan(model.store, cursor, compare_cb, &database);
        } while (cursor != 0);
        ck_assert_uint_eq(keyspace_protected(a, database) + keyspace_protected(b, database),
                          keyspace_protected(model.store, database));
    }
    store_select(model.store, 0);
    ck_assert_uint_eq(store_keys(a) + store_keys(b), store_keys(model.store));
    ck_assert_uint_eq(store_keys_with_deadline(a) + store_keys_with_deadline(b), store_keys_with_deadline(model.store));
    for (unsigned tag = 0; tag < TAGS; tag++) {
        const struct shard *owner = (const struct shard *)owner_of(slot_of_tag(tag));
        store_slot(owner->probe.store, slot_of_tag(tag), &slot);
        store_slot(owner->follower, slot_of_tag(tag), &again);
        ck_assert(slot.keys == again.keys && slot.bytes == again.bytes);
        bytes += slot.bytes;
    }
    ck_assert_uint_eq(bytes, store_memory(model.store) - store_idmp_record_bytes(model.store));
}

/* --- Moves -------------------------------------------------------------------------------------------------------- */

static void move_some(void)
{
    const unsigned first = pick(TAGS);
    struct probe *source = owner_of(slot_of_tag(first));
    struct moving m = {
        .source = source, .target = &shards[source == &shards[0].probe].probe, .batch_bytes = (size_t)2048 << pick(4)};
    const unsigned aborts_at = pick(12);
    char slots[64] = "";

    for (unsigned tag = 0; tag < TAGS; tag++) {
        if (tag == first || (owner_of(slot_of_tag(tag)) == source && pick(2) == 0)) {
            append_text(slots, sizeof slots, "%s%u", slots[0] != '\0' ? "," : "", slot_of_tag(tag));
        }
    }
    drop_leftovers(m.target);
    moving_begin(&m, slots);
    for (unsigned n = 20 + pick(100); n > 0; n--) {
        run_commands(pick(6));
        (void)moving_step(&m);
    }
    if (aborts_at == 0) {
        moving_abort(&m);
        return;
    }
    moving_freeze(&m);
    while (moving_step(&m)) {
        run_commands(pick(2));
    }
    expect_reply(moving_ready(&m), "+OK");
    run_commands(20);
    if (aborts_at == 1) {
        moving_abort(&m);
        return;
    }
    moving_give(&m);
    run_commands(20);
    moving_open(&m);
}

static void say_of_ballast(const char *form)
{
    for (unsigned i = 0; i < 6000; i++) {
        shards[0].probe.database = i % DATABASES;
        say(&shards[0].probe, form, i);
    }
}

/* The first shard gets its table anew, and counts its keys while they change. Its follower counts at another pace. */
static void count_again(void)
{
    struct probe *first = &shards[0].probe;
    unsigned steps = 0;

    say_of_ballast("set {0}ballast%u v");
    OK(first, "lockstep.slots only");
    OK(first, "lockstep.slots first");
    for (; !store_slots_are_counted(first->store); steps++) {
        run_commands(40);
        store_slots_count(first->store);
        if (pick(2) == 0) {
            store_slots_count(shards[0].follower);
        }
    }
    ck_assert_uint_ge(steps, 10);
    say_of_ballast("del {0}ballast%u");
}

START_TEST(shards_behave_as_one_store_while_slots_move)
{
    seed = (uint64_t)_i;
    probe_will_execute = follow;
    probe_init(&model);
    for (unsigned i = 0; i < 2; i++) {
        shards[i] = (struct shard){.follower = probe_store(PROBE_SEED + 1)};
        probe_init(&shards[i].probe);
    }
    shards[0].probe.level = entry_level = 5; /* a long string that is not in pieces */
    say(&shards[0].probe, "set {0}b #50000");
    say(&model, "set {0}b #50000");
    shards[0].probe.level = entry_level = STORE_LEVEL_MAX;
    OK(&shards[0].probe, "lockstep.slots first");
    OK(&shards[1].probe, "lockstep.slots join 1");
    run_commands(300);
    count_again();
    for (unsigned i = 0; i < MOVES; i++) {
        move_some();
        compare_with_model();
    }
    for (unsigned i = 0; i < 2; i++) {
        while (shards[i].snapshot != NULL) {
            snapshot_step(&shards[i]);
        }
        store_free(shards[i].follower);
        probe_fini(&shards[i].probe);
    }
    probe_fini(&model);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("migration_model");
    TCase *tests = tcase_create("migration_model");
    tcase_set_timeout(tests, 30);
    tcase_add_loop_test(tests, shards_behave_as_one_store_while_slots_move, 0, 6);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
