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
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/cluster/stall.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/continuity/continuity.h"
#include "cmd/lockstep/format.h"
#include "cmd/files/dataset.h"
#include "cmd/lockstep/files/backup/fetch.h"
#include "cmd/lockstep/repository/log_tailer.h"
#include "cmd/lockstep/repository/tally.h"
#include "cmd/lockstep/storage/claim.h"
#include "cmd/lockstep/storage/scratch.h"
#include "consensus/members/configuration.h"
#include "consensus/replica.h"
#include "store/arg.h"
#include "store/command.h"
#include "store/parts.h"
#include "store/slots.h"

#define TIMEOUT_MS_DEFAULT 5000
#define POLL_MS 100u
#define TALLY_MS 60000u
#define RETRY_MS 500u
#define ONCE_TIMEOUT_S 30

static const char usage_text[] =
    "Usage: lockstep archive DIR [OPTION]...\n"
    "Record all changes of a running cluster, to restore any moment later.\n"
    "\n"
    "Takes a base backup, then copies every committed log entry to DIR, until SIGINT\n"
    "or SIGTERM. Started again, it continues where it ended. `lockstep restore DIR`\n"
    "makes a new cluster from the archive.\n"
    "\n"
    "DIR may also be s3://BUCKET/PREFIX/. There, and with encryption, each sync of new\n"
    "entries makes a file of its own.\n"
    "\n"
    "An archive is of one group of one shard. lockstep autobackup covers all of them,\n"
    "and restores them to one instant.\n"
    "\n" SEEDS_TEXT "  --group NAME            in a cluster with regions: record the keys of this group\n"
    "  --one-shard             in a sharded cluster: record the shard of --addr\n"
    "  --once                  stop when everything that is committed now is archived\n"
    "  --base                  take a new base backup first, so that a restore is faster\n" CONTINUITY_ADOPT_TEXT
        KEYS_TEXT "  --sync-ms T             what was archived is on disk after T ms (default 1000)\n"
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
    char *group; /* "" if the cluster has only one group */
    struct seeds seeds;
    uint32_t timeout_ms, sync_ms;
    bool once, base, quiet, json, one_shard;

    struct storage storage; /* also holds the last error */
    struct claim lease;
    struct log_files files; /* the files that existed at the start */
    struct log_tailer tailer;
    struct tally tally;
    uint64_t tally_at_ms; /* when `tally` is saved next */
    struct env *env; /* receives base backups: the archive's directory if the follower appends, or else the scratch */
    struct continuity history;
    bool is_adopted; /* the adoption of the archive was reported */
    bool is_foreign; /* the leader has another history */
    bool lacks_id;   /* the connected node has a history id, and the archive has none yet */
    uint64_t goal;   /* with --once: stop when this entry is archived */
    bool is_sharded; /* a node or an entry has said so, and no later entry has ended that */
    struct address address;
    uint64_t id; /* the id of the node at `address` */
    struct stall stall;
    unsigned node;    /* the number of the next node to try, or 0 for the most suitable */
    unsigned n_nodes; /* the number of nodes at the last poll */
    uint64_t lost_us; /* when the last answer was lost; 0 while a node answers */
    unsigned gone;    /* how many nodes in a row had dropped the next entry */
};

static volatile sig_atomic_t stopping;

static void stop_cb(int number)
{
    (void)number;
    stopping = 1;
}

/* --- Where it ended ---------------------------------------------------------------------------------------------- */

/* A base backup that an earlier run has begun. */
struct found {
    bool part;
    uint64_t part_index, part_term;
};

static void found_cb(void *ctx, const char *name, uint64_t size)
{
    struct found *f = ctx;
    char stem[SNAPSHOT_NAME_BYTES];
    const size_t len = strlen(name);
    (void)size;
    if (len > 5 && len < sizeof stem && strcmp(name + len - 5, ".part") == 0) {
        snprintf(stem, sizeof stem, "%.*s", (int)len - 5, name);
        f->part = f->part || snapshot_name_parse(stem, &f->part_index, &f->part_term);
    }
}

