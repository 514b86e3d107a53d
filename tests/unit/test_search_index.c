/* The life of an index in one replica: backfill, memory, budgets, corruption, scripts, moves and formats. */
#include <math.h>

#include "store/keyspace/state.h"
#include "store/script.h"
#include "store/search/catalog.h"
#include "store/search/distance.h"
#include "store/search_shared.h"
#include "store/slots.h"
#include "tests/unit/admitted.h"
#include "tests/unit/golden.h"
#include "tests/unit/search_probe.h"

#define CREATE "FT.CREATE i PREFIX 1 k SCHEMA n NUMERIC SORTABLE c TAG t TEXT"
#define COUNT "FT.SEARCH i * LIMIT 0 0"

static struct probe probe;

static void setup(void)
{
    probe_init(&probe);
}

static void teardown(void)
{
    probe_fini(&probe);
}

static void fill(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        say(&probe, "HSET k%u n %u c c%u t word,w%u", i, i, i % 2, i);
    }
    ck_assert_str_eq(say(&probe, CREATE), "+OK");
}

static void expect_part(const char *text, const char *part)
{
    ck_assert_msg(text != NULL && strstr(text, part) != NULL, "<%s> lacks <%s>", text != NULL ? text : "", part);
}

static bool is_ready(void)
{
    const struct iovec argv[] = {arg_of("ft.search"), arg_of("i"), arg_of("*")};
    return store_search_prepare(
               probe.store,
               &(struct store_request){.command = store_command_find("ft.search", 9), .argv = argv, .argc = 3}, true,
               0) == STORE_QUERY_READY;
}

static void backfill(void)
{
    while (store_search_step(probe.store) != STORE_BACKFILL_IDLE) {
    }
}

START_TEST(backfill_takes_steps_and_changes_no_content)
{
    fill(1000);
    const uint64_t digest = store_digest(probe.store), memory = store_memory(probe.store);
    ck_assert(!is_ready());
    expect_part(say(&probe, "FT.INFO i"), "+indexing :1");
    backfill();
    ck_assert(is_ready());
    expect_part(say(&probe, "FT.INFO i"), "+num_docs :1000");
    reload(&probe);
    ck_assert(!is_ready()); /* the keys are served first */
    backfill();
    ck_assert(is_ready());
    ck_assert_uint_eq(store_digest(probe.store), digest);
    ck_assert_uint_eq(store_memory(probe.store), memory);
}
END_TEST

START_TEST(postings_are_charged_and_given_back)
{
    struct store_footprint before, after;
    fill(3000);
    store_footprint(probe.store, &before);
    backfill();
    store_footprint(probe.store, &after);
    const uint64_t charge = store_charged_memory(probe.store) - store_memory(probe.store);
    ck_assert_uint_gt(after.bytes, before.bytes + charge / 2);
    ck_assert_uint_lt(after.overhead_bytes, before.overhead_bytes + charge / 4);

    const struct iovec argv[] = {arg_of("hset"), arg_of("k0"), arg_of("t"), arg_of("flying cars need long runways")};
    const struct store_request write = {.command = store_command_find("hset", 4), .argv = argv, .argc = 4};
    for (unsigned i = 0; i < 3000; i++) {
        say(&probe, "DEL k%u", i);
    }
    ck_assert_uint_eq(store_charged_memory(probe.store), 0);
    const uint64_t bound = admitted_bytes(probe.store, &write);
    probe_execute(&probe, argv, 4);
    ck_assert_uint_le(store_charged_memory(probe.store), bound);
}
END_TEST

START_TEST(index_without_room_is_discarded_until_there_is_some)
{
    fill(1000);
    store_search_set_limit(probe.store, store_memory(probe.store) + 50000);
    if (_i == 1) {
        reload(&probe);
    }
    backfill();
    expect_part(store_search_take_warning(probe.store), "the index i does not fit");
    ck_assert_uint_eq(store_charged_memory(probe.store), store_memory(probe.store));
    expect_part(say(&probe, COUNT), "-OOM the index");
    expect_part(say(&probe, "HSET knew n 1; FT.INFO i"), "OOM failure");
    store_search_set_limit(probe.store, 1000000);
    ck_assert_str_eq(say(&probe, COUNT), "*1 :1001");
}
END_TEST

