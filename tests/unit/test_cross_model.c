/* Random commands, transactions and scripts give the same replies, keys and events on three shards as on one store. */
#include "store/keyspace/digest/digest.h"
#include "store/keyspace/state.h"
#include "tests/unit/cross_cluster.h"
#include "tests/unit/store_probe.h"

#define BATCHES 400
#define BATCH_MAX 5u
#define TEXT_BYTES 8192u

/* %s, %l, %t, %z, %h, %x, %p, %g, %b and %j are keys that mostly hold one type, and %k is any key. %n is a digit, %w
 * many pairs of words, and a|b one of the two. */
static const char *const commands[] = {"set %s %n%n%n",
                                       "set %s %n px %n1",
                                       "setrange %s 40000 %n",
                                       "incr %s",
                                       "get %s",
                                       "pttl %k",
                                       "pexpire %k %n%n1",
                                       "type %k",
                                       "object encoding %k",
                                       "move %k 0|1",
                                       "ping",
                                       "publish news %n",
                                       "spublish %k %n",
                                       "rpush %l %n %n %n",
                                       "rpush %l %w",
                                       "lrange %l 0 -1",
                                       "sadd %t %n %n m%n",
                                       "sadd %t %w",
                                       "spop %t",
                                       "smembers %t",
                                       "zadd %z %n %n -0 m%n",
                                       "zadd %z %w",
                                       "hset %h %n %n f%n v",
                                       "hset %h %w",
                                       "hpexpire %h %n%n1 fields 2 %n %n",
                                       "hgetall %h",
                                       "pfadd %p %n %n",
                                       "xadd %x * f %n",
                                       "xadd %x * %w",
                                       "xgroup create %x g 0 mkstream",
                                       "xgroup create %x g 0 mkstream",
                                       "xinfo stream %x full",
                                       "geoadd %g %n %n m%n",
                                       "ledger.open %b u|v nofloor",
                                       "ledger.open %b u|v nofloor",
                                       "ledger.transfer %b t%n%n u v 1",
                                       "json.set %j $ {\"a\":[%n]}",
                                       "json.numincrby %j $..* %n",
                                       "json.mget %j %j %k $.a|.a|$[",
                                       "json.mset %j $ {\"a\":[%n]} %j $|$.b|$.a[0] %n|[]",
                                       "json.mset %j $ 1 %j $",
                                       "mget %s %s %k",
                                       "mset %s %n %s %n %s %n",
                                       "mset %s 1 %s",
                                       "msetnx %s 1 %k 2",
                                       "msetnx %s 1 %s",
                                       "msetex 2|2|3 %s 1 %s 2 nx|xx|keepttl|bad",
                                       "msetex 2 %s 1 %s 2 px %n0",
                                       "del %k %k %k",
                                       "unlink %k %k",
                                       "exists %k %k %k",
                                       "touch %k %k",
                                       "lockstep.types %k %k %k",
                                       "dbsize",
                                       "lcs %p %p",
                                       "rename %k %k",
                                       "renamenx %k %k",
                                       "copy %k %k",
                                       "copy %k %k db 0|1|99 replace",
                                       "sort %l alpha|desc store %l",
                                       "sort %z by nosort get # store %l",
                                       "pfcount %p %p",
                                       "pfmerge %p %p %p",
                                       "bitop and|or|xor|not %s %s %s",
                                       "georadius %g 1 1 %n00 km store|storedist %z",
                                       "georadiusbymember %g m%n 900 km store %g",
                                       "geosearchstore %g %g fromlonlat 1 1 byradius %n00 km",
                                       "sdiff %t %t",
                                       "sinter %t %t",
                                       "sunion %t %t %t",
                                       "sintercard 2 %t %t",
                                       "sdiffstore %t %t %t",
                                       "sinterstore %t %t %t",
                                       "sunionstore %t %t %t",
                                       "smove %t %t %n",
                                       "zdiff 2 %z %z withscores",
                                       "zinter 2 %z %t",
                                       "zunion 2|2|3 %z %z withscores",
                                       "zintercard 2 %z %z",
                                       "zdiffstore %z 2 %z %z",
                                       "zinterstore %z 2 %z %z weights 2 %n|x",
                                       "zunionstore %z 2 %z %t",
                                       "zrangestore %z %z %n -1",
                                       "zmpop 2|2|3 %z %z min|max",
                                       "bzmpop 0 2 %z %z max count %n",
                                       "bzpopmin %z %z 0|0|x",
                                       "bzpopmax %z %z %z 0",
                                       "blpop %l %l %l 0|0|-1",
                                       "brpop %l %l 0",
                                       "lmpop 2|2|3 %l %l left|right",
                                       "blmpop 0 3 %l %l %l left count %n",
                                       "lmove %l %l left|right left|right|up",
                                       "blmove %l %l left|right left|right 0|0|x",
                                       "rpoplpush %l %l",
                                       "brpoplpush %l %l 0",
                                       "xread count 1|2|x streams %x %x %x 0|$|+ 0|0|> 0",
                                       "xreadgroup group g c%n count 2 streams %x %x >|0 >|>|$",
                                       "xreadgroup group g c claim %n streams %x %x >|0 >",
                                       "xreadgroup noack streams %x %x > >"};
