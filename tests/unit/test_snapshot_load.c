/* The bytes of a snapshot stream: pinned by a golden file, cut anywhere, damaged everywhere. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/levels.h"
#include "snapshot_probe.h"
#include "tests/unit/golden.h"
#include "store/snapshot/format.h"
#include "tests/unit/suite.h"

#define TRAILER_AT(stream) ((stream)->len - SNAPSHOT_TRAILER_BYTES)

/* A short name, a deadline, an empty value, and one value that is cut into pieces. */
static struct store *sample(void)
{
    struct store *store = probe_store(PROBE_SEED);
    tell_at(store, 1700000000000, "SET key value");
    tell_at(store, 1700000000001, "SET short-lived v PX 5000");
    char large[5001];
    memset(large, 'x', 5000);
    struct iovec argv[] = {{(void *)"SET", 3}, {(void *)"large", 5}, {large, 5000}};
    struct bytes entry = entry_of(1700000000002, argv, 3);
    store_apply(store, entry.data, entry.len, NULL);
    bytes_fini(&entry);
    argv[1] = (struct iovec){(void *)"empty", 5};
    argv[2].iov_len = 0;
    entry = entry_of(1700000000003, argv, 3);
    store_apply(store, entry.data, entry.len, NULL);
    bytes_fini(&entry);
    return store;
}

/* With pieces of 4096 and 909 bytes. */
static struct bytes sample_stream(void)
{
    struct store *store = sample();
    struct bytes stream = {0};
    finish_into(begin(store), 1000, &stream);
    store_free(store);
    return stream;
}

static struct bytes golden_stream(const char *name)
{
    const size_t capacity = 65536;
    struct bytes bytes = {.data = malloc(capacity), .capacity = capacity};
    ck_assert_ptr_nonnull(bytes.data);
    bytes.len = golden_read(name, bytes.data, capacity);
    return bytes;
}

START_TEST(ledger_with_money_is_protected_in_what_is_loaded)
{
    struct store *store = probe_store(1);
    tell(store, "LEDGER.OPEN b bank NOFLOOR");
    tell(store, "LEDGER.OPEN b ann");
    tell(store, "LEDGER.TRANSFER b id bank ann 5 PENDING 1000");
    struct bytes stream = snapshot_all(store);
    struct store *loaded = load_ok(&stream, 1);
    tell(loaded, "FLUSHALL");
    tell(loaded, "DEL b");
    ck_assert_same(store, loaded);
    tell(loaded, "LEDGER.VOID b id");
    tell(loaded, "FLUSHALL");
    ck_assert_uint_eq(store_keys(loaded), 0);
    bytes_fini(&stream);
    store_free(loaded);
    store_free(store);
}
END_TEST

START_TEST(stream_has_the_bytes_of_the_golden_file)
{
    /* A cluster of feature level 1 may have nodes that read only version 1. */
    entry_level = _i == 1 ? 1 : STORE_LEVEL_MAX;
    struct bytes want = golden_stream(_i == 1 ? "snapshot-stream-v1.hex" : "snapshot-stream-v2.hex");
    struct bytes got = sample_stream();
    ck_assert_uint_eq(got.len, want.len);
    ck_assert_mem_eq(got.data, want.data, want.len);
    bytes_fini(&want);
    bytes_fini(&got);
}
END_TEST

START_TEST(golden_files_of_all_versions_load_to_their_content)
{
    struct bytes golden = golden_stream(_i == 1 ? "snapshot-stream-v1.hex" : "snapshot-stream-v2.hex");
    struct store *loaded = load_ok(&golden, PROBE_SEED), *want = sample();
    ck_assert_same(want, loaded);
    ck_assert_uint_eq(store_keys(loaded), 4);
    ck_assert_uint_eq(store_revision(loaded), 4);
    ck_assert_uint_eq(store_time_ms(loaded), 1700000000003);
    ck_assert_uint_eq(store_next_deadline_ms(loaded), 1700000005001);
    store_free(loaded);
    store_free(want);
    bytes_fini(&golden);
}
END_TEST

/* --- Settings ----------------------------------------------------------------------------------------------------- */

static struct store *sample_with_settings(void)
{
    struct store *store = probe_store(PROBE_SEED);
    tell_at(store, 1700000000000, "SET key value");
    tell_at(store, 1700000000001, "lockstep.settings always maxmemory number 1048576 read-grants text all");
    return store;
}

START_TEST(settings_have_the_bytes_of_the_golden_file)
{
    struct store *store = sample_with_settings();
    struct bytes want = golden_stream("snapshot-settings-v2.hex"), got = snapshot_all(store);
    struct store *loaded = load_ok(&want, PROBE_SEED);
    struct store_setting setting;
    ck_assert_uint_eq(got.len, want.len);
    ck_assert_mem_eq(got.data, want.data, want.len);
    ck_assert_same(store, loaded);
    ck_assert(store_setting_find(loaded, "maxmemory", &setting));
    ck_assert_uint_eq(setting.revision, 2);
    ck_assert_uint_eq(store_settings_digest(loaded), store_settings_digest(store));
    store_free(loaded);
    store_free(store);
    bytes_fini(&want);
    bytes_fini(&got);
}
END_TEST

