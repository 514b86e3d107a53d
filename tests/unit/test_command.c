/* What follows from a command's row: its arguments and the keys that a call names. */
#include "store/command.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/store.h"
#include "tests/unit/bytes.h"
#include "tests/unit/suite.h"

#define TEXT_MAX 1024u

struct text {
    char at[TEXT_MAX];
    size_t len;
};

static void add(struct text *t, const char *what, struct store_substring word)
{
    if (word.len > 0) {
        int n = snprintf(t->at + t->len, TEXT_MAX - t->len, "%s%.*s", what, (int)word.len, word.text);
        t->len += (size_t)n;
        ck_assert_uint_lt(t->len, TEXT_MAX);
    }
}

static struct store_substring word(const char *text)
{
    return (struct store_substring){text, strlen(text)};
}

/* "name type", the token after =, the version after @, ? optional, * multiple, + with its token, #n keys, (n inside).
 */
static void describe(const struct store_argument *a, struct text *t)
{
    char number[32] = "";
    add(t, t->len > 0 ? ", " : "", a->name);
    add(t, " ", word(store_argument_type_names[a->type]));
    add(t, "=", a->type == ARGUMENT_PURE_TOKEN ? word("") : a->token);
    add(t, "@", a->since);
    add(t, "", word(a->optional ? "?" : ""));
    add(t, "", word(a->multiple ? "*" : ""));
    add(t, "", word(a->multiple_token ? "+" : ""));
    if (a->key_range >= 0) {
        (void)snprintf(number, sizeof number, "%d", a->key_range);
        add(t, "#", word(number));
    }
    if (a->inside > 0) {
        (void)snprintf(number, sizeof number, "%u", a->inside);
        add(t, "(", word(number));
    }
}

static const struct {
    const char *syntax, *arguments;
    unsigned outermost;
} syntaxes[] = {
    {NULL, "", 0},
    {"key", "key key#0", 1},
    {"key newkey:key", "key key#0, newkey key#1", 2},
    {"offset:integer value", "offset integer, value string", 2},
    {"[GET@6.2.0] [MATCH pattern:pattern]", "GET pure-token@6.2.0?, pattern pattern=MATCH?", 2},
    {"key...", "key key*#0", 1},
    {"[GET pattern@1.2.3...+]", "pattern string=GET@1.2.3?*+", 1},
    {"[condition<NX|XX>@2.6.12] key", "condition oneof@2.6.12?(2, NX pure-token, XX pure-token, key key#0", 2},
    {"pair(key value)...", "pair block*(2, key key#0, value string", 1},
    {"a<b(c d)|E f:double>", "a oneof(2, b block(2, c string, d string, f double=E", 1},
    {"[LIMIT limit(offset:integer count:integer)]", "limit block=LIMIT?(2, offset integer, count integer", 1},
};

START_TEST(syntax_is_read_as_described)
{
    const struct store_command command = {.arguments = syntaxes[_i].syntax};
    struct store_argument arguments[COMMAND_ARGUMENTS_MAX];
    struct text got = {.len = 0};
    unsigned outermost;
    const unsigned n = store_command_arguments(&command, arguments, &outermost);
    for (unsigned i = 0; i < n; i++) {
        describe(&arguments[i], &got);
    }
    ck_assert_str_eq(got.at, syntaxes[_i].arguments);
    ck_assert_uint_eq(outermost, syntaxes[_i].outermost);
}
END_TEST

START_TEST(every_row_has_a_syntax_that_can_be_read)
{
    struct store_argument arguments[COMMAND_ARGUMENTS_MAX];
    const struct store_command *command;
    for (unsigned i = 0; (command = store_command_at(i)) != NULL; i++) {
        unsigned outermost, keys = 0;
        const unsigned n = store_command_arguments(command, arguments, &outermost);
        ck_assert_msg(n >= outermost, "%s", command->name);
        for (unsigned k = 0; k < n; k++) {
            keys += arguments[k].type == ARGUMENT_KEY;
            ck_assert_msg(arguments[k].name.len > 0, "%s", command->name);
        }
        const bool is_guard = (command->flags & COMMAND_GUARD) != 0; /* its keys are those of the command behind, too */
        ck_assert_msg(is_guard || (keys > 0) == ((command->keys[0].use & ~KEY_NOT_KEY) != 0), "%s", command->name);
    }
}
END_TEST

static void note_key(void *ctx, struct iovec key, unsigned use)
{
    struct text *t = ctx;
    add(t, t->len > 0 ? " " : "", (struct store_substring){key.iov_base, key.iov_len});
    add(t, ":", word(store_key_use_names[__builtin_ctz(use)]));
}

