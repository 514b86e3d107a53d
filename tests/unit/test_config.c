#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/config/machine.h"
#include "tests/unit/suite.h"

static struct config config;
static char error[CONFIG_ERROR_MAX];

static void setup(void)
{
    ck_assert(config_init(&config));
    error[0] = '\0';
}

static void teardown(void)
{
    config_fini(&config);
}

static bool read_text(const char *text)
{
    return config_read_text(&config, "test.conf", text, strlen(text), error);
}

static bool set(const char *name, const char *value)
{
    const struct config_option *option = config_option_find(name);
    ck_assert_ptr_nonnull(option);
    return config_set(&config, option, value, error);
}

static void assert_text_refused(const char *text, const char *expected)
{
    ck_assert_msg(!read_text(text), "accepted: %s", text);
    ck_assert_msg(strstr(error, expected) != NULL, "'%s' is not in: %s", expected, error);
}

START_TEST(defaults_are_those_of_the_table)
{
    char value[256];
    const struct config_option *option;
    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        struct config other;
        ck_assert_ptr_eq(config_option_find(option->name), option);
        (void)config_get(&config, option, value, sizeof value);
        if (option->type == CONFIG_MEMBER || option->fallback[0] == '\0') {
            ck_assert_str_eq(value, "");
            continue;
        }
        /* What a default shows as, set again, shows the same. */
        char again[256];
        ck_assert(config_init(&other));
        ck_assert_msg(config_set(&other, option, value, error), "%s: %s", option->name, error);
        (void)config_get(&other, option, again, sizeof again);
        ck_assert_str_eq(again, value);
        config_fini(&other);
    }
    ck_assert_uint_eq(config.port, 7379);
    ck_assert_uint_eq(config.election_timeout_ms, 300);
    ck_assert_uint_eq(config.batch_bytes_max, 262144);
    ck_assert_int_eq(config.loglevel, 2);
    ck_assert_ptr_null(config.logfile);
}
END_TEST

START_TEST(defaults_fit_together)
{
    ck_assert_msg(config_finish(&config, error), "%s", error);
    ck_assert_uint_eq(config.peer_port, 17379);
}
END_TEST

START_TEST(file_sets_values)
{
    ck_assert_msg(read_text("# a comment\n"
                            "\n"
                            "  port 7000   # behind a value\n"
                            "dir \"/var/lib/lock step\"\r\n"
                            "maxmemory 2gb\n"
                            "redirect YES\n"
                            "loglevel debug\n"
                            "logfile '/tmp/a#b'"),
                  "%s", error);
    ck_assert_uint_eq(config.port, 7000);
    ck_assert_str_eq(config.dir, "/var/lib/lock step");
    ck_assert_uint_eq(config.maxmemory, UINT64_C(2) << 30);
    ck_assert(config.redirect);
    ck_assert_int_eq(config.loglevel, 3);
    ck_assert_str_eq(config.logfile, "/tmp/a#b");
}
END_TEST

START_TEST(the_range_of_the_first_release_is_allowed)
{
    ck_assert_msg(set("wal-segment-size", "4gb"), "%s", error);
}
END_TEST

START_TEST(double_quotes_take_escapes)
{
    ck_assert_msg(read_text("dir \"a\\\\b\\\"c\\x41\"\n"), "%s", error);
    ck_assert_str_eq(config.dir, "a\\b\"cA");
}
END_TEST

START_TEST(errors_carry_file_and_line)
{
    assert_text_refused("port 7000\n\n# x\nmaxmemory 1xb\n", "test.conf:4: ");
    assert_text_refused("nonsense yes\n", "test.conf:1: unknown option 'nonsense' (lockstepd --help lists all)");
}
END_TEST

START_TEST(all_errors_of_a_file_are_reported)
{
    assert_text_refused("appendonly yes\r\nport 7000\rport 1\nslaveof a 1",
                        "test.conf:1: unknown option 'appendonly', which is Redis's: every write is in the log");
    ck_assert_str_eq(config.more_errors,
                     "test.conf:3: option 'port' is given twice\n"
                     "test.conf:4: unknown option 'slaveof', which is Redis's: nodes replicate with Raft, and elect "
                     "their leader. Remove the line, and name the nodes with member\n");
    assert_text_refused("cluster-enabled yes", "with member. A further shard also needs shard-of");
}
END_TEST

