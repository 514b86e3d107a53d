#include "cmd/lockstep/cluster/view/cluster_status.h"

#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/parallel.h"
#include "cmd/topology/report/object.h"

struct inquiry {
    struct cluster_status *cluster_status;
    unsigned timeout_ms;
};

/* The list may be out of date, so another shard's node may answer at one of its addresses. */
static void shard_ask_cb(void *ctx, unsigned index)
{
    const struct inquiry *inquiry = ctx;
    struct cluster_status_shard *shard = &inquiry->cluster_status->shards[index];
    const json_t *nodes = json_object_get(shard->row, "nodes");
    struct node_member listed[SEEDS_MAX] = {0};
    unsigned n = 0;

    for (size_t i = 0; i < json_array_size(nodes) && n < SEEDS_MAX; i++) {
        listed[n].id = object_number(json_array_get(nodes, i), "id");
        n += option_address_parse(object_text(json_array_get(nodes, i), "address"), &listed[n].address);
    }
    if (shard != inquiry->cluster_status->own) {
        cluster_view_get_listed(&shard->view, object_text(shard->row, "name"), listed, n, inquiry->timeout_ms);
    }
    cluster_view_seeds(&shard->view, &shard->seeds);
}

/* Asks each shard of `list` for its status. Takes ownership of `list`. */
static bool shards_ask(struct cluster_status *cluster_status, json_t *list, unsigned timeout_ms)
{
    const json_t *rows = json_object_get(list, "shards"), *own = shard_find(list, cluster_status->own->view.shard);
    struct cluster_status_shard *shards = own != NULL ? calloc(json_array_size(rows), sizeof *shards) : NULL;

    if (shards == NULL) {
        (void)snprintf(cluster_status->error, sizeof cluster_status->error, "can't get the list of shards: %s",
                       own == NULL ? "they are changing. Run the command again" : "out of memory");
        json_decref(list);
        return false;
    }
    cluster_status->n = (unsigned)json_array_size(rows);
    for (unsigned i = 0; i < cluster_status->n; i++) {
        shards[i].row = json_array_get(rows, i);
        if (shards[i].row == own) {
            shards[i].view = cluster_status->own->view;
            cluster_status->own = &shards[i];
        }
    }
    free(cluster_status->shards);
    cluster_status->shards = shards;
    cluster_status->list = list;
    parallel_run(cluster_status->n, shard_ask_cb, &(struct inquiry){cluster_status, timeout_ms});
    return true;
}

bool cluster_status_get_own(struct cluster_status *cluster_status, const struct seeds *seeds, unsigned timeout_ms)
{
    *cluster_status =
        (struct cluster_status){.shards = calloc(1, sizeof *cluster_status->shards), .error = "out of memory"};
    if (cluster_status->shards == NULL) {
        return false;
    }
    cluster_status->n = 1;
    cluster_status->own = cluster_status->shards;
    cluster_status->own->seeds = *seeds;
    if (!cluster_view_get(&cluster_status->own->view, seeds, timeout_ms, cluster_status->error)) {
        return false;
    }
    cluster_status->is_complete = !cluster_view_is_sharded(&cluster_status->own->view);
    cluster_status->error[0] = '\0';
    return true;
}

void cluster_status_get_others(struct cluster_status *cluster_status, unsigned timeout_ms, unsigned list_ms)
{
    if (cluster_status->own->view.shard[0] != '\0') {
        json_t *list = shard_list_get(&cluster_status->own->view, list_ms, cluster_status->error);
        cluster_status->is_complete = list != NULL && shards_ask(cluster_status, list, timeout_ms);
    } else if (!cluster_status->is_complete) {
        (void)snprintf(cluster_status->error, sizeof cluster_status->error,
                       "can't get the list of shards here: ask a node of another shard");
    }
}

bool cluster_status_get(struct cluster_status *cluster_status, const struct seeds *seeds, unsigned timeout_ms)
{
    if (!cluster_status_get_own(cluster_status, seeds, timeout_ms)) {
        return false;
    }
    cluster_status_get_others(cluster_status, timeout_ms, timeout_ms);
    return true;
}

