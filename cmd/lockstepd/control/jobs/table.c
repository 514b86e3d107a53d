#include "cmd/lockstepd/control/jobs/table.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/util/uuid.h"
#include "cmd/topology/record.h"
#include "store/settings.h"

#define NAME_BYTES 16u
/* The longest wait for a proposed change. One that was refused, as on a full disk, is never applied. */
#define WRITE_US_MAX 10000000u

static_assert(JOB_RECORD_BYTES <= STORE_SETTING_VALUE_MAX, "a record is one setting");

static void name_of(unsigned slot, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, "job-%u", slot);
}

/* Reads one slot's job from the store. Returns false if out of memory. A restore or a recovery gives the group another
 * uuid, and its old jobs then keep only their ids. */
static bool read_slot(struct group_jobs *records, struct group *group, unsigned slot)
{
    char name[NAME_BYTES], uuid[UUID_TEXT_BYTES];
    struct store_setting setting;

    name_of(slot, name);
    const uint64_t revision = store_setting_find(group_store(group), name, &setting) ? setting.revision : 0;
    if (revision == records->revisions[slot]) {
        return true;
    }
    struct job *job = records->jobs[slot] != NULL ? records->jobs[slot] : malloc(sizeof *job);
    if (job == NULL) {
        return false;
    }
    uuid_format(group_uuid(group), uuid);
    if (revision == 0 || !job_record_read(job, setting.value.iov_base, setting.value.iov_len)) {
        free(job);
        job = NULL;
    } else if (strcmp(job->cluster, uuid) != 0) {
        job->version = 0;
    }
    records->jobs[slot] = job;
    records->n_used = slot >= records->n_used ? slot + 1 : records->n_used;
    records->revisions[slot] = revision;
    records->writing_until_us = 0;
    return true;
}

void job_table_refresh(struct job_table *t)
{
    for (unsigned g = 0; g < node_groups(t->node); g++) {
        struct group *group = node_group(t->node, g);
        const uint64_t digest = store_settings_digest(group_store(group));
        bool is_read = digest != t->by_group[g].digest;
        for (unsigned slot = 0; slot < JOB_SLOTS && is_read; slot++) {
            is_read = read_slot(&t->by_group[g], group, slot);
        }
        t->by_group[g].digest = is_read ? digest : t->by_group[g].digest;
    }
}

static const struct job *job_at(const struct job_table *t, unsigned place)
{
    return t->by_group[place / JOB_SLOTS].jobs[place % JOB_SLOTS];
}

static unsigned count_groups(const struct job_table *t)
{
    return node_groups(t->node) * JOB_SLOTS;
}

static bool is_same(const struct job *a, const struct job *b)
{
    return a != NULL && a->id == b->id && a->request.kind == b->request.kind;
}

static bool counts(const struct job_table *t, const struct job *job)
{
    bool does = job != NULL && job->version > 0;

    for (unsigned i = 0; does && job->request.kind == JOB_REGION_RECOVER && i < count_groups(t); i++) {
        does = !is_same(job_at(t, i), job) || job_at(t, i)->version <= job->version;
    }
    return does;
}

bool job_table_next(const struct job_table *t, struct job_cursor *at)
{
    while (at->next < count_groups(t)) {
        at->group = at->next / JOB_SLOTS;
        at->job = job_at(t, at->next++);
        if (at->next % JOB_SLOTS >= t->by_group[at->group].n_used) {
            at->next = (at->group + 1) * JOB_SLOTS;
        }
        if (counts(t, at->job)) {
            return true;
        }
    }
    at->job = NULL;
    return false;
}

bool job_table_may_write(struct job_table *t, unsigned g)
{
    struct group *group = node_group(t->node, g);
    struct group_jobs *records = &t->by_group[g];

    if (!replica_is_leader(group_replica(group)) || group_is_retired(group)) {
        return false;
    }
    if (records->term != replica_term(group_replica(group))) {
        records->term = replica_term(group_replica(group));
        records->barrier = read_barrier_begin(group);
        records->writing_until_us = 0;
    }
    return read_barrier_is_passed(&records->barrier, group) &&
           records->digest == store_settings_digest(group_store(group)) &&
           group_now_us(group) >= records->writing_until_us;
}

/* Returns the job's own slot, a free one, or that of the oldest finished job, or JOB_SLOTS if there is none. */
static unsigned slot_for(const struct job_table *t, const struct group_jobs *records, const struct job *job)
{
    unsigned chosen = JOB_SLOTS;
    uint64_t oldest = UINT64_MAX;

    for (unsigned slot = 0; slot < JOB_SLOTS; slot++) {
        const struct job *old = records->jobs[slot];
        if (is_same(old, job)) {
            return slot;
        }
        const uint64_t ended_s = !counts(t, old) ? 0 : old->state != JOB_RUNNING ? old->progress_s : UINT64_MAX;
        chosen = ended_s < oldest ? slot : chosen;
        oldest = ended_s < oldest ? ended_s : oldest;
    }
    return chosen;
}

bool job_table_write(struct job_table *t, unsigned g, struct job *job)
{
    struct group *group = node_group(t->node, g);
    char name[NAME_BYTES], record[JOB_RECORD_BYTES], uuid[UUID_TEXT_BYTES];
    uint64_t last_id = 0;

    for (unsigned i = 0; i < count_groups(t); i++) {
        last_id = job_at(t, i) != NULL && job_at(t, i)->id > last_id ? job_at(t, i)->id : last_id;
    }
    uuid_format(group_uuid(group), uuid);
    /* When a job changes groups, skip the versions that its former group may have used unnoticed. */
    job->version += job->id != 0 && strcmp(job->cluster, uuid) != 0 ? UINT32_MAX : 1;
    job->id = job->id != 0 ? job->id : last_id + 1;
    memcpy(job->cluster, uuid, sizeof job->cluster);
    const unsigned slot = slot_for(t, &t->by_group[g], job);
    if (slot == JOB_SLOTS || !job_record_write(job, record)) {
        return false;
    }
    name_of(slot, name);
    t->by_group[g].writing_until_us = group_now_us(group) + WRITE_US_MAX;
    /* A stopping node loses the record. */
    (void)executor_set_text(group_executor(group), "always", name, record, EXECUTOR_DROP);
    return true;
}

void job_table_fini(struct job_table *t)
{
    for (unsigned i = 0; i < CONFIG_GROUPS_MAX * JOB_SLOTS; i++) {
        free(t->by_group[i / JOB_SLOTS].jobs[i % JOB_SLOTS]);
    }
}