static const char *const saved_files[] = {
    "\xef\xbb\xbfport 7001\nmaxmemory 4gb\nloglevel info\n", "\xef\xbb\xbf# mine\r\nport 7001\r\nmaxmemory 4gb\r\n",
    "# mine\rport 7001\rmaxmemory \"4gb\"\r", "PORT 7001\nMaxMemory 4Gi\nloglevel notice"};

START_TEST(files_are_read_as_people_save_them)
{
    ck_assert_msg(read_text(saved_files[_i]), "%s", error);
    ck_assert_uint_eq(config.port, 7001);
    ck_assert_uint_eq(config.maxmemory, UINT64_C(4) << 30);
    ck_assert_int_eq(config.loglevel, 2);
}
END_TEST

static const struct {
    const char *bind, *addresses, *host; /* addresses NULL: refused, and `host` is in the error */
} binds[] = {{"127.0.0.1 127.0.0.2  127.0.0.1", "127.0.0.1 127.0.0.2", "127.0.0.1"},
             {"127.0.0.1,127.0.0.2, 127.0.0.3", "127.0.0.1 127.0.0.2 127.0.0.3", "127.0.0.1"},
             {"-192.0.2.1 -127.0.0.1", "127.0.0.1", "127.0.0.1"},
             {"127.0.0.1 192.0.2.1", "127.0.0.1 192.0.2.1", "192.0.2.1"},
             {"127.0.0.1 * ::1 ::*", "0.0.0.0 ::", "0.0.0.0"},
             {"-192.0.2.1", NULL, "has none of these addresses"},
             {"::1 ::2 ::3 ::4 ::5 ::6 ::7 ::8 ::9 ::a ::b ::c ::d ::e ::f ::10 ::11", NULL, "too many"}};

START_TEST(bind_takes_several_addresses)
{
    ck_assert(set("bind", binds[_i].bind));
    ck_assert((config_resolve(&config, error) == CONFIG_BIND_OK) == (binds[_i].addresses != NULL));
    if (binds[_i].addresses == NULL) {
        ck_assert_msg(strstr(error, binds[_i].host) != NULL, "%s", error);
        return;
    }
    ck_assert_str_eq(config.addresses, binds[_i].addresses);
    ck_assert_str_eq(config.host, binds[_i].host);
}
END_TEST

START_TEST(the_check_refuses_what_this_machine_cannot_start)
{
    ck_assert(
        read_text("bind 127.0.0.1 192.0.2.1\ndir /dev/null\nlogfile /no/such/log\npidfile /\nunixsocket /dev/null\n"));
    ck_assert(config_resolve(&config, error) == CONFIG_BIND_OK);
    ck_assert(!config_check_machine(&config, error));
    ck_assert_ptr_nonnull(strstr(error, "bind 192.0.2.1: no interface"));
    ck_assert_str_eq(config.more_errors, "dir /dev/null: another kind of file has this name\n"
                                         "logfile /no/such/log: its directory does not exist: create it\n"
                                         "pidfile /: another kind of file has this name\n"
                                         "unixsocket /dev/null: another kind of file has this name\n");
}
END_TEST

START_TEST(all_options_that_do_not_fit_are_reported)
{
    ck_assert(read_text("tls-port 1\nunixsocketperm 778\naudit-users ann\n"));
    ck_assert(!config_finish(&config, error));
    ck_assert_ptr_nonnull(strstr(error, "tls-port needs a certificate"));
    ck_assert_ptr_nonnull(strstr(config.more_errors, "audit-users needs an audit log"));
    ck_assert_ptr_nonnull(strstr(config.more_errors, "bad unixsocketperm"));
}
END_TEST

START_TEST(old_names_and_levels_of_redis_are_taken)
{
    ck_assert_msg(read_text("Hash-Max-Ziplist-Entries 7\nloglevel nothing\n"), "%s", error);
    ck_assert_uint_eq(config.hash_entries, 7);
    ck_assert_int_eq(config.loglevel, 0);
}
END_TEST

