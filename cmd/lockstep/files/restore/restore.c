/* `lockstep restore` and `lockstep recover`: make the data directory of a member of a new cluster. `restore` takes the
 * data from a backup or an archive, `recover` from the data directory of the one node that is left. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/text.h"
#include "cmd/files/artifact.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/files/datadir.h"
#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/files/restore/data_end.h"
#include "cmd/lockstep/files/restore/new_cluster.h"
#include "cmd/lockstep/files/restore/new_shards.h"
#include "cmd/lockstep/files/restore/restore_findings.h"
#include "cmd/lockstep/files/restore/restore_groups.h"
#include "cmd/lockstep/files/restore/restore_password.h"
#include "cmd/lockstep/files/restore/shard_source.h"
#include "cmd/lockstep/options.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/timestamp.h"
#include "cmd/files/point.h"
#include "cmd/lockstep/files/sources/source.h"
#include "consensus/env/data_dir.h"
#include "store/merge.h"

/* These limits match those of the server's option. */
#define ELECTION_TIMEOUT_MS_MIN 20u
#define ELECTION_TIMEOUT_MS_MAX 60000u

#define IS_DATADIR "the data directory of a node. If a majority is lost, use lockstep recover"

static const char restore_usage[] =
    "Usage: lockstep restore FILE|DIR --to DATADIR --id N --nodes LIST [OPTION]...\n"
    "       lockstep restore GROUP=FILE|DIR... --to DATADIR --id N --nodes LIST [OPTION]...\n"
    "Make a new cluster from a backup or an archive.\n"
    "\n"
    "Makes the data directory of one node. Run it for each node of the new cluster,\n"
    "then start them all. FILE is a backup (lockstep backup), DIR an archive (lockstep\n"
    "archive) or a repository (lockstep autobackup); all stay as they are.\n"
    "For a cluster with regions, give a repository, the backup of all\n"
    "groups, or a backup or an archive for each group, the first group first:\n"
    "eu=eu.snap us=us.snap. If the group orders never had keys, write orders=.\n"
    "With merge prefixes, each region of --nodes gets a merge group with the keys of all\n"
    "old ones (eu+=eu+.snap).\n"
    "\n"
    "If --nodes names the shards of the old cluster, they keep their slots. Other shards\n"
    "get equal ranges. The backup or archive of a single shard holds only its keys.\n"
    "\n"
    "FILE may also be s3://BUCKET/NAME. Then it is copied to a temporary file in $TMPDIR\n"
    "or /var/tmp. lockstep backup --help names the variables with the credentials.\n"
    "For a repository, an archive or a backup of all shards, write s3://BUCKET/NAME/.\n"
    "\n"
    "  --to DATADIR     directory to make; it must be empty or not exist. It may be a\n"
    "                   mount point. As root, the files get the directory's owner\n"
    "  --set-aside      DATADIR may have files: those of a stopped node are moved to\n"
    "                   DATADIR/old-N, and others stay\n"
    "  --id N           id of this node; 3.blue stands for --id 3 --shard blue\n"
    "  --nodes LIST     all nodes of the new cluster, the same for each of them:\n"
    "                   ID[.SHARD]=HOST:PORT[:PEERPORT][/REGION],... Nodes without the\n"
    "                   name of a shard are of the first one\n"
    "  --shard NAME     shard of this node (default: the first one)\n"
    "  --uuid U         uuid of the new cluster. The first node needs none, and the\n"
    "                   command prints the uuid for the other nodes\n"
    "  --data END       where the data of the first node end, as the command printed it\n"
    "                   for the other nodes: VERSION/INDEX:TERM:DIGEST,..., one for each\n"
    "                   group. An archive is read up to there. Other data are refused,\n"
    "                   and so is another version of Lockstep. Needed with regions\n"
    "  --election-timeout-ms T\n"
    "                   of the new cluster, with a heartbeat of T/10 (default: those of\n"
    "                   the old one). Give the same T for each node\n"
    "  --suspend-ledgers\n"
    "                   suspend each ledger that has a consumer: clients can't change it,\n"
    "                   and no hold times out, until lockstep ledger replay resumes it.\n"
    "                   Give it for all nodes or for none\n"
    "  --to-revision R  archive only: the data at revision R. R can't lie inside one\n"
    "                   command or transaction; the message then names the nearest two\n"
    "  --to-time T      the data at time T, as in 2027-03-31T14:30:00+02:00 (RFC 3339) or\n"
    "                   ms since 1970. Of a repository: its last restore point up to T\n" KEYS_TEXT_AT(
        "                   ") "  --json           print one JSON object\n"
                               "  --help           show this help\n"
                               "\n"
                               "Exit codes:\n"
                               "  0  the directory is complete\n"
                               "  1  refused or failed; the message says why\n"
                               "  2  wrong command line\n";

