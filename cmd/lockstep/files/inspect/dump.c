/* `lockstep dump`: prints log entries, headers and keys for people. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cmd/files/artifact.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/files/dataset.h"
#include "cmd/lockstep/files/inspect/dump_keys.h"
#include "cmd/files/entries.h"
#include "cmd/lockstep/options.h"
#include "cmd/files/point.h"
#include "cmd/lockstep/client/reply.h"
#include "consensus/members/configuration.h"
#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/files/sources/source.h"
#include "consensus/replica.h"
#include "store/division.h"
#include "store/merge.h"
#include "store/parts.h"

static const char usage_text[] =
    "Usage: lockstep dump [OPTION]... PATH\n"
    "Print log entries, snapshots and backups as text.\n"
    "\n"
    "PATH is the data directory of a stopped node, a backup, an archive, or a single\n"
    "file of one of these. Changes nothing.\n"
    "\n"
    "  --group N  print folder group-N, if a data directory has several groups\n"
    "  --from I   begin with log entry I\n"
    "  --to J     end with log entry J\n"
    "  --keys     print the keys of a backup or snapshot: type, revision, expiry (ms\n"
    "             since 1970) and value. Of a merge group, also its origins\n" KEYS_TEXT_AT(
        "             ") "  --json     print one JSON object per line; bytes that are not UTF-8 become\n"
                         "             \\u00XX, and \"binary\" is true\n"
                         "  --help     show this help\n"
                         "\n"
                         "The last entries in the log of a node may not be committed: the files don't tell.\n"
                         "\n"
                         "Exit codes:\n"
                         "  0  everything was printed\n"
                         "  1  something can't be read; the message says what\n"
                         "  2  wrong command line\n"
                         "  3  a write was cut short, or entries are missing; the message says where\n";

struct dump {
    uint32_t group;
    uint64_t from, to;
    bool keys, json;
    const struct backup_shard *shard; /* what the list of a backup of all shards says of the file; else NULL */
    const struct source *source;      /* the source that is being printed, or NULL */
    int code;                         /* exit code so far */
};

static void trouble(struct dump *d, int code, const char *path, const char *text)
{
    char shown[PATH_MAX];

    snprintf(shown, sizeof shown, "%s", path);
    source_reword(d->source, shown, sizeof shown);
    (void)fflush(stdout);
    fprintf(stderr, "lockstep dump: %s: %s\n", shown, text);
    d->code = d->code == EXIT_FAILED ? d->code : code;
}

/* --- Entries ----------------------------------------------------------------------------------------------------- */

static void args_print(unsigned database, const struct iovec *argv, unsigned argc)
{
    if (database != 0) {
        printf(" [database %u]", database);
    }
    for (unsigned i = 0; i < argc; i++) {
        putchar(' ');
        if (i == 0) {
            (void)fwrite(argv[i].iov_base, 1, argv[i].iov_len, stdout);
        } else {
            reply_print_quoted(stdout, argv[i].iov_base, argv[i].iov_len);
        }
    }
    putchar('\n');
}

static json_t *args_json(const struct iovec *argv, unsigned argc, bool *binary)
{
    json_t *words = json_array();
    for (unsigned i = 0; i < argc; i++) {
        json_array_append_new(words, json_bytes(argv[i].iov_base, argv[i].iov_len, binary));
    }
    return words;
}

static void transaction_print(const struct store_request *r)
{
    printf("  multi");
    for (unsigned i = 0; i < r->n_watches; i++) {
        printf(" watch:");
        reply_print_quoted(stdout, r->watches[i].key.iov_base, r->watches[i].key.iov_len);
        printf("@%" PRIu64, r->watches[i].revision);
    }
    putchar('\n');
    for (unsigned i = 0; i < r->n_commands; i++) {
        printf("   ");
        args_print(r->commands[i].database, r->commands[i].argv, r->commands[i].argc);
    }
    puts("  exec");
}