START_TEST(a_snapshot_has_the_settings_of_its_instant)
{
    struct store *store = sample_with_settings(), *want = sample_with_settings();
    struct store_snapshot *snapshot = begin(store);
    struct bytes stream = {0};
    tell(store, "lockstep.settings always maxmemory number 7 new text x");
    finish_into(snapshot, 1, &stream);
    struct store *loaded = load_ok(&stream, PROBE_SEED);
    ck_assert_same(want, loaded);
    ck_assert_uint_eq(store_settings_digest(loaded), store_settings_digest(want));
    store_replace(store, loaded);
    ck_assert_uint_eq(store_digest(store), store_digest(want));
    ck_assert_uint_eq(store_settings_digest(store), store_settings_digest(want));
    store_free(want);
    store_free(store);
    bytes_fini(&stream);
}
END_TEST

/* --- Collections -------------------------------------------------------------------------------------------------- */

/* A small hash with a field that has a deadline, and one that is large by its bytes. */
static struct store *sample_with_collections(void)
{
    char line[5000] = "HSET large field ";
    struct store *store = probe_store(PROBE_SEED);
    memset(line + strlen(line), 'x', 4100);
    tell_at(store, 1700000000000, "HSET small a 1 b 2");
    tell_at(store, 1700000000000, "HPEXPIREAT small 1700000005000 FIELDS 1 b");
    tell_at(store, 1700000000000, line);
    return store;
}

/* A transfer of two legs, a pending one, and one that was refused. */
static struct store *sample_of_level(unsigned level)
{
    struct store *store = probe_store(PROBE_SEED);
    entry_level = level;
    tell_at(store, 1700000000000, "LEDGER.OPEN books bank UNIT EUR NOFLOOR");
    tell_at(store, 1700000000000, "LEDGER.OPEN books ann UNIT EUR");
    tell_at(store, 1700000000000, "LEDGER.TRANSFER books pay-1 bank ann 1000 AND ann bank 1 DATA text");
    tell_at(store, 1700000000000, "LEDGER.TRANSFER books pay-2 ann bank 300 PENDING 5");
    tell_at(store, 1700000000000, "LEDGER.TRANSFER books pay-3 ann bank 800");
    entry_level = STORE_LEVEL_MAX;
    return store;
}

static struct store *sample_with_journal(void)
{
    return sample_of_level(LEVEL_TERMS - 1);
}

/* Entries with each kind of terms, the sums of a reversal, and a suspended ledger. */
static struct store *sample_with_terms(void)
{
    struct store *store = sample_of_level(LEVEL_TERMS);
    tell_at(store, 1700000000000, "LEDGER.TRANSFER books back ann bank 9 REVERSES pay-1");
    tell_at(store, 1700000000000, "LEDGER.CONFIG other KEEP 3600");
    tell_at(store, 1700000000000, "LEDGER.OPEN other bob META a");
    tell_at(store, 1700000000000, "LEDGER.OPEN other bob META b");
    tell_at(store, 1700000000000, "LEDGER.CONFIG other SUSPEND");
    return store;
}

/* The same from before LEVEL_JOURNAL. */
static struct store *sample_with_ledger(void)
{
    return sample_of_level(LEVEL_JOURNAL - 1);
}

/* Every element and field that LEVEL_RETENTION has brought. The first seven commands are trimmed. */
static struct store *sample_with_retention(void)
{
    static const char *const lines[] = {"LEDGER.CONFIG books KEEP 1 DEDUP 600 WIDE NOARCHIVE",
                                        "LEDGER.OPEN books bank NOFLOOR",
                                        "LEDGER.OPEN books ann META text",
                                        "LEDGER.TRANSFER books pay-1 bank ann 100000000000000000000",
                                        "LEDGER.TRANSFER books pay-2 ann bank 300 PENDING 10 DATA text",
                                        "LEDGER.TRANSFER books pay-3 ann bank 5 AND ann bank 6 PENDING 10",
                                        "LEDGER.POST books pay-3 AMOUNTS 2 4 0",
                                        "LEDGER.CONSUMER CREATE books archive",
                                        "LEDGER.LIMIT books ann 60 AMOUNT 500",
                                        "LEDGER.TRANSFER books pay-4 ann bank 7",
                                        "LEDGER.STATE books ann FROZEN",
                                        "LEDGER.IMPORT other BEGIN",
                                        "LEDGER.IMPORT other ADD 1 1 type ledger",
                                        "LEDGER.IMPORT other ADD 2 3 type account name a balance 5"};
    struct store *store = probe_store(PROBE_SEED);
    entry_level = LEVEL_RETENTION;
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        tell_at(store, i < 7 ? 1699999995000 : 1700000000000, lines[i]);
    }
    entry_level = STORE_LEVEL_MAX;
    return store;
}

