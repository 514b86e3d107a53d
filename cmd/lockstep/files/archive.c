/* `lockstep archive`: takes a base backup, and then copies every committed log entry, so that any later revision can be
 * restored.
 *
 * When it is started again, it continues after the last entry in the archive, or after the newest base backup. It
 * copies entries from any node, since committed entries are the same everywhere. If all nodes have dropped the next
 * entry, it takes a new base backup and says so. Then the revisions in between can't be restored.
 *
 * The archive's history is that of its newest base backup. One without a history id is adopted by a new base backup, as
 * soon as the cluster has an id.
 *
 * An archive of one shard must not pass for one of all keys. The entries show a shard that is added while they are
 * copied, and the nodes tell of an earlier one whenever they are connected to. So no answer is needed at the end. */
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cmd/files/archive_file.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/cluster/stall.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/continuity/continuity.h"
#include "cmd/lockstep/format.h"
#include "cmd/files/content.h"
#include "cmd/files/entries.h"
#include "cmd/lockstep/files/fetch.h"
#include "consensus/entries/log_piece.h"
#include "consensus/members/configuration.h"
#include "consensus/replica.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/parts.h"
#include "store/slots.h"

#define TIMEOUT_MS_DEFAULT 5000
#define PIECE_BYTES "1048576"
#define ANSWER_BYTES_MAX ((size_t)80 * 1024 * 1024) /* a piece may hold one entry of the largest size */
#define POLL_MS 100u
#define RETRY_MS 500u
#define ONCE_PATIENCE_S 30

static const char usage_text[] =
    "Usage: lockstep archive DIR [OPTION]...\n"
    "Record all changes of a running cluster, to restore any moment later.\n"
    "\n"
    "Takes a base backup, then copies every committed log entry to DIR, until SIGINT\n"
    "or SIGTERM. Started again, it continues where it ended. `lockstep restore DIR`\n"
    "makes a new cluster from the archive.\n"
    "\n"
    "An archive is of one group of one shard. lockstep autobackup covers all of them,\n"
    "and restores them to one instant.\n"
    "\n" SEEDS_TEXT "  --group NAME            in a cluster with regions: record the keys of this group\n"
    "  --one-shard             in a sharded cluster: record the shard of --addr\n"
    "  --once                  stop when everything that is committed now is archived\n"
    "  --base                  take a new base backup first, so that a restore is faster\n" CONTINUITY_ADOPT_TEXT
    "  --sync-ms T             what was archived is on disk after T ms (default 1000)\n"
    "  --timeout-ms T          timeout to connect and for each reply (default 5000)\n"
    "  --json                  print one JSON object at the end, and otherwise only errors\n"
    "  --quiet                 print only errors\n"
    "  --help                  show this help\n"
    "\n"
    "If the command was stopped for so long that all nodes have dropped entries that it\n"
    "still needs, it takes a new base backup. The time in between can't be restored. To\n"
    "save space, delete the oldest base backups, and the entries-* files before them.\n"
    "\n"
    "Exit codes:\n"
    "  0  stopped as asked; with --once: everything is archived\n" EXIT_TEXT;

struct archive {
    const char *dir;
    char *group; /* "": the only one */
    struct seeds seeds;
    uint32_t timeout_ms, sync_ms;
    bool once, base, quiet, json, one_shard;

    struct env *env; /* the archive directory, which it keeps locked */
    uint8_t cluster[16];
    bool cluster_known;
    struct continuity history;
    bool is_adopted;     /* and that was said */
    bool is_foreign;     /* the leader has another history */
    bool lacks_id;       /* the connected node has a history id, and the archive has none yet */
    uint64_t next, term; /* the next entry to archive, and the term of the one before */
    uint64_t goal;       /* with --once: stop when this entry is archived */
    bool is_sharded;     /* a node or an entry has said so, and no later entry has ended that */
    struct archive_writer *writer;
    bool unsynced;
    uint64_t unsynced_us; /* when the oldest unsynced entry was written */
    struct connection *connection;
    struct address address;
    uint64_t id; /* of the node at `address` */
    struct stall stall;
    unsigned node;    /* number of the next node to try; 0: the most suitable */
    unsigned n_nodes; /* nodes of the cluster when it was last looked at */
    uint64_t lost_us; /* when the last answer was lost; 0: a node answers */
    unsigned gone;    /* how many nodes in a row had dropped the next entry */
    char error[ENTRIES_ERROR_MAX];
};

