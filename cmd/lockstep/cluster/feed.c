/* `lockstep feed`: prints the changes of keys, and goes on after whatever fails. It reads them with XREAD, from any
 * node. A file keeps the place up to which they were printed, or were handled by another program. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/stall.h"
#include "cmd/lockstep/cluster/view/view.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"

#define TIMEOUT_MS_DEFAULT 5000
#define BLOCK_MS 1000u
#define RETRY_MS 200u
#define PATIENCE_MS 30000u
#define ANSWER_BYTES_MAX ((size_t)256 * 1024 * 1024)
#define POSITION_BYTES 48u
#define NAME "__feed__:"

static const char usage_text[] =
    "Usage: lockstep feed [OPTION]...\n"
    "Print every change of keys, in order and without gaps.\n"
    "\n"
    "The cluster must keep changes: lockstep cli CONFIG SET feed yes\n"
    "\n" SEEDS_TEXT "  --prefix TEXT           only keys that begin with TEXT\n"
    "  --from REVISION         changes after this revision (default: from now on)\n"
    "  --position FILE         keep the position in FILE. If the file exists, resume\n"
    "                          from there, whatever --from says\n"
    "  --json                  print each change as one JSON object on a line\n"
    "  --exec COMMAND          don't print changes, but run COMMAND for each batch of them,\n"
    "                          with the changes as its input. The position advances when it\n"
    "                          has succeeded\n"
    "  --once                  stop when there are no further changes\n"
    "  --timeout-ms T          timeout to connect and for each reply (default 5000)\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  stopped as asked: by a signal, or with --once\n" EXIT_TEXT
    "  3  the changes after this revision are gone from all nodes: read the keys, then\n"
    "     resume from the revision in the message\n";

struct feed {
    struct seeds seeds;
    char *prefix, *from, *file, *command;
    bool json, once;
    uint32_t timeout_ms;

    char *name; /* of the stream */
    char position[POSITION_BYTES];
    struct connection *connection;
    struct address address;
    uint64_t id; /* of the node */
    struct stall stall;
    unsigned node;                          /* how many nodes were tried since the last answer */
    unsigned n_nodes;                       /* of the cluster, when it was last looked at */
    uint64_t gone[NODE_STATUS_MEMBERS_MAX]; /* ids of nodes that lack the next change ... */
    unsigned n_gone;
    char gone_error[CONNECTION_ERROR_MAX + ADDRESS_TEXT_MAX]; /* what one of them said */
    bool compacted;   /* ... which is from where to go on. Otherwise they keep no changes at all */
    uint64_t lost_ms; /* when the last answer was lost; 0: a node answers */
    char error[CONNECTION_ERROR_MAX + ADDRESS_TEXT_MAX];
};

enum outcome { OUTCOME_SOME, OUTCOME_NONE, OUTCOME_GONE, OUTCOME_LOST, OUTCOME_FAILED };

static volatile sig_atomic_t stopping;

static void stop_cb(int number)
{
    (void)number;
    stopping = 1;
}