static const char recover_usage[] =
    "Usage: lockstep recover OLDDIR --to DATADIR --id N --nodes LIST [OPTION]...\n"
    "Make a new cluster from one node when a majority is lost for good.\n"
    "\n"
    "WRITES THAT NEVER REACHED THIS NODE ARE LOST. Without --accept-data-loss this is\n"
    "a dry run: it prints what the node has, and writes nothing. OLDDIR is the data\n"
    "directory of the stopped node, whose files are kept. If several nodes are left, use\n"
    "the node whose last log entry has the highest term. If the terms are equal, use the\n"
    "highest index. lockstep verify prints both. If the log is damaged, this takes the\n"
    "entries before the damage, and names those that are lost. But first start all nodes:\n"
    "they repair each other if each entry has an intact copy.\n"
    "\n"
    "All nodes of the new cluster must begin with the same data. So copy this OLDDIR to\n"
    "the hosts of the other nodes. Never use the data directories that they have.\n"
    "\n"
    "  --to DATADIR        directory to make; it must be empty or not exist. It may be a\n"
    "                      mount point. As root, the files get the directory's owner\n"
    "  --set-aside         DATADIR may have files: those of a stopped node are moved to\n"
    "                      DATADIR/old-N, and others stay. So DATADIR may be OLDDIR\n"
    "  --id N              id of this node\n"
    "  --nodes LIST        all nodes of the new cluster:\n"
    "                      ID=HOST:PORT[:PEERPORT][/REGION],...\n"
    "  --uuid U            uuid of the new cluster, for its second and further nodes\n"
    "  --data END          belongs to --uuid: where the data of the first node end, as the\n"
    "                      command printed it. Other data are refused, and so is another\n"
    "                      version of Lockstep. Needed with regions\n"
    "  --group N           make a cluster without regions from the folder group-N, if\n"
    "                      OLDDIR has several groups. With regions, all are used\n"
    "  --accept-data-loss  write the new directory\n"
    "  --json              print one JSON object\n"
    "  --help              show this help\n"
    "\n"
    "Never start nodes of the old cluster again.\n"
    "\n"
    "Exit codes:\n"
    "  0  the directory is complete\n"
    "  1  refused, failed, or a dry run; the message says why\n"
    "  2  wrong command line\n";

struct restore {
    bool recover;
    const char *from;              /* the source, as the user gave it */
    uint32_t group;                /* the number of the group, if `from` is a data directory */
    const struct backup_set *set;  /* NULL unless `from` is a backup of all shards */
    struct restore_point *instant; /* NULL unless `from` is a repository */
    struct target_dir to;
    char *uuid, *shard;
    char *node_list;
    struct point point;
    struct data_ends wanted, loaded; /* --data, and what was read */
    struct new_shards *shards;
    struct new_cluster cluster; /* this node's shard, with the uuid of the first one */
    bool is_divided;            /* the dataset was made by new_shards_take */
    struct restore_findings findings;
    bool accept, json;
};

