#include "cmd/lockstep/cluster/view/census.h"

#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/parallel.h"

struct inquiry {
    struct census *census;
    unsigned timeout_ms;
};

/* The list may be out of date, so another shard's node may answer at one of its addresses. */
static void shard_ask_cb(void *ctx, unsigned index)
{
    const struct inquiry *inquiry = ctx;
    struct census_shard *shard = &inquiry->census->shards[index];
    const json_t *nodes = json_object_get(shard->row, "nodes");
    struct node_member listed[SEEDS_MAX] = {0};
    unsigned n = 0;

    for (size_t i = 0; i < json_array_size(nodes) && n < SEEDS_MAX; i++) {
        listed[n].id = shard_number(json_array_get(nodes, i), "id");
        n += option_address_parse(shard_text(json_array_get(nodes, i), "address"), &listed[n].address);
    }
    if (shard != inquiry->census->own) {
        cluster_view_get_listed(&shard->view, shard_text(shard->row, "name"), listed, n, inquiry->timeout_ms);
    }
    cluster_view_seeds(&shard->view, &shard->seeds);
}

/* Takes the list. */
static bool shards_ask(struct census *census, json_t *list, unsigned timeout_ms)
{
    const json_t *rows = json_object_get(list, "shards"), *own = shard_find(list, census->own->view.shard);
    struct census_shard *shards = own != NULL ? calloc(json_array_size(rows), sizeof *shards) : NULL;

    if (shards == NULL) {
        (void)snprintf(census->error, sizeof census->error, "can't get the list of shards: %s",
                       own == NULL ? "they are changing. Run the command again" : "out of memory");
        json_decref(list);
        return false;
    }
    census->n = (unsigned)json_array_size(rows);
    for (unsigned i = 0; i < census->n; i++) {
        shards[i].row = json_array_get(rows, i);
        if (shards[i].row == own) {
            shards[i].view = census->own->view;
            census->own = &shards[i];
        }
    }
    free(census->shards);
    census->shards = shards;
    census->list = list;
    parallel_run(census->n, shard_ask_cb, &(struct inquiry){census, timeout_ms});
    return true;
}

bool census_take_own(struct census *census, const struct seeds *seeds, unsigned timeout_ms)
{
    *census = (struct census){.shards = calloc(1, sizeof *census->shards), .error = "out of memory"};
    if (census->shards == NULL) {
        return false;
    }
    census->n = 1;
    census->own = census->shards;
    census->own->seeds = *seeds;
    if (!cluster_view_get(&census->own->view, seeds, timeout_ms, census->error)) {
        return false;
    }
    census->is_complete = !cluster_view_is_sharded(&census->own->view);
    census->error[0] = '\0';
    return true;
}

void census_take_others(struct census *census, unsigned timeout_ms, unsigned list_ms)
{
    if (census->own->view.shard[0] != '\0') {
        json_t *list = shard_list_get(&census->own->view, list_ms, census->error);
        census->is_complete = list != NULL && shards_ask(census, list, timeout_ms);
    } else if (!census->is_complete) {
        (void)snprintf(census->error, sizeof census->error,
                       "can't get the list of shards here: ask a node of another shard");
    }
}

bool census_take(struct census *census, const struct seeds *seeds, unsigned timeout_ms)
{
    if (!census_take_own(census, seeds, timeout_ms)) {
        return false;
    }
    census_take_others(census, timeout_ms, timeout_ms);
    return true;
}

/* The seeds may be cut off from the first shard, which this machine reaches. */
static bool list_confirm(struct census *census, unsigned timeout_ms)
{
    const struct cluster_node *leader = census->shards[0].view.leader;
    struct census other;

    if (shard_is(census->list, "state", "unknown") && leader != NULL) {
        if (census_take(&other, &(struct seeds){.at = {leader->member.address}, .n = 1}, timeout_ms) &&
            other.list != NULL) {
            census_free(census);
            *census = other;
        } else {
            census_free(&other);
        }
    }
    (void)snprintf(census->error, sizeof census->error,
                   "the first shard has no leader that answers, so the list of shards may be out of date");
    return !shard_is(census->list, "state", "unknown");
}

bool census_confirm(struct census *census, unsigned timeout_ms)
{
    if (!census->is_complete) {
        return false;
    }
    if (census->list != NULL) {
        return list_confirm(census, timeout_ms);
    }
    return cluster_view_confirm_unsharded(&census->own->view, timeout_ms, census->error);
}

struct census_shard *census_find(const struct census *census, const char *name)
{
    for (unsigned i = 0; i < census->n; i++) {
        if (strcmp(census->shards[i].view.shard, name) == 0) {
            return &census->shards[i];
        }
    }
    return NULL;
}

void census_free(struct census *census)
{
    for (unsigned i = 0; i < census->n; i++) {
        cluster_view_free(&census->shards[i].view);
    }
    free(census->shards);
    json_decref(census->list);
    *census = (struct census){0};
}

bool census_next(const struct census *census, struct census_cursor *cursor)
{
    for (; cursor->shard < census->n; cursor->shard++, cursor->next = 0) {
        cursor->view = &census->shards[cursor->shard].view;
        if (cursor->next < cursor->view->n) {
            cursor->node = &cursor->view->nodes[cursor->next++];
            return true;
        }
    }
    return false;
}

unsigned census_count(const struct census *census)
{
    unsigned n = 0;

    for (unsigned i = 0; i < census->n; i++) {
        n += census->shards[i].view.n;
    }
    return n;
}

struct node_question {
    struct census_cursor at;
    json_t *(*ask)(const struct census_cursor *at, unsigned timeout_ms);
    unsigned timeout_ms;
    json_t *answer;
};

static void node_ask_cb(void *ctx, unsigned index)
{
    struct node_question *q = (struct node_question *)ctx + index;

    q->answer = q->ask(&q->at, q->timeout_ms);
}

json_t *census_ask(const struct census *census, json_t *(*ask)(const struct census_cursor *at, unsigned timeout_ms),
                   unsigned timeout_ms)
{
    struct node_question *questions = calloc(census_count(census) + 1, sizeof *questions);
    json_t *answers = json_object();
    unsigned n = 0;

    for (struct census_cursor at = {0}; questions != NULL && census_next(census, &at);) {
        if (at.node->up) {
            questions[n++] = (struct node_question){at, ask, timeout_ms, NULL};
        }
    }
    parallel_run(n, node_ask_cb, questions);
    for (unsigned i = 0; i < n; i++) {
        const struct census_cursor *at = &questions[i].at;
        (void)json_object_set_new(answers, NODE_NAME(at->node->member.id, at->view->shard), questions[i].answer);
    }
    free(questions);
    return answers;
}