enum pulled { PULLED_SOME, PULLED_NONE, PULLED_GONE, PULLED_LOST, PULLED_FAILED };

static volatile sig_atomic_t stopping;

static void stop_cb(int number)
{
    (void)number;
    stopping = 1;
}

static bool fail(struct archive *a, const char *format, ...) __attribute__((format(printf, 2, 3)));
static bool fail(struct archive *a, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(a->error, sizeof a->error, format, args);
    va_end(args);
    return false;
}

/* --- Where it ended ---------------------------------------------------------------------------------------------- */

struct found {
    uint64_t base_index, base_term, first;
    bool part;
    uint64_t part_index, part_term;
};

static void found_cb(void *ctx, const char *name, uint64_t size)
{
    struct found *f = ctx;
    uint64_t index, term;
    char stem[SNAPSHOT_NAME_BYTES];
    const size_t len = strlen(name);
    (void)size;
    if (snapshot_name_parse(name, &index, &term) && index > f->base_index) {
        f->base_index = index;
        f->base_term = term;
    }
    if (archive_name_parse(name, &index) && index > f->first) {
        f->first = index;
    }
    if (len > 5 && len < sizeof stem && strcmp(name + len - 5, ".part") == 0) {
        snprintf(stem, sizeof stem, "%.*s", (int)len - 5, name);
        f->part = f->part || snapshot_name_parse(stem, &f->part_index, &f->part_term);
    }
}

static bool cluster_is(struct archive *a, const uint8_t cluster[16], const char *what)
{
    if (a->cluster_known && memcmp(a->cluster, cluster, sizeof a->cluster) != 0) {
        return fail(a, "%s is of another cluster than the rest of %s: one directory for each cluster", what, a->dir);
    }
    memcpy(a->cluster, cluster, sizeof a->cluster);
    a->cluster_known = true;
    return true;
}

/* Continues the last file, or begins behind it if it is sealed. */
static bool resume_file(struct archive *a, uint64_t first)
{
    char error[ARCHIVE_ERROR_MAX], path[PATH_MAX], name[ARCHIVE_NAME_BYTES];
    archive_name_format(name, first);
    snprintf(path, sizeof path, "%s/%s", a->dir, name);
    struct archive_reader *reader = archive_reader_open(path, error);
    if (reader == NULL) {
        return fail(a, "%s", error);
    }
    const bool ours = cluster_is(a, archive_reader_head(reader)->cluster, path);
    memcpy(a->history.end.uuid, a->cluster, sizeof a->cluster);
    for (struct wal_entry entry; a->history.id == 0 && archive_reader_next(reader, &entry) == ARCHIVE_MORE;) {
        log_end_advance(&a->history.end, &entry);
    }
    archive_reader_close(reader);
    if (!ours) {
        return false;
    }
    a->writer = archive_writer_resume(a->dir, first, &a->next, &a->term, error);
    return a->writer != NULL || error[0] == '\0' || fail(a, "%s", error);
}

/* Reads the header of the newest base backup. */
static bool note_base(struct archive *a, const char *name)
{
    struct content base;
    const bool good = content_read(&base, a->env, name, CONTENT_HEADERS, NULL);
    const bool ours = good ? cluster_is(a, base.meta.cluster, name) : fail(a, "%s", base.error);
    a->history.id = content_history(&base).id;
    a->history.end = log_end_of_snapshot(&base.meta);
    content_fini(&base);
    return ours;
}

static bool find_end(struct archive *a, struct found *found)
{
    char name[SNAPSHOT_NAME_BYTES];
    *found = (struct found){0};
    if (a->env->ops->list(a->env, found_cb, found) != ENV_OK) {
        return fail(a, "can't list %s", a->dir);
    }
    if (found->base_index != 0) {
        snapshot_name_format(name, found->base_index, found->base_term, "");
        if (!note_base(a, name)) {
            return false;
        }
        a->next = found->base_index + 1;
        a->term = found->base_term;
    }
    return found->first == 0 || resume_file(a, found->first);
}

