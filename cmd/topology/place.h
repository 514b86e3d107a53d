/* The failure domains of a node. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_PLACE_H
#define LOCKSTEP_TOPOLOGY_PLACE_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#define PLACE_HOST_BYTES 128u
#define PLACE_ZONE_BYTES 68u
#define PLACE_LABEL_MAX 64u
#define PLACE_LABEL_RULE "1 to 64 letters, digits, or characters of -_.:/"

/* This struct is part of wire formats. */
struct place {
    char host[PLACE_HOST_BYTES]; /* the option host-name, or else the host of the node's address */
    char zone[PLACE_ZONE_BYTES]; /* the node's zone, or "" if it names none */
    uint32_t pool_nodes;         /* how many nodes of the pool the host runs; 0: this node is not of the pool */
};

static inline bool place_label_is_valid(const char *label)
{
    const size_t len = strlen(label);

    return len >= 1 && len <= PLACE_LABEL_MAX &&
           strspn(label, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:/") == len;
}

static inline bool place_is_terminated(const struct place *place)
{
    return memchr(place->host, 0, sizeof place->host) != NULL && memchr(place->zone, 0, sizeof place->zone) != NULL;
}

#endif
