/* --follow as a replica: copies a snapshot of each server, and replays the commands of its replication stream.
 *
 * The replay may go wrong for single keys. The cluster lets a key expire before the command arrives that extends its
 * life, it may refuse a command, or execute one twice after a lost connection. None of that stops the replay: the
 * comparison at the end copies such keys again. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/redis/servers/live.h"
#include "store/arg.h"
#include "store/command.h"

#define POLL_MS 5u

/* --- Snapshots ---------------------------------------------------------------------------------------------------- */

/* Waits for the server's snapshot, and checks it. Returns NULL on success, or else the error. */
static const char *await_snapshot(struct live_server *server)
{
    struct psync_state state;
    while (!(state = psync_state(server->replica)).has_snapshot) {
        if (state.error != NULL) {
            return state.error;
        }
        pause_ms(POLL_MS);
    }
    if (!rdb_file_map(&server->snapshot, state.snapshot_fd, state.snapshot_bytes, "the server's snapshot") ||
        !rdb_file_check(&server->snapshot, NULL, NULL)) {
        return server->snapshot.error;
    }
    server->stream.fd = state.stream_fd;
    server->replay.database = server->snapshot.stream_database;
    return NULL;
}

bool live_replica_open(struct live *live)
{
    char error[SOURCE_ERROR_MAX];
    const char *why = NULL;
    for (unsigned i = 0; why == NULL && i < live->topology.n; i++) {
        live->servers[i].replica = psync_open(&live->servers[i].access, live->query->timeout_ms, error);
        why = live->servers[i].replica == NULL ? error : NULL;
    }
    for (unsigned i = 0; why == NULL && i < live->topology.n; i++) {
        why = await_snapshot(&live->servers[i]);
    }
    if (why != NULL) {
        import_fail("note: can't follow as a replica, so CLIENT TRACKING is used (%s)", why);
        live_replica_close(live);
    }
    return why == NULL;
}

void live_replica_close(struct live *live)
{
    for (unsigned i = 0; i < live->topology.n; i++) {
        struct live_server *server = &live->servers[i];
        rdb_file_close(&server->snapshot);
        command_file_fini(&server->stream);
        psync_close(server->replica);
        server->stream = (struct command_file){0};
        server->replica = NULL;
    }
}

/* Copies the snapshot's keys. Its function libraries are skipped, since live_copy_functions asks the server. */
static bool load_snapshot(struct live *live, struct live_server *server)
{
    struct rdb_file *file = &server->snapshot;
    struct progress progress = {.of = file->bytes, .begun_ms = now_ms(), .things = "keys"};
    struct rdb_item item;
    enum rdb_item_kind kind;
    bool ok = true;
    while (ok && (kind = rdb_file_next(file, &item)) != RDB_ITEM_END) {
        ok = kind == RDB_ITEM_FAILED ? source_fail(&server->source, "%s", file->error)
                                     : kind == RDB_ITEM_FUNCTION || live_copy_key(live, &item, file->version);
        rdb_item_free(&item);
        progress.done = file->at;
        if (++progress.n % 256 == 0 && !live->import->quiet) {
            progress_bar(&progress);
        }
    }
    rdb_file_close(file);
    psync_release(server->replica, 0);
    return ok;
}

bool live_replica_load(struct live *live)
{
    bool ok = true;
    for (unsigned i = 0; ok && i < live->topology.n; i++) {
        ok = load_snapshot(live, &live->servers[i]);
    }
    return ok && target_finish(&live->import->target);
}

/* --- One command -------------------------------------------------------------------------------------------------- */

/* The tag of SWAPDB holds both databases. */
enum { TAG_ANY, TAG_DELETION, TAG_SWAP };

static void report_refusal(struct live *live, const char *what, struct iovec text)
{
    if (!live->told_refusal) {
        live->told_refusal = true;
        import_fail("note: some changes are copied only at the end. The first: %s%.*s", what,
                    (int)(text.iov_len < 200 ? text.iov_len : 200), (const char *)text.iov_base);
    }
}