/* A chain that starts with balances, an old refusal, a seal, and an import's token. */
static struct store *sample_with_chain(void)
{
    static const char *const lines[] = {
        "LEDGER.OPEN books bank NOFLOOR",
        "LEDGER.OPEN books ann",
        "LEDGER.TRANSFER books old bank ann 7",
        "LEDGER.CONFIG books KEEP 3600 TIMEDIDS",
        "LEDGER.TRANSFER books 018bcfd0-0000-7abc-9def-000000000001 ann bank 8",
        "LEDGER.TRANSFER books 018BCFE5-0000-7ABC-9DEF-000000000002 ann bank 3 PENDING 5 DATA text",
        "LEDGER.CONSUMER CREATE books archive",
        "LEDGER.ACK books archive 1 1699999000000-0 SEAL text",
        "LEDGER.IMPORT other TOKEN 9 BEGIN"};
    struct store *store = probe_store(PROBE_SEED);
    entry_level = LEVEL_TERMS - 1;
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        tell_at(store, i < 5 ? 1699999000000 : 1700000000000, lines[i]);
    }
    entry_level = STORE_LEVEL_MAX;
    return store;
}

/* Two entries are pending, and a second consumer has got nothing. From LEVEL_STREAMS on there is a producer. */
static struct store *sample_with_groups(void)
{
    static const char *const lines[] = {"XADD s 1 a 1",
                                        "XADD s 2 b 2",
                                        "XGROUP CREATE s g 0",
                                        "XREADGROUP GROUP g ann STREAMS s >",
                                        "XREADGROUP GROUP g bob STREAMS s >",
                                        "XCLAIM s g ann 0 1",
                                        "XADD s IDMP p i * c 3",
                                        "PEXPIRE s 5000"};
    struct store *store = probe_store(PROBE_SEED);
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        tell_at(store, 1700000000000, lines[i]);
    }
    return store;
}

static struct store *sample_with_older_groups(void)
{
    entry_level = LEVEL_STREAMS - 1;
    struct store *store = sample_with_groups();
    entry_level = STORE_LEVEL_MAX;
    return store;
}

static struct store *sample_with_producers(void)
{
    struct store *store = sample_with_groups();
    tell_at(store, 1700000000000, "XNACK s g FAIL IDS 1 2");
    return store;
}

static const struct {
    struct store *(*sample)(void);
    const char *file;
} collections[] = {{sample_with_collections, "snapshot-collections-v3.hex"},
                   {sample_with_ledger, "snapshot-ledger-v3.hex"},
                   {sample_with_journal, "snapshot-journal-v3.hex"},
                   {sample_with_retention, "snapshot-retention-v3.hex"},
                   {sample_with_older_groups, "snapshot-groups-v3.hex"},
                   {sample_with_producers, "snapshot-producers-v3.hex"},
                   {sample_with_chain, "snapshot-chain-v3.hex"},
                   {sample_with_terms, "snapshot-terms-v8.hex"}};

START_TEST(collections_have_the_bytes_of_the_golden_file)
{
    struct store *store = collections[_i].sample();
    struct bytes want = golden_stream(collections[_i].file), got = snapshot_all(store);
    struct store *loaded = load_ok(&want, PROBE_SEED);
    ck_assert_uint_eq(got.len, want.len);
    ck_assert_mem_eq(got.data, want.data, want.len);
    ck_assert_same(store, loaded);
    ck_assert_uint_eq(store_next_deadline_ms(loaded), 1700000005000);
    store_free(loaded);
    store_free(store);
    bytes_fini(&want);
    bytes_fini(&got);
}
END_TEST

static uint32_t version_of(struct store *store)
{
    struct bytes stream = snapshot_all(store);
    const uint32_t version = entry_load32(stream.data + 8);
    bytes_fini(&stream);
    return version;
}

/* A program of level 11 knows version 7, and would call these records damaged. */
START_TEST(formats_of_level_12_have_version_8)
{
    static const char *const lines[][2] = {{"LEDGER.OPEN books ann", "LEDGER.OPEN books ann META a"},
                                           {"lockstep.script load return", "lockstep.script load do;end 12345678"},
                                           {"IDMP p 1 INCR a", "IDMP p 2 INCR a"}};
    struct store *store = probe_store(PROBE_SEED), *other = probe_store(PROBE_SEED);
    entry_level = LEVEL_TERMS - 1;
    tell(store, lines[_i][0]);
    ck_assert_uint_lt(version_of(store), 8);
    entry_level = STORE_LEVEL_MAX;
    tell(store, "lockstep.settings absent has-tenants number 1");
    tell(store, lines[_i][1]);
    ck_assert_uint_eq(version_of(store), 8);

    struct bytes stream = snapshot_all(store);
    store_replace(other, load_ok(&stream, PROBE_SEED));
    ck_assert_uint_eq(version_of(other), 8);
    bytes_fini(&stream);
    store_free(other);
    store_free(store);
}
END_TEST