START_TEST(budget_stops_scans_but_not_ordered_reads)
{
    fill(5000);
    ck_assert_str_eq(say(&probe, "FT.SEARCH i word LIMIT 0 0"), "*1 :5000");
    say(&probe, "lockstep.settings always " STORE_SEARCH_BUDGET " number 100");
    ck_assert_mem_eq(say(&probe, "FT.SEARCH i word"), "-ERR the query exceeds its work budget", 38);
    ck_assert_str_eq(say(&probe, "FT.SEARCH i word,w77 NOCONTENT"), "*2 :1 $k77");
    ck_assert_str_eq(say(&probe, "FT.SEARCH i * NOCONTENT LIMIT 1 2"), "*3 :5000 $k1 $k10");
    ck_assert_str_eq(say(&probe, "FT.SEARCH i @c:{c0} NOCONTENT SORTBY n DESC LIMIT 0 1"), "*2 :2500 $k4998");
    ck_assert_str_eq(say(&probe, "FT.SEARCH i @n>=1000 NOCONTENT SORTBY n LIMIT 0 1"), "*2 :4000 $k1000");
    ck_assert_str_eq(say(&probe, "FT.SEARCH i @n<4000 NOCONTENT SORTBY n DESC LIMIT 0 1"), "*2 :4000 $k3999");
}
END_TEST

/* Runs another query in each pause, and gives up the paused one when the counter reaches 0. */
static bool interrupt_cb(void *ctx)
{
    unsigned *left = ctx;
    struct probe other = {.base.ops = &probe_ops, .store = probe.store};
    store_set_pause(probe.store, &(struct store_pause){0});
    ck_assert_str_eq(say(&other, "FT.SEARCH i w7 NOCONTENT"), "*2 :1 $k7");
    store_set_pause(probe.store, &(struct store_pause){interrupt_cb, ctx});
    free(other.text);
    return --*left > 0;
}

START_TEST(queries_can_pause_and_be_given_up)
{
    unsigned left = 0, pauses = 0;
    fill(1000);
    store_set_pause(probe.store, &(struct store_pause){interrupt_cb, &left});
    while (left == 0) {
        left = ++pauses;
        say(&probe, "FT.SEARCH i word SORTBY t DESC LIMIT 999 1 RETURN 1 n");
        if (left == 0) {
            ck_assert_uint_eq(probe.len, 0);
            store_read_aborted(probe.store);
        }
    }
    ck_assert_uint_gt(pauses, 3);
    ck_assert_str_eq(probe.text, "*3 :1000 $k0 %1 $n $0");
}
END_TEST

enum { ARTICLES = 40 };

static void write_article(unsigned i, bool is_json)
{
    char text[3000] = "";
    for (unsigned word = 0; word < 400; word++) {
        append_text(text, sizeof text, "w%u,", word);
    }
    say(&probe, is_json ? "JSON.SET k%u $ {\"t\":\"%s\"}" : "HSET k%u t %s n 1", i, text);
}

static uint64_t n_postings(void)
{
    const struct search_index_data *c = &search_catalog_find(probe.store, arg_of("i"))->content;
    return c->terms.count + c->texts.n_postings + c->texts.n_unswept;
}

/* Also does what a leader may do in a pause. */
static bool expect_little_work_cb(void *ctx)
{
    uint64_t *before = ctx;
    struct store_victim victim;
    ck_assert_uint_lt(*before, n_postings() + 1000);
    *before = n_postings();
    (void)store_choose_victim(probe.store, false, &victim);
    return true;
}

static const struct {
    const char *command, *arguments;
    bool is_json;
    unsigned n_left;
} endings[] = {{"PEXPIRE", "5", false, 0},
               {"PEXPIRE", "5", true, 0},
               {"HPEXPIRE", "5 FIELDS 2 t n", false, 0},
               {"HPEXPIRE", "5 FIELDS 1 t", false, ARTICLES}};

