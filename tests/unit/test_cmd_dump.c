/* DUMP and RESTORE. tests/conformance/dumps.py exchanges values with redis-server; here are the encodings that it no
 * longer writes, and bytes that are malformed. */
#include "base/levels.h"
#include "store/rdb.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

struct sample {
    const char *bytes; /* the type, and the value */
    size_t len;
    unsigned version;
    const char *read; /* a command for the key `k` */
    const char *reply;
};
#define SAMPLE(text) .bytes = (text), .len = sizeof(text) - 1, .version = RDB_VERSION

#define ZIPLIST_PAIR                                                                                                   \
    "\x11\x11\0\0\0\x0e\0\0\0\x02\0\0\x02"                                                                             \
    "ab"                                                                                                               \
    "\x04\xf6\xff"
#define ZIPLIST_FIVE                                                                                                   \
    "\x1d\x1d\0\0\0\x17\0\0\0\x05\0\0\x02"                                                                             \
    "ab"                                                                                                               \
    "\x04\xf6\x02\xc0\xe8\x03\x04\xfe\xfd\x03\xf0\xa0\x86\x01\xff"
#define LISTPACK_TWO                                                                                                   \
    "\x0c\x0c\0\0\0\x02\0\x81"                                                                                         \
    "a"                                                                                                                \
    "\x02\x07\x01\xff"

/* A node with the entry 1-1 {a: b}, which names its field itself; then length 1, last id 1-1 and no groups. */
#define NODE(there, seq)                                                                                               \
    "\x10\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01\x1f\x1f\0\0\0\x0b\0" there "\x01\0\x01\0\x01\0\x01\0\x01\0\x01" seq      \
    "\x01\x01\x01\x81"                                                                                                 \
    "a\x02\x81"                                                                                                        \
    "b\x02\x06\x01\xff"
#define TAIL "\x01\x01\x01\0"

static const struct sample good[] = {
    {SAMPLE("\0\x03"
            "abc"),
     "GET k", "$abc"},
    {SAMPLE("\0\xc0\xff"), "GET k", "$-1"},
    {SAMPLE("\0\xc1\xe8\x03"), "GET k", "$1000"},
    {SAMPLE("\0\xc2\xff\xff\xff\x7f"), "GET k", "$2147483647"},
    {SAMPLE("\0\xc3\x05\x0c\x00"
            "a\xe0\x02\x00"),
     "GET k", "$aaaaaaaaaaaa"},
    {SAMPLE("\0\x80\0\0\0\x01"
            "a"),
     "GET k", "$a"},
    {SAMPLE("\0\x81\0\0\0\0\0\0\0\x01"
            "a"),
     "GET k", "$a"},
    {SAMPLE("\x03\x02\x01"
            "a\x03"
            "1.5\x01"
            "b\xfe"),
     "ZRANGE k 0 -1 WITHSCORES", "#2 &2 $a ,1.5 &2 $b ,inf"},
    {SAMPLE("\x09\x0f\x02\x01"
            "a\x01\0"
            "1\x02"
            "bc\x03\0"
            "234\xff"),
     "HGETALL k", "%2 $a $1 $bc $234"},
    {SAMPLE("\x09\x09\x01\x01"
            "a\x01\x02"
            "1zz\xff"),
     "HGETALL k", "%1 $a $1"},
    {SAMPLE("\x0a" ZIPLIST_FIVE), "LRANGE k 0 -1", "*5 $ab $5 $1000 $-3 $100000"},
    {SAMPLE("\x0c" ZIPLIST_PAIR), "ZSCORE k ab", ",5"},
    {SAMPLE("\x0d" ZIPLIST_PAIR), "HGETALL k", "%1 $ab $5"},
    {SAMPLE("\x0e\x02" ZIPLIST_PAIR ZIPLIST_PAIR), "LRANGE k 0 -1", "*4 $ab $5 $ab $5"},
    {SAMPLE("\x12\x03\x01\x02"
            "xy\x02" LISTPACK_TWO "\x01\0"),
     "LRANGE k 0 -1", "*4 $xy $a $7 $"},
    {SAMPLE("\x14" LISTPACK_TWO), "SMEMBERS k", "~2 $a $7"},
    {SAMPLE("\x0f\x01" NODE("\x01", "\0") TAIL), "XRANGE k - +", "*1 *2 $1-1 *2 $a $b"},
    /* Before Redis 7.0 groups did not tell how many entries they had read. */
    {SAMPLE("\x0f\x01" NODE("\x01", "\0") "\x01\x01\x01\x01\x01"
                                          "g\x01\x01\0\0"),
     "XINFO GROUPS k", "*1 %6 $name $g $consumers :0 $pending :0 $last-delivered-id $1-1 $entries-read :1 $lag :0"},
    {.bytes = "\x16\x02\x01"
              "a\x01"
              "b\xff\xff\xff\xff\xff\xff\xff\xff\x01"
              "c\x01"
              "d\0\0\0\0\0\0\0\x01",
     .len = 26,
     .version = RDB_VERSION_VALKEY,
     "HPEXPIRETIME k FIELDS 2 a c",
     "*2 :-1 :72057594037927936"},
    /* Redis 7.4, in version 12: plain, and packed. The first deadline is 2^56, and field c has another one 1 ms later.
     */
    {.bytes = "\x18\0\0\0\0\0\0\0\x01\x02\0\x01"
              "a\x01"
              "b\x02\x01"
              "c\x01"
              "d",
     .len = 20,
     .version = 12,
     "HPEXPIRETIME k FIELDS 2 a c",
     "*2 :-1 :72057594037927937"},
    {.bytes = "\x19\0\0\0\0\0\0\0\x01\x17\x17\0\0\0\x03\0\x81"
              "a\x02\x81"
              "b\x02\xf4\0\0\0\0\0\0\0\x01\x09\xff",
     .len = 33,
     .version = 12,
     "HPEXPIRETIME k FIELDS 1 a",
     "*1 :72057594037927936"},
};

