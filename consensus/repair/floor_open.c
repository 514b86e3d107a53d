/* A start that finds its log damaged:
 *
 * 1. It works out the floor from what is left, and stores it. Older versions now refuse the directory.
 * 2. It renames all segments, and stores that this is done.
 * 3. It opens a new log after the newest good snapshot, and copies the salvaged entries that continue it.
 * 4. If the log reaches the floor by then, the repair has needed no peer. Otherwise libraft starts with the floor.
 *
 * After a crash the next start continues with the step that was interrupted. */
#include <stdio.h>

#include "consensus/repair/plan.h"
#include "consensus/replica/internal.h"
#include "consensus/replica/open.h"
#include "consensus/wal/damage/checkpoint.h"
#include "consensus/wal/damage/evidence.h"

/* Bytes that are copied before the node waits for the disk. */
#define COPY_BYTES (8u << 20)
#define COPY_FAILURES_MAX 3u

static const struct log_position no_floor;

static struct log_position damaged_snapshot(const struct replica *r)
{
    struct log_position newest = {0};
    const struct snapshot_info *info;

    for (size_t i = 0; r->snapshots.dir != NULL && (info = snapshot_dir_at(r->snapshots.dir, i)) != NULL; i++) {
        if (info->status == SNAPSHOT_DAMAGED) {
            newest = log_position_max(newest, (struct log_position){info->term, info->index});
        }
    }
    return newest;
}

/* Collects what other files record about the log. Sets `*is_vouched` if they would reveal that the log has lost its
 * end. */
static enum wal_status collect_evidence(struct replica *r, struct wal_config *config, bool *is_vouched)
{
    unsigned intact;
    const enum wal_status status = wal_evidence_collect(r->env, &r->votes.state, damaged_snapshot(r), config, &intact);

    *is_vouched = wal_evidence_suffices(&r->votes.state, intact, r->config.is_alone);
    if (status == WAL_OK && intact < CHECKPOINT_FILES && *is_vouched) {
        replica_damage_found(r, "%u of the files checkpoint-* can't be used, and are written anew",
                             CHECKPOINT_FILES - intact);
    }
    return status;
}

/* Plans the next step towards the best log that `own` and the salvaged entries can form, without any peer. */
static bool plan_alone(const struct wal_salvage *salvage, const struct repair_log *own, struct repair_step *step)
{
    struct repair_source source = {0};

    source.n = wal_salvage_ranges(salvage, &source.ranges);
    return repair_next_step(own, &source, 1, step);
}

static enum wal_status check_alone(struct replica *r, uint32_t salt, struct log_position floor)
{
    const struct replica_snapshot_info *s = &r->snapshots.newest;
    const struct log_range snapshot = {s->term, s->index, s->index, 0};
    const struct repair_log own = {&snapshot, s->index > 0};
    struct repair_step step = {.target = {s->term, s->index}};
    struct wal_salvage *salvage;

    const enum wal_status status = wal_salvage_open(r->env, &salt, &salvage);
    if (status != WAL_OK) {
        return status;
    }
    (void)plan_alone(salvage, &own, &step);
    wal_salvage_close(salvage);
    return log_position_reaches(step.target, floor) ? WAL_OK : WAL_CORRUPT;
}

static enum wal_status refuse(const char **error, const char *what, const char *advice)
{
    (void)replica_open_fail(error, REPLICA_CORRUPT, "%s. %s", what, advice);
    return WAL_CORRUPT;
}

/* Works out the floor and stores it (step 1 above). */
static enum wal_status raise_floor(struct replica *r, const struct wal_config *config, bool is_vouched,
                                   const char **error)
{
    struct slots_state *state = &r->votes.state;
    char what[DAMAGE_TEXT_BYTES];
    struct wal_last_entry last_entry;

    (void)snprintf(what, sizeof what, "%s", *error);
    enum wal_status status = wal_last_entry_find(r->env, config, &last_entry);
    last_entry.is_complete = last_entry.is_complete && is_vouched;
    const struct log_position floor = wal_evidence_floor(state, config, &last_entry);
    if (status == WAL_OK && (replica_votes_are_new(r) || last_entry.last.term > state->term)) {
        return refuse(error, what, "The file `state` is missing or older than the log, too. " REPLICA_ADVICE_NEW_ID);
    }
    if (status == WAL_OK && replica_damage_is_endless(r)) {
        return refuse(error, what,
                      "This node has repaired its files again and again, and waits an hour before it tries once more. "
                      "Replace its disk. " REPLICA_ADVICE_NEW_ID);
    }
    status = status == WAL_OK && r->config.is_alone ? check_alone(r, last_entry.salt, floor) : status;
    if (status == WAL_CORRUPT) {
        return refuse(error, what,
                      "No other node has a copy. Do not delete or edit the files. Put them back if they were moved, "
                      "restore a backup, or get the data before the damage with `lockstep recover --accept-data-loss`");
    }
    if (status != WAL_OK) {
        return status;
    }
    replica_damage_found(r, "%s", what);
    replica_damage_count_repair(r);
    state->floor = floor;
    state->log = (struct wal_end){.salt = last_entry.salt};
    state->is_checked = false;
    state->is_closed = state->sets_aside = true;
    return replica_votes_save(r) ? WAL_OK : WAL_IO;
}