/* A restore copies ledgers into new stores by entries of a lower level. */
START_TEST(a_noted_level_raises_the_version_only_with_ledgers)
{
    struct store *store = probe_store(PROBE_SEED);
    entry_level = LEVEL_TERMS - 1;
    store_snapshot_note_level(store, LEVEL_TERMS);
    tell(store, "RPUSH list a");
    ck_assert_uint_eq(version_of(store), 3);
    tell(store, "LEDGER.OPEN books ann");
    ck_assert_uint_eq(version_of(store), 8);
    entry_level = STORE_LEVEL_MAX;
    store_free(store);
}
END_TEST

/* --- Tokens ------------------------------------------------------------------------------------------------------- */

START_TEST(tokens_have_the_bytes_of_the_golden_file)
{
    struct store *store = probe_store(PROBE_SEED);
    tell_at(store, 1700000000000, "GETFILL page PX 5000");
    tell_at(store, 1700000000000, "LOCK lock PX 30000");
    struct bytes want = golden_stream("snapshot-tokens-v3.hex"), got = snapshot_all(store);
    struct store *loaded = load_ok(&want, PROBE_SEED);
    ck_assert_uint_eq(got.len, want.len);
    ck_assert_mem_eq(got.data, want.data, want.len);
    ck_assert_same(store, loaded);
    store_free(loaded);
    store_free(store);
    bytes_fini(&want);
    bytes_fini(&got);
}
END_TEST

/* --- Prefixes ----------------------------------------------------------------------------------------------------- */

static struct store *sample_with_prefixes(void)
{
    struct store *store = probe_store(PROBE_SEED);
    tell_at(store, 1700000000000, "lockstep.prefix first ledger: us");
    tell_at(store, 1700000000001, "SET key value");
    tell_at(store, 1700000000002, "lockstep.prefix freeze cart: 1700000005000");
    return store;
}

START_TEST(prefixes_have_the_bytes_of_the_golden_file)
{
    struct store *store = sample_with_prefixes();
    struct bytes want = golden_stream("snapshot-prefixes-v3.hex"), got = snapshot_all(store);
    struct store *loaded = load_ok(&want, PROBE_SEED);
    struct store_prefix row;
    ck_assert_uint_eq(got.len, want.len);
    ck_assert_mem_eq(got.data, want.data, want.len);
    ck_assert_same(store, loaded);
    ck_assert(store_prefix_at(loaded, 0, &row));
    ck_assert_int_eq(row.state, STORE_PREFIX_FROZEN);
    ck_assert_uint_eq(row.until_ms, 1700000005000);
    ck_assert_uint_eq(store_prefixes_digest(loaded), store_prefixes_digest(store));
    store_free(loaded);
    store_free(store);
    bytes_fini(&want);
    bytes_fini(&got);
}
END_TEST

START_TEST(a_snapshot_has_the_prefixes_of_its_instant)
{
    struct store *store = sample_with_prefixes(), *want = sample_with_prefixes();
    struct store_snapshot *snapshot = begin(store);
    struct bytes stream = {0};
    tell_at(store, 1700000000003, "lockstep.prefix give cart: 3 us");
    finish_into(snapshot, 1, &stream);
    struct store *loaded = load_ok(&stream, PROBE_SEED);
    ck_assert_same(want, loaded);
    store_replace(store, loaded);
    ck_assert_uint_eq(store_prefixes_digest(store), store_prefixes_digest(want));
    store_free(want);
    store_free(store);
    bytes_fini(&stream);
}
END_TEST

START_TEST(stream_may_be_cut_anywhere)
{
    struct bytes stream = sample_stream();
    struct store *want = sample();
    for (size_t chunk = 1; chunk <= stream.len; chunk += chunk < 200 ? 1 : 97) {
        struct store *loaded = probe_store(chunk);
        ck_assert_int_eq(load_into(loaded, &stream, chunk, chunk % 2 == 0 ? stream.len : 0, NULL), STORE_OK);
        ck_assert_same(want, loaded);
        store_free(loaded);
    }
    store_free(want);
    bytes_fini(&stream);
}
END_TEST

static struct store *store_with(unsigned n, bool with_deadlines)
{
    struct store *store = probe_store(PROBE_SEED);
    for (unsigned i = 0; i < n; i++) {
        char line[64];
        snprintf(line, sizeof line, with_deadlines ? "SET k%u v PXAT %u" : "SET k%u v", i, 5000 + i * 7919 % n);
        tell(store, line);
    }
    return store;
}