static void write_expiring_articles(int ending, const char *type)
{
    say(&probe,
        endings[ending].is_json ? "FT.CREATE i ON JSON SCHEMA $.t AS t %s"
                                : "FT.CREATE i SCHEMA n NUMERIC SORTABLE t %s",
        type);
    backfill();
    for (unsigned i = 0; i < ARTICLES; i++) {
        write_article(i, endings[ending].is_json);
        say(&probe, "%s k%u %s", endings[ending].command, i, endings[ending].arguments);
    }
}

START_TEST(expiry_leaves_postings_to_the_backfill_and_to_writes)
{
    write_expiring_articles(_i, "TAG SEPARATOR ,");
    const uint64_t full = n_postings();
    uint64_t before = full;
    store_set_policy(probe.store, STORE_VOLATILE_TTL);
    store_set_pause(probe.store, &(struct store_pause){expect_little_work_cb, &before});
    probe.time_ms += 5;
    say(&probe, "DEL other; DEL other; DEL other");
    ck_assert_uint_eq(store_keys(probe.store), endings[_i].n_left);
    ck_assert_uint_gt(n_postings(), full / 2);
    for (unsigned i = 0; i < ARTICLES / 2; i++) {
        write_article(ARTICLES + i, endings[_i].is_json);
    }
    ck_assert_uint_eq(n_postings(), full / 2 + 2 * (uint64_t)endings[_i].n_left); /* `n` and its sort key */
    store_set_pause(probe.store, &(struct store_pause){0});
}
END_TEST

START_TEST(large_document_expires_in_steps_and_may_return_meanwhile)
{
    enum { WORDS = 30000 };
    static char text[WORDS * 7 + 1];
    const struct iovec write[] = {arg_of("HSET"), arg_of("k0"), arg_of("t"), {text, sizeof text - 1}};

    for (size_t i = 0; i < WORDS; i++) {
        (void)snprintf(text + 7 * i, 8, "w%05zu,", i);
    }
    say(&probe, "HSET k0 n 0 c c0; FT.CREATE i SCHEMA n NUMERIC SORTABLE c TAG t %s", _i < 2 ? "TAG" : "TEXT");
    probe_execute(&probe, write, 4);
    backfill();
    say(&probe, _i % 2 == 0 ? "PEXPIRE k0 5" : "HPEXPIRE k0 5 FIELDS 1 t");
    keyspace_advance(probe.store, probe.time_ms += 5, 1);
    for (unsigned i = 0; i < (_i < 2 ? 1 : 2); i++) { /* words are marked, and then swept */
        ck_assert_int_ne(store_search_step(probe.store), STORE_BACKFILL_IDLE);
    }
    ck_assert(n_postings() > WORDS / 2 && n_postings() < WORDS);
    search_catalog_find(probe.store, arg_of("i"))->written_work = 0;
    probe_execute(&probe, write, 4);
    ck_assert_uint_eq(n_postings(), _i % 2 == 0 ? WORDS : WORDS + 3);
    ck_assert_str_eq(say(&probe, "FT.SEARCH i %s NOCONTENT", _i < 2 ? "@t:{w00000}@t:{w29999}" : "w00000,w29999"),
                     "*2 :1 $k0");
    say(&probe, "DEL k0");
    backfill();
    ck_assert_uint_eq(n_postings(), 0);
}
END_TEST

START_TEST(a_word_that_was_shared_is_charged_what_it_takes)
{
    say(&probe, "FT.CREATE i SCHEMA t TEXT");
    backfill();
    for (unsigned i = 0; i < 5000; i++) {
        char text[100] = "";
        for (unsigned k = 0; k < 10; k++) {
            append_text(text, sizeof text, "w%06u,", 10 * i + k);
        }
        say(&probe, "HSET draft t %s; HSET k%u t %s; DEL draft", text, i, text);
    }
    const struct search_index *index = search_catalog_find(probe.store, arg_of("i"));
    ck_assert_uint_gt(search_index_charged_bytes(index), memory_used(index->content.nodes.memory) * 3 / 4);
}
END_TEST

