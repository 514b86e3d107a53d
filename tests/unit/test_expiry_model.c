/* No reply and no state depends on how far expiry has come, or on the way in which a command runs.
 *
 * Each round fills a *subject* and a *reference* with things that expire, and lets time jump. The reference reclaims
 * all that is due, and runs random requests plainly. The subject keeps a backlog under tiny budgets, and runs them in
 * batches: plainly, in scripts, or across shards. Then it reclaims, too. Time stands still within a round, because the
 * journal id of a hold's timeout is that of its release. */
#include <inttypes.h>

#include "base/levels.h"
#include "store/budgets.h"
#include "store/overdue.h"
#include "store/plant.h"
#include "store/item.h"
#include "tests/unit/cross_cluster.h"
#include "tests/unit/random_commands.h"

#define ROUNDS 150u
#define BATCHES 8u /* of a round */
#define BATCH_MAX 4u
#define ROWS_MAX 1024u
#define LIBRARY "#!lua\tname=l\nredis.register_function('f',function()end)"
#define WRAPPER "eval return(redis.pcall(unpack(ARGV))) 0 "

enum way { PLAIN, SCRIPTED, ACROSS };

/* Below level 10, plain commands may see what is overdue. */
static const struct variant {
    enum way way;
    unsigned level;
} variants[] = {
    {SCRIPTED, 9}, {ACROSS, 9}, {SCRIPTED, STORE_LEVEL_MAX}, {ACROSS, STORE_LEVEL_MAX}, {PLAIN, STORE_LEVEL_MAX}};
#define VARIANTS (sizeof variants / sizeof variants[0])

static const char *const more_commands[] = {
#include "tests/unit/expiring_commands.def"
};
#define PATTERNS (COMMANDS + sizeof more_commands / sizeof more_commands[0])

static const char *const conditions[] = {"check nx|xx %h|%k", "check ifne|ifeq|fence %s|%h 1", "check ifrev %h|%k 0"};

int store_plant;
static struct store_budgets budgets = STORE_BUDGETS_DEFAULT;
static enum way way;
static struct shard reference, single;
static struct shard *subjects;
static unsigned n_subjects;
static char difference[3000]; /* the first one */

const struct store_budgets *store_budgets(void)
{
    return &budgets;
}

static struct shard *owner_of(const char *key)
{
    return &subjects[way == ACROSS ? cluster_owner_cb(NULL, store_key_slot(NULL, arg_of(key))) : 0];
}

static void reclaim(struct shard *shard)
{
    do {
        shard_apply(shard, NULL, NULL);
    } while (store_next_deadline_ms(shard->store) <= cluster.time_ms);
}

/* --- Which commands have succeeded -------------------------------------------------------------------------------- */

static bool has_changed_state[ROWS_MAX];
static uint64_t digest_before;

static void executes_cb(void *ctx, const struct store_command *command)
{
    (void)ctx, (void)command;
    digest_before = store_digest(reference.store);
}

static void executed_cb(void *ctx, const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    const struct store_command *sub = store_subcommand_find(command, argv, argc);
    unsigned i = 0;
    (void)ctx;
    if (store_digest(reference.store) != digest_before) {
        while (store_command_at(i) != (sub != NULL ? sub : command)) {
            i++;
        }
        assert(i < ROWS_MAX);
        has_changed_state[i] = true;
    }
}

static const struct store_command *row_of(const char *text)
{
    return store_command_find(text, strcspn(text, " "));
}