static const struct {
    const char *command, *keys;
    bool all; /* it names all keys that it touches */
} calls[] = {
    {"get a", "a:RO", true},
    {"set a b ex 10", "a:OW", true},
    {"set a b ex 10 get", "a:RW", true},
    {"mset a 1 b 2", "a:OW b:OW", true},
    {"del a b c", "a:RM b:RM c:RM", true},
    {"rename a b", "a:RW b:OW", true},
    {"copy a b replace", "a:RO b:OW", true},
    {"object encoding a", "a:RO", true},
    {"idmp p 1 mset a 1 b 2", "a:OW b:OW", true},
    {"idmp p 1 ex 5 check nx w fence v 7 set a 1", "w:RO v:RO a:OW", true},
    {"check ifeq w 1", "w:RO", true},
    {"check ifeq w", "", true},
    {"idmp p 1 get a b", "", true},
    {"idmp p 1 sort a by w*", "a:RO", false},
    {"xread streams a b 1 2", "a:RO b:RO", true},
    {"xread count 1 streams a 1", "a:RO", true},
    {"xread count streams a 1", "", true},
    {"xread streams a b 1", "", true},
    {"object help", "", true},
    {"object encoding", "", true},
    {"get", "", true},
    {"object nosuch a", "", true},
    {"ping a", "", true},
    {"keys a", "", false},
    {"sort a", "a:RO", true},
    {"sort a by store store b", "a:RO b:OW", true},
    {"sort a get w_*", "a:RO", false},
    {"sort_ro a by w_*", "a:RO", false},
    {"flushall", "", false},
};

/* The row of the call. Its words go to `argv`, and have their bytes in `line`. */
static const struct store_command *read_call(const char *call, char line[64], struct iovec argv[16], unsigned *argc)
{
    *argc = 0;
    (void)snprintf(line, 64, "%s", call);
    for (char *at = strtok(line, " "); at != NULL; at = strtok(NULL, " ")) {
        argv[(*argc)++] = text(at);
    }
    return store_command_find(argv[0].iov_base, argv[0].iov_len);
}

START_TEST(calls_name_their_keys)
{
    char line[64];
    struct iovec argv[16] = {{NULL, 0}};
    unsigned argc;
    struct text got = {.at = ""};
    const struct store_command *command = read_call(calls[_i].command, line, argv, &argc);
    ck_assert(store_command_keys(command, argv, argc, note_key, &got) == calls[_i].all);
    ck_assert_str_eq(got.at, calls[_i].keys);
}
END_TEST

static const struct {
    const char *command, *name;
} measured[] = {
    {"get a", "get"},
    {"object encoding a", "object|encoding"},
    {"idmp p 1 set a b", "set"},
    {"check nx a idmp p 1 xgroup create a g $", "xgroup|create"},
    {"idmp p 1", "idmp"}, /* before a transaction */
    {"idmp p 1 nosuch a", "idmp"},
};

START_TEST(guards_are_measured_as_what_is_behind)
{
    char line[64];
    struct iovec argv[16];
    unsigned argc;
    const struct store_command *command = read_call(measured[_i].command, line, argv, &argc);
    ck_assert_str_eq(store_command_measured(command, argv, argc)->name, measured[_i].name);
}
END_TEST

/* So that it needs no log, although it could write. */
START_TEST(without_store_a_call_is_a_read)
{
    const struct store_command *sort = store_command_find("sort", 4);
    struct iovec argv[] = {text("sort"), text("a"), text("store"), text("b")};
    ck_assert_str_eq(store_command_as_read(sort, argv, 2)->name, "sort_ro");
    ck_assert_ptr_eq(store_command_as_read(sort, argv, 4), sort);
    for (unsigned i = 0; store_command_at(i) != NULL; i++) {
        const struct store_command *row = store_command_at(i);
        if (row->read_only != NULL) {
            const struct store_command *read = store_command_find(row->read_only, strlen(row->read_only));
            ck_assert_msg(read != NULL && (read->flags & COMMAND_WRITE) == 0, "%s", row->name);
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("command");
    TCase *tests = tcase_create("command");
    tcase_add_loop_test(tests, syntax_is_read_as_described, 0, sizeof syntaxes / sizeof syntaxes[0]);
    tcase_add_test(tests, without_store_a_call_is_a_read);
    tcase_add_test(tests, every_row_has_a_syntax_that_can_be_read);
    tcase_add_loop_test(tests, calls_name_their_keys, 0, sizeof calls / sizeof calls[0]);
    tcase_add_loop_test(tests, guards_are_measured_as_what_is_behind, 0, sizeof measured / sizeof measured[0]);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
