#include "cmd/lockstepd/node/inherited/cache.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/config/machine.h"
#include "cmd/lockstepd/node/join/join.h"
#include "cmd/lockstepd/util/small_file.h"
#include "net/socket.h"
#include "store/arg.h"

#define HEADER "lockstep-inherited 1\n"

static const char file_name[] = "inherited";

void inherited_cache_read(const char *folder, char text[LINES_BYTES])
{
    char all[sizeof HEADER - 1 + LINES_BYTES];
    const bool is_good = small_file_read(folder, file_name, all, sizeof all) && text_starts_with(all, HEADER);

    (void)snprintf(text, LINES_BYTES, "%s", is_good ? all + strlen(HEADER) : "");
}

bool inherited_cache_write(const char *folder, const char *text)
{
    char all[sizeof HEADER - 1 + LINES_BYTES];

    (void)snprintf(all, sizeof all, HEADER "%s", text);
    return small_file_write(folder, file_name, all);
}

/* True if another member is on this host. One with this node's client port is this node, or is replaced by it. */
static bool has_neighbour(const struct config *config, const char *text)
{
    char members[LINES_VALUE_BYTES] = "", host[CONFIG_TOKEN_BYTES], port[CONFIG_TOKEN_BYTES];
    const char *rest = members;
    bool has = false;

    (void)lines_find(arg_of(text), LINES_FLAG, LINES_MEMBERS, members);
    while (!has && config_next_token(&rest, host) && config_next_token(&rest, port)) {
        const unsigned long number = strtoul(port, NULL, 10);
        has = number != config->port && number != config->tls_port && number != config->redirect_port &&
              number != config->spare_address.port && config_shares_host(config, host);
    }
    return has;
}

/* True if this node may take an inherited port. The operator has not asked for that port, so it must not keep any node
 * from starting, even one that is down just now. */
static bool is_free(const struct config *config, const char *text, const char *name, const char *port, char *error)
{
    char host[CONFIG_TOKEN_BYTES], before[LINES_VALUE_BYTES] = "";
    const char *why = NULL;

    (void)lines_find(arg_of(text), LINES_FLAG, name, before);
    if (strcmp(before, port) != 0 && has_neighbour(config, text)) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "another member is on this host: give this node a port of its own");
        return false;
    }
    for (const char *rest = config->addresses; config_next_token(&rest, host);) {
        const int fd = socket_listen(host, (unsigned)strtoul(port, NULL, 10), 1, &why);
        if (fd < 0) {
            (void)snprintf(error, CONFIG_ERROR_MAX, "%s", why != NULL ? why : "this node can't listen on it");
            return false;
        }
        (void)close(fd);
    }
    return true;
}

static void take(struct config *config, const char *cached, const struct config_option *option, const char *value)
{
    char error[CONFIG_ERROR_MAX], text[2 * CONFIG_ERROR_MAX];

    if ((option->change != CONFIG_INHERITED_PORT || is_free(config, cached, option->name, value, error)) &&
        config_inherit(config, option, value, error)) {
        (void)snprintf(text, sizeof text, "%s is %.200s, as in the cluster", option->name,
                       option->type == CONFIG_PASSWORD ? "set" : value);
        log_write(config->log, LOG_LEVEL_INFO, 0, text);
    } else {
        (void)snprintf(text, sizeof text, "this node can't use the cluster's %s: %s", option->name, error);
        log_write(config->log, LOG_LEVEL_WARNING, 0, text);
    }
}

/* Asks a member for the cluster's settings, and caches them. The cache is written again once the node has caught up. */
static void ask_member(const struct config *config, const char *folder, char text[LINES_BYTES])
{
    char error[CONFIG_ERROR_MAX], line[2 * CONFIG_ERROR_MAX];

    if (!join_ask_settings(config, text, LINES_BYTES, error)) {
        (void)snprintf(line, sizeof line,
                       "the cluster's settings are not known yet (%s). Its ports apply from this node's next start",
                       error);
        log_write(config->log, LOG_LEVEL_INFO, 0, line);
    } else if (text[0] != '\0') {
        (void)inherited_cache_write(folder, text);
    }
}

void inherited_cache_apply(struct config *config, const char *folder)
{
    char text[LINES_BYTES], value[LINES_VALUE_BYTES];

    inherited_cache_read(folder, text);
    if (text[0] == '\0' && !small_file_exists(folder, "state") && (config->join != NULL || config->shard_of != NULL)) {
        ask_member(config, folder, text);
    }
    for (const struct config_option *option = NULL; (option = lines_next_option(option)) != NULL;) {
        if (!config_is_given(config, option) && lines_find(arg_of(text), LINES_INHERITED, option->name, value)) {
            take(config, text, option, value);
        }
    }
}