START_TEST(keys_with_deadlines_expire_in_order_after_loading)
{
    enum { N = 20000 };
    struct store *store = store_with(N, true);
    struct bytes stream = snapshot_all(store);
    struct store *loaded = load_ok(&stream, PROBE_SEED + 1);
    ck_assert_same(store, loaded);
    for (uint64_t time_ms = 5000; store_keys(store) > 0; time_ms += 100) {
        tell_at(store, time_ms, "PEXPIRE k17 100000");
        tell_at(loaded, time_ms, "PEXPIRE k17 100000");
        ck_assert_uint_eq(store_digest(loaded), store_digest(store));
        ck_assert_uint_eq(store_next_deadline_ms(loaded), store_next_deadline_ms(store));
        tell_at(store, time_ms, "DEL k18 k17");
        tell_at(loaded, time_ms, "DEL k18 k17");
    }
    store_free(loaded);
    store_free(store);
    bytes_fini(&stream);
}
END_TEST

START_TEST(loader_counts_its_keys)
{
    struct store *store = store_with(5000, true), *loaded = probe_store(1);
    struct bytes stream = snapshot_all(store);
    struct store_loader *loader = store_loader_new(loaded, stream.len);
    ck_assert_int_eq(store_loader_feed(loader, stream.data, stream.len), STORE_OK);
    uint64_t total;
    ck_assert_uint_eq(store_loader_keys(loader, &total), 5000);
    ck_assert_uint_eq(total, 5000);
    ck_assert_int_eq(store_loader_finish(loader), STORE_OK);
    store_loader_free(loader);
    ck_assert_same(store, loaded);
    store_free(loaded);
    store_free(store);
    bytes_fini(&stream);
}
END_TEST

START_TEST(table_is_sized_once_for_all_keys)
{
    struct store *store = store_with(100000, false);
    struct bytes stream = snapshot_all(store);
    struct store *loaded = load_ok(&stream, PROBE_SEED);
    struct store_stats grown, sized;
    store_stats(store, &grown);
    store_stats(loaded, &sized);
    ck_assert_uint_le(sized.table_bytes, grown.table_bytes + grown.table_bytes / 20);
    ck_assert_uint_le(sized.entry_bytes, grown.entry_bytes + 200000);
    store_free(loaded);
    store_free(store);
    bytes_fini(&stream);
}
END_TEST

/* --- What must be refused ----------------------------------------------------------------------------------------- */

static void mend_header(struct bytes *stream)
{
    entry_store64(stream->data + SNAPSHOT_HEADER_BYTES - 8, XXH3_64bits(stream->data, SNAPSHOT_HEADER_BYTES - 8));
}

/* `length` is what the loader is told. */
static void refuses_of(const struct bytes *stream, uint64_t length, enum store_status want, const char *why)
{
    char error[200];
    for (size_t chunk = 7; chunk < 100000; chunk *= 97) {
        struct store *store = probe_store(1);
        enum store_status status = load_into(store, stream, chunk, length, error);
        ck_assert_msg(status == want, "%s: status %d, error <%s>", why, (int)status, error);
        ck_assert_msg(strstr(error, why) != NULL, "<%s> does not say <%s>", error, why);
        store_free(store);
    }
}

static void refuses(const struct bytes *stream, enum store_status want, const char *why)
{
    refuses_of(stream, stream->len, want, why);
}

/* Keys that a stream's header claims need not be there. */
static void refuses_unsized(const struct bytes *stream, const char *why)
{
    refuses_of(stream, 0, STORE_MALFORMED, why);
}

START_TEST(every_flipped_bit_is_refused)
{
    struct bytes stream = sample_stream();
    for (size_t at = 0; at < stream.len; at++) {
        for (unsigned bit = 0; bit < 8; bit += at < 300 || at > stream.len - 1000 ? 1 : 5) {
            stream.data[at] ^= (uint8_t)(1u << bit);
            struct store *store = probe_store(1);
            enum store_status status = load_into(store, &stream, stream.len, at % 2 == 0 ? stream.len : 0, NULL);
            ck_assert_msg(status != STORE_OK, "bit %u of byte %zu", bit, at);
            store_free(store);
            stream.data[at] ^= (uint8_t)(1u << bit);
        }
    }
    bytes_fini(&stream);
}
END_TEST

START_TEST(every_truncation_is_refused)
{
    struct bytes stream = sample_stream();
    for (size_t len = stream.len; len-- > 0;) {
        struct bytes part = {.data = stream.data, .len = len};
        struct store *store = probe_store(1);
        ck_assert_int_eq(load_into(store, &part, 1000, 0, NULL), STORE_MALFORMED);
        store_free(store);
    }
    bytes_fini(&stream);
}
END_TEST

START_TEST(bytes_after_the_trailer_are_refused)
{
    struct bytes stream = sample_stream();
    bytes_add(&stream, "", 1);
    refuses(&stream, STORE_MALFORMED, "more after the trailer");
    bytes_fini(&stream);
}
END_TEST

