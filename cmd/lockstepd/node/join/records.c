#include "cmd/lockstepd/node/join/records.h"

#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/node/cluster_options.h"
#include "store/settings.h"

bool records_read(struct group *first, const char *name, char text[RECORD_BYTES])
{
    struct store_setting setting;

    text[0] = '\0';
    if (store_setting_find(group_store(first), name, &setting) && setting.value.iov_len > 0) {
        (void)snprintf(text, RECORD_BYTES, "%.*s", (int)setting.value.iov_len, (const char *)setting.value.iov_base);
    }
    return text[0] != '\0';
}

bool records_is(struct group *first, const char *name, const char *text)
{
    char known[RECORD_BYTES];

    (void)records_read(first, name, known);
    return strcmp(known, text) == 0;
}

void records_write(struct group *first, const char *name, const char *text)
{
    if (cluster_options_are_shared(first) && !records_is(first, name, text)) {
        (void)executor_set_text(group_executor(first), "always", name, text, EXECUTOR_FOLLOW);
    }
}

void records_remove(struct group *first, const char *name, const char *text)
{
    if (replica_feature_level(group_replica(first)) >= LEVEL_SETTINGS_WHEN) {
        (void)executor_set_text(group_executor(first), "remove", name, text, EXECUTOR_FOLLOW);
    }
}
