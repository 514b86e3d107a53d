#include "cmd/sync/postgres/orphans.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/sync/postgres/conninfo.h"

#define STOP_CHECK_MS 100u
#define PAUSE_MS_MIN 1000u
#define PAUSE_MS_MAX 60000u

static struct {
    struct sync sync;
    char slot[sizeof((struct tables *)NULL)->publication];
    pthread_t thread;
    bool is_running;
    atomic_uint pause_ms;
} watch;

/* Drops the slot that a former primary has left behind. A failover slot can't be created on a standby, so one that was
 * not synchronized dates from the server's time as the primary. */
static void sweep(unsigned skip)
{
    const char *slot = watch.slot;
    struct pg_session session;
    PGresult *dropped = NULL;

    if (pg_open_standby(&session, &watch.sync, skip) == SYNC_OK &&
        pg_run(&session,
               "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = $1"
               " AND database = current_database() AND failover AND NOT synced AND NOT active AND pg_is_in_recovery()",
               1, &slot, &dropped) == SYNC_OK &&
        PQntuples(dropped) > 0) {
        sync_log("dropped the slot %s on the former primary %s:%s", slot, PQhost(session.connection),
                 PQport(session.connection));
    }
    PQclear(dropped);
    pg_close(&session);
}

static void *watch_run(void *unused)
{
    const unsigned n_hosts = conninfo_hosts(watch.sync.settings->postgres);

    for (uint64_t swept_ms = now_ms(); !sync_is_stopping(); pause_ms(STOP_CHECK_MS)) {
        const unsigned ms = watch.pause_ms;
        if (now_ms() - swept_ms >= ms) {
            watch.pause_ms = 2 * ms < PAUSE_MS_MAX ? 2 * ms : PAUSE_MS_MAX;
            for (unsigned skip = 0; skip < n_hosts; skip++) {
                sweep(skip);
            }
            swept_ms = now_ms();
        }
    }
    return unused;
}

static void watch_end(void)
{
    sync_stop();
    (void)pthread_join(watch.thread, NULL);
}

void orphans_watch(const struct tables *tables)
{
    const struct sync_settings *settings = tables->session.sync->settings;

    watch.pause_ms = PAUSE_MS_MIN;
    if (watch.is_running || conninfo_hosts(settings->postgres) == 1) {
        return;
    }
    watch.sync.settings = settings;
    memcpy(watch.slot, tables->publication, sizeof watch.slot);
    watch.is_running = pthread_create(&watch.thread, NULL, watch_run, NULL) == 0;
    if (watch.is_running) {
        (void)atexit(watch_end);
    }
}
