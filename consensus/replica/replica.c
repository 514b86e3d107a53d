/* The replica's main loop: after each event, replica_advance() advances all modules until none can make progress. */
#include "consensus/replica.h"

#include <stdarg.h>
#include <stdio.h>

#include "consensus/replica/internal.h"

const char *replica_strerror(enum replica_status status)
{
    static const char *const texts[] = {
        [REPLICA_OK] = "ok",
        [REPLICA_NOT_LEADER] = "not the leader",
        [REPLICA_BUSY] = "busy",
        [REPLICA_NO_SPACE] = "disk space below the reserve",
        [REPLICA_TOO_BIG] = "entry too big",
        [REPLICA_NO_MEMORY] = "out of memory",
        [REPLICA_FOREIGN] = "foreign data directory",
        [REPLICA_CORRUPT] = "damaged data",
        [REPLICA_IO] = "input/output error",
        [REPLICA_DISPUTED] = "contents differ",
        [REPLICA_CONFIG] = "bad configuration",
    };
    return texts[status];
}

void replica_print(struct replica *r, int level, const char *format, ...)
{
    char text[640];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    r->env->ops->log(r->env, level, text);
}

void replica_fail_stop(struct replica *r, enum env_cause cause, const char *what, const char *advice)
{
    if (r->dead) {
        return;
    }
    r->dead = true;
    replica_take_abandon(r);
    r->env->ops->fail_stop(r->env, cause, what, advice);
}

void replica_fail_no_memory(struct replica *r)
{
    replica_fail_stop(r, ENV_CAUSE_MACHINE, "out of memory", "give this node more memory");
}

void replica_fail_start(struct replica *r, enum replica_status status, const char *what)
{
    const enum env_cause cause = status == REPLICA_CORRUPT ? ENV_CAUSE_GROUP
                                 : status == REPLICA_IO    ? ENV_CAUSE_READ
                                                           : ENV_CAUSE_MACHINE;
    replica_fail_stop(r, cause, what, "This node did not start");
}

/* Applying a large entry takes longer than storing it, and others wait for this node. So before entries are applied,
 * the log is written and queued frames are sent. */
static void flush_before_apply(struct replica *r)
{
    if (!replica_apply_begins(r)) {
        return;
    }
    wal_flush(r->log.wal);
    if (r->config.before_apply != NULL) {
        r->config.before_apply(r->config.ctx);
    }
}

/* Advance each module once. Any of them may stop this node. */
static void advance_once(struct replica *r)
{
    if (!r->dead) {
        replica_floor_advance(r);
    }
    if (!r->dead) {
        replica_rebuild_advance(r);
        replica_fetch_advance(r);
        replica_install_advance(r);
    }
    if (!r->dead && replica_leads(r)) {
        replica_leadership_advance(r);
    }
    if (!r->dead && replica_leads(r)) {
        replica_transfer_advance(r);
        replica_moves_advance(r);
        replica_timeouts_advance(r);
    }
    if (!r->dead) {
        replica_exposure_advance(r);
        replica_freshness_advance(r);
        replica_leases_advance(r);
    }
    if (!r->dead) {
        flush_before_apply(r);
        replica_apply_advance(r);
    }
    if (!r->dead) {
        replica_read_index_advance(r);
        replica_departed_advance(r);
    }
    if (!r->dead && replica_leads(r)) {
        replica_time_advance(r);
    }
    if (!r->dead && r->config.progress != NULL) {
        r->config.progress(r->config.ctx);
    }
}

void replica_advance(struct replica *r)
{
    if (r->advancing) {
        r->advance_again = true; /* rule 13 of core.c */
        return;
    }
    r->advancing = true;
    do {
        r->advance_again = false;
        advance_once(r);
    } while (r->advance_again && !r->dead);
    r->advancing = false;
    if (!r->dead) {
        replica_election_advance(r);
        replica_leadership_notify(r);
    }
}

void replica_iteration_end(struct replica *r)
{
    replica_restore_iteration_end(r);
    if (r->dead || !r->started) {
        return;
    }
    replica_read_index_advance(r);
    replica_read_index_iteration_end(r);
    const uint64_t now_us = replica_now_us(r);
    replica_space_iteration_end(r, now_us);
    if (r->dead) {
        return;
    }
    replica_take_iteration_end(r, now_us);
    if (!r->dead) {
        replica_heal_iteration_end(r, now_us);
    }
    if (!r->dead) {
        replica_compaction_iteration_end(r);
    }
    if (r->dead) {
        return;
    }
    replica_replay_iteration_end(r);
    if (replica_apply_is_due(r)) { /* the state machine had used up its budget for the iteration */
        replica_advance(r);
    }
    if (r->dead) {
        return;
    }
    replica_log_iteration_end(r, now_us);
    replica_replicate_iteration_end(r);
}
