/* `lockstep backup`: copies the data of a running cluster to one file. */
#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/files/dataset.h"
#include "cmd/lockstep/continuity/continuity.h"
#include "cmd/lockstep/files/backup/backup_replace.h"
#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/files/backup/backup_shards.h"
#include "cmd/lockstep/files/backup/fetch.h"
#include "cmd/lockstep/storage/storage.h"
#include "cmd/topology/report/object.h"
#include "store/merge.h"

#define TIMEOUT_MS_DEFAULT 5000

static const char usage_text[] =
    "Usage: lockstep backup FILE [OPTION]...\n"
    "Copy all data of a running cluster to a file, or to object storage.\n"
    "\n"
    "The backup holds everything that was acknowledged before the command began. FILE\n"
    "must not exist. It appears when the backup is complete and verified. After an\n"
    "interruption, run the same command again: it continues the partial file FILE.part,\n"
    "if a node still has the snapshot. The backup is then as old as the first attempt.\n"
    "For a newer backup, delete FILE.part first. An encrypted backup begins again.\n"
    "\n"
    "Of a cluster with several groups, FILE becomes a directory with a backup of each\n"
    "group, which restore and verify take as a whole. It is complete when it has the\n"
    "file " BACKUP_SET_LIST ". The same command completes an incomplete directory.\n"
    "\n"
    "Of a sharded cluster, FILE becomes such a directory with a backup of each shard. They\n"
    "show one instant: the leaders of all shards hold writes for a moment, at most for an\n"
    "election timeout, and take the snapshots. After an interruption it begins again.\n"
    "With regions, too, FILE has such a directory for each group, each of its own instant.\n"
    "\n"
    "If a shard or region is down, the rest is saved, and so is the newest copy of a group\n"
    "without a leader. The command names what is missing, and exits with 1.\n"
    "\n"
    "If FILE is s3://BUCKET/NAME, the backup is made in a temporary file in $TMPDIR or\n"
    "/var/tmp, and then uploaded. The object appears when it is complete. These variables\n"
    "have the credentials and the endpoint: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,\n"
    "AWS_SESSION_TOKEN, AWS_REGION, AWS_ENDPOINT_URL, AWS_CA_BUNDLE. Without the keys, a\n"
    "web identity, a profile (AWS_PROFILE) or a container's endpoint supplies them.\n"
    "An incomplete backup of several groups or shards can't be completed there.\n"
    "\n" SEEDS_TEXT "  --group NAME            in a cluster with regions: copy only this group\n"
    "  --one-shard             in a sharded cluster: copy only the shard of the node at\n"
    "                          --addr, into one file\n"
    "  --exactly               take the backup from the node at --addr itself, not from a\n"
    "                          follower\n" CONTINUITY_ADOPT_TEXT
    "  --timeout-ms T          timeout to connect and for each reply (default 5000); the\n"
    "                          first answer may take as long as a snapshot\n" KEYS_TEXT
    "  --json                  print one JSON object\n"
    "  --quiet                 don't show the progress\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  FILE is complete\n" EXIT_TEXT "\n"
    "See also: lockstep verify, lockstep restore, lockstep autobackup\n";

struct backup {
    const char *name; /* the destination, as the user gave it */
    struct seeds seeds;
    struct fetch fetch;
    bool exactly, one_shard, json, adopts;
    const char *shard;       /* the shard's name in a set of shards, or else NULL */
    bool is_cut;             /* `fetch` names the snapshot already */
    json_t *results;         /* the results of a set's groups, or NULL for a single backup */
    json_t *saved, *missing; /* the saved and missing parts of a set, for backup_set_end_partial */
    uint64_t owners;         /* the last result of hash_owners */
    bool is_overtaken;       /* prefixes have changed their groups during this attempt */
    bool is_unchecked;       /* the user may not list the owners */
};

