#include "cmd/topology/report/address.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

static bool port_parse(const char *text, unsigned *port)
{
    char *end = NULL;
    errno = 0;
    unsigned long number = strtoul(text, &end, 10);
    if (!isdigit((unsigned char)text[0]) || *end != '\0' || errno != 0 || number < 1 || number > 65535) {
        return false;
    }
    *port = (unsigned)number;
    return true;
}

bool option_address_parse(const char *text, struct address *address)
{
    const char *host = text;
    size_t host_len = strlen(text);
    const char *port = NULL;
    if (text[0] == '[') {
        const char *close = strchr(text, ']');
        if (close == NULL || (close[1] != '\0' && close[1] != ':')) {
            return false;
        }
        host = text + 1;
        host_len = (size_t)(close - host);
        port = close[1] == ':' ? close + 2 : NULL;
    } else if (strchr(text, ':') != NULL && strchr(text, ':') == strrchr(text, ':')) {
        port = strchr(text, ':') + 1;
        host_len = (size_t)(port - 1 - text);
    } else if (host_len > 0 && strspn(text, "0123456789") == host_len) {
        port = text;
        host_len = 0;
    }
    if (host_len >= sizeof(address->host)) {
        return false;
    }
    address->port = ADDRESS_PORT_DEFAULT;
    if (port != NULL && !port_parse(port, &address->port)) {
        return false;
    }
    if (host_len == 0) {
        host = "127.0.0.1";
        host_len = strlen(host);
    }
    memcpy(address->host, host, host_len);
    address->host[host_len] = '\0';
    return true;
}

bool option_address_of_reply(const char *text, struct address *address)
{
    const char *colon = strrchr(text, ':');
    const size_t host_len = colon != NULL ? (size_t)(colon - text) : 0;

    if (host_len == 0 || host_len >= sizeof address->host || !port_parse(colon + 1, &address->port)) {
        return false;
    }
    memcpy(address->host, text, host_len);
    address->host[host_len] = '\0';
    return true;
}
