/* SYNC and REPLCONF, as far as `redis-cli --rdb` and `--functions-rdb` use them: the dataset or only its function
 * libraries as an RDB file, without a replication stream.
 * As in Redis, a child process writes the file from its copy-on-write view of the memory, so the node goes on serving.
 * The file has all writes that were acknowledged before the command. The node passes it from a pipe to the client. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/session.h"
#include "store/export.h"
#include "store/tier.h"

#define CATCH_UP_MS_MAX 5000u
#define STALL_MS_MAX 60000u /* the timeout for a stalled client, since copy-on-write memory grows meanwhile */
#define CHUNK_BYTES 65536u
#define BACKLOG_BYTES_MAX ((size_t)1024 * 1024)

struct sync {
    struct wait wait;     /* must be first */
    uint64_t since_us;    /* when the earlier requests had ended, on the clock of env */
    uint64_t writable_ms; /* when the client's buffer last had space; by uv_now */
    int pipe;             /* the pipe from the child; -1 until the child has started */
    uv_poll_t poll;       /* watches the pipe, only to wake the loop */
};

/* --- The child ---------------------------------------------------------------------------------------------------- */

/* The sink while the child only measures the file. It polls the pipe to notice that the client has gone. */
static void put_nowhere(void *file, const void *data, size_t len)
{
    struct pollfd pipe = {.fd = fileno(file)};

    (void)data, (void)len;
    if (poll(&pipe, 1, 0) > 0) {
        _exit(1);
    }
}

static void put_file(void *file, const void *data, size_t len)
{
    if (fwrite(data, 1, len, file) != len) {
        _exit(1); /* the client has gone */
    }
}

/* Fails the export if something would be left out, since an incomplete file must not pass for a backup. */
static void refuse_cb(void *file, unsigned database, struct iovec name, const char *what)
{
    (void)database, (void)name;
    (void)fprintf(file, "-ERR An RDB file has no place for %s of a key. Use lockstep backup, or lockstep export\r\n",
                  what);
    (void)fflush(file);
    _exit(1);
}

/* If memory runs out, the kernel shall end the child, not the node. */
static void volunteer_for_oom(void)
{
    FILE *score = fopen("/proc/self/oom_score_adj", "we");

    if (score != NULL) {
        (void)fputs("1000", score);
        (void)fclose(score);
    }
}

__attribute__((noreturn)) static void run_child(struct store *store, bool only_libraries, int pipe)
{
    static const int signals[] = {SIGTERM, SIGINT, SIGHUP, SIGSEGV, SIGABRT, SIGBUS};

    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        (void)signal(signals[i], SIG_DFL);
    }
    /* Sockets and the lock of the data directory must close when the node closes them. */
    FILE *file = dup2(pipe, STDOUT_FILENO) >= 0 ? fdopen(STDOUT_FILENO, "w") : NULL;
    closefrom(STDERR_FILENO + 1);
    if (file == NULL || prctl(PR_SET_PDEATHSIG, SIGKILL) != 0) {
        _exit(1);
    }
    volunteer_for_oom();
    store_set_pause(store, &(struct store_pause){.ask = NULL});
    struct store_export export = {
        .put = put_nowhere, .left_out = refuse_cb, .ctx = file, .only_libraries = only_libraries};
    store_export_rdb(store, &export); /* the reply begins with the length */
    (void)fprintf(file, "$%" PRIu64 "\r\n", export.bytes);
    export.put = put_file;
    store_export_rdb(store, &export);
    _exit(fflush(file) != 0);
}

/* --- The node ----------------------------------------------------------------------------------------------------- */

/* Returns 0, or an errno. */
static int start_child(struct sync *sync)
{
    const struct sessions *owner = sync->wait.session->owner;
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return errno;
    }
    (void)signal(SIGCHLD, SIG_IGN); /* the kernel reaps the child; the client sees whether the file is whole */
    const pid_t pid = fork();
    if (pid == 0) {
        run_child(group_store(owner->first_group), sync->wait.session->wants_only_functions, ends[1]);
    }
    const int error = pid < 0 ? errno : -uv_poll_init(owner->loop, &sync->poll, ends[0]);
    (void)close(ends[1]);
    if (error != 0) {
        (void)close(ends[0]);
        return error;
    }
    sync->pipe = ends[0];
    sync->poll.data = sync;
    sync->writable_ms = uv_now(owner->loop);
    return 0;
}

/* Starts the child once this node has caught up. Returns true if it has replied with an error. */
static bool try_start(struct sync *sync)
{
    const struct sessions *owner = sync->wait.session->owner;
    struct replica *replica = group_replica(owner->first_group);
    if (!sync->wait.session->wants_only_functions &&
        (store_cold_memory(group_store(owner->first_group)) > 0 || owner->config->tier_spills_all)) {
        struct call call = wait_call(&sync->wait); /* a child could not keep the scratch file from being reused */
        call_error(&call, "ERR This node keeps values in tier-dir, and can't send an RDB file. Use lockstep export");
        return true;
    }
    const bool is_ready = replica_fresh_us(replica) >= sync->since_us && !replica_reads_refused(replica) &&
                          !executor_uses_store(owner->executor);
    const int error = is_ready ? start_child(sync) : 0;

    if (error == 0 &&
        (is_ready || group_now_us(owner->first_group) < sync->since_us + (uint64_t)CATCH_UP_MS_MAX * 1000)) {
        return false;
    }
    struct call call = wait_call(&sync->wait);
    if (error != 0) {
        call_error(&call, "ERR Can't start the process that writes the file: %s. Use lockstep export", strerror(error));
    } else if (replica_reads_refused(replica) && !replica_lacks_dataset(replica)) {
        call_error(&call, "ERR The data of this node differs from that of others: ask another node");
    } else {
        call_error(&call, ERROR_TRYAGAIN);
    }
    return true;
}