static const struct sample bad[] = {
    {SAMPLE("\x0f\x02" NODE("\x01", "\0") NODE("\x01", "\0") "\x02\x01\x01\0")}, /* twice the same id */
    {SAMPLE("\x0f\x01" NODE("\x02", "\0") TAIL)},                                /* one entry of two */
    {SAMPLE("\x0f\x01" NODE("\x01", "\x01") TAIL)},                              /* the last id is below that */
    {SAMPLE("\x0f\x01" NODE(
        "\x01", "\0") "\x01\x01\x01\x01\x01"
                      "g\0\0\x01\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\0\x01\0")}, /* pending for nobody */
    /* A field whose deadline is beyond all times. */
    {.bytes = "\x18\xff\xff\xff\xff\xff\xff\xff\x7f\x01\x03\x01"
              "a\x01"
              "b",
     .len = 15,
     .version = 12},
    {SAMPLE("")},
    {SAMPLE("\0")},
    {SAMPLE("\0\x02"
            "a")},
    {SAMPLE("\0\x82")},
    {SAMPLE("\0\xc4")},
    {SAMPLE("\0\xc3\x05\x0d\x00"
            "a\xe0\x02\x00")}, /* longer than it is */
    {SAMPLE("\0\xc3\x05\x0c\x00"
            "a\xe0\x02\x01")},                       /* refers to what is before the text */
    {SAMPLE("\0\xc3\x02\x81\0\0\0\x01\0\0\0\0\0a")}, /* says that it is 4 GiB long */
    {SAMPLE("\x01\0")},                              /* empty */
    {SAMPLE("\x01\x81\xff\xff\xff\xff\xff\xff\xff\xff\x01"
            "a")}, /* says that it has 2^64 elements */
    {SAMPLE("\x02\x02\x01"
            "a\x01"
            "a")}, /* twice the same member */
    {SAMPLE("\x03\x01\x01"
            "a\xfd")}, /* NaN */
    {SAMPLE("\x03\x01\x01"
            "a\x01x")},
    {SAMPLE("\x05\x01\x01"
            "a\0\0\0\0\0\0\xf8\x7f")}, /* NaN */
    {SAMPLE("\x05\x02\x01"
            "a\0\0\0\0\0\0\0\0\x01"
            "a\0\0\0\0\0\0\0\0")},
    {SAMPLE("\x06")}, /* a module's */
    {SAMPLE("\x09\x04\x01\x01"
            "a\xff")}, /* a name alone */
    {SAMPLE("\x0a\x05"
            "abcde")},
    {SAMPLE("\x0b\x0a\x02\0\0\0\x02\0\0\0\x01\0")},       /* one integer of two */
    {SAMPLE("\x0b\x0c\x02\0\0\0\x02\0\0\0\x01\0\x01\0")}, /* twice the same */
    {SAMPLE("\x0b\x0b\x03\0\0\0\x01\0\0\0\x01\0\0")},     /* integers of 3 bytes */
    {SAMPLE("\x0d"
            "\x11\x11\0\0\0\x0e\0\0\0\x02\0\0\x32"
            "ab"
            "\x04\xf6\xff")}, /* longer than the whole */
    {SAMPLE("\x12\x01\x03\x01"
            "a")}, /* neither plain nor packed */
    {SAMPLE("\x14\x0c\x0d\0\0\0\x02\0\x81"
            "a"
            "\x02\x07\x01\xff")},
    {SAMPLE("\x16\x01\x01"
            "a\x01"
            "b\xff\xff\xff\xff\xff\xff\xff\xff")}, /* in version 10 there is no such type */
};