/* Reads index and term of the snapshot in FILE.part. Returns false if its header is incomplete. */
static bool part_of(const char *path, uint64_t *index, uint64_t *term)
{
    struct snapshot_meta meta;
    bool ok = false;
    FILE *part = fopen(path, "re");
    uint8_t *header = malloc(SNAPSHOT_HEADER_BYTES_MAX);
    if (part != NULL && header != NULL) {
        const size_t n = fread(header, 1, SNAPSHOT_HEADER_BYTES_MAX, part);
        for (size_t len = ENV_BLOCK; len <= n && !ok; len += ENV_BLOCK) {
            ok = snapshot_header_check(header, len, &meta) == SNAPSHOT_OK;
        }
        *index = ok ? meta.index : 0;
        *term = ok ? meta.term : 0;
    }
    if (part != NULL) {
        (void)fclose(part);
    }
    free(header);
    return ok;
}

/* Prints what the finished file holds. */
static void done_print(const struct backup *b, const struct dataset *head)
{
    const struct fetch *f = &b->fetch;
    const struct snapshot_meta *m = &head->meta;
    char digest[17], history[HISTORY_TEXT_BYTES];
    history_id_format(dataset_history(head).id, history);
    snprintf(digest, sizeof digest, "%016" PRIx64, head->end.digest);
    if (b->json) {
        json_t *result = json_pack("{s:s, s:I, s:I, s:I, s:I, s:I, s:s, s:s, s:I, s:b, s:s}", "file", b->name, "index",
                                   (json_int_t)m->index, "term", (json_int_t)m->term, "revision",
                                   (json_int_t)m->revision, "time_ms", (json_int_t)m->cluster_time_ms, "bytes",
                                   (json_int_t)head->end.file_bytes, "digest", digest, "host", f->address.host, "port",
                                   (json_int_t)f->address.port, "resumed", f->resumed, "history", history);
        if (b->results != NULL) {
            (void)json_object_update_new(
                result, json_pack("{s:s*, s:s*}", "shard", b->shard, "group", f->group[0] != '\0' ? f->group : NULL));
            (void)json_array_append_new(b->results, result);
        } else {
            json_print(result);
        }
    } else {
        printf("%s: revision %" PRIu64 ", entry %" PRIu64 ", %" PRIu64 " bytes, digest %s, from %s:%u%s\n", b->name,
               m->revision, m->index, head->end.file_bytes, digest, f->address.host, f->address.port,
               f->resumed ? " (continued)" : "");
    }
}

/* True if the node's shard is not part of its cluster. Such a shard was removed or has lost its disks, and names no
 * other shards. */
static bool is_outside(const struct fetch *f)
{
    char error[CONNECTION_ERROR_MAX];
    struct connection *c = connection_open(&f->address, f->timeout_ms, true, error);
    struct reply_item reply;
    bool answered = c != NULL && connection_call(c, 3, (const char *[]){"LOCKSTEP", "SHARD", "STATUS"}, &reply);

    if (answered && reply_has_code(&reply, "NOPERM")) {
        answered = connection_call(c, 3, (const char *[]){"LOCKSTEP", "STATUS", "SHARDS"}, &reply);
    }
    const bool is = answered && reply_has_code(&reply, "CLUSTERDOWN this node's shard is not part");

    connection_close(c);
    return is;
}

/* Chooses the node and its snapshot: that of the partial file `part` (may be NULL), if a node still has it. Returns
 * false and sets b->fetch.error on failure. */
static bool snapshot_choose(struct backup *b, const char *part)
{
    struct fetch *f = &b->fetch;
    uint64_t index, term;

    f->wants_all = b->shard == NULL && !b->one_shard;
    if (b->is_cut) {
        return true;
    }
    const bool found = part != NULL && part_of(part, &index, &term) && fetch_find(f, &b->seeds, index, term);
    if (!found && !fetch_take(f, &b->seeds, b->exactly)) {
        return false;
    }
    /* The node that was asked at first may have been starting, or lagging. */
    if (f->wants_all && backup_shards_exist(&(struct seeds){.at = {f->address}, .n = 1}, f->timeout_ms)) {
        (void)snprintf(f->error, sizeof f->error, "the cluster has turned out to be sharded: run the command again");
        return false;
    }
    if (f->wants_all && is_outside(f)) {
        (void)snprintf(
            f->error, sizeof f->error,
            "the shard at --addr is not part of the cluster, and may have lost its data: give a node of another shard");
        return false;
    }
    return true;
}

