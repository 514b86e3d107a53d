/* A point is one instant, so a slot is open or frozen in one shard, or else its source has given it and its target has
 * it ready. Only one old shard is in memory at a time: such a target is loaded again when all owners are known.
 * So is a shard with a prepared batch whose coordinator comes later. */
#include "cmd/lockstep/files/restore/restore_point.h"

#include <string.h>
#include <xxhash.h>

#include "cmd/files/commits.h"
#include "cmd/lockstep/repository/audit.h"

#define PIN_ATTEMPTS 5u
#define PROBE_FILES 128u /* the limit on files of log entries, in all logs together */

struct gathering {
    struct restore_point *point;
    struct new_shards *shards;
    struct dataset *dataset;
    uint64_t digest;
    struct slot_set taken;
    struct old_shard {
        size_t log;
        struct store_move move;
        bool is_deferred;
    } old[STORE_SHARDS_MAX];
    unsigned n_old;
    struct commits *commits;
};

/* Finds and pins a restore point. Retries if the point was pruned before the pin took effect. */
static bool find_and_pin(struct restore_point *p, uint64_t time_ms)
{
    struct storage *r = &p->repository;
    char file[STORAGE_FILE_MAX];

    for (unsigned i = 0; i == 0 || (i < PIN_ATTEMPTS && r->failure == STORAGE_ABSENT); i++) {
        claim_release(&p->pin);
        json_decref(p->batch);
        p->batch = points_find(r, time_ms, &p->at);
        if (p->batch != NULL) {
            if (p->sample == 0) {
                claim_pin(&p->pin, r, points_time_ms(p->batch, 0));
            }
            if (storage_has(r, listing_timed_file(file, REPOSITORY_POINTS, points_time_ms(p->batch, 0)))) {
                p->time_ms = points_time_ms(p->batch, p->at);
                return true;
            }
        }
    }
    return false;
}

/* Fails if the newest point is wanted but lost, rather than silently restoring an older one. */
static bool choose(struct restore_point *p, uint64_t time_ms)
{
    const uint64_t newest_ms = time_ms == UINT64_MAX ? audit_newest_known(&p->repository) : 0;
    char found[40], newest[40];

    if (!find_and_pin(p, time_ms)) {
        return false;
    }
    point_format_time(found, p->time_ms);
    point_format_time(newest, newest_ms);
    return p->time_ms >= newest_ms ||
           storage_fail(
               &p->repository,
               "the newest restore point of %s, %s, is missing. For the last one that is left, add --to-time %s",
               p->repository.name, newest, found);
}

bool restore_point_init(struct restore_point *p, const char *repository, uint64_t time_ms)
{
    struct log_name name;

    *p = (struct restore_point){0};
    const bool ok = repository_open(&p->repository, repository) && choose(p, time_ms);
    while (p->n_groups < NODE_GROUPS_MAX && points_log(p->batch, p->n_groups, &name) && name.number == 0) {
        memcpy(p->groups[p->n_groups++], name.group, sizeof name.group);
    }
    return ok;
}

void restore_point_fini(struct restore_point *p)
{
    json_decref(p->batch);
    claim_release(&p->pin);
    storage_fini(&p->repository);
}

/* Loads one log up to the restore point. On failure, frees `dataset`. */
static bool load_log(struct restore_point *p, size_t log, struct dataset *dataset)
{
    struct log_files files;
    struct log_name name;

    *dataset = (struct dataset){0};
    (void)points_log(p->batch, log, &name);
    bool ok = log_files_init(&files, &p->repository, name.folder);
    files.sample = p->sample;
    files.denied = p->denied;
    ok = ok && log_files_load(&files, points_index(p->batch, p->at, log), dataset);
    log_files_fini(&files);
    if (!ok) {
        dataset_fini(dataset);
    }
    return ok;
}

bool restore_point_probe(const char *repository, char *denied, char error[STORAGE_ERROR_MAX])
{
    struct restore_point p = {.sample = PROBE_FILES, .denied = denied};
    bool ok = repository_open(&p.repository, repository) && choose(&p, UINT64_MAX);
    const size_t n_logs = json_array_size(json_object_get(p.batch, "logs"));

    for (size_t log = 0; ok && log < n_logs; log++) {
        struct dataset dataset;
        p.sample = PROBE_FILES / n_logs + 1;
        ok = load_log(&p, log, &dataset);
    }
    ok = ok || log_files_excuse(&p.repository, denied);
    /* This user can read data, so is not just a monitor. */
    if (denied != NULL && denied[0] != '\0' && p.repository.has_opened_data) {
        ok = storage_fail(&p.repository, "%s", denied);
    }
    memcpy(error, p.repository.error, STORAGE_ERROR_MAX);
    restore_point_fini(&p);
    return ok;
}

