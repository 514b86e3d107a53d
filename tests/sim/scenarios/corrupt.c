#include "tests/sim/scenarios/corrupt.h"

#include <assert.h>
#include <stdlib.h>

#include "base/levels.h"

void corrupt_digest(struct sim_cluster *cluster, unsigned node)
{
    sim_world_log(cluster->world, "node %u: its content is corrupted", node + 1);
    cluster->check.differences_expected = true;
    cluster->nodes[node].digest_error = 1;
}

void corrupt_content(struct sim_cluster *cluster, unsigned node)
{
    struct store *store = cluster->nodes[node].store;
    const struct iovec argv = {"FLUSHALL", 8};
    struct store_batch batch;
    void *data;
    size_t len;

    store_batch_init(&batch, 4096);
    enum store_status status = store_batch_add(&batch, &argv, 1);
    assert(status == STORE_OK);
    status = store_batch_seal(&batch, store_time_ms(store), STORE_LEVEL_MAX, &data, &len);
    assert(status == STORE_OK);
    (void)status;
    cluster->nodes[node].corrupted = true;
    store_apply(store, data, len, NULL);
    free(data);
    store_batch_fini(&batch);
}

static bool is_quarantined(struct sim_cluster *cluster, void *node)
{
    const struct sim_node *n = &cluster->nodes[*(const unsigned *)node];

    return n->state == SIM_NODE_UP && replica_is_quarantined(n->replica);
}

bool corrupt_expect_quarantine(struct sim_cluster *cluster, unsigned node, const char *what)
{
    return sim_cluster_expect(cluster, is_quarantined, &node, 8 * SECOND, "quarantine", what);
}

bool corrupt_node(struct sim_cluster *cluster, unsigned node)
{
    corrupt_digest(cluster, node);
    if (!corrupt_expect_quarantine(cluster, node, "a replica with other content than the majority is quarantined")) {
        return false;
    }
    corrupt_content(cluster, node);
    return true;
}

void corrupt_restart(struct sim_cluster *cluster, unsigned node)
{
    sim_node_crash(&cluster->nodes[node]);
    sim_node_start(&cluster->nodes[node]);
    sim_cluster_run(cluster, 2 * SECOND);
    step_require(cluster, cluster->world->violated || !replica_is_quarantined(cluster->nodes[node].replica),
                 "a restarted node has left quarantine");
}