/* Prints what the surviving node has, and what is lost. */
static void loss_print(const struct restore *r, const struct dataset *dataset)
{
    FILE *out = r->json ? stderr : stdout; /* with --json only the object goes to standard output */
    struct configuration_server servers[REPLICA_SERVERS_MAX];
    struct configuration_settings settings;
    const struct snapshot_meta *m = &dataset->meta;
    const uint64_t now_ms = (uint64_t)time(NULL) * 1000;
    char when[40];
    unsigned other_voters = 0;
    bool complete = false;
    point_format_time(when, m->cluster_time_ms);
    fprintf(out,
            "%s holds entries up to index %" PRIu64 " of term %" PRIu64 ": revision %" PRIu64
            ", cluster time %s, %" PRIu64 " s ago\n",
            r->from, m->index, m->term, m->revision, when,
            now_ms > m->cluster_time_ms ? (now_ms - m->cluster_time_ms) / 1000 : 0);
    point_print_loss(out, dataset);
    if (m->configuration_len > 0 && configuration_check(m->configuration, m->configuration_len, REPLICA_SERVERS_MAX,
                                                        REPLICA_ADDRESS_MAX, &settings)) {
        const unsigned n = configuration_servers(m->configuration, servers, REPLICA_SERVERS_MAX);
        for (unsigned i = 0; i < n; i++) {
            other_voters += servers[i].voter && servers[i].id != dataset->node;
            complete = complete || (servers[i].voter && servers[i].id == dataset->node);
            fprintf(out, "  member of the old cluster: node %" PRIu64 " %s %s\n", servers[i].id, servers[i].address,
                    servers[i].voter ? "voter" : "learner");
        }
        const bool is_alone = complete && other_voters == 0;
        complete = is_alone && dataset->lost_last == 0;
        fprintf(out, "%s\n",
                complete   ? "It was the only voting node: it has every acknowledged write."
                : is_alone ? "It was the only voting node."
                           : "The voting nodes may have acknowledged writes without this node:");
    }
    if (!complete) {
        fprintf(out,
                "Every write after entry %" PRIu64
                ", acknowledged at %s or later, is lost.\nThe last entries may hold writes that were never "
                "acknowledged (-UNKNOWN). They are kept.\n",
                m->index, when);
    }
}

/* Writes the command for the other nodes. */
static void again_format(const struct restore *r, char *text, size_t size)
{
    char uuid[33], point[64] = "", group[24] = "", timeout[48] = "", data[DATA_ENDS_TEXT_MAX];
    hex_format(uuid, r->cluster.uuid, sizeof r->cluster.uuid);
    data_ends_format(&r->loaded, data);
    if (r->point.by_revision) {
        snprintf(point, sizeof point, " --to-revision %" PRIu64, r->point.revision);
    } else if (r->point.by_time) {
        snprintf(point, sizeof point, " --to-time %" PRIu64, r->point.time_ms);
    }
    if (r->group > 0) {
        snprintf(group, sizeof group, " --group %u", r->group);
    }
    if (r->cluster.election_timeout_ms > 0) {
        snprintf(timeout, sizeof timeout, " --election-timeout-ms %u", r->cluster.election_timeout_ms);
    }
    snprintf(text, size, "lockstep %s %s --nodes %s --uuid %s --data %s%s%s%s%s%s%s",
             r->recover ? "recover" : "restore", r->recover ? "COPY" : r->from, r->node_list, uuid, data, point, group,
             timeout, keys_given(), r->accept ? " --accept-data-loss" : "",
             r->loaded.suspends ? " --suspend-ledgers" : "");
}