static void note_error(struct feed *f, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void note_error(struct feed *f, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(f->error, sizeof f->error, format, args);
    va_end(args);
}

/* --- The place -----------------------------------------------------------------------------------------------------
 */

static bool is_position(const char *text)
{
    const size_t digits = strspn(text, "0123456789");
    const char *rest = text + digits;
    return digits > 0 && strlen(text) < POSITION_BYTES &&
           (*rest == '\0' || (*rest == '-' && rest[1] != '\0' && rest[1 + strspn(rest + 1, "0123456789")] == '\0'));
}

static bool position_load(struct feed *f)
{
    FILE *file = f->file != NULL ? fopen(f->file, "r") : NULL;
    if (file == NULL) {
        if (f->file != NULL && errno != ENOENT) {
            fprintf(stderr, "lockstep feed: can't read %s: %s\n", f->file, strerror(errno));
            return false;
        }
        return true;
    }
    char text[POSITION_BYTES] = "";
    const bool some = fgets(text, sizeof text, file) != NULL;
    (void)fclose(file);
    text[strcspn(text, "\n")] = '\0';
    if (!some || !is_position(text)) {
        fprintf(stderr, "lockstep feed: %s holds no position in the feed\n", f->file);
        return false;
    }
    memcpy(f->position, text, sizeof text);
    return true;
}

/* The file always holds one place or the other, also after a crash. */
static bool position_save(struct feed *f)
{
    char path[PATH_MAX];
    if (f->file == NULL) {
        return true;
    }
    const int len = snprintf(path, sizeof path, "%s.new", f->file);
    FILE *file = len > 0 && (size_t)len < sizeof path ? fopen(path, "w") : NULL;
    bool ok =
        file != NULL && fprintf(file, "%s\n", f->position) > 0 && fflush(file) == 0 && fdatasync(fileno(file)) == 0;
    if (file != NULL) {
        ok = fclose(file) == 0 && ok;
    }
    ok = ok && rename(path, f->file) == 0;
    if (!ok) {
        note_error(f, "can't write %.200s: %s", f->file, strerror(errno));
    }
    return ok;
}

/* --- Printing ------------------------------------------------------------------------------------------------------
 */

/* The words of a command, which comes as clients send it. */
static json_t *command_json(const struct reply_item *bytes, bool *binary)
{
    struct reply_cursor cursor;
    struct reply_item item;
    json_t *words = json_array();
    reply_begin(&cursor, bytes->text, bytes->len);
    while (reply_read(&cursor, &item)) {
        if (!reply_is_aggregate(&item)) {
            (void)json_array_append_new(words, json_bytes(item.text, item.len, binary));
        }
    }
    return words;
}

static bool is_word(const struct reply_item *item, const char *word)
{
    return item->len == strlen(word) && memcmp(item->text, word, item->len) == 0;
}

static json_t *number_json(const struct reply_item *item)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%.*s", item->len < 24 ? (int)item->len : 23, item->text);
    return json_integer((json_int_t)strtoull(text, NULL, 10));
}

static void entry_print_json(FILE *out, const struct reply_item *id, struct reply_cursor *cursor, int64_t n)
{
    struct reply_item name, value;
    bool binary = false;
    json_t *o = json_object();
    (void)json_object_set_new(o, "id", json_stringn(id->text, id->len));
    for (; n > 1 && reply_read(cursor, &name) && reply_read(cursor, &value); n -= 2) {
        char key[32];
        (void)snprintf(key, sizeof key, "%.*s", name.len < 32 ? (int)name.len : 31, name.text);
        const bool number = is_word(&name, "at") || is_word(&name, "left") || is_word(&name, "db");
        (void)json_object_set_new(o, key,
                                  number                  ? number_json(&value)
                                  : is_word(&name, "cmd") ? command_json(&value, &binary)
                                                          : json_bytes(value.text, value.len, &binary));
    }
    if (binary) {
        (void)json_object_set_new(o, "binary", json_true());
    }
    (void)json_dumpf(o, out, JSON_COMPACT | JSON_ENSURE_ASCII);
    (void)fputc('\n', out);
    json_decref(o);
}

static void command_print(FILE *out, const struct reply_item *bytes)
{
    struct reply_cursor cursor;
    struct reply_item item;
    const char *between = "";
    reply_begin(&cursor, bytes->text, bytes->len);
    while (reply_read(&cursor, &item)) {
        if (!reply_is_aggregate(&item)) {
            fputs(between, out);
            reply_print_quoted(out, item.text, item.len);
            between = " ";
        }
    }
}

static void entry_print_text(FILE *out, const struct reply_item *id, struct reply_cursor *cursor, int64_t n)
{
    struct reply_item name, value;
    fprintf(out, "%.*s", (int)id->len, id->text);
    for (; n > 1 && reply_read(cursor, &name) && reply_read(cursor, &value); n -= 2) {
        if (is_word(&name, "op")) {
            fprintf(out, " %.*s", (int)value.len, value.text);
        } else if (is_word(&name, "cmd")) {
            fputs(" cmd=", out);
            command_print(out, &value);
        } else if (!is_word(&name, "left") || !is_word(&value, "0")) {
            fprintf(out, " %.*s=", (int)name.len, name.text);
            reply_print_quoted(out, value.text, value.len);
        }
    }
    (void)fputc('\n', out);
}