START_TEST(deleted_words_are_swept_and_their_memory_goes_back)
{
    struct store_footprint full, empty;
    fill(20000);
    backfill();
    const struct search_index *index = search_catalog_find(probe.store, arg_of("i"));
    store_footprint(probe.store, &full);
    for (unsigned i = 1; i < 20000; i++) {
        say(&probe, "DEL k%u", i);
    }
    ck_assert_uint_eq(index->content.texts.n_unswept, 19998); /* spelled words go at once */
    ck_assert_str_eq(say(&probe, "FT.SEARCH i w7|word NOCONTENT"), "*2 :1 $k0");
    backfill();
    ck_assert_uint_eq(index->content.texts.dictionary.terms.count, 2);
    say(&probe, "DEL k0");
    store_search_verify(probe.store);
    store_footprint(probe.store, &empty);
    ck_assert_uint_eq(search_index_array_bytes(index), 0);
    ck_assert_uint_lt(empty.bytes, full.bytes / 4);
    ck_assert_str_eq(say(&probe, "HSET k1 t word; FT.SEARCH i word NOCONTENT"), "*2 :1 $k1");
}
END_TEST

/* Release 0.4.0 charged twice a record, with 9 bytes and the word for each distinct one, and held about as much. */
START_TEST(unique_words_take_no_more_than_in_0_4_0)
{
    enum { DOCUMENTS = 5000, WORDS = 20, LETTERS = 12, LIMIT = DOCUMENTS * (2 * 48 + WORDS * 2 * (9 + LETTERS)) };
    uint64_t random = 1;

    say(&probe, "FT.CREATE i SCHEMA t TEXT");
    backfill();
    for (unsigned i = 0; i < DOCUMENTS; i++) {
        char text[WORDS * (LETTERS + 1) + 1] = "";
        for (unsigned k = 0; k < WORDS; k++) {
            random = random * 6364136223846793005u + 1442695040888963407u;
            append_text(text, sizeof text, "%012llx,", (unsigned long long)(random >> 16));
        }
        say(&probe, "HSET k%u t %s", i, text);
    }
    const struct search_index *index = search_catalog_find(probe.store, arg_of("i"));
    ck_assert_uint_le(search_index_charged_bytes(index), LIMIT);
    ck_assert_uint_le(memory_used(index->content.nodes.memory) + search_index_array_bytes(index), LIMIT);
}
END_TEST

START_TEST(deletes_pause_between_documents)
{
    char names[ARTICLES * 5] = "";
    write_expiring_articles(_i, "TAG SEPARATOR ,");
    for (unsigned i = 0; i < ARTICLES; i++) {
        append_text(names, sizeof names, " k%u", i);
    }
    uint64_t before = n_postings();
    store_set_policy(probe.store, _i == 0 ? STORE_VOLATILE_TTL : STORE_ALLKEYS_LRU);
    store_set_pause(probe.store, &(struct store_pause){expect_little_work_cb, &before});
    say(&probe, "DEL%s", names);
    ck_assert_uint_eq(before, 0);
    store_set_pause(probe.store, &(struct store_pause){0});
}
END_TEST

START_TEST(replies_do_not_depend_on_what_is_reclaimed)
{
    static const char *const reads[] = {"FT.SEARCH i w7|new WITHSCORES", "FT.SEARCH i -w7 LIMIT 0 3",
                                        "FT.SEARCH i * SORTBY t RETURN 1 t", "FT.INFO i"};
    char first[1000] = "";

    for (unsigned i = 0; i < 3; i++) {
        teardown();
        setup();
        write_expiring_articles(_i % 4, "TEXT");
        say(&probe, "HSET knew t new; JSON.SET kjson $ {\"t\":\"new\"}");
        keyspace_advance(probe.store, probe.time_ms + 5, i * ARTICLES / 2);
        const char *reply = say(&probe, "%s", reads[_i / 4]);
        if (i == 0 && _i / 4 == 3) {
            append_text(first, sizeof first, "+num_docs :%u ", 1 + endings[_i % 4].n_left);
        } else if (i == 0) {
            append_text(first, sizeof first, "%s", reply);
        }
        expect_part(reply, first);
        ck_assert(reply[0] != '-' && strstr(reply, "w7") == NULL);
    }
}
END_TEST

