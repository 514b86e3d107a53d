#include "cmd/lockstepd/node/limits/host.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <uv.h>

#include "cmd/files/file_system.h"
#include "cmd/lockstepd/config/log.h"

#define POOL_THREADS 4u /* libuv's default */
#define POOL_STACK_BYTES ((rlim_t)1024 * 1024)
#define LIBUV_WITH_FIXED_STACKS 0x012d00u /* 1.45 */
#define FIXED_STACK_BYTES ((uint64_t)8 * 1024 * 1024)

static bool has_data_in_memory;

static void log_version_and_ports(const struct config *c)
{
    const struct {
        const char *option;
        unsigned number;
    } ports[] = {{"port", c->port},
                 {"tls-port", c->tls_port},
                 {"peer-port", c->peer_port},
                 {"health-port", c->health_port},
                 {"sentinel-port", c->sentinel_port},
                 {"memcached-port", c->memcached_port},
                 {"redirect-port", config_redirect_port(c)}};
    char text[512] = "lockstepd " LOCKSTEP_VERSION " starts";
    const char *separator = ":";

    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++) {
        if (ports[i].number != 0) {
            (void)snprintf(text + strlen(text), sizeof text - strlen(text), "%s %s %u", separator, ports[i].option,
                           ports[i].number);
            separator = ",";
        }
    }
    (void)snprintf(text + strlen(text), sizeof text - strlen(text), "%s%s%s",
                   c->redirect_port == 0 && config_redirect_port(c) != 0 ? " (only with shards)" : "",
                   c->unixsocket != NULL ? ", unixsocket " : "", c->unixsocket != NULL ? c->unixsocket : "");
    log_write(c->log, LOG_LEVEL_INFO, 0, text);
}

/* A directory that does not exist yet will be on the file system of its nearest parent. */
static bool is_in_memory(const char *dir)
{
    char copy[PATH_MAX], *path = copy;
    struct statfs system;

    (void)snprintf(copy, sizeof copy, "%s", dir);
    while (statfs(path, &system) != 0) {
        if (errno != ENOENT || strcmp(path, ".") == 0 || strcmp(path, "/") == 0) {
            return false;
        }
        path = dirname(path);
    }
    return file_system_is_in_memory(&system);
}

static void check_data_directory(const struct config *c)
{
    const char *disposable = getenv("LOCKSTEP_DISPOSABLE_DATA");
    char text[LOG_LINE_MAX];

    has_data_in_memory = (disposable == NULL || strcmp(disposable, "yes") != 0) && is_in_memory(c->dir);
    if (has_data_in_memory) {
        (void)snprintf(text, sizeof text,
                       "dir %.400s is in memory (tmpfs or ramfs), so this node loses its data when the host or the "
                       "container restarts: put it on a disk",
                       c->dir);
        log_write(c->log, LOG_LEVEL_WARNING, 0, text);
    }
}

static void wait_cb(void *mutex)
{
    uv_mutex_lock(mutex);
    uv_mutex_unlock(mutex);
}

/* Runs as many threads at once as libuv's pool has. Returns 0 or libuv's error. */
static int try_threads(void)
{
    uv_thread_t threads[POOL_THREADS];
    uv_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    unsigned n = 0;
    int error = 0;

    uv_mutex_lock(&mutex);
    while (n < POOL_THREADS && (error = uv_thread_create(&threads[n], wait_cb, &mutex)) == 0) {
        n++;
    }
    uv_mutex_unlock(&mutex);
    while (n > 0) {
        (void)uv_thread_join(&threads[--n]);
    }
    return error;
}

static void nothing_cb(uv_work_t *work)
{
    (void)work;
}

static bool start_pool(const struct config *config)
{
    uv_loop_t loop;
    uv_work_t work;

    if (try_threads() != 0) {
        log_write(config->log, LOG_LEVEL_ERROR, 0,
                  "a thread can't be started: raise the limits on threads (ulimit -u, TasksMax=, pids.max) and memory");
        return false;
    }
    if (uv_loop_init(&loop) == 0) {
        (void)uv_queue_work(&loop, &work, nothing_cb, NULL);
        (void)uv_run(&loop, UV_RUN_DEFAULT);
        (void)uv_loop_close(&loop);
    }
    return true;
}

/* Up to version 1.44, libuv gives its threads stacks as large as ulimit -s, and ulimit -d counts them in full. */
bool host_start_thread_pool(const struct config *config)
{
    struct rlimit before;
    const bool lowers = getrlimit(RLIMIT_STACK, &before) == 0 && before.rlim_cur > POOL_STACK_BYTES &&
                        setrlimit(RLIMIT_STACK, &(struct rlimit){POOL_STACK_BYTES, before.rlim_max}) == 0;
    const bool has_started = start_pool(config);

    if (lowers) {
        (void)setrlimit(RLIMIT_STACK, &before);
    }
    return has_started;
}

uint64_t host_thread_pool_bytes(void)
{
    return POOL_THREADS * (uv_version() >= LIBUV_WITH_FIXED_STACKS ? FIXED_STACK_BYTES : POOL_STACK_BYTES);
}

/* Another arena would map 64 MiB for each thread. The logging thread would create one for its first line. */
static void limit_arenas(void)
{
    struct rlimit space, data;

    if ((getrlimit(RLIMIT_AS, &space) == 0 && space.rlim_cur != RLIM_INFINITY) ||
        (getrlimit(RLIMIT_DATA, &data) == 0 && data.rlim_cur != RLIM_INFINITY)) {
        (void)mallopt(M_ARENA_MAX, 1);
    }
}

void host_check(const struct config *config)
{
    limit_arenas();
    log_version_and_ports(config);
    check_data_directory(config);
}

bool host_has_data_in_memory(void)
{
    return has_data_in_memory;
}