START_TEST(a_similar_option_is_named)
{
    static const char *const names[][2] = {{"prot", "port"},
                                           {"cluster-nam", "cluster-name"},
                                           {"ports", "port"},
                                           {"max-memory", "maxmemory"},
                                           {"log-file", "logfile"}};
    char text[64], expected[64];

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        snprintf(text, sizeof text, "%s 1\n", names[i][0]);
        snprintf(expected, sizeof expected, "'%s', did you mean '%s'? (", names[i][0], names[i][1]);
        assert_text_refused(text, expected);
    }
    assert_text_refused("wave 60\n", "'wave' (lockstepd --help lists all)");
}
END_TEST

START_TEST(long_names_are_cut)
{
    char text[200] = "";

    memset(text, 'a', 100);
    snprintf(text + 100, sizeof text - 100, " 1\n");
    assert_text_refused(text, "unknown option 'aaa");
    memcpy(text, "port", 5); /* a NUL byte behind the name */
    ck_assert(!config_read_text(&config, "test.conf", text, 103, error));
    ck_assert_ptr_nonnull(strstr(error, "unknown option 'port'"));
}
END_TEST

START_TEST(bad_lines_are_refused)
{
    assert_text_refused("port\n", "value is missing");
    assert_text_refused("port # 7000\n", "value is missing");
    assert_text_refused("port 65536\n", "from 0 to 65535");
    assert_text_refused("port -1\n", "from 0 to 65535");
    assert_text_refused("port 70 00\n", "bad value");
    assert_text_refused("port 99999999999999999999999\n", "bad value");
    assert_text_refused("redirect maybe\n", "allowed are yes and no");
    assert_text_refused("loglevel loud\n", "error, warning, info, debug");
    assert_text_refused("read-grants most\n", "allowed are all, leader");
    assert_text_refused("dir \"open\n", "quote is not closed");
    assert_text_refused("dir \"a\"b\n", "closing quote");
    assert_text_refused("dir \"\\q\"\n", "escape");
    assert_text_refused("dir \"\"\n", "text of 1 to");
    assert_text_refused("dir \"a\\nb\"\n", "control characters");
    assert_text_refused("\xff\xfep", "UTF-16: save it as UTF-8");
}
END_TEST

START_TEST(option_given_twice_in_a_file_is_refused)
{
    assert_text_refused("port 7000\nport 7001\n", "test.conf:2: option 'port' is given twice");
}
END_TEST

START_TEST(nul_byte_in_a_file_is_refused)
{
    static const char text[] = "dir a\0b\n";
    ck_assert(!config_read_text(&config, "test.conf", text, sizeof text - 1, error));
    ck_assert_ptr_nonnull(strstr(error, "NUL"));
}
END_TEST

START_TEST(too_long_value_is_refused)
{
    char text[6000] = "dir ";
    memset(text + 4, 'a', sizeof text - 5);
    text[sizeof text - 1] = '\0';
    assert_text_refused(text, "value too long");
}
END_TEST

START_TEST(missing_file_is_named)
{
    ck_assert(!config_read_file(&config, "/nonexistent/lockstep.conf", error));
    ck_assert_ptr_nonnull(strstr(error, "/nonexistent/lockstep.conf"));
}
END_TEST

START_TEST(file_is_read)
{
    char path[] = "/tmp/lockstep-test-config-XXXXXX";
    int fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, "port 7001\n", 10), 10);
    ck_assert_int_eq(close(fd), 0);
    bool ok = config_read_file(&config, path, error);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_msg(ok, "%s", error);
    ck_assert_uint_eq(config.port, 7001);
}
END_TEST

START_TEST(flags_win_over_the_file)
{
    char *argv[] = {"lockstepd", "x.conf", "--port", "7002", "--maxmemory=1mb", "--cluster-name", "c"};
    ck_assert(read_text("port 7000\nmaxmemory 5mb\n"));
    ck_assert_msg(config_read_flags(&config, 7, argv, 2, error), "%s", error);
    ck_assert_uint_eq(config.port, 7002);
    ck_assert_uint_eq(config.maxmemory, 1048576);
    ck_assert_str_eq(config.cluster_name, "c");
}
END_TEST

START_TEST(bad_flags_are_refused)
{
    char *unknown[] = {"lockstepd", "--prot", "1"};
    char *missing[] = {"lockstepd", "--port"};
    char *plain[] = {"lockstepd", "port", "1"};
    ck_assert(!config_read_flags(&config, 3, unknown, 1, error));
    ck_assert_ptr_nonnull(strstr(error, "--prot: unknown option 'prot'"));
    ck_assert(!config_read_flags(&config, 2, missing, 1, error));
    ck_assert_ptr_nonnull(strstr(error, "value is missing"));
    ck_assert(!config_read_flags(&config, 3, plain, 1, error));
    ck_assert_ptr_nonnull(strstr(error, "unexpected argument 'port'"));
}
END_TEST

