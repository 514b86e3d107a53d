/* The import of a file: copies its keys, and compares them afterwards. An append-only file becomes an RDB file first.
 */
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "cmd/files/staged_file.h"
#include "cmd/lockstep/cluster/view/node_status.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/redis/files/acl_file.h"
#include "cmd/lockstep/redis/import.h"
#include "store/store.h"

/* --- FILE.progress ------------------------------------------------------------------------------------------------ */

/* Tells one file from another: its length and its checksum. */
struct identity {
    uint64_t bytes, checksum;
};

static struct identity identity_of(const struct rdb_file *file)
{
    struct identity identity = {.bytes = file->bytes};
    memcpy(&identity.checksum, file->data + file->bytes - sizeof identity.checksum, sizeof identity.checksum);
    return identity;
}

/* The progress file has these fields: the input's length and checksum, the offset reached, the next database; the
 * numbers of keys and functions copied; those of keys refused, left out, and expired; the cluster's uuid. */
#define PROGRESS_FORMAT                                                                                                \
    "%" PRIu64 " %" PRIx64 " %" PRIu64 " %u %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %s\n"
#define PROGRESS_SCAN                                                                                                  \
    "%" SCNu64 " %" SCNx64 " %" SCNu64 " %u %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64 " %32s"
#define PROGRESS_FIELDS 10

/* Replaces FILE.progress atomically. The file only saves time: keys may safely be written again. */
static bool progress_write(const struct import *import, const struct rdb_file *file, const char *path)
{
    const struct identity identity = identity_of(file);
    struct staged_file staged;
    if (import->cluster[0] == '\0') {
        return false; /* the next attempt could not tell whether it has the same cluster */
    }
    if (!staged_file_open(&staged, path, ".new", 0666)) {
        return false;
    }
    const bool ok = fprintf(staged.out, PROGRESS_FORMAT, identity.bytes, identity.checksum, import->at,
                            import->database, import->keys, import->functions, import->refused,
                            import->passed_at.strange, import->passed_at.expired, import->cluster) > 0;
    return staged_file_finish(&staged, ok);
}

/* Loads the progress file. Returns false if there is none, or if it is about another file or another cluster. */
static bool progress_read(struct import *import, struct rdb_file *file, const char *path)
{
    const struct identity identity = identity_of(file);
    struct identity found;
    struct import_passed passed;
    uint64_t at, keys, functions, refused;
    char cluster[sizeof import->cluster];
    unsigned database;
    FILE *in = fopen(path, "re");
    const bool ok =
        in != NULL && fscanf(in, PROGRESS_SCAN, &found.bytes, &found.checksum, &at, &database, &keys, &functions,
                             &refused, &passed.strange, &passed.expired, cluster) == PROGRESS_FIELDS;
    if (in != NULL) {
        (void)fclose(in);
    }
    if (!ok || found.bytes != identity.bytes || found.checksum != identity.checksum || at < file->at ||
        at >= file->bytes || strcmp(cluster, import->cluster) != 0) {
        return false;
    }
    import->at = file->at = at;
    import->database = file->database = database;
    import->keys = keys;
    import->functions = functions;
    import->refused = refused;
    import->passed = import->passed_at = passed;
    import->keys_before = keys;
    return true;
}

/* --- Before the first key ----------------------------------------------------------------------------------------- */

static bool count_failed(struct target *target, const char *command, const struct reply_item *reply)
{
    snprintf(target->error, sizeof target->error, "can't see whether the cluster holds keys already: %s says: %.*s",
             command, reply->len < 250 ? (int)reply->len : 250, reply->text);
    return false;
}

/* Counts keys with INFO, which covers only the node's own shard, and may miss acknowledged writes. */
static bool count_by_info(struct target *target, uint64_t *keys)
{
    const struct iovec argv[] = {{"INFO", 4}, {"keyspace", 8}};
    struct reply_item reply;
    if (!target_call(target, &(struct target_request){.argv = argv, .argc = 2}, &reply)) {
        return false;
    }
    if (reply_is_error(&reply)) {
        return count_failed(target, "INFO", &reply);
    }
    const char *at = reply.text, *end = reply.text + reply.len;
    while (!reply.is_null && (at = memmem(at, (size_t)(end - at), "keys=", 5)) != NULL) {
        at += 5;
        *keys += strtoull(at, NULL, 10);
    }
    return true;
}

/* Counts with DBSIZE, which is linearizable. A database that can't be selected is skipped: the import can't write there
 * either. Without shards, INFO's count stands in if DBSIZE is refused. */
