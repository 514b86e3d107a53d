#include "cmd/topology/report/origins.h"

#include <stdio.h>

#include "cmd/files/merge_uuid.h"

#define SHARED_DIGITS (2 * (size_t)MERGE_UUID_SHARED)

const struct origin *origins_find(const struct origins *origins, const char *name)
{
    for (unsigned i = 0; i < origins->n; i++) {
        if (strcmp(origins->at[i].name, name) == 0) {
            return &origins->at[i];
        }
    }
    return NULL;
}

bool origin_is_of(const struct origin *origin, const char uuid[NODE_GROUP_UUID_BYTES])
{
    return strncmp(origin->digits, uuid + SHARED_DIGITS, sizeof origin->digits) == 0;
}

static void add(struct origins *origins, const char *name, const char uuid[NODE_GROUP_UUID_BYTES])
{
    if (origins->n < NODE_GROUPS_MAX) {
        struct origin *added = &origins->at[origins->n++];
        (void)snprintf(added->name, sizeof added->name, "%.16s", name);
        (void)snprintf(added->digits, sizeof added->digits, "%.8s", uuid + SHARED_DIGITS);
    }
}

void origins_note(struct origins *origins, const struct regions *regions)
{
    for (unsigned g = 0; g < regions->n_groups; g++) {
        const struct node_group *state = regions->groups[g].state;
        if (!store_is_merge_group(state->name) || regions->groups[g].leader == 0) {
            continue;
        }
        const struct origin *known = origins_find(origins, state->name);
        if (known == NULL) {
            add(origins, state->name, state->cluster);
        } else if (!origin_is_of(known, state->cluster)) {
            origins->at[known - origins->at].differs = true;
        }
    }
}

void origins_share(struct origins *origins, const char *name, char uuid[NODE_GROUP_UUID_BYTES])
{
    const struct origin *known = origins_find(origins, name);

    if (known != NULL) {
        memcpy(uuid + SHARED_DIGITS, known->digits, sizeof known->digits);
    } else {
        add(origins, name, uuid);
    }
}