/* An entry that moves the place on, and tells of no change. */
static bool is_mark(struct reply_cursor cursor, int64_t n)
{
    struct reply_item name, value;
    return n > 1 && reply_read(&cursor, &name) && reply_read(&cursor, &value) && is_word(&name, "op") &&
           is_word(&value, "mark");
}

/* Prints the entries that follow the name of the stream. False: there are none. */
static bool entries_print(struct feed *f, FILE *out, struct reply_cursor *cursor)
{
    struct reply_item entries, entry, id, fields;
    if (!reply_read(cursor, &entries) || entries.type != '*') {
        return false;
    }
    for (int64_t i = 0; i < entries.integer; i++) {
        if (!reply_read(cursor, &entry) || !reply_read(cursor, &id) || id.len >= POSITION_BYTES ||
            !reply_read(cursor, &fields) || fields.type != '*') {
            return false;
        }
        memcpy(f->position, id.text, id.len);
        f->position[id.len] = '\0';
        if (is_mark(*cursor, fields.integer)) {
            (void)reply_pass(cursor, &fields);
            continue;
        }
        (f->json ? entry_print_json : entry_print_text)(out, &id, cursor, fields.integer);
    }
    return true;
}

static bool write_text(FILE *out, const char *text, size_t len)
{
    return fwrite(text, 1, len, out) == len && fflush(out) == 0;
}

/* The command may end before it has read everything. It begins with the usual SIGPIPE itself. */
static bool run_command(struct feed *f, const char *text, size_t len)
{
    const struct sigaction ignore = {.sa_handler = SIG_IGN};
    struct sigaction usual;
    FILE *out = popen(f->command, "w");
    if (out == NULL) {
        note_error(f, "can't run \"%.200s\": %s", f->command, strerror(errno));
        return false;
    }
    (void)sigaction(SIGPIPE, &ignore, &usual);
    const bool written = write_text(out, text, len);
    const bool succeeded = pclose(out) == 0;
    (void)sigaction(SIGPIPE, &usual, NULL);
    if (!succeeded || !written) {
        note_error(f, "\"%.200s\" %s: the same changes come again at the next start", f->command,
                   succeeded ? "has not read all changes" : "failed");
    }
    return succeeded && written;
}

/* True: the changes are where they belong. */
static bool hand_over(struct feed *f, const char *text, size_t len)
{
    if (f->command != NULL) {
        return run_command(f, text, len);
    }
    const bool written = write_text(stdout, text, len);
    if (!written) {
        note_error(f, "can't write: %s", strerror(errno));
    }
    return written;
}

static enum outcome take(struct feed *f, const char *data, size_t len)
{
    struct reply_cursor cursor;
    struct reply_item item = {0};
    char *text = NULL;
    size_t text_len = 0;
    FILE *out = open_memstream(&text, &text_len);
    if (out == NULL) {
        note_error(f, "out of memory");
        return OUTCOME_FAILED;
    }
    reply_begin(&cursor, data, len);
    for (unsigned i = 0; i < 3; i++) { /* the streams, the first of them, and its name */
        (void)reply_read(&cursor, &item);
    }
    const bool ok = entries_print(f, out, &cursor);
    const bool whole = fclose(out) == 0;
    if (!ok || !whole) {
        note_error(f, whole ? "the node sends something else than changes" : "out of memory");
    }
    const bool done = ok && whole && (text_len == 0 || hand_over(f, text, text_len)) && position_save(f);
    free(text);
    return done ? OUTCOME_SOME : OUTCOME_FAILED;
}

/* --- Nodes ---------------------------------------------------------------------------------------------------------
 */

static void disconnect(struct feed *f)
{
    connection_close(f->connection);
    f->connection = NULL;
}

static bool is_gone_at(const struct feed *f, uint64_t id)
{
    bool found = false;
    for (unsigned i = 0; i < f->n_gone && !found; i++) {
        found = f->gone[i] == id;
    }
    return found;
}

/* Followers first: they have less to do. But the leader has every change that a client was told of, so it knows where
 * the end is. Nodes that lack the next change are left out while there are others. */
