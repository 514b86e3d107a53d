#include "cmd/lockstepd/config/pool.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "cmd/lockstepd/config/internal.h"

#define REFUSE(error, ...) error_format(error, CONFIG_ERROR_MAX, __VA_ARGS__)

static bool is_given(const struct config *config, const char *name)
{
    return config_is_given(config, config_option_find(name));
}

bool config_parse_pool_address(const char *text, struct config_member *member)
{
    const size_t len = strcspn(text, " \t");
    char line[320], error[CONFIG_ERROR_MAX];

    (void)snprintf(line, sizeof line, "1 %s", text);
    if (!config_parse_member(line, member, error)) {
        (void)snprintf(line, sizeof line, "1 %.*s:%s%s", (int)len, text, config_option_find("port")->fallback,
                       text + len);
        if (!config_parse_member(line, member, error)) {
            return false;
        }
    }
    return strcmp(member->host, "0.0.0.0") != 0 && strcmp(member->host, "::") != 0;
}

static bool check_options(const struct config *config, char *error)
{
    static const char *const excluded[] = {"id", "member", "join", "spare", "shard-of"};
    char seed[CONFIG_TOKEN_BYTES];

    for (size_t i = 0; i < sizeof excluded / sizeof *excluded; i++) {
        if (is_given(config, excluded[i])) {
            return REFUSE(error, "pool and %s exclude each other: the cluster decides what a node of the pool holds",
                          excluded[i]);
        }
    }
    for (const char *rest = config->pool_seeds; rest != NULL && config_next_token(&rest, seed);) {
        if (!config_parse_pool_address(seed, &(struct config_member){0})) {
            return REFUSE(error, "bad pool-seeds \"%s\": write HOST[:PORT[:PEERPORT]], separated by commas", seed);
        }
    }
    return config->pool_index <= config->pool_nodes ||
           REFUSE(error, "pool-index %u is above pool-nodes %u", config->pool_index, config->pool_nodes);
}

/* Offsets each given port by this node's index in the pool. A pool node inherits no port from the cluster, since the
 * other nodes of its host would inherit the same one. */
static bool shift_ports(struct config *config, char *error)
{
    const struct config_option *option;

    for (unsigned i = 0; (option = config_option_at(i)) != NULL; i++) {
        if (option->type != CONFIG_NUMBER32 || option->max != CONFIG_PORT_MAX) {
            continue;
        }
        unsigned *port = (unsigned *)(void *)((char *)config + option->offset);
        if (config->given[i] && *port != 0 && (*port += config->pool_index - 1) > CONFIG_PORT_MAX) {
            return REFUSE(error, "%s leaves too few ports for pool-nodes: choose a lower one", option->name);
        }
        config->given[i] = config->given[i] || option->change == CONFIG_INHERITED_PORT;
    }
    return true;
}

static bool number_path(char **path, char separator, unsigned index)
{
    char *own = NULL;

    if (*path != NULL && asprintf(&own, "%s%c%u", *path, separator, index) < 0) {
        return false;
    }
    free(*path);
    *path = own;
    return true;
}

static bool divide_files(struct config *c)
{
    const unsigned k = c->pool_index;

    c->tier_bytes /= c->pool_nodes;
    return number_path(&c->dir, '/', k) && number_path(&c->tier_dir, '/', k) && number_path(&c->logfile, '.', k) &&
           number_path(&c->pidfile, '.', k) && number_path(&c->audit_log, '.', k) &&
           number_path(&c->unixsocket, '.', k);
}

bool config_finish_pool(struct config *config, char *error)
{
    const unsigned shift = config->pool_index - 1;
    struct config_member first;

    if (config->pool == NULL) {
        return !(is_given(config, "pool-nodes") || is_given(config, "pool-index") || config->pool_seeds != NULL) ||
               REFUSE(error, "pool-nodes, pool-index and pool-seeds need pool: the address of this host");
    }
    if (!config_parse_pool_address(config->pool, &first)) {
        return REFUSE(error,
                      "bad pool \"%s\": write the address at which the others reach this host's first node, as "
                      "HOST[:PORT[:PEERPORT]] [REGION], for example 10.0.0.1",
                      config->pool);
    }
    if (!check_options(config, error) || !shift_ports(config, error)) {
        return false;
    }
    config->wait_for_init = true;
    if (!divide_files(config) ||
        asprintf(&config->spare, strchr(first.host, ':') != NULL ? "[%s]:%u:%u%s%s" : "%s:%u:%u%s%s", first.host,
                 first.port + shift, first.peer_port + shift, first.region[0] != '\0' ? " " : "", first.region) < 0) {
        config->spare = NULL;
        return REFUSE(error, "out of memory");
    }
    return true;
}
