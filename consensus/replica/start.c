#include "consensus/replica/start.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/members/founding.h"
#include "consensus/members/region.h"
#include "consensus/replica/core_overrides.h"
#include "consensus/replica/core_step.h"
#include "consensus/replica/open.h"

static bool has_nodes_at_home(const struct replica_config *c)
{
    bool found = c->home[0] == '\0';
    for (unsigned i = 0; i < c->n_servers; i++) {
        found = found || strcmp(region_of(c->servers[i].address), c->home) == 0;
    }
    return found;
}

enum replica_status replica_bootstrap(struct replica *r, const char **error)
{
    struct configuration_settings settings;
    void *data;
    size_t len;
    enum replica_status status;

    if (!has_nodes_at_home(&r->config)) {
        return replica_open_fail(error, REPLICA_CONFIG, "no member is in the home region, \"%s\"", r->config.home);
    }
    for (unsigned i = 0; i < r->config.n_servers; i++) {
        replica_members_used_ids(r, r->config.servers[i].id + 1);
    }
    settings = replica_own_settings(r);
    settings.feature_level = r->features.max; /* nothing older can be in a new cluster */
    memcpy(settings.placement.home, r->config.home, sizeof settings.placement.home);
    status = replica_configuration_encode(r->config.servers, r->config.n_servers, &settings, &data, &len);
    if (status == REPLICA_CONFIG) {
        return replica_open_fail(error, status, "two members have the same id or the same address");
    }
    if (status != REPLICA_OK) {
        return replica_open_no_memory(error);
    }
    const struct wal_entry entry = {.index = 1, .term = 1, .type = WAL_CHANGE, .data = data, .len = len};
    if (wal_append(r->log.wal, &entry, 1) != WAL_OK) {
        status = replica_open_fail(error, REPLICA_IO, "can't write the first log entry");
    }
    free(data);
    replica_settings_appended(r, entry.index, &settings);
    wal_flush(r->log.wal);
    return status;
}

/* The log at a start. libraft looks at terms and types, and decodes configurations; other entries have no data. */
struct log_entries {
    uint64_t first, n;
    struct raft_entry *entries;
};

static void entries_free(struct log_entries *log)
{
    for (uint64_t i = 0; i < log->n; i++) {
        free(log->entries[i].buf.base);
    }
    free(log->entries);
}

/* Loads the terms, types and configurations of the log's entries. Fails if a configuration can't be read back, or
 * memory is exhausted. */
static enum wal_status entries_load(const struct replica *r, struct log_entries *log)
{
    struct wal *wal = r->log.wal;

    log->first = wal_first(wal);
    log->n = wal_last(wal) - log->first + 1;
    log->entries = calloc(log->n > 0 ? log->n : 1, sizeof *log->entries);
    if (log->entries == NULL) {
        return WAL_NO_MEMORY;
    }
    for (uint64_t i = 0; i < log->n; i++) {
        struct raft_entry *e = &log->entries[i];
        enum wal_status status = WAL_OK;
        e->term = wal_term_of(wal, log->first + i);
        e->type = (enum raft_entry_type)wal_type_of(wal, log->first + i);
        if (e->type == RAFT_CHANGE) {
            status = wal_read_sync(wal, log->first + i, &e->buf.base, &e->buf.len);
        }
        if (status != WAL_OK) {
            e->buf.base = NULL;
            entries_free(log);
            return status;
        }
    }
    return WAL_OK;
}

/* Rule 4 of core.c: true if this node is the only voter of the newest configuration, in the log or, if none is there,
 * in the snapshot. Sets `*had_others` if there may have been a server besides this one. */
static bool is_sole_voter(const struct replica *r, const struct log_entries *log, bool *had_others)
{
    struct raft_buffer buf = {(void *)(uintptr_t)r->snapshots.configuration.data, r->snapshots.configuration.len};
    struct raft_configuration conf;
    unsigned voters = 0;
    bool self = false;

    for (uint64_t i = log->n; i-- > 0;) {
        if (log->entries[i].type == RAFT_CHANGE) {
            buf = log->entries[i].buf;
            break;
        }
    }
    if (buf.base == NULL || raft_configuration_decode(&buf, &conf) != 0) {
        return false;
    }
    for (unsigned k = 0; k < conf.n; k++) {
        voters += conf.servers[k].role == RAFT_VOTER;
        self = self || (conf.servers[k].role == RAFT_VOTER && conf.servers[k].id == r->config.id);
    }
    *had_others = conf.n != 1 || !replica_was_always_alone(r, conf.servers[0].address);
    raft_configuration_close(&conf);
    return self && voters == 1;
}