#define COMMANDS (sizeof commands / sizeof commands[0])

static const char *const guards[] = {"idmp p %n%n%n%n%n%n%n%n", "check nx|xx %k", "check ifne|ifeq|fence %s 1 nx %k",
                                     "idmp p %n%n%n%n%n%n%n%n check ifrev %k 0"};

/* Calls the commands in its arguments, each of which ends with a comma. */
#define SCRIPT                                                                                                         \
    "eval local\tr,c={},{};for\ti=2,#ARGV\tdo\tif(ARGV[i]==',')then\tr[#r+1]=redis[ARGV[1]](unpack(c));c={}"           \
    "else\tc[#c+1]=ARGV[i]end;end;return(r) 1 %k call|pcall"
#define SCAN_SCRIPT                                                                                                    \
    "eval local\tc,k='0',{};repeat\tlocal\tr=redis.call('scan',c,'count',3);c=r[1];"                                   \
    "for\t_,n\tin\tipairs(r[2])do\tk[n]=1;end;until(c=='0');local\ta=redis.call('keys','*');table.sort(a);"            \
    "for\t_,n\tin\tipairs(a)do\tassert(k[n])end;assert(#a==0\tor\tk[redis.call('randomkey')]);return(a) 0"

static struct shard whole;
static uint64_t random_state;
static char texts[BATCH_MAX][TEXT_BYTES];
static struct text_request requests[BATCH_MAX];

static unsigned draw(size_t n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)((random_state >> 33) % n);
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void add_char(char *text, char c)
{
    const size_t len = strlen(text);
    text[len] = c;
    text[len + 1] = '\0';
}

static void add_symbol(char *text, char symbol)
{
    static const char types[] = "sltzhxpgbj";
    if (symbol == 'n') {
        add_char(text, (char)('0' + draw(10)));
    } else if (symbol == 'w') {
        for (unsigned i = 0; i < 50; i++) {
            append_text(text, TEXT_BYTES, "%u %u ", draw(900), draw(900));
        }
    } else {
        append_text(text, TEXT_BYTES, "{%c}%c", "abcd"[draw(4)],
                    symbol == 'k' || draw(40) == 0 ? types[draw(10)] : symbol);
    }
}

static void add_pattern(char *text, const char *pattern)
{
    for (const char *word = pattern; *word != '\0'; word += strspn(word, " ")) {
        const char *chosen = word;
        for (unsigned n = 1; *word != '\0' && *word != ' '; word++) {
            chosen = *word == '|' && draw(++n) == 0 ? word + 1 : chosen;
        }
        for (; chosen < word && *chosen != '|'; chosen++) {
            if (*chosen == '%') {
                add_symbol(text, *++chosen);
            } else {
                add_char(text, *chosen);
            }
        }
        add_char(text, ' ');
    }
}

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

static void sum_cb(void *ctx, struct key *key)
{
    *(uint64_t *)ctx += digest_checksum(NULL, key, digest_key(key));
}

/* Of keys, values and deadlines, with the idempotency records. */
static uint64_t checksum_of(const struct store *store)
{
    static const unsigned databases[] = {0, 1, DATABASE_RECEIPTS};
    uint64_t sum = 0, cursor = 0;
    for (unsigned i = 0; i < 3; i++) {
        const struct table *table = database_table(store, databases[i]);
        sum *= 31;
        while (table->n_keys > 0 && (cursor = table_scan(table, cursor, sum_cb, &sum)) != 0) {
        }
    }
    return sum;
}

static void run_on_whole(const struct store_request *request)
{
    reply_record_clear(&whole.reply);
    if (store_request_has_script(request)) {
        shard_begin(&whole);
        ck_assert_int_eq(store_trial_run(whole.scripts, request, &whole.effects, &whole.reply), STORE_TRIAL_ANSWERED);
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
    unsigned done = cluster_try(requests, n);
    done = cluster.failure.kind == STORE_FAILURE_AGAIN ? cluster_try(requests, n) : done;
    ck_assert_msg(done == n, "failure %d of %.600s", cluster.failure.kind, texts[cluster.failure.request]);
    reply_reader_init(&reader, cluster.replies.data, cluster.replies.len);
    for (unsigned i = 0; i < n; i++) {
        requests[i].request.watches = &watch_of_whole;
        run_on_whole(&requests[i].request);
        compare_reply(&reader, texts[i]);
    }
    ck_assert_uint_eq(reader.left, 0);
    cluster.time_ms += draw(10);
    shard_apply(&whole, NULL, NULL);
    for (unsigned i = 0; i < SHARDS; i++) {
        shard_apply(&cluster.shards[i], NULL, NULL);
        checksum += checksum_of(cluster.shards[i].store);
    }
    const bool has_same_keys = checksum == checksum_of(whole.store);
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
        ck_assert_msg(is_compared, "add %s to the commands of this test", row->name);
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