/* Nothing is copied from a node before this holds. */
static enum continuity_verdict check_history(struct archive *a, const struct address *node)
{
    if (!a->cluster_known) {
        return CONTINUITY_SAME;
    }
    const enum continuity_verdict verdict = continuity_ask(&a->history, node, a->group, a->timeout_ms);
    if (!continuity_holds(verdict)) {
        (void)fail(a, "%s:%u: %s", node->host, node->port, a->history.message);
    } else if (verdict == CONTINUITY_ADOPTED && !a->is_adopted) {
        fprintf(stderr, "lockstep archive: %s\n", a->history.message);
        a->is_adopted = true;
    }
    return verdict;
}

/* --- Shards ------------------------------------------------------------------------------------------------------ */

/* False: the cluster is sharded, and the operator may think that all keys are recorded. */
static bool covers_enough(struct archive *a)
{
    return a->one_shard || !a->is_sharded ||
           fail(a, "the cluster is sharded, and this archive gets only the keys of one shard. Run one archive for each "
                   "shard, with --one-shard; or use lockstep autobackup");
}

/* The same by the word of the first of these nodes that answers, if any does. */
static bool covers_enough_at(struct archive *a, const struct seeds *seeds)
{
    struct node_status status;
    char error[CONNECTION_ERROR_MAX];
    unsigned at;
    if (!a->one_shard && node_status_first(seeds, a->timeout_ms, &status, &at, error)) {
        a->is_sharded = status.shard[0] != '\0';
    }
    return covers_enough(a);
}

/* An entry of a newer version is archived unread. False: out of memory. */
static bool shards_note(struct archive *a, const struct wal_entry *entry)
{
    struct store_entry_reader reader;
    if (entry->type != WAL_COMMAND || store_entry_check(entry->data, entry->len) != STORE_OK ||
        store_entry_is_part(entry->data)) {
        return true;
    }
    store_entry_reader_init(&reader, entry->data, entry->len);
    while (store_entry_next(&reader)) {
        const struct store_request *r = &reader.request;
        if (r->command != NULL && strcmp(r->command->name, STORE_SLOTS_COMMAND) == 0) {
            a->is_sharded = !arg_is(r->argv[1], "only");
        }
    }
    const bool ok = !reader.no_memory || fail(a, "out of memory");
    store_entry_reader_fini(&reader);
    return ok;
}

/* --- Base backups ------------------------------------------------------------------------------------------------ */

/* Takes a base backup. With `jump` the archive continues behind it, even if that leaves a gap. `found` says whether a
 * part of a backup is there already. */
static bool take_base(struct archive *a, const struct found *found, bool jump)
{
    struct fetch fetch = {.group = a->group, .timeout_ms = a->timeout_ms, .quiet = a->quiet};
    char name[SNAPSHOT_NAME_BYTES];
    struct content head;
    const bool partly =
        found != NULL && found->part && fetch_find(&fetch, &a->seeds, found->part_index, found->part_term);
    if (!partly && !fetch_take(&fetch, &a->seeds, false)) {
        return fail(a, "%s", fetch.error);
    }
    if (!covers_enough_at(a, &(struct seeds){{fetch.address}, 1}) ||
        !continuity_holds(check_history(a, &fetch.address))) {
        return false;
    }
    snprintf(name, sizeof name, "snapshot-%016" PRIx64 "-%016" PRIx64, fetch.index, fetch.term);
    const bool there = content_read(&head, a->env, name, CONTENT_HEADERS, NULL);
    content_fini(&head);
    if (!there && !fetch_run(&fetch, a->env)) {
        return fail(a, "%s", fetch.error);
    }
    if (!note_base(a, name)) {
        return false;
    }
    if (jump && fetch.index + 1 > a->next) {
        a->next = fetch.index + 1;
        a->term = fetch.term;
    }
    if (!a->quiet) {
        printf("base backup up to entry %" PRIu64 ", %" PRIu64 " bytes, from %s:%u\n", fetch.index, fetch.bytes,
               fetch.address.host, fetch.address.port);
        (void)fflush(stdout);
    }
    return true;
}

/* --- Entries ----------------------------------------------------------------------------------------------------- */

static void disconnect(struct archive *a)
{
    connection_close(a->connection);
    a->connection = NULL;
}