/* Records the history and the end of the newest base backup. With `jump` the archive continues after it, even if that
 * leaves a gap. */
static void note_base(struct archive *a, const struct dataset *base, bool jump)
{
    struct archive_head *next = &a->tailer.next;
    hex_format(a->files.uuid, base->meta.cluster, sizeof next->cluster);
    memcpy(next->cluster, base->meta.cluster, sizeof next->cluster);
    a->history.id = dataset_history(base).id;
    a->history.end = log_end_of_snapshot(&base->meta);
    if (jump && base->meta.index >= next->first_index) {
        next->first_index = base->meta.index + 1;
        next->prev_term = base->meta.term;
    }
}

static bool find_end(struct archive *a)
{
    struct dataset base = {0};
    bool has_loss = false;
    bool ok = log_files_init(&a->files, &a->storage, "") && tally_init(&a->tally, &a->files, &has_loss);
    if (has_loss) {
        fprintf(stderr,
                "lockstep archive: warning: files of %s are missing, so it gets a new base backup. lockstep verify "
                "names the gap\n",
                a->dir);
        a->base = true;
    }
    if (ok && a->files.bases.n > 0 &&
        (ok = log_files_read_base(&a->files, a->files.bases.n - 1, DATASET_HEADERS, &base))) {
        note_base(a, &base, true);
    }
    dataset_fini(&base);
    if (!ok || a->files.entries.n == 0 || log_tailer_resume(&a->tailer, &a->history.end)) {
        return ok;
    }
    return a->storage.failure == STORAGE_DAMAGED &&
           storage_fail(&a->storage,
                        "%s. Move that file elsewhere: its entries are fetched again if the cluster still has them",
                        a->storage.error);
}

/* Checks that the node continues the archive's history. Must pass before anything is copied from it. */
static enum continuity_result check_history_id(struct archive *a, const struct address *node)
{
    if (a->tailer.next.first_index == 0) {
        return CONTINUITY_SAME;
    }
    const enum continuity_result verdict = continuity_ask(&a->history, node, a->group, a->timeout_ms);
    if (!continuity_holds(verdict)) {
        (void)storage_fail(&a->storage, "%s:%u: %s", node->host, node->port, a->history.message);
    } else if (verdict == CONTINUITY_ADOPTED && !a->is_adopted) {
        fprintf(stderr, "lockstep archive: %s\n", a->history.message);
        a->is_adopted = true;
    }
    return verdict;
}

/* --- Shards ------------------------------------------------------------------------------------------------------ */

/* Fails if the cluster is sharded and --one-shard was not given: the operator may think that all keys are archived. */
static bool covers_enough(struct archive *a)
{
    return a->one_shard || !a->is_sharded ||
           storage_fail(
               &a->storage,
               "the cluster is sharded, and this archive gets only the keys of one shard. Run one archive for each "
               "shard, with --one-shard; or use lockstep autobackup");
}

/* Like covers_enough, after asking the first seed that answers whether the cluster is sharded. */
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

/* Updates `is_sharded` from an entry, unless a newer version wrote it. Returns false if memory is exhausted. */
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
    const bool ok = !reader.no_memory || storage_fail(&a->storage, "out of memory");
    store_entry_reader_fini(&reader);
    return ok;
}

/* --- Base backups ------------------------------------------------------------------------------------------------ */