static json_t *transaction_json(const struct store_request *r, bool *binary)
{
    json_t *watches = json_array(), *commands = json_array();
    for (unsigned i = 0; i < r->n_watches; i++) {
        json_t *key = json_bytes(r->watches[i].key.iov_base, r->watches[i].key.iov_len, binary);
        json_array_append_new(watches,
                              json_pack("{s:o, s:I}", "key", key, "revision", (json_int_t)r->watches[i].revision));
    }
    for (unsigned i = 0; i < r->n_commands; i++) {
        json_array_append_new(commands, args_json(r->commands[i].argv, r->commands[i].argc, binary));
    }
    return json_pack("{s:o, s:o}", "watch", watches, "multi", commands);
}

static void commands_print(const struct wal_entry *entry)
{
    struct store_entry_reader r;
    char when[40];
    point_format_time(when, store_entry_time_ms(entry->data, entry->len));
    printf(" time %s%s\n", when, store_entry_is_part(entry->data) ? " part" : "");
    store_entry_reader_init(&r, entry->data, entry->len);
    while (store_entry_next(&r)) {
        if (r.request.command == NULL) {
            transaction_print(&r.request);
        } else {
            putchar(' ');
            args_print(r.request.database, r.request.argv, r.request.argc);
        }
    }
    store_entry_reader_fini(&r);
}

static void commands_json(const struct wal_entry *entry, json_t *object)
{
    struct store_entry_reader r;
    json_t *commands = json_array();
    bool binary = false;
    store_entry_reader_init(&r, entry->data, entry->len);
    while (store_entry_next(&r)) {
        json_array_append_new(commands, r.request.command == NULL ? transaction_json(&r.request, &binary)
                                                                  : args_json(r.request.argv, r.request.argc, &binary));
    }
    store_entry_reader_fini(&r);
    json_object_set_new(object, "time_ms", json_integer((json_int_t)store_entry_time_ms(entry->data, entry->len)));
    json_object_set_new(object, "commands", commands);
    if (store_entry_is_part(entry->data)) {
        json_object_set_new(object, "part", json_true());
    }
    if (binary) {
        json_object_set_new(object, "binary", json_true());
    }
}

/* Returns the members and settings of a configuration entry as JSON, or NULL if this version can't read the entry. */
static json_t *configuration_json(const void *data, size_t len)
{
    struct configuration_server servers[REPLICA_SERVERS_MAX];
    struct configuration_settings s;
    if (!configuration_check(data, len, REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, &s)) {
        return NULL;
    }
    const unsigned n = configuration_servers(data, servers, REPLICA_SERVERS_MAX);
    json_t *list = json_array();
    for (unsigned i = 0; i < n; i++) {
        json_array_append_new(list, json_pack("{s:I, s:s, s:b}", "id", (json_int_t)servers[i].id, "address",
                                              servers[i].address, "voter", servers[i].voter));
    }
    json_t *object = json_pack("{s:o, s:I, s:I, s:I, s:I, s:I}", "servers", list, "election_timeout_ms",
                               (json_int_t)s.election_timeout_ms, "heartbeat_ms", (json_int_t)s.heartbeat_ms,
                               "clock_rate_error_ppm", (json_int_t)s.rho_ppm, "feature_level",
                               (json_int_t)s.feature_level, "next_id", (json_int_t)s.next_id);
    if (s.placement.home[0] != '\0') {
        json_object_set_new(object, "home", json_string(s.placement.home));
        json_object_set_new(object, "survives", json_string(s.placement.survives_region ? "region" : "node"));
        json_object_set_new(object, "reads_everywhere", json_boolean(s.placement.reads_everywhere));
    }
    if (s.history.id != 0 || s.history.parent != 0) {
        char id[HISTORY_TEXT_BYTES], parent[HISTORY_TEXT_BYTES];
        history_id_format(s.history.id, id);
        history_id_format(s.history.parent, parent);
        json_object_set_new(
            object, "history",
            json_pack("{s:s, s:s, s:I}", "id", id, "parent", parent, "index", (json_int_t)s.history.index));
    }
    return object;
}

