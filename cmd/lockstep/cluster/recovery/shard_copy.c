#include "cmd/lockstep/cluster/recovery/shard_copy.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/error.h"
#include "base/text.h"
#include "cmd/files/artifact.h"
#include "cmd/files/datadir.h"
#include "cmd/files/shard_uuid.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/continuity/continuity.h"
#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/files/sources/shard_backup.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/repository/points.h"
#include "cmd/lockstep/storage/claim.h"
#include "store/arg.h"
#include "store/division.h"
#include "store/merge.h"
#include "store/prefixes.h"
#include "store/recovery.h"
#include "store/settings.h"
#include "store/succession.h"

/* The lowest index of a new snapshot. It is above 1, since a follower with an empty log is not sent a snapshot that
 * ends with entry 1. */
#define FIRST_INDEX 8u

/* --- Whose data are these? ---------------------------------------------------------------------------------------- */

static bool find_row(const struct store *store, unsigned number, struct listed_shard *row)
{
    struct store_setting setting;
    char name[24];

    (void)snprintf(name, sizeof name, SHARD_ROW_SETTING_FORMAT, number);
    return store_setting_find(store, name, &setting) && listed_shard_parse(setting.value, row, NULL);
}

/* Refuses a backup of another cluster with the same uuids. Works only for groups that the witness node has, too. */
static bool check_history_id(const struct shard_copy *copy, struct lost_shard *lost, const struct dataset *dataset)
{
    struct continuity stored = {
        .what = copy->from, .remedy = "Give a backup of this cluster", .id = dataset_history(dataset).id};
    struct node_status living = lost->status;
    char uuid[NODE_GROUP_UUID_BYTES];

    hex_format(uuid, dataset->meta.cluster, sizeof dataset->meta.cluster);
    return !node_status_choose(&living, copy->group->name) || strcmp(uuid, living.cluster) != 0 ||
           continuity_compare(&stored, &living.history) != CONTINUITY_FOREIGN ||
           FAIL(lost->error, "%s", stored.message);
}

/* Checks that the backup is of this cluster. Clusters with the same name and ids share the first half of their uuids.
 * Only the first group has the list, and the uuid of the cluster. */
static bool check_cluster(const struct shard_copy *copy, struct lost_shard *lost, const struct dataset *dataset)
{
    struct listed_shard first = lost->first;

    if (!find_row(dataset->store, 0, &first) && copy->first == NULL && !shard_uuid_is_further(dataset->meta.cluster)) {
        hex_format(first.uuid, dataset->meta.cluster, sizeof dataset->meta.cluster);
    }
    if (!shard_uuid_same_cluster(dataset->meta.cluster, copy->group->uuid) ||
        strncmp(first.uuid, lost->first.uuid, 2 * SHARD_KEPT_BYTES) != 0) {
        return FAIL(lost->error, "%s has the data of another cluster%s", copy->from,
                    lost->status.n_groups > 0 ? " or group" : "");
    }
    if (!check_history_id(copy, lost, dataset)) {
        return false;
    }
    return (first.since == lost->first.since &&
            (!store_is_sharded(dataset->store) || together_equal(store_together(dataset->store), &lost->together))) ||
           FAIL(lost->error, "%s is too old: the cluster has had a single shard since then", copy->from);
}

static bool check_shard(const struct shard_copy *copy, struct lost_shard *lost)
{
    const struct dataset *dataset = &copy->group->dataset;
    const struct store *store = dataset->store;
    struct listed_shard row;
    const bool has_number = store_is_sharded(store)
                                ? store_shard(store) == lost->number
                                : shard_uuid_is_further(dataset->meta.cluster) == (lost->number != 0);

    return (has_number && (!find_row(store, lost->number, &row) || row.since == lost->row.since)) ||
           FAIL(lost->error, "%s has the data of another shard than %s", copy->from, lost->row.name);
}

/* --- The shard's own copy ----------------------------------------------------------------------------------------- */

/* Returns the group's folder number from the file `groups` of a data directory, or 0 if the group is not listed. */
static uint32_t folder_number(const char *dir, const char *group)
{
    char path[DATADIR_PATH_MAX], name[REGION_NAME_MAX + 1], number[16];
    uint32_t found = 0;

    (void)snprintf(path, sizeof path, "%.4000s/groups", dir);
    FILE *list = fopen(path, "re");
    while (list != NULL && found == 0 && fscanf(list, "%15s %16s", number, name) == 2) {
        found = strcmp(name, group) == 0 ? (uint32_t)strtoul(number, NULL, 10) : 0;
    }
    if (list != NULL) {
        (void)fclose(list);
    }
    return found;
}

