/* The bytes of exported files in each format (docs/internals/FORMATS.md, section RDB file). */
#include "store/budgets.h"
#include "store/export.h"
#include "store/rdb.h"
#include "tests/unit/store_probe.h"

/* Database 0 has one key. */
#define DATABASE "fe00fb0100"
#define REDIS_7_0 "524544495330303130" DATABASE
#define REDIS_7_4 "524544495330303132" DATABASE
#define VALKEY_9 "56414c4b4559303830" DATABASE
#define MIXED "hset h a x b y c z; hpexpireat h 4102444800300 fields 1 a; hpexpireat h 4102444800000 fields 1 c"
/* The test lets 10 ms pass before it exports. */
#define EXPIRED "hset h a x b y; hpexpire h 5 fields 1 a"
#define FAR "hset h a x; hpexpireat h 1125899906842624 fields 1 a"

static const struct row {
    const char *script;
    const char *hex; /* up to the byte that ends the file */
    unsigned version, left_out;
} rows[] = {
    {MIXED, REDIS_7_0 "0401680301610178016201790163017a", 0, 1},
    {MIXED, REDIS_7_4 "18016800d8c32cbb03000003412d016101780001620179010163017a", RDB_VERSION_FIELD_TTLS, 0},
    {MIXED, VALKEY_9 "16016803016101782cd9c32cbb03000001620179ffffffffffffffff0163017a00d8c32cbb030000",
     RDB_VERSION_VALKEY, 0},
    {EXPIRED, REDIS_7_4 "0401680101620179", RDB_VERSION_FIELD_TTLS, 0},
    {EXPIRED "; hpexpireat h 4102444800000 fields 1 b", REDIS_7_4 "18016800d8c32cbb030000010101620179",
     RDB_VERSION_FIELD_TTLS, 0},
    {EXPIRED "; hpexpireat h 4102444800000 fields 1 b", VALKEY_9 "160168010162017900d8c32cbb030000", RDB_VERSION_VALKEY,
     0},
    {"hset h a x; hpexpire h 5 fields 1 a", REDIS_7_4, RDB_VERSION_FIELD_TTLS, 0},
    {FAR, REDIS_7_4 "180168ffffffffff3f0000010101610178", RDB_VERSION_FIELD_TTLS, 0},
    {FAR, VALKEY_9 "16016801016101780000000000000400", RDB_VERSION_VALKEY, 0},
};

struct output {
    char hex[400];
    unsigned left_out;
};

static void put_cb(void *ctx, const void *data, size_t len)
{
    struct output *out = ctx;
    for (size_t i = 0; i < len; i++) {
        append_text(out->hex, sizeof out->hex, "%02x", ((const uint8_t *)data)[i]);
    }
}

static void left_out_cb(void *ctx, unsigned database, struct iovec name, const char *what)
{
    (void)database, (void)name;
    ck_assert_str_eq(what, STORE_EXPORT_FIELD_TTLS);
    ((struct output *)ctx)->left_out++;
}

START_TEST(hashes_have_the_bytes_of_the_format)
{
    struct probe probe;
    struct output out = {0};
    probe_init(&probe);
    probe_script(&probe, rows[_i].script);
    for (unsigned i = 0; i < store_budgets()->tick_keys; i++) { /* these use up the budget, so expired fields stay */
        char line[40] = "";
        append_text(line, sizeof line, "set %u v px 1", i);
        probe_ask(&probe, line);
    }
    probe_advance(&probe, 10);
    store_export_rdb(
        probe.store,
        &(struct store_export){.put = put_cb, .left_out = left_out_cb, .ctx = &out, .version = rows[_i].version});
    out.hex[strlen(out.hex) - 2 * (1 + sizeof(uint64_t))] = '\0';
    ck_assert_str_eq(out.hex, rows[_i].hex);
    ck_assert_uint_eq(out.left_out, rows[_i].left_out);
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    return probe_run_rows("rdb_export", hashes_have_the_bytes_of_the_format, sizeof rows / sizeof rows[0]);
}
