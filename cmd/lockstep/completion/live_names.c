#include "cmd/lockstep/completion/live_names.h"

#include <strings.h>

#include "cmd/lockstep/client/query.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"

static void add(json_t *words, const char *word)
{
    (void)json_object_set_new(words, word, json_true());
}

static void add_node(json_t *words, const struct cluster_cursor *at)
{
    add(words, NODE_NAME(at->node->member.id, at->view->shard));
}

static void add_shard(json_t *words, const struct cluster_cursor *at)
{
    add(words, at->view->shard);
}

static void add_region(json_t *words, const struct cluster_cursor *at)
{
    add(words, cluster_view_region(at->view, at->node->member.id));
}

static void add_groups(json_t *words, const struct cluster_cursor *at)
{
    for (unsigned g = 0; at->node->up && g < at->node->status.n_groups; g++) {
        add(words, at->node->status.groups[g].name);
    }
}

json_t *live_names_get(const char *kind, const struct seeds *seeds, unsigned timeout_ms)
{
    static const struct {
        const char *kind;
        void (*add)(json_t *words, const struct cluster_cursor *at);
    } kinds[] = {{"NODE", add_node}, {"SHARD", add_shard}, {"REGION", add_region}, {"GROUP", add_groups}};
    char error[CONNECTION_ERROR_MAX];
    json_t *words = json_object();
    json_t *commands =
        strcasecmp(kind, "COMMAND") == 0 ? query_run(&seeds->at[0], timeout_ms, "COMMAND LIST", error) : NULL;

    for (size_t i = 0; i < json_array_size(commands); i++) {
        add(words, json_string_value(json_array_get(commands, i)));
    }
    json_decref(commands);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        struct cluster_status cluster_status = {0};
        /* Offer nothing unless all shards are known: the shell might complete `3` to a node of the wrong shard. */
        if (strcasecmp(kind, kinds[i].kind) == 0 && cluster_status_get(&cluster_status, seeds, timeout_ms) &&
            cluster_status.is_complete) {
            for (struct cluster_cursor at = {0}; cluster_status_next(&cluster_status, &at);) {
                kinds[i].add(words, &at);
            }
        }
        cluster_status_free(&cluster_status);
    }
    return words;
}
