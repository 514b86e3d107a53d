#include "cmd/lockstep/cluster/view/node_name.h"

#include <stdio.h>
#include <string.h>

#include "cmd/files/shard_text.h"
#include "cmd/lockstep/options.h"

_Static_assert(NODE_SHARD_BYTES == SHARD_NAME_MAX + 1, "a valid name fits");

bool node_name_parse(const char *option, const char *text, struct node_name *name)
{
    const char *dot = strchr(text, '.');
    char id[24];

    *name = (struct node_name){0};
    if (dot == NULL) {
        return option_u64(option, text, 1, INT64_MAX, &name->id);
    }
    const size_t digits = strspn(text, "0123456789"), len = strlen(dot + 1);
    if (digits == 0 || text + digits != dot || digits >= sizeof id || !shard_name_is_valid(dot + 1)) {
        fprintf(stderr, "lockstep: %s wants a node as `lockstep status` names it, such as 3 or 3.blue, not \"%s\"\n",
                option, text);
        return false;
    }
    memcpy(name->shard, dot + 1, len + 1);
    (void)snprintf(id, sizeof id, "%.*s", (int)digits, text);
    return option_u64(option, id, 1, INT64_MAX, &name->id);
}