static void note_prefixes(struct shard_copy *copy, const struct store *store)
{
    struct store_prefix row;

    for (unsigned i = 0; store_prefix_at(store, i, &row); i++) {
        copy->has_given_prefixes = copy->has_given_prefixes || row.state == STORE_PREFIX_AWAY;
    }
}

/* True if the group was added after the copy was made, or its addition had not reached the copy's node. A backup of the
 * first group alone must not pass for an older one. */
static bool is_younger(const struct shard_copy *copy)
{
    if (copy->from == NULL || copy->first == NULL || folder_number(copy->from, copy->group->name) != 0) {
        return false;
    }
    if (folder_number(copy->from, copy->first->group->name) != 0) {
        return true;
    }
    const enum shard_backup_cover cover = shard_backup_cover(copy->from, copy->group->name);
    return cover == BACKUP_PREDATES_GROUP || (cover == BACKUP_OF_ONE_GROUP && !copy->first->has_given_prefixes);
}

static bool load_own(const struct shard_copy *copy, struct lost_shard *lost)
{
    const struct shard_wanted wanted = {lost->row.name, lost->number, copy->group->name, copy->first == NULL};
    struct dataset *dataset = &copy->group->dataset;
    char folder[DATADIR_PATH_MAX], why[DATADIR_ERROR_MAX];

    if (!datadir_folder(copy->from, folder_number(copy->from, wanted.group), folder, why)) {
        return FAIL(lost->error, "%s: %s", copy->from, why);
    }
    const bool ok =
        artifact_of(folder) == ARTIFACT_DATADIR
            ? point_load(folder, &(struct point){.salvage = POINT_SALVAGE_ALWAYS}, dataset, lost->error, progress_show)
            : shard_backup_load(copy->from, &wanted, dataset, lost->error);
    progress_clear();
    return ok && check_cluster(copy, lost, dataset);
}

static void sort_slots(struct shard_copy *copy, const struct lost_shard *lost)
{
    struct store_slot facts;

    copy->keys = 0;
    lost_shard_slots(lost, copy->group->name, &copy->missing);
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        store_slot(copy->group->dataset.store, slot, &facts);
        if (facts.state == STORE_SLOT_READY) {
            const bool is_own = slot_set_has(&copy->missing, slot);
            slot_set_add(is_own ? &copy->kept : &copy->moved, slot);
            slot_set_remove(&copy->missing, slot);
            copy->keys += is_own ? facts.keys : 0;
        }
    }
}

/* --- Slots that came after the backup ----------------------------------------------------------------------------- */

/* Reads the source as a backup set. Returns false unless it is a complete backup of all shards. */
static bool read_set(const struct shard_copy *copy, struct backup_set *set)
{
    static char path[PATH_MAX]; /* the set borrows it */
    char why[S3_ERROR_MAX];

    if (copy->from == NULL || !backup_set_is_named(copy->from) || !backup_set_read(set, copy->from, why)) {
        return false;
    }
    for (unsigned i = 0; set->has_sets && i < set->n; i++) {
        if (strcmp(set->groups[i], copy->group->name) == 0) {
            backup_set_member(set, i, path);
            return backup_set_read(set, path, why) && set->is_sharded;
        }
    }
    return set->is_sharded;
}

/* The members of a set are called shard-NUMBER. */
static unsigned number_of(const struct backup_set *set, unsigned i)
{
    return (unsigned)strtoul(set->groups[i] + strcspn(set->groups[i], "0123456789"), NULL, 10);
}

static bool has_file(const struct backup_set *set, unsigned number)
{
    bool has = false;

    for (unsigned i = 0; i < set->n; i++) {
        has = has || number_of(set, i) == number;
    }
    return has;
}

