#include "cmd/files/new_group.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "consensus/members/feature_level.h"
#include "consensus/replica.h"
#include "consensus/wal/slots.h"
#include "store/arg.h"
#include "store/merge.h"
#include "store/succession.h"

#define UUID_BYTES 16u

/* RFC 9562, version 7: 48 bits with the time in ms, and random ones. */
bool new_group_uuid(uint8_t uuid[16])
{
    struct timespec now;

    if (clock_gettime(CLOCK_REALTIME, &now) != 0 || getrandom(uuid, UUID_BYTES, 0) != (ssize_t)UUID_BYTES) {
        return false;
    }
    const uint64_t ms = (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
    for (unsigned i = 0; i < 6; i++) {
        uuid[i] = (uint8_t)(ms >> (40 - 8 * i));
    }
    uuid[6] = (uint8_t)(0x70 | (uuid[6] & 0x0f));
    uuid[8] = (uint8_t)(0x80 | (uuid[8] & 0x3f));
    return true;
}

uint64_t new_group_made_ms(const uint8_t uuid[16])
{
    uint64_t ms = 0;

    for (unsigned i = 0; i < 6; i++) {
        ms = ms << 8 | uuid[i];
    }
    return uuid[6] >> 4 == 7 && uuid[8] >> 6 == 2 ? ms : 0;
}

bool new_group_take_origin(const uint8_t uuid[16], struct dataset *dataset)
{
    const uint32_t old = store_merge_origin(dataset->store), origin = store_merge_origin_of(uuid);
    char text[16];

    snprintf(text, sizeof text, "%" PRIu32, origin);
    const struct iovec argv[] = {arg_of(STORE_MERGE_COMMAND), arg_of("become"), arg_of(text)};
    return old == 0 || old == origin || dataset_command(dataset, argv, 3);
}

bool new_group_check(const struct dataset *dataset, char error[NEW_GROUP_ERROR_MAX])
{
    const struct snapshot_meta *meta = &dataset->meta;
    struct configuration_settings settings = {0};
    const bool is_readable =
        meta->configuration_len == 0 || configuration_check(meta->configuration, meta->configuration_len,
                                                            REPLICA_SERVERS_MAX, REPLICA_ADDRESS_MAX, &settings);

    if (is_readable && settings.feature_level <= feature_level_max) {
        return true;
    }
    snprintf(error, NEW_GROUP_ERROR_MAX, "the data's configuration was written by a newer version: use that version");
    return false;
}

static bool snapshot_write(const struct new_group *g, struct dataset *dataset, struct env *env,
                           char error[NEW_GROUP_ERROR_MAX])
{
    struct snapshot_meta meta = dataset->meta;
    const size_t len = configuration_bytes(g->servers, g->n_servers, g->settings);
    void *configuration = malloc(len);
    if (configuration == NULL) {
        snprintf(error, NEW_GROUP_ERROR_MAX, "out of memory");
        return false;
    }
    configuration_encode(g->servers, g->n_servers, g->settings, configuration);
    memcpy(meta.cluster, g->uuid, sizeof meta.cluster);
    meta.configuration = configuration;
    meta.configuration_len = (uint32_t)len;
    meta.configuration_index = meta.index; /* as if the last entry had made this configuration */
    meta.feature_level = g->settings->feature_level;
    const bool ok = dataset_write(dataset, env, &meta);
    if (!ok) {
        snprintf(error, NEW_GROUP_ERROR_MAX, "%.600s", dataset->error);
    }
    free(configuration);
    return ok;
}

bool new_group_write_state(const struct new_group *g, uint64_t term, struct env *env, char error[NEW_GROUP_ERROR_MAX])
{
    struct slots *slots = NULL;
    struct slots_state state = {.id = g->id, .copy = 1, .term = term};
    memcpy(state.cluster, g->uuid, sizeof state.cluster);
    do {
        state.incarnation = env->ops->random(env);
    } while (state.incarnation == 0);
    if (slots_create(env, &state, &slots) != SLOTS_OK) {
        snprintf(error, NEW_GROUP_ERROR_MAX, "can't write the file `state`: is the disk full?");
        return false;
    }
    slots_close(slots);
    return true;
}

bool new_group_write(const struct new_group *group, struct dataset *dataset, struct env *env,
                     char error[NEW_GROUP_ERROR_MAX])
{
    if (!new_group_take_origin(group->uuid, dataset)) {
        snprintf(error, NEW_GROUP_ERROR_MAX, "%.600s", dataset->error);
        return false;
    }
    dataset->meta.revision = store_revision(dataset->store);
    store_succession_raise_revision(dataset->store, group->made_ms);
    return snapshot_write(group, dataset, env, error) && new_group_write_state(group, dataset->meta.term, env, error);
}