/* The backup of one group, on its way into the storage. */
struct copy {
    struct backup *backup;
    struct storage storage;
    enum storage_mode mode;
    char part[PATH_MAX]; /* FILE.part */
    struct dataset head;
};

static bool fetch_to_file(struct copy *c, const char *path)
{
    const struct file_env_config config = {.file = path, .ignores_endings = true, .mode = FILE_ENV_WRITE};
    struct fetch *f = &c->backup->fetch;
    struct env *env = file_env_new(&config, f->error);
    const bool ok = ((env != NULL && snapshot_choose(c->backup, path) && fetch_run(f, env)) ||
                     storage_fail(&c->storage, "%s", f->error)) &&
                    (dataset_read(&c->head, env, "snapshot", DATASET_HEADERS, NULL) ||
                     storage_fail(&c->storage, "%s", c->head.error));

    file_env_free(env);
    return ok;
}

static bool copy_plain(struct copy *c)
{
    const bool is_remote = storage_is_remote(&c->storage);
    struct spool spool = {.dir = ""};
    char error[S3_ERROR_MAX];
    const char *path = is_remote ? spool.path : c->part;
    const bool ok = (!is_remote || spool_open(&spool, "backup", error) || storage_fail(&c->storage, "%s", error)) &&
                    fetch_to_file(c, path) && storage_put_as(&c->storage, c->backup->name, path, c->mode);

    spool_close(&spool);
    return ok;
}

static bool stream_cb(struct storage *storage, const char *file, void *ctx, FILE *out)
{
    struct copy *c = ctx;
    struct fetch *f = &c->backup->fetch;

    (void)file;
    return (snapshot_choose(c->backup, NULL) && fetch_stream(f, out, &c->head)) ||
           storage_fail(storage, "%s", f->error);
}

/* Streams the backup encrypted, so that no plaintext reaches a disk. Then deletes the partial file of earlier
 * attempts. */
static bool copy_encrypted(struct copy *c)
{
    struct storage *storage = &c->storage;
    const bool ok = storage_put_stream(storage, c->backup->name, &(struct storage_filler){stream_cb, c}, c->mode) &&
                    storage_make_durable(storage, c->backup->name);

    if (ok && !storage_is_remote(storage)) {
        (void)unlink(c->part);
    }
    return ok;
}

/* Checks the destination before the node takes a snapshot. On failure, prints why and returns false. */
static bool copy_begin(struct copy *c)
{
    struct storage *storage = &c->storage;
    const char *name = c->backup->name;

    if (storage_init_absolute(storage, name) && storage_can_put(storage, name)) {
        return true;
    }
    if (storage_is_remote(storage) || storage->failure != STORAGE_EXISTS) {
        fprintf(stderr, "lockstep backup: %s%s: %s\n", storage_is_remote(storage) ? "" : "can't create ", name,
                storage->error);
        return false;
    }
    if (c->mode == STORAGE_NEW) {
        fprintf(stderr, "lockstep backup: %s exists: a backup never replaces a file; give another name\n", name);
    }
    return c->mode != STORAGE_NEW;
}

static int group_run(struct backup *b)
{
    struct copy c = {.backup = b, .mode = b->results != NULL ? STORAGE_ANY : STORAGE_NEW};
    const bool is_begun = copy_begin(&c);

    (void)snprintf(c.part, sizeof c.part, "%s.part", b->name);
    c.storage.shows_progress = !b->fetch.quiet;
    const bool ok = is_begun && (storage_encrypts() ? copy_encrypted(&c) : copy_plain(&c));
    if (ok) {
        done_print(b, &c.head);
    } else if (is_begun) {
        fprintf(stderr, "lockstep backup: %s: %s\n", b->name, c.storage.error);
    }
    dataset_fini(&c.head);
    storage_fini(&c.storage);
    return ok ? EXIT_OK : EXIT_FAILED;
}