static void begin_cb(struct wait *wait)
{
    ((struct sync *)wait)->since_us = group_now_us(wait->session->owner->first_group);
}

static void readable_cb(uv_poll_t *poll, int status, int events)
{
    (void)poll, (void)status, (void)events;
}

/* Called in each loop iteration. While the client takes nothing, the pipe fills, and the child waits. */
static bool answer_cb(struct wait *wait, bool late)
{
    struct sync *sync = (struct sync *)wait;
    struct conn *conn = wait->session->conn;
    char piece[CHUNK_BYTES];

    (void)late;
    if (sync->pipe < 0 && try_start(sync)) {
        return true;
    }
    if (sync->pipe < 0) {
        return false;
    }
    if (conn_output_bytes(conn) >= BACKLOG_BYTES_MAX) {
        (void)uv_poll_stop(&sync->poll);
        if (uv_now(sync->poll.loop) > sync->writable_ms + STALL_MS_MAX) {
            conn_close(conn, "the client does not read the RDB file");
        }
        return false;
    }
    sync->writable_ms = uv_now(sync->poll.loop);
    (void)uv_poll_start(&sync->poll, UV_READABLE, readable_cb);
    const ssize_t len = read(sync->pipe, piece, sizeof piece);
    if (len > 0) {
        conn_write(conn, piece, (size_t)len);
    } else if (len == 0 || (errno != EAGAIN && errno != EINTR)) {
        session_finish(wait->session);
        return true;
    }
    return false;
}

static void closed_cb(uv_handle_t *poll)
{
    struct sync *sync = poll->data;

    (void)close(sync->pipe);
    free(sync);
}

static void release_cb(struct wait *wait)
{
    struct sync *sync = (struct sync *)wait;

    wait->session->owner->services->is_syncing = false;
    if (sync->pipe >= 0) {
        uv_close((uv_handle_t *)&sync->poll, closed_cb);
    } else {
        free(sync);
    }
}

/* Returns the error that refuses the file to this client, or NULL if the client may have it. */
static const char *refusal(const struct session *s)
{
    const bool gets_messages = !list_empty(&s->subscriptions) || !list_empty(&s->redirected) ||
                               !list_empty(&s->monitor_link) || s->tracking != NULL;

    if (!s->wants_rdb || gets_messages || s->settings.reply_mode != SESSION_REPLY_ON) {
        return "ERR Lockstep has no Redis replicas: SYNC is only for redis-cli --rdb. To follow changes, use lockstep "
               "feed";
    }
    /* Every group of every shard has all function libraries. */
    if (!s->wants_only_functions && node_groups(s->owner->node) > 1) {
        return "ERR A cluster with regions has several datasets: use lockstep export";
    }
    if (!s->wants_only_functions && session_forwards(s)) {
        return "ERR This node has only the keys of its shard: use lockstep export, or redirect-port for this shard "
               "alone";
    }
    return s->owner->services->is_syncing
               ? "ERR This node sends an RDB file already: try again later, or ask another node"
               : NULL;
}

void run_sync(struct call *call)
{
    struct sessions *owner = call->session->owner;
    const char *error = refusal(call->session);
    struct sync *sync = error == NULL ? malloc(sizeof *sync) : NULL;

    if (sync == NULL) {
        call_error(call, "%s", error != NULL ? error : ERROR_NO_MEMORY);
        return;
    }
    *sync = (struct sync){
        .wait = {.begin = begin_cb, .answer = answer_cb, .release = release_cb, .deadline_ms = WAIT_NO_DEADLINE},
        .pipe = -1};
    sync->wait.command = call->command->name;
    sync->wait.subcommand = "";
    owner->services->is_syncing = true;
    session_wait(call->session, &sync->wait);
}

void run_replconf(struct call *call)
{
    if (call->argc % 2 == 0) {
        call_syntax_error(call);
        return;
    }
    for (unsigned i = 1; i < call->argc; i += 2) {
        char option[64];
        if (arg_is(call->argv[i], "rdb-only")) {
            call->session->wants_rdb = arg_is(call->argv[i + 1], "1");
        } else if (arg_is(call->argv[i], "rdb-filter-only")) {
            if (!arg_is(call->argv[i + 1], "functions")) {
                (void)arg_text(call->argv[i + 1], option, sizeof option);
                call_error(call, "ERR Unsupported rdb-filter-only option: %s", option);
                return;
            }
            call->session->wants_only_functions = true;
        } else if (!arg_is(call->argv[i], "capa")) {
            (void)arg_text(call->argv[i], option, sizeof option);
            call_error(call, "ERR Unrecognized REPLCONF option: %s", option);
            return;
        }
    }
    call_ok(call);
}
