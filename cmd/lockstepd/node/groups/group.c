/* Opens the parts in this order: env, identity, store and executor, replica, known nodes. Closes them in the reverse
 * order. The env is closed last, because the loop must not end before the env's disk threads have. */
#include "cmd/lockstepd/node/groups/group.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/groups/cpu_clock.h"
#include "cmd/lockstepd/node/loop_watch.h"
#include "cmd/lockstepd/node/groups/lost/failures.h"
#include "cmd/lockstepd/node/groups/lost/stall_cause.h"
#include "cmd/lockstepd/node/groups/fsm_snapshot.h"
#include "cmd/lockstepd/node/groups/history_file.h"
#include "cmd/lockstepd/node/small_files/damage.h"
#include "cmd/lockstepd/util/channels.h"
#include "cmd/lockstepd/util/small_file.h"
#include "cmd/lockstepd/node/groups/share.h"
#include "consensus/env/uv.h"
#include "consensus/members/founding.h"
#include "consensus/messages/message.h"
#include "store/settings.h"
#include "store/request_ids.h"
#include "store/search.h"

static_assert(CONFIG_REGION_MAX == REGION_NAME_MAX, "the name of a region's group is that of its home");

/* A forwarded request without an answer ends as -UNKNOWN after ten election timeouts, but not before this. */
#define FORWARD_TIMEOUT_MS_MIN 2000u

struct group {
    struct group_config config;
    char name[CONFIG_REGION_MAX + 1];
    struct identity identity;
    struct history_id history;
    struct env *env;
    struct store *store;
    struct feed *feed;
    struct executor *executor;
    struct replica_fsm fsm;
    struct fsm_snapshot fsm_snapshot;
    bool is_memory_short;
    struct replica_fsm_snapshots fsm_snapshots;
    struct replica *replica;
    struct known_nodes *known;
    struct failures failures;
    struct apply_mark *mark;
    bool is_untidy;      /* compaction can free more of the store's memory */
    uint64_t opened_ms;  /* when the group was opened, on the uv_now clock */
    uint64_t settings;   /* digest of the cluster's settings when the node was last notified */
    bool retired, lost;  /* `lost` means retired for good */
    uint64_t retired_us; /* when the group was retired, on the env's now_us clock */
    void (*closed)(void *ctx);
    void *closed_ctx;
};

/* The name of the marker file in the folder of a replica that was retired for good. */
static const char lost_name[] = "lost";

static void group_log(const struct group *group, int level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void group_log(const struct group *group, int level, const char *format, ...)
{
    char text[LOG_LINE_MAX];
    const int n = group->name[0] != '\0' ? snprintf(text, sizeof text, "%s: ", group->name) : 0;
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text + n, sizeof text - (size_t)n, format, args);
    va_end(args);
    log_write(group->config.log, level, group_term(group), text);
}

/* --- The state machine's vtable ----------------------------------------------------------------------------------- */

static void check_settings(struct group *group)
{
    const uint64_t settings = store_settings_digest(group->store);

    if (settings != group->settings && group->replica != NULL) { /* else replica_open has not returned yet */
        group->settings = settings;
        group->config.hooks.settings_changed(group->config.hooks.ctx);
    }
}

static uint64_t now_us(const struct group *group)
{
    return group->env->ops->now_us(group->env);
}

/* True if this group's CPU time is limited, so that it leaves time for the other groups (share.h). */
static bool is_limited(const struct group *group)
{
    return group->config.share != NULL && group->replica != NULL && !replica_is_voter(group->replica);
}

/* Measures a group's work between begin_work() and end_work(), if its CPU time is limited. */
struct work_slice {
    struct share *share; /* NULL if the work is not limited. The group's role may change meanwhile */
    uint64_t began_us, applied_us;
};

static struct work_slice begin_work(const struct group *group)
{
    struct work_slice piece = {.share = is_limited(group) ? group->config.share : NULL};

    if (piece.share != NULL) {
        piece.began_us = cpu_clock_us();
        piece.applied_us = piece.share->taken_us[SHARE_APPLYING];
    }
    return piece;
}

/* Entries that were applied meanwhile are counted by fsm_apply. */
static void end_work(const struct work_slice *piece)
{
    if (piece->share != NULL) {
        const uint64_t applied_us = piece->share->taken_us[SHARE_APPLYING] - piece->applied_us;
        share_take(piece->share, SHARE_OTHER, cpu_clock_us() - piece->began_us - applied_us);
    }
}