/* Describes the snapshot that the log continues from. RAFT_START takes the metadata. Returns false if memory is
 * exhausted. */
static bool snapshot_metadata(const struct replica *r, struct raft_snapshot_metadata *metadata)
{
    const struct configuration_entry *c = &r->snapshots.configuration;
    const struct raft_buffer buf = {(void *)(uintptr_t)c->data, c->len};

    metadata->index = r->snapshots.newest.index;
    metadata->term = r->snapshots.newest.term;
    metadata->configuration_index = c->index;
    return raft_configuration_decode(&buf, &metadata->configuration) == 0;
}

/* Keep the promises that an earlier run of this node may have made. */
static void keep_promises(struct replica *r, bool sole_voter, bool had_others)
{
    const uint64_t until_us = replica_leases_started(r);

    if (r->votes.state.starts == 0 || PLANT(PLANT_NO_VOTE_GUARD)) {
        return;
    }
    replica_election_guard(r, until_us);
    /* A sole voter leads at once, since it needs no other vote. But grants that it gave to learners may not have ended
     * yet. None lasts longer than an election timeout. */
    if (sole_voter && had_others) {
        lease_assume_grants(&r->leases.lease, until_us);
    }
}

static void start_with(struct replica *r, const struct log_entries *log)
{
    const bool has_snapshot = r->snapshots.newest.index > 0;
    bool had_others = true;
    const bool may_lead = !replica_is_repairing(r) || PLANT(PLANT_VOTE_FLOOR_STANDS);
    const bool sole_voter = may_lead && is_sole_voter(r, log, &had_others);
    struct raft_event event = {.type = RAFT_START};
    struct raft_snapshot_metadata metadata;

    r->start_is_held = sole_voter && replica_founding_is_blocked(r);
    if (r->start_is_held) {
        return;
    }
    keep_promises(r, sole_voter, had_others);
    replica_log_started(r);
    if (!replica_votes_start(r, log->n > 0 || has_snapshot, sole_voter)) {
        return;
    }
    if (has_snapshot && !snapshot_metadata(r, &metadata)) {
        replica_fail_no_memory(r);
        return;
    }
    event.start.term = r->votes.state.term;
    event.start.voted_for = r->votes.state.vote;
    event.start.start_index = log->first;
    event.start.metadata = has_snapshot ? &metadata : NULL;
    event.start.entries = log->entries;
    event.start.n_entries = (unsigned)log->n;
    replica_space_started(r);
    replica_compaction_started(r);
    replica_replay_started(r);
    replica_stall_started(r);
    replica_heal_started(r);
    replica_monitor_started(r);
    r->started = true;
    if (replica_core_start(r, &event, may_lead) != 0 && !r->dead) {
        replica_fail_stop(r, ENV_CAUSE_GROUP, "the consensus core refused to start", REPLICA_ADVICE_REPORT);
    }
    replica_exchange_started(r);
    replica_scrub_started(r);
    replica_watch_started(r);
    replica_members_refresh(r);
}

void replica_start(struct replica *r)
{
    struct log_entries log;
    char text[128];

    enum wal_status status = drops_load(&r->log.drops, r->log.wal);
    status = status == WAL_OK ? entries_load(r, &log) : status;
    if (status != WAL_OK) {
        (void)snprintf(text, sizeof text, "the configuration can't be read back from the log: %s",
                       replica_log_reason(status));
        /* Like a lack of memory, too many open files are not the disk's fault. */
        replica_fail_start(r, status == WAL_TOO_MANY_FILES ? REPLICA_NO_MEMORY : replica_log_status(status), text);
        return;
    }
    start_with(r, &log);
    entries_free(&log);
}