START_TEST(corruption_is_found_and_repaired)
{
    fill(200);
    backfill();
    struct search_index *index = search_catalog_find(probe.store, arg_of("i"));
    struct search_index_data *c = &index->content;
    if (_i == 0) {
        postings_set(&c->nodes, &c->terms, search_record_term(c->records[7], 0), 7, false);
    } else if (_i == 1) {
        postings_set(&c->nodes, &c->terms, search_record_term(c->records[7], 0), 8, true);
    } else if (_i >= 7) { /* a unique word is lost, or one is made up */
        struct dictionary *d = &c->texts.dictionary;
        postings_set(&c->nodes, &d->terms, arg_of(_i == 7 ? "\bw7" : "\bv7"), dictionary_find(d, arg_of("\bw7")),
                     _i == 8);
    } else if (_i >= 5) { /* a word loses a posting, or gets a wrong one */
        const uint32_t number = dictionary_find(&c->texts.dictionary, arg_of("\bword"));
        word_list_set(&dictionary_word(&c->texts.dictionary, number)->list, c->nodes.memory,
                      (struct word_posting){7, _i == 6 ? 2 : 0});
    } else if (_i == 2) {
        search_index_update(index, arg_of("k7"), NULL, 0);
    } else {
        index->state = SEARCH_UNBUILT; /* it misses a write */
        say(&probe, _i == 3 ? "RENAME k7 gone" : "HSET k7 n -1");
        index->state = SEARCH_READY;
    }
    for (unsigned i = 0; i < 100; i++) {
        store_search_verify(probe.store);
    }
    expect_part(store_search_take_warning(probe.store), "disagreed");
    ck_assert_str_eq(say(&probe, "FT.SEARCH i @n>=0 LIMIT 0 0"), _i < 3 || _i >= 5 ? "*1 :200" : "*1 :199");
}
END_TEST

START_TEST(invalid_documents_are_counted_until_they_change)
{
    static char text[2 * DRAFT_TERMS_MAX + 2];
    fill(3);
    expect_part(
        say(&probe, "HSET k1 n x; FT.INFO i"),
        "+indexing failures :1 +last indexing error $Invalid NUMERIC value in field `n` +last indexing error key $k1");
    for (size_t i = 0; i < sizeof text; i++) {
        text[i] = "x "[i % 2];
    }
    probe_execute(&probe, (struct iovec[]){arg_of("HSET"), arg_of("k2"), arg_of("t"), {text, sizeof text}}, 4);
    expect_part(say(&probe, "FT.INFO i"), "+indexing failures :2 +last indexing error $Too much data");
    ck_assert_str_eq(say(&probe, "HPEXPIRE k1 5 FIELDS 1 n; HPEXPIRE k0 5 FIELDS 3 n c t; " COUNT), "*1 :1");
    keyspace_advance(probe.store, probe.time_ms + 5, 0);
    ck_assert_str_eq(say(&probe, "FT.SEARCH i *"), "*3 :1 $k1 %2 $c $c1 $t $word,w1");
}
END_TEST

START_TEST(keys_of_other_shards_are_hidden)
{
    say(&probe, "lockstep.slots first; " CREATE "; HSET k{a} n 2; HSET k{b} n 1"); /* slots 15495 and 3300 */
    const unsigned long long epoch = strtoull(say(&probe, "lockstep.slots begin 1 3300") + 1, NULL, 10);
    say(&probe, "lockstep.slots freeze %llu %llu", epoch, PROBE_START_MS + 1000);
    ck_assert_str_eq(say(&probe, "FT.DROPINDEX i DD"), "not here");
    ck_assert_str_eq(say(&probe, COUNT), "*1 :2");
    say(&probe, "lockstep.slots give %llu", epoch);
    ck_assert_str_eq(say(&probe, "FT.SEARCH i * SORTBY n LIMIT 0 1 NOCONTENT"), "*2 :1 $k{a}");
    ck_assert_str_eq(say(&probe, "FT.SEARCH i @n:[1] LIMIT 0 0"), "*1 :0");
    expect_part(say(&probe, "FT.INFO i"), "+num_docs :1 ");
}
END_TEST

