/* `lockstep cli`: sends commands and prints the replies. The commands come from the command line, from standard input,
 * or from the terminal with history and completion. */
#include <ctype.h>
#include <editline/readline.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cmd/files/saved_text.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/host/directory.h"
#include "cmd/lockstep/client/connection.h"
#include "cmd/lockstep/client/url.h"
#include "cmd/lockstep/client/split_args.h"
#include "cmd/lockstep/terminal.h"

#define CONNECT_TIMEOUT_MS 5000 /* covers connecting and the reply to HELLO */
#define HISTORY_ENTRIES_MAX 5000
#define NAMES_MAX 1024
#define PATH_BYTES_MAX 4096

static const char usage_text[] = "Usage: lockstep cli [OPTION]... [COMMAND [ARGUMENT]...]\n"
                                 "Send commands to a node and print the replies.\n"
                                 "\n"
                                 "Without COMMAND, reads commands from the terminal, with history and completion\n"
                                 "(Tab), or from standard input, one per line. `exit` ends.\n"
                                 "With shards, the node forwards commands on keys. INFO, SAVE and LOCKSTEP concern\n"
                                 "the node or its shard. On redirect-port, -MOVED is printed and not followed.\n"
                                 "\n"
                                 "  --addr HOST:PORT  the node (default 127.0.0.1:7379)\n"
                                 "  -h HOST, -p PORT  the same, as redis-cli takes it\n"
                                 "  -u URL            redis://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE], or rediss://\n"
                                 "                    for TLS\n"
                                 "  -n DATABASE       select this database (default 0)\n"
                                 "  -a PASSWORD       instead of $LOCKSTEP_PASSWORD, which is safer: other users of\n"
                                 "                    this machine can see command lines\n"
                                 "  --user NAME       instead of $LOCKSTEP_USER\n"
                                 "  --timeout-ms T    time to wait for each reply (default 0: for ever)\n"
                                 "  --resp 2|3        version of the Redis protocol (default 3)\n"
                                 "  --raw, --no-raw   print bare values, or values with their types (default: raw if\n"
                                 "                    the output is no terminal)\n"
                                 "  --help            show this help\n"
                                 "\n"
                                 "Spaces separate words. \"...\" may hold escapes as in C, '...' has none.\n"
                                 "The history is kept in ~/.lockstep_history, without lines that hold passwords\n"
                                 "(AUTH, HELLO). Set LOCKSTEP_HISTORY to the name of another file, or to an\n"
                                 "empty string to keep no history.\n"
                                 "\n"
                                 "Exit codes:\n"
                                 "  0  done\n"
                                 "  1  no connection, or no reply in time\n"
                                 "  2  wrong command line\n"
                                 "  3  a reply was an error\n";

struct cli {
    struct address address;
    uint32_t proto, timeout_ms, database;
    bool raw;
    FILE *out;                     /* for raw values */
    struct connection *connection; /* NULL while disconnected */
    bool transaction;              /* between MULTI and EXEC; shown in the prompt */
    bool error_seen;
};

/* --- the connection ---------------------------------------------------------------------------------------------- */

/* Sends HELLO to switch to RESP3. Returns false if the connection is lost. */
static bool cli_hello(struct cli *cli)
{
    const char *const words[] = {"HELLO", "3"};
    struct reply_item item;
    if (!connection_call(cli->connection, 2, words, &item)) {
        return false;
    }
    if (item.type == '-') {
        cli->proto = 2; /* a server that knows no RESP3 speaks RESP2 on the same connection */
    }
    return !reply_has_code(&item, "ERR max number of clients reached");
}

/* Selects the protocol and database on a new connection. Returns false and sets `error` on failure. */
static bool cli_prepare(struct cli *cli, char error[CONNECTION_ERROR_MAX])
{
    char digits[16];
    const char *const words[] = {"SELECT", digits};
    struct reply_item item = {0};
    snprintf(digits, sizeof digits, "%" PRIu32, cli->database);
    if ((cli->proto == 3 && !cli_hello(cli)) ||
        (cli->database != 0 && !connection_call(cli->connection, 2, words, &item))) {
        snprintf(error, CONNECTION_ERROR_MAX, "%s", connection_error(cli->connection));
        return false;
    }
    if (reply_is_error(&item)) {
        snprintf(error, CONNECTION_ERROR_MAX, "SELECT %s: %.*s", digits, item.len < 200 ? (int)item.len : 200,
                 item.text);
    }
    return !reply_is_error(&item);
}

