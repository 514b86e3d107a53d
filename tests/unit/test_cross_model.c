/* Random commands, transactions and scripts give the same replies, keys and events on three shards as on one store. */
#include "tests/unit/cross_cluster.h"
#include "tests/unit/random_commands.h"

#define BATCHES 400
#define BATCH_MAX 5u

static const char *const guards[] = {"idmp p %n%n%n%n%n%n%n%n", "check nx|xx %k", "check ifne|ifeq|fence %s 1 nx %k",
                                     "idmp p %n%n%n%n%n%n%n%n check ifrev %k 0"};

#define SCAN_SCRIPT                                                                                                    \
    "eval local\tc,k='0',{};repeat\tlocal\tr=redis.call('scan',c,'count',3);c=r[1];"                                   \
    "for\t_,n\tin\tipairs(r[2])do\tk[n]=1;end;until(c=='0');local\ta=redis.call('keys','*');table.sort(a);"            \
    "for\t_,n\tin\tipairs(a)do\tassert(k[n])end;assert(#a==0\tor\tk[redis.call('randomkey')]);return(a) 0"

static struct shard whole;
static char texts[BATCH_MAX][TEXT_BYTES];
static struct text_request requests[BATCH_MAX];

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void add_plain(char *text)
{
    add_pattern(text, draw(400) == 0 ? "flushdb|flushall sync|bad" : commands[draw(COMMANDS)]);
}

static void add_command(char *text)
{
    if (draw(100) == 0) {
        add_pattern(text, SCAN_SCRIPT);
    } else if (draw(6) == 0) {
        add_pattern(text, SCRIPT);
        for (unsigned n = 1 + draw(3); n > 0; n--) {
            add_plain(text);
            add_pattern(text, ",");
        }
    } else {
        add_plain(text);
    }
}

static void make_request(char *text)
{
    const bool is_transaction = draw(3) == 0;
    text[0] = '\0';
    if (draw(5) == 0) {
        add_pattern(text, guards[draw(sizeof guards / sizeof guards[0])]);
        add_pattern(text, is_transaction ? ";" : "");
    }
    for (unsigned n = is_transaction ? 1 + draw(3) : 1; n > 0; n--) {
        add_command(text);
        add_pattern(text, is_transaction ? ";" : "");
    }
}

/* --- What is compared --------------------------------------------------------------------------------------------- */

/* A hash of the sequence of events of each key, by the checksum of its name. */
static uint64_t events[2][KEY_SLOTS];

static void changed_cb(void *ctx, const struct store_change *c)
{
    if (c->name.iov_len > 0) {
        uint64_t *hash = (uint64_t *)ctx + crc16(c->name.iov_base, c->name.iov_len) % KEY_SLOTS;
        *hash = *hash * 1000003 + (c->event << 8 | c->database << 2 | (unsigned)c->created << 1 | c->removed) + 1;
    }
}

static void run_on_whole(const struct store_request *request)
{
    reply_record_clear(&whole.reply);
    if (store_request_has_script(request)) {
        shard_begin(&whole);
        ck_assert_int_eq(store_speculation_run(whole.scripts, request, &whole.effects, &whole.reply),
                         STORE_SPECULATION_ANSWERED);
        shard_end(&whole, true, false);
    } else {
        shard_apply(&whole, request, &whole.reply.reply);
    }
}

static void compare_reply(struct reply_reader *reader, const char *text)
{
    const uint8_t *got = reader->at;
    reply_skip(reader);
    const size_t len = (size_t)(reader->at - got);
    if (len != whole.reply.len || memcmp(got, whole.reply.data, len) != 0) {
        struct probe three = {.base.ops = &probe_ops}, one = three;
        reply_play_bytes(got, len, &three.base);
        reply_play_bytes(whole.reply.data, whole.reply.len, &one.base);
        ck_abort_msg("%.600s: got <%.400s>, want <%.400s>", text, three.text, one.text);
    }
}

/* --- Batches ------------------------------------------------------------------------------------------------------ */

/* The same key in both, at the revision that each has for it. */
static char watched[TEXT_BYTES];
static struct store_watch watch_of_whole, watch_of_shard;

static void watch_a_key(void)
{
    watched[0] = '\0';
    add_symbol(watched, 'k');
    const struct iovec key = arg_of(watched);
    const struct store *owner = cluster.shards[cluster_owner_cb(NULL, store_key_slot(NULL, key))].store;
    watch_of_whole = (struct store_watch){key, store_watch_revision(whole.store, key), 0};
    watch_of_shard = (struct store_watch){key, store_watch_revision(owner, key), 0};
}