static void done_print(const struct restore *r, const struct dataset *dataset)
{
    const struct snapshot_meta *m = &dataset->meta;
    char uuid[33], digest[17], new_digest[17], when[40], data[DATA_ENDS_TEXT_MAX], again[NEW_SHARDS_AGAIN_BYTES];
    hex_format(uuid, r->cluster.uuid, sizeof r->cluster.uuid);
    data_ends_format(&r->loaded, data);
    snprintf(digest, sizeof digest, "%016" PRIx64, r->loaded.at[0].digest); /* in the old cluster, at this revision */
    snprintf(new_digest, sizeof new_digest, "%016" PRIx64, store_digest(dataset->store));
    if (r->json) {
        json_t *report =
            json_pack("{s:s, s:I, s:s, s:I, s:I, s:I, s:I, s:I, s:s, s:I, s:s, s:s, s:b, s:o*}", "dir", r->to.path,
                      "id", (json_int_t)r->cluster.id, "uuid", uuid, "revision", (json_int_t)m->revision, "index",
                      (json_int_t)m->index, "term", (json_int_t)m->term, "time_ms",
                      (json_int_t)store_time_ms(dataset->store), "keys", (json_int_t)store_keys(dataset->store),
                      "digest", digest, "new_revision", (json_int_t)store_revision(dataset->store), "new_digest",
                      new_digest, "data", data, "password", restore_password_is_kept(dataset->store), "point_ms",
                      r->instant != NULL ? json_integer((json_int_t)r->instant->time_ms) : NULL);
        json_print(restore_findings_add(&r->findings, dataset->store, report));
        return;
    }
    point_format_time(when, store_time_ms(dataset->store));
    printf("%s: revision %" PRIu64 ", entry %" PRIu64 ", cluster time %s, %" PRIu64 " keys, digest %s\n", r->to.path,
           m->revision, m->index, when, store_keys(dataset->store), digest);
    printf("node %" PRIu64 " of the new cluster %s\n", r->cluster.id, uuid);
    printf("The new cluster counts revisions from %" PRIu64 ", and its digest is %s\n", store_revision(dataset->store),
           new_digest);
    again_format(r, again, sizeof again);
    if (r->shards->n > 1) {
        new_shards_advice(r->shards, &r->cluster, again, &r->to);
    } else {
        new_cluster_advice(&r->cluster, again, &r->to, r->recover ? r->from : NULL);
    }
    restore_findings_print(&r->findings, dataset->store, r->shards->n > 1);
    restore_password_warn(dataset->store);
}

/* Nodes that begin with different data would answer differently: an archive may have grown since the first node. */
static void unchecked_warn(const struct restore *r)
{
    char data[DATA_ENDS_TEXT_MAX];

    if (r->uuid != NULL && r->wanted.n == 0) {
        data_ends_format(&r->loaded, data);
        fprintf(stderr,
                "lockstep: warning: without --data, this node was not compared with the first one. Start it only if "
                "the first node's command printed --data %s\n",
                data);
    }
}

/* True if `dir` would lie inside `of`, which must not change. */
static bool is_inside(const char *dir, const char *of)
{
    char outer[PATH_MAX], parent[PATH_MAX], copy[PATH_MAX];
    if (realpath(dir, copy) == NULL) {
        snprintf(copy, sizeof copy, "%s", dir);
    }
    if (realpath(of, outer) == NULL || realpath(dirname(copy), parent) == NULL) {
        return false;
    }
    const size_t len = strlen(outer);
    return strncmp(parent, outer, len) == 0 && (parent[len] == '\0' || parent[len] == '/');
}

/* True if the target directory may be written. Otherwise prints why not. */
static bool target_is_ready(const struct restore *r)
{
    char why[TARGET_DIR_ERROR_MAX];
    const bool is_dry_run = r->recover && !r->accept;

    if (!(is_dry_run ? target_dir_check(&r->to, why) : target_dir_prepare(&r->to, why))) {
        fprintf(stderr, "lockstep: %s\n", why);
        return false;
    }
    return true;
}

/* True if the target lies outside the source. Otherwise prints why not. */
static bool target_is_outside(const struct restore *r)
{
    if (!is_inside(r->to.path, r->from)) {
        return true;
    }
    fprintf(stderr, "lockstep: %s lies inside %s, which must not change: give another directory%s\n", r->to.path,
            r->from, r->recover ? ", or that one itself with --set-aside" : "");
    return false;
}

/* Checks that the data can be read from one path, and written to the other. `source` receives the path of the group's
 * data. On failure, prints why and returns false. */
