#include "cmd/topology/report/name.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>

struct node_name_text node_name_format(uint64_t id, const char *shard)
{
    const bool has_shard = shard != NULL && shard[0] != '\0';
    struct node_name_text name;

    (void)snprintf(name.text, sizeof name.text, "%" PRIu64 "%s%.32s", id, has_shard ? "." : "", has_shard ? shard : "");
    return name;
}