START_TEST(harmless_flags_of_redis_are_ignored)
{
    char *argv[] = {"lockstepd",
                    "--appendonly",
                    "yes",
                    "--save",
                    "60",
                    "1",
                    "--port",
                    "7002",
                    "--save",
                    "",
                    "--hz=20",
                    "--save 900 1",
                    "--cluster-name 'a b'",
                    "--daemonize",
                    "no",
                    "--cluster-enabled",
                    "no",
                    "--replica-read-only",
                    "no",
                    "--repl-backlog-size",
                    "1mb",
                    "--appendfsync"};
    ck_assert_msg(config_read_flags(&config, sizeof argv / sizeof argv[0], argv, 1, error), "%s", error);
    ck_assert_uint_eq(config.port, 7002);
    ck_assert_str_eq(config.cluster_name, "a b");
    ck_assert_str_eq(config.ignored_flags, " --appendonly --save --save --hz --save --daemonize --cluster-enabled"
                                           " --replica-read-only --repl-backlog-size --appendfsync");
}
END_TEST

static char *const flags_that_matter[] = {"--replicaof a 6379",
                                          "--slaveof=a",
                                          "--cluster-enabled yes",
                                          "--daemonize yes",
                                          "--min-replicas-to-write 1",
                                          "--aclfile /users.acl",
                                          "--user default off",
                                          "--rename-command FLUSHALL no",
                                          "--user no",
                                          "--loadmodule a.so",
                                          "--tls-ciphers HIGH",
                                          "--sentinel",
                                          "--hide-user-data-from-log yes",
                                          "--cluster-nmae a"};

START_TEST(other_flags_of_redis_are_refused)
{
    char *argv[] = {"lockstepd", "--appendonly", "yes", flags_that_matter[_i]};
    ck_assert(!config_read_flags(&config, 4, argv, 1, error));
    ck_assert_int_eq(strncmp(error, flags_that_matter[_i], strcspn(flags_that_matter[_i], " ")), 0);
    ck_assert_ptr_nonnull(strstr(error, "unknown option"));
}
END_TEST

static char *const hidden_passwords[][3] = {{"--appendonly yes --requirepass s3cret", "--hz", "10"},
                                            {"--cluster-name a --requirepass s3cret", "--hz", "10"},
                                            {"--appendonly", "yes -requirepass s3cret", "--hz=10"},
                                            {"--appendonly", "yes", "-requirepass"},
                                            {"--save", "-requirepass", "1234"},
                                            {"--appendonly", "yes--requirepass", "1234"},
                                            {"--save", "password.conf", "--hz=10"},
                                            {"--appendonly", "yes", "password.conf"}};

START_TEST(no_flag_swallows_another)
{
    char *argv[] = {"lockstepd", hidden_passwords[_i][0], hidden_passwords[_i][1], hidden_passwords[_i][2]};
    ck_assert(!config_read_flags(&config, 4, argv, 1, error));
    ck_assert_ptr_null(strstr(error, "s3cret"));
}
END_TEST

START_TEST(sizes_have_units_as_in_redis)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } rows[] = {{"0", 0},        {"17", 17},      {"17b", 17},      {"1k", 1000},
                {"1kb", 1024},   {"1M", 1000000}, {"1MB", 1048576}, {"2g", UINT64_C(2000000000)},
                {"1GB", 1 << 30}};
    uint64_t size;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        ck_assert_msg(config_parse_size(rows[i].text, &size), "%s", rows[i].text);
        ck_assert_uint_eq(size, rows[i].bytes);
    }
    static const char *const bad[] = {
        "", "k", "1 kb", "1tb", "-1", "+1", "1.5gb", "18446744073709551616", "18446744073709551615kb"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        ck_assert_msg(!config_parse_size(bad[i], &size), "accepted: %s", bad[i]);
    }
}
END_TEST

