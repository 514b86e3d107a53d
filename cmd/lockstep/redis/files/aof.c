/* Append-only files. One file is an RDB file, commands, or both. From Redis 7 on a manifest names several of them.
 * They are replayed in this process, so the cluster gets only the result, and nothing if a file can't be read whole. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "cmd/lockstep/client/split_args.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/redis/files/command_file.h"
#include "cmd/lockstep/redis/import.h"
#include "cmd/lockstep/redis/files/replay.h"
#include "cmd/lockstep/redis/files/scratch.h"
#include "cmd/lockstep/redis/files/temporary.h"
#include "store/store.h"

struct aof {
    struct import *import;
    struct scratch *scratch;
    struct target target; /* executes in `scratch` */
    bool is_listed;       /* a manifest lists the files */
};

static bool execute(void *owner, const struct target_request *request)
{
    struct aof *aof = owner;
    return scratch_execute(aof->scratch, request, wall_ms(), aof->target.error);
}

/* --- One file ----------------------------------------------------------------------------------------------------- */

static bool load_item(struct aof *aof, const struct rdb_file *file, enum rdb_item_kind kind,
                      const struct rdb_item *item)
{
    const struct iovec load[] = {request_arg("FUNCTION"), request_arg("LOAD"), request_arg("REPLACE"), item->value};
    if (kind == RDB_ITEM_FUNCTION) {
        return execute(aof, &(struct target_request){.argv = load, .argc = 4});
    }
    return import_leaves_out(aof->import, item) || put_key(&aof->import->put, &aof->target, item, file->version, 0);
}

static bool load_items(struct aof *aof, struct rdb_file *file, const char *path)
{
    struct rdb_item item;
    enum rdb_item_kind kind;
    bool ok = true;
    while (ok && (kind = rdb_file_next(file, &item)) != RDB_ITEM_END) {
        ok = kind != RDB_ITEM_FAILED && load_item(aof, file, kind, &item);
        if (!ok) {
            import_fail("%s: the item before byte %" PRIu64 " can't be loaded: %s", path, file->at, aof->target.error);
        }
        rdb_item_free(&item);
    }
    return ok;
}

/* Loads the RDB preamble, if the file has one, and moves `commands` past it. */
static bool load_snapshot(struct aof *aof, struct command_file *commands, uint64_t bytes, const char *path)
{
    struct rdb_file file;
    char first;
    if (pread(commands->fd, &first, 1, 0) != 1 || first == '*' || first == '#') {
        return true;
    }
    bool ok =
        rdb_file_map(&file, commands->fd, bytes, path) && rdb_file_find_end(&file) && rdb_file_check(&file, NULL, NULL);
    if (!ok) {
        import_fail("%s", file.error);
    }
    import_is_part(aof->import, ok && (file.part != rdb_file_is_base || !aof->is_listed) ? file.part : NULL);
    import_note_indexes(aof->import, file.has_indexes);
    ok = ok && load_items(aof, &file, path);
    commands->at = file.bytes;
    rdb_file_close(&file);
    return ok;
}

static bool replay_write(struct aof *aof, const struct target_request *write, uint64_t end, const char *path)
{
    const struct iovec name = write->argv[0];
    if (write->database >= STORE_DATABASES) {
        aof->import->incomplete = "the file has writes to databases above 15, which were left out";
    } else if (!execute(aof, write)) {
        import_fail("%s: %.*s, before byte %" PRIu64
                    ", can't be replayed: %s. Start the old server with the file, and use --from",
                    path, (int)(name.iov_len < 40 ? name.iov_len : 40), (const char *)name.iov_base, end,
                    aof->target.error);
        return false;
    }
    return true;
}

static bool replay_commands(struct aof *aof, struct command_file *commands, uint64_t bytes, const char *path)
{
    struct replay replay = {0};
    struct target_request write;
    enum command_file_next next;
    while ((next = command_file_next(commands, bytes)) == COMMAND_FILE_COMMAND) {
        if (replay_command(&replay, commands->argv, commands->argc, &write) &&
            !replay_write(aof, &write, commands->at, path)) {
            return false;
        }
        if (!aof->import->quiet) {
            progress_show(commands->at, bytes);
        }
    }
    import_note_indexes(aof->import, replay.has_indexes);
    if (next == COMMAND_FILE_END && commands->at == bytes && !replay.in_transaction) {
        return true;
    }
    if (next == COMMAND_FILE_END) {
        import_fail("%s: the last %s is cut off, or is still being written. Stop the server; after a crash, "
                    "redis-check-aof --fix removes it",
                    path, replay.in_transaction ? "transaction" : "command");
    } else {
        import_fail("%s: the data after byte %" PRIu64 " can't be read: %s", path, commands->at,
                    next == COMMAND_FILE_FAILED ? strerror(errno) : "it is damaged");
    }
    return false;
}