/* Fetches and stores a base backup, unless it exists already because the log was idle. */
static bool store_base(struct archive *a, struct fetch *fetch, bool jump)
{
    char name[SNAPSHOT_NAME_BYTES];
    struct dataset base;
    snapshot_name_format(name, fetch->index, fetch->term, "");
    bool ok = dataset_read(&base, a->env, name, DATASET_HEADERS, NULL);
    if (!ok) {
        dataset_fini(&base);
        if (!fetch_run(fetch, a->env)) {
            return storage_fail(&a->storage, "%s", fetch->error);
        }
        ok = dataset_read(&base, a->env, name, DATASET_HEADERS, NULL) || storage_fail(&a->storage, "%s", base.error);
    }
    ok =
        ok && (log_files_is_ours(&a->files, base.meta.cluster) ||
               storage_fail(&a->storage, "%s is of another cluster than the rest of %s: one directory for each cluster",
                            name, a->dir));
    ok = ok && (a->tailer.appends || log_files_put(&a->files, name) || a->storage.failure == STORAGE_EXISTS);
    if (ok) {
        note_base(a, &base, jump);
        a->tally = (struct tally){0};
    }
    dataset_fini(&base);
    return ok;
}

/* Takes a base backup. With `jump` the archive continues after it, even if that leaves a gap. `found` says whether a
 * part of a backup is there already. */
static bool take_base(struct archive *a, const struct found *found, bool jump)
{
    struct fetch fetch = {.group = a->group, .timeout_ms = a->timeout_ms, .quiet = a->quiet};
    const bool partly =
        found != NULL && found->part && fetch_find(&fetch, &a->seeds, found->part_index, found->part_term);
    if (!partly && !fetch_take(&fetch, &a->seeds, false)) {
        return storage_fail(&a->storage, "%s", fetch.error);
    }
    if (!covers_enough_at(a, &(struct seeds){{fetch.address}, 1}) ||
        !continuity_holds(check_history_id(a, &fetch.address)) || !store_base(a, &fetch, jump)) {
        return false;
    }
    if (!a->quiet) {
        printf("base backup up to entry %" PRIu64 ", %" PRIu64 " bytes, from %s:%u\n", fetch.index, fetch.bytes,
               fetch.address.host, fetch.address.port);
        (void)fflush(stdout);
    }
    return true;
}

/* --- Entries ----------------------------------------------------------------------------------------------------- */

/* Sets `goal` to the commit index of a confirmed leader: one that was deposed, or has just been elected, may not know
 * of all commits. Returns false and sets `error` on failure. */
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

/* Connects to the node, and then checks its history. In that order, the connection breaks if the node is replaced after
 * the check. */
static bool connect_to(struct archive *a, bool leads)
{
    if (!log_tailer_connect(&a->tailer, &a->address)) {
        return false;
    }
    const enum continuity_result verdict = check_history_id(a, &a->address);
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
        return storage_fail(&a->storage, "%s", error);
    }
    if (!cluster_view_choose(&view, a->group, error)) {
        cluster_view_free(&view);
        a->node++;
        return storage_fail(&a->storage, "%s", error);
    }
    const struct cluster_node *node = a->node == 0 ? cluster_view_follower(&view) : NULL;
    node = node != NULL ? node : &view.nodes[a->node % view.n];
    node = node->member.id == a->stall.node && view.leader != NULL ? view.leader : node;
    a->node++;
    a->n_nodes = view.n;
    a->is_sharded = a->is_sharded || cluster_view_shard(&view) != NULL;
    if (a->once && a->goal == 0 && !goal_find(a, &view, error)) {
        cluster_view_free(&view);
        return storage_fail(&a->storage, "can't tell which writes were acknowledged: %s", error);
    }
    a->address = node->member.address;
    a->id = node->member.id;
    const bool ok = node->up ? connect_to(a, node == view.leader)
                             : storage_fail(&a->storage, "%s:%u: %s", a->address.host, a->address.port, node->error);
    cluster_view_free(&view);
    return ok;
}

static bool has_history_id(const struct wal_entry *entry)
{
    struct configuration_settings settings;
    return entry->type == WAL_CHANGE &&
           configuration_check(entry->data, entry->len, REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, &settings) &&
           settings.history.id != 0;
}

static bool inspect_cb(void *ctx, const struct wal_entry *entry)
{
    struct archive *a = ctx;
    if (a->history.id == 0) {
        log_end_advance(&a->history.end, entry);
        a->lacks_id = a->lacks_id || has_history_id(entry);
    }
    return shards_note(a, entry);
}