static bool widen(struct shard_copy *copy, struct lost_shard *lost, struct store *donor, const struct slot_set *slots)
{
    struct dataset *own = &copy->group->dataset;
    struct slot_set held = copy->kept;
    /* Use a different hash seed than the sources: a table grows slowly if keys are inserted in its own hash order. */
    uint8_t seed[16];
    const bool merges = store_is_merge_group(copy->group->name); /* merge state depends on the hash seed */
    struct store *store = new_group_uuid(seed) ? dataset_store_new(merges ? copy->group->uuid : seed) : NULL;

    if (store == NULL) {
        return FAIL(lost->error, "out of memory");
    }
    for (unsigned i = 0; i < KEY_SLOTS / 64; i++) {
        held.words[i] |= copy->moved.words[i];
    }
    if (!store_is_sharded(donor) && lost->together.n > 0) {
        store_division_own(donor, 0, 1, &lost->together); /* so that its keys have today's slots */
    }
    if (!store_division_take(store, own->store, &held, true) || !store_division_take(store, donor, slots, false)) {
        store_free(store);
        return FAIL(lost->error, "the shard's merged keys are in too many files of %s: give a newer backup",
                    copy->from);
    }
    note_prefixes(copy, donor);
    store_recovery_widen(store, own->store, slots);
    store_free(own->store);
    own->store = store;
    sort_slots(copy, lost);
    return true;
}

/* Adds the slots that the lost shard got after the backup, from the file of shard `i`, which owned them then. */
static bool add_later_slots(struct shard_copy *copy, struct lost_shard *lost, const struct backup_set *set, unsigned i)
{
    const struct shard_wanted wanted = {set->groups[i], number_of(set, i), copy->group->name, copy->first == NULL};
    struct slot_set slots = set->shards[i].slots;
    struct dataset donor;

    for (unsigned k = 0; k < KEY_SLOTS / 64; k++) {
        slots.words[k] &= copy->missing.words[k];
    }
    if (slot_set_count(&slots) == 0) {
        return true;
    }
    const bool ok = shard_backup_load(copy->from, &wanted, &donor, lost->error) && check_cluster(copy, lost, &donor) &&
                    ((store_is_sharded(donor.store) && store_division_has(donor.store, &slots)) ||
                     FAIL(lost->error, "a file of %s lacks slots that its list gives it", copy->from)) &&
                    widen(copy, lost, donor.store, &slots);
    copy->time_ms = copy->time_ms != 0 ? copy->time_ms : donor.meta.cluster_time_ms;
    dataset_fini(&donor);
    return ok;
}

static bool has_all_slots(const struct dataset *dataset)
{
    return dataset->store != NULL && !store_is_sharded(dataset->store) && !shard_uuid_is_further(dataset->meta.cluster);
}

/* Takes the missing slots that the donor owns, or those that it has ready. */
static bool add_from(struct shard_copy *copy, struct lost_shard *lost, const struct dataset *donor, bool takes_ready)
{
    const enum store_slot_state without_table = has_all_slots(donor) ? STORE_SLOT_OPEN : STORE_SLOT_AWAY;
    const uint64_t time_ms = donor->meta.cluster_time_ms;
    struct slot_set slots = copy->missing;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        const enum store_slot_state state =
            store_is_sharded(donor->store) ? store_slot_state(donor->store, slot) : without_table;
        if (takes_ready ? state != STORE_SLOT_READY : state != STORE_SLOT_OPEN && state != STORE_SLOT_FROZEN) {
            slot_set_remove(&slots, slot);
        }
    }
    if (slot_set_count(&slots) == 0) {
        return true;
    }
    copy->time_ms = copy->time_ms != 0 && copy->time_ms < time_ms ? copy->time_ms : time_ms;
    return check_cluster(copy, lost, donor) && widen(copy, lost, donor->store, &slots);
}

/* A backup of the whole cluster: a set of shards, a repository, or an unsharded dataset. */
struct donors {
    struct backup_set set;
    bool is_set;
    struct storage repository;
    json_t *points; /* the batch with the repository's newest restore point, or NULL */
    size_t point;
    struct dataset unsharded;
};