/* Reads the members from the newest salvaged configuration, since the intact part of the log may end before they were
 * added. */
static void find_servers(struct replica *r)
{
    struct replica_floor *f = &r->floor;
    const struct log_position at = wal_salvage_configuration(f->salvage);
    struct configuration_server found[REPLICA_SERVERS_MAX];
    struct configuration_settings settings;
    const struct wal_entry *entry;

    if (at.index <= r->snapshots.newest.index ||
        wal_salvage_read(f->salvage, &(struct log_range){at.term, at.index, at.index, 0}, 1, &entry) == 0 ||
        !replica_settings_decode(entry->data, entry->len, &settings)) {
        return;
    }
    f->n_servers = configuration_servers(entry->data, found, REPLICA_SERVERS_MAX);
    for (unsigned i = 0; i < f->n_servers; i++) {
        f->servers[i] = (struct replica_server){.id = found[i].id, .voter = found[i].voter};
        (void)snprintf(f->servers[i].address, sizeof f->servers[i].address, "%s", found[i].address);
    }
}

/* Carries out step 2 above, and prepares the files for step 3. Useless files are removed first, since the new log may
 * need their space. */
static enum wal_status take_up_repair(struct replica *r)
{
    struct slots_state *state = &r->votes.state;
    enum wal_status status = WAL_OK;

    if (state->sets_aside) {
        status = wal_set_aside(r->env, state->log.salt);
        state->sets_aside = status != WAL_OK;
        status = status == WAL_OK && !replica_votes_save(r) ? WAL_IO : status;
    } else if (PLANT(PLANT_VOTE_FLOOR_FORGOTTEN)) {
        state->floor = no_floor;
    }
    replica_floor_fini(r);
    if (status != WAL_OK || !replica_is_repairing(r)) {
        return status != WAL_OK || replica_votes_are_new(r) ? status : wal_salvage_remove(r->env);
    }
    status = wal_salvage_open(r->env, NULL, &r->floor.salvage);
    if (status == WAL_OK) {
        find_servers(r);
    }
    while (replica_floor_release(r)) {
    }
    return status;
}

static enum wal_status try_open(struct replica *r, struct wal_config *config, bool *is_vouched, const char **error)
{
    enum wal_status status = take_up_repair(r);

    *error = "can't read or rename the files of the log. Check the disk, then start this node again";
    status = status == WAL_OK ? collect_evidence(r, config, is_vouched) : status;
    if (status == WAL_OK && !*is_vouched) {
        *error = "both files checkpoint-* are damaged or gone, so the log may have lost its end unnoticed";
        return WAL_CORRUPT;
    }
    return status == WAL_OK ? wal_open(r->env, config, &r->log.wal, error) : status;
}

enum wal_status replica_floor_open_log(struct replica *r, struct wal_config *config, const char **error)
{
    bool is_vouched = true;
    enum wal_status status = try_open(r, config, &is_vouched, error);

    /* If a snapshot is unreadable or of a newer version, the log itself may lack nothing. */
    if (status != WAL_CORRUPT || replica_snapshots_are_unreadable(r) || replica_snapshots_are_newer(r)) {
        return status;
    }
    status = raise_floor(r, config, is_vouched, error);
    if (status != WAL_OK && status != WAL_CORRUPT) {
        *error = "can't read the files of the damaged log. Check the disk, then start this node again";
    }
    return status == WAL_OK ? try_open(r, config, &is_vouched, error) : status;
}

static bool has_space(struct replica *r, const struct wal_entry *entries, unsigned n)
{
    uint64_t bytes = ENV_BLOCK;

    for (unsigned i = 0; i < n; i++) {
        bytes += entries[i].len + REPLICA_RECORD_BYTES;
    }
    return wal_free_bytes(r->log.wal) >= bytes;
}

bool replica_floor_copy(struct replica *r)
{
    struct wal *wal = r->log.wal;
    struct log_range ranges[REPAIR_RANGES_MAX];
    struct repair_step step;
    unsigned failures = 0;

    while (replica_floor_release(r)) {
    }
    while (r->floor.salvage != NULL && failures < COPY_FAILURES_MAX && wal_pending_bytes(wal) < COPY_BYTES) {
        const struct repair_log own = repair_log_of(wal, r->snapshots.newest.index, wal_last(wal), ranges);
        const struct wal_entry *entries;
        if (!plan_alone(r->floor.salvage, &own, &step)) {
            break;
        }
        const unsigned n = wal_salvage_read(r->floor.salvage, &step.wanted, MESSAGE_ENTRIES_MAX, &entries);
        failures += n == 0 || !has_space(r, entries, n) || wal_append(wal, entries, n) != WAL_OK;
    }
    wal_flush(wal);
    r->floor.is_copying = wal_durable(wal) < wal_last(wal);
    return r->floor.is_copying;
}