/* A leader that was deposed, or has just been elected, may not know of all commits. False: `error` says why. */
static bool goal_find(struct archive *a, const struct cluster_view *view, char error[CONNECTION_ERROR_MAX])
{
    struct node_status leader;

    (void)snprintf(error, CONNECTION_ERROR_MAX, "no leader is known");
    if (view->leader != NULL &&
        node_status_confirm(&view->leader->member.address, a->group, a->timeout_ms, &leader, error) &&
        node_status_choose(&leader, a->group)) {
        a->goal = leader.commit;
        a->is_sharded = a->is_sharded || leader.shard[0] != '\0';
    }
    return a->goal != 0;
}

/* The connection is opened first: it breaks if the node is replaced after the check. */
static bool connect_to(struct archive *a, bool leads)
{
    char error[CONNECTION_ERROR_MAX];
    a->connection = connection_open(&a->address, a->timeout_ms, true, error);
    if (a->connection == NULL) {
        return fail(a, "%s:%u: %s", a->address.host, a->address.port, error);
    }
    connection_limit(a->connection, a->timeout_ms, ANSWER_BYTES_MAX);
    const enum continuity_verdict verdict = check_history(a, &a->address);
    a->is_foreign = leads && (verdict == CONTINUITY_FORKED || verdict == CONTINUITY_FOREIGN);
    a->lacks_id = verdict == CONTINUITY_ADOPTED && a->history.live.id != 0;
    return continuity_holds(verdict);
}

/* Connects to the next suitable node, followers first. */
static bool connect_next(struct archive *a)
{
    struct cluster_view view;
    char error[CONNECTION_ERROR_MAX];
    if (!cluster_view_get_for(&view, &a->seeds, a->group, a->timeout_ms, error)) {
        a->node++;
        return fail(a, "%s", error);
    }
    if (!cluster_view_choose(&view, a->group, error)) {
        cluster_view_free(&view);
        a->node++;
        return fail(a, "%s", error);
    }
    const struct cluster_node *node = a->node == 0 ? cluster_view_follower(&view) : NULL;
    node = node != NULL ? node : &view.nodes[a->node % view.n];
    node = node->member.id == a->stall.node && view.leader != NULL ? view.leader : node;
    a->node++;
    a->n_nodes = view.n;
    a->is_sharded = a->is_sharded || cluster_view_shard(&view) != NULL;
    if (a->once && a->goal == 0 && !goal_find(a, &view, error)) {
        cluster_view_free(&view);
        return fail(a, "can't tell which writes were acknowledged: %s", error);
    }
    a->address = node->member.address;
    a->id = node->member.id;
    const bool ok = node->up ? connect_to(a, node == view.leader)
                             : fail(a, "%s:%u: %s", a->address.host, a->address.port, node->error);
    cluster_view_free(&view);
    return ok;
}

static bool writer_ready(struct archive *a)
{
    char error[ARCHIVE_ERROR_MAX];
    if (a->writer != NULL && archive_writer_bytes(a->writer) >= ARCHIVE_FILE_BYTES) {
        const bool ok = archive_writer_close(a->writer, true, error);
        a->writer = NULL;
        a->unsynced = false;
        if (!ok) {
            return fail(a, "%s", error);
        }
    }
    if (a->writer == NULL) {
        struct archive_head head = {.first_index = a->next, .prev_term = a->term};
        memcpy(head.cluster, a->cluster, sizeof head.cluster);
        a->writer = archive_writer_create(a->dir, &head, error);
    }
    return a->writer != NULL || fail(a, "%s", error);
}

static bool names_history(const struct wal_entry *entry)
{
    struct configuration_settings settings;
    return entry->type == WAL_CHANGE &&
           configuration_check(entry->data, entry->len, REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, &settings) &&
           settings.history.id != 0;
}

static enum pulled piece_keep(struct archive *a, struct log_piece *piece)
{
    struct wal_entry entry;
    char error[ARCHIVE_ERROR_MAX];
    const bool some = piece->left > 0;
    while (log_piece_next(piece, &entry)) {
        if (!shards_note(a, &entry) || !writer_ready(a)) {
            return PULLED_FAILED;
        }
        if (!archive_writer_add(a->writer, &entry, error)) {
            (void)fail(a, "%s", error);
            return PULLED_FAILED;
        }
        a->next = entry.index + 1;
        a->term = entry.term;
        if (a->history.id == 0) {
            log_end_advance(&a->history.end, &entry);
            a->lacks_id = a->lacks_id || names_history(&entry);
        }
        if (!a->unsynced) {
            a->unsynced = true;
            a->unsynced_us = a->env->ops->now_us(a->env);
        }
    }
    if (a->next > piece->last && !covers_enough(a)) { /* until then, the shards may be a thing of the past */
        return PULLED_FAILED;
    }
    return some ? PULLED_SOME : PULLED_NONE;
}

