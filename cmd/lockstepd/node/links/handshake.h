/* The handshake between nodes: decides which nodes may connect to this node's replica of a group. Builds the group's
 * hello, and checks the hellos of other nodes against the group's members, its feature level, and the disks that those
 * nodes had. Loop thread only.
 *
 * This node stores which disk a member has (known_nodes.h), and never accepts another one. So both ends must agree
 * first: this node has dialled the member's address, and the process there has accepted this node. Then neither a
 * stranger that connects under a member's id, nor a process of an earlier cluster, can pose as the member. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_HANDSHAKE_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_HANDSHAKE_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/bootstrap/bootstrap.h"
#include "cmd/lockstepd/node/bootstrap/twin.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/node/links/hello.h"
#include "net/tls/tls.h"

/* The prefix of the refusal sent to a node that was removed for good. The refusing node's id, copy and incarnation
 * follow, so that the other node knows who refuses it: docs/internals/FORMATS.md, section Hello. */
#define HANDSHAKE_REMOVED "removed: "

/* The prefix of the refusal sent to a node whose group was lost and replaced. Id, copy and incarnation follow as above,
 * but of the refusing node's replica of a group that has recorded the loss. Older versions omit them. */
#define HANDSHAKE_LOST "lost: "

/* Begins the refusal of a node whose group has the same uuid and another history. The refusing node's history id
 * follows, and 1 if it claims the other node (twin_witness), else 0. */
#define HANDSHAKE_HISTORY "history: "
/* The beginning of the human-readable part of a HANDSHAKE_HISTORY refusal. */
#define HANDSHAKE_OTHER_HISTORY "it has another history"

struct link_handshake {
    const struct config *config; /* borrowed, as are the groups */
    struct group *group, *first;
    uint32_t process; /* for this node's hello */
    bool is_in_further_shard;
    /* True while this node waits for `lockstep init`. Until then an operator may empty the directory of any initial
     * member, so a member's disk is not recorded from its hello alone, but only when its frames arrive. */
    bool waits_for_init;
    /* private */
    char why[HELLO_REASON_BYTES];
};

/* The prefix of the refusal sent to a node that comes back without its data. */
#define HANDSHAKE_LOST_DATA "its data directory is not the one it had"

/* Returns the hello that this node sends to node `peer`, or to any node if `peer` is 0. */
struct hello handshake_own_hello(const struct link_handshake *handshake, uint64_t peer);
/* Checks the bytes of a hello. `expected_id` is the node that was dialled, or 0 if the other node dialled. Returns NULL
 * and fills in `hello`, or returns a refusal for the other node's operator, valid until the next call. */
const char *handshake_check_hello(struct link_handshake *handshake, uint64_t expected_id, const void *bytes, size_t len,
                                  struct hello *hello);
/* Check that the TLS certificate belongs to the node that this hello names. It must be for "node-ID",
 * or for the host that the members' list has for the node. A node that is not in the list needs "node-ID" or the name
 * of a member. In a secondary shard, "node-ID.SHARD" counts as "node-ID". Only an empty node without member lines takes
 * the host from the hello. The key of a removed node is good for no further id. Returns NULL, or why it is refused, as
 * handshake_check_hello does. */
const char *handshake_check_certificate(struct link_handshake *handshake, const void *bytes, size_t len,
                                        const struct tls *tls);
bool handshake_is_member(const struct link_handshake *handshake, uint64_t id);
/* True if frames from the connected node `caller` are accepted. A member's are if its disk is known or can be recorded
 * now. `answer` is the node that answered at the member's address (copy 0: none yet). */
bool handshake_verify_caller(struct link_handshake *handshake, const struct known_node *caller,
                             const struct known_node *answer);
/* Reads the text `why` with which node `id` has refused this node. Returns true if that node has proved its identity
 * and says that this node was removed. `*words` gets the part of the text that is meant for operators. */
bool handshake_says_removed(const struct link_handshake *handshake, uint64_t id, const char *why, const char **words);
/* Refuse a node because its group was lost. `witness` has recorded that. The text is valid until the next call. */
const char *handshake_refuse_lost(struct link_handshake *handshake, struct group *witness);
/* True if `why` is a HANDSHAKE_LOST refusal. `*by` gets the refusing node, with id 0 if the text does not name it. */
bool handshake_says_lost(const char *why, struct known_node *by, const char **words);
/* Whether the node that dialled with this hello knows an earlier disk at this address. Also CLAIM_NONE if that will
 * only show when it refuses this node. */
enum bootstrap_claim handshake_claim(const struct link_handshake *handshake, const struct hello *hello);
/* What the hello of a node that has dialled reveals about its group's history (twin.h). */
struct twin_witness handshake_witness(const struct link_handshake *handshake, const struct hello *hello);
/* Like handshake_witness, for a refusal by node `id`. Other kinds of refusal give history 0, and leave `*words`. */
struct twin_witness handshake_witness_of_refusal(const struct link_handshake *handshake, uint64_t id, const char *why,
                                                 const char **words);
/* Finds the address at which a server accepts connections of other nodes. If the configuration file names the server,
 * the file's address is used, so that an address can change. Otherwise the address in the replicated configuration is
 * used; if that is malformed, this returns false. */
bool handshake_address(const struct link_handshake *handshake, const struct replica_server *server,
                       struct config_member *member);

#endif