static bool replay_file(struct aof *aof, const char *path)
{
    struct command_file commands = {.fd = open(path, O_RDONLY | O_CLOEXEC)};
    struct stat st;
    bool ok = commands.fd >= 0 && fstat(commands.fd, &st) == 0;
    if (!ok) {
        import_fail("%s: %s", path, strerror(errno));
    } else {
        ok = load_snapshot(aof, &commands, (uint64_t)st.st_size, path) &&
             replay_commands(aof, &commands, (uint64_t)st.st_size, path);
    }
    if (commands.fd >= 0) {
        close(commands.fd);
    }
    command_file_fini(&commands);
    return ok;
}

/* --- Manifests ---------------------------------------------------------------------------------------------------- */

static const char *value_of(const struct split_args *words, const char *name)
{
    for (size_t i = 0; i + 1 < words->n; i += 2) {
        if (strcmp(words->text[i], name) == 0) {
            return words->text[i + 1];
        }
    }
    return "";
}

/* Replays the file that a manifest line names, if its type is `wanted`. A line is like "file appendonly.aof.1.base.rdb
 * seq 1 type b". The types are base, history and incremental. */
static bool replay_line(struct aof *aof, const char *manifest, const char *line, char wanted, unsigned *files)
{
    const char *slash = strrchr(manifest, '/');
    struct split_args words = {0};
    char path[PATH_MAX];
    bool ok = split_args_parse(line, &words) == SPLIT_ARGS_OK;
    const char *name = ok ? value_of(&words, "file") : "", *type = ok ? value_of(&words, "type") : "";
    ok = name[0] != '\0' && strchr(name, '/') == NULL && strlen(type) == 1 && strchr("bhi", type[0]) != NULL;
    if (!ok) {
        import_fail("%s: this line can't be read: %.*s", manifest, (int)strcspn(line, "\r\n"), line);
    } else if (type[0] == wanted) {
        snprintf(path, sizeof path, "%.*s%s", slash != NULL ? (int)(slash + 1 - manifest) : 0, manifest, name);
        ++*files;
        ok = replay_file(aof, path);
    }
    split_args_free(&words);
    return ok;
}

static bool replay_manifest(struct aof *aof, const char *path)
{
    FILE *in = fopen(path, "re");
    char *line = NULL;
    size_t capacity = 0;
    unsigned files = 0;
    bool ok = true;
    if (in == NULL) {
        import_fail("%s: %s", path, strerror(errno));
        return false;
    }
    aof->is_listed = true;
    for (const char *type = "bi"; ok && *type != '\0' && ferror(in) == 0; type++) {
        if (fseek(in, 0, SEEK_SET) != 0) {
            import_fail("%s: %s", path, strerror(errno));
            ok = false;
        }
        while (ok && getline(&line, &capacity, in) > 0) {
            ok = strchr("#\r\n", line[0]) != NULL || replay_line(aof, path, line, *type, &files);
        }
    }
    if (ok && (files == 0 || ferror(in) != 0)) {
        import_fail("%s: the manifest %s", path, files == 0 ? "names no file" : "can't be read");
        ok = false;
    }
    free(line);
    (void)fclose(in);
    return ok;
}

static bool replay_folder(struct aof *aof, const char *path)
{
    DIR *folder = opendir(path);
    char manifest[PATH_MAX];
    unsigned found = 0;
    if (folder == NULL) {
        import_fail("%s: %s", path, strerror(errno));
        return false;
    }
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
        if (text_ends_with(entry->d_name, ".manifest") && strncmp(entry->d_name, "temp-", 5) != 0) {
            snprintf(manifest, sizeof manifest, "%s/%s", path, entry->d_name);
            found++;
        }
    }
    (void)closedir(folder);
    if (found != 1) {
        import_fail("%s: the folder has %u files *.manifest. Give one of them, the folder appendonlydir, or dump.rdb",
                    path, found);
    }
    return found == 1 && replay_manifest(aof, manifest);
}

/* --- The whole ---------------------------------------------------------------------------------------------------- */

static bool replay_path(struct aof *aof, const char *path)
{
    char manifest[PATH_MAX];
    struct stat st;
    if (stat(path, &st) == 0 && S_ISDIR(st.st_mode)) {
        return replay_folder(aof, path);
    }
    if (text_ends_with(path, ".manifest")) {
        return replay_manifest(aof, path);
    }
    /* Redis 7 moves the file of an older version into the folder, and keeps its name. */
    snprintf(manifest, sizeof manifest, "%s.manifest", path);
    if (text_ends_with(path, ".base.aof") || text_ends_with(path, ".incr.aof") || access(manifest, F_OK) == 0) {
        import_is_part(aof->import, "the file is one of several that form an append-only file: import their folder");
    }
    return replay_file(aof, path);
}

int import_aof_replay(struct import *import, const char *path)
{
    struct aof aof = {.import = import, .scratch = scratch_new(), .target = {.executes = execute, .owner = &aof}};
    if (aof.scratch == NULL) {
        import_fail("not enough memory");
        return -1;
    }
    int fd = -1;
    if (replay_path(&aof, path) && ((fd = temporary_open()) < 0 || !scratch_save(aof.scratch, fd))) {
        (void)temporary_failed(aof.target.error, sizeof aof.target.error);
        import_fail("%s", aof.target.error);
        if (fd >= 0) {
            close(fd);
        }
        fd = -1;
    }
    scratch_free(aof.scratch);
    return fd;
}
