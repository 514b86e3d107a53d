/* Configuration entries: every encoded configuration is decoded again, and anything else is refused. */
#include "base/levels.h"
#include "consensus/members/configuration.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/replica/core_step.h"
#include "tests/unit/golden.h"
#include "tests/unit/suite.h"

#define SERVERS 3u

struct sample {
    uint8_t *bytes;
    size_t len;
};

static const struct configuration_settings settings = {
    .election_timeout_ms = 300, .heartbeat_ms = 30, .rho_ppm = 10000, .feature_level = LEVEL_OLDEST, .next_id = 17};

static struct sample encode_with(unsigned n, const struct configuration_settings *with)
{
    struct replica_server servers[REPLICA_SERVERS_MAX] = {0};
    struct sample s = {0};
    void *data = NULL;

    for (unsigned i = 0; i < n; i++) {
        servers[i].id = 5 + i;
        servers[i].voter = i % 2 == 0;
        (void)snprintf(servers[i].address, sizeof servers[i].address, "host-%u:1737%u,host-%u:737%u", i, i, i, i);
    }
    ck_assert_int_eq(replica_configuration_encode(servers, n, with, &data, &s.len), REPLICA_OK);
    s.bytes = data;
    return s;
}

static struct sample encode(unsigned n)
{
    return encode_with(n, &settings);
}

static bool understood(const uint8_t *bytes, size_t len, struct configuration_settings *out)
{
    /* An exact copy: reading past its end is seen by sanitizers. */
    uint8_t *copy = malloc(len > 0 ? len : 1);

    ck_assert_ptr_nonnull(copy);
    memcpy(copy, bytes, len);
    const bool ok = configuration_check(copy, len, REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, out);
    free(copy);
    return ok;
}

static bool refused(const struct sample *s)
{
    struct configuration_settings out;

    return !understood(s->bytes, s->len, &out);
}

START_TEST(settings_come_back_as_they_went_in)
{
    for (unsigned n = 1; n <= REPLICA_SERVERS_MAX; n++) {
        struct sample s = encode(n);
        struct configuration_settings out = {0};

        ck_assert(understood(s.bytes, s.len, &out));
        ck_assert_uint_eq(out.election_timeout_ms, settings.election_timeout_ms);
        ck_assert_uint_eq(out.heartbeat_ms, settings.heartbeat_ms);
        ck_assert_uint_eq(out.rho_ppm, settings.rho_ppm);
        ck_assert_uint_eq(out.feature_level, settings.feature_level);
        ck_assert_uint_eq(out.next_id, settings.next_id);
        free(s.bytes);
    }
}
END_TEST

START_TEST(servers_come_back_from_the_core_in_order)
{
    struct sample s = encode(SERVERS);
    const struct raft_buffer buf = {s.bytes, s.len};
    struct raft_configuration conf;

    ck_assert_int_eq(raft_configuration_decode(&buf, &conf), 0);
    ck_assert_uint_eq(conf.n, SERVERS);
    for (unsigned i = 0; i < SERVERS; i++) {
        ck_assert_uint_eq(conf.servers[i].id, 5 + i);
        ck_assert_int_eq(conf.servers[i].role, i % 2 == 0 ? RAFT_VOTER : RAFT_STANDBY);
    }
    ck_assert_str_eq(conf.servers[2].address, "host-2:17372,host-2:7372");
    raft_configuration_close(&conf);
    free(s.bytes);
}
END_TEST

START_TEST(every_truncation_is_refused)
{
    struct sample s = encode(SERVERS);
    struct configuration_settings out;

    for (size_t len = 0; len < s.len; len++) {
        ck_assert_msg(!understood(s.bytes, len, &out), "%zu of %zu bytes", len, s.len);
    }
    free(s.bytes);
}
END_TEST

START_TEST(bytes_behind_the_end_are_refused)
{
    struct sample s = encode(SERVERS);

    s.bytes = realloc(s.bytes, s.len + 8);
    ck_assert_ptr_nonnull(s.bytes);
    memset(s.bytes + s.len, 0, 8);
    for (size_t more = 1; more <= 8; more++) {
        const struct sample longer = {s.bytes, s.len + more};
        ck_assert(refused(&longer));
    }
    free(s.bytes);
}
END_TEST

