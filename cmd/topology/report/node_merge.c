#include "cmd/topology/report/node_merge.h"

#include "cmd/topology/report/object.h"

const char *const node_merge_count_names[NODE_MERGE_COUNTS] = {"hidden_keys",          "markers",
                                                               "cell_bytes",           "comparisons",
                                                               "frozen_units",         "refused_no_funds",
                                                               "refused_out_of_reach", "conflicts_assignment",
                                                               "conflicts_deadline",   "conflicts_update_won",
                                                               "conflicts_delete_won", "conflicts_type"};

void node_merge_read(const json_t *object, struct node_merge *merge)
{
    const json_t *peers = json_object_get(object, "from");

    object_copy_text(object, "group", merge->group, sizeof merge->group);
    for (unsigned i = 0; i < NODE_MERGE_COUNTS; i++) {
        merge->counts[i] = (uint64_t)object_integer(object, node_merge_count_names[i]);
    }
    merge->n_peers = json_array_size(peers) < NODE_GROUPS_MAX ? (unsigned)json_array_size(peers) : NODE_GROUPS_MAX;
    for (unsigned i = 0; i < merge->n_peers; i++) {
        const json_t *peer = json_array_get(peers, i);
        merge->peers[i] = (struct node_merge_peer){.lag_ms = (uint64_t)object_integer(peer, "lag_ms"),
                                                   .skew_ms = object_integer(peer, "skew_ms"),
                                                   .is_compared = object_flag(peer, "comparing"),
                                                   .percent = (unsigned)object_integer(peer, "percent")};
        object_copy_text(peer, "group", merge->peers[i].group, sizeof merge->peers[i].group);
    }
}