static const char *restore(struct probe *probe, const struct sample *sample, char *option)
{
    uint8_t payload[256];
    memcpy(payload, sample->bytes, sample->len);
    rdb_footer(payload + sample->len, sample->version, rdb_crc64(0, payload, sample->len));
    const struct iovec argv[] = {
        {"RESTORE", 7}, {"k", 1}, {"0", 1}, {payload, sample->len + RDB_FOOTER_BYTES}, {option, strlen(option)}};
    return probe_execute(probe, argv, 5);
}

START_TEST(all_encodings_are_read)
{
    const struct sample *sample = &good[_i];
    struct probe probe;
    probe_init(&probe);
    ck_assert_str_eq(restore(&probe, sample, "REPLACE"), "+OK");
    ck_assert_str_eq(probe_ask(&probe, sample->read), sample->reply);
    probe_fini(&probe);
}
END_TEST

START_TEST(malformed_bytes_change_nothing)
{
    struct probe probe;
    probe_init(&probe);
    probe_ask(&probe, "SET k old");
    const uint64_t revision = store_revision(probe.store);
    ck_assert_str_eq(restore(&probe, &bad[_i], "REPLACE"), "-ERR Bad data format");
    ck_assert_uint_eq(store_revision(probe.store), revision);
    ck_assert_str_eq(probe_ask(&probe, "GET k"), "$old");
    probe_fini(&probe);
}
END_TEST

static const struct probe_row rows[] = {
    {"RESTORE k 0 junk", "-ERR DUMP payload version or checksum are wrong"},
    {"SET k 1; RESTORE k 0 junk", "-BUSYKEY Target key name already exists."},
    {"RESTORE k x junk", "-ERR value is not an integer or out of range"},
    {"RESTORE k -1 junk", "-ERR Invalid TTL value, must be >= 0"},
    {"RESTORE k 0 junk FREQ 256", "-ERR Invalid FREQ value, must be >= 0 and <= 255"},
    {"RESTORE k 0 junk IDLETIME -1", "-ERR Invalid IDLETIME value, must be >= 0"},
    {"RESTORE k 0 junk IDLETIME 1 FREQ 1", "-ERR syntax error"},
    {"RESTORE k 0 junk FREQ", "-ERR syntax error"},
    {"DUMP k", "_"},
};

START_TEST(command_has_its_reply)
{
    probe_check_row(&rows[_i]);
}
END_TEST

START_TEST(deadlines_are_relative_or_absolute)
{
    const struct sample *sample = &good[0];
    uint8_t payload[32];
    struct probe probe;
    char time[32];
    probe_init(&probe);
    memcpy(payload, sample->bytes, sample->len);
    rdb_footer(payload + sample->len, RDB_VERSION, rdb_crc64(0, payload, sample->len));
    struct iovec argv[] = {{"RESTORE", 7}, {"k", 1},     {"1000", 4}, {payload, sample->len + RDB_FOOTER_BYTES},
                           {"REPLACE", 7}, {"ABSTTL", 6}};
    ck_assert_str_eq(probe_execute(&probe, argv, 5), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "PTTL k"), ":1000");
    ck_assert_str_eq(probe_execute(&probe, argv, 6), "+OK"); /* a second after the epoch: the old value goes */
    ck_assert_str_eq(probe_ask(&probe, "EXISTS k"), ":0");
    for (unsigned i = 0; i < 2; i++) { /* who loads the absent key comes too late */
        char fill[64] = "SET k v IFFILL ";
        probe.level = LEVEL_REFUSALS - 1 + i;
        probe_ask(&probe, "DEL k");
        strcat(fill, strchr(probe_ask(&probe, "GETFILL k PX 1000"), ':') + 1);
        ck_assert_str_eq(probe_execute(&probe, argv, 6), "+OK");
        ck_assert_str_eq(probe_ask(&probe, fill), i == 0 ? "+OK" : "_");
    }
    snprintf(time, sizeof time, "%llu", PROBE_START_MS + 5);
    argv[2] = (struct iovec){time, strlen(time)};
    ck_assert_str_eq(probe_execute(&probe, argv, 6), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "PTTL k"), ":5");
    probe_fini(&probe);
}
END_TEST

