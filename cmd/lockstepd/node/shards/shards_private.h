/* Shared by the files behind shards.h and calls.h. Loop thread only.
 *
 *   shards.c          the object, its modules, and their frames
 *   directory.c       what this node knows: the list, leaders, links and owners
 *   gossip.c          how nodes exchange that knowledge
 *   views.c           what leaders pass on about nodes whose links are closed
 *   idle_links.c      when links close and open
 *   directory_log.c   what leaders write to their logs
 *   early_snapshot.c  a snapshot after a shard was added or retired
 *   list_check.c      whether the list is current
 *   seed.c            how shards find each other at new addresses
 *   calls.c           calls to leaders */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_SHARDS_PRIVATE_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_SHARDS_PRIVATE_H

#include "cmd/lockstepd/node/shards/confirmation.h"
#include "cmd/lockstepd/node/shards/early_snapshot.h"
#include "cmd/lockstepd/node/shards/idle_links.h"
#include "cmd/lockstepd/node/shards/list_check.h"
#include "cmd/lockstepd/node/shards/places.h"
#include "cmd/lockstepd/node/shards/rollback.h"
#include "cmd/lockstepd/node/shards/seed.h"
#include "cmd/lockstepd/node/shards/shard_list.h"
#include "cmd/lockstepd/node/shards/transport.h"
#include "cmd/lockstepd/node/shards/views.h"
#include "cmd/files/shard_uuid.h"

#define SHARD_UNLISTED STORE_SHARDS_MAX
#define SHARD_GUESTS_MAX 16u

enum gossip_kind { GOSSIP_STATE = 1, GOSSIP_LIST, GOSSIP_OWNERS, GOSSIP_PLACE, GOSSIP_VIEW };

/* The kinds of gossip that are still to be sent to a node. */
enum gossip_due {
    DUE_ASK = 1u << 0,
    DUE_ANSWER = 1u << 1,
    DUE_STATE = 1u << 2,
    DUE_OWNERS = 1u << 3,
    DUE_VIEWS = 1u << 4,
    DUE_PROPOSAL = 1u << 5, /* a proposal to close the link; the next two are replies to it */
    DUE_AGREEMENT = 1u << 6,
    DUE_REFUSAL = 1u << 7
};

/* The states of a link that closes when it is idle. idle_links.c has the diagram. */
enum idle_link_state { LINK_OPEN, LINK_PROPOSED, LINK_AGREED, LINK_CLOSED, LINK_OPENING };

struct idle_link {
    enum idle_link_state state;
    bool is_wanted; /* it was used while it was closed */
    unsigned idle_ticks;
    unsigned waited_ticks; /* the time spent in LINK_PROPOSED or LINK_OPENING */
    struct held_frame *first, *last;
    uint64_t held_bytes;
};

/* A member of a listed shard, as this node sees it. It counts as linked if both is_up and is_heard are set, or if its
 * link is in another state than LINK_OPEN. */
struct contact {
    bool is_up;     /* this node's link to the member is up */
    bool is_heard;  /* it has asked or answered since that link was last down: its link to this node is up, too */
    bool has_level; /* its state names a feature level, as from version 0.4.0 on */
    bool leads;     /* this and the next two fields are what the member reported last */
    uint64_t term;
    uint64_t list_version;  /* the version that the member reported, or was sent since */
    unsigned redirect_port; /* 0 until the member has reported one */
    unsigned due;           /* bits of gossip_due */
    unsigned lag_ticks;     /* for how many ticks its list has been older than this node's */
    struct place place;     /* outlasts the link; has no host until the member has reported it */
    bool is_vouched_for;    /* a view vouches for the member (views.h) */
    struct idle_link link;
};

/* A node of a retired shard that does not know it yet. It is linked for a while, and only gets the list. */
struct guest {
    struct shard_node node; /* id 0: the entry is free */
    char shard_name[SHARD_NAME_MAX + 1];
    struct shard_member member;
    unsigned ticks_left;
};