START_TEST(hidden_keys_cost_no_budget)
{
    say(&probe, "lockstep.slots first; lockstep.settings always " STORE_SEARCH_BUDGET " number 20; " CREATE);
    for (unsigned i = 0; i < 2000; i++) {
        say(&probe, "HSET k{a}%u n %u c c%u; HSET k{b}%u n %u c c0", i, i, i % 2, i, 2000 + i);
    }
    say(&probe, "HSET k{a} n invalid; HSET k{b} n invalid");
    const unsigned long long epoch = strtoull(say(&probe, "lockstep.slots begin 1 3300") + 1, NULL, 10);
    say(&probe, "lockstep.slots freeze %llu %llu; lockstep.slots give %llu", epoch, PROBE_START_MS + 1000, epoch);
    ck_assert_str_eq(say(&probe, "FT.SEARCH i * NOCONTENT LIMIT 0 1"), "*2 :2000 $k{a}0");
    ck_assert_str_eq(say(&probe, "FT.SEARCH i @c:{c0} NOCONTENT SORTBY n DESC LIMIT 0 1"), "*2 :1000 $k{a}1998");
    ck_assert_str_eq(say(&probe, "FT.SEARCH i @n>=500 NOCONTENT SORTBY n LIMIT 0 1"), "*2 :1500 $k{a}500");
    ck_assert_str_eq(say(&probe, "FT.SEARCH i @n>=1999 NOCONTENT"), "*2 :1 $k{a}1999");
    expect_part(say(&probe, "FT.INFO i"), "+hash_indexing_failures :1 ");
}
END_TEST

/* The client's node may not know of the other group yet. */
START_TEST(group_does_not_answer_alone_for_keys_that_it_gave_away)
{
    ck_assert_str_eq(say(&probe, "lockstep.prefix first k:us: us other: asia"), "+OK");
    fill(2);
    ck_assert_str_eq(say(&probe, COUNT), "-" STORE_INDEX_LACKS_GROUP);
    ck_assert_str_eq(say(&probe, "FT.DROPINDEX i DD"), "-" STORE_INDEX_LACKS_GROUP);
    ck_assert_str_eq(say(&probe, "FT.DROPINDEX i; FT.CREATE i PREFIX 1 k1 SCHEMA n TAG; " COUNT), "*1 :1");
}
END_TEST

static void expect_coverage(unsigned n_slots, const char *group)
{
    const struct iovec argv[] = {arg_of(STORE_QUERY_COMMAND), arg_of("i"), arg_of("*")};
    struct reply_record record;
    struct reply_element element;
    struct slot_set slots;

    reply_record_init(&record);
    store_read(probe.store, store_command_find(argv[0].iov_base, argv[0].iov_len), argv, 3, &record.reply);
    struct reply_reader reader = {record.data, record.len};
    reply_next(&reader, &element);
    reply_next(&reader, &element);
    ck_assert_uint_eq(element.text.iov_len, sizeof slots + strlen(group) + 1);
    ck_assert_str_eq((const char *)element.text.iov_base + sizeof slots, group);
    memcpy(&slots, element.text.iov_base, sizeof slots);
    ck_assert_uint_eq(slot_set_count(&slots), n_slots);
    reply_record_fini(&record);
}

START_TEST(partial_result_says_which_keys_it_lacks)
{
    say(&probe, "lockstep.prefix first k:us: us other: asia; " CREATE "; lockstep.convert mark cart: 7");
    expect_coverage(KEY_SLOTS, "us");
    say(&probe, "lockstep.convert mark k:cart: 7");
    expect_coverage(0, "us");
}
END_TEST

static void note_deleted_cb(void *ctx, const struct store_change *change)
{
    if (change->removed) {
        append_text(ctx, 100, "%.*s", SEARCH_QUOTED(change->name));
    }
}

START_TEST(documents_are_deleted_in_name_order)
{
    char names[100] = "";
    struct store_observer observer = {.changed = note_deleted_cb, .ctx = names};
    fill(11);
    store_observe(probe.store, &observer);
    say(&probe, "FT.DROPINDEX i DD");
    store_unobserve(probe.store, &observer);
    ck_assert_str_eq(names, "k0k1k10k2k3k4k5k6k7k8k9");
}
END_TEST