static bool paths_are_right(const struct restore *r, char source[DATADIR_PATH_MAX])
{
    char no_group[DATADIR_ERROR_MAX];
    if (!storage_name_is_remote(r->from) && access(r->from, R_OK) != 0) {
        fprintf(stderr, "lockstep: %s: %s\n", r->from, strerror(errno));
        return false;
    }
    if (!r->recover && data_dir_groups(r->from, (unsigned[DATA_DIR_GROUPS_MAX]){0}) > 1) {
        fprintf(stderr, "lockstep: %s is " IS_DATADIR "\n", r->from);
        return false;
    }
    if (!datadir_folder(r->from, r->group, source, no_group)) {
        fprintf(stderr, "lockstep: %s: %s\n", r->from, no_group);
        return false;
    }
    if (r->recover != (artifact_of(source) == ARTIFACT_DATADIR)) {
        fprintf(stderr, "lockstep: %s is %s\n", r->from,
                r->recover ? "not the data directory of a node. For backups and archives, use lockstep restore"
                           : IS_DATADIR);
        return false;
    }
    return target_is_outside(r);
}

static bool load_one(struct restore *r, const char *source, struct dataset *dataset, char error[POINT_ERROR_MAX])
{
    r->point.salvage = r->recover ? POINT_SALVAGE_ALWAYS : POINT_SALVAGE_NEVER;
    r->point.end = r->wanted.n > 0 ? &r->wanted.at[0] : NULL;
    if (!(r->recover ? point_load(source, &r->point, dataset, error, progress_show)
                     : source_load(source, &r->point, dataset, error))) {
        return false;
    }
    progress_clear();
    r->loaded = (struct data_ends){.at = {data_end_of(dataset)}, .n = 1};
    if (store_merge_origin(dataset->store) != 0) {
        store_merge_dissolve(dataset->store);
    }
    r->is_divided = r->shards->n > 1 || new_shards_were_there(dataset->store);
    return !r->is_divided || shard_source_divide(r->shards, r->from, dataset, error);
}

static bool load_set(struct restore *r, struct dataset *dataset, char error[POINT_ERROR_MAX])
{
    r->is_divided = true;
    r->loaded.n = 1;
    const bool ok = shard_source_load(r->shards, r->set, dataset, &r->loaded.at[0], error);
    if (ok && store_merge_origin(dataset->store) != 0) {
        store_merge_dissolve(dataset->store);
    }
    return ok;
}

static bool load_instant(struct restore *r, struct dataset *dataset, char error[POINT_ERROR_MAX])
{
    const bool ok = restore_point_load(r->instant, "", r->shards, dataset, &r->loaded.at[0]);

    snprintf(error, POINT_ERROR_MAX, "%s", r->instant->repository.error);
    r->is_divided = ok && (r->shards->n > 1 || new_shards_were_there(dataset->store));
    r->loaded.n = 1;
    return ok;
}

static bool load(struct restore *r, const char *source, struct dataset *dataset, char error[POINT_ERROR_MAX])
{
    new_shards_begin(r->shards, "");
    const bool ok =
        data_ends_same_version(&r->wanted, error) && (r->instant != NULL ? load_instant(r, dataset, error)
                                                      : r->set != NULL   ? load_set(r, dataset, error)
                                                                         : load_one(r, source, dataset, error));

    progress_clear();
    r->loaded.suspends = r->findings.ledgers.suspends;
    return ok && data_ends_check(&r->wanted, &r->loaded, r->from, r->recover, error);
}

/* Writes the node's directory. Suspending a ledger raises the revision, so this resets it afterwards: the report names
 * the old cluster's revision. */
static bool write_node(struct restore *r, struct dataset *dataset, char error[NEW_CLUSTER_ERROR_MAX])
{
    const uint64_t revision = store_revision(dataset->store);

    new_cluster_settings(&r->cluster, dataset);
    if (!restore_ledgers_take(&r->findings.ledgers, dataset->store, r->cluster.settings.feature_level, error)) {
        return false;
    }
    restore_fit_add(&r->findings.fit, dataset->store, r->shards->at[r->shards->own].name, "");
    const bool ok = r->is_divided ? new_shards_write(r->shards, &r->cluster, dataset, &r->to, error)
                                  : new_cluster_write(&r->cluster, dataset, &r->to, error);
    dataset->meta.revision = revision;
    return ok;
}