static void stored_cb(void *ctx, const struct listed *file, uint64_t last)
{
    struct archive *a = ctx;
    (void)last;
    tally_add(&a->tally, file->key);
}

/* Pulls entries. Fails for a sharded cluster only once it has caught up: later entries may remove the shards. */
static enum log_tailer_result pull(struct archive *a)
{
    const enum log_tailer_result pulled = log_tailer_pull(&a->tailer);
    const bool is_current = (pulled == LOG_TAILER_SOME || pulled == LOG_TAILER_NONE) && !a->tailer.has_more;
    return is_current && !covers_enough(a) ? LOG_TAILER_FAILED : pulled;
}

/* All nodes have dropped the next entry: takes a new base backup and continues after it. */
static bool bridge_gap(struct archive *a)
{
    const uint64_t due = a->tailer.next.first_index;
    if (!log_tailer_seal(&a->tailer) || !take_base(a, NULL, true)) {
        return false;
    }
    if (a->tailer.next.first_index > due) {
        fprintf(stderr,
                "lockstep archive: entries %" PRIu64 " to %" PRIu64
                " are gone from all nodes: revisions between the end "
                "of the archive and the new base backup can't be restored. Archive without interruption, or let the "
                "nodes keep more of the log\n",
                due, a->tailer.next.first_index - 1);
    }
    return true;
}

/* True if the archiver gives up. It does so with --once, where somebody is waiting, if no node has answered for a
 * while. */
static bool lost_for_good(struct archive *a)
{
    const uint64_t now_us = a->env->ops->now_us(a->env);
    a->lost_us = a->lost_us != 0 ? a->lost_us : now_us;
    return now_us - a->lost_us > ONCE_TIMEOUT_S * UINT64_C(1000000);
}

/* Takes a new base backup to give the archive a history id. After a failure, the next connection tries again. */
static void adopt(struct archive *a)
{
    a->lacks_id = false;
    if (!take_base(a, NULL, false)) {
        fprintf(stderr, "lockstep archive: warning: the archive still has no history id: %s\n", a->storage.error);
    }
}

/* Pulls entries once, and handles whatever went wrong. Returns false, with a->storage.error set, if it can't
 * continue. */
static bool round_run(struct archive *a)
{
    enum log_tailer_result pulled = LOG_TAILER_LOST;
    if (a->tailer.connection != NULL || connect_next(a)) {
        pulled = pull(a);
    }
    if (a->is_foreign) {
        return false;
    }
    if (a->lacks_id && a->history.id == 0 && (pulled == LOG_TAILER_SOME || pulled == LOG_TAILER_NONE)) {
        adopt(a);
    }
    switch (pulled) {
    case LOG_TAILER_SOME:
        stall_end(&a->stall);
        a->lost_us = 0;
        a->node = 0;
        a->gone = 0;
        break;
    case LOG_TAILER_NONE:
        a->lost_us = 0;
        if (a->tailer.appends && !log_tailer_flush(&a->tailer)) {
            return false;
        }
        if (stall_check(&a->stall, a->id, &a->address)) {
            log_tailer_disconnect(&a->tailer);
        }
        pause_ms(POLL_MS);
        break;
    case LOG_TAILER_GONE:
        log_tailer_disconnect(&a->tailer);
        if (++a->gone > a->n_nodes) {
            a->gone = 0;
            a->node = 0;
            return bridge_gap(a);
        }
        break;
    case LOG_TAILER_LOST:
        log_tailer_disconnect(&a->tailer);
        if (a->node % 10 == 1) {
            fprintf(stderr, "lockstep archive: %s; trying again\n", a->storage.error);
        }
        if (a->once && lost_for_good(a)) {
            return false;
        }
        pause_ms(RETRY_MS);
        break;
    case LOG_TAILER_FAILED:
        return false;
    }
    return now_ms() < a->tailer.pending_ms + a->sync_ms || log_tailer_flush(&a->tailer);
}

