/* The value of the option `member`: a node's id and address. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "cmd/lockstepd/config/internal.h"

static bool parse_port(const char *text, unsigned *port)
{
    uint64_t number;
    if (!config_parse_digits(&text, &number) || *text != '\0' || number == 0 || number > CONFIG_PORT_MAX) {
        return false;
    }
    *port = (unsigned)number;
    return true;
}

/* Cuts "HOST:PORT[:PEERPORT]" in place; false if it has another shape. */
static bool split_address(char *text, char **host, char **port, char **peer_port)
{
    char *end = text;
    *host = text;
    if (*text == '[') {
        *host = text + 1;
        end = strchr(text, ']');
        if (end == NULL) {
            return false;
        }
        *end++ = '\0';
    } else {
        end = strchr(text, ':');
    }
    if (end == NULL || *end != ':') {
        return false;
    }
    *end = '\0';
    *port = end + 1;
    *peer_port = strchr(*port, ':');
    if (*peer_port != NULL) {
        *(*peer_port)++ = '\0';
    }
    return **host != '\0';
}

static bool member_bad(const char *text, char *error)
{
    (void)snprintf(error, CONFIG_ERROR_MAX,
                   "bad member '%.100s': write ID HOST:PORT[:PEERPORT] [REGION], for example 1 10.0.0.1:7379, "
                   "2 [fd00::2]:7379:17379 or 3 10.0.0.3:7379 eu",
                   text);
    return false;
}

bool config_is_region(const char *name)
{
    const size_t len = strlen(name);

    return len >= 1 && len <= CONFIG_REGION_MAX && name[0] >= 'a' && name[0] <= 'z' &&
           strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == len;
}

/* Parse the region, which follows the address. */
static bool parse_region(const char *text, struct config_member *m, char *error)
{
    if (!config_is_region(text)) {
        (void)snprintf(error, CONFIG_ERROR_MAX,
                       "bad region '%.100s': write 1 to %u lower-case letters, digits and '-', a letter first", text,
                       CONFIG_REGION_MAX);
        return false;
    }
    if (strlen(m->host) > CONFIG_REGION_HOST_MAX) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "host '%.120s' is too long: a member with a region may have %u bytes",
                       m->host, CONFIG_REGION_HOST_MAX);
        return false;
    }
    memcpy(m->region, text, strlen(text) + 1);
    return true;
}

bool config_parse_member(const char *text, struct config_member *member, char *error)
{
    struct config_member m = {0};
    char address[320]; /* fits any DNS name, so that the error can say that the name is too long */
    char *host, *port, *peer_port;
    const char *rest = text;
    if (!config_parse_digits(&rest, &m.id) || m.id == 0 || m.id > INT64_MAX || (*rest != ' ' && *rest != '\t')) {
        return member_bad(text, error);
    }
    rest += strspn(rest, " \t");
    const size_t len = strcspn(rest, " \t");
    const char *region = rest + len + strspn(rest + len, " \t");
    if (len >= sizeof address) {
        return member_bad(text, error);
    }
    (void)snprintf(address, sizeof address, "%.*s", (int)len, rest);
    if (!split_address(address, &host, &port, &peer_port) || strpbrk(host, CONFIG_NOT_IN_HOSTS) != NULL ||
        !parse_port(port, &m.port) || (peer_port != NULL && !parse_port(peer_port, &m.peer_port))) {
        return member_bad(text, error);
    }
    if (strlen(host) >= sizeof m.host) {
        (void)snprintf(error, CONFIG_ERROR_MAX, "host '%.255s' is too long: it may have %zu bytes. Use a shorter name",
                       host, sizeof m.host - 1);
        return false;
    }
    if (peer_port == NULL) {
        m.peer_port = m.port + CONFIG_PEER_PORT_DISTANCE;
    }
    if (m.peer_port > CONFIG_PORT_MAX) {
        (void)snprintf(error, CONFIG_ERROR_MAX,
                       "bad member '%.100s': PORT + %u is above %u, so write a PEERPORT after it", text,
                       CONFIG_PEER_PORT_DISTANCE, CONFIG_PORT_MAX);
        return false;
    }
    (void)snprintf(m.host, sizeof m.host, "%s", host);
    if (*region != '\0' && !parse_region(region, &m, error)) {
        return false;
    }
    *member = m;
    return true;
}

/* Returns the member with the next higher id, or NULL if there is none. */
static const struct config_member *member_after(const struct config *config, uint64_t id)
{
    const struct config_member *next = NULL;

    for (unsigned i = 0; i < config->n_members; i++) {
        const struct config_member *member = &config->members[i];
        if (member->id > id && (next == NULL || member->id < next->id)) {
            next = member;
        }
    }
    return next;
}

unsigned config_regions(const struct config *config, const char *regions[REPLICA_SERVERS_MAX])
{
    const struct config_member *member = member_after(config, 0);
    unsigned n = 0;

    for (; member != NULL; member = member_after(config, member->id)) {
        bool known = member->region[0] == '\0';
        for (unsigned k = 0; k < n; k++) {
            known = known || strcmp(regions[k], member->region) == 0;
        }
        if (!known) {
            regions[n++] = member->region;
        }
    }
    return n;
}

bool config_members_clash(const struct config_member *a, const struct config_member *b)
{
    return strcasecmp(a->host, b->host) == 0 &&
           (a->port == b->port || a->port == b->peer_port || a->peer_port == b->port || a->peer_port == b->peer_port);
}