static void configuration_print(const void *data, size_t len)
{
    struct configuration_server servers[REPLICA_SERVERS_MAX];
    struct configuration_settings s;
    if (!configuration_check(data, len, REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, &s)) {
        puts("  not understood");
        return;
    }
    const unsigned n = configuration_servers(data, servers, REPLICA_SERVERS_MAX);
    for (unsigned i = 0; i < n; i++) {
        printf("  node %" PRIu64 " %s %s\n", servers[i].id, servers[i].address, servers[i].voter ? "voter" : "learner");
    }
    printf("  election-timeout %u ms, heartbeat %u ms, clock-rate-error %u ppm, feature level %u, next id %" PRIu64
           "\n",
           s.election_timeout_ms, s.heartbeat_ms, s.rho_ppm, s.feature_level, s.next_id);
    if (s.placement.home[0] != '\0') {
        printf("  home %s, survives %s, reads everywhere: %s\n", s.placement.home,
               s.placement.survives_region ? "region" : "node", s.placement.reads_everywhere ? "yes" : "no");
    }
    if (s.history.id != 0) {
        printf("  history %016" PRIx64 "\n", s.history.id);
    }
    if (s.history.parent != 0) {
        printf("  forked from history %016" PRIx64 " after entry %" PRIu64 "\n", s.history.parent, s.history.index);
    }
}

static const char *type_name(enum wal_entry_type type)
{
    return type == WAL_COMMAND ? "command" : type == WAL_BARRIER ? "barrier" : "configuration";
}

static void entry_print(const struct dump *d, const struct wal_entry *entry)
{
    const bool good = entry->type != WAL_COMMAND || store_entry_check(entry->data, entry->len) == STORE_OK;
    if (d->json) {
        json_t *object =
            json_pack("{s:I, s:I, s:s, s:I}", "index", (json_int_t)entry->index, "term", (json_int_t)entry->term,
                      "type", type_name(entry->type), "bytes", (json_int_t)entry->len);
        if (!good) {
            json_object_set_new(object, "error", json_string("written by a newer version"));
        } else if (entry->type == WAL_COMMAND) {
            commands_json(entry, object);
        } else if (entry->type == WAL_CHANGE) {
            json_t *c = configuration_json(entry->data, entry->len);
            json_object_set_new(object, "configuration", c != NULL ? c : json_null());
        }
        json_print_line(object);
        return;
    }
    printf("%" PRIu64 " term %" PRIu64 " %s", entry->index, entry->term, type_name(entry->type));
    if (!good) {
        puts(": written by a newer version");
    } else if (entry->type == WAL_COMMAND) {
        commands_print(entry);
    } else {
        putchar('\n');
        if (entry->type == WAL_CHANGE) {
            configuration_print(entry->data, entry->len);
        }
    }
}

static void entries_print(struct dump *d, struct entries *entries, const char *path)
{
    struct wal_entry entry;
    enum entries_state state;
    while ((state = entries_next(entries, &entry)) == ENTRIES_MORE || state == ENTRIES_GAP) {
        if (state == ENTRIES_GAP) {
            trouble(d, EXIT_PARTLY, path, entries->error);
            continue;
        }
        if (entry.index > d->to) {
            return;
        }
        if (entry.index >= d->from) {
            entry_print(d, &entry);
        }
    }
    if (state != ENTRIES_END) {
        trouble(d, state == ENTRIES_TORN ? EXIT_PARTLY : EXIT_FAILED, path, entries->error);
    }
}

/* --- Snapshots --------------------------------------------------------------------------------------------------- */