static void cli_open(struct cli *cli, char error[CONNECTION_ERROR_MAX])
{
    cli->connection = connection_open(&cli->address, CONNECT_TIMEOUT_MS, true, error);
    if (cli->connection != NULL && !cli_prepare(cli, error)) {
        connection_close(cli->connection);
        cli->connection = NULL;
    }
}

static bool cli_connect(struct cli *cli)
{
    char error[CONNECTION_ERROR_MAX];
    const uint32_t proto = cli->proto;
    cli->transaction = false;
    cli_open(cli, error);
    if (cli->connection == NULL && cli->proto != proto) {
        /* A node at its client limit refuses HELLO, but accepts an administrative command in RESP2. */
        cli_open(cli, error);
    }
    if (cli->connection == NULL) {
        fprintf(stderr, "lockstep: %s:%u: %s\n", cli->address.host, cli->address.port, error);
        return false;
    }
    connection_limit(cli->connection, cli->timeout_ms, SIZE_MAX);
    return true;
}

static void cli_disconnect(struct cli *cli)
{
    connection_close(cli->connection);
    cli->connection = NULL;
    cli->transaction = false;
}

/* Follow MULTI and EXEC, for the prompt only. */
static void cli_note_transaction(struct cli *cli, const char *name, bool error)
{
    if (strcasecmp(name, "multi") == 0 && !error) {
        cli->transaction = true;
    } else if (strcasecmp(name, "exec") == 0 || strcasecmp(name, "discard") == 0 || strcasecmp(name, "reset") == 0) {
        cli->transaction = false;
    }
}

/* Reads and prints the reply. Push messages that come before it are printed too. */
static bool cli_answer(struct cli *cli, const char *name)
{
    struct reply_item item = {0};
    do {
        struct reply_cursor cursor;
        if (!connection_read(cli->connection, &cursor)) {
            return false;
        }
        const char *data = cursor.at;
        const size_t len = (size_t)(cursor.end - data);
        bool printed = reply_read(&cursor, &item) &&
                       (cli->raw ? reply_print_raw(cli->out, data, len) : reply_print(stdout, data, len));
        if (!printed) {
            fputs("(a reply that cannot be shown)\n", stdout);
        }
    } while (item.type == '>');
    cli->error_seen = cli->error_seen || reply_is_error(&item);
    cli_note_transaction(cli, name, reply_is_error(&item));
    return true;
}

/* Sends one command and prints its reply. A command whose reply is lost is not repeated: it may have been executed. */
static bool cli_execute(struct cli *cli, size_t n, const char *const *text, const size_t *lens)
{
    if (cli->connection == NULL && !cli_connect(cli)) {
        return false;
    }
    bool ok = connection_send(cli->connection, (int)n, text, lens) && cli_answer(cli, text[0]);
    fflush(stdout);
    fflush(cli->out);
    if (!ok) {
        bool quit = strcasecmp(text[0], "quit") == 0 || strcasecmp(text[0], "shutdown") == 0;
        if (!quit) {
            fprintf(stderr, "lockstep: %s; the command may have been executed\n", connection_error(cli->connection));
        }
        cli_disconnect(cli);
        return quit;
    }
    return true;
}