static enum pulled pull(struct archive *a)
{
    char index[24];
    const char *argv[7] = {"LOCKSTEP", "LOG", "READ", index, PIECE_BYTES};
    struct reply_item item;
    struct log_piece piece;
    snprintf(index, sizeof index, "%" PRIu64, a->next);
    if (!connection_call(a->connection, group_words(argv, 5, a->group), argv, &item)) {
        (void)fail(a, "%s:%u: %s", a->address.host, a->address.port, connection_error(a->connection));
        return PULLED_LOST;
    }
    if (item.type == '-') {
        (void)fail(a, "%s:%u: %.*s", a->address.host, a->address.port, item.len < 300 ? (int)item.len : 300, item.text);
        return strncmp(item.text, "LOGGONE", 7) == 0 ? PULLED_GONE : PULLED_LOST;
    }
    if (item.type != '$' || !log_piece_open(&piece, item.text, item.len)) {
        (void)fail(a, "%s:%u: what it sends is damaged", a->address.host, a->address.port);
        return PULLED_LOST;
    }
    return piece_keep(a, &piece);
}

static bool sync_now(struct archive *a)
{
    char error[ARCHIVE_ERROR_MAX];
    const bool ok = !a->unsynced || archive_writer_sync(a->writer, error) || fail(a, "%s", error);
    a->unsynced = false;
    return ok;
}

/* All nodes have dropped the next entry: takes a new base backup and continues behind it. */
static bool bridge_gap(struct archive *a)
{
    char error[ARCHIVE_ERROR_MAX];
    const uint64_t due = a->next;
    if (a->writer != NULL) {
        const bool ok = archive_writer_close(a->writer, true, error);
        a->writer = NULL;
        a->unsynced = false;
        if (!ok) {
            return fail(a, "%s", error);
        }
    }
    if (!take_base(a, NULL, true)) {
        return false;
    }
    if (a->next > due) {
        fprintf(stderr,
                "lockstep archive: entries %" PRIu64 " to %" PRIu64
                " are gone from all nodes: revisions between the end "
                "of the archive and the new base backup can't be restored. Archive without interruption, or let the "
                "nodes keep more of the log\n",
                due, a->next - 1);
    }
    return true;
}

/* With --once somebody waits for the end, so it gives up when no node has answered for a while. */
static bool lost_for_good(struct archive *a)
{
    const uint64_t now_us = a->env->ops->now_us(a->env);
    a->lost_us = a->lost_us != 0 ? a->lost_us : now_us;
    return now_us - a->lost_us > ONCE_PATIENCE_S * UINT64_C(1000000);
}

/* A failure is no reason to stop: the next connection tries again. */
static void adopt(struct archive *a)
{
    a->lacks_id = false;
    if (!take_base(a, NULL, false)) {
        fprintf(stderr, "lockstep archive: warning: the archive still has no history id: %s\n", a->error);
    }
}

/* Pulls entries once, and handles whatever went wrong. False: a->error says why the archive can't go on. */
static bool round_run(struct archive *a)
{
    enum pulled pulled = PULLED_LOST;
    if (a->connection != NULL || connect_next(a)) {
        pulled = pull(a);
    }
    if (a->is_foreign) {
        return false;
    }
    if (a->lacks_id && a->history.id == 0 && (pulled == PULLED_SOME || pulled == PULLED_NONE)) {
        adopt(a);
    }
    switch (pulled) {
    case PULLED_SOME:
        stall_end(&a->stall);
        a->lost_us = 0;
        a->node = 0;
        a->gone = 0;
        break;
    case PULLED_NONE:
        a->lost_us = 0;
        if (!sync_now(a)) {
            return false;
        }
        if (stall_check(&a->stall, a->id, &a->address)) {
            disconnect(a);
        }
        pause_ms(POLL_MS);
        break;
    case PULLED_GONE:
        disconnect(a);
        if (++a->gone > a->n_nodes) {
            a->gone = 0;
            a->node = 0;
            return bridge_gap(a);
        }
        break;
    case PULLED_LOST:
        disconnect(a);
        if (a->node % 10 == 1) {
            fprintf(stderr, "lockstep archive: %s; trying again\n", a->error);
        }
        if (a->once && lost_for_good(a)) {
            return false;
        }
        pause_ms(RETRY_MS);
        break;
    case PULLED_FAILED:
        return false;
    }
    const uint64_t age_us = a->unsynced ? a->env->ops->now_us(a->env) - a->unsynced_us : 0;
    return age_us < (uint64_t)a->sync_ms * 1000 || sync_now(a);
}

