#include "cmd/topology/report/node_spares.h"

#include "cmd/topology/report/object.h"

void node_spares_read(const json_t *status, struct node_spares *spares)
{
    const json_t *list = json_object_get(status, "spares"), *last = json_object_get(status, "replacement");
    struct node_replacement *r = &spares->replacement;

    for (spares->n = 0; spares->n < json_array_size(list) && spares->n < NODE_SPARES_MAX; spares->n++) {
        struct node_spare *spare = &spares->at[spares->n];
        object_copy_text(json_array_get(list, spares->n), "address", spare->address, sizeof spare->address);
        object_copy_text(json_array_get(list, spares->n), "region", spare->region, sizeof spare->region);
    }
    const json_t *refused = json_array_get(json_object_get(status, "refused_spares"), 0);
    object_copy_text(refused, "address", spares->refused.address, sizeof spares->refused.address);
    object_copy_text(refused, "region", spares->refused.region, sizeof spares->refused.region);
    object_copy_text(refused, "why", spares->refused_why, sizeof spares->refused_why);
    object_copy_text(last, "state", r->state, sizeof r->state);
    object_copy_text(last, "address", r->address, sizeof r->address);
    object_copy_text(last, "waits", r->waits, sizeof r->waits);
    r->old_id = (uint64_t)object_integer(last, "old");
    r->new_id = (uint64_t)object_integer(last, "new");
}

json_t *node_spares_json(const struct node_spares *spares)
{
    const struct node_replacement *r = &spares->replacement;
    json_t *list = json_array(), *last = NULL;

    for (const struct node_spare *spare = spares->at; spare < spares->at + spares->n; spare++) {
        (void)json_array_append_new(list, json_pack("{s:s, s:s}", "address", spare->address, "region", spare->region));
    }
    if (r->state[0] != '\0') {
        last = json_pack("{s:s, s:I, s:I, s:s, s:s}", "state", r->state, "old", (json_int_t)r->old_id, "new",
                         (json_int_t)r->new_id, "address", r->address, "waits", r->waits);
    }
    return json_pack("{s:o, s:o?}", "spares", list, "replacement", last);
}