uint64_t restore_point_digest(uint64_t so_far, unsigned position, uint64_t digest)
{
    return position == 0 ? digest : XXH3_64bits_withSeed(&digest, sizeof digest, so_far);
}

/* Adds the keys of `slots` to the restored dataset. Takes ownership of `source`, even on failure. */
static bool take(struct gathering *g, struct dataset *source, const struct slot_set *slots)
{
    char error[POINT_ERROR_MAX];

    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        if (!slot_set_has(slots, slot)) {
            continue;
        }
        if (slot_set_has(&g->taken, slot)) {
            dataset_fini(source);
            return storage_fail(&g->point->repository,
                                "two shards own slot %u at this restore point: choose another time", slot);
        }
        slot_set_add(&g->taken, slot);
    }
    if (g->n_old == 1 && g->shards->n == 1 && !new_shards_were_there(source->store)) {
        *g->dataset = *source;
        return true;
    }
    return new_shards_take(g->shards, g->dataset, source, slots, error) ||
           storage_fail(&g->point->repository, "%s", error);
}

/* Takes the keys of the slots that an old shard owns. Without a table of slots, the first shard has all of them, and a
 * further one has not joined yet. */
static bool take_owned(struct gathering *g, struct old_shard *old)
{
    const enum store_slot_state without_table = old == g->old ? STORE_SLOT_OPEN : STORE_SLOT_AWAY;
    struct slot_set slots = {0};
    struct store_sources commits;
    struct dataset source;
    struct log_name name;

    if (!load_log(g->point, old->log, &source)) {
        return false;
    }
    if (!old->is_deferred) {
        (void)points_log(g->point->batch, old->log, &name);
        restore_fit_add(&g->point->fit, source.store, name.shard, name.group);
        g->digest = restore_point_digest(g->digest, (unsigned)(old - g->old), store_digest(source.store));
    }
    const bool has_table = store_is_sharded(source.store);
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        const enum store_slot_state state = has_table ? store_slot_state(source.store, slot) : without_table;
        if (state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN) {
            slot_set_add(&slots, slot);
        }
    }
    if (has_table) {
        old->move = *store_move(source.store);
        commits_add_store(g->commits, source.store);
    }
    const bool is_decided = !has_table || commits_of(g->commits, store_shard(source.store), &commits);
    old->is_deferred = !old->is_deferred && (!is_decided || g->old[0].is_deferred); /* the first one has the settings */
    if (old->is_deferred) {
        dataset_fini(&source);
        return true;
    }
    if (has_table) {
        store_prepared_resolve_all(source.store, &commits);
    }
    return take(g, &source, &slots);
}

static bool take_given(struct gathering *g, const struct old_shard *target)
{
    struct dataset source;

    for (unsigned i = 0; i < g->n_old && target->move.stage == STORE_MOVE_READY; i++) {
        const struct store_move *move = &g->old[i].move;
        if (move->stage == STORE_MOVE_GIVEN && move->source == target->move.source &&
            move->epoch == target->move.epoch) {
            return load_log(g->point, target->log, &source) && take(g, &source, &move->slots);
        }
    }
    return true;
}

bool restore_point_load(struct restore_point *p, const char *group, struct new_shards *shards, struct dataset *dataset,
                        struct point_end *end)
{
    static struct commits commits;
    struct gathering g = {.point = p, .shards = shards, .dataset = dataset, .commits = &commits};
    struct log_name name;
    uint64_t numbers = 0;
    bool ok = true;

    for (size_t log = 0; g.n_old < STORE_SHARDS_MAX && points_log(p->batch, log, &name); log++) {
        if (log_name_is_of(&name, group, strcmp(group, p->groups[0]) == 0)) {
            g.old[g.n_old++].log = log;
            numbers |= UINT64_C(1) << name.number % STORE_SHARDS_MAX;
            new_shards_name_old(shards, name.number % STORE_SHARDS_MAX, name.shard);
        }
    }
    new_shards_keep_slots(shards, numbers);
    memset(&commits, 0, sizeof commits);
    for (unsigned i = 0; ok && i < g.n_old; i++) {
        ok = take_owned(&g, &g.old[i]);
    }
    for (unsigned i = 0; ok && i < g.n_old; i++) {
        ok = !g.old[i].is_deferred || take_owned(&g, &g.old[i]);
    }
    for (unsigned i = 0; ok && i < g.n_old; i++) {
        ok = take_given(&g, &g.old[i]);
    }
    *end = (struct point_end){.index = p->time_ms, .digest = g.digest};
    return ok && (slot_set_count(&g.taken) == KEY_SLOTS ||
                  storage_fail(&p->repository, "%u slots have no owner at this restore point: choose another time",
                               KEY_SLOTS - slot_set_count(&g.taken)));
}
