#include "tests/sim/groups/links.h"

#include <stdlib.h>

#include "cmd/lockstepd/node/links/deliver.h"
#include "cmd/lockstepd/node/links/known_nodes.h"
#include "cmd/lockstepd/node/links/shard_links.h"
#include "cmd/lockstepd/util/channels.h"
#include "tests/sim/groups/envs.h"
#include "tests/sim/groups/process.h"

struct node_links {
    struct node_links_config config;
    struct sim_node *node;
};

static bool is_silent(const struct node_links *links)
{
    return links->config.is_placeholder || group_is_retired(links->config.group);
}

bool links_frame(struct sim_node *node, const struct sim_frame *frame)
{
    const struct node_links *links = node->group->links;
    const bool is_heard = !is_silent(links) || (!links->config.is_placeholder && frame->bytes[0] == JOBS_CHANNEL);

    return !is_heard || deliver_frame(&links->config, frame->from + 1, frame->connection,
                                      (struct iovec){(void *)(uintptr_t)frame->bytes, frame->len});
}

void links_arriving(struct sim_node *node, unsigned peer)
{
    if (!is_silent(node->group->links)) {
        deliver_arriving(&node->group->links->config, peer + 1);
    }
}

void links_state(struct sim_node *node, unsigned peer, bool connected)
{
    /* The handshake also tells of a peer's new copy, which a repair waits for. */
    if (connected && node->copies_met[peer] > 1) {
        const struct known_node met = {
            .id = peer + 1, .copy = node->copies_met[peer], .incarnation = node->copies_met[peer]};
        (void)known_nodes_meet(group_known_nodes(node->group->real), &met, NULL, NULL);
    }
    deliver_state(&node->group->links->config, peer + 1, connected);
}

/* --- cmd/lockstepd/node/links/links.h ----------------------------------------------------------------------------- */

struct node_links *node_links_new(const struct node_links_config *config, const char **error)
{
    struct node_links *links = malloc(sizeof *links);

    if (links == NULL) {
        abort();
    }
    *links = (struct node_links){.config = *config, .node = envs_node(group_env(config->group))};
    links->node->group->links = links;
    *error = NULL;
    return links;
}

void node_links_close(struct node_links *links, void (*closed)(void *ctx), void *ctx)
{
    links->node->group->links = NULL;
    closed(ctx);
}

void node_links_free(struct node_links *links)
{
    free(links);
}

/* The configuration may name a node that the run does not have. */
static bool reaches(const struct node_links *links, uint64_t peer)
{
    return links->node->group->links == links && !is_silent(links) && peer >= 1 &&
           peer <= links->node->net->config.n_nodes;
}

bool node_links_send(struct node_links *links, uint64_t peer, const struct iovec *pieces, unsigned n)
{
    return reaches(links, peer) && sim_net_send(links->node->net, links->node->position, (unsigned)peer - 1, pieces, n);
}

bool node_links_send_optional(struct node_links *links, uint64_t peer, struct iovec frame)
{
    struct env *env = &links->node->env.env;

    return env->ops->send(env, peer, &frame, 1);
}

uint64_t node_links_bytes(const struct node_links *links, uint64_t peer)
{
    return reaches(links, peer) ? sim_net_queued_bytes(links->node->net, links->node->position, (unsigned)peer - 1) : 0;
}

/* --- The simulated network sends at once, and carries neither handshakes nor metrics ------------------------------ */

void node_links_update(struct node_links *links, bool changed)
{
    (void)links, (void)changed;
}

void node_links_flush(struct node_links *links)
{
    (void)links;
}

void node_links_broadcast(struct node_links *links, const void *frame, size_t len)
{
    (void)links, (void)frame, (void)len;
}

void node_links_announce_restart(struct node_links *links)
{
    (void)links;
}

unsigned node_links_sentinel_port(struct node_links *links, uint64_t peer)
{
    (void)links, (void)peer;
    return 0;
}

unsigned node_links_refusals(const struct node_links *links, const char **why)
{
    (void)links;
    *why = "";
    return 0;
}

struct bootstrap_links node_links_bootstrap(const struct node_links *links)
{
    return (struct bootstrap_links){.objects = links->node->refused_by};
}

bool node_links_has_duplicate(struct node_links *links, uint64_t member)
{
    (void)links, (void)member;
    return false;
}

enum lost_data node_links_lost_data(const struct node_links *links, uint64_t member)
{
    (void)links, (void)member;
    return LOST_DATA_NONE;
}

/* --- cmd/lockstepd/node/links/shard_links.h: shards/network.c has the links themselves ---------------------------- */

struct shard_links *shard_links_new(struct node *node, uv_loop_t *loop, struct node_links *port)
{
    (void)loop, (void)port;
    return (struct shard_links *)(void *)process_of(node);
}

void shard_links_flush(struct shard_links *links)
{
    (void)links;
}

void shard_links_close(struct shard_links *links)
{
    (void)links;
}

void shard_links_free(struct shard_links *links)
{
    (void)links;
}
