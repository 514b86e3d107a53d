/* lockstepd: read the configuration, open the log, start one node, stop it on a signal. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "cmd/files/spill.h"
#include "cmd/lockstepd/join/gate.h"
#include "cmd/lockstepd/audit/file.h"
#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/config/convert.h"
#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/config/machine.h"
#include "cmd/lockstepd/config/redis_leftovers.h"
#include "cmd/lockstepd/config/usage.h"
#include "cmd/lockstepd/control/jobs/program.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/health/health.h"
#include "cmd/lockstepd/health/startup.h"
#include "cmd/lockstepd/memcached/port.h"
#include "cmd/lockstepd/node/limits/cores.h"
#include "cmd/lockstepd/node/limits/descriptors.h"
#include "cmd/lockstepd/node/limits/host.h"
#include "cmd/lockstepd/node/groups/lost/failures.h"
#include "cmd/lockstepd/control/regions/renewal.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/bootstrap/twin.h"
#include "cmd/lockstepd/node/inherited/cache.h"
#include "cmd/lockstepd/node/join/join.h"
#include "cmd/lockstepd/node/leave.h"
#include "cmd/lockstepd/node/node.h"
#include "cmd/lockstepd/node/node_dir.h"
#include "cmd/lockstepd/node/own_id.h"
#include "cmd/lockstepd/node/restored.h"
#include "cmd/lockstepd/node/small_files/scrubber.h"
#include "cmd/lockstepd/node/spare/lost_vote.h"
#include "cmd/lockstepd/node/spare/spare.h"
#include "cmd/lockstepd/node/stop_watchdog.h"
#include "cmd/lockstepd/node/tier/scratch.h"
#include "cmd/lockstepd/node/spare/pool_node.h"
#include "cmd/lockstepd/pool/pool.h"
#include "cmd/lockstepd/pool/release.h"
#include "cmd/lockstepd/sentinel/sentinel.h"
#include "cmd/lockstepd/session/shards/redirect_port.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/util/detached.h"
#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/systemd.h"
#include "cmd/lockstepd/wiring.h"
#include "store/search.h"

/* How long a node with an empty data directory tries to reach the member that --join names. */
#define JOIN_TIMEOUT_S 30u
#define IDENTITY_CHECK_MS 250u

struct program {
    uv_loop_t loop;
    struct config config;
    struct log *log;
    struct node_dir *dir;
    struct node *node;
    struct sessions *sessions;
    struct health_startup *startup; /* answers health checks until `health` takes over */
    struct health_port *health;
    struct memcached_port *memcached;
    struct sentinel *sentinel;
    uv_signal_t signals[3];
    uv_async_t shutdown;
    uv_timer_t identity_check;
    struct small_files_scrubber scrubber;
    struct leave leave;
    struct pool_release release;
    bool becomes_spare;
    struct config_member claimant; /* the member that has shown that this node must become a spare */
    bool is_twin;
    bool stopping;
    bool restarts; /* re-execute the program when the node has stopped */
};

/* Prints help or version. Returns false if neither was asked for. */
static bool asked_to_explain(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            usage_print();
            return true;
        }
        if (strcmp(argv[i], "--version") == 0 || strcmp(argv[i], "-v") == 0) {
            printf("lockstepd %s\n", LOCKSTEP_VERSION);
            return true;
        }
    }
    return false;
}

/* Takes --check-config out of argv, so that only options are left. */
static bool take_check_flag(int *argc, char **argv)
{
    bool found = false;
    int kept = 0;
    for (int i = 0; i < *argc; i++) {
        if (i > 0 && strcmp(argv[i], "--check-config") == 0) {
            found = true;
        } else {
            argv[kept++] = argv[i];
        }
    }
    *argc = kept;
    return found;
}

static int refuse(const struct config *config, const char *error, int code)
{
    fprintf(stderr, "lockstepd: %s\n%s", error, config->more_errors != NULL ? config->more_errors : "");
    return code;
}

