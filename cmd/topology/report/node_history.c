#include "cmd/topology/report/node_history.h"

#include <stdio.h>

#include "cmd/topology/report/object.h"

struct history_id node_history_id_read(const json_t *object)
{
    const json_t *history = json_object_get(object, "history");

    return (struct history_id){.id = history_id_parse(object_text(history, "id")),
                               .parent = history_id_parse(object_text(history, "parent")),
                               .index = (uint64_t)object_integer(history, "index"),
                               .is_implicit = object_flag(history, "implicit")};
}

void node_founding_read(const json_t *status, struct node_founding *founding)
{
    const json_t *object = json_object_get(status, "founding"), *founders = json_object_get(object, "founders");

    *founding = (struct node_founding){.lacks_option = object_flag(status, "lacks_wait_for_init")};
    (void)snprintf(founding->stage, sizeof founding->stage, "%s", object_text(object, "stage"));
    (void)snprintf(founding->why, sizeof founding->why, "%s", object_text(object, "why"));
    for (size_t i = 0; i < json_array_size(founders) && i < NODE_FOUNDERS_MAX; i++) {
        const json_t *one = json_array_get(founders, i);
        struct node_founder *founder = &founding->founders[founding->n_founders++];
        founder->id = (uint64_t)object_integer(one, "id");
        (void)option_address_parse(object_text(one, "address"), &founder->address);
    }
}