static bool add_from_point(struct shard_copy *copy, struct lost_shard *lost, struct donors *d, bool takes_ready)
{
    struct log_name name;
    bool ok = true;

    for (size_t i = 0; ok && slot_set_count(&copy->missing) > 0 && points_log(d->points, i, &name); i++) {
        if (!log_name_is_of(&name, copy->group->name, copy->first == NULL)) {
            continue;
        }
        struct dataset donor = {0};
        struct log_files files;
        ok = log_files_init(&files, &d->repository, name.folder) &&
             log_files_load(&files, points_index(d->points, d->point, i), &donor);
        ok = ok ? add_from(copy, lost, &donor, takes_ready) : FAIL(lost->error, "%s", d->repository.error);
        dataset_fini(&donor);
        log_files_fini(&files);
    }
    return ok;
}

/* Adds the missing slots from the donors. A slot without an owner at a restore point is ready at the target of its
 * move. */
static bool add_missing(struct shard_copy *copy, struct lost_shard *lost, struct donors *d)
{
    bool ok = d->unsharded.store == NULL || add_from(copy, lost, &d->unsharded, false);

    for (unsigned i = 0; ok && d->is_set && i < d->set.n; i++) {
        ok = add_later_slots(copy, lost, &d->set, i);
    }
    return ok && add_from_point(copy, lost, d, false) && add_from_point(copy, lost, d, true);
}

/* Updates the copy's table of prefixes. A shard other than the first that has none gets it from the first later. */
static bool adapt_prefixes(const struct shard_copy *copy, struct lost_shard *lost)
{
    struct store *store = copy->group->dataset.store;

    if (lost->status.n_groups < 2 || (lost->number != 0 && store_prefixes_digest(store) == 0)) {
        return true;
    }
    if (store_is_merge_group(copy->group->name)) { /* it gives no prefix away, and opens missing ones by itself */
        return store_succession_away(store, arg_of(""), arg_of(lost->status.groups[0].name)) ||
               FAIL(lost->error, "there are too many prefixes");
    }
    if (!lost_shard_copy_prefixes(lost, copy->group->name, store)) {
        return false;
    }
    (void)store_succession_drop(store);
    return store_succession_freeze(store) || FAIL(lost->error, "there are too many prefixes");
}

/* Loads the lost shard's own data. A shard that was added after a backup of the whole cluster begins empty. */
static bool load_base(const struct shard_copy *copy, struct lost_shard *lost, struct donors *d)
{
    struct dataset *dataset = &copy->group->dataset;

    if (copy->from != NULL && (!d->is_set || has_file(&d->set, lost->number))) {
        if (!load_own(copy, lost)) {
            return false;
        }
        if (check_shard(copy, lost)) {
            return true;
        }
        if (has_all_slots(dataset)) {
            d->unsharded = *dataset;
        } else if (d->is_set || d->points != NULL) {
            dataset_fini(dataset);
        } else {
            return false;
        }
        *dataset = (struct dataset){0};
    }
    return dataset_empty(dataset) || FAIL(lost->error, "out of memory");
}

static bool load(struct shard_copy *copy, struct lost_shard *lost, struct donors *d)
{
    struct dataset *dataset = &copy->group->dataset;

    if (!load_base(copy, lost, d)) {
        return false;
    }
    const struct history_id old = dataset_history(dataset);
    copy->history = history_id_fork(&old, dataset->meta.index);
    if (dataset->meta.index < FIRST_INDEX) {
        dataset->meta.index = FIRST_INDEX;
        dataset->meta.term = 1;
    }
    copy->time_ms = dataset->meta.cluster_time_ms;
    note_prefixes(copy, dataset->store);
    store_recovery_table(dataset->store, lost->number, &lost->together);
    store_recovery_begin(dataset->store, lost->number);
    sort_slots(copy, lost);
    return add_missing(copy, lost, d) && adapt_prefixes(copy, lost);
}

bool shard_copy_load(struct shard_copy *copy, struct lost_shard *lost)
{
    static struct donors d; /* too large for the stack */
    struct claim pin = {0};

    memset(&d, 0, sizeof d);
    copy->from = is_younger(copy) ? NULL : copy->from;
    d.is_set = read_set(copy, &d.set);
    if (copy->from != NULL && repository_is_named(copy->from) && repository_open(&d.repository, copy->from)) {
        claim_pin(&pin, &d.repository, 0);
        d.points = points_find(&d.repository, UINT64_MAX, &d.point);
    }
    const bool ok = load(copy, lost, &d);
    dataset_fini(&d.unsharded);
    json_decref(d.points);
    claim_release(&pin);
    storage_fini(&d.repository);
    return ok;
}
