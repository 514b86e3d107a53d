/* Reads what is needed from the log and the newest snapshot at startup, before libraft sees them. */
#include <stdlib.h>

#include "consensus/replica/internal.h"
#include "consensus/replica/open.h"
#include "consensus/replica/start.h"

/* Checks and adopts the settings of the newest known configuration, including its timeouts. Leases and elections rely
 * on all nodes sharing these values. */
static enum replica_status check_settings(struct replica *r, const struct configuration_entry *c, const char **error)
{
    struct configuration_settings theirs;

    if (!replica_settings_decode(c->data, c->len, &theirs)) {
        return replica_open_fail(
            error, REPLICA_CONFIG,
            "this version can't read the configuration in entry %llu: run the version that wrote it",
            (unsigned long long)c->index);
    }
    replica_members_used_ids(r, theirs.next_id);
    if (theirs.feature_level > r->features.max) {
        return replica_open_fail(error, REPLICA_CONFIG,
                                 "this cluster runs at feature level %u, and this version understands %u: run a newer "
                                 "version",
                                 theirs.feature_level, r->features.max);
    }
    replica_settings_appended(r, c->index, &theirs);
    if (!replica_same_rates(r, &theirs)) {
        return replica_open_fail(error, REPLICA_CONFIG,
                                 "this cluster runs with clock-rate-error %u, but this node is configured with %u. "
                                 "Start it with the cluster's value: leases are only safe if all nodes agree",
                                 theirs.rho_ppm, r->config.rho_ppm);
    }
    if (theirs.election_timeout_ms != r->config.election_timeout_ms) {
        replica_print(r, 2,
                      "the election timeout is %u ms, as the log says: `lockstep group set` changes it, and the option "
                      "election-timeout-ms is for new groups",
                      theirs.election_timeout_ms);
    }
    return REPLICA_OK;
}

/* Returns the index of the newest configuration change below `index`, or 0 if there is none. */
static uint64_t change_before(const struct wal *wal, uint64_t index)
{
    do {
        index--;
    } while (index >= wal_first(wal) && index > 0 && wal_type_of(wal, index) != WAL_CHANGE);
    return index >= wal_first(wal) ? index : 0;
}

static void note_settings(struct replica *r, const struct configuration_entry *c)
{
    struct configuration_settings settings;

    if (replica_settings_decode(c->data, c->len, &settings)) {
        replica_settings_appended(r, c->index, &settings);
    }
}

/* Records the settings before the newest change, which apply again if that change is truncated. */
static void note_settings_before(struct replica *r, uint64_t newest)
{
    const struct configuration_entry *snapshots = &r->snapshots.configuration;
    struct configuration_entry c = {.index = change_before(r->log.wal, newest)};
    void *data = NULL;

    if (c.index > snapshots->index) {
        if (wal_read_sync(r->log.wal, c.index, &data, &c.len) == WAL_OK) {
            c.data = data;
            note_settings(r, &c);
        }
        free(data);
    } else if (snapshots->index != 0) {
        note_settings(r, snapshots);
    }
}

static enum replica_status cant_read(const char **error, uint64_t index, enum wal_status status)
{
    if (status == WAL_NO_MEMORY) {
        return replica_open_no_memory(error);
    }
    return replica_open_fail(error, replica_log_status(status), "entry %llu can't be read back from the log: %s",
                             (unsigned long long)index, replica_log_reason(status));
}

static enum replica_status recover_configuration(struct replica *r, const char **error)
{
    const struct configuration_entry *snapshots = &r->snapshots.configuration;
    struct configuration_entry c = {.index = change_before(r->log.wal, wal_last(r->log.wal) + 1)};
    enum wal_status read;
    void *data;

    if (c.index == 0 || c.index < snapshots->index) {
        return snapshots->index == 0 ? REPLICA_OK /* a new directory */ : check_settings(r, snapshots, error);
    }
    read = wal_read_sync(r->log.wal, c.index, &data, &c.len);
    if (read != WAL_OK) {
        return cant_read(error, c.index, read);
    }
    c.data = data;
    note_settings_before(r, c.index);
    const enum replica_status status = check_settings(r, &c, error);
    free(data);
    return status;
}

/* Cluster time starts from the newest command of the log. */
static enum replica_status recover_clock(struct replica *r, const char **error)
{
    const struct wal *wal = r->log.wal;
    uint64_t ms = r->snapshots.newest.time_ms;
    uint64_t i = wal_last(wal);

    while (i >= wal_first(wal) && i > r->snapshots.newest.index && wal_type_of(wal, i) != WAL_COMMAND) {
        i--;
    }
    if (i >= wal_first(wal) && i > r->snapshots.newest.index) {
        void *data;
        size_t len;
        const enum wal_status status = wal_read_head_sync(r->log.wal, i, REPLICA_ENTRY_HEAD_BYTES, &data, &len);
        if (status != WAL_OK) {
            return cant_read(error, i, status);
        }
        ms = r->config.fsm->entry_time_ms(r->config.fsm->ctx, data, len);
        free(data);
    }
    cluster_clock_init(&r->time.clock, r->config.clock_slew_ppm);
    cluster_clock_saw(&r->time.clock, ms, replica_now_us(r));
    return REPLICA_OK;
}

enum replica_status replica_recover(struct replica *r, const char **error)
{
    const enum replica_status status = recover_configuration(r, error);

    replica_timeouts_refresh(r); /* needed even if no configuration is left */
    return status != REPLICA_OK ? status : recover_clock(r, error);
}