/* Runs the command on one line of input. Returns false if there is no connection. */
static bool cli_line(struct cli *cli, const char *line)
{
    struct split_args words;
    enum split_args_status status = split_args_parse(line, &words);
    if (status != SPLIT_ARGS_OK) {
        fputs(status == SPLIT_ARGS_UNBALANCED
                  ? "lockstep: a quote is not closed, or a character follows the closing one directly\n"
                  : "lockstep: too many words\n",
              stderr);
        cli->error_seen = true;
        return true;
    }
    const char *lookalike = words.n > 0 ? saved_text_lookalike(words.text[0], words.lens[0]) : NULL;
    if (lookalike != NULL) {
        fprintf(stderr, "lockstep: the command's name has %s\n", lookalike);
    }
    bool ok = words.n == 0 || cli_execute(cli, words.n, (const char *const *)words.text, words.lens);
    split_args_free(&words);
    return ok;
}

/* --- completion: the server's command names ---------------------------------------------------------------------- */

static struct {
    char *names[NAMES_MAX];
    size_t n;
} completion; /* global because the callbacks of readline take no context */

static void completion_add(const struct reply_item *item)
{
    char *name = completion.n < NAMES_MAX ? strndup(item->text, item->len) : NULL;
    if (name != NULL) {
        for (char *c = name; *c != '\0'; c++) {
            *c = isgraph((unsigned char)*c) ? (char)toupper((unsigned char)*c) : '?'; /* the line editor prints it */
        }
        completion.names[completion.n++] = name;
    }
}

/* Loads the names for completion. COMMAND replies with an array of arrays that begin with a name. If it fails, there is
 * no completion. */
static void completion_load(struct cli *cli)
{
    static const char *const words[] = {"COMMAND"};
    struct reply_cursor cursor;
    struct reply_item item;
    if (cli->connection == NULL) {
        return;
    }
    connection_limit(cli->connection, CONNECT_TIMEOUT_MS, CONNECTION_ANSWER_BYTES);
    if (!connection_ask(cli->connection, 1, words, &cursor)) {
        cli_disconnect(cli); /* a late reply would be mistaken for the next command's */
        return;
    }
    connection_limit(cli->connection, cli->timeout_ms, SIZE_MAX);
    if (!reply_read(&cursor, &item) || !reply_is_aggregate(&item)) {
        return;
    }
    for (int64_t left = item.integer; left > 0; left--) {
        struct reply_item name;
        if (!reply_read(&cursor, &item) || !reply_is_aggregate(&item) || item.integer < 1 ||
            !reply_read(&cursor, &name) || name.text == NULL) {
            return;
        }
        completion_add(&name);
        item.integer--;
        if (!reply_pass(&cursor, &item)) {
            return;
        }
    }
}

static char *completion_next(const char *text, int state)
{
    static size_t next;
    if (state == 0) {
        next = 0;
    }
    while (next < completion.n) {
        const char *name = completion.names[next++];
        if (strncasecmp(name, text, strlen(text)) == 0) {
            return strdup(name);
        }
    }
    return NULL;
}

static char **completion_attempt(const char *text, int start, int end)
{
    (void)end;
    rl_attempted_completion_over = 1; /* don't complete file names */
    return start == 0 ? rl_completion_matches(text, completion_next) : NULL;
}

static void completion_free(void)
{
    for (size_t i = 0; i < completion.n; i++) {
        free(completion.names[i]);
    }
    completion.n = 0;
}

/* --- modes ------------------------------------------------------------------------------------------------------- */

static const char *history_path(char path[PATH_BYTES_MAX])
{
    const char *named = getenv("LOCKSTEP_HISTORY");
    const char *home = getenv("HOME");
    if (named != NULL) {
        return named[0] == '\0' ? NULL : named;
    }
    if (home == NULL || snprintf(path, PATH_BYTES_MAX, "%s/.lockstep_history", home) >= PATH_BYTES_MAX) {
        return NULL;
    }
    return path;
}

static bool line_is_secret(const char *line)
{
    return strcasestr(line, "auth") != NULL || strncasecmp(line, "hello", 5) == 0;
}

static void prompt_format(const struct cli *cli, char *prompt, size_t size)
{
    if (cli->connection == NULL) {
        snprintf(prompt, size, "not connected> ");
    } else {
        snprintf(prompt, size, "%s:%u%s> ", cli->address.host, cli->address.port, cli->transaction ? "(TX)" : "");
    }
}