static void replayed(void *ctx, uint64_t tag, const struct reply_item *reply)
{
    struct live *live = ctx;
    if (reply_is_error(reply)) {
        report_refusal(live, "the cluster replied ", (struct iovec){(void *)(uintptr_t)reply->text, reply->len});
        if (tag == TAG_DELETION) {
            live->import->incomplete = "the cluster refused DEL: it may hold keys that the server has deleted";
        }
    } else if (tag >= TAG_SWAP) {
        const unsigned a = (unsigned)(tag - TAG_SWAP) / STORE_DATABASES,
                       b = (unsigned)(tag - TAG_SWAP) % STORE_DATABASES;
        unconfirmed_swap(&live->copied, a, b);
        live->has_written[a] = live->has_written[b] = true;
    }
}

struct written_keys {
    struct live *live;
    unsigned database;
    bool is_of_group; /* the command changes a consumer group */
    bool ok;
};

static void note_key(void *ctx, struct iovec name, unsigned use)
{
    struct written_keys *keys = ctx;
    struct live *live = keys->live;
    if ((use & KEY_RO) != 0 || !keys->ok) {
        return;
    }
    keys->ok = live->mode == LIVE_WATCHING
                   ? names_add(&live->changed, 0, name)
                   : live_note_written(live, keys->database, name) &&
                         (!keys->is_of_group || names_add(&live->streams, keys->database, name));
}

/* Returns the destination database of MOVE or COPY, and for other commands their own database. */
static unsigned other_database(const struct target_request *write)
{
    unsigned database = write->database;
    for (unsigned i = 3; arg_is(write->argv[0], "COPY") && i + 1 < write->argc; i++) {
        database = arg_is(write->argv[i], "DB") ? replay_number(write->argv[i + 1]) : database;
    }
    return arg_is(write->argv[0], "MOVE") ? replay_number(write->argv[2]) : database;
}

static bool note_keys(struct live *live, const struct store_command *row, const struct target_request *write)
{
    const bool is_of_group =
        strcmp(row->name, "xclaim") == 0 || strcmp(row->name, "xack") == 0 || strncmp(row->name, "xgroup|", 7) == 0;
    struct written_keys keys = {.live = live, .database = write->database, .is_of_group = is_of_group, .ok = true};
    (void)store_command_keys(row, write->argv, write->argc, note_key, &keys);
    keys.database = other_database(write);
    if (keys.database != write->database && keys.database < STORE_DATABASES) {
        (void)store_command_keys(row, write->argv, write->argc, note_key, &keys);
    }
    return keys.ok || import_no_memory(live->import);
}

/* Replays FLUSHALL, FLUSHDB or SWAPDB, unless it would hit keys of other primaries, or ones from before the import. */
static bool replay_on_databases(struct live *live, struct target_request *write)
{
    struct target *target = &live->import->target;
    if (live->import->replaces || live->topology.n > 1) {
        report_refusal(live, "", write->argv[0]);
        return true;
    }
    if (arg_is(write->argv[0], "SWAPDB")) {
        const unsigned a = replay_number(write->argv[1]), b = replay_number(write->argv[2]);
        write->tag = a < STORE_DATABASES && b < STORE_DATABASES ? TAG_SWAP + a * STORE_DATABASES + b : TAG_ANY;
    }
    return target_finish(target) && target_add(target, write) && target_finish(target);
}

static bool replay_functions(struct live *live)
{
    struct import *import = live->import;
    if (!target_finish(&import->target)) {
        return false;
    }
    import_copy_begin(import);
    const bool ok = live_copy_functions(live);
    import->target.answered = replayed;
    import->target.ctx = live;
    return ok;
}

/* Returns the command's row, or NULL unless it is a write that Lockstep supports. Only such writes are replayed. */
static const struct store_command *row_of(const struct target_request *write)
{
    const struct store_command *row = store_command_find(write->argv[0].iov_base, write->argv[0].iov_len);
    row = row != NULL && store_command_arity_ok(row, write->argc)
              ? store_command_measured(row, write->argv, write->argc)
              : NULL;
    const uint32_t flags = COMMAND_WRITE | COMMAND_SCRIPT | COMMAND_INTERNAL;
    return row != NULL && (row->flags & flags) == COMMAND_WRITE && store_command_arity_ok(row, write->argc) ? row
                                                                                                            : NULL;
}

static bool is_on_databases(const struct store_command *row)
{
    return (row->flags & COMMAND_ALL_KEYS) != 0 && row->keys[0].use == 0;
}