static void header_print(const struct dump *d, const struct dataset *dataset, const char *path)
{
    const struct snapshot_meta *m = &dataset->meta;
    char cluster[33], file_id[33], digest[17], when[40];
    hex_format(cluster, m->cluster, 16);
    hex_format(file_id, m->file_id, 16);
    point_format_time(when, m->cluster_time_ms);
    snprintf(digest, sizeof digest, "%016" PRIx64, dataset->end.digest);
    if (d->json) {
        json_t *c = m->configuration_len > 0 ? configuration_json(m->configuration, m->configuration_len) : NULL;
        json_print_line(json_pack("{s:s, s:I, s:I, s:I, s:I, s:s, s:s, s:s, s:I, s:I, s:I, s:I, s:o}", "snapshot", path,
                                  "index", (json_int_t)m->index, "term", (json_int_t)m->term, "revision",
                                  (json_int_t)m->revision, "time_ms", (json_int_t)m->cluster_time_ms, "digest", digest,
                                  "cluster", cluster, "file_id", file_id, "feature_level", (json_int_t)m->feature_level,
                                  "bytes", (json_int_t)dataset->end.file_bytes, "payload_bytes",
                                  (json_int_t)dataset->end.payload_bytes, "configuration_index",
                                  (json_int_t)m->configuration_index, "configuration", c != NULL ? c : json_null()));
        return;
    }
    printf("snapshot %s\n  index %" PRIu64 ", term %" PRIu64 ", revision %" PRIu64 ", time %s\n", path, m->index,
           m->term, m->revision, when);
    printf("  digest %s, cluster %s, file %s, feature level %u\n", digest, cluster, file_id, m->feature_level);
    printf("  %" PRIu64 " bytes in %" PRIu64 " blocks, of content %" PRIu64 "; configuration of entry %" PRIu64 ":\n",
           dataset->end.file_bytes, dataset->end.blocks, dataset->end.payload_bytes, m->configuration_index);
    if (m->configuration_len > 0) {
        configuration_print(m->configuration, m->configuration_len);
    }
}

/* Prints the origins of a merge group's store, and nothing for any other store. */
static void origins_print(const struct dump *d, const struct store *store)
{
    struct store_merge_info info;
    store_merge_info(store, &info);
    for (const struct store_merge_origin *o = info.origins; o < info.origins + info.n_origins; o++) {
        const char *state = o->origin == info.origin             ? "own"
                            : o->timestamp == STORE_MERGE_SEALED ? "sealed"
                            : o->is_retired                      ? "retired"
                                                                 : "living";
        char origin[9];
        snprintf(origin, sizeof origin, "%08" PRIx32, o->origin);
        if (d->json) {
            json_print_line(json_pack("{s:s, s:s}", "origin", origin, "state", state));
        } else {
            printf("  origin %s: %s\n", origin, state);
        }
    }
}

static void snapshot_print(struct dump *d, struct env *env, const char *name, const char *path)
{
    struct dataset dataset;
    if (!dataset_read(&dataset, env, name, d->keys ? DATASET_LOADED : DATASET_HEADERS, NULL)) {
        trouble(d, EXIT_FAILED, path, dataset.error);
    } else {
        header_print(d, &dataset, path);
        if (d->keys) {
            origins_print(d, dataset.store);
        }
        if (d->keys && d->shard != NULL) {
            store_prepared_resolve_all(dataset.store, &d->shard->commits);
            store_division_show(dataset.store, &d->shard->slots);
        }
        if (d->keys && !dump_keys(dataset.store, d->json)) {
            trouble(d, EXIT_FAILED, path, "out of memory");
        }
    }
    dataset_fini(&dataset);
}

static void snapshot_file_print(struct dump *d, const char *path)
{
    const struct file_env_config config = {.file = path, .mode = FILE_ENV_FROZEN};
    char error[FILE_ENV_ERROR_MAX], name[SNAPSHOT_NAME_BYTES];
    struct env *env = file_env_new(&config, error);
    if (env == NULL) {
        trouble(d, EXIT_FAILED, path, error);
        return;
    }
    snprintf(name, sizeof name, "%s", artifact_basename(path));
    snapshot_print(d, env, name, d->source->name);
    file_env_free(env);
}