static int restore_run(struct restore *r)
{
    struct dataset dataset = {0};
    char error[POINT_ERROR_MAX], why[NEW_CLUSTER_ERROR_MAX] = "", source[DATADIR_PATH_MAX];
    if (r->set == NULL && r->instant == NULL && !paths_are_right(r, source)) {
        return EXIT_FAILED;
    }
    bool ok = load(r, source, &dataset, error);
    if (ok && r->recover) {
        loss_print(r, &dataset);
        if (!r->accept) {
            snprintf(error, sizeof error,
                     "this was a dry run; nothing is written. To continue, add --accept-data-loss");
            ok = false;
        }
    }
    if (ok) {
        ok = write_node(r, &dataset, why);
        snprintf(error, sizeof error, "%s", why);
    }
    if (ok) {
        done_print(r, &dataset);
        unchecked_warn(r);
    } else {
        fprintf(stderr, "lockstep: %s\n", error);
    }
    dataset_fini(&dataset);
    return ok ? EXIT_OK : EXIT_FAILED;
}

/* Checks the arguments. On failure, prints why and returns false. */
static bool arguments_ok(struct restore *r, const char *name)
{
    bool member = false;
    if (r->to.path == NULL || r->cluster.id == 0 || r->node_list == NULL) {
        fprintf(stderr, "lockstep %s: --to, --id and --nodes are needed (lockstep %s --help)\n", name, name);
        return false;
    }
    if (!new_shards_parse(r->shards, r->node_list, r->shard, &r->cluster) || !new_cluster_uuid(&r->cluster, r->uuid)) {
        return false;
    }
    for (unsigned i = 0; i < r->cluster.n_nodes; i++) {
        member = member || r->cluster.nodes[i].id == r->cluster.id;
    }
    if (!member) {
        fprintf(stderr, "lockstep %s: node %" PRIu64 "%s%s is not in --nodes\n", name, r->cluster.id,
                r->shard != NULL ? "." : "", r->shard != NULL ? r->shard : "");
    }
    if (r->recover && r->shards->n > 1) {
        fprintf(stderr, "lockstep recover: the new cluster has one shard: add others when it runs\n");
        return false;
    }
    if (r->point.by_revision && r->point.by_time) {
        fprintf(stderr, "lockstep %s: either --to-revision or --to-time\n", name);
        return false;
    }
    return member;
}

/* Checks that this node suspends ledgers if and only if the first one did, or they would answer differently. On
 * failure, prints why and returns false. */
static bool suspension_agrees(const struct restore *r)
{
    const bool suspends = r->findings.ledgers.suspends;

    if (r->recover) {
        return true;
    }
    if (suspends && r->uuid != NULL && r->wanted.n == 0) {
        fputs("lockstep restore: with --suspend-ledgers, --uuid needs --data: take both from what the first node's "
              "command printed\n",
              stderr);
        return false;
    }
    if (r->wanted.n > 0 && r->wanted.suspends != suspends) {
        fprintf(stderr,
                "lockstep: the first node was restored %s --suspend-ledgers: give that option for all nodes or for "
                "none. Nothing was written here\n",
                suspends ? "without" : "with");
        return false;
    }
    return true;
}

static bool id_take(void *ctx, char *text)
{
    struct restore *r = ctx;
    char *dot = strchr(text, '.');

    if (dot != NULL) {
        *dot = '\0';
        r->shard = dot + 1;
    }
    return option_u64("--id", text, 1, INT64_MAX, &r->cluster.id);
}

static bool revision_take(void *ctx, char *text)
{
    struct restore *r = ctx;

    r->point.by_revision = true;
    return option_u64("--to-revision", text, 0, INT64_MAX, &r->point.revision);
}

static bool time_take(void *ctx, char *text)
{
    struct restore *r = ctx;

    r->point.by_time = true;
    if (!timestamp_parse_instant(text, &r->point.time_ms)) {
        fprintf(stderr,
                "lockstep: --to-time wants ms since 1970, or a time with Z or an offset such as "
                "2027-03-31T14:30:00+02:00, not \"%s\"\n",
                text);
        return false;
    }
    return true;
}

