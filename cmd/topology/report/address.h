/* The address of a node for clients, and its text. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_ADDRESS_H
#define LOCKSTEP_TOPOLOGY_REPORT_ADDRESS_H

#include <stdbool.h>
#include <string.h>

#define ADDRESS_HOST_MAX 256
#define ADDRESS_TEXT_MAX (ADDRESS_HOST_MAX + 16)
#define ADDRESS_PORT_DEFAULT 7379

struct address {
    char host[ADDRESS_HOST_MAX];
    unsigned port;
};

/* Compares the hosts as text, without resolving them. */
static inline bool address_equal(const struct address *a, const struct address *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* Parses "host:port", "host", ":port", "port" or "[IPv6]:port". The default host is 127.0.0.1, the default port
 * ADDRESS_PORT_DEFAULT. */
bool option_address_parse(const char *text, struct address *address);
/* Parses HOST:PORT as -MOVED and -NOTLEADER write it: always with the port, and an IPv6 host without brackets. */
bool option_address_of_reply(const char *text, struct address *address);

#endif