/* Returns 0 or an exit code, with a message on stderr. */
static int read_config(struct config *config, int argc, char **argv, bool check_only)
{
    char error[CONFIG_ERROR_MAX];
    int first = 1;
    if (!config_init(config)) {
        fprintf(stderr, "lockstepd: out of memory\n");
        return EXIT_SYSTEM;
    }
    if (argc > 1 && strncmp(argv[1], "--", 2) != 0) {
        first = 2;
        errno = 0;
        if (!config_read_file(config, argv[1], error)) {
            return refuse(config, error, errno == EACCES ? EXIT_PERMISSION : EXIT_CONFIG);
        }
    }
    if (!config_read_flags(config, argc, argv, first, error)) {
        return refuse(config, error, EXIT_USAGE);
    }
    if (!config_finish(config, error) || !spare_knows_cluster(config, error) ||
        !config_check_redis_leftovers(config, error)) {
        return refuse(config, error, EXIT_CONFIG);
    }
    char address[CONFIG_ERROR_MAX];
    if (check_only && config_is_of_other_host(config, address)) {
        fprintf(stderr,
                "lockstepd: note: %s is not an address of this host, so addresses, paths and certificates were not "
                "checked. Check them on the node's host\n",
                address);
        return 0;
    }
    const enum config_bind bind = config_resolve(config, error);
    /* The address or its name may appear later, so don't exit with EXIT_CONFIG, after which systemd gives up. */
    if (!check_only && (bind == CONFIG_BIND_ABSENT || (bind == CONFIG_BIND_OK && !config_can_listen(config, error)))) {
        return refuse(config, error, EXIT_PORT);
    }
    if (bind != CONFIG_BIND_OK ||
        (config->tls_cert_file != NULL && (config->certificates = certificates_new(config, error)) == NULL) ||
        ((check_only || config->pool != NULL || (config->spare != NULL && config->join != NULL)) &&
         !config_check_machine(config, error))) {
        return refuse(config, error, EXIT_CONFIG);
    }
    return 0;
}

/* Uses the same exit codes as `lockstep import`. */
static int convert_config(const char *path)
{
    const int problems = config_convert(path, stdout, stderr);

    return problems < 0 ? 1 : problems > 0 ? 3 : EXIT_OK;
}

static void left_cb(void *ctx)
{
    struct program *program = ctx;
    if (!sessions_restarts(program->sessions) && !program->becomes_spare) {
        stop_watchdog_start(program->log, EXIT_IO);
    }
    memcached_port_close(program->memcached);
    health_close(program->health);
    sentinel_close(program->sentinel);
    gate_close(program->sessions->services->gate);
    sessions_stop(program->sessions);
    node_stop(program->node);
}

static void program_stop(struct program *program)
{
    if (program->stopping) {
        return;
    }
    program->stopping = program->sessions->is_stopping = true;
    if (sessions_restarts(program->sessions) || program->becomes_spare) {
        systemd_restarting();
    } else {
        systemd_stopping();
    }
    health_leave(program->health);
    uv_close((uv_handle_t *)&program->shutdown, NULL);
    /* The signal handles stay: a second signal ends the process at once. They don't keep the loop alive. */
    leave_begin(&program->leave, &program->loop, program->node, left_cb, program);
}

static void signal_cb(uv_signal_t *handle, int number)
{
    struct program *program = handle->data;
    char text[128];
    if (number == SIGHUP) {
        systemd_reloading();
        bool ok = log_reopen(program->log);
        if (program->config.audit != NULL && !audit_file_reopen(program->config.audit)) {
            log_write(program->log, LOG_LEVEL_ERROR, 0,
                      "the audit log can't be opened anew, writing on to the old one");
        }
        log_write(program->log, ok ? LOG_LEVEL_INFO : LOG_LEVEL_ERROR, 0,
                  ok ? "log file opened anew" : "the log file can't be opened anew, writing on to the old one");
        certificates_reload(program->config.certificates);
        systemd_reloaded();
        return;
    }
    if (program->stopping) {
        log_write(program->log, LOG_LEVEL_WARNING, 0, "second signal: ending at once");
        _exit(128 + number);
    }
    (void)snprintf(text, sizeof text, "signal %d: stopping", number);
    log_write(program->log, LOG_LEVEL_INFO, 0, text);
    program_stop(program);
}

static void shutdown_cb(uv_async_t *handle)
{
    program_stop(handle->data);
}