/* Change one byte, expect a refusal, change it back. */
static void expect_refused_with(struct sample *s, size_t at, uint8_t value)
{
    const uint8_t before = s->bytes[at];

    ck_assert_uint_lt(at, s->len);
    ck_assert_uint_ne(before, value);
    s->bytes[at] = value;
    ck_assert_msg(refused(s), "byte %zu as %u", at, value);
    s->bytes[at] = before;
    ck_assert(!refused(s));
}

START_TEST(malformed_fields_are_refused)
{
    struct sample s = encode(SERVERS);
    const size_t tail = s.len - CONFIGURATION_SETTINGS_BYTES;
    const size_t first_end = 1 + 8 + 8 + strlen("host-0:17370,host-0:7370");

    expect_refused_with(&s, 0, 2);             /* the core's format */
    expect_refused_with(&s, 1, 0);             /* no servers */
    expect_refused_with(&s, 1, SERVERS - 1);   /* fewer than there are */
    expect_refused_with(&s, 1, SERVERS + 1);   /* more than there are */
    expect_refused_with(&s, 8, 0x80);          /* a number that would overflow */
    expect_refused_with(&s, 9, 0);             /* id 0 */
    expect_refused_with(&s, first_end + 1, 3); /* a role that does not exist */
    expect_refused_with(&s, tail, 's');        /* magic */
    expect_refused_with(&s, tail + 8, 3);      /* version of the settings */
    expect_refused_with(&s, tail + 28, 1);     /* reserved */
    free(s.bytes);
}
END_TEST

static struct configuration_settings with_home(const char *home)
{
    struct configuration_settings s = settings;

    (void)snprintf(s.placement.home, sizeof s.placement.home, "%s", home);
    s.feature_level = LEVEL_PLACEMENT;
    s.placement.survives_region = true;
    return s;
}

START_TEST(home_comes_back_as_it_went_in)
{
    static const char *const homes[] = {"a", "eu-west-1", "sixteen-bytes-ab"};

    for (unsigned i = 0; i < 3; i++) {
        const struct configuration_settings in = with_home(homes[i]);
        struct configuration_settings out = {0};
        struct sample s = encode_with(SERVERS, &in);

        ck_assert(understood(s.bytes, s.len, &out));
        ck_assert(placement_equals(&out.placement, &in.placement));
        ck_assert_uint_eq(out.next_id, in.next_id);
        for (size_t len = 0; len < s.len; len++) {
            ck_assert(!understood(s.bytes, len, &out));
        }
        free(s.bytes);
    }
}
END_TEST

/* Versions that know no regions read the entries of groups without a home. */
START_TEST(settings_without_a_home_are_written_as_before)
{
    struct sample plain = encode(SERVERS);
    const struct configuration_settings home = with_home("eu");
    struct sample with = encode_with(SERVERS, &home);

    ck_assert_uint_eq(plain.len + 24, with.len);
    ck_assert_uint_eq(plain.bytes[plain.len - CONFIGURATION_SETTINGS_BYTES + 8], 1);
    ck_assert_uint_eq(with.bytes[with.len - CONFIGURATION_SETTINGS_BYTES_HOME + 8], 2);
    free(plain.bytes);
    free(with.bytes);
}
END_TEST

/* The settings of a group with a home, as FORMATS.md has them. */
START_TEST(settings_with_a_home_have_the_bytes_of_the_golden_file)
{
    uint8_t golden[CONFIGURATION_SETTINGS_BYTES_HOME + 1];
    struct configuration_settings in = with_home("eu");

    in.placement.reads_everywhere = true;
    struct sample s = encode_with(1, &in);
    ck_assert_uint_eq(golden_read("placement-v2.hex", golden, sizeof golden), CONFIGURATION_SETTINGS_BYTES_HOME);
    ck_assert_mem_eq(s.bytes + s.len - CONFIGURATION_SETTINGS_BYTES_HOME, golden, CONFIGURATION_SETTINGS_BYTES_HOME);
    free(s.bytes);
}
END_TEST

