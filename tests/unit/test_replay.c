/* The commands of append-only files and replication streams: how they are read, and what becomes of them. */
#include "cmd/lockstep/redis/files/replay.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/files/durable.h"
#include "cmd/lockstep/redis/files/command_file.h"
#include "cmd/lockstep/redis/files/temporary.h"
#include "tests/unit/suite.h"

static const char *joined(const struct iovec *argv, unsigned argc)
{
    static char text[200];
    int len = 0;
    for (unsigned i = 0; i < argc; i++) {
        len += sprintf(text + len, "%s%.*s", i > 0 ? " " : "", (int)argv[i].iov_len, (const char *)argv[i].iov_base);
    }
    return text;
}

static struct command_file file_of(const char *text)
{
    const struct command_file file = {.fd = temporary_open()};
    ck_assert(fd_write_all(file.fd, text, strlen(text)));
    return file;
}

static void file_close(struct command_file *file)
{
    command_file_fini(file);
    close(file->fd);
}

START_TEST(a_command_is_read_when_its_last_byte_has_arrived)
{
    static const char text[] = "#TS:17\r\n\n*3\r\n$3\r\nSET\r\n$0\r\n\r\n$10\r\n*1\r\n$1\r\nxy\r\n";
    struct command_file file = file_of(text);

    for (size_t end = 0; end < strlen(text); end++) {
        ck_assert_int_eq(command_file_next(&file, end), COMMAND_FILE_END);
    }
    ck_assert_int_eq(command_file_next(&file, strlen(text)), COMMAND_FILE_COMMAND);
    ck_assert_str_eq(joined(file.argv, file.argc), "SET  *1\r\n$1\r\nxy");
    ck_assert_int_eq(command_file_next(&file, strlen(text)), COMMAND_FILE_END);
    ck_assert_uint_eq(file.at, strlen(text));
    file_close(&file);
}
END_TEST

static const char *const malformed[] = {"SET k v\r\n",     "*0\r\n",
                                        "*-1\r\n",         "*1\r\n:1\r\n",
                                        "*1\r\n$\r\n\r\n", "*1\r\n$1\r\nxy\r\n",
                                        "*1\n$1\nx\n",     "*1\r\n$99999999999999999999\r\n"};

START_TEST(other_bytes_are_malformed)
{
    struct command_file file = file_of(malformed[_i]);

    ck_assert_int_eq(command_file_next(&file, strlen(malformed[_i])), COMMAND_FILE_MALFORMED);
    file_close(&file);
}
END_TEST

static const char *const adapted[][2] = {{"XADD s MAXLEN = 1 LIMIT 5 1-0 LIMIT 7", "XADD s MAXLEN = 1 1-0 LIMIT 7"},
                                         {"xadd LIMIT NOMKSTREAM KEEPREF IDMP p 1 MINID 3 4-0 f v",
                                          "xadd LIMIT NOMKSTREAM KEEPREF IDMP p 1 MINID 3 IMPORTED 4-0 f v"},
                                         {"XADD s ACKED IDMPAUTO LIMIT MAXLEN = 2 LIMIT 9 4-0 f v",
                                          "XADD s ACKED IDMPAUTO LIMIT MAXLEN = 2 IMPORTED 4-0 f v"},
                                         {"XADD s IDMP p 1 * f v", "nothing"},
                                         {"XCFGSET s IDMP-MAXSIZE 5", "XCFGSET s IDMP-MAXSIZE 5"},
                                         {"XTRIM s MINID = 3-0 LIMIT 1000", "XTRIM s MINID = 3-0"},
                                         {"XTRIM s IDMP", "XTRIM s IDMP"},
                                         {"XDELEX s DELREF IDS 1 1-0", "XDELEX s DELREF IDS 1 1-0"},
                                         {"RESTORE-ASKING k 0 value", "RESTORE k 0 value"},
                                         {"PUBLISH channel message", "nothing"},
                                         {"REPLCONF GETACK *", "nothing"}};

START_TEST(commands_are_adapted)
{
    struct replay replay = {0};
    struct target_request write;
    struct iovec argv[16];
    unsigned argc = 0;
    char line[200], *rest = line;

    snprintf(line, sizeof line, "%s", adapted[_i][0]);
    while (rest != NULL) {
        argv[argc++] = request_arg(strsep(&rest, " "));
    }
    const char *result = replay_command(&replay, argv, argc, &write) ? joined(write.argv, write.argc) : "nothing";
    ck_assert_str_eq(result, adapted[_i][1]);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replay");
    TCase *tests = tcase_create("replay");

    suite_add_tcase(suite, tests);
    tcase_add_test(tests, a_command_is_read_when_its_last_byte_has_arrived);
    tcase_add_loop_test(tests, other_bytes_are_malformed, 0, sizeof malformed / sizeof malformed[0]);
    tcase_add_loop_test(tests, commands_are_adapted, 0, sizeof adapted / sizeof adapted[0]);
    return suite_run(suite);
}