/* SHUTDOWN calls this inside a request, so the node is stopped later, from the loop. */
static void shutdown_asked(void *ctx)
{
    struct program *program = ctx;
    if (program->stopping) {
        return;
    }
    if (sessions_restarts(program->sessions)) {
        node_announce_restart(program->node);
    }
    (void)uv_async_send(&program->shutdown);
}

static void identity_check_cb(uv_timer_t *timer)
{
    struct program *program = timer->data;
    if (program->stopping) {
        return;
    }
    const char *released =
        program->config.pool != NULL ? pool_release_tick(&program->release, program->node, uv_now(timer->loop)) : NULL;
    if (node_is_twin(program->node)) {
        program->is_twin = true;
        program_stop(program);
    } else if (released != NULL) {
        log_printf(program->log, LOG_LEVEL_INFO, "%s: setting its files aside, and returning to the pool", released);
        program->becomes_spare = true;
        program_stop(program);
    } else if (program->config.n_members > 0 && spare_is_due(program->node)) {
        log_write(program->log, LOG_LEVEL_WARNING, 0,
                  "this node has no data, and the cluster refuses its id: starting again as a spare");
        program->becomes_spare = true;
        program->claimant = node_bootstrap(program->node)->claimant;
        program_stop(program);
    }
}

static void watch_identity(struct program *program)
{
    (void)uv_timer_init(&program->loop, &program->identity_check);
    program->identity_check.data = program;
    (void)uv_timer_start(&program->identity_check, identity_check_cb, IDENTITY_CHECK_MS, IDENTITY_CHECK_MS);
    uv_unref((uv_handle_t *)&program->identity_check);
}

static int watch_signals(struct program *program)
{
    static const int numbers[] = {SIGTERM, SIGINT, SIGHUP};
    int status = uv_async_init(&program->loop, &program->shutdown, shutdown_cb);
    if (status != 0) {
        return status;
    }
    program->shutdown.data = program;
    uv_unref((uv_handle_t *)&program->shutdown);
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        uv_signal_t *handle = &program->signals[i];
        if ((status = uv_signal_init(&program->loop, handle)) != 0 ||
            (status = uv_signal_start(handle, signal_cb, numbers[i])) != 0) {
            return status;
        }
        handle->data = program;
        uv_unref((uv_handle_t *)handle);
    }
    return 0;
}

