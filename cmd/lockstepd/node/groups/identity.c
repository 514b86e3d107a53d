#include "cmd/lockstepd/node/groups/identity.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/files/merge_uuid.h"
#include "cmd/files/shard_uuid.h"
#include "consensus/wal/slots.h"

unsigned identity_members(const struct identity_config *c, struct config_member sorted[REPLICA_SERVERS_MAX])
{
    for (unsigned i = 0; i < c->n_members; i++) {
        unsigned k = i;
        for (; k > 0 && sorted[k - 1].id > c->members[i].id; k--) {
            sorted[k] = sorted[k - 1];
        }
        sorted[k] = c->members[i];
    }
    return c->n_members;
}

/* Hash the cluster's name and initial member ids for the uuid's first half. They are fixed for a folder's life. */
static uint64_t name_hash(const struct identity_config *c, const struct config_member *members, unsigned n)
{
    XXH3_state_t *state = XXH3_createState();

    if (state == NULL) {
        abort();
    }
    XXH3_128bits_reset(state);
    XXH3_128bits_update(state, c->cluster_name, strlen(c->cluster_name) + 1);
    for (unsigned i = 0; i < n; i++) {
        XXH3_128bits_update(state, &members[i].id, sizeof members[i].id);
    }
    if (n == 0) {
        XXH3_128bits_update(state, &c->id, sizeof c->id);
    }
    if (c->group != NULL) {
        XXH3_128bits_update(state, c->group, strlen(c->group) + 1);
    }
    const uint64_t hash = XXH3_128bits_digest(state).high64;
    XXH3_freeState(state);
    return hash;
}

/* Makes the second half of the uuid. If a cluster begins with several nodes, they must all get the same uuid from their
 * configuration alone. So the addresses are hashed, since no two clusters share them, and the regions, since these say
 * who votes. A single node draws a random number instead. */
static uint64_t distinction(const struct config_member *members, unsigned n)
{
    char text[REPLICA_SERVERS_MAX * (sizeof members[0].host + 64)];
    size_t len = 0;

    for (unsigned i = 0; i < n; i++) {
        const char *region = members[i].region;
        len += (size_t)snprintf(text + len, sizeof text - len, "%llu %s %u %u%s%s\n", (unsigned long long)members[i].id,
                                members[i].host, members[i].port, members[i].peer_port, region[0] != '\0' ? " " : "",
                                region);
    }
    return XXH3_64bits(text, len);
}

void identity_of_shard(const uint8_t cluster[16], const struct config_member *members, unsigned n, uint64_t salt,
                       uint8_t uuid[16])
{
    shard_uuid_make(cluster, (uint32_t)(distinction(members, n) ^ salt), uuid);
}

/* Only a secondary shard is bootstrapped with merge groups. */
static bool is_merge_group(const struct identity_config *c)
{
    return c->group != NULL && store_is_merge_group(c->group);
}

/* Take the identity from a folder that has been used before. */
static bool adopt(const struct identity_config *c, const struct slots_state *state, uint64_t named,
                  struct identity *identity, char *error)
{
    const bool is_shard = shard_uuid_is_further(state->cluster) || is_merge_group(c);
    /* A secondary shard's uuid is not derived from its members, so it can't be compared with them. */
    const bool alike =
        is_shard ? c->n_members > 0 || c->shard_of != NULL : memcmp(state->cluster, &named, IDENTITY_NAMED_BYTES) == 0;

    if (c->n_members > 0 && !alike) {
        return true; /* the folder belongs to another cluster */
    }
    memcpy(identity->cluster, state->cluster, sizeof identity->cluster);
    if (c->n_members == 0 && !alike) {
        /* The log or a snapshot says who the members are, unless the first start ended before either was written. */
        identity->bootstraps = false;
        if (state->starts == 0) {
            (void)snprintf(
                error, CONFIG_ERROR_MAX,
                "its first start ended before it had stored who the members are: start it again with the same "
                "member lines as then");
            return false;
        }
    }
    return true;
}

bool identity_find(struct env *env, const struct identity_config *c, struct identity *identity, char *error)
{
    struct config_member members[REPLICA_SERVERS_MAX];
    struct slots_state state;
    struct slots *slots = NULL;
    const char *ignored = NULL;
    const unsigned n = identity_members(c, members);
    const uint64_t named = name_hash(c, members, n);

    *identity = (struct identity){.bootstraps = c->joined == NULL};
    if (c->joined != NULL) {
        memcpy(identity->cluster, c->joined, sizeof identity->cluster);
        return true;
    }
    const enum slots_status status = slots_open(env, &slots, &state, &ignored);
    if (status == SLOTS_OK) {
        slots_close(slots);
        memcpy(identity->cluster, &named, IDENTITY_NAMED_BYTES);
        return adopt(c, &state, named, identity, error);
    }
    const uint64_t drawn = n > 1 ? distinction(members, n) ^ c->salt : env->ops->random(env);
    if (c->shard_of != NULL && is_merge_group(c)) {
        /* The nodes may have asked different shards, so overwrite the part of the uuid that identifies the shard. */
        memcpy(identity->cluster, c->shard_of, sizeof identity->cluster);
        memcpy(identity->cluster + SHARD_CLUSTER_BYTES, &drawn, MERGE_UUID_SHARED - SHARD_CLUSTER_BYTES);
        return true;
    }
    if (c->shard_of != NULL) {
        /* Mix in the group's name, since the uuids of restored groups share their first half. */
        const uint64_t of_group = c->group != NULL ? XXH3_64bits(c->group, strlen(c->group)) : 0;
        shard_uuid_make(c->shard_of, (uint32_t)(drawn ^ of_group), identity->cluster);
        return true;
    }
    memcpy(identity->cluster, &named, IDENTITY_NAMED_BYTES);
    memcpy(identity->cluster + IDENTITY_NAMED_BYTES, &drawn, sizeof drawn);
    return true;
}

void identity_first_home(const struct identity_config *config, const struct identity *identity, const char *name,
                         char home[CONFIG_REGION_MAX + 1])
{
    struct config_member members[REPLICA_SERVERS_MAX];
    const unsigned n = identity_members(config, members);
    const bool is_region = n == 0 || name[0] == '\0' || !identity->bootstraps ||
                           (!shard_uuid_is_further(identity->cluster) && !store_is_merge_group(name));

    memcpy(home, is_region ? name : members[0].region, CONFIG_REGION_MAX + 1);
    for (unsigned i = 0; i < n && !is_region; i++) {
        if (strcmp(members[i].region, name) == 0 || region_has_merge_group(members[i].region, name)) {
            memcpy(home, members[i].region, CONFIG_REGION_MAX + 1);
        }
    }
}