bool group_is_busy(const struct group *group)
{
    return is_limited(group) && !share_is_left(group->config.share, SHARE_OTHER);
}

static bool fsm_may_apply(void *ctx)
{
    const struct group *group = ctx;

    return executor_may_apply(group->executor) &&
           (!is_limited(group) || share_is_left(group->config.share, SHARE_APPLYING));
}

static bool fsm_apply(void *ctx, uint64_t index, uint64_t term, const void *data, size_t len, struct proposal *proposal)
{
    struct group *group = ctx;

    (void)term;
    failures_blame(&group->failures);
    const uint64_t began_us = is_limited(group) ? cpu_clock_us() : 0;
    feed_follow(group->feed);
    const bool done = executor_apply(group->executor, index, data, len, proposal);
    if (began_us != 0) {
        share_take(group->config.share, SHARE_APPLYING, cpu_clock_us() - began_us);
    }
    failures_blame(NULL);
    return done;
}

static bool fsm_is_ready(void *ctx, const void *data, size_t len)
{
    return executor_entry_is_ready(((struct group *)ctx)->executor, data, len);
}

static bool fsm_is_read(void *ctx)
{
    return executor_uses_store(((struct group *)ctx)->executor);
}

static void fsm_received(void *ctx, uint64_t index, const void *data, size_t len)
{
    executor_received(((struct group *)ctx)->executor, index, data, len);
}

static uint64_t fsm_time_ms(void *ctx)
{
    return store_time_ms(((struct group *)ctx)->store);
}

static uint64_t fsm_digest(void *ctx)
{
    return store_digest(((struct group *)ctx)->store);
}

static void fsm_installed(void *ctx, uint64_t index)
{
    executor_installed(((struct group *)ctx)->executor, index);
}

static void fsm_dropped(void *ctx)
{
    feed_forget_unapplied(((struct group *)ctx)->feed);
}

static void fsm_taking(void *ctx)
{
    feed_sync(((struct group *)ctx)->feed);
}

static bool fsm_is_durable(void *ctx, uint64_t revision)
{
    return feed_is_durable(((struct group *)ctx)->feed, revision);
}

static uint64_t fsm_entry_time_ms(void *ctx, const void *data, size_t len)
{
    (void)ctx;
    return store_entry_time_ms(data, len);
}

