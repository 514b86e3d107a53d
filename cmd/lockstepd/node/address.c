#include "cmd/lockstepd/node/address.h"

#include <arpa/inet.h>
#include <assert.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HOST_BYTES sizeof((struct config_member *)0)->host
static_assert(2 * (HOST_BYTES - 1 + sizeof "[]:65535" - 1) + 1 <= REPLICA_ADDRESS_MAX, "every address fits");
static_assert(2 * (CONFIG_REGION_HOST_MAX + sizeof "[]:65535" - 1) + 2 + CONFIG_REGION_MAX <= REPLICA_ADDRESS_MAX,
              "every address with a region fits");

void address_format(const struct config_member *m, char text[REPLICA_ADDRESS_MAX + 1])
{
    const char *format = strchr(m->host, ':') != NULL ? "[%s]:%u,[%s]:%u%s%s" : "%s:%u,%s:%u%s%s";

    (void)snprintf(text, REPLICA_ADDRESS_MAX + 1, format, m->host, m->peer_port, m->host, m->port,
                   m->region[0] != '\0' ? " " : "", m->region);
}

/* Parses "host:port" or "[host]:port". Overwrites `text`. */
static bool parse_part(char *text, char host[HOST_BYTES], unsigned *port)
{
    char *colon = strrchr(text, ':'), *end;

    if (colon == NULL) {
        return false;
    }
    *colon = '\0';
    const unsigned long number = strtoul(colon + 1, &end, 10);
    const size_t len = strlen(text);
    if (len >= 2 && text[0] == '[' && text[len - 1] == ']') {
        text[len - 1] = '\0';
        text++;
    }
    if (*end != '\0' || number == 0 || number > 65535 || text[0] == '\0' || strlen(text) >= HOST_BYTES ||
        strpbrk(text, CONFIG_NOT_IN_HOSTS) != NULL) {
        return false;
    }
    *port = (unsigned)number;
    memcpy(host, text, strlen(text) + 1);
    return true;
}

bool address_parse(const char *text, struct config_member *member)
{
    char copy[REPLICA_ADDRESS_MAX + 1];
    struct config_member parsed = *member;

    if (snprintf(copy, sizeof copy, "%s", text) >= (int)sizeof copy) {
        return false;
    }
    char *comma = strchr(copy, ',');
    if (comma == NULL) {
        return false;
    }
    *comma = '\0';
    char *space = strchr(comma + 1, ' ');
    parsed.region[0] = '\0';
    if (space != NULL) {
        *space = '\0';
        if (!config_is_region(space + 1)) {
            return false;
        }
        memcpy(parsed.region, space + 1, strlen(space + 1) + 1);
    }
    if (!parse_part(copy, parsed.host, &parsed.peer_port) || !parse_part(comma + 1, parsed.host, &parsed.port)) {
        return false;
    }
    *member = parsed;
    return true;
}

bool address_is_public(const char *host)
{
    static const struct {
        uint32_t network, mask;
    } closed[] = {
        {0x7f000000, 0xff000000}, /* 127.0.0.0/8: loopback */
        {0x0a000000, 0xff000000}, /* 10.0.0.0/8 */
        {0xac100000, 0xfff00000}, /* 172.16.0.0/12 */
        {0xc0a80000, 0xffff0000}, /* 192.168.0.0/16 */
        {0xa9fe0000, 0xffff0000}, /* 169.254.0.0/16: link-local */
        {0x64400000, 0xffc00000}, /* 100.64.0.0/10: carrier-grade NAT */
    };
    struct in_addr four;
    struct in6_addr six;

    if (inet_pton(AF_INET, host, &four) != 1) {
        return inet_pton(AF_INET6, host, &six) == 1 && !IN6_IS_ADDR_LOOPBACK(&six) && !IN6_IS_ADDR_LINKLOCAL(&six) &&
               (six.s6_addr[0] & 0xfe) != 0xfc; /* fc00::/7 is private */
    }
    const uint32_t address = ntohl(four.s_addr);
    for (size_t i = 0; i < sizeof closed / sizeof closed[0]; i++) {
        if ((address & closed[i].mask) == closed[i].network) {
            return false;
        }
    }
    return true;
}

bool address_is_loopback(const char *host)
{
    return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0;
}

bool address_is_wildcard(const char *host)
{
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}
