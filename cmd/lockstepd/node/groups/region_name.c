/* The setting that records the name (naming.h). */
#include <stdio.h>

#include "cmd/lockstepd/node/groups/region_name.h"
#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/util/uuid.h"
#include "store/settings.h"

#define SETTING_BYTES (sizeof "name-of-" + UUID_TEXT_BYTES)

static void setting_of(struct group *first, char name[SETTING_BYTES])
{
    char uuid[UUID_TEXT_BYTES];

    uuid_format(group_uuid(first), uuid);
    (void)snprintf(name, SETTING_BYTES, "name-of-%s", uuid);
}

bool naming_record(struct group *first, const char *region)
{
    char name[SETTING_BYTES];

    setting_of(first, name);
    return executor_set_text(group_executor(first), "absent", name, region, EXECUTOR_DROP);
}

bool naming_find(struct group *first, char region[REGION_NAME_MAX + 1])
{
    struct store_setting setting;
    char name[SETTING_BYTES];

    setting_of(first, name);
    if (!store_setting_find(group_store(first), name, &setting)) {
        return false;
    }
    (void)snprintf(region, REGION_NAME_MAX + 1, "%.*s", (int)setting.value.iov_len,
                   (const char *)setting.value.iov_base);
    return region_name_is_valid(region);
}