static const struct cluster_node *choose(struct feed *f, const struct cluster_view *view)
{
    const struct cluster_node *best = f->once && view->leader != NULL ? view->leader : cluster_view_follower(view);
    const struct cluster_node *node = f->node == 0 ? best : NULL;
    for (unsigned i = 0; i < view->n && (node == NULL || is_gone_at(f, node->member.id)); i++) {
        node = &view->nodes[f->node++ % view->n];
    }
    f->node += f->node == 0;
    const bool stands_still = node != NULL && node->member.id == f->stall.node;
    return stands_still && view->leader != NULL && !is_gone_at(f, view->leader->member.id) ? view->leader : node;
}

static bool connect_next(struct feed *f)
{
    struct cluster_view view;
    char error[CONNECTION_ERROR_MAX];
    if (!cluster_view_get(&view, &f->seeds, f->timeout_ms, error)) {
        note_error(f, "%s", error);
        return false;
    }
    const struct cluster_node *node = choose(f, &view);
    f->id = node->member.id;
    f->n_nodes = view.n;
    f->address = node->member.address;
    (void)snprintf(error, sizeof error, "%s", node->error);
    if (f->once && view.leader == NULL) {
        (void)snprintf(error, sizeof error, "no leader is known, so it may lack the last changes");
    } else if (node->up) {
        f->connection = connection_open(&f->address, f->timeout_ms, true, error);
    }
    if (f->connection != NULL) {
        connection_limit(f->connection, f->timeout_ms + BLOCK_MS, ANSWER_BYTES_MAX);
    }
    note_error(f, "%s:%u: %s", f->address.host, f->address.port, error);
    cluster_view_free(&view);
    return f->connection != NULL;
}

static bool begins(const struct reply_item *error, const char *word)
{
    return error->len >= strlen(word) && memcmp(error->text, word, strlen(word)) == 0;
}

static enum outcome refused(struct feed *f, const struct reply_item *error)
{
    note_error(f, "%s:%u: %.*s", f->address.host, f->address.port, error->len < 250 ? (int)error->len : 250,
               error->text);
    if (begins(error, "COMPACTED ")) {
        f->compacted = true;
        memcpy(f->gone_error, f->error, sizeof f->gone_error);
        return OUTCOME_GONE;
    }
    if (begins(error, "ERR this node keeps no changes")) {
        if (!f->compacted) {
            memcpy(f->gone_error, f->error, sizeof f->gone_error);
        }
        return OUTCOME_GONE;
    }
    return begins(error, "LOADING ") || begins(error, "TRYAGAIN ") || begins(error, "CLUSTERDOWN ") ? OUTCOME_LOST
                                                                                                    : OUTCOME_FAILED;
}

static enum outcome ask(struct feed *f)
{
    char block[16];
    const char *argv[] = {"XREAD", "BLOCK", block, "STREAMS", f->name, f->position};
    struct reply_cursor cursor;
    struct reply_item item;
    const char *data;
    size_t len;
    /* The first answer to $ names a place. Until then changes would be lost with the node. */
    (void)snprintf(block, sizeof block, "%u", f->once || strcmp(f->position, "$") == 0 ? 1 : BLOCK_MS);
    if (!connection_send(f->connection, 6, argv, NULL) || !connection_read(f->connection, &data, &len)) {
        note_error(f, "%s:%u: %s", f->address.host, f->address.port, connection_error(f->connection));
        return OUTCOME_LOST;
    }
    reply_begin(&cursor, data, len);
    if (!reply_read(&cursor, &item)) {
        note_error(f, "%s:%u: not a reply", f->address.host, f->address.port);
        return OUTCOME_LOST;
    }
    if (reply_is_error(&item)) {
        return refused(f, &item);
    }
    return item.is_null ? OUTCOME_NONE : take(f, data, len);
}

/* --- The command -------------------------------------------------------------------------------------------------- */

/* No node has the next change. */
static int give_up(struct feed *f)
{
    memcpy(f->error, f->gone_error, sizeof f->error);
    return f->compacted ? EXIT_PARTLY : EXIT_FAILED;
}