static bool line_ends(const char *line)
{
    const size_t len = strcspn(line, " \t\r\n");
    return line[len + strspn(line + len, " \t\r\n")] == '\0' && len == 4 &&
           (strncasecmp(line, "exit", len) == 0 || strncasecmp(line, "quit", len) == 0);
}

/* Selects a locale with more than ASCII, since the line editor drops the characters that its locale lacks. Returns
 * false if there is none. */
static bool choose_locale(void)
{
    const char *name = setlocale(LC_CTYPE, "");

    return (name != NULL && strcmp(name, "C") != 0) || setlocale(LC_CTYPE, "C.UTF-8") != NULL;
}

/* Reads a line like readline, but with only the terminal's own editing. */
static char *read_plain_line(const char *prompt)
{
    char *line = NULL;
    size_t capacity = 0;

    (void)fputs(prompt, stdout);
    (void)fflush(stdout);
    if (getline(&line, &capacity, stdin) < 0) {
        free(line);
        return NULL;
    }
    line[strcspn(line, "\n")] = '\0';
    return line;
}

static int cli_interactive(struct cli *cli)
{
    char path[PATH_BYTES_MAX];
    const bool can_edit = choose_locale();
    const char *file = can_edit ? history_path(path) : NULL;
    rl_readline_name = "lockstep";
    rl_outstream = terminal_unguarded();
    rl_attempted_completion_function = completion_attempt;
    using_history();
    stifle_history(HISTORY_ENTRIES_MAX);
    if (file != NULL) {
        read_history(file); /* fails if the file does not exist yet */
    }
    if (cli_connect(cli)) {
        completion_load(cli);
    }
    for (;;) {
        char prompt[ADDRESS_HOST_MAX + 32];
        prompt_format(cli, prompt, sizeof(prompt));
        char *line = can_edit ? readline(prompt) : read_plain_line(prompt);
        if (line == NULL) {
            putchar('\n');
            break;
        }
        const char *text = line + strspn(line, " \t");
        bool end = line_ends(text);
        if (text[0] != '\0' && !line_is_secret(text)) {
            add_history(text);
        }
        if (strcasecmp(text, "help") == 0 || strcmp(text, "?") == 0) {
            puts("Type a command and its arguments; Tab completes command names, the arrow keys recall earlier lines.\n"
                 "\"...\" takes escapes as in C. `exit` or Ctrl-D ends. See also lockstep cli --help.");
        } else if (!end) {
            cli_line(cli, text);
        }
        free(line);
        if (end) {
            break;
        }
    }
    if (file != NULL) {
        write_history(file);
    }
    completion_free();
    return EXIT_OK;
}

/* Checks the first line of the input. With CR as the line end, all commands would become arguments of the first. */
static const char *input_problem(const char *line, size_t len)
{
    const size_t first_len = strcspn(line, "\r");

    if (saved_text_is_utf16(line, len)) {
        return "the input is in UTF-16: save it as UTF-8";
    }
    if (line[len - 1] == '\n' || line[first_len + strspn(line + first_len, "\r \t")] == '\0') {
        return NULL;
    }
    const bool may_be_quoted = strcspn(line, "\"'") < first_len && line[len - 1] != '\r';
    return may_be_quoted ? NULL : "the lines of the input end with CR: save it with LF or CRLF";
}

static int cli_stdin(struct cli *cli)
{
    char *line = NULL;
    size_t capacity = 0;
    bool connected = true;
    ssize_t len = getline(&line, &capacity, stdin);
    const char *problem = len > 0 ? input_problem(line, (size_t)len) : NULL;
    if (problem != NULL) {
        fprintf(stderr, "lockstep: %s\n", problem);
        free(line);
        return EXIT_FAILED;
    }
    while (len > 0 && !line_ends(line + strspn(line, " \t"))) {
        connected = cli_line(cli, line + saved_text_mark_bytes(line, (size_t)len));
        len = connected ? getline(&line, &capacity, stdin) : -1;
    }
    free(line);
    return !connected ? EXIT_FAILED : cli->error_seen ? EXIT_PARTLY : EXIT_OK;
}