START_TEST(members_are_parsed)
{
    struct config_member m;
    ck_assert(config_parse_member("1 10.0.0.1:7379", &m, error));
    ck_assert_uint_eq(m.id, 1);
    ck_assert_str_eq(m.host, "10.0.0.1");
    ck_assert_uint_eq(m.port, 7379);
    ck_assert_uint_eq(m.peer_port, 17379);
    ck_assert(config_parse_member("22  [fd00::2]:7379:9000", &m, error));
    ck_assert_uint_eq(m.id, 22);
    ck_assert_str_eq(m.host, "fd00::2");
    ck_assert_uint_eq(m.peer_port, 9000);
    ck_assert_str_eq(m.region, "");
    ck_assert(config_parse_member("3 c:7379 eu-west-1", &m, error));
    ck_assert_str_eq(m.region, "eu-west-1");
}
END_TEST

START_TEST(members_of_a_file_have_regions)
{
    char value[128];
    ck_assert_msg(read_text("id 1\nmember 1 a:1:2 eu\nmember 2 b:1:2 us\n"), "%s", error);
    ck_assert_msg(config_finish(&config, error), "%s", error);
    ck_assert_str_eq(config.members[1].region, "us");
    (void)config_get(&config, config_option_find("member"), value, sizeof value);
    ck_assert_str_eq(value, "1 a:1:2 eu, 2 b:1:2 us");
}
END_TEST

/* Nodes whose first regions differ would give the same name to groups with other voters. */
START_TEST(all_nodes_have_the_same_first_region)
{
    const char *regions[REPLICA_SERVERS_MAX];
    ck_assert_msg(read_text("id 3\nmember 3 c:1:2 us\nmember 2 b:1:2 asia\nmember 4 d:1:2 asia\nmember 1 a:1:2 eu\n"),
                  "%s", error);
    ck_assert_uint_eq(config_regions(&config, regions), 3);
    ck_assert_str_eq(regions[0], "eu");
    ck_assert_str_eq(regions[1], "asia");
    ck_assert_str_eq(regions[2], "us");
}
END_TEST

START_TEST(bad_members_are_refused)
{
    struct config_member m;
    static const char *const bad[] = {"",          "1",           "0 a:1",
                                      "x a:1",     "1 a",         "1 a:",
                                      "1 a:0",     "1 a:70000",   "1 a:1:0",
                                      "1 a:1:2:3", "1 :1",        "1 [::1:1",
                                      "1 [::1]1",  "1 fd00::2:1", "1 a:60000",
                                      "1 a:1 B",   "1a:1",        "1 []:1",
                                      "1 a,b:1",   "1 a]:1",      "99999999999999999999 a:1",
                                      "1 a:1 b c", "1 a:1 1b",    "1 a:1 eu-west-1-and-more"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        error[0] = '\0';
        ck_assert_msg(!config_parse_member(bad[i], &m, error), "accepted: %s", bad[i]);
        ck_assert_str_ne(error, "");
    }
    char line[256];
    (void)snprintf(line, sizeof line, "1 %0119d:1", 0);
    ck_assert(config_parse_member(line, &m, error));
    (void)snprintf(line, sizeof line, "1 %0120d:1", 0);
    ck_assert(!config_parse_member(line, &m, error));
    ck_assert_ptr_nonnull(strstr(error, "it may have 119 bytes"));
}
END_TEST

START_TEST(own_member_line_gives_the_ports)
{
    ck_assert(set("id", "2"));
    ck_assert(set("member", "1 127.0.0.1:7001:8001"));
    ck_assert(set("member", "2 127.0.0.1:7002:8002"));
    ck_assert_msg(config_finish(&config, error), "%s", error);
    ck_assert_uint_eq(config.port, 7002);
    ck_assert_uint_eq(config.peer_port, 8002);
}
END_TEST

START_TEST(given_port_stands_against_the_member_line)
{
    ck_assert(set("id", "1"));
    ck_assert(set("port", "9001"));
    ck_assert(set("member", "1 127.0.0.1:7001:8001"));
    ck_assert_msg(config_finish(&config, error), "%s", error);
    ck_assert_uint_eq(config.port, 9001);
    ck_assert_uint_eq(config.peer_port, 8001);
}
END_TEST

START_TEST(members_of_flags_replace_those_of_the_file)
{
    char *argv[] = {"lockstepd", "--id", "5", "--member", "5 127.0.0.1:7005"};
    ck_assert(read_text("member 1 a:1\nmember 2 b:2\n"));
    ck_assert_msg(config_read_flags(&config, 5, argv, 1, error), "%s", error);
    ck_assert_uint_eq(config.n_members, 1);
    ck_assert_uint_eq(config.members[0].id, 5);
}
END_TEST

