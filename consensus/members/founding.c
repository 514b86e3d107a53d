#include "consensus/members/founding.h"

#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/levels.h"
#include "consensus/replica/internal.h"
#include "consensus/replica/start.h"

/* Index of the initial configuration. The first leader begins with a barrier after it. */
#define FIRST_CONFIGURATION 1u

bool replica_is_empty(const struct replica *r)
{
    return r->log.wal != NULL && wal_last(r->log.wal) <= FIRST_CONFIGURATION && r->snapshots.newest.index == 0 &&
           !replica_is_repairing(r);
}

void replica_set_founding(struct replica *r, enum replica_founding founding)
{
    r->config.founding = founding;
    if (r->start_is_held && !r->dead && !replica_founding_is_blocked(r)) {
        replica_start(r);
        replica_advance(r);
    }
}

bool replica_founding_is_blocked(const struct replica *r)
{
    return r->config.founding != REPLICA_FOUNDS && replica_is_empty(r) && !PLANT(PLANT_FOUND_ANEW);
}

bool replica_founding_permits_vote(const struct replica *r, uint64_t last_index)
{
    return !replica_founding_is_blocked(r) ||
           (r->config.founding == REPLICA_FOLLOWS &&
            (last_index > FIRST_CONFIGURATION || PLANT(PLANT_FIRST_LEADER_UNPERMITTED)));
}

/* A hash of the initial members' addresses; never 0. */
static uint32_t hash_of_founders(const struct replica_server *servers, unsigned n)
{
    uint64_t hash = 0;

    for (unsigned i = 0; i < n; i++) {
        hash = XXH3_64bits_withSeed(servers[i].address, strlen(servers[i].address), hash);
    }
    return (uint32_t)hash | 1u;
}

bool replica_was_always_alone(const struct replica *r, const char *address)
{
    const struct history_id *history = &replica_settings_newest(r)->history;
    const uint64_t index = replica_settings_index(r);
    struct replica_server self = {0};

    (void)snprintf(self.address, sizeof self.address, "%s", address);
    return index == FIRST_CONFIGURATION || (index == history->index && history->founders == hash_of_founders(&self, 1));
}

bool replica_history_id_is_due(const struct replica *r)
{
    return replica_settings_newest(r)->history.id == 0 && replica_feature_level(r) >= LEVEL_HISTORY;
}

void replica_history_id_proposed(struct replica *r, struct configuration_settings *settings)
{
    struct history_id *history = &settings->history;

    if (!replica_history_id_is_due(r)) {
        return;
    }
    history->id = r->env->ops->wall_ms(r->env) / 1000 << 32 | (uint32_t)r->env->ops->random(r->env) | 1u;
    if (history->parent == 0) {
        history->index = wal_last(r->log.wal) + 1;
    }
    if (replica_settings_index(r) == FIRST_CONFIGURATION && !r->config.join) {
        history->founders = hash_of_founders(r->members.servers, r->members.n);
        history->is_implicit = r->config.bootstraps_implicitly;
    }
}

const struct history_id *replica_history_id(const struct replica *r)
{
    return &replica_settings_committed(r)->history;
}