/* --- Directories ------------------------------------------------------------------------------------------------- */

static void state_print(const struct dump *d, const struct datadir *dir)
{
    const struct slots_state *s = &dir->state;
    char cluster[33], incarnation[17];
    hex_format(cluster, s->cluster, 16);
    snprintf(incarnation, sizeof incarnation, "%016" PRIx64, s->incarnation);
    if (d->json) {
        json_print_line(json_pack("{s:I, s:I, s:s, s:I, s:I, s:I, s:s}", "node", (json_int_t)s->id, "copy",
                                  (json_int_t)s->copy, "cluster", cluster, "term", (json_int_t)s->term, "vote",
                                  (json_int_t)s->vote, "starts", (json_int_t)s->starts, "incarnation", incarnation));
        return;
    }
    printf("state: node %" PRIu64 ", copy %u, of cluster %s, term %" PRIu64 ", vote %" PRIu64 ", %" PRIu64
           " starts, incarnation %s\n",
           s->id, s->copy, cluster, s->term, s->vote, s->starts, incarnation);
}

static void salvage_print(struct dump *d, struct datadir *dir, struct log_position base, const char *path)
{
    struct salvage salvage;
    struct entries entries;

    if (salvage_open(&salvage, dir, base) == WAL_OK) {
        entries_open_salvage(&entries, &salvage);
        entries_print(d, &entries, path);
        entries_close(&entries);
    }
    salvage_close(&salvage);
}

static void datadir_print(struct dump *d, const char *path)
{
    char error[DATADIR_ERROR_MAX];
    struct datadir dir;
    if (!datadir_open(&dir, path, error)) {
        trouble(d, EXIT_FAILED, path, error);
        return;
    }
    if (dir.slots_status == SLOTS_OK) {
        state_print(d, &dir);
    } else {
        trouble(d, EXIT_FAILED, path, dir.slots_error);
    }
    for (size_t i = 0; snapshot_dir_at(dir.snapshots, i) != NULL; i++) {
        const struct snapshot_info *info = snapshot_dir_at(dir.snapshots, i);
        char name[SNAPSHOT_NAME_BYTES];
        snapshot_name_format(name, info->index, info->term, "");
        snapshot_print(d, dir.env, name, name);
    }
    const struct snapshot_info *newest = snapshot_dir_newest(dir.snapshots);
    const uint64_t index = newest != NULL ? newest->index : 0, term = newest != NULL ? newest->term : 0;
    const bool has_log = dir.wal_files > 0 || datadir_is_repairing(&dir);
    const enum wal_status status = has_log ? datadir_open_wal(&dir, index, term, error) : WAL_OK;
    if (status == WAL_CORRUPT) {
        salvage_print(d, &dir, (struct log_position){term, index}, path);
    }
    if (status != WAL_OK) {
        trouble(d, EXIT_FAILED, path, error);
    } else if (has_log) {
        struct entries entries;
        entries_open_log(&entries, &dir, d->from);
        entries_print(d, &entries, path);
        entries_close(&entries);
    }
    datadir_close(&dir);
}

struct archive_dump {
    struct dump *d;
    struct env *env;
};

static void archive_snapshot_cb(void *ctx, const char *name, uint64_t size)
{
    struct archive_dump *a = ctx;
    uint64_t index, term;
    (void)size;
    if (snapshot_name_parse(name, &index, &term)) {
        snapshot_print(a->d, a->env, name, name);
    }
}