static const char *go_on_cb(void *ctx)
{
    (void)ctx;
    return NULL;
}

START_TEST(transaction_with_a_query_passes_a_trial_by)
{
    const struct iovec query[] = {arg_of("ft.search"), arg_of("i"), arg_of("w999"), arg_of("NOCONTENT")};
    const struct iovec script[] = {arg_of("eval"), arg_of("return 1"), arg_of("0")};
    const struct store_request transaction = {.commands = &(struct store_queued){query, 4, 0}, .n_commands = 1};
    const struct store_request eval = {.command = store_command_find("eval", 4), .argv = script, .argc = 3};
    struct store_scripts *scripts = store_scripts_new(probe.store, &(struct store_script_host){.ask = go_on_cb});
    struct reply_record replies;
    struct store_batch batch;

    fill(1000);
    reply_record_init(&replies);
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    store_speculation_begin(scripts, &(struct store_speculation){.time_ms = probe.time_ms, .level = probe.level});
    ck_assert_int_eq(store_speculation_measure(scripts, &transaction, &(struct store_measure){.is_admitted = true},
                                               &batch, &replies),
                     STORE_SPECULATION_LOGGED);
    ck_assert_int_eq(store_speculation_run(scripts, &eval, &batch, &replies), STORE_SPECULATION_ANSWERED);
    store_speculation_end(scripts);
    store_scripts_free(scripts);
    reply_record_fini(&replies);
    probe.len = 0;
    probe_seal(&probe, &batch, &probe.base); /* finishes the backfill */
    ck_assert_str_eq(probe.text, "*1 *2 :1 $k999 *1 +OK");
}
END_TEST

START_TEST(the_peak_of_a_copy_includes_its_postings)
{
    const struct iovec argv[] = {arg_of("copy"), arg_of("source"), arg_of("k0")};
    const struct store_request copy = {.command = store_command_find("copy", 4), .argv = argv, .argc = 3};
    const struct store_measure measure = {.free_bytes = UINT64_MAX, .most_bytes = UINT64_MAX};
    struct store_scripts *scripts = store_scripts_new(probe.store, &(struct store_script_host){.ask = go_on_cb});
    struct reply_record replies;
    struct store_batch batch;
    char words[3000] = "";

    for (unsigned i = 0; i < 500; i++) {
        append_text(words, sizeof words, "w%u,", i);
    }
    say(&probe, "HSET source t %s", words);
    for (unsigned i = 0; i < 20; i++) {
        ck_assert_str_eq(say(&probe, "FT.CREATE i%u PREFIX 1 k SCHEMA t TEXT", i), "+OK");
        say(&probe, "FT.SEARCH i%u * LIMIT 0 0", i); /* builds the index */
    }
    reply_record_init(&replies);
    store_batch_init(&batch, PROBE_BATCH_BYTES_MAX);
    store_speculation_begin(scripts, &(struct store_speculation){.time_ms = probe.time_ms, .level = probe.level});
    ck_assert_int_eq(store_speculation_measure(scripts, &copy, &measure, &batch, &replies), STORE_SPECULATION_LOGGED);
    const uint64_t postings = store_speculation_growth(scripts).bytes - strlen(words);
    ck_assert_uint_gt(postings, 10 * strlen(words));
    ck_assert_uint_ge(store_speculation_peak(scripts), postings);
    store_speculation_end(scripts);
    store_scripts_free(scripts);
    reply_record_fini(&replies);
    store_batch_fini(&batch);
}
END_TEST