static void close_cb(uv_handle_t *handle, void *unused)
{
    (void)unused;
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

/* Reports that a file can't be created, and returns the exit code for it. */
static int cannot_create(const char *what, const char *path, int error)
{
    fprintf(stderr, "lockstepd: %s %s: %s\n", what, path != NULL ? path : "", strerror(error));
    return error == EACCES || error == EPERM || error == EROFS ? EXIT_PERMISSION : EXIT_CANNOT_CREATE;
}

/* Returns 0 or an exit code. */
static int write_pidfile(const struct program *program)
{
    const char *path = program->config.pidfile;
    FILE *file = path == NULL ? NULL : fopen(path, "we");
    if (path != NULL && file == NULL) {
        return cannot_create("pidfile", path, errno);
    }
    if (file != NULL) {
        (void)fprintf(file, "%ld\n", (long)getpid());
        if (fclose(file) != 0) {
            return cannot_create("pidfile", path, errno);
        }
    }
    return 0;
}

static int exit_code(enum start_error error)
{
    switch (error) {
    case START_OK:
        return EXIT_OK;
    case START_PORT:
        return EXIT_PORT;
    case START_CONFIG:
        return EXIT_CONFIG;
    case START_CORRUPT:
        return EXIT_FAIL_STOP;
    case START_IO:
        return EXIT_IO;
    case START_DENIED:
        return EXIT_PERMISSION;
    case START_BUSY:
        return EXIT_CANNOT_CREATE;
    }
    return EXIT_FAIL_STOP;
}

static size_t query_cb(void *sessions, const void *frame, size_t len, const struct tls *tls, void *answer)
{
    const struct services *services = ((struct sessions *)sessions)->services;
    const size_t answered = pool_query(services->pool, frame, len, tls, answer);

    return answered > 0 ? answered : gate_query(services->gate, frame, len, tls, answer);
}

/* Returns the exit code. */
static int run(struct program *program)
{
    struct node_sessions callbacks;
    const int rv = watch_signals(program);
    if (rv != 0) {
        fprintf(stderr, "lockstepd: %s\n", uv_strerror(rv));
        return EXIT_SYSTEM;
    }
    program->sessions = wiring_new(shutdown_asked, program);
    if (program->sessions == NULL) {
        fprintf(stderr, "lockstepd: out of memory\n");
        return EXIT_SYSTEM;
    }
    sessions_callbacks(program->sessions, &callbacks);
    callbacks.query = query_cb;
    enum start_error status = node_start(&program->loop, &program->config, program->dir, &callbacks, &program->node);
    health_startup_close(&program->startup);
    if (status == START_OK) {
        struct services *services = program->sessions->services;
        if (sessions_attach(program->sessions, program->node, &program->loop) &&
            redirect_port_attach(program->sessions)) {
            services->gate = gate_open(program->sessions);
            services->pool = services->gate != NULL ? pool_attach(program->sessions) : NULL;
        }
        status = services->pool != NULL
                     ? health_open(program->node, program->sessions, &program->loop, &program->health)
                     : START_IO;
        status = status == START_OK
                     ? memcached_port_open(program->sessions, health_outage, program->health, &program->memcached)
                     : status;
        status = status == START_OK ? sentinel_open(program->sessions, &program->sentinel) : status;
        if (status != START_OK) {
            program->stopping = true;
            left_cb(program);
        }
    } else if (program->node != NULL) {
        program->stopping = true;
        node_stop(program->node);
    }
    if (status == START_OK) {
        for (unsigned i = 0; i < node_groups(program->node); i++) {
            store_search_set_spawn(group_store(node_group(program->node, i)), detached_run);
        }
        log_write(program->log, LOG_LEVEL_INFO, replica_term(group_replica(node_first_group(program->node))), "ready");
        if (program->config.pool != NULL && program->config.shard_of != NULL) {
            bootstrap_order(node_bootstrap(program->node));
        }
        watch_identity(program);
        small_files_scrubber_start(&program->scrubber, &program->loop, program->config.dir, program->log);
        systemd_ready(&program->loop);
    }
    if (program->config.audit != NULL) {
        audit_file_attach(program->config.audit, &program->loop);
    }
    (void)uv_run(&program->loop, UV_RUN_DEFAULT);
    if (program->config.audit != NULL) {
        audit_file_attach(program->config.audit, NULL);
    }
    if (program->node != NULL) {
        node_free(program->node);
    }
    program->restarts = status == START_OK && sessions_restarts(program->sessions);
    wiring_free(program->sessions);
    (void)disk_work_drain(UINT_MAX);
    log_write(program->log, LOG_LEVEL_INFO, 0, "stopped");
    return status == START_OK ? EXIT_OK : exit_code(status);
}

static int run_on_loop(struct program *program)
{
    int status = uv_loop_init(&program->loop);
    if (status != 0) {
        fprintf(stderr, "lockstepd: %s\n", uv_strerror(status));
        return EXIT_SYSTEM;
    }
    int code = run(program);
    pool_release_stop(&program->release);
    uv_walk(&program->loop, close_cb, NULL);
    (void)uv_run(&program->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&program->loop);
    if (program->becomes_spare && program->release.first_shard[0] != '\0') {
        /* If this write fails, the spare asks its seeds instead. */
        (void)pool_node_remember(program->config.dir, program->release.first_shard);
    }
    if (program->becomes_spare) {
        program->restarts = spare_become(program->dir, &program->claimant);
        code = program->restarts ? code : cannot_create("dir", program->config.dir, errno);
    }
    return program->is_twin ? EXIT_CONFIG : code;
}

/* Opens the data directory, joins a cluster if the configuration says so, and reserves open files. Returns 0 or an exit
 * code. */
static int prepare(struct program *program)
{
    const char *regions[REPLICA_SERVERS_MAX];
    char error[CONFIG_ERROR_MAX];
    enum start_error status = node_dir_open(program->config.dir, program->log, &program->dir);
    const int tier_error = status == START_OK && program->config.tier_dir != NULL
                               ? scratch_open(&program->config, &program->config.scratch)
                               : 0;
    if (tier_error != 0) {
        return cannot_create("tier-dir", program->config.tier_dir, tier_error);
    }
    if (status == START_OK) {
        status = restored_drop_stale_members(&program->config, program->dir);
    }
    if (status == START_OK) {
        status = lost_vote_set_aside(&program->config, &program->dir);
    }
    if (status == START_OK && (status = spare_prepare(&program->config, program->dir, error)) != START_OK) {
        fprintf(stderr, "lockstepd: %s\n", error);
    }
    if (status == START_OK && program->config.shard_of == NULL) { /* otherwise the cluster names the groups */
        status = node_dir_name_groups(program->dir, regions, config_regions(&program->config, regions));
    }
    if (status != START_OK) {
        return exit_code(status);
    }
    own_id_take(&program->config, program->dir);
    spill_configure(program->config.tier_dir, EXIT_IO);
    status = renewal_run(program->dir, program->config.id, program->log);
    if (status != START_OK) {
        return exit_code(status);
    }
    if (twin_is_marked(node_dir_group(program->dir, 0), error) ||
        !join_prepare(&program->config, program->dir, JOIN_TIMEOUT_S, error)) {
        fprintf(stderr, "lockstepd: %s\n", error);
        return program->config.pool != NULL && program->config.shard_of != NULL ? EXIT_IO : EXIT_CONFIG;
    }
    inherited_cache_apply(&program->config, node_dir_group(program->dir, 0));
    if (program->config.io_threads == 0) {
        program->config.io_threads = cores_io_threads(cores_available() / program->config.pool_nodes);
    }
    return descriptors_prepare(&program->config, node_dir_groups(program->dir)) ? 0 : EXIT_SYSTEM;
}

static int start(struct program *program)
{
    struct config *config = &program->config;
    systemd_open();
    program->log = log_new(config->logfile, config->loglevel, config->id);
    if (program->log == NULL) {
        return cannot_create("logfile", config->logfile, errno);
    }
    config->log = program->log;
    config->start_again = program_exec_after_fault;
    config->audit = config->audit_log != NULL ? audit_file_new(config->audit_log) : NULL;
    if (config->audit_log != NULL && config->audit == NULL) {
        return cannot_create("audit-log", config->audit_log, errno);
    }
    host_check(config);
    program->startup = health_startup_open(config);
    int code = prepare(program);
    if (code == 0 && program->startup == NULL) { /* the node may have inherited the port */
        program->startup = health_startup_open(config);
    }
    if (code == 0) {
        code = write_pidfile(program);
    }
    if (code == 0) {
        code = run_on_loop(program);
        if (config->pidfile != NULL) {
            (void)unlink(config->pidfile);
        }
    }
    health_startup_close(&program->startup);
    scratch_close(config->scratch);
    node_dir_close(program->dir);
    if (!audit_file_free(config->audit)) {
        log_write(program->log, LOG_LEVEL_ERROR, 0, "the last lines of the audit log can't be written, and are lost");
    }
    stop_watchdog_cancel();
    log_free(program->log);
    return code;
}

/* Re-executes the program. Returns only on failure. */
static int restart(void)
{
    program_exec();
    fprintf(stderr, "lockstepd: can't start again: %s\n", strerror(errno));
    return EXIT_SYSTEM;
}

int main(int argc, char **argv)
{
    static struct program program;
    if (asked_to_explain(argc, argv)) {
        return EXIT_OK;
    }
    if (argc == 3 && strcmp(argv[1], "--from-redis") == 0) {
        return convert_config(argv[2]);
    }
    (void)signal(SIGPIPE, SIG_IGN);
    failures_watch();
    program_init(argv);
    bool check_only = take_check_flag(&argc, argv);
    int code = read_config(&program.config, argc, argv, check_only);
    if (code == 0 && check_only) {
        printf("configuration is good\n");
    } else if (code == 0) {
        code = start(&program);
    }
    certificates_free(program.config.certificates);
    config_fini(&program.config);
    return program.restarts ? restart() : code;
}
