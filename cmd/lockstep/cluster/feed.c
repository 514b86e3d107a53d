/* `lockstep feed`: prints the changes of keys, and goes on after whatever fails. It reads them with XREAD, from any
 * node of each shard. A file keeps the positions up to which they were printed, or were handled by another program. */
#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "cmd/lockstep/cluster/feed_reader.h"
#include "cmd/lockstep/command.h"

#define TIMEOUT_MS_DEFAULT 5000
#define WAIT_MS 100u

static const char usage_text[] =
    "Usage: lockstep feed [OPTION]...\n"
    "Print every change of keys, in order and without gaps.\n"
    "\n"
    "The cluster must keep changes: lockstep cli CONFIG SET feed yes\n"
    "Search indexes and functions are no keys: create them in a copy yourself.\n"
    "\n"
    "In a sharded cluster it follows all shards, also new ones, on their redirect-port.\n"
    "Then each change names its shard, and the order holds within a shard and for each\n"
    "key. --from is refused there: use --position.\n"
    "\n"
    "Each region sees the changes of a merge prefix in its own order, and with its own\n"
    "revisions. Name one with --region, and the same one whenever you resume.\n"
    "\n" SEEDS_TEXT "  --prefix TEXT           only keys that begin with TEXT\n"
    "  --region NAME           of a merge prefix: the region whose changes are read\n"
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
    "     resume from the revision in the message. Also if the position is of another\n"
    "     cluster, or a shard was removed before all its changes were read: delete the\n"
    "     position file, and begin anew\n";

struct feed {
    struct feed_reader reader;
    char *prefix, *region, *from, *file, *command;
    bool json;
    char error[FEED_ERROR_MAX];
};

static volatile sig_atomic_t stopping;

static void stop_cb(int number)
{
    (void)number;
    stopping = 1;
}

/* --- Handing changes over ----------------------------------------------------------------------------------------- */

static bool write_text(FILE *out, const char *text, size_t len)
{
    return fwrite(text, 1, len, out) == len && fflush(out) == 0;
}

/* Pipes the changes to the user's command. SIGPIPE is ignored meanwhile, since the command may exit before it has read
 * everything. The command itself starts with the usual handling of SIGPIPE. */
static bool run_command(struct feed *f, const char *text, size_t len)
{
    const struct sigaction ignore = {.sa_handler = SIG_IGN};
    struct sigaction usual;
    FILE *out = popen(f->command, "w");
    if (out == NULL) {
        return FAIL(f->error, "can't run \"%.200s\": %s", f->command, strerror(errno));
    }
    (void)sigaction(SIGPIPE, &ignore, &usual);
    const bool written = write_text(out, text, len);
    const bool succeeded = pclose(out) == 0;
    (void)sigaction(SIGPIPE, &usual, NULL);
    if (!succeeded || !written) {
        (void)FAIL(f->error, "\"%.200s\" %s: the same changes come again at the next start", f->command,
                   succeeded ? "has not read all changes" : "failed");
    }
    return succeeded && written;
}

/* Delivers the changes to the user's command, or to standard output. Returns true on success. */
static bool hand_over(struct feed *f, const char *text, size_t len)
{
    if (f->command != NULL) {
        return run_command(f, text, len);
    }
    return write_text(stdout, text, len) || FAIL(f->error, "can't write: %s", strerror(errno));
}

static bool save(struct feed *f)
{
    return f->file == NULL || feed_positions_save(&f->reader.positions, f->file) ||
           FAIL(f->error, "can't write %.200s: %s", f->file, strerror(errno));
}

/* Prints the entries of a reply, up to a move that has to wait. Returns false if the reply is malformed. */
static bool entries_print(struct feed *f, FILE *out)
{
    struct feed_reader *reader = &f->reader;

    while (reader->n_entries > 0) {
        struct reply_cursor cursor = reader->entries;
        struct feed_entry entry;
        if (!feed_entry_read(&cursor, &entry)) {
            return false;
        }
        if (entry.kind == FEED_ENTRY_CHANGE) {
            feed_entry_print(out, &entry, reader->at[reader->shard].source.shard, f->json);
        }
        feed_reader_pass(reader, &entry, &cursor);
    }
    return true;
}