START_TEST(a_malformed_home_is_refused)
{
    const struct configuration_settings in = with_home("eu");
    struct sample s = encode_with(SERVERS, &in);
    const size_t at = s.len - CONFIGURATION_SETTINGS_BYTES_HOME + CONFIGURATION_SETTINGS_BYTES;

    expect_refused_with(&s, at, 0);       /* no name */
    expect_refused_with(&s, at, 'E');     /* a byte that no name has */
    expect_refused_with(&s, at + 5, 'x'); /* something behind the name */
    expect_refused_with(&s, at + 16, 2);  /* survives */
    expect_refused_with(&s, at + 17, 2);  /* reads everywhere */
    expect_refused_with(&s, at + 23, 1);  /* reserved */
    expect_refused_with(&s, at - 32, 1);  /* a version without a home */
    free(s.bytes);
}
END_TEST

static struct configuration_settings with_timeout(const char *home, uint32_t former_ms, uint64_t promised_from)
{
    struct configuration_settings s = settings;

    (void)snprintf(s.placement.home, sizeof s.placement.home, "%s", home);
    s.feature_level = LEVEL_TIMEOUT_CHANGES;
    s.former_timeout_ms = former_ms;
    s.promised_from = promised_from;
    return s;
}

START_TEST(a_changed_timeout_comes_back_as_it_went_in)
{
    const struct configuration_settings all[] = {with_timeout("", 1000, 0), with_timeout("eu", 150, 0),
                                                 with_timeout("eu", 0, 77), with_timeout("", 1000, 77)};

    for (unsigned i = 0; i < sizeof all / sizeof *all; i++) {
        struct configuration_settings out = {0};
        struct sample s = encode_with(SERVERS, &all[i]);

        ck_assert(understood(s.bytes, s.len, &out));
        ck_assert_uint_eq(out.former_timeout_ms, all[i].former_timeout_ms);
        ck_assert_uint_eq(out.promised_from, all[i].promised_from);
        ck_assert(placement_equals(&out.placement, &all[i].placement));
        for (size_t len = 0; len < s.len; len++) {
            ck_assert(!understood(s.bytes, len, &out));
        }
        free(s.bytes);
    }
}
END_TEST

START_TEST(promises_last_for_the_longer_timeout_and_leases_for_the_shorter)
{
    const struct configuration_settings raised = with_timeout("", 150, 0), lowered = with_timeout("", 1000, 0);

    ck_assert_uint_eq(configuration_promise_ms(&settings), 300);
    ck_assert_uint_eq(configuration_lease_ms(&settings), 300);
    ck_assert_uint_eq(configuration_promise_ms(&raised), 300);
    ck_assert_uint_eq(configuration_lease_ms(&raised), 150);
    ck_assert_uint_eq(configuration_promise_ms(&lowered), 1000);
    ck_assert_uint_eq(configuration_lease_ms(&lowered), 300);
}
END_TEST

START_TEST(a_changed_timeout_has_the_bytes_of_the_golden_file)
{
    uint8_t golden[CONFIGURATION_SETTINGS_BYTES_TIMEOUT + 1];
    const struct configuration_settings in = with_timeout("eu", 1000, 77);
    struct sample s = encode_with(1, &in);

    ck_assert_uint_eq(golden_read("timeout-v3.hex", golden, sizeof golden), CONFIGURATION_SETTINGS_BYTES_TIMEOUT);
    ck_assert_mem_eq(s.bytes + s.len - CONFIGURATION_SETTINGS_BYTES_TIMEOUT, golden,
                     CONFIGURATION_SETTINGS_BYTES_TIMEOUT);
    free(s.bytes);
}
END_TEST

