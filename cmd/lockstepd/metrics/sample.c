#include "cmd/lockstepd/metrics/sample.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "store/search.h"

static void take_group(struct sample *s, struct group_sample *g, struct group *group)
{
    struct replica *replica = group_replica(group);
    const struct replica_handover *handover = replica_last_handover(replica);

    g->group = group;
    uuid_format(group_uuid(group), g->uuid);
    replica_info(replica, &g->replica);
    g->is_loading = replica_is_loading(replica);
    replica_loading_info(replica, &g->loading);
    replica_damage_info(replica, &g->damage);
    executor_stats(group_executor(group), &g->executor);
    store_stats(group_store(group), &g->store);
    store_tier_stats(group_store(group), &g->tier);
    g->is_copy = store_is_merge_group(group_name(group)) && group != s->merge.own;
    if (g->is_copy) {
        g->store.expired = g->store.evicted = 0;
    }
    g->logical = store_charged_memory(group_store(group));
    if (handover->count > 0 && (s->handover_group == NULL || handover->time_ms > s->handover.time_ms)) {
        s->handover = *handover;
        s->handover_group = group;
    }
}

void sample_take(struct sample *s, struct sessions *owner)
{
    memset(s, 0, offsetof(struct sample, groups)); /* most of `groups` is unused, and each is large */
    s->owner = owner;
    s->is_cluster_mode = owner->config->redirect;
    s->now_us = wall_clock_us();
    node_stats(owner->node, &s->node);
    s->uptime_ms = uv_now(owner->loop) - s->node.start_ms;
    server_stats(node_server(owner->node), &s->server);
    s->n_members = members_get(owner->node, &s->groups[0].replica, s->members);
    merging_status(node_merging(owner->node), &s->merge);
    s->n_groups = node_groups(owner->node);
    assert(s->n_groups <= CONFIG_GROUPS_MAX);
    for (unsigned i = 0; i < s->n_groups; i++) {
        take_group(s, &s->groups[i], node_group(owner->node, i));
        s->groups[i].ledgers = owner->services->ledgers[i].report;
        store_forecast(group_store(s->groups[i].group), s->groups[i].is_copy ? 0 : owner->config->maxmemory_of_group[i],
                       s->now_us / 1000, &s->groups[i].forecast);
    }
}