START_TEST(streams_of_newer_versions_are_told_from_damage)
{
    struct bytes stream = sample_stream();
    stream.data[12] = STORE_DIGEST_FORMULA + 1;
    refuses(&stream, STORE_MALFORMED, "checksum");
    mend_header(&stream);
    refuses(&stream, STORE_VERSION, "digest is of formula 2");
    /* A newer one may keep its checksum elsewhere. */
    stream.data[8] = SNAPSHOT_VERSION + 1;
    refuses(&stream, STORE_VERSION, "version 9");
    stream.data[0] = 'X';
    refuses(&stream, STORE_MALFORMED, "not a snapshot");
    bytes_fini(&stream);
}
END_TEST

struct lie {
    unsigned at;
    uint64_t value;
    const char *why;
};

START_TEST(headers_that_cannot_be_are_refused)
{
    static const struct lie lies[] = {{16, UINT64_C(1) << 48, "revision"},
                                      {24, UINT64_C(1) << 63, "time"},
                                      {32, 5, "can't be at revision"},
                                      {32, 3, "more than the 3 keys"},
                                      {40, 5, "can't be at revision"},
                                      {40, 2, "4 keys, 1 with a deadline"},
                                      {48, 7, "size"},
                                      {16, 5, "digest"},
                                      {24, 1, "digest"},
                                      {56, 1, "header and trailer differ"}};
    for (size_t i = 0; i < sizeof lies / sizeof lies[0]; i++) {
        struct bytes stream = sample_stream();
        entry_store64(stream.data + lies[i].at, lies[i].value);
        mend_header(&stream);
        refuses(&stream, STORE_MALFORMED, lies[i].why);
        bytes_fini(&stream);
    }
    struct bytes stream = sample_stream();
    entry_store64(stream.data + 16, UINT64_C(1) << 40);
    entry_store64(stream.data + 32, UINT64_C(1) << 39);
    mend_header(&stream);
    refuses(&stream, STORE_MALFORMED, "don't fit");
    bytes_fini(&stream);
}
END_TEST

/* A stream of one's own making, whose header claims 10 keys. */
static struct bytes stream_begin(void)
{
    struct bytes stream = sample_stream();
    stream.len = SNAPSHOT_HEADER_BYTES;
    entry_store64(stream.data + 16, 100);
    entry_store64(stream.data + 32, 10);
    mend_header(&stream);
    return stream;
}

static void add_record(struct bytes *stream, const struct snapshot_record *record, const char *payload, size_t len)
{
    uint8_t head[SNAPSHOT_RECORD_HEADER_BYTES + 8];
    bytes_add(stream, head, (size_t)(snapshot_record_encode(head, record) - head));
    bytes_add(stream, payload, len);
}

static void add_key(struct bytes *stream, const char *name)
{
    struct snapshot_record record = {.kind = SNAPSHOT_KEY, .revision = 1, .name_len = (uint32_t)strlen(name)};
    add_record(stream, &record, name, strlen(name));
}

static void add_trailer(struct bytes *stream, uint64_t n)
{
    uint8_t trailer[SNAPSHOT_TRAILER_BYTES];
    entry_store64(trailer, SNAPSHOT_TRAILER);
    entry_store64(trailer + 8, n);
    memcpy(trailer + 16, stream->data + 56, 8);
    bytes_add(stream, trailer, sizeof trailer);
}