/* Records what the backup lacks. `what` is "" if the whole shard or group of `b` is missing. */
static void note_missing(const struct backup *b, const char *what)
{
    const bool has_shard = b->shard != NULL, has_group = b->fetch.group[0] != '\0';

    (void)json_array_append_new(b->missing, json_sprintf("%s%s%s%s%s%s", what, has_shard ? "shard " : "",
                                                         has_shard ? b->shard : "", has_shard && has_group ? ", " : "",
                                                         has_group ? "group " : "", b->fetch.group));
}

/* Backs up member `i` of a set, and replaces any copy from an earlier attempt, which may be of any age. `b` is a copy
 * for this member. Returns false if the member is missing or stale. */
static bool member_run(struct backup *b, const struct backup_set *set, unsigned i)
{
    const char *top = b->name;
    char path[PATH_MAX];

    backup_set_member(set, i, path);
    b->name = path;
    const bool is_saved = group_run(b) == EXIT_OK;
    b->name = top;
    if (is_saved) {
        (void)json_array_append_new(b->saved, json_string(path + strlen(top) + (path[strlen(top)] == '/')));
    }
    if (!is_saved || b->fetch.is_stale) {
        note_missing(b, is_saved ? "perhaps the last writes of " : "");
    }
    return is_saved && !b->fetch.is_stale;
}

static bool set_fail(const struct backup_set *set, const char *error)
{
    fprintf(stderr, "lockstep backup: %s: %s\n", set->name, error);
    return false;
}

/* Saves each shard separately, for when no common instant of all shards can be found. */
static void salvage_run(const struct backup *all, struct backup_set *set)
{
    struct cluster_status cluster_status;
    const bool knows_all =
        cluster_status_get(&cluster_status, &all->seeds, all->fetch.timeout_ms) && cluster_status.list != NULL;

    for (unsigned i = 0; knows_all && i < cluster_status.n && i < STORE_SHARDS_MAX; i++) {
        struct backup b = *all;
        b.shard = cluster_status.shards[i].view.shard;
        b.seeds = cluster_status.shards[i].seeds;
        b.fetch.is_hurried = true;
        (void)snprintf(set->groups[i], sizeof set->groups[i], "shard-%u",
                       (unsigned)object_number(cluster_status.shards[i].row, "number") % STORE_SHARDS_MAX);
        (void)member_run(&b, set, i);
    }
    (void)json_array_append_new(all->missing,
                                json_sprintf("%s%s%s", knows_all ? "a common instant of the shards" : "all shards",
                                             all->fetch.group[0] != '\0' ? " in group " : "", all->fetch.group));
    cluster_status_free(&cluster_status);
}

/* Returns a hash of the prefixes that the groups own, or 0 if no node reports them. */
static uint64_t hash_owners(struct backup *b)
{
    struct ask ask = {
        .argc = 3, .argv = (const char *[]){"LOCKSTEP", "PREFIX", "LIST"}, .timeout_ms = b->fetch.timeout_ms};
    struct reply_item row, prefix, owner, state;
    uint64_t hash = 0;

    for (unsigned i = 0; i < b->seeds.n && hash == 0; i++) {
        if (ask_item(&ask, &b->seeds.at[i], &row)) {
            hash = row.type == '*';
            b->is_unchecked = b->is_unchecked || reply_has_code(&row, "NOPERM");
            while (reply_read(&ask.reply, &row) && reply_read(&ask.reply, &prefix) && reply_read(&ask.reply, &owner) &&
                   reply_read(&ask.reply, &state)) {
                hash += XXH3_64bits_withSeed(prefix.text, prefix.len, XXH3_64bits(owner.text, owner.len));
            }
        }
    }
    ask_fini(&ask);
    return hash;
}