START_TEST(a_history_has_the_bytes_of_the_golden_file_and_is_checked)
{
    uint8_t golden[CONFIGURATION_SETTINGS_BYTES_MAX - CONFIGURATION_SETTINGS_BYTES_REPLACEMENT];
    struct configuration_settings in = with_timeout("", 0, 0), out;

    in.history = (struct history_id){0x6b35a73a03a71a01, 0x6a00000000000003, 258, 0x1ce54149, true};
    struct sample s = encode_with(SERVERS, &in);
    ck_assert_uint_eq(golden_read("history-v5.hex", golden, sizeof golden), sizeof golden);
    ck_assert_mem_eq(s.bytes + s.len - sizeof golden, golden, sizeof golden);
    ck_assert(configuration_check(s.bytes, s.len, SERVERS, REPLICA_ADDRESS_MAX, &out));
    ck_assert_int_eq(out.replacement.stage, REPLACEMENT_NONE);
    ck_assert(out.history.id == in.history.id && out.history.founders == 0x1ce54149 && out.history.is_implicit);
    configuration_begin(&out, 300);
    ck_assert(out.history.id == 0 && out.history.parent == in.history.id && out.history.index == 300);
    ck_assert(!out.history.is_implicit);
    expect_refused_with(&s, s.len - 4, 2); /* is_implicit */
    free(s.bytes);
}
END_TEST

START_TEST(a_replacement_has_the_bytes_of_the_golden_file_and_is_checked)
{
    uint8_t golden[CONFIGURATION_SETTINGS_BYTES_REPLACEMENT - CONFIGURATION_SETTINGS_BYTES_TIMEOUT] = {0};
    struct configuration_settings in = with_timeout("", 0, 0), out;

    in.replacement = (struct replacement){REPLACEMENT_RUNNING, true, 3, 16, "h:2,h:1"};
    struct sample s = encode_with(SERVERS, &in);
    const size_t at = s.len - sizeof golden;
    ck_assert_uint_eq(golden_read("replacement-v4.hex", golden, sizeof golden), 32);
    ck_assert_mem_eq(s.bytes + at, golden, sizeof golden);
    ck_assert(configuration_check(s.bytes, s.len, SERVERS, REPLICA_ADDRESS_MAX, &out));
    ck_assert_uint_eq(out.replacement.new_id, 16);
    ck_assert_str_eq(out.replacement.address, "h:2,h:1");
    configuration_begin(&out, 7); /* a restored cluster must not continue it */
    ck_assert_int_eq(out.replacement.stage, REPLACEMENT_NONE);
    expect_refused_with(&s, at, 0); /* stage */
    expect_refused_with(&s, at, 4);
    expect_refused_with(&s, at + 4, 2);      /* votes */
    expect_refused_with(&s, at + 8, 0);      /* the old id */
    expect_refused_with(&s, s.len - 1, 'x'); /* the end of the address */
    free(s.bytes);
}
END_TEST

START_TEST(timeouts_that_no_group_can_have_are_refused)
{
    const struct configuration_settings in = with_timeout("eu", 150, 0);
    struct sample s = encode_with(SERVERS, &in);
    const size_t tail = s.len - CONFIGURATION_SETTINGS_BYTES_TIMEOUT, change = tail + CONFIGURATION_SETTINGS_BYTES_HOME;

    expect_refused_with(&s, tail + 14, 1); /* an election timeout above the maximum */
    expect_refused_with(&s, tail + 16, 0); /* no heartbeat */
    expect_refused_with(&s, tail + 16, 101);
    expect_refused_with(&s, change, 19);
    expect_refused_with(&s, change, 89); /* the heartbeat is more than a third of it */
    expect_refused_with(&s, change + 4, 1);
    free(s.bytes);
}
END_TEST

START_TEST(more_servers_than_allowed_are_refused)
{
    struct sample s = encode(SERVERS);
    struct configuration_settings out;

    ck_assert(configuration_check(s.bytes, s.len, SERVERS, REPLICA_ADDRESS_MAX, &out));
    ck_assert(!configuration_check(s.bytes, s.len, SERVERS - 1, REPLICA_ADDRESS_MAX, &out));
    ck_assert(!configuration_check(s.bytes, s.len, SERVERS, 10, &out)); /* the addresses are longer */
    free(s.bytes);
}
END_TEST

