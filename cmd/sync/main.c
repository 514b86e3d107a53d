/* lockstep-sync: keeps a cluster in step with PostgreSQL and Kafka. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstep/command.h"
#include "cmd/sync/loop.h"

static struct loop_parts parts_of(const struct sync_settings *settings)
{
    const struct source_ops *own = settings->ledger != NULL ? &journal_source : &feed_source;
    const struct loop_parts parts[] = {
        [FROM_POSTGRES] = {.source = &postgres_source, .sink = &lockstep_sink},
        [FROM_KAFKA] = {.source = &kafka_source, .sink = &lockstep_sink},
        [TO_KAFKA] = {.source = own, .sink = &kafka_sink},
        [TO_POSTGRES] = {.source = own, .sink = &postgres_sink},
    };
    return parts[settings->direction];
}

static void signal_cb(int number)
{
    (void)number;
    sync_stop();
}

/* Catches SIGTERM and SIGINT once. A second one ends the process at once, which loses no data either. */
static void signals_catch(void)
{
    const struct sigaction action = {.sa_handler = signal_cb, .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};

    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGINT, &action, NULL);
}

static bool report(const struct sync *sync, enum sync_status status)
{
    const bool is_ready = status == SYNC_OK;

    (void)fflush(stdout);
    if (!is_ready) {
        (void)fprintf(stderr, "lockstep-sync: %s\n", sync->error);
    }
    return is_ready;
}

/* A journal source is checked before the sink, which depends on its settings. Others need the sink's position first. */
static bool check(struct sync *sync, const struct loop_parts *parts)
{
    const bool is_journal = sync->settings->ledger != NULL;
    const bool has_journal = is_journal && report(sync, parts->source->check(sync));
    const bool has_sink =
        report(sync, parts->sink->check(sync)) && report(sync, loop_check_position(sync, parts->sink));
    const bool has_source = is_journal ? has_journal : report(sync, parts->source->check(sync));

    free(sync->stored);
    if (has_source && has_sink) {
        (void)fputs("lockstep-sync: the set-up is complete; start it without --check\n", stderr);
    }
    return has_source && has_sink;
}

static bool run(struct sync *sync, struct loop_parts *parts)
{
    const struct sync_settings *settings = sync->settings;
    bool is_ok = false;

    signals_catch();
    sync_log("lockstep-sync " LOCKSTEP_VERSION ": %s, connector %s", settings_direction(settings->direction),
             settings->name);
    parts->lease_ops = &lockstep_lease;
    parts->lease = lease_new(sync);
    if (parts->lease == NULL) {
        sync_log("stopped: out of memory");
        return false;
    }
    parts->metrics = settings->metrics.port != 0 ? metrics_start(sync) : NULL;
    if (settings->metrics.port == 0 || parts->metrics != NULL) {
        is_ok = loop_run(sync, parts);
    }
    if (!is_ok) {
        sync_log("stopped: %s", sync->error);
    }
    metrics_stop(parts->metrics);
    lease_free(parts->lease);
    return is_ok;
}

int main(int argc, char **argv)
{
    static struct sync_settings settings;
    char lease_key[SYNC_STATE_BYTES_MAX + sizeof "lease"], position_key[SYNC_STATE_BYTES_MAX + sizeof "position"];
    const int code = settings_read(&settings, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    (void)signal(SIGPIPE, SIG_IGN);
    (void)snprintf(lease_key, sizeof lease_key, "%slease", settings.state);
    (void)snprintf(position_key, sizeof position_key, "%sposition", settings.state);
    struct sync sync = {.settings = &settings, .lease_key = lease_key, .position_key = position_key};
    if (settings.print_from != 0) {
        return report(&sync, postgres_print_journal(&sync)) ? EXIT_OK : EXIT_FAILED;
    }
    struct loop_parts parts = parts_of(&settings);
    return (settings.checks ? check(&sync, &parts) : run(&sync, &parts)) ? EXIT_OK : EXIT_FAILED;
}