/* True if a prefix has changed its group since the last call. Groups are saved in turn, so it may be in no file. */
static bool owners_have_changed(struct backup *b)
{
    const uint64_t before = b->owners;

    b->owners = hash_owners(b);
    b->is_overtaken = b->owners != before;
    return b->is_overtaken;
}

/* Saves a set that has one file for each member. */
static bool files_run(struct backup *all, struct backup_set *set)
{
    struct shard_snapshot cuts[STORE_SHARDS_MAX] = {0};
    char error[S3_ERROR_MAX];
    bool is_whole = true;

    if (!backup_set_begin(set, error)) {
        return set_fail(set, error);
    }
    if (set->is_sharded && !backup_shards_snapshot(&all->fetch, &all->seeds, set, cuts)) {
        fprintf(stderr, "lockstep backup: %s\n", all->fetch.error);
        salvage_run(all, set);
        return false;
    }
    for (unsigned i = 0; i < set->n; i++) {
        struct backup b = *all;
        if (set->is_sharded) {
            b.is_cut = true;
            b.shard = cuts[i].name;
            b.fetch.address = cuts[i].leader;
            b.fetch.index = set->shards[i].index;
            b.fetch.term = set->shards[i].term;
            b.fetch.bytes = cuts[i].file_bytes;
        } else {
            b.fetch.group = set->groups[i];
        }
        is_whole = member_run(&b, set, i) && is_whole;
    }
    return is_whole && (set->is_sharded || !owners_have_changed(all)) &&
           (backup_set_end(set, error) || set_fail(set, error));
}

/* Saves a set of all shards for each group. */
static bool sets_run(struct backup *b, const struct backup_set *groups)
{
    char path[PATH_MAX], error[S3_ERROR_MAX];
    bool is_whole = true;

    if (!backup_set_begin(groups, error)) {
        return set_fail(groups, error);
    }
    for (unsigned i = 0; i < groups->n; i++) {
        backup_set_member(groups, i, path);
        backup_set_reopen(path);
        b->fetch.group = groups->groups[i];
        is_whole = files_run(b, &(struct backup_set){.name = path, .is_sharded = true}) && is_whole;
    }
    return is_whole && !owners_have_changed(b) && (backup_set_end(groups, error) || set_fail(groups, error));
}

static bool attempts_run(struct backup *b, struct backup_set *set)
{
    enum { ATTEMPTS_MAX = 5 };

    b->owners = set->is_sharded ? 0 : hash_owners(b);
    if (b->is_unchecked) {
        fputs("lockstep backup: warning: this user may not list prefixes. If one changes its group during the backup, "
              "its keys may be missing\n",
              stderr);
    }
    for (unsigned i = 0; i < ATTEMPTS_MAX; i++) {
        (void)json_array_clear(b->results);
        (void)json_array_clear(b->saved);
        b->is_overtaken = false;
        const bool is_whole = set->has_sets ? sets_run(b, set) : files_run(b, set);
        if (!b->is_overtaken) {
            return is_whole;
        }
        fputs("lockstep backup: a prefix has changed its group meanwhile\n", stderr);
    }
    (void)json_array_append_new(b->missing, json_string("perhaps the keys of a prefix that was given away"));
    return false;
}