START_TEST(an_id_or_address_given_twice_is_refused)
{
    struct replica_server servers[2] = {{.id = 1, .address = "a:1,a:2"}, {.id = 1, .address = "b:1,b:2"}};
    void *data;
    size_t len;

    ck_assert_int_eq(replica_configuration_encode(servers, 2, &settings, &data, &len), REPLICA_CONFIG);
    servers[1] = (struct replica_server){.id = 2, .address = "a:1,a:2"};
    ck_assert_int_eq(replica_configuration_encode(servers, 2, &settings, &data, &len), REPLICA_CONFIG);
}
END_TEST

/* The core decodes what it finds in the log, and other nodes may run versions that let the core encode it. */
START_TEST(our_encoding_is_the_cores)
{
    for (unsigned n = 1; n <= REPLICA_SERVERS_MAX; n++) {
        struct sample s = encode(n);
        struct configuration_server servers[REPLICA_SERVERS_MAX];
        struct raft_configuration conf;
        struct raft_buffer buf;

        ck_assert_uint_eq(configuration_servers(s.bytes, servers, REPLICA_SERVERS_MAX), n);
        raft_configuration_init(&conf);
        for (unsigned i = 0; i < n; i++) {
            ck_assert_uint_eq(servers[i].id, 5 + i);
            ck_assert(servers[i].voter == (i % 2 == 0));
            ck_assert_int_eq(raft_configuration_add(&conf, servers[i].id, servers[i].address,
                                                    servers[i].voter ? RAFT_VOTER : RAFT_STANDBY),
                             0);
        }
        ck_assert_int_eq(raft_configuration_encode(&conf, &buf), 0);
        ck_assert_uint_eq(s.len, buf.len + CONFIGURATION_SETTINGS_BYTES);
        ck_assert_mem_eq(s.bytes, buf.base, buf.len);
        raft_free(buf.base);
        raft_configuration_close(&conf);
        free(s.bytes);
    }
}
END_TEST

START_TEST(our_encoding_refuses_what_the_core_refuses)
{
    struct configuration_server servers[2] = {{1, "a:1,a:2", true}, {1, "b:1,b:2", true}};

    ck_assert_uint_eq(configuration_bytes(servers, 2, &settings), 0);
    servers[1] = (struct configuration_server){2, "a:1,a:2", true};
    ck_assert_uint_eq(configuration_bytes(servers, 2, &settings), 0);
    servers[1] = (struct configuration_server){0, "b:1,b:2", true};
    ck_assert_uint_eq(configuration_bytes(servers, 2, &settings), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("configuration");
    TCase *tcase = tcase_create("entries");

    tcase_add_test(tcase, settings_come_back_as_they_went_in);
    tcase_add_test(tcase, servers_come_back_from_the_core_in_order);
    tcase_add_test(tcase, every_truncation_is_refused);
    tcase_add_test(tcase, bytes_behind_the_end_are_refused);
    tcase_add_test(tcase, malformed_fields_are_refused);
    tcase_add_test(tcase, home_comes_back_as_it_went_in);
    tcase_add_test(tcase, settings_without_a_home_are_written_as_before);
    tcase_add_test(tcase, settings_with_a_home_have_the_bytes_of_the_golden_file);
    tcase_add_test(tcase, a_malformed_home_is_refused);
    tcase_add_test(tcase, a_changed_timeout_comes_back_as_it_went_in);
    tcase_add_test(tcase, promises_last_for_the_longer_timeout_and_leases_for_the_shorter);
    tcase_add_test(tcase, a_changed_timeout_has_the_bytes_of_the_golden_file);
    tcase_add_test(tcase, a_replacement_has_the_bytes_of_the_golden_file_and_is_checked);
    tcase_add_test(tcase, a_history_has_the_bytes_of_the_golden_file_and_is_checked);
    tcase_add_test(tcase, timeouts_that_no_group_can_have_are_refused);
    tcase_add_test(tcase, more_servers_than_allowed_are_refused);
    tcase_add_test(tcase, an_id_or_address_given_twice_is_refused);
    tcase_add_test(tcase, our_encoding_is_the_cores);
    tcase_add_test(tcase, our_encoding_refuses_what_the_core_refuses);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
