#include "cmd/lockstepd/session/shards/redirect_port.h"

#include <stdlib.h>

#include "cmd/lockstepd/node/client_port.h"
#include "cmd/lockstepd/node/links/shard_links.h"
#include "cmd/lockstepd/node/shards/shard_list.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/session/shards/redirect.h"

struct redirect_port {
    struct sessions *sessions;
    struct shards_module module;
    bool was_tried;
};

static void listen_now(struct sessions *sessions)
{
    const struct config *config = sessions->config;
    const unsigned port = config_redirect_port(config);
    const char *error = "the default is above 65535: set the option";

    if (port != 0 && client_port_open(node_server(sessions->node), config, port, &error) == 0) {
        sessions->redirects->port = port;
    } else {
        node_log(sessions->node, 1, "redirect-port %u: %s. Cluster clients are sent to port %u of this node instead",
                 port, error, config_client_port(config));
        shards_set_redirect_port(sessions->shards, config_client_port(config));
    }
}

static unsigned port_of_cb(const struct sessions *sessions, uint64_t member)
{
    return member == sessions->config->id ? sessions->redirects->port
                                          : shard_links_redirect_port(node_shard_links(sessions->node), member);
}

/* The store keeps an empty list when the last secondary shard is removed. */
static bool has_had_shards(const struct sessions *sessions)
{
    return shards_are_on(sessions->shards) ||
           (!shards_is_outside(sessions->shards) && shard_list_stored_version(group_store(sessions->first_group)) != 0);
}

static void changed_cb(void *ctx)
{
    struct redirect_port *p = ctx;
    struct redirects *redirects = p->sessions->redirects;

    if (redirects->port_of == NULL && has_had_shards(p->sessions)) {
        redirects->port_of = port_of_cb;
    }
    if (!p->was_tried && (p->sessions->config->redirect_port != 0 || redirects->port_of != NULL)) {
        p->was_tried = true;
        listen_now(p->sessions);
    }
}

static void free_cb(void *ctx)
{
    free(ctx);
}

bool redirect_port_attach(struct sessions *sessions)
{
    struct redirect_port *p = calloc(1, sizeof *p);

    if (p == NULL) {
        return false;
    }
    p->sessions = sessions;
    p->module = (struct shards_module){.ctx = p, .changed = changed_cb, .free = free_cb};
    shards_attach(sessions->shards, &p->module);
    changed_cb(p);
    return true;
}