static int set_run(struct backup *b, struct backup_set *set)
{
    char error[S3_ERROR_MAX];

    if (!backup_replace_is_safe(set, &b->fetch, &b->seeds, b->adopts)) {
        return EXIT_FAILED;
    }
    b->results = json_array();
    b->saved = json_array();
    b->missing = json_array();
    b->fetch.takes_stale = true;
    const bool is_whole = attempts_run(b, set);
    const bool is_partial = json_array_size(b->missing) > 0 && json_array_size(b->saved) > 0;
    if (is_partial && !backup_set_end_partial(set, b->saved, b->missing, error)) {
        (void)set_fail(set, error);
    }
    if ((is_whole || is_partial) && b->json) {
        json_print(json_pack("{s:s, s:O, s:b, s:O}", "file", b->name, set->is_sharded ? "shards" : "groups", b->results,
                             "complete", is_whole, "missing", b->missing));
    }
    (void)fflush(stdout);
    for (size_t i = 0; i < json_array_size(b->missing); i++) {
        fprintf(stderr, "lockstep backup: INCOMPLETE: %s lacks %s\n", b->name,
                json_string_value(json_array_get(b->missing, i)));
    }
    json_decref(b->results);
    json_decref(b->saved);
    json_decref(b->missing);
    return is_whole ? EXIT_OK : EXIT_FAILED;
}

/* Orders the merge groups last. If a prefix becomes a merge prefix during the backup, its keys leave their old group
 * only after the merge groups have them. */
static void put_merge_groups_last(struct backup_set *set)
{
    char name[sizeof set->groups[0]];

    for (unsigned i = 0, placed = 0; i < set->n; i++) {
        if (!store_is_merge_group(set->groups[i])) {
            memcpy(name, set->groups[i], sizeof name);
            memmove(set->groups + placed + 1, set->groups + placed, (i - placed) * sizeof name);
            memcpy(set->groups[placed++], name, sizeof name);
        }
    }
}

/* Lists the cluster's groups in `set`. If no node answers, it lists none, and the backup of a single group then waits
 * for a node or reports the error. */
static void find_groups(const struct backup *b, struct backup_set *set)
{
    struct cluster_view view;
    char error[CONNECTION_ERROR_MAX];

    if (cluster_view_get(&view, &b->seeds, b->fetch.timeout_ms, error)) {
        set->n = cluster_view_groups(&view, set->groups);
        put_merge_groups_last(set);
        cluster_view_free(&view);
    }
}

int command_backup(int argc, char **argv)
{
    char none[] = "", *group = none;
    struct backup b = {.fetch = {.timeout_ms = TIMEOUT_MS_DEFAULT}};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &b.seeds},
                                        {.name = "group", .text = &group},
                                        {.name = "one-shard", .flag = &b.one_shard},
                                        {.name = "exactly", .flag = &b.exactly},
                                        {.name = "adopt", .flag = &b.adopts},
                                        {.name = "timeout-ms", .u32 = &b.fetch.timeout_ms, .min = 1, .max = 3600000},
                                        KEYS_RULE,
                                        {.name = "json", .flag = &b.json},
                                        {.name = "quiet", .flag = &b.fetch.quiet},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "FILE", .operands_min = 1, .operands_max = 1};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    b.name = argv[optind];
    b.fetch.group = group;
    if (strlen(b.name) + 64 >= PATH_MAX) {
        fprintf(stderr, "lockstep backup: the path of FILE is too long\n");
        return EXIT_USAGE;
    }
    if (b.one_shard && !shard_of_seeds_check("backup", &b.seeds, b.fetch.timeout_ms)) {
        return EXIT_FAILED;
    }
    struct backup_set set = {.name = b.name};
    set.is_sharded = !b.one_shard && backup_shards_exist(&b.seeds, b.fetch.timeout_ms);
    if (set.is_sharded && b.exactly) {
        fprintf(stderr, "lockstep backup: the leaders of all shards take the backup of a sharded cluster: leave out "
                        "--exactly, or add --one-shard\n");
        return EXIT_FAILED;
    }
    if (group[0] == '\0') {
        find_groups(&b, &set);
    }
    set.has_sets = set.is_sharded && set.groups[0][0] != '\0';
    set.is_sharded = set.is_sharded && !set.has_sets;
    set.n = set.is_sharded ? 0 : set.n;
    return set.is_sharded || set.has_sets || set.n > 1 ? set_run(&b, &set) : group_run(&b);
}
