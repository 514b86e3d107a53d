#include "consensus/members/features.h"

#include <stdio.h>

#include "base/levels.h"
#include "consensus/members/change.h"
#include "consensus/members/feature_level.h"
#include "consensus/replica/internal.h"

void replica_features_init(struct replica *r)
{
    r->features.max = r->config.feature_level_max != 0 ? r->config.feature_level_max : feature_level_max;
}

static uint32_t level_or_first(uint32_t level)
{
    return level != 0 ? level : LEVEL_OLDEST;
}

uint32_t replica_feature_level(const struct replica *r)
{
    return level_or_first(replica_settings_committed(r)->feature_level);
}

uint32_t replica_feature_level_newest(const struct replica *r)
{
    return level_or_first(replica_settings_newest(r)->feature_level);
}

bool replica_feature_level_may_be(const struct replica *r, uint32_t level)
{
    return level <= replica_feature_level_newest(r) || replica_settings_index(r) == 0;
}

bool replica_features_check(struct replica *r, uint32_t level)
{
    char what[160];

    if (level <= r->features.max) {
        return true;
    }
    (void)snprintf(what, sizeof what, "the cluster is at feature level %u, and this version understands %u", level,
                   r->features.max);
    replica_fail_stop(r, ENV_CAUSE_MACHINE, what, "run a newer version on this node");
    return false;
}

void replica_peer_supports(struct replica *r, uint64_t id, uint32_t level)
{
    struct replica_features *f = &r->features;
    const unsigned places = sizeof f->supports / sizeof *f->supports;
    unsigned i = 0;

    while (i < places && f->supports[i].id != id) {
        i++;
    }
    if (i == places) {
        i = f->next++ % places;
    }
    f->supports[i].id = id;
    f->supports[i].level = level;
}

static uint32_t supported_by(const struct replica *r, uint64_t id)
{
    const struct replica_features *f = &r->features;

    for (unsigned i = 0; i < sizeof f->supports / sizeof *f->supports; i++) {
        if (f->supports[i].id == id) {
            return f->supports[i].level;
        }
    }
    return 0;
}

uint32_t replica_features_shared(const struct replica *r, uint64_t id)
{
    const uint32_t said = supported_by(r, id), level = said != 0 ? said : replica_feature_level(r);

    return level < r->features.max ? level : r->features.max;
}

/* True if every member supports that feature level. */
static bool all_support(struct replica *r, uint32_t level, char why[REPLICA_WHY_MAX])
{
    if (level > r->features.max) {
        (void)snprintf(why, REPLICA_WHY_MAX,
                       "the leader, node %llu, understands feature level %u only: run a newer version on it first",
                       (unsigned long long)r->config.id, r->features.max);
        return false;
    }
    for (unsigned i = 0; i < r->members.n; i++) {
        const uint64_t id = r->members.servers[i].id;
        const struct replica_peer *peer = replica_peer_by_id(r, id);
        const uint32_t supported = supported_by(r, id);
        if (id == r->config.id) {
            continue;
        }
        if (peer == NULL || !peer->connected || supported == 0) {
            (void)snprintf(why, REPLICA_WHY_MAX,
                           "node %llu is not connected, so its version is unknown: start it, or remove it",
                           (unsigned long long)id);
            return false;
        }
        if (supported < level) {
            (void)snprintf(why, REPLICA_WHY_MAX,
                           "node %llu understands feature level %u only, not %u: run a newer version on it first",
                           (unsigned long long)id, supported, level);
            return false;
        }
    }
    return true;
}

enum replica_status replica_upgrade(struct replica *r, uint32_t level, char why[REPLICA_WHY_MAX])
{
    struct configuration_settings settings = replica_own_settings(r);
    const char *text = "";

    why[0] = '\0';
    if (r->dead || !replica_is_leader(r)) {
        return REPLICA_NOT_LEADER;
    }
    level = level != 0 ? level : r->features.max;
    if (level < settings.feature_level) {
        (void)snprintf(why, REPLICA_WHY_MAX, "the cluster is at feature level %u, and a level is never lowered",
                       settings.feature_level);
        return REPLICA_CONFIG;
    }
    if (!PLANT(PLANT_FEATURE_LEVEL) && !all_support(r, level, why)) {
        return REPLICA_CONFIG;
    }
    if (level == settings.feature_level) {
        return REPLICA_OK;
    }
    settings.feature_level = level;
    const enum replica_status status = replica_change_submit(r, r->members.servers, r->members.n, &settings, &text);
    (void)snprintf(why, REPLICA_WHY_MAX, "%s", text);
    if (status == REPLICA_OK) {
        replica_print(r, 2, "raising the feature level to %u", level);
    }
    return status;
}