static bool archive_loop(struct archive *a)
{
    while (!stopping && !(a->goal != 0 && a->tailer.next.first_index > a->goal)) {
        if (!claim_is_valid(&a->lease, &a->storage) || !round_run(a)) {
            return false;
        }
        if (!a->tally.is_saved && now_ms() >= a->tally_at_ms) {
            a->tally_at_ms = now_ms() + TALLY_MS;
            (void)tally_save(&a->tally, &a->storage); /* a storage that goes on failing ends the follower */
        }
    }
    return true;
}

/* Takes exclusive use of the archive. The directory's own lock keeps out earlier releases, which know no lease. */
static bool occupy(struct archive *a, struct found *found)
{
    struct storage *s = &a->storage;
    char error[FILE_ENV_ERROR_MAX];
    if (!storage_init(s, a->dir)) {
        return false;
    }
    const bool appends = !storage_is_remote(s) && !storage_encrypts();
    a->tailer = (struct log_tailer){.files = &a->files,
                                    .group = a->group,
                                    .timeout_ms = a->timeout_ms,
                                    .appends = appends,
                                    .inspect = inspect_cb,
                                    .stored = stored_cb,
                                    .ctx = a};
    if (!appends && !scratch_prepare(s, NULL)) {
        return false;
    }
    a->env = file_env_new(
        &(struct file_env_config){.dir = appends ? a->dir : s->scratch, .mode = FILE_ENV_WRITE, .lock = appends},
        error);
    if (a->env == NULL) {
        return storage_fail(&a->storage, "%s", error);
    }
    return claim_lease(&a->lease, s, a->sync_ms * UINT64_C(10)) &&
           (a->env->ops->list(a->env, found_cb, found) == ENV_OK || storage_fail(&a->storage, "can't list %s", a->dir));
}

static void release(struct archive *a)
{
    log_tailer_fini(&a->tailer);
    claim_release(&a->lease);
    if (a->env != NULL) {
        file_env_free(a->env);
    }
    log_files_fini(&a->files);
    storage_fini(&a->storage);
}

static int archive_run(struct archive *a)
{
    struct found found = {0};
    bool ok = occupy(a, &found) && covers_enough_at(a, &a->seeds) && find_end(a);
    if (ok && (a->files.bases.n == 0 || a->base)) {
        ok = take_base(a, &found, a->tailer.next.first_index == 0);
    }
    if (ok && !a->quiet) {
        printf("archiving from entry %" PRIu64 " on\n", a->tailer.next.first_index);
        (void)fflush(stdout);
    }
    ok = ok && archive_loop(a) && log_tailer_seal(&a->tailer) && tally_save(&a->tally, &a->storage);
    if (ok && a->once && (a->goal == 0 || a->tailer.next.first_index <= a->goal)) {
        ok =
            storage_fail(&a->storage, "stopped before everything was archived; run the same command again to continue");
    }
    ok = ok && (!a->once || covers_enough(a));
    release(a);
    if (!ok) {
        fprintf(stderr, "lockstep archive: %s\n", a->storage.error);
    } else if (a->json) {
        json_print(json_pack("{s:o, s:I, s:I, s:b}", "dir", json_from_text(a->dir), "index",
                             (json_int_t)(a->tailer.next.first_index - 1), "term", (json_int_t)a->tailer.next.prev_term,
                             "one_shard", a->is_sharded));
    } else if (!a->quiet) {
        printf("archived up to entry %" PRIu64 "\n", a->tailer.next.first_index - 1);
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
                                        KEYS_RULE,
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
    if (a.one_shard && !(a.quiet ? shard_of_seeds_check : shard_of_seeds_print)("archive", &a.seeds, a.timeout_ms)) {
        return EXIT_FAILED;
    }
    (void)sigaction(SIGINT, &stop, NULL);
    (void)sigaction(SIGTERM, &stop, NULL);
    return archive_run(&a);
}