static void archive_print(struct dump *d, const char *path)
{
    const struct file_env_config config = {.dir = path, .mode = FILE_ENV_FROZEN};
    char error[FILE_ENV_ERROR_MAX];
    struct archive_dump a = {d, file_env_new(&config, error)};
    struct entries entries;
    if (a.env == NULL) {
        trouble(d, EXIT_FAILED, path, error);
        return;
    }
    (void)a.env->ops->list(a.env, archive_snapshot_cb, &a);
    if (entries_open_archive(&entries, path, d->from)) {
        entries_print(d, &entries, path);
    } else {
        trouble(d, EXIT_FAILED, path, entries.error);
    }
    entries_close(&entries);
    file_env_free(a.env);
}

static void entries_file_print(struct dump *d, enum artifact kind, const char *path)
{
    struct entries entries;
    if (kind == ARTIFACT_SEGMENT ? entries_open_segment(&entries, path) : entries_open_archive_file(&entries, path)) {
        entries_print(d, &entries, path);
    } else {
        trouble(d, EXIT_FAILED, path, entries.error);
    }
    entries_close(&entries);
}

static void local_print(struct dump *d, const char *given)
{
    char path[DATADIR_PATH_MAX], error[DATADIR_ERROR_MAX];
    if (!datadir_folder(given, d->group, path, error)) {
        trouble(d, EXIT_FAILED, given, error);
        return;
    }
    const enum artifact kind = artifact_of(path);
    switch (kind) {
    case ARTIFACT_NONE:
        trouble(d, EXIT_FAILED, path, strerror(errno));
        break;
    case ARTIFACT_UNKNOWN:
        trouble(d, EXIT_FAILED, path, "it is not a file or directory of Lockstep");
        break;
    case ARTIFACT_NODES:
    case ARTIFACT_MIRROR:
        trouble(d, EXIT_FAILED, path, "it is a text file: print it with cat");
        break;
    case ARTIFACT_SLOTS:
    case ARTIFACT_CHECKPOINT:
        trouble(d, EXIT_FAILED, path, "give its data directory instead");
        break;
    case ARTIFACT_DATADIR:
        datadir_print(d, path);
        break;
    case ARTIFACT_ARCHIVE:
        archive_print(d, path);
        break;
    case ARTIFACT_SNAPSHOT:
        snapshot_file_print(d, path);
        break;
    case ARTIFACT_ENTRIES:
    case ARTIFACT_SEGMENT:
        entries_file_print(d, kind, path);
        break;
    }
}

static void path_print(struct dump *d, const char *name)
{
    struct source source;

    d->source = &source;
    if (source_init_any(&source, name)) {
        local_print(d, source.path);
    } else {
        trouble(d, EXIT_FAILED, name, source.storage.error);
    }
    d->source = NULL;
    source_fini(&source);
}

static void member_cb(void *ctx, const struct backup_set *set, unsigned i, const char *path)
{
    struct dump *d = ctx;

    d->shard = set->is_sharded ? &set->shards[i] : NULL;
    path_print(d, path);
    d->shard = NULL;
}

static void list_fault_cb(void *ctx, const struct backup_set *set, const char *error)
{
    trouble(ctx, EXIT_FAILED, set->name, error);
}

static void set_print(struct dump *d, const char *name)
{
    backup_set_visit(name, &(struct backup_set_visitor){member_cb, list_fault_cb, d});
}

int command_dump(int argc, char **argv)
{
    struct dump d = {.to = UINT64_MAX};
    const struct option_rule rules[] = {{.name = "group", .u32 = &d.group, .min = 1, .max = UINT32_MAX},
                                        {.name = "from", .u64 = &d.from, .min = 0, .max = INT64_MAX},
                                        {.name = "to", .u64 = &d.to, .min = 0, .max = INT64_MAX},
                                        {.name = "keys", .flag = &d.keys},
                                        KEYS_RULE,
                                        {.name = "json", .flag = &d.json},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "PATH", .operands_min = 1, .operands_max = 1};
    const int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    (backup_set_is_named(argv[optind]) ? set_print : path_print)(&d, argv[optind]);
    return d.code;
}