static bool archive_loop(struct archive *a)
{
    while (!stopping && !(a->goal != 0 && a->next > a->goal)) {
        if (!round_run(a)) {
            return false;
        }
    }
    return true;
}

static int archive_run(struct archive *a)
{
    const struct file_env_config config = {.dir = a->dir, .mode = FILE_ENV_WRITE, .lock = true};
    char error[FILE_ENV_ERROR_MAX];
    struct found found;
    a->env = file_env_new(&config, error);
    if (a->env == NULL) {
        fprintf(stderr, "lockstep archive: %s\n", error);
        return EXIT_FAILED;
    }
    bool ok = covers_enough_at(a, &a->seeds) && find_end(a, &found);
    if (ok && (a->next == 0 || a->base)) {
        ok = take_base(a, &found, a->next == 0);
    }
    if (ok && !a->quiet) {
        printf("archiving from entry %" PRIu64 " on\n", a->next);
        (void)fflush(stdout);
    }
    ok = ok && archive_loop(a);
    disconnect(a);
    if (a->writer != NULL) {
        char why[ARCHIVE_ERROR_MAX];
        if (!archive_writer_close(a->writer, ok, why) && ok) {
            ok = fail(a, "%s", why);
        }
    }
    if (ok && a->once && (a->goal == 0 || a->next <= a->goal)) {
        ok = fail(a, "stopped before everything was archived; run the same command again to continue");
    }
    ok = ok && (!a->once || covers_enough(a));
    file_env_free(a->env);
    if (!ok) {
        fprintf(stderr, "lockstep archive: %s\n", a->error);
    } else if (a->json) {
        json_print(json_pack("{s:o, s:I, s:I, s:b}", "dir", json_bytes(a->dir, strlen(a->dir), &(bool){false}), "index",
                             (json_int_t)(a->next - 1), "term", (json_int_t)a->term, "one_shard", a->is_sharded));
    } else if (!a->quiet) {
        printf("archived up to entry %" PRIu64 "\n", a->next - 1);
    }
    return ok ? EXIT_OK : EXIT_FAILED;
}

int command_archive(int argc, char **argv)
{
    static char none[] = "";
    static struct archive a = {.group = none, .timeout_ms = TIMEOUT_MS_DEFAULT, .sync_ms = 1000};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &a.seeds},
                                        {.name = "group", .text = &a.group},
                                        {.name = "one-shard", .flag = &a.one_shard},
                                        {.name = "once", .flag = &a.once},
                                        {.name = "base", .flag = &a.base},
                                        {.name = "adopt", .flag = &a.history.adopts},
                                        {.name = "sync-ms", .u32 = &a.sync_ms, .min = 0, .max = 3600000},
                                        {.name = "timeout-ms", .u32 = &a.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "json", .flag = &a.json},
                                        {.name = "quiet", .flag = &a.quiet},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "DIR", .operands_min = 1, .operands_max = 1};
    const struct sigaction stop = {.sa_handler = stop_cb};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    a.quiet = a.quiet || a.json;
    a.dir = argv[optind];
    a.history.what = "the archive";
    a.history.remedy = "A new or restored cluster needs a new directory";
    a.stall = (struct stall){.command = "archive", .seeds = &a.seeds, .group = a.group, .timeout_ms = a.timeout_ms};
    if (strlen(a.dir) + 64 >= PATH_MAX) {
        fprintf(stderr, "lockstep archive: the path of DIR is too long\n");
        return EXIT_USAGE;
    }
    if (a.one_shard && !(a.quiet ? shard_of_seeds_check : shard_of_seeds_tell)("archive", &a.seeds, a.timeout_ms)) {
        return EXIT_FAILED;
    }
    (void)sigaction(SIGINT, &stop, NULL);
    (void)sigaction(SIGTERM, &stop, NULL);
    return archive_run(&a);
}