static int groups_run(struct restore *r, int n, char *const *sources)
{
    struct restore_groups groups = {.sources = sources,
                                    .n = (unsigned)n,
                                    .point = &r->point,
                                    .instant = r->instant,
                                    .cluster = &r->cluster,
                                    .shards = r->shards,
                                    .to = &r->to,
                                    .node_list = r->node_list,
                                    .json = r->json,
                                    .old_dir = r->recover ? r->from : NULL,
                                    .accept = r->accept,
                                    .data = &r->wanted,
                                    .findings = &r->findings};

    if (r->uuid != NULL && r->wanted.n == 0) {
        fprintf(
            stderr,
            "lockstep %s: with regions, --uuid needs --data: take both from what the first node's command printed\n",
            r->recover ? "recover" : "restore");
        return EXIT_USAGE;
    }
    if (r->recover) {
        return target_is_outside(r) ? recover_groups_run(&groups) : EXIT_FAILED;
    }
    if (r->point.by_revision) {
        fprintf(stderr, "lockstep restore: each group has revisions of its own: use --to-time\n");
        return EXIT_USAGE;
    }
    return restore_groups_run(&groups);
}

static int shards_run(struct restore *r, const struct backup_set *set)
{
    if (r->point.by_revision || r->point.by_time) {
        fputs("lockstep restore: " SHARD_SOURCE_ONE_INSTANT "\n", stderr);
        return EXIT_USAGE;
    }
    if (region_of(r->cluster.nodes[0].address)[0] != '\0') {
        fprintf(stderr,
                "lockstep restore: %s has the shards of one group: leave the regions out of --nodes, or name each "
                "group: GROUP=DIR...\n",
                r->from);
        return EXIT_USAGE;
    }
    r->set = set;
    const int code = restore_run(r);
    r->set = NULL;
    return code;
}

/* Restores a backup of all groups, as if GROUP=FILE had been given for each. */
static int set_run(struct restore *r)
{
    static char texts[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX + PATH_MAX];
    char *sources[NODE_GROUPS_MAX], path[PATH_MAX], error[S3_ERROR_MAX];
    struct backup_set set;

    if (!backup_set_read(&set, r->from, error)) {
        fprintf(stderr, "lockstep: %s is no backup of all groups: %s\n", r->from, error);
        if (storage_name_is_remote(r->from)) {
            fputs("For a backup of one group, an object is named s3://BUCKET/NAME, with no / at its end.\n", stderr);
        }
        return EXIT_FAILED;
    }
    if (set.is_sharded) {
        return shards_run(r, &set);
    }
    for (unsigned i = 0; i < set.n; i++) {
        backup_set_member(&set, i, path);
        (void)snprintf(texts[i], sizeof texts[i], "%.16s=%s", set.groups[i], path);
        sources[i] = texts[i];
    }
    return groups_run(r, (int)set.n, sources);
}

static int instant_run(struct restore *r, char *const *repository)
{
    char when[40];
    const bool has_regions = r->instant->groups[0][0] != '\0';

    if (r->shards->has_regions && !has_regions) {
        fprintf(stderr, "lockstep restore: the cluster had no regions: leave them out of --nodes\n");
        return EXIT_USAGE;
    }
    if (!r->json) {
        point_format_time(when, r->instant->time_ms);
        printf("restore point %s\n", when);
    }
    return has_regions ? groups_run(r, 1, repository) : restore_run(r);
}