struct directory {
    struct shard_list list;
    struct contact contacts[STORE_SHARDS_MAX][REPLICA_SERVERS_MAX]; /* in the order of the members */
    struct views views[STORE_SHARDS_MAX];
    struct guest guests[SHARD_GUESTS_MAX];
    struct seed seed;
    struct place own_place; /* as it is gossiped */
    /* What other nodes have said of the slots. The store may know better. */
    uint8_t owners[KEY_SLOTS];
    uint64_t epochs[KEY_SLOTS];
    struct slot_set run_starts; /* slots whose owner or epoch may differ from the previous slot's */
    uint32_t load[KEY_SLOTS];
    uint64_t old_shards;    /* a bit for each shard that is known to be below the feature level of transactions */
    bool addresses_changed; /* the transport has not been updated yet */
    bool has_due;           /* some contact is to be sent something */
    bool has_due_links;     /* a closed link may have to be opened */
    bool owners_changed;    /* owners have changed since this leader announced them */
    struct iovec announced; /* the runs of slots at that time, as in gossip; may be empty */
};

/* The state of this node's group as the directory last saw it. */
struct own_state {
    uint64_t settings, slots, prefixes; /* digests of these parts of the store */
    uint64_t term, leader;
    unsigned level;
    bool leads;
};

/* The leader's progress in writing the directory to its log, within one term. */
struct directory_log {
    uint64_t term;           /* the term in which the leader has applied all earlier entries; 0: none */
    struct shard_list *plan; /* the list that the first shard is to have; NULL: the one that it has */
    uint64_t version;        /* the list version that was proposed last */
    uint64_t retry_us;       /* before then, a list is proposed only if the last one has been stored */
    uint64_t table_retry_us;
    bool is_due;      /* compare at the end of this iteration */
    bool is_complete; /* the store had the list and the table when they were compared last */
    bool lacks_owners;
    char addition[32]; /* the setting of the last new group that was proposed; "": none was */
};

enum shard_standing { STANDING_UNSHARDED, STANDING_INSIDE, STANDING_REMOVED };

struct shards {
    struct node *node;
    struct group *group; /* its group, or NULL for the first group */
    struct shards *first, *next;
    uint8_t lost_uuid[16]; /* the uuid by which the list knows this shard, if has_lost_uuid */
    bool has_lost_uuid;    /* the shard's first group was replaced. Set only in `first` */
    struct shards_module *modules;
    struct directory *directory; /* NULL until this node learns that there are shards */
    unsigned own;                /* the number of this node's shard, or SHARD_UNLISTED if the list lacks it */
    struct own_state seen;
    unsigned redirect_port;       /* overrides the configured redirect-port, unless it is 0 */
    bool has_changed;             /* the modules have not been notified yet */
    enum shard_standing standing; /* the standing that was logged last */
    struct directory_log log;
    struct rollback rollback;
    struct shard_confirmation confirmation; /* only in `first` */
    struct list_check list_check;
    struct early_snapshot early_snapshot; /* only in `first` */
    struct shard_calls *calls;
    struct list loopback; /* frames to this node itself */
    uint64_t loopback_bytes;
    bool is_stopped;
};

static inline bool shards_has_list(const struct shards *shards)
{
    return shards == shards->first;
}

static inline bool shards_is_self(const struct shards *shards, struct shard_peer peer)
{
    return peer.shard == shards_own(shards) && peer.id == node_config(shards->node)->id;
}

static inline unsigned shards_redirect_port(const struct shards *shards)
{
    const unsigned port = shards->first->redirect_port;

    return port != 0 ? port : config_redirect_port(node_config(shards->node));
}

/* --- shards.c ----------------------------------------------------------------------------------------------------- */

/* These measure and copy a frame that is given in chunks. */
size_t shards_frame_bytes(const struct iovec *chunks, unsigned n);
void shards_frame_copy(uint8_t *to, const struct iovec *chunks, unsigned n);
/* Like shard_transport_send. The frame goes to the receiver's object for the same group. */
bool shards_transmit(struct shards *shards, const struct shard_node *to, const struct iovec *pieces, unsigned n);
void shards_notify_linked(struct shards *shards, struct shard_peer peer, bool connected);

/* --- directory.c -------------------------------------------------------------------------------------------------- */