START_TEST(all_kernels_give_the_bits_of_a_scalar_sum)
{
    const enum search_metric metric = _i == 0 ? SEARCH_L2 : SEARCH_IP;
    float a[1024], b[1024];
    for (unsigned i = 0; i < 1024; i++) {
        a[i] = sinf((float)i) * (float)(i % 7);
        b[i] = cosf((float)(i * i));
    }
    for (unsigned stride = 16; stride <= 1024; stride += 16) {
        float lanes[16] = {0};
        for (unsigned i = 0; i < stride; i++) {
            const volatile float product = metric == SEARCH_L2 ? (a[i] - b[i]) * (a[i] - b[i]) : a[i] * b[i];
            lanes[i % 16] += product;
        }
        for (unsigned half = 8; half > 0; half /= 2) {
            for (unsigned i = 0; i < half; i++) {
                lanes[i] += lanes[i + half];
            }
        }
        for (unsigned i = 0; i == 0 || distance_kernel_at(metric, i) != NULL; i++) {
            ck_assert_float_eq(distance_kernel_at(metric, i)(a, b, stride, b),
                               metric == SEARCH_L2 ? lanes[0] : 1 - lanes[0]);
        }
    }
}
END_TEST

static void expect_golden(const char *name, const void *bytes, size_t len)
{
    uint8_t golden[1024];
    ck_assert_uint_eq(golden_read(name, golden, sizeof golden), len);
    ck_assert_mem_eq(golden, bytes, len);
}

START_TEST(formats_are_pinned)
{
    const struct iovec argv[] = {arg_of(STORE_SEARCH_PART_COMMAND), arg_of("i"), arg_of("word"), arg_of("WITHSCORES")};
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    struct reply_record parts[2];

    fill(1);
    struct bytes stream = snapshot_all(probe.store);
    expect_golden("snapshot-index-v3.hex", stream.data, stream.len);
    bytes_fini(&stream);
    for (unsigned i = 0; i < 2; i++) {
        reply_record_init(&parts[i]);
        store_read(probe.store, command, argv, 4, &parts[i].reply);
        say(&probe, "FT.DROPINDEX i; " CREATE " NOSTEM");
    }
    expect_golden("search-part-v1.hex", parts[0].data, parts[0].len);
    probe.len = 0;
    store_search_merge((struct reply_reader[]){{parts[0].data, parts[0].len}, {parts[1].data, parts[1].len}}, 2,
                       &probe.base);
    ck_assert_str_eq(probe.text, "-" STORE_SEARCH_OTHER_VERSION);
    reply_record_fini(&parts[0]);
    reply_record_fini(&parts[1]);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("search_index");
    TCase *tcase = tcase_create("search_index");
    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, backfill_takes_steps_and_changes_no_content);
    tcase_add_test(tcase, postings_are_charged_and_given_back);
    tcase_add_loop_test(tcase, index_without_room_is_discarded_until_there_is_some, 0, 2);
    tcase_add_test(tcase, budget_stops_scans_but_not_ordered_reads);
    tcase_add_test(tcase, queries_can_pause_and_be_given_up);
    tcase_add_loop_test(tcase, expiry_leaves_postings_to_the_backfill_and_to_writes, 0, 4);
    tcase_add_loop_test(tcase, large_document_expires_in_steps_and_may_return_meanwhile, 0, 4);
    tcase_add_test(tcase, a_word_that_was_shared_is_charged_what_it_takes);
    tcase_add_test(tcase, unique_words_take_no_more_than_in_0_4_0);
    tcase_add_test(tcase, deleted_words_are_swept_and_their_memory_goes_back);
    tcase_add_loop_test(tcase, deletes_pause_between_documents, 0, 2);
    tcase_add_loop_test(tcase, replies_do_not_depend_on_what_is_reclaimed, 0, 16);
    tcase_add_loop_test(tcase, corruption_is_found_and_repaired, 0, 9);
    tcase_add_test(tcase, invalid_documents_are_counted_until_they_change);
    tcase_add_test(tcase, keys_of_other_shards_are_hidden);
    tcase_add_test(tcase, hidden_keys_cost_no_budget);
    tcase_add_test(tcase, group_does_not_answer_alone_for_keys_that_it_gave_away);
    tcase_add_test(tcase, partial_result_says_which_keys_it_lacks);
    tcase_add_test(tcase, documents_are_deleted_in_name_order);
    tcase_add_test(tcase, transaction_with_a_query_passes_a_trial_by);
    tcase_add_test(tcase, the_peak_of_a_copy_includes_its_postings);
    tcase_add_loop_test(tcase, all_kernels_give_the_bits_of_a_scalar_sum, 0, 2);
    tcase_add_test(tcase, formats_are_pinned);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
