/* The option `peer-via`: a list of ID=HOST:PORT. */
#include <stdio.h>
#include <string.h>

#include "base/text_list.h"
#include "cmd/lockstepd/config/internal.h"

/* Parses one ID=HOST:PORT. Returns false if the item is malformed. */
static bool parse_entry(struct text_item item, struct config_via *via)
{
    const char *port = memrchr(item.at, ':', item.len), *host = item.at;
    uint64_t number = 0;

    if (port == NULL || !config_parse_digits(&host, &via->id) || via->id == 0 || *host++ != '=' || host >= port) {
        return false;
    }
    const bool brackets = *host == '[' && port[-1] == ']';
    const size_t host_len = (size_t)(port - host) - (brackets ? 2 : 0);
    if (host_len == 0 || host_len >= sizeof via->host) {
        return false;
    }
    (void)snprintf(via->host, sizeof via->host, "%.*s", (int)host_len, host + (brackets ? 1 : 0));
    port++;
    if (strpbrk(via->host, "[]") != NULL || !config_parse_digits(&port, &number) || port != item.at + item.len ||
        number == 0 || number > CONFIG_PORT_MAX) {
        return false;
    }
    via->port = (unsigned)number;
    return true;
}

bool config_find_via(const struct config *config, uint64_t id, struct config_via *via)
{
    for (struct text_item item = text_list_first(config->peer_via); item.len > 0; item = text_list_next(item)) {
        if (parse_entry(item, via) && via->id == id) {
            return true;
        }
    }
    return false;
}

bool config_via_is_good(const struct config *config)
{
    struct config_via via;

    for (struct text_item item = text_list_first(config->peer_via); item.len > 0; item = text_list_next(item)) {
        if (!parse_entry(item, &via)) {
            return false;
        }
    }
    return !text_list_has_gap(config->peer_via);
}