static bool begins(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* Scripts and requests across shards refuse these. */
static bool is_refused(const char *text)
{
    if (way == ACROSS &&
        (begins(text, "lock ") || strcmp(text, "lock") == 0 || begins(text, "getfill") || begins(text, "swapdb"))) {
        return true;
    }
    return way != PLAIN && (begins(text, "function") || begins(text, "ft.") || begins(text, "cancelfills") ||
                            begins(text, "memcached."));
}

/* Lists the write commands that have not changed the reference yet. */
static const char *unproven_commands(void)
{
    static char names[TEXT_BYTES];
    const struct store_command *row;
    names[0] = '\0';
    for (unsigned i = 0; (row = store_command_at(i)) != NULL; i++) {
        const struct store_command *next = store_command_at(i + 1);
        const bool is_container = next != NULL && begins(next->name, row->name) && next->name[strlen(row->name)] == '|';
        if ((row->flags & (COMMAND_WRITE | COMMAND_INTERNAL | COMMAND_GUARD)) == COMMAND_WRITE && !is_container &&
            !has_changed_state[i] && row->level <= cluster.level && !is_refused(row->name)) {
            append_text(names, sizeof names, " %s", row->name);
        }
    }
    return names;
}

/* --- Running requests --------------------------------------------------------------------------------------------- */

static void run_on_reference(const struct store_request *request)
{
    reply_record_clear(&reference.reply);
    if (store_request_has_script(request)) {
        executes_cb(NULL, NULL);
        shard_begin(&reference);
        ck_assert_int_eq(store_speculation_run(reference.scripts, request, &reference.effects, &reference.reply),
                         STORE_SPECULATION_ANSWERED);
        shard_end(&reference, true, false);
        if (request->command != NULL) {
            executed_cb(NULL, request->command, request->argv, request->argc);
        }
        return;
    }
    store_batch_init(&reference.effects, cluster.bytes_max);
    ck_assert_int_eq(store_batch_add_request(&reference.effects, request), STORE_OK);
    const struct iovec entry = sealed(&reference.effects);
    store_apply(
        reference.store, entry.iov_base, entry.iov_len,
        &(struct store_apply_hooks){
            .ctx = &reference.reply.reply, .begin = shard_reply_cb, .executes = executes_cb, .executed = executed_cb});
    free(entry.iov_base);
}

struct entry_replies {
    enum store_speculation_result results[BATCH_MAX];
    uint32_t checksums[BATCH_MAX], checksum; /* the second: of the record that is being applied */
    struct reply_reader of_trial;
};

static struct store_reply *entry_reply_cb(void *ctx, unsigned i)
{
    struct entry_replies *replies = ctx;
    replies->checksum = replies->checksums[i];
    if (replies->results[i] == STORE_SPECULATION_LOGGED) {
        return &cluster.replies.reply;
    }
    reply_play(&replies->of_trial, &cluster.replies.reply);
    return NULL;
}

static uint32_t entry_checksum_cb(void *ctx)
{
    return ((struct entry_replies *)ctx)->checksum;
}

/* As cluster_try, in one entry of one store. Only a batch with a script has a trial. */
static unsigned single_try(const struct text_request *requests, unsigned n)
{
    struct entry_replies replies;
    enum store_speculation_result result = STORE_SPECULATION_LOGGED;
    bool has_script = false;
    unsigned done = 0;
    for (unsigned i = 0; i < n; i++) {
        has_script = has_script || store_request_has_script(&requests[i].request);
    }
    reply_record_clear(&cluster.replies);
    reply_record_clear(&single.reply);
    shard_begin(&single);
    for (; done < n; replies.results[done++] = result) {
        if (has_script) {
            result = store_speculation_run(single.scripts, &requests[done].request, &single.effects, &single.reply);
        } else {
            ck_assert_int_eq(store_batch_add_request(&single.effects, &requests[done].request), STORE_OK);
        }
        replies.checksums[done] = result == STORE_SPECULATION_ANSWERED ? store_speculation_checksum(single.scripts) : 0;
        if (result == STORE_SPECULATION_LATER || result == STORE_SPECULATION_FAILED) {
            break;
        }
    }
    const struct iovec entry = sealed(&single.effects);
    store_speculation_end(single.scripts);
    if (result != STORE_SPECULATION_FAILED) {
        reply_reader_init(&replies.of_trial, single.reply.data, single.reply.len);
        store_apply(
            single.store, entry.iov_base, entry.iov_len,
            &(struct store_apply_hooks){.ctx = &replies, .begin = entry_reply_cb, .checksum = entry_checksum_cb});
    }
    free(entry.iov_base);
    return result != STORE_SPECULATION_FAILED ? done : 0;
}

/* Returns how many requests `cluster.replies` answers. As in the executor, a failed trial waits for ticks. */
static unsigned run_on_subject(const struct text_request *requests, unsigned n)
{
    for (unsigned tries = 0; tries < 10000; tries++) {
        const unsigned done = way == ACROSS ? cluster_run_some(requests, n) : single_try(requests, n);
        if (done > 0) {
            return done;
        }
        for (unsigned i = 0; i < n_subjects; i++) {
            shard_apply(&subjects[i], NULL, NULL);
        }
    }
    ck_abort_msg("a trial always fails, with %d", cluster.failure.kind);
}

/* --- Things that expire ------------------------------------------------------------------------------------------- */

#define HOLDS                                                                                                          \
    "ledger.open K u nofloor ; ledger.open K v ; ledger.open K w floor -9 ; ledger.transfer K r w v 99 ; "             \
    "ledger.transfer K h%n w v 2 pending 1 ; ledger.transfer K h%n w v 2 pending 1 ; "                                 \
    "ledger.transfer K h%n w v 2 and u v 1 pending 1 ; ledger.transfer K h%n w v 2 pending 1|2|900 ;"
#define EXPIRES " ; pexpire K 1%n%n|1%n%n%n|9999999 ;"

/* The letter of a key, and a transaction that makes it as K. */
static const char *const fills[] = {
    "s set K 1" EXPIRES,
    "l rpush K 1 2 3" EXPIRES,
    "t sadd K 1 2 3 4 5" EXPIRES,
    "z zadd K 1 1 1 2 1 3" EXPIRES,
    "p pfadd K %n" EXPIRES,
    "g geoadd K 1 1 m1 2 2 m2" EXPIRES,
    "f bf.add K x" EXPIRES,
    "j json.set K $ {\"a\":[2,3],\"t\":true,\"s\":\"\"}" EXPIRES,
    "x xadd K 1-1 f 1 ; xgroup create K g 0 ; xreadgroup group g c streams K > ; xadd K 2-1 f 1" EXPIRES,
    "h hsetex K px 1%n%n fields 3 0 1 1 1 2 1 ; hsetex K px 1%n%n|1%n%n|1%n%n%n|9999999 fields 4 3 1 4 1 5 1 6 1 ;",
    "i exists K ;",
    "b " HOLDS,
    "r ledger.config K keep 1 noarchive ; " HOLDS,
};

static void run_on_both(const char *key, const char *pattern, unsigned database)
{
    static struct text_request r;
    char text[TEXT_BYTES];
    text[0] = '\0';
    add_pattern(text, pattern);
    request_parse(&r, text, database);
    const struct store_queued *last = &r.commands[r.request.n_commands - 1];
    for (struct iovec *word = r.words; word < last->argv + last->argc; word++) {
        *word = arg_is(*word, "k") ? arg_of(key) : *word;
    }
    shard_apply(&reference, &r.request, NULL);
    shard_apply(owner_of(key), &r.request, NULL);
}

/* Some rounds have no ledgers, which would refuse each flush. Plain commands may see a journal that is due for
 * trimming. */
static void fill(const char *tag, bool has_ledgers, bool trims)
{
    char key[16];
    for (size_t i = 0; i < sizeof fills / sizeof fills[0]; i++) {
        const char letter = fills[i][0];
        const bool is_left_out = (letter == 'b' && !has_ledgers) || (letter == 'r' && !(has_ledgers && trims));
        (void)snprintf(key, sizeof key, "%s%c", tag, letter);
        run_on_both(key, "ledger.drop K force ;", 1);
        if (!has_ledgers || is_left_out || draw(4) > 0) {
            run_on_both(key, "ledger.drop K force ; del K ;", 0);
            run_on_both(key, is_left_out ? "del K ;" : fills[i] + 2, draw(10) == 0);
        }
        if (letter == 'b' && draw(2) == 0) {
            run_on_both(key, "ledger.consumer create K c ;", 0);
        }
    }
    for (unsigned n = draw(12); n > 0; n--) {
        (void)snprintf(key, sizeof key, "%s%u", tag, n);
        run_on_both(key, "set K 1 px 1 ;", 0);
    }
}

/* --- Random requests ---------------------------------------------------------------------------------------------- */

static struct payload {
    const char *name, *request; /* it is the last string in the reply to this request */
    char bytes[256];
    size_t len;
} payloads[] = {{.name = "@entry"},
                {.name = "@value", .request = "hset k f v ; dump k ; del k ;"},
                {.name = "@chunk", .request = "bf.add k x ; bf.scandump k 0 ; del k ;"},
                {.name = "@functions", .request = "function load " LIBRARY " ; function dump ; function flush ;"}};
#define PAYLOADS (sizeof payloads / sizeof payloads[0])

static struct {
    bool has_ledgers;
    bool is_all_in_trials;
    bool has_flushed; /* a trial takes that for a change of any watched key */
    char watched[TEXT_BYTES];
    struct store_watch watch, reference_watch;
} this_round;

/* One request, as the reference and as the subject get it. */
static struct texts {
    char plain[TEXT_BYTES], wrapped[TEXT_BYTES];
    unsigned database;
} texts[BATCH_MAX], retried[4];

static void make_payload(struct payload *payload)
{
    static struct text_request r;
    struct reply_element element;
    run_on_reference(request_parse(&r, payload->request, 0));
    for (struct reply_reader reader = {reference.reply.data, reference.reply.len}; reader.left > 0;) {
        reply_next(&reader, &element);
        if (element.kind == REPLY_BULK) {
            payload->len = element.text.iov_len;
            ck_assert_uint_le(payload->len, sizeof payload->bytes);
            memcpy(payload->bytes, element.text.iov_base, payload->len);
        }
    }
}

static void parse(struct text_request *r, const char *text, unsigned database)
{
    const struct store_queued *last = &r->commands[store_request_count(request_parse(r, text, database)) - 1];
    for (struct iovec *word = r->words; word < last->argv + last->argc; word++) {
        for (struct payload *p = payloads; p < payloads + PAYLOADS; p++) {
            *word = arg_is(*word, p->name) ? (struct iovec){p->bytes, p->len} : *word;
        }
    }
}

/* Any command may meet a hash or a ledger, in any position. Below level 10, a flush or SWAPDB may be refused for an
 * overdue hold. */
static void draw_command(char *text, bool is_alone, bool is_once)
{
    const char *pattern;
    do {
        const size_t i = draw(PATTERNS);
        pattern = i < COMMANDS ? commands[i] : more_commands[i - COMMANDS];
    } while (is_refused(pattern) || row_of(pattern)->level > cluster.level ||
             (begins(pattern, "ledger") && !this_round.has_ledgers) ||
             ((begins(pattern, "flush") || begins(pattern, "swapdb")) &&
              ((this_round.has_ledgers && cluster.level < LEVEL_OVERDUE) || is_once)) ||
             (!is_alone && (row_of(pattern)->flags & (COMMAND_NOSCRIPT | COMMAND_SCRIPT)) != 0));
    text[0] = '\0';
    add_pattern(text, pattern);
    for (char *at = text; (at = strchr(at, '}')) != NULL; at++) {
        if (at[-2] == '{' && draw(4) == 0) {
            at[1] = "hhb"[draw(3)];
        }
    }
}

/* An idempotency record depends on the request's words, and CHECK takes a command without keys only in a script. In
 * these cases the reference runs the script, too. */
static void add_command(struct texts *t, bool is_alone, bool is_once)
{
    char text[TEXT_BYTES];
    if (way != PLAIN && draw(10) == 0) {
        char script[TEXT_BYTES] = "";
        add_pattern(script, SCRIPT);
        for (unsigned n = 2; n > 0; n--) {
            draw_command(text, false, is_once);
            append_text(script, TEXT_BYTES, "%s, ", text);
        }
        append_text(t->plain, TEXT_BYTES, "%s", script);
        append_text(t->wrapped, TEXT_BYTES, "%s", script);
        return;
    }
    const bool wraps =
        way == SCRIPTED ? this_round.is_all_in_trials || is_once || draw(2) == 0 : way == ACROSS && draw(4) == 0;
    draw_command(text, is_alone, is_once);
    const bool is_same = is_once || (begins(t->plain, "check") && row_of(text)->keys[0].use == 0);
    append_text(t->plain, TEXT_BYTES, "%s%s", wraps && is_same ? WRAPPER : "", text);
    append_text(t->wrapped, TEXT_BYTES, "%s%s", wraps ? WRAPPER : "", text);
}

static void add_to_both(struct texts *t, const char *text)
{
    append_text(t->plain, TEXT_BYTES, "%s", text);
    append_text(t->wrapped, TEXT_BYTES, "%s", text);
}

static void make_request(struct texts *t)
{
    struct texts *earlier = &retried[draw(sizeof retried / sizeof retried[0])];
    const bool is_transaction = draw(3) == 0, is_once = draw(12) == 0;
    char guard[TEXT_BYTES];
    if (earlier->plain[0] != '\0' && draw(12) == 0) {
        *t = *earlier;
        return;
    }
    guard[0] = t->plain[0] = t->wrapped[0] = '\0';
    t->database = draw(10) == 0;
    add_pattern(guard, is_once ? "idmp p %n%n%n%n%n%n%n%n ex 1" : "");
    add_pattern(guard, draw(8) == 0 ? conditions[draw(sizeof conditions / sizeof conditions[0])] : "");
    add_pattern(guard, is_transaction && guard[0] != '\0' ? ";" : "");
    add_to_both(t, guard);
    for (unsigned n = is_transaction ? 1 + draw(3) : 1; n > 0; n--) {
        add_command(t, !is_transaction && guard[0] == '\0', is_once);
        add_to_both(t, is_transaction ? "; " : "");
    }
    if (is_once) {
        *earlier = *t;
    }
}

/* --- Comparing ---------------------------------------------------------------------------------------------------- */

static void lua_real_cb(struct store_reply *reply, double value)
{
    char text[32];
    probe_bulk(reply, text, (size_t)snprintf(text, sizeof text, "%.17g", value));
}

static void lua_aggregate_cb(struct store_reply *reply, enum store_aggregate kind, size_t n)
{
    if (kind != STORE_PAIR) {
        probe_aggregate(reply, STORE_ARRAY, kind == STORE_MAP || kind == STORE_PAIRS ? 2 * n : n);
    }
}

/* A command on a protected ledger may have a second reason to fail, which a coordinator can find first. */
static struct {
    unsigned n;
    uint64_t in_use; /* a bit for each error of the reference's reply */
    bool of_subject;
} errors;

static void error_across_cb(struct store_reply *reply, const char *text, size_t len)
{
    const uint64_t bit = UINT64_C(1) << errors.n++;
    const bool is_in_use = len > 5 && begins(text, "INUSE");
    errors.in_use |= is_in_use && !errors.of_subject ? bit : 0;
    if ((errors.in_use & bit) != 0) {
        probe_error(reply, "INUSE", 5);
    } else {
        probe_error(reply, text, len);
    }
}

static unsigned n_item_fields;

/* An item's CAS value is a revision, and so depends on when other keys were reclaimed. */
static void item_integer_cb(struct store_reply *reply, int64_t value)
{
    probe_integer(reply, n_item_fields++ == ITEM_FIELD_CAS ? 0 : value);
}

/* A reply that has passed through Lua has only the types of RESP2. */
static void compare_reply(struct reply_reader *reader, const struct texts *t)
{
    struct store_reply_ops ops = probe_ops;
    struct probe got = {.base.ops = &ops}, want = got;
    if (strcmp(t->plain, t->wrapped) != 0) {
        ops.null_array = probe_null;
        ops.real = lua_real_cb;
        ops.aggregate = lua_aggregate_cb;
    }
    ops.error = way == ACROSS ? error_across_cb : probe_error;
    ops.integer = begins(t->plain, "memcached.") ? item_integer_cb : probe_integer;
    memset(&errors, 0, sizeof errors);
    n_item_fields = 0;
    reply_play_bytes(reference.reply.data, reference.reply.len, &want.base);
    errors.n = n_item_fields = 0;
    errors.of_subject = true;
    reply_play(reader, &got.base);
    if (difference[0] == '\0' && (got.len != want.len || memcmp(got.text, want.text, got.len) != 0)) {
        append_text(difference, sizeof difference, "%.900s: got <%.600s>, want <%.600s>", t->wrapped, got.text,
                    want.text);
    }
    free(got.text);
    free(want.text);
}

static void run_batch(unsigned n)
{
    static struct text_request requests[BATCH_MAX], plain;
    struct reply_reader reader = {0};
    for (unsigned i = 0; i < n; i++) {
        struct store_request *r = &requests[i].request;
        make_request(&texts[i]);
        parse(&requests[i], texts[i].wrapped, texts[i].database);
        r->watches = &this_round.watch;
        r->n_watches = !this_round.has_flushed && r->command == NULL && !begins(texts[i].plain, "idmp") && draw(5) == 0;
        this_round.has_flushed |= strstr(texts[i].plain, "flush") != NULL || strstr(texts[i].plain, "swapdb") != NULL;
        if (getenv("EXPIRY_TRACE") != NULL) {
            fprintf(stderr, "%" PRIu64 " #%u db %u watch <%s>: %s\n", cluster.time_ms, i, texts[i].database,
                    r->n_watches > 0 ? this_round.watched : "", texts[i].wrapped);
        }
    }
    for (unsigned i = 0, done = 0; i < n && difference[0] == '\0'; i++) {
        if (i == done) {
            done += run_on_subject(requests + i, n - i);
            reply_reader_init(&reader, cluster.replies.data, cluster.replies.len);
        }
        parse(&plain, texts[i].plain, texts[i].database);
        plain.request.watches = &this_round.reference_watch;
        plain.request.n_watches = requests[i].request.n_watches;
        run_on_reference(&plain.request);
        compare_reply(&reader, &texts[i]);
    }
}

static void name_differing_cb(void *database, struct key *key)
{
    const struct iovec name = key_name(key);
    const struct key *want = keyspace_find_in(reference.store, *(unsigned *)database, name);
    if (want == NULL || digest_checksum(NULL, want, digest_key(want)) != digest_checksum(NULL, key, digest_key(key))) {
        append_text(difference, sizeof difference, ", at %.*s", (int)name.iov_len, (const char *)name.iov_base);
    }
}

/* Across shards, a record may keep the other one of two errors, so only retries compare records. */
static void compare_states(void)
{
    uint64_t checksum = 0, mismatches = store_mismatches(reference.store);
    reclaim(&reference);
    for (unsigned i = 0; i < n_subjects; i++) {
        reclaim(&subjects[i]);
        mismatches += store_mismatches(subjects[i].store);
        checksum += checksum_of(subjects[i].store, way != ACROSS);
    }
    if (mismatches > 0) {
        append_text(difference, sizeof difference, " [effects differ from their trial]");
    }
    if (difference[0] == '\0' && checksum != checksum_of(reference.store, way != ACROSS)) {
        append_text(difference, sizeof difference, "the datasets differ");
        for (unsigned i = 0; i < 2 * n_subjects; i++) {
            unsigned database = i % 2;
            const struct table *table = database_table(subjects[i / 2].store, database);
            uint64_t cursor = 0;
            while (table->n_keys > 0 && (cursor = table_scan(table, cursor, name_differing_cb, &database)) != 0) {
            }
        }
    }
}

/* --- Rounds ------------------------------------------------------------------------------------------------------- */

static void draw_budgets(void)
{
    budgets.entry_keys = draw(3);
    budgets.record_keys = draw(4) == 0;
    budgets.tick_keys = 1 + draw(8);
    budgets.step_fields = 1 + draw(8);
    budgets.step_legs = 1 + draw(4);
    budgets.backlog_steps = draw(4) == 0 ? 1 + draw(3) : 64;
    budgets.frame_bytes = draw(4) == 0 ? draw(200) : 1u << 20;
}

/* In a backlog the executor has the key settled first, as a record does. */
static void watch_a_key(bool has_backlog)
{
    this_round.watched[0] = '\0';
    add_symbol(this_round.watched, "hbkk"[draw(4)]);
    const struct iovec key = arg_of(this_round.watched);
    if (has_backlog) {
        run_on_both(this_round.watched, "lockstep.revision K ;", 0);
    }
    this_round.reference_watch = (struct store_watch){key, store_watch_revision(reference.store, key), 0};
    this_round.watch = (struct store_watch){key, store_watch_revision(owner_of(this_round.watched)->store, key), 0};
    this_round.has_flushed = false;
}

static void run_round(void)
{
    static const char *const tags[] = {"{a}", "{b}", "{c}", "{d}"};
    draw_budgets();
    this_round.has_ledgers = draw(4) > 0;
    this_round.is_all_in_trials = way == ACROSS || cluster.level < LEVEL_OVERDUE || (way == SCRIPTED && draw(2) == 0);
    for (size_t i = 0; i < sizeof tags / sizeof tags[0]; i++) {
        fill(tags[i], this_round.has_ledgers, this_round.is_all_in_trials);
    }
    payloads[0].len = (size_t)snprintf(payloads[0].bytes, sizeof payloads[0].bytes, "%" PRIu64 "-0", cluster.time_ms);
    watch_a_key(false);
    cluster.time_ms += draw(4) == 0 ? 600000 : 100 + draw(2000); /* a refusal lasts ten minutes */
    reclaim(&reference);
    if (cluster.level >= LEVEL_OVERDUE && draw(3) == 0) {
        watch_a_key(true);
    }
    for (unsigned i = 0; i < BATCHES && difference[0] == '\0'; i++) {
        run_batch(1 + draw(BATCH_MAX));
    }
    compare_states();
}

/* Ends at the first difference, or when each write command has succeeded and ROUNDS are done. */
static void run_seed(unsigned seed)
{
    random_state = seed;
    way = variants[seed % VARIANTS].way;
    cluster_init();
    cluster.level = variants[seed % VARIANTS].level;
    shard_init(&reference);
    shard_init(&single);
    subjects = way == ACROSS ? cluster.shards : &single;
    n_subjects = way == ACROSS ? SHARDS : 1;
    for (unsigned i = 1; i < PAYLOADS; i++) {
        make_payload(&payloads[i]);
    }
    difference[0] = '\0';
    memset(retried, 0, sizeof retried);
    memset(has_changed_state, 0, sizeof has_changed_state);
    for (unsigned i = 0; difference[0] == '\0' && (i < ROUNDS || *unproven_commands() != '\0'); i++) {
        ck_assert_msg(i < 20 * ROUNDS, "expiring_commands.def needs patterns that succeed for%s", unproven_commands());
        run_round();
    }
    shard_fini(&single);
    shard_fini(&reference);
    cluster_fini();
}

START_TEST(a_store_with_a_backlog_behaves_as_one_without)
{
    run_seed((unsigned)_i);
    ck_assert_msg(difference[0] == '\0', "%s (EXPIRY_TRACE=1 prints all requests)", difference);
}
END_TEST

START_TEST(a_trial_that_ignores_overdue_parts_is_caught)
{
    store_plant = _i % 2 == 0 ? STORE_PLANT_SPECULATION_NO_EXPIRY : STORE_PLANT_SPECULATION_UNCHECKED;
    run_seed((unsigned)_i / 2);
    ck_assert_str_ne(difference, "");
    store_plant = STORE_PLANT_NONE;
}
END_TEST

int main(void)
{
    const char *first = getenv("EXPIRY_SEED"), *seeds = getenv("EXPIRY_SEEDS");
    const int from = first != NULL ? (int)strtol(first, NULL, 10) : 0;
    const int n = seeds != NULL ? (int)strtol(seeds, NULL, 10) : (int)VARIANTS;
    Suite *suite = suite_create("expiry_model");
    TCase *tests = tcase_create("expiry_model");
    tcase_add_loop_test(tests, a_store_with_a_backlog_behaves_as_one_without, from, from + n);
    tcase_add_loop_test(tests, a_trial_that_ignores_overdue_parts_is_caught, 0, 2 * (VARIANTS - 1)); /* all but PLAIN */
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
