#include "cmd/lockstepd/node/limits/member_memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/node/cluster_options.h"
#include "store/settings.h"

#define NAME_MAX_BYTES 48u
/* The retry interval for storing the bound, which needs a leader and a committed entry. */
#define RETRY_MS 5000u
/* Available memory varies from start to start. A change below 1/TOLERANCE is not worth a log entry. */
#define TOLERANCE 16u

void member_memory_init(struct member_memory *m, uint64_t id, uint64_t bytes)
{
    *m = (struct member_memory){.id = id, .bytes = bytes};
}

/* The memory bound that member `id` has stored in the settings; 0: not known. */
static uint64_t stored(struct group *group, uint64_t id)
{
    char name[NAME_MAX_BYTES], value[24];
    struct store_setting setting;

    (void)snprintf(name, sizeof name, "data-bound-of-node-%" PRIu64, id);
    if (!store_setting_find(group_store(group), name, &setting) || setting.type != STORE_SETTING_NUMBER) {
        return 0;
    }
    (void)snprintf(value, sizeof value, "%.*s", (int)setting.value.iov_len, (const char *)setting.value.iov_base);
    return strtoull(value, NULL, 10);
}

uint64_t member_memory_least(const struct member_memory *m, struct group *first, struct group *voting, uint64_t *id)
{
    struct replica_info info;
    uint64_t least = 0;

    *id = m->id;
    replica_info(group_replica(voting), &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        const struct replica_server *server = &info.servers[i];
        const uint64_t bytes = !server->voter ? 0 : server->id == m->id ? m->bytes : stored(first, server->id);
        if (bytes != 0 && (least == 0 || bytes < least)) {
            least = bytes;
            *id = server->id;
        }
    }
    return least != 0 ? least : m->bytes;
}

static bool is_known(const struct member_memory *m, struct group *group)
{
    const uint64_t known = stored(group, m->id);

    return m->bytes <= known + known / TOLERANCE && m->bytes >= known - known / TOLERANCE;
}

void member_memory_tick(struct member_memory *m, struct group *group, uint64_t now_ms)
{
    char name[NAME_MAX_BYTES], value[24];

    if (now_ms < m->next_ms || replica_is_loading(group_replica(group)) || !cluster_options_are_shared(group) ||
        is_known(m, group) || !group_is_current(group)) {
        return;
    }
    const int name_len = snprintf(name, sizeof name, "data-bound-of-node-%" PRIu64, m->id);
    const int value_len = snprintf(value, sizeof value, "%" PRIu64, m->bytes);
    const struct iovec argv[] = {{(void *)(uintptr_t)STORE_SETTINGS_COMMAND, sizeof STORE_SETTINGS_COMMAND - 1},
                                 {(void *)(uintptr_t) "always", 6},
                                 {name, (size_t)name_len},
                                 {(void *)(uintptr_t) "number", 6},
                                 {value, (size_t)value_len}};
    m->next_ms = now_ms + RETRY_MS;
    (void)executor_command(group_executor(group), argv, sizeof argv / sizeof argv[0], EXECUTOR_FOLLOW);
}
