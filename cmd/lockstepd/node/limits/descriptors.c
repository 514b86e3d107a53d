#include "cmd/lockstepd/node/limits/descriptors.h"

#include <assert.h>
#include <stdio.h>
#include <sys/resource.h>

#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/node/links/linked.h"
#include "net/peer.h"
#include "net/server.h"

static_assert(DESCRIPTORS_OWN >= PEERS_CONNECTIONS_MAX + SERVER_RESERVED_MAX + 96, "files need descriptors, too");
static_assert(DESCRIPTORS_GROUP >= 2 * LINKED_MAX + 32, "files need descriptors, too");

uint32_t descriptors_own(unsigned n_groups)
{
    return DESCRIPTORS_OWN + (n_groups - 1) * DESCRIPTORS_GROUP;
}

uint32_t descriptors_clients(uint64_t limit, uint32_t own, uint32_t wanted)
{
    if (limit < own + DESCRIPTORS_CLIENTS_MIN) {
        return 0;
    }
    const uint64_t room = limit - own;
    return room < wanted ? (uint32_t)room : wanted;
}

/* Raise the limit of open files as far as possible, and return the resulting limit. */
static uint64_t raise_limit(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        return 0;
    }
    const struct rlimit raised = {.rlim_cur = limit.rlim_max, .rlim_max = limit.rlim_max};
    return setrlimit(RLIMIT_NOFILE, &raised) == 0 ? raised.rlim_cur : limit.rlim_cur;
}

static uint32_t own_files(const struct config *config, unsigned n_groups)
{
    const uint32_t threads =
        config->io_threads > DESCRIPTORS_INCLUDED_THREADS ? config->io_threads - DESCRIPTORS_INCLUDED_THREADS : 0;

    return descriptors_own(n_groups) + threads * DESCRIPTORS_PER_THREAD;
}

uint64_t descriptors_lacking(const struct config *config, uint32_t further)
{
    /* The first group uses only part of the descriptors reserved for links, so links to shards may use the rest. */
    const uint32_t spare = PEERS_CONNECTIONS_MAX - 2 * LINKED_MAX;
    const uint64_t needed = (uint64_t)own_files(config, 1) + config->sentinel_clients_max + config->maxclients +
                            (further > spare ? further - spare : 0);
    struct rlimit limit;

    return getrlimit(RLIMIT_NOFILE, &limit) == 0 && needed > limit.rlim_cur ? needed - limit.rlim_cur : 0;
}

bool descriptors_prepare(struct config *config, unsigned n_groups)
{
    const uint64_t limit = raise_limit();
    const uint32_t files = own_files(config, n_groups);
    /* The Sentinel port takes as many clients as the other ports together, but at most a quarter of all. */
    config->sentinel_clients_max =
        config->sentinel_port != 0 ? descriptors_clients(limit, files, 4 * config->maxclients) / 4 : 0;
    const uint32_t own = files + config->sentinel_clients_max;
    const uint32_t clients = descriptors_clients(limit, own, config->maxclients);
    char text[256];

    if (clients == 0) {
        (void)snprintf(text, sizeof text,
                       "this process may open %llu files, and needs at least %u: raise the limit (ulimit -n, or "
                       "LimitNOFILE= in the systemd unit)",
                       (unsigned long long)limit, own + DESCRIPTORS_CLIENTS_MIN);
        log_write(config->log, LOG_LEVEL_ERROR, 0, text);
        return false;
    }
    if (clients < config->maxclients) {
        (void)snprintf(text, sizeof text,
                       "maxclients is %u instead of %u: this process may open %llu files, and needs %u of them itself. "
                       "Raise the limit (ulimit -n, or LimitNOFILE= in the systemd unit)",
                       clients, config->maxclients, (unsigned long long)limit, own);
        log_write(config->log, LOG_LEVEL_WARNING, 0, text);
        config->maxclients_wanted = config->maxclients;
        config->maxclients = clients;
    }
    return true;
}
