/* Remembers which disk every other member of a group had when this node first met it. A node's hello names its disk by
 * a random number, the incarnation. Before this node accepts anything else from the other node, it stores the
 * incarnation in the file `nodes` of the group's folder (docs/internals/FORMATS.md). A node that comes back with
 * another incarnation has lost its data. It may have lost entries that it acknowledged and votes that it gave, so it
 * must not count under its old id.
 *
 * Any process can claim to be a member, and an entry here is permanent. So the caller only adds nodes that have proved
 * to be members (handshake.h).
 *
 * A node that replaces its copy of the group comes back with the next copy number and a new incarnation. From then on
 * older copies are refused. When a copy is met for the first time, the caller waits until a file of a few KiB is
 * written. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_KNOWN_NODES_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_KNOWN_NODES_H

#include <stdbool.h>
#include <stdint.h>

#define KNOWN_NODES_MAX 128u
#define KNOWN_NODES_ERROR_MAX 4400u

struct known_nodes;

enum known_nodes_status {
    KNOWN_NODES_OK,
    KNOWN_NODES_NEW,      /* this node or this copy was not met before */
    KNOWN_NODES_OTHER,    /* the node had another disk */
    KNOWN_NODES_REPLACED, /* a newer copy was met before */
    KNOWN_NODES_DAMAGED,  /* the file can't be trusted, or has a newer format */
    KNOWN_NODES_IO,       /* the file can't be read or written; errno says why */
    KNOWN_NODES_NO_MEMORY
};

/* Reads the file of `dir`, which is borrowed. Without a file no node is known. On failure, `error`
 * (KNOWN_NODES_ERROR_MAX bytes) says what to do. */
enum known_nodes_status known_nodes_open(struct known_nodes **known, const char *dir, const uint8_t cluster[16],
                                         char *error);
void known_nodes_free(struct known_nodes *known);
struct known_node {
    uint64_t id;
    uint32_t copy; /* the number of that node's copy of the group: 1, 2, ... */
    uint64_t incarnation;
};
/* Compare a node's claimed identity with the record. Returns OK, NEW, OTHER or REPLACED, and changes nothing. */
enum known_nodes_status known_nodes_check(const struct known_nodes *known, const struct known_node *node);
/* Like known_nodes_check, but records a NEW node. Returns OK if the node's disk is the recorded one, also on stable
 * storage. A full table drops ids for which `is_needed` is false; with more than KNOWN_NODES_MAX others the result is
 * NO_MEMORY. Returns IO with EINPROGRESS while the record is being written: call it again later. */
enum known_nodes_status known_nodes_meet(struct known_nodes *known, const struct known_node *node,
                                         bool (*is_needed)(void *ctx, uint64_t id), void *ctx);
/* True if no other node was ever met. This node may then have the only replica. */
bool known_nodes_is_empty(const struct known_nodes *known);
/* Returns the newest copy of a node that was met, or 0 if none was. */
uint32_t known_nodes_copy(const struct known_nodes *known, uint64_t id);

#endif