bool import_cluster_keys(struct import *import, uint64_t *keys)
{
    const struct iovec argv[] = {{"DBSIZE", 6}};
    struct target *target = &import->target;
    struct reply_item reply;
    uint64_t counted = 0;
    *keys = 0;
    if (!target_find_shards(target) || (!target->is_sharded && !count_by_info(target, keys))) {
        return false;
    }
    for (unsigned database = 0; database < STORE_DATABASES; database++) {
        if (!target_call(target, &(struct target_request){.database = database, .argv = argv, .argc = 1}, &reply)) {
            if (!target_drop_unselected(target)) {
                return false;
            }
        } else if (reply.type != ':') {
            return !target->is_sharded || count_failed(target, "DBSIZE", &reply);
        } else {
            counted += (uint64_t)reply.integer;
        }
    }
    *keys = counted;
    return true;
}

/* Looks up the cluster's uuid. It stays unknown if the user lacks the permission, or no node answers yet. */
static void find_cluster(struct import *import)
{
    struct node_status *status = malloc(sizeof *status);
    char error[CONNECTION_ERROR_MAX];
    unsigned at;
    if (status != NULL && node_status_first(&import->target.seeds, import->target.timeout_ms, status, &at, error)) {
        memcpy(import->cluster, status->cluster, sizeof import->cluster);
    }
    free(status);
}

bool import_cluster_is_empty(struct import *import)
{
    uint64_t keys;
    if (!import_cluster_keys(import, &keys)) {
        import_fail("%s", import->target.error);
        return false;
    }
    if (keys > 0) {
        import_fail("the cluster holds %" PRIu64 " keys already. With --replace, the import replaces keys of the same "
                    "name, and keeps the others",
                    keys);
    }
    return keys == 0;
}

/* --- Copying ------------------------------------------------------------------------------------------------------ */

static bool put_item(struct import *import, const struct rdb_file *file, enum rdb_item_kind kind,
                     const struct rdb_item *item)
{
    if (kind == RDB_ITEM_FUNCTION) {
        return import_function_put(import, item->value, item->database, file->at);
    }
    if (import_leaves_out(import, item)) {
        return true;
    }
    if (item->deadline_ms != 0 && item->deadline_ms <= wall_ms()) {
        import->passed.expired++;
        return true;
    }
    const uint64_t tag = import_remember(import, item, file->at);
    return tag != 0 && put_key(&import->put, &import->target, item, file->version, tag);
}

static bool copy(struct import *import, struct rdb_file *file, const char *progress_path)
{
    struct progress progress = {
        .of = file->bytes, .begun = file->at, .begun_ms = now_ms(), .things = "keys", .done = file->at};
    uint64_t saved_ms = now_ms();
    struct rdb_item item;
    enum rdb_item_kind kind;
    import_copy_begin(import);
    while ((kind = rdb_file_next(file, &item)) != RDB_ITEM_END && kind != RDB_ITEM_FAILED) {
        const bool ok = put_item(import, file, kind, &item);
        rdb_item_free(&item);
        if (!ok) {
            import_fail("%s. Run the command again to continue", import->target.error);
            return false;
        }
        progress.done = file->at;
        progress.n = import->keys - import->keys_before;
        if (import->next_tag % 256 == 0 && now_ms() - saved_ms > 1000) {
            saved_ms = now_ms();
            (void)progress_write(import, file, progress_path);
            if (!import->quiet) {
                progress_bar(&progress);
            }
        }
    }
    if (!target_finish(&import->target)) {
        import_fail("%s. Run the command again to continue", import->target.error);
        return false;
    }
    if (kind == RDB_ITEM_FAILED) {
        import_fail("%s", file->error);
    }
    return kind == RDB_ITEM_END;
}

/* --- The whole ---------------------------------------------------------------------------------------------------- */

static void no_progress(void *ctx, uint64_t bytes)
{
    const struct rdb_file *file = ctx;
    progress_show(bytes, file->bytes);
}

static int copy_and_check(struct import *import, struct rdb_file *file, const char *progress_path)
{
    const uint64_t first = file->at;
    if (!rdb_file_check(file, no_progress, file)) {
        import_fail("%s", file->error);
        return EXIT_FAILED;
    }
    progress_clear();
    import_is_part(import, file->part);
    import_note_indexes(import, file->has_indexes);
    if (!target_find_shards(&import->target)) {
        import_fail("%s", import->target.error);
        return EXIT_FAILED;
    }
    find_cluster(import);
    const bool continues = !import->restarts && progress_read(import, file, progress_path);
    if (continues) {
        fprintf(stderr, "lockstep import: continuing after %" PRIu64 " keys, as %s says\n", import->keys,
                progress_path);
    } else if (!import->replaces && !import_cluster_is_empty(import)) {
        return EXIT_FAILED;
    }
    import->bytes = file->bytes;
    import->begun_ms = now_ms();
    if (!copy(import, file, progress_path)) {
        (void)progress_write(import, file, progress_path);
        return EXIT_FAILED;
    }
    import->ended_ms = now_ms();
    file->at = first;
    file->database = 0;
    const int code = import->checks ? import_check_file(import, file) : EXIT_OK;
    if (code == EXIT_OK) {
        (void)unlink(progress_path);
    }
    return code;
}

