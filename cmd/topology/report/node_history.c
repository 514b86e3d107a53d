#include "cmd/topology/report/node_history.h"

#include <stdio.h>

static const char *text_of(const json_t *object, const char *field)
{
    const char *value = json_string_value(json_object_get(object, field));

    return value != NULL ? value : "";
}

struct history_id node_history_id_read(const json_t *object)
{
    const json_t *history = json_object_get(object, "history");

    return (struct history_id){.id = history_id_parse(text_of(history, "id")),
                               .parent = history_id_parse(text_of(history, "parent")),
                               .index = (uint64_t)json_integer_value(json_object_get(history, "index")),
                               .is_implicit = json_is_true(json_object_get(history, "implicit"))};
}

void node_founding_read(const json_t *status, struct node_founding *founding)
{
    const json_t *object = json_object_get(status, "founding"), *founders = json_object_get(object, "founders");

    *founding = (struct node_founding){.lacks_option = json_is_true(json_object_get(status, "lacks_wait_for_init"))};
    (void)snprintf(founding->stage, sizeof founding->stage, "%s", text_of(object, "stage"));
    (void)snprintf(founding->why, sizeof founding->why, "%s", text_of(object, "why"));
    for (size_t i = 0; i < json_array_size(founders) && i < NODE_FOUNDERS_MAX; i++) {
        const json_t *one = json_array_get(founders, i);
        struct node_founder *founder = &founding->founders[founding->n_founders++];
        founder->id = (uint64_t)json_integer_value(json_object_get(one, "id"));
        (void)option_address_parse(text_of(one, "address"), &founder->address);
    }
}
