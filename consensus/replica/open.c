/* Opening and closing a replica: the data directory is checked, the newest snapshot loaded (snapshot/restore.c), the
 * log recovered, and libraft started. */
#include "consensus/replica/open.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "consensus/replica/internal.h"
#include "consensus/replica/start.h"

static char error_text[1024]; /* the text of the last failed replica_open: only start-up uses it */

enum replica_status replica_open_fail(const char **error, enum replica_status status, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(error_text, sizeof error_text, format, args);
    va_end(args);
    *error = error_text;
    return status;
}

enum replica_status replica_open_no_memory(const char **error)
{
    return replica_open_fail(error, REPLICA_NO_MEMORY, "this node has too little memory for the data. %s",
                             REPLICA_MORE_MEMORY);
}

enum replica_status replica_open_core(struct replica *r, const char **error)
{
    replica_floor_advance(r);
    enum replica_status status = r->dead ? REPLICA_IO : replica_recover(r, error);

    if (status == REPLICA_OK && !replica_core_open(r)) {
        status = replica_open_no_memory(error);
    }
    if (status != REPLICA_OK) {
        return status;
    }
    if (wal_last(r->log.wal) == 0 && !r->config.join && !replica_is_repairing(r)) {
        return replica_bootstrap(r, error);
    }
    replica_start(r);
    replica_advance(r);
    return REPLICA_OK;
}

enum replica_status replica_open_log(struct replica *r, const char **error)
{
    enum replica_status status = replica_log_open(r, error);

    if (status == REPLICA_OK) {
        status = replica_votes_create(r, error);
    }
    return status != REPLICA_OK || replica_floor_copy(r) ? status : replica_open_core(r, error);
}

/* The parts that have timers. They are closed in the reverse order. */
static const struct {
    bool (*init)(struct replica *r);
    void (*fini)(struct replica *r);
} timed_parts[] = {
    {replica_election_init, replica_election_fini},   {replica_leases_init, replica_leases_fini},
    {replica_replicate_init, replica_replicate_fini}, {replica_take_init, replica_take_fini},
    {replica_ship_init, replica_ship_fini},           {replica_fetch_init, replica_fetch_fini},
    {replica_exchange_init, replica_exchange_fini},   {replica_scrub_init, replica_scrub_fini},
    {replica_watch_init, replica_watch_fini},         {replica_monitor_init, replica_monitor_fini},
};
#define TIMED_PARTS (sizeof timed_parts / sizeof *timed_parts)

static void close_timers(struct replica *r, size_t n)
{
    while (n-- > 0) {
        timed_parts[n].fini(r);
    }
}

/* Initialises all timers. On failure, none stays initialised. */
static bool open_timers(struct replica *r)
{
    for (size_t i = 0; i < TIMED_PARTS; i++) {
        if (!timed_parts[i].init(r)) {
            close_timers(r, i);
            return false;
        }
    }
    return true;
}

static enum replica_status open_directory(struct replica *r, const char **error)
{
    enum replica_status status = replica_votes_open(r, error);

    if (status == REPLICA_OK && replica_snapshots_open(r) != REPLICA_OK) {
        status = replica_open_fail(error, REPLICA_IO, "can't list the snapshots in the data directory");
    }
    if (status == REPLICA_OK) {
        status = replica_restore(r, error);
    }
    if (status == REPLICA_OK && !r->restore.loading) {
        status = replica_open_log(r, error);
    }
    return status;
}

enum replica_status replica_open(struct env *env, const struct replica_config *config, struct replica **replica,
                                 const char **error)
{
    struct replica_config checked = *config;
    enum replica_status status = replica_config_check(&checked, error);

    if (status != REPLICA_OK) {
        return status;
    }
    struct replica *r = calloc(1, sizeof *r);
    if (r == NULL) {
        return replica_open_no_memory(error);
    }
    r->env = env;
    r->config = checked;
    replica_features_init(r);
    replica_timeouts_init(r);
    replica_log_init(r);
    replica_compaction_init(r);
    replica_stall_init(r);
    if (!open_timers(r)) {
        free(r);
        return replica_open_no_memory(error);
    }
    replica_window_join(r);
    status = open_directory(r, error);
    if (status != REPLICA_OK) {
        replica_close(r);
        return status;
    }
    *replica = r;
    return REPLICA_OK;
}

void replica_close(struct replica *r)
{
    if (r->started) {
        replica_proposals_unknown(r, 0);
        replica_read_index_fail(r);
    }
    if (r->started && !r->dead) {
        replica_votes_stop(r);
    }
    r->dead = true;
    replica_window_leave(r);
    replica_heal_fini(r);
    replica_install_fini(r);
    replica_restore_fini(r);
    close_timers(r, TIMED_PARTS);
    replica_snapshots_close(r);
    replica_floor_fini(r);
    replica_apply_close(r);
    replica_log_close(r);
    replica_votes_close(r);
    replica_core_close(r);
    free(r);
}