/* True if a nodes.conf beside the file lists several primaries. Files of Redis 7.2 and older don't say themselves that
 * they come from a Redis Cluster. */
static bool lies_in_cluster_node(const char *path)
{
    char *real = realpath(path, NULL), nodes[PATH_MAX], *line = NULL;
    size_t capacity = 0;
    unsigned primaries = 0;
    if (real == NULL) {
        return false;
    }
    snprintf(nodes, sizeof nodes, "%s/%snodes.conf", dirname(real), text_ends_with(path, ".manifest") ? "../" : "");
    FILE *in = fopen(nodes, "re");
    while (in != NULL && getline(&line, &capacity, in) > 0) {
        primaries += strstr(line, "master") != NULL;
    }
    if (in != NULL) {
        (void)fclose(in);
    }
    free(line);
    free(real);
    return primaries > 1;
}

static int import_rdb(struct import *import, struct rdb_file *file, const char *path)
{
    char progress_path[PATH_MAX - 8];
    size_t len = strlen(path);
    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    if (snprintf(progress_path, sizeof progress_path, "%.*s.progress", (int)len, path) >= (int)sizeof progress_path) {
        import_fail("the path of FILE is too long");
        return EXIT_USAGE;
    }
    if (lies_in_cluster_node(path)) {
        import_is_part(import,
                       "the file lies beside the nodes.conf of a Redis Cluster: import the file of each primary");
    }
    const int code = copy_and_check(import, file, progress_path);
    progress_clear();
    return code;
}

static bool is_preamble(const char *path)
{
    struct rdb_file file;
    struct rdb_item item;
    if (!rdb_file_open(&file, path)) {
        return false;
    }
    (void)rdb_file_next(&file, &item);
    rdb_item_free(&item);
    rdb_file_close(&file);
    return file.is_preamble;
}

enum file_kind { FILE_RDB, FILE_AOF, FILE_ACL };

/* Detects the kind of file. An unrecognized one counts as an RDB file, whose reader then says what is wrong. */
static enum file_kind kind_of(const char *path)
{
    struct stat st;
    char head[4096] = "";
    size_t len = 0;
    const bool exists = stat(path, &st) == 0;
    if (!exists || !S_ISREG(st.st_mode)) {
        return exists && S_ISDIR(st.st_mode) ? FILE_AOF : FILE_RDB;
    }
    FILE *in = fopen(path, "re");
    if (in != NULL) {
        len = fread(head, 1, sizeof head - 1, in);
        (void)fclose(in);
    }
    if (acl_file_begins(head, len) || text_ends_with(path, ".acl")) {
        return FILE_ACL;
    }
    const bool has_commands = head[0] == '*' || strncmp(head, "#TS:", 4) == 0;
    const bool is_empty = st.st_size == 0 && text_ends_with(path, ".aof");
    return has_commands || is_empty || text_ends_with(path, ".manifest") || is_preamble(path) ? FILE_AOF : FILE_RDB;
}

static int import_acl(struct import *import, const char *path)
{
    struct names users = {0};
    import->is_of_users = true;
    const bool ok =
        acl_file_read(path, &users) && import_users_check(import, &users) && import_users_put(import, &users);
    names_clear(&users);
    return ok ? EXIT_OK : EXIT_FAILED;
}

int import_file(struct import *import, const char *path)
{
    const enum file_kind kind = kind_of(path);
    struct rdb_file file;
    bool is_open;
    if (kind == FILE_ACL) {
        return import_acl(import, path);
    }
    if (kind == FILE_AOF) {
        const int fd = import_aof_replay(import, path);
        if (fd < 0) {
            return EXIT_FAILED;
        }
        is_open = rdb_file_map(&file, fd, (uint64_t)lseek(fd, 0, SEEK_END), path);
        close(fd);
    } else {
        is_open = rdb_file_open(&file, path);
    }
    if (!is_open) {
        import_fail("%s", file.error);
        return EXIT_FAILED;
    }
    const int code = import_rdb(import, &file, path);
    rdb_file_close(&file);
    return code;
}