START_TEST(records_that_cannot_be_are_refused)
{
    static const struct {
        struct snapshot_record record;
        const char *why;
    } rows[] = {
        {{.kind = SNAPSHOT_DATABASE, .database = 1}, "database 1 with 0 keys can't be here"}, /* behind a key */
        {{.kind = SNAPSHOT_PREFIX, .type = STORE_PREFIX_AWAY, .revision = 1}, "a prefix is not valid"},
        {{.kind = SNAPSHOT_KEY, .revision = 0}, "revision 0"},
        {{.kind = SNAPSHOT_KEY, .revision = 101}, "revision 101"},
        {{.kind = SNAPSHOT_KEY, .revision = 1, .has_deadline = true, .deadline_ms = UINT64_MAX}, "deadline"},
        {{.kind = SNAPSHOT_KEY, .revision = 1, .name_len = 4097}, "not cut into pieces"},
        {{.kind = SNAPSHOT_KEY, .revision = 1, .name_len = UINT32_MAX, .value_len = UINT32_MAX}, "not cut into pieces"},
        {{.kind = SNAPSHOT_LARGE, .revision = 1, .name_len = 1u << 29}, "too long"},
        {{.kind = SNAPSHOT_LARGE, .revision = 1, .name_len = 1, .value_len = (1u << 29) + 1}, "too long"},
        {{.kind = SNAPSHOT_LARGE, .revision = 1, .name_len = 1, .value_len = 1u << 29},
         "a large key of 536870913 bytes"},
        {{.kind = SNAPSHOT_LARGE, .revision = 1}, "a large key of 0 bytes"},
        {{.kind = SNAPSHOT_LARGE, .revision = 101, .name_len = 1}, "revision 101"},
        {{.kind = SNAPSHOT_CHUNK, .name_len = 1}, "a piece of 1 bytes where 0 are missing"},
        {{.kind = SNAPSHOT_CHUNK, .value_len = 1}, "reserved field of a piece"},
        {{.kind = SNAPSHOT_TRAILER, .revision = 1}, "reserved field of the trailer"},
        {{.kind = SNAPSHOT_SETTING, .revision = 1, .type = STORE_SETTING_TEXT}, "a setting is not valid"},
        {{.kind = SNAPSHOT_SETTING, .revision = 1, .type = STORE_SETTING_NUMBER, .name_len = 1, .value_len = 1},
         "a setting is not valid"},
        {{.kind = SNAPSHOT_SETTING, .revision = 101, .type = STORE_SETTING_TEXT, .name_len = 1},
         "a setting is not valid"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct bytes stream = stream_begin();
        add_key(&stream, "first");
        add_record(&stream, &rows[i].record, "", 0);
        bytes_add(&stream, (char[64]){0}, 64);
        refuses(&stream, STORE_MALFORMED, rows[i].why);
        bytes_fini(&stream);
    }
}
END_TEST

START_TEST(keys_of_newer_versions_are_told_from_damage)
{
    static const struct {
        struct snapshot_record record;
        const char *why;
    } rows[] = {
        {{.kind = SNAPSHOT_KEY, .revision = 1, .type = 8}, "a key of type 8 in database 0"},
        {{.kind = SNAPSHOT_LARGE, .revision = 1, .type = 255, .name_len = 1}, "a key of type 255 in database 0"},
        {{.kind = SNAPSHOT_SETTING, .revision = 1, .type = 3, .name_len = 1}, "a setting of type 3"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct bytes stream = stream_begin();
        add_key(&stream, "first");
        add_record(&stream, &rows[i].record, "", 0);
        bytes_add(&stream, (char[64]){0}, 64);
        refuses(&stream, STORE_VERSION, rows[i].why);
        bytes_fini(&stream);
    }
}
END_TEST

START_TEST(settings_that_come_twice_are_refused)
{
    const struct snapshot_record record = {
        .kind = SNAPSHOT_SETTING, .type = STORE_SETTING_TEXT, .revision = 1, .name_len = 3, .value_len = 1};
    struct bytes stream = stream_begin();
    add_record(&stream, &record, "one1", 4);
    add_record(&stream, &record, "one2", 4);
    refuses_unsized(&stream, "a setting comes twice: \"one\"");
    bytes_fini(&stream);
}
END_TEST

START_TEST(keys_that_come_twice_are_refused)
{
    struct bytes stream = stream_begin();
    add_key(&stream, "one");
    add_key(&stream, "two");
    add_key(&stream, "one");
    add_trailer(&stream, 3);
    refuses_unsized(&stream, "a key comes twice: \"one\"");
    bytes_fini(&stream);
}
END_TEST

START_TEST(trailers_that_miscount_are_refused)
{
    struct bytes stream = stream_begin();
    add_key(&stream, "one");
    add_trailer(&stream, 2);
    refuses_unsized(&stream, "1 keys came, the trailer has 2");
    stream.len = SNAPSHOT_HEADER_BYTES;
    add_key(&stream, "one");
    add_trailer(&stream, 1);
    refuses_unsized(&stream, "came of 10");
    stream.len = SNAPSHOT_HEADER_BYTES;
    for (char name[] = "a"; name[0] <= 'k'; name[0]++) {
        add_key(&stream, name);
    }
    refuses_unsized(&stream, "more than the 10 keys");
    bytes_fini(&stream);
}
END_TEST

START_TEST(large_keys_that_are_not_whole_are_refused)
{
    const struct snapshot_record large = {.kind = SNAPSHOT_LARGE, .revision = 1, .name_len = 1, .value_len = 9};
    const struct snapshot_record piece = {.kind = SNAPSHOT_CHUNK, .name_len = 6};
    struct bytes stream = stream_begin();
    add_record(&stream, &large, "", 0);
    add_record(&stream, &piece, "kvalue", 6);
    add_trailer(&stream, 1);
    refuses_unsized(&stream, "the last large key is not complete");
    stream.len -= SNAPSHOT_TRAILER_BYTES;
    add_record(&stream, &piece, "values", 6);
    refuses_unsized(&stream, "a piece of 6 bytes where 4 are missing");
    stream.len -= SNAPSHOT_RECORD_HEADER_BYTES + 6;
    add_record(&stream, &large, "", 0);
    refuses_unsized(&stream, "begins within another");
    bytes_fini(&stream);
}
END_TEST

START_TEST(small_keys_may_come_between_the_pieces_of_a_large_one)
{
    struct store *store = sample(), *cut = sample();
    struct bytes stream = {0};
    struct store_snapshot *snapshot = begin(store);
    tell_at(store, 1700000000003, "DEL large"); /* so that it comes first */
    ck_assert_int_eq(step_into(snapshot, 100, &stream), STORE_SNAPSHOT_MORE);
    size_t second = SNAPSHOT_HEADER_BYTES + 2 * SNAPSHOT_RECORD_HEADER_BYTES + 4096;
    ck_assert_uint_eq(stream.len, second);
    tell_at(store, 1700000000003, "SET key other");
    finish_into(snapshot, 100, &stream);
    ck_assert_uint_eq(stream.data[SNAPSHOT_HEADER_BYTES], SNAPSHOT_LARGE);
    ck_assert_uint_eq(stream.data[SNAPSHOT_HEADER_BYTES + SNAPSHOT_RECORD_HEADER_BYTES], SNAPSHOT_CHUNK);
    ck_assert_uint_eq(stream.data[second], SNAPSHOT_KEY);
    ck_assert_uint_eq(stream.data[second + SNAPSHOT_RECORD_HEADER_BYTES + 8], SNAPSHOT_CHUNK);
    struct store *loaded = load_ok(&stream, 1);
    ck_assert_same(cut, loaded);
    store_free(loaded);
    store_free(cut);
    store_free(store);
    bytes_fini(&stream);
}
END_TEST

START_TEST(claims_of_many_keys_take_no_memory_without_evidence)
{
    struct bytes stream = stream_begin();
    entry_store64(stream.data + 16, UINT64_C(1) << 47);
    entry_store64(stream.data + 32, UINT64_C(1) << 46);
    mend_header(&stream);
    struct store *store = probe_store(1);
    struct store_loader *loader = store_loader_new(store, 0);
    ck_assert_int_eq(store_loader_feed(loader, stream.data, stream.len), STORE_OK);
    struct store_stats stats;
    store_stats(store, &stats);
    ck_assert_uint_lt(stats.table_bytes, 12000000);
    ck_assert_int_eq(store_loader_finish(loader), STORE_MALFORMED);
    store_loader_free(loader);
    store_free(store);
    bytes_fini(&stream);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("snapshot_load");
    TCase *tests = tcase_create("snapshot_load");
    tcase_set_timeout(tests, 100);
    tcase_add_loop_test(tests, stream_has_the_bytes_of_the_golden_file, 1, 3);
    tcase_add_loop_test(tests, golden_files_of_all_versions_load_to_their_content, 1, 3);
    tcase_add_test(tests, ledger_with_money_is_protected_in_what_is_loaded);
    tcase_add_test(tests, settings_have_the_bytes_of_the_golden_file);
    tcase_add_test(tests, a_snapshot_has_the_settings_of_its_instant);
    tcase_add_loop_test(tests, collections_have_the_bytes_of_the_golden_file, 0,
                        (int)(sizeof collections / sizeof collections[0]));
    tcase_add_loop_test(tests, formats_of_level_12_have_version_8, 0, 3);
    tcase_add_test(tests, a_noted_level_raises_the_version_only_with_ledgers);
    tcase_add_test(tests, tokens_have_the_bytes_of_the_golden_file);
    tcase_add_test(tests, prefixes_have_the_bytes_of_the_golden_file);
    tcase_add_test(tests, a_snapshot_has_the_prefixes_of_its_instant);
    tcase_add_test(tests, stream_may_be_cut_anywhere);
    tcase_add_test(tests, keys_with_deadlines_expire_in_order_after_loading);
    tcase_add_test(tests, loader_counts_its_keys);
    tcase_add_test(tests, table_is_sized_once_for_all_keys);
    tcase_add_test(tests, every_flipped_bit_is_refused);
    tcase_add_test(tests, every_truncation_is_refused);
    tcase_add_test(tests, bytes_after_the_trailer_are_refused);
    tcase_add_test(tests, streams_of_newer_versions_are_told_from_damage);
    tcase_add_test(tests, headers_that_cannot_be_are_refused);
    tcase_add_test(tests, records_that_cannot_be_are_refused);
    tcase_add_test(tests, keys_of_newer_versions_are_told_from_damage);
    tcase_add_test(tests, settings_that_come_twice_are_refused);
    tcase_add_test(tests, keys_that_come_twice_are_refused);
    tcase_add_test(tests, trailers_that_miscount_are_refused);
    tcase_add_test(tests, large_keys_that_are_not_whole_are_refused);
    tcase_add_test(tests, small_keys_may_come_between_the_pieces_of_a_large_one);
    tcase_add_test(tests, claims_of_many_keys_take_no_memory_without_evidence);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