static bool watch(struct live *live, const struct target_request *write)
{
    const struct store_command *row = row_of(write);
    if (row == NULL || is_on_databases(row)) {
        live->has_late_write = true;
        return true;
    }
    return note_keys(live, row, write);
}

static bool is_deletion(const struct store_command *row)
{
    return strcmp(row->name, "del") == 0 || strcmp(row->name, "unlink") == 0;
}

/* Replays a multi-key command key by key, since one command over several shards would need their coordinator. `step` is
 * the number of arguments per key. */
static bool replay_by_key(struct live *live, const struct target_request *write, unsigned step)
{
    bool ok = true;
    for (unsigned i = 1; ok && i + step <= write->argc; i += step) {
        const struct iovec argv[] = {step == 2 ? request_arg("SET") : write->argv[0], write->argv[i],
                                     write->argv[i + step - 1]};
        const struct target_request one = {.database = write->database, .argv = argv, .argc = 1 + step};
        ok = target_add(&live->import->target, &one);
    }
    return ok;
}

static bool replay(struct live *live, struct target_request *write)
{
    const struct store_command *row = row_of(write);
    live->changes++;
    if (arg_is(write->argv[0], "FUNCTION")) {
        return replay_functions(live);
    }
    if (row == NULL) { /* the comparison finds the keys that it has made or changed */
        report_refusal(live, "", write->argv[0]);
        return true;
    }
    if (write->database >= STORE_DATABASES) { /* the comparison reports such keys */
        return true;
    }
    if (is_on_databases(row)) {
        return replay_on_databases(live, write);
    }
    /* Keys that expire are forgotten, or the set would grow without end. */
    if (write->argc == 2 && is_deletion(row)) {
        unconfirmed_remove(&live->copied, write->database, write->argv[1]);
        write->tag = TAG_DELETION;
    } else if (!note_keys(live, row, write)) {
        return false;
    } else if (live->import->target.is_sharded && is_deletion(row)) {
        return replay_by_key(live, write, 1);
    } else if (live->import->target.is_sharded &&
               (strcmp(row->name, "mset") == 0 || strcmp(row->name, "msetnx") == 0)) {
        return replay_by_key(live, write, 2); /* the server passes MSETNX on only if it has set all keys */
    }
    return target_add(&live->import->target, write);
}

/* --- The streams -------------------------------------------------------------------------------------------------- */

static bool take_commands(struct live *live, struct live_server *server, uint64_t end)
{
    struct command_file *stream = &server->stream;
    struct target_request write;
    enum command_file_next next;
    while ((next = command_file_next(stream, end)) == COMMAND_FILE_COMMAND) {
        if (replay_command(&server->replay, stream->argv, stream->argc, &write) &&
            !(live->mode == LIVE_WATCHING ? watch(live, &write) : replay(live, &write))) {
            return false;
        }
        psync_release(server->replica, stream->at);
    }
    return next == COMMAND_FILE_END || source_fail(&server->source, "the replication stream can't be read: %s",
                                                   next == COMMAND_FILE_FAILED ? strerror(errno) : "it is malformed");
}

static bool advance(struct live *live, struct live_server *server, bool all)
{
    uint64_t offset = 0;
    if (all && !source_offset(&server->source, &offset)) {
        return false;
    }
    struct psync_state state = psync_state(server->replica);
    while (state.error == NULL && state.offset + state.stream_bytes < offset) {
        pause_ms(POLL_MS);
        state = psync_state(server->replica);
    }
    if (state.error != NULL) {
        snprintf(server->source.error, sizeof server->source.error, "%s", state.error);
        return false;
    }
    return take_commands(live, server, state.stream_bytes);
}

bool live_replica_advance(struct live *live, bool all)
{
    struct target *target = &live->import->target;
    const bool replays = live->mode == LIVE_REPLAYING;
    bool ok = true;
    if (replays) {
        target->answered = replayed;
        target->ctx = live;
    }
    for (unsigned i = 0; ok && i < live->topology.n; i++) {
        ok = advance(live, &live->servers[i], all);
    }
    if (replays) {
        ok = ok && target_finish(target);
        import_copy_begin(live->import);
    }
    return ok;
}
