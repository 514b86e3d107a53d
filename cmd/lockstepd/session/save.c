#include "cmd/lockstepd/session/save.h"

#include <assert.h>

#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/util/wall_clock.h"

static void part_ended(struct save *save, enum replica_status status)
{
    struct saves *saves = &save->sessions->saves;

    assert(save->n_pending > 0);
    save->status = status != REPLICA_OK ? status : save->status;
    if (--save->n_pending > 0) {
        return;
    }
    saves->has_failed = save->status != REPLICA_OK;
    saves->time_s = saves->has_failed ? saves->time_s : wall_clock_us() / 1000000;
    if (save->done != NULL) {
        save->done(save);
    }
}

static void taken_cb(struct replica_snapshot_request *request, enum replica_status status,
                     const struct replica_snapshot_info *info)
{
    (void)info;
    ((struct save_part *)request)->replica = NULL;
    part_ended(request->data, status);
}

void save_start(struct save *save, struct sessions *sessions)
{
    const unsigned n = node_groups(sessions->node);

    assert(n <= CONFIG_GROUPS_MAX);
    save_cancel(save);
    save->sessions = sessions;
    save->status = REPLICA_OK;
    save->n_pending = n;
    for (unsigned i = 0; i < n; i++) {
        struct save_part *part = &save->parts[i];
        *part = (struct save_part){.request = {.data = save, .cb = taken_cb},
                                   .replica = group_replica(node_group(sessions->node, i))};
        const enum replica_status status = replica_snapshot_take(part->replica, &part->request);
        if (status != REPLICA_OK) {
            taken_cb(&part->request, status, NULL);
        }
    }
}

void save_cancel(struct save *save)
{
    for (struct save_part *part = save->parts; part < save->parts + CONFIG_GROUPS_MAX; part++) {
        if (part->replica != NULL) {
            replica_snapshot_cancel(part->replica, &part->request);
            part->replica = NULL;
        }
    }
    save->n_pending = 0;
}

uint64_t save_last_time_s(struct sessions *sessions)
{
    uint64_t oldest_s = UINT64_MAX;

    for (unsigned i = 0; i < node_groups(sessions->node); i++) {
        struct replica_info info;
        replica_info(group_replica(node_group(sessions->node, i)), &info);
        oldest_s = info.snapshot.time_ms / 1000 < oldest_s ? info.snapshot.time_ms / 1000 : oldest_s;
    }
    const uint64_t time_s = oldest_s > sessions->saves.time_s ? oldest_s : sessions->saves.time_s;
    return time_s > 0 ? time_s : sessions->saves.start_s;
}
