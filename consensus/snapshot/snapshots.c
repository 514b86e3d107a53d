#include "consensus/snapshot/snapshots.h"

#include <stdlib.h>
#include <string.h>

#include "consensus/replica/internal.h"

bool configuration_entry_copy(struct configuration_entry *to, const struct configuration_entry *from)
{
    void *data = malloc(from->len > 0 ? from->len : 1);

    if (data == NULL) {
        return false;
    }
    memcpy(data, from->data, from->len);
    *to = (struct configuration_entry){from->index, data, from->len};
    return true;
}

void configuration_entry_fini(struct configuration_entry *configuration)
{
    free((void *)(uintptr_t)configuration->data);
    *configuration = (struct configuration_entry){0};
}

bool replica_snapshots_configured(struct replica *r, const struct configuration_entry *configuration)
{
    struct configuration_entry copy;

    if (!configuration_entry_copy(&copy, configuration)) {
        return false;
    }
    configuration_entry_fini(&r->snapshots.configuration);
    r->snapshots.configuration = copy;
    return true;
}

void replica_snapshots_taken(struct replica *r, const struct replica_snapshot_info *newest)
{
    r->snapshots.newest = *newest;
}

bool replica_snapshots_loaded(struct replica *r, const struct snapshot_meta *meta, uint64_t file_bytes)
{
    const struct configuration_entry c = {meta->configuration_index, meta->configuration, meta->configuration_len};

    if (!replica_snapshots_configured(r, &c)) {
        return false;
    }
    r->snapshots.newest = (struct replica_snapshot_info){meta->index, meta->term, file_bytes, meta->cluster_time_ms};
    replica_compaction_loaded(r);
    replica_take_loaded(r);
    return true;
}

enum replica_status replica_snapshots_open(struct replica *r)
{
    if (r->config.fsm->snapshots == NULL) {
        return REPLICA_OK;
    }
    if (snapshot_dir_open(r->env, &r->snapshots.dir) != SNAPSHOT_OK) {
        r->snapshots.dir = NULL;
        return REPLICA_IO;
    }
    return REPLICA_OK;
}

bool replica_snapshots_are_unreadable(const struct replica *r)
{
    const struct snapshot_info *info;
    bool unreadable = false;

    for (size_t i = 0; r->snapshots.dir != NULL && (info = snapshot_dir_at(r->snapshots.dir, i)) != NULL; i++) {
        unreadable = unreadable || (info->status != SNAPSHOT_OK && info->status != SNAPSHOT_DAMAGED &&
                                    info->status != SNAPSHOT_VERSION);
    }
    return unreadable;
}

bool replica_snapshots_are_newer(const struct replica *r)
{
    const struct snapshot_info *info;
    bool newer = false;

    for (size_t i = 0; r->snapshots.dir != NULL && (info = snapshot_dir_at(r->snapshots.dir, i)) != NULL; i++) {
        newer = newer || info->status == SNAPSHOT_VERSION;
    }
    return newer;
}

bool replica_snapshots_are_good(const struct replica *r)
{
    const struct replica_snapshot_info *newest = &r->snapshots.newest;

    return newest->index == 0 || snapshot_dir_has(r->snapshots.dir, newest->index, newest->term);
}

bool replica_snapshots_are_current(const struct replica *r)
{
    return r->apply.index <= r->snapshots.newest.index && replica_snapshots_are_good(r);
}

void replica_snapshots_close(struct replica *r)
{
    configuration_entry_fini(&r->snapshots.configuration);
    snapshot_dir_close(r->snapshots.dir);
    r->snapshots.dir = NULL;
}

struct snapshot_dir *replica_snapshots(struct replica *r)
{
    return r->snapshots.dir;
}