static void assert_unfit(const char *text, const char *expected)
{
    teardown();
    setup();
    ck_assert_msg(read_text(text), "%s", error);
    ck_assert_msg(!config_finish(&config, error), "accepted: %s", text);
    ck_assert_msg(strstr(error, expected) != NULL, "'%s' is not in: %s", expected, error);
}

START_TEST(options_must_fit_together)
{
    assert_unfit("heartbeat-ms 101\n", "above a third of election-timeout-ms 300");
    assert_unfit("id 3\nmember 1 a:1\nmember 2 b:1\n", "id 3 is not the ID of any member");
    assert_unfit("member 1 a:1\nmember 2 b:1\n", "id is missing");
    assert_unfit("id 1\nmember 1 a:1\nmember 1 b:1\n", "given twice");
    assert_unfit("id 1\nmember 1 a:1\nmember 2 a:1:3\n", "share an address and a port");
    assert_unfit("id 1\nmember 1 a:1:5\nmember 2 A:5:6\n", "share an address and a port");
    assert_unfit("id 1\nmember 1 a:5:5\n", "same port for clients and nodes");
    assert_unfit("id 1\nmember 1 a:1 eu\nmember 2 b:1\n", "give all members a region, or none");
    assert_unfit("id 1\nredirect yes\nmember 1 a:1 eu\nmember 2 b:1 us\n", "redirect yes is not possible");
    assert_unfit("port 60000\n", "give peer-port");
    assert_unfit("port 0\n", "there is no tls-port");
    assert_unfit("tls-port 7000\n", "tls-port needs a certificate");
    assert_unfit("tls-cert-file a\n", "both tls-cert-file and tls-key-file");
    assert_unfit("tls-cert-file a\ntls-key-file b\n", "or peer-auth no");
    assert_unfit("tls-cert-file a\ntls-key-file b\ntls-port 7000\n", "or tls-auth-clients no");
    assert_unfit("tls-protocols SSLv3\n", "allowed are TLSv1.2 and TLSv1.3");
    assert_unfit("port 7000\ntls-port 7000\n", "tls-port 7000 is port or peer-port, too");
    assert_unfit("port 7000\npeer-port 7000\n", "both 7000");
    assert_unfit("batch-size 1mb\nmax-entry-size 512kb\n", "batch-size 1048576 is above max-entry-size 524288");
    assert_unfit("read-mode strong\n", "read-mode is \"strong\": allowed are linearizable, session, stale");
    assert_unfit("read-mode \"stale 0\"\n", "1 to 86400000 milliseconds");
    assert_unfit("read-mode \"session 5\"\n", "allowed are linearizable, session, stale");
}
END_TEST

/* If a member line has the port with TLS, there is no port without. */
START_TEST(member_line_may_have_the_tls_port)
{
    static const char text[] = "id 1\nmember 1 a:7001\ntls-port 7001\ntls-cert-file a\ntls-key-file b\n"
                               "tls-ca-cert-file c\n";

    ck_assert_msg(read_text(text), "%s", error);
    ck_assert_msg(config_finish(&config, error), "%s", error);
    ck_assert_uint_eq(config.port, 0);
    ck_assert_uint_eq(config_client_port(&config), 7001);
    ck_assert_uint_eq(config.peer_port, 17001);
}
END_TEST

/* A node that was restored, or joins, has no member lines. */
START_TEST(tls_port_may_be_the_default_port)
{
    ck_assert_msg(read_text("tls-port 7379\ntls-cert-file a\ntls-key-file b\ntls-ca-cert-file c\n"), "%s", error);
    ck_assert_msg(config_finish(&config, error), "%s", error);
    ck_assert_uint_eq(config.port, 0);
    ck_assert_uint_eq(config.peer_port, 17379);
}
END_TEST

START_TEST(read_mode_is_parsed)
{
    ck_assert_msg(read_text("read-mode \"stale 40\"\n"), "%s", error);
    ck_assert_msg(config_finish(&config, error), "%s", error);
    ck_assert_int_eq(config.read_mode_parsed.mode, EXEC_STALE);
    ck_assert_uint_eq(config.read_mode_parsed.stale_max_us, 40000);
}
END_TEST

