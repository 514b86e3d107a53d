/* The table of nodes that this node has links with. Members always have an entry. Removed nodes have one for a while,
 * and so have strangers: nodes that connected, and may have been added by log entries that this node lacks. Anybody can
 * pose as a stranger, so strangers are evicted for members and for newer strangers. Knows nothing of sockets. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_LINKED_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_LINKED_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/links/hello.h"
#include "cmd/lockstepd/node/links/known_nodes.h"
#include "consensus/replica.h"

#define LINKED_MAX (2u * REPLICA_SERVERS_MAX)

/* Says which node has come back under its old id without the data that it had. */
enum lost_data {
    LOST_DATA_NONE,
    LOST_DATA_HERE, /* this node, as the other node reports */
    LOST_DATA_THERE /* the other node */
};

struct linked {
    uint64_t id;
    bool is_stranger;
    bool is_dialled;
    struct config_member address; /* a stranger's address */
    uint64_t until_ms;            /* the link is dropped then, or when it breaks; 0: it stays */
    struct known_node caller;     /* who connected to this node under this id; copy 0: nobody */
    struct known_node answer;     /* who answered at the node's address; copy 0: nobody */
    uint64_t history;             /* the history id in the hello of `caller`; 0: unknown */
    uint32_t feature_level;       /* the highest level that `answer` understands */
    uint32_t takes;               /* the channels that `answer` understands: enum hello_channels */
    unsigned sentinel_port;       /* the Sentinel port of `answer`, or 0 if it has none */
    unsigned redirect_port;       /* the redirect port of `answer`, or 0 if it has none */
    uint32_t process;             /* the process of `answer` while the link is up, or 0 if it is unknown */
    uint64_t other_since_ms;      /* since when another process with the node's data keeps connecting */
    uint64_t other_ms;            /* when that process last connected, or 0 if it never has */
    bool counts;                  /* frames from `caller` are accepted */
    bool says_lost;               /* the node refuses this one, since the group was lost */
    bool was_heard;               /* the node has accepted or refused this one */
    bool objects;                 /* the node refuses this one, and may have data that this one has lost */
    enum lost_data lost_data;
    char refusal[HELLO_REASON_BYTES]; /* why the node refuses this one; "": it does not */
};

struct linked_nodes {
    struct linked list[LINKED_MAX];
    unsigned n;
};

/* Returns the node's entry, or NULL if it has none. */
struct linked *linked_find(struct linked_nodes *nodes, uint64_t id);
/* Adds an entry and returns it, or returns NULL if the table is full. */
struct linked *linked_add(struct linked_nodes *nodes, uint64_t id);
void linked_remove(struct linked_nodes *nodes, struct linked *linked);
struct known_node linked_identity(const struct hello *hello);
/* True if the caller is not the process that answers at the member's address. It would take over that one's connection.
 * After a restart this may hold for a moment, until the link to the former process breaks. */
bool linked_note_duplicate(struct linked *linked, const struct hello *hello, uint64_t now_ms);
/* True if such a caller keeps calling. */
bool linked_has_duplicate(const struct linked *linked, uint64_t now_ms);

#endif