/* A repository grows while the nodes are made, so --data names the restore point of the first one. */
static int repository_run(struct restore *r, char *const *repository)
{
    const uint64_t time_ms = r->point.by_time ? r->point.time_ms : r->wanted.n > 0 ? r->wanted.at[0].index : UINT64_MAX;
    struct restore_point instant;
    int code = EXIT_FAILED;

    if (r->point.by_revision) {
        fprintf(stderr, "lockstep restore: the restore points of a repository are named by time: use --to-time\n");
        return EXIT_USAGE;
    }
    if (restore_point_init(&instant, r->from, time_ms)) {
        r->instant = &instant;
        r->findings.old_fit = &instant.fit;
        code = instant_run(r, repository);
        r->instant = NULL;
        r->findings.old_fit = NULL;
    } else {
        fprintf(stderr, "lockstep: %s\n", instant.repository.error);
    }
    restore_point_fini(&instant);
    return code;
}

static int command_run(struct restore *r, const struct command_line *line, int argc, char **argv)
{
    static struct new_shards shards;
    const int code = options_read(line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    r->shards = &shards;
    r->from = argv[optind];
    if (!arguments_ok(r, r->recover ? "recover" : "restore") || !suspension_agrees(r)) {
        return EXIT_USAGE;
    }
    if (!target_is_ready(r)) {
        return EXIT_FAILED;
    }
    const bool regions = region_of(r->cluster.nodes[0].address)[0] != '\0';
    if (r->recover ? regions : argc - optind > 1 || restore_groups_wanted(argv[optind])) {
        return groups_run(r, argc - optind, argv + optind);
    }
    if (!r->recover && repository_is_named(r->from)) {
        return repository_run(r, argv + optind);
    }
    if (!r->recover && (backup_set_is_named(r->from) || (regions && storage_name_is_remote(r->from)))) {
        return set_run(r);
    }
    if (regions) {
        fprintf(
            stderr,
            "lockstep: a cluster with regions is made from a backup of all groups, or of each group: GROUP=FILE...\n");
        return EXIT_USAGE;
    }
    return restore_run(r);
}

int command_restore(int argc, char **argv)
{
    struct restore r = {0};
    const struct option_rule rules[] = {{.name = "to", .text = &r.to.path},
                                        {.name = "set-aside", .flag = &r.to.set_aside},
                                        {.name = "id", .take = id_take, .ctx = &r},
                                        {.name = "nodes", .text = &r.node_list},
                                        {.name = "shard", .text = &r.shard},
                                        {.name = "uuid", .text = &r.uuid},
                                        {.name = "data", .take = data_ends_take, .ctx = &r.wanted},
                                        {.name = "election-timeout-ms",
                                         .u32 = &r.cluster.election_timeout_ms,
                                         .min = ELECTION_TIMEOUT_MS_MIN,
                                         .max = ELECTION_TIMEOUT_MS_MAX},
                                        {.name = "suspend-ledgers", .flag = &r.findings.ledgers.suspends},
                                        {.name = "to-revision", .take = revision_take, .ctx = &r},
                                        {.name = "to-time", .take = time_take, .ctx = &r},
                                        KEYS_RULE,
                                        {.name = "json", .flag = &r.json},
                                        {.name = NULL}};
    const struct command_line line = {.usage = restore_usage,
                                      .rules = rules,
                                      .operands = "FILE or DIR",
                                      .operands_min = 1,
                                      .operands_max = NEW_CLUSTER_GROUPS_MAX};

    return command_run(&r, &line, argc, argv);
}

int command_recover(int argc, char **argv)
{
    struct restore r = {.recover = true};
    const struct option_rule rules[] = {{.name = "to", .text = &r.to.path},
                                        {.name = "set-aside", .flag = &r.to.set_aside},
                                        {.name = "id", .u64 = &r.cluster.id, .min = 1, .max = INT64_MAX},
                                        {.name = "nodes", .text = &r.node_list},
                                        {.name = "uuid", .text = &r.uuid},
                                        {.name = "data", .take = data_ends_take, .ctx = &r.wanted},
                                        {.name = "group", .u32 = &r.group, .min = 1, .max = UINT32_MAX},
                                        {.name = "accept-data-loss", .flag = &r.accept},
                                        {.name = "json", .flag = &r.json},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = recover_usage, .rules = rules, .operands = "OLDDIR", .operands_min = 1, .operands_max = 1};

    return command_run(&r, &line, argc, argv);
}