static bool take(struct feed *f)
{
    char *text = NULL;
    size_t text_len = 0;
    FILE *out = open_memstream(&text, &text_len);
    if (out == NULL) {
        return FAIL(f->error, "out of memory");
    }
    const bool ok = entries_print(f, out);
    const bool whole = fclose(out) == 0;
    if (!ok || !whole) {
        (void)FAIL(f->error, whole ? "the node sends something else than changes" : "out of memory");
    }
    const bool done = ok && whole && (text_len == 0 || hand_over(f, text, text_len)) && save(f);
    free(text);
    return done;
}

static int run(struct feed *f)
{
    struct feed_reader *reader = &f->reader;

    while (!stopping && !(reader->once && feed_reader_is_at_end(reader))) {
        const enum feed_outcome outcome = feed_reader_poll(reader, WAIT_MS);
        if (outcome == FEED_FAILED) {
            (void)FAIL(f->error, "%s", reader->error);
        }
        if (outcome == FEED_FAILED || (outcome == FEED_SOME && !take(f))) {
            const bool is_gone = reader->failure == FEED_FAILURE_GAP || reader->failure == FEED_FAILURE_FOREIGN;
            return stopping ? EXIT_OK : is_gone ? EXIT_PARTLY : EXIT_FAILED;
        }
    }
    return EXIT_OK;
}

/* --- The command -------------------------------------------------------------------------------------------------- */

static bool load(struct feed *f)
{
    feed_positions_init(&f->reader.positions, f->from);
    const enum feed_load outcome = f->file != NULL ? feed_positions_load(&f->reader.positions, f->file) : FEED_NO_FILE;
    if (outcome == FEED_UNREADABLE) {
        fprintf(stderr, "lockstep feed: can't read %s: %s\n", f->file, strerror(errno));
    } else if (outcome == FEED_MALFORMED) {
        fprintf(stderr, "lockstep feed: %s holds no position in the feed\n", f->file);
    }
    f->reader.has_begun = outcome == FEED_LOADED;
    return outcome == FEED_LOADED || outcome == FEED_NO_FILE;
}

static void warn_cb(const char *message)
{
    fprintf(stderr, "lockstep feed: %s\n", message);
}

static int follow(struct feed *f, const char *stream)
{
    f->reader.stream = stream;
    f->reader.region = f->region;
    f->reader.remedy = "Check --addr and --region. To begin anew, delete the position file, save the present position "
                       "with --once, and read the keys again";
    f->reader.warns = warn_cb;
    feed_reader_init(&f->reader);
    const int code = run(f);
    if (code != EXIT_OK) {
        fprintf(stderr, "lockstep feed: %s\n", f->error);
    }
    if (f->reader.failure == FEED_FAILURE_GAP && code == EXIT_PARTLY &&
        (f->reader.shards != NULL || f->reader.positions.at[0].slots < KEY_SLOTS)) {
        fputs("lockstep feed: with shards, delete the position file, save the present position with --once, and read "
              "the keys again\n",
              stderr);
    }
    feed_reader_fini(&f->reader);
    return code;
}

int command_feed(int argc, char **argv)
{
    static char none[] = "", now[] = FEED_NOW;
    static struct feed f;
    const struct option_rule rules[] = {{.name = "addr", .seeds = &f.reader.seeds},
                                        {.name = "prefix", .text = &f.prefix},
                                        {.name = "region", .text = &f.region},
                                        {.name = "from", .text = &f.from},
                                        {.name = "position", .text = &f.file},
                                        {.name = "json", .flag = &f.json},
                                        {.name = "exec", .text = &f.command},
                                        {.name = "once", .flag = &f.reader.once},
                                        {.name = "timeout-ms", .u32 = &f.reader.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = NULL}};
    const struct command_line line = {.usage = usage_text, .rules = rules};
    const struct sigaction stop = {.sa_handler = stop_cb};
    f.prefix = none;
    f.from = now;
    f.reader.timeout_ms = TIMEOUT_MS_DEFAULT;
    int code = options_read(&line, argc, argv);
    if (code != OPTIONS_OK) {
        return code;
    }
    if (f.from != now && !feed_is_position(f.from)) {
        fprintf(stderr, "lockstep feed: --from wants a revision, not \"%s\"\n", f.from);
        return EXIT_USAGE;
    }
    char *stream = malloc(sizeof FEED_STREAM + strlen(f.prefix));
    if (stream == NULL || !load(&f)) {
        free(stream);
        return EXIT_FAILED;
    }
    (void)stpcpy(stpcpy(stream, FEED_STREAM), f.prefix);
    (void)sigaction(SIGINT, &stop, NULL);
    (void)sigaction(SIGTERM, &stop, NULL);
    code = follow(&f, stream);
    free(stream);
    return code;
}