/* This node lacks the next change. False: so do all others. */
static bool is_elsewhere(struct feed *f)
{
    disconnect(f);
    f->lost_ms = 0;
    if (!is_gone_at(f, f->id) && f->n_gone < NODE_STATUS_MEMBERS_MAX) {
        f->gone[f->n_gone++] = f->id;
    }
    return f->n_gone < f->n_nodes && f->n_gone < NODE_STATUS_MEMBERS_MAX;
}

/* False: no node answers that may have the next change, and somebody waits for the end. */
static bool lost(struct feed *f)
{
    const uint64_t now = now_ms();
    disconnect(f);
    if (f->lost_ms == 0) {
        f->lost_ms = now;
    } else if (f->node % 10 == 0) {
        fprintf(stderr, "lockstep feed: %s; trying again\n", f->error);
    }
    pause_ms(RETRY_MS);
    return (!f->once && f->n_gone == 0) || now - f->lost_ms < PATIENCE_MS;
}

/* A node has the next change, or says that there is none yet. */
static void answered(struct feed *f, bool has_changes)
{
    if (has_changes) {
        stall_end(&f->stall);
    } else if (!f->once && stall_check(&f->stall, f->id, &f->address)) {
        disconnect(f);
    }
    f->lost_ms = 0;
    f->node = 0;
    f->n_gone = 0;
    f->compacted = false;
}

static int run(struct feed *f)
{
    while (!stopping) {
        const enum outcome outcome = f->connection != NULL || connect_next(f) ? ask(f) : OUTCOME_LOST;
        switch (outcome) {
        case OUTCOME_SOME:
        case OUTCOME_NONE:
            answered(f, outcome == OUTCOME_SOME);
            if (f->once && outcome == OUTCOME_NONE) {
                return EXIT_OK;
            }
            break;
        case OUTCOME_GONE: /* another node may have it */
            if (!is_elsewhere(f)) {
                return give_up(f);
            }
            break;
        case OUTCOME_LOST:
            if (!lost(f)) {
                return f->n_gone > 0 ? give_up(f) : EXIT_FAILED;
            }
            break;
        case OUTCOME_FAILED:
            return stopping ? EXIT_OK : EXIT_FAILED;
        }
    }
    return EXIT_OK;
}

int command_feed(int argc, char **argv)
{
    static char none[] = "", now[] = "$";
    static struct feed f = {.prefix = none, .from = now, .timeout_ms = TIMEOUT_MS_DEFAULT};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &f.seeds},
                                        {.name = "prefix", .text = &f.prefix},
                                        {.name = "from", .text = &f.from},
                                        {.name = "position", .text = &f.file},
                                        {.name = "json", .flag = &f.json},
                                        {.name = "exec", .text = &f.command},
                                        {.name = "once", .flag = &f.once},
                                        {.name = "timeout-ms", .u32 = &f.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = NULL}};
    const struct command_line line = {.usage = usage_text, .rules = rules};
    const struct sigaction stop = {.sa_handler = stop_cb};
    int code = options_read(&line, argc, argv);
    if (code != OPTIONS_OK) {
        return code;
    }
    if (f.from != now && !is_position(f.from)) {
        fprintf(stderr, "lockstep feed: --from wants a revision, not \"%s\"\n", f.from);
        return EXIT_USAGE;
    }
    f.stall = (struct stall){.command = "feed", .seeds = &f.seeds, .timeout_ms = f.timeout_ms};
    memcpy(f.position, f.from, strlen(f.from) + 1);
    f.name = malloc(sizeof NAME + strlen(f.prefix));
    if (f.name == NULL || !position_load(&f)) {
        free(f.name);
        return EXIT_FAILED;
    }
    (void)stpcpy(stpcpy(f.name, NAME), f.prefix);
    (void)sigaction(SIGINT, &stop, NULL);
    (void)sigaction(SIGTERM, &stop, NULL);
    code = run(&f);
    if (code != EXIT_OK) {
        fprintf(stderr, "lockstep feed: %s\n", f.error);
    }
    disconnect(&f);
    free(f.name);
    return code;
}