static void fsm_init(struct group *group)
{
    group->fsm_snapshot.store = group->store;
    group->fsm_snapshot.memory_bytes = group->config.settings.memory_bytes;
    group->fsm_snapshot.tier = group->config.settings.tier;
    group->fsm_snapshot.account = group->config.settings.account;
    group->fsm_snapshot.installed = fsm_installed;
    group->fsm_snapshot.taking = fsm_taking;
    group->fsm_snapshot.is_durable = fsm_is_durable;
    group->fsm_snapshot.ctx = group;
    group->fsm_snapshots = fsm_snapshot_vtable(&group->fsm_snapshot);
    group->fsm = (struct replica_fsm){.ctx = group,
                                      .apply = fsm_apply,
                                      .may_apply = fsm_may_apply,
                                      .is_ready = group->config.settings.tier != NULL ? fsm_is_ready : NULL,
                                      .is_read = fsm_is_read,
                                      .describe = stall_cause_find,
                                      .dropped = fsm_dropped,
                                      .time_ms = fsm_time_ms,
                                      .digest = fsm_digest,
                                      .digest_formula = STORE_DIGEST_FORMULA,
                                      .received = fsm_received,
                                      .entry_time_ms = fsm_entry_time_ms,
                                      .snapshots = &group->fsm_snapshots};
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

static void log_cb(void *ctx, int level, const char *text)
{
    group_log(ctx, level, "%s", text);
}

static bool send_cb(void *ctx, uint64_t peer, const struct iovec *pieces, unsigned n)
{
    const struct group_hooks *hooks = &((struct group *)ctx)->config.hooks;

    return hooks->send(hooks->ctx, peer, pieces, n);
}

static void changed_cb(void *ctx)
{
    struct group *group = ctx;
    struct replica_info info;

    if (group->replica == NULL) {
        return; /* replica_open has not returned yet */
    }
    replica_info(group->replica, &info);
    group_log(group, LOG_LEVEL_INFO, "%s of term %llu, leader %llu", replica_role_name(info.role),
              (unsigned long long)info.term, (unsigned long long)info.leader);
    executor_changed(group->executor);
    group->config.hooks.changed(group->config.hooks.ctx);
}

static void before_apply_cb(void *ctx)
{
    const struct group_hooks *hooks = &((struct group *)ctx)->config.hooks;

    hooks->flush(hooks->ctx);
}

static uint32_t forward_timeout_ms(uint32_t election_timeout_ms)
{
    const uint32_t ms = 10 * election_timeout_ms;

    return ms > FORWARD_TIMEOUT_MS_MIN ? ms : FORWARD_TIMEOUT_MS_MIN;
}

/* The replica knows the group's election timeout from the log. */
static void take_timeouts(struct group *group)
{
    const uint32_t timeout_ms = replica_election_timeout_ms(group->replica);

    executor_set_timeouts(group->executor, timeout_ms, forward_timeout_ms(timeout_ms));
}

/* Record whether another node has all acknowledged entries. That needs another voter; a new voter has them all once the
 * configuration change is committed. */
static void note_copies(struct group *group)
{
    struct replica_info info;
    bool others_vote = false;

    replica_info(group->replica, &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        others_vote = others_vote || (info.servers[i].voter && info.servers[i].id != info.id);
    }
    if (info.n_servers > 0 && (!others_vote || info.configuration_committed)) {
        failures_note_copies(&group->failures, others_vote ? FAILURES_COPIES_ELSEWHERE : FAILURES_COPIES_HERE);
    }
}

static void servers_changed_cb(void *ctx)
{
    struct group *group = ctx;

    if (group->replica != NULL) { /* else replica_open has not returned yet */
        take_timeouts(group);
        note_copies(group);
    }
    group->config.hooks.servers_changed(group->config.hooks.ctx);
}

/* --- Opening ------------------------------------------------------------------------------------------------------ */

static bool has_met_others(const struct group *group)
{
    struct known_nodes *known;
    char error[KNOWN_NODES_ERROR_MAX];

    if (known_nodes_open(&known, group->config.dir, group->identity.cluster, error) != KNOWN_NODES_OK) {
        return false;
    }
    const bool has = !known_nodes_is_empty(known);
    known_nodes_free(known);
    return has;
}

/* True if other nodes have all that this group has acknowledged. Earlier versions did not record that; after an upgrade
 * it is enough that this node has met another one. */
static bool others_have_all(const struct group *group)
{
    const enum failures_copies copies = failures_copies(&group->failures);

    return copies == FAILURES_COPIES_ELSEWHERE || (copies == FAILURES_COPIES_UNKNOWN && has_met_others(group));
}

/* Count a start that failed with read errors. They may be transient, and a supervisor restarts the node at once. So the
 * node drops the group only if the errors persist, and other nodes have all its acknowledged writes. */
static void count_unreadable(struct group *group)
{
    if (!group->config.gives_up || !env_uv_read_failed(group->env)) {
        return;
    }
    const uint32_t s = failures_add_unreadable(&group->failures, group->env->ops->wall_ms(group->env) / 1000);
    if (s < FAILURES_UNREADABLE_S && others_have_all(group)) {
        group_log(group, LOG_LEVEL_ERROR,
                  "the disk reports errors for this group's files, for %u s now. Start this node again: if that lasts "
                  "for %u s, the node starts without this group",
                  s, FAILURES_UNREADABLE_S);
    }
}

static enum start_error check_unreadable(struct group *group)
{
    const uint32_t s = failures_unreadable_s(&group->failures);

    if (!group->config.gives_up || s < FAILURES_UNREADABLE_S || !others_have_all(group)) {
        return START_OK;
    }
    group_log(group, LOG_LEVEL_ERROR,
              "the disk has reported errors for this group's files at each start for %u s. Check the disk. To try "
              "again, stop this node, and start it again",
              s);
    return START_CORRUPT;
}

/* Count a fatal error. Returns true if a restart helps: after enough failures the node starts without the group. */
static bool fail_stop_cb(void *ctx, enum env_cause cause)
{
    struct group *group = ctx;

    if (cause == ENV_CAUSE_READ) {
        count_unreadable(group);
    } else if (cause == ENV_CAUSE_GROUP) {
        failures_add(&group->failures);
    }
    return cause == ENV_CAUSE_GROUP && group->config.gives_up && failures_count(&group->failures) > 0;
}

static enum start_error open_env(struct group *group)
{
    const struct group_config *c = &group->config;
    const struct env_uv_config ec = {
        .loop = c->loop, .dir = c->dir, .send = send_cb, .log = log_cb, .fail_stop = fail_stop_cb, .ctx = group};
    const char *error = "";
    const enum env_status status = env_uv_new(&ec, &group->env, &error);

    if (status != ENV_OK) {
        group->env = NULL;
        if (status == ENV_NO_MEMORY) { /* the directory is not to blame */
            group_log(group, LOG_LEVEL_ERROR, "%s", error);
        } else {
            group_log(group, LOG_LEVEL_ERROR, "can't use the data directory %s: %s", c->dir, error);
        }
        return status == ENV_DENIED ? START_DENIED : START_IO;
    }
    return START_OK;
}

static enum start_error open_identity(struct group *group)
{
    char error[CONFIG_ERROR_MAX];

    if (!identity_find(group->env, &group->config.identity, &group->identity, error)) {
        group_log(group, LOG_LEVEL_ERROR, "can't use the data directory %s: %s", group->config.dir, error);
        return START_CONFIG;
    }
    return START_OK;
}

/* A group that has crashed the process repeatedly is not opened. */
static enum start_error open_failures(struct group *group)
{
    if (!failures_open(&group->failures, group->config.dir)) {
        small_files_report(group->config.log, group->config.dir, "failures", "was damaged: the count begins anew");
    }
    group->mark = failures_map_mark(&group->failures, group->config.settings.memory_bytes);
    group->opened_ms = uv_now(group->config.loop);
    if (!group->config.gives_up || failures_count(&group->failures) < FAILURES_MAX) {
        return check_unreadable(group);
    }
    group_log(group, LOG_LEVEL_ERROR,
              "this group has ended the process %u times in a row: the log says why. To try again, remove the file "
              "%s/failures, and start this node again",
              failures_count(&group->failures), group->config.dir);
    return START_CORRUPT;
}

static enum start_error open_executor(struct group *group)
{
    const struct group_settings *s = &group->config.settings;
    const struct group_hooks *hooks = &group->config.hooks;
    struct store_config *sc = &group->fsm_snapshot.config;

    memcpy(&sc->hash_seed, group->identity.cluster, sizeof sc->hash_seed);
    sc->secret_seed = (uint32_t)group->env->ops->random(group->env);
    group->store = store_new(sc);
    if (group->store == NULL) {
        return START_IO;
    }
    store_seed_reads(group->store, group->env->ops->random(group->env));
    const struct feed_config fc = {.loop = group->config.loop,
                                   .store = group->store,
                                   .dir = group->config.dir,
                                   .group = group->identity.cluster,
                                   .bytes_max = s->feed_bytes,
                                   .log = group->config.log};
    group->feed = feed_new(&fc);
    if (group->feed == NULL) {
        return START_IO;
    }
    const struct executor_config ec = {.env = group->env,
                                       .store = group->store,
                                       .id = group->config.identity.id,
                                       .batch_bytes_max = s->batch_bytes_max,
                                       .entry_bytes_max = s->entry_bytes_max,
                                       .account = s->account,
                                       .tier = s->tier,
                                       .queue_bytes_max = s->inflight_bytes_max,
                                       .settings = s->executor,
                                       .forward_timeout_ms = forward_timeout_ms(s->election_timeout_ms),
                                       .election_timeout_ms = s->election_timeout_ms,
                                       .replies_bytes_max = s->replies_bytes_max,
                                       .link_bytes = hooks->link_bytes,
                                       .cpu_us = loop_watch_cpu_us,
                                       .find_key = hooks->find_key,
                                       .script_node = hooks->script_node,
                                       .meter = hooks->meter,
                                       .check_user = hooks->check_user,
                                       .compare_user = hooks->compare_user,
                                       .ctx = hooks->ctx};
    group->executor = executor_new(&ec);
    if (group->executor == NULL) {
        return START_IO;
    }
    return START_OK;
}

/* Lists the members that a new group begins with, and returns their number. With regions, those in the home region are
 * voters, and the others are learners. */
static unsigned first_servers(const struct group *group, const char *home,
                              struct replica_server servers[REPLICA_SERVERS_MAX])
{
    struct config_member members[REPLICA_SERVERS_MAX];
    unsigned n = identity_members(&group->config.identity, members);

    if (n == 0 && group->identity.bootstraps) {
        members[n++] = group->config.self;
    }
    for (unsigned i = 0; i < n; i++) {
        servers[i].id = members[i].id;
        servers[i].voter = home[0] == '\0' || strcmp(members[i].region, home) == 0;
        address_format(&members[i], servers[i].address);
    }
    return n;
}

static struct replica_config replica_config_of(struct group *group)
{
    const struct group_settings *s = &group->config.settings;
    struct replica_config rc = {.id = group->config.identity.id,
                                .join = !group->identity.bootstraps,
                                .is_alone = !has_met_others(group),
                                .founding = group->config.founding,
                                .bootstraps_implicitly = group->config.bootstraps_implicitly,
                                .election_timeout_ms = s->election_timeout_ms,
                                .heartbeat_ms = s->heartbeat_ms,
                                .rho_ppm = s->clock_rate_error_ppm,
                                .leases_off = !s->leases,
                                .grants_off = !s->read_grants,
                                .rebuild_off = !s->rebuild,
                                .keeps_leading = !s->hand_over_when_slow,
                                .entry_bytes_max = s->entry_bytes_max,
                                .entry_bytes_extra = STORE_REQUEST_IDS_BYTES_MAX,
                                .inflight_bytes_max = s->inflight_bytes_max,
                                /* 0 would select the replica's default, so pass 1 instead */
                                .tail_bytes_max = s->log_tail_bytes > 0 ? s->log_tail_bytes : 1,
                                .segment_bytes = s->wal_segment_bytes,
                                .space_reserve_bytes = s->space_reserve_bytes,
                                .snapshots = s->snapshots,
                                .fsm = &group->fsm,
                                .mark = group->mark,
                                .windows = s->windows,
                                .cpu_us = loop_watch_cpu_us,
                                .changed = changed_cb,
                                .before_apply = before_apply_cb,
                                .servers_changed = servers_changed_cb,
                                .ctx = group};

    memcpy(rc.cluster, group->identity.cluster, sizeof rc.cluster);
    identity_first_home(&group->config.identity, &group->identity, group->name, rc.home);
    return rc;
}

static enum start_error open_replica(struct group *group)
{
    struct replica_server servers[REPLICA_SERVERS_MAX];
    const char *error = NULL;

    fsm_init(group);
    struct replica_config rc = replica_config_of(group);
    rc.servers = servers;
    rc.n_servers = first_servers(group, rc.home, servers);
    const enum replica_status status = replica_open(group->env, &rc, &group->replica, &error);
    if (status != REPLICA_OK) {
        group->replica = NULL;
        group_log(group, LOG_LEVEL_ERROR, "can't open the data directory %s: %s", group->config.dir,
                  error != NULL ? error : replica_strerror(status));
        return status == REPLICA_FOREIGN || status == REPLICA_CONFIG ? START_CONFIG
               : status == REPLICA_CORRUPT                           ? START_CORRUPT
                                                                     : START_IO;
    }
    executor_attach(group->executor, group->replica);
    take_timeouts(group);
    return START_OK;
}

static enum start_error open_known(struct group *group)
{
    char error[KNOWN_NODES_ERROR_MAX];
    const enum known_nodes_status status =
        known_nodes_open(&group->known, group->config.dir, group->identity.cluster, error);

    if (status != KNOWN_NODES_OK) {
        group_log(group, LOG_LEVEL_ERROR, "%s", error);
        return status == KNOWN_NODES_DAMAGED ? START_CORRUPT : START_IO;
    }
    return START_OK;
}

/* Retire the replica again if its folder is marked: the records that retired it are in logs not applied yet. */
static enum start_error open_retired(struct group *group)
{
    const bool is_marked = small_file_exists(group->config.dir, lost_name);

    if (!is_marked && errno == ENOENT) {
        return START_OK;
    }
    if (!is_marked) {
        group_log(group, LOG_LEVEL_WARNING,
                  "can't tell whether %s/%s exists: %s. The file would say that this copy was replaced, so the copy "
                  "neither serves nor votes. Check the disk, then restart the node",
                  group->config.dir, lost_name, strerror(errno));
    }
    group->lost = true;
    group_retire(group);
    return START_OK;
}

static enum start_error open_history_id(struct group *group)
{
    if (!replica_is_empty(group->replica)) { /* else the file is left over from data that is gone */
        group->history = history_file_read(group->config.dir);
    }
    return START_OK;
}

enum start_error group_open(const struct group_config *config, struct group **out)
{
    static enum start_error (*const steps[])(struct group *) = {
        open_env, open_identity, open_failures, open_executor, open_replica, open_known, open_history_id, open_retired};
    struct group *group = calloc(1, sizeof *group);
    enum start_error error = START_OK;

    *out = group;
    if (group == NULL) {
        return START_IO;
    }
    group->config = *config;
    (void)snprintf(group->name, sizeof group->name, "%s", config->name);
    for (size_t i = 0; i < sizeof steps / sizeof steps[0] && error == START_OK; i++) {
        error = steps[i](group);
    }
    if (error == START_IO && group->env != NULL) {
        count_unreadable(group);
        error = check_unreadable(group) != START_OK ? START_CORRUPT : error;
    }
    return error;
}

/* --- Closing ------------------------------------------------------------------------------------------------------ */

void group_stop(struct group *group)
{
    if (group->replica != NULL) {
        executor_stop(group->executor);
    }
}

static void env_closed_cb(void *ctx)
{
    struct group *group = ctx;
    void (*closed)(void *closed_ctx) = group->closed;
    void *closed_ctx = group->closed_ctx;

    store_free(group->store);
    known_nodes_free(group->known);
    failures_close(&group->failures);
    free(group);
    closed(closed_ctx);
}

static void feed_closed_cb(void *ctx)
{
    struct group *group = ctx;

    if (group->env != NULL) {
        env_uv_close(group->env, env_closed_cb, group);
    } else {
        env_closed_cb(group);
    }
}

void group_close(struct group *group, void (*closed)(void *ctx), void *ctx)
{
    group->closed = closed;
    group->closed_ctx = ctx;
    if (group->replica != NULL) {
        replica_close(group->replica);
        group->replica = NULL;
    }
    if (group->executor != NULL) {
        executor_free(group->executor);
        group->executor = NULL;
    }
    if (group->feed != NULL) {
        feed_close(group->feed, feed_closed_cb, group);
    } else {
        feed_closed_cb(group);
    }
}

/* --- Running ------------------------------------------------------------------------------------------------------ */

bool group_receive(struct group *group, uint64_t from, uint64_t connection, const void *frame, size_t len)
{
    const uint8_t channel = len > 0 ? *(const uint8_t *)frame : 0;
    const struct work_slice piece = begin_work(group);
    bool is_good = false;

    if (channel == MESSAGE_CHANNEL) {
        is_good = replica_receive(group->replica, from, connection, frame, len);
    } else if (channel == EXECUTOR_CHANNEL) {
        is_good = executor_receive(group->executor, from, frame, len);
    }
    end_work(&piece);
    return is_good;
}

static void follow_history_id(struct group *group)
{
    const struct history_id *committed = replica_history_id(group->replica);

    if (committed->id != 0 && committed->id != group->history.id) {
        group->history = *committed;
        group_log(group, LOG_LEVEL_INFO, "the group's history is %016llx", (unsigned long long)committed->id);
        if (!history_file_write(group->config.dir, committed)) {
            group_log(group, LOG_LEVEL_WARNING, "can't write %s/history: %s", group->config.dir, strerror(errno));
        }
    }
}

void group_iteration_end(struct group *group)
{
    const struct work_slice piece = begin_work(group);

    follow_history_id(group);
    check_settings(group);
    if (!executor_uses_store(group->executor)) {
        feed_follow(group->feed);
    }
    executor_iteration_end(group->executor);
    replica_iteration_end(group->replica);
    check_settings(group); /* a limit set by the entries just applied must hold for the next request */
    executor_flush(group->executor);
    end_work(&piece);
}

/* Compact the store incrementally. After a mass delete, the work continues in each loop iteration. */
static void tidy_store(struct group *group)
{
    group->is_untidy = executor_uses_store(group->executor) ? group->is_untidy : store_tidy(group->store);
}

void group_work(struct group *group)
{
    const struct work_slice piece = begin_work(group);

    failures_blame(&group->failures);
    executor_set_time_slice_us(group->executor, is_limited(group) ? SHARE_US_MIN : 0);
    executor_work(group->executor);
    failures_blame(NULL);
    if (group->is_untidy) {
        tidy_store(group);
    }
    if ((replica_apply_is_due(group->replica) && !executor_awaits_disk(group->executor)) ||
        (group->is_untidy && !executor_uses_store(group->executor))) {
        executor_schedule(group->executor);
    }
    end_work(&piece);
}

static void check_indexes(struct group *group)
{
    if (!executor_uses_store(group->executor)) {
        store_search_verify(group->store);
    }
    const char *warning = store_search_take_warning(group->store);
    if (warning != NULL) {
        group_log(group, LOG_LEVEL_WARNING, "%s", warning);
    }
}

void group_tidy(struct group *group)
{
    if (uv_now(group->config.loop) - group->opened_ms >= FAILURES_FORGET_MS && !replica_is_loading(group->replica)) {
        failures_forget(&group->failures);
    }
    note_copies(group);
    check_indexes(group);
    store_plan_compaction(group->store, group->is_memory_short);
    tidy_store(group);
}

void group_set_memory_short(struct group *group, bool is_short)
{
    group->is_memory_short = is_short;
}

void group_configure(struct group *group, const struct group_settings *settings)
{
    group->config.settings = *settings;
    group->fsm_snapshot.memory_bytes = settings->memory_bytes;
    executor_configure(group->executor, &settings->executor);
    executor_set_batch_bytes(group->executor, settings->batch_bytes_max);
    replica_leases_configure(group->replica, settings->leases, settings->read_grants);
    replica_snapshot_configure(group->replica, &settings->snapshots);
    replica_rebuild_configure(group->replica, settings->rebuild);
    replica_handover_configure(group->replica, settings->hand_over_when_slow);
    feed_resize(group->feed, settings->feed_bytes);
}

void group_stats_reset(struct group *group)
{
    executor_stats_reset(group->executor);
    store_stats_reset(group->store);
}

void group_retire(struct group *group)
{
    group->retired_us = group->retired ? group->retired_us : now_us(group);
    group->retired = true;
    executor_retire(group->executor);
}

void group_retire_for_good(struct group *group)
{
    if (group->lost) {
        return;
    }
    group->lost = true;
    if (!small_file_write(group->config.dir, lost_name, "lost\n")) {
        group_log(group, LOG_LEVEL_WARNING, "can't write %s/%s: after a restart this copy may be used for a moment",
                  group->config.dir, lost_name);
    }
    group_retire(group);
}

bool group_is_retired(const struct group *group)
{
    return group->retired;
}

bool group_is_silent(const struct group *group)
{
    const uint64_t silence_us = 2000 * (uint64_t)replica_election_timeout_ms(group->replica);

    return group->retired && now_us(group) >= group->retired_us + silence_us;
}

bool group_is_current(struct group *group)
{
    const uint64_t fresh_us = replica_fresh_us(group->replica);

    return fresh_us != 0 && now_us(group) <= fresh_us + GROUP_COPY_AGE_US_MAX;
}

uint64_t group_retired_us(const struct group *group)
{
    return group->retired_us;
}

struct env *group_env(struct group *group)
{
    return group->env;
}

struct store *group_store(struct group *group)
{
    return group->store;
}

struct executor *group_executor(struct group *group)
{
    return group->executor;
}

struct feed *group_feed(struct group *group)
{
    return group->feed;
}

struct replica *group_replica(struct group *group)
{
    return group->replica;
}

struct known_nodes *group_known_nodes(struct group *group)
{
    return group->known;
}

const char *group_dir(const struct group *group)
{
    return group->config.dir;
}

void group_take_name(struct group *group, const char *name)
{
    assert(group->name[0] == '\0');
    (void)snprintf(group->name, sizeof group->name, "%s", name);
}

const char *group_name(const struct group *group)
{
    return group->name;
}

const uint8_t *group_uuid(const struct group *group)
{
    return group->identity.cluster;
}

const struct history_id *group_history_id(const struct group *group)
{
    return &group->history;
}

bool group_is_joined(const struct group *group)
{
    return group->config.identity.joined != NULL;
}

uint64_t group_term(const struct group *group)
{
    return group != NULL && group->replica != NULL ? replica_term(group->replica) : 0;
}