static int cli_one(struct cli *cli, int argc, char **argv)
{
    size_t *lens = calloc((size_t)argc, sizeof(*lens));
    if (lens == NULL) {
        return EXIT_FAILED;
    }
    for (int i = 0; i < argc; i++) {
        lens[i] = strlen(argv[i]);
    }
    bool ok = cli_execute(cli, (size_t)argc, (const char *const *)argv, lens);
    free(lens);
    return !ok ? EXIT_FAILED : cli->error_seen ? EXIT_PARTLY : EXIT_OK;
}

/* `ctx` is the name of the variable that connections read. */
static bool take_variable(void *ctx, char *text)
{
    if (setenv(ctx, text, 1) != 0) {
        fputs("lockstep: not enough memory\n", stderr);
        return false;
    }
    return true;
}

/* As in redis-cli, -p without -h names a port of this machine. An operator of hosts may have meant one of those. */
static void advise_host(const struct address *address)
{
    char hosts[ADDRESS_TEXT_MAX];

    if (strcmp(address->host, "127.0.0.1") == 0 && directory_addresses(hosts, sizeof hosts, false) &&
        hosts[0] != '\0') {
        fprintf(stderr, "-p alone means this machine. For a host in %s, add -h HOST\n", directory_path("", "").text);
    }
}

int command_cli(int argc, char **argv)
{
    struct cli cli = {.address = {.host = "127.0.0.1", .port = ADDRESS_PORT_DEFAULT}, .proto = 3};
    bool no_raw = false;
    char *host = NULL, *url = NULL;
    uint32_t port = 0;
    const struct option_rule rules[] = {
        {.name = "addr", .address = &cli.address},
        {.name = "host", .letter = 'h', .text = &host, .names_node = true},
        {.name = "port", .letter = 'p', .u32 = &port, .min = 1, .max = 65535, .names_node = true},
        {.name = "url", .letter = 'u', .text = &url, .names_node = true},
        {.name = "database", .letter = 'n', .u32 = &cli.database, .max = INT32_MAX},
        {.name = "pass", .letter = 'a', .take = take_variable, .ctx = CONNECTION_PASSWORD_VARIABLE},
        {.name = "user", .take = take_variable, .ctx = CONNECTION_USER_VARIABLE},
        {.name = "timeout-ms", .u32 = &cli.timeout_ms, .max = 86400000},
        {.name = "resp", .u32 = &cli.proto, .min = 2, .max = 3},
        {.name = "raw", .flag = &cli.raw},
        {.name = "no-raw", .flag = &no_raw},
        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "COMMAND", .operands_max = INT_MAX, .in_order = true};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    if (url != NULL && !url_take(url, &cli.address, &cli.database)) {
        return EXIT_USAGE;
    }
    if (host != NULL && snprintf(cli.address.host, sizeof cli.address.host, "%s", host) >= ADDRESS_HOST_MAX) {
        fputs("lockstep: -h: the name is too long\n", stderr);
        return EXIT_USAGE;
    }
    cli.address.port = port != 0 ? port : cli.address.port;
    if (url != NULL || host != NULL || port != 0) {
        char address[ADDRESS_TEXT_MAX];
        address_format(address, &cli.address);
        directory_log_in(address);
    }
    const bool terminal = isatty(STDOUT_FILENO) == 1;
    cli.raw = cli.raw || (!no_raw && !terminal);
    cli.out = terminal ? stdout : terminal_unguarded(); /* a file gets every byte as it is */
    signal(SIGPIPE, SIG_IGN);
    const bool watched = optind == argc && isatty(STDIN_FILENO) == 1;
    int result;
    if (optind < argc) {
        result = cli_one(&cli, argc - optind, argv + optind);
    } else if (!watched) {
        result = cli_stdin(&cli);
    } else {
        result = cli_interactive(&cli);
    }
    if (result == EXIT_FAILED && port != 0 && host == NULL && url == NULL) {
        advise_host(&cli.address);
    }
    connection_close(cli.connection);
    return result;
}