/* Makes sure that each group has a directory. Returns false if out of memory. */
bool directory_open(struct shards *shards);
/* Like shards_learn, for the slots from `first` to below `end`, which is at most their shards_run_end. */
void directory_learn(struct shards *shards, unsigned first, unsigned end, unsigned owner, uint64_t epoch);
/* These two are for the first group, and change the directories of all. A list is ignored unless it is newer, and of
 * this cluster. */
void directory_take_list(struct shards *shards, const struct shard_list *list);
void directory_take_members(struct shards *shards, unsigned number, const struct shard *from);
/* Adopt the addresses that a follower reports for its shard. A follower may lag, so this applies only to unreachable
 * members, and only until the shard's leader is in contact. */
void directory_take_addresses(struct shards *shards, unsigned number, const struct shard *from);
/* Fills in the members of this node's shard from its replica. */
void directory_own_members(struct shards *shards, struct shard *shard);
/* Returns the peer's contact, or NULL if the peer is no member of a listed shard, or this shard is not listed. */
struct contact *directory_contact(const struct shards *shards, struct shard_peer peer);
struct shard_node directory_node(const struct shards *shards, struct shard_peer peer);
/* This is the inverse of directory_node. The shard is SHARD_UNLISTED if the list lacks it. */
struct shard_peer directory_peer(const struct shards *shards, const struct shard_node *node);
void directory_take_level(struct shards *shards, unsigned number, unsigned level);
/* Contacts of this shard have changed: work out who is linked and who leads. */
void directory_review(struct shards *shards, unsigned number);
/* True if this node's group has changed since the last directory_follow. */
bool directory_is_stale(const struct shards *shards);
/* Update the directory from the state of this node's group. */
void directory_follow(struct shards *shards);
void directory_update_transport(struct shards *shards);
void directory_free(struct directory *directory);

/* --- gossip.c ----------------------------------------------------------------------------------------------------- */

/* Schedule gossip to all nodes. `due` has bits of enum gossip_due. */
void gossip_announce(struct shards *shards, unsigned due);
bool gossip_receive(struct shards *shards, const struct shard_node *from, const uint8_t *frame, size_t len);
void gossip_link_state(struct shards *shards, const struct shard_node *to, bool connected);
void gossip_flush(struct shards *shards);
void gossip_tick(struct shards *shards);

/* --- idle_links.c ------------------------------------------------------------------------------------------------- */

/* Keeps a frame until the link is open. Returns false if too much is held, or memory is exhausted. */
bool idle_links_hold(struct shards *shards, struct contact *c, const struct iovec *chunks, unsigned n);
/* Drops the held frames. The state becomes LINK_OPEN. */
void idle_links_reset(struct contact *c);
/* Call it when the link goes down. Returns true if that was expected, or false for a failure that modules must see. */
bool idle_links_expects_down(struct shards *shards, struct contact *c);
/* These three handle flags of the other node's state. */
void idle_links_take_ask(struct shards *shards, struct contact *c);
void idle_links_take_proposal(struct shards *shards, struct shard_peer peer, struct contact *c);
void idle_links_take_reply(struct shards *shards, struct shard_peer peer, struct contact *c, bool agrees);
/* Call it after is_up or is_heard was set and the due gossip was sent, and before directory_review. */
void idle_links_follow(struct shards *shards, struct shard_peer peer, struct contact *c);
enum shard_link_wish idle_links_wish(const struct shards *shards, struct shard_peer peer);
/* Opens the closed links that are needed. Call it after directory_update_transport. */
void idle_links_flush(struct shards *shards);
void idle_links_tick(struct shards *shards);

/* --- directory_log.c ---------------------------------------------------------------------------------------------- */

/* If this node leads, propose what its store lacks. */
void directory_log_write(struct shards *shards);
void directory_log_tick(struct shards *shards);

/* --- calls.c ------------------------------------------------------------------------------------------------------ */

/* Creates the module for calls, and attaches it as the first module. Returns NULL if out of memory. */
struct shard_calls *shard_calls_attach(struct shards *shards);
/* End all calls of this node, and take no more. */
void shard_calls_stop(struct shard_calls *calls);

#endif