/* A listpack of `n` equal elements, compressed: about 3 bytes for 132 elements. */
static size_t repeated(uint8_t *to, uint32_t n)
{
    const uint32_t whole = 6 + 2 * n + 1, runs = (2 * n - 2) / 264, rest = (2 * n - 2) % 264;
    const uint8_t head[] = {
        7, (uint8_t)whole, (uint8_t)(whole >> 8), (uint8_t)(whole >> 16), (uint8_t)(whole >> 24), 0xff, 0xff, 7, 1};
    uint8_t body[65536];
    size_t len = 0;
    memcpy(body, head, sizeof head); /* 8 bytes as they are: the head, and the element 7 */
    len += sizeof head;
    for (uint32_t i = 0; i < runs; i++) {
        memcpy(body + len, "\xe0\xff\x01", 3);
        len += 3;
    }
    ck_assert_uint_ge(rest, 9);
    body[len++] = 0xe0;
    body[len++] = (uint8_t)(rest - 9);
    body[len++] = 1;
    body[len++] = 0;
    body[len++] = 0xff;
    uint8_t *at = to;
    memcpy(at, "\x12\x01\x02\xc3", 4); /* a list with one node, which is compressed */
    at += 4;
    at += rdb_put_length(at, len);
    at += rdb_put_length(at, whole);
    memcpy(at, body, len);
    return (size_t)(at - to) + len;
}

START_TEST(few_bytes_with_very_many_elements_are_refused)
{
    static uint8_t payload[70000];
    static const struct {
        uint32_t n;
        const char *reply;
    } tries[] = {{100000, "+OK"}, {2000000, "-ERR Bad data format"}};
    for (unsigned i = 0; i < 2; i++) {
        struct probe probe;
        probe_init(&probe);
        const size_t len = repeated(payload, tries[i].n);
        rdb_footer(payload + len, RDB_VERSION, rdb_crc64(0, payload, len));
        const struct iovec argv[] = {{"RESTORE", 7}, {"k", 1}, {"0", 1}, {payload, len + RDB_FOOTER_BYTES}};
        ck_assert_str_eq(probe_execute(&probe, argv, 4), tries[i].reply);
        ck_assert_str_eq(probe_ask(&probe, "LLEN k"), i == 0 ? ":100000" : ":0");
        probe_fini(&probe);
    }
}
END_TEST

/* The entries of a node share their names, which take no bytes in the payload. */
#define FIELDS 60
START_TEST(long_streams_come_back)
{
    char words[FIELDS][4];
    struct iovec entry[3 + 2 * FIELDS] = {{"XADD", 4}, {"s", 1}, {"*", 1}};
    struct probe probe;
    struct store_reply *const reply = &probe.base;
    probe_init(&probe);
    for (unsigned i = 0; i < FIELDS; i++) {
        (void)snprintf(words[i], sizeof words[i], "%u", i);
        entry[3 + 2 * i] = entry[4 + 2 * i] = (struct iovec){words[i], strlen(words[i])};
    }
    for (unsigned i = 0; i < 7200; i++) {
        probe_execute(&probe, entry, 3 + 2 * FIELDS);
    }
    const struct iovec dump[] = {{"DUMP", 4}, {"s", 1}};
    probe.len = 0;
    store_read(probe.store, store_command_find("DUMP", 4), dump, 2, reply);
    char *payload = malloc(probe.len);
    memcpy(payload, probe.text + 1, probe.len - 1); /* behind the "$" */
    const struct iovec restore[] = {{"RESTORE", 7}, {"t", 1}, {"0", 1}, {payload, probe.len - 1}};
    probe.level = LEVEL_BOUNDS - 1;
    ck_assert_str_eq(probe_execute(&probe, restore, 4), "-ERR Bad data format");
    probe.level = LEVEL_BOUNDS;
    ck_assert_str_eq(probe_execute(&probe, restore, 4), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "XLEN t"), ":7200");
    free(payload);
    probe_fini(&probe);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("dump");
    TCase *tcase = tcase_create("dump");
    tcase_add_loop_test(tcase, all_encodings_are_read, 0, (int)(sizeof good / sizeof good[0]));
    tcase_add_loop_test(tcase, malformed_bytes_change_nothing, 0, (int)(sizeof bad / sizeof bad[0]));
    tcase_add_loop_test(tcase, command_has_its_reply, 0, (int)(sizeof rows / sizeof rows[0]));
    tcase_add_test(tcase, long_streams_come_back);
    tcase_add_test(tcase, few_bytes_with_very_many_elements_are_refused);
    tcase_add_test(tcase, deadlines_are_relative_or_absolute);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