START_TEST(nodes_behind_a_tunnel_have_another_address)
{
    static const char *const bad[] = {"2",     "2=a",    "2=:1",         "=a:1",      "0=a:1",
                                      "2=a:0", "2=a:1,", "2=a:1,,3=b:2", "2=a:65536", "2=[]:1"};
    struct config_via via;
    char line[64];

    ck_assert(!config_find_via(&config, 2, &via));
    ck_assert_msg(read_text("peer-via 2=127.0.0.1:9000,30=[fd00::1]:9001\n"), "%s", error);
    ck_assert_msg(config_finish(&config, error), "%s", error);
    ck_assert(config_find_via(&config, 2, &via));
    ck_assert_str_eq(via.host, "127.0.0.1");
    ck_assert_uint_eq(via.port, 9000);
    ck_assert(config_find_via(&config, 30, &via));
    ck_assert_str_eq(via.host, "fd00::1");
    ck_assert_uint_eq(via.port, 9001);
    ck_assert(!config_find_via(&config, 3, &via));
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        (void)snprintf(line, sizeof line, "peer-via %s\n", bad[i]);
        assert_unfit(line, "write ID=HOST:PORT");
    }
}
END_TEST

static const struct {
    const char *option, *value, *shown;
} lists[] = {{"evict-databases", "3 0, 5", "0,3,5"},
             {"database-limits", "2=1mb 1=2mb , 3=1kb", "1=2mb,2=1mb,3=1kb"},
             {"per-user-limits", "a:connections=2,b:requests=3", "a:connections=2 b:requests=3"},
             {"per-user-limits", "a:connections=2 requests=1, b:requests=3", "a:connections=2,requests=1 b:requests=3"},
             {"per-user-limits", "cn=a,ou:b,c:requests=1 requests=2:requests=3",
              "cn=a,ou:b,c:requests=1 requests=2:requests=3"}};

START_TEST(lists_take_commas_and_blanks)
{
    char value[256];

    ck_assert_msg(set(lists[_i].option, lists[_i].value), "%s", error);
    (void)config_get(&config, config_option_find(lists[_i].option), value, sizeof value);
    ck_assert_str_eq(value, lists[_i].shown);
}
END_TEST

START_TEST(lists_of_texts_take_commas_and_blanks)
{
    static const char *const prefixes[] = {"a:", "b:", "my key", "1 c"};
    struct config_via via;

    ck_assert(read_text("peer-via 2=a:1 3=b:2, 4=c:3\ntls-protocols TLSv1.2,TLSv1.3\n"
                        "prefix-read-modes a:=stale 100 b:=session, my key= stale 5,1 c=stale\n"));
    ck_assert_msg(config_finish(&config, error), "%s", error);
    ck_assert(config_find_via(&config, 3, &via) && config_find_via(&config, 4, &via));
    ck_assert_uint_eq(config.prefix_modes.n, 4);
    for (unsigned i = 0; i < 4; i++) {
        ck_assert_uint_eq(config.prefix_modes.at[i].prefix.iov_len, strlen(prefixes[i]));
        ck_assert_mem_eq(config.prefix_modes.at[i].prefix.iov_base, prefixes[i], strlen(prefixes[i]));
    }
}
END_TEST

START_TEST(an_equals_sign_after_the_name_is_refused)
{
    static const char *const lines[] = {"requirepass = secret", "requirepass=secret", "requirepass= secret",
                                        "dir\t=\t/a", "requirepass ="};

    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        assert_text_refused(lines[i], "without = between them");
        ck_assert_ptr_null(strstr(error, "secret"));
    }
    ck_assert_msg(read_text("dir \"= a\"\nlogfile =b\n"), "%s", error);
    ck_assert_str_eq(config.dir, "= a");
    ck_assert_str_eq(config.logfile, "=b");
}
END_TEST

START_TEST(too_many_members_are_refused)
{
    char line[64];
    for (unsigned i = 1; i <= REPLICA_SERVERS_MAX; i++) {
        (void)snprintf(line, sizeof line, "%u host%u:7379", i, i);
        ck_assert(set("member", line));
    }
    ck_assert(!set("member", "99 host99:7379"));
    ck_assert_ptr_nonnull(strstr(error, "more than 15 members"));
}
END_TEST

