#include "cmd/lockstep/cluster/view/locate.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/files/shard_text.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/terminal.h"

#define RETRY_MS 100u

/* The seeds' own shard is found even if no other one answers. */
static bool search_once(struct cluster_status *cluster_status, const struct seeds *seeds, const char *shard,
                        unsigned timeout_ms)
{
    if (!cluster_status_get_own(cluster_status, seeds, timeout_ms)) {
        return false;
    }
    if (shard[0] != '\0' && cluster_status_find(cluster_status, shard) != NULL) {
        cluster_view_seeds(&cluster_status->own->view, &cluster_status->own->seeds);
        return true;
    }
    cluster_status_get_others(cluster_status, timeout_ms, timeout_ms + CLUSTER_STATUS_LIST_MS);
    /* A bare id must also work when the first group is lost. The other groups then tell whether there are shards. */
    const struct cluster_node *node = cluster_view_follower(&cluster_status->own->view);
    const bool may_be_bare = !cluster_status->is_complete || (node != NULL && node->status.n_groups > 1);
    return cluster_status->list != NULL || (shard[0] == '\0' && may_be_bare) ||
           cluster_status_confirm(cluster_status, timeout_ms);
}

static bool search_run(const struct node_search *search, struct cluster_status *cluster_status,
                       const struct seeds *seeds, const char *shard)
{
    const uint64_t until_ms = now_ms() + (uint64_t)search->wait_s * 1000;

    while (!search_once(cluster_status, seeds, shard, search->timeout_ms)) {
        if (now_ms() >= until_ms) {
            fprintf(stderr, "lockstep %s: %s\n", search->command, cluster_status->error);
            return false;
        }
        progress_wait(search->command, cluster_status->error);
        cluster_status_free(cluster_status);
        pause_ms(RETRY_MS);
    }
    return true;
}

static bool is_ambiguous(const struct cluster_status *cluster_status, uint64_t id)
{
    bool is = !cluster_status->is_complete;

    for (const struct cluster_status_shard *shard = cluster_status->shards;
         shard < cluster_status->shards + cluster_status->n; shard++) {
        is = is || (shard != cluster_status->own && cluster_view_node(&shard->view, id) != NULL);
    }
    return is;
}

/* Asks the user which shard's node is meant. There is no default: a habitual "y" or Enter must not choose a node. */
static const struct cluster_status_shard *choose(const struct node_search *search,
                                                 const struct cluster_status *cluster_status, uint64_t id)
{
    char answer[128] = "", address[ADDRESS_TEXT_MAX];

    fprintf(stderr, "Each shard numbers its own nodes. Node %" PRIu64 " can mean:\n", id);
    for (const struct cluster_status_shard *shard = cluster_status->shards;
         shard < cluster_status->shards + cluster_status->n; shard++) {
        const struct cluster_node *node = cluster_view_node(&shard->view, id);
        if (node != NULL) {
            address_format(address, &node->member.address);
            fprintf(stderr, "  %-12s  %s  %s\n", NODE_NAME(id, shard->view.shard), address, cluster_node_role(node));
        }
    }
    if (!cluster_status->is_complete) {
        fprintf(stderr, "  or a node of another shard (%s)\n", cluster_status->error);
    }
    fprintf(stderr, "Which one do you want to %s? Type its full name: ", search->risk);
    if (fgets(answer, sizeof answer, stdin) == NULL) {
        fputc('\n', stderr);
    }
    answer[strcspn(answer, " \r\n")] = '\0';
    for (const struct cluster_status_shard *shard = cluster_status->shards;
         shard < cluster_status->shards + cluster_status->n; shard++) {
        if (strcmp(answer, NODE_NAME(id, shard->view.shard)) == 0) {
            return shard;
        }
    }
    fprintf(stderr, "lockstep %s: that is none of these names: nothing was changed\n", search->command);
    return NULL;
}

/* Finds the shard `name` if the nodes report no shard name. They are then the first shard, unless they are a further
 * shard outside its cluster. */
static const struct cluster_status_shard *find_unnamed(const struct node_search *search,
                                                       const struct cluster_status *cluster_status, const char *name)
{
    char error[CONNECTION_ERROR_MAX];
    json_t *list = shard_list_get(&cluster_status->own->view, search->timeout_ms, error);
    const bool is_first = list != NULL;

    json_decref(list);
    if (is_first && strcmp(name, SHARD_FIRST_NAME) == 0) {
        return cluster_status->own;
    }
    fprintf(stderr, "lockstep %s: %s: name a node of --addr by its id alone\n", search->command,
            is_first ? "this cluster has no shards" : error);
    return NULL;
}

static const struct cluster_status_shard *find(const struct node_search *search,
                                               const struct cluster_status *cluster_status, const char *name)
{
    const struct cluster_status_shard *shard = cluster_status_find(cluster_status, name);

    if (shard == NULL && cluster_status->list == NULL) {
        return find_unnamed(search, cluster_status, name);
    }
    if (shard == NULL) {
        fprintf(stderr, "lockstep %s: there is no shard \"%s\". The shards are:", search->command, name);
        for (unsigned i = 0; i < cluster_status->n; i++) {
            fprintf(stderr, " %s", cluster_status->shards[i].view.shard);
        }
        fputc('\n', stderr);
    }
    return shard;
}

int node_locate(const struct node_search *search, struct node_name *name, struct seeds *seeds)
{
    const struct cluster_status_shard *shard = NULL;
    struct cluster_status cluster_status;

    if (name->shard[0] == '\0' && (search->risk == NULL || !terminal_can_ask())) {
        return shard_of_seeds_name(search->command, seeds, search->timeout_ms, name->shard) ? EXIT_OK : EXIT_FAILED;
    }
    if (search_run(search, &cluster_status, seeds, name->shard)) {
        shard = name->shard[0] != '\0'                    ? find(search, &cluster_status, name->shard)
                : is_ambiguous(&cluster_status, name->id) ? choose(search, &cluster_status, name->id)
                                                          : cluster_status.own;
    }
    if (shard != NULL && shard->seeds.n == 0) {
        fprintf(stderr, "lockstep %s: other nodes answer at all addresses of the shard %s: see `lockstep status`\n",
                search->command, shard->view.shard);
        shard = NULL;
    }
    const int code = shard != NULL ? EXIT_OK : EXIT_FAILED;
    if (shard != NULL) {
        *seeds = shard->seeds;
        memcpy(name->shard, shard->view.shard, sizeof name->shard);
    }
    cluster_status_free(&cluster_status);
    return code;
}