static void run_batch(unsigned n)
{
    struct reply_reader reader;
    uint64_t checksum = 0;
    bool may_watch = true; /* a trial takes any flush for a change */
    watch_a_key();
    for (unsigned i = 0; i < n; i++) {
        if (texts[i][0] != 'i' || draw(2) == 0) { /* else it is a retry */
            make_request(texts[i]);
        }
        const struct store_request *r = request_parse(&requests[i], texts[i], draw(10) == 0);
        requests[i].request.watches = &watch_of_shard;
        requests[i].request.n_watches = may_watch && r->command == NULL && texts[i][0] != 'i' && draw(2) == 0;
        may_watch = may_watch && strstr(texts[i], "flush") == NULL;
    }
    for (unsigned i = 0; i < n;) {
        const unsigned end = i + cluster_run_some(requests + i, n - i);
        ck_assert_msg(end > i, "failure %d of %.600s", cluster.failure.kind, texts[i + cluster.failure.request]);
        reply_reader_init(&reader, cluster.replies.data, cluster.replies.len);
        for (; i < end; i++) {
            requests[i].request.watches = &watch_of_whole;
            run_on_whole(&requests[i].request);
            compare_reply(&reader, texts[i]);
        }
        ck_assert_uint_eq(reader.left, 0);
    }
    cluster.time_ms += draw(10);
    shard_apply(&whole, NULL, NULL);
    for (unsigned i = 0; i < SHARDS; i++) {
        shard_apply(&cluster.shards[i], NULL, NULL);
        ck_assert_uint_eq(store_mismatches(cluster.shards[i].store), 0);
        checksum += checksum_of(cluster.shards[i].store, true);
    }
    const bool has_same_keys = checksum == checksum_of(whole.store, true);
    ck_assert_msg(has_same_keys && memcmp(events[0], events[1], sizeof events[0]) == 0,
                  "other %s after the first %u of\n%.300s\n%.300s\n%.300s\n%.300s\n%.300s",
                  has_same_keys ? "events" : "keys", n, texts[0], texts[1], texts[2], texts[3], texts[4]);
}

START_TEST(three_shards_behave_as_one_store)
{
    struct store_observer observers[SHARDS + 1];
    random_state = (uint64_t)_i;
    cluster_init();
    shard_init(&whole);
    shard_apply(&whole, NULL, NULL);
    for (unsigned i = 0; i <= SHARDS; i++) {
        observers[i] = (struct store_observer){.changed = changed_cb, .ctx = events[i == SHARDS]};
        store_observe(i < SHARDS ? cluster.shards[i].store : whole.store, &observers[i]);
    }
    for (unsigned i = 0; i < BATCHES; i++) {
        run_batch(1 + draw(BATCH_MAX));
    }
    shard_fini(&whole);
    cluster_fini();
}
END_TEST

START_TEST(every_command_with_several_keys_has_a_kind_and_is_compared)
{
    const struct store_command *row;
    for (unsigned i = 0; (row = store_command_at(i)) != NULL; i++) {
        const bool names_several = row->keys[1].use != 0 || row->keys[0].first != row->keys[0].last;
        bool is_compared = !names_several || strcmp(row->name, "lockstep.revision") == 0; /* revisions differ */
        if ((row->flags & (COMMAND_INTERNAL | COMMAND_SCRIPT | COMMAND_GUARD)) != 0) {
            continue;
        }
        for (size_t n = 0; n < COMMANDS; n++) {
            is_compared = is_compared ||
                          (strncmp(commands[n], row->name, row->name_len) == 0 && commands[n][row->name_len] == ' ');
        }
        ck_assert_msg((row->cross != CROSS_NONE) == (names_several || (row->flags & COMMAND_ALL_KEYS) != 0),
                      "%s has the wrong .cross", row->name);
        ck_assert_msg(is_compared, "add %s to random_commands.h", row->name);
    }
}
END_TEST

int main(void)
{
    const char *seeds = getenv("CROSS_SEEDS");
    Suite *suite = suite_create("cross_model");
    TCase *tests = tcase_create("cross_model");
    tcase_add_loop_test(tests, three_shards_behave_as_one_store, 0, seeds != NULL ? (int)strtol(seeds, NULL, 10) : 4);
    tcase_add_test(tests, every_command_with_several_keys_has_a_kind_and_is_compared);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