START_TEST(refused_value_changes_nothing)
{
    ck_assert(set("dir", "here"));
    ck_assert(!set("dir", ""));
    ck_assert_str_eq(config.dir, "here");
    ck_assert(!set("maxmemory", "much"));
    ck_assert_uint_eq(config.maxmemory, 0);
}
END_TEST

START_TEST(shown_value_is_cut_at_the_capacity)
{
    char value[4];
    ck_assert(set("dir", "abcdef"));
    ck_assert_uint_eq(config_get(&config, config_option_find("dir"), value, sizeof value), 3);
    ck_assert_str_eq(value, "abc");
    ck_assert(set("member", "1 [::1]:1:2"));
    ck_assert_uint_eq(config_get(&config, config_option_find("member"), value, sizeof value), 3);
    ck_assert_str_eq(value, "1 [");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("config");
    TCase *tcase = tcase_create("config");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, defaults_are_those_of_the_table);
    tcase_add_test(tcase, defaults_fit_together);
    tcase_add_test(tcase, file_sets_values);
    tcase_add_test(tcase, the_range_of_the_first_release_is_allowed);
    tcase_add_test(tcase, double_quotes_take_escapes);
    tcase_add_test(tcase, errors_carry_file_and_line);
    tcase_add_test(tcase, all_errors_of_a_file_are_reported);
    tcase_add_loop_test(tcase, files_are_read_as_people_save_them, 0, sizeof saved_files / sizeof saved_files[0]);
    tcase_add_loop_test(tcase, bind_takes_several_addresses, 0, sizeof binds / sizeof binds[0]);
    tcase_add_test(tcase, the_check_refuses_what_this_machine_cannot_start);
    tcase_add_test(tcase, all_options_that_do_not_fit_are_reported);
    tcase_add_test(tcase, old_names_and_levels_of_redis_are_taken);
    tcase_add_test(tcase, a_similar_option_is_named);
    tcase_add_test(tcase, long_names_are_cut);
    tcase_add_test(tcase, bad_lines_are_refused);
    tcase_add_test(tcase, option_given_twice_in_a_file_is_refused);
    tcase_add_test(tcase, nul_byte_in_a_file_is_refused);
    tcase_add_test(tcase, too_long_value_is_refused);
    tcase_add_test(tcase, missing_file_is_named);
    tcase_add_test(tcase, file_is_read);
    tcase_add_test(tcase, flags_win_over_the_file);
    tcase_add_test(tcase, bad_flags_are_refused);
    tcase_add_loop_test(tcase, no_flag_swallows_another, 0, sizeof hidden_passwords / sizeof hidden_passwords[0]);
    tcase_add_test(tcase, harmless_flags_of_redis_are_ignored);
    tcase_add_loop_test(tcase, other_flags_of_redis_are_refused, 0,
                        sizeof flags_that_matter / sizeof flags_that_matter[0]);
    tcase_add_test(tcase, sizes_have_units_as_in_redis);
    tcase_add_test(tcase, members_are_parsed);
    tcase_add_test(tcase, members_of_a_file_have_regions);
    tcase_add_test(tcase, all_nodes_have_the_same_first_region);
    tcase_add_test(tcase, bad_members_are_refused);
    tcase_add_test(tcase, own_member_line_gives_the_ports);
    tcase_add_test(tcase, given_port_stands_against_the_member_line);
    tcase_add_test(tcase, members_of_flags_replace_those_of_the_file);
    tcase_add_test(tcase, options_must_fit_together);
    tcase_add_test(tcase, member_line_may_have_the_tls_port);
    tcase_add_test(tcase, tls_port_may_be_the_default_port);
    tcase_add_test(tcase, read_mode_is_parsed);
    tcase_add_test(tcase, nodes_behind_a_tunnel_have_another_address);
    tcase_add_loop_test(tcase, lists_take_commas_and_blanks, 0, sizeof lists / sizeof lists[0]);
    tcase_add_test(tcase, lists_of_texts_take_commas_and_blanks);
    tcase_add_test(tcase, an_equals_sign_after_the_name_is_refused);
    tcase_add_test(tcase, too_many_members_are_refused);
    tcase_add_test(tcase, refused_value_changes_nothing);
    tcase_add_test(tcase, shown_value_is_cut_at_the_capacity);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