/* True if the list of shards is confirmed. An unconfirmed one is fetched again from the first shard's leader, which
 * this machine may reach although the seeds are cut off from it. */
static bool list_confirm(struct cluster_status *cluster_status, unsigned timeout_ms)
{
    const struct cluster_node *leader = cluster_status->shards[0].view.leader;
    struct cluster_status other;

    if (object_is(cluster_status->list, "state", "unknown") && leader != NULL) {
        if (cluster_status_get(&other, &(struct seeds){.at = {leader->member.address}, .n = 1}, timeout_ms) &&
            other.list != NULL) {
            cluster_status_free(cluster_status);
            *cluster_status = other;
        } else {
            cluster_status_free(&other);
        }
    }
    (void)snprintf(cluster_status->error, sizeof cluster_status->error,
                   "the first shard has no leader that answers, so the list of shards may be out of date");
    return !object_is(cluster_status->list, "state", "unknown");
}

bool cluster_status_confirm(struct cluster_status *cluster_status, unsigned timeout_ms)
{
    if (!cluster_status->is_complete) {
        return false;
    }
    if (cluster_status->list != NULL) {
        return list_confirm(cluster_status, timeout_ms);
    }
    return cluster_view_confirm_unsharded(&cluster_status->own->view, timeout_ms, cluster_status->error);
}

struct cluster_status_shard *cluster_status_find(const struct cluster_status *cluster_status, const char *name)
{
    for (unsigned i = 0; i < cluster_status->n; i++) {
        if (strcmp(cluster_status->shards[i].view.shard, name) == 0) {
            return &cluster_status->shards[i];
        }
    }
    return NULL;
}

void cluster_status_free(struct cluster_status *cluster_status)
{
    for (unsigned i = 0; i < cluster_status->n; i++) {
        cluster_view_free(&cluster_status->shards[i].view);
    }
    free(cluster_status->shards);
    json_decref(cluster_status->list);
    *cluster_status = (struct cluster_status){0};
}

bool cluster_status_next(const struct cluster_status *cluster_status, struct cluster_cursor *cursor)
{
    for (; cursor->shard < cluster_status->n; cursor->shard++, cursor->next = 0) {
        cursor->view = &cluster_status->shards[cursor->shard].view;
        if (cursor->next < cursor->view->n) {
            cursor->node = &cursor->view->nodes[cursor->next++];
            return true;
        }
    }
    return false;
}

unsigned cluster_status_count(const struct cluster_status *cluster_status)
{
    unsigned n = 0;

    for (unsigned i = 0; i < cluster_status->n; i++) {
        n += cluster_status->shards[i].view.n;
    }
    return n;
}

struct node_question {
    struct cluster_cursor at;
    json_t *(*ask)(const struct cluster_cursor *at, unsigned timeout_ms);
    unsigned timeout_ms;
    json_t *answer;
};

static void node_ask_cb(void *ctx, unsigned index)
{
    struct node_question *q = (struct node_question *)ctx + index;

    q->answer = q->ask(&q->at, q->timeout_ms);
}

json_t *cluster_status_ask(const struct cluster_status *cluster_status,
                           json_t *(*ask)(const struct cluster_cursor *at, unsigned timeout_ms), unsigned timeout_ms)
{
    struct node_question *questions = calloc(cluster_status_count(cluster_status) + 1, sizeof *questions);
    json_t *answers = json_object();
    unsigned n = 0;

    for (struct cluster_cursor at = {0}; questions != NULL && cluster_status_next(cluster_status, &at);) {
        if (at.node->up) {
            questions[n++] = (struct node_question){at, ask, timeout_ms, NULL};
        }
    }
    parallel_run(n, node_ask_cb, questions);
    for (unsigned i = 0; i < n; i++) {
        const struct cluster_cursor *at = &questions[i].at;
        (void)json_object_set_new(answers, NODE_NAME(at->node->member.id, at->view->shard), questions[i].answer);
    }
    free(questions);
    return answers;
}
